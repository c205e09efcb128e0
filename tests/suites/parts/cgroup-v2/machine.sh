# A virtual machine with Debian's kernel and this machine's systemd and runc.
# shellcheck shell=bash

# fetch_kernel FOLDER: unpacks Debian's kernel there, unless that has been done. Nothing is installed.
fetch_kernel() {
  local package
  [ ! -d "$1" ] || return 0
  package=$(apt-cache depends linux-image-cloud-amd64 | awk '$1 == "Depends:" && $2 ~ /^linux-image-/ { print $2; exit }')
  if [ -z "$package" ]; then
    echo "apt does not know linux-image-cloud-amd64. The suite needs Debian on amd64, after apt-get update."
    return 1
  fi
  rm -rf "$1.partial" && mkdir -p "$1.partial" &&
    (cd "$1.partial" && apt-get download -qq "$package" && dpkg-deb -x ./*.deb . && rm ./*.deb) &&
    mv "$1.partial" "$1"
}

# new_root FOLDER: creates the folders that systemd and runc expect.
new_root() {
  mkdir -p "$1"/{dev,etc,proc,run,sys,tmp,var,usr/{bin,sbin,lib,lib64}} &&
    ln -s usr/{bin,sbin,lib,lib64} "$1/"
}

# add_program ROOT PROGRAM [PATH]: copies a program and its shared libraries.
add_program() {
  local library
  install -D "$2" "$1${3:-$2}" || return 1
  for library in $(ldd "$2" 2>/dev/null | grep -o '/[^ ]*'); do
    # The machine has no ld.so.conf, so it would not find the libraries of a compiler in /opt.
    case $library in
      /lib* | /usr/lib*) install -D "$library" "$1$library" ;;
      *) install -D -t "$1/usr/lib" "$library" ;;
    esac || return 1
  done
}

# add_system ROOT KERNEL: creates a root with systemd, runc and the kernel's modules. Needs "set -e".
add_system() {
  local modules
  new_root "$1"
  add_program "$1" /lib/systemd/systemd
  # systemd has this program since version 255.
  [ ! -e /lib/systemd/systemd-executor ] || add_program "$1" /lib/systemd/systemd-executor
  add_program "$1" "$(command -v systemctl)"
  add_program "$1" "$(command -v runc)"
  cp /etc/os-release "$1/etc/"

  # sock_diag is a module. The kernel has to load it for the agent, which may not load modules.
  add_program "$1" "$(command -v modprobe)" /sbin/modprobe
  modules=$(find "$2" -type d -path '*/lib/modules/*' -prune)
  mkdir -p "$1/lib/modules"
  cp -r "$modules" "$1/lib/modules/"
  depmod -b "$1" "${modules##*/}"
}

# make_disk DISK KERNEL AGENT TEST: writes the root file system. systemd runs the test, and then turns the machine off.
make_disk() (
  set -e
  root=$1.root
  image=$root/neap-test-image
  add_system "$root" "$2"
  add_program "$root" "$4" /test

  new_root "$image"
  mkdir "$image/data"
  add_program "$image" "$3" /neap-agent
  add_program "$image" "$(command -v busybox)" /bin/busybox
  for applet in sh dd sleep touch; do ln -s busybox "$image/bin/$applet"; done

  install -D -m 0644 /dev/stdin "$root/etc/systemd/system/test.service" <<UNIT
[Unit]
DefaultDependencies=no
SuccessAction=poweroff-immediate
FailureAction=poweroff-immediate

[Service]
ExecStart=/test --ignored --nocapture --color never
PrivateNetwork=yes
StandardOutput=file:/dev/ttyS1
UNIT
  mkfs.ext4 -q -E lazy_itable_init=0 -d "$root" "$1" 1G
)

# boot DISK KERNEL CONSOLE [QEMU ARGUMENT]...: runs the machine, and prints the output of test.service. It can only have a
# network in a bed. The kernel has the drivers for NVMe and ext4 built in, so it needs no initramfs. The processor is
# emulated: inside another virtual machine, KVM can open and then run nothing.
boot() {
  ${NETNS:+nsenter "--net=$NETNS"} timeout --foreground 30m \
    qemu-system-x86_64 -accel tcg -cpu qemu64,+rdrand -nodefaults -nic none -display none -no-reboot "${@:4}" \
    -drive "file=$1,format=raw,if=none,id=root,cache=unsafe" -device nvme,drive=root,serial=root \
    -serial "file:$3" -serial stdio -kernel "$2"/boot/vmlinuz-* \
    -append 'root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet panic=-1 init=/lib/systemd/systemd systemd.unit=test.service'
}
