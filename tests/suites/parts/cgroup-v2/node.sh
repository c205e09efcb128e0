# Moves node2 of a bed into the virtual machine, with its address, certificates, settings and images. There the kubelet and
# containerd leave the cgroups to systemd, as on most clusters. Sourced after machine.sh.
# shellcheck shell=bash disable=SC2154  # enter_bed sets the variables

# retire_node: takes node2 out of the cluster. Its containerd still imports images.
retire_node() {
  "$bed_tools/service" "$bed_name" kill node2 kubelet &&
    "$bed_tools/service" "$bed_name" kill node2 kube-proxy &&
    k delete node node2
}

# add_daemon ROOT NAME: writes a unit with the command that the daemon had in the bed.
add_daemon() {
  add_program "$1" "$BED_BIN/$2"
  install -D -m 0644 /dev/stdin "$1/etc/systemd/system/$2.service" <<UNIT
[Unit]
DefaultDependencies=no
After=test.service

[Service]
ExecStart=$(<"$BED/run/node2.$2.cmd")
Environment=GOGC=300
Delegate=yes
Restart=always
RestartSec=5
StandardOutput=file:/dev/ttyS1
UNIT
}

# make_node_disk DISK KERNEL: writes the root file system.
make_node_disk() (
  set -e
  root=$1.root
  add_system "$root" "$2"
  for program in env ip mount umount nft; do add_program "$root" "$(command -v "$program")"; done
  for program in /usr/lib/cni/{host-local,loopback,portmap,ptp} "$BED_BIN/containerd-shim-runc-v2"; do
    add_program "$root" "$program"
  done
  for daemon in containerd kubelet kube-proxy; do add_daemon "$root" "$daemon"; done
  echo 'root:x:0:0::/:' >"$root/etc/passwd"
  echo '127.0.0.1 localhost' >"$root/etc/hosts"
  printf '%s\n' 'tcp 6' 'udp 17' >"$root/etc/protocols"
  touch "$root/etc/resolv.conf"
  ln -s /run "$root/var/run"

  "$bed_tools/service" "$bed_name" kill node2 containerd
  mkdir "$root/var/lib"
  mv "$BED/node2/var/lib/containerd" "$root/var/lib/"
  cp -r --parents "$BED"/{certs,node2.proxy.yaml,node2/{cni,manifests,containerd.toml,kubelet.yaml}} "$root"
  sed -i 's/SystemdCgroup = false/SystemdCgroup = true/' "$root$BED/node2/containerd.toml"
  sed -i 's/^cgroupDriver: .*/cgroupDriver: systemd/' "$root$BED/node2/kubelet.yaml"

  {
    echo "address add ${NODE_IPS##* }/24 dev eth0"
    echo 'link set eth0 up'
    nsenter --net="$NETNS_NODE2" ip route | sed -n '/ via /s/^/route add /p'
  } >"$root/etc/network"
  cat >"$root/etc/systemd/system/test.service" <<UNIT
[Unit]
DefaultDependencies=no
Wants=containerd.service kubelet.service kube-proxy.service
FailureAction=poweroff-immediate

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=modprobe --all virtio_pci virtio_net overlay nf_conntrack
ExecStart=ip -batch /etc/network
StandardOutput=file:/dev/ttyS1
UNIT
  mkfs.ext4 -q -E lazy_itable_init=0 -d "$root" "$1" 2G
  rm -r "$root"
)

# boot_node DISK KERNEL CONSOLE: runs the machine on the bed's bridge, in place of the former node.
boot_node() {
  local mac
  mac=$(nsenter --net="$NETNS_NODE2" ip -json link show eth0 | jq -r '.[0].address')
  nsenter --net="$NETNS" ip -batch - <<BATCH || return
link delete node2
tuntap add node2 mode tap
link set node2 master br0 up
BATCH
  boot "$@" -m 2G -netdev tap,id=bed,ifname=node2,script=no,downscript=no -device "virtio-net-pci,netdev=bed,mac=$mac,romfile=" </dev/null
}
