"""Text from servers, clients and files cannot control the terminal of an operator."""

import contextlib
import json
import os
import pathlib
import pty
import re
import subprocess

import team
from gateway import ERLMCP, Gateway
from lab import server_path, wait_until

CONTROLS = "Before\x1b[31m\x1b]0;title\x07\x9b2J\r\x08\x7f\u202e\nForged After"
ONE_LINE = CONTROLS.replace("\n", " ")
ACTIVE = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]")


def server(failing_method):
    arguments = [server_path("escaping_server.py"), failing_method]
    return {"command": "python3", "args": arguments, "sandbox": False}


def write_json(lab, name, value):
    path = pathlib.Path(lab.directory, name)
    path.write_text(json.dumps(value), encoding="utf-8")
    return str(path)


def commands(lab):
    """Return the command lines whose output must quote outside text, and those that may."""
    added = {"mcpServers": {"new": server("none"), "bad": server("initialize")}}
    servers = write_json(lab, "added.json", added)
    invalid = write_json(lab, "invalid.json", {"mcpServers": {CONTROLS: {CONTROLS: CONTROLS}}})
    quoting = [
        *(["erlmcp-admin", name] for name in ("status", "upstreams", "servers", "doctor")),
        *(["erlmcp-admin", name] for name in ("explain", "timeline", "calls")),
        *(["erlmcp-admin", name, "--json"] for name in ("status", "upstreams", "calls")),
        *(["erlmcp-admin", "upstreams", name] for name in ("good", "broken")),
        ["erlmcp-admin", "cluster", "status"],
        ["erlmcp-admin", "logs", "broken"],
        ["erlmcp-admin", "apply", "--dry-run", "--servers", servers],
        ["erlmcp-admin", "show"],
        ["erlmcp", "validate", "--mcp-servers-file", invalid],
        ["erlmcp", "config", "--audit-log", ONE_LINE],
    ]
    others = [
        *(["erlmcp-admin", name] for name in ("metrics", "history", "in-flight")),
        ["erlmcp-admin", "upstreams", "unlisted"],
        ["erlmcp-admin", "usage", "--by", "user,tool"],
        ["erlmcp-admin", "apply", "--dry-run", "--servers", invalid],
        ["erlmcp-admin", "diff", "--servers", servers],
        ["erlmcp-admin", "rollback", "--dry-run"],
        ["erlmcp-admin", "pin", "good", "--file", "-"],
        ["erlmcp-admin", "can-i", "alice"],
        ["erlmcp-admin", "key", "list"],
        ["erlmcp-admin", "secret", "list"],
        ["erlmcp-admin", "user", "show", ONE_LINE],
        ["erlmcp", "status"],
        ["erlmcp", ONE_LINE],
    ]
    return quoting, others


def usage_errors(node):
    """Return a command line with controls in an unknown option for every administrative command."""
    names = re.findall(r"(?m)^  ([a-z-]+(?: [a-z-]+)?)  ", node.run("erlmcp-admin", "help").stdout)
    assert "cluster join" in names, names
    return [["erlmcp-admin", *name.split(), f"--{ONE_LINE}=x"] for name in names]


def test_outside_text_stays_text():
    """every command escapes what servers, clients and files say, and JSON keeps its values"""
    good = server("none")
    good["args"].append(CONTROLS)
    lab = Gateway(good=good, broken=server("initialize"), unlisted=server("prompts/list"))
    lab.settings.update(team.SETTINGS)
    lab.settings["ERLMCP_AUDIT_LOG"] = os.path.join(lab.directory, "audit.log")
    lab.settings["ERLMCP_AUDIT_LOG_ARGUMENTS"] = "true"
    with lab.serve("good"):
        node = lab.nodes[0]
        user = team.User(node, "alice").initialize()
        for name in ("good_work", "good_refuse", CONTROLS):
            user.request("tools/call", name=name, arguments={CONTROLS: CONTROLS})
        wait_until(lambda: "Before" in node.run("erlmcp-admin", "status").stdout, 60, "an alarm")

        quoting, others = commands(lab)
        problems = []
        for line in quoting + others + usage_errors(node):
            done = node.run(*line)
            output = done.stdout + done.stderr
            if ACTIVE.search(output) or re.search(r"(?m)^(Forged|\\x08)", output):
                problems.append((line, "is not escaped", output))
            if line in quoting and "Before" not in output:
                problems.append((line, "quotes nothing", output))
        assert not problems, "\n".join(f"{line} {what}:\n{text}" for line, what, text in problems)
        assert json.dumps(CONTROLS) in json.dumps(
            json.loads(node.run("erlmcp-admin", "upstreams", "--json").stdout)
        )


def test_own_colors_reach_the_terminal(tmp_path):
    """a command's own control sequences pass, while the same ones in its input do not"""
    ours, theirs = pty.openpty()
    with subprocess.Popen(
        [ERLMCP + "-admin", "doctor"],
        env={"HOME": str(tmp_path), "ERLMCP_DATA_DIR": str(tmp_path / "\x1b[35m")},
        stdout=theirs,
    ):
        os.close(theirs)
        output = b""
        with contextlib.suppress(OSError):  # EIO marks the end
            while chunk := os.read(ours, 4096):
                output += chunk
    os.close(ours)
    assert re.search(rb"\x1b\[3[123](;1)?m\w+\x1b\[0m", output), output
    assert rb"\x1b[35m" in output
    assert b"\x1b[35m" not in output
