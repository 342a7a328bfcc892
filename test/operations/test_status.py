"""Accuracy of operator diagnostics, including during incidents."""

import json
import os
import re
import shutil

import pytest

from diagnostics import LONG_COUNTDOWN, member, text
from disks import SmallDisks
from lab import Lab, wait_until
from scrape import Metrics
from store import Cluster


def unwrapped_text(node, *args):
    """Like text(), but collapse the output into one line."""
    return " ".join(text(node, *args).split())


def wait_may_not_stop(asked, node, reason):
    """Wait until may-stop gives this reason, and return its output. It must never agree.

    A change of leader briefly fences every node, which is a different reason.
    """

    def rejection():
        output = " ".join(text(asked, "may-stop", node.name, code=1).split())
        return reason in output and output

    return wait_until(rejection, 60, f"may-stop reports: {reason}")


@pytest.fixture
def lab():
    with Lab(3, **LONG_COUNTDOWN) as lab:
        yield lab


def test_alarms_are_visible_cluster_wide():
    """every member reports a peer's full disk, with its alarm, free space and storage state"""
    with SmallDisks() as c:
        victim = c.follower()
        c.fill(victim)
        c.exhaust_preallocation()
        wait_until(lambda: victim in c.nodes_with_alarm(), 60, f"{victim} has an alarm")
        for node in c.nodes:

            def report(n=node):
                output = member(n.status(), victim)["report"]
                return (
                    output["disk_free_bytes"] is not None
                    and output["disk_free_bytes"] < 1 << 20
                    and "disk_full" in [one["word"] for one in output["alarms"]]
                )

            wait_until(report, 60, f"{node} reports the alarm of {victim}")
            shown = text(node, "cluster", "status")
            assert re.search(rf"^ \d!{victim.name} ", shown, re.M), shown
            assert shown.count("ALARM disk full") == 1, shown
        size = wait_until(
            lambda: re.search(r" kB of (\d+) MB free", unwrapped_text(victim, "explain")),
            60,
            "explain reports the disk size",
        )
        assert abs(int(size[1]) - shutil.disk_usage(victim.data).total / 1e6) <= 1, size[0]
        # Stopping another member blocks writes.
        leader = c.leader()
        stopped = c.others(victim, leader)[0]
        stopped.stop()
        wait_until(
            lambda: c.put(leader, 1) != "ok"
            and re.search(
                "writes: waiting for a majority|, ongoing", unwrapped_text(leader, "timeline")
            ),
            60,
            "the timeline reports blocked writes or an intervening election",
        )
        c.free_space(victim)
        stopped.start()
        c.wait_fully_connected()
        for node in c.nodes:
            wait_until(
                lambda n=node: member(n.status(), victim)["report"]["n_alarms"] == 0,
                60,
                f"{node} reports that the alarm cleared",
            )
        wait_until(
            lambda: "alarm cleared: member cannot write its log"
            in unwrapped_text(leader, "timeline"),
            60,
            "the timeline shows that the alarm cleared",
        )


def test_deleted_data_directory():
    """a deleted data directory raises a cluster-wide alarm and fails readiness until a restart"""
    with Cluster() as c:
        c.wait_put(1, 7)
        victim = c.follower()
        # Deleting it in place would fail if the node created a file meanwhile.
        shutil.rmtree(shutil.move(victim.data, victim.data + ".deleted"))
        for node in c.others(victim):
            wait_until(
                lambda n=node: "data_directory_gone"
                in [one["word"] for one in member(n.status(), victim)["report"]["alarms"]],
                60,
                f"{node} reports that {victim} has lost its data directory",
            )
            wait_until(
                lambda n=node: not member(n.status(), victim)["storing"],
                60,
                f"{victim} no longer counts toward replication",
            )
        ready = victim.shell(
            "curl", "-s", f"http://{c.fabric.address(victim.host)}:8080/readyz"
        ).stdout
        assert ready.startswith("not ready: data_directory_gone"), ready
        assert Metrics(victim).value("erlmcp_serving") == 0
        assert (
            "or has lost its data directory"
            in victim.run("erlmcp-admin", "cluster", "status").stderr
        )
        other = c.others(victim)[0]
        wait_until(
            lambda: "free space not known" in unwrapped_text(other, "explain", victim.name),
            60,
            "free space is unknown",
        )
        for node in (victim, other):
            wait_until(
                lambda n=node: f"may-stop {victim.name}`" in unwrapped_text(n, "timeline"),
                60,
                f"the timeline on {node} shows the alarm with a runnable command",
            )
        victim.restart()
        c.assert_value_on_all_nodes(7)
        c.wait_fully_connected()
        wait_until(
            lambda: re.search(
                f"CANNOT REACH {victim.name}.* without data", unwrapped_text(other, "timeline")
            ),
            60,
            "the data loss is reported",
        )


