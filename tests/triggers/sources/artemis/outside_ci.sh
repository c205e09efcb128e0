# shellcheck shell=bash
from_maven artemis
