"""Membership changes on real nodes.

All nodes share one bridge. The initial members bootstrap the cluster. Newcomers start without data
and have nodes 1 and 2 in ERLMCP_SEED_NODES.
"""

import json
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab import WAIT_TIMEOUT_S, NoResponse, wait_until
from members import Members
from stalls import premise

pytestmark = pytest.mark.default_timeouts


@pytest.fixture
def cluster():
    with Members() as cluster:
        yield cluster


@pytest.mark.retry_on_stall
def test_three_become_five():
    """two nodes join through different members, giving five voters and a quorum of three"""
    with Members(newcomers=2) as c:
        c.wait_put(1, 1)
        c.start_newcomers(*c.newcomers)
        c.wait_peer_count(c.nodes[0], 2)  # the newcomers are not members yet
        output = c.expect_success(2, "join", c.nodes[3].name)
        premise(
            "3 of 3 voters are up, quorum is 2" in output and "4 of 4 up, quorum is 3" in output,
            output,
        )
        assert "4 voters tolerate no more failures than 3" in output, output
        output = c.expect_success(3, "join", c.nodes[4].name)
        premise("5 of 5 up, quorum is 3" in output, output)
        assert "WARNING" not in output, output
        c.wait_roles([1, 2, 3, 4, 5])
        c.wait_healthy(*c.nodes)
        for node in c.nodes:
            assert c.has_value(node, 1)
        status = c.nodes[4].wait_status()
        assert (status["quorum"]["configured"], status["needed"]) == (5, 3)
        c.wait_peer_count(c.nodes[4], 4)
        for node in c.nodes[:2]:
            node.kill9()
        c.wait_put(5, 2)  # three of five serve
        # After a restart, a new member finds its peers in its own log.
        c.nodes[3].restart()
        c.wait_serving(4)
        assert c.has_value(4, 2)


@pytest.mark.retry_on_stall
def test_leave(cluster):
    """a removed member exits and stays removed, and the two remaining voters raise an alarm"""
    departed = cluster.follower()
    output = cluster.expect_success(cluster.leader(), "leave", departed.name, "--when-safe")
    premise(f"after the removal of {departed.name}: 2 of 2 up, quorum is 2" in output, output)
    assert "WARNING: a cluster with two voters" in output, output
    assert departed.wait_exit() == 77
    assert departed.log.grep("removed from the cluster, as reported by leader")
    rest = cluster.others(departed)
    wait_until(
        lambda: any(
            n.log.grep(f"Members: requested .*: leave {departed.name} .*WARNING") for n in rest
        ),
        WAIT_TIMEOUT_S,
        "the command is logged",
    )
    cluster.wait_healthy(*rest)
    for node in rest:
        cluster.wait_alarm(node, "two voters")
        wait_until(lambda: node.log.grep("ALARM: two voters"), WAIT_TIMEOUT_S, "it is logged")
    cluster.wait_put(rest[0], 3)
    # Neither its old data nor its presence in the seed lists restores its membership.
    departed.start()
    assert departed.wait_exit() == 77
    started = departed.shell(
        cluster.program("erlmcp"), "start", ERLMCP_LOG_DIR=f"{cluster.directory}/departed-log"
    )
    assert started.returncode == 1
    assert "removed from the cluster" in started.stderr
    assert cluster.roles(rest[0])[0] == sorted(n.host for n in rest)
    cluster.expect_rejection(
        rest[0], "ERLMCP_QUORUM_SIZE=3 requires more voters", "leave", rest[0].name
    )
    # With an empty data directory, it can join again.
    departed.wipe()
    departed.start()
    wait_until(
        lambda: "belongs to a cluster" in (departed.status().get("why") or ""),
        WAIT_TIMEOUT_S,
        "the node waits to be admitted",
    )
    cluster.expect_success(rest[1], "join", departed.name)
    cluster.wait_healthy(*cluster.nodes)
    assert cluster.has_value(departed, 3)
    cluster.wait_alarm(rest[0], "two voters", raised=False)


