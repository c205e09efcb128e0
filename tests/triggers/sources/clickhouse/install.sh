# shellcheck shell=bash
# Version 18.16. conda-forge has no server, and ClickHouse's own chDB cannot listen on a port.
from_debian clickhouse-server:clickhouse-server
