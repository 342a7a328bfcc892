"""IPv6-only and dual-stack hosts, configured by host name alone.

Topology: host1.lab, host2.lab and host3.lab on a bridge (see fabric.py).
"""

import json
import re
import shutil
import subprocess

import pytest

import fabric
from lab import COOKIE, WAIT_TIMEOUT_S, Lab, wait_until

HTTP = 8080
INITIALIZE = json.dumps({"jsonrpc": "2.0", "id": 1, "method": "initialize", "params": {
    "protocolVersion": "2025-11-25", "capabilities": {}, "clientInfo": {"name": "lab", "version": "1"}}})


class Hosts(Lab):
    """A three-node cluster on hosts with the given IP versions."""

    def __init__(self, *kinds):
        reason = fabric.why_no_namespaces()
        if reason:
            pytest.skip(f"network namespaces are not allowed here: {reason}")
        self.kinds = kinds
        super().__init__(ERLMCP_DIST_INTERFACE="", ERLMCP_HTTP_INTERFACE="", ERLMCP_MCP_ALLOW_ANONYMOUS="true",
                         ERLMCP_MCP_ALLOWED_HOSTS="[fd77::2]")

    def make_fabric(self, n_nodes, mode, seed):
        return fabric.Bridge(n_nodes, self.kinds)

    def __enter__(self):
        self.start()
        self.wait_fully_connected()
        return self

    def link_families(self):
        """Return the IP versions that the established links use."""
        kinds = set()
        for node in self.nodes:
            output = node.shell("ss", "-tnH", "state", "established", "( sport = :9100 or dport = :9100 )").stdout
            kinds |= {6 if "fd77::" in line else 4 for line in output.splitlines()}
        return kinds


def curl(node, *arguments):
    """Run curl on the node's host and return its output."""
    return node.shell("curl", "-sg", "-m", "30", *arguments).stdout


def erl(node, name, kind, code):
    """Build the command line for an Erlang node on this node's host."""
    program = shutil.which("erl")
    if program is None:
        pytest.skip("Erlang is not installed")
    return [program, "-noinput", "-proto_dist", "inet6_tcp" if kind == 6 else "inet_tcp", "-name",
            f"{name}@{node.lab.fabric.host_name(node.host)}", "-setcookie", COOKIE, "-eval", code]


def check_erlang_interop(lab, kind):
    """Check that Erlang nodes and erlmcp nodes can connect in both directions."""
    first, second = lab.nodes[:2]
    code = (f"io:format(\"~p ~p~n\", [net_adm:ping('{second}'), rpc:call('{second}', erlang, node, [])]), halt().")
    output = first.shell(*erl(first, f"caller{kind}", kind, code), timeout=WAIT_TIMEOUT_S)
    assert output.stdout == f"pong '{second}'\n", output
    with subprocess.Popen(lab.fabric.command(first.host, *erl(first, f"called{kind}", kind, "io:put_chars(\"up\\n\").")),
                          stdout=subprocess.PIPE, text=True, preexec_fn=fabric.die_with_parent) as process:
        assert process.stdout.readline() == "up\n"
        assert second.eval(f"net_adm:ping('called{kind}@{lab.fabric.host_name(first.host)}').") == "pong"
        process.kill()


def test_ipv6_only():
    """clustering, MCP, Erlang distribution, fencing and recovery work on IPv6-only hosts"""
    with Hosts(6) as lab:
        assert lab.link_families() == {6}
        url = f"http://[{lab.fabric.address(2)}]:{HTTP}"
        assert '"ready":true' in curl(lab.nodes[0], f"{url}/health")
        output = curl(lab.nodes[0], f"{url}/mcp", "-H", "Content-Type: application/json", "-H",
                    "Accept: application/json, text/event-stream", "-d", INITIALIZE)
        assert '"serverInfo"' in output, output
        check_erlang_interop(lab, 6)
        done = lab.nodes[0].run("erlmcp-admin", "doctor")
        assert done.returncode < 2 and re.search(r"host2\.lab resolved to fd77::2 in", done.stdout), done.stdout
        assert not [line for node in lab.nodes for line in node.log.grep("ALARM")]
        leader = lab.leader()
        lab.isolate(leader)
        wait_until(lambda: leader.state() == "fenced", WAIT_TIMEOUT_S, "the minority is fenced")
        lab.wait_serving(*lab.others(leader))
        lab.heal()
        lab.wait_fully_connected()


def test_dual_stack():
    """links between dual-stack hosts reconnect over the other IP version when one is blocked"""
    with Hosts(4, 6) as lab:
        check_erlang_interop(lab, 4)
        check_erlang_interop(lab, 6)
        # After a slow connection attempt, both versions may be in use.
        first = max(wait_until(lab.link_families, WAIT_TIMEOUT_S, "there are links"))
        for kind in (first, 10 - first):
            lab.fabric.drop_ip_version(kind)
            wait_until(lambda kind=kind: lab.link_families() == {10 - kind}, WAIT_TIMEOUT_S, f"no link is over IPv{kind}")
            lab.wait_fully_connected()
            lab.fabric.accept()
