# shellcheck shell=bash
from_debian keystone-manage:keystone swift-proxy-server:swift-proxy swift-account-server:swift-account \
  swift-container-server:swift-container swift-object-server:swift-object
