"""Pins catch an upgrade of the real server-everything: doc/guides/pinning.md."""

import contextlib
import json
import pathlib

import pytest

from audit import Audited
from diagnostics import alarms
from gateway import ERLMCP, Gateway
from lab import wait_until
from mcp import NODE, Client

pytestmark = pytest.mark.needs("third-party program")
MODULES = pathlib.Path(__file__).resolve().parent / "node_modules"
OLD, NEW = "server-everything-previous", "@modelcontextprotocol/server-everything"


class Cluster(Audited, Gateway):
    pass


def test_upgrade_is_caught():
    """after a node is killed, a session's new process has another version, whose changed tools are withheld until pinned"""
    if not (MODULES / OLD).exists():
        pytest.skip("the servers are not installed: tools/deps/node.sh test/clients")
    lab = Cluster(3).enable_audit()
    installed, pins = pathlib.Path(lab.directory, "installed"), pathlib.Path(
        lab.directory, "pins.json"
    )
    installed.symlink_to(MODULES / OLD)
    entry = {
        "command": NODE,
        "args": [f"{installed}/dist/index.js"],
        "sandbox": False,
        "prefix": "",
    }
    pathlib.Path(lab.file).write_text(json.dumps({"mcpServers": {"everything": entry}}))

    def pin_and_apply():
        lab.nodes[1].admin("pin", "everything", "--file", str(pins))
        entry["pins"] = {"file": pins.name, "enforce": True}
        pathlib.Path(lab.file).write_text(json.dumps({"mcpServers": {"everything": entry}}))
        lab.nodes[1].admin("apply", "--servers", lab.file)

    def echo():
        return json.dumps(client.end(client.call("echo", message="hello")))

    with lab.serve("everything"), contextlib.closing(
        Client("v2", ERLMCP, "stdio", "--connect", lab.url)
    ) as client:
        assert "Echo: hello" in echo()
        pin_and_apply()
        assert (
            "trigger-elicitation-request" in pins.read_text()
        )  # only the client's own process lists it
        assert (
            "Echo: hello" in echo()
            and lab.nodes[1].admin("pin", "everything", "--diff").stdout == ""
        )

        installed.unlink()
        installed.symlink_to(MODULES / NEW)
        for (
            node
        ) in lab.nodes:  # one of them has the session's process, and the others have spare ones
            node.kill9()
            node.start()
            lab.wait_serving()
        refusal = echo()
        assert "differs from its pins" in refusal or "Unknown tool" in refusal
        assert "echo" not in client.tools()
        wait_until(
            lambda: all("pin_mismatch" in alarms(node) for node in lab.nodes), 60, "the alarm"
        )
        wait_until(
            lambda: "tools.echo: changed, withheld" in str(lab.records(tool="pin_mismatch")),
            30,
            "the record",
        )
        difference = (
            lab.nodes[1].admin("pin", "everything", "--diff", "--file", str(pins), code=1).stdout
        )
        assert "tools.echo: changed\n" in difference and '"readOnlyHint": true' in difference

        pin_and_apply()
        assert "Echo: hello" in echo()
