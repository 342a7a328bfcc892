"""Lists, conflicts, per-client catalogs and /mcp/NAME: doc/concepts/catalog.md."""

import concurrent.futures
import contextlib
import http.client
import itertools
import json
import pathlib
import queue
import threading
from urllib.parse import urlsplit

import sse
from catalog import FILES, NUMBERS, upstream
from gateway import Gateway
from isolation import Application, serve
from lab import wait_until
from mcp import Client
from mcp_client import SESSION, SESSIONLESS


class Session(Application):
    """A client that sends each request to the next of the comma-separated URLs."""

    def __init__(self, urls, path="", version=SESSION, capabilities=None):
        default = {"elicitation": {}} if version == SESSIONLESS else {}
        super().__init__("/mcp" + path, version, capabilities or default)
        self.nodes = [urlsplit(url).netloc for url in urls.split(",")]
        self.turn = itertools.count()
        self.notifications = queue.Queue()
        if version == SESSION:
            assert self.initialize().handshake

    def open_connection(self):
        return http.client.HTTPConnection(self.nodes[next(self.turn) % len(self.nodes)], timeout=90)

    def result(self, method, **params):
        response = self.request(method, **params)
        assert "result" in response, (method, params, response)
        return response["result"]

    def error(self, method, **params):
        return self.request(method, **params)["error"]["code"]

    def call(self, name, **arguments):
        return json.loads(
            self.result("tools/call", name=name, arguments=arguments)["content"][0]["text"]
        )

    def link(self, name, uri):
        return self.result("tools/call", name=name, arguments={"links": [uri]})["content"][1]["uri"]

    def read(self, uri):
        (contents,) = self.result("resources/read", uri=uri)["contents"]
        assert contents["uri"] == uri, contents
        return contents["text"]

    def names(self, method="tools/list", member="name"):
        result = self.result(method)
        assert "nextCursor" not in result
        return [
            item[member] for items in result.values() if isinstance(items, list) for item in items
        ]

    def listen(self):
        response = self.send("GET")
        assert response.status == 200, response.status

        def collect():
            with contextlib.suppress(OSError, http.client.HTTPException):
                for message in sse.messages(response):
                    self.notifications.put(message)

        threading.Thread(target=collect, daemon=True).start()
        return self

    def drain(self, tool):
        """Return the notifications that precede a marker sent by this client's own instance."""
        marker = {
            "method": "notifications/elicitation/complete",
            "params": {"elicitationId": str(next(NUMBERS))},
        }
        self.call(tool, notify=[marker])
        return list(iter(lambda: self.notifications.get(timeout=60), {"jsonrpc": "2.0", **marker}))


