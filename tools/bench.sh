#!/bin/sh
# Benchmarks erlmcp and writes the results to build/bench. Needs root for network namespaces.
#   tools/bench.sh deployment [options]  the recommended deployment (bench/measure_deployment.py)
#   tools/bench.sh mcp [options]         compare with other gateways (bench/compare_gateways.py)
set -eu
cd "$(dirname "$0")/.."
build=${BUILD:-build}

case ${1:-} in
deployment | mcp) benchmark=$1 && shift ;;
*)
	echo "usage: tools/bench.sh deployment|mcp [options]" >&2
	exit 64
	;;
esac
tools/deps/ensure.sh tools/deps/packages.txt
tools/deps/ensure.sh tools/deps/packages-bench.txt
tools/build.sh release
if [ "$benchmark" = deployment ]; then
	# Use OpenSSL's defaults. Where a host prefers P-384, a handshake costs six times as much.
	export OPENSSL_CONF=/dev/null
	# One process plays 10,000 clients. When thousands of their connections close, glibc's
	# allocator takes a third of its time, and that delay would count as the latency of calls.
	export LD_PRELOAD=libjemalloc.so.2
	exec python3 -B bench/measure_deployment.py --build "$build/release" --out "$build/bench" "$@"
fi
ninja -C "$build/release" --quiet bench/erlmcp-bench
tools/deps/node.sh bench/mcp
exec python3 bench/compare_gateways.py --build "$build/release" --out "$build/bench" "$@"
