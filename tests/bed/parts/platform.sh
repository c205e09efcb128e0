# Functions that make a bed resemble other clusters: the rules of a platform (the files in platforms/), and a registry.
# Sourced after control.sh.
# shellcheck shell=bash

# shellcheck disable=SC2034  # used by tests/bed/up
PLATFORMS='gke autopilot openshift talos blocked-port'
REGISTRY=$CONTROL_IP:5000

# configure_platform NAME: gives the API server the admission settings of the platform. Called before it starts.
configure_platform() {
  local settings=$BED_SOURCE/platforms/$1.admission.yaml
  [[ ! -e $settings ]] || EXTRA_ARGS+=("kube-apiserver=--admission-control-config-file=$settings")
  if [[ $1 == openshift ]] && is_before 1.36; then
    EXTRA_ARGS+=(kube-apiserver=--feature-gates=MutatingAdmissionPolicy=true
      kube-apiserver=--runtime-config=admissionregistration.k8s.io/v1beta1=true)
  fi
}

admin_kubectl() { in_net control "$BED_BIN/kubectl" --kubeconfig "$BED/kubeconfig" --cache-dir "$BED/cache" "$@"; }

# The API server loads a new policy with a delay. A controller's pod with hostPID shows whether it has.
policy_applies() {
  local answer
  answer=$(admin_kubectl run probe --image=localhost/pause:1 --overrides='{"spec": {"hostPID": true}}' --dry-run=server \
    --as=system:serviceaccount:kube-system:replicaset-controller 2>&1) || true
  [[ $answer == *'host namespaces'* ]]
}

# apply_platform NAME: adds the policies and the firewall of the platform, and a system pod, which every real cluster has.
apply_platform() {
  local files=$BED_SOURCE/platforms/$1
  wait_for 60 "the ServiceAccount of kube-system" api /api/v1/namespaces/kube-system/serviceaccounts/default
  admin_kubectl --namespace kube-system run system --image=localhost/pause:1 >/dev/null
  admin_kubectl --namespace kube-system wait --for=condition=Ready --timeout=90s pod/system >/dev/null
  [[ ! -e $files.nft ]] || in_net control nft --file "$files.nft"
  if [[ -e $files.yaml ]]; then
    with_served_versions "$files.yaml" | admin_kubectl create --filename - >/dev/null
    wait_for 60 "the admission policy of $1" policy_applies
  fi
}

# start_registry: starts Debian's docker-registry with the API server's certificate, which names the same address.
start_registry() {
  cat >"$BED/registry.yaml" <<YAML
version: 0.1
storage:
  filesystem: {rootdirectory: $BED/registry}
http:
  addr: $REGISTRY
  tls: {certificate: $BED/certs/apiserver.crt, key: $BED/certs/apiserver.key}
YAML
  start_service control registry docker-registry serve "$BED/registry.yaml"
  wait_for 60 "the registry" in_net control curl -fsS --max-time 2 --cacert "$BED/certs/ca.crt" "https://$REGISTRY/v2/"
}
