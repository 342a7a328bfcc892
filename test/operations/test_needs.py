"""One check names all that a node lacks, and the node notices repairs. See doc/guides/add-a-server.md."""

import json
import pathlib
import re
import sys

import pytest

import team
from gateway import KEY_SETTING, Gateway
from host import KERNEL_ABI, previous_release
from lab import WAIT_TIMEOUT_S, server_path, wait_until
from rollout import wait_ready, wait_unready

TOKEN = "the-credential"

# Its only tool returns whether it can write to the directory in $NOTES.
WRITER = """
import json, os, sys
def write():
    try:
        open(os.environ["NOTES"] + "/note", "w").close()
        return "written"
    except OSError:
        return "denied"
for message in map(json.loads, sys.stdin):
    result = {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}}, "serverInfo": {"name": "s"},
              "tools": [{"name": "write", "inputSchema": {"type": "object"}}]}
    if message.get("method") == "tools/call":
        result = {"content": [{"type": "text", "text": write()}]}
    known = message.get("method") in ("initialize", "tools/list", "tools/call", "ping")
    body = {"result": result} if known else {"error": {"code": -32601, "message": "Method not found"}}
    if "id" in message:
        print(json.dumps({"jsonrpc": "2.0", "id": message["id"], **body}), flush=True)
"""


def server(command="python3", **env):
    args = [server_path("credential_server.py")]
    return {"command": command, "args": args, "state": "shared", "sandbox": False, "env": env}


class Hosts(Gateway):
    """Each node has a home directory of its own, which stands for its host's files."""

    def __init__(self, n, **servers):
        super().__init__(n, **servers)
        self.settings.update(team.SETTINGS)
        self.with_secrets_key()
        for node in self.nodes:
            self.home(node).mkdir()
            node.settings["HOME"] = str(self.home(node))

    def home(self, node):
        return pathlib.Path(self.directory, f"home{self.nodes.index(node)}")

    def install(self, node, *names):
        for name in names:
            new = self.home(node) / "new"
            is_token = name.endswith(".token")
            new.write_text(TOKEN if is_token else f'#!/bin/sh\nexec {sys.executable} "$@"\n')
            new.chmod(0o700)
            new.rename(self.home(node) / name)

    def apply(self, node, servers, *options, code=0):
        path = pathlib.Path(self.directory, "proposed.json")
        path.write_text(json.dumps({"mcpServers": servers}), encoding="utf-8")
        done = node.admin("apply", "--servers", str(path), *options, code=code)
        return done.stdout + done.stderr


def nodes_named(lab, output, *words):
    """Return the nodes in the lines that have all of these words."""
    lines = [line for line in output.splitlines() if all(word in line for word in words)]
    return [node for node in lab.nodes if any(node.name in line for line in lines)]


def wait_rejection(lab, coordinator, servers, expected, *options):
    """Wait for one attempt that names every obstacle, since a member that stalls is left out."""

    def is_complete():
        output = lab.apply(coordinator, servers, *options, code=1)
        return all(nodes_named(lab, output, *words) == nodes for words, nodes in expected.items())

    wait_until(is_complete, WAIT_TIMEOUT_S, f"apply names {list(expected)}")


def findings(node):
    report = json.loads(node.admin("doctor", "--json", code=None).stdout)
    return [one for one in report["findings"] if one["check"] == "upstreams"]


def test_apply_joining_and_doctor():
    """each names all obstacles with their fixes, and a node that is held back notices the repairs"""
    wiki = server("~/runtime", TOKEN="${file:~/wiki.token}", OTHER="${secret:other}")
    servers = {"wiki": wiki, "notes": server("~/notes-runtime", TOKEN="${HOME}")}
    with Hosts(3) as lab:
        first, second, third = everyone = lab.serve().nodes
        lab.install(first, "runtime", "wiki.token", "notes-runtime")
        lab.install(second, "wiki.token")
        crashing = {"command": "sh", "args": ["-c", "echo broken >&2"], "sandbox": False}
        expected = {
            ('"wiki"', "no such program", "install it"): [second, third],
            ('"wiki"', "wiki.token", "install the file"): [third],
            ('"wiki"', "secret set other"): everyone,
            ('"notes"', "no such program"): [second, third],
        }
        wait_rejection(lab, first, servers, expected, "--dry-run")
        expected[('"crashing"', "broken")] = everyone
        wait_rejection(lab, third, servers | {"crashing": crashing}, expected)

        wiki["env"].pop("OTHER")
        lab.install(second, "runtime", "notes-runtime")
        third.stop()
        lab.wait_serving(first, second)
        lab.apply(first, servers)
        third.wipe()
        third.start()
        wait_unready(third, "upstream_missing", "wiki.token", "/runtime", "notes")
        (alarm,) = (one for one in third.status()["alarms"] if one["word"] == "upstream_missing")
        for word in "wiki.token", "/runtime: no such program", "notes", "roll back":
            assert word in alarm["text"]
        lacking = findings(third)
        assert [one["level"] for one in lacking] == ["failure"] * 3
        assert all("install" in one["remedy"] for one in lacking)
        assert findings(first) == []

        lab.install(third, "runtime", "wiki.token", "notes-runtime")
        wait_ready(third)
        assert findings(third) == []
        assert team.User(third, "alice").initialize().call("wiki_token") == TOKEN


