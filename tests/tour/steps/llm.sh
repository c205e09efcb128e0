# examples/llm with a fake in place of vLLM: its own queue scales it, and its busy pod survives the scale-in. Then a new
# leader gets the earlier scrapes from the agent.
# shellcheck shell=bash disable=SC2154  # run_step sets $ns

# add_llm_example: the fake has four slots. It is probed often and scaled down soon, to save time.
add_llm_example() {
  { deployment llm 1 "$(pod_spec '[/neap-workload, llm, --slots, "4"]')" && cat <(echo ---) "$neap_root/examples/llm/llm.yaml"; } |
    k create --dry-run=client --validate=false -o json -f - | jq -s '
      map((.items // [.])[] | del(.metadata.namespace)) | .[0].spec.template.spec as $fake | .[1:][]
      | if .kind == "Deployment" then
          .spec.template.spec |= $fake + {containers: [
            $fake.containers[0] + (.containers[0] | {ports, readinessProbe: (.readinessProbe + {periodSeconds: 1})})]}
        elif .kind == "ScaledObject" then
          .spec.advanced.horizontalPodAutoscalerConfig.behavior.scaleDown.stabilizationWindowSeconds = 3
        else . end' | add
}

# add_peak: creates a fake, and a workload that is scaled on its gauge "now" plus the maximum of its gauge "peak" in 45 s.
# That has to outlast a failover and the wait for a sync.
add_peak() {
  local spec
  spec=$(pod_spec '[/neap-workload, llm]')
  add <<YAML
$(deployment peak 1 "${spec/name: main,/name: main, ports: [{containerPort: 8000\}],}")
$(deployment follower 1 "$(pod_spec '[/neap-workload, wait]')")
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata: {name: peak}
spec:
  scaleTargetRef: {name: follower}
  minReplicaCount: 1
  advanced: {horizontalPodAutoscalerConfig: {behavior: {scaleDown: {stabilizationWindowSeconds: 0}}}}
  triggers:
    - type: pod-metric
      metadata:
        podSelector: app=peak
        port: "8000"
        query: sum(fake_gauge{name="now"}) + sum(max_over_time(fake_gauge{name="peak"}[45s]))
        threshold: "1000"
YAML
}

# newest_pod APP: prints its name and address.
newest_pod() {
  api "/api/v1/namespaces/$ns/pods?labelSelector=app=$1" |
    jq -er '.items | max_by(.metadata.creationTimestamp) | "\(.metadata.name) \(.status.podIP)"'
}
# set_gauge ADDRESS NAME VALUE
set_gauge() { nsenter --net="$NETNS" curl -fsS --noproxy '*' --max-time 10 "http://$1:8000/gauge/$2/$3"; }

# start_requests ADDRESS COUNT: sends requests that take ten minutes. They end with the process $!, or with the pod.
start_requests() {
  nsenter --net="$NETNS" curl -s --noproxy '*' --parallel --parallel-immediate "http://$1:8000/generate/100/30000?[1-$2]" &>/dev/null &
}

# explains OBJECT POD VALUE: succeeds if neap explain shows this value for the pod.
explains() { prints "^ +$2 +$3( |\$)" run_neap explain "scaledobject/$1" -n "$ns"; }

scale_llm() {
  local first busy address queue request
  read -r first address < <(newest_pod llm)
  start_requests "$address" 20
  queue=$!
  check "20 requests in the queue of one pod start two more" reaches llm '.spec.replicas == 3 and .status.readyReplicas == 3'
  check "neap metrics lists the metrics of the pod" prints vllm:num_requests_waiting run_neap metrics "$first" -n "$ns" --port 8000
  check "with a query, it shows the 16 that wait" \
    succeeds_with '\b16\b' run_neap metrics "$first" -n "$ns" --port 8000 --query 'sum(vllm:num_requests_waiting)'
  # Kubernetes would remove the newest pods first.
  read -r busy address < <(newest_pod llm)
  start_requests "$address" 3
  request=$!
  check "neap explain shows the 3 requests of the newest pod" soon explains llm "$busy" 3
  check "and the 20 of the first" explains llm "$first" 20
  kill "$queue"
  check "when those have left, one pod remains" eventually "/api/v1/namespaces/$ns/pods?labelSelector=app=llm" \
    '[.items[].metadata | select(.deletionTimestamp | not)] | length == 1' &&
    check "it is the busy one, whose requests still run" succeeds_with '\b3\b' run_neap metrics "$busy" -n "$ns" --port 8000 --query 'sum(vllm:num_requests_running)'
  kill "$request"
}

step_llm() {
  local peak address
  check "the example is created, with a fake as its image" add_llm_example || return
  check "another fake gets a trigger with a window" add_peak || return
  check "it starts" reaches peak '.status.readyReplicas == 1' || return
  read -r peak address < <(newest_pod peak)
  check "it gets a peak" soon set_gauge "$address" peak 400 || return
  check "and a present value" set_gauge "$address" now 1200 || return
  check "the example has a ready pod" reaches llm '.status.readyReplicas == 1' || return
  scale_llm

  check "the trigger with the window needs two replicas" reaches follower '.spec.replicas == 2' || return
  check "three coordinators have one leader" soon leader_is_published "$HEALTHY_COORDINATORS" || return
  check "the peak ends" set_gauge "$address" peak 0 || return
  check "the leader is replaced" replace_leader || return
  check "the present value falls" set_gauge "$address" now 17 || return
  # An incomplete reading cannot scale down. Without the agent's replay, the window would have to fill first.
  check "the new leader scales down" reaches follower '.spec.replicas == 1' || return
  check "its window still has the peak from before its time" explains peak "$peak" 417
}
