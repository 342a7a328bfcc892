#!/bin/bash
# Starts a real Kubernetes cluster inside private namespaces, with no route out.
#
#   up.sh WORKDIR [NODES]    NODES: 1 to 9, default 3. Needs root and cgroup v1.
#
# The programs come from KUBERNETES_TOOLS (default: build/kubernetes; tools/deps/kubernetes.sh).
# DNS_TTL is the time in seconds for which cluster names are cached.
#
# Afterwards:
#   WORKDIR/enter COMMAND...      runs in the control plane's network, with KUBECONFIG set
#   WORKDIR/on N COMMAND...       runs on node N
#   WORKDIR/load ARCHIVE [N...]   imports an image (see images.py) on these nodes, or on all
#   down.sh WORKDIR               stops everything
#
# The kubelets and etcd do not authenticate callers: this is for tests only.
set -euo pipefail
SELF=$(realpath "$0")
NET=192.168.77
HUB=$NET.1
DNS_TTL=${DNS_TTL:-30} # as in the default CoreDNS configuration of kubeadm
CONTROLLERS="cpu cpuacct cpuset memory devices freezer blkio pids"

await() { # seconds command...
	local end=$((SECONDS + $1))
	shift
	until "$@" >/dev/null 2>&1; do
		((SECONDS < end)) || {
			echo "up.sh: timed out: $* (see $W/log)" >&2
			exit 1
		}
		sleep 0.5
	done
}

join_cgroup() { # leaf name; every hierarchy gets it below this cluster's own group
	local top dir
	while read -r top; do
		for dir in "$top" "$top/$1"; do
			mkdir -p "$dir"
			if [ -e "$dir/cpuset.cpus" ]; then
				cat "$dir/../cpuset.cpus" >"$dir/cpuset.cpus"
				cat "$dir/../cpuset.mems" >"$dir/cpuset.mems"
			fi
		done
		# By default the whole cluster would weigh as much as one process.
		[ ! -e "$top/cpu.shares" ] || echo 10000 >"$top/cpu.shares"
		echo 0 >"$top/$1/cgroup.procs"
	done <"$W/cgroups"
}

protect_sysctls() { # only net.* stays writable; the kubelet is shown the values it insists on
	local pair
	mount --bind /proc/sys /proc/sys
	mount --bind /proc/sys/net /proc/sys/net
	mount -o remount,bind,ro /proc/sys
	for pair in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
		kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
		echo "${pair#*=}" >"/run/${pair//\//.}"
		mount --bind "/run/${pair//\//.}" "/proc/sys/${pair%=*}"
	done
}

