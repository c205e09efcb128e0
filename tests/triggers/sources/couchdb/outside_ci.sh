# shellcheck shell=bash
from_conda couchdb couchdb=3.3.1
