"""Reading, comparing and confirming the servers and rules: doc/operations/revisions.md."""

import contextlib
import copy
import json
import os
import pathlib
import pty
import select
import shutil
import signal
import subprocess
import time

import pytest

from apply_cluster import CONFLICT, REJECTED, UNAVAILABLE, Cluster, allow, history
from gateway import Gateway
from host import KERNEL_ABI, previous_release
from lab import WAIT_TIMEOUT_S, wait_until
from registries import NpmRegistry
from sign_in_cluster import new_key_line, write_private

MASK = "<masked>"
URL = "http://127.0.0.1:1/mcp"
# Every secret contains "hush".
PRIVATE = {
    "headers": {"url": URL, "headers": {"X-Tenant": "hush", "Authorization": "Bearer ${T:-hush}"}},
    "oauth": {
        "url": URL,
        "oauth": {
            "tokenUrl": URL,
            "clientId": "c",
            "clientSecret": "hush",
            "params": {"a": "hush"},
        },
    },
    "input": {"url": URL, "headers": {"X-Key": "${input:key}"}},
    "env": {"command": "x", "args": ["a"], "env": {"ANYTHING": "hush", "PIN": 1234}},
    "unexpanded": {"command": "x", "expand": False, "env": {"A": "${hush}"}},
    "zed": {"command": {"path": "x", "args": ["--token", "hush"], "env": {"A": "hush"}}},
    "line": {"command": "x --password hush"},
    "foreign": {"command": "x", "auth": {"value": ["hush"]}},
    **{
        f"url{i}": {"url": url}
        for i, url in enumerate(
            (
                "http://hush:hush@localhost/",
                "http://hush@localhost/?a=hush",
                URL + "?hush",
                URL + "#hush",
                URL + "?a=${A}&b=hush",
                URL + "/0a1b2hush/sse",
                "http://u:hush@localhost/?a=x@hush",
            )
        )
    },
    **{
        f"args{i}": {"command": "x", "args": args}
        for i, args in enumerate(
            (
                ["--api-key", "hush"],
                ["--api-key=hush"],
                ["-p", "hush"],
                ["-e", "ANY=hush"],
                ["postgres://u:a/hush@db/x"],
                ["--header", "X-Tenant: hush"],
                ["Authorization:Bearer hush"],
                ['{"apiKey": "a hush"}'],
                ["${A:-hush}"],
                ["ghp_hushhushhushhush"],
                ["-c", "run --token 'a hush'"],
                ["Server=db;Pwd=hush"],
                ["root:hush@tcp(db:3306)/x"],
                ["--dsn=root:hush@db"],
                ["/srv/db;Pwd=hush"],
                ["AbCdEfGhush+xyz/hush"],
            )
        )
    },
}
PUBLIC = {
    "npm": {
        "command": "npx",
        "args": ["-y", "@modelcontextprotocol/server-filesystem@2025.8.21", "/srv/team2025"],
        "env": {"LOG_LEVEL": "info", "TOKEN": "${user:secret}"},
        "tools": ["get_key"],
        "timeout": 30,
    },
    "versions": {
        "command": "x",
        "args": ["npm:server@1.2", "jsr:@a/b@1", "image:1@sha256:0a1b", "git@host:a/b"],
    },
    "python": {
        "command": "uvx",
        "args": ["mcp-server-git==1.2", "--token", "${TOKEN}", "--port=80"],
    },
    "http": {"url": URL + "?key=${KEY}", "headers": {"Authorization": "Bearer ${file:/run/key}"}},
}
DOCUMENT = {
    "inputs": [{"id": "key", "default": "hush"}],
    "foreign": "hush",
    "mcpServers": {
        name: {**entry, "disabled": True} for name, entry in {**PRIVATE, **PUBLIC}.items()
    },
}


def show(node, *arguments):
    return json.loads(node.run("erlmcp-admin", "show", *arguments).stdout)


def edited(document, name, **changes):
    result = copy.deepcopy(document)
    result["mcpServers"].setdefault(name, {}).update(changes)
    return result


