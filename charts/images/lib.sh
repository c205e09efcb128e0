# Functions that the scripts of a release share. To be sourced.
# shellcheck shell=bash disable=SC2034  # the scripts that source this file use the variables

checkout=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
# Not /etc/ssl/certs, which also has the private authorities of the machine that builds.
MOZILLA_AUTHORITIES=/usr/share/ca-certificates/mozilla
LIBRARY_FOLDER=/usr/lib
# Exit code of charts/images/start.
NO_EMULATOR=3

say() { printf 'release: %s\n' "$*" >&2; }
die() {
  printf 'release: error: %s\n' "$1" >&2
  shift
  (($# == 0)) || printf '  %s\n' "$@" >&2
  exit 1
}

workspace_version() { sed -n 's/^version = "\(.*\)"$/\1/p' "$checkout/Cargo.toml"; }

# An unpacked archive has no commit, even if it lies inside another repository.
checkout_commit() {
  [[ -e $checkout/.git ]] && git -C "$checkout" describe --always --abbrev=8 --dirty --exclude='*' 2>/dev/null || echo unknown
}

# cpu_of ARCHITECTURE: prints the name that compilers have for it.
cpu_of() {
  case $1 in
    amd64) echo x86_64 ;;
    arm64) echo aarch64 ;;
    *) die "the architecture is '$1'; allowed are amd64 and arm64" ;;
  esac
}

# tool_prefix ARCHITECTURE: prints the prefix of its gcc and binutils, which is empty for that of this machine.
tool_prefix() {
  local cpu
  cpu=$(cpu_of "$1") || return
  [[ $cpu == "$(uname -m)" ]] || echo "$cpu-linux-gnu-"
}

# loader_of BINARY ARCHITECTURE: prints the path of its dynamic loader.
loader_of() { LC_ALL=C "$(tool_prefix "$2")readelf" --program-headers "$1" | sed -n 's/.*interpreter: \(.*\)\]/\1/p'; }

# copy_program BINARY ARCHITECTURE DESTINATION: leaves out symbols, which are a fifth of a program without LTO.
copy_program() {
  "$(tool_prefix "$2")objcopy" --strip-all "$1" "$3"
  chmod 0755 "$3"
}

public_authorities() {
  if [[ -n ${NEAP_CA_BUNDLE:-} ]]; then
    grep -qs 'BEGIN CERTIFICATE' "$NEAP_CA_BUNDLE" || die "NEAP_CA_BUNDLE is '$NEAP_CA_BUNDLE'; it must be a file with PEM certificates"
    cat "$NEAP_CA_BUNDLE"
  elif [[ -d $MOZILLA_AUTHORITIES ]]; then
    # Some of the files lack the last newline.
    (LC_ALL=C && awk 1 "$MOZILLA_AUTHORITIES"/*.crt)
  else
    die "$MOZILLA_AUTHORITIES does not exist, and the images need the public certificate authorities" \
      "Install Debian's package ca-certificates, or set NEAP_CA_BUNDLE to a PEM file that has them."
  fi
}
