"""Gateway configuration: tool filters, validation, roots, CORS and startup errors."""

import json
import os
import resource
import socket
import tempfile
from contextlib import closing

import pytest

import real_servers
from browser import Browser
from gateway import ERLMCP, Gateway, python
from lab import Lab, server_path, wait_until
from mcp import PORT
from stdio_client import StdioClient

ALL_TOOLS = {"remember", "slow", "greet", "grow", "folders"}
VERSIONS = ("2025-11-25", "2026-07-28")


def write_json(path, content):
    with open(path + ".new", "w", encoding="utf-8") as file:
        json.dump(content, file)
    os.replace(path + ".new", path)
    return path


def list_tools(client):
    return {tool["name"]: tool for tool in client.request("tools/list")["result"]["tools"]}


def wait_logged(lab, text):
    wait_until(lambda: text in lab.nodes[0].log.text(), 20, f"the log contains {text!r}")


def assert_startup_fails(node, message):
    offset = len(node.log.text())
    node.start()
    assert node.wait_exit() != 0
    assert message in node.log.text()[offset:], message


def test_tool_filters():
    """allow lists and deny lists apply to listing and calling, and empty lists match nothing"""
    cases = {
        key: ({key: ["gr*"]}, {"greet", "grow"})
        for key in ("allowedTools", "enabledTools", "includeTools")
    }
    cases |= {
        key: ({key: ["remember"]}, ALL_TOOLS - {"remember"})
        for key in ("disabledTools", "excludeTools", "blockedTools")
    }
    cases |= {
        "empty": ({"tools": []}, set()),
        "combined": (
            {"tools": ["gr*", "slow"], "includeTools": ["g*"], "excludeTools": ["grow"]},
            {"greet"},
        ),
        "prefixed": ({"tools": ["!prefixed_remember", "!gorw"]}, ALL_TOOLS - {"remember"}),
        "glob": ({"disabledTools": ["*_remember"]}, ALL_TOOLS - {"remember"}),
        "open": (
            {"disabledTools": [], "readOnly": [], "alwaysAllow": [], "tool_timeout_sec": 5},
            ALL_TOOLS,
        ),
    }
    servers = {name: python("good", **settings) for name, (settings, _) in cases.items()}
    with Gateway(
        off=python("good", enabled=False), inactive=python("good", isActive=False), **servers
    ).serve(*servers) as lab, closing(lab.stdio_client()) as client:
        tools = list_tools(client)
        assert set(tools) == {
            f"{name}_{tool}" for name, (_, allowed) in cases.items() for tool in allowed
        }, list(tools)
        for name in ("off", "inactive", *cases):
            assert client.call(f"{name}_remember", word="ran") == (
                "ran" if name == "open" else "Unknown tool"
            ), name
        assert not tools["open_remember"]["annotations"]["readOnlyHint"]
        warnings = lab.log.grep("matches no tool")
        assert warnings and all('"!gorw" in "tools"' in line for line in warnings), warnings


def test_invalid_entries_prevent_startup():
    """typos, invalid values and unsupported restrictions are errors that name the fix"""
    with Gateway().following_files() as lab:
        for settings, message in (
            ({"tool": ["greet"]}, 'unknown key "tool"; did you mean "tools"?'),
            ({"disabled_tools": ["grow"]}, 'did you mean "disabledTools"?'),
            ({"STATE": "cluster"}, 'did you mean "state"?'),
            ({"disallowedTools": ["grow"]}, '"disabledTools"'),
            ({"toolFilters": {"rejected": ["grow"]}}, '"toolFilters" looks like a restriction'),
            ({"disabledTools": "grow"}, '"disabledTools" must be an array'),
            ({"disabledTools": ["!grow"]}, 'without "!"'),
            ({"disabled": "true"}, '"disabled" must be true or false'),
            ({"forwardRoots": "false"}, '"forwardRoots" must be true or false'),
            ({"forwardRoots": True, "state": "shared"}, '"forwardRoots" cannot be used'),
            ({"sandboxEnabled": True}, '"sandboxEnabled" looks like a restriction'),
            ({"status": "disabled"}, 'unknown key "status"'),
            ({"tools": None}, '"tools" must be an array'),
            ({"cwd": ["/srv"]}, '"cwd" must be a string'),
            ({"timeout": "30s"}, '"timeout" must be a positive number'),
            ({"memory": 1 << 44}, "memory must be a number of MiB"),
        ):
            write_json(lab.file, {"mcpServers": {"a": python("good", **settings)}})
            assert_startup_fails(lab.nodes[0], message)
        for key, value in (
            ("excludeTools", ["grow"]),
            ("mcp", {"excluded": ["a"]}),
            ("disabled_tools", ["grow"]),
            ("disabledMcpjsonServers", ["a"]),
            ("permissions", {"deny": ["Bash", "mcp__a__grow"]}),
        ):
            write_json(lab.file, {"mcpServers": {"a": python("good")}, key: value})
            assert_startup_fails(lab.nodes[0], f'top-level key "{key}"')


