#!/bin/sh
# Starts a container of compose.yaml: start.sh node|proxy
#
# For evaluation only: unlike the other images, it turns the sandbox off if the kernel lacks it.
set -eu

# Print why the sandbox cannot run here, or nothing if it can.
sandbox_problem() {
	env -i PATH="$PATH" HOME=/tmp ERLMCP_NODE_NAME=probe@127.0.0.1 erlmcp-admin doctor --json |
		sed -nE 's/.*(cannot sandbox upstreams|cannot run a test process in the sandbox): ([^"]*).*/\2/p'
}

# All nodes offer a random cookie, and the first link wins.
share_cookie() {
	candidate=$(mktemp -p "$CREDENTIALS_DIRECTORY")
	head -c 32 /dev/urandom | sha256sum | head -c 64 >"$candidate"
	ln "$candidate" "$CREDENTIALS_DIRECTORY/cookie" 2>/dev/null || :
	rm "$candidate"
	cp "$CREDENTIALS_DIRECTORY/cookie" "$HOME/.erlang.cookie"
}

# Engines pass the user's http_proxy to containers, and BusyBox ignores no_proxy.
wait_for_nodes() {
	for node in erlmcp-1 erlmcp-2 erlmcp-3 127.0.0.1; do
		attempts=0
		until timeout 5 wget -Yoff -q -O /dev/null "http://$node:8080/readyz" 2>/dev/null; do
			attempts=$((attempts + 1))
			[ "$attempts" != 60 ] || echo "Still waiting for $node. See: docker compose logs"
			sleep 1
		done
	done
}

print_instructions() {
	cat <<END

erlmcp is ready: three nodes behind one URL, for this machine only.
Continue in another terminal.

  Status page       http://127.0.0.1:$ERLMCP_PORT/
  Connect a client  claude mcp add --scope user --transport http erlmcp http://127.0.0.1:$ERLMCP_PORT/mcp

Have the client call example_hello, which names its node. Take that node away, and call it again:

  Kill a node       docker kill erlmcp-1
  Start it again    docker start erlmcp-1
  Cut a node off    docker network disconnect erlmcp-example erlmcp-1
  Reconnect it      docker network connect erlmcp-example erlmcp-1
  Remove it all     docker compose down -v

END
	[ -z "$problem" ] || cat <<END
********************************************************************************
WARNING: THE SANDBOX IS OFF. MCP servers have full access to their nodes, so add
only servers that you trust. A real deployment would refuse to run them here:
$problem
********************************************************************************
END
}

problem=$(sandbox_problem)
if [ "$1" = proxy ]; then
	(wait_for_nodes && print_instructions &)
	# The nodes start later, which HAProxy would report as an emergency without -q.
	exec haproxy -q -db -f /opt/example/haproxy.cfg
fi
share_cookie
# With a variable instead, each command in `docker exec` would warn that it lacks the setting.
[ -z "$problem" ] || exec erlmcp foreground --upstream-sandbox off
exec erlmcp foreground
