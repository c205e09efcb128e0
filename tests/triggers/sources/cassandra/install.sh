# shellcheck shell=bash
from_maven cassandra