def test_leader_leaves():
    """a leader that removes itself transfers leadership first, and the others keep serving"""
    with Members(newcomers=1) as c:
        c.start_newcomers(*c.newcomers)
        c.expect_success(1, "join", c.nodes[3].name)
        leader = c.leader()
        c.expect_success(leader, "leave")
        assert leader.wait_exit() == 77
        rest = c.others(leader)
        c.wait_healthy(*rest)
        assert c.leader(among=rest) in rest
        c.wait_put(rest[0], 4)


def test_replace_dead():
    """one command replaces a dead member, even if the leader changes meanwhile"""
    with Members(newcomers=1) as c:
        c.wait_put(1, 5)
        dead, new = c.follower(), c.newcomers[0]
        dead.kill9()
        dead.wipe()
        rest = c.others(dead, new)
        c.start_newcomers(new)
        # Pause the connected newcomer so that the change starts but cannot finish.
        new.pause()
        code, output = c.retry_command(rest[0], "replace", dead.name, new.name, "--no-wait")
        if code == 0:
            wait_until(
                lambda: rest[1].status().get("change"), WAIT_TIMEOUT_S, "the change is in progress"
            )
            c.expect_rejection(
                rest[1], "another membership change is in progress", "demote", rest[0].name
            )
            leader = c.leader(among=rest)
            c.expect_success(leader, "transfer-leader", c.others(dead, new, leader)[0].name)
            new.cont()
        else:
            assert code == 1, output  # already unreachable; the message depends on timing
            new.cont()
            c.wait_sees(rest[0], new)
            c.expect_success(rest[0], "replace", dead.name, new.name)
        c.wait_roles(sorted(n.host for n in rest + [new]), among=rest + [new])
        c.wait_no_change(rest[0])
        c.wait_healthy(*rest, new)
        assert c.has_value(new, 5)
        wait_until(
            lambda: not any(node.status().get("link_errors") for node in rest),
            WAIT_TIMEOUT_S,
            "the removed member is not listed under connection errors",
        )
        c.wait_put(new, 6)


def test_standby_takes_over():
    """a standby replaces an unreachable voter, which returns as a standby"""
    with Members(newcomers=1, ERLMCP_STANDBY_AFTER="2") as c:
        standby = c.newcomers[0]
        c.start_newcomers(standby)
        output = c.expect_success(2, "join", standby.name, "--standby")
        assert "standbys do not vote" in output, output
        c.wait_roles([1, 2, 3], [4])
        c.wait_healthy(*c.nodes)
        c.wait_put(standby, 7)  # a standby serves clients
        failed = c.follower()
        failed = failed if failed is not standby else c.others(c.leader(), standby)[0]
        rest = c.others(failed)
        killed = time.monotonic()
        failed.kill9()
        c.wait_roles(sorted(n.host for n in rest), [failed.host], among=rest)
        assert (
            time.monotonic() - killed >= 2
        ), "the standby was promoted before ERLMCP_STANDBY_AFTER"
        wait_until(
            lambda: any(
                n.log.grep("has been unreachable for .*, standby .* is ready") for n in rest
            ),
            WAIT_TIMEOUT_S,
            "the reason is logged",
        )
        # The promotion lets the cluster tolerate another failure.
        second = c.others(failed, c.leader(among=rest))[0]
        second.kill9()
        left = c.others(failed, second)
        c.wait_put(left[0], 8)  # two of three serve
        second.start()
        # Let this voter reconnect first, or the returning standby could be promoted in its place.
        for node in left:
            c.wait_sees(node, second)
        c.wait_serving(second)
        failed.start()
        c.wait_roles(sorted(n.host for n in rest), [failed.host])
        c.wait_healthy(*c.nodes)
        assert c.has_value(failed, 8)


