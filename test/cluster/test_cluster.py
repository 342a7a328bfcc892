"""Network faults and crashes in a three-node cluster. See fabric.py and lab.py for the harness.

Each test starts its own cluster and checks that the majority serves, the minority rejects
requests, and no acknowledged write is lost.
"""

import os
import re
import threading
import time

import pytest

import sanitizers
from flight import Flight, earliest
from lab import TOP, WAIT_TIMEOUT_S, NoResponse, boottime, wait_until
from stalls import premise
from store import FENCED, Cluster

pytestmark = pytest.mark.default_timeouts


@pytest.fixture
def cluster():
    with Cluster() as cluster:
        yield cluster


def test_bootstrap(cluster):
    """three empty nodes bootstrap one fully connected cluster with one leader"""
    for node in cluster.nodes:
        wait_until(
            lambda n=node: n.eval("length(nodes()).") == "2",
            WAIT_TIMEOUT_S,
            f"{node} reaches both peers",
        )
        assert node.eval("node().") in (node.name, f"'{node.name}'")
    assert cluster.leader() in cluster.nodes
    cluster.wait_put(1, 1)
    cluster.assert_value_on_all_nodes(1)


def partition_and_heal(c, victim):
    """Isolate a node, check both sides of the partition, and heal it."""
    rest = c.others(victim)
    c.wait_put(victim, 1)
    c.isolate(victim)
    c.wait_refused(victim)
    wait_until(lambda: victim.eval("nodes().") == "[]", WAIT_TIMEOUT_S, f"{victim} has no peers")
    c.wait_put(rest[0], 2)
    assert c.read(rest[1]) == 2
    for pattern in (
        "⚠️  MINORITY PARTITION DETECTED$",
        r"Reachable nodes: 1 \(need 2 for majority\)$",
    ):
        wait_until(lambda w=pattern: victim.log.grep(w), WAIT_TIMEOUT_S, f"{victim} logs {pattern}")
    for node in rest:
        for pattern in (
            "✅ MAJORITY PARTITION: Continue operations$",
            r"This node is part of the majority partition \(2 >= 2\)$",
        ):
            wait_until(
                lambda n=node, w=pattern: n.log.grep(w), WAIT_TIMEOUT_S, f"{node} logs {pattern}"
            )
    for node in c.nodes:
        wait_until(
            lambda n=node: n.log.grep("Node .* lost"), WAIT_TIMEOUT_S, f"{node} logs the loss"
        )
        # RB-008 takes this pattern as proof of a rejoin.
        assert node.log.grep("Node.*connected") == node.log.grep("Node '[^']*' connected$")
    mark = victim.log.mark()
    c.heal()
    c.assert_value_on_all_nodes(2)
    wait_until(
        lambda: victim.log.grep("Node '.*' connected", since=mark),
        WAIT_TIMEOUT_S,
        f"{victim} logs the reconnection",
    )


def test_isolated_leader(cluster):
    """an isolated leader is fenced while the majority serves, and catches up after the partition heals"""
    partition_and_heal(cluster, cluster.leader())


def test_isolated_follower(cluster):
    """an isolated follower is fenced while the majority serves"""
    partition_and_heal(cluster, cluster.follower())


def test_all_nodes_isolated(cluster):
    """no node serves while all are isolated, and all recover when the partition heals"""
    cluster.wait_put(1, 1)
    cluster.isolate(1)
    cluster.isolate(2)
    cluster.wait_refused(*cluster.nodes)
    cluster.heal()
    cluster.assert_value_on_all_nodes(1)


def test_one_way_partitions():
    """a leader that cannot send or cannot receive is replaced, and the majority serves"""
    for drop_inbound in (False, True):
        with Cluster() as c:
            leader = c.leader()
            rest = c.others(leader)
            c.wait_put(leader, 1)
            for node in rest:
                c.partition_oneway(*((node, leader) if drop_inbound else (leader, node)))
            c.wait_put(rest[0], 2)
            assert c.read(rest[1]) == 2
            actual = c.get(leader)
            assert actual == 2 or str(actual).startswith("{error,"), f"stale: {actual}"
            c.heal()
            c.assert_value_on_all_nodes(2)


