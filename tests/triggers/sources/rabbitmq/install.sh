# shellcheck shell=bash
from_debian rabbitmq-server:rabbitmq-server
