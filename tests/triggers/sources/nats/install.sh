# shellcheck shell=bash
from_debian_13 nats-server 2.10 nats-server && install_python
