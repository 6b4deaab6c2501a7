#!/usr/bin/env bash
# cgroup-v2.sh COMMAND... : runs a command while the cluster has a node with cgroup v2. If this machine has version 1, that is a fourth,
# tainted node in QEMU, and PGHERD_E2E_NODE names it. Emulation is about ten times slower, so nothing else should run meanwhile.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"
. "$HERE/image-lib.sh"
. "$HERE/proc.sh"
. "$HERE/network.sh"
. "$HERE/pki.sh"
. "$HERE/node-config.sh"
if cgroup_v2; then exec "$@"; fi

NODE=kn4
FOLDER=$STATE/$NODE
ROOT=$FOLDER/root
SYSTEM=$IMAGES/emulated-node.tar
# The node needs no kube-proxy: it sends Services' packets to kn1, which masquerades those from outside the cluster's range.
pods_of() { echo 10.245.0.0/24; }

build_system() {
  need_bootstrap
  with_heartbeat "the system of the emulated node" "$CACHE/log/emulated-node.log" \
    bootstrap_debian --include=linux-image-cloud-amd64,kmod,mount,iproute2,runc,containernetworking-plugins trixie "$SYSTEM" "$MIRROR"
}

render_init() {
  cat <<C
#!/bin/bash -ex
export PATH=$BIN:/usr/sbin:/usr/bin
mount -t cgroup2 none /sys/fs/cgroup
mount --make-rshared /
modprobe -a overlay veth virtio_net
echo 1 >/proc/sys/net/ipv4/ip_forward
ip link set lo up
ip link set eth0 up
ip address add $(ip_of $NODE)/24 dev eth0
ip route add default via $CONTROL_IP
ip route add $SERVICES via $(ip_of kn1)
containerd -c $FOLDER/containerd.toml -l warn &
until [ -S /run/$NODE/containerd.sock ]; do sleep 1; done
kubelet --config=$FOLDER/kubelet.yaml --cgroup-root=/ --kubeconfig=$STATE/$NODE.kubeconfig --hostname-override=$NODE \\
  --node-ip=$(ip_of $NODE) --register-with-taints=emulated=true:NoSchedule &
wait
C
}

# The images are unpacked by this machine, because that would take minutes under emulation.
unpack_images() {
  local image ctr=("$BIN/ctr" -a "/run/$NODE/containerd.sock" -n k8s.io)
  ensure "containerd-$NODE" - nsenter --net=/run/netns/$CONTROL "$BIN/containerd" -c "$ROOT$FOLDER/containerd.toml" --root "$ROOT$FOLDER/containerd"
  until_ok 60 "containerd ($STATE/log/containerd-$NODE.log)" "${ctr[@]}" version
  for image in "$IMAGES"/{pause,postgres-17}.tar "$TARGET/images/${PGHERD_E2E_PROFILE:-.}/pgherd.tar"; do
    "${ctr[@]}" images import "$image" >/dev/null
  done
  stop "containerd-$NODE"
}

# The node finds its programs and its configuration at the same paths as the other nodes.
build_disk() {
  mkdir -p "$ROOT$FOLDER/cni" "$ROOT$BIN" "$ROOT/volume"
  tar -xf "$SYSTEM" -C "$ROOT" --exclude='./dev/*'
  (cd "$STATE/pki" && certificate $NODE "/O=system:nodes/CN=system:node:$NODE" "IP:$(ip_of $NODE),DNS:$NODE" 2>>"$STATE/log/pki.log")
  kubeconfig $NODE $NODE "https://$CONTROL_HOST:6443"
  cp -L --parents "$BIN"/{kubelet,containerd,containerd-shim-runc-v2} "$STATE"/pki/{ca.crt,"$NODE".crt,"$NODE".key} "$STATE/$NODE.kubeconfig" "$ROOT"
  ln -s /usr/sbin/runc "$ROOT$BIN/runc"
  touch "$ROOT"/etc/{hosts,resolv.conf}
  cni_config $NODE >"$ROOT$FOLDER/cni/10-ptp.conflist"
  containerd_config $NODE >"$ROOT$FOLDER/containerd.toml"
  kubelet_config $NODE >"$ROOT$FOLDER/kubelet.yaml"
  render_init >"$ROOT/start"
  chmod +x "$ROOT/start"
  unpack_images
  mkfs.ext4 -q -d "$ROOT" "$FOLDER/disk" 12G
}

# With two processors, QEMU 7.2 sometimes crashes a kernel that is patching its own code.
boot() {
  ip netns exec $CONTROL ip tuntap add v4 mode tap
  ip -n $CONTROL link set v4 master br0 up
  ip -n $CONTROL route replace "$(pods_of)" via "$(ip_of $NODE)"
  ensure $NODE - nsenter --net=/run/netns/$CONTROL qemu-system-x86_64 -nodefaults -display none -serial stdio -no-reboot \
    -accel tcg -cpu Westmere -smp 1 -m 3G -kernel "$ROOT"/boot/vmlinuz-* -initrd "$ROOT"/boot/initrd.img-* \
    -append "root=/dev/vda rw init=/start console=ttyS0 net.ifnames=0 mitigations=off panic=-1 quiet" \
    -drive "file=$FOLDER/disk,format=raw,if=virtio,cache=unsafe" \
    -nic "tap,ifname=v4,script=no,downscript=no,model=virtio-net-pci,mac=$(mac_of $NODE)"
  until_ok 300 "$NODE to be Ready ($STATE/log/$NODE.log)" kubectl wait --for=condition=Ready --timeout=1s node $NODE
}

# provisioner.sh can't reach the node's disk, so the node brings one volume along.
offer_volume() {
  kubectl apply -f - <<YAML
apiVersion: v1
kind: PersistentVolume
metadata: {name: $NODE}
spec:
  storageClassName: local-path
  capacity: {storage: 1Ti}
  accessModes: [ReadWriteOnce]
  local: {path: /volume}
  nodeAffinity:
    required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [$NODE]}]}]}
YAML
}

remove_node() {
  stop $NODE
  stop "containerd-$NODE"
  ! has_link $CONTROL v4 || ip -n $CONTROL link delete v4
  rm -rf --one-file-system "$FOLDER" "/run/$NODE"
  kubectl delete node/$NODE persistentvolume/$NODE --ignore-not-found --wait=false
}

need_root
is_embedded_up && [ "$IP_FAMILY" = 4 ] && [ "$(uname -m)" = x86_64 ] || die "the emulated node needs the embedded cluster, with IPv4, on amd64"
need_packages qemu-system-x86 e2fsprogs
use_cluster
build_once "$SYSTEM" <(declare -f build_system) "$HERE/image-lib.sh" -- build_system
remove_node
trap remove_node EXIT
build_disk
boot
offer_volume
PGHERD_E2E_NODE=$NODE "$@"
