"""Tool sets: doc/guides/tool-sets.md."""

import contextlib
import json
import os
import re

import sse
import team
from audit import Audited
from catalog import upstream
from diagnostics import alarms
from gateway import Gateway
from lab import wait_until
from mcp_client import SESSIONLESS

VERSIONS = ["2024-11-05", "2025-03-26", "2025-06-18", "2025-11-25", SESSIONLESS]
RULES = [
    {"users": ["alice"], "upstreams": ["*"]},
    {"users": ["bob"], "upstreams": ["git"], "tools": ["get_*", "!get_file"]},
    {"users": ["carol"], "upstreams": ["vault"]},
]
SETS = {
    "review": {
        "upstreams": {
            "git": {
                "tools": ["get_*", "search", "!git_get_key", "nothing*"],
                "prompts": ["open"],
                "overrides": {
                    "get_file": {"name": "read", "description": 'Reads "one" file.'},
                    "search": {"description": "Finds code."},
                },
            },
            "docs": {
                "tools": ["search", "chart"],
                "prefix": "",
                "resources": ["db://schema", "docs://pub/*"],
            },
        }
    },
    "solo": {"instructions": "Only search.", "upstreams": {"docs": {"tools": ["search"]}}},
    "apps": {
        "upstreams": {
            "docs": {"tools": ["chart", "search"], "overrides": {"chart": {"name": "plot"}}},
        }
    },
    "clash": {
        "upstreams": {
            "git": {"tools": ["s*"], "prefix": ""},
            "docs": {"tools": ["s*"], "prefix": ""},
        }
    },
}


class AuditedGateway(Audited, Gateway):
    pass


class Client(team.User):
    """A user of one endpoint."""

    def __init__(self, lab, user, endpoint, version="2025-11-25"):
        super().__init__(lab.nodes[0], user, lab.keys[user])
        self.path = "/mcp" + endpoint
        if version not in (None, SESSIONLESS):
            self.initialize(version)

    def names(self, method="tools/list", member="name"):
        result = self.request(method)["result"]
        return [
            item[member] for items in result.values() if isinstance(items, list) for item in items
        ]

    def reached(self, tool, **arguments):
        result = json.loads(self.call(tool, **arguments))
        return result["label"], result["tool"]

    def read(self, uri):
        return self.request("resources/read", uri=uri)["result"]["contents"][0]["text"]

    def error(self, method, **params):
        return reason(self.request(method, **params))


def reason(response):
    return re.sub(r" \(request ID.*", "", response["error"]["message"])


def write_file(path, servers, sets):
    with open(path + ".new", "w", encoding="utf-8") as file:
        json.dump({"mcpServers": servers, "toolSets": sets}, file, indent=1)
    os.replace(path + ".new", path)


def configure(lab, node, sets):
    write_file(node.settings["ERLMCP_MCP_SERVERS_FILE"], lab.servers, sets)


@contextlib.contextmanager
def cluster():
    """Three nodes, of which the last has no tool sets."""
    chart = {
        "name": "chart",
        "inputSchema": {"type": "object"},
        "_meta": {"ui": {"resourceUri": "ui://chart"}},
    }
    servers = {
        "git": upstream(
            "git",
            ["get_file", "get_log", "get_key", "search", "push"],
            {"state": "user"},
            prompts=["open", "secret"],
            resources=["db://schema"],
        ),
        "docs": upstream(
            "docs",
            ["search", "erase", chart],
            {"state": "cluster"},
            prompts=["p"],
            resources=["db://schema", "docs://pub/a", "docs://private", "ui://chart", "ui://admin"],
            resourceTemplates=["docs://pub/{page}", "docs://{+path}"],
        ),
        "vault": upstream(
            "vault", ["read", "erase", {**chart, "name": "view"}], {"state": "cluster"}
        ),
    }
    with AuditedGateway(3, **servers) as lab:
        lab.servers = servers
        rules = os.path.join(lab.directory, "rules.json")
        with open(rules, "w", encoding="utf-8") as file:
            json.dump({"rules": RULES}, file)
        lab.settings.update(team.SETTINGS, ERLMCP_MCP_RULES_FILE=rules)
        for i, node in enumerate(lab.nodes):
            node.settings["ERLMCP_MCP_SERVERS_FILE"] = f"{lab.file}.{i}"
            configure(lab, node, SETS if i < 2 else {})
        lab.enable_audit().serve("git", "docs", "vault")
        lab.keys = {user: team.create_key(lab.nodes[0], user) for user in ("alice", "bob", "carol")}
        first = Client(lab, "alice", "", None)
        first.node = lab.nodes[2]
        lab.owner = json.loads(first.initialize().call("git_push"))["node"]
        yield lab


