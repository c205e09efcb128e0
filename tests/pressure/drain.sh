# kubectl drains a node with 3 of 10 pods, which take 10 s to start. The PodDisruptionBudget requires 9 or all 10 of them.
# shellcheck shell=bash

part_drain() {
  local scenario scenarios=(drain-{9,10}-{with,without}) drains=() name budget least
  for scenario in "${scenarios[@]}"; do
    add_node "$scenario" 1 3
    add_node "$scenario" 2 7
    add_workload "$scenario" 10 20 10s
    k -n "$scenario" create poddisruptionbudget web --selector app=web --min-available "${scenario//[^0-9]/}" >/dev/null
    [[ $scenario == *-without ]] || set_policy "$scenario" '{backend: PlaceholderPods}'
  done
  for scenario in "${scenarios[@]}"; do
    check "$scenario: the workload starts" gets_ready "$scenario" 10
    add_node "$scenario" 3 7
    in_background api "$(pods "$scenario")&watch=true" >"$BED/$scenario.pods"
  done
  check "Neap has read the nodes" eventually "$(policy drain-10-with)" '.status.classes[0].free == 7'
  for scenario in "${scenarios[@]}"; do
    drain "$scenario" >"$BED/$scenario.figures" &
    drains+=($!)
  done
  wait "${drains[@]}"
  for scenario in "${scenarios[@]}"; do
    name=${scenario//-/_} budget=${scenario//[^0-9]/}
    least=$(least_ready <"$BED/$scenario.pods")
    cat "$BED/$scenario.figures"
    echo "figure ${name}_least_ready $least pods"
    check "$scenario: kubectl tries to evict pods" succeeds_with "evicting pod $scenario/" cat "$BED/logs/$scenario.log"
    check "$scenario: ready replicas never fall below the budget" test "$least" -ge "$budget"
  done
  for scenario in drain-{9,10}-with; do
    check "$scenario: the node is empty" pods_left "$scenario" 0
    # 11 is within the tolerance of 10 %.
    check "$scenario: the replicas fall again" eventually "$(deployment "$scenario")" '.spec.replicas <= 11'
  done
  check "without a policy, the strict budget blocks the drain" pods_left drain-10-without 3
  check "kubectl names the budget as the cause" succeeds_with "violate the pod's disruption budget" cat "$BED/logs/drain-10-without.log"
  check "the replacements got no buffer in addition" holds "$PLACEHOLDERS" '.items == []'
}

drain() {
  local start=$SECONDS
  if k drain "$1-1" --ignore-daemonsets --timeout 90s >"$BED/logs/$1.log" 2>&1; then
    echo "figure ${1//-/_}_duration $((SECONDS - start)) s"
  else
    echo "$1: the drain did not end within 90 s"
  fi
}

# pods_left SCENARIO COUNT
pods_left() { holds "$(pods "$1")&fieldSelector=spec.nodeName=$1-1" ".items | length == $2"; }

# Reads a watch that begins with 10 pods, and prints the smallest number of ready ones.
least_ready() {
  jq -s '[foreach .[].object as $pod ({};
    .[$pod.metadata.name] = ($pod | .metadata.deletionTimestamp == null and any(.status.conditions[]?; .type == "Ready" and .status == "True"));
    map(select(.)) | length)] | .[9:] | min'
}
