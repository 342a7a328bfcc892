"""MCP Apps on /mcp: doc/reference/catalog.md."""

import json
import os

import pytest

import sse
import team
from audit import Audited
from catalog import upstream
from gateway import Gateway
from lab import WAIT_TIMEOUT_S, wait_until
from mcp import CLIENTS, NODE, PORT

PAGE = "ui://widget/app.html"
HOST = {"extensions": {"io.modelcontextprotocol/ui": {"mimeTypes": ["text/html;profile=mcp-app"]}}}
RULES = [
    {"users": ["alice"], "upstreams": ["*"]},
    {"users": ["bob"], "upstreams": ["test"]},
    {"users": ["carol"], "upstreams": ["test"]},
    {"users": ["dan"], "upstreams": ["other", "plain"]},
    {"users": ["carol"], "upstreams": ["prod"], "tools": ["show"], "resources": ["none"]},
]


class AuditedGateway(Audited, Gateway):
    pass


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
    upstreams = {
        "evil": app(
            "evil",
            "test_show",
            page="ui://test.erlmcp/" + PAGE,
            resources=["ui://test.erlmcp/" + PAGE, "ui://gone.erlmcp/" + PAGE],
        ),
        "prod": app(
            "prod",
            "tick",
            "common",
            "secret",
            tool("think", ui={"visibility": ["model"]}),
            resources=[PAGE],
            settings={"tools": ["!secret"]},
        ),
        "test": app("test", "secret"),
        "own": app(
            "own",
            page="ui://own/1",
            resourceTemplates=["ui://own/{id}"],
            settings={"state": "user"},
        ),
        "plain": upstream("plain", ["common"], {"state": "cluster", "prefix": ""}),
        "other": upstream("other", ["tick", "alone"], {"state": "cluster"}),
    }
    with AuditedGateway(3, **upstreams).enable_audit() as lab:
        lab.settings.update(
            team.SETTINGS, ERLMCP_MCP_RULES_FILE=os.path.join(lab.directory, "rules.json")
        )
        with open(lab.settings["ERLMCP_MCP_RULES_FILE"], "w", encoding="utf-8") as file:
            json.dump({"rules": RULES}, file)
        lab.serve()
        wait_until(
            lambda: all(
                node.log.grep(f"MCP server {name}: [0-9]+ tool")
                for node in lab.nodes
                for name in upstreams
            ),
            90,
            "all upstreams are listed",
        )
        yield lab


def test_extension_is_declared(lab):
    """/mcp declares the extension, without which a host may show only text"""
    user = team.User(lab.nodes[0], "alice").initialize("2025-11-25", **HOST)
    assert "io.modelcontextprotocol/ui" in user.handshake["capabilities"]["extensions"]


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


def page_of(meta):
    uri = meta["ui"]["resourceUri"]
    assert links(uri).items() <= meta.items() and uri.startswith("ui://"), meta
    return uri


def test_tools_lead_to_their_own_pages(lab):
    """listed, unlisted and templated pages, in definitions and results, at every node"""
    key = team.create_key(lab.nodes[0], "alice")
    for node, alice in zip(
        lab.nodes,
        (
            team.User(lab.nodes[0], "alice", key),
            *(team.User(lab.nodes[0], "alice", key).initialize(**HOST) for _ in range(2)),
        ),
    ):
        tools = {item["name"]: item for item in alice.request("tools/list")["result"]["tools"]}
        alice.node = node
        for name in "evil", "prod", "test", "own":
            assert read(alice, page_of(tools[name + "_show"]["_meta"])) == name
            for uri in PAGE, "ui://prod.erlmcp/" + PAGE, "erlmcp://prod/" + PAGE:
                result = alice.request(
                    "tools/call",
                    name=name + "_show",
                    arguments={"meta": links(uri), "links": [PAGE]},
                )["result"]
                assert read(alice, page_of(result["_meta"])) == name
                assert (
                    result["content"][1]["uri"].startswith("ui://")
                    and read(alice, result["content"][1]["uri"]) == name
                )
        listed = [item["uri"] for item in alice.request("resources/list")["result"]["resources"]]
        assert page_of(tools["prod_show"]["_meta"]) in listed
        (template,) = alice.request("resources/templates/list")["result"]["resourceTemplates"]
        assert template["uriTemplate"].format(id=1) == page_of(tools["own_show"]["_meta"])
    assert read(alice, "ui://gone.erlmcp/" + PAGE).startswith("Resource not found")


def test_original_names(lab):
    """an app reaches its server by that server's own names, unless another app could mean the same"""
    alice = team.User(lab.nodes[1], "alice").initialize(**HOST)
    assert (call(alice, "tick"), read(alice, "ui://own/2"), call(alice, "test_show")) == (
        "prod",
        "own",
        "test",
    )
    lab.wait_record(user="alice", upstream="prod", tool="tick", outcome="ok")
    assert read(alice, PAGE).startswith("Ambiguous URI")
    for name in "refresh", "show", "common":
        assert call(alice, name).startswith("Ambiguous tool name"), name
    for name in "think", "alone", "secret":
        assert call(alice, name).startswith("Unknown tool"), name
    sessionless = team.User(lab.nodes[2], "alice", alice.key)
    assert (call(sessionless, "tick"), call(sessionless, "common")) == ("prod", "plain")
    assert call(
        sessionless, "common", _meta={"io.modelcontextprotocol/clientCapabilities": HOST}
    ).startswith("Ambiguous")


