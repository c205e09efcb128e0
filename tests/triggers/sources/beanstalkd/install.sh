# shellcheck shell=bash
from_debian beanstalkd:beanstalkd
