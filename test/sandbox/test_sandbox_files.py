"""What operators and models are told about files that a sandbox exposes or leaves behind."""

import contextlib
import json
import pathlib
import re

import pytest

import fabric
import real_servers
import team
from diagnostics import alarms
from gateway import BridgedGateway, Gateway, rewrite
from http_upstream import HttpUpstream
from lab import TOP, wait_until
from mcp import PORT, Client
from sandbox_cluster import prepare_hostile_server, start, with_mounts

ENTITIES = [{"name": "Ada", "entityType": "person", "observations": []}]
LEFT_BEHIND = "its files stayed behind, except those on shared storage"


def apply(node, servers, *options):
    wait_until(
        lambda: any(one.log.grep("now encrypts with") for one in node.lab.nodes),
        60,
        "the key is in use",
    )
    path = pathlib.Path(node.lab.directory, "new.json")
    path.write_text(json.dumps({"mcpServers": servers}), encoding="utf-8")
    output = node.admin("apply", "--servers", str(path), *options).output
    return [line for line in output.splitlines() if line.startswith("warning")]


def test_secret_that_is_added_later():
    """apply warns once about exactly the new secrets that a running server can read"""
    with Gateway().with_secrets_key() as lab:
        top, entry = prepare_hostile_server(lab)
        for name in "work/hidden", "work/open", "project", "other", "etc":
            (top / name).mkdir()
        (top / "etc").chmod(0o755)
        (top / "link").symlink_to("work/open")
        lab.settings["CREDENTIALS_DIRECTORY"] = str(top / "work/hidden")
        servers = {"a": entry(cwd=str(top / "project"), sandbox={"read": [str(top / "work")]})}
        rewrite(lab, **servers)
        node = start(lab, with_mounts(f"mount --bind {top}/etc /etc/opt"), "a")
        alice = team.User(node, "alice")
        assert alice.call("a_run", code="pass") == "ok "

        exposed = [f"{top}/{name}/key" for name in ("code", "project", "work/open", "link")]
        safe = [f"{top}/{name}/key" for name in ("work/hidden", "other")]
        for path in *exposed, *safe, top / "etc/key":
            pathlib.Path(path).write_text("hush-0123456789", encoding="utf-8")
        exposed.append("/etc/opt/key")
        paths = exposed + safe
        servers["b"] = entry(env={f"KEY{i}": f"${{file:{path}}}" for i, path in enumerate(paths)})
        warnings = str(apply(node, servers))
        assert [path for path in paths if f"new secret {path};" in warnings] == exposed
        for user, expected in (alice, exposed), (team.User(node, "bob"), []):
            results = {path: user.call("a_run", code=f"open('{path}')") for path in paths}
            assert [path for path in paths if results[path] == "ok "] == expected

        servers["b"]["sandbox"] = {"write": [str(top / "user")]}
        warnings = str(apply(node, servers, "--dry-run"))
        assert "new secret" not in warnings
        assert "local disk" not in warnings  # there is only one host


def test_secret_in_a_write_path():
    """a credential file that a sandbox has replaced does not rotate, but the others do"""
    with HttpUpstream(secret="required") as web, Gateway().with_secrets_key() as lab:
        top, entry = prepare_hostile_server(lab)
        work = top / "work"
        files = {"work/key": "old", "work/env": "C=old", "safe": "old", "private": "C=stolen"}
        for name, contents in files.items():
            (top / name).write_text(contents, encoding="utf-8")
        (top / "link").symlink_to("work/key")
        web.tokens = {"old"}
        servers = {"a": entry(sandbox={"write": [str(work)]})}
        rewrite(lab, **servers)
        node = start(lab, (), "a")
        alice = team.User(node, "alice")
        assert alice.call("a_run", code="pass") == "ok "
        paths = {"A": work / "key", "B": top / "link", "D": top / "safe"}
        env = {name: f"${{file:{path}}}" for name, path in paths.items()}
        servers["b"] = entry(env=env, envFile=f"{work}/env")
        servers["web"] = {"url": web.url, "tokenFile": f"{work}/key", "state": "user"}
        apply(node, servers)
        assert alice.call("web_remember", word="a") == "a"

        for name in "key", "env":
            link = f"import os; os.symlink('{top}/private', '{work}/new')"
            code = f"{link}; os.rename('{work}/new', '{work}/{name}')"
            assert alice.call("a_run", code=code) == "ok "
        wait_until(lambda: node.log.grep("b: .* credential file"), 60, "the node has noticed")
        (top / "safe").write_text("new", encoding="utf-8")
        wait_until(lambda: node.log.grep("b: reloaded a changed"), 60, "the rotation")
        code = "import os; assert [os.environ[name] for name in 'ABCD'] == ['old'] * 3 + ['new']"
        assert alice.call("b_run", code=code) == "ok "
        assert len(node.log.grep("b: cannot reload .* path of a sandbox")) == 1
        wait_until(lambda: "path of a sandbox" in str(alarms(node)), 60, "tokenFile is reported")
        assert alice.call("web_remember", word="b") == "a b"

        # A node that has never run the server has no record of its path.
        (record,) = pathlib.Path(lab.directory).rglob(".write-paths")
        record.unlink()
        (top / "safe").write_text("newer", encoding="utf-8")
        wait_until(lambda: len(node.log.grep("b: reloaded a changed")) > 1, 60, "the next rotation")
        assert alice.call("b_run", code=code.replace("new", "newer")) == "ok "