@pytest.mark.retry_on_stall
def test_bridge_node(cluster):
    """when two nodes lose each other but both reach the third, the cluster serves"""
    leader = cluster.leader()
    a, b = cluster.others(leader)[0], leader
    cluster.cut(a, b)
    third = cluster.others(a, b)[0]
    cluster.wait_put(third, 1)
    assert cluster.read(third) == 1
    # A node that reaches a quorum but not the leader is fenced, unless the middle node becomes leader.
    wait_until(
        lambda: cluster.put(a, 1).startswith(("ok", FENCED)),
        WAIT_TIMEOUT_S,
        f"{a} serves or rejects requests",
    )
    since = time.monotonic()
    actual = cluster.get(a)
    took = time.monotonic() - since
    assert actual == 1 or str(actual).startswith("{error,"), f"stale: {actual}"
    premise(actual == 1 or actual.startswith(FENCED), actual)
    premise(took < 4, f"the read took {took:.1f} s, which suggests a timeout")
    cluster.heal()
    cluster.assert_value_on_all_nodes(1)


def test_flapping(cluster):
    """a flapping node causes no loss of acknowledged writes"""
    victim = cluster.leader()
    rest = cluster.others(victim)
    for value in range(1, 4):
        cluster.flap(victim, 1, period_s=0.8)
        cluster.wait_put(rest[0], value)
    cluster.assert_value_on_all_nodes(3)


def declared_dead_at(nodes, since):
    """Return when any of the nodes first declared its leader dead, or None."""
    return earliest(Flight(node.data).first(since, "leader_dead") for node in nodes)


def test_kill_leader(cluster):
    """a killed leader is detected without a timeout, and no acknowledged write is lost"""
    leader = cluster.leader()
    cluster.wait_put(leader, 7)
    killed = boottime()
    leader.kill9()
    rest = cluster.others(leader)
    assert cluster.read(rest[0]) == 7
    cluster.wait_put(rest[1], 8)
    wait_until(
        lambda: declared_dead_at(rest, killed), WAIT_TIMEOUT_S, "the leader is declared dead"
    )
    leader.start()
    cluster.assert_value_on_all_nodes(8)


def test_kill_all(cluster):
    """acknowledged writes survive a simultaneous crash of all nodes"""
    cluster.wait_put(1, 7)
    for node in cluster.nodes:
        node.kill9()
    cluster.start(wait=False)
    cluster.assert_value_on_all_nodes(7)


def test_wiped(cluster):
    """a node that lost its disk rejoins as a new incarnation and catches up"""
    victim = cluster.follower()
    cluster.wait_put(victim, 7)
    victim.kill9()
    victim.wipe()
    victim.start()
    cluster.assert_value_on_all_nodes(7)


def test_paused_leader(cluster):
    """a leader that resumes after a long pause serves no stale reads"""
    leader = cluster.leader()
    rest = cluster.others(leader)
    cluster.wait_put(leader, 1)
    paused = boottime()
    leader.pause()
    answers = []

    def send_request():
        try:
            answers.append(cluster.get(leader))
        except NoResponse as error:  # the pause exceeded the command's timeout
            answers.append(str(error))

    requester = threading.Thread(target=send_request)
    requester.start()
    cluster.wait_put(rest[0], 2)
    leader.cont()
    requester.join(WAIT_TIMEOUT_S)
    assert answers and answers[0] != 1, f"the old leader returned {answers}"
    assert not declared_dead_at(rest, paused), "a stopped process is not dead"
    cluster.assert_value_on_all_nodes(2)


def test_force_shutdown():
    """with FORCE_SHUTDOWN=true a minority node stops with its own exit code"""
    # The delay must outlast an election, during which the other nodes are fenced too.
    with Cluster(FORCE_SHUTDOWN="true", SHUTDOWN_DELAY="5") as c:
        victim = c.leader()
        c.isolate(victim)
        assert victim.wait_exit() == 76
        assert victim.log.grep("Shutting down minority partition\\.\\.\\.$")
        assert all(node.running() for node in c.others(victim))
        c.heal()
        victim.start()
        c.wait_fully_connected()


