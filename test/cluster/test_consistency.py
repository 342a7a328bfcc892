"""Consistency checks on real nodes. See lab.py for the harness.

The tests flip a bit in a node's memory to simulate a hardware fault. The cluster must detect and
report the corruption, and resync the node.
"""

import json
import re
import uuid

import pytest

from lab import WAIT_TIMEOUT_S, wait_until
from stalls import premise
from store import NAME, Cluster

pytestmark = pytest.mark.default_timeouts

VALUE = "a-value-that-is-nowhere-else-"
SESSIONS = 6


def stored(text):
    """Encode a value as the store holds it: directly after its key, in external term format.

    Copies in the log or in messages do not match, because a length follows the key there."""
    return b"k\x83m" + len(text).to_bytes(4, "big") + text.encode()


def flip(pid, needle):
    """Flip the last bit of every match on the process's heap and return the number of matches."""
    copies = 0
    with open(f"/proc/{pid}/maps", encoding="ascii") as file:
        heaps = [line.split()[0] for line in file if "[heap]" in line]
    with open(f"/proc/{pid}/mem", "r+b", buffering=0) as memory:
        for heap in heaps:
            begin, end = (int(part, 16) for part in heap.split("-"))
            memory.seek(begin)
            for hit in re.finditer(re.escape(needle), memory.read(end - begin)):
                memory.seek(begin + hit.end() - 1)
                memory.write(bytes([needle[-1] ^ 1]))
                copies += 1
    return copies


class PopulatedCluster(Cluster):
    """A cluster with a few sessions, whose values are easily found in memory."""

    def __enter__(self):
        super().__enter__()
        self.ids = []
        for number in range(SESSIONS):
            output = self.nodes[0].eval_with_retries(
                f'erlmcp_session:create({number}, #{{request_id => <<"{uuid.uuid4().hex}">>}}).'
            )
            self.ids.append(NAME.search(output).group(0)[3:-3])
            output = self.nodes[0].eval_with_retries(
                f'erlmcp_session:put(<<"{self.ids[-1]}">>, k, ' f'<<"{VALUE}{number}">>).'
            )
            assert output == "ok", output
        self.wait_consistent(1)
        return self

    def validate(self, node):
        return self.node(node).eval("erlmcp_session_ha:validate_consistency().")

    def wait_consistent(self, node, excluded=()):
        """Wait for a successful consistency check of all members except the excluded ones."""

        def is_consistent():
            output = self.validate(node)
            assert "damaged" not in output and "memory_corruption" not in output, output
            missing = [f"{{'{name}',unreachable}}" for name in excluded]
            return (
                "status => consistent" in output
                and (f"not_compared => [{','.join(missing)}]" in output)
                and output
            )

        return wait_until(
            is_consistent,
            WAIT_TIMEOUT_S,
            f"{node}: all members except {list(excluded)} are consistent",
        )

    def damage(self, node, number):
        """Flip a bit of that session's value in that node's memory."""
        assert flip(node.pid(), stored(f"{VALUE}{number}")) == 1, "its value is not in memory"

    @staticmethod
    def has_rejoined(node, since):
        return node.log.grep("rejoin as a new incarnation", since)

    def wait_replaced(self, node, since):
        wait_until(lambda: self.has_rejoined(node, since), WAIT_TIMEOUT_S, f"{node} rejoins")
        self.wait_fully_connected()

    def has_value(self, node, number):
        return f"{VALUE}{number}" in self.node(node).eval_with_retries(
            f'erlmcp_session:get(<<"{self.ids[number]}">>).'
        )


def all_consistent(output):
    """Return whether the check covered all members and found no divergence."""
    return "status => consistent" in output and "not_compared => []" in output


def assert_no_divergence(output):
    """A stall can leave a comparison incomplete, but it cannot make healthy replicas differ."""
    assert not re.search(r"=> (inconsistent|differs|damaged|starts_over|replaced)", output), output


@pytest.fixture
def cluster():
    with PopulatedCluster(3, ERLMCP_SCRUB_INTERVAL="0") as cluster:
        yield cluster


