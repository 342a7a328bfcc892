"""IPv6-only and dual-stack hosts, configured by host name alone, and hosts whose addresses change.

Topology: host1.lab, host2.lab and host3.lab on a bridge (see fabric.py).
"""

import json
import pathlib
import re
import shutil
import subprocess

import pytest

import fabric
from lab import COOKIE, WAIT_TIMEOUT_S, Lab, wait_until
from mcp_client import HEADERS, ClientState, header_lines

HTTP = 8080
GATEWAY = (
    f"{fabric.NET}{fabric.OBSERVER}"  # like RB-010's inet_dist_use_interface on its own network
)
ELSEWHERE = "172.28.0.1"  # that address on any other network
OTHER_NETWORK = "10.78.0."
INITIALIZE = json.dumps(ClientState(application="lab").hello())


class Hosts(Lab):
    """A three-node cluster on hosts with the given IP versions."""

    def __init__(self, *kinds):
        reason = fabric.why_no_namespaces()
        if reason:
            pytest.skip(f"network namespaces are not allowed here: {reason}")
        self.kinds = kinds
        super().__init__(
            ERLMCP_DIST_INTERFACE="",
            ERLMCP_HTTP_INTERFACE="",
            ERLMCP_MCP_ALLOW_ANONYMOUS="true",
            ERLMCP_MCP_ALLOWED_HOSTS="[fd77::2]",
        )

    def make_fabric(self, n_nodes, mode, seed):
        return fabric.Bridge(n_nodes, self.kinds)

    def __enter__(self):
        self.start()
        return self

    def link_families(self):
        """Return the IP versions that the established links use."""
        kinds = set()
        for node in self.nodes:
            output = node.shell(
                "ss", "-tnH", "state", "established", "( sport = :9100 or dport = :9100 )"
            ).stdout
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
    return [
        program,
        "-noinput",
        "-proto_dist",
        "inet6_tcp" if kind == 6 else "inet_tcp",
        "-name",
        f"{name}@{node.lab.fabric.host_name(node.host)}",
        "-setcookie",
        COOKIE,
        "-eval",
        code,
    ]


def check_erlang_interop(lab, kind):
    """Check that Erlang nodes and erlmcp nodes can connect in both directions."""
    first, second = lab.nodes[:2]
    code = f"io:format(\"~p ~p~n\", [net_adm:ping('{second}'), rpc:call('{second}', erlang, node, [])]), halt()."
    output = first.shell(*erl(first, f"caller{kind}", kind, code), timeout=WAIT_TIMEOUT_S)
    assert output.stdout == f"pong '{second}'\n", output
    with subprocess.Popen(
        lab.fabric.command(
            first.host, *erl(first, f"called{kind}", kind, 'io:put_chars("up\\n").')
        ),
        stdout=subprocess.PIPE,
        text=True,
        preexec_fn=fabric.die_with_parent,
    ) as process:
        assert process.stdout.readline() == "up\n"
        assert (
            second.eval(f"net_adm:ping('called{kind}@{lab.fabric.host_name(first.host)}').")
            == "pong"
        )
        process.kill()


def test_ipv6_only():
    """clustering, MCP, Erlang distribution, fencing and recovery work on IPv6-only hosts"""
    with Hosts(6) as lab:
        assert lab.link_families() == {6}
        url = f"http://[{lab.fabric.address(2)}]:{HTTP}"
        wait_until(
            lambda: '"ready":true' in curl(lab.nodes[0], f"{url}/health"), 60, "the node is ready"
        )
        output = curl(
            lab.nodes[0],
            f"{url}/mcp",
            *(f"-H{line}" for line in header_lines(HEADERS)),
            "-d",
            INITIALIZE,
        )
        assert '"serverInfo"' in output, output
        check_erlang_interop(lab, 6)
        done = lab.nodes[0].run("erlmcp-admin", "doctor")
        assert done.returncode < 2 and re.search(
            r"host2\.lab resolved to fd77::2 in", done.stdout
        ), done.stdout
        assert not [line for node in lab.nodes for line in node.log.grep("ALARM")]
        leader = lab.leader()
        lab.isolate(leader)
        wait_until(lambda: leader.state() == "fenced", WAIT_TIMEOUT_S, "the minority is fenced")
        lab.wait_serving(*lab.others(leader))
        lab.heal()
        lab.wait_fully_connected()


