# Shared functions of the suites: they count checks, and print the summary line that tests/run reads.
# The suites use the same build as cargo test, also for load programs. A second one takes longer than CI may.
# NEAP_OPTIMISED=1 selects the optimised build, for the figures that a suite prints.
export NEAP_OPTIMISED=${NEAP_OPTIMISED:-}
# shellcheck source=tests/build.sh
. "$(dirname "${BASH_SOURCE[0]}")/../build.sh"
. "$neap_root/tests/suites/evidence.sh"
passed=0 failed=0 skipped=0
# With NEAP_SHORT, suites repeat their faults less often and leave out the slowest parts. tests/run sets it for CI's suites.

# at_exit COMMAND: runs the command when the suite ends. The last registered command runs first.
exits=
at_exit() { exits="$1; $exits"; }
trap 'eval "$exits"' EXIT

# use_own_registry: gives the suite its own folder in which neap up registers for --local. The default is shared, in /tmp.
use_own_registry() {
  XDG_RUNTIME_DIR=$(mktemp -d) && export XDG_RUNTIME_DIR && at_exit "rm -rf '$XDG_RUNTIME_DIR'"
}

# check NAME COMMAND...: runs a command, and prints its output only if it fails. Then it fails too.
check() {
  local name=$1 out
  shift
  if out=$("$@" 2>&1); then
    passed=$((passed + 1))
    echo "ok    $name"
  else
    failed=$((failed + 1))
    echo "FAIL  $name"
    printf '%s\n' "$out" | tail -n 60
    return 1
  fi
}

# give_up NAME: counts a failed check without which the suite cannot go on, and ends it.
give_up() {
  failed=$((failed + 1))
  echo "FAIL  $1"
  closing
  exit 1
}

# leave_out WHAT REASON: counts a test that cannot run on this machine as skipped; tests/run lists it at its end. In CI it
# counts as failed, unless CONTRIBUTING.md names it.
leave_out() {
  if [ -z "${NEAP_CI:-}${CI:-}" ] || ci_may_skip "$1"; then
    skipped=$((skipped + 1))
    echo "skipped: $1: $2"
  else
    failed=$((failed + 1))
    echo "FAIL  CI may not skip $1: $2"
  fi
}

# ci_may_skip WHAT: succeeds if the first column of the table in CONTRIBUTING.md has this name.
ci_may_skip() {
  [[ $(sed -n '/^### What CI may skip$/,/^#/p' "$neap_root/CONTRIBUTING.md" | cut -sd'|' -f2) == *"\`$1\`"* ]]
}

# is_missing NEED: succeeds, and prints the reason, if this machine lacks something: a program, a variable NEAP_*, or one
# of the words below.
is_missing() {
  case $1 in
    root) [ "$EUID" -ne 0 ] && echo "needs root" ;;
    namespaces)
      ! unshare --net --mount true 2>/dev/null && ! unshare --map-root-user --net --mount true 2>/dev/null &&
        echo "needs the right to create namespaces"
      ;;
    bed) is_missing root || is_missing go || is_missing namespaces ;;
    checkout) ! git -C "$neap_root" ls-files --error-unmatch Cargo.toml >/dev/null 2>&1 && echo "needs a checkout of git" ;;
    keda) [ -z "${NEAP_KEDA:-}" ] && echo "needs KEDA's programs and chart in NEAP_KEDA; see tests/suites/real-keda.sh" ;;
    cgroups)
      is_missing root || is_missing namespaces ||
        { ! grep -q ' /sys/fs/cgroup[^ ]* cgroup2\? rw' /proc/mounts && echo "needs writable cgroups in /sys/fs/cgroup"; }
      ;;
    ipv6) [ ! -e /proc/net/if_inet6 ] && echo "needs IPv6" ;;
    psi-triggers)
      # The capability is bit 24.
      ! { grep -qs . /proc/pressure/memory && ((0x$(sed -n 's/^CapEff:\s*//p' /proc/self/status) >> 24 & 1)); } &&
        echo "needs a kernel with PSI, and CAP_SYS_RESOURCE"
      ;;
    postgresql) is_missing initdb >/dev/null && is_missing pg_ctlcluster >/dev/null && echo "needs PostgreSQL" ;;
    python3-prometheus-client) ! /usr/bin/python3 -c 'import prometheus_client' 2>/dev/null && echo "needs Debian's $1" ;;
    python3-yaml) ! /usr/bin/python3 -c 'import yaml' 2>/dev/null && echo "needs Debian's $1" ;;
    NEAP_*) [ -z "${!1:-}" ] && echo "needs $1; see tests/README.md" ;;
    *) ! PATH=$PATH:/usr/sbin command -v "$1" >/dev/null && echo "needs $1" ;;
  esac
}

