"""Notes reach models that see only structuredContent, in results that match the listed outputSchema."""

import json
import os
import signal
import subprocess

import pytest

import real_servers
import team
from gateway import Gateway, processes, rewrite
from host import previous_release
from http_upstream import Handler, HttpUpstream
from lab import WAIT_TIMEOUT_S, wait_until
from mcp import CLIENTS, NODE

pytestmark = pytest.mark.skipif(not NODE, reason="the SDK is not installed")

LOST = "Its in-memory state was lost."
COUNT = {"properties": {"count": {"type": "integer"}}, "required": ["count"]}
CLOSED = {**COUNT, "additionalProperties": False}
OPEN = {"open": COUNT, "record": {"propertyNames": {"type": "string"}, "additionalProperties": {}}}
DECLARED = {
    "closed": CLOSED,
    "numbers": {"additionalProperties": {"type": "number"}},
    "reference": {"$ref": "#/$defs/row", "$defs": {"row": CLOSED}},
    "all": {"allOf": [CLOSED, CLOSED]},
    "any": {"anyOf": [{"additionalProperties": False}, CLOSED]},
    "one": {"oneOf": [{"additionalProperties": False}, CLOSED]},
    "optional": {"anyOf": [CLOSED, {"type": "null"}]},
    "unevaluated": {"allOf": [COUNT], "unevaluatedProperties": False},
}
NO_ROOM = {
    "size": {"maxProperties": 1},
    "names": {"propertyNames": {"maxLength": 5}},
    "patterns": {"patternProperties": {"e": {"type": "number"}}},
    "branch": {"allOf": [CLOSED, {"maxProperties": 1}]},
    "dependent": {"dependentRequired": {"erlmcpNote": ["other"]}},
    "ambiguous": {"oneOf": [COUNT, {"required": ["erlmcpNote"]}]},
    "taken": {"properties": {"erlmcpNote": {"type": "number"}}},
}
SCHEMAS = {
    name: {"type": "object", **schema} for name, schema in {**OPEN, **DECLARED, **NO_ROOM}.items()
}
VALIDATE = """const Ajv = require("ajv/dist/2020");
for (const [schema, value] of JSON.parse(process.argv[1]))
  require("assert")(new Ajv({ strict: false }).validate(schema, value), JSON.stringify([schema, value]));"""


class TypedHandler(Handler):
    """Each tool counts the calls of its session, or returns its `result`, `error` or `status`."""

    def answer(self, message, result, **headers):
        if message["method"] == "initialize":
            assert "erlmcp/notes" not in message["params"]["capabilities"]
        if message["method"] == "tools/list":
            result = {
                "tools": result["tools"]
                + [
                    {"name": name, "inputSchema": {"type": "object"}, "outputSchema": schema}
                    for name, schema in SCHEMAS.items()
                ]
            }
        super().answer(message, result, **headers)

    def call(self, message):
        if error := message.get("params", {}).get("arguments", {}).get("error"):
            self.respond(200, {"jsonrpc": "2.0", "id": message["id"], "error": error})
            return
        if status := message.get("params", {}).get("arguments", {}).get("status"):
            self.respond(status, {})
            return
        calls = self.server.sessions[self.headers["Mcp-Session-Id"]]
        calls += [message] if message["method"] == "tools/call" else []
        result = {
            "content": [{"type": "text", "text": str(len(calls))}],
            "structuredContent": {"count": len(calls)},
        }
        self.answer(message, message.get("params", {}).get("arguments", {}).get("result", result))


@pytest.fixture
def web():
    with HttpUpstream() as upstream:
        upstream.RequestHandlerClass = TypedHandler
        yield upstream


def gateway(n_nodes=1, **servers):
    lab = Gateway(n_nodes, **servers)
    lab.settings.update(team.SETTINGS)
    return lab


def call(user, tool, **arguments):
    response = user.request("tools/call", name=tool, arguments=arguments)
    assert "result" in response, response
    return response["result"]


def call_after_loss(web, user, tool, **arguments):
    call(user, "web_open")
    web.sessions.clear()
    return call(user, f"web_{tool}", **arguments)


def listed_schemas(user):
    return {
        tool["name"]: tool.get("outputSchema")
        for tool in user.request("tools/list")["result"]["tools"]
    }


@pytest.mark.parametrize("has_session", [True, False])
def test_schemas(web, has_session):
    """a note is declared where necessary, and a call is refused once only where that is impossible"""
    with gateway(
        web={"url": web.url, "state": "session" if has_session else "user"},
        shared={"url": web.url, "state": "shared"},
    ).serve("web", "shared") as lab:
        user = team.User(lab.nodes[0], "alice")
        listed = listed_schemas(user.initialize() if has_session else user)
        assert "erlmcpNote" not in lab.nodes[0].run("erlmcp-admin", "upstreams").stdout
        assert not lab.log.grep("MCP server web: .*erlmcpNote")
        results = []
        for name in SCHEMAS:
            schema = listed[f"web_{name}"]
            assert schema is None or (schema != SCHEMAS[name]) == (name in DECLARED), name
            assert listed[f"shared_{name}"] in (None, SCHEMAS[name])
            first, second = call_after_loss(web, user, name), call(user, f"web_{name}")
            assert LOST in first["content"][-1]["text"] and LOST not in json.dumps(second), name
            if name in NO_ROOM and schema is not None:
                assert (
                    first["isError"]
                    and "structuredContent" not in first
                    and "repeat it" in json.dumps(first)
                ), name
                assert second["structuredContent"] == {"count": 1}, name
            else:
                assert LOST in first["structuredContent"]["erlmcpNote"] and not first.get(
                    "isError"
                ), name
                assert second["structuredContent"] == {"count": 2}, name
                results.append([schema or {}, first["structuredContent"]])
        subprocess.run([NODE, "-e", VALIDATE, json.dumps(results)], cwd=CLIENTS, check=True)


