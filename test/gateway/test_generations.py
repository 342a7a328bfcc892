"""Upstreams and clients of different protocol generations. See doc/concepts/catalog.md."""

import json
import os
import sys

import pytest

from conversation import CAPABILITIES, RoundRobin
from gateway import Gateway, processes
from http_upstream import free_port, running
from lab import server_path, wait_until
from mcp import CLIENTS, NODE
from mcp_client import META, SESSIONLESS

CONFORMING = os.path.join(CLIENTS, "conforming.mjs")
SESSIONLESS_TOOL = "test_input_required_result_multiple_inputs"
FLAWS = ("exits", "hangs", "ignores", "babbles", "pretends")


def send(client, method, capabilities=CAPABILITIES, **params):
    if client.version == SESSIONLESS:
        params["_meta"] = {
            META + "protocolVersion": SESSIONLESS,
            META + "clientCapabilities": capabilities,
        }
    return client.request(method, **params)


def tool_names(client, upstream):
    tools = send(client, "tools/list")["result"]["tools"]
    return {
        tool["name"].removeprefix(upstream + "_")
        for tool in tools
        if tool["name"].startswith(upstream + "_")
    }


@pytest.fixture(name="lab", scope="module")
def serve_upstreams():
    if not os.path.exists(NODE):
        pytest.skip("the official SDK is not installed: tools/deps/node.sh")
    port = free_port()
    servers = {
        "web": {"url": f"http://127.0.0.1:{port}/mcp", "forwardRoots": True},
        "shared": {"command": NODE, "args": [CONFORMING, "stdio", "as-shared"], "state": "shared"},
        "single": {"command": NODE, "args": [CONFORMING, "stdio", "as-single"], "state": "cluster"},
    }
    for flaw in FLAWS:
        servers[flaw] = {
            "command": sys.executable,
            "args": [server_path("probed_server.py"), flaw],
            "state": "shared",
        }
    with running([NODE, CONFORMING, str(port)], port), Gateway(**servers) as lab:
        yield lab.serve(*servers)


def test_official_sdk_lists(lab):
    """an SDK server is asked in both generations, unless that takes a second cluster-wide process"""
    assert len(processes("as-shared", lab)) == 1
    with RoundRobin([lab.url]) as old, RoundRobin([lab.url], SESSIONLESS) as new:
        for name in ("web", "shared"):
            wait_until(
                lambda name=name: SESSIONLESS_TOOL in tool_names(new, name),
                60,
                f"{name} is listed in 2026-07-28",
            )
            assert "test_sampling" not in tool_names(new, name)
            assert "test_sampling" in tool_names(old, name) and SESSIONLESS_TOOL not in tool_names(
                old, name
            )
        assert tool_names(new, "single") == tool_names(old, "single")
        for client in (new, old):  # the first must not be given the spare instance's session
            for name in ("web", "shared", "single"):
                assert "simple text" in str(
                    send(client, "tools/call", name=f"{name}_test_simple_text", arguments={})
                )
        asked = send(
            new, "tools/call", name="shared_test_input_required_result_elicitation", arguments={}
        )["result"]
        assert list(asked["inputRequests"]) == ["user_name"], asked
    assert [len(processes(word, lab)) for word in ("as-shared", "as-single")] == [2, 1]


def test_input_requests_keep_their_form(lab):
    """the input requests of a 2026-07-28 result reach such a client together, under the upstream's keys"""
    responses = {
        "user_name": {"action": "accept", "content": {"name": "Ada"}},
        "client_roots": {"roots": []},
        "greeting": {"role": "assistant", "model": "m", "content": {"type": "text", "text": "Hi"}},
    }
    call = {"name": f"web_{SESSIONLESS_TOOL}", "arguments": {}}
    with RoundRobin([lab.url], SESSIONLESS) as client:
        wait_until(
            lambda: SESSIONLESS_TOOL in tool_names(client, "web"), 60, "web is listed in 2026-07-28"
        )
        asked = send(client, "tools/call", **call)["result"]
        assert asked["inputRequests"].keys() == responses.keys(), asked
        for state in ({"requestState": asked["requestState"]}, {}):
            assert "Hello, Ada" in str(
                send(client, "tools/call", **call, **state, inputResponses=responses)
            )
        assert send(client, "tools/call", {}, **call)["error"]["code"] == -32021


@pytest.mark.parametrize("flaw", FLAWS)
def test_servers_that_mishandle_discovery(lab, flaw):
    """a server that mishandles server/discover serves both kinds of client, and does not count as failed"""
    for version in ("2025-11-25", SESSIONLESS):
        with RoundRobin([lab.url], version) as client:
            wait_until(
                lambda client=client: tool_names(client, flaw) == {"work"}, 60, "its tool is listed"
            )
            assert "worked" in json.dumps(
                send(client, "tools/call", name=f"{flaw}_work", arguments={})
            )
    assert not lab.log.grep(f"MCP server {flaw}: .*exited with")
