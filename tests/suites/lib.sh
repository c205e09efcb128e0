# Shared functions of the suites: they count checks, and print the summary line that tests/run reads.
# The suites use the same build as cargo test, also for load programs. A second one takes longer than CI may.
# NEAP_OPTIMISED=1 selects the optimised build, for the figures that a suite prints.
export NEAP_OPTIMISED=${NEAP_OPTIMISED:-}
# shellcheck source=tests/build.sh
. "$(dirname "${BASH_SOURCE[0]}")/../build.sh"
. "$neap_root/tests/suites/evidence.sh"
. "$neap_root/tests/suites/rust-tests.sh"
passed=0 failed=0 skipped=0
# With NEAP_SHORT, suites repeat their faults less often and leave out the slowest parts. tests/run sets it with --ci and for "changed".

# at_exit COMMAND: runs the command when the suite ends. The last registered command runs first.
exits=
at_exit() { exits="$1; $exits"; }
trap 'eval "$exits"' EXIT

# use_own_registry: gives the suite its own folder in which neap up registers for --local. The default is shared, in /tmp.
use_own_registry() {
  XDG_RUNTIME_DIR=$(mktemp -d) && export XDG_RUNTIME_DIR && at_exit "rm -rf '$XDG_RUNTIME_DIR'"
}

# indent: prints the last lines of a failure's output, so that tests/run can tell them from what follows.
indent() { tail -n 60 | sed 's/^/      /'; }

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
    indent <<<"$out"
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
# counts as failed, unless the table of suites allows it.
leave_out() {
  skipped=$((skipped + 1))
  echo "skipped: $1: $2"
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
    'a bed') [ -z "${bed_name:-}" ] && echo "needs a bed" ;;
    checkout) ! git -C "$neap_root" ls-files --error-unmatch Cargo.toml >/dev/null 2>&1 && echo "needs a checkout of git" ;;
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

# lacks_any_of NEED...: succeeds, and prints the reason, if this machine lacks one of them. Installs Go and micromamba first.
lacks_any_of() {
  local need
  for need in "$@"; do
    case $need in
      go | bed) need_go ;;
      micromamba) need_micromamba ;;
    esac
    ! is_missing "$need" || return 0
  done
  return 1
}

# can_run WHAT NEED...: succeeds if this machine has all that is needed. Otherwise it counts WHAT as skipped.
can_run() {
  local reason
  # Not in a subshell, because an install extends PATH.
  lacks_any_of "${@:2}" >/dev/null || return 0
  reason=$(lacks_any_of "${@:2}")
  leave_out "$1" "$reason"
  return 1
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

bed_tools=$neap_root/tests/bed

# enter_bed [NAME]: reads the environment of a bed, by default of the one that tests/run has started for this suite.
enter_bed() {
  bed_name=${1:-${NEAP_BED:-}}
  [ -n "$bed_name" ] || give_up "the suite has a bed: start it with tests/run, and give it one in tests/suites.toml"
  need_go
  # shellcheck source=/dev/null
  . "${NEAP_BED_DIR:-/tmp/neap-bed}/$bed_name/env"
}

# once NAME COMMAND...: runs a command, unless it has succeeded on this bed. The parts of a suite share their set-up by that.
once() { [ -e "$BED/$1.done" ] || { "${@:2}" && touch "$BED/$1.done"; }; }

# use_own_bed NAME [BED ARGUMENT]...: for the scripts in tests/load, which are no suites. Starts a test bed, reads its
# environment, and stops it when the script ends.
use_own_bed() {
  bed_name=$1
  shift
  # If the script is stopped while the bed starts, the start is stopped too.
  "$bed_tools/up" --name "$bed_name" "$@" &
  bed_start=$!
  at_exit '[ -z "$bed_start" ] || { kill "$bed_start"; wait "$bed_start"; } 2>/dev/null
    "$bed_tools/down" "$bed_name" >/dev/null 2>&1'
  wait "$bed_start"
  local status=$?
  bed_start=
  [ $status -eq 0 ] || give_up "the bed starts"
  enter_bed "$bed_name"
}

# install_neap [HELM ARGUMENT]...: builds Neap and installs it into the suite's bed, unless it is there with these arguments.
install_neap() {
  [ "$(cat "$BED/installed-with" 2>/dev/null)" != "neap $*" ] || return 0
  "$bed_tools/install" "$bed_name" "$@" || give_up "Neap is installed"
  echo "neap $*" >"$BED/installed-with"
}

# build_for_bed PROGRAM...: builds programs for the bed that have no package, such as metrics-server.
build_for_bed() { off_the_clock "$bed_tools/build" "$@" || give_up "these build: $*"; }

# build_programs [TARGET OPTION]...: like build_for_beds, but ends the suite as failed if the build fails.
build_programs() {
  build_for_beds "$@" || give_up "Neap builds"
}

closing() {
  echo "$passed passed, $failed failed, $skipped skipped"
  [ "$failed" -eq 0 ]
}
