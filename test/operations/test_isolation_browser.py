"""Client isolation with real software: two LangChain programs, Playwright MCP and Chromium."""

import json
import os
import shutil
import subprocess
import tempfile

from mcp import HERE, NODE
from test_isolation import serve

import tap

AGENTS = os.path.join(os.path.dirname(HERE), "agents")
PLAYWRIGHT = os.path.join(AGENTS, "node_modules", "@playwright", "mcp", "cli.js")
SECRET = "alice-private-page"


class Agent(subprocess.Popen):
    def __init__(self, url):
        super().__init__([NODE, "agent.mjs", url], cwd=AGENTS, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def call(self, name, **arguments):
        print(json.dumps({"name": name, "arguments": arguments}), file=self.stdin, flush=True)
        return self.stdout.readline()


def test_agents_get_separate_browsers():
    """two LangChain programs with default settings do not see each other's Playwright page"""
    chromium = shutil.which("chromium")
    if not (chromium and os.path.exists(PLAYWRIGHT) and os.path.exists(NODE)):
        raise tap.Skip("packages are missing: run tools/node-deps.sh and tools/browser-deps.sh")
    # The unreachable proxy keeps Chromium's background requests on this host.
    upstream = [NODE, PLAYWRIGHT, "--headless", "--isolated", "--no-sandbox", "--executable-path", chromium,
                "--proxy-server", "http://127.0.0.1:1"]
    with tempfile.TemporaryDirectory() as directory, serve("--", *upstream, cwd=directory) as url, \
            Agent(url) as alice, Agent(url) as bob:
        alice.call("browser_navigate", url=f"data:text/html,<h1>{SECRET}</h1>")
        page = bob.call("browser_snapshot")
        assert SECRET not in page and "about:blank" in page, page
        page = alice.call("browser_snapshot")
        assert SECRET in page, page


if __name__ == "__main__":
    tap.main(globals())
