# shellcheck shell=bash
from_conda mongod mongodb=8.3.7 && install_python
