"""Secrets that the cluster stores, and the other repairs of an entry. See doc/reference/servers.md."""

import json
import os
import pathlib
import pty
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor

import team
from gateway import KEY_SETTING, Gateway, processes
from http_upstream import HttpUpstream
from lab import WAIT_TIMEOUT_S, server_path, wait_until

OLD, NEW = "first-credential", "second-credential"


def server(token="${secret:wiki}", **settings):
    args = [server_path("credential_server.py")]
    return {
        "command": "python3",
        "args": args,
        "sandbox": False,
        "env": {"TOKEN": token},
    } | settings


def feed(node, text, *arguments, code=0):
    """Run erlmcp-admin with this standard input, and return all that it prints."""
    path = pathlib.Path(node.lab.directory, "input")
    path.write_bytes(text if isinstance(text, bytes) else text.encode())
    done = node.shell("sh", "-c", 'exec erlmcp-admin "$@" <"$0"', str(path), *arguments)
    path.unlink()
    assert done.returncode == code, done
    return done.stdout + done.stderr


def set_secret(node, name, value, code=0):
    return feed(node, value, "secret", "set", name, code=code)


def edit(node, change, *options, code=0):
    document = json.loads(node.admin("show", "--servers", *options).stdout)
    change(document["mcpServers"])
    return feed(node, json.dumps(document), "apply", "--servers", "-", code=code)


def start(lab, *up):
    lab.settings.update(team.SETTINGS)
    return lab.with_secrets_key().serve(*up).nodes


def token_on(node, name="wiki"):
    return team.User(node, "alice").initialize().call(f"{name}_token")


def wait_token(node, value):
    alice = team.User(node, "alice")
    wait_until(
        lambda: b"wiki_token" in alice.post("tools/list").read(), WAIT_TIMEOUT_S, "it has the tool"
    )
    assert token_on(node) == value


def test_life_of_a_secret(tmp_path):
    """a secret is set, rotated during a call, resealed, and reaches new and restored members"""
    marker = tmp_path / "held"
    with ThreadPoolExecutor(1) as pool, Gateway(3, wiki=server(state="shared")) as lab:
        first, second, third = nodes = start(lab)
        assert re.search(r"wiki +not set +wiki", first.admin("secret", "list").stdout)
        assert "secret set wiki" in " ".join(first.admin("upstreams", code=1).stdout.split())
        assert set_secret(first, "wiki", OLD + "\n").count(": in force") == 3
        lab.wait_listed("wiki")
        assert [token_on(node) for node in nodes] == [OLD] * 3

        alice = team.User(third, "alice").initialize()
        held = pool.submit(alice.call, "wiki_token", hold=str(marker))
        wait_until(marker.exists, WAIT_TIMEOUT_S, "the call has started")
        printed = set_secret(second, "wiki", NEW)
        assert printed.count(": in force") == 3
        assert [token_on(node) for node in nodes] == [NEW] * 3
        marker.unlink()
        assert held.result() == "finished with [redacted]"
        assert "used by wiki" in first.admin("secret", "remove", "wiki", code=1).stderr

        for number, node in enumerate(nodes):  # two of them are followers
            assert set_secret(node, f"new{number}", OLD).count(": in force") == 3

        key_file = pathlib.Path(lab.settings[KEY_SETTING])
        first.admin("secrets-key", "rotate", str(key_file))
        wait_until(
            lambda: "all secrets use" in first.wait_status().get("key_rotation", ""),
            WAIT_TIMEOUT_S,
            "the secret is encrypted with the new key",
        )
        key_file.write_text(key_file.read_text("ascii").splitlines()[-1], "ascii")

        third.stop()
        assert f"{third.name}: not confirmed" in set_secret(first, "spare", OLD, code=3)
        third.wipe()
        third.start()
        lab.wait_serving()
        wait_token(third, NEW)

        backup = tmp_path / "backup"
        first.admin("backup", str(backup))
        for command in ("secret", "list"), ("secret", "list", "--json"), ("show", "--reveal"):
            printed += first.admin(*command).stdout
        printed += first.admin("calls", "--admin", "--json").stdout
        assert "set_secret" in printed
        for value in OLD, NEW:
            assert value not in printed + lab.log.text()
            assert value.encode() not in backup.read_bytes()
        assert (
            "only on the node"
            in first.admin("show", "--reveal", "--node", second.name, code=1).stderr
        )

        for node in nodes:
            node.kill9()
            node.wipe()
        first.admin("restore", str(backup))
        first.start()
        second.start()
        lab.wait_serving(first, second)
        first.admin("key", "reinstate")
        wait_token(first, NEW)


