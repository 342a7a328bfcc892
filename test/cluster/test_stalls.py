"""What the default timeouts make of short stalls and of cuts, for a server that must run only once."""

import contextlib
import os
import pathlib
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

import balancers
from lab import THOROUGH, WAIT_TIMEOUT_S, wait_until
from roaming_client import RoamingClient
from rolling import Cluster
from stalls import premise

pytestmark = [pytest.mark.default_timeouts, pytest.mark.retry_on_stall]

STALL_S = 0.7
ROUNDS = 20 if THOROUGH else 1


def with_descendants(pid):
    listed = subprocess.run(["pgrep", "-P", str(pid)], stdout=subprocess.PIPE, check=False)
    return [pid] + [p for child in listed.stdout.split() for p in with_descendants(int(child))]


def stall(lab, nodes):
    pids = [pid for node in nodes for pid in with_descendants(node.pid())]
    for number in signal.SIGSTOP, signal.SIGCONT:
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)
        lab.pass_time(STALL_S)


def owner_of(lab, line):
    pid = wait_until(lambda: dict(lab.written()).get(line), WAIT_TIMEOUT_S, f"{line} is written")
    return next(node for node in lab.nodes if node.pid() == pid)


@contextlib.contextmanager
def partitionable_cluster():
    with Cluster(state="cluster", mode="bridge", ERLMCP_MCP_ALLOW_ANONYMOUS="true") as lab:
        with lab.on_bridge():
            yield lab.up()


def place_server(lab):
    """Return a client, and the node that runs the server."""
    client = RoamingClient(lab)
    client.texts(0, "write", line="first")
    return client, owner_of(lab, "first")


def make_leader(lab, node):
    if lab.leader() is not node:
        node.admin("cluster", "transfer-leader", node.name)
    lab.wait_ready()


def test_short_stall_has_no_effect():
    """a stall of any node, or of all, fences nobody, restarts no server and breaks no stream"""
    with ThreadPoolExecutor() as pool, Cluster(state="cluster").up() as lab, balancers.balanced(
        lab
    ):
        client = RoamingClient(lab)
        calls = []
        for entry in range(3):
            calls.append(pool.submit(client.texts, entry, "write", line=f"at{entry}", gate="open"))
            owner = owner_of(lab, f"at{entry}")
        servers = owner.children()
        lab.pass_time(1)  # until a node has passed a check, one failure marks it down
        logs = [node.log for node in lab.nodes] + [balancers.log(lab)]
        marks = [log.mark() for log in logs]
        try:
            for nodes in ROUNDS * ([[node] for node in lab.nodes] + [lab.nodes]):
                stall(lab, nodes)
        finally:
            pathlib.Path(lab.directory, "open").touch()
        for log, mark in zip(logs, marks):
            effects = log.grep("-> fenced|MINORITY|restarting|Server nodes/.* is DOWN", mark)
            premise(not effects, effects)
        assert [call.result() for call in calls] == [["done"]] * 3
        assert owner.children() == servers


@pytest.mark.partitions
@pytest.mark.parametrize("is_leader", [False, True])
def test_cut_off_owner_stops_its_server_first(is_leader):
    """even a process that has to be killed is gone before the majority starts its replacement"""
    with partitionable_cluster() as lab:
        client, owner = place_server(lab)
        other = lab.others(owner)[0]
        make_leader(lab, owner if is_leader else other)
        linger = pathlib.Path(lab.directory, "linger")
        linger.touch()
        lab.isolate(owner)
        wait_until(
            lambda: client.texts(lab.nodes.index(other), "read")[0] == "done",
            WAIT_TIMEOUT_S,
            "the majority runs the server",
        )
        linger.unlink()
        premise(not os.path.exists(f"{lab.directory}/overlap"), "two processes ran at once")


@pytest.mark.partitions
def test_cut_link_to_the_leader_keeps_the_server():
    """the leader hands over to the third node before the owner gives up"""
    with ThreadPoolExecutor() as pool, partitionable_cluster() as lab:
        client, owner = place_server(lab)
        leader, third = lab.others(owner)
        make_leader(lab, leader)
        lab.pass_time(1)  # newer links do not count for a transfer
        servers = owner.children()
        call = pool.submit(client.texts, lab.nodes.index(third), "write", line="cut", gate="open")
        owner_of(lab, "cut")
        try:
            lab.cut(owner, leader)
            wait_until(lambda: lab.leader(among=[third, owner]) is third, WAIT_TIMEOUT_S)
            lab.wait_serving()
        finally:
            pathlib.Path(lab.directory, "open").touch()
        premise(owner.children() == servers, "the server was restarted")
        assert call.result() == ["done"]
