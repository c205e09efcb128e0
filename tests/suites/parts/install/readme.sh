# Installs Neap on the suite's bed with the commands of the README. Sourced after tests/tour/lib.sh.
#
# The bed needs a registry. With profile=release, charts/release compiles as it does for users. Otherwise it packages the
# programs that the other suites test.
# shellcheck shell=bash disable=SC2034,SC2154  # the suite and its lib.sh share the variables
# shellcheck source=tests/servers/install.sh
. "$neap_root/tests/servers/install.sh"
# shellcheck source=tests/suites/parts/install/versions.sh
. "$neap_root/tests/suites/parts/install/versions.sh"

neap_namespace=neap
version=$(sed -n 's/^appVersion: *//p' "$neap_root/charts/neap/Chart.yaml")
architecture=$(dpkg --print-architecture)
release_tools=$downloads/release-tools-$(cksum <"$neap_root/charts/images/tools.yaml" | cut -d' ' -f1)

install_release_tools() {
  need_packages docker-registry:docker-registry igzip:isal
  install_conda "$release_tools" --file "$neap_root/charts/images/tools.yaml"
}

# keep_debug_programs: builds them, and sets $kept_programs to a folder in which later builds do not replace them.
keep_debug_programs() {
  build_programs --bin neap --bin neap-agent --bin neap-coordinator --bin neap-interceptor
  kept_programs=$(mktemp -d "$CARGO_TARGET_DIR/packaged.XXXXXX") || give_up "there is a folder for the programs"
  at_exit "rm -r '$kept_programs'"
  ln "$neap_bin"/neap{,-agent,-coordinator,-interceptor} "$kept_programs" || give_up "the programs are kept"
}

# prepare_release: installs the tools, and compiles, because nothing can be downloaded in a bed.
prepare_release() {
  install_release_tools || give_up "micromamba installs the tools of charts/release"
  if [ "${profile:-dev}" = release ]; then
    off_the_clock env -u RUSTC_WORKSPACE_WRAPPER "$neap_root/charts/images/build" neap-agent,neap-coordinator,neap-interceptor,neap \
      "$architecture" >/dev/null || give_up "the release profile builds"
  else
    keep_debug_programs
    export "NEAP_PROGRAMS_${architecture^^}=$kept_programs" NEAP_GZIP=igzip
  fi
}

# as_user SCRIPT: runs shell commands in the bed's network, in a folder that stands in for the checkout.
as_user() {
  mkdir -p "$BED/user"
  ln -sfn "$neap_root/charts" "$BED/user/charts"
  "$bed_tools/in" "$bed_name" env -u RUSTC_WORKSPACE_WRAPPER --chdir "$BED/user" \
    "PATH=$BED_BIN:$release_tools/env/bin:$PATH" CARGO_NET_OFFLINE=true \
    "SSL_CERT_FILE=$BED/certs/ca.crt" "DOCKER_CONFIG=$BED/docker" "HELM_CACHE_HOME=$BED/helm/cache" \
    "HELM_CONFIG_HOME=$BED/helm/config" bash -euo pipefail -c "$1"
}

# Prints the README's block of commands that begins with charts/release.
install_commands() { sed -n '/^charts\/release /,/^```/p' "$neap_root/README.md" | sed '$d'; }

# run_readme FIRST LAST: runs these lines of the block. Each is one check.
run_readme() {
  local line lines
  mapfile -t lines < <(install_commands | sed -n "$1,$2p")
  [ ${#lines[@]} -gt 0 ] || give_up "the README has commands to install Neap"
  for line in "${lines[@]}"; do
    check "README: ${line%%  *}" as_user "$line" || {
      k -n neap get pods,events
      return 1
    }
  done
  neap=$BED/user/target/dist/neap
}
release_as_readme() { run_readme 1 1; }
install_as_readme() {
  requests_before_install=$(wc -l <"$AUDIT_LOG")
  run_readme 2 '$'
}

# upgrade ARGUMENTS: changes the release, as docs/operate/upgrade.md does.
upgrade() { as_user "helm upgrade neap oci://\$REGISTRY/charts/neap --namespace neap --reset-then-reuse-values --wait $*"; }

# add_tour_values [HELM ARGUMENT]...: fails only if the upgrade does. After it all programs run, so their versions are compared.
add_tour_values() {
  check "an upgrade turns on the features of the tour" upgrade --version "$version" --values "'$neap_root/tests/tour/values.yaml'" "$@" || return
  check_versions "$version" target/dist
  return 0
}

# grant_all_privileges [HELM ARGUMENT]...: turns on what --least-privilege has turned off. Fails only if the upgrade does.
grant_all_privileges() {
  check "an upgrade grants all privileges" upgrade --version "$version" --set agent.profile=full,rbac.watchSecrets=true,rbac.takeOver=true "$@" || return
  check_all_privileges
  return 0
}
