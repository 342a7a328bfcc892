"""The verdict on an upstream's health, and the commands, alarm and metrics that show it."""

import time

import pytest

import team
from diagnostics import alarms
from failing_team import PRIVATE, failing_team, fragile, give_up
from host import previous_release
from lab import wait_until
from scrape import Metrics


def entries(nodes, name):
    return [up for node in nodes for up in node.wait_status()["upstreams"] if up["name"] == name]


def wait_counted(nodes, name, field, count):
    """Wait until the nodes' counts add up, and return their entries."""

    def counted():
        found = entries(nodes, name)
        total = sum(up[field] for up in found)
        rerouted = sum(up["recent_rerouted"] for up in found)
        return total - rerouted == count and found

    return wait_until(counted, 60, f"{name} has {count} {field}")


def wait_failing(nodes, name, count):
    wait_until(
        lambda: sum(up["failing"] for up in entries(nodes, name)) == count,
        60,
        f"{name} is failing on {count} nodes",
    )


def output(node, *command, code=0):
    return " ".join(node.admin(*command, code=code).stdout.split())


def test_calls_spread_over_three_nodes():
    """failures count on whichever node they happen, all outputs agree, and five successes clear the flag"""
    with failing_team() as lab:
        first, second, third = lab.serve().nodes

        lab.get_tool_errors(lab.alice, 15)
        found = wait_counted(lab.nodes, "search", "recent_tool_errors", 15)
        assert not any(up["failing"] for up in found)
        lab.get_tool_errors(lab.bob, 15)
        wait_failing(lab.nodes, "search", 2)
        assert Metrics(first).value("erlmcp_upstream_failing", server="search") == 1
        report = output(third, "upstreams", "search", code=1)
        assert "cause: at least 10 calls in a row returned a tool error" in report
        assert "15 calls, 0% failed, 100% tool errors" in report

        lab.get_http_errors(12)
        wait_until(
            lambda: "cause: many of the latest calls failed, last: remember: "
            in output(third, "upstreams", "web", code=None),
            60,
            "web is failing",
        )
        lab.web.bad = None
        client = team.User(third, "alice", key=lab.alice.key).initialize()
        for _ in range(5):
            assert "HTTP 500" not in client.call("web_read")
        wait_failing(lab.nodes, "web", 0)

        wait_until(
            lambda: "upstream calls failing: search: at least 10 calls" in output(third, "status"),
            60,
            "a node without calls shows the alarm",
        )
        assert PRIVATE not in report + output(third, "status") + first.log.text()
        for _ in range(5):
            lab.bob.call("search_node")
        wait_failing(lab.nodes, "search", 0)
        wait_until(
            lambda: "upstream_failing" not in alarms(first) | alarms(second), 60, "the alarm ends"
        )

        lab.crash(40)
        for up in wait_counted(lab.nodes, "crashy", "recent_failures", 80):
            assert up["calls_done"] >= up["calls_failed"]
        wait_until(
            lambda: any(up["failing"] for up in entries(lab.nodes, "crashy")), 60, "it is failing"
        )


def block_on_a_question(lab):
    """Start a call whose question gets no answer, and three that wait behind it. Returns them."""
    client = team.User(lab.alice.node, "alice", key=lab.alice.key).initialize(elicitation={})
    calls = []
    for number in range(4):
        arguments = {"how": "ask", "text": str(number)}
        message = client.message("tools/call", name="asking_quote", arguments=arguments)
        calls.append((client, message["id"], client.transmit("POST", message)))
    wait_until(
        lambda: sum(up["calls"] for up in entries(lab.nodes, "asking")) == 4, 60, "the calls wait"
    )
    return calls


def test_hung_server():
    """calls that hang flag a server, and fail if their clients give up, unless those do so quickly"""
    servers = {name: fragile("user") | {"timeout": 30} for name in ("asking", "hung")}
    with failing_team(**servers) as lab:
        first = lab.serve(*servers).nodes[0]
        blocked = block_on_a_question(lab)
        give_up(lab.hang("search", 2))
        calls = lab.hang("hung", 2)  # no node has three
        wait_failing(lab.nodes, "hung", 2)
        assert "cause: no response or progress for " in output(first, "upstreams", "hung", code=1)
        wait_until(
            lambda: sum(up["stalled_calls"] for up in entries(lab.nodes, "hung")) == 4,
            60,
            "all calls have stalled",
        )
        assert not any(up["stalled_calls"] for up in entries(lab.nodes, "asking"))
        give_up(calls + blocked)
        found = wait_counted(lab.nodes, "hung", "recent_failures", 4)
        assert {up["failing_kind"] for up in found} == {"timeouts", None}
        assert output(first, "calls", "--outcome", "canceled").count(" search ") == 4
        assert not any(up["failing"] for up in entries(lab.nodes, "search"))


@pytest.mark.timing
def test_clients_give_up_early():
    """the silence of calls adds up, although each is canceled before it could stall"""
    with failing_team(hung=fragile("shared") | {"timeout": 10}) as lab:
        lab.serve("hung")

        def fails_after_another_round():
            calls = lab.hang("hung", 1)
            time.sleep(2)  # the clients' patience
            give_up(calls)
            return any(up["recent_failures"] and up["failing"] for up in entries(lab.nodes, "hung"))

        wait_until(fails_after_another_round, 30, "it is failing")


@pytest.mark.timing
def test_official_client_gives_up():
    """with all defaults, the calls on which the official client gives up are failures everywhere"""
    with failing_team() as lab:
        first = lab.serve().nodes[0]
        with lab.official_clients_give_up(lab.url.split(",")[0], "search", 3):
            wait_failing(lab.nodes, "search", 1)
            wait_until(lambda: "upstream_failing" in alarms(first), 60, "the alarm is raised")
        wait_counted(lab.nodes, "search", "recent_failures", 6)
        assert output(first, "calls", "--outcome", "error").count("the client gave up") == 6
        assert "6 calls, 100% failed" in output(first, "upstreams", "search", code=1)
        assert not first.log.grep("Alarm cleared: upstream")


def test_with_the_previous_release():
    """nodes of both releases judge their calls together"""
    with failing_team(hung=fragile("user") | {"timeout": 20}) as lab:
        new, old, _ = lab.nodes
        old.release = previous_release()
        lab.serve("hung")
        lab.get_tool_errors(lab.alice, 5)
        lab.get_tool_errors(lab.bob, 5)
        wait_failing([new, old], "search", 2)
        assert "cause: at least 10 calls" in output(new, "upstreams", "search", code=1)

        # The old node reads past the news of stalled calls.
        lab.hang("hung", 3)
        wait_failing([new], "hung", 1)
        for _ in range(5):
            lab.alice.call("search_node")
        wait_failing([new, old], "search", 0)
