# metrics.k8s.io through the real API server: kubectl, access, and a failover.
# shellcheck shell=bash

RESOURCE_METRICS=/apis/metrics.k8s.io/v1beta1

# ask_replica ORDINAL [CERTIFICATE [CURL ARGUMENT]]: lists nodes at one coordinator, with a client certificate of the bed.
ask_replica() {
  local address
  address=$(api "/api/v1/namespaces/neap-system/pods/neap-coordinator-$1" | jq -r .status.podIP)
  nsenter --net="$NETNS" curl -fsSk --retry 10 ${2:+--cert "$BED/certs/$2.crt" --key "$BED/certs/$2.key"} "${@:3}" \
    -H 'X-Remote-User: admin' -H 'X-Remote-Group: system:masters' "https://$address:9444$RESOURCE_METRICS/nodes"
}
# is_refused CERTIFICATE ALERT: with HTTP/2, curl could fail on a write before it has read the TLS alert.
is_refused() { fails_with "alert $2" ask_replica 0 "$1" --http1.1; }

part_resource_metrics() {
  local ordinal usage='[0-9]+m +[1-9][0-9]*Mi'
  check "both versions become available" k wait --for condition=Available --timeout 120s apiservice/{v1,v1beta1}.metrics.k8s.io
  check "pods are selected by label" eventually "$RESOURCE_METRICS/pods?labelSelector=app.kubernetes.io/name=neap-coordinator" '.items | length == 3'
  check "kubectl top shows containers" prints "neap-coordinator-0 +coordinator +$usage" k -n neap-system top pods --containers
  check "kubectl top shows nodes" prints '[1-9][0-9]*m +[0-9]+% +[1-9][0-9]*Mi' k top nodes -l kubernetes.io/os=linux
  check "kubectl get prints a table" prints '^neap-system +neap-coordinator-0 +[0-9]+n +[0-9]+Ki +15s' k get podmetrics -A
  for ordinal in 0 1 2; do
    check "replica $ordinal answers an API server" prints '"usage"' ask_replica $ordinal front-proxy-client
  done
  check "a client without a certificate is refused" is_refused '' 'certificate required'
  check "the certificate of a user is refused" is_refused admin 'access denied'
  k -n neap-system create rolebinding ann --clusterrole view --user ann >/dev/null
  check "the role view reads its namespace" prints "$usage" k --as ann -n neap-system top pods
  check "it reads no other" prints Forbidden k --as ann top pods -A
  check "the leader's pod is deleted" soon succeeds_with deleted k -n neap-system delete pod -l neap.dev/role=leader
  check "the next leader has the values" prints "neap-agent.* $usage" k -n neap-system top pods
  k -n neap-system rollout status statefulset/neap-coordinator >/dev/null
}
