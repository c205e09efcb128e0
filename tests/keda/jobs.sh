# ScaledJobs on a real Redis.
# shellcheck shell=bash

SCALED_JOBS=/apis/keda.sh/v1alpha1/namespaces/jobs/scaledjobs
jobs_of() { echo "/apis/batch/v1/namespaces/jobs/jobs?labelSelector=scaledjob.keda.sh/name=$1"; }

# add_scaled_job NAME SPEC JOB_SPEC: one Job for each message in the list NAME.
add_scaled_job() {
  apply "$SCALED_JOBS/$1" <<YAML
{apiVersion: keda.sh/v1alpha1, kind: ScaledJob, metadata: {name: $1}, spec: {pollingInterval: 2, $2,
  jobTargetRef: {$3, template: {spec: {containers: [{name: main, image: "localhost/pause:1"}]}}},
  triggers: [{type: redis, authenticationRef: {name: redis}, metadata: {address: "$(host_address):6379", listName: $1, listLength: "1"}}]}}
YAML
}

# await_jobs NAME COUNT: returns as soon as this many exist. A list would be too slow to interrupt their creation.
await_jobs() { [ "$(grep -cm "$2" '^{"type":"ADDED"' < <(api "$(jobs_of "$1")&watch=1&timeoutSeconds=180" 2>/dev/null))" = "$2" ]; }

# await_subscriber LIST
await_subscriber() {
  local deadline=$((SECONDS + 180))
  until redis pubsub channels | grep -q ":$1$"; do
    [ $SECONDS -lt $deadline ] || return 1
    sleep 0.2
  done
}

jobs_through_faults() {
  local leader server
  add_scaled_job many 'maxReplicaCount: 2000, scalingStrategy: {strategy: accurate}' 'suspend: true'
  check "a ScaledJob becomes ready" gets_condition "$SCALED_JOBS/many" Ready ScaledJobReady
  leader=$(pid_of_leader neap-system) server=$("$bed_tools/service" "$bed_name" pid control kube-apiserver)
  redis rpush many {1..1000} >/dev/null
  check "the leader begins to create Jobs" await_jobs many 100
  check "the leader is killed while it creates Jobs" kill -KILL "$leader"
  check "the next leader goes on" await_jobs many 400
  # Longer than a request may take, so that it is applied after its client has given up.
  check "the API server is stopped" kill -STOP "$server" && sleep 12
  # Its parent, nsenter, has stopped with it.
  kill -CONT "$server" "$(awk '/^PPid/ { print $2 }' "/proc/$server/status")"
  check "the API server stalled before all Jobs existed" holds "$(jobs_of many)" '.items | length < 1000'
  await_jobs many 1000
  # A further round has to follow the last Job.
  redis rpush many 1001 >/dev/null && await_jobs many 1001
  redis del many >/dev/null
  check "an empty queue makes it inactive" gets_condition "$SCALED_JOBS/many" Active ScalerNotActive
  check "each message got exactly one Job" holds "$(jobs_of many)" \
    '[.items[].metadata.name | split("-")[-1] | tonumber] | sort == [range(1; 1002)]'
}

life_of_jobs() {
  redis rpush few 1 2 >/dev/null
  add_scaled_job few 'failedJobsHistoryLimit: 1' 'backoffLimit: 0'
  check "two messages get two pods" eventually "$(jobs_of few)" '[.items[].status.ready] == [1, 1]'
  add_scaled_job few 'failedJobsHistoryLimit: 1' 'activeDeadlineSeconds: 5'
  check "a change replaces the Jobs" eventually "$(jobs_of few)" '[.items[].spec.activeDeadlineSeconds] | unique == [5]'
  redis del few >/dev/null
  check "the history keeps one failed Job" eventually "$(jobs_of few)" '[.items[].status.failed] == [1]'
  k -n jobs annotate scaledjob few autoscaling.keda.sh/paused=true >/dev/null
  check "an annotation pauses it" gets_condition "$SCALED_JOBS/few" Paused ScaledJobPaused
  check "kubectl get sj has KEDA's columns" prints '^few +True +False +True +redis +redis ' k -n jobs get sj
  check "kubectl describe has KEDA's events" prints 'KEDAJobsCreated.*Created 2 jobs' k -n jobs describe sj few
}

pushed_jobs() {
  redis config set notify-keyspace-events Kl >/dev/null
  add_scaled_job pushed 'maxReplicaCount: 5' 'suspend: true'
  merge "$SCALED_JOBS/pushed" "$(api "$SCALED_JOBS/pushed" |
    jq '{spec: (.spec | .pollingInterval = 3600 | .triggers[0].metadata.pushKeyspaceEvents = "true")}')"
  check "with push, it subscribes to its list" await_subscriber pushed
  redis rpush pushed 1 >/dev/null
  check "a message gets its Job, although the next poll is an hour away" await_jobs pushed 1
  redis rpush pushed 2 >/dev/null
  check "so does the next one" await_jobs pushed 2
  k -n jobs delete scaledjob pushed >/dev/null
}

part_jobs() {
  local password='spec: {secretTargetRef: [{parameter: password, name: redis, key: password}]}'
  local authentication=/apis/keda.sh/v1alpha1/namespaces/jobs/triggerauthentications/redis
  local global=/apis/keda.sh/v1alpha1/clustertriggerauthentications/redis
  start_redis
  k create namespace jobs >/dev/null
  k -n jobs create secret generic redis --from-literal password=secret >/dev/null
  apply "$authentication" <<<"{apiVersion: keda.sh/v1alpha1, kind: TriggerAuthentication, metadata: {name: redis}, $password}"
  apply "$global" <<<"{apiVersion: keda.sh/v1alpha1, kind: ClusterTriggerAuthentication, metadata: {name: redis}, $password}"
  life_of_jobs
  pushed_jobs
  jobs_through_faults
  check "the authentication names its users" eventually "$authentication" '.status.scaledjobs == "few,many"'
  check "both kinds get KEDA's finalizer" eventually "$global" '.metadata.finalizers == ["finalizer.keda.sh"]'
  check "kubectl get ta,cta has KEDA's columns" prints 'PODIDENTITY +SECRET +ENV +VAULTADDRESS' k -n jobs get ta,cta
  check "they can be deleted" k -n jobs delete ta,cta --all --timeout 60s
}
