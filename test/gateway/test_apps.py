"""MCP Apps are offered only where a page cannot reach another server: doc/concepts/catalog.md."""

import json
import os
import pathlib

import pytest

import team
from catalog import upstream
from gateway import Gateway, rewrite
from mcp import CLIENTS, NODE, PORT

PAGE = "ui://widget/app.html"
HOST = {"extensions": {"io.modelcontextprotocol/ui": {"mimeTypes": ["text/html;profile=mcp-app"]}}}
TOOL_SETS = {
    "both": {"upstreams": {"weather": {}, "crm": {}}},
    "desk": {"upstreams": {"weather": {"tools": ["*"]}}},
}
# Hosts read all of these alike, but the gateway cannot decode a NUL in a key or half a character.
EMBEDDED = [
    {"type": "resource", "resource": {"uri": PAGE, "text": "<p>"}},
    {"type": "resource", "resource": {"uri": PAGE, "text": "<p>"}, "\0": 1},
    {"type": "resource", "resource": {"uri": PAGE, "text": "<p>", "\0": 1}},
    {"type": "resource", "resource": {"uri": PAGE + "\ud800", "text": "<p>"}},
]


def links(uri):
    return {"ui": {"resourceUri": uri}, "ui/resourceUri": uri, "openai/outputTemplate": uri}


def tool(name, **meta):
    return {"name": name, "inputSchema": {"type": "object"}, "_meta": meta}


def app(label, *tools, page=PAGE, settings=None, **spec):
    return upstream(
        label,
        [tool("show", **links(page)), tool("refresh", ui={"visibility": ["app"]}), *tools],
        {"state": "cluster", **(settings or {})},
        **{"resources": [], **spec},
    )


@pytest.fixture(scope="module", name="lab")
def start_cluster():
    weather = app(
        "weather",
        "tick",
        tool("think", ui={"visibility": ["model"]}),
        resources=[PAGE, "ui://widget/data"],
        resourceTemplates=["ui://widget/{id}"],
        content=EMBEDDED,
    )
    crm = upstream("crm", ["save"], {"state": "cluster"}, resources=["doc://status"])
    with Gateway(3, weather=weather, crm=crm) as lab:
        servers = pathlib.Path(lab.file)
        document = json.loads(servers.read_bytes()) | {"toolSets": TOOL_SETS}
        servers.write_text(json.dumps(document), encoding="utf-8")
        lab.settings.update(team.SETTINGS)
        lab.key = team.create_key(lab.serve("weather", "crm").nodes[0], "alice")
        yield lab


def host(lab, path, node=0):
    return team.User(lab.nodes[node], "alice", lab.key).at(path=path).initialize(**HOST)


def read(user, uri):
    """Return the label of the upstream that serves a page, or the error message."""
    response = user.request("resources/read", uri=uri)
    if "error" in response:
        return response["error"]["message"]
    (page,) = response["result"]["contents"]
    assert page["uri"] == uri, page
    return page["text"].split()[0]


def call(user, name, **params):
    """Return the label of the upstream that runs a tool, or the error message."""
    response = user.request("tools/call", name=name, **params)
    if "error" in response:
        return response["error"]["message"]
    return json.loads(response["result"]["content"][0]["text"])["label"]


def metadata(user):
    tools = user.request("tools/list")["result"]["tools"]
    return {item["name"]: item.get("_meta") for item in tools}


@pytest.mark.parametrize("path", ["/mcp", "/mcp/both"])
@pytest.mark.parametrize("node", range(3))
def test_merged_endpoint_has_no_pages(lab, path, node):
    """no list, read or result leads to a page, and the tool still returns its text"""
    alice = host(lab, path, node)
    assert metadata(alice) == {
        "crm_save": None,
        "weather_show": {"ui": {}},
        "weather_think": {"ui": {"visibility": ["model"]}},
        "weather_tick": None,
    }
    resources = alice.request("resources/list")["result"]["resources"]
    assert [item["uri"] for item in resources] == ["doc://status"]
    assert alice.request("resources/templates/list")["result"]["resourceTemplates"] == []
    for uri in PAGE, "UI://widget/1", f"erlmcp://weather/{PAGE}", f"ui://weather.erlmcp/{PAGE}":
        assert read(alice, uri).startswith("Resource not found"), uri
    for name in "weather_refresh", "refresh", "tick":
        assert call(alice, name).startswith("Unknown tool"), name

    arguments = {"meta": links(PAGE) | {"kept": 1}, "links": [PAGE, "https://example.com/"]}
    result = alice.request("tools/call", name="weather_show", arguments=arguments)["result"]
    text, link = result["content"]
    assert json.loads(text["text"])["label"] == "weather"
    assert link["uri"] == "https://example.com/"
    assert result["_meta"] == {"ui": {}, "kept": 1}


@pytest.mark.parametrize("path, prefix", [("/mcp/weather", ""), ("/mcp/desk", "weather_")])
def test_endpoint_of_one_server_has_its_pages(lab, path, prefix):
    """the page is unchanged, and reaches its own server but no other"""
    alice = host(lab, path, 1)
    assert metadata(alice)[prefix + "show"] == links(PAGE)
    assert prefix + "refresh" in metadata(alice)
    assert read(alice, PAGE) == "weather"
    assert call(alice, "refresh") == "weather"
    assert read(alice, "doc://status") != "crm"
    assert call(alice, "crm_save") != "crm"


def test_own_endpoint_keeps_embedded_pages(lab):
    result = host(lab, "/mcp/weather").request("tools/call", name="show")["result"]
    assert result["content"][1:] == EMBEDDED


def test_only_server_has_its_pages_until_another_is_added():
    weather, crm = app("weather", resources=[PAGE]), upstream("crm")
    with Gateway(weather=weather) as lab:
        lab.settings.update(team.SETTINGS)
        alice = team.User(lab.serve("weather").nodes[0], "alice").initialize(**HOST)
        assert metadata(alice)["weather_show"] == links(PAGE)
        assert read(alice, PAGE) == "weather"
        assert call(alice, "refresh") == "weather"
        rewrite(lab, weather=weather, crm=crm)
        assert metadata(alice)["weather_show"] == {"ui": {}}
        assert read(alice, PAGE).startswith("Resource not found")


@pytest.mark.skipif(
    not os.path.exists(NODE), reason="ext-apps is not installed: tools/deps/node.sh"
)
def test_official_host(lab):
    """behind the official AppBridge, a page calls its own tools, and none of another server"""
    node = lab.nodes[0]
    done = node.shell(
        NODE,
        os.path.join(CLIENTS, "app_host.mjs"),
        f"http://{lab.fabric.address(node.host)}:{PORT}/mcp/desk",
        lab.key,
        *("refresh", "tick", "think", "save", "crm_save"),
    )
    assert done.returncode == 0, done
    assert json.loads(done.stdout) == {
        "refresh": "weather",
        "tick": "weather",
        "think": "refused",
        "save": "refused",
        "crm_save": "refused",
    }