node() { # number; already in its own net, mount, UTS, PID and cgroup namespaces
	local n=$1 d=$W/node$1 c
	hostname "node$n"
	mkdir -p "$d"/{lib,log,cni}
	mount -t tmpfs none /run
	mount --bind "$d/lib" /var/lib
	mount --bind "$d/log" /var/log
	mount --bind /dev/null /dev/kmsg
	umount -R /sys
	mount -t sysfs -o ro none /sys
	mount -t tmpfs none /sys/fs/cgroup
	for c in $CONTROLLERS; do
		mkdir "/sys/fs/cgroup/$c"
		mount -t cgroup -o "$c" cgroup "/sys/fs/cgroup/$c"
	done
	protect_sysctls
	mount --make-rshared / # new peer groups: unshare has cut the link to the parent
	sysctl -qw net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1
	cat >"$d/cni/10-bridge.conflist" <<-END
		{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0",
		 "isDefaultGateway": true, "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "10.244.$n.0/24"}}]}
	END
	cat >"$d/containerd.toml" <<-END
		version = 2
		disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
		[plugins."io.containerd.grpc.v1.cri"]
		sandbox_image = "localhost/pause:test"
		restrict_oom_score_adj = true
		disable_apparmor = true
		[plugins."io.containerd.grpc.v1.cri".cni]
		bin_dir = "$CNI_BIN"
		conf_dir = "$d/cni"
	END
	cat >"$d/kubelet.yaml" <<-END
		apiVersion: kubelet.config.k8s.io/v1beta1
		kind: KubeletConfiguration
		authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
		authorization: {mode: AlwaysAllow}
		cgroupDriver: cgroupfs
		clusterDNS: [$HUB]
		clusterDomain: cluster.local
		resolvConf: ""
		failSwapOn: false
		protectKernelDefaults: true
		oomScoreAdj: 0
		makeIPTablesUtilChains: false
		volumePluginDir: /var/lib/kubelet/volume-plugins
		imageGCHighThresholdPercent: 100
		evictionHard: {memory.available: 100Mi}
	END
	containerd -c "$d/containerd.toml" >"$W/log/containerd$n" 2>&1 &
	await 180 ctr -n k8s.io images import "$W/pause.tar"
	await 180 test -e "$W/api-ready"
	kubelet --config "$d/kubelet.yaml" --kubeconfig "$KUBECONFIG" --node-ip "$NET.1$n" >"$W/log/kubelet$n" 2>&1 &
	kube-proxy --kubeconfig "$KUBECONFIG" --proxy-mode nftables --cluster-cidr 10.244.0.0/16 \
		--conntrack-max-per-core 0 --oom-score-adj 0 >"$W/log/proxy$n" 2>&1 &
	wait
}

hub() { # PID 1 of the cluster: the switch between the nodes, and the control plane
	local n m
	join_cgroup control
	mount -t tmpfs none /run
	protect_sysctls
	ip link set lo up
	ip link add switch address 02:00:00:00:77:01 type bridge
	ip addr add "$HUB/24" dev switch
	ip link set switch up
	for n in $(seq "$NODES"); do
		ip netns add "node$n"
		ip link add "node$n" type veth peer name eth0 netns "node$n"
		ip link set "node$n" master switch up
		ip route add "10.244.$n.0/24" via "$NET.1$n"
		ip -n "node$n" link set lo up
		ip -n "node$n" link set eth0 up
		ip -n "node$n" addr add "$NET.1$n/24" dev eth0
		ip -n "node$n" route add default via "$HUB" # a dead end: the hub has no default route
		for m in $(seq "$NODES"); do
			[ "$m" = "$n" ] || ip -n "node$n" route add "10.244.$m.0/24" via "$NET.1$m"
		done
		(
			join_cgroup "node$n"
			exec nsenter "--net=/run/netns/node$n" unshare -muCpf --mount-proc "$SELF" --node "$n"
		) >"$W/log/node$n" 2>&1 &
		echo $! >"$W/node$n.pid"
	done
	etcd --data-dir /run/etcd >"$W/log/etcd" 2>&1 &
	kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir "$W/pki" --advertise-address "$HUB" \
		--token-auth-file "$W/pki/tokens" --authorization-mode RBAC --service-cluster-ip-range 10.96.0.0/16 \
		--service-account-issuer https://kubernetes.default.svc --service-account-key-file "$W/pki/sa.key" \
		--service-account-signing-key-file "$W/pki/sa.key" --kubelet-preferred-address-types InternalIP \
		>"$W/log/apiserver" 2>&1 &
	await 180 kubectl get --raw /readyz
	touch "$W/api-ready"
	kube-controller-manager --kubeconfig "$W/pki/controller" --leader-elect=false --secure-port 0 \
		--service-account-private-key-file "$W/pki/sa.key" --root-ca-file "$W/pki/apiserver.crt" \
		--flex-volume-plugin-dir /run/flex >"$W/log/controller-manager" 2>&1 &
	kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 >"$W/log/scheduler" 2>&1 &
	coredns -conf "$W/Corefile" >"$W/log/coredns" 2>&1 &
	wait
}

case ${1:?usage: up.sh WORKDIR [NODES]} in
--hub)
	hub
	exit
	;;
--node)
	node "$2"
	exit
	;;
esac

