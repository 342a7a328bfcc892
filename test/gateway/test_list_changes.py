"""Client limits, and what the gateway changes in an upstream's lists: doc/concepts/catalog.md."""

import json
import pathlib
import time

import pytest

import sse
import team
from catalog import upstream
from gateway import Gateway
from http_upstream import Handler, HttpUpstream
from lab import WAIT_TIMEOUT_S, wait_until
from mcp_client import SESSIONLESS

SESSION = "2025-11-25"
TOKEN = "token-for-the-list-change-tests"


class ListHandler(Handler):
    """Serves both generations without sessions. A call returns the protocol version that it used."""

    def do_POST(self):
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        version = self.headers.get("Mcp-Protocol-Version")
        handshake = {"capabilities": {"tools": {}}, "instructions": self.server.instructions}
        if "id" not in message:
            self.respond(202)
            return
        if message["method"] == "tools/list" and version == SESSION:
            time.sleep(0.3)  # the other generation's list must not end a trial
        self.answer(
            message,
            {
                "initialize": {"protocolVersion": SESSION, **handshake},
                "server/discover": {"supportedVersions": [SESSIONLESS], **handshake},
                "tools/list": {"tools": self.server.tools(version)},
                "tools/call": {"content": [{"type": "text", "text": version}]},
            }.get(message["method"], {}),
        )


@pytest.fixture(name="server")
def server_fixture():
    with HttpUpstream() as server:
        server.RequestHandlerClass = ListHandler
        server.instructions, server.tools = "", lambda _: [tool("t")]
        yield server


def tool(name, **members):
    return {"name": name, "inputSchema": {"type": "object"}, **members}


def gateway(server, *names, **settings):
    lab = Gateway(**{name: {"url": server.url, **settings} for name in names})
    lab.settings.update(ERLMCP_MCP_TOKEN=TOKEN)
    return lab.serve(*names)


def session(lab):
    user = team.User(lab.nodes[0], "shared", TOKEN)
    user.initialize()
    return user


def instructions(lab, path):
    user = team.User(lab.nodes[0], "shared", TOKEN)
    message = user.message(
        "initialize",
        protocolVersion=SESSION,
        capabilities={},
        clientInfo={"name": "test", "version": "1"},
    )
    return sse.last_message(user.send("POST", message, path))["result"].get("instructions")


def apply(lab, server, entries, **members):
    path = pathlib.Path(lab.directory, "applied.json")
    path.write_text(
        json.dumps(
            {
                "mcpServers": {
                    name: {"url": server.url, **entry} for name, entry in entries.items()
                },
                **members,
            }
        )
    )
    return lab.nodes[0].admin("apply", "--servers", str(path)).text


def report_with(lab, text):
    wait_until(
        lambda: text in lab.nodes[0].admin("upstreams").text, 30, f"`upstreams` shows {text}"
    )
    return lab.nodes[0].admin("upstreams").text


def test_instructions_over_the_limit(server):
    """three commands name the instructions that a client would lose, until entries replace or omit them"""
    server.instructions = "é" * 4096
    loss = "Claude Code keeps 4096: it truncates those of a and drops those of b, c"
    with gateway(server, "a") as lab:
        assert "Claude Code" not in apply(lab, server, {"a": {}})
        assert loss in apply(lab, server, {"a": {}, "b": {}, "c": {}})
        report_with(lab, loss)
        assert loss in " ".join(lab.nodes[0].run("erlmcp-admin", "doctor").stdout.split())

        output = apply(
            lab,
            server,
            {
                "a": {"instructions": "Be brief."},
                "b": {"instructions": False},
                "c": {"instructions": ""},
            },
        )
        assert "Claude Code" not in output and "restart" not in output.lower()
        assert "Claude Code" not in report_with(lab, "instructions: omitted as configured")
        assert instructions(lab, "/mcp") == 'About "a", whose tools begin with "a_":\nBe brief.'
        assert [instructions(lab, f"/mcp/{name}") for name in "abc"] == ["Be brief.", None, None]


def test_tools_over_the_limits(server):
    """the number of tools and the length of their names are checked on each endpoint"""
    long_name = "n" * 49
    server.tools = lambda _: [tool(f"t{i}") for i in range(69)] + [tool(long_name)]
    sets = {
        "small": {"upstreams": {"a": {"tools": ["*"]}}},
        "large": {"upstreams": dict.fromkeys(["a", "bb"], {"tools": ["*"]})},
    }
    with gateway(server, "a") as lab:
        for output in (
            apply(lab, server, {"a": {}, "bb": {}}, toolSets=sets),
            report_with(lab, "/mcp/large has 140"),
        ):
            assert (
                "140 tools (70 of a, 70 of bb): users must turn off 40 in Windsurf (limit 100) and 12 in VS Code"
                in output
            )
            assert output.count(f"shorten or reject: bb_{long_name};") == 2
            assert "/mcp/small has" not in output