def test_places_and_bad_input():
    """a secret works in a header, a URL and a default, and a bad value or name changes nothing"""
    with HttpUpstream(secret="required") as web, HttpUpstream() as one, HttpUpstream() as other:
        header = {"url": web.url, "headers": {"Authorization": "Bearer ${secret:web}"}}
        with Gateway(wiki=server("${secret:wiki:-unset}${secret:more:-}")) as lab:
            (node,) = start(lab, "wiki")
            assert token_on(node) == "unset"
            set_secret(node, "wiki", f"\n \t{OLD} \r\n")
            assert token_on(node) == OLD

            assert "secret set web" in edit(node, lambda all_: all_.update(web=header), code=1)
            web.tokens = {OLD}
            set_secret(node, "web", OLD)
            set_secret(node, "url", one.url)
            edit(node, lambda all_: all_.update(web=header, moving={"url": "${secret:url}"}))
            assert "Bearer ${secret:web}" in node.admin("show").stdout
            lab.wait_listed("web", "moving")
            alice = team.User(node, "alice").initialize()
            assert alice.call("web_remember", word="a") == "a"
            assert alice.call("moving_remember", word="a") == "a"

            set_secret(node, "web", NEW)
            web.tokens = {NEW}
            assert alice.call("web_remember", word="b") == "a b"
            set_secret(node, "url", other.url)
            assert team.User(node, "bob").initialize().call("moving_remember", word="b") == "b"
            assert (one.times("tools/call"), other.times("tools/call")) == (1, 1)

            for name, value, message in (
                ("web", "\n", "is empty"),
                ("web", "two\nlines", 'upstream "web"'),
                ("web", b"\xff\xfea\0", "UTF-8"),
                ("web", "x" * 32769, "32 KiB"),
                ("url", "no URL", 'upstream "moving"'),
                ("a/b", "value", "a secret's name"),
            ):
                assert message in set_secret(node, name, value, code=1)
            assert alice.call("web_remember", word="c") == "a b c"
            set_secret(node, "large", "x" * 32768)
            node.admin("secret", "remove", "large")
            assert "no such secret" in node.admin("secret", "remove", "large", code=1).stderr
            listed = json.loads(node.admin("secret", "list", "--json").stdout)
            assert {secret["name"]: secret["used_by"] for secret in listed} == {
                "more": ["wiki"],
                "url": ["moving"],
                "web": ["web"],
                "wiki": ["wiki"],
            }
            exposed = server(args=["server.py", "${secret:wiki}"], sandbox={})
            assert "args[1] contains a secret" in edit(
                node, lambda all_: all_.update(exposed=exposed), code=1
            )


def test_secret_instead_of_a_path(tmp_path):
    """a secret that is written where a path belongs appears in no error"""
    secret, url = "${secret:misplaced}", "https://127.0.0.1:1/mcp"
    entries = {
        "token": {"url": url, "tokenFile": secret},
        "certificate": {"url": url, "clientCertFile": secret},
        "key": {"url": url, "clientCertFile": "/dev/null", "clientKeyFile": secret},
        "variables": server(OLD, envFile=secret),
        "directory": server(OLD, cwd=secret),
        "program": server(OLD, command=secret),
        "grant": server(OLD, sandbox={"read": [secret]}),
        "address": {"url": secret},
    }
    (tmp_path / "wiki.env").write_text(f"TOKEN={NEW}\n")
    with Gateway(wiki=server(env={}, envFile="${secret:path}"), **entries) as lab:
        (node,) = start(lab)
        set_secret(node, "path", str(tmp_path / "wiki.env"))
        wait_token(node, NEW)

        printed = set_secret(node, "misplaced", "confidential-" * 50, code=3)
        assert "cannot read ${secret:misplaced}" in printed
        printed += edit(node, lambda all_: all_.update(other=entries["token"]), code=1)
        for command in "status", "upstreams", "upstreams --json", "doctor", "calls --admin":
            printed += node.admin(*command.split(), code=None).text
        lines = (printed + lab.log.text()).splitlines()
        assert [line for line in lines if "confidential" in line] == []


