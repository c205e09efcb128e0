# Installs what tests need: Debian's packages into the system, everything else into the cache. Sourced, not run.
#
# While $NEAP_INSTALL_PLAN names a file, these functions install nothing. They add a line to that file for each thing that is missing.
# shellcheck shell=bash

tools_source=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
tools_cache=${NEAP_CACHE:-$HOME/.cache/neap}/tools

# off_the_clock COMMAND...: runs a build or an install, whose time does not count towards the deadline of the suite.
off_the_clock() { { flock --shared 8 && "$@" 8>&-; } 8>>"${NEAP_CLOCK:-/dev/null}"; }

# need_packages PROGRAM:PACKAGE...: installs the Debian packages of missing programs, if run by root.
need_packages() {
  local pair missing=()
  for pair in "$@"; do
    PATH=$PATH:/usr/sbin:/usr/lib/cni type -P "${pair%%:*}" >/dev/null ||
      [ "$(dpkg-query --show --showformat '${db:Status-Status}' "${pair#*:}" 2>/dev/null)" = installed ] ||
      missing+=("${pair#*:}")
  done
  if [ ${#missing[@]} -eq 0 ]; then
    :
  elif [ -n "${NEAP_INSTALL_PLAN:-}" ]; then
    printf 'package %s\n' "${missing[@]}" >>"$NEAP_INSTALL_PLAN"
  elif [ "$EUID" -ne 0 ]; then
    echo "missing packages, which root has to install: ${missing[*]}" >&2
  else
    off_the_clock "$tools_source/install-packages" "${missing[@]}" >&2
  fi
}

# install_once FOLDER COMMAND...: runs a command that fills the folder, unless it has succeeded before.
install_once() {
  local folder=$1
  shift
  [ ! -e "$folder/installed" ] || return 0
  [ -z "${NEAP_INSTALL_PLAN:-}" ] || { echo "download ${folder##*/}" >>"$NEAP_INSTALL_PLAN"; return; }
  mkdir -p "$folder" || return
  (
    # Suites run side by side.
    off_the_clock flock 9
    [ ! -e "$folder/installed" ] || exit 0
    echo "installing ${folder##*/}"
    off_the_clock timeout --foreground 900 "$@" 9>&- && touch "$folder/installed"
  ) 9>"$folder.lock" >&2
}

# from_pypi FOLDER ARGUMENT...: creates a virtual environment, and calls "pip install" in it.
from_pypi() {
  [ -e "$1/installed" ] || python3 -c 'import ensurepip' 2>/dev/null || need_packages ensurepip:python3-venv
  # shellcheck disable=SC2016  # the inner shell expands them
  install_once "$1" sh -c 'python3 -m venv "$0" && "$0/bin/pip" install --quiet --disable-pip-version-check --no-compile "$@"' "$@"
}

# Debian 12 has no micromamba. PyPI has rattler, the conda project's library, which installs it from conda-forge.
need_micromamba() {
  ! command -v micromamba >/dev/null || return 0
  local rattler=$tools_cache/py-rattler-0.30.2 folder=$tools_cache/micromamba-2.9.0
  from_pypi "$rattler" py-rattler==0.30.2 && install_once "$folder" env "RATTLER_CACHE_DIR=$rattler/cache" "$rattler/bin/python" -c '
import asyncio, sys, rattler
packages = asyncio.run(rattler.solve(["conda-forge"], ["micromamba=2.9.0"], virtual_packages=rattler.VirtualPackage.detect()))
asyncio.run(rattler.install(packages, sys.argv[1], show_progress=False))' "$folder/env" && put_on_path "$folder" micromamba
}

# install_conda FOLDER PACKAGE=VERSION...: installs packages of conda-forge into FOLDER/env.
install_conda() {
  [ -e "$1/installed" ] || need_micromamba || return
  install_once "$1" micromamba create --quiet --yes --root-prefix "$tools_cache/conda" --prefix "$1/env" \
    --override-channels --channel conda-forge "${@:2}"
}

# put_on_path FOLDER PROGRAM...: only these programs of FOLDER/env, because its others would hide those of the system.
put_on_path() {
  local program
  [ -z "${NEAP_INSTALL_PLAN:-}" ] || return 0
  mkdir -p "$1/bin"
  for program in "${@:2}"; do
    [ -e "$1/bin/$program" ] || ln -sf "../env/bin/$program" "$1/bin/$program"
  done
  export PATH=$1/bin:$PATH
}

# conda_tool PROGRAM... PACKAGE=VERSION: installs a package of conda-forge, and puts these programs on PATH.
conda_tool() {
  local package=${*: -1}
  local folder=$tools_cache/${package/=/-}
  install_conda "$folder" "$package" && put_on_path "$folder" "${@:1:$#-1}"
}

# is_at_least MINIMUM VERSION
is_at_least() { [ -n "$2" ] && printf '%s\n' "$1" "$2" | sort -CV; }

# The modules ask for Go 1.27, which conda-forge lacks. An earlier Go downloads it by itself.
need_go() { is_at_least go1.26 "$(go env GOVERSION 2>/dev/null)" || conda_tool go go-nocgo=1.26.3; }
need_node() { { is_at_least v26 "$(node --version 2>/dev/null)" && command -v npm >/dev/null; } || conda_tool node npm nodejs=26; }
need_helm() { conda_tool helm kubernetes-helm=3.19.0; }
need_mdbook() { conda_tool mdbook mdbook=0.5.2; }
need_nextest() { conda_tool cargo-nextest cargo-nextest=0.9.132; }
need_clippy() {
  ! { cargo fmt --version && cargo clippy --version; } >/dev/null 2>&1 || return 0
  if [ -n "${NEAP_INSTALL_PLAN:-}" ]; then printf 'component %s\n' rustfmt clippy >>"$NEAP_INSTALL_PLAN"; else rustup component add rustfmt clippy; fi
}
