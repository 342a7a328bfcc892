"""A team on three nodes, and the three ways in which its upstreams fail."""

import contextlib
import json
import os
import pathlib
import subprocess
import unittest
import uuid

import team
from gateway import Gateway, rewrite
from http_upstream import HttpUpstream
from lab import server_path, wait_until
from mcp import CLIENTS, NODE

PRIVATE = "database connection refused"
SDK_TIMEOUT = "-32001"  # the official client's error code


def fragile(state):
    script = server_path("fragile_server.py")
    return {"command": "python3", "args": [script], "state": state, "env": {"LAB": "${LAB}"}}


class FailingTeam(Gateway):
    """Alice and Bob call through different nodes, and Olga is the operator."""

    def __init__(self, mode):
        self.mode = mode
        super().__init__(3)
        self.web = None
        self.alice = self.bob = None
        rules = pathlib.Path(self.directory, "rules.json")
        grants = [
            {"users": ["olga"], "operator": True},
            {"users": ["alice", "bob"], "upstreams": ["*"]},
        ]
        rules.write_text(json.dumps({"rules": grants}), encoding="utf-8")
        self.settings.update(team.SETTINGS, ERLMCP_MCP_RULES_FILE=str(rules))

    def serve(self, *up):
        super().serve("crashy", "search", "web", *up).wait_fully_connected()
        self.alice = team.User(self.nodes[0], "alice")
        self.bob = team.User(self.nodes[1], "bob")
        return self

    def crash(self, calls_each):
        """Have both users call a server that exits on every call."""
        for user in [self.alice, self.bob] * calls_each:
            assert "exited with status 1" in user.call("crashy_quote", text="gone", how="crash")

    def get_http_errors(self, calls):
        """Have one user get HTTP status 500 through each node in turn."""
        self.web.bad = "refused"
        for number in range(calls):
            node = self.nodes[number % len(self.nodes)]
            client = team.User(node, "alice", key=self.alice.key).initialize()
            assert "HTTP 500" in client.call("web_remember", word="a")

    def get_tool_errors(self, user, calls):
        for _ in range(calls):
            assert user.call("search_quote", text=PRIVATE) == PRIVATE

    def hang(self, server, calls_each):
        """Have both users start calls that the server receives and ignores. Returns them."""
        calls = []
        for user in [self.alice, self.bob] * calls_each:
            client = team.User(user.node, user.name, key=user.key).initialize()
            receipt = pathlib.Path(self.directory, uuid.uuid4().hex)
            arguments = {"how": "hang", "text": str(receipt)}
            message = client.message("tools/call", name=f"{server}_quote", arguments=arguments)
            calls.append((client, message["id"], client.transmit("POST", message)))
            wait_until(receipt.exists, 60, "the call has arrived")
        return calls

    @contextlib.contextmanager
    def official_clients_give_up(self, url, server, calls_each):
        """Have both users make calls that the server ignores, and wait at the end until they give up."""
        if not os.path.exists(NODE):
            raise unittest.SkipTest("Node.js is not installed")
        arguments = json.dumps({"how": "hang", "text": os.path.join(self.directory, server)})
        with contextlib.ExitStack() as stack:
            clients = []
            for user in self.alice, self.bob:
                words = [url, user.key, f"{server}_quote", arguments, str(calls_each)]
                command = [NODE, "give_up.mjs", *words]
                client = subprocess.Popen(
                    command, cwd=CLIENTS, env={}, stdout=subprocess.PIPE, text=True
                )
                stack.callback(stack.enter_context(client).kill)
                clients.append(client)
            yield
            for client in clients:
                assert client.communicate(timeout=120)[0].split() == [SDK_TIMEOUT] * calls_each


def give_up(calls):
    """Cancel the calls that FailingTeam.hang() has returned."""
    for client, request_id, connection in calls:
        assert client.cancel(request_id).status == 202
        connection.close()


@contextlib.contextmanager
def failing_team(mode="loopback", **servers):
    """Yield an unstarted FailingTeam. A Browser needs the mode "bridge", to have a port of its own."""
    with contextlib.ExitStack() as stack:
        lab = stack.enter_context(FailingTeam(mode))
        if mode == "bridge":
            stack.enter_context(lab.on_bridge())
        host = lab.fabric.address(0) if mode == "bridge" else "127.0.0.1"
        lab.web = stack.enter_context(HttpUpstream(host=host))
        web = {"url": lab.web.url}
        rewrite(lab, crashy=fragile("user"), search=fragile("shared"), web=web, **servers)
        yield lab
