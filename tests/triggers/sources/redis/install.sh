# shellcheck shell=bash
from_debian redis-server:redis-server