W=$(realpath -m "$1")
NODES=${2:-3}
tools=$(realpath -m "${KUBERNETES_TOOLS:-${SELF%/*}/../../build/kubernetes}")
PATH=$tools/bin:$PATH:/usr/sbin
[ -e "$tools/installed" ] || {
	echo "up.sh: run tools/deps/kubernetes.sh first" >&2
	exit 1
}
[ ! -e "$W" ] || {
	echo "up.sh: $W exists" >&2
	exit 1
}
[ -e /sys/fs/cgroup/memory/tasks ] || {
	echo "up.sh: needs cgroup v1" >&2
	exit 1
}
mkdir -p "$W"/log
mkdir -m 700 "$W/pki"
# Below the caller's own cgroups, so that the caller's limits still apply.
for c in $CONTROLLERS; do
	echo "/sys/fs/cgroup/$c$(awk -F: -v c="$c" '$2 == c { print $3 }' /proc/self/cgroup)/erlmcp-kubernetes-$$"
done >"$W/cgroups"

token=$(openssl rand -hex 16)
openssl genrsa -out "$W/pki/sa.key" 2048 2>/dev/null
echo "$token,admin,admin,system:masters" >"$W/pki/tokens"
cat >"$W/pki/kubeconfig" <<END
apiVersion: v1
kind: Config
current-context: lab
clusters: [{name: lab, cluster: {server: "https://$HUB:6443", certificate-authority: "$W/pki/apiserver.crt"}}]
users: [{name: lab, user: {token: "$token"}}]
contexts: [{name: lab, context: {cluster: lab, user: lab}}]
END
# The chart's admission policy recognizes the controller by its name.
echo "controller-$token,system:kube-controller-manager,controller,system:masters" >>"$W/pki/tokens"
sed "s/$token/controller-$token/" "$W/pki/kubeconfig" >"$W/pki/controller"
cat >"$W/Corefile" <<END
.:53 {
	errors
	reload 2s 1s
	kubernetes cluster.local in-addr.arpa {
		kubeconfig $W/pki/kubeconfig lab
		ttl $DNS_TTL
	}
	cache $DNS_TTL
}
END

python3 -B "${SELF%/*}/images.py" "" "$W" pause

# A clean environment: proxy variables in particular must not reach the cluster.
clean=(env -i "PATH=$PATH" "HOME=$W" "KUBECONFIG=$W/pki/kubeconfig")
setsid "${clean[@]}" "W=$W" "NODES=$NODES" "CNI_BIN=$tools/cni" \
	unshare -nmuipf --kill-child --mount-proc "$SELF" --hub </dev/null >"$W/log/hub" 2>&1 &
echo $! >"$W/pid"
await 60 pgrep -P $!
init=$(pgrep -P $!)

cat >"$W/enter" <<END
#!/bin/bash
exec nsenter -t $init -n ${clean[*]@Q} "\$@"
END
cat >"$W/on" <<END
#!/bin/bash
exec nsenter -t $init -m -p ${clean[*]@Q} sh -c 'exec nsenter -t "\$(pgrep -P "\$(cat "\$HOME/node\$0.pid")")" -n -m -u -p "\$@"' "\$@"
END
cat >"$W/load" <<END
#!/bin/bash -e
archive=\$(realpath "\$1")
shift
for n in \${*:-\$(seq $NODES)}; do "$W/on" "\$n" ctr -n k8s.io images import "\$archive" >/dev/null; done
END
chmod +x "$W"/{enter,on,load}

await 180 test -e "$W/api-ready"
{
	echo '{"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": "kubernetes.io/no-provisioner",
		"volumeBindingMode": "WaitForFirstConsumer",
		"metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}}'
	for n in $(seq "$NODES"); do
		# Volumes are not recycled. All cases together claim about 110, unevenly among the nodes.
		for v in $(seq 40); do
			mkdir -p "$W/node$n/lib/volumes/$v"
			cat <<-END
				{"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "node$n-$v"},
				 "spec": {"capacity": {"storage": "10Gi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": "local",
				  "local": {"path": "/var/lib/volumes/$v"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [
				   {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["node$n"]}]}]}}}}
			END
		done
	done
} | "$W/enter" kubectl create --validate=false -f - >/dev/null
for n in $(seq "$NODES"); do
	await 180 "$W/enter" kubectl wait --for=condition=Ready "node/node$n"
done
await 180 "$W/enter" kubectl get serviceaccount default
echo "$NODES node(s) ready after $SECONDS s"