def test_mtu_black_hole():
    """an MTU black hole raises a cluster-wide alarm with the packet size, and a partition does not"""
    with Cluster() as c:
        leader = c.leader()
        sender, other = c.others(leader)
        c.isolate(other)
        c.wait_fenced(other)
        c.heal()
        c.wait_fully_connected()
        # If only the link to the leader were affected, a leadership transfer would take the writes off it.
        for peer in (leader, other):
            c.fabric.drop_large(sender.host, peer.host)

        def alarmed():
            sender.eval(f"erlmcp_session:put({c.session}, big, binary:copy(<<0>>, 20000)).")
            return sender.log.grep(
                f"ALARM: large packets lost: packets of 1500 bytes from {sender} do not reach "
                f"({leader}|{other})"
            )

        wait_until(alarmed, 60, f"{sender} reports the loss of large packets")
        wait_until(
            lambda: any(
                one["word"] == "large_packets_lost"
                for one in member(other.status(), sender)["report"]["alarms"]
            ),
            60,
            f"{other} receives the alarm",
        )
        assert not other.log.grep(
            "ALARM: large packets"
        ), "a partition must not be reported as an MTU problem"
        c.fabric.accept()
        c.wait_fully_connected()


def test_unresolvable_host_name():
    """an unresolvable member name is logged with a fix, and logged again when it resolves"""
    with Lab(1) as lab:
        node = lab.nodes[0]
        hosts = os.path.join(lab.directory, "hosts")
        node.settings = {"ERLMCP_SEED_NODES": f"{node.name},erlmcp@one.example,erlmcp@two.example"}

        def write_hosts(*names):
            with open(hosts, "w", encoding="ascii") as file:
                file.write(
                    "".join(
                        f"{lab.fabric.address(node.host)} {name}\n"
                        for name in ("localhost", *names)
                    )
                )

        write_hosts("two.example")
        node.start(under=("sh", "-c", f'mount --bind {hosts} /etc/hosts && exec "$@"', "sh"))
        wait_until(
            lambda: node.log.grep(
                r"Waiting for 'erlmcp@one.example': host name does not resolve. "
                ".*ERLMCP_SEED_NODES"
            ),
            60,
            "the unresolvable name is logged",
        )
        assert not node.log.grep("two.example.*(address|resolve)")
        write_hosts("one.example", "two.example")
        wait_until(
            lambda: node.log.grep("'erlmcp@one.example': host name now resolves"),
            60,
            "the name resolves",
        )


def test_pause_is_not_a_partition(lab):
    """a paused node reports the pause instead of blaming its peers for missed heartbeats"""
    lab.start()
    victim = lab.follower()
    mark = victim.log.mark()
    victim.pause()
    lab.wait_states(lab.others(victim), ("degraded",))
    victim.cont()
    lab.wait_fully_connected()
    wait_until(lambda: victim.log.grep("This node was paused", mark), 60, "the pause is logged")
    output = victim.log.text()[mark:]
    assert re.search(
        r"This node was paused for \d+ ms and processed no heartbeats: the process was not scheduled",
        output,
    ), output
    paused = output.index("This node was paused")
    for lost in re.finditer(r"Node '.*' lost: (.*)", output):
        assert lost.start() > paused and "this node was paused" in lost.group(1), output
    assert "has been unreachable" not in output, output
    for node in lab.others(victim):
        wait_until(
            lambda n=node: member(n.status(), victim)["report"]["paused_ms"] > 100,
            60,
            f"{node} reports that {victim} was paused",
        )


def test_only_majority_logs_majority():
    """only nodes on the majority side log that they are in the majority"""
    with Lab(3, **LONG_COUNTDOWN) as lab:
        lab.start()
        victim = lab.leader()
        marks = {node: node.log.mark() for node in lab.nodes}
        lab.isolate(victim)
        wait_until(
            lambda: victim.log.grep("MINORITY PARTITION DETECTED", since=marks[victim]),
            60,
            "minority detection",
        )
        assert not victim.log.grep("MAJORITY PARTITION", since=marks[victim])
        for node in lab.others(victim):
            wait_until(
                lambda one=node: one.log.grep(
                    r"part of the majority partition \(2 >= 2\)", since=marks[one]
                ),
                60,
                f"{node} logs that it is in the majority",
            )


