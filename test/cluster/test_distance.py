"""Members that are far apart: service, failover, administration and advice (doc/concepts/high-availability.md)."""

import concurrent.futures
import contextlib
import json
import re

import pytest

from echo_cluster import EchoCluster, Session, Unavailable
from lab import WAIT_TIMEOUT_S, wait_until
from scrape import get
from stalls import premise

pytestmark = [pytest.mark.default_timeouts, pytest.mark.retry_on_stall]

RTT_MS = 250
SHORT = {"ERLMCP_ELECTION_MS": "250", "ERLMCP_DETECTION_MS": "250"}
ADVISED = {
    "ERLMCP_ELECTION_MS": "1000",
    "ERLMCP_DETECTION_MS": "1000",
    "ERLMCP_PEER_IDLE_TIMEOUT_MS": "3000",
}


@contextlib.contextmanager
def distant_cluster(n_nodes=3, rtt_ms=RTT_MS, one_remote=False, **settings):
    """Start a cluster whose links are already slow: all of them, or those of the first node."""
    with EchoCluster(
        n_nodes, mode="wire", ERLMCP_MCP_ALLOW_ANONYMOUS="true", **settings
    ) as lab, lab.on_bridge():
        if one_remote:
            lab.fabric.shape(lab.between(1, lab.others(1)), delay_ms=rtt_ms / 2)
        else:
            lab.shape(delay_ms=rtt_ms / 2)
        lab.start()
        yield lab


def wait_ready(*nodes):
    wait_until(
        lambda: all(get(node, "/readyz")[0] == 200 for node in nodes),
        WAIT_TIMEOUT_S,
        "the nodes are ready",
    )


def call_everywhere(nodes):
    """In parallel and without retries, make local and forwarded calls of both kinds at each node."""

    def call(owner, other):
        with contextlib.closing(Session(owner, [owner, other])) as session:
            assert len(session.request("tools/list")["result"]["tools"]) >= 2
            for tool in "read", "write", "write":
                session.call(tool, size=20000)

    with concurrent.futures.ThreadPoolExecutor(len(nodes)) as pool:
        calls = [pool.submit(call, *pair) for pair in zip(nodes, nodes[1:] + nodes[:1])]
    rejections = []
    for done in calls:
        try:
            done.result()
        except Unavailable as error:
            rejections.append(error)
    premise(not rejections, rejections)  # a pause of a second fences these nodes


def problems(node, check):
    """Return doctor's warnings and failures for one check."""
    findings = [
        f
        for f in json.loads(node.run("erlmcp-admin", "doctor", "--json").stdout)["findings"]
        if f["check"] == check
    ]
    assert findings
    return [f for f in findings if f["level"] != "ok"]


def make_leader(lab, node):
    if lab.leader() is not node:
        done = node.admin("cluster", "transfer-leader", node.name, code=None)
        premise(done.returncode == 0, done.output)  # it has only one election timeout
    wait_until(lambda: lab.leader() is node, WAIT_TIMEOUT_S, f"{node} leads")
    wait_ready(*lab.nodes)


@pytest.mark.parametrize("n_nodes", [3, pytest.param(5, marks=pytest.mark.thorough)])
@pytest.mark.parametrize("one_remote", [False, True])
def test_every_member_serves(n_nodes, one_remote):
    with distant_cluster(n_nodes, one_remote=one_remote) as lab:
        first = lab.node(1)
        call_everywhere(lab.nodes)
        make_leader(lab, first)
        call_everywhere(lab.nodes)
        lab.isolate(first)
        lab.leader_without(first)
        wait_ready(*lab.others(first))
        call_everywhere(lab.others(first))
        lab.heal()
        lab.wait_fully_connected()
        call_everywhere(lab.nodes)


def test_administration():
    """With TLS, which adds round trips to every connection."""
    with EchoCluster(5, mode="wire", tls=True) as lab, lab.on_bridge():
        lab.shape(delay_ms=RTT_MS / 2)
        lab.start()
        node, leaving = lab.others(lab.leader())[:2]
        assert not problems(node, "timing")
        # At this distance, a brief stall uses up the rest of doctor's time for a handshake.
        wait_until(lambda: not problems(node, "peers"), WAIT_TIMEOUT_S, "doctor reaches all peers")
        node.admin("may-stop", leaving.name, "--wait", "60")
        node.admin("cluster", "sync")
        node.admin("apply", "--servers", lab.settings["ERLMCP_MCP_SERVERS_FILE"])
        leaving.exit_expected = True
        node.admin("cluster", "leave", leaving.name)
        leaving.wait_exit()


def test_members_reconnect_over_a_path_that_became_slow():
    with distant_cluster(rtt_ms=0) as lab:
        node = lab.follower()
        for delay_ms in 0, 0, RTT_MS / 2:  # at first, both ends learn that connecting is fast
            lab.isolate(node)
            wait_until(lambda: node.eval("nodes().") == "[]", WAIT_TIMEOUT_S, "the node is cut off")
            lab.pass_time(3)  # peer_idle_timeout_ms
            lab.shape(delay_ms=delay_ms)
            lab.heal()
            lab.wait_fully_connected()
        call_everywhere(lab.nodes)


def test_following_doctors_advice_restores_service():
    with distant_cluster(rtt_ms=4, **SHORT) as lab:
        node = lab.follower()
        assert not problems(node, "timing")
        lab.shape(delay_ms=45)  # enough for a warning, while the node still serves
        wait_until(
            lambda: "Change the timing settings" in node.run("erlmcp-admin", "explain").stdout,
            WAIT_TIMEOUT_S,
            "explain advises",
        )
        lab.shape(delay_ms=RTT_MS / 2)
        wait_until(
            lambda: any(
                dict(re.findall(r"(ERLMCP_\w+)=(\d+)", f["remedy"])) == ADVISED
                for f in problems(node, "timing")
            ),
            WAIT_TIMEOUT_S,
            "doctor advises longer timeouts",
        )
        lab.settings.update(ADVISED)
        for member in lab.nodes:
            member.restart()
        wait_ready(*lab.nodes)
        call_everywhere(lab.nodes)
        assert not problems(node, "timing")


def test_node_is_not_ready_while_its_reads_time_out():
    with distant_cluster(rtt_ms=0, ERLMCP_REQUEST_TIMEOUT_MS="200") as lab:
        node = lab.follower()
        lab.fabric.shape(lab.between(node, lab.others(node)), delay_ms=RTT_MS / 2)
        node.eval("erlmcp_session:count().")
        wait_until(
            lambda: "not ready: reads_failing" in get(node, "/readyz")[1],
            WAIT_TIMEOUT_S,
            "the node is not ready",
        )
        assert "ERLMCP_REQUEST_TIMEOUT_MS" in problems(node, "timing")[0]["remedy"]
        wait_ready(*lab.others(node))
        lab.shape()
        wait_ready(node)  # without any request from a client
