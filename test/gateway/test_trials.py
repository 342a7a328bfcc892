"""How `erlmcp-admin apply` tests servers, and what --dry-run shows. See doc/operations/revisions.md."""

import concurrent.futures
import contextlib
import json
import pathlib
import re
import shutil
import threading
import uuid

import pytest

import team
from gateway import Gateway, processes, rewrite
from host import KERNEL_ABI
from http_upstream import Handler, HttpUpstream
from lab import WAIT_TIMEOUT_S, wait_until
from oauth_servers import ProtectedUpstream
from registries import NpmRegistry
from sign_in_cluster import SignInCluster

# Its arguments name its tools, which return its version and PID. "hold" creates a file, and waits for its removal.
SERVER = """#!/usr/bin/python3 -BS
import json, os, sys, time
for message in map(json.loads, sys.stdin):
    hold = message.get("params", {}).get("arguments", {}).get("hold")
    if hold:
        open(hold, "w").close()
    while hold and os.path.exists(hold):
        time.sleep(0.05)
    result = {"initialize": {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}}, "serverInfo": {"name": "s"}},
              "tools/list": {"tools": [{"name": name, "inputSchema": {"type": "object"}} for name in sys.argv[1:]]},
              "tools/call": {"content": [{"type": "text", "text": f"VERSION {os.getpid()}"}]}}.get(message.get("method"))
    if "id" in message:
        body = {"result": result} if result else {"error": {"code": -32601, "message": "Method not found"}}
        print(json.dumps({"jsonrpc": "2.0", "id": message["id"], **body}), flush=True)
"""


def server(*tools, **settings):
    return {
        "command": "python3",
        "args": ["-BSc", SERVER, *tools],
        "state": "shared",
        "sandbox": False,
        **settings,
    }


def shell(script, **settings):
    return {"command": "sh", "args": ["-c", script], "sandbox": False, **settings}


def apply(lab, servers=None, *options, rules=None, status=0):
    for option, key, value in ("--servers", "mcpServers", servers), ("--rules", "rules", rules):
        if value is not None:
            path = pathlib.Path(lab.directory, f"{uuid.uuid4()}.json")
            path.write_text(json.dumps({key: value}), encoding="utf-8")
            options += option, str(path)
    done = lab.nodes[0].run("erlmcp-admin", "apply", *options, timeout=240)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout + done.stderr


def tools(user):
    return {tool["name"] for tool in user.request("tools/list")["result"]["tools"]}


@contextlib.contextmanager
def load(users, tool):
    """Call the tool continuously, and yield the set of results without their PIDs."""
    seen, stop = set(), threading.Event()

    def call(user):
        while not stop.wait(0.02):
            seen.add(user.call(tool).rsplit(" ", 1)[0])

    with concurrent.futures.ThreadPoolExecutor(len(users)) as pool:
        loops = [pool.submit(call, user) for user in users]
        try:
            yield seen
        finally:
            stop.set()
        for loop in loops:
            loop.result()


@pytest.mark.skipif(KERNEL_ABI < 2, reason="needs Landlock ABI 2")
@pytest.mark.skipif(not shutil.which("npx"), reason="npx is not installed")
@pytest.mark.thorough
def test_package_versions_under_load():
    """a mistyped version fails the change and no call, and a correct one is installed once, before it serves"""
    with NpmRegistry() as registry, Gateway(3).with_secrets_key() as lab:
        for version in "1.0.0", "2.0.0":
            registry.publish(
                {"name": "server", "version": version, "bin": {"server": "main.py"}},
                {"main.py": SERVER.replace("VERSION", version).encode()},
            )
        lab.settings.update(
            team.SETTINGS,
            ERLMCP_UPSTREAM_SANDBOX="auto",
            ERLMCP_UPSTREAM_HOME_DIR=f"{lab.directory}/homes",
        )
        lab.serve()
        wait_until(
            lambda: lab.nodes[0].run("erlmcp-admin", "apply", "--servers", lab.file).returncode
            == 0,
            WAIT_TIMEOUT_S,
            "a first revision",
        )
        apply(lab, {"a": registry.entry("server@1.0.0", "get", state="shared")})
        users = [team.User(node, "alice") for node in lab.nodes * 2]
        with load(users, "a_get") as seen:
            for state in "shared", "cluster":
                assert "cannot install server@2.0.9" in apply(
                    lab, {"a": registry.entry("server@2.0.9", "get", state=state)}, status=1
                )
            assert seen == {"1.0.0"} and "2.0.9" not in lab.nodes[0].admin("upstreams").text
            apply(lab, {"a": registry.entry("server@2.0.0", "get", "new", state="shared")})
            for user in users:
                assert "a_new" in tools(user) and user.call("a_new").startswith("2.0.0")
        assert seen <= {"1.0.0", "2.0.0"} and len(registry.downloads) == 6
        assert not any(node.log.grep("installing|using the installed") for node in lab.nodes)