def test_changes_are_reported_once(server):
    """a repair removes only the faulty keyword, and each change or defect is shown, and logged once"""
    output = {
        "type": "object",
        "properties": {"result": {"type": "string", "pattern": "a\\_"}},
        "x-fastmcp-wrap-result": True,
    }
    server.instructions = "x" * 20000
    server.tools = lambda _: [
        tool("python", outputSchema=output),
        tool("titled", title=1),
        tool("a b"),
        tool("a/b"),
        tool("hidden"),
        tool("fine"),
        tool("list", inputSchema={"type": "array"}),
        tool("int", inputSchema={"type": "object", "properties": {"n": {"type": "int"}}}),
    ]
    notes = [
        "entry python: removed outputSchema.properties.result.pattern for clients of",
        "entry titled: removed title, because title must be a string",
        "entries a b, a/b: clients may rename or hide",
        "entry hidden: omitted by a filter",
        "entry list: omitted from the catalog",
        "entry int: clients may hide",
        "instructions: omitted, because they exceed 16 KiB",
    ]
    with gateway(server, "a", disabledTools=["hidden"]) as lab:
        listed = {
            item["name"]: item for item in session(lab).request("tools/list")["result"]["tools"]
        }["a_python"]["outputSchema"]
        assert (
            listed["properties"]["result"] == {"type": "string"} and listed["x-fastmcp-wrap-result"]
        )
        assert "fine" not in report_with(lab, notes[0])
        apply(lab, server, {"a": {"disabledTools": ["hidden"], "readOnly": ["fine"]}})
        report = report_with(lab, "entry fine: added annotations")
        log = pathlib.Path(lab.log.path).read_text()
        assert {note: (report.count(note), log.count(note)) for note in notes} == dict.fromkeys(
            notes, (1, 1)
        )


def test_numeric_names_do_not_crash_nodes():
    """a running upstream lists items whose names are numbers that stay opaque, and every node omits only those"""
    hostile = {
        "tools": [{"name": 1e30}] * 50 + [tool("added")],
        "prompts": [{"name": 1e30}] * 50 + [{"name": "added"}],
    }
    with Gateway(3, a=upstream("a", ["t"], {"state": "cluster"}, prompts=["p"])) as lab:
        lab.settings.update(ERLMCP_MCP_TOKEN=TOKEN)
        users = [team.User(node, "shared", TOKEN) for node in lab.serve("a").nodes]
        users[0].call("a_t", extend=hostile)
        for kind, original in ("tools", "a_t"), ("prompts", "a_p"):

            def has_new_list(user, kind=kind, original=original):
                return [item["name"] for item in user.request(f"{kind}/list")["result"][kind]] == [
                    "a_added",
                    original,
                ]

            wait_until(
                lambda: all(map(has_new_list, users)),
                WAIT_TIMEOUT_S,
                f"every node has the new {kind}",
            )
            report_with(
                lab,
                f"{kind} entries {', '.join(['1e+30'] * 5)} and 45 more: omitted from the catalog: its name must be",
            )
        for user in users:
            assert json.loads(user.call("a_t"))["tool"] == "t"


def test_truncated_list_is_reported(server):
    """a list that exceeds the gateway's own limits is shown as truncated, and logged once"""
    server.tools = lambda _: [tool(f"t{i:05}") for i in range(16385)]
    with gateway(server, "a") as lab:
        report_with(lab, "tools/list is truncated")
        wait_until(lambda: lab.log.grep("tools/list is truncated"), 30, "it is logged")
        assert pathlib.Path(lab.log.path).read_text().count("tools/list is truncated") == 1


def test_each_tool_determines_its_own_generation(server):
    """a tool that differs between generations does not keep the others from 2026-07-28, in which they can request input"""
    server.tools = lambda version: [
        tool("same"),
        tool("other", outputSchema={"type": "object" if version == SESSION else "array"}),
    ]
    with gateway(server, "a") as lab:
        report_with(lab, "entry other: defined differently")
        user = session(lab)
        versions = [
            user.request("tools/call", name=name)["result"]["content"][0]["text"]
            for name in ("a_same", "a_other")
        ]
        assert versions == [SESSIONLESS, SESSION]