def test_previous_release():
    """a coordinator of either release understands the other's reports"""
    servers = {"wiki": server("~/runtime", TOKEN="${file:~/wiki.token}")}
    with Hosts(2) as lab:
        old, new = lab.nodes
        old.release = previous_release()
        lab.serve()
        expected = {("wiki.token",): [old, new], ("no such program",): [old, new]}
        wait_rejection(lab, new, servers, expected)
        lab.install(old, "runtime", "wiki.token")
        wait_rejection(lab, old, servers, {words: [new] for words in expected})
        lab.install(new, "runtime", "wiki.token")
        assert "applied" in lab.apply(old, servers)

        # The longest alarm reaches the older member whole.
        many = {f"s{i}": server(TOKEN=f"${{file:~/{'long' * 20}.token}}") for i in range(8)}
        lab.install(old, "long" * 20 + ".token")
        lab.apply(old, many, "--force")
        new.restart()
        wait_until(
            lambda: "more. Correct this node"
            in " ".join(old.admin("status", code=None).text.split()),
            WAIT_TIMEOUT_S,
            "the older member shows the alarm",
        )


@pytest.mark.skipif(KERNEL_ABI < 2, reason="needs Landlock ABI 2")
def test_granted_directory_appears(tmp_path):
    """a process is replaced when its directory appears, but a file that it may have written is not read"""
    notes, inbox = tmp_path / "notes", tmp_path / "inbox"
    inbox.mkdir()
    writer = {
        "command": "/usr/bin/python3",
        "args": ["-BSc", WRITER],
        "state": "shared",
        "env": {"NOTES": str(notes)},
        "sandbox": {"write": [str(notes), str(inbox)]},
    }
    with Hosts(1, writer=writer, planted=server(TOKEN=f"${{file:{inbox}/a.token}}")) as lab:
        lab.settings.update(
            ERLMCP_UPSTREAM_SANDBOX="auto", ERLMCP_UPSTREAM_HOME_DIR=f"{lab.directory}/homes"
        )
        (node,) = lab.serve("writer").nodes
        alice = team.User(node, "alice").initialize()
        assert alice.call("writer_write") == "denied"
        assert any("is missing" in one["text"] for one in findings(node))

        (inbox / "a.token").write_text(TOKEN)
        notes.mkdir()
        wait_until(
            lambda: alice.call("writer_write") == "written", WAIT_TIMEOUT_S, "the server can write"
        )
        assert len(node.log.grep("has appeared")) == 1
        assert b"planted_token" not in alice.post("tools/list").read()
        node.admin("upstreams", "restart", "planted")
        lab.wait_listed("planted")


@pytest.mark.skipif(KERNEL_ABI < 2, reason="needs Landlock ABI 2")
def test_causes_in_upstreams(tmp_path):
    """a long list of causes ends with a whole one, and a program's mode is not blamed on the sandbox"""
    program = tmp_path / "program"
    program.write_text("#!/bin/sh\n")
    needy = server(**{f"TOKEN{i}": f"${{secret:token{i}}}" for i in range(8)})
    with Hosts(
        1, works=server(TOKEN=TOKEN), needy=needy, unmarked={"command": str(program)}
    ) as lab:
        lab.settings.update(
            ERLMCP_UPSTREAM_SANDBOX="auto", ERLMCP_UPSTREAM_HOME_DIR=f"{lab.directory}/homes"
        )
        (node,) = lab.serve("works").nodes

        def describe(name):
            return " ".join(node.admin("upstreams", name, code=None).stdout.split())

        wait_until(lambda: "not executable" in describe("unmarked"), WAIT_TIMEOUT_S, "it fails")
        assert "sandbox.read" not in describe("unmarked")
        assert re.search(r"set token\d`\. `doctor` on that node shows", describe("needy"))
        assert len([one for one in findings(node) if "needy" in one["text"]]) == 8


def test_restore(tmp_path):
    """a restore and its dry run refuse an old key, and name all that the backup's servers lack"""
    backup = str(tmp_path / "backup")
    with Hosts(1) as lab:
        (node,) = lab.serve().nodes
        key_file = pathlib.Path(lab.settings[KEY_SETTING])
        old_keys = key_file.read_text("ascii")
        node.admin("secrets-key", "rotate", str(key_file))
        wait_until(
            lambda: "all secrets use" in node.wait_status().get("key_rotation", ""),
            WAIT_TIMEOUT_S,
            "the cluster uses the new key",
        )
        new_keys = key_file.read_text("ascii")
        node.shell("sh", "-c", f"echo {TOKEN} | erlmcp-admin secret set known")
        env = {"TOKEN": "${file:~/wiki.token}", "A": "${secret:known}", "B": "${secret:unknown}"}
        printed = lab.apply(node, {"wiki": server("~/runtime", **env)}, "--force")
        assert "server wiki: added, but this node cannot start it yet" in printed
        node.admin("backup", backup)
        node.stop()
        node.wipe()

        printed = node.admin("restore", backup, "--dry-run").stderr
        assert len(printed.splitlines()) == 3
        for word in "wiki.token", "/runtime: no such program", "secret set unknown":
            assert word in printed

        key_file.unlink()
        assert "cannot use" in node.admin("restore", backup, code=1).stderr
        key_file.touch(0o600)
        key_file.write_text(old_keys, "ascii")
        for options in ["--dry-run"], []:
            printed = node.admin("restore", backup, *options, code=1).stderr
            assert f"{key_file} lacks key" in printed
        assert not pathlib.Path(node.data, "identity").exists()

        key_file.write_text(old_keys + printed.split('"')[1] + "\n", "ascii")  # declare it lost
        assert "apply --force" in node.admin("restore", backup, "--dry-run").stderr

        key_file.write_text(new_keys, "ascii")
        assert "wiki.token" in node.admin("restore", backup).stderr
