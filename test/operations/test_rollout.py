"""A node that cannot start an upstream that the others run. See "A bad rollout" in doc/operations/kubernetes-changes.md."""

import collections
import os
import pathlib
import sys

import busy
import team
from busy import Caller
from gateway import Gateway, rewrite
from host import previous_release
from http_upstream import HttpUpstream
from lab import WAIT_TIMEOUT_S, wait_until
from mcp_client import SESSIONLESS
from rollout import wait_may_stop, wait_ready, wait_unready
from scrape import get, readiness_agrees

STATES = ("session", "user", "shared", "cluster")


class Cluster(Gateway):
    """Three nodes with a stdio upstream for each state. Their command is the node's $PROGRAM."""

    def __init__(self, states, **servers):
        self.states = states
        self.servers = {
            **{
                state: busy.upstream(command="${PROGRAM}", state=state, prefix=f"{state}_")
                for state in states
            },
            **servers,
        }
        super().__init__(3, **self.servers)
        self.revoked = pathlib.Path(self.directory, "revoked")
        # The error is long enough to be cut within a character.
        program = (
            f'[ ! -e {self.revoked} ] && exec {sys.executable} "$@"; echo {"🔒" * 50} >&2; exit 1'
        )
        self.settings.update(team.SETTINGS, PROGRAM=self.script("good", program))
        self.acknowledged = collections.Counter()

    def script(self, name, text):
        path = pathlib.Path(self.directory, name)
        path.write_text(f"#!/bin/sh\n{text}\n", encoding="utf-8")
        path.chmod(0o755)
        return str(path)

    def ready(self):
        self.serve()
        for node in self.nodes:
            wait_until(
                lambda node=node: [
                    one["state"] in ("up", "idle", "elsewhere")
                    for one in node.status()["upstreams"]
                ]
                == [True] * len(self.servers),
                WAIT_TIMEOUT_S,
                f"{node} runs the upstreams",
            )
            wait_ready(node)
        self.key = team.create_key(self.nodes[0], "alice")
        return self

    def replace(self, node, **settings):
        node.stop(timeout=60)
        node.release = "erlmcp"
        for name in ("PROGRAM", "WEB", "ERLMCP_UPSTREAMS_OPTIONAL"):
            node.settings.pop(name, None)
        node.settings.update(settings)
        node.start()
        self.wait_serving(node)

    def check_calls(self, node, *sessions):
        """Call every stdio upstream at this node, in these sessions, in a new one and without one."""
        routes = [
            (client, f"{state}_")
            for client in (*sessions, Caller(node, "2025-11-25", key=self.key))
            for state in self.states
        ]
        routes.append((Caller(None, SESSIONLESS, "/mcp/shared", self.key), ""))
        for client, prefix in routes:
            assert (
                f"{prefix}write".encode() in client.open(node, client.message("tools/list")).read()
            )
            for tool in "write", "read":
                tag = os.urandom(8).hex()
                message = client.message(
                    "tools/call", name=prefix + tool, arguments={"tag": tag, "ms": 0}
                )
                assert client.send(node, message) == (200, tag), (client.version, prefix, tool)
                self.acknowledged.update([tag] if tool == "write" else [])
        assert busy.effects(self) == self.acknowledged


def test_upgrade_stops_at_wrong_installation():
    """among nodes of the previous release, a node without the upstreams' program is held back, and fails no call"""
    with HttpUpstream() as web, Cluster(STATES, web={"url": "${WEB}", "state": "shared"}) as lab:
        lab.settings["WEB"] = web.url
        for node in lab.nodes:
            node.release = previous_release()
        first, _, last = lab.ready().nodes
        session = Caller(last, "2025-06-18", key=lab.key)
        lab.replace(last, PROGRAM="/missing/python3", WEB="http://127.0.0.1:1/mcp")
        wait_until(
            lambda: readiness_agrees(last, "upstream_missing"),
            WAIT_TIMEOUT_S,
            "the node is held back",
        )
        wait_unready(
            last, "upstream_missing", "upstream session works on", "does not exist", "roll back"
        )
        for path in "/readyz", "/health":  # they need no credential
            assert not [
                word
                for word in ("session", "/missing", "does not exist")
                if word in get(last, path)[1]
            ]
        assert last.log.grep("held back by an upstream: upstream .* works on")
        wait_may_stop(last, first, 1, f"{last.name} cannot yet serve all")
        lab.check_calls(last, session)
        assert (
            b'"isError":true'
            not in session.open(
                last, session.message("tools/call", name="web_read", arguments={})
            ).read()
        )
        assert web.times("tools/call") == 1

        lab.replace(
            last, PROGRAM="/missing/python3", ERLMCP_UPSTREAMS_OPTIONAL="session,user,shared"
        )
        wait_unready(last, "upstream_missing", "upstream cluster works on", "no such program")
        lab.replace(last)
        wait_ready(last)
        wait_may_stop(last, first, 0)


def test_hanging_start():
    """a hanging start holds a node back while a member runs the upstream"""
    with Cluster(("session", "shared")) as lab:
        first, second, last = lab.ready().nodes
        lab.replace(last, PROGRAM=lab.script("hanging", "exec cat >/dev/null 3>&1"))
        wait_unready(last, "checking_upstreams", "it is still starting")
        wait_may_stop(first, second, 1, f"{last.name} cannot yet serve all")
        wait_may_stop(first, last, 0)
        second.kill9()  # the held node's vote is now needed
        lab.leader_without(second)
        lab.wait_states([first, last], ("degraded",))
        lab.check_calls(last)
        wait_unready(last, "checking_upstreams")


def test_hold_ends_when_no_member_has_the_upstream():
    """an upstream that can no longer start anywhere holds no node back"""
    # This needs its own cluster, because a member retests an upstream only once a minute.
    with Cluster(("session", "shared")) as lab:
        lab.settings["ERLMCP_MCP_FILES_SEED_ONLY"] = "true"
        first, second, _ = lab.ready().nodes
        # No new process can start anywhere, but the other nodes' shared ones are still running.
        lab.revoked.touch()
        lab.replace(second)
        wait_unready(second, "upstream_missing", "upstream shared works on")
        assert first.status()["serving"]
        del lab.servers["shared"]
        lab.wait_adopted()
        rewrite(lab, **lab.servers, added={"command": "false"})
        wait_ready(second)
        assert "upstream_missing" not in [alarm["word"] for alarm in second.status()["alarms"]]
        assert first.status()["serving"]


def test_members_do_not_hold_each_other():
    """after a full restart, a member becomes ready although each lacks an upstream that another runs"""
    with Cluster(("session",), other=busy.upstream(command="${OTHER}", prefix="other_")) as lab:
        first, second, _ = lab.nodes
        lab.settings["OTHER"] = lab.settings["PROGRAM"]
        lab.ready()
        for node in lab.nodes:
            node.kill9()
        for node, missing in (first, "PROGRAM"), (second, "OTHER"):
            node.settings[missing] = "/missing/python3"
            node.start()
        wait_until(
            lambda: first.status().get("serving") or second.status().get("serving"),
            WAIT_TIMEOUT_S,
            "a member is ready",
        )
