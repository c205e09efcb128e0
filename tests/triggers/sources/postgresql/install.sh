# shellcheck shell=bash
from_debian pg_ctlcluster:postgresql pgbouncer:pgbouncer