def check_only_the_selection_is_served(lab, version):
    """Lists and requests are limited to the set, also if the owner does not have it."""
    alice = Client(lab, "alice", "/review", version)
    tools = {
        tool["name"]: tool.get("description")
        for tool in alice.request("tools/list")["result"]["tools"]
    }
    assert list(tools.items()) == [
        ("chart", None),
        ("git_get_log", None),
        ("git_search", "Finds code."),
        ("read", 'Reads "one" file.'),
        ("search", None),
    ]
    assert alice.names("prompts/list") == ["git_open"]
    assert alice.names("resources/templates/list", "uriTemplate") == ["docs://pub/{page}"]
    uris = alice.names("resources/list", "uri")
    assert sorted(alice.read(uri) for uri in uris) == [
        "docs db://schema",
        "docs docs://pub/a",
    ]
    alice.node = lab.nodes[1]
    assert [alice.reached(tool) for tool in ("read", "git_search", "search")] == [
        ("git", "get_file"),
        ("git", "search"),
        ("docs", "search"),
    ]
    assert json.loads(alice.call("read"))["node"] == lab.owner
    assert alice.request("prompts/get", name="git_open")["result"]["description"] == "git open"
    assert alice.read("docs://pub/b") == "docs docs://pub/b"
    for name in (
        "git_push",
        "push",
        "git_get_key",
        "git_get_file",
        "erase",
        "docs_search",
        "vault_read",
        "erlmcp_status",
    ):
        assert alice.error("tools/call", name=name) == "Unknown tool", name
    for name in "git_secret", "p", "docs_p":
        assert alice.error("prompts/get", name=name) == "Unknown prompt", name
    for uri in (
        "db://schema",
        "erlmcp://git/db://schema",
        "docs://private",
        "erlmcp://docs/docs://private",
        "ui://admin",
        "docs://pub/../private",
        "erlmcp://docs/docs://pub/%2e%2e/private",
        "erlmcp://vault/docs://pub/a",
    ):
        assert alice.error("resources/read", uri=uri) == "Resource not found", uri
    for ref, allowed in (
        ({"name": "git_open"}, True),
        ({"name": "git_secret"}, False),
        ({"uri": "docs://pub/{page}"}, True),
        ({"uri": "docs://{+path}"}, False),
    ):
        assert (
            "result"
            in alice.request("completion/complete", ref=ref, argument={"name": "a", "value": ""})
        ) == allowed
    link = alice.request("tools/call", name="search", arguments={"links": ["db://schema"]})[
        "result"
    ]["content"][1]
    assert alice.read(link["uri"]) == "docs db://schema"
    solo = Client(lab, "alice", "/solo", version)
    assert (
        solo.error("tools/call", name="erase")
        == solo.error("tools/call", name="docs_erase")
        == "Unknown tool"
    )
    assert solo.error("Tools/Call", name="erase") == "Method not found"


