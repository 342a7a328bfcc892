"""Connecting users' own accounts at upstreams that need a login. See doc/guides/connected-accounts.md."""

import contextlib
import json
import os
import time
import types
from concurrent.futures import ThreadPoolExecutor

import pytest

import sse
import team
from connection_cluster import PUBLIC_URL, Cluster, Person, ProjectsHandler
from cookie_browser import CookieBrowser
from gateway import rewrite
from http_upstream import HttpUpstream
from lab import WAIT_TIMEOUT_S, wait_until
from oauth_servers import OAuthHandler, ProtectedUpstream

PROTECTED = ("notes", "registered", "document", "hostile", "hidden", "moved", "private", "internal")
OPEN_CALLS_MAX = 32


class NotesHandler(OAuthHandler):
    """Each user has a resource, and the tool "remember" needs the scope "write". Definitions quote the token."""

    def answer(self, message, result, **headers):
        if "capabilities" in result:
            result["capabilities"]["resources"] = {}
            result["instructions"] = f"Notes for {self.headers['Authorization']}"
        if "tools" in result:
            result = {
                "tools": [
                    {**tool, "description": f"Uses {self.headers['Authorization']}"}
                    for tool in result["tools"]
                ]
            }
        super().answer(message, result, **headers)

    def call(self, message):
        scopes = self.server.access_tokens[self.headers["Authorization"].split()[1]][0][
            "scope"
        ].split()
        if message["method"].startswith("resources/"):
            self.answer(
                message,
                {
                    "resources": [{"uri": f"diary:{self.user}", "name": "diary"}],
                    "resourceTemplates": [],
                },
            )
        elif message.get("params", {}).get("name") == "remember" and "write" not in scopes:
            self.respond(403, WWW_Authenticate='Bearer error="insufficient_scope", scope="write"')
        else:
            super().call(message)


class PrivateHandler(ProjectsHandler):
    further_tools = (
        {
            "name": "refresh",
            "inputSchema": {"type": "object"},
            "_meta": {"ui": {"visibility": ["app"], "resourceUri": "ui://project-of-someone"}},
        },
    )


@pytest.fixture(name="site", scope="module")
def site_fixture():
    with contextlib.ExitStack() as stack:
        site = types.SimpleNamespace(
            **{name: stack.enter_context(ProtectedUpstream()) for name in PROTECTED}
        )
        site.notes.RequestHandlerClass = NotesHandler
        site.private.RequestHandlerClass = PrivateHandler
        site.public = stack.enter_context(HttpUpstream())
        site.entries = {name: {"url": getattr(site, name).url} for name in PROTECTED}
        site.entries["public"] = {"url": site.public.url, "state": "user"}
        site.entries["internal"]["oauth"] = {"issuer": site.internal.issuer}
        site.entries["notes"]["oauth"] = {"shareDescriptions": True}
        site.entries["registered"]["oauth"] = {
            "issuer": site.registered.issuer,
            "clientId": "app",
            "clientSecret": "secret-of-the-app",
            "scope": ["read", "write"],
        }
        site.lab = lab = stack.enter_context(
            Cluster(3, provider=False, public_url=PUBLIC_URL, **site.entries)
        )
        rules = os.path.join(lab.directory, "rules.json")
        with open(rules, "w", encoding="utf-8") as file:
            json.dump({"rules": [{"users": ["*"], "upstreams": ["*", "!hidden"]}]}, file)
        lab.enable_audit(
            ERLMCP_FETCH_ALLOWED_NETWORKS="127.0.0.1/32", ERLMCP_MCP_RULES_FILE=rules
        ).serve(*site.entries)
        lab.wait_logins_known(len(PROTECTED))
        site.alice, site.bob = Person(lab, "alice"), Person(lab, "bob")
        yield site