# can_run WHAT NEED...: succeeds if this machine has all that is needed. Otherwise it counts WHAT as skipped.
can_run() {
  local need reason
  for need in "${@:2}"; do
    case $need in
      go | bed) need_go ;;
      micromamba) need_micromamba ;;
    esac
    reason=$(is_missing "$need") || continue
    leave_out "$1" "$reason"
    return 1
  done
}

# count_cargo FILE: adds up the "test result:" lines of cargo test. A program that crashes or does not compile prints no
# such line. That is a failure, and so is a run without any test.
count_cargo() {
  local ok bad
  ok=$(sed -n 's/^test result: .* \([0-9]*\) passed; .*/\1/p' "$1" | awk '{n += $1} END {print n + 0}')
  bad=$(sed -n 's/^test result: .* \([0-9]*\) failed; .*/\1/p' "$1" | awk '{n += $1} END {print n + 0}')
  if [ "$bad" -eq 0 ] && { [ "$ok" -eq 0 ] || grep -qE '^error: ((doc)?test failed|could not compile)' "$1"; }; then
    bad=1
    echo "FAIL  cargo test ran no test, or did not finish"
  fi
  passed=$((passed + ok)) failed=$((failed + bad))
}

# count_suite COMMAND...: runs another suite, and adds the numbers of its closing line. Without one, it has failed.
count_suite() {
  local output ok bad left_out
  output=$(mktemp)
  at_exit "rm -f '$output'"
  # A signal reaches that suite too. With a trap, Bash waits until it has cleaned up.
  trap 'exit 143' TERM
  "$@" 2>&1 | tee "$output"
  read -r ok _ bad _ left_out _ < <(grep -E '^[0-9]+ passed, [0-9]+ failed' "$output" | tail -n 1)
  [ -n "$ok" ] || echo "FAIL  $* ended without its closing line"
  passed=$((passed + ${ok:-0})) failed=$((failed + ${bad:-1})) skipped=$((skipped + ${left_out:-0}))
}

# ignored_tests: prints "NAME REASON" for each Rust test that has the attribute "ignore".
ignored_tests() {
  find "$neap_root" -mindepth 1 \( -name '.*' -o -path '*/target/debug' \) -prune -o -name '*.rs' -exec awk '
    /^ *#\[ignore/ { split($0, parts, "\""); reason = parts[2]; is_ignored = 1 }
    is_ignored && sub(/^ *(async )?fn /, "") { sub(/\(.*/, ""); print $0, reason; is_ignored = 0 }' {} + | sort
}

# use_own_bed NAME [BED ARGUMENT]...: starts a test bed for this suite, reads its environment, and stops it when the
# suite ends. The suite fails if the bed does not start.
use_own_bed() {
  bed_tools=$(cd "$(dirname "${BASH_SOURCE[0]}")/../bed" && pwd)
  bed_name=$1
  shift
  # If the suite is stopped while the bed starts, the start is stopped too.
  "$bed_tools/up" --name "$bed_name" "$@" &
  bed_start=$!
  at_exit '[ -z "$bed_start" ] || { kill "$bed_start"; wait "$bed_start"; } 2>/dev/null
    "$bed_tools/down" "$bed_name" >/dev/null 2>&1'
  wait "$bed_start"
  local status=$?
  bed_start=
  [ $status -eq 0 ] || give_up "the bed starts"
  # shellcheck source=/dev/null
  . "${NEAP_BED_DIR:-/tmp/neap-bed}/$bed_name/env"
}

# install_neap [HELM ARGUMENT]...: builds Neap and the tests of the suite, and installs Neap into the suite's bed.
install_neap() {
  build_programs
  "$bed_tools/install" "$bed_name" "$@" || give_up "Neap is installed"
}

# build_programs [TARGET OPTION]...: like build_for_beds, but ends the suite as failed if the build fails.
build_programs() {
  build_for_beds "$@" || give_up "Neap builds"
}

# cargo_in_bed --test NAME... -- ...: runs tests that are built already in the bed's network, with the variables that
# they need.
cargo_in_bed() {
  local host=${API_SERVER#https://}
  NEAP_BED_AUDIT=$AUDIT_LOG NEAP_BED_NODE_IP=${host%%:*} NEAP_BED_KUBECTL="$bed_tools/kubectl $bed_name" \
    NEAP_BED_SERVICE="$bed_tools/service $bed_name" NEAP_BED_HELM="$bed_tools/helm $bed_name" \
    "$bed_tools/in" "$bed_name" env RUST_BACKTRACE=0 "PATH=$PATH" "HOME=$HOME" "KUBECONFIG=$KUBECONFIG" "$(command -v cargo)" test \
    "${build_options[@]}" --offline --no-fail-fast "$@" 2>&1
}

closing() {
  echo "$passed passed, $failed failed, $skipped skipped"
  [ "$failed" -eq 0 ]
}
