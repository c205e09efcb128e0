# The admission webhook, as kubectl shows it.
# shellcheck shell=bash

# create KIND NAME SPEC [FLAG]
create() { printf 'apiVersion: keda.sh/v1alpha1\nkind: %s\nmetadata: {name: %s}\nspec: {%s}\n' "${@:1:3}" | k -n admission create -f - "${@:4}"; }

# The API server admits everything until it trusts the webhook and kube-proxy knows its pods.
webhook_refuses() {
  local deadline=$((SECONDS + 60))
  until prints "$@" --dry-run=server; do
    [ $SECONDS -lt $deadline ] || return 1
    sleep 1
  done
}

part_admission() {
  local pods='{type: kubernetes-workload, name: a, metadata: {podSelector: a=b, value: "1"}}' web='scaleTargetRef: {name: web}'
  k create namespace admission >/dev/null
  k -n admission create deployment web --image localhost/pause:1 --replicas 0 >/dev/null
  check "an idle count above the minimum is refused" webhook_refuses 'denied.*the idle count of 5 is not below the minimum of 2' \
    create ScaledObject web "$web, idleReplicaCount: 5, minReplicaCount: 2, triggers: [$pods]"
  check "a cpu trigger without a request is refused" prints "denied.*doesn't have the cpu request defined" \
    create ScaledObject web "$web, minReplicaCount: 1, triggers: [{type: cpu, metricType: Utilization, metadata: {value: '50'}}]"
  check "a cooldown without effect gets a warning" prints 'Warning: cooldownPeriod has no effect' \
    create ScaledObject web "$web, minReplicaCount: 1, cooldownPeriod: 5, triggers: [$pods]"
  check "a second ScaledObject of a workload is refused" webhook_refuses "denied.*already managed by the ScaledObject 'web'" \
    create ScaledObject second "$web, triggers: [$pods]"
  check "a ScaledJob with two triggers of one name is refused" prints 'denied.*several triggers have the name' \
    create ScaledJob job "jobTargetRef: {template: {}}, triggers: [$pods, $pods]"
  check "an empty identity is refused" prints 'denied.*identityId is set, but empty' \
    create TriggerAuthentication azure "podIdentity: {provider: azure-workload, identityId: ''}"
  check "a field of a later KEDA is refused by name" prints 'denied.*spec.podIdentity.later' \
    create TriggerAuthentication later 'podIdentity: {provider: gcp, later: a}' --validate=false
  check "kubectl get so has KEDA's columns" prints '^web +apps/v1.Deployment +web +1 ' k -n admission get so
  check "a coordinator cannot run a Job beside the agents" prints 'runs no ScaledJobs' \
    k --as system:serviceaccount:neap-system:neap-coordinator -n neap-system create job stolen --image none
}
