# shellcheck shell=bash
# The driver's own tests use Redis.
from_conda valkey-server valkey-server=9.1.0
