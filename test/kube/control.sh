#!/usr/bin/env bash
# The control plane, inside the namespaces that lab.sh makes; then the nodes.
set -u
run=$LAB/run pki=$LAB/run/pki address=10.90.0.1
export PATH=$LAB/k8s/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=$run/home
mount --make-rprivate / && mount -t proc proc /proc && mount -t tmpfs tmpfs /run
hostname control
mkdir -p "$run"/{home,log,pki,etcd,volumes}
cd "$run" || exit
printf 'nameserver 10.90.0.1\nsearch default.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n' >resolv.conf
mount --bind resolv.conf /etc/resolv.conf
ip link set lo up
ip link add lan address 02:00:00:00:00:01 type bridge && ip addr add $address/24 dev lan && ip link set lan up
ip route add 10.92.0.0/16 dev lan # kube-proxy leads what goes there on to pods
echo 0 >/proc/sys/net/bridge/bridge-nf-call-iptables
echo 1 >/proc/sys/net/ipv4/ip_forward

cat >kubeadm.yaml <<Y
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: $address, bindPort: 6443}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.34.3
certificatesDir: $pki
controlPlaneEndpoint: $address:6443
networking: {podSubnet: 10.91.0.0/16, serviceSubnet: 10.92.0.0/16, dnsDomain: cluster.local}
Y
kubeadm init phase certs all --config kubeadm.yaml >log/certs 2>&1
for user in super-admin controller-manager scheduler; do
	kubeadm init phase kubeconfig $user --config kubeadm.yaml --kubeconfig-dir "$run" >>log/certs 2>&1
done

etcd --data-dir etcd --unsafe-no-fsync --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 \
	--listen-peer-urls http://127.0.0.1:2380 >log/etcd 2>&1 &
kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address=$address --secure-port=6443 --service-cluster-ip-range=10.92.0.0/16 \
	--client-ca-file="$pki/ca.crt" --tls-cert-file="$pki/apiserver.crt" --tls-private-key-file="$pki/apiserver.key" \
	--kubelet-client-certificate="$pki/apiserver-kubelet-client.crt" --kubelet-client-key="$pki/apiserver-kubelet-client.key" \
	--kubelet-preferred-address-types=InternalIP --service-account-issuer=https://kubernetes.default.svc.cluster.local \
	--service-account-key-file="$pki/sa.pub" --service-account-signing-key-file="$pki/sa.key" \
	--authorization-mode=Node,RBAC --enable-admission-plugins=NodeRestriction --allow-privileged=true >log/apiserver 2>&1 &
export KUBECONFIG=$run/super-admin.conf
until kubectl get --raw /readyz >/dev/null 2>&1; do sleep 0.3; done
kube-controller-manager --kubeconfig=controller-manager.conf --leader-elect=false --use-service-account-credentials=true --root-ca-file="$pki/ca.crt" \
	--service-account-private-key-file="$pki/sa.key" --allocate-node-cidrs=false >log/controllers 2>&1 &
kube-scheduler --kubeconfig=scheduler.conf --leader-elect=false >log/scheduler 2>&1 &
# Services are reached from here as from a node, so that tests are clients like others. This kube-proxy takes the name of a node: it waits 30 s for one that does not exist.
kube-proxy --kubeconfig=super-admin.conf --cluster-cidr=10.91.0.0/16 --hostname-override=node1 --conntrack-max-per-core=0 --conntrack-tcp-timeout-established=0 \
	--conntrack-tcp-timeout-close-wait=0 >log/proxy 2>&1 &
# The name server is on no node, so that none takes it along. It caches nothing, as with kubeadm, and asks nobody else.
cat >Corefile <<C
.:53 {
	${DNS_CACHE:+cache $DNS_CACHE}
	kubernetes cluster.local {
		kubeconfig $KUBECONFIG
		ttl 30
	}
}
C
coredns >log/dns 2>&1 &
echo $! >dns.pid
for n in 1 2 3; do "$LAB/bin/node.sh" start $n; done
kubectl create -f - >log/cluster 2>&1 <<Y
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
Y
# Each node has 40 disks. A deleted claim does not free its disk.
for disk in {1..3}-{1..40}; do
	mkdir -m 777 "volumes/$disk"
	cat <<-Y
		---
		apiVersion: v1
		kind: PersistentVolume
		metadata: {name: disk-$disk}
		spec:
		  capacity: {storage: 10Gi}
		  accessModes: [ReadWriteOnce]
		  storageClassName: local
		  local: {path: $run/volumes/$disk}
		  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node${disk%-*}]}]}]}}
	Y
done | kubectl create -f - >>log/cluster 2>&1
until [ "$(kubectl get nodes --no-headers 2>/dev/null | grep -c ' Ready')" = 3 ]; do sleep 0.5; done
until kubectl get serviceaccount default >/dev/null 2>&1 && [ -z "$(kubectl get nodes -o 'jsonpath={..taints}')" ]; do sleep 0.5; done
kubectl label namespace default pod-security.kubernetes.io/enforce=restricted
kubectl create clusterrolebinding exec-and-logs --clusterrole=system:kubelet-api-admin --user=kube-apiserver-kubelet-client
# The name server answers, and a Service leads somewhere.
until kubectl --server https://kubernetes.default.svc.cluster.local --request-timeout 1s get --raw /readyz; do sleep 0.2; done
touch started
wait