def test_masks():
    """no output has a secret, and a mask keeps its secret only for the same recipient"""
    with Cluster(1).with_secrets_key().serve("notes") as lab:
        node = lab.nodes[0]

        def run(command, document, *options, code=0):
            output = node.admin(
                command, "--servers", lab.save(document), *options, code=code
            ).output
            assert "hush" not in output
            return output

        assert "+ mcpServers.oauth" in run("apply", DOCUMENT)
        shown = show(node, "--servers")
        assert (
            "hush" not in node.admin("show").output
            and shown["mcpServers"]["env"]["env"]["PIN"] == MASK
        )
        assert "hush" not in node.admin("diff", "--rules", lab.save(DOCUMENT), code=1).output
        for name in PUBLIC:
            assert shown["mcpServers"][name] == DOCUMENT["mcpServers"][name]
        assert run("diff", shown) == "" and "unchanged" in run("apply", shown)
        assert "+ mcpServers.env.timeout: 9" in run("apply", edited(shown, "env", timeout=9))
        assert run("diff", edited(DOCUMENT, "env", timeout=9)) == ""

        entries = shown["mcpServers"]
        for name, changes in (
            ("headers", {"url": URL + "2"}),
            ("input", {"url": URL + "2"}),
            ("env", {"command": "y"}),
            ("env", {"args": ["b"]}),
            ("env", {"env": {"ANYTHING": "https://other.example", "PIN": MASK}}),
            ("args0", {"args": ["--print", MASK]}),
            ("env", {"env": {"OTHER": MASK}}),
            ("oauth", {"oauth": {**entries["oauth"]["oauth"], "tokenUrl": URL + "2"}}),
            ("env", {"title": MASK}),
            ("url0", {"url": f"http://{MASK}@127.0.0.2/"}),
            ("copy", entries["headers"]),
            ("copy", entries["input"]),
        ):
            run("diff", edited(shown, name, **changes), code=1)
            output = run("apply", edited(shown, name, **changes), "--force", code=REJECTED)
            assert f'"{name}"' in output and MASK in output

        rotated = edited(shown, "args0", args=["--api-key", "hush-again"])
        for output in (
            run("diff", rotated, code=1),
            run("apply", rotated),
            node.admin("diff", "2", code=1).output,
            node.admin("rollback").output,
        ):
            assert (
                "~ mcpServers.args0.args: a masked value changes" in output and "hush" not in output
            )

        for entry in (
            {
                "command": "sh",
                "args": ["-c", 'echo "$@" >&2', "sh", "--token", "hush-a", "--key=hush-b"],
            },
            {"command": "x", "env": {"KEY=hush": []}},
            {"url": URL, "headers": {"Authorization: Bearer hush": ""}},
        ):
            assert "[redacted]" in run("apply", {"mcpServers": {"bad": entry}}, code=REJECTED)
        assert "hush" not in node.log.text() + json.dumps(lab.records())


def test_mask_in_seed_file():
    """a mask in a node's own file is neither served nor stored"""
    lab = Cluster(1)
    node = lab.nodes[0]
    node.settings["ERLMCP_MCP_SERVERS_FILE"] = lab.servers(
        wiki={**lab.notes, "env": {"KEY": MASK}}
    )[1]
    with lab.serve("notes"):
        assert node.log.grep(f"wiki: skipping this upstream: it contains {MASK}")
        assert (
            MASK
            in node.admin(
                "apply",
                "--force",
                "--servers",
                node.settings["ERLMCP_MCP_SERVERS_FILE"],
                code=REJECTED,
            ).output
        )
        assert MASK in node.admin("apply", "--force", *lab.rules("bob"), code=REJECTED).output


def test_secret_in_a_name():
    """a line that was pasted as the name of a header or variable is not logged, however long it is"""
    lab = Cluster(1)
    node = lab.nodes[0]
    servers = lab.servers(
        short={"url": URL, "headers": {"X-Key: hush": ""}},
        env={"command": "x", "env": {"KEY=hush": []}},
        long={"url": URL, "headers": {"Authorization: Bearer hush" + "x" * 900: ""}},
    )
    node.settings["ERLMCP_MCP_SERVERS_FILE"] = servers[1]
    with lab.serve("notes"):
        assert len(node.log.grep("skipping this upstream")) >= 3 and node.log.grep(
            "HTTP header X-Key"
        )
        assert "hush" not in node.log.text()