def test_harmless_client_settings_are_accepted():
    """unset values and client settings that restrict no upstream do not prevent startup"""
    servers = {
        "a": python("good", cwd=None, url=None, timeout=None, disabledTools=None),
        "b": python(
            "good", timeout=0, sandboxEnabled=False, autoAllow=[], status="running", isActive=True
        ),
    }
    with Gateway() as lab:
        write_json(
            lab.file,
            {"mcpServers": servers, "permissions": {"deny": ["Read(./.mcp_*)", "WebFetch"]}},
        )
        with closing(lab.serve(*servers).stdio_client()) as client:
            assert [client.call(f"{name}_remember", word="ran") for name in servers] == [
                "ran",
                "ran",
            ]


def test_misspelled_security_settings_prevent_startup():
    """a typo neither disables authentication nor publishes a program's environment"""
    with Lab(1, mode="loopback") as lab:
        node = lab.nodes[0]
        node.settings = {"ERLMCP_MCP_TOKN": "secret"}
        assert_startup_fails(node, "ERLMCP_MCP_TOKEN")
        tool = {"command": ["true"], "inputSchema": {"type": "object"}, "evn": {"KEY": "secret"}}
        node.settings = {
            "ERLMCP_MCP_TOOLS_FILE": write_json(
                os.path.join(lab.directory, "tools.json"), {"tools": {"a": tool}}
            )
        }
        assert_startup_fails(node, 'did you mean "env"?')


def test_reload_validates_filters():
    """a reload with a typo keeps the previous filter, and a valid one applies to open sessions"""
    with Gateway(a=python("good", tools=["remember"])).following_files().serve("a") as lab, closing(
        lab.stdio_client()
    ) as client:
        write_json(lab.file, {"mcpServers": {"a": python("good", tool=["remember"])}})
        wait_logged(lab, 'did you mean "tools"?')
        assert client.call("a_grow") == "Unknown tool"
        assert client.call("a_remember", word="ran") == "ran"
        write_json(lab.file, {"mcpServers": {"a": python("good", disabledTools=["remember"])}})
        wait_until(lambda: "a_grow" in list_tools(client), 20, "the file is reloaded")
        assert client.call("a_remember", word="ran") == "Unknown tool"


def test_faulty_entry_affects_no_other():
    """an invalid entry is skipped and reported, and on reload it keeps its previous settings"""
    with Gateway(
        a=python("good", tools=["remember"]), b=python("good", tool=["greet"])
    ).following_files().serve("a") as lab, closing(lab.stdio_client()) as client:
        assert set(list_tools(client)) == {"a_remember"}
        wait_until(
            lambda: 'skipped: unknown key "tool"'
            in lab.nodes[0].run("erlmcp-admin", "upstreams").stdout,
            20,
            "the skipped entry is reported",
        )
        write_json(
            lab.file,
            {"mcpServers": {"a": python("good", tools="*"), "b": python("good", tools=["greet"])}},
        )
        wait_until(
            lambda: set(list_tools(client)) == {"a_remember", "b_greet"}, 20, "the file is reloaded"
        )
        write_json(lab.file, {"mcpServers": {"a": python("good")}, "mcp": {"allowed": []}})
        wait_until(lambda: not list_tools(client), 20, "all upstreams are removed")


def test_secrets_are_redacted():
    """a substituted value reaches neither clients, the log nor the status through a diagnostic"""
    secret = "s3cr3t-value-0123"
    server = {
        "command": "python3",
        "args": [server_path("hungry_server.py")],
        "env": {"DSN": "db://${LAB_DSN}"},
    }
    with Gateway(a=server) as lab:
        lab.settings["LAB_DSN"] = secret
        with closing(lab.serve("a").stdio_client()) as client:
            assert (
                client.call("a_spam", error=f"no access to {secret}.") == "no access to [redacted]."
            )
            assert "cannot open" not in client.call("a_spam", last=f"cannot open {secret}")

        def report():
            return lab.nodes[0].run("erlmcp-admin", "upstreams", "--json").stdout

        wait_until(lambda: "cannot open [redacted]" in report(), 20, "the exit is reported")
        assert secret not in report() + lab.log.text()
        assert "last error: spam" in lab.nodes[0].run("erlmcp-admin", "upstreams").stdout


