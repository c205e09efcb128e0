# Manifests of real users, applied without changes. They are in the folder NEAP_MANIFESTS.
# shellcheck shell=bash

manifests=${NEAP_MANIFESTS:-}
USERS_OBJECTS=/apis/keda.sh/v1alpha1/namespaces/users/scaledobjects
gets_replicas() { eventually "/apis/apps/v1/namespaces/users/deployments/$1" ".spec.replicas == $2"; }
apply_manifest() { check "$1 is accepted" k -n users apply -f "$manifests/$1"; }

# add_worker NAME: creates a Deployment with the credentials of both clouds.
add_worker() {
  apply "/apis/apps/v1/namespaces/users/deployments/$1" <<YAML
{apiVersion: apps/v1, kind: Deployment, metadata: {name: $1}, spec: {replicas: 0, selector: {matchLabels: {app: $1}},
  template: {metadata: {labels: {app: $1}}, spec: {containers: [{name: main, image: "localhost/pause:1", env: [
    {name: AWS_ACCESS_KEY_ID, value: id}, {name: AWS_SECRET_ACCESS_KEY, value: secret},
    {name: CONNECTION_STRING,
      value: "Endpoint=sb://$(host_address):8900;SharedAccessKeyName=a;SharedAccessKey=b;UseDevelopmentEmulator=true"}]}]}}}}
YAML
}

cloud_manifests() {
  echo 1000 >"$BED/messages"
  in_background nsenter --net="$NETNS" python3 "$neap_root/tests/keda/fake_cloud.py" "$BED/messages" 2>/dev/null
  add_worker keda-servicebus
  add_worker worker
  apply_manifest servicebus.yaml
  apply_manifest cloudwatch-sqs.yaml
  check "with the keys of the workload, a fake CloudWatch scales to the maximum" gets_replicas worker 5
  check "1,000 messages in a fake Service Bus scale to the maximum" gets_replicas keda-servicebus 5
  check "kubectl get so has KEDA's columns" prints 'SCALETARGETKIND +SCALETARGETNAME +MIN +MAX +READY +ACTIVE' k -n users get so
  echo 0 >"$BED/messages"
}

http_manifest() {
  local proxy=keda-add-ons-http-interceptor-proxy address
  check "without requests, podinfo goes to zero after the default cooldown" gets_replicas podinfo 0
  # A bed cannot pull images.
  k -n users patch deployment podinfo --patch 'spec: {template: {spec: {containers: [{name: podinfo,
    image: "localhost/neap-workload:test", imagePullPolicy: Never, args: [http, --port=9898]}]}}}' >/dev/null
  check "the Service of its Ingress leads to the interceptors" holds "/api/v1/namespaces/users/services/$proxy" \
    '.spec.externalName | contains(".neap-system.svc")'
  address=$(api "/api/v1/namespaces/neap-system/services/$proxy" | jq -r .spec.clusterIP)
  check "a request wakes it" prints '^X-Keda-Http-Cold-Start: true' \
    nsenter --net="$NETNS" curl -fsSi --max-time 120 -H 'Host: example.com' "http://$address:8080"
}

# The first pod gets 100 ms of work per second, which is all that it requests.
hpa_manifest() {
  local hpa=/apis/autoscaling/v2/namespaces/users/horizontalpodautoscalers/php-apache address
  apply /apis/apps/v1/namespaces/users/deployments/php-apache <<YAML
{apiVersion: apps/v1, kind: Deployment, metadata: {name: php-apache}, spec: {selector: {matchLabels: {app: php-apache}},
  template: {metadata: {labels: {app: php-apache}}, spec: {containers: [{name: main, image: "localhost/neap-workload:test",
    imagePullPolicy: Never, args: [serve, --cpu-ms=20], resources: {requests: {cpu: 100m}}}]}}}}
YAML
  apply_manifest native-hpa.yaml
  check "the HPA controller finds the pod idle" eventually $hpa '.status.currentMetrics[0].resource.current.averageUtilization | numbers < 10'
  address=$(api '/api/v1/namespaces/users/pods?labelSelector=app=php-apache' | jq -r '.items[0].status.podIP')
  k -n users run load --image localhost/neap-workload:test --image-pull-policy Never -- drive "--to=$address:8080" --rate=5 --seconds=300 >/dev/null
  check "under load, it scales up" eventually /apis/apps/v1/namespaces/users/deployments/php-apache '.spec.replicas | . == 2 or . == 3'
  k -n users delete --wait=false pod/load deployment/php-apache >/dev/null
}

part_manifests() {
  need_packages mariadbd:mariadb-server
  # A new route keeps its workload for one cooldown, which passes while the other manifests are tested.
  apply_manifest http-podinfo.yaml
  cloud_manifests
  hpa_manifest
  # 3 and 8 rows in MySQL give 1 and 2 replicas, and cpu works beside cron.
  with_bed_tests workloads run_rust_tests --run-ignored only manifests::
  check "the empty queue scales to zero after the default cooldown" \
    k -n users wait --for 'jsonpath={.spec.replicas}=0' --timeout 420s deployment/keda-servicebus
  http_manifest
}
