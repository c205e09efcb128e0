# The admission webhook refuses an invalid ScaledObject and a typo in a route, and admits valid ones.
# shellcheck shell=bash disable=SC2154  # run_step sets $ns

# add_with_idle_count COUNT [FLAG]: creates a ScaledObject with at least two replicas while it is active.
add_with_idle_count() {
  k -n "$ns" create -f - "${@:2}" <<YAML
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata: {name: web}
spec:
  scaleTargetRef: {name: web}
  idleReplicaCount: $1
  minReplicaCount: 2
  triggers: [{type: kubernetes-workload, metadata: {podSelector: app=none, value: "1"}}]
YAML
}

# try_route LIMIT: has a route with this limit of requests per pod reviewed.
try_route() {
  k -n "$ns" create -f - --dry-run=server <<YAML
apiVersion: http.keda.sh/v1beta1
kind: InterceptorRoute
metadata: {name: web, annotations: {neap.dev/max-requests-per-pod: "$1"}}
spec:
  target: {service: web, port: 80}
  rules: [{hosts: [$ns.example]}]
  scalingMetric: {concurrency: {targetValue: 10}}
YAML
}

step_webhook() {
  check "a workload is created" add < <(deployment web 0 "$(pod_spec '[/neap-workload, wait]')") || return
  # The API server admits everything while it cannot reach the webhook. A dry run can be repeated.
  check "an idle count above the minimum is refused, with both values" \
    soon prints 'denied.*the idle count of 5 is not below the minimum of 2' add_with_idle_count 5 --dry-run=server
  check "the corrected object is admitted" soon add_with_idle_count 0
  check "a typo in a route is refused, with the annotation and its value" soon prints 'denied.*max-requests-per-pod.*4O' try_route 4O
  check "the corrected route is admitted" soon try_route 40
}
