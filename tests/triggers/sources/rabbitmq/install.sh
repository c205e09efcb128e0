# shellcheck shell=bash
from_conda rabbitmq-server rabbitmq-server=4.2.5
