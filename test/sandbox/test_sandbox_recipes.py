"""What ordinary programs need from the sandbox, and what users and operators are told. See doc/guides/sandbox.md."""

import json
import os
import pathlib
import re

import pytest

import team
from gateway import Gateway, rewrite
from host import KERNEL_ABI
from lab import TOP, server_path, wait_until

REFERENCE = pathlib.Path(TOP, "doc", "guides", "sandbox.md")
HOSTILE = {"command": "python3", "args": [server_path("hostile_server.py")], "state": "user"}
POOL = "import concurrent.futures as f\nwith f.ProcessPoolExecutor(1) as pool: result = pool.submit(abs, -7).result()"


def cluster(n_nodes, **servers):
    if KERNEL_ABI < 2:
        pytest.skip("this kernel has no Landlock ABI 2")
    lab = Gateway(n_nodes)
    lab.settings.update(team.SETTINGS, ERLMCP_UPSTREAM_SANDBOX="auto")
    rewrite(lab, **servers)
    return lab


def report(node):
    return " ".join(node.admin("upstreams").text.split())


def test_process_pools():
    """Python's process pools work with the grant that `upstreams` and the reference name, and both say that it is shared"""
    text = REFERENCE.read_text("utf-8")
    recipe = json.loads(
        "{" + re.search(r"### Process pools in Python.*?```json\n(.*?)```", text, re.S)[1] + "}"
    )
    with cluster(1, a=HOSTILE) as lab:
        node = lab.serve("a").nodes[0]
        assert team.User(node, "alice").call("a_run", code=POOL).startswith("denied")
        wait_until(
            lambda: "/dev/shm in sandbox.write, where all users" in report(node),
            30,
            "the grant is named",
        )
        assert "all users share /dev/shm" not in report(node)
        rewrite(lab, a={**HOSTILE, **recipe})
        wait_until(
            lambda: "all users share /dev/shm" in report(node), 30, "the grant is shown as shared"
        )
        assert team.User(node, "bob").call("a_run", code=POOL) == "ok 7"
        assert (
            "each user can read the others' files"
            in node.run("erlmcp", "validate", "--json").stdout
        )


def test_files_of_ssh():
    """the public files of the SSH client are readable, unlike private ones and those of the server"""
    if os.geteuid() != 0 or not os.path.isdir("/etc/ssh"):
        pytest.skip("needs root and /etc/ssh")
    readable = ["ssh_config", "ssh_known_hosts", "ssh_config.d/public.conf"]
    hidden = ["ssh_config.d/private.conf", "ssh_host_ed25519_key", "sshd_config"]
    script = (
        f"mount -t tmpfs -o mode=755 none /etc/ssh; (cd /etc/ssh; umask 22; mkdir ssh_config.d; touch {' '.join(readable + hidden)}\n"
        'chmod 600 ssh_config.d/private.conf); exec "$@"'
    )
    with cluster(1, a=HOSTILE) as lab:
        lab.nodes[0].start(under=("unshare", "--mount", "sh", "-ec", script, "sh"))
        lab.wait_serving()
        wait_until(lambda: lab.log.grep("MCP server a: 1 tool"), 30, "the upstream is up")
        alice = team.User(lab.nodes[0], "alice")
        assert [
            name
            for name in readable + hidden
            if alice.call("a_run", code=f"open('/etc/ssh/{name}')") == "ok "
        ] == readable


def test_private_configuration_of_an_installation():
    """a program's installation is readable, except for the private files that configure npm and pip"""
    with cluster(1) as lab:
        prefix = pathlib.Path(lab.directory, "runtime")
        (prefix / "bin").mkdir(parents=True)
        (prefix / "etc").mkdir()
        (prefix / "etc").chmod(0o755)
        (prefix / "bin/server").write_text(
            "#!/usr/bin/python3\n" + pathlib.Path(HOSTILE["args"][0]).read_text("utf-8")
        )
        modes = {
            "bin/server": 0o755,
            "README": 0o600,
            "etc/public": 0o644,
            "etc/npmrc": 0o600,
            "pip.conf": 0o640,
        }
        for name, mode in modes.items():
            (prefix / name).touch()
            (prefix / name).chmod(mode)
        rewrite(lab, a={"command": str(prefix / "bin/server"), "state": "user"})
        alice = team.User(lab.serve("a").nodes[0], "alice")
        assert [
            name for name in modes if alice.call("a_run", code=f"open('{prefix / name}')") != "ok "
        ] == ["etc/npmrc", "pip.conf"]


def test_note_about_the_home():
    """the note mentions the home after a move to another node, but not after a crash"""

    def call(code):
        return json.dumps(alice.request("tools/call", name="a_run", arguments={"code": code}))

    with cluster(3, a=HOSTILE) as lab:
        lab.serve("a")
        alice = team.User(lab.nodes[0], "alice").initialize()
        home = alice.call("a_run", code="open('notes', 'w'); result = os.getcwd()")[3:]
        call("os._exit(1)")
        note = wait_until(
            lambda: "was restarted" in (text := call("open('notes')")) and text,
            30,
            "the server is back",
        )
        assert "denied" not in note and "home" not in note, note
        (owner,) = (
            node for node in lab.nodes if home.startswith(os.path.realpath(node.data) + "/")
        )
        owner.stop()
        alice.node = lab.others(owner)[0]
        note = wait_until(
            lambda: "was restarted" in (text := call("open('notes')")) and text,
            30,
            "the server has moved",
        )
        assert (
            "No such file" in note and "the files in its home directory stayed behind" in note
        ), note
