"""Every diagnostic reports rejected nodes and clients, with the fix.

Without these reports, a rejected node looks partitioned or dead, and a rejected client appears to
have a network problem.
"""

import json
import subprocess
import sys

from diagnostics import LONG_COUNTDOWN, examine, member, text
from lab import COOKIE, WAIT_TIMEOUT_S, Lab, boottime, wait_until
from rollout import wait_ready
from store import Cluster

FILES = 134  # a descriptor limit that leaves 16 HTTP connection slots
HTTP = 8080
OTHER_COOKIE = COOKIE + "-rotated"


def wait_alarm(node, word):
    """Wait until the named alarm is active on the node, and return its text."""

    def active_alarm():
        return next(
            (one["text"] for one in node.status().get("alarms", []) if one["word"] == word), None
        )

    return wait_until(active_alarm, WAIT_TIMEOUT_S, f"{node} has the alarm {word}")


def http_get(node, path):
    """Request the path from the node's own host and return the body."""
    return node.shell(
        "curl", "-s", "-m", "5", f"http://{node.lab.fabric.address(node.host)}:{HTTP}{path}"
    ).stdout


def one_line(report):
    """Collapse wrapped text into one line."""
    return " ".join(report.split())


def restart_with(node, **settings):
    """Restart the node with changed settings."""
    assert node.stop() == 0
    node.settings.update(settings)
    node.start()


def test_wrong_cookie():
    """all nodes report a cookie mismatch, and a restart with the correct cookie clears it"""
    with Lab(3, **LONG_COUNTDOWN) as lab:
        lab.start()
        victim = lab.follower()
        others = lab.others(victim)
        restart_with(victim, ERLANG_COOKIE=OTHER_COOKIE)
        # Every node reports the same alarm text.
        texts = {wait_alarm(node, "wrong_cookie") for node in lab.nodes}
        assert len(texts) == 1 and texts.pop().startswith(
            f"wrong cookie: {victim.name} is running but"
        ), texts
        for node in others:
            status = node.wait_status()
            assert member(status, victim)["refused"] == "wrong_cookie", status
            assert f"{victim.name} is up but has a different cookie" in status["why"], status["why"]
        shown = text(others[0], "cluster", "status")
        assert (
            "CUT" not in shown and "REF" in shown and shown.count("ALARM wrong cookie") == 1
        ), shown
        # The rejected node must blame the cookie rather than the network.
        health = wait_until(
            lambda: (lambda report: report["reason"] == "wrong_cookie" and report)(
                json.loads(http_get(victim, "/health"))
            ),
            WAIT_TIMEOUT_S,
            "/health reports the wrong cookie",
        )
        assert not health["ready"] and "does not resolve automatically" in health["remedy"], health
        explained = one_line(text(victim, "explain", code=0))
        assert (
            "Remedy This does not resolve automatically. Give this node the cookie" in explained
        ), explained
        # An operator's shell may have the correct cookie, so the peers accept it while rejecting the node.
        _, levels, report = examine(victim, ERLANG_COOKIE=COOKIE)
        assert "failure" in levels["cookie"] and levels["quorum"] == {"failure"}, report
        assert "the running node has a different cookie" in report, report
        # With the wrong cookie, the timeline cannot query the peers, so their state is unknown.
        report = one_line(text(victim, "timeline"))
        assert all(f"{node.name} unknown" in report for node in others), report
        restart_with(victim, ERLANG_COOKIE=COOKIE)
        lab.wait_fully_connected()
        for node in lab.nodes:
            wait_until(
                lambda n=node: n.wait_status()["alarms"] == [],
                WAIT_TIMEOUT_S,
                f"{node} has no alarm left",
            )
        report = one_line(text(others[0], "timeline"))
        assert "SIGTERM" in report and "ALARM: wrong cookie" in report, report


