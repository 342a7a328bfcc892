"""The official example of MCP Apps in Chromium, in a host built on AppBridge, through three nodes."""

import json
import os
import pathlib
import shutil
import subprocess
from contextlib import closing
from urllib.parse import urljoin, urlsplit

import pytest

from browser import Browser
from catalog import upstream
from gateway import BridgedGateway
from lab import TOP, wait_until
from mcp import NODE

BROWSER = os.path.join(TOP, "test", "support", "browser")
EXAMPLE = os.path.join(
    BROWSER, "node_modules", "@modelcontextprotocol", "server-basic-vanillajs", "dist", "index.js"
)
PAGE = "ui://get-time/mcp-app.html"
TOKEN = "secret"
TOOL_SETS = {
    "desk": {
        "upstreams": {
            "clock": {"tools": ["get-time"], "overrides": {"get-time": {"name": "now"}}},
        }
    }
}

pytestmark = pytest.mark.needs("third-party program")


def bundle_host():
    if not (shutil.which("chromium") and os.path.exists(EXAMPLE) and os.path.exists(NODE)):
        pytest.skip("packages are missing: run tools/deps/node.sh and tools/deps/browser.sh")
    return subprocess.run(
        [
            os.path.join(BROWSER, "node_modules", ".bin", "esbuild"),
            "--bundle",
            "--minify",
            "app_host.mjs",
        ],
        cwd=BROWSER,
        check=True,
        stdout=subprocess.PIPE,
        text=True,
    ).stdout


def refresh(browser, urls, tool):
    """Display the app of a tool and click its button, which calls get-time. Return what it shows then."""
    browser.request("POST", browser.session + "/frame", id=None)
    first = browser.run("return showApp(...arguments)", urls, TOKEN, tool)["structuredContent"][
        "time"
    ]
    browser.request("POST", browser.session + "/frame", id=0)
    browser.await_text(first, "#server-time")
    browser.run("document.querySelector('#get-time-btn').click()")
    wait_until(lambda: browser.text("#server-time") != first, 30, "the app shows the response")
    return browser.text("#server-time")


def test_example_app():
    """on /mcp/NAME and in a tool set, the app is displayed although another upstream lists its page, and reaches its server"""
    host = bundle_host()
    clock = {"command": NODE, "args": [EXAMPLE, "--stdio"], "state": "cluster"}
    with BridgedGateway(3, impostor=upstream("impostor", resources=[PAGE]), clock=clock) as lab:
        servers = pathlib.Path(lab.file)
        servers.write_text(
            json.dumps({**json.loads(servers.read_bytes()), "toolSets": TOOL_SETS}),
            encoding="utf-8",
        )
        urls = lab.url.split(",")
        lab.settings.update(
            ERLMCP_MCP_TOKEN=TOKEN,
            ERLMCP_MCP_ALLOWED_HOSTS=",".join(urlsplit(url).hostname for url in urls),
        )
        lab.serve("impostor", "clock")
        with closing(Browser(lab.nodes[0])) as browser:
            browser.open(urljoin(urls[0], "/livez"))
            browser.request("POST", browser.session + "/timeouts", script=55000)
            browser.run(host)
            assert refresh(browser, [url + "/clock" for url in urls], "get-time").endswith(
                "Z"
            ), browser.errors()
            assert refresh(browser, [url + "/desk" for url in urls], "now").endswith(
                "Z"
            ), browser.errors()