def test_force_shutdown_on_starved_hosts():
    """only the minority stops if the nodes run in turns, or if one of the majority does not run"""
    with Cluster(FORCE_SHUTDOWN="true", SHUTDOWN_DELAY="4") as c:
        victim, survivor, stalled = c.nodes
        c.isolate(victim)

        def exits_while_starved():
            for node in c.nodes:
                node.pause()
            for node in c.nodes:
                node.cont()
                c.pass_time(0.3 if node is victim else 0.05)
                node.pause()
            return not victim.running()

        wait_until(exits_while_starved, WAIT_TIMEOUT_S, "the minority stops")
        assert victim.wait_exit() == 76
        mark = survivor.log.mark()
        survivor.cont()
        wait_until(
            lambda: len(survivor.log.grep("countdown extended .* quorum was connected", mark)) >= 2,
            WAIT_TIMEOUT_S,
            "the survivor waits for its stalled peer",
        )
        wait_until(lambda: survivor.status().get("quorum_stalled"), WAIT_TIMEOUT_S, "it says so")
        stalled.cont()
        c.wait_put(survivor, 1)


@pytest.mark.timing
@pytest.mark.parametrize("algorithm", ["reno", "bbr"])
def test_partition_is_not_reported_as_pause(algorithm):
    """BBR keeps sending for seconds before it retransmits, which must not count as acknowledgment"""
    with open("/proc/sys/net/ipv4/tcp_allowed_congestion_control", encoding="utf-8") as allowed:
        if algorithm not in allowed.read().split():
            pytest.skip(f"net.ipv4.tcp_allowed_congestion_control lacks {algorithm}")
    with Cluster() as c:
        for node in c.nodes:
            setting = "/proc/sys/net/ipv4/tcp_congestion_control"
            c.fabric.on(node.host, "sh", "-c", f"echo {algorithm} >{setting}")
            node.restart()
        for victim in c.nodes * 4:
            c.wait_fully_connected()
            for value in range(10):
                c.wait_put(victim, value)
            c.isolate(victim)
            c.pass_time(2)
            assert not victim.status().get("quorum_stalled")
            c.heal()

        c.wait_fully_connected()
        survivor, *paused = c.nodes
        for node in paused:
            node.pause()
        wait_until(
            lambda: survivor.status().get("quorum_stalled"), WAIT_TIMEOUT_S, "a pause is recognized"
        )
        for node in paused:
            node.cont()


def test_countdown_aborted():
    """a heal during the countdown aborts the shutdown"""
    with Cluster(FORCE_SHUTDOWN="true", SHUTDOWN_DELAY="30") as c:
        victim = c.leader()
        c.isolate(victim)
        wait_until(
            lambda: victim.log.grep(r"stops in 30 s .*SHUTDOWN_DELAY=30\)"),
            WAIT_TIMEOUT_S,
            "the countdown starts",
        )
        c.heal()
        wait_until(
            lambda: victim.log.grep("countdown aborted"), WAIT_TIMEOUT_S, "the countdown is aborted"
        )
        c.wait_fully_connected()
        assert victim.running()


def test_first_node_waits_after_outage():
    """the first node to start after a total outage waits for its peers instead of shutting down"""
    with Cluster(FORCE_SHUTDOWN="true", SHUTDOWN_DELAY="3") as c:
        c.wait_put(1, 5)
        for node in c.nodes:
            node.kill9()
        first = c.nodes[0]
        first.start()
        wait_until(lambda: first.state() in ("syncing", "fenced"), WAIT_TIMEOUT_S, f"{first} is up")
        c.pass_time(6)  # twice the delay
        assert first.running() and not first.serving()
        wait_until(
            lambda: first.log.grep(
                r"stops in \d\d s .*SHUTDOWN_DELAY=3, after the rest of ERLMCP_START_PERIOD"
            ),
            WAIT_TIMEOUT_S,
            "the log counts the start period",
        )
        for node in c.others(first):
            node.start()
        c.assert_value_on_all_nodes(5)


def test_interface_returns(cluster):
    """a node rejoins automatically after its interface goes down and up"""
    victim = cluster.leader()
    cluster.fabric.interface(victim.host, up=False)
    cluster.wait_fenced(victim)
    cluster.wait_put(cluster.others(victim)[0], 3)
    cluster.fabric.interface(victim.host, up=True)
    cluster.assert_value_on_all_nodes(3)


