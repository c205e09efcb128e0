# shellcheck shell=bash
from_debian mariadbd:mariadb-server && from_conda mysqld mysql-server=9.6.0
