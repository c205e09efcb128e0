# Functions that start the daemons of a real node, containerd and the kubelet. Sourced after cells.sh.
# shellcheck shell=bash

# containerd_1_config NODE: prints the configuration for Debian's containerd.
containerd_1_config() {
  cat <<TOML
version = 2
root = "/var/lib/containerd"
state = "/run/containerd"
[grpc]
  address = "/run/containerd/containerd.sock"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "localhost/pause:1"
  restrict_oom_score_adj = true
  max_container_log_line_size = 262144
  # The defaults of containerd 2.
  enable_unprivileged_ports = true
  enable_unprivileged_icmp = true
[plugins."io.containerd.grpc.v1.cri".cni]
  bin_dir = "/usr/lib/cni"
  conf_dir = "$BED/$1/cni"
[plugins."io.containerd.grpc.v1.cri".containerd]
  snapshotter = "overlayfs"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
  SystemdCgroup = false
TOML
}

# containerd_2_config NODE: the same for the containerd that is built with the newest Kubernetes.
containerd_2_config() {
  local node=$1
  cat <<TOML
version = 3
root = "/var/lib/containerd"
state = "/run/containerd"
[grpc]
  address = "/run/containerd/containerd.sock"
[plugins."io.containerd.cri.v1.images"]
  snapshotter = "overlayfs"
[plugins."io.containerd.cri.v1.images".pinned_images]
  sandbox = "localhost/pause:1"
[plugins."io.containerd.cri.v1.runtime"]
  restrict_oom_score_adj = true
  max_container_log_line_size = 262144
[plugins."io.containerd.cri.v1.runtime".cni]
  bin_dirs = ["/usr/lib/cni", "/opt/cni/bin"]
  conf_dir = "$BED/$node/cni"
[plugins."io.containerd.cri.v1.runtime".containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"
[plugins."io.containerd.cri.v1.runtime".containerd.runtimes.runc.options]
  SystemdCgroup = false
TOML
}

start_containerd() {
  local node=$1 config=containerd_1_config
  [[ $KUBERNETES != newest ]] || config=containerd_2_config
  "$config" "$node" >"$BED/$node/containerd.toml"
  start_service "$node" containerd env "PATH=$BED_BIN:/usr/sbin:/usr/bin:/sbin:/bin" "SSL_CERT_FILE=$BED/certs/ca.crt" \
    "$BED_BIN/containerd" -c "$BED/$node/containerd.toml"
}

# node_ctr NODE ARG...: runs ctr, the command line client of containerd, in the containerd namespace of the kubelet.
node_ctr() {
  local node=$1
  shift
  in_cell "$node" "$BED_BIN/ctr" -n k8s.io "$@"
}

# import_image NODE ARCHIVE: imports an image on a node.
import_image() { node_ctr "$1" images import --digests=false "$2"; }

start_kubelet() {
  local index=$1 node=node$1
  local -a more
  mapfile -t more < <(extra_args kubelet)
  mkdir -p "$BED/$node/manifests"
  cat >"$BED/$node/kubelet.yaml" <<YAML
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
failCgroupV1: false
failSwapOn: false
cgroupDriver: cgroupfs
cgroupRoot: /
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
address: $(node_ip "$index")
tlsCertFile: $BED/certs/$node-serving.crt
tlsPrivateKeyFile: $BED/certs/$node-serving.key
authentication:
  anonymous: {enabled: false}
  webhook: {enabled: true}
  x509: {clientCAFile: $BED/certs/ca.crt}
authorization: {mode: Webhook}
staticPodPath: $BED/$node/manifests
volumePluginDir: /var/lib/kubelet/volume-plugins
resolvConf: ""
clusterDomain: cluster.local
clusterDNS: [$CONTROL_IP]
maxPods: 250
oomScoreAdj: 0
enforceNodeAllocatable: []
localStorageCapacityIsolation: false
evictionHard: {nodefs.available: "1%", imagefs.available: "1%", memory.available: 100Mi}
imageGCHighThresholdPercent: 100
serializeImagePulls: false
kubeAPIQPS: 200
kubeAPIBurst: 400
makeIPTablesUtilChains: false
crashLoopBackOff: {maxContainerRestartPeriod: 1s}
YAML
  # Before 1.32, the kubelet ignores crashLoopBackOff.
  if ! is_before 1.32 && is_before 1.35; then
    echo 'featureGates: {KubeletCrashLoopBackOffMax: true}' >>"$BED/$node/kubelet.yaml"
  fi
  start_service "$node" kubelet env "PATH=$BED_BIN:/usr/sbin:/usr/bin:/sbin:/bin" "$BED_BIN/kubelet" \
    --config "$BED/$node/kubelet.yaml" --kubeconfig "$BED/certs/$node.kubeconfig" \
    --hostname-override "$node" --node-ip "$(node_ip "$index")" ${more[@]+"${more[@]}"}
}
