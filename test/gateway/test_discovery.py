"""Which endpoints accept server/discover if mcp_prefer_sessions is false."""

import json
import pathlib

import pytest

import sse
import team
from gateway import Gateway, python
from mcp import OFFER_SESSIONLESS
from mcp_client import SESSIONLESS

RULES = [{"users": ["alice"], "upstreams": ["*"]}, {"users": ["bob"], "upstreams": ["notes"]}]
SETS = {
    "both": {"upstreams": {"notes": {"tools": ["*"]}, "browser": {"tools": ["*"]}}},
    "plain": {"upstreams": {"notes": {"tools": ["*"]}}},
}


@pytest.fixture(scope="module")
def users():
    """The upstream "browser" has the default state, and only Alice may use it."""
    with Gateway(notes=python("good", state="user"), browser=python("good")) as lab:
        servers, rules = pathlib.Path(lab.file), pathlib.Path(lab.directory, "rules.json")
        servers.write_text(json.dumps(json.loads(servers.read_text()) | {"toolSets": SETS}))
        rules.write_text(json.dumps({"rules": RULES}))
        lab.settings.update(team.SETTINGS | OFFER_SESSIONLESS, ERLMCP_MCP_RULES_FILE=str(rules))
        node = lab.serve("notes", "browser").nodes[0]
        yield {name: team.User(node, name) for name in ("alice", "bob")}


@pytest.mark.parametrize("path", ["/mcp", "/mcp/both", "/mcp/browser"])
def test_session_upstream_declines_discovery(users, path):
    """an endpoint with a `session` upstream declines discovery, and names it and the remedies"""
    response = users["alice"].at(path=path).post("server/discover")
    error = sse.last_message(response)["error"]
    assert response.status == 400
    assert error["code"] == -32601
    assert '"browser" keeps state per session' in error["message"]
    for remedy in '"state"', '"user"', "a tool set", "/mcp/NAME":
        assert remedy in error["message"]


@pytest.mark.parametrize("path", ["/mcp/plain", "/mcp/notes"])
def test_other_endpoints_accept_discovery(users, path):
    """a tool set or an endpoint without that upstream accepts discovery"""
    result = users["alice"].at(path=path).request("server/discover")["result"]
    assert SESSIONLESS in result["supportedVersions"]


@pytest.mark.parametrize("path", ["/mcp", "/mcp/both"])
def test_forbidden_upstream_does_not_matter(users, path):
    """an upstream that the caller may not use is neither an obstacle nor named"""
    response = users["bob"].at(path=path).request("server/discover")
    assert SESSIONLESS in response["result"]["supportedVersions"]
    assert "browser" not in json.dumps(response)
