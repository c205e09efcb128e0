# shellcheck shell=bash
from_npm azurite 3.37.0 && install_python
