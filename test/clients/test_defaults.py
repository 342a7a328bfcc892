"""Claude Code and Codex with their default settings, set up as in "Connecting your client".

The other tests make Codex wait for the gateway, and turn off both clients' search for tools.
"""

import contextlib
import json
import re
import shlex
import threading

import pytest

import agents
import fabric
import guides
import team
from client_logins import Terminal
from http_upstream import HttpUpstream
from lab import WAIT_TIMEOUT_S, wait_until
from mcp import PORT
from oauth_servers import OAuthHandler, ProtectedUpstream
from sign_in_cluster import SignInCluster

pytestmark = pytest.mark.needs("third-party program")


class HungHandler(OAuthHandler):
    def answer(self, message, result, **headers):
        self.server.release.wait(10 * WAIT_TIMEOUT_S)


def run_turn(agent, tool, arguments):
    agent.start_turn([(tool, arguments)])
    wait_until(agent.idle, WAIT_TIMEOUT_S, f"the model has the result of {tool}")
    return agent.results[-1]


class ClaudeCode(agents.ClaudeCode):
    program = "claude"

    def configure(self, url, headers):
        command, variables = super().configure(url, headers)
        # This is the default, except with another address for the model's API.
        variables["ENABLE_TOOL_SEARCH"] = "true"
        return [command[0], "-p", "Go.", "--allowedTools", "mcp__erlmcp"], variables

    def find_and_call(self, tool, arguments):
        name = "mcp__erlmcp__" + tool
        assert name not in self.tools
        run_turn(self, "ToolSearch", {"query": tool})
        assert name in self.tools
        return run_turn(self, tool.replace("_", "-"), arguments)


class Codex(agents.Codex):
    """Its default model finds and calls tools from JavaScript, which it passes to "exec"."""

    program = "codex"

    def configure(self, url, headers):
        result = super().configure(url, headers)
        text = (self.home / ".codex/config.toml").read_text(encoding="utf-8")
        provider = text[text.index("model_provider") : text.index("[mcp_servers.")]
        self.write_file(".codex/config.toml", provider)
        return result

    def respond(self, _peer, _path, request):
        if "input" not in request:
            return "application/json", "{}"
        results = [
            item["output"] for item in request["input"] if item["type"] == "custom_tool_call_output"
        ]
        ((call, name, script),) = self.next_calls(["exec"], results)
        item = {"type": "custom_tool_call", "call_id": call, "name": name, "input": script}
        return agents.named_events(
            {"type": "response.created", "response": {"id": call}},
            {"type": "response.output_item.done", "item": item},
            {"type": "response.completed", "response": {"id": call}},
        )

    def find_and_call(self, tool, arguments):
        name = "mcp__erlmcp__" + tool
        assert name in run_turn(self, "exec", "text(ALL_TOOLS.map((tool) => tool.name))")
        return run_turn(self, "exec", f"text(await tools.{name}({json.dumps(arguments)}))")


@pytest.fixture(name="site", scope="module")
def site_fixture():
    """Yield a cluster, and the key of a user whose connected server does not respond."""
    if not agents.PACKAGES.exists():
        pytest.skip("the clients are not installed: make test-system AREA=clients")
    if reason := fabric.why_no_namespaces():
        pytest.skip(f"network namespaces are not available: {reason}")
    with (
        fabric.private_loopback(),
        HttpUpstream() as web,
        ProtectedUpstream() as hung,
        SignInCluster(provider=False, web={"url": web.url}, hung={"url": hung.url}) as lab,
    ):
        hung.RequestHandlerClass, hung.release = HungHandler, threading.Event()
        alice = team.User(lab.serve("web", "hung").nodes[0], "alice").initialize()
        link = re.search(r"then retry: (\S+)", alice.call("hung_connect"))[1]
        assert "is connected" in lab.sign_in("alice", alice.key).open(link).text
        yield lab, alice.key
        hung.release.set()


@pytest.mark.parametrize("client", [ClaudeCode, Codex])
def test_tools_beside_hung_server(site, client):
    """the model finds and calls a server's tool in its first turn, while another server hangs"""
    lab, key = site
    commands = "".join(guides.blocks("guides/connecting.md", "sh", "Using an API key"))
    arguments = re.search(rf"^{client.program}( .*)", commands, re.MULTILINE)[1]
    with contextlib.closing(client(lab.directory, "", {})) as agent:
        address = lab.fabric.address(lab.nodes[0].host)
        agent.environment.update(URL=f"http://{address}:{PORT}/mcp", ERLMCP_KEY=key)
        with Terminal(agent, "sh", "-c", shlex.quote(agent.command[0]) + arguments) as terminal:
            terminal.succeed()
        agent.start()
        wait_until(lambda: agent.tools, WAIT_TIMEOUT_S, "the model is prompted")
        assert "marmalade" in agent.find_and_call("web_read", {"word": "marmalade"})