@pytest.mark.default_timeouts
def test_dual_stack():
    """links between dual-stack hosts reconnect over the other IP version when one is blocked"""
    with Hosts(4, 6) as lab:
        check_erlang_interop(lab, 4)
        check_erlang_interop(lab, 6)
        # After a slow connection attempt, both versions may be in use.
        first = max(wait_until(lab.link_families, WAIT_TIMEOUT_S, "there are links"))
        for kind in (first, 10 - first):
            lab.fabric.drop_ip_version(kind)
            wait_until(
                lambda kind=kind: lab.link_families() == {10 - kind},
                WAIT_TIMEOUT_S,
                f"no link is over IPv{kind}",
            )
            lab.wait_fully_connected()
            lab.fabric.accept()


class MovingHosts(Hosts):
    """Hosts whose IPv4 addresses and names change. Each also has an address on another network."""

    def __init__(self, interface):
        super().__init__(4, 6)  # only such hosts have names
        self.published = {node.host: self.fabric.address(node.host) for node in self.nodes}
        self.publish()
        for node in self.nodes:
            node.settings["ERLMCP_DIST_INTERFACE"] = interface or self.fabric.address(node.host)
            self.fabric.on(
                node.host, "ip", "address", "add", f"{OTHER_NETWORK}{node.host}/24", "dev", "lo"
            )

    def publish(self, *nodes):
        """Write the addresses in `published` to /etc/hosts of these nodes (default: all)."""
        text = "".join(
            f"{address} {self.fabric.host_name(host)}\n" for host, address in self.published.items()
        )
        for node in nodes or self.nodes:
            pathlib.Path("/etc/netns", self.fabric.namespace(node.host), "hosts").write_text(text)

    def move(self, node, *informed):
        """Give a host a new address, and tell these nodes (default: all)."""
        self.fabric.set_address(node.host, 100 + node.host)
        self.published[node.host] = f"{fabric.NET}{100 + node.host}"
        self.publish(*informed)


def wait_listening(node, *addresses):
    """Wait until the kernel has the distribution port open on loopback and exactly these other addresses."""

    def listening():
        return set(re.findall(r"(\S+):9100 ", node.shell("ss", "-ltnH").stdout)) - {"[::1]"}

    wait_until(
        lambda: listening() == {"127.0.0.1", *addresses},
        WAIT_TIMEOUT_S,
        f"{node} listens on {addresses}",
    )


def wait_doctor(node, *findings):
    def reported():
        output = " ".join(node.run("erlmcp-admin", "doctor").stdout.split())
        return all(finding in output for finding in findings)

    wait_until(reported, WAIT_TIMEOUT_S, f"doctor reports {findings}")


@pytest.mark.parametrize(
    "interface", [GATEWAY, ELSEWHERE, None], ids=["gateway", "elsewhere", "own"]
)
@pytest.mark.default_timeouts
def test_new_addresses(interface):
    """with dist_interface set, the cluster recovers after every host has changed its address"""
    with MovingHosts(interface) as lab:
        first, second, last = lab.nodes
        lab.move(first)
        lab.move(second)
        lab.move(last, first, second)  # a container's own /etc/hosts may keep its old address
        for node in lab.nodes:
            wait_listening(node, lab.published[node.host])
        wait_until(
            lambda: [node.eval("length(nodes()).") for node in lab.nodes] == ["2"] * 3,
            WAIT_TIMEOUT_S,
            "every node sees two peers",
        )
        lab.wait_fully_connected()
        wait_doctor(first, f"the node listens on {fabric.NET}101, port 9100")


def wait_link_error(node, peer, error):
    for command in ("status", "explain"):
        wait_until(
            lambda: f"{peer}: {error}" in " ".join(node.admin(command, code=None).stdout.split()),
            WAIT_TIMEOUT_S,
            f"{command} shows {error}",
        )