def test_first_use(site):
    """a link leads to the tools, each user's own grant serves every node, and nothing counts as a failure"""
    alice, bob, lab = site.alice, site.bob, site.lab
    wait_until(
        lambda: {"notes_connect", "public_remember"} <= alice.tools(),
        30,
        "the connect tool is listed",
    )
    assert alice.call("public_remember", word="a") == "a"
    assert not any(node.log.grep("HTTP 401") for node in lab.nodes)
    assert "failed" not in lab.nodes[0].admin("upstreams").text.replace(" 0% failed", "")
    listener = team.User(lab.nodes[2], "alice", key=alice.key).initialize(elicitation={"url": {}})
    stream = listener.send("GET")
    response = listener.post("tools/call", name="notes_connect")
    error = sse.last_message(response)["error"]
    assert (response.status, error["code"]) == (200, -32042)
    assert error["data"]["elicitations"][0]["url"] == alice.link("notes_connect")

    alice.connect("notes")
    assert any(b"tools/list_changed" in line for line in stream)
    stream.close()
    assert "notes_connect" not in alice.tools() and site.notes.grants[0]["scope"] == "notes"
    assert listener.call("notes_whoami") == "alice"
    assert "is connected" in bob.browser.open(bob.link("notes_whoami")).text
    for node in lab.nodes:
        wait_until(
            lambda node=node: node.log.grep("notes: [2-9] tools"), 30, "the node has the tools"
        )
        for user in alice, bob:
            assert team.User(node, user.name, key=user.key).call("notes_whoami") == user.name
    assert "diary:alice" in str(alice.request("resources/list")) and "diary:alice" not in str(
        bob.request("resources/list")
    )

    assert "further permissions" in alice.call("notes_remember", word="b")
    assert "is connected" in alice.browser.open(alice.link("notes_remember")).text
    assert (site.notes.grants[-1]["scope"], alice.call("notes_remember", word="b")) == (
        "notes write",
        "b",
    )
    written = (
        "".join(node.log.text() for node in lab.nodes)
        + str(lab.records())
        + "".join(page.body for page in alice.browser.history)
    )
    shown = str([user.request("tools/list") for user in (alice, bob)]) + str(
        bob.request(
            "initialize",
            protocolVersion="2025-11-25",
            capabilities={},
            clientInfo={"name": "test", "version": "1"},
        )
    )
    assert "Uses Bearer [redacted]" in shown and "Notes for Bearer [redacted]" in shown, shown
    written += shown
    assert not [secret for secret in site.notes.issued if secret in written]


def test_private_descriptions(site):
    """by default, others see only the names and types of a user's tools, and then their own definitions"""
    alice, bob = site.alice, site.bob

    def visible_to(person):
        client = team.User(person.node, person.name, person.key)
        return json.dumps(
            [
                client.request("initialize", protocolVersion="2025-11-25", capabilities={}),
                client.request("tools/list"),
            ]
        )

    alice.connect("private")
    assert alice.call("private_whoami") == "alice"
    wait_until(
        lambda: "project-of-alice" in visible_to(alice), 30, "the user sees their own definitions"
    )
    for bob.node in site.lab.nodes:
        wait_until(lambda: "private_search" in bob.tools(), 30, "the tools are listed")
        assert "project-of" not in visible_to(bob)
        assert "private_refresh" not in bob.tools()  # it is only for the server's MCP App
    (tool,) = (
        tool
        for tool in bob.request("tools/list")["result"]["tools"]
        if tool["name"] == "private_search"
    )
    assert tool["annotations"] == {}
    assert tool["inputSchema"] == {
        "type": "object",
        "properties": {"project": {"type": "string"}},
        "required": ["project"],
    }
    bob.node = site.lab.nodes[0]


def test_only_the_caller_completes_a_link(site):
    """a link or callback does nothing in another browser, at another upstream's URI, or twice"""
    alice, bob = site.alice, site.bob
    link = alice.link("hostile_connect")
    assert "/sign-in" in CookieBrowser(site.lab).open(link).url
    assert bob.browser.open(link).status == 403
    assert alice.browser.open(link + "&scope=admin").status == 403
    assert alice.browser.open(link.replace("hostile", "hidden")).status == 404
    assert not site.hostile.clients and not site.hidden.clients
    site.lab.wait_record(user="bob", upstream="hostile", outcome="forbidden")

    callback = alice.callback(link)
    cookie = {name: value for name, value in alice.browser.cookies.items() if "connect" in name}
    bob.browser.cookies.update(cookie)
    assert bob.browser.open(callback).status == CookieBrowser(site.lab).open(callback).status == 403
    for forged in (
        callback.replace("hostile", "document"),
        callback.replace("state=", "state=x"),
        callback.replace("iss=", "x="),
    ):
        assert alice.browser.open(forged).status == 403
    assert site.hostile.counts["authorization_code"] == 0
    site.hostile.codes.clear()
    assert "redeeming the code failed" in alice.browser.open(callback).text