@pytest.mark.skipif(KERNEL_ABI < 2, reason="needs Landlock ABI 2")
def test_token_in_a_package_url():
    """neither warnings nor the log have the token in the URL of a package"""
    lab = Cluster(1).with_secrets_key()
    lab.settings.update(ERLMCP_UPSTREAMS_OPTIONAL="private", ERLMCP_UPSTREAM_SANDBOX="auto")
    entry = {
        "command": "/nonexistent/uvx",
        "args": ["--from", "git+https://hush-hush-hush-hush-hush@localhost:1/a/b", "x"],
    }
    with lab.serve("notes"):
        output = lab.nodes[0].admin("apply", "--dry-run", *lab.servers(private=entry)).output
        lab.nodes[0].admin("apply", "--force", *lab.servers(served=entry))
        wait_until(
            lambda: lab.nodes[0].log.grep("served: .*install.*localhost"),
            WAIT_TIMEOUT_S,
            "the installation is logged",
        )
        assert "has no exact version" in output and "hush" not in output + lab.nodes[0].log.text()


def test_two_operators():
    """neither an older copy nor a second rollback restores a permission silently"""
    with Cluster().serve("notes") as lab:
        first, second, third = lab.nodes
        assert first.admin("diff").output == "" and show(first, "--rules", "--no-base") == allow(
            "ann"
        )
        first.admin("apply", *lab.rules("ann", "carl"), "--if-revision", "0")
        outdated = "--rules", lab.save(show(second, "--rules", "--no-base"))
        assert "loses" in first.admin("apply", *lab.rules("ann")).output
        assert (
            "carl" in second.admin("diff", *outdated, code=1).output
            and second.admin("diff", "1", *outdated).output == ""
        )
        assert (
            "revision 2 is in force"
            in second.admin(
                "apply", *outdated, "--force", "--if-revision", "1", code=CONFLICT
            ).output
        )
        output = second.admin("apply", *outdated, "--force").output
        assert "carl" in output and "gains" in output
        assert (
            "carl" in third.admin("diff", code=1).output
            and third.admin("diff", "1", "3").output == ""
        )

        assert "loses" in first.admin("rollback", "--if-revision", "3").output
        assert (
            "already a rollback to 2" in second.admin("rollback", "--force", code=REJECTED).output
        )
        lines = third.admin("history").output.splitlines()
        assert (
            lines[1].endswith("rollback to 2")
            and lines[2].endswith("forced")
            and lines[3].endswith("socket")
        )
        assert "gains" in second.admin("rollback", "3").output and show(
            third, "2", "--rules", "--no-base"
        ) == allow("ann")

        assert (
            "history" in first.admin("show", "9", code=1).output
            and "history" in first.admin("diff", "9", code=2).output
        )
        assert "line 1" in first.admin("diff", "--rules", lab.save("{"), code=2).output
        for arguments in (
            ("diff", "1", "2", *outdated),
            ("show", "1", "2"),
            ("rollback", "--if-revision", ""),
        ):
            first.admin(*arguments, code=64)


@contextlib.contextmanager
def on_terminal(node, *arguments, answer=b"y\n", code=0, until="[y/N]"):
    """Run erlmcp-admin, yield its output up to the question, and then answer, or interrupt it if answer is None."""
    terminal, device = pty.openpty()
    process = subprocess.Popen(
        node.lab.fabric.command(node.host, node.lab.program("erlmcp-admin"), *arguments),
        stdin=device,
        stdout=device,
        stderr=device,
        env=node.environment(),
    )
    try:
        output = ""
        while until not in output:
            assert select.select([terminal], [], [], WAIT_TIMEOUT_S)[0], output
            output += os.read(terminal, 65536).decode()
        yield output
        if answer is None:
            process.terminate()
        else:
            os.write(terminal, answer)
        assert process.wait(WAIT_TIMEOUT_S) == code
    finally:
        process.kill()
        process.wait()
        os.close(terminal)
        os.close(device)


