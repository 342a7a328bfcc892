#!/bin/sh
# Installs Kubernetes, etcd, CoreDNS and Helm from conda-forge, and Debian's container runtime, for
# test/kubernetes. The Debian packages are only unpacked, so no service is installed or started.
#
# Everything goes into KUBERNETES_TOOLS (default: BUILD/kubernetes): programs in bin, CNI plugins
# in cni. If that fails, the reason is left in the file "unavailable" and the tests are skipped.
set -u
cd "$(dirname "$0")/../.." || exit 1
tools=$(realpath -m "${KUBERNETES_TOOLS:-${BUILD:-build}/kubernetes}")

# Later Kubernetes releases are dropping cgroup v1 and containerd 1.x.
conda="kubernetes-server=1.34.3 kubernetes-node=1.34.3 kubernetes-client=1.34.3
	etcd=3.4.16 coredns=1.8.4 kubernetes-helm=4.2.0"
debian="containerd runc containernetworking-plugins"

skip() {
	echo "$1" >"$tools/unavailable"
	echo "deps: the Kubernetes tests will be skipped: $1" >&2
	exit 0
}

mkdir -p "$tools" || exit 1
rm -f "$tools/unavailable"
for list in tools/deps/packages-image.txt tools/deps/packages-haproxy.txt; do
	tools/deps/ensure.sh "$list" || skip "the packages in $list could not be installed"
done
[ "$(cat "$tools/installed" 2>/dev/null)" != "$conda $debian" ] || exit 0
command -v micromamba >/dev/null || skip "micromamba is not installed"

echo "deps: installing Kubernetes in $tools"
cd "$tools" || exit 1
rm -rf installed conda debian ./bin cni
mkdir debian bin
# shellcheck disable=SC2086 # a list of words
timeout 600 micromamba create -q -y -p "$tools/conda" -c conda-forge $conda >/dev/null ||
	skip "the download from conda-forge failed"
# shellcheck disable=SC2086 # a list of words
(cd debian && timeout 600 apt-get -qq -o APT::Sandbox::User="$(id -un)" download $debian) ||
	skip "the download of $debian failed (try apt-get update)"
for package in debian/*.deb; do
	dpkg -x "$package" debian || skip "$package could not be unpacked"
	rm "$package"
done
ln -s ../conda/bin/helm ../conda/bin/etcd ../conda/bin/coredns bin/
ln -sr conda/bin/kube* debian/usr/bin/containerd* debian/usr/bin/ctr debian/usr/sbin/runc bin/
ln -s debian/usr/lib/cni cni
echo "$conda $debian" >installed