@pytest.mark.retry_on_stall
def test_consistent():
    """eval, rpc and a full sync report consistent replicas, and an unreachable member is listed"""
    with PopulatedCluster(3) as c:
        output = c.wait_consistent(2)
        assert f"sessions => {SESSIONS + 1}" in output, output
        assert all(node.name in output for node in c.nodes), output
        rpc = c.nodes[2].run("erlmcp", "rpc", "erlmcp_session_ha", "validate_consistency")
        assert_no_divergence(rpc.stdout + rpc.stderr)
        premise("status => consistent" in rpc.stdout, rpc.stdout + rpc.stderr)
        output = c.nodes[0].eval("erlmcp_cluster_sync:trigger_full_sync().")
        assert_no_divergence(output)
        premise(output.count("action => verified") == 3, output)
        killed = c.follower()
        survivor = c.others(killed)[0]
        killed.kill9()
        wait_until(
            lambda: survivor.state() == "degraded", WAIT_TIMEOUT_S, "the killed node is unreachable"
        )
        c.wait_consistent(survivor, excluded=[killed.name])


@pytest.mark.retry_on_stall
def test_flipped_bit_is_reported(cluster):
    """a consistency check reports the corrupted node and session, and a resync restores the data"""
    victim = cluster.follower()
    other = cluster.others(victim)[0]
    since = victim.log.mark()
    cluster.damage(victim, 3)
    output = cluster.validate(other)
    assert not all_consistent(output) or cluster.has_rejoined(victim, since), output
    premise(output.startswith("{error") and "what => memory_corruption" in output, output)
    assert cluster.ids[3] in output and f"node => '{victim.name}'" in output, output
    cluster.wait_replaced(victim, since)
    assert victim.log.grep("ALARM: memory corruption.*" + cluster.ids[3], since)
    with open(victim.data + "/flight.log", encoding="utf-8") as file:
        kept = [json.loads(line) for line in file if "memory corruption" in line]
    assert kept and cluster.ids[3] in kept[0]["why"]
    cluster.wait_consistent(victim)
    for number in range(SESSIONS):
        assert cluster.has_value(victim, number)


@pytest.mark.retry_on_stall
def test_full_sync_waits_for_resync(cluster):
    """a full sync waits for the member that it resyncs, and verifies the new state"""
    victim = cluster.follower()
    since = victim.log.mark()
    cluster.damage(victim, 3)
    done = cluster.others(victim)[0].run(
        "erlmcp-admin", "cluster", "sync", "--full", timeout=2 * WAIT_TIMEOUT_S
    )
    output = done.stdout
    assert output.count("action => verified") < 3 or cluster.has_rejoined(victim, since), output
    assert output.count("action => replaced") <= 1, output
    premise(done.returncode == 0 and output.startswith("{ok"), output + done.stderr)
    premise(output.count("action => verified") == 2 and "action => replaced" in output, output)
    assert victim.log.grep("rejoin as a new incarnation", since), "it was not replaced"
    premise(victim.state() == "serving", f"{victim} does not serve")
    assert cluster.has_value(victim, 3)
    assert len(set(re.findall(r'digest => <<"(\w+)">>', output))) == 1, output
    assert len(set(re.findall(r"index => (\d+)", output))) == 1, output
    # A node that finds its own state corrupted reports that before it resyncs.
    cluster.wait_fully_connected()
    leader = cluster.leader()
    victim = next(node for node in cluster.others(victim) if node != leader)
    since = victim.log.mark()
    cluster.damage(victim, 2)
    done = victim.run("erlmcp-admin", "cluster", "sync", "--full", timeout=2 * WAIT_TIMEOUT_S)
    assert done.stdout.count("action => verified") < 3 or cluster.has_rejoined(
        victim, since
    ), done.stdout
    premise("{error,{starts_over" in done.stdout, done.stdout + done.stderr)
    assert done.returncode != 0, done.returncode
    cluster.wait_replaced(victim, since)


