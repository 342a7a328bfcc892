#!/bin/sh
# Benchmarks erlmcp and writes the results to build/bench. Needs root for network namespaces.
#   tools/bench.sh [options]                    compare with etcd and Redis (bench/compare.py)
#   tools/bench.sh sessions|nodes [options]     measure scaling (bench/scale.py)
#   tools/bench.sh mcp [options]                compare with other gateways (bench/compare_gateways.py)
#   tools/bench.sh deployment [options]         the recommended deployment (bench/measure_deployment.py)
#   tools/bench.sh users [options]              measure the cost of a new user (bench/users.py)
#   tools/bench.sh signed-in [options]          measure the cost of many users (bench/signed_in.py)
#   tools/bench.sh streams [STREAMS [SECONDS]]  measure the cost of event streams (bench/streams.c)
set -eu
cd "$(dirname "$0")/.."
build=${BUILD:-build}

tools/deps/ensure.sh tools/deps/packages.txt
if [ "${1:-}" = streams ]; then
	shift
	tools/build.sh release
	ninja -C "$build/release" --quiet bench/erlmcp-streams
	exec "$build/release/bench/erlmcp-streams" "$@"
fi
if [ "${1:-}" = signed-in ]; then
	shift
	tools/build.sh release
	LAB_BUILD=$build/release exec python3 bench/signed_in.py "$@"
fi
if [ "${1:-}" = users ]; then
	shift
	tools/build.sh release
	tools/deps/node.sh
	LAB_BUILD=$build/release exec python3 bench/users.py "$@"
fi
tools/deps/ensure.sh tools/deps/packages-bench.txt
tools/build.sh release
if [ "${1:-}" = deployment ]; then
	shift
	# Use OpenSSL's defaults. Where a host prefers P-384, a handshake costs six times as much.
	export OPENSSL_CONF=/dev/null
	exec python3 -B bench/measure_deployment.py --build "$build/release" --out "$build/bench" "$@"
fi
if [ ! -e "$build/release/bench/erlmcp-bench" ]; then
	meson setup --reconfigure "$build/release" -Dbench=enabled >"$build/release/setup.log" 2>&1 || {
		tail -n 20 "$build/release/setup.log" >&2
		exit 1
	}
fi
ninja -C "$build/release" --quiet bench/erlmcp-bench test/lab/erlmcp-channel
case ${1:-} in
mcp)
	tools/deps/node.sh bench/mcp
	shift
	exec python3 bench/compare_gateways.py --build "$build/release" --out "$build/bench" "$@"
	;;
sessions | nodes) exec python3 bench/scale.py --build "$build/release" --out "$build/bench" "$@" ;;
*) exec python3 bench/compare.py --build "$build/release" --out "$build/bench" "$@" ;;
esac
