# shellcheck shell=bash
from_conda etcd etcd=3.4.16
