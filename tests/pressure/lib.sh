# Functions that the parts of the suite "pressure" share.
#
# Each scenario has a name. It is that of a namespace with the Deployment, the ScaledObject and the CapacityPolicy "web",
# and the label "pool" of the nodes that only these pods use. So scenarios can run at the same time.
# shellcheck shell=bash

PODS_PER_NODE=4
# Seconds until a new node exists.
NODE_DELAY=60
# Taint of a node that exists, but is still within that time.
STARTING=startup-taint.cluster-autoscaler.kubernetes.io/bed
AUTOSCALER_NAMESPACE=autoscaler
AUTOSCALER_STATUS=/api/v1/namespaces/$AUTOSCALER_NAMESPACE/configmaps/cluster-autoscaler-status
COORDINATOR=system:serviceaccount:neap-system:neap-coordinator
BUFFERS=/apis/autoscaling.x-k8s.io/v1beta1/namespaces/neap-capacity/capacitybuffers
PLACEHOLDERS=/apis/apps/v1/namespaces/neap-capacity/deployments
TEMPLATES=/api/v1/namespaces/neap-capacity/podtemplates
deployment() { echo "/apis/apps/v1/namespaces/$1/deployments/${2:-web}"; }
scaled_object() { echo "/apis/keda.sh/v1alpha1/namespaces/$1/scaledobjects/web"; }
policy() { echo "/apis/neap.dev/v1alpha1/namespaces/$1/capacitypolicies/${2:-web}"; }
pods() { echo "/api/v1/namespaces/$1/pods?labelSelector=app=web"; }
nodes() { echo "/api/v1/nodes?labelSelector=pool=$1"; }

# gets_ready SCENARIO REPLICAS
gets_ready() { eventually "$(deployment "$1")" "[.spec.replicas, .status.readyReplicas] == [$2, $2]"; }

# simulated_node SCENARIO NUMBER [PODS]: prints the node SCENARIO-NUMBER.
simulated_node() {
  jq --arg pool "$1" --arg name "$1-$2" --arg cpu $((2 * ${3:-$PODS_PER_NODE})) '
    .metadata.name = $name | .metadata.labels += {pool: $pool, "kubernetes.io/hostname": $name} | .status[].cpu = $cpu
  ' "$BED/kwok-nodes.json"
}
# add_node SCENARIO NUMBER [PODS]
add_node() { simulated_node "$@" | api /api/v1/nodes -H 'Content-Type: application/json' -d @- >/dev/null; }
# add_namespace SCENARIO
add_namespace() { apply "/api/v1/namespaces/$1" <<<"{apiVersion: v1, kind: Namespace, metadata: {name: $1, labels: {suite: pressure}}}"; }

# pod_spec SCENARIO: simulated nodes start no containers, so the image need not exist.
pod_spec() {
  echo "nodeSelector: {pool: $1}, tolerations: [{key: kwok.x-k8s.io/node, operator: Exists}]," \
    "containers: [{name: main, image: none, resources: {requests: {cpu: 1900m}}}]"
}

# add_workload SCENARIO REPLICAS MAXIMUM [START TIME]: adds a workload that needs REPLICAS for each unit of load. The
# load is the number of pods of another Deployment, which no scheduler handles.
add_workload() {
  add_namespace "$1"
  k create -n "$1" -f - >/dev/null <<YAML
apiVersion: apps/v1
kind: Deployment
metadata: {name: load}
spec:
  selector: {matchLabels: {app: load}}
  template:
    metadata: {labels: {app: load}}
    spec: {schedulerName: none, containers: [{name: main, image: none}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: $2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}, annotations: {bed.neap.dev/start-time: ${4:-0s}}}
    spec: {$(pod_spec "$1")}
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata: {name: web}
spec:
  scaleTargetRef: {name: web}
  minReplicaCount: $2
  maxReplicaCount: $3
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        scaleUp: {policies: [{type: Pods, value: 100, periodSeconds: 15}]}
        scaleDown: {stabilizationWindowSeconds: 0}
  triggers: [{type: kubernetes-workload, metadata: {podSelector: app=load, value: "$(jq -n "1 / $2")"}}]
YAML
}
# set_load SCENARIO UNITS
set_load() { merge "$(deployment "$1" load)" "{\"spec\": {\"replicas\": $2}}"; }
# set_policy SCENARIO SPEC [NAME]
set_policy() {
  apply "$(policy "$1" "${3:-web}")" <<YAML
apiVersion: neap.dev/v1alpha1
kind: CapacityPolicy
metadata: {name: ${3:-web}}
spec: $2
YAML
}

replace_leader() {
  local leader='/api/v1/namespaces/neap-system/pods?labelSelector=neap.dev/role=leader'
  eventually /apis/apps/v1/namespaces/neap-system/statefulsets/neap-coordinator '.status.readyReplicas == 3' &&
    eventually "$leader" '.items | length == 1' &&
    succeeds_with deleted k -n neap-system delete pods -l neap.dev/role=leader
}

# add_definitions [FOLDER]: both node autoscalers have one of CapacityBuffer.
add_definitions() {
  local folder=${1:-$BED_BIN/karpenter-crds}
  k apply --server-side -f "$folder/" >/dev/null && k wait --for=condition=Established -f "$folder/" >/dev/null
}

set_up() {
  k create namespace "$AUTOSCALER_NAMESPACE" >/dev/null &&
    k create namespace neap-capacity >/dev/null &&
    k label namespace neap-capacity pod-security.kubernetes.io/enforce=restricted >/dev/null &&
    add_definitions &&
    "$bed_tools/install" "$bed_name" --set coordinator.replicas=3 --set "capacity.autoscalerNamespace=$AUTOSCALER_NAMESPACE" \
      --set capacity.namespace=neap-capacity,capacity.deletionCost=true,capacity.protectNodes=true
}

nothing_remains() {
  local path
  for path in "$BUFFERS" "$TEMPLATES" "$PLACEHOLDERS" '/api/v1/nodes?labelSelector=neap.dev/protected'; do
    eventually "$path" '.items == []' || return 1
  done
}

# run_part NAME: runs the function part_NAME, and removes its scenarios.
run_part() {
  echo "--- $1"
  "part_${1//-/_}"
  k delete capacitypolicies --all --all-namespaces >/dev/null
  check "without policies, no buffer and no protection remains" nothing_remains
  stop_background
  k delete namespaces -l suite=pressure >/dev/null
  check "the nodes are removed" k delete nodes -l pool --timeout 60s
  k -n "$AUTOSCALER_NAMESPACE" delete configmap cluster-autoscaler-status --ignore-not-found >/dev/null
}