@pytest.mark.skipif(KERNEL_ABI < 2, reason="needs Landlock ABI 2")
@pytest.mark.skipif(not shutil.which("npx"), reason="npx is not installed")
def test_repair_of_a_stuck_installation():
    """an installation that hangs does not delay the trial of its replacement"""
    with NpmRegistry() as stuck, NpmRegistry() as working, Gateway(1).with_secrets_key() as lab:
        for registry in stuck, working:
            registry.publish(
                {"name": "server", "version": "1.0.0", "bin": {"server": "main.py"}},
                {"main.py": SERVER.encode()},
            )
        stuck.gate.clear()
        lab.settings.update(
            team.SETTINGS,
            ERLMCP_UPSTREAM_SANDBOX="auto",
            ERLMCP_UPSTREAM_HOME_DIR=f"{lab.directory}/homes",
        )
        apply(lab.serve(), {"a": stuck.entry("server", "get", state="user")}, "--force")
        wait_until(lambda: stuck.downloads, 60, "the download starts")
        apply(lab, {"a": working.entry("server", "get", state="user")})
        assert team.User(lab.nodes[0], "alice").call("a_get").startswith(
            "VERSION"
        ) and not lab.log.grep("installed version")


@pytest.mark.skipif(KERNEL_ABI < 2, reason="needs Landlock ABI 2")
@pytest.mark.skipif(not shutil.which("npx"), reason="npx is not installed")
def test_installation_in_progress():
    """a trial waits for the node's own installation of the same package"""
    with concurrent.futures.ThreadPoolExecutor() as pool, NpmRegistry() as registry, Gateway(
        1
    ).with_secrets_key() as lab:
        registry.publish(
            {"name": "server", "version": "1.0.0", "bin": {"server": "main.py"}},
            {"main.py": SERVER.encode()},
        )
        registry.gate.clear()
        lab.settings.update(
            ERLMCP_UPSTREAM_SANDBOX="auto", ERLMCP_UPSTREAM_HOME_DIR=f"{lab.directory}/homes"
        )
        servers = {"a": registry.entry("server", "get", state="user")}
        apply(lab.serve(), servers, "--force")
        wait_until(lambda: registry.downloads, 60, "the download starts")
        started = pathlib.Path(lab.directory, "started")
        servers["marker"] = server(args=["-BSc", f"open('{started}', 'w')\n{SERVER}"])
        change = pool.submit(apply, lab, servers, "--check-all")
        wait_until(started.exists, WAIT_TIMEOUT_S, "the trial runs")
        lab.pass_time(0.5)
        registry.gate.set()
        change.result()
        assert len(registry.downloads) == 1


def test_discovery_values():
    """a server with per-user values is started if it has values for discovery"""

    def personal(variable):
        return {
            "crm": server(
                args=["-BSc", f"import os; os.environ['TOKEN']\n{SERVER}", "get"],
                state="user",
                env={variable: "${user:name}"},
                discovery={variable: "placeholder"},
            )
        }

    with Gateway(1) as lab:
        lab.settings.update(team.SETTINGS)
        assert "KeyError" in apply(lab.with_secrets_key().serve(), personal("TOKN"), status=1)
        assert "crm_get" in apply(
            lab, personal("TOKEN"), rules=[{"users": ["ann"], "upstreams": ["crm"]}]
        )


