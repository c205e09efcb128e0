# Functions for cells. A cell is a set of namespaces (pid, mount, network, UTS and IPC; for nodes also cgroup) for the
# control plane or one node. When its first process is killed, the kernel kills all others, and removes the cell's mounts
# and network interfaces. Sourced after lib.sh.
# shellcheck shell=bash

# start_cell CELL: starts the cell "control" or that of a node.
start_cell() {
  local cell=$1 parent
  rm -f "$BED/run/$cell.ready"
  (
    flags=(--fork --kill-child --pid --mount --propagation private --uts --ipc --net)
    if [[ $cell != control ]]; then
      enter_group "$(cell_group "$cell")"
      flags+=(--cgroup)
    fi
    exec setsid unshare "${flags[@]}" "$BED_SOURCE/parts/cell-init" "$BED" "$cell" "$BED_BIN/pause"
  ) </dev/null >"$BED/logs/$cell.init.log" 2>&1 &
  parent=$!
  # unshare and its child end together. Recording unshare first makes it possible to clean up after an interrupted start.
  remember_pid "$BED/run/$cell.unshare" "$parent"
  if ! wait_for 10 "cell $cell" test -e "$BED/run/$cell.ready"; then
    cat "$BED/logs/$cell.init.log" >&2
    return 1
  fi
  remember_pid "$BED/run/$cell.init" "$(first_child "$parent")"
  stat -Lc %i "/proc/$(cell_pid "$cell")/ns/net" >"$BED/run/$cell.netns"
}

# in_net CELL COMMAND...: runs COMMAND in the network namespace of the cell, but in no other of its namespaces.
in_net() {
  local pid
  pid=$(cell_pid "$1")
  shift
  nsenter --net="/proc/$pid/ns/net" "$@"
}

# exec_in_cell CELL COMMAND...: replaces the shell with COMMAND, in all namespaces of the cell and in its cgroup.
# OWN_SESSION=1 starts a new session.
exec_in_cell() {
  local cell=$1 pid
  local -a flags
  shift
  pid=$(cell_pid "$cell") || die "cell $cell of bed $BED_NAME is not running"
  flags=(--target "$pid" --pid --mount --net --uts --ipc --wdns="$PWD")
  if [[ $cell != control ]]; then
    enter_group "$(cell_group "$cell")/system"
    flags+=(--cgroup)
  fi
  exec ${OWN_SESSION:+setsid} nsenter "${flags[@]}" -- "$@"
}
# in_cell CELL COMMAND...: the same in a subshell.
in_cell() { (exec_in_cell "$@"); }

# start_service CELL NAME COMMAND...: starts a daemon in a cell, with its output in logs/CELL.NAME.log. The command is
# saved, so that tests/bed/service can start the daemon again.
start_service() {
  local cell=$1 name=$2
  shift 2
  printf '%q ' "$@" >"$BED/run/$cell.$name.cmd"
  run_service "$cell" "$name"
}

# run_service CELL NAME: starts a daemon with its saved command.
run_service() {
  local id=$1.$2 parent
  local -a command
  eval "command=($(<"$BED/run/$id.cmd"))"
  # With fewer garbage collections, the daemons leave more CPU time to the tests.
  (cd "$BED" && GOGC=300 OWN_SESSION=1 exec_in_cell "$1" "${command[@]}") </dev/null >>"$BED/logs/$id.log" 2>&1 &
  parent=$!
  wait_for 10 "$id to start" daemon_of "$parent" || {
    tail -n 20 "$BED/logs/$id.log" >&2
    return 1
  }
  remember_pid "$BED/run/$id.pid" "$(daemon_of "$parent")"
}

# daemon_of PID: prints the pid of the daemon that the nsenter process PID started. nsenter forks to enter a pid namespace.
daemon_of() { [[ $(<"/proc/$1/comm") == nsenter ]] && first_child "$1"; }

# services: prints "CELL NAME" for each service of the bed.
services() {
  local file id
  for file in "$BED"/run/*.cmd; do
    [[ -e $file ]] || continue
    id=$(basename "$file" .cmd)
    echo "${id%%.*} ${id#*.}"
  done
}

# check_services: fails if a service has ended, and prints the end of its log.
check_services() {
  local cell name
  while read -r cell name; do
    pid_of "$BED/run/$cell.$name.pid" >/dev/null || {
      say "$name in cell $cell has ended unexpectedly; the end of its log:"
      tail -n 20 "$BED/logs/$cell.$name.log" >&2
      return 1
    }
  done < <(services)
}