def test_json_report_does_not_repeat_notes():
    """`upstreams --json` gives each upstream only the notes about its own lists"""
    with Gateway(a=python("good", tools=["!slow"]), b=python("good", tools=["!greet"])) as lab:
        node = lab.serve("a", "b").nodes[0]

        def notes():
            report = json.loads(node.admin("upstreams", "--json", code=None).stdout)
            return {one["name"]: one["configuration"]["list_notes"] for one in report[node.name]}

        wait_until(
            lambda: all(own.get(name) for name, own in notes().items()), 60, "both have notes"
        )
        assert {name: list(own) for name, own in notes().items()} == {"a": ["a"], "b": ["b"]}


def test_truncation_does_not_reveal_secrets():
    """quoted output neither confirms the guessed beginning of a secret nor shows a part of one"""
    secret = "s3cr3t-value-0123"
    with Gateway(
        a={
            "command": "python3",
            "args": [server_path("hungry_server.py")],
            "env": {"TOKEN": secret},
        }
    ) as lab:
        with closing(lab.serve("a").stdio_client()) as client:
            text = client.call("a_count", prefix=f"guess {secret[:5]}")
            assert f"on the same line: guess {secret[:5]}" in text, text
            text = client.call("a_count", prefix="." * 97 + secret)  # 100 bytes are quoted
            assert "...[re" in text and secret[:3] not in text, text
            # The node reads stderr in pieces of 64 KiB.
            text = client.call("a_spam", last="." * (64 * 1024 - 1) + secret)
            assert "exited with status 1" in text, text
            assert secret[1:] not in lab.nodes[0].admin("logs", "a").output


def roots_servers(name, **settings):
    """One upstream for each protocol generation."""
    return {
        name
        + version: {
            "command": "python3",
            "args": [server_path("roots_server.py"), version],
            **settings,
        }
        for version in VERSIONS
    }


def assert_roots(client, name, forwarded):
    for version, refusal in zip(VERSIONS, ("Method not found", '"forwardRoots" is off')):
        declared = client.call(f"{name}{version}_capabilities")
        assert '"elicitation"' in declared and ('"roots"' in declared) == forwarded, declared
        result = client.call(f"{name}{version}_roots")
        assert ("file:///here" if forwarded else refusal) in result, result


def test_roots_are_opt_in():
    """a regular node forwards roots only with forwardRoots, which a reload can revoke"""
    servers = roots_servers("default") | roots_servers("on", forwardRoots=True)
    with Gateway(**servers).following_files().serve(*servers) as lab, closing(
        lab.stdio_client()
    ) as client:
        assert_roots(client, "default", False)
        assert_roots(client, "on", True)
        write_json(lab.file, {"mcpServers": roots_servers("on")})
        wait_until(lambda: len(list_tools(client)) == 4, 20, "the file is reloaded")
        assert_roots(client, "on", False)


def test_roots_are_opt_out_locally():
    """the private node of `erlmcp stdio` forwards roots unless forwardRoots is false"""
    with tempfile.TemporaryDirectory() as directory:
        path = write_json(
            os.path.join(directory, "mcp.json"),
            {"mcpServers": roots_servers("default") | roots_servers("off", forwardRoots=False)},
        )
        with closing(StdioClient(ERLMCP, "--mcp-servers-file", path, "stdio")) as client:
            wait_until(lambda: len(list_tools(client)) == 8, 30, "all upstreams are up")
            assert_roots(client, "default", True)
            assert_roots(client, "off", False)


def test_roots_do_not_widen_server_filesystem():
    """a client whose root is / stays confined to the directory that the operator configured"""
    if not real_servers.installed():
        pytest.skip("server-filesystem is not installed: tools/deps/node.sh")
    with tempfile.TemporaryDirectory() as allowed:
        entry = real_servers.program("@modelcontextprotocol/server-filesystem", allowed)
        servers = {
            "default": entry,
            "control": {**entry, "prefix": "control_", "forwardRoots": True},
        }
        with Gateway(**servers).serve(*servers) as lab, closing(lab.stdio_client()) as client:
            client.root = "file:///"
            inside = write_json(os.path.join(allowed, "note"), "public")
            outside = write_json(os.path.join(lab.directory, "note"), "private")
            assert client.call("read_text_file", path=inside) == '"public"'
            wait_until(
                lambda: client.call("control_read_text_file", path=outside) == '"private"',
                20,
                "the control upstream adopts the client's root",
            )
            result = client.call("read_text_file", path=outside)
            assert "Access denied" in result, result