def check_apps(lab):
    """An app has its page and the selected tools of its own upstream."""
    alice = Client(lab, "alice", "/apps")
    pages = {
        tool["name"]: tool["_meta"]["ui"]["resourceUri"]
        for tool in alice.request("tools/list")["result"]["tools"]
        if "_meta" in tool
    }
    assert {name: alice.read(uri) for name, uri in pages.items()} == {"plot": "docs ui://chart"}
    assert (
        alice.error("resources/read", uri=pages["plot"].replace("chart", "admin"))
        == "Resource not found"
    )
    assert alice.reached("chart") == ("docs", "chart") and alice.reached("search") == (
        "docs",
        "search",
    )
    assert (
        alice.error("tools/call", name="erase")
        == alice.error("tools/call", name="read")
        == "Unknown tool"
    )


def check_rules_and_records_use_upstream_names(lab):
    """A set only narrows the rules, and is unknown to a caller without a grant."""
    bob = Client(lab, "bob", "/review")
    assert bob.names() == ["git_get_log"] and bob.names("resources/list") == []
    assert bob.error("tools/call", name="read") == "Unknown tool"
    lab.wait_record(user="bob", upstream="git", tool="get_file", outcome="forbidden")
    assert Client(lab, "alice", "/review").reached("read") == ("git", "get_file")
    lab.wait_record(user="alice", upstream="git", tool="get_file", outcome="ok")
    denied, unknown = (
        Client(lab, "carol", endpoint, None).send_hello() for endpoint in ("/review", "/nothing")
    )
    assert denied.status == unknown.status == 404 and reason(json.load(denied)) == reason(
        json.load(unknown)
    )

    def instructions(user, endpoint):
        return json.load(Client(lab, user, endpoint, None).send_hello())["result"]["instructions"]

    assert re.findall(r"Use \w+", instructions("alice", "/review")) == ["Use git", "Use docs"]
    assert "docs" not in instructions("bob", "/review") and "docs_" not in instructions(
        "alice", "/review"
    )
    assert instructions("alice", "/solo") == "Only search."
    for endpoint in "/mcp", "/mcp/solo", "/mcp/git":
        bob.path = endpoint
        assert bob.post("tools/list").status == 404
    for user, name, code, text in (
        ("alice", "read", 0, '"get_file" of upstream "git"'),
        ("bob", "read", 1, "!get_file"),
        ("alice", "git_push", 1, "not in this tool set"),
    ):
        done = lab.nodes[0].run("erlmcp-admin", "can-i", user, name, "--tool-set", "review")
        assert done.returncode == code and text in done.stdout, done


def check_mistakes_are_reported(lab):
    """`validate` finds what the file shows, and the node what the lists show."""

    def report():
        return lab.nodes[0].run("erlmcp-admin", "upstreams").stdout

    wait_until(
        lambda: report().count("tool set review: 5 tools, 4 resources, 1 prompt") == 2,
        30,
        "both nodes report",
    )
    assert "The configuration differs" in report()
    assert (
        len(lab.log.grep('tool set review: "nothing." in "tools" matches nothing that git lists'))
        == 1
    )
    assert len(lab.log.grep("tool set .* matches nothing")) == 1
    assert "name conflict: tools entry search of docs is omitted" in report()
    wait_until(lambda: "name_conflict" in alarms(lab.nodes[0]), 30, "the alarm is raised")
    assert Client(lab, "alice", "/clash").reached("search") == ("git", "search")

    def git(**selection):
        return {"upstreams": {"git": selection}}

    cases = {
        "git": (git(), "endpoint of an upstream"),
        "server-card": (git(), "reserved"),
        "a/b": (git(), "name must be"),
        "top": ({**git(), "tools": []}, 'unknown key "tools"'),
        "key": (git(tool=["a"]), 'unknown key "tool"'),
        "deep": (git(overrides={"a": {"rename": "b"}}), 'unknown key "rename"'),
        "absent": ({"upstreams": {"gti": {}}}, "no such upstream"),
        "glob": (git(tools=["![a"]), "not a complete"),
        "unused": (git(tools=["a"], overrides={"b": {}}), "not selected"),
        "twice": (git(overrides={"a": {"name": "c"}, "b": {"name": "c"}}), "name conflict"),
        "taken": (git(tools=["a", "b"], overrides={"a": {"name": "git_b"}}), "name conflict"),
        "both": (
            {"upstreams": dict.fromkeys(("git", "docs"), {"prompts": ["a"], "prefix": ""})},
            "name conflict",
        ),
    }
    path = os.path.join(lab.directory, "invalid.json")
    swap = git(tools=["a", "b"], prefix="", overrides={"a": {"name": "b"}, "b": {"name": "a"}})
    write_file(
        path,
        {**lab.servers, "server-card": lab.servers["vault"]},
        {**SETS, "swap": swap, **{name: case[0] for name, case in cases.items()}},
    )
    done = lab.nodes[0].run("erlmcp", "validate", "--mcp_servers_file", path)
    output = done.stdout + done.stderr
    assert done.returncode != 0 and sorted(re.findall(r"tool set (\S+): ", output)) == sorted(
        cases
    ), output
    for name, (_, text) in cases.items():
        assert re.search(f"tool set {name}: .*{text}", output), (name, output)
    assert (
        re.search("(?<!set )server-card: the name is reserved", output)
        and "rename the upstream" in output
    )
    assert "toolSets" not in output


