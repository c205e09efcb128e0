# shellcheck shell=bash
# Cassandra 5 needs the security manager, which Java 25 lacks.
from_maven cassandra && from_conda java openjdk=17
