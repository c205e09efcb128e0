# Fits a build into the memory that it may use. Sourced after lib.sh.
# shellcheck shell=bash

MINIMUM_MEBIBYTES=3072
# The two largest crates need this much, and are compiled at the same time.
MEBIBYTES_PER_JOB=2048

# usable_mebibytes ROOT: prints the machine's available memory, or the lowest limit of this process's cgroups if that is
# less. ROOT has proc/ and sys/.
usable_mebibytes() {
  local usable controllers path mount file limit
  usable=$(awk '$1 == "MemAvailable:" { print int($2 / 1024) }' "$1/proc/meminfo")
  while IFS=: read -r _ controllers path; do
    case ,$controllers, in
      ,,) mount=$1/sys/fs/cgroup file=memory.max ;;
      *,memory,*) mount=$1/sys/fs/cgroup/memory file=memory.limit_in_bytes ;;
      *) continue ;;
    esac
    # The limits of parents count too. In a container, the path may not exist, and the limit is at the top.
    while :; do
      limit=$(cat "$mount$path/$file" 2>/dev/null) || true
      if [[ $limit =~ ^[0-9]+$ ]] && ((limit >> 20 < usable)); then usable=$((limit >> 20)); fi
      [[ -n $path ]] || break
      path=${path%/*}
    done
  done < <(cat "$1/proc/self/cgroup" 2>/dev/null)
  echo "$usable"
}

# limit_jobs ROOT: exports CARGO_BUILD_JOBS, unless the user has chosen it. Fails if there is too little memory.
limit_jobs() {
  local usable jobs cores
  [[ -z ${CARGO_BUILD_JOBS:-} ]] || return 0
  usable=$(usable_mebibytes "$1") cores=$(nproc)
  ((usable >= MINIMUM_MEBIBYTES)) || die "$usable MiB of memory are available; the build needs $MINIMUM_MEBIBYTES MiB" \
    "Close other programs, or give the container or virtual machine more memory." \
    "To try it anyway, for example with swap, set CARGO_BUILD_JOBS=1."
  jobs=$((usable / MEBIBYTES_PER_JOB))
  # Cargo's default also heeds CPU quotas, so it stays where the memory suffices.
  ((jobs < cores)) || return 0
  say "using $jobs of $cores cores, because $usable MiB of memory are available"
  export CARGO_BUILD_JOBS=$jobs
}