def test_whose_home_a_value_means():
    """~ and ${HOME} are each user's own home, except in paths that the entry grants on the node"""
    with Gateway() as lab:
        top, entry = prepare_hostile_server(lab)
        for name in "shared", "denied":
            (top / "user" / name).mkdir()
        (top / "user/server.py").write_bytes((top / "code/hostile_server.py").read_bytes())
        (top / "user/project").mkdir()
        (top / "user/project/server.py").write_bytes((top / "user/server.py").read_bytes())
        for name in "settings.json", "project/data":
            (top / "user" / name).write_text("node")
        beside = {"DATA": "~/project/data", "DENIED": "~/denied"}
        env = {
            "NOTES": "~/notes",
            "LIST": "${HOME}/shared/x:${userHome}/y",
            "NAMED": "~/of-${user:name}.db",
            "DENIED": "~/denied",
        }
        rewrite(
            lab,
            a=entry(
                "--log=${HOME}/log", "~/settings.json", env=env, sandbox={"read": ["~/shared"]}
            ),
            installed=entry() | {"args": ["~/server.py"]},
            project=entry(env=beside) | {"args": ["~/project/server.py"]},
            open=entry(env=env, sandbox=False),
        )
        node = start(lab, (), "a", "installed", "project", "open")
        code = f"result = '|'.join(os.environ[name] for name in {['HOME', *env]})"
        homes = set()
        for name in "alice", "bob":
            user = team.User(node, name)
            home, *values = user.call("a_run", code=code).removeprefix("ok ").split("|")
            homes.add(home)
            assert values == [
                f"{home}/notes",
                f"{top}/user/shared/x:{home}/y",
                f"{home}/of-{name}.db",
                f"{home}/denied",
            ]
            assert user.call("a_run", code="open(os.environ['NOTES'], 'x')") == "ok "
            assert (
                user.call("a_run", code="import sys; result = sys.argv[1]")
                == f"ok --log={home}/log"
            )
        assert len(homes - {f"{top}/user"}) == 2
        assert user.call("installed_run", code="pass") == "ok "
        assert user.call("open_run", code="result = os.environ['NOTES']") == f"ok {top}/user/notes"
        assert lab.log.grep("a: a path in DENIED means the instance's own home")
        assert not lab.log.grep("a path in NOTES")
        assert user.call("a_run", code="import sys; result = open(sys.argv[2]).read()") == "ok node"
        assert lab.log.grep("a: a path in args means the node's home")
        assert (
            user.call("project_run", code="result = open(os.environ['DATA']).read()") == "ok node"
        )
        assert user.call("project_run", code="open(os.environ['DENIED'], 'x')") == "ok "
        assert not lab.log.grep("installed: a path")


def memory_recipe(directory):
    """Return the guide's entry for one shared graph, with the installed server in place of npx."""
    text = pathlib.Path(TOP, "doc/guides/sandbox.md").read_text("utf-8")
    recipe = re.search(r'```json\n"memory": (.*?)```', text, re.S)[1]
    entry = json.loads(recipe.replace("~", str(directory)))
    entry |= {"state": "cluster", "sandbox": {"write": [str(directory)]}}
    return entry | real_servers.program(entry["args"][1].rpartition("@")[0])


