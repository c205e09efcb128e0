# shellcheck shell=bash
# The console of this version does not answer on Java 25.
from_maven artemis && from_conda java openjdk=17