def test_may_stop(lab):
    """may-stop allows one of three nodes to stop, and no other until it returns"""
    lab.start()
    first, second, third = lab.nodes
    wait_until(
        lambda: all(node.status()["health"]["reason"] == "ok" for node in lab.nodes),
        60,
        "all nodes are ready",
    )
    wait_until(
        lambda: first.run("erlmcp-admin", "may-stop").returncode == 0, 60, f"{first} may stop"
    )
    assert (
        text(first, "may-stop", third.name.split("@")[1], code=0)
        == f"yes: without {third.name} 2 of 3 voters would serve, 2 are needed\n"
    )
    third.kill9()
    lab.leader_without(third)
    lab.wait_states([first, second], ("degraded",))
    rejection = wait_may_not_stop(first, second, f"2 are needed; {third.name} is unreachable")
    assert (
        rejection
        == f"no: without {second.name} 1 of 3 voters would serve, 2 are needed; {third.name} is unreachable"
    ), rejection
    assert text(first, "may-stop", second.name, "--wait", "1", code=1)
    third.start()
    assert text(first, "may-stop", second.name, "--wait", "60", code=0).startswith("yes")
    assert first.run("erlmcp-admin", "may-stop", "--wait", "soon").returncode == 64
    assert third.stop() == 0
    assert third.run("erlmcp-admin", "may-stop").returncode == 2


def test_partial_partition(lab):
    """all nodes report a partial partition and advise against restarts, and the connecting node may not stop"""
    lab.start()
    first, bridge, third = lab.nodes
    lab.partition_oneway(first, third)
    diagnosis = f"{first.name} and {third.name} are up but cannot reach each other"
    for node in lab.nodes:
        wait_until(
            lambda one=node: diagnosis
            in " ".join(one.run("erlmcp-admin", "cluster", "status").stdout.split()),
            60,
            f"{node} reports the partition",
        )
        wait_until(
            lambda one=node: "do not restart"
            in " ".join(one.run("erlmcp-admin", "explain").stdout.split()),
            60,
            f"{node} explains the partition",
        )
    report = " ".join(first.run("erlmcp-admin", "doctor").stdout.split())
    assert "host is up" not in report, report
    assert f"{third.name} is running, but cannot be reached" in report, report
    wait_until(
        lambda: Metrics(first).value("erlang_cluster_members") == 3,
        60,
        "SplitBrainDetected does not match",
    )
    wait_until(lambda: lab.leader() is bridge, 60, f"{bridge}, which reaches both, leads")
    rejection = wait_may_not_stop(bridge, bridge, f"2 are needed; {first.name} and {third.name}")
    assert rejection == (
        f"no: without {bridge.name} 1 of 3 voters would serve, 2 are needed; "
        f"{first.name} and {third.name} cannot reach each other"
    ), rejection
    wait_may_not_stop(
        first,
        first,
        f"{third.name} is unreachable from here, but reachable from {bridge.name}: run may-stop there",
    )
    lab.heal()
    for node in lab.nodes:
        wait_until(
            lambda one=node: diagnosis
            not in " ".join(one.run("erlmcp-admin", "cluster", "status").stdout.split()),
            60,
            f"{node} reports recovery",
        )
    wait_until(
        lambda: bridge.run("erlmcp-admin", "may-stop").returncode == 0, 60, f"{bridge} may stop"
    )


def test_doctor_fails_a_check_without_a_process(lab):
    """With too few descriptors for a pipe to each check, the last checks cannot start."""
    lab.start()
    done = lab.nodes[0].shell(
        "prlimit", "--nofile=16", lab.program("erlmcp-admin"), "doctor", "--json"
    )
    peers = [each for each in json.loads(done.stdout)["findings"] if each["check"] == "peers"]
    assert [each["level"] for each in peers] == ["failure", "failure"], done.stdout
    assert "process died or could not start" in peers[0]["text"]


def test_doctor_without_dns(lab):
    """doctor finishes promptly on an isolated node without DNS, and does not blame the host names"""
    lab.start()
    victim, other, _ = lab.nodes
    lab.isolate(victim)
    wait_until(
        lambda: victim.status().get("reachable") == 1, 60, f"{victim} has no reachable peers"
    )
    lab.wait_states([victim], ("fenced",))  # its lease can outlast the detection
    names = f"{victim.name},erlmcp@n1.example,erlmcp@n2.example"
    done = victim.shell(
        "env",
        f"ERLMCP_SEED_NODES={names}",
        victim.lab.program("erlmcp-admin"),
        "doctor",
        timeout=20,
    )
    report = " ".join(done.stdout.split())
    assert done.returncode == 2 and "has been fenced for" in report, report
    assert "correct the name" not in report and report.count("DNS lookup timed out") == 2, report
    other.pause()
    report = " ".join(text(other, "doctor", code=2).split())
    assert (
        f"{other.name} (process {other.pid()}) was stopped by a signal -> resume the process with `kill -CONT`"
        in report
    ), report
