# shellcheck shell=bash
install_python
