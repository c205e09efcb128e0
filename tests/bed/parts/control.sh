# Functions that start the daemons of the control plane in the cell "control". Sourced after cells.sh.
# shellcheck shell=bash

# extra_args PART: prints the flags that the user set with --arg PART=FLAG, one per line.
extra_args() {
  local arg
  for arg in ${EXTRA_ARGS[@]+"${EXTRA_ARGS[@]}"}; do
    [[ $arg != "$1="* ]] || printf '%s\n' "${arg#*=}"
  done
}

# start_part PART FLAG...: starts a component of the control plane with the given flags and those of the user.
start_part() { start_part_as "$1" "$@"; }

# start_part_as SERVICE PART FLAG...: the same with another service name, for further instances.
start_part_as() {
  local service=$1 part=$2
  local -a more group=()
  shift 2
  # By this group, a firewall tells the API server's connections from those of the tests.
  [[ $part != kube-apiserver ]] || group=(setpriv --regid 6443 --clear-groups)
  mapfile -t more < <(extra_args "$part")
  start_service control "$service" ${group[@]+"${group[@]}"} "$BED_BIN/$part" "$@" ${more[@]+"${more[@]}"}
}

start_etcd() {
  start_part etcd --data-dir "$BED/etcd" --unsafe-no-fsync \
    --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 \
    --listen-peer-urls http://127.0.0.1:2380 --log-level warn
}

start_apiserver() {
  local c=$BED/certs
  local -a issuer=(--service-account-issuer https://kubernetes.default.svc.cluster.local)
  # A second flag would add an issuer, and not replace this one.
  [[ $(extra_args kube-apiserver) != *--service-account-issuer=* ]] || issuer=()
  start_part kube-apiserver \
    --etcd-servers http://127.0.0.1:2379 \
    --bind-address 0.0.0.0 --advertise-address "$CONTROL_IP" --secure-port 6443 \
    --tls-cert-file "$c/apiserver.crt" --tls-private-key-file "$c/apiserver.key" --client-ca-file "$c/ca.crt" \
    --service-cluster-ip-range "$SERVICE_NET" \
    ${issuer[@]+"${issuer[@]}"} \
    --service-account-jwks-uri https://kubernetes.default.svc.cluster.local/openid/v1/jwks \
    --service-account-key-file "$c/sa.pub" --service-account-signing-key-file "$c/sa.key" \
    --authorization-mode Node,RBAC --enable-admission-plugins NodeRestriction --allow-privileged \
    --requestheader-client-ca-file "$c/front-ca.crt" --requestheader-allowed-names front-proxy-client \
    --requestheader-username-headers X-Remote-User --requestheader-group-headers X-Remote-Group \
    --requestheader-extra-headers-prefix X-Remote-Extra- \
    --proxy-client-cert-file "$c/front-proxy-client.crt" --proxy-client-key-file "$c/front-proxy-client.key" \
    --enable-aggregator-routing=true \
    --kubelet-preferred-address-types InternalIP --kubelet-certificate-authority "$c/ca.crt" \
    --kubelet-client-certificate "$c/apiserver-kubelet-client.crt" --kubelet-client-key "$c/apiserver-kubelet-client.key" \
    --audit-policy-file "$BED_SOURCE/parts/audit-policy.yaml" --audit-log-path "$BED/audit.log" \
    --audit-log-maxsize 512 --audit-log-maxbackup 2
}

# start_controllers N: starts N kube-controller-managers (kube-controller-manager, kube-controller-manager-2 and so on)
# and the scheduler. With hundreds of nodes, the default limit of 20 requests per second would delay the controllers.
start_controllers() {
  local c=$BED/certs i name=kube-controller-manager elect=false
  (($1 == 1)) || elect=true
  for ((i = 1; i <= $1; i++)); do
    start_controller_manager "$name" $((10256 + i)) "$elect"
    name=kube-controller-manager-$((i + 1))
  done
  start_part kube-scheduler \
    --kubeconfig "$c/kube-scheduler.kubeconfig" \
    --authentication-kubeconfig "$c/kube-scheduler.kubeconfig" \
    --authorization-kubeconfig "$c/kube-scheduler.kubeconfig" --leader-elect=false \
    --kube-api-qps 300 --kube-api-burst 600
}

# start_controller_manager SERVICE PORT ELECT: ELECT is whether it takes part in a leader election.
start_controller_manager() {
  local c=$BED/certs
  start_part_as "$1" kube-controller-manager --secure-port "$2" --leader-elect="$3" \
    --kubeconfig "$c/kube-controller-manager.kubeconfig" \
    --authentication-kubeconfig "$c/kube-controller-manager.kubeconfig" \
    --authorization-kubeconfig "$c/kube-controller-manager.kubeconfig" \
    --service-account-private-key-file "$c/sa.key" --use-service-account-credentials --root-ca-file "$c/ca.crt" \
    --cluster-signing-cert-file "$c/ca.crt" --cluster-signing-key-file "$c/ca.key" \
    --kube-api-qps 300 --kube-api-burst 600
}

start_dns() {
  cat >"$BED/Corefile" <<COREFILE
.:53 {
    bind $CONTROL_IP 127.0.0.1
    errors
    ready 127.0.0.1:8181
    kubernetes cluster.local in-addr.arpa ip6.arpa {
        kubeconfig $BED/certs/coredns.kubeconfig
        pods insecure
        fallthrough in-addr.arpa ip6.arpa
        ttl 1
    }
}
COREFILE
  start_service control coredns "$BED_BIN/coredns" -conf "$BED/Corefile"
}

# start_proxy CELL IP: starts kube-proxy on a node or next to the control plane, where it makes cluster IPs work too.
# The control plane is not a node, so its kube-proxy uses the name of the first node.
start_proxy() {
  local cell=$1 name=$1 period=$PROXY_PERIOD
  [[ $cell != control ]] || name=node1 period=100ms
  cat >"$BED/$cell.proxy.yaml" <<YAML
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
mode: nftables
clientConnection: {kubeconfig: $BED/certs/kube-proxy.kubeconfig}
clusterCIDR: $POD_NET
hostnameOverride: $name
bindAddress: $2
metricsBindAddress: 127.0.0.1:10249
healthzBindAddress: 127.0.0.1:10256
conntrack: {maxPerCore: 0, min: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s}
nftables: {minSyncPeriod: $period}
oomScoreAdj: 0
YAML
  # In 1.30, nftables is behind a feature gate.
  ! is_before 1.31 || echo 'featureGates: {NFTablesProxyMode: true}' >>"$BED/$cell.proxy.yaml"
  start_service "$cell" kube-proxy "$BED_BIN/kube-proxy" --config "$BED/$cell.proxy.yaml"
}

# api PATH: sends a GET request to the API server as admin. This is faster than kubectl.
api() {
  in_net control curl -fsS --max-time 5 --cacert "$BED/certs/ca.crt" --cert "$BED/certs/admin.crt" \
    --key "$BED/certs/admin.key" "$API_SERVER$1"
}
