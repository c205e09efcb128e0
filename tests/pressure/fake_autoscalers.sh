# Fakes of node autoscalers. They add a node NODE_DELAY seconds after they have found a need, and remove none. All pods
# have the same size, so they count pods instead of simulating the scheduler.
# shellcheck shell=bash

# Cluster Autoscaler with its defaults: ignores CapacityBuffers, and has a status only while it runs. It scans when pods
# appear, and 10 s after its last scan. Pods younger than 2 s get no node yet, so they may wait for those 10 s.
fake_cluster_autoscaler() {
  local -A ordered=()
  local pods scanned='' next_scan=0
  trap 'delete_status; exit' TERM
  while :; do
    pods=$(pools_of_pods 0)
    if [ "$pods" != "$scanned" ] || [ $SECONDS -ge $next_scan ]; then
      order_nodes "$(pools_of_pods 2)"
      publish_status now '{status: NoActivity}'
      scanned=$pods next_scan=$((SECONDS + 10))
    fi
    sleep 0.5
  done
}

# Karpenter with the feature gate CapacityBuffer: reacts within seconds, and adds the pods of buffers to the real ones.
fake_karpenter() {
  local -A ordered=()
  local pods scenario nominated=''
  while :; do
    accept_buffers
    pods=$(pools_of_pods 0)
    order_nodes "$({ echo "$pods" && pools_of_buffers; } | grep .)"
    # Without these Events, Neap would take a Cluster Autoscaler that an earlier part has stopped for the cause of the wait.
    if [ "$pods" != "$nominated" ]; then
      for scenario in "${SCENARIOS[@]}"; do report_pods "$scenario" karpenter Nominated "Pod should schedule on a new node"; done
      nominated=$pods
    fi
    sleep 1
  done
}

# pools_of_pods AGE: prints the pool of each pod that is at least so many seconds old.
pools_of_pods() {
  api /api/v1/pods | jq -r --argjson age "$1" '.items[]
    | select(.spec.priority >= -10 and .metadata.deletionTimestamp == null)
    | select(now - (.metadata.creationTimestamp | fromdate) >= $age) | .spec.nodeSelector.pool // empty'
}

pools_of_buffers() {
  { api "$BUFFERS" && api "$TEMPLATES"; } | jq -rs '.[0].items[].spec as $buffer
    | .[1].items[] | select(.metadata.name == $buffer.podTemplateRef.name)
    | range($buffer.replicas) as $_ | .template.spec.nodeSelector.pool'
}

accept_buffers() {
  local name
  for name in $(api "$BUFFERS" | jq -r '.items[] | select(.status == null) | .metadata.name'); do
    merge "$BUFFERS/$name/status" "$(conditions ReadyForProvisioning True Resolved)"
  done
}

# conditions TYPE STATUS REASON: prints a patch that sets a condition.
conditions() {
  jq -n --arg type "$1" --arg status "$2" --arg reason "$3" \
    '{status: {conditions: [{$type, $status, $reason, message: "", lastTransitionTime: (now | todate)}]}}'
}

# order_nodes POOLS: orders the missing nodes for a list with one line per pod. Each pool starts with one node.
order_nodes() {
  local count pool
  [ -n "$1" ] || return 0
  while read -r count pool; do
    while [ $((${ordered[$pool]:=1} * PODS_PER_NODE)) -lt "$count" ]; do
      ordered[$pool]=$((${ordered[$pool]} + 1))
      echo "$pool" >>"$BED/ordered-nodes"
      { sleep "$NODE_DELAY" && add_node "$pool" "${ordered[$pool]}"; } &
    done
  done < <(sort <<<"$1" | uniq -c)
}

# publish_status TIME SCALE_UP: writes the status of Cluster Autoscaler.
publish_status() {
  apply "$AUTOSCALER_STATUS" <<YAML
apiVersion: v1
kind: ConfigMap
metadata:
  name: cluster-autoscaler-status
  annotations: {cluster-autoscaler.kubernetes.io/last-updated: "$(date -u -d "$1" '+%F %T.%N %z %Z')"}
data:
  status: |
    autoscalerStatus: Running
    nodeGroups: [{name: workers, scaleUp: $2}]
YAML
}

delete_status() { api "$AUTOSCALER_STATUS" -X DELETE >/dev/null; }

# report_pods SCENARIO COMPONENT REASON MESSAGE: writes an event about each pod without a node.
report_pods() {
  local events
  events=$(api "$(pods "$1")" | jq --arg component "$2" --arg reason "$3" --arg message "$4" '
    .items[] | select(.spec.nodeName == null) | .metadata | {
      apiVersion: "v1", kind: "Event", metadata: {generateName: .name, namespace},
      involvedObject: {kind: "Pod", name, namespace, uid}, source: {$component}, $reason, $message, lastTimestamp: (now | todate)
    }')
  [ -z "$events" ] || k create -f - <<<"$events" >/dev/null
}
