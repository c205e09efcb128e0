# Functions and variables that the commands of tests/bed share. To be sourced.
# shellcheck shell=bash disable=SC2034  # the variables are used by the scripts that source this file

BED_SOURCE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
BED_ROOT=${NEAP_BED_DIR:-/tmp/neap-bed}
BED_CACHE=${NEAP_CACHE:-$HOME/.cache/neap}/bed

# The latest version that conda-forge has.
DEFAULT_KUBERNETES=1.34.3
KUBERNETES=${NEAP_KUBERNETES:-$DEFAULT_KUBERNETES}

# All beds use the same addresses, because each bed has its own network namespaces.
CONTROL_IP=10.250.0.1
POD_NET=10.244.0.0/16
SERVICE_NET=10.96.0.0/16
SERVICE_IP=10.96.0.1
API_SERVER=https://$CONTROL_IP:6443
node_ip() { echo "10.250.0.$((10 + $1))"; }
node_pod_net() { echo "10.244.$1.0/24"; }

say() { printf '%s\n' "bed: $*" >&2; }
die() {
  printf '%s\n' "bed: error: $*" >&2
  exit 1
}

# check_kubernetes ORIGIN: fails unless KUBERNETES, which this option or variable has set, is valid.
check_kubernetes() {
  [[ $KUBERNETES =~ ^(newest|1\.[3-9][0-9](\.[0-9]+)?)$ ]] ||
    die "$1 is '$KUBERNETES'; allowed are 'newest' and conda-forge's versions from 1.30 on, such as $DEFAULT_KUBERNETES"
}

# Prints the time since boot in milliseconds, for deadlines and durations.
now_ms() {
  local up
  read -r up _ </proc/uptime
  echo $((10#${up/./} * 10))
}

# wait_for SECONDS WHAT COMMAND...: repeats COMMAND until it succeeds. Fails with a message about WHAT after SECONDS.
wait_for() {
  local deadline=$(($(now_ms) + $1 * 1000)) what=$2 attempts=0
  shift 2
  until "$@" >/dev/null 2>&1; do
    if (($(now_ms) > deadline)); then
      say "timed out waiting for $what"
      return 1
    fi
    # Frequent attempts take the processor from what is awaited.
    if ((++attempts < 5)); then sleep 0.05; else sleep 0.3; fi
  done
}

# Prints the hash of all files that determine the content of the cache.
cache_key() {
  (cd "$BED_SOURCE" && echo "$DEFAULT_KUBERNETES" && cat build pause.c controlplane/go.mod controlplane/go.sum controlplane/*.go bedtool/*.go bedtool/go.mod) |
    sha256sum | cut -c1-12
}
bed_bin() { echo "$BED_CACHE/$(cache_key)-$KUBERNETES/bin"; }

# use_bed NAME: sets BED_NAME, and BED to the bed's folder.
use_bed() {
  [[ $1 =~ ^[a-z0-9]([a-z0-9-]{0,18}[a-z0-9])?$ ]] ||
    die "bed name is '$1'; it must have 1 to 20 characters of a-z, 0-9 and '-', and must not begin or end with '-'"
  BED_NAME=$1
  BED=$BED_ROOT/$1
}

# need_bed NAME: like use_bed, but fails if the bed is not up. Reads the bed's env file.
need_bed() {
  use_bed "$1"
  [[ -f $BED/env ]] || die "no bed '$1' in $BED_ROOT; to start it, run tests/bed/up --name $1"
  # shellcheck source=/dev/null
  source "$BED/env"
  cell_alive control || die "bed '$1' has stopped; to remove its remains, run tests/bed/down $1"
}

# Processes are recorded as "pid starttime", to recognise reused pids.
# start_time PID: prints the start time of a process, or fails if it has ended.
start_time() {
  local stat
  [[ -n $1 ]] || return 1
  read -r stat 2>/dev/null <"/proc/$1/stat" || return 1
  stat=${stat##*) }
  # shellcheck disable=SC2086
  set -- $stat
  [[ $1 != Z ]] && echo "${20}"
}
# remember_pid FILE PID: records a process in FILE.
remember_pid() { echo "$2 $(start_time "$2")" >"$1"; }
# pid_of FILE: prints the pid recorded in FILE, or fails if that process has ended.
pid_of() {
  local pid started
  read -r pid started 2>/dev/null <"$1" || return 1
  [[ -n $started && $(start_time "$pid") == "$started" ]] && echo "$pid"
}
first_child() {
  local child=
  # The file does not end with a newline, so read reports a failure.
  read -r child _ 2>/dev/null <"/proc/$1/task/$1/children" || true
  [[ -n $child ]] && echo "$child"
}

cell_pid() { pid_of "$BED/run/$1.init"; }
cell_alive() { cell_pid "$1" >/dev/null; }
# cell_group CELL: prints the name of the cell's top cgroup, which is the same in every hierarchy.
cell_group() { echo "neap-bed-$BED_NAME-$1"; }

# Prints the mount points of the cgroup hierarchies: one for pure cgroup v2, several for v1 and hybrid.
hierarchies() { awk '$3 == "cgroup" || $3 == "cgroup2" { if (index($2, "/sys/fs/cgroup") == 1) print $2 }' /proc/mounts | sort -u; }

# enter_group GROUP: moves the calling (sub)shell into the cgroup GROUP of every hierarchy, and creates missing ones.
enter_group() {
  local hierarchy group
  for hierarchy in $(hierarchies); do
    group=$hierarchy/$1
    if [[ ! -d $group ]]; then
      mkdir -p "$group"
      if [[ -f $group/cgroup.clone_children && -f $group/cpuset.cpus ]]; then
        # A v1 cpuset accepts processes only once it has CPUs and memory nodes. Child cgroups inherit them.
        echo 1 >"$group/cgroup.clone_children"
        cat "$hierarchy/cpuset.cpus" >"$group/cpuset.cpus"
        cat "$hierarchy/cpuset.mems" >"$group/cpuset.mems"
      fi
    fi
    echo "$BASHPID" >"$group/cgroup.procs"
  done
}

# remove_groups GROUP: removes the cgroup GROUP and its descendants from every hierarchy. Their processes must have ended.
remove_groups() {
  local hierarchy
  for hierarchy in $(hierarchies); do
    [[ -d $hierarchy/$1 ]] || continue
    find "$hierarchy/$1" -depth -type d -exec rmdir {} + 2>/dev/null || true
    [[ ! -d $hierarchy/$1 ]] || return 1
  done
}
