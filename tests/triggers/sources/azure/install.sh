# shellcheck shell=bash
from_npm azurite 3.38.0 && install_python