def test_standby_replaces_dead_leader():
    """after the leader dies, a new leader promotes a standby in its place"""
    with Members(newcomers=1, ERLMCP_STANDBY_AFTER="2") as c:
        standby = c.newcomers[0]
        c.start_newcomers(standby)
        c.expect_success(1, "join", standby.name, "--standby")
        leader = c.leader()
        leader.kill9()
        rest = c.others(leader)
        c.wait_roles(sorted(n.host for n in rest), [leader.host], among=rest)
        c.wait_no_change(rest[0])
        c.expect_success(rest[0], "leave", leader.name)
        c.wait_roles(sorted(n.host for n in rest), [], among=rest)


def test_minority_rejects_commands(cluster):
    """a minority rejects every membership command and reports the voter counts"""
    victim = cluster.leader()
    rest = cluster.others(victim)
    cluster.isolate(victim)
    cluster.wait_fenced(victim)
    for args in (
        ("leave", rest[0].name),
        ("demote", rest[0].name),
        ("leave",),
        ("transfer-leader", rest[0].name),
        ("cancel",),
    ):
        end = time.monotonic() + WAIT_TIMEOUT_S
        code, output = cluster.cluster_command(victim, *args)
        while "1 reachable, 2 needed" not in output and time.monotonic() < end:
            assert code == 1, f"{args}: {output}"
            code, output = cluster.cluster_command(victim, *args)
        assert code == 1 and "1 reachable, 2 needed" in output, f"{args}: {output}"
    # The majority cannot remove one of its own members.
    cluster.wait_serving(*rest)
    output = cluster.expect_rejection(
        rest[0],
        f"after the removal of {rest[1].name}: 1 of 2 up, quorum is 2",
        "leave",
        rest[1].name,
    )
    assert "the cluster would stop serving" in output and output.count("refused:") == 1, output
    assert "2 of 3 voters are up, quorum is 2" in output, output
    # It can remove the isolated member.
    cluster.expect_success(rest[0], "leave", victim.name)
    cluster.heal()
    assert victim.wait_exit() == 77
    cluster.wait_healthy(*rest)


def test_invalid_commands():
    """each invalid membership command produces a specific message"""
    with Members(newcomers=1) as c:
        new = c.newcomers[0]
        c.expect_rejection(1, "is not connected to leader", "join", new.name)
        c.expect_rejection(1, "is not a member of this cluster", "leave", "erlmcp@10.0.0.99")
        c.expect_rejection(1, "is not a member of this cluster", "promote", new.name)
        c.expect_rejection(
            1, "is not a member of this cluster", "replace", "erlmcp@10.0.0.99", new.name
        )
        c.expect_rejection(1, '"nobody" must be a node name such as', "leave", "nobody")
        c.expect_rejection(1, "no membership change is in progress", "cancel")
        code, output = c.cluster_command(2, "replace", c.nodes[0].name)
        assert code == 64 and "cluster replace OLD NEW" in output, output
        output = c.expect_success(1, "join", c.nodes[1].name, "--no-wait")
        assert "is already a voter" in output, output
        wait_until(
            lambda: "is already the leader"
            in c.expect_success(1, "transfer-leader", c.leader().name),
            WAIT_TIMEOUT_S,
            "a transfer to the current leader is a no-op",
        )
        c.start_newcomers(new)
        c.expect_rejection(1, "is not a member of this cluster", "transfer-leader", new.name)
        c.expect_success(1, "join", new.name, "--standby")
        c.expect_rejection(1, "is a standby and cannot become leader", "transfer-leader", new.name)
        # A node of another cluster.
        new.stop()
        c.expect_success(1, "leave", new.name)
        new.wipe()
        new.settings.update({"ERLMCP_SEED_NODES": "", "ERLMCP_QUORUM_SIZE": ""})
        new.start()
        wait_until(new.serving, WAIT_TIMEOUT_S, "the node forms its own cluster")
        new.stop()
        new.settings.update({"ERLMCP_SEED_NODES": c.nodes[0].name, "ERLMCP_QUORUM_SIZE": "3"})
        new.start()
        wait_until(
            lambda: new.log.grep("name used by another cluster: .* empty data directory"),
            WAIT_TIMEOUT_S,
            "the alarm",
        )
        leader = c.leader(among=c.initial_members)
        code, output = c.retry_command(leader, "join", new.name)
        assert code == 1 and ("another cluster" in output or "not connected" in output), output
        assert c.roles(1) == ([1, 2, 3], [])


