# shellcheck shell=bash
from_debian clickhouse-server:clickhouse-server
