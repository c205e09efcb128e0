# shellcheck shell=bash
from_debian graphite-manage:graphite-web