def test_automatic_join():
    """a node started with ERLMCP_JOIN joins automatically in the requested role"""
    with Members(newcomers=2) as c:
        voter, standby = c.newcomers
        voter.settings["ERLMCP_JOIN"] = "voter"
        standby.settings["ERLMCP_JOIN"] = "standby"
        voter.start()
        standby.start()
        c.wait_roles([1, 2, 3, 4], [5])
        c.wait_healthy(*c.nodes)


def test_reused_address():
    """a node that reuses a dead member's address joins only the cluster it is configured for"""
    with Members(newcomers=2) as c:
        c.wait_put(1, 21)
        departed = c.follower()
        departed.kill9()
        departed.wipe()
        others = [departed, *c.newcomers]
        for node in others:
            node.settings["ERLMCP_SEED_NODES"] = ",".join(n.name for n in others)
        departed.start()
        rest = c.others(*others)
        for node in (departed, *rest):
            c.wait_alarm(node, f"{departed.name} is not admitted: its seeds ")
        assert departed.state() == "forming"
        for node in c.newcomers:
            node.start()
        c.wait_serving(*others)
        assert c.read(departed) != 21
        ids = [{n.wait_status()["cluster_id"] for n in nodes} for nodes in (others, rest)]
        assert len(ids[0]) == len(ids[1]) == 1 and ids[0] != ids[1], ids
        for node in rest:
            c.wait_alarm(node, "name used by another cluster")
        c.wait_put(rest[0], 22)
        c.expect_success(rest[0], "leave", departed.name)
        c.wait_roles(sorted(n.host for n in rest), among=rest)


def test_cancel():
    """a change blocked by an unreachable node can be canceled, reverted and repeated"""
    with Members(newcomers=1) as c:
        new = c.newcomers[0]
        c.start_newcomers(new)
        # The newcomer must count as reachable when the change starts, but replicate nothing.

        def join_started():
            c.wait_sees(c.leader(among=c.initial_members), new)
            new.pause()
            if c.cluster_command(1, "join", new.name, "--no-wait")[0] == 0:
                return True
            new.cont()
            return False

        wait_until(
            join_started, WAIT_TIMEOUT_S, "the join starts before the leader detects the pause"
        )
        wait_until(
            lambda: "waiting for" in (c.nodes[1].status().get("change") or ""),
            WAIT_TIMEOUT_S,
            "the change waits",
        )
        output = c.expect_success(2, "cancel")
        assert "canceled: " in output, output
        for node in c.initial_members:
            c.wait_no_change(node)

        def removed():
            if any(c.roles(node) != ([1, 2, 3], []) for node in c.initial_members):
                c.cluster_command(3, "leave", new.name)
                return False
            return True

        wait_until(removed, WAIT_TIMEOUT_S, "no node lists the newcomer as a member")
        new.cont()
        new.kill9()
        new.wipe()
        c.start_newcomers(new)
        c.expect_success(1, "join", new.name)
        c.wait_roles([1, 2, 3, 4])


