"""The clients in examples/, given the URLs of all nodes, survive the failure of their call's owner."""

import os
import shutil
import subprocess
import tempfile

import pytest

from lab import TOP, WAIT_TIMEOUT_S
from mcp import CLIENTS, NODE, PORT, Tools

EXAMPLES = os.path.join(TOP, "examples")


def run_with_failover(*client, **settings):
    """Start a client, kill the node that executes its call, and return the result line."""
    with Tools() as lab:
        urls = ",".join(f"http://{lab.fabric.address(node.host)}:{PORT}/mcp" for node in lab.nodes)
        with subprocess.Popen(
            [*client, urls, "slow", '{"steps": 8}'],
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            **settings,
        ) as process:
            lab.worker().kill9()
            output, errors = process.communicate(timeout=WAIT_TIMEOUT_S)
    print(errors)
    assert process.returncode == 0, errors
    tools, result = (line for line in output.splitlines() if not line.startswith("progress: "))
    assert tools.startswith("tools: ") and "slow" in tools and "write" in tools, tools
    return result


def test_python():
    """the Python client, which uses only the standard library, survives a failover"""
    assert (
        run_with_failover("python3", os.path.join(EXAMPLES, "python", "client.py"))
        == "result: done"
    )


def test_typescript():
    """the TypeScript client, which uses the official SDK, survives a failover"""
    if not os.path.exists(NODE):
        pytest.skip("the official SDK is not installed: tools/deps/node.sh")
    with tempfile.TemporaryDirectory(prefix="erlmcp-example-") as directory:
        shutil.copy(os.path.join(EXAMPLES, "typescript", "package.json"), directory)
        shutil.copy(os.path.join(EXAMPLES, "typescript", "client.ts"), directory)
        os.symlink(os.path.join(CLIENTS, "node_modules"), os.path.join(directory, "node_modules"))
        assert run_with_failover(NODE, "client.ts", cwd=directory) == "result: done"


def test_erlang():
    """the Erlang client, which uses only OTP, survives a failover"""
    result = run_with_failover(os.path.join(EXAMPLES, "erlang", "client.escript"))
    assert result.startswith("result: {") and '"text":"done"' in result, result