def test_unusual_results(web):
    """a note hides neither a result without text, nor an array, nor another gateway's note"""
    with gateway(web={"url": web.url, "state": "user"}).serve("web") as lab:
        user = team.User(lab.nodes[0], "alice")
        result = call_after_loss(
            web, user, "remember", result={"structuredContent": {"erlmcpNote": "Earlier."}}
        )
        assert "Earlier." in result["content"][0]["text"] and LOST in result["content"][1]["text"]
        assert result["structuredContent"]["erlmcpNote"].startswith("Earlier. Note:")
        result = call_after_loss(
            web, user, "remember", result={"content": [], "structuredContent": [42]}
        )
        assert result["isError"] and "structuredContent" not in result
        assert all(
            part in result["content"][0]["text"] for part in (LOST, "The call ran", "[42]")
        ), result


def test_large_results_and_errors(web):
    """the note leads a large result or an error, and reminders follow until a small result"""
    page = "x" * 30000
    large = {"content": [{"type": "text", "text": page}], "structuredContent": {"page": page}}
    with gateway(web={"url": web.url, "state": "user"}).serve("web") as lab:
        user = team.User(lab.nodes[0], "alice")
        result = call_after_loss(web, user, "remember", result=large)
        assert "since your last call" in result["content"][0]["text"]
        assert result["content"][1:] == large["content"]
        assert list(result["structuredContent"]) == ["erlmcpNote", "page"]
        assert "not restarted again" in user.call("web_remember", result=large)
        assert not call(user, "web_size").get("isError"), "a reminder must not fail a call"
        assert LOST in call(user, "web_open")["structuredContent"]["erlmcpNote"]
        assert LOST not in json.dumps(call(user, "web_open"))

        call_after_loss(web, user, "remember", result=large)
        reminded = [LOST in user.call("web_remember", result=large) for _ in range(4)]
        assert reminded == [True, True, True, False]

        web.sessions.clear()
        sent = {"code": -32602, "message": "no such cursor", "data": [1]}
        error = user.request("tools/call", name="web_remember", arguments={"error": sent})["error"]
        assert f"{LOST} The call's error: no such cursor" in error["message"]
        assert (error["code"], error["data"]) == (-32602, [1])
        assert LOST not in json.dumps(call(user, "web_open"))


@pytest.mark.parametrize(
    "arguments",
    [{"error": {"code": -32603, "message": "failed halfway"}}, {"status": 500}],
    ids=["error", "unknown outcome"],
)
def test_loss_after_a_failure(web, arguments):
    """a call that failed may have changed the state, so the loss of its session is reported"""
    with gateway(web={"url": web.url, "state": "user"}).serve("web") as lab:
        user = team.User(lab.nodes[0], "alice")
        response = user.request("tools/call", name="web_remember", arguments=arguments)
        assert "error" in response or response["result"]["isError"]
        web.sessions.clear()
        assert LOST in json.dumps(call(user, "web_open"))


@pytest.mark.parametrize("cause", ["crash", "idle", "changed_entry"])
def test_causes(cause):
    """the note follows each kind of restart of a process"""
    entry = real_servers.program(
        "@modelcontextprotocol/server-sequential-thinking", idleTimeout=2 if cause == "idle" else 0
    )

    def think():
        return call(
            user,
            "sequentialthinking",
            thought="a",
            thoughtNumber=1,
            totalThoughts=9,
            nextThoughtNeeded=True,
        )["structuredContent"]

    with gateway(thinking=entry).serve("thinking") as lab:
        user = team.User(lab.nodes[0], "alice").initialize()
        assert "erlmcpNote" not in think()
        before = set(processes("sequential-thinking", lab))
        if cause == "crash":
            for pid in before:
                os.kill(pid, signal.SIGKILL)
        elif cause == "changed_entry":
            rewrite(lab, thinking={**entry, "args": [*entry["args"], "changed"]})
        wait_until(
            lambda: not any(os.path.exists(f"/proc/{pid}") for pid in before),
            WAIT_TIMEOUT_S,
            "the server stops",
        )
        result = think()
        assert result["thoughtHistoryLength"] == 1 and LOST in result["erlmcpNote"], result


def test_lists_of_the_previous_release(web):
    """each release puts notes into structuredContent in the sessions of the other"""
    with gateway(3, web={"url": web.url, "state": "user"}) as lab:
        new, _, old = lab.nodes
        old.release = previous_release()
        lab.serve("web")
        lab.wait_fully_connected()
        key = team.create_key(new, "alice")
        wait_until(
            lambda: old.log.grep("MCP server web: [0-9]+ tool"),
            WAIT_TIMEOUT_S,
            "the old node has the tools",
        )
        for creator, other in (old, new), (new, old):
            user = team.User(creator, "alice", key).initialize()
            user.node = other
            assert LOST in call_after_loss(web, user, "closed")["structuredContent"]["erlmcpNote"]
