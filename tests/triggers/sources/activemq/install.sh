# shellcheck shell=bash
from_maven activemq
