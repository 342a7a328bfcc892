"""Lists expire although their servers announce no changes. See doc/concepts/catalog.md."""

import pathlib
import re

import pytest

import team
from http_upstream import Handler, HttpUpstream
from lab import WAIT_TIMEOUT_S, wait_until
from oauth_servers import OAuthHandler, ProtectedUpstream
from sign_in_cluster import SignInCluster

REFRESH_S = 300
SERVER = str(pathlib.Path(__file__).resolve().parents[1] / "support/servers/silent_server.py")


class GrantHandler(OAuthHandler):
    """Users get the server's `granted` tools as well, and a prompt until those change."""

    def answer(self, message, result, **headers):
        if "capabilities" in result:
            result = {**result, "capabilities": {**result["capabilities"], "prompts": {}}}
        if "tools" in result and self.user:
            own = [
                {"name": name, "inputSchema": {"type": "object"}} for name in self.server.granted
            ]
            result = {"tools": result["tools"] + own}
        Handler.answer(self, message, result, **headers)

    def call(self, message):
        if message["method"] != "prompts/list":
            super().call(message)
        elif self.user and self.server.granted != ["old"]:
            error = {"code": -32603, "message": "unavailable"}
            self.respond(200, {"jsonrpc": "2.0", "id": message["id"], "error": error})
        else:
            self.answer(message, {"prompts": [{"name": "greet"}]})


class HeaderHandler(GrantHandler):
    def serve_mcp(self, serve):
        self.user = self.headers["X-User"]
        serve()


@pytest.mark.timing
def test_every_kind_of_list(tmp_path):
    """own and common lists follow a change, while idle instances stop and stay stopped"""

    def listing(tool):
        names = [entry["name"] for entry in alice.request("tools/list")["result"]["tools"]]
        return {name.partition("_")[0] for name in names if name.endswith(f"_{tool}")}

    def methods_of(upstream):
        return [
            method
            for method, headers in web.received
            if headers.get("X-User") == f"{upstream} alice"
        ]

    def with_header(name, idle_s):
        return {
            "url": web.url,
            "state": "user",
            "idleTimeout": idle_s,
            "headers": {"X-User": name + " ${user:name}"},
        }

    file = tmp_path / "tools"
    file.write_text("old")
    process = {"command": "python3", "args": [SERVER, str(file)], "sandbox": False}
    with HttpUpstream() as web, ProtectedUpstream() as hosted:
        web.RequestHandlerClass, hosted.RequestHandlerClass = HeaderHandler, GrantHandler
        web.granted = hosted.granted = ["old"]
        entries = {
            "header": with_header("header", REFRESH_S + 120),
            "stopped": with_header("stopped", 20),
            "connected": {"url": hosted.url},
            "called": {"url": hosted.url},
            "session": {**process, "state": "session"},
            "shared": {**process, "state": "shared"},
        }
        with SignInCluster(1, provider=False, public_url="https://localhost", **entries) as lab:
            lab.settings.update(ERLMCP_FETCH_ALLOWED_NETWORKS="127.0.0.1/32")
            alice = team.User(lab.serve(*entries).nodes[0], "alice").initialize()
            browser = lab.sign_in("alice", key=alice.key)
            for name in "connected", "called":
                browser.open(re.search(r"then retry: (\S+)", alice.call(f"{name}_connect"))[1])
            wait_until(lambda: "called" in listing("old"), WAIT_TIMEOUT_S, "the login's tools")
            for tool in "header_remember", "stopped_remember", "called_remember", "session_old":
                alice.call(tool, word="a")
            wait_until(lambda: listing("old") == set(entries), WAIT_TIMEOUT_S, "the first lists")
            wait_until(lambda: "DELETE" in methods_of("stopped"), 90, "one instance stops")

            web.granted = hosted.granted = ["new"]
            file.write_text("new")
            wait_until(lambda: listing("old") == {"stopped"}, REFRESH_S + 60, "the lists expire")
            assert listing("new") == set(entries) - {"stopped"}
            prompts = alice.request("prompts/list")["result"]["prompts"]
            assert "connected_greet" in [prompt["name"] for prompt in prompts]
            wait_until(lambda: "DELETE" in methods_of("header"), 210, "a refreshed instance stops")
            assert methods_of("stopped")[-1] == "DELETE"
            alice.call("stopped_remember", word="b")
            wait_until(lambda: "stopped" in listing("new"), WAIT_TIMEOUT_S, "a call renews a list")
