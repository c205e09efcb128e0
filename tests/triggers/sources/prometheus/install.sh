# shellcheck shell=bash
from_debian_13 prometheus 2.53 prometheus