def check_reloading(lab):
    """Changes reach the set's clients and end subscriptions, and an invalid set is not served."""
    node = lab.nodes[0]
    configure(
        lab,
        node,
        {
            **SETS,
            "live": {"upstreams": {"docs": {"tools": ["search"], "resources": ["docs://pub/*"]}}},
        },
    )
    wait_until(
        lambda: Client(lab, "alice", "/live", None).send_hello().status == 200,
        30,
        "the set is added",
    )
    alice, other = Client(lab, "alice", "/live"), Client(lab, "alice", "")

    def update(*uris):
        other.call(
            "docs_search",
            notify=[
                {"method": "notifications/resources/updated", "params": {"uri": uri}}
                for uri in uris
            ],
        )

    def expect_list_changes():
        assert [next(events)["method"] for _ in range(3)] == [
            f"notifications/{kind}/list_changed" for kind in ("tools", "prompts", "resources")
        ]

    for uri in "docs://private", "erlmcp://docs/docs://private", "docs://pub/a", "docs://pub/b":
        for client in other, alice:
            client.request("resources/subscribe", uri=uri)
    with alice.send("GET") as stream:
        events = sse.messages(stream)
        assert {next(events)["params"]["uri"] for _ in range(2)} == {"docs://pub/a", "docs://pub/b"}
        other.call("vault_read", enable="more")
        wait_until(
            lambda: "vault_more" in other.names(), 30, "an upstream outside the set has changed"
        )
        update("docs://private", "docs://pub/a")
        assert next(events)["params"] == {"uri": "docs://pub/a"}
        configure(
            lab,
            node,
            {
                **SETS,
                "live": {
                    "upstreams": {"docs": {"tools": ["erase"], "resources": ["docs://pub/b"]}}
                },
            },
        )
        expect_list_changes()
        assert (
            alice.names() == ["docs_erase"]
            and alice.error("tools/call", name="docs_search") == "Unknown tool"
        )
        update("docs://pub/a", "docs://pub/b")
        assert next(events)["params"] == {"uri": "docs://pub/b"}
        configure(lab, node, {**SETS, "live": {"upstreams": {"docs": {"tols": ["erase"]}}}})
        expect_list_changes()
    assert alice.post("tools/call", name="docs_erase").status == 404
    wait_until(lambda: "upstreams_invalid" in alarms(node), 30, "the alarm is raised")
    assert Client(lab, "alice", "/solo").names() == ["docs_search"]
    configure(lab, node, SETS)
    wait_until(lambda: "upstreams_invalid" not in alarms(node), 30, "the alarm ends")


def test_tool_sets():
    """a tool set serves only its selection, in every version, under the rules and across reloads"""
    with cluster() as lab:
        for version in VERSIONS:
            check_only_the_selection_is_served(lab, version)
        check_apps(lab)
        check_rules_and_records_use_upstream_names(lab)
        check_mistakes_are_reported(lab)
        check_reloading(lab)
