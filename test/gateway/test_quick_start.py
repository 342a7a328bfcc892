"""Runs doc/getting-started/quick-start.md offline, in a network namespace where port 8080 is free.

`make` is a dry run, because the build under test already exists. An official SDK client stands in
for Claude Code and connects to the URL of the `claude` command.
"""

import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import tempfile

import pytest

from lab import build_directory, wait_until
from mcp import CLIENTS, NODE, Client

TOP = pathlib.Path(__file__).resolve().parents[2]

pytestmark = [pytest.mark.default_timeouts, pytest.mark.timing]


def quick_start_commands():
    page = (TOP / "doc/getting-started/quick-start.md").read_text("utf-8")
    build = re.search(r"`(make .*?)`", page)[1]
    serve = re.search(r"^\$ (.*)", page, re.MULTILINE)[1]
    url = re.search(r"^Serving MCP at (.*)", page, re.MULTILINE)[1]
    connect = re.search(r"`(claude .*?)`", page)[1].replace("URL", url)
    return build, serve, connect


def start_offline(command, directory, output):
    """Start the command in a directory with build/erlmcp and the packages that npx would download."""
    (directory / "build").symlink_to(os.path.abspath(os.path.join(build_directory(), "src", "cmd")))
    (directory / "node_modules").symlink_to(os.path.join(CLIENTS, "node_modules"))
    (directory / ".npmrc").write_text(
        f"offline=true\nupdate-notifier=false\ncache={directory}/cache\n"
    )
    with output.open("w") as file:
        return subprocess.Popen(
            ["unshare", "--net", "sh", "-c", f"ip link set lo up && exec {command}"],
            cwd=directory,
            env={**os.environ, "TMPDIR": str(directory)},
            stdout=file,
            stderr=file,
        )


def test_quick_start():
    """The quick start serves a client, whose session survives a printed kill command"""
    build, serve, connect = quick_start_commands()
    subprocess.run(
        [*shlex.split(build), "--dry-run"], cwd=TOP, stdout=subprocess.DEVNULL, check=True
    )
    if not NODE or not shutil.which("npx"):
        pytest.skip("npx or the official clients are not installed: tools/deps/node.sh")
    if subprocess.run(["unshare", "--net", "true"], capture_output=True, check=False).returncode:
        pytest.skip("network namespaces are not available")
    with tempfile.TemporaryDirectory() as directory:
        output = pathlib.Path(directory, "output")
        server = start_offline(serve, output.parent, output)
        try:
            for pattern in (re.escape(connect), r"kill -9 \d+", r"\d+ tools"):
                wait_until(
                    lambda pattern=pattern: re.search(pattern, output.read_text()),
                    90,
                    f"output matches {pattern}",
                )
            client = Client(
                "v1", connect.split()[-1], under=("nsenter", "--net", "--target", str(server.pid))
            )
            assert client.text(client.call("echo", message="before")) == "Echo: before"
            subprocess.run(re.search(r"kill -9 \d+", output.read_text())[0], shell=True, check=True)
            response = client.end(client.call("echo", message="after"))
            assert "Echo: after" in str(response.get("result")), response
            client.close()
        finally:
            print(output.read_text())
            server.send_signal(signal.SIGINT)
            server.wait(timeout=30)
