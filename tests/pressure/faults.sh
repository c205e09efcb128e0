# A failover, overlapping policies, a definition that vanishes or is old, and a quota.
# shellcheck shell=bash

part_faults() {
  local policy buffer definition=capacitybuffers.autoscaling.x-k8s.io
  policy=$(policy faults)
  add_node faults 0 20
  add_workload faults 2 20
  in_background fake_karpenter 2>"$BED/logs/fake-karpenter.log"
  set_policy faults '{minBuffer: 2}'
  set_policy faults '{minBuffer: 9}' web-too
  check "the second policy shows the overlap" gets_condition "$(policy faults web-too)" Overlapping SelectedTwice
  check "only the first one has a buffer" eventually "$BUFFERS" '[.items[].spec.replicas] == [2]'

  buffer=$(api "$BUFFERS" | jq '.items[0].metadata.uid')
  # What a leader leaves behind if it dies between the two writes of a buffer.
  api "$TEMPLATES" | jq '.items[0] | {apiVersion: "v1", kind: "PodTemplate", template, metadata: {
    name: "gone-0", labels: {"neap.dev/capacity-policy": "gone", "neap.dev/capacity-class": "0"}}}' >"$BED/template.json"
  check "half of a buffer is written" apply "$TEMPLATES/gone-0" <"$BED/template.json"
  check "the leader is replaced" replace_leader
  set_policy faults '{minBuffer: 3}'
  check "the next leader resizes the same buffer" eventually "$BUFFERS" "[.items[] | .metadata.uid, .spec.replicas] == [$buffer, 3]"
  check "the half is deleted" eventually "$TEMPLATES" '.items | length == 1'
  stop_background

  k get crd $definition -o json | jq '.metadata |= {name, annotations} | .spec.versions |= [last | .name = "v1alpha1" | .storage = true] | del(.status)' >"$BED/old.json"
  k delete crd $definition >/dev/null
  check "a vanished definition is reported" gets_condition "$policy" CapacityBufferSupported NotServed
  check "placeholders take over" eventually "$PLACEHOLDERS" '[.items[].status.readyReplicas] == [3]'
  check "the PodTemplate is deleted" eventually "$TEMPLATES" '.items == []'
  check "an old definition is installed" k create -f "$BED/old.json"
  set_policy faults '{minBuffer: 3, backend: CapacityBuffer}'
  check "a policy that insists on CapacityBuffers reports it" gets_condition "$policy" Ready BufferNotWritten
  set_load faults 2
  check "replicas are added nevertheless" gets_ready faults 4

  k -n neap-capacity create quota room --hard pods=1 >/dev/null
  set_policy faults '{minBuffer: 3}'
  check "a quota that refuses is reported" gets_condition "$policy" Ready BufferRefused
  set_load faults 3
  check "replicas are added nevertheless" gets_ready faults 6
  k -n neap-capacity delete quota/room >/dev/null
  k delete crd $definition >/dev/null
  add_definitions
}
