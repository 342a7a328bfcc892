"""The verdict on an upstream's health, and the commands, alarm and metrics that show it."""

import os
import time

import team
from diagnostics import alarms
from failing_team import PRIVATE, failing_team, fragile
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
            lambda: "cause: at least 10 calls in a row failed, last: remember: "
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


def give_up_on_calls(lab, name, patience_s):
    """Have each user cancel five calls that the server has received and ignored."""
    calls = []
    for number, user in enumerate([lab.alice, lab.bob] * 5):
        client = team.User(user.node, user.name, key=user.key).initialize()
        arguments = {"how": "hang", "text": os.path.join(lab.directory, f"{name}{number}")}
        message = client.message("tools/call", name=f"{name}_quote", arguments=arguments)
        calls.append((client, message["id"], client.transmit("POST", message)))
        wait_until(lambda path=arguments["text"]: os.path.exists(path), 60, "the call has arrived")
    time.sleep(patience_s)
    for client, request_id, connection in calls:
        assert client.cancel(request_id).status == 202
        connection.close()


def test_hung_server():
    """a server is flagged if its clients give up before the timeout, unless they do so quickly"""
    with failing_team(hung=fragile("shared") | {"timeout": 60}) as lab:
        lab.serve("hung")
        give_up_on_calls(lab, "search", 0)
        give_up_on_calls(lab, "hung", 6)  # a tenth of the timeout
        wait_until(
            lambda: "s without a response"
            in str([u["failing_cause"] for u in entries(lab.nodes, "hung")]),
            60,
            "it is failing",
        )
        assert not any(up["failing"] for up in entries(lab.nodes, "search"))


def test_with_the_previous_release():
    """nodes of both releases judge their calls together"""
    with failing_team() as lab:
        new, old, _ = lab.nodes
        old.release = previous_release()
        lab.serve()
        lab.get_tool_errors(lab.alice, 5)
        lab.get_tool_errors(lab.bob, 5)
        wait_failing([new, old], "search", 2)
        assert "cause: at least 10 calls" in output(new, "upstreams", "search", code=1)
