# shellcheck shell=bash
from_debian mariadbd:mariadb-server
