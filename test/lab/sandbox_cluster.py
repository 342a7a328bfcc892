"""Nodes that run the hostile server in the sandbox."""

import json
import os
import pathlib
import shutil
import sys
from unittest import SkipTest

import team
from gateway import Gateway
from host import KERNEL_ABI
from lab import TOP, server_path, wait_until

DEBIAN_12_ABI = 2
UNITS = os.path.join(TOP, "deploy", "systemd")
UNDER_SYSTEMD = (
    sys.executable,
    os.path.join(TOP, "test", "deploy", "sandbox.py"),
    os.path.join(UNITS, "erlmcp.service"),
    "--",
)


def sandboxed(servers, abi=None):
    """Return an unstarted node with the default sandbox. `servers` maps its directory to the entries."""
    if KERNEL_ABI < DEBIAN_12_ABI:
        raise SkipTest("this kernel has no Landlock ABI 2")
    lab = Gateway()
    top = pathlib.Path(lab.directory)
    shutil.copy(server_path("hostile_server.py"), top)
    (top / "servers.json").write_text(json.dumps({"mcpServers": servers(top)}), encoding="utf-8")
    lab.settings.update(team.SETTINGS, ERLMCP_UPSTREAM_SANDBOX="auto", HOME=str(top / "user"))
    (top / "user").mkdir()
    if abi is not None:
        lab.settings["ERLMCP_UPSTREAM_SANDBOX_ABI_MAX"] = str(abi)
    return lab


def hostile(top, **settings):
    return {"command": "python3", "args": [str(top / "hostile_server.py")], **settings}


def with_mounts(script):
    """Return a command prefix that runs a shell script in a new mount namespace."""
    return "unshare", "--mount", "sh", "-ec", script + '\nexec "$@"', "sh"


def start(lab, under, *upstreams):
    lab.nodes[0].start(under=under)
    lab.wait_serving()
    for name in upstreams:
        wait_until(
            lambda name=name: lab.log.grep(f"MCP server {name}: [0-9]+ tool"), 30, f"{name} is up"
        )
    return lab.nodes[0]


def until_killed(node, name, code):
    """Run code as a new user, keep the call open, and return the response as text."""
    code = f"try: exec({code!r})\nexcept OSError: pass\n__import__('time').sleep(25)"
    return json.dumps(
        team.User(node, name)
        .initialize()
        .request("tools/call", name="a_run", arguments={"code": code})
    )


def prepare_hostile_server(lab):
    """Prepare a lab. Returns its directory, and a function that makes an entry for the hostile server."""
    if KERNEL_ABI < 2:
        raise SkipTest("this kernel has no Landlock ABI 2")
    top = pathlib.Path(lab.directory)
    for name in "user", "code", "work":
        (top / name).mkdir()
    script = shutil.copy(server_path("hostile_server.py"), top / "code")
    lab.settings.update(team.SETTINGS, ERLMCP_UPSTREAM_SANDBOX="auto", HOME=str(top / "user"))

    def entry(*args, env=(), **settings):
        return {
            "command": "python3",
            "args": [script, *map(str, args)],
            "state": "user",
            "env": {"LAB": lab.directory, **dict(env)},
            **settings,
        }

    return top, entry
