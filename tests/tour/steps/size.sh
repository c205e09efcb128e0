# A VerticalPodAutoscaler shrinks an idle pod in place.
# shellcheck shell=bash disable=SC2154  # run_step sets $ns

step_size() {
  local pods=/api/v1/namespaces/$ns/pods
  check "an oversized Deployment and its VerticalPodAutoscaler are created" add <<YAML || return
$(deployment idle 1 "$(pod_spec '[/neap-workload, wait]' 200m)")
---
apiVersion: autoscaling.k8s.io/v1
kind: VerticalPodAutoscaler
metadata: {name: idle}
spec: {targetRef: {apiVersion: apps/v1, kind: Deployment, name: idle}}
YAML
  check "the kubelet runs the pod with less CPU" \
    eventually "$pods" '.items[0].status.containerStatuses[0].resources.requests.cpu | rtrimstr("m") | tonumber < 200' || return
  check "its container has not restarted" holds "$pods" '[.items[].status.containerStatuses[].restartCount] == [0]'
  check "the status says that the recommendation is applied" \
    gets_condition "/apis/autoscaling.k8s.io/v1/namespaces/$ns/verticalpodautoscalers/idle" RecommendationApplied Applied
  check "neap size shows the recommendation" prints 'idle .*250Mi' run_neap size -n "$ns"
}
