"""Follower catch-up over slow links with large buffers.

One follower's links are limited to 24 Mbit/s, with a buffer of a third of a second. That exceeds
the election timeout, so a transfer that fills the buffer makes heartbeats arrive too late.
"""

import json
import time

import pytest

from lab import WAIT_TIMEOUT_S, wait_until
from stalls import premise
from store import Cluster

KBIT = 24000
QUEUE = 1000000
VALUE = 60000
# Bytes on the wire per byte of values. Ethernet, TCP, TLS and heartbeats add about 8%. The rest
# allows for a few batches of entries that are sent again after a stall.
TRAFFIC_RATIO_MAX = 1.4
FAILURE_PATTERN = r"-> fenced|' lost: |MINORITY"

pytestmark = [pytest.mark.default_timeouts, pytest.mark.timing]


class SlowLinkCluster(Cluster):
    """A cluster in which one follower's links can be throttled."""

    def __init__(self, **settings):
        super().__init__(mode="wire", **settings)
        for host in self.fabric.hosts():
            # Reno fills buffers as most senders do. The default on some kernels does not.
            self.fabric.on(
                host, "sysctl", "-qw", "net.ipv4.tcp_congestion_control=reno", check=False
            )

    def fill(self, node, sessions):
        """Create `sessions` sessions with four 60 kB values each."""
        output = node.eval(
            "length([ok || {ok, S} <- [erlmcp_session:create(x) || _ <- lists:seq(1, "
            f"{sessions})], ok <- [erlmcp_session:put(S, [$k, $0 + K], binary:copy(<<0>>, {VALUE})) "
            "|| K <- lists:seq(1, 4)]])."
        )
        premise(output == str(4 * sessions), f"{output} of {4 * sessions} writes")

    def bytes_received(self, node):
        """Return the number of bytes delivered to the node by its peers."""
        return sum(self.fabric.count(other.host, node.host)["bytes"] for other in self.others(node))

    def lag(self, at, of):
        """Return the progress of `of` as reported by `at`, or None unless it is catching up."""
        done = at.run("erlmcp-admin", "cluster", "sync", "--json")
        premise(done.stdout.startswith("{"), done.stdout + done.stderr)
        report = json.loads(done.stdout)
        progress = next(node for node in report["nodes"] if node["node"] == of.name)
        # A leader reports no statistics while its leadership is unconfirmed.
        known = (progress["lag_bytes"] or 0) > VALUE and (
            progress["rate"] or 0
        ) > KBIT * 1000 / 8 / 20
        return (
            progress if known and (progress["lag_s"] or progress["state"] == "fetching") else None
        )

    def caught_up(self, node, leader):
        leader_store, node_store = leader.status().get("store"), node.status().get("store")
        return leader_store and leader_store == node_store

    def check_catch_up(self, slow, leader, expected):
        """Restart the follower on slow links during writes. Check that the cluster stays stable
        and that the traffic is close to `expected` bytes."""
        rest = self.others(slow)
        for other in rest:
            self.limit_bandwidth(slow, other, KBIT, QUEUE)
        term = leader.wait_status()["raft"]["term"]
        marks = {node: node.log.mark() for node in self.nodes}
        before = self.bytes_received(slow)
        slow.start()
        wait_until(
            lambda: slow.state() in ("syncing", "serving"),
            WAIT_TIMEOUT_S,
            f"{slow} is syncing or serving",
        )
        for _ in range(4):
            self.fill(leader, 2)
        lag = wait_until(
            lambda: self.lag(leader, slow) or self.caught_up(slow, leader),
            WAIT_TIMEOUT_S,
            f"{leader} reports the lag of {slow}",
        )
        premise(lag is not True, f"{slow} caught up before its lag was queried")
        premise(lag["left_s"] is None or 0 < lag["left_s"] < 60, lag)
        wait_until(lambda: self.caught_up(slow, leader), 2 * WAIT_TIMEOUT_S, f"{slow} catches up")
        self.wait_serving()
        end = time.monotonic() + 2
        while time.monotonic() < end:
            premise(slow.serving(), f"{slow} does not serve")
        for node in self.nodes:
            output = node.log.grep(FAILURE_PATTERN, since=marks[node])
            premise(not output, output)
        raft = leader.wait_status()["raft"]
        premise((raft["role"], raft["term"]) == ("leader", term), raft)
        transferred = self.bytes_received(slow) - before
        assert expected / 3 < transferred, f"{transferred} bytes for {expected}"
        premise(transferred < TRAFFIC_RATIO_MAX * expected, f"{transferred} bytes for {expected}")


@pytest.mark.retry_on_stall
def test_log_catch_up_over_slow_link():
    """log catch-up over a slow link causes no fencing or duplicate transfer"""
    with SlowLinkCluster() as c:
        leader = c.leader()
        slow = c.others(leader)[0]
        slow.kill9()
        c.fill(leader, 24)
        c.check_catch_up(slow, leader, (24 + 8) * 4 * VALUE)


@pytest.mark.retry_on_stall
def test_snapshot_over_slow_link():
    """a snapshot transfer over a slow TLS link causes no fencing, and log entries do not starve it"""
    with SlowLinkCluster(
        tls=True, ERLMCP_SNAPSHOT_THRESHOLD="100", ERLMCP_SNAPSHOT_TRAILING="10"
    ) as c:
        leader = c.leader()
        slow = c.others(leader)[0]
        slow.kill9()
        for _ in range(3):
            c.fill(leader, 14)
        slow.wipe()
        c.check_catch_up(slow, leader, (3 * 14 + 8) * 4 * VALUE)
        wait_until(
            lambda: slow.log.grep("snapshot at index .* was received and verified"),
            WAIT_TIMEOUT_S,
            "the follower logs the completed transfer",
        )
