# shellcheck shell=bash
from_maven pulsar
