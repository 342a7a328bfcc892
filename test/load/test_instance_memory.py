"""What the node keeps for an instance is charged to its user. See src/upstream/instance/memory.c."""

import contextlib
import http.server
import sys
import threading

import pytest

import sse
import team
from gateway import Gateway
from hoarding_server import Handler
from lab import server_path, wait_until
from node_memory import MIB, budget, resident_mib


@pytest.fixture(name="alice", params=["stdio", "http"])
def bystander(request):
    """A user whose instance must keep its state, on a node where each user's share is 16 MiB."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as web:
        threading.Thread(target=web.serve_forever, daemon=True).start()
        request.addfinalizer(web.shutdown)
        entry = {
            "stdio": {
                "command": sys.executable,
                "args": ["-BS", server_path("hoarding_server.py")],
            },
            "http": {"url": f"http://127.0.0.1:{web.server_port}"},
        }[request.param]
        with Gateway(up={**entry, "prefix": ""}) as lab:
            lab.settings.update(team.SETTINGS, ERLMCP_UPSTREAM_BUFFER_BYTES_MAX="32M")
            alice = team.User(lab.serve("up").nodes[0], "alice").initialize()
            assert alice.call("echo") == "1"
            yield alice
            assert alice.call("echo", padding="x" * MIB) == "2"


def sessions_of_bob(node, count):
    key = team.create_key(node, "bob")
    return [team.User(node, "bob", key).initialize(elicitation={}) for _ in range(count)]


def count_tools(user):
    page = user.request("tools/list")["result"]
    count = len(page["tools"])
    while "nextCursor" in page:
        page = user.request("tools/list", cursor=page["nextCursor"])["result"]
        count += len(page["tools"])
    return count


def test_large_catalogs_are_charged_and_released(alice):
    """Decoded, each of these catalogs would exceed the user's share."""
    for bob in sessions_of_bob(alice.node, 3):
        bob.call("list", shape="honest", pages=9, count=100)
        wait_until(lambda: count_tools(bob) == 903, 30, "all tools are listed")
        assert bob.call("item8_99") == "2"
    wait_until(lambda: budget(alice, "in_use") > 2 * MIB, 30, "the lists are charged")
    assert budget(alice, "refusals_total") == 0
    alice.node.admin("user", "block", "bob")
    wait_until(lambda: budget(alice, "in_use") == 0, 30, "the lists are released")


def test_lists_are_not_kept_decoded(alice):
    before = resident_mib(alice.node)
    cases = [("dense", False)] * 6 + [("denser", False), ("denser", True)] * 2
    for bob, (shape, endless) in zip(sessions_of_bob(alice.node, len(cases)), cases):
        bob.call("list", shape=shape, pages=1, count=1, endless=endless)
    assert resident_mib(alice.node) - before < 150
    wait_until(lambda: alice.node.log.grep("16 MiB when decoded"), 30, "the warning")


def test_unfinished_lists_are_discarded(alice):
    (bob,) = sessions_of_bob(alice.node, 1)
    bob.call("list", shape="long", pages=9, count=1, endless=True)
    wait_until(
        lambda: alice.node.log.grep("discarding the unfinished lists of an instance of user bob"),
        60,
        "the warning",
    )
    assert bob.call("echo") == "2"


def test_unanswered_requests_share_one_limit(alice):
    first, second = sessions_of_bob(alice.node, 2)
    with first.post("tools/call", name="ask", arguments={"count": 10, "size": MIB}):
        wait_until(lambda: budget(alice, "in_use") > 10 * MIB, 60, "the requests are charged")
        assert budget(alice, "refusals_total") == 0
        assert "upstream_buffer_bytes_max" in second.call("ask", count=10, size=MIB)
        wait_until(
            lambda: alice.node.log.grep("stopping an instance of user bob"), 30, "the warning"
        )
        wait_until(
            lambda: budget(alice, "refusals_total") == 1 and budget(alice, "in_use") < 12 * MIB,
            30,
            "the second instance is released",
        )


def test_answered_requests_stay_charged_until_the_call_ends(alice):
    """The node keeps them in its copy of the call's journal."""
    (bob,) = sessions_of_bob(alice.node, 1)
    with bob.post("tools/call", name="ask", arguments={"count": 5, "size": MIB}) as stream:
        questions = (m for m in sse.messages(stream) if m.get("method") == "elicitation/create")
        for _ in range(5):
            assert (
                bob.send(
                    "POST",
                    {
                        "jsonrpc": "2.0",
                        "id": next(questions)["id"],
                        "result": {"action": "decline"},
                    },
                ).status
                == 202
            )
        wait_until(
            lambda: budget(alice, "in_use") > 6 * MIB,
            30,
            "five copies and the last request are charged",
        )
        bob.send("DELETE")
        wait_until(lambda: budget(alice, "in_use") == 0, 30, "they are released")


def test_full_budget_evicts_the_largest_user(alice):
    """Each user stays within their share. A relayed request is charged twice."""
    with contextlib.ExitStack() as calls:
        for name, count, total in (("carol", 9, 10), ("bob", 13, 24), ("dave", 9, 0)):
            assert budget(alice, "refusals_total") == 0
            user = team.User(alice.node, name).initialize(elicitation={})
            calls.enter_context(
                user.post("tools/call", name="ask", arguments={"count": count, "size": MIB})
            )
            calls.callback(user.send, "DELETE")
            wait_until(
                lambda: budget(alice, "in_use") > total * MIB, 60, "the requests are charged"
            )
        wait_until(
            lambda: alice.node.log.grep("stopping an instance of user bob .* is exhausted"),
            30,
            "the warning",
        )
        wait_until(
            lambda: 20 * MIB < budget(alice, "in_use") < 21 * MIB,
            30,
            "the other two instances remain",
        )
        assert budget(alice, "refusals_total") == 1
    wait_until(lambda: budget(alice, "in_use") == 0, 30, "they are released")


@pytest.mark.parametrize("alice", ["http"], indirect=True)
def test_requests_that_outlast_their_calls_are_closed(alice):
    (bob,) = sessions_of_bob(alice.node, 1)
    Handler.disconnected.clear()
    for size in (0, MIB, MIB):
        assert bob.call("echo", stray=True, padding="x" * size).isdigit()
    wait_until(lambda: len(Handler.disconnected) >= 3, 10, "the node closes the requests")
    assert bob.call("echo") == "4"


@pytest.mark.parametrize("alice", ["http"], indirect=True)
def test_canceled_call_is_charged_while_it_awaits_its_task(alice):
    (bob,) = sessions_of_bob(alice.node, 1)
    assert bob.call("echo") == "1"
    task = bob.request(
        "tools/call", name="ask", arguments={"count": 0, "padding": "x" * MIB}, task={}
    )["result"]["task"]
    assert bob.call("echo") == "2"
    assert budget(alice, "in_use") < MIB
    bob.request("tasks/cancel", taskId=task["taskId"])
    wait_until(lambda: budget(alice, "in_use") > 2 * MIB, 10, "the body is charged")
    wait_until(lambda: budget(alice, "in_use") == 0, 30, "it is released")
