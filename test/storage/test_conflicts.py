"""Conflicting logs and lost disks on real nodes: fencing, what operators are told, and the remedy."""

import json
import pathlib
import shutil

import pytest

from lab import WAIT_TIMEOUT_S, wait_until
from store import Cluster

SETTINGS = {
    "ERLMCP_SNAPSHOT_THRESHOLD": "128",
    "ERLMCP_SNAPSHOT_TRAILING": "16",
}
VALIDATE = "erlmcp_session_ha:validate_consistency()."


def unwrapped(node, *arguments):
    """Return the output of erlmcp-admin on one line."""
    return " ".join(node.admin(*arguments, code=None).output.split())


def alarms(node):
    return {alarm["word"] for alarm in node.wait_status()["alarms"]}


def wait_alarm(nodes, word):
    wait_until(lambda: all(word in alarms(node) for node in nodes), 60, f"{nodes} raise {word}")


def write_entries(node, count):
    node.eval(f"[erlmcp_session:create(x) || _ <- lists:seq(1, {count})], done.", timeout=120)


def wait_commit_saved(node):
    """Wait until the node would know its current commit index after a restart."""
    commit = node.wait_status()["raft"]["commit"]
    path = pathlib.Path(node.data, "raft", "state", "committed")
    wait_until(
        lambda: path.exists() and int.from_bytes(path.read_bytes()[16:24], "little") >= commit,
        WAIT_TIMEOUT_S,
        f"{node} saves its commit index",
    )


def assert_one_remedy(node, command, runbook):
    """Every output gives the remedy of the node's health, which names the command and the runbook."""
    remedy = node.wait_status()["health"]["remedy"]
    assert command in remedy and runbook in remedy, remedy
    for output in ("status", "explain", "doctor"):
        assert remedy in unwrapped(node, output), output
    rule = json.loads(unwrapped(node, "explain", "--json"))["rule"]
    assert (rule["remedy"], rule["runbook"]) == (remedy, runbook)
    assert runbook in [alarm["runbook"] for alarm in node.wait_status()["alarms"]]


def diverge(c, lost=20, later=0, restart=False, roll_back=True):
    """Leave one node as the only holder of the value 2, while the others go on to 3. Return it."""
    victim = c.leader()
    witness, absent = c.others(victim)
    c.wait_put(victim, 1)
    absent.kill9()
    victim.kill9()
    copy = f"{victim.data}.copy"
    shutil.copytree(victim.data, copy, ignore=shutil.ignore_patterns("*.sock"))
    victim.start()
    c.wait_serving(victim, witness)
    # Keep the new term and boot count, as a snapshot of the running node's volume would.
    for path in [
        pathlib.Path(victim.data, "identity"),
        *pathlib.Path(victim.data, "raft").glob("metadata*"),
    ]:
        shutil.copy(path, copy / path.relative_to(victim.data))
    write_entries(victim, lost)
    c.wait_put(victim, 2)
    assert c.read(witness) == 2
    wait_commit_saved(witness)
    c.isolate(witness)
    victim.kill9()
    if roll_back:
        shutil.rmtree(victim.data)
        shutil.move(copy, victim.data)
    victim.start()
    absent.start()
    c.wait_serving(victim, absent)
    write_entries(absent, later)
    c.wait_put(absent, 3)
    if restart:
        for node in c.nodes:
            wait_commit_saved(node)
        for node in c.nodes:
            node.restart()
        c.wait_serving(victim, absent)
    c.heal()
    return witness


def wait_fenced_by_conflict(c, witness):
    wait_until(
        lambda: witness.log.grep("conflicting logs: .* is fenced"), 60, f"{witness} fences itself"
    )
    wait_alarm(c.nodes, "log_conflict")
    c.wait_refused(witness)


