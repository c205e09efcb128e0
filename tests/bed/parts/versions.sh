# Functions that make up for differences between the versions of Kubernetes. Sourced after lib.sh.
# shellcheck shell=bash

# is_before VERSION: succeeds if the bed's Kubernetes is older than this one, such as 1.35.
is_before() { [[ $KUBERNETES != newest ]] && ! printf '%s\n' "$1" "$KUBERNETES" | sort --check=quiet --version-sort; }

# with_served_versions FILE: prints the manifests with the API versions that the bed serves.
with_served_versions() {
  local version=v1
  ! is_before 1.36 || version=v1beta1
  sed --null-data "s|/v1\(\nkind: MutatingAdmissionPolicy\)|/$version\1|g" "$1"
}
