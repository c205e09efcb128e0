# shellcheck shell=bash
export NEAP_NATS=/usr/sbin/nats-server
from_debian nats-server:nats-server && install_python