def test_roots_changes_reach_the_upstream():
    """server-filesystem adopts new roots after notifications/roots/list_changed"""
    if not real_servers.installed():
        pytest.skip("server-filesystem is not installed: tools/deps/node.sh")
    with tempfile.TemporaryDirectory() as first, tempfile.TemporaryDirectory() as second:
        entry = {
            **real_servers.program("@modelcontextprotocol/server-filesystem"),
            "forwardRoots": True,
        }
        with Gateway(files=entry).serve("files") as lab, closing(lab.stdio_client()) as client:
            for root in first, second:
                client.root = f"file://{root}"
                client.send(method="notifications/roots/list_changed")
                wait_until(
                    lambda root=root: root in client.call("list_allowed_directories"),
                    20,
                    f"the upstream adopts {root}",
                )


CROSS_ORIGIN_CALL = """
    const [url, token] = arguments;
    const _meta = {"io.modelcontextprotocol/protocolVersion": "2026-07-28",
                   "io.modelcontextprotocol/clientInfo": {name: "browser", version: "1"},
                   "io.modelcontextprotocol/clientCapabilities": {}};
    return fetch(url, {
        method: "POST",
        headers: {"Content-Type": "application/json", "Accept": "application/json, text/event-stream",
                  "Authorization": `Bearer ${token}`, "Mcp-Protocol-Version": "2026-07-28", "Idempotency-Key": "one",
                  "Mcp-Method": "tools/call", "Mcp-Name": "echo", "Mcp-Param-Region": "north"},
        body: JSON.stringify({jsonrpc: "2.0", id: 1, method: "tools/call",
                              params: {name: "echo", arguments: {region: "north"}, _meta}}),
    }).then(async (r) => `${r.status} ${r.headers.get("WWW-Authenticate")} ${await r.text()}`, String);
"""


@pytest.mark.needs("third-party program")
def test_cors_in_a_browser():
    """an allowed origin can send Idempotency-Key and Mcp-Param-* and read a 401; others are blocked"""
    tool = {
        "command": ["echo", "region={{region}}"],
        "inputSchema": {
            "type": "object",
            "properties": {"region": {"type": "string", "x-mcp-header": "Region"}},
        },
    }
    url = f"http://127.0.0.1:{PORT}/mcp"
    with Lab(1, ERLMCP_MCP_TOKEN="secret", ERLMCP_HTTP_INTERFACE="127.0.0.1") as lab:
        lab.settings["ERLMCP_MCP_TOOLS_FILE"] = write_json(
            os.path.join(lab.directory, "tools.json"), {"tools": {"echo": tool}}
        )
        lab.start()
        with closing(Browser(lab.nodes[0])) as browser:
            browser.open(f"http://localhost:{PORT}/livez")
            response = browser.run(CROSS_ORIGIN_CALL, url, "secret")
            assert response.startswith("200") and "region=north" in response, (
                response,
                browser.errors(),
            )
            assert browser.run(CROSS_ORIGIN_CALL, url, "wrong").startswith("401 Bearer")
            browser.open(f"http://foreign.localhost:{PORT}/livez")
            assert "Failed to fetch" in browser.run(CROSS_ORIGIN_CALL, url, "secret")


def test_spawn_errors_name_their_cause():
    """a missing directory, a missing permission and a lack of descriptors are reported as such"""
    with Gateway(
        a=python("good", cwd="/nonexistent"), b={"command": "/etc/passwd"}
    ).following_files().serve() as lab:
        wait_logged(lab, "cannot enter the working directory: No such file or directory")
        wait_logged(lab, "cannot execute: Permission denied")
        pid = lab.nodes[0].pid()
        used = set(map(int, os.listdir(f"/proc/{pid}/fd")))
        free = sorted(set(range(len(used) + 5)) - used)
        limits = resource.prlimit(pid, resource.RLIMIT_NOFILE)
        # Leave four descriptors: enough to reload the file, too few for three pipes.
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (free[4], limits[1]))
        write_json(lab.file, {"mcpServers": {name: python("good") for name in "cde"}})
        wait_logged(lab, "cannot create pipes: Too many open files")
        resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)


def test_busy_port_is_reported():
    """a node without MCP settings keeps running on a busy default port, and logs it"""
    with Lab(1, mode="loopback") as lab, socket.create_server(
        (lab.fabric.address(lab.nodes[0].host), PORT)
    ):
        lab.start(wait=False)
        wait_logged(lab, f"port {PORT}: address already in use")
