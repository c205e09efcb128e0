# Installs servers of event sources into the cache. Sourced after build.sh.
# shellcheck shell=bash

sources=$neap_root/tests/triggers/sources
downloads=${NEAP_CACHE:-$HOME/.cache/neap}/triggers
python=$downloads/python-$(cksum <"$neap_root/tests/servers/requirements.txt" | cut -d' ' -f1)

# from_maven NAME: installs the libraries in NAME.pom.xml, and puts their folder into NEAP_NAME. The file is in $servers,
# or else in the folder of the source NAME.
from_maven() {
  local pom=${servers:-$sources/$1}/$1.pom.xml folder
  folder=$downloads/$1-$(cksum <"$pom" | cut -d' ' -f1)
  export "NEAP_${1^^}=$folder"
  need_packages mvn:maven javac:default-jdk-headless
  # Maven runs for seconds, so its second compiler would only cost time.
  MAVEN_OPTS="${MAVEN_OPTS:-} -XX:TieredStopAtLevel=1 -Djansi.noreset=true" install_once "$folder" mvn --quiet --batch-mode --file "$pom" -DoutputDirectory="$folder" -DincludeScope=runtime \
    org.apache.maven.plugins:maven-dependency-plugin:3.6.0:copy-dependencies
}

# from_conda PROGRAM PACKAGE=VERSION: installs a package of conda-forge, and puts the program's path into NEAP_PROGRAM.
# The variable's name leaves out "-server".
from_conda() {
  local folder=$downloads/${2/=/-} name=${1%-server}
  export "NEAP_${name^^}=$folder/env/bin/$1"
  install_conda "$folder" "$2"
}

# from_debian PROGRAM:PACKAGE...: like need_packages, but fails if a program is still missing.
from_debian() {
  need_packages "$@"
  [ -n "${NEAP_INSTALL_PLAN:-}" ] || PATH=$PATH:/usr/sbin hash "${@%%:*}" 2>/dev/null
}

# from_debian_13 PROGRAM VERSION PACKAGE...: like from_conda, for programs in Go of which Debian 13 has a later version.
from_debian_13() {
  local folder=$downloads/$1-$2 name=${1%-server}
  name=${name//-/_}
  export "NEAP_${name^^}=$folder/bin/$1"
  install_once "$folder" "$neap_root/tests/servers/unpack-debian" "$folder" "${@:2}"
}

# from_npm PACKAGE VERSION: installs a package, and puts the path of its program into NEAP_PACKAGE.
from_npm() {
  local folder=$downloads/$1-$2
  export "NEAP_${1^^}=$folder/node_modules/.bin/$1"
  need_node && install_once "$folder" npm install --silent --prefix "$folder" "$1@$2"
}

# node_packages NAME PACKAGE@VERSION...: installs libraries of npm, and puts their folder into NODE_PATH.
node_packages() {
  local folder
  folder=$downloads/$1-$(cksum <<<"${*:2}" | cut -d' ' -f1)
  export NODE_PATH=$folder/node_modules
  need_node && install_once "$folder" npm install --silent --ignore-scripts --prefix "$folder" "${@:2}"
}

# install_browser: installs what the scripts in tests/ui need.
install_browser() { from_debian chromium:chromium && node_packages browser playwright-core@1.66.1 axe-core@4.14.2; }

# install_python: installs the packages in servers/requirements.txt into $python.
install_python() { from_pypi "$python" --requirement "$neap_root/tests/servers/requirements.txt"; }

# install_for_unit: installs what the ignored tests of the suite "unit" need.
install_for_unit() {
  need_packages mariadbd:mariadb-server pg_ctlcluster:postgresql redis-server:redis-server prometheus:prometheus ip:iproute2 \
    nginx:nginx-light prometheus-nginx-exporter:prometheus-nginx-exporter python3-prometheus-client:python3-prometheus-client xz:xz-utils
  [ -n "${NEAP_MYSQLD:-}" ] || from_conda mysqld mysql-server=9.6.0 || unset NEAP_MYSQLD
  servers=$neap_root/lib/exposition/tests/clients from_maven client_java || unset NEAP_CLIENT_JAVA
}

python_linters=$tools_cache/ruff-0.17.9-mypy-2.5.0
install_python_linters() { from_pypi "$python_linters" ruff==0.17.9 mypy==2.5.0; }
install_javascript_linters() { node_packages linters eslint@10.17.0 @eslint/js@10.0.1 globals@17.16.0 typescript@7.1.2; }
install_actionlint() { conda_tool actionlint actionlint=1.7.12; }
