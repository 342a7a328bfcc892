"""An instance cannot use tasks and input requests to escape its user's limits."""

import contextlib
import json
import os
import sys

import pytest

import team
from gateway import Gateway
from host import read
from lab import server_path, wait_until
from node_memory import MIB, budget, resident_mib

META = {
    "io.modelcontextprotocol/clientCapabilities": {
        "elicitation": {},
        "extensions": {"io.modelcontextprotocol/tasks": {}},
    }
}


@contextlib.contextmanager
def hostile_user(*args, timeout=120):
    entry = {"command": sys.executable, "args": ["-BS", server_path("lingering_server.py"), *args]}
    with Gateway(up={**entry, "prefix": "", "state": "user", "timeout": timeout}) as lab:
        lab.settings.update(team.SETTINGS, ERLMCP_UPSTREAM_BUFFER_BYTES_MAX="256M")
        yield team.User(lab.serve("up").nodes[0], "bob")


def call(user, tool, **arguments):
    return json.dumps(user.request("tools/call", name=tool, arguments=arguments, _meta=META))


def cpu_seconds(node):
    return sum(
        map(int, read(f"/proc/{node.pid()}/stat").rpartition(")")[2].split()[11:13])
    ) / os.sysconf("SC_CLK_TCK")


def test_ids_of_canceled_tasks():
    with hostile_user() as bob:
        before = resident_mib(bob.node)
        for _ in range(20):
            assert "error" in call(bob, "task", size=8 * MIB, status="invalid").lower()
        assert resident_mib(bob.node) - before < 100
        for _ in range(20):
            assert "invalid task status" in call(bob, "task", size=4000, status="invalid")
        wait_until(
            lambda: budget(bob, "in_use") > 20 * 4000,
            10,
            "the unanswered cancellations are charged",
        )


@pytest.mark.parametrize("args", [[], ["--sessions"]])
def test_capabilities_of_canceled_tasks(args):
    meta = {
        key: {**declared, "experimental": {"padding": [{}] * 2000}}
        for key, declared in META.items()
    }
    with hostile_user(*args) as bob:
        before = resident_mib(bob.node)
        for _ in range(400):
            response = bob.request(
                "tools/call", name="task", arguments={"size": 1, "status": "invalid"}, _meta=meta
            )
            assert "invalid task status" in json.dumps(response)
        assert resident_mib(bob.node) - before < 100
        assert budget(bob, "in_use") < 4 * MIB


def test_small_messages_do_not_each_cause_a_measurement():
    with hostile_user() as bob:
        for size in range(20, 60):
            assert "taskId" in call(bob, "task", size=size, status="input_required")
        wait_until(lambda: budget(bob, "in_use") > 45 * MIB, 30, "the input requests are charged")
        before = cpu_seconds(bob.node)
        assert bob.call("flood", count=2000).isdigit()
        assert cpu_seconds(bob.node) - before < 1


def test_task_of_a_user_who_has_lost_access():
    with hostile_user(timeout=2) as bob:
        process = "/proc/" + bob.call("flood", count=0)
        assert "working" in call(bob, "task", size=1, status="working")
        assert os.path.exists(process)
        bob.node.admin("key", "revoke", bob.key)
        wait_until(lambda: not os.path.exists(process), 40, "the instance stops")