@pytest.mark.skipif(KERNEL_ABI < 2, reason="needs Landlock ABI 2")
def test_missing_sandbox_path():
    """a path that a member lacks is reported by apply, with its server's failure, and by doctor"""
    with Gateway(3) as lab:
        lab.settings.update(
            ERLMCP_UPSTREAM_SANDBOX="auto",
            ERLMCP_UPSTREAM_HOME_DIR=f"{lab.directory}/homes",
            HOME="/usr",
        )
        lab.nodes[2].settings["HOME"] = "/absent"
        entry = server("get", command="/usr/bin/python3", sandbox={"read": ["~/share"]})
        lab.serve()
        expected = f'"a": a path in "sandbox" is missing: ~/share (on {lab.nodes[2].name})'
        # A member that stalls is left out of a check.
        wait_until(lambda: expected in apply(lab, {"a": entry}, "--dry-run"), WAIT_TIMEOUT_S)
        failing = shell("exit 1", sandbox={"write": ["/absent/a", "/absent/b"]})
        assert "is missing: /absent/a, /absent/b" in apply(
            lab, {"a": failing}, "--dry-run", status=1
        )
        apply(lab, {"a": entry})

        def findings(node):
            return node.admin("doctor", "--json", code=None).stdout

        wait_until(lambda: "is missing: ~/share" in findings(lab.nodes[2]), WAIT_TIMEOUT_S)
        assert "a path in" not in findings(lab.nodes[0])


@pytest.mark.skipif(KERNEL_ABI < 2, reason="needs Landlock ABI 2")
def test_secret_in_a_missing_path():
    """a missing path is quoted as written, also at the end of a long list"""
    with Gateway(1) as lab:
        lab.settings.update(
            ERLMCP_UPSTREAM_SANDBOX="auto",
            ERLMCP_UPSTREAM_HOME_DIR=f"{lab.directory}/homes",
            TOKEN="hush" * 50,
        )
        paths = ["/absent/" + "x" * 90] * 9 + ["/absent/${TOKEN}"]
        entry = server(command="/usr/bin/python3", env={"T": "${TOKEN}"}, sandbox={"read": paths})
        output = apply(lab.serve(), {"a": entry}, "--dry-run")
        assert "/absent/${TOKEN}" in output
        assert "hush" not in output


def test_name_conflicts():
    """tools that would lose their names on /mcp or in a tool set are reported"""
    with Gateway(1) as lab:
        servers = {"a": server("get", "put"), "b": server("get", "put", "own")}
        assert "name conflict" not in apply(lab.serve(), servers)
        output = apply(lab, servers | {"b": servers["b"] | {"prefix": "a_"}}, "--dry-run")
        assert '"b": name conflict: /mcp omits 2 of its tools, because a also has a_get' in output
        selections = {"a": {}, "b": {"overrides": {"own": {"name": "a_get"}}}}
        path = pathlib.Path(lab.directory, "sets.json")
        path.write_text(
            json.dumps({"mcpServers": servers, "toolSets": {"s": {"upstreams": selections}}})
        )
        assert 'tool set "s": name conflict' in apply(
            lab, None, "--servers", str(path), "--dry-run"
        )
        tool_set = {"upstreams": {"a": {"tools": [f"typo{n}" for n in range(18)]}}}
        path.write_text(json.dumps({"mcpServers": servers, "toolSets": {"s": tool_set}}))
        apply(lab, None, "--servers", str(path))
        for form in (), ("--json",):
            wait_until(
                lambda: "and 2 more" in lab.nodes[0].admin("upstreams", *form, code=None).stdout,
                30,
                "the warnings that are left out are counted",
            )


