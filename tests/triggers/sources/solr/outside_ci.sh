# shellcheck shell=bash
from_maven solr
