# No node is coming. The reports of the node autoscalers are fakes.
# shellcheck shell=bash

part_shortage() {
  local scenario object claim=/apis/karpenter.sh/v1/nodeclaims/broken
  object=$(scaled_object short)
  for scenario in short fixed; do
    add_node $scenario 1 6
    add_workload $scenario 4 40
  done
  set_policy short '{backend: None}'
  set_policy fixed '{backend: None, limitReplicas: ToCapacity}'
  publish_status now '{status: Backoff, backoffInfo: {errorCode: QUOTA_EXCEEDED}}'
  set_load short 2
  check "a backoff is reported on the ScaledObject" gets_condition "$object" CapacityShort AutoscalerBackoff
  set_load short 5
  check "only five pods wait" eventually "$(deployment short)" '.spec.replicas == 11'
  check "the free room is known" eventually "$(policy fixed)" '.status.classes[0].free == 2'
  set_load fixed 5
  check "with ToCapacity, full nodes are reported" gets_condition "$(scaled_object fixed)" CapacityShort NodesFull

  check "the leader is replaced" replace_leader
  publish_status '10 minutes ago' '{status: NoActivity}'
  check "a dead autoscaler is reported" gets_condition "$object" CapacityShort AutoscalerDown
  report_pods short cluster-autoscaler NotTriggerScaleUp "all node groups are at their maximum"
  check "a refusal is reported" gets_condition "$object" CapacityShort ScaleUpRefused
  check "the autoscaler stops, and deletes its status" delete_status
  k -n short delete events --field-selector reason=NotTriggerScaleUp >/dev/null
  check "it still counts as dead" gets_condition "$object" CapacityShort AutoscalerDown
  apply $claim <<YAML
apiVersion: karpenter.sh/v1
kind: NodeClaim
metadata: {name: broken}
spec: {requirements: [], nodeClassRef: {group: karpenter.kwok.sh, kind: KWOKNodeClass, name: default}}
YAML
  merge $claim/status "$(conditions Launched Unknown LaunchFailed)"
  report_pods short karpenter Nominated "nodeclaim/broken"
  check "a failed NodeClaim is reported" gets_condition "$object" CapacityShort NodeClaimFailed
  check "the next leader has kept the limit" holds "$(deployment short)" '.spec.replicas == 11'
  check "also that of ToCapacity" holds "$(deployment fixed)" '.spec.replicas == 6'

  add_node short 2 14
  add_node fixed 2 3
  check "a node ends the limit" gets_ready short 20
  check "and the condition" gets_condition "$object" CapacityShort Over
  check "with ToCapacity, the replicas follow the nodes" gets_ready fixed 9
  k delete nodeclaim broken >/dev/null
}