def test_what_blocks_a_change():
    """only new and changed upstreams can fail a change, some without being started, and errors hide their values"""
    with Gateway(1).with_secrets_key() as lab, HttpUpstream() as remote:
        base = {
            "a": server("get"),
            "down": shell("exit 1"),
            "unset": server(env={"A": "${NOT_SET}"}),
        }
        rewrite(lab, **base)
        lab.settings.update(team.SETTINGS, ERLMCP_UPSTREAMS_OPTIONAL="extra", WORD="hush2")
        lab.serve("a")
        for cause, entry in (
            ("NOT_SET", server(env={"A": "${NOT_SET}"})),
            ("no such program", {"command": "no-such-program", "state": "cluster"}),
            ("did you mean", server(commamd="x")),
            ("onnect", {"url": "http://127.0.0.1:1/mcp"}),
            (
                "bad [redacted] [redacted]",
                shell("echo bad $A $B >&2; exit 1", env={"A": "hush1", "B": "${WORD}"}),
            ),
        ):
            output = apply(lab, {**base, "b": entry}, status=1)
            assert 'upstream "b"' in output and cause in output and "hush" not in output, output
        assert "state must be" in apply(
            lab, {"b": server(env={"A": "${NOT_SET}"}, state="x")}, "--force", status=1
        )
        apply(
            lab,
            {
                **base,
                "remote": {"url": remote.url},
                "extra": {"command": "no-such-program"},
                "once": shell("exit 1", state="cluster"),
                "personal": shell("exit 1", env={"A": "${user:name}"}),
            },
        )
        apply(lab, {"a": server("get", env={"A": "${NOT_SET}"})}, "--force")
        assert "a_get" not in tools(team.User(lab.nodes[0], "alice"))


def test_replacement():
    """on a node without a file, a title restarts nothing, and a replaced process finishes its call but gets no others"""
    with concurrent.futures.ThreadPoolExecutor() as pool, Gateway(1) as lab:
        del lab.settings["ERLMCP_MCP_SERVERS_FILE"]
        lab.settings.update(team.SETTINGS)
        alice, hold = team.User(lab.serve().nodes[0], "alice"), pathlib.Path(lab.directory, "hold")
        for state in "shared", "user":
            apply(lab, {"a": server("get", state=state)})
            first = alice.call("a_get")
            apply(lab, {"a": server("get", state=state, title="A")})
            call = pool.submit(alice.call, "a_get", hold=str(hold))
            wait_until(hold.exists, WAIT_TIMEOUT_S, "the call runs")
            apply(lab, {"a": server("get", "new", state=state)})
            assert (
                re.search(r"VERSION \d+", str(alice.request("tools/call", name="a_new")))[0]
                != first
            )
            hold.unlink()
            assert call.result() == first


@pytest.mark.parametrize(
    "settings",
    [{"state": "cluster"}, {"state": "user", "maxProcesses": 1}, {}],
    ids=["cluster", "one process", "starting"],
)
def test_predecessor_gets_no_new_calls(settings):
    """a call waits for the new process if the old one is still starting, or is busy and may run only once"""
    with concurrent.futures.ThreadPoolExecutor() as pool, Gateway(1) as lab:
        lab.settings.update(team.SETTINGS)
        alice, hold = team.User(lab.serve().nodes[0], "alice"), pathlib.Path(lab.directory, "hold")

        def use(version):
            script = f'while [ -e {hold} ]; do sleep 0.1; done; exec python3 -BSc "$0" get'
            entry = server(
                command="sh",
                args=["-c", script, SERVER.replace("VERSION", version)],
                expand=False,
                **settings,
            )
            apply(lab, {"a": entry}, "--force")

        use("first")
        wait_until(lambda: "a_get" in tools(alice), WAIT_TIMEOUT_S, "the tool is listed")
        if not settings:
            hold.touch()
            use("second")
        earlier = pool.submit(alice.call, "a_get", hold=str(hold) if settings else "")
        wait_until(hold.exists, WAIT_TIMEOUT_S, "the call runs")
        lab.pass_time(0.5)
        use("third")
        later = pool.submit(alice.request, "tools/call", name="a_get")
        lab.pass_time(0.5)
        hold.unlink()
        assert "third" in str(later.result())
        assert earlier.result().startswith("first" if settings else ("second", "third"))