def test_prompt():
    """on a terminal, the value is asked for and not shown"""
    with Gateway(wiki=server()) as lab:
        (node,) = start(lab)
        ours, theirs = pty.openpty()
        with subprocess.Popen(
            [lab.program("erlmcp-admin"), "secret", "set", "wiki"],
            stdin=theirs,
            stdout=theirs,
            stderr=theirs,
            env=node.environment(),
            start_new_session=True,
        ) as command, open(ours, "r+b", buffering=0) as terminal:
            os.close(theirs)
            shown = b""
            while b"not shown): " not in shown:
                shown += terminal.read(1024)
            terminal.write(f"{OLD}\n".encode())
            while b"in force" not in shown:
                shown += terminal.read(1024)
            assert command.wait(WAIT_TIMEOUT_S) == 0
        assert OLD.encode() not in shown
        wait_token(node, OLD)


def test_unavailable():
    """validate passes, and `secret set` names the state version or the key that it lacks"""
    with Gateway(wiki=server()) as lab:
        (node,) = lab.nodes
        done = node.run("erlmcp", "validate", "--json")
        assert done.returncode == 0, done
        (problem,) = (p for p in json.loads(done.stdout)["problems"] if p["unresolved"])
        assert "${secret:wiki}" in problem["message"]

        lab.settings.update(ERLMCP_STATE_VERSION_MAX="3")
        lab.serve()
        assert "state version 4" in set_secret(node, "wiki", OLD, code=1)
        del lab.settings["ERLMCP_STATE_VERSION_MAX"]
        node.restart()
        lab.wait_serving()
        wait_until(
            lambda: "no secrets key" in set_secret(node, "wiki", OLD, code=1),
            WAIT_TIMEOUT_S,
            "the cluster has state version 4",
        )


def test_reveal():
    """any entry can be edited with its values, and none with masks that would reach a new recipient"""
    with Gateway(wiki=server(OLD)) as lab:
        (node,) = start(lab, "wiki")

        def add_variable(servers):
            servers["wiki"]["env"]["WIKI_URL"] = "https://other.example.com"

        assert OLD not in node.admin("show").stdout
        assert "show --reveal" in edit(node, add_variable, code=1)
        edit(node, add_variable, "--reveal")
        assert token_on(node) == OLD
        assert '"reveal"' in node.admin("calls", "--admin", "--json").stdout


def test_restart_and_differing_files(tmp_path):
    """every node restarts a server without failing a call, and status names a file that one node missed"""
    marker = tmp_path / "held"
    wiki = server("${file:~/token}", state="shared")
    with ThreadPoolExecutor(1) as pool, Gateway(2, wiki=wiki) as lab:
        files = [tmp_path / node.name / "token" for node in lab.nodes]
        for node, file, value in zip(lab.nodes, files, (OLD, NEW)):
            file.parent.mkdir()
            file.write_text(value)
            node.settings["HOME"] = str(file.parent)
        first, second = start(lab, "wiki")
        assert "differs on" not in first.admin("status").stdout

        before = set(processes("credential_server", lab))
        held = pool.submit(
            team.User(first, "alice").initialize().call, "wiki_token", hold=str(marker)
        )
        wait_until(marker.exists, WAIT_TIMEOUT_S, "the call has started")
        assert first.admin("upstreams", "restart", "wiki").stdout.count(": restarting") == 2
        assert token_on(first) == OLD
        marker.unlink()
        assert held.result() == "finished with [redacted]"
        assert before
        wait_until(
            lambda: before.isdisjoint(processes("credential_server", lab)),
            WAIT_TIMEOUT_S,
            "the earlier processes have ended",
        )
        assert "no such upstream" in first.admin("upstreams", "restart", "wika", code=1).stdout
        assert "erlmcp_upstreams:restart" in first.admin("calls", "--admin", "--json").stdout

        def is_reported():
            status = " ".join(first.admin("status").stdout.split())
            return f"a credential file of wiki differs on {second.name}" in status

        wait_until(is_reported, 60 + WAIT_TIMEOUT_S, "status names the difference")
        files[0].write_text(NEW)
        wait_until(lambda: not is_reported(), WAIT_TIMEOUT_S, "the files are equal again")