def read_graph(user):
    def attempt():
        result = user.request("tools/call", name="read_graph", arguments={}).get("result", {})
        return "structuredContent" in result and result

    return wait_until(attempt, 60, "the server responds")


def call_with_sdk(client, tool, **arguments):
    """Return the result of a call that may be repeated. The SDK must not reject any attempt."""

    def attempt():
        event = client.end(client.call(tool, **arguments))
        assert "output schema" not in event.get("error", "")
        return "structuredContent" in event.get("result", {}) and event["result"]

    return wait_until(attempt, 60, "the server responds")


@contextlib.contextmanager
def validating_sdk(node):
    url = f"http://{node.lab.fabric.address(node.host)}:{PORT}/mcp"
    with contextlib.closing(Client("v1", url, team.create_key(node, "sdk"))) as client:
        assert "read_graph" in client.tools()  # it validates only what it has listed
        yield client


def restart_with_this_release(lab, nodes):
    for node in nodes:
        node.stop()
        node.release = "erlmcp"
        node.start()
        lab.wait_serving()


def test_rolling_restart():
    """server-memory keeps its graph with the recipe; apply and a note to each user say that this takes shared storage"""
    if fabric.why_no_namespaces():
        pytest.skip("needs network namespaces")
    with BridgedGateway(3).with_secrets_key() as lab, lab.on_bridge():
        top, _ = prepare_hostile_server(lab)
        first = lab.serve().nodes[0]
        entry = memory_recipe(top / "work")
        assert f"{top}/work is on a local disk" in str(apply(first, {"memory": entry}))
        warnings = str(apply(first, {"memory": entry}, "--check-all", "--dry-run"))
        assert f"{top}/work is on a local disk" in warnings
        entry["sandbox"]["write"] += ["/dev/shm", f"{top}/absent"]
        warnings = str(apply(first, {"memory": entry}, "--dry-run"))
        assert re.findall(r"(\S+) is on a local disk", warnings) == [f"{top}/absent"]

        alice, sessionless = team.User(first, "alice").initialize(), team.User(first, "bob")
        assert read_graph(alice)["structuredContent"]["entities"] == []
        with validating_sdk(first) as sdk:
            call_with_sdk(sdk, "create_entities", entities=ENTITIES)
            restart_with_this_release(lab, lab.nodes)
            for result in call_with_sdk(sdk, "read_graph"), read_graph(alice):
                assert result["structuredContent"]["entities"] == ENTITIES
                assert LEFT_BEHIND in result["structuredContent"]["erlmcpNote"]
        result = read_graph(sessionless)
        assert LEFT_BEHIND in result["structuredContent"]["erlmcpNote"]
        assert LEFT_BEHIND in result["content"][-1]["text"]
        assert "your last call" not in str(result)
        # A pause of the owner restarts the server, which is reported again.
        wait_until(lambda: LEFT_BEHIND not in str(read_graph(alice)), 60, "the note ends")


ROOMLESS_SERVER = """import json, sys
tool = {"name": "count", "inputSchema": {"type": "object"},
        "outputSchema": {"type": "object", "maxProperties": 1}}
results = {
    "initialize": {"protocolVersion": "2025-11-25", "capabilities": {"tools": {}}},
    "tools/list": {"tools": [tool]},
    "tools/call": {"content": [], "structuredContent": {"count": 1}},
}
for request in map(json.loads, sys.stdin):
    result = results.get(request["method"])
    reply = {"result": result} if result else {"error": {"code": -32601, "message": "unknown"}}
    if "id" in request:
        print(json.dumps({"jsonrpc": "2.0", "id": request["id"], **reply}), flush=True)
"""


def test_note_without_room():
    """the note of a cluster server neither refuses a call nor turns its result into an error"""
    with Gateway() as lab:
        top, entry = prepare_hostile_server(lab)
        script = top / "code/roomless.py"
        script.write_text(ROOMLESS_SERVER, encoding="utf-8")
        rewrite(lab, a=entry(state="cluster") | {"args": [str(script)]})
        node = lab.serve("a").nodes[0]
        restart_with_this_release(lab, [node])
        alice = team.User(node, "alice").initialize()
        result = alice.request("tools/call", name="a_count", arguments={})["result"]
        assert result.get("structuredContent") == {"count": 1}
        assert "was started within the last" in result["content"][-1]["text"]