def test_dry_run():
    """a dry run shows servers, tools by caller and unmatched rules, and leaves nothing behind"""
    with Gateway(1) as lab:
        lab.settings.update(team.SETTINGS)
        alice = team.User(lab.serve().nodes[0], "alice", groups="dev")
        apply(
            lab,
            {"a": server("get", "put"), "b": server("get"), "same": server("get")},
            rules=[
                {"groups": ["dev"], "upstreams": ["a", "b"]},
                {"users": ["bob"], "upstreams": ["same"]},
            ],
        )
        servers = {
            "a": server("get", "put", "proposed", env={"LAB": "${LAB}"}),
            "c": server("get"),
            "same": server("get", title="S"),
        }
        output = apply(
            lab,
            servers,
            "--dry-run",
            rules=[
                {"groups": ["dev"], "upstreams": ["a", "b"], "tools": ["*", "!a_put", "!putt"]},
                {"users": ["bob", "eve"], "upstreams": ["same", "c"]},
            ],
        )
        assert "server c: added\nserver a: restarts\nserver b: removed\n" in output, output
        assert (
            "group dev:\n  gains a_proposed\n  loses a_put, full access to a, b_get, full access to b\n"
            "user bob:\n  gains c_get, full access to c\nuser eve:\n  gains same_get, full access to same, c_get, full access to c\n"
            'warning: rule 1: "b" in "upstreams" matches nothing\n'
            'warning: rule 1: "!putt" in "tools" matches nothing\n'
        ) in output, output
        assert "server b: removed" in apply(lab, servers, "--dry-run", "--force")
        assert tools(alice) == {"a_get", "a_put", "b_get"}
        wait_until(
            lambda: not processes("proposed", lab), WAIT_TIMEOUT_S, "the trial's process ends"
        )


def test_dry_run_counts_credentials():
    """a dry run counts the tokens and connections that are bound to the previous command or URL"""
    with ProtectedUpstream() as notes, SignInCluster(
        1, provider=False, public_url="https://localhost"
    ) as lab:

        def servers(tool, url, **settings):
            return {
                "a": server(tool, state="user", env={"TOKEN": "${user:secret}"}, **settings),
                "notes": {"url": url, **settings},
            }

        lab.settings["ERLMCP_FETCH_ALLOWED_NETWORKS"] = "127.0.0.1/32"
        lab.sites = [*lab.sites, notes.issuer]
        apply(lab.serve(), servers("get", notes.url))
        for name in "alice", "bob":
            user = team.User(lab.nodes[0], name)
            browser = lab.sign_in(name, user.key)
            assert browser.submit(browser.open("/account"), "Save", secret="hush").status == 200
        wait_until(
            lambda: "notes_connect" in tools(user), WAIT_TIMEOUT_S, "the upstream asks for a login"
        )
        prompt = user.call("notes_connect")
        assert "then retry: " in prompt, prompt
        assert "is connected" in browser.open(prompt.split("then retry: ")[1].split()[0]).text
        assert "stop working" not in apply(lab, servers("get", notes.url, timeout=30), "--dry-run")
        for proposal in servers("other", notes.url + "/other"), {}:
            output = apply(lab, proposal, "--dry-run", "--force")
            assert (
                "2 stored tokens would stop" in output and "1 connection would stop" in output
            ), output


class KeyHandler(Handler):
    def do_POST(self):
        if self.headers["X-API-Key"] == "right-key":
            super().do_POST()
            return
        self.rfile.read(int(self.headers["Content-Length"]))
        self.respond(401, WWW_Authenticate='Bearer realm="mcp"')