@pytest.mark.parametrize("command", ["join", "replace"])
def test_local_node_dies_during_change(command):
    """the command fails, even if the change would have stopped that node in the end"""
    with ThreadPoolExecutor() as pool, Members(newcomers=1) as c:
        new = c.newcomers[0]
        c.start_newcomers(new)
        leader = c.leader(among=c.initial_members)
        local = next(node for node in c.initial_members if node is not leader)
        names = [new.name] if command == "join" else [local.name, new.name]

        def start_blocked_change():
            """The newcomer must count as reachable when the change starts, but replicate nothing."""
            c.wait_sees(leader, new)
            new.pause()
            started = pool.submit(c.cluster_command, local, command, *names)
            wait_until(lambda: started.done() or local.wait_status()["change"], WAIT_TIMEOUT_S)
            if not started.done():
                return started
            new.cont()
            return None

        waiting = wait_until(start_blocked_change, WAIT_TIMEOUT_S, "the change starts")
        c.pass_time(1)  # until the command has its reply, and only waits
        local.kill9()
        code, output = waiting.result()
        assert code == 2, output


def test_manual_bootstrap(cluster):
    """an operator bootstraps two of three nodes, and the third waits to be admitted"""
    for node in cluster.nodes:
        node.kill9()
        node.wipe()
    for node in cluster.nodes[:2]:
        node.start()
    names = [node.name for node in cluster.nodes]
    cluster.wait_sees(cluster.nodes[0], cluster.nodes[1])
    cluster.expect_rejection(
        1, "is unreachable or has different", "bootstrap", "--members", ",".join(names)
    )
    cluster.expect_rejection(
        1,
        "cannot bootstrap with 1 of 3 expected members, quorum is 2",
        "bootstrap",
        "--members",
        names[0],
    )
    cluster.expect_rejection(
        1, "is not one of the initial members", "bootstrap", "--members", names[1]
    )
    cluster.expect_rejection(
        1, "is not an expected member", "bootstrap", "--members", names[0] + ",erlmcp@nowhere"
    )
    output = cluster.expect_success(1, "bootstrap", "--members", ",".join(names[:2]))
    assert (
        "2 of 3 expected members" in output and "WARNING: a cluster with two voters" in output
    ), output
    cluster.wait_healthy(*cluster.nodes[:2])
    cluster.expect_rejection(1, "", "cancel")
    cluster.nodes[2].start()
    cluster.wait_sees(cluster.nodes[0], cluster.nodes[2])
    assert cluster.nodes[2].wait_status()["state"] == "forming"
    cluster.expect_success(2, "join", names[2])
    cluster.wait_healthy(*cluster.nodes)
    assert cluster.roles(3) == ([1, 2, 3], [])


@pytest.mark.retry_on_stall
def test_resets_are_harmless(cluster):
    """the cluster state resets of RB-010 cause no fencing or session loss"""
    cluster.wait_put(1, 9)
    marks = {node: node.log.mark() for node in cluster.nodes}
    for node in cluster.nodes * 5:
        assert (
            node.eval(
                "mnesia:clear_table(cluster_membership).\n"
                "erlmcp_cluster_coordinator:reset_cluster_state()."
            )
            == "ok"
        )
        premise(node.eval("length(nodes()).") == "2", f"{node} lost contact with a peer")
    assert cluster.nodes[0].eval("mnesia:clear_table(cluster_membership).") == "{atomic,ok}"
    assert cluster.nodes[0].eval("mnesia:clear_table(x).") == "{aborted,{no_exists,x}}"
    for node in cluster.nodes:
        assert cluster.has_value(node, 9)
        output = node.log.grep("State .* -> ", since=marks[node])
        premise(not output, output)
    victim = cluster.follower()
    cluster.isolate(victim)
    cluster.wait_fenced(victim)
    assert victim.eval("erlmcp_cluster_coordinator:reset_cluster_state().") == "ok"
    assert not victim.serving()
    cluster.heal()
    cluster.wait_healthy(*cluster.nodes)


