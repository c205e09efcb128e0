# shellcheck shell=bash
from_maven selenium