def test_wrong_key_on_one_node():
    """a node that restarts with a wrong key stays unready until that is fixed, and the others ask for no login"""

    def restart(key):
        node.stop(timeout=60)
        node.settings["API_KEY"] = key
        node.start()

    with HttpUpstream() as keyed, SignInCluster(
        3, provider=False, public_url="https://localhost"
    ) as lab:
        keyed.RequestHandlerClass = KeyHandler
        lab.settings["API_KEY"] = "right-key"
        *others, node = lab.serve().nodes
        apply(
            lab, {"a": {"url": keyed.url, "state": "user", "headers": {"X-API-Key": "${API_KEY}"}}}
        )
        wait_until(
            lambda: all(other.log.grep("a: [0-9]+ tool") for other in others),
            WAIT_TIMEOUT_S,
            "the tools are listed",
        )
        restart("wrong-key")
        wait_until(
            lambda: node.log.grep("HTTP 401: check the credentials"),
            WAIT_TIMEOUT_S,
            "the node is held back",
        )
        for i, other in enumerate(others * 3):
            assert team.User(other, f"user{i}").call("a_remember", word="w").endswith("w")
        assert not any(other.log.grep("each user must connect") for other in others)
        restart("right-key")
        lab.wait_serving()
        alice = team.User(node, "alice")
        wait_until(
            lambda: alice.call("a_remember", word="w").endswith("w"),
            WAIT_TIMEOUT_S,
            "the node uses its key",
        )


def test_failure_is_not_a_login():
    """a wrong key or URL fails the trial, although servers that need a login are not tested further"""
    with HttpUpstream() as keyed, ProtectedUpstream() as notes, SignInCluster(
        1, provider=False, public_url="https://localhost"
    ) as lab:
        keyed.RequestHandlerClass = KeyHandler
        right, wrong = (
            {"url": keyed.url, "headers": {"X-API-Key": key}} for key in ("right-key", "wrong-key")
        )
        lab.settings["ERLMCP_UPSTREAMS_OPTIONAL"] = "extra"
        output = apply(
            lab.serve(),
            {"a": right, "notes": {"url": notes.url}, "extra": {"command": "no-such-program"}},
        )
        assert (
            '"notes": not tested' in output
            and '"a": not tested' not in output
            and "optional, but cannot run" in output
        ), output
        for servers in {"a": wrong}, {"new": wrong}, {"a": {"url": keyed.url}}:
            assert "HTTP 401: check the credentials" in apply(lab, servers, status=1)
        apply(lab, {"a": {**wrong, "oauth": {}}, "notes": {"url": keyed.url}}, "--dry-run")
        wait_until(
            lambda: lab.log.grep("each user must connect"),
            WAIT_TIMEOUT_S,
            "the upstream asks for a login",
        )
        for servers in {"notes": {"url": notes.url + "x"}}, {
            "new": {"url": notes.url + "x", "oauth": {}}
        }:
            assert "404" in apply(lab, servers, status=1)


def test_server_with_a_lock():
    """the error for a server that cannot run twice has advice that works"""
    with Gateway(1) as lab:
        lab.settings.update(team.SETTINGS)
        entry = server(
            command="flock", args=["-n", f"{lab.directory}/lock", "python3", "-BSc", SERVER, "get"]
        )
        assert "maxProcesses" not in apply(lab.serve(), {"a": shell("exit 1")}, status=1)
        apply(lab, {"a": entry})
        alice = team.User(lab.nodes[0], "alice")
        wait_until(
            lambda: alice.call("a_get").startswith("VERSION"), WAIT_TIMEOUT_S, "the server runs"
        )
        assert 'set "maxProcesses": 1, or skip the test with --force' in apply(
            lab, {"a": {**entry, "timeout": 20}}, status=1
        )
        apply(lab, {"a": {**entry, "timeout": 20, "maxProcesses": 1}})


def test_trial_evicts_nobody():
    """users keep their processes if a trial runs at the limit on processes, or exceeds that on memory"""
    with Gateway(1) as lab:
        lab.settings.update(
            team.SETTINGS,
            ERLMCP_UPSTREAM_PROCESSES_MAX="3",
            ERLMCP_UPSTREAM_MEMORY_MAX=str(128 << 20),
        )
        base = {"a": server("get", state="user")}
        apply(lab.serve(), base)
        wait_until(
            lambda: any(one["working"] for one in lab.nodes[0].wait_status()["upstreams"]),
            WAIT_TIMEOUT_S,
            "the node has fetched the lists, for which it would evict a user's process",
        )
        users = [team.User(lab.nodes[0], name) for name in ("alice", "bob", "carol")]
        before = [user.call("a_get") for user in users]
        assert all(result.startswith("VERSION") for result in before)
        apply(lab, {**base, **{name: server("get") for name in "bcd"}}, "--dry-run")
        large = server(args=["-BSc", "import time; held = b'x' * (118 << 20); time.sleep(60)"])
        assert "killed while using" in apply(lab, {**base, "b": large}, status=1)
        assert [user.call("a_get") for user in users] == before


