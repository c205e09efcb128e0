# A workload outgrows its node. Neap reports the pressure, and asks for room with placeholder pods.
# shellcheck shell=bash disable=SC2154  # run_step sets $ns

# free_millicores NODE: prints the CPU that no pod has requested, except those that are ending.
free_millicores() {
  { api "/api/v1/nodes/$1" && api "/api/v1/pods?fieldSelector=spec.nodeName=$1,status.phase!=Succeeded,status.phase!=Failed"; } | jq -es '
    def millicores: if endswith("m") then rtrimstr("m") | tonumber else tonumber * 1000 end;
    [.[1].items[] | select(.metadata.deletionTimestamp | not).spec.containers[].resources.requests.cpu | values | millicores] as $requests
    | (.[0].status.allocatable.cpu | millicores) - ($requests | add // 0)'
}

step_pressure() {
  local request placeholders=/api/v1/namespaces/neap-capacity/pods
  # Two pods fit on the node, whatever its size and whatever Neap requests.
  request=$(($(free_millicores node1) * 2 / 5))m
  check "a workload and its ScaledObject are created" add <<YAML || return
$(deployment web 1 "nodeSelector: {kubernetes.io/hostname: node1}, $(pod_spec '[/neap-workload, wait]' "$request")")
$(redis_login)
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata: {name: web}
spec:
  scaleTargetRef: {name: web}
  minReplicaCount: 1
  maxReplicaCount: 10
  pollingInterval: 1
  triggers: [$(redis_trigger 1)]
YAML
  # Otherwise the first replica could count as growth.
  check "Neap knows its replica" soon prints ': 0/1 \(avg\) +1 +10 +1 ' run_neap get -n "$ns" || return
  check "a CapacityPolicy is created" add <<YAML || return
apiVersion: neap.dev/v1alpha1
kind: CapacityPolicy
metadata: {name: web}
spec: {maxBuffer: 2}
YAML
  check "with one replica, neap pressure shows no buffer and no pressure" \
    soon prints "^$ns +web +cpu=[^ ]+ +1 +0 +0 +0 +0 +0 +1 +0\$" run_neap pressure -n "$ns" || return
  check "there is no placeholder pod" holds $placeholders '.items == []'
  redis rpush "$ns" 1 2 3 4 >/dev/null
  check "with four, two pods have no node, and with a buffer of two the pressure is four" \
    soon prints "^$ns +web +cpu=[^ ]+ +4 +[1-9] +2 +0 +[0-9]+ +2 +0 +4\$" run_neap pressure -n "$ns"
  run_neap pressure -n "$ns"
  check "a placeholder pod waits for a node" eventually $placeholders 'any(.items[].status.conditions[]?; .reason == "Unschedulable")'
  check "the policy and the workload are deleted" k -n "$ns" delete capacitypolicy,scaledobject,deployment web --timeout 120s
  check "the placeholder pods are removed" eventually $placeholders '.items == []'
}