def test_cookie_rotation():
    """a rolling cookie change loses no data and interrupts service only during the second restart"""
    with Cluster() as c:
        c.wait_put(1, 7)
        first, second, third = c.nodes
        restart_with(first, ERLANG_COOKIE=OTHER_COOKIE)
        wait_alarm(first, "wrong_cookie")
        c.wait_put(third, 8)
        restart_with(second, ERLANG_COOKIE=OTHER_COOKIE)
        since = boottime()
        c.wait_put(second, 9)
        print(f"# the new majority writes after {boottime() - since:.1f} s")
        wait_until(
            lambda: third.name in wait_alarm(first, "wrong_cookie"),
            WAIT_TIMEOUT_S,
            f"the alarm names {third}",
        )
        restart_with(third, ERLANG_COOKIE=OTHER_COOKIE)
        c.assert_value_on_all_nodes(9)
        c.wait_fully_connected()


def test_duplicate_name():
    """a node with a live member's name reports the duplicate rather than unreachable peers"""
    with Lab(4, **LONG_COUNTDOWN) as lab:
        first, second, third, duplicate = lab.nodes
        names = ",".join(node.name for node in (first, second, third))
        lab.settings.update(ERLMCP_SEED_NODES=names, ERLMCP_QUORUM_SIZE="3")
        for node in (first, second, third):
            node.start()
        lab.wait_states((first, second, third), ("serving",))
        duplicate.settings["ERLMCP_NODE_NAME"] = third.name
        duplicate.start()
        assert "another running node named" in wait_alarm(duplicate, "duplicate_name")
        assert json.loads(http_get(duplicate, "/health"))["reason"] == "duplicate_name"
        lab.wait_states((first, second, third), ("serving",))
        alarm = wait_alarm(first, "duplicate_name")
        assert f"two running nodes are named {third}" in alarm
        assert f"at {lab.fabric.address(duplicate.host)} is" in alarm


def test_connection_limit_alarm():
    """every node shows the connection limit alarm, which names the cause and the top client address"""
    with Lab(3, **LONG_COUNTDOWN) as lab:
        victim, other, _ = lab.nodes
        for node in lab.nodes:
            node.start(under=("prlimit", f"--nofile={FILES}:{FILES}") if node is victim else ())
        lab.wait_fully_connected()
        wait_ready(victim)
        assert "limits" in examine(victim)[1]
        assert examine(victim)[1]["limits"] == {"warning"}
        assert victim.log.grep(
            "open file limit is 134, which allows only 16 HTTP connections instead of 14256"
        )
        flood_script = (
            "import socket, sys\n"
            "held = [socket.create_connection((sys.argv[1], 8080)) for _ in range(40)]\n"
            "print('all', flush=True)\n"
            "sys.stdin.read()\n"
        )
        with subprocess.Popen(
            lab.fabric.command(
                other.host, sys.executable, "-c", flood_script, lab.fabric.address(victim.host)
            ),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        ) as process:
            assert process.stdout.readline() == "all\n"
            report = wait_alarm(victim, "http_connection_limit")
            assert (
                "all 16 slots are in use" in report and "open file limit of 134" in report
            ), report
            assert lab.fabric.address(other.host) in report, report
            health = wait_until(
                lambda: (h := json.loads(http_get(victim, "/health")))["reason"] != "standing_still"
                and h,
                WAIT_TIMEOUT_S,
                "the event loop is not stalled",
            )
            assert health["ready"] and health["reason"] == "http_connection_limit", health
            for node in lab.nodes:
                wait_until(
                    lambda n=node: "ALARM HTTP connection limit reached"
                    in text(n, "cluster", "status"),
                    WAIT_TIMEOUT_S,
                    f"{node} shows the alarm of {victim}",
                )
            assert "HTTP connection limit reached" in one_line(text(victim, "explain", code=0))
            assert "failure" in examine(victim)[1]["alarms"]
            assert "ALARM: HTTP connection limit reached" in one_line(text(other, "timeline"))
            process.stdin.close()
