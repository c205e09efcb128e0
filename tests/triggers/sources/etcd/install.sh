# shellcheck shell=bash
from_debian_13 etcd 3.5 etcd-server etcd-client
