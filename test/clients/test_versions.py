"""The pinned and the newest release of each client work with the default settings."""

import contextlib
import json
import pathlib
import shutil

import pytest

import agents
import fabric
import mcp
from http_upstream import Handler, HttpUpstream
from lab import Lab, wait_until
from recording_agents import CLIENTS, STARTUP_TIMEOUT_S, CopilotCli

NEWEST = agents.HERE / "newest/node_modules"
LOST = "state was lost"

pytestmark = [
    pytest.mark.needs("third-party program"),
    pytest.mark.parametrize("release", ["pinned", "newest"]),
]


class PageHandler(Handler):
    def call(self, message):
        arguments = message.get("params", {}).get("arguments", {})
        if arguments.get("fail"):
            error = {"code": -32602, "message": "no such cursor"}
            self.respond(200, {"jsonrpc": "2.0", "id": message["id"], "error": error})
            return
        page = "a row of this page.\n" * arguments.get("rows", 1)
        result = {"content": [{"type": "text", "text": page}]}
        if arguments.get("structured"):
            result["structuredContent"] = {"body": page}
        self.answer(message, result)


@pytest.fixture
def site():
    """The test and its clients are in a namespace that reaches only the node."""
    if not (mcp.NODE and agents.PACKAGES.exists() and NEWEST.exists()):
        pytest.skip("the clients are not installed: make test-system AREA=clients")
    if reason := fabric.why_no_namespaces():
        pytest.skip(f"network namespaces are not available: {reason}")
    lab = Lab(1, ERLMCP_MCP_ALLOW_ANONYMOUS="true")
    with lab, lab.on_bridge(), HttpUpstream(host=lab.fabric.address(0)) as lab.web:
        node = lab.nodes[0]
        lab.web.RequestHandlerClass = PageHandler
        file = pathlib.Path(lab.directory, "servers.json")
        file.write_text(json.dumps({"mcpServers": {"web": {"url": lab.web.url}}}), encoding="utf-8")
        lab.settings["ERLMCP_MCP_SERVERS_FILE"] = str(file)
        lab.url = f"http://{lab.fabric.address(node.host)}:{mcp.PORT}/mcp"
        lab.start()
        wait_until(lambda: node.log.grep("MCP server web: 2 tool"), STARTUP_TIMEOUT_S, "web is up")
        yield lab


@pytest.mark.parametrize("client", [*CLIENTS, CopilotCli])
def test_agent(site, monkeypatch, release, client):
    """the client connects, and its model learns of lost state from every kind of response"""

    def call(**arguments):
        agent.start_turn([("web-remember", arguments)])
        wait_until(agent.idle, STARTUP_TIMEOUT_S, f"{client.title} has a result")
        return agent.results[-1]

    if release == "newest":
        monkeypatch.setattr(agents, "PACKAGES", NEWEST)
    manifest = agents.PACKAGES / client.package / "package.json"
    print(client.title, json.loads(manifest.read_text(encoding="utf-8"))["version"])
    servers = {"team": {"type": "http", "url": site.url}}
    with contextlib.closing(client(site.directory, servers).start()) as agent:
        wait_until(
            lambda: agent.tools or agent.process.poll() is not None,
            STARTUP_TIMEOUT_S,
            f"{client.title} starts",
        )
        assert agent.find_tool("web-remember"), agent.log.read_text(encoding="utf-8")
        assert "a row" in call()
        for arguments in {}, {"fail": True}, {"rows": 3000}, {"rows": 3000, "structured": True}:
            site.web.sessions.clear()
            assert LOST in call(**arguments), arguments
            call()
        site.web.sessions.clear()
        call(rows=10000)  # Claude Code shows none of this
        assert LOST in call()
        assert LOST not in call()


@pytest.mark.parametrize("mode", ["v1", "negotiating"])
def test_official_sdk(site, monkeypatch, tmp_path, release, mode):
    """the TypeScript SDKs open a session and call a tool"""
    if release == "newest":
        for script in "client.mjs", "sessionless.mjs":
            shutil.copy(pathlib.Path(mcp.CLIENTS, script), tmp_path)
        (tmp_path / "node_modules").symlink_to(NEWEST)
        monkeypatch.setattr(mcp, "CLIENTS", str(tmp_path))
    with contextlib.closing(mcp.Client(mode, site.url)) as client:
        assert client.session
        assert "a row" in client.text(client.call("web_remember"))
