# The steps of charts/release that check that the programs start, and that all parts have one version. Sourced by it.
# shellcheck shell=bash disable=SC2154  # charts/release sets the variables

check_versions_in_checkout() {
  local file pattern found expected
  expected=$(workspace_version)
  while read -r file pattern; do
    found=$(sed -n "s/^$pattern *//p" "$checkout/$file")
    [[ $found == "$expected" ]] || die "$file has '$pattern $found'; it must be $expected, as in Cargo.toml"
  done <<'LIST'
charts/neap/Chart.yaml version:
charts/neap/Chart.yaml appVersion:
charts/neap/charts/neap-crds/Chart.yaml version:
charts/neap/charts/neap-crds/Chart.yaml appVersion:
charts/images/Dockerfile ARG NEAP_VERSION=
LIST
}

mismatch() {
  die "$1; the release is $version${commit:+ ($commit)}" \
    "Build all programs from one commit: NEAP_VERSION=$version charts/images/build PROGRAM ARCHITECTURE"
}

# verify_program PROGRAM ARCHITECTURE: the first call, which must be for this machine's architecture, sets $commit.
verify_program() {
  local files=$work/contents/$1-$2 answer status=0
  answer=$("$checkout/charts/images/start" "$files" "$2") || status=$?
  if ((status == NO_EMULATOR)); then
    { grep -qaF -- "$version" "$files/program" && grep -qaF -- "$commit" "$files/program"; } ||
      mismatch "$1 for $2 does not contain the version and the commit"
    say "warning: $1 for $2 was not started; that needs qemu-$(cpu_of "$2") (apt install qemu-user)"
    return
  fi
  ((status == 0)) || exit 1
  if [[ -z $commit && $answer =~ \(([0-9A-Za-z._-]+)\)$ ]]; then commit=${BASH_REMATCH[1]}; fi
  [[ $answer == "$1 $version ($commit)" ]] || mismatch "$1 for $2 reports '$answer'"
  say "started for $2: $answer"
}
