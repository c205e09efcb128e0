# shellcheck shell=bash
from_debian prometheus:prometheus