def test_confirmation():
    """on a terminal, only what was shown and confirmed is committed"""
    with Cluster(1).serve("notes") as lab:
        node = lab.nodes[0]
        with on_terminal(node, "apply", *lab.servers(), code=CONFLICT):
            os.replace(lab.save(allow("eve")), lab.settings["ERLMCP_MCP_RULES_FILE"])
            wait_until(lambda: show(node, "--rules", "--no-base") == allow("eve"), WAIT_TIMEOUT_S)
        rules = lab.rules("bob")
        for answer, code in (b"\n", REJECTED), (b"\x04", REJECTED), (None, -signal.SIGTERM):
            with on_terminal(node, "apply", *rules, answer=answer, code=code) as output:
                assert "bob" in output and "gains" in output
        assert history(node) == []
        with on_terminal(node, "apply", *rules, "--node", node.name):
            pathlib.Path(rules[1]).write_text(json.dumps(allow("mallory")), encoding="utf-8")
        assert show(node, "--rules", "--no-base") == allow("bob")
        with on_terminal(node, "apply", *rules, "--force", code=CONFLICT):
            node.admin("apply", *lab.rules("ann"))
        with on_terminal(node, "rollback", "--yes", until="applied"):
            assert history(node) == [4, 3, 2, 1]


def test_mixed_cluster():
    """the previous release checks changes, and keeps the marks in the history"""
    lab = Cluster().with_secrets_key()
    new, old, _ = lab.nodes
    old.release = previous_release()
    key_file = write_private(os.path.join(lab.directory, "key"), new_key_line())
    lab.settings["ERLMCP_SECRETS_KEY_FILE"] = key_file
    with lab.serve("notes"):
        wait_until(lambda: old.wait_status().get("revision"), WAIT_TIMEOUT_S, "the first revision")
        old.admin("apply", "--force", *lab.servers(wiki={**lab.notes, "env": {"KEY": "hush"}}))
        wait_until(lambda: "wiki" in str(show(new, "--servers")), WAIT_TIMEOUT_S, "it has arrived")
        masked = "--servers", lab.save(edited(show(new, "--servers"), "wiki", timeout=9))
        assert "not checked" not in new.admin("apply", *masked).output
        new.admin("rollback")
        old.admin("apply", *lab.rules("bob"))
        assert (
            "rollback to 2" in old.admin("history").output
            and "forced" in new.admin("history").output
        )
        rules = lab.save({"rules": [{"users": ["bob"], "upstreams": ["notes", "x" * 70]}]})
        warning = f'warning: rule 1: "{"x" * 70}" in "upstreams" matches nothing'
        for node in old, new:
            done = new.admin("apply", "--node", node.name, "--rules", rules, "--dry-run")
            assert warning in done.stdout


@pytest.mark.timing
@pytest.mark.default_timeouts
def test_frozen_members():
    """reports end within three seconds, and name the members that are missing from them"""

    def report(command):
        start = time.monotonic()
        output = local.admin(*command.split(), code=None).output
        assert time.monotonic() - start < 3, command
        return output

    commands = "upstreams", "key list", "user show ann", "secret list", "home list", "history"
    with Cluster().with_secrets_key().serve("notes") as lab:
        local, *others = lab.nodes
        for node in others:
            node.pause()
        report("key list")  # before the node knows that it has lost its quorum
        assert others[0].name in report(f"history --node {others[0].name}")
        for command in *commands, "pin notes --file -":
            output = report(command)
            assert all(node.name in output for node in others), command
        local.pause()
        for command in commands:
            assert local.name in report(command), command
        for node in lab.nodes:
            node.cont()


def test_full_disk():
    """show fails if its output cannot be saved"""
    with Cluster(1).serve("notes") as lab:
        done = lab.nodes[0].shell("sh", "-c", "erlmcp-admin show --servers >/dev/full")
        assert done.returncode == 1 and "No space left" in done.stderr, done


