# The real Cluster Autoscaler with its provider "kwok", its default settings, and the permissions of its chart.
# NEAP_CLUSTER_AUTOSCALER names a folder with the program "cluster-autoscaler", its "chart" and its "crds".
# shellcheck shell=bash disable=SC2154  # the suite and its lib.sh set the variables

part_cluster_autoscaler() {
  install_cluster_autoscaler "$(growing_node_groups)"
  start_cluster_autoscaler
  grow PlaceholderPods pools_of_nodes
  check "the policy shows why it uses no CapacityBuffer" gets_condition "$(policy ramp-with)" CapacityBufferSupported ProbeTimedOut
  remove_cluster_autoscaler
}

# With the flags and the two further permissions of docs/reference/capacity.md.
part_cluster_autoscaler_buffers() {
  install_cluster_autoscaler "$(growing_node_groups)" \
    --set-json 'rbac.additionalRules=[{"apiGroups": [""], "resources": ["resourcequotas"], "verbs": ["list", "watch"]}]'
  start_cluster_autoscaler --capacity-buffer-controller-enabled --capacity-buffer-pod-injection-enabled
  add_namespace refused
  set_policy refused '{}'
  check "the policy names the missing permission" gets_message "$(policy refused)" ProbeRefused 'cannot create resource .pods.'
  # Without a policy, Neap forgets the result of its probe.
  k delete namespace refused >/dev/null

  k -n neap-capacity create role dry-run --verb create --resource pods >/dev/null
  k -n neap-capacity create rolebinding dry-run --role dry-run --serviceaccount "$AUTOSCALER_NAMESPACE:cluster-autoscaler" >/dev/null
  # It has room for all buffers, but refuses pods without requests.
  k -n neap-capacity create quota room --hard requests.cpu=100 >/dev/null
  grow CapacityBuffer pools_of_nodes
  k -n neap-capacity delete quota/room role/dry-run rolebinding/dry-run >/dev/null
  remove_cluster_autoscaler
}

part_cluster_autoscaler_limits() {
  local scenario
  # The API server refuses the nodes of "broken", as a cloud does without quota.
  install_cluster_autoscaler "$(node_group groups 2 && node_group limited 1 && node_group broken 1 | jq '.spec.podCIDR = "none"')"
  start_cluster_autoscaler --enable-provisioning-requests
  add_workload limited 4 40
  add_workload broken 4 40
  add_namespace groups
  for scenario in limited broken; do set_policy $scenario '{backend: None}'; done
  set_policy groups '{}'
  eventually "$(policy groups)" '.status != null'
  add_group_job 8
  check "a ProvisioningRequest is granted" gets_condition "$GROUP_JOB" Provisioned Provisioned
  check "both of its nodes are ordered" holds "$(nodes groups)" '.items | length == 2'
  check "a node group that fails is reported" gets_message "$(scaled_object broken)" ScaleUpRefused 'in backoff after failed scale-up'
  check "the pods of the Job get the nodes" eventually /api/v1/namespaces/groups/pods '[.items[].spec.nodeName // empty] | length >= 8'
  k -n groups delete scaledjob train >/dev/null

  check "the only node of a group is filled" gets_ready limited 4
  set_load limited 2
  check "a node group at its limit is reported" gets_message "$(scaled_object limited)" ScaleUpRefused 'max node group size reached'
  set_load limited 5
  check "only five pods wait for it" eventually "$(deployment limited)" '.spec.replicas == 9'

  remove_cluster_autoscaler
  check "a stopped Cluster Autoscaler has deleted its status" fails_with 404 api "$AUTOSCALER_STATUS"
  add_workload stopped 4 40
  set_policy stopped '{backend: None}'
  sleep 60 # a part of the 3 min for which it may be silent
  check "it is reported nevertheless" gets_condition "$(scaled_object stopped)" CapacityShort AutoscalerDown
}

# gets_message PATH REASON PATTERN
gets_message() { eventually "$1" "any(.status.conditions[]; .reason == \"$2\" and (.message | test(\"$3\")))"; }

pools_of_nodes() { api '/api/v1/nodes?labelSelector=pool' | jq -r '.items[].metadata.labels.pool'; }

