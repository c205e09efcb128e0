# shellcheck shell=bash
from_maven opensearch
