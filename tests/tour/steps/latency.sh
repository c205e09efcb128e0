# A server gets a goal for the latency. Neap finds the histogram of its pods, and counts the late requests.
# shellcheck shell=bash disable=SC2154  # run_step sets $ns

# explains_latency PATTERN: succeeds if a line of the explanation matches.
explains_latency() { prints "$1" run_neap explain scaledobject/web -n "$ns"; }

step_latency() {
  # Even a busy machine meets this goal, and a few dozen requests are enough to judge it.
  check "a server, its client and a ScaledObject with a goal are created" add <<YAML || return
$(service web)
$(deployment web 1 "$(pod_spec '[/neap-workload, worker], ports: [{containerPort: 8080}]' 50m)")
$(deployment load 1 "$(pod_spec '[/neap-workload, drive, --to, "web:80", --rate, "10", --seconds, "600"]')")
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata: {name: web, annotations: {neap.dev/max-latency: 5s, neap.dev/latency-percentile: "90"}}
spec:
  scaleTargetRef: {name: web}
  minReplicaCount: 1
  maxReplicaCount: 2
  triggers: [{type: cpu, metricType: Utilization, metadata: {value: "50"}}]
YAML
  if check "the goal is met" gets_condition "/apis/keda.sh/v1alpha1/namespaces/$ns/scaledobjects/web" LatencyGoal GoalMet; then
    check "neap explain names the histogram that Neap has found" \
      soon explains_latency 'Counted:? +in http_server_request_duration_seconds.* bucket of 5 s'
    check "it shows the late share" soon explains_latency 'Late or failed:? +[0-9.]+% .*\(10% allowed\)'
    check "it shows the target in use" soon explains_latency 'Target in use:? +[0-9]+% for CPU'
  fi
  run_neap explain scaledobject/web -n "$ns"
  check "the objects are deleted" k -n "$ns" delete scaledobject/web deployment/{web,load} --wait=false
}