# node_group SCENARIO MAX_NODES: prints the template of its nodes.
node_group() {
  simulated_node "$1" template | jq --arg max "$2" --arg key "$STARTING" '
    .metadata.annotations["cluster-autoscaler.kwok.nodegroup/max-count"] = $max
    | del(.metadata.labels["kubernetes.io/hostname"]) | .spec.taints += [{$key, effect: "NoSchedule"}]'
}

growing_node_groups() {
  local scenario
  for scenario in "${SCENARIOS[@]}"; do node_group "$scenario" 100; done
}

# The provider creates nodes at once. Their taint keeps pods away for NODE_DELAY seconds.
finish_starting_nodes() {
  local name patch
  while :; do
    api '/api/v1/nodes?labelSelector=pool' | jq -r --arg key "$STARTING" --argjson delay "$NODE_DELAY" '
      .items[] | select(any(.spec.taints[]; .key == $key) and now - (.metadata.creationTimestamp | fromdate) >= $delay)
      | "\(.metadata.name) \({spec: {taints: (.spec.taints | map(select(.key != $key)))}})"' |
      while read -r name patch; do merge "/api/v1/nodes/$name" "$patch"; done
    sleep 1
  done
}

# install_cluster_autoscaler NODE_GROUPS [HELM ARGUMENT]...: without a cluster name, the chart has no Deployment.
install_cluster_autoscaler() {
  local config_maps=/api/v1/namespaces/$AUTOSCALER_NAMESPACE/configmaps token
  local config='{"readNodesFrom": "configmap", "configmap": {"name": "kwok-provider-templates"},
    "nodegroups": {"fromNodeLabelKey": "pool"}, "nodes": {"skipTaint": true}}'
  {
    add_definitions "$NEAP_CLUSTER_AUTOSCALER/crds" &&
      "$bed_tools/helm" "$bed_name" install cluster-autoscaler "$NEAP_CLUSTER_AUTOSCALER/chart" -n "$AUTOSCALER_NAMESPACE" \
        --set cloudProvider=kwok,fullnameOverride=cluster-autoscaler "${@:2}" >/dev/null &&
      merge "$config_maps/kwok-provider-config" "$(jq '{data: {config: tojson}}' <<<"$config")" &&
      merge "$config_maps/kwok-provider-templates" "$(jq -s '{data: {templates: ({apiVersion: "v1", kind: "List", items: .} | tojson)}}' <<<"$1")" &&
      token=$(k -n "$AUTOSCALER_NAMESPACE" create token cluster-autoscaler) &&
      k config view --flatten -o json | jq --arg token "$token" '.users[].user = {$token}' >"$BED/cluster-autoscaler.kubeconfig"
  } || give_up "Cluster Autoscaler is installed"
}

# start_cluster_autoscaler [FLAG]...
start_cluster_autoscaler() {
  local kubeconfig=$BED/cluster-autoscaler.kubeconfig log=$BED/logs/cluster-autoscaler.log
  in_background "$bed_tools/in" "$bed_name" env "KUBECONFIG=$kubeconfig" KWOK_PROVIDER_MODE=local "POD_NAMESPACE=$AUTOSCALER_NAMESPACE" \
    "$NEAP_CLUSTER_AUTOSCALER/cluster-autoscaler" --cloud-provider kwok --kubeconfig "$kubeconfig" --namespace "$AUTOSCALER_NAMESPACE" \
    --address 127.0.0.1:0 --leader-elect=false -v 1 "$@" >>"$log" 2>&1
  in_background finish_starting_nodes
  eventually "$AUTOSCALER_STATUS" '.data.status | contains("autoscalerStatus: Running")' ||
    { tail -n 30 "$log"; give_up "Cluster Autoscaler starts"; }
}

remove_cluster_autoscaler() {
  stop_background
  "$bed_tools/helm" "$bed_name" uninstall cluster-autoscaler -n "$AUTOSCALER_NAMESPACE" >/dev/null
  k delete crd provisioningrequests.autoscaling.x-k8s.io >/dev/null
  add_definitions
}