def test_partition_with_resets(cluster):
    """a partition that resets connections is handled like one that drops packets"""
    victim = cluster.leader()
    cut = boottime()
    for other in cluster.others(victim):
        cluster.refuse(victim, other)
    cluster.wait_fenced(victim)
    cluster.wait_put(cluster.others(victim)[0], 4)
    assert not declared_dead_at(cluster.nodes, cut), "a TCP reset was treated as proof of a crash"
    cluster.accept()
    cluster.assert_value_on_all_nodes(4)


def test_wrong_cookie(cluster):
    """a node with the wrong cookie is rejected, and the others keep serving"""
    misconfigured = cluster.follower()
    assert misconfigured.stop() == 0
    misconfigured.settings["ERLANG_COOKIE"] = "the-cookie-of-another-cluster"
    misconfigured.start()
    rest = cluster.others(misconfigured)
    wait_until(
        lambda: rest[0].log.grep("[Rr]efused") or rest[1].log.grep("[Rr]efused"),
        WAIT_TIMEOUT_S,
        "the refusal is logged",
    )
    assert not misconfigured.serving()
    cluster.wait_put(rest[0], 5)
    misconfigured.stop()
    del misconfigured.settings["ERLANG_COOKIE"]
    misconfigured.start()
    cluster.assert_value_on_all_nodes(5)


@pytest.mark.retry_on_stall
def test_bad_network():
    """5% packet loss, 20 ms jitter and duplicates cause no spurious fencing"""
    with Cluster(mode="wire", seed=3) as c:
        marks = {node: node.log.mark() for node in c.nodes}
        c.shape(loss=0.05, delay_ms=5, jitter_ms=20, duplicate=0.01)
        for value in range(1, 40):
            c.wait_put(1 + value % 3, value)
        fenced = {node.name: node.log.grep("MINORITY", since=mark) for node, mark in marks.items()}
        premise(not any(fenced.values()), fenced)
        c.shape()
        c.assert_value_on_all_nodes(39)


def test_one_host():
    """three nodes form a cluster on loopback addresses, and pausing two fences the third"""
    with Cluster(mode="loopback") as c:
        leader = c.leader()
        rest = c.others(leader)
        c.wait_put(leader, 1)
        for node in rest:
            node.pause()
        c.wait_refused(leader)
        for node in rest:
            node.cont()
        c.assert_value_on_all_nodes(1)


@pytest.mark.retry_on_stall
def test_runbook_commands(cluster):
    """the runbooks' checks succeed on a serving node"""
    node = cluster.nodes[0]
    wait_until(
        lambda: node.eval("[net_adm:ping(N) || N <- nodes()].") == "[pong,pong]",
        WAIT_TIMEOUT_S,
        "both peers respond",
    )
    health = node.eval(
        "[{ok, _} = application:ensure_all_started(erlmcp),"
        " {ok, Members} = erlmcp_cluster_membership:get_members(),"
        " true = length(Members) >= 2, health_check_passed]."
    )
    assert health.endswith("true,health_check_passed]"), health
    assert re.search(r"^name erlmcp at port 910\d$", node.run("epmd", "-names").stdout, re.M)
    script = os.path.join(TOP, "scripts", "check-partition.sh")
    wait_until(
        lambda: node.shell("sh", script).stdout.startswith("healthy:"),
        WAIT_TIMEOUT_S,
        "the script reports a healthy cluster",
    )
    healthy = node.shell("sh", script)
    premise((healthy.returncode, healthy.stdout.split(":")[0]) == (0, "healthy"), healthy)
    netstat = node.shell("netstat", "-an").stdout
    premise(len(re.findall(r":(?:4369|910\d)\b.*ESTABLISHED", netstat)) >= 2, netstat)


def test_memory_is_released(cluster):
    """memory used by large evaluations is released, except for what the allocator keeps for reuse"""
    node = cluster.nodes[0]
    before = node.rss_kib()
    for _ in range(8):
        assert node.eval("length(lists:duplicate(1000000, 1)).") == "1000000"
        assert len(node.eval("lists:duplicate(200000, abcdefgh).")) > 200000
    # Sanitizers keep freed memory. AddressSanitizer reports leaks when the node exits instead.
    if not sanitizers.replaces_allocator(cluster.program("erlmcp")):
        # The evaluations use over 200 MiB in total. Free heap blocks level off at about 30 MiB (see node/main.c).
        wait_until(
            lambda: node.rss_kib() < before + 64 * 1024, WAIT_TIMEOUT_S, "the memory is released"
        )
