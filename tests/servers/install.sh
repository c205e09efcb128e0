# Installs servers of event sources into the cache. Sourced after build.sh.
# shellcheck shell=bash

sources=$neap_root/tests/triggers/sources
downloads=${NEAP_CACHE:-$HOME/.cache/neap}/triggers
python=$downloads/python-$(cksum <"$neap_root/tests/servers/requirements.txt" | cut -d' ' -f1)

# install_once FOLDER COMMAND...: runs a command that fills the folder, unless it has succeeded before.
install_once() {
  local folder=$1
  shift
  [ ! -e "$folder/installed" ] || return 0
  echo "installing $(basename "$folder")"
  mkdir -p "$folder" && timeout "${install_seconds:-150}" "$@" && touch "$folder/installed"
}

# from_maven NAME: installs the libraries in NAME.pom.xml, and puts their folder into NEAP_NAME. The file is in $servers,
# or else in the folder of the source NAME.
from_maven() {
  local pom=${servers:-$sources/$1}/$1.pom.xml folder
  folder=$downloads/$1-$(cksum <"$pom" | cut -d' ' -f1)
  export "NEAP_${1^^}=$folder"
  install_once "$folder" mvn --quiet --batch-mode --file "$pom" -DoutputDirectory="$folder" -DincludeScope=runtime \
    org.apache.maven.plugins:maven-dependency-plugin:3.6.0:copy-dependencies
}

# from_conda PROGRAM PACKAGE=VERSION: installs a package of conda-forge, and puts the program's path into NEAP_PROGRAM.
# The variable's name leaves out "-server".
from_conda() {
  local folder=$downloads/${2/=/-} name=${1%-server}
  export "NEAP_${name^^}=$folder/env/bin/$1"
  install_once "$folder" micromamba create --quiet --yes --prefix "$folder/env" --channel conda-forge "$2"
}

# from_debian PROGRAM:PACKAGE...: like need_packages, but fails if a program is still missing.
from_debian() {
  need_packages "$@"
  PATH=$PATH:/usr/sbin hash "${@%%:*}" 2>/dev/null
}

# from_debian_13 PROGRAM VERSION PACKAGE...: like from_conda, for programs in Go of which Debian 13 has a later version.
from_debian_13() {
  local folder=$downloads/$1-$2 name=${1%-server}
  export "NEAP_${name^^}=$folder/bin/$1"
  install_once "$folder" "$neap_root/tests/servers/unpack-debian" "$folder" "${@:2}"
}

# from_npm PACKAGE VERSION: installs a package, and puts the path of its program into NEAP_PACKAGE.
from_npm() {
  local folder=$downloads/$1-$2
  export "NEAP_${1^^}=$folder/node_modules/.bin/$1"
  from_debian npm:npm && install_once "$folder" npm install --silent --prefix "$folder" "$1@$2"
}

# node_packages NAME PACKAGE@VERSION...: installs libraries of npm, and puts their folder into NODE_PATH.
node_packages() {
  local folder
  folder=$downloads/$1-$(cksum <<<"${*:2}" | cut -d' ' -f1)
  export NODE_PATH=$folder/node_modules
  from_debian npm:npm && install_once "$folder" npm install --silent --ignore-scripts --prefix "$folder" "${@:2}"
}

# install_browser: installs what the scripts in tests/ui need.
install_browser() { from_debian chromium:chromium && node_packages browser playwright-core@1.66.1 axe-core@4.14.1; }

# from_pypi FOLDER ARGUMENT...: creates a virtual environment, and calls "pip install" in it.
from_pypi() {
  python3 -c 'import ensurepip' 2>/dev/null || need_packages ensurepip:python3-venv
  install_once "$1" sh -c 'python3 -m venv "$0" && "$0/bin/pip" install --quiet --no-compile "$@"' "$@"
}

# install_python: installs the packages in servers/requirements.txt into $python.
install_python() { from_pypi "$python" --requirement "$neap_root/tests/servers/requirements.txt"; }