def test_leader_killed_in_a_replacement():
    """the next leader completes a replacement that the killed leader had accepted"""
    with Members(newcomers=1) as c:
        c.wait_put(1, 11)
        new, leader = c.newcomers[0], c.leader()
        old, contact = c.others(leader, c.newcomers[0])
        c.start_newcomers(new)
        c.expect_success(contact, "replace", old.name, new.name, "--no-wait")
        leader.kill9()
        # The member being replaced is still part of the quorum until it is removed.
        c.wait_serving(contact)
        leader.start()
        c.wait_roles(sorted(n.host for n in (leader, contact, new)), among=(leader, contact, new))
        assert old.wait_exit() == 77
        c.wait_healthy(leader, contact, new)
        c.wait_no_change(contact)
        assert c.has_value(new, 11)


def test_manual_recovery(cluster):
    """RB-010, scenario 2: stop two nodes, reset the cluster state and restart them"""
    cluster.wait_put(1, 12)
    one, *rest = cluster.nodes
    for node in rest:
        assert node.eval("init:stop().") == "ok"
        assert node.wait_exit() == 0
    cluster.wait_fenced(one)
    assert (
        one.eval(
            "mnesia:clear_table(cluster_membership).\n"
            "erlmcp_cluster_coordinator:reset_cluster_state().\n"
        )
        == "ok"
    )
    # Peers count as reachable until the failure detection timeout expires.
    cluster.wait_peer_count(one, 0)
    assert not one.serving(), "a reset must not create a quorum"
    assert "never seen" not in one.run("erlmcp-admin", "cluster", "status").stdout
    for node in rest:
        node.start()
    cluster.wait_healthy(*cluster.nodes)
    for node in cluster.nodes:
        cluster.wait_peer_count(node, 2)
        assert cluster.has_value(node, 12)


def test_changes_under_load():
    """no write is lost while two nodes join and two initial members are removed"""
    with Members(newcomers=2) as c:
        entry_node = c.nodes[0]
        acknowledged, refused, stop = [0], [], threading.Event()

        def write():
            value = 0
            while not stop.is_set():
                value += 1
                try:
                    output = c.put(entry_node, value)
                except (NoResponse, subprocess.TimeoutExpired) as reason:
                    output = str(reason)
                if output == "ok":
                    acknowledged.append(value)
                else:
                    refused.append(output)

        writer = threading.Thread(target=write)
        writer.start()
        try:
            c.start_newcomers(*c.newcomers)
            c.expect_success(2, "join", c.nodes[3].name)
            c.expect_success(1, "transfer-leader", c.nodes[1].name)
            c.expect_success(3, "replace", c.nodes[1].name, c.nodes[4].name)
            c.expect_success(4, "leave", c.nodes[2].name)
            c.expect_success(5, "demote", c.nodes[3].name)
            c.expect_success(5, "promote", c.nodes[3].name)
        finally:
            stop.set()
            writer.join(WAIT_TIMEOUT_S)
        assert c.nodes[1].wait_exit() == 77 and c.nodes[2].wait_exit() == 77
        left = [c.nodes[0], c.nodes[3], c.nodes[4]]
        c.wait_healthy(*left)
        c.wait_roles([1, 4, 5], among=left)
        assert len(acknowledged) > 5, f"{acknowledged}, {sorted(set(refused))}"
        for node in left:
            shown = c.read(node)
            assert shown >= acknowledged[-1], f"{node} shows {shown}, not {acknowledged[-1]}"
        print(
            f"# {len(acknowledged) - 1} writes acknowledged, {len(refused)} refused: "
            f"{sorted(set(refused))}"
        )


def test_wiped_in_five():
    """two of five members lose their disks at once and rejoin automatically"""
    with Members(initial_members=5) as c:
        c.wait_put(1, 10)
        lost = c.others(c.leader())[:2]
        for node in lost:
            node.kill9()
            node.wipe()
        for node in lost:
            node.start()
        c.wait_healthy(*c.nodes)
        c.wait_roles([1, 2, 3, 4, 5])
        for node in c.nodes:
            assert c.has_value(node, 10)
        ids = {json.dumps(m["raft_id"]) for m in c.nodes[0].wait_status()["members"]}
        assert len(ids) == 5
