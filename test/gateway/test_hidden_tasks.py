"""Stdio servers whose tasks work only in MCP 2026-07-28. See src/upstream/instance/hidden_tasks.h."""

import os
import sys

import pytest

import team
from gateway import Gateway
from lab import server_path, wait_until
from mcp import CLIENTS, NODE

SERVER = os.path.join(CLIENTS, "task_server.mjs")
STATES = ("session", "user", "shared", "cluster")
FLAWS = ("exits", "hangs", "ignores")
RESTARTED = "seems to have tasks only in MCP 2026-07-28"


def connect(lab):
    return team.User(lab.nodes[0], "alice", key=lab.key).initialize()


@pytest.fixture(name="lab", scope="module")
def serve_upstreams():
    if not os.path.exists(NODE):
        pytest.skip("the official SDK is not installed: tools/deps/node.sh")
    servers = {
        state: {"command": NODE, "args": [SERVER, "tasks"], "state": state} for state in STATES
    }
    servers["plain"] = {"command": NODE, "args": [SERVER]}
    for flaw in FLAWS:
        servers[flaw] = {"command": sys.executable, "args": [server_path("probed_server.py"), flaw]}
    with Gateway(**servers) as lab:
        lab.settings.update(team.SETTINGS)
        lab.key = team.User(lab.serve(*servers).nodes[0], "alice").key
        yield lab


@pytest.mark.parametrize("state", STATES)
def test_task_tool(lab, state):
    """the first call of a task tool works, also for a client that knows nothing of tasks"""
    wait_until(lambda: lab.log.grep(f"{state}.*{RESTARTED}"), 60, "the probe has been answered")
    client = connect(lab)
    wait_until(lambda: client.call(f"{state}_era") == "modern", 60, "the process has restarted")
    assert client.call(f"{state}_export") == "exported"


def test_server_without_tasks_keeps_its_session(lab):
    """a server without tasks can still send its own requests, even after false evidence"""
    client = connect(lab)
    assert client.call("plain_era") == "legacy"
    assert not lab.log.grep(f"plain.*{RESTARTED}")

    mark = len(lab.log.text())
    client.call("plain_mislead")
    wait_until(lambda: lab.log.grep(f"plain.*{RESTARTED}", mark), 60, "the error is noticed")
    other = connect(lab)
    assert other.call("plain_era") == "legacy"
    other.call("plain_mislead")
    assert other.call("plain_era") == "legacy"
    assert lab.log.text()[mark:].count(RESTARTED) == 1


@pytest.mark.parametrize("flaw", FLAWS)
def test_server_that_mishandles_the_probe(lab, flaw):
    """a server that exits on, hangs on or ignores an unknown request serves the first call"""
    assert connect(lab).call(f"{flaw}_work") == "worked"
