# shellcheck shell=bash
from_conda temporal temporalio-cli=1.7.0 && install_python