def test_conflicts_follow_the_configuration():
    """early requests wait for starting upstreams, and names and URIs have the same owner on every node"""
    gate = pathlib.Path(FILES.name, "gate")
    shared = {"state": "cluster"}
    with Gateway(
        3,
        db=upstream(
            "db",
            ["prod_write", "prod_own"],
            shared,
            resources=["db://schema"],
            gate=str(gate),
            resourceTemplates=["docs://{page}", "file:///{+path}"],
        ),
        db_prod=upstream(
            "db_prod", ["write"], shared, resources=["db://schema", "docs://policy"], gate=str(gate)
        ),
        big=upstream(
            "big",
            [f"t{i}" for i in range(150)],
            shared,
            cursor="again",
            prompts=["p"],
            resources=[f"big://{i}" for i in range(5000)],
            ignore=["prompts/list"],
        ),
        strict=upstream(
            "strict",
            [],
            {**shared, "resources": ["pub://a/*"], "prompts": ["!secret"], "startupWait": 1},
            resources=["pub://a/1", "pub://b/1"],
            prompts=["open", "secret"],
        ),
    ).serve() as lab:
        with concurrent.futures.ThreadPoolExecutor() as pool:
            early = [
                pool.submit(request, Session(url, version=SESSIONLESS))
                for url in lab.url.split(",")
                for request in (
                    lambda c: c.call("db_prod_write")["label"],
                    lambda c: len(c.names()),
                )
            ]
            session = pool.submit(Session, lab.url)
            wait_until(
                lambda: lab.log.grep("MCP server big: 150 tools"),
                60,
                "a list arrives without the others",
            )
            assert not any(future.done() for future in [*early, session])
            gate.touch()
            assert [future.result() for future in early] == ["db_prod", 152] * 3
        client = session.result()
        for url in lab.url.split(","):
            assert all(
                f"Use {name}." in Session(url).handshake["instructions"]
                for name in ("db", "db_prod", "big")
            )
            node = Session(url)
            uris = [
                uri for uri in node.names("resources/list", "uri") if not uri.startswith("big:")
            ]
            assert {uri: node.read(uri) for uri in uris} == {
                "db://schema": "db db://schema",
                "erlmcp://db_prod/db://schema": "db_prod db://schema",
                "erlmcp://db_prod/docs://policy": "db_prod docs://policy",
                "pub://a/1": "strict pub://a/1",
            }
        assert client.call("db_prod_own")["label"] == "db"
        assert client.call("big_t149")["tool_lists"] == 2
        for uri, label in (
            ("docs://policy", "db"),
            ("file:///src/main.c", "db"),
            ("big://4999", "big"),
            ("big://unlisted", "big"),
            ("pub://a/unlisted", "strict"),
        ):
            assert client.read(uri) == f"{label} {uri}"
        for tool, label in (("db_prod_own", "db"), ("db_prod_write", "db_prod")):
            for uri in ("export://1", "db://schema", "erlmcp://big/big://1"):
                link = client.link(tool, uri)
                assert [client.read(link) for _ in range(3)] == [f"{label} {uri}"] * 3
            assert client.link(tool, "https://example.com/a") == "https://example.com/a"
        for uri in (
            "export://1",
            "erlmcp://strict/pub://b/1",
            "erlmcp://strict/pub://a/%2e%2e/b/1",
        ):
            assert client.error("resources/read", uri=uri) == -32002, uri
        strict = Session(lab.url, "/strict")
        assert strict.names("prompts/list") == ["open"]
        assert strict.error("prompts/get", name="secret") == -32602
        assert strict.error("resources/read", uri="pub://b/1") == -32002
        assert strict.error("Resources/Read", uri="pub://b/1") == -32601
        for node in lab.nodes:
            wait_until(
                lambda node=node: node.log.grep(
                    "db: conflict: tools entry db_prod_write belongs to db_prod"
                )
                and node.log.grep(
                    "db_prod: conflict: resources entry docs://policy overlaps with db"
                ),
                30,
                "the conflicts are logged",
            )
        wait_until(
            lambda: "in conflict on /mcp: 2"
            in lab.nodes[0].run("erlmcp-admin", "upstreams").stdout,
            30,
            "the conflicts are counted",
        )
        wait_until(
            lambda: lab.log.grep("ALARM: tool or prompt name conflict: db_prod_"),
            30,
            "the alarm is raised",
        )


def test_each_session_has_its_own_catalog():
    """a session's lists, notifications and capabilities are its own, on every node and after failover"""
    capabilities = {
        "elicitation": {"form": {}, "url": {}},
        "extensions": {"com.example/x": {"a": [1]}},
    }
    with Gateway(
        3,
        app=upstream("app", ["t", "old"], resources=["app://state"]),
        pool=upstream("pool", settings={"state": "shared"}),
    ).serve("app", "pool") as lab:
        # A node that is still discovering an upstream would notify every session.
        wait_until(
            lambda: all(
                node.log.grep(f"MCP server {name}: [0-9]+ tool")
                for node in lab.nodes
                for name in ("app", "pool")
            ),
            60,
        )
        for url in lab.url.split(","):
            Session(url).names()  # a list waits until its node has announced the catalogs
        alice = Session(lab.url, capabilities={**capabilities, "roots": {}}).listen()
        bob = Session(lab.url).listen()
        for client in (alice, bob):
            client.result("resources/subscribe", uri="app://state")
        first = alice.call(
            "app_t", enable="extra", disable="old", publish="app://private?sig=SECRET"
        )
        assert first["capabilities"] == capabilities
        assert bob.call("app_t")["capabilities"] == {}
        for _ in lab.nodes:
            assert alice.names() == ["app_extra", "app_t", "pool_t"]
            assert alice.call("app_extra")["pid"] == first["pid"]
            assert bob.names() == ["app_old", "app_t", "pool_t"]
            assert bob.error("tools/call", name="app_extra") == -32602
        assert alice.names("resources/list", "uri") == ["app://private?sig=SECRET", "app://state"]
        assert bob.names("resources/list", "uri") == ["app://state"]
        alice.call(
            "app_t",
            notify=[
                {"method": "notifications/resources/updated", "params": {"uri": "app://state"}}
            ],
        )
        expected = {
            f"notifications/{name}"
            for name in ("tools/list_changed", "resources/list_changed", "resources/updated")
        }
        while expected:
            expected.discard(alice.notifications.get(timeout=60)["method"])
        assert not bob.drain("app_t")

        app = Session(lab.url, "/app").listen()
        assert (app.handshake["serverInfo"]["name"], app.handshake["instructions"]) == (
            "app",
            "Use app.",
        )
        assert app.handshake["capabilities"] == {"tools": {}, "resources": {}}
        assert app.names() == ["old", "t"] and app.error("prompts/list") == -32601
        custom = {"method": "notifications/custom", "params": {"a": 1}}
        assert app.call("unlisted", notify=[custom])["tool"] == "unlisted"
        assert app.drain("t") == [{"jsonrpc": "2.0", **custom}]
        for _ in lab.nodes:
            result = app.result("vendor/status", name="a", task=[1])
            assert (result["method"], result["params"]["name"], result["params"]["task"]) == (
                "vendor/status",
                "a",
                [1],
            )
        assert app.error('a","method":"tools/call') == alice.error("vendor/status") == -32601
        for client, path in ((app, "/mcp"), (app, "/mcp/pool"), (alice, "/mcp/app")):
            own, client.path = client.path, path
            assert client.error("ping") == -32001
            assert (client.send("GET").status, client.send("DELETE").status) == (404, 404)
            client.path = own
        assert Session(lab.url, "/missing", SESSIONLESS).send("POST", "{}").status == 404
        assert Session(lab.url, "/app", SESSIONLESS).error("tools/list") == -32022
        assert Session(lab.url, "/p%6fol/", SESSIONLESS).call("t")["label"] == "pool"
        assert (
            Session(lab.url, "/pool", SESSIONLESS).error("resources/subscribe", uri="a://b")
            == -32601
        )
        assert app.send("DELETE").status == 200

        owner = next(node for node in lab.nodes if node.pid() == first["node"])
        del alice.nodes[lab.nodes.index(owner)]
        owner.kill9()
        wait_until(
            lambda: "capabilities" in str(alice.request("tools/call", name="app_t")),
            60,
            "the instance has moved",
        )
        assert alice.call("app_t")["capabilities"] == capabilities
        wait_until(
            lambda: "app_old" in str(alice.request("tools/list")),
            30,
            "the new instance's lists apply",
        )


