"""Client isolation with real software: two LangChain programs, Playwright MCP and Chromium."""

import json
import os
import shutil
import subprocess
import tempfile

import pytest

from isolation import AGENTS, PLAYWRIGHT, serve
from mcp import NODE

SECRET = "alice-private-page"

pytestmark = pytest.mark.needs("third-party program")


class Agent(subprocess.Popen):
    def __init__(self, url):
        super().__init__(
            [NODE, "agent.mjs", url],
            cwd=AGENTS,
            text=True,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )

    def call(self, name, **arguments):
        print(json.dumps({"name": name, "arguments": arguments}), file=self.stdin, flush=True)
        return self.stdout.readline()


def test_agents_get_separate_browsers():
    """two LangChain programs with default settings do not see each other's Playwright page"""
    chromium = shutil.which("chromium")
    if not (chromium and os.path.exists(PLAYWRIGHT) and os.path.exists(NODE)):
        pytest.skip("packages are missing: run tools/deps/node.sh and tools/deps/browser.sh")
    # The unreachable proxy keeps Chromium's background requests on this host.
    upstream = [
        NODE,
        PLAYWRIGHT,
        "--headless",
        "--isolated",
        "--no-sandbox",
        "--executable-path",
        chromium,
        "--proxy-server",
        "http://127.0.0.1:1",
    ]
    with tempfile.TemporaryDirectory() as directory, serve(
        "--", *upstream, cwd=directory
    ) as url, Agent(url) as alice, Agent(url) as bob:
        alice.call("browser_navigate", url=f"data:text/html,<h1>{SECRET}</h1>")
        page = bob.call("browser_snapshot")
        assert SECRET not in page and "about:blank" in page, page
        page = alice.call("browser_snapshot")
        assert SECRET in page, page
