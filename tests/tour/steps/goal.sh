# Workers on a stream in Redis get a goal for the wait. Neap learns their rate from a backlog, and then scales by it.
# Before that, neap lint and neap tune look at a manifest.
# shellcheck shell=bash disable=SC2154  # run_step sets $ns, and the suite $neap_namespace

# object_to_check FIELD: prints a ScaledObject whose threshold has this name. Every build of neap can simulate its type.
object_to_check() {
  cat <<YAML
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata: {name: orders}
spec:
  scaleTargetRef: {name: orders}
  minReplicaCount: 1
  triggers: [{type: rabbitmq, metadata: {host: "http://rabbitmq:15672", queueName: orders, mode: QueueLength, $1: "2"}}]
YAML
}

# add_stream_workers: creates one worker, which handles ten messages in a second, and its ScaledObject.
add_stream_workers() {
  local worker
  worker="[/redis-cli, -h, $(host_address), -r, '-1', -i, '0.1',"
  worker+=" xreadgroup, group, workers, any, count, '1', block, '0', noack, streams, $ns, '>']"
  redis xgroup create "$ns" workers 0 mkstream
  add <<YAML && reaches worker '.status.readyReplicas == 1'
$(deployment worker 1 "$(pod_spec "$worker")")
$(redis_login)
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata: {name: worker, annotations: {neap.dev/max-wait: 10s}}
spec:
  scaleTargetRef: {name: worker}
  minReplicaCount: 1
  maxReplicaCount: 3
  triggers:
    - type: redis-streams
      authenticationRef: {kind: TriggerAuthentication, name: redis}
      metadata: {address: "$(host_address):6379", stream: $ns, consumerGroup: workers, lagCount: "1000"}
YAML
}

# goal_is STATUS REASON: waits for the condition WaitGoal.
goal_is() {
  eventually "/apis/keda.sh/v1alpha1/namespaces/$ns/scaledobjects/worker" \
    "any(.status.conditions[]; .type == \"WaitGoal\" and .status == \"$1\" and .reason == \"$2\")"
}

step_goal() {
  object_to_check valeu >"$BED/orders.yaml"
  check "neap lint names a misspelt field" prints valeu run_neap lint "$BED/orders.yaml"
  object_to_check value >"$BED/orders.yaml"
  check "neap tune prints a patch for a threshold that is too low" prints 'kubectl patch scaledobject orders ' \
    run_neap tune -f "$BED/orders.yaml" --load generate:sine,low=10,high=30,period=6m,for=12m --pods time-per-message=200ms --max-wait 45s

  check "a worker and its ScaledObject are created" add_stream_workers || return
  check "without messages, the rate of a pod is unknown" goal_is Unknown Learning || return
  # They stay below the threshold, so one worker has a backlog for 20 s or until the goal adds more.
  redis -r 200 xadd "$ns" '*' job any >/dev/null
  # Some of them may be late, so the verdict can be either.
  check "Neap learns the rate from a backlog, and neap explain shows the calculation" \
    soon prints 'goal: wait at most 10 s; expected now' run_neap explain scaledobject/worker -n "$ns" || return
  check "it shows a verdict" soon prints 'Status +The goal is (met|missed)' run_neap explain scaledobject/worker -n "$ns"
  check "the verdict is a metric" soon prints '^neap_goal_state.*goal="wait",state="(met|missed)"' leader_metrics "$neap_namespace"
  check "the expected wait is a metric" soon prints '^neap_queue_expected_wait_seconds' leader_metrics "$neap_namespace"
}
