# Jobs whose pods start as a group. The script takes the part of Cluster Autoscaler, with a fake definition of ProvisioningRequest.
# shellcheck shell=bash

GROUP_JOB=/apis/keda.sh/v1alpha1/namespaces/groups/scaledjobs/train

part_groups() {
  local jobs=/apis/batch/v1/namespaces/groups/jobs
  local requests=/apis/autoscaling.x-k8s.io/v1/namespaces/groups/provisioningrequests pods=/api/v1/namespaces/groups/pods name
  add_namespace groups
  k create -f - >/dev/null <<YAML
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: provisioningrequests.autoscaling.x-k8s.io}
spec:
  group: autoscaling.x-k8s.io
  scope: Namespaced
  names: {kind: ProvisioningRequest, plural: provisioningrequests}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
YAML
  set_policy groups '{}'
  eventually "$requests" '.items == []' && eventually "$(policy groups)" '.status != null'
  add_group_job 4
  check "a Job with four pods gets a request for four" eventually "$requests" '[.items[].spec.podSets[].count] == [4]'
  name=$(api "$requests" | jq -r '.items[0].metadata.name')
  merge "$requests/$name" '{"status": {"conditions": [{"type": "Accepted", "status": "True"}]}}'
  check "the leader is replaced" replace_leader
  check "no pod exists before there is room" holds "$pods" '.items == []'
  add_node groups 1
  merge "$requests/$name" '{"status": {"conditions": [{"type": "Provisioned", "status": "True"}]}}'
  check "all pods start, and name the request" eventually "$pods" \
    "[.items[] | select(.spec.nodeName) | .metadata.annotations[\"autoscaling.x-k8s.io/consume-provisioning-request\"] == \"$name\"][:4] == [true, true, true, true]"
  check "the ScaledJob shows that" gets_condition "$GROUP_JOB" Provisioned Provisioned
  k delete crd provisioningrequests.autoscaling.x-k8s.io >/dev/null
  k -n groups delete jobs --all >/dev/null
  check "without the definition, the ScaledJob says so" gets_condition "$GROUP_JOB" Provisioned NotSupported
  check "and its Job starts" eventually "$jobs" '.items != [] and all(.items[]; .spec.suspend == false)'
}

# add_group_job PODS
add_group_job() {
  apply "$GROUP_JOB" <<YAML
apiVersion: keda.sh/v1alpha1
kind: ScaledJob
metadata: {name: train}
spec:
  pollingInterval: 2
  minReplicaCount: 1
  jobTargetRef: {parallelism: $1, template: {spec: {$(pod_spec groups)}}}
  triggers: [{type: kubernetes-workload, metadata: {podSelector: app=none, value: "1"}}]
YAML
}
