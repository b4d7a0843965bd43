#!/usr/bin/env bash
# node.sh start N, inside the control plane's namespaces: starts a node, which has a network, mounts and processes of its own.
# node.sh kill N: all of its processes die, and nobody is told.
set -u
run=$LAB/run n=$2 dir=$LAB/run/node$2
export PATH=$LAB/k8s/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=$dir

if [ "$1" = kill ]; then
	ip link set "n$n" down # first, or the kernel would close its connections in order
	kill -9 "$(cat "$run/node$n.pid")"
	exit
fi
if [ "$1" = start ]; then
	ip link del "n$n" 2>/dev/null
	setsid unshare --net --mount --uts --ipc --pid --fork --propagation private -- catatonit -- "$0" run "$n" >>"$run/log/node$n" 2>&1 </dev/null &
	child=$!
	until [ "$(readlink /proc/$child/ns/net)" != "$(readlink /proc/self/ns/net)" ]; do sleep 0.05; done
	until pid=$(cat /proc/$child/task/$child/children) && [ -n "$pid" ]; do sleep 0.05; done
	ip link add "n$n" type veth peer name eth0 netns $child && ip link set "n$n" master lan up
	ip route replace "10.91.$n.0/24" via "10.90.0.$((10 + n))"
	echo "${pid% }" >"$run/node$n.pid"
	exit
fi

mount -t proc proc /proc
hostname "node$n"
mkdir -p "$dir"/{containerd,kubelet,cni,log}
for tmp in /run /var/lib /var/log /opt; do mount -t tmpfs tmpfs $tmp; done
mkdir -p /var/lib/{kubelet,containerd,cni} /var/log/{pods,containers}
for d in kubelet containerd; do mount --bind "$dir/$d" /var/lib/$d; done
mount --make-rshared /
until ip link show eth0 >/dev/null 2>&1; do sleep 0.05; done
ip link set lo up; ip addr add "10.90.0.$((10 + n))/24" dev eth0; ip link set eth0 up; ip route add default via 10.90.0.1
for m in 1 2 3; do [ $m = "$n" ] || ip route add 10.91.$m.0/24 via 10.90.0.$((10 + m)); done
ip route add blackhole "10.91.$n.0/24" # nothing answers at the address of a pod that is gone, as with most networks
echo 1 >/proc/sys/net/ipv4/ip_forward
echo 'nameserver 10.90.0.1' >"$dir/resolv.conf"
cat >"$dir/cni/10-lab.conflist" <<J
{"cniVersion": "0.4.0", "name": "lab", "plugins": [
 {"type": "ptp", "mtu": 1500, "ipam": {"type": "host-local", "dataDir": "/run/cni-ipam", "routes": [{"dst": "0.0.0.0/0"}], "ranges": [[{"subnet": "10.91.$n.0/24"}]]}},
 {"type": "portmap", "capabilities": {"portMappings": true}}]}
J
cat >"$dir/containerd.toml" <<T
version = 2
root = "/var/lib/containerd"
state = "/run/containerd"
[grpc]
  address = "/run/containerd/containerd.sock"
[plugins."io.containerd.grpc.v1.cri"]
  disable_cgroup = true
  disable_apparmor = true
  restrict_oom_score_adj = true
  disable_hugetlb_controller = true
  sandbox_image = "localhost/pause:1"
  [plugins."io.containerd.grpc.v1.cri".containerd]
    snapshotter = "overlayfs"
    default_runtime_name = "runc"
    [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
      runtime_type = "io.containerd.runc.v2"
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "/usr/lib/cni"
    conf_dir = "$dir/cni"
T
containerd --config "$dir/containerd.toml" >"$dir/log/containerd" 2>&1 &
until ctr version >/dev/null 2>&1; do sleep 0.2; done
[ -e "$dir/kubelet.conf" ] || {
	for i in "$LAB"/images/*.tar; do ctr -n k8s.io images import "$i"; done
	kubeadm init phase kubeconfig kubelet --node-name "node$n" --config "$run/kubeadm.yaml" --kubeconfig-dir "$dir"
}
cat >"$dir/kubelet.yaml" <<Y
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
featureGates: {KubeletInUserNamespace: true}
failCgroupV1: false
cgroupDriver: cgroupfs
cgroupsPerQOS: false
enforceNodeAllocatable: []
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication: {anonymous: {enabled: false}, webhook: {enabled: true}, x509: {clientCAFile: $run/pki/ca.crt}}
authorization: {mode: Webhook}
clusterDNS: [10.90.0.1]
clusterDomain: cluster.local
resolvConf: $dir/resolv.conf
failSwapOn: false
oomScoreAdj: 0
volumePluginDir: $dir/plugins
evictionHard: {memory.available: 100Mi, nodefs.available: 100Mi, imagefs.available: 100Mi, nodefs.inodesFree: 1%}
imageGCHighThresholdPercent: 100
nodeStatusUpdateFrequency: 5s
Y
kubelet --config="$dir/kubelet.yaml" --kubeconfig="$dir/kubelet.conf" --hostname-override="node$n" --node-ip="10.90.0.$((10 + n))" >"$dir/log/kubelet" 2>&1 &
kube-proxy --kubeconfig="$run/super-admin.conf" --cluster-cidr=10.91.0.0/16 --hostname-override="node$n" --conntrack-max-per-core=0 \
	--conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0 >"$dir/log/proxy" 2>&1 &
wait