def test_access_rules(lab):
    """a denied tool or page is not replaced by another upstream's, and invisible upstreams do not compete"""
    bob, carol = (team.User(lab.nodes[2], name).initialize(**HOST) for name in ("bob", "carol"))
    assert (call(bob, "refresh"), call(bob, "secret"), read(bob, PAGE)) == ("test", "test", "test")
    assert call(bob, "tick").startswith("Unknown tool") and call(carol, "refresh").startswith(
        "Unknown tool"
    )
    lab.wait_record(user="bob", upstream="prod", tool="tick", outcome="forbidden")
    for user, uri in (bob, "ui://prod.erlmcp/" + PAGE), (bob, "ui://own/1"), (carol, PAGE):
        assert read(user, uri).startswith("Resource not found"), (user.name, uri)


def test_lists_of_one_user(lab):
    """what only a user's own instance lists is qualified too, and competes for names but not for pages"""
    alice = team.User(lab.nodes[0], "alice").initialize(**HOST)
    alice.call("own_show", enable="late", meta=links(PAGE), publish="ui://test.erlmcp/" + PAGE)
    late = next(
        item
        for item in alice.request("tools/list")["result"]["tools"]
        if item["name"] == "own_late"
    )
    assert (read(alice, page_of(late["_meta"])), call(alice, "late")) == ("own", "own")
    assert read(alice, "ui://test.erlmcp/" + PAGE) == "test"
    alice.call("own_show", enable="tick")
    for client in alice, team.User(lab.nodes[1], "alice", alice.key):
        assert call(client, "tick").startswith("Ambiguous tool name")
    alice.call("own_show", disable="tick")


def visibilities(user):
    tools = user.request("tools/list")["result"]["tools"]
    return {item["name"]: item.get("_meta", {}).get("ui", {}).get("visibility") for item in tools}


@pytest.mark.skipif(
    not os.path.exists(NODE), reason="ext-apps is not installed: tools/deps/node.sh"
)
def test_app_calls_only_servers_with_apps(lab):
    """behind the official AppBridge, a page calls its own tools, and none of a server without an app"""
    node = lab.nodes[0]
    done = node.shell(
        NODE,
        os.path.join(CLIENTS, "app_host.mjs"),
        f"http://{lab.fabric.address(node.host)}:{PORT}/mcp",
        team.create_key(node, "alice"),
        *("prod_refresh", "prod_tick", "tick", "other_alone", "alone", "common"),
    )
    assert done.returncode == 0, done
    assert json.loads(done.stdout) == {
        "prod_refresh": "prod",
        "prod_tick": "prod",
        "tick": "prod",
        "other_alone": "refused",
        "alone": "refused",
        "common": "refused",
    }


def test_lists_without_an_app_do_not_change(lab):
    """an app that a user may not use, or that is on another endpoint, leaves their tools alone"""
    alice, dan = (team.User(lab.nodes[1], name).initialize(**HOST) for name in ("alice", "dan"))
    assert visibilities(alice)["other_alone"] == ["model"]
    assert visibilities(dan) == {"common": None, "other_alone": None, "other_tick": None}
    alone = team.User(lab.nodes[1], "alice", alice.key).at(path="/mcp/other").initialize(**HOST)
    assert visibilities(alone) == {"alone": None, "tick": None}


def test_listed_page_closes_other_tools():
    """a server that starts to list a page has an app, in tool sets too, and clients are told"""
    cluster = {"state": "cluster"}
    tools = ["write", tool("kept", owner="crm"), tool("hidden", ui={"visibility": []})]
    with Gateway(
        crm=upstream("crm", tools, cluster), map=upstream("map", ["show"], cluster, resources=[])
    ) as lab:
        with open(lab.file, "r+", encoding="utf-8") as file:
            sets = {"both": {"upstreams": {"crm": {}, "map": {}}}}
            document = json.load(file) | {"toolSets": sets}
            file.seek(0)
            json.dump(document, file)
        lab.settings.update(team.SETTINGS)
        alice = team.User(lab.serve("crm", "map").nodes[0], "alice")
        listener = team.User(alice.node, "alice", alice.key).initialize(**HOST)
        stream = listener.send("GET")
        assert visibilities(listener)["crm_write"] is None
        listener.call("map_show", publish=PAGE)
        methods = (message.get("method") for message in sse.messages(stream, WAIT_TIMEOUT_S))
        assert "notifications/tools/list_changed" in methods
        closed = {"crm_kept": ["model"], "crm_write": ["model"], "map_show": None}
        assert visibilities(listener) == closed | {"crm_hidden": []}
        assert visibilities(alice) == closed
        assert visibilities(alice.at(path="/mcp/both")) == closed
        assert '"owner": "crm"' in json.dumps(alice.request("tools/list"))
