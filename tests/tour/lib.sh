# What the steps of the tour share. Sourced after tests/suites/lib.sh; it also reads the steps.
#
# A suite starts a bed, sets "neap" to the path of the command and "neap_namespace" to the namespace of the release, calls
# prepare_tour, installs Neap with values.yaml, and calls run_step for each step that it wants.
#
# The step NAME is the function step_NAME in steps/NAME.sh. It gets a new namespace $ns with Pod Security "restricted",
# so steps may run in any order, and more than once. If it passes, its objects stay there, without load.
# shellcheck shell=bash disable=SC2154  # the suite and its lib.sh set the variables

for file in "$neap_root/tests/suites/api.sh" "$neap_root"/tests/tour/steps/*.sh; do
  # shellcheck source=/dev/null
  . "$file"
done

TOUR_IMAGE=localhost/neap-tour:test

run_neap() { "$bed_tools/in" "$bed_name" "$neap" "$@"; }

# add_namespace FIELD: creates a namespace with this field in its metadata, and prints its name.
add_namespace() {
  k create -o 'jsonpath={.metadata.name}' -f - <<YAML
{apiVersion: v1, kind: Namespace, metadata: {$1, labels: {pod-security.kubernetes.io/enforce: restricted}}}
YAML
}
# add: creates the objects on standard input in the namespace of the step.
add() { k -n "$ns" create -f -; }

# pod_spec COMMAND [CPU REQUEST]: prints the fields of a pod that runs COMMAND, a list in YAML. It names no user, because
# some clusters assign one.
pod_spec() {
  echo "terminationGracePeriodSeconds: 1, securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}," \
    "containers: [{name: main, image: '$TOUR_IMAGE', command: $1, resources: {requests: {cpu: ${2:-1m}}}," \
    "env: [{name: REDISCLI_AUTH, value: secret}], securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}}]"
}
# deployment NAME REPLICAS POD_SPEC: prints a Deployment.
deployment() {
  cat <<YAML
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: $1}
spec:
  replicas: $2
  selector: {matchLabels: {app: $1}}
  template: {metadata: {labels: {app: $1}}, spec: {$3}}
YAML
}
# service NAME: prints a Service for port 8080 of a Deployment.
service() {
  cat <<YAML
---
apiVersion: v1
kind: Service
metadata: {name: $1}
spec: {selector: {app: $1}, ports: [{port: 80, targetPort: 8080}]}
YAML
}
# redis_trigger LENGTH: prints a trigger for the list $ns, with LENGTH messages for each replica.
redis_trigger() {
  echo "{type: redis, authenticationRef: {kind: TriggerAuthentication, name: redis}," \
    "metadata: {address: '$(host_address):6379', listName: $ns, listLength: '$1'}}"
}
# redis_login: prints the objects that redis_trigger refers to.
redis_login() {
  cat <<YAML
---
apiVersion: v1
kind: Secret
metadata: {name: redis}
stringData: {password: secret}
---
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata: {name: redis}
spec: {secretTargetRef: [{parameter: password, name: redis, key: password}]}
YAML
}
# handled COUNT: succeeds if workers have moved this many messages from the list $ns to the list $ns-done.
handled() { prints "^$1\$" redis llen "$ns-done"; }

# reaches NAME FILTER: waits until a jq filter is true for a Deployment.
reaches() { eventually "/apis/apps/v1/namespaces/$ns/deployments/$1" "$2"; }
# gets_ready RESOURCE NAME: waits for the condition Ready of an object of keda.sh.
gets_ready() {
  eventually "/apis/keda.sh/v1alpha1/namespaces/$ns/$1/$2" 'any(.status.conditions[]; .type == "Ready" and .status == "True")'
}

# prepare_tour: loads the image of the workloads, creates the namespace for placeholder pods, and starts Redis.
prepare_tour() {
  need_packages redis-server:redis-server
  build_programs --bin neap-workload
  "$bed_tools/image" "$BED/tour.tar" "$TOUR_IMAGE" /neap-workload "$neap_bin/neap-workload" "$(command -v redis-cli)"
  "$bed_tools/load" "$bed_name" "$BED/tour.tar" >/dev/null || give_up "the image of the workloads is loaded"
  add_namespace 'name: neap-capacity' >/dev/null || give_up "the namespace for placeholder pods is created"
  at_exit stop_background
  start_redis
}

# run_step NAME: runs a step. If it fails, prints its pods and the warnings of the cluster and of Neap, and deletes
# its namespace, because its pods could keep the room or the CPU time that other steps need.
run_step() {
  local began=$SECONDS failed_before=$failed
  echo "--- $1"
  ns=$(add_namespace "generateName: tour-$1-") || give_up "the step $1 gets a namespace"
  "step_${1//-/_}"
  echo "figure tour_${1//-/_} $((SECONDS - began)) s"
  [ "$failed" -gt "$failed_before" ] || return 0
  k -n "$ns" get pods
  k get events --all-namespaces --field-selector type=Warning | tail -n 20
  k -n "$neap_namespace" logs -l app.kubernetes.io/instance=neap --prefix --tail 100 --max-log-requests 20 |
    grep -vE ' INFO | openraft::' | tail -n 40
  k delete namespace "$ns" --ignore-not-found --timeout 120s
  return 1
}
