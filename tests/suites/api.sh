# Functions for suites that talk to the API server of their bed from the shell. Sourced after lib.sh.
# shellcheck shell=bash

k() { "$bed_tools/kubectl" "$bed_name" "$@"; }
# api PATH [CURL ARGUMENT]...: sends a request. kubectl needs too much CPU for polling.
api() {
  nsenter --net="$NETNS" curl -fsSN -A "$bed_name" --cacert "$BED/certs/ca.crt" --cert "$BED/certs/admin.crt" \
    --key "$BED/certs/admin.key" "$API_SERVER$1" "${@:2}"
}
# merge PATH PATCH
merge() { api "$1" -X PATCH -H 'Content-Type: application/merge-patch+json' -d "$2" >/dev/null; }
# apply PATH: creates or changes an object from the YAML on standard input.
apply() {
  api "$1?fieldManager=test&force=true" -X PATCH -H 'Content-Type: application/apply-patch+yaml' --data-binary @- >/dev/null
}

# How long "eventually" and "soon" wait.
wait_seconds=180

# holds PATH FILTER: succeeds if a jq filter is true for an object.
holds() { [ "$(api "$1" | jq "$2")" = true ]; }
# eventually PATH FILTER: waits for that. Prints the object if it does not happen.
eventually() {
  local deadline=$((SECONDS + wait_seconds))
  until holds "$@" 2>/dev/null; do
    if [ $SECONDS -ge $deadline ]; then
      api "$1" | jq -c 'del(.. | .managedFields?)' | cut -c 1-3000
      return 1
    fi
    sleep 1
  done
}
# soon COMMAND...: repeats a command until it succeeds. Prints its last output if that does not happen.
soon() {
  local deadline=$((SECONDS + wait_seconds)) out
  until out=$("$@" 2>&1); do
    [ $SECONDS -lt $deadline ] || { echo "$out"; return 1; }
    sleep 1
  done
}
# gets_condition PATH TYPE REASON
gets_condition() { eventually "$1" "any(.status.conditions[]; .type == \"$2\" and .reason == \"$3\")"; }

background=()
# in_background COMMAND...: runs a command in a process group of its own, until the end of the part.
in_background() {
  set -m
  "$@" &
  background+=($!)
  set +m
}
stop_background() {
  local pid
  for pid in "${background[@]}"; do
    kill -- "-$pid"
    wait "$pid"
  done 2>/dev/null
  background=()
}

# prints PATTERN COMMAND...: succeeds if the output of the command matches, whether it fails or not.
prints() {
  local out
  out=$("${@:2}" 2>&1)
  grep -qE -- "$1" <<<"$out" || { echo "$out"; return 1; }
}

# pid_of_leader NAMESPACE: prints the process whose cgroup is that of the leader's container.
pid_of_leader() {
  local container
  container=$(api "/api/v1/namespaces/$1/pods?labelSelector=neap.dev/role=leader" | jq -enr 'input.items[0].status.containerStatuses[0].containerID') &&
    grep -ls "${container#*//}" /proc/[0-9]*/cgroup | cut -d/ -f3
}

# leader_metrics NAMESPACE: prints the metrics of the leader.
leader_metrics() {
  local address
  address=$(api "/api/v1/namespaces/$1/pods?labelSelector=neap.dev/role=leader" | jq -r '.items[0].status.podIP')
  nsenter --net="$NETNS" curl -fsS -H "Authorization: Bearer $(k -n "$1" create token neap-viewer)" "http://$address:9702/metrics"
}

# host_address: prints the address at which pods reach servers that run in the bed's network.
host_address() {
  local host=${API_SERVER#https://}
  echo "${host%%:*}"
}

# start_redis: starts a server with the password "secret". "redis" sends it a command.
start_redis() {
  in_background nsenter --net="$NETNS" redis-server --save '' --requirepass secret >/dev/null
  until redis ping &>/dev/null; do sleep 0.1; done
}
redis() { REDISCLI_AUTH=secret nsenter --net="$NETNS" redis-cli "$@"; }
