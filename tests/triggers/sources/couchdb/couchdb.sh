#!/usr/bin/env bash
# CouchDB without databases.
set -euo pipefail
cat >local.ini <<END
[couchdb]
single_node = true
database_dir = $PWD
view_index_dir = $PWD
[chttpd]
bind_address = $HOST
port = $PORT
[admins]
neap = s3cret
END
# A node with a name would start epmd, which outlives it.
echo '+Bd -noinput +sbwt none' >vm.args
export COUCHDB_ARGS_FILE=$PWD/vm.args
exec "$NEAP_COUCHDB" -couch_ini "${NEAP_COUCHDB%/bin/*}/lib/couchdb/etc/default.ini" "$PWD/local.ini"