def test_scrub_detects_leader_corruption():
    """the leader's background scrub detects corruption, and the leader resyncs without data loss"""
    with PopulatedCluster(3, ERLMCP_SCRUB_INTERVAL="2") as c:
        leader = c.leader()
        since = leader.log.mark()
        c.damage(leader, 1)
        c.wait_replaced(leader, since)
        c.wait_consistent(leader)
        assert c.has_value(leader, 1)


@pytest.mark.retry_on_stall
def test_no_majority_no_reset(cluster):
    """if two of three replicas are corrupted, both are fenced and no node discards its state"""
    victims = cluster.others(cluster.leader())
    for victim in victims:
        cluster.damage(victim, 2)
    output = cluster.validate(cluster.leader())
    assert not all_consistent(output), output
    assert not any(node.log.grep("rejoin as a new incarnation") for node in cluster.nodes), output
    premise("majority => false" in output and output.count("outcome => damaged") == 2, output)
    for victim in victims:
        cluster.wait_fenced(victim)
    cluster.pass_time(4)  # long enough for another consistency check
    for victim in victims:
        assert not victim.log.grep("rejoin as a new incarnation")
    # The disks are intact, so a restart restores the state.
    for victim in victims:
        victim.restart()
        cluster.wait_serving(victim)
    cluster.wait_consistent(1)


@pytest.mark.retry_on_stall
def test_sync_status():
    """`cluster sync` reports replication progress as a table, as JSON and with --watch"""
    with PopulatedCluster(3) as c:
        done = c.nodes[0].run("erlmcp-admin", "cluster", "sync", "--full")
        assert_no_divergence(done.stdout + done.stderr)
        premise(done.returncode == 0 and "verified" in done.stdout, done.stdout + done.stderr)
        done = c.nodes[1].run("erlmcp-admin", "cluster", "sync", "--json")
        premise(done.stdout.startswith("{"), done.stdout + done.stderr)
        report = json.loads(done.stdout)
        premise([n["state"] for n in report["nodes"]].count("in_sync") == 2, report)
        assert len({n["verified_digest"] for n in report["nodes"]}) == 1, report
        # All interfaces must report the same digest for the same index.
        before = c.nodes[0].wait_status()["store"]
        output = c.wait_consistent(1)
        status = c.nodes[0].wait_status()
        checkpoint = re.search(r"index => (\d+)", output).group(1), re.search(
            r'(\w{16})">>', output
        ).group(1)
        # A new leader writes an entry of its own.
        premise(checkpoint[0] == str(before["index"]), f"{checkpoint} {before}")
        assert checkpoint[1] == before["digest"], f"{checkpoint} {before}"
        assert (status["audit"]["index"], status["audit"]["digest"]) == (
            int(checkpoint[0]),
            checkpoint[1],
        )

        def verified():
            audit = c.nodes[0].wait_status()["audit"]
            return audit["verified_index"] == int(checkpoint[0]) and audit

        audit = wait_until(
            verified, WAIT_TIMEOUT_S, f"index {checkpoint[0]} is reported as verified"
        )
        assert audit["verified_digest"] == checkpoint[1]
        killed = c.follower()
        survivor = c.others(killed)[0]
        killed.kill9()
        wait_until(
            lambda: survivor.state() == "degraded", WAIT_TIMEOUT_S, "the killed node is unreachable"
        )
        wait_until(
            lambda: re.search(
                killed.name + r" +unreachable",
                survivor.run("erlmcp-admin", "cluster", "sync").stdout,
            ),
            WAIT_TIMEOUT_S,
            f"{survivor} reports {killed} as unreachable",
        )
        killed.start()
        wait_until(
            lambda: survivor.state() == "serving", WAIT_TIMEOUT_S, "the killed node has rejoined"
        )
        done = survivor.run(
            "erlmcp-admin", "cluster", "sync", "--watch", timeout=2 * WAIT_TIMEOUT_S
        )
        premise("all 3 members are in sync" in done.stdout, done.stdout + done.stderr)
