# The load grows to five times its size, and the workloads from 4 to 20 replicas, with and without a CapacityPolicy:
#
#   ramp   in four steps, 30 s apart. The policy has only its forecast.
#   jump   at once, which no forecast foresees. The policy has a minBuffer.
#
# The figures of the jump begin with "jump_". ready_with and ready_without are the seconds from the full load until all
# pods are ready. idle_node_seconds is the unused room that the policy adds, from the start of the ramp until all pods of
# all scenarios are ready.
# shellcheck shell=bash

SCENARIOS=(ramp-with ramp-without jump-with jump-without)

part_fake_cluster_autoscaler() {
  grow_with_fake fake_cluster_autoscaler PlaceholderPods
  check "the policy shows why it uses no CapacityBuffer" gets_condition "$(policy ramp-with)" CapacityBufferSupported ProbeTimedOut
}

part_fake_karpenter() { grow_with_fake fake_karpenter CapacityBuffer; }

# grow_with_fake FAKE BACKEND
grow_with_fake() {
  local scenario
  for scenario in "${SCENARIOS[@]}"; do
    add_node "$scenario" 1
    echo "$scenario"
  done >"$BED/ordered-nodes"
  in_background "$1"
  grow "$2" cat "$BED/ordered-nodes"
}

# grow BACKEND COMMAND...: the command prints the pool of each node that exists or is coming.
grow() {
  local scenario load full before
  for scenario in with without; do
    add_workload "ramp-$scenario" 4 40
    add_workload "jump-$scenario" 4 20
  done
  set_policy ramp-with '{maxBuffer: 12}'
  set_policy jump-with '{minBuffer: 16, maxBuffer: 16}'
  check "the backend $1 is detected" eventually "$(policy jump-with)" ".status.backend == \"$1\""
  check "the buffer gets nodes although no replica needs them" gets_condition "$(policy jump-with)" CapacityReady PodsFit
  check "the workloads start" all_get_ready 4
  before=$(api "$(nodes jump-with)" | jq -c '[.items[].metadata.name]')

  in_background record_samples >"$BED/samples"
  for load in 2 3 4; do
    set_load ramp-with $load
    set_load ramp-without $load
    sleep 30 # the shape of the load
  done
  check "the forecast has ordered the nodes for the full load" test "$("${@:2}" | grep -cx ramp-with)" -ge 5
  check "without a policy, they are missing" holds "$(nodes ramp-without)" '.items | length < 5'
  full=$EPOCHSECONDS
  for scenario in "${SCENARIOS[@]}"; do set_load "$scenario" 5; done
  check "all pods become ready" all_get_ready 20
  print_figures ramp "" "$full"
  print_figures jump jump_ "$full"

  check "the pods of the jump needed no new node" holds "$(pods jump-with)" ".items != [] and [.items[].spec.nodeName] - $before == []"
  check "no node is ordered twice for the jump" test "$("${@:2}" | grep -cx jump-with)" -eq 5
  check "the ramp gets no nodes beyond its replicas and maxBuffer" prints '^[1-8]$' echo "$("${@:2}" | grep -cx ramp-with)"
  check "the buffer of the jump shrinks before replicas are added" caps_hold jump-with 16 20
  check "the caps of the ramp hold after each write" caps_hold ramp-with 12 40
  local rate
  rate=$(writes ramp-with | jq -s 'map(select(.replicas == null).at) | [.[] as $at | map(select(. >= $at and . < $at + 60)) | length] | max')
  echo "figure writes_per_minute $rate writes"
  # 12 that enlarge the buffer, 3 before scale writes, 6 of the status, and the PodTemplate.
  check "the writes of a policy are bounded" test "$rate" -le 22
}

all_get_ready() {
  local scenario
  for scenario in "${SCENARIOS[@]}"; do gets_ready "$scenario" "$1" || return 1; done
}

# Prints the unused room of each pool, in nodes.
record_samples() {
  while :; do
    { api '/api/v1/nodes?labelSelector=pool' && api '/apis/apps/v1/deployments?fieldSelector=metadata.name=web'; } |
      jq -cs --argjson size "$PODS_PER_NODE" --arg starting "$STARTING" '
        [.[0].items[] | select(all(.spec.taints[]?; .key != $starting)).metadata.labels.pool] as $pools | .[1].items
        | map(.metadata.namespace as $pool | {($pool): (($pools | indices($pool) | length) - (.status.readyReplicas // 0) / $size)})
        | add + {at: now}'
    sleep 1
  done
}

# print_figures SHAPE PREFIX TIME_OF_FULL_LOAD
print_figures() {
  local variant ready idle
  for variant in with without; do
    ready=$(api "$(pods "$1-$variant")" | jq '[.items[].status.conditions[] | select(.type == "Ready").lastTransitionTime | fromdate] | max')
    echo "figure ${2}ready_$variant $((ready - $3)) s"
  done
  idle=$(jq -s --arg shape "$1" '[range(1; length) as $i
    | (.[$i].at - .[$i - 1].at) * (.[$i] | .["\($shape)-with"] - .["\($shape)-without"])] | add | round' "$BED/samples")
  echo "figure ${2}idle_node_seconds $idle s"
}

# writes SCENARIO: prints Neap's writes of the buffer, the policy and the replicas, in the order of their arrival. Failed
# ones count too: a cancelled request may have been applied.
writes() {
  local metadata
  metadata=$(api "$(policy "$1")" | jq .metadata)
  grep -F "$COORDINATOR" "$AUDIT_LOG" | jq -cs --argjson policy "$metadata" '
    sort_by(.requestReceivedTimestamp)[]
    | select(.verb == "patch" and .requestReceivedTimestamp[:19] >= $policy.creationTimestamp[:19])
    | {at: (.requestReceivedTimestamp[:19] + "Z" | fromdate)} +
      if .objectRef.name | startswith($policy.uid) then {buffer: (.requestObject.spec.replicas // 0)}
      elif .objectRef.namespace != $policy.namespace then empty
      elif .objectRef.subresource == "scale" then {replicas: ([.requestObject | .. | .replicas? | numbers] | last)}
      elif .objectRef.resource == "capacitypolicies" then {} else empty end'
}

# caps_hold SCENARIO MAX_BUFFER MAX_REPLICAS
caps_hold() {
  writes "$1" | jq -es --argjson buffer "$2" --argjson total "$3" '
    [foreach .[] as $write ({replicas: 4, buffer: 0}; . + $write)] | debug
    | any(.buffer > 0) and last.replicas == 20 and all(.buffer <= $buffer and .buffer + .replicas <= $total)'
}
