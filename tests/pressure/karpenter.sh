# The scenarios of growth.sh with the real Karpenter, and a NodePool at its limit.
# shellcheck shell=bash

part_karpenter() {
  local scenario object
  apply /apis/karpenter.kwok.sh/v1alpha1/kwoknodeclasses/default <<YAML
apiVersion: karpenter.kwok.sh/v1alpha1
kind: KWOKNodeClass
metadata: {name: default}
spec: {nodeRegistrationDelay: ${NODE_DELAY}s}
YAML
  for scenario in "${SCENARIOS[@]}"; do add_node_pool "$scenario" 100; done
  add_node_pool limited 1
  in_background "$bed_tools/in" "$bed_name" env "KUBECONFIG=$KUBECONFIG" FEATURE_GATES=CapacityBuffer=true \
    DISABLE_LEADER_ELECTION=true "$BED_BIN/karpenter" >"$BED/logs/karpenter.log" 2>&1
  check "Karpenter starts" gets_condition /apis/karpenter.sh/v1/nodepools/limited Ready Ready
  add_workload limited 4 40
  grow CapacityBuffer pools_of_node_claims

  set_policy limited '{backend: None}'
  set_load limited 2
  check "a NodePool at its limit is reported" gets_condition "$(scaled_object limited)" CapacityShort ScaleUpRefused
  set_load limited 5
  check "only five pods wait for it" eventually "$(deployment limited)" '.spec.replicas == 9'

  stop_background
  for object in $(k get nodes,nodeclaims -l pool -o name); do
    k patch "$object" --type merge -p '{"metadata": {"finalizers": null}}' >/dev/null
  done
}

pools_of_node_claims() { api /apis/karpenter.sh/v1/nodeclaims | jq -r '.items[].metadata.labels.pool'; }

# add_node_pool SCENARIO MAX_NODES: like the fakes, it removes no nodes.
add_node_pool() {
  apply "/apis/karpenter.sh/v1/nodepools/$1" <<YAML
apiVersion: karpenter.sh/v1
kind: NodePool
metadata: {name: $1}
spec:
  limits: {cpu: $((8 * $2))}
  disruption: {consolidateAfter: Never}
  template:
    metadata: {labels: {pool: $1}}
    spec:
      nodeClassRef: {group: karpenter.kwok.sh, kind: KWOKNodeClass, name: default}
      taints: [{key: kwok.x-k8s.io/node, value: fake, effect: NoSchedule}]
      requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c-8x-amd64-linux]}]
YAML
}
