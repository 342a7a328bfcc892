"""Scripted conversations with browser servers, directly and through three nodes."""

import json
import os
import re
import shutil
import tempfile

import pytest

from conversation import Direct, RoundRobin, assert_same
from differential import cluster
from everything import normalize_list
from isolation import AGENTS, PLAYWRIGHT
from mcp import NODE

DEVTOOLS = os.path.join(
    AGENTS,
    "node_modules",
    "chrome-devtools-mcp",
    "out",
    "Default",
    "gen",
    "src",
    "bin",
    "chrome-devtools-mcp.js",
)
PROXY = "http://127.0.0.1:1"  # unreachable, which keeps Chromium's background requests on this host
# The heading ends inside an emoji, so it contains an unpaired surrogate.
PAGE = (
    "data:text/html,<title>Test</title><h1></h1><input aria-label=Name>"
    "<script>document.querySelector('h1').textContent='Nice \\u{1f600}'.slice(0,6)</script>"
)
VALUES = (
    "() => ({cut: '\\u{1f600}'.slice(0, 1), nul: '\\0', big: 2 ** 70, long: 'x\\n'.repeat(100000)})"
)

pytestmark = pytest.mark.needs("third-party program")


def converse(client, calls):
    steps = {"tools/list": normalize_list(client.request("tools/list"))}
    for number, (name, arguments) in enumerate(calls):
        response = client.request("tools/call", name=name, arguments=arguments)
        text = json.dumps(response.get("result", response.get("error")))
        steps[f"{number} {name}"] = re.sub(
            r"\d{4}-\d\d-\d\dT[-\d]+Z", "TIME", text
        )  # in file names
    return steps


def compare(script, options, calls, env=None):
    chromium = shutil.which("chromium")
    if not (chromium and os.path.exists(script) and os.path.exists(NODE)):
        pytest.skip("packages are missing: run tools/deps/node.sh and tools/deps/browser.sh")
    args = [
        script,
        "--headless",
        "--isolated",
        "--executable-path",
        chromium,
        "--proxy-server",
        PROXY,
        *options,
    ]
    with tempfile.TemporaryDirectory() as directory:
        with Direct(
            [NODE, *args], capabilities={}, cwd=directory, env={**os.environ, **(env or {})}
        ) as direct:
            expected = converse(direct, calls)
        entry = {"command": NODE, "args": args, "prefix": "", "cwd": directory, "env": env or {}}
        with cluster(3, browser=entry) as urls, RoundRobin(urls, capabilities={}) as proxied:
            assert_same(expected, converse(proxied, calls))
    assert "Nice" in str(expected), expected


def test_playwright():
    """Playwright MCP responds identically through three nodes"""
    compare(
        PLAYWRIGHT,
        ["--no-sandbox"],
        [
            ("browser_navigate", {"url": PAGE}),
            ("browser_snapshot", {}),
            ("browser_evaluate", {"function": VALUES}),
            (
                "browser_evaluate",
                {"function": "() => { document.querySelector('input').value = 'Ada' }"},
            ),
            ("browser_snapshot", {}),
            ("browser_tabs", {"action": "list"}),
            ("browser_navigate", {"url": 2**70}),
            ("browser_close", {}),
        ],
    )


def test_chrome_devtools():
    """chrome-devtools-mcp responds identically through three nodes"""
    compare(
        DEVTOOLS,
        ["--chrome-arg=--no-sandbox", "--no-usage-statistics", "--no-performance-crux"],
        [
            ("list_pages", {}),
            ("navigate_page", {"pageId": 1, "url": PAGE}),
            ("take_snapshot", {"pageId": 1}),
            ("evaluate_script", {"pageId": 1, "function": VALUES}),
            ("fill", {"pageId": 1, "uid": "1_2", "value": "Ada"}),
            ("take_snapshot", {"pageId": 1}),
            ("navigate_page", {"pageId": 1, "url": 2**70}),
        ],
        env={"CHROME_DEVTOOLS_MCP_NO_UPDATE_CHECKS": "1"},
    )
