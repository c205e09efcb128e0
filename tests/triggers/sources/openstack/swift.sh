#!/usr/bin/env bash
# Swift without containers. The argument is the URL of Keystone.
set -euo pipefail
mkdir -p devices/disk
common="[DEFAULT]
bind_ip = $HOST
user = $(id -un)
swift_dir = $PWD
devices = $PWD/devices
mount_check = false
workers = 0"
for server in "account:$PORT_2" "container:$PORT_3" "object:$PORT_4"; do
  name=${server%:*} port=${server#*:}
  swift-ring-builder "$name.builder" create 4 1 1
  swift-ring-builder "$name.builder" add "r1z1-$HOST:$port/disk" 1
  swift-ring-builder "$name.builder" rebalance
  cat >"$name.conf" <<END
$common
bind_port = $port
[pipeline:main]
pipeline = $name-server
[app:$name-server]
use = egg:swift#$name
END
  # The test ends only the proxy.
  setpriv --pdeathsig KILL "swift-$name-server" "$name.conf" &
done
cat >proxy.conf <<END
$common
bind_port = $PORT
[pipeline:main]
pipeline = authtoken keystoneauth proxy-server
[app:proxy-server]
use = egg:swift#proxy
account_autocreate = true
error_suppression_interval = 0
[filter:keystoneauth]
use = egg:swift#keystoneauth
[filter:authtoken]
paste.filter_factory = keystonemiddleware.auth_token:filter_factory
auth_url = $1
www_authenticate_uri = $1
auth_type = password
project_domain_id = default
user_domain_id = default
project_name = admin
username = admin
password = s3cret
END
exec swift-proxy-server proxy.conf
