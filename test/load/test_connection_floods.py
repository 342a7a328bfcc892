"""Connection floods from an unauthenticated host.

The observer (fabric.py) has its own address and runs flood.py against three serving nodes.
"""

import contextlib
import os
import subprocess
import sys

import pytest

import fabric
from lab import TOP, WAIT_TIMEOUT_S, wait_until
from stalls import premise
from store import Cluster

pytestmark = pytest.mark.default_timeouts

DIST, EPMD, HTTP = 9100, 4369, 8080
FLOOD = 40000  # total connections
CONCURRENT = 3000  # open connections per port
FILE_LIMIT = 160  # descriptors
MAX_LOG_LINES = 60  # rejections that one flood may log


class Flooded(Cluster):
    """A cluster, and an observer that has no cookie."""

    @contextlib.contextmanager
    def flood(self, nodes, ports, hold=CONCURRENT):
        """Flood the nodes' ports while the block runs, then wait for the flood to finish."""
        program = os.path.join(TOP, "test", "lab", "flood.py")
        addresses = [f"{self.fabric.address(node.host)}:{port}" for node in nodes for port in ports]
        # Lower the flood's priority, since CPU contention is not under test.
        command = self.fabric.command(
            0, "nice", "-n", "5", sys.executable, program, str(FLOOD), str(hold), *addresses
        )
        with subprocess.Popen(
            command, stdout=subprocess.PIPE, text=True, preexec_fn=fabric.die_with_parent
        ) as process:
            yield
            took = process.communicate(timeout=WAIT_TIMEOUT_S)[0].strip()
        assert process.returncode == 0, "flood.py failed"
        print(f"# {FLOOD} connections in {took} s")


def check_leader_is_stable(hold):
    with Flooded() as c:
        leader = c.leader()
        term = leader.wait_status()["raft"]["term"]
        mark = leader.log.mark()
        with c.flood([leader], [DIST], hold):
            for value in range(1, 20):
                c.wait_put(1 + value % 3, value)
        assert c.read(1) == 19
        refused = leader.log.grep("Refused a connection", since=mark)
        assert len(refused) < MAX_LOG_LINES, f"{len(refused)} lines: {refused[-1]}"
        c.assert_value_on_all_nodes(19)
        now = leader.wait_status()["raft"]["term"]
        premise(
            now == term and c.leader() is leader,
            f"{leader} led in term {term}; now {c.leader()} does in term {now}",
        )


@pytest.mark.timing
@pytest.mark.retry_on_stall
def test_idle_connection_flood():
    """thousands of idle connections to the distribution port do not disrupt the leader"""
    check_leader_is_stable(CONCURRENT)


@pytest.mark.timing
@pytest.mark.retry_on_stall
def test_resets():
    """a flood of immediately reset connections does not disrupt the leader"""
    check_leader_is_stable(0)


def test_few_descriptors():
    """nodes with a low descriptor limit keep serving during and after a flood of all ports"""
    with Flooded(ERLMCP_SNAPSHOT_THRESHOLD="16", ERLMCP_SNAPSHOT_TRAILING="16") as c:
        for node in c.nodes:
            node.kill9()
            node.start(under=("prlimit", f"--nofile={FILE_LIMIT}:{FILE_LIMIT}"))
        c.wait_fully_connected()
        with c.flood(c.nodes, [DIST, EPMD, HTTP]):
            for value in range(1, 60):
                c.wait_put(1 + value % 3, value)
        for node in c.nodes:
            assert node.running(), f"{node} ended with {node.process.returncode}"
            done = wait_until(lambda n=node: probe(c, n), WAIT_TIMEOUT_S, f"{node} answers a probe")
            assert done.startswith("alive"), done
        c.assert_value_on_all_nodes(59)


def probe(c, node):
    """Request /livez from the host that sent the flood, and return the body."""
    url = f"http://{c.fabric.address(node.host)}:{HTTP}/livez"
    return c.fabric.on(0, "curl", "-s", "-m", "5", url, check=False)