def test_readmit():
    """a conflict fences one node durably, is reported everywhere, and ends with `cluster readmit`"""
    with Cluster(**SETTINGS) as c:
        witness = diverge(c)
        wait_fenced_by_conflict(c, witness)
        stored = witness.wait_status()["raft"]["stored"]
        healthy = c.others(witness)[0]
        c.wait_put(healthy, 4)
        healthy.admin("key", "create", "--user", "ann")
        for node in c.nodes:
            assert "{error,{log_conflict," in "".join(node.eval(VALIDATE).split())
            for flags in ([], ["--full"], ["--watch"]):
                output = node.admin("cluster", "sync", *flags, code=1).output
                assert "conflict" in output, output
        for node in (witness, healthy):
            assert_one_remedy(node, "cluster readmit", "RB-009, Conflicting logs")
            wait_until(
                lambda: "2 of 3 votes count;" in unwrapped(node, "explain"),
                WAIT_TIMEOUT_S,
                "the fenced node does not count",
            )
            assert ("neither votes nor serves" in unwrapped(node, "explain")) == (node is witness)
        healthy.admin("may-stop", code=1)
        assert "not fenced by a log conflict" in unwrapped(healthy, "cluster", "readmit")

        c.isolate(witness)
        witness.restart()
        wait_alarm([witness], "log_conflict")
        status = witness.wait_status()
        assert (status["state"], status["countdown_left_ms"], status["raft"]["stored"]) == (
            "fenced",
            None,
            stored,
        )
        assert "no reachable member is serving" in unwrapped(witness, "cluster", "readmit")
        c.heal()
        healthy.restart()
        wait_alarm(c.nodes, "log_conflict")

        c.wait_put(healthy, 4)
        assert "suspended" not in healthy.admin("key", "list").stdout
        wait_until(
            lambda: witness.admin("cluster", "readmit", code=None).returncode == 0,
            60,
            "the node is readmitted",
        )
        c.assert_value_on_all_nodes(4)
        assert "suspended" in healthy.admin("key", "list").stdout
        assert list(pathlib.Path(witness.data).glob("raft.aside-*/0*"))
        assert not any("log_conflict" in alarms(node) for node in c.nodes)
        wait_until(
            lambda: "status => consistent" in healthy.eval(VALIDATE),
            60,
            "the members are consistent",
        )


@pytest.mark.parametrize("lost, later", [(300, 0), (20, 400)])
def test_compacted_and_restarted(lost, later):
    """snapshots and restarts do not hide a conflict, and the fenced node's writes can be recovered"""
    with Cluster(**SETTINGS) as c:
        witness = diverge(c, lost, later, restart=True)
        wait_fenced_by_conflict(c, witness)
        recover(c, witness)
        assert c.read(witness) == 2


def test_intact_disks():
    """the same outage without a rollback is no conflict"""
    with Cluster(**SETTINGS) as c:
        diverge(c, later=400, restart=True, roll_back=False)
        c.assert_value_on_all_nodes(3)
        assert not any(node.log.grep("conflicting logs") for node in c.nodes)


def recover(c, survivor):
    for node in c.nodes:
        assert node.stop() == 0
    survivor.admin("cluster", "recover", "--yes")
    survivor.start()
    c.wait_serving(survivor)


@pytest.mark.default_timeouts
def test_majority_of_disks_lost():
    """after two disks are lost, every output gives the remedy that keeps the third"""
    with Cluster() as c:
        survivor = c.nodes[0]
        c.wait_put(c.leader(), 7)
        assert c.read(survivor) == 7
        wait_commit_saved(survivor)  # a node can apply an entry before it has stored it
        for node in c.nodes:
            node.kill9()
        for node in c.others(survivor):
            node.wipe()
        pathlib.Path(survivor.data, "raft", "state", "committed").unlink(missing_ok=True)
        c.start(wait=False)
        wait_alarm(c.nodes, "majority_of_disks_lost")
        for node in c.nodes[:2]:
            assert_one_remedy(node, "cluster recover", "RB-007, Recovering from quorum loss")
        assert "on disk, not yet applied" in unwrapped(survivor, "status")
        recover(c, survivor)
        assert c.read(survivor) == 7