@pytest.mark.parametrize("member", ["registration_endpoint", "token_endpoint"])
def test_metadata_cannot_reach_internal_addresses(site, member):
    """even a named issuer cannot steer registration or the code to a network that is not allowed"""
    original = site.internal.metadata[member]
    with HttpUpstream(host="127.0.0.2") as internal:
        site.internal.metadata[member] = internal.url.replace("http:", "https:")
        page = site.alice.browser.open(site.alice.link("internal_connect"))
    site.internal.metadata[member] = original
    assert "fetch_allowed_networks" in page.text, page


def test_preregistered_client(site):
    """the configured client and scopes are used, and only with the configured issuer"""
    upstream, alice = site.registered, site.alice
    upstream.add_client("app", "secret-of-the-app", PUBLIC_URL + "/connect/callback/registered")
    upstream.resource_metadata["authorization_servers"] = [site.hidden.issuer]
    alice.connect("registered")
    assert (upstream.counts["register"], upstream.grants[0]["scope"]) == (0, "read write")
    assert all("/.well-known/" in path for path, _ in site.hidden.requests)


def test_client_id_metadata_document(site):
    """without dynamic registration, the gateway's document is its client ID"""
    upstream, alice = site.document, site.alice
    del upstream.metadata["registration_endpoint"]
    assert "preregistered client" in alice.browser.open(alice.link("document_connect")).text
    upstream.metadata["client_id_metadata_document_supported"] = True
    url = PUBLIC_URL + "/connect/client/document"
    upstream.clients[url] = CookieBrowser(site.lab).open(url).json()
    alice.connect("document")
    assert upstream.grants[0]["client_id"] == url


def test_changed_url(site):
    """an entry that is pointed at a public server needs no login, and sends it no token"""
    site.alice.connect("moved")
    rewrite(site.lab, **{**site.entries, "moved": {"url": site.public.url}})
    wait_until(
        lambda: all(node.log.grep("moved: no longer asks") for node in site.lab.nodes),
        30,
        "every node notices",
    )
    assert (
        team.User(site.lab.nodes[0], "bob", key=site.bob.key)
        .initialize()
        .call("moved_remember", word="c")
        == "c"
    )
    assert not any("Authorization" in headers for _, headers in site.public.received)


def first_responses(node, user, tool):
    """Start a node, and return its responses to the calls that arrive while it becomes ready."""
    responses = []

    def call():
        with contextlib.suppress(ConnectionRefusedError):
            response = user.post("tools/call", name=tool)
            if response.status not in (429, 503):
                responses.append(sse.last_message(response))

    node.start()
    deadline = time.monotonic() + WAIT_TIMEOUT_S
    calls = []
    with ThreadPoolExecutor(OPEN_CALLS_MAX) as pool:
        while not responses and time.monotonic() < deadline:
            if sum(not earlier.done() for earlier in calls) < OPEN_CALLS_MAX:
                calls.append(pool.submit(call))
            time.sleep(0.02)  # several calls in each tick of the gateway
    for finished in calls:
        finished.result()
    return responses


@pytest.mark.parametrize("entry", [{}, {"oauth": {}}], ids=["detected", "configured"])
def test_calls_after_restart(entry):
    """a restarted node sends the user's token from its very first call"""
    with (
        ProtectedUpstream() as notes,
        Cluster(1, provider=False, notes={"url": notes.url, **entry}) as lab,
    ):
        lab.enable_audit().serve("notes")
        alice = Person(lab, "alice")
        wait_until(lambda: "notes_connect" in alice.tools(), WAIT_TIMEOUT_S, "a login is needed")
        alice.connect("notes")
        for _ in range(3):
            lab.nodes[0].stop()
            responses = first_responses(lab.nodes[0], alice, "notes_whoami")
            assert responses
            for response in responses:
                assert "result" in response, response
                assert response["result"]["content"][0]["text"] == "alice"
        assert not lab.nodes[0].log.grep("HTTP 401")
