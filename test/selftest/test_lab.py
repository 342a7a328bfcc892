"""How labs start, their timeouts and independence, and waits that notice nodes that have exited."""

import os
import re
import signal

import pytest

import scrape
from gateway import SERVER, Gateway
from lab import WAIT_TIMEOUT_S, Lab, NodeExited, wait_until

WAITS = {
    "state": lambda lab, node: lab.wait_serving(),
    "status": lambda lab, node: node.wait_status(),
    "leader": lambda lab, node: lab.leader(among=[node]),
    "eval": lambda lab, node: node.eval_with_retries("1."),
    "log": lambda lab, node: wait_until(lambda: node.log.grep("never logged"), WAIT_TIMEOUT_S),
    "http": lambda lab, node: wait_until(lambda: scrape.get(node, "/readyz"), WAIT_TIMEOUT_S),
}


@pytest.fixture
def lab():
    with Lab(1, mode="loopback") as lab:
        yield lab


def start_stand_in(node, script):
    """Run a shell script in place of the node, and wait for its end without telling the lab."""
    node.start(under=("sh", "-c", script))
    node.process.wait()


def assert_keeps_waiting(condition):
    with pytest.raises(AssertionError, match="^timed out"):
        wait_until(condition, 0.05)


@pytest.mark.parametrize("wait", WAITS)
def test_node_does_not_start(lab, wait):
    """a wait for a node that rejects its configuration fails with the node's exit status and log"""
    (node,) = lab.nodes
    node.settings["ERLMCP_QUORUM_SIZE"] = "many"
    node.start()
    with pytest.raises(NodeExited, match=r"(?s)exited with 78 .*many"):
        WAITS[wait](lab, node)


def test_crash_fails_every_wait(lab):
    """a crash fails even a wait that does not query the node"""
    start_stand_in(lab.nodes[0], "echo last words; exit 1")
    with pytest.raises(
        NodeExited, match="exited with 1 while waiting until: a file exists\nlast words"
    ):
        wait_until(lambda: False, WAIT_TIMEOUT_S, "a file exists")


def test_provoked_exit(lab):
    """a deliberate exit fails only the waits for that node, and none once the test has expected it"""
    (node,) = lab.nodes
    start_stand_in(node, "echo removed; exit 77")
    assert_keeps_waiting(lambda: False)
    assert wait_until(lambda: node.log.grep("removed"), WAIT_TIMEOUT_S)
    with pytest.raises(NodeExited):
        wait_until(lambda: node.log.grep("never logged"), WAIT_TIMEOUT_S)
    assert node.wait_exit() == 77
    assert_keeps_waiting(lambda: node.log.grep("never logged"))


def test_killed_node(lab):
    """a kill by the test fails only a wait for that node's state, unlike a kill by another program"""
    (node,) = lab.nodes
    node.start()
    node.kill9()
    assert_keeps_waiting(node.status)
    with pytest.raises(NodeExited, match="exited with -9"):
        lab.wait_serving()
    node.start()
    os.kill(node.pid(), signal.SIGKILL)
    with pytest.raises(NodeExited, match="exited with -9"):
        node.wait_status()


def test_labs_do_not_share_an_epmd(lab):
    """commands keep working while the lab that started first is unresponsive"""
    lab.start()
    with Lab(1, mode="loopback") as second:
        second.start()
        lab.nodes[0].pause()
        names = second.nodes[0].run("epmd", "-names")
        assert names.stdout.count("name erlmcp1 at port") == 1, names
        assert second.nodes[0].eval("1 + 1.") == "2"


def test_startup_is_complete():
    """every node has its upstream and the revision, although the upstream starts late"""
    late = {"command": "sh", "args": ["-c", 'sleep 2; exec python3 "$0" good', SERVER]}
    with Gateway(3, late=late).serve("late") as lab:
        for node in lab.nodes:
            assert node.log.grep("MCP server late: [0-9]+ tool")
            assert node.wait_status()["revision"] == 1


@pytest.mark.parametrize("expected", [3000, pytest.param(1000, marks=pytest.mark.default_timeouts)])
def test_timeouts(lab, expected):
    """nodes tolerate a pause, unless the case asks for the product's defaults"""
    settings = lab.nodes[0].run("erlmcp", "config").stdout
    for name in "detection_ms", "election_ms":
        assert re.search(rf"^{name} += {expected}\b", settings, re.MULTILINE), settings