def test_standard_input():
    """apply and diff read a pipe, and rules cannot make them open a file"""
    with Cluster(1).serve("notes") as lab:
        node = lab.nodes[0]

        def pipe(path, arguments, code=0):
            done = node.shell("sh", "-c", f"cat {path} | erlmcp-admin {arguments}")
            assert done.returncode == code, done
            return done.stdout + done.stderr

        rules = lab.save("// a comment\n" * 10000 + json.dumps(allow("bob")))
        assert "+++ standard input" in pipe(rules, "diff --rules -", 1)
        assert "applied: revision 2" in pipe(rules, "apply --rules -")
        assert pipe(rules, "diff --rules=-") == ""
        assert "unchanged" in pipe(lab.servers()[1], f"apply --servers - --rules {rules}")
        assert "only one file" in pipe(rules, "apply --servers - --rules -", 64)
        for path, error in (
            ("/dev/null", "standard input: the file is empty"),
            ("/dev/zero", "standard input: the file is too large"),
            (lab.save('{"rules":\n['), "standard input, line 2"),
            (lab.save("null"), "must be a JSON object"),
        ):
            assert error in pipe(path, "apply --rules -", REJECTED)
        probe = lab.save({"mcpServers": {"a": {"command": "x", "pins": {"file": "/missing"}}}})
        assert "/missing" in pipe(probe, "apply --servers -", REJECTED)
        assert "/missing" not in pipe(probe, "apply --rules -", REJECTED)
        assert history(node) == [2, 1]


@pytest.mark.skipif(KERNEL_ABI < 2, reason="needs Landlock ABI 2")
@pytest.mark.skipif(not shutil.which("npx"), reason="npx is not installed")
def test_progress_of_an_installation():
    """a slow apply names the server whose package is being installed"""
    with NpmRegistry() as registry, Gateway(1).with_secrets_key() as lab:
        registry.publish({"name": "server", "version": "1.0.0", "bin": "main"}, {"main": b""})
        registry.gate.clear()
        lab.settings.update(
            ERLMCP_UPSTREAM_SANDBOX="auto", ERLMCP_UPSTREAM_HOME_DIR=f"{lab.directory}/homes"
        )
        node = lab.serve().nodes[0]
        servers = pathlib.Path(lab.directory, "new.json")
        servers.write_text(json.dumps({"mcpServers": {"wiki": registry.entry("server")}}), "utf-8")
        notice = f"{node.name} is installing the package of server wiki"
        with on_terminal(
            node, "apply", "--servers", str(servers), until=notice, answer=None, code=UNAVAILABLE
        ):
            assert "wiki" not in node.admin("show").stdout


@pytest.mark.thorough
def test_progress_of_another_member():
    """a slow apply names the member and the server that it is waiting for"""
    lab = Cluster()
    first, _, last = lab.nodes
    last.settings["DELAY"] = "120"
    with lab.serve("notes"):
        words = [
            "-c",
            'sleep ${DELAY:-0}; exec "$@"',
            "sh",
            lab.notes["command"],
            *lab.notes["args"],
        ]
        servers = lab.servers(slow={**lab.notes, "command": "sh", "args": words})
        notice = f"{last.name} is testing server slow"
        with on_terminal(first, "apply", *servers, until=notice, answer=None, code=UNAVAILABLE):
            assert history(first) == []


def test_long_lines():
    """the summary is wrapped without losing anything, but scripts get each warning on one line"""
    with Cluster(1).serve("notes") as lab:
        node = lab.nodes[0]
        rule = {"users": [f"user{n}" for n in range(100)], "upstreams": ["notes", "x" * 70]}
        rules = "--rules", lab.save({"rules": [rule]})
        output = node.admin("apply", *rules, "--dry-run").stdout
        assert json.dumps(rule) in output.replace("\n    ", " ")
        assert all(len(line) <= 100 or line.startswith("warning") for line in output.splitlines())
        assert f'warning: rule 1: "{"x" * 70}" in "upstreams" matches nothing' in output
        with on_terminal(node, "apply", *rules) as output:
            assert max(map(len, output.splitlines())) <= 100