def test_user_catalog_behind_the_local_proxy():
    """with `serve --nodes 3 --state user`, /mcp/NAME works and a user's clients share one catalog"""
    config = pathlib.Path(FILES.name, "user.json")
    config.write_text(json.dumps({"mcpServers": {"my/app": upstream("app")}}), encoding="utf-8")
    with serve("--nodes", "3", "--state", "user", "--config", str(config)) as url:
        clients = [Session(url, "/my%2Fapp", version) for version in (SESSION, SESSIONLESS)]
        clients[0].call("t", enable="extra")
        for client in clients * 3:
            assert client.names() == ["extra", "t"]
        assert clients[1].result("tools/list")["cacheScope"] == "private"
        merged = Session(url, version=SESSIONLESS)
        assert merged.call(merged.names()[0])["tool"] == "extra"


def test_invalid_definitions_do_not_break_lists():
    """the official clients list every tool that can be repaired"""

    def output(**properties):
        return {"outputSchema": {"type": "object", "properties": properties}}

    defects = [
        {"outputSchema": {"type": "array"}},
        {"outputSchema": 1},
        {"description": "a\0b", "title": None},
        {"inputSchema": {"type": "object", "required": "x"}},
        {"inputSchema": None},
        {"inputSchema": {"$schema": 1}},
        {"inputSchema": {"type": "object", "properties": {"a": True, "b": 1}}},
        {"inputSchema": {"type": "object", "properties": []}},
        {"annotations": {"readOnlyHint": "yes"}},
        {"icons": [{}, {"src": "a", "sizes": "48x48", "theme": "blue"}]},
        {"execution": {"taskSupport": 1}},
        {"_meta": []},
        output(a=False),
        output(a={"$ref": "#/$defs/missing"}),
        output(a={"$ref": "#/properties/a"}),
        output(a={"type": "int"}),
        output(a={"pattern": "(?P<n>a)\\-"}),
        output(a={"enum": []}),
        output(a={"nullable": True}),
        output(a={"id": "a"}),
        output(a={"minimum": "1"}),
    ]
    tools = [
        {"name": f"t{i:02}", "inputSchema": {"type": "object"}, **defect}
        for i, defect in enumerate(defects)
    ]
    unrepairable = [
        {"name": "list", "inputSchema": {"type": "array"}},
        {"name": "a\0b"},
        {"name": 1},
        2,
    ]
    with Gateway(
        bad=upstream("bad", tools + unrepairable, {"state": "shared"}),
        good=upstream("good", settings={"state": "shared"}),
    ).serve("bad", "good") as lab:
        for version in ("v1", "v2", "sessionless"):
            with contextlib.closing(Client(version, lab.url)) as client:
                assert client.tools() == [f"bad_{tool['name']}" for tool in tools] + [
                    "good_t"
                ], version
        assert Session(lab.url, version=SESSIONLESS).result("tools/list")["tools"][0][
            "outputSchema"
        ] == {"type": "array"}
