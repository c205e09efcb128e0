#!/usr/bin/env bash
# Keystone with the user and the project admin.
set -euo pipefail
mkdir -m 700 keys
cat >config <<END
[database]
connection = sqlite:///$PWD/db
[identity]
password_hash_rounds = 4
[fernet_tokens]
key_repository = $PWD/keys
[fernet_receipts]
key_repository = $PWD/keys
[credential]
key_repository = $PWD/keys
END
manage() { keystone-manage --config-file config "$@"; }
manage db_sync
manage fernet_setup --keystone-user "$(id -un)" --keystone-group "$(id -gn)"
manage bootstrap --bootstrap-password s3cret --bootstrap-region-id north --bootstrap-{internal,public}-url="http://$HOST:$PORT/v3"
exec keystone-wsgi-public --host "$HOST" --port "$PORT" -- --config-file config