@pytest.mark.default_timeouts
def test_names_stop_resolving():
    """nodes use the last known addresses, and do not mistake another node there for the member"""
    with MovingHosts(None) as lab:
        first, second, third = lab.nodes
        addresses, lab.published = lab.published, {}
        lab.publish()
        lab.isolate(third)
        wait_link_error(first, third, "host name does not resolve; at its last known address")
        wait_link_error(second, third, "host name does not resolve")
        lab.heal()
        lab.wait_fully_connected()

        third.kill9()
        third.wipe()
        third.settings.update(
            ERLMCP_NODE_NAME="erlmcp@other.lab", ERLMCP_SEED_NODES="erlmcp@other.lab"
        )
        third.start()
        wait_link_error(
            first, third, "host name does not resolve; at its last known address: another node"
        )

        third.kill9()
        third.wipe()
        third.settings.clear()
        lab.published = addresses
        lab.move(third)
        third.start()
        lab.wait_fully_connected()


@pytest.mark.default_timeouts
def test_start_while_disconnected():
    """a node that starts without an address or a name that resolves keeps its name, listens only on loopback, and rejoins"""
    with MovingHosts(ELSEWHERE) as lab:
        node = lab.nodes[0]
        node.stop()
        lab.fabric.on(node.host, "ip", "address", "flush", "dev", "eth0")
        del lab.published[node.host]
        lab.publish()
        node.settings["ERLMCP_NODE_NAME"] = "erlmcp"
        node.start(
            under=(
                "unshare",
                "--uts",
                "sh",
                "-c",
                'echo host1.lab >/proc/sys/kernel/hostname && exec "$@"',
                "sh",
            )
        )
        assert node.wait_status()["node"] == node.name
        wait_listening(node)
        wait_doctor(node, "the node listens only on loopback")
        lab.move(node)
        wait_listening(node, lab.published[node.host])
        lab.wait_fully_connected()


@pytest.mark.default_timeouts
def test_restriction_is_kept():
    """a node that loses the address it was given does not listen on another network, and returns to that address"""
    with MovingHosts(None) as lab:
        node = lab.nodes[0]
        own = lab.fabric.address(node.host)
        lab.published[node.host] = f"{OTHER_NETWORK}{node.host}"
        lab.publish(node)
        # The name's address would be preferred to this one, if its network were allowed.
        lab.fabric.set_address(node.host, 101)
        wait_listening(node, f"{fabric.NET}101")
        lab.fabric.on(node.host, "ip", "address", "flush", "dev", "eth0")
        node.settings["ERLMCP_HTTP_INTERFACE"] = own  # as doctor reads it
        wait_doctor(
            node,
            f"listens on {fabric.NET}101, port 9100, which this host no longer has",
            f"http_interface {own} is no longer an address of this host",
        )
        lab.fabric.set_up_device(node.host)
        wait_listening(node, own)
        lab.wait_fully_connected()
        assert not node.log.grep(f"Listening for other nodes on {OTHER_NETWORK}")


@pytest.mark.default_timeouts
def test_wider_network_is_not_the_same():
    """a node that loses its address does not move to an interface whose wider network contains that address"""
    with MovingHosts(None) as lab:
        node = lab.nodes[0]
        lab.fabric.on(node.host, "ip", "address", "add", "10.0.3.7/8", "dev", "lo")
        lab.published[node.host] = "10.0.3.7"  # preferred to the new address, if it were allowed
        lab.publish(node)
        lab.fabric.set_address(node.host, 101)
        wait_listening(node, f"{fabric.NET}101")
        assert not node.log.grep("Listening for other nodes on 10.0.3.7")


@pytest.mark.default_timeouts
def test_nonlocal_bind():
    """a node follows its address on a host that lets it bind any address, as hosts with keepalived do"""
    with MovingHosts(None) as lab:
        node = lab.nodes[0]
        lab.fabric.on(node.host, "sysctl", "-qw", "net.ipv4.ip_nonlocal_bind=1")
        lab.move(node)
        wait_listening(node, lab.published[node.host])
        lab.wait_fully_connected()