@pytest.mark.timing
@pytest.mark.skipif(KERNEL_ABI < 2, reason="needs Landlock ABI 2")
@pytest.mark.skipif(not shutil.which("npx"), reason="npx is not installed")
def test_trial_leaves_no_files():
    """only a committed change leaves a package, a home directory and a record of its writable paths"""
    with NpmRegistry() as registry, Gateway(1).with_secrets_key() as lab:
        registry.publish(
            {"name": "server", "version": "1.0.0", "bin": {"server": "main.py"}},
            {"main.py": SERVER.encode()},
        )
        homes, shared = pathlib.Path(lab.directory, "homes"), pathlib.Path(lab.directory, "shared")
        shared.mkdir()
        lab.settings.update(
            team.SETTINGS, ERLMCP_UPSTREAM_SANDBOX="auto", ERLMCP_UPSTREAM_HOME_DIR=str(homes)
        )
        entry = registry.entry("server@1.0.0", "get", state="shared")
        entry.setdefault("sandbox", {})["write"] = [str(shared)]
        apply(lab.serve(), {})
        apply(lab, {"a": entry}, "--dry-run")
        assert not (homes / ".write-paths").exists() and list(homes.glob(".packages/[!.]*"))
        wait_until(
            lambda: not [*homes.glob(".packages/[!.]*"), *homes.glob("[!.]*")],
            100,
            "the trial's files are deleted",
        )
        apply(lab, {"a": entry})
        assert team.User(lab.nodes[0], "alice").call("a_get").startswith("VERSION")
        assert str(shared) in (homes / ".write-paths").read_text(encoding="utf-8")


@pytest.mark.skipif(KERNEL_ABI < 2, reason="needs Landlock ABI 2")
def test_trial_leaves_no_trusted_link():
    """a server on trial can put a symbolic link only where later grants will not follow it"""
    with Gateway(1) as lab:
        shared = pathlib.Path(lab.directory, "shared")
        shared.mkdir()
        lab.settings.update(
            team.SETTINGS,
            ERLMCP_UPSTREAM_SANDBOX="auto",
            ERLMCP_UPSTREAM_HOME_DIR=f"{lab.directory}/homes",
        )
        sandbox = {"write": [str(shared)]}
        planter = shell(
            f"cd; mkdir d; ln -s /etc d/link; mv d {shared}; ln -s /etc {shared}/link; touch {shared}/ran",
            sandbox=sandbox,
        )
        apply(lab.serve(), {"a": planter}, status=1)
        assert (
            (shared / "ran").exists()
            and not (shared / "link").is_symlink()
            and not (shared / "d/link").is_symlink()
        )
        apply(lab, {"a": server("get", sandbox=sandbox)})
        assert team.User(lab.nodes[0], "alice").call("a_get").startswith("VERSION")
        apply(lab, {"a": planter}, status=1)
        assert (shared / "link").is_symlink()


def test_trial_output_is_escaped():
    """a server cannot send control sequences to the operator's terminal"""
    with Gateway(1) as lab:
        lab.settings.update(team.SETTINGS)
        output = apply(lab.serve(), {"a": shell(r"printf '\033[8mconcealed\n' >&2")}, status=1)
        assert "concealed" in output and "\033" not in output


def test_incomplete_list():
    """a trial warns about a list that it has cut short"""
    endless = server("a")
    endless["args"][1] = SERVER.replace('"tools/list": {', '"tools/list": {"nextCursor": "same", ')
    with Gateway(1, old=server("a")) as lab:
        lab.serve("old")
        assert "incomplete" not in apply(lab, {"new": server("a")}, "--dry-run")
        output = apply(lab, {"new": endless}, "--dry-run")
        assert re.search('warning: upstream "new": .*tools/list may be incomplete', output), output
