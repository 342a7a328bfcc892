"""Playwright MCP over HTTP, which closes its browser if one of its pings is lost."""

import contextlib
import os
import shutil
import tempfile

import pytest

from gateway import Gateway
from http_upstream import free_port, running
from isolation import PLAYWRIGHT
from mcp import NODE

pytestmark = pytest.mark.needs("third-party program")


def test_pages_survive_a_rolling_restart():
    """idle sessions keep their pages while each of three nodes restarts"""
    chromium = shutil.which("chromium")
    if not (chromium and os.path.exists(PLAYWRIGHT) and os.path.exists(NODE)):
        pytest.skip("packages are missing: run tools/deps/node.sh and tools/deps/browser.sh")
    port = free_port()
    with contextlib.ExitStack() as stack:
        home = stack.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True))
        command = [NODE, PLAYWRIGHT, "--headless", "--isolated", "--no-sandbox"]
        command += ["--executable-path", chromium, "--output-dir", home]
        command += ["--host", "127.0.0.1", "--port", str(port)]
        # The unreachable proxy keeps Chromium's background requests on this host.
        command += ["--proxy-server", "http://127.0.0.1:1"]
        stack.enter_context(running(command, port, HOME=home, PATH=os.defpath))
        lab = stack.enter_context(Gateway(3, web={"url": f"http://localhost:{port}/mcp"}))
        lab.serve("web")
        clients = {
            f"page-{number}": stack.enter_context(contextlib.closing(lab.stdio_client()))
            for number in range(3)
        }
        for page, client in clients.items():
            assert page in client.call("web_browser_navigate", url=f"data:text/html,{page}")
        for node in lab.nodes:
            assert node.stop() == 0
            node.start()
            lab.wait_ready()
            lab.pass_time(10)  # beyond the interval and the timeout of a ping
        for page, client in clients.items():
            assert page in client.call("web_browser_snapshot")
