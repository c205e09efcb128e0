# Deletion costs, protected nodes, and the admission policies that limit both.
# shellcheck shell=bash

part_scale_in() {
  local pod patch
  # Left alone, a ReplicaSet removes pods from the node that has most of them.
  add_node shrink 1 4
  add_workload shrink 2 20
  set_load shrink 2
  check "the first node is full" gets_ready shrink 4
  add_node shrink 2 4
  set_load shrink 3
  check "the second one is half full" gets_ready shrink 6
  set_policy shrink '{backend: None, deletionCost: true, protectNodes: {jobs: true}}'
  check "Neap has read the nodes" eventually "$(policy shrink)" '.status.classes[0].free == 2'
  set_load shrink 2
  check "scaling in empties the second node" eventually "$(pods shrink)" '[.items[].spec.nodeName] == [range(4) | "shrink-1"]'

  # On the real node, because kwok completes the pods of Jobs at once.
  k -n shrink create job batch --image localhost/pause:1 >/dev/null
  check "the node of a running Job is protected" eventually /api/v1/nodes/node1 \
    '.metadata.annotations | [.["karpenter.sh/do-not-disrupt", "cluster-autoscaler.kubernetes.io/scale-down-disabled"]] == ["true", "true"]'
  k -n shrink delete job batch >/dev/null
  check "it is released afterwards" eventually /api/v1/nodes/node1 '.metadata.annotations["karpenter.sh/do-not-disrupt"] == null'

  pod=pod/$(api "$(pods shrink)" | jq -r '.items[0].metadata.name')
  for patch in 'spec: {containers: [{name: main, image: other}]}' 'metadata: {labels: {app: other}}' 'metadata: {annotations: {a: b}}' \
    'metadata: {annotations: null}' 'metadata: {finalizers: [example.com/a]}' 'metadata: {ownerReferences: null}'; do
    check "Neap cannot patch a pod with $patch" is_denied "$pod" "$patch"
  done
  for patch in 'spec: {unschedulable: true}' 'metadata: {labels: {pool: null}}' 'metadata: {annotations: {a: b}}'; do
    check "Neap cannot patch a node with $patch" is_denied node/shrink-1 "$patch"
  done
  check "it can set the cost of a pod without annotations" succeeds_with annotated \
    k -n shrink --as "$COORDINATOR" annotate pods -l app=load controller.kubernetes.io/pod-deletion-cost=-1
}

# is_denied OBJECT PATCH
is_denied() {
  local answer
  answer=$(k -n shrink --as "$COORDINATOR" patch "$1" --dry-run=server -p "$2" 2>&1)
  echo "$answer"
  [[ $answer == *"Neap may not change"* ]]
}
