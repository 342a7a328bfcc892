"""Upstreams whose tools depend on the user. See doc/concepts/catalog.md."""

import concurrent.futures
import contextlib
import re
import threading
import types

import pytest

import sse
import team
from audit import Audited
from http_upstream import Handler, HttpUpstream
from lab import wait_until
from oauth_servers import OAuthHandler, ProtectedUpstream
from sign_in_cluster import SignInCluster

ENTRIES = {
    "db": {},
    "sessions": {"state": "session"},
    "outline": {"oauth": {"shareDescriptions": False}},
    "declared": {"readOnly": ["query"]},
    "wiki": {},
    "crash": {},
    "stale": {},
    "hung": {},
}


class Cluster(Audited, SignInCluster):
    pass


class RoleHandler(OAuthHandler):
    """The tool "query" writes for the server's `writers`. The first response for each `tag` is lost."""

    def answer(self, message, result, **headers):
        if "tools" in result:
            if self.user in ("slow", "stuck"):
                self.server.listing.wait(60)
            if self.user in self.server.unlisted:
                self.respond(
                    200,
                    {
                        "jsonrpc": "2.0",
                        "id": message["id"],
                        "error": {"code": -32603, "message": "no list"},
                    },
                )
                return
            names = self.server.tools.get(self.user, ["query"])
            result = {
                "tools": [
                    {
                        "name": name,
                        "inputSchema": {"type": "object"},
                        "annotations": {"readOnlyHint": self.user not in self.server.writers},
                    }
                    for name in names
                ]
            }
        Handler.answer(self, message, result, **headers)

    def call(self, message):
        tag = message.get("params", {}).get("arguments", {}).get("tag")
        self.server.runs.append(tag)
        if tag and self.server.runs.count(tag) == 1:
            self.server.release.wait(60)
            self.close_connection = True
        else:
            self.answer(message, {"content": [{"type": "text", "text": "done"}]})


class HeaderHandler(RoleHandler):
    def serve_mcp(self, serve):
        self.user = self.headers["X-User"]
        serve()


class Person(team.User):
    def __init__(self, lab, name):
        super().__init__(lab.nodes[0], name)
        self.browser = lab.sign_in(name, key=self.key)
        self.links = {}
        self.initialize()

    def hints(self, upstream):
        return {
            tool["name"].partition("_")[2]: tool["annotations"].get("readOnlyHint")
            for tool in self.request("tools/list")["result"]["tools"]
            if tool["name"].startswith(upstream + "_")
        }

    def connect(self, upstream):
        if upstream not in self.links:
            self.links[upstream] = re.search(
                r"then retry: (\S+)", self.call(upstream + "_connect")
            )[1]
        assert "is connected" in self.browser.open(self.links[upstream]).text

    def wait_hints(self, upstream, **hints):
        wait_until(lambda: self.hints(upstream) == hints, 30, f"{self.name} lists {hints}")


@pytest.fixture(name="site", scope="module")
def site_fixture():
    with contextlib.ExitStack() as stack:
        servers = {name: stack.enter_context(ProtectedUpstream()) for name in ENTRIES}
        entries = {name: {"url": servers[name].url, **entry} for name, entry in ENTRIES.items()}
        servers["header"] = stack.enter_context(HttpUpstream())
        entries["header"] = {
            "url": servers["header"].url,
            "headers": {"X-User": "${user:name}"},
            "discovery": {"X-User": "alice"},
        }
        for name, server in servers.items():
            server.RequestHandlerClass = HeaderHandler if name == "header" else RoleHandler
            server.tools, server.writers, server.runs, server.release = (
                {},
                {"bob"},
                [],
                threading.Event(),
            )
            server.unlisted, server.listing = set(), threading.Event()
            stack.callback(server.listing.set)
            server.release.set()
        lab = stack.enter_context(
            Cluster(3, provider=False, public_url="https://localhost", **entries)
        )
        lab.enable_audit(ERLMCP_FETCH_ALLOWED_NETWORKS="127.0.0.1/32").serve(*entries)
        lab.wait_logins_known(len(ENTRIES))
        yield types.SimpleNamespace(
            lab=lab, **servers, **{name: Person(lab, name) for name in ("alice", "bob", "guest")}
        )


@pytest.mark.parametrize("name", ["db", "sessions", "outline"])
def test_only_the_callers_hint_counts(site, name):
    """on every node, a reader's call is repeated and a writer's is not, although the reader's list is the shared one"""
    alice, bob, server = site.alice, site.bob, getattr(site, name)
    alice.connect(name)
    alice.wait_hints(name, query=True)
    bob.wait_hints(name, query=None)
    bob.connect(name)
    assert "Outcome unknown" in bob.call(name + "_query", tag="first")
    assert site.lab.wait_record(user="bob", upstream=name, outcome="unknown")["mutating"]
    assert alice.call(name + "_query") == "done"
    for i, node in enumerate(reversed(site.lab.nodes)):
        alice.node = bob.node = node
        alice.wait_hints(name, query=True)
        assert alice.call(name + "_query", tag=f"read{i}") == "done"
        assert "Outcome unknown" in bob.call(name + "_query", tag=f"write{i}")
        assert [server.runs.count(tag) for tag in ("first", f"write{i}", f"read{i}")] == [1, 1, 2]

    server.writers.add("alice")  # a new login grants more
    alice.connect(name)
    wait_until(
        lambda: "did not run" not in alice.call(name + "_query", tag="promoted"),
        30,
        "the call runs",
    )
    assert server.runs.count("promoted") == 1


def test_operator_declares_read_only(site):
    """readOnly in the entry applies to everyone"""
    site.bob.connect("declared")
    site.guest.wait_hints("declared", query=True)
    assert site.bob.call("declared_query", tag="a") == "done"


def test_discovery_hint_is_checked(site):
    """a call that only the discovery credentials make read-only does not run as such"""
    assert site.alice.call("header_query", tag="read") == "done"
    assert "did not run" in site.bob.call("header_query", tag="write")
    assert "Outcome unknown" in site.bob.call("header_query", tag="write")
    assert site.header.runs.count("write") == 1


@pytest.mark.parametrize("name", ["failing", "slow"])
def test_unknown_definition_is_mutating(site, name):
    """without the user's own list, the hint of the discovery credentials does not count"""
    user = Person(site.lab, name)
    site.header.unlisted.add("failing")
    wait_until(
        lambda: "did not run" not in user.call("header_query", tag=name), 60, "the call runs"
    )
    assert site.header.runs.count(name) == 1
    site.header.unlisted.clear()
    if name == "slow":
        site.header.listing.set()
    user.wait_hints("header", query=True)


def test_hidden_tool_is_not_repeated(site):
    """nor does it count for a tool that the user's list omits"""
    site.header.tools["erin"] = ["other"]
    Person(site.lab, "erin").request("tools/call", name="header_query", arguments={"tag": "hidden"})
    assert site.header.runs.count("hidden") <= 1


def test_hint_of_earlier_login_expires(site):
    """a new login whose list fails does not inherit the hints of the previous one"""
    alice = site.alice
    alice.connect("stale")
    alice.wait_hints("stale", query=True)
    assert alice.call("stale_query") == "done"
    site.stale.unlisted.add("alice")
    alice.connect("stale")
    wait_until(lambda: "did not run" not in alice.call("stale_query", tag="a"), 30, "the call runs")
    assert site.stale.runs.count("a") == 1


def test_each_user_has_their_tools(site):
    """earlier users hide no tools, later ones reveal none, and the connect tool can be retried"""
    alice, bob, guest = site.alice, site.bob, site.guest
    site.wiki.tools = {"guest": [], "bob": ["query", "purge"]}
    guest.connect("wiki")
    guest.wait_hints("wiki")
    assert alice.hints("wiki") == {"connect": True}
    alice.connect("wiki")
    alice.wait_hints("wiki", query=True)
    result = alice.request("tools/call", name="wiki_connect")["result"]
    assert "is connected" in result["content"][0]["text"] and not result.get("isError")
    bob.connect("wiki")
    bob.wait_hints("wiki", query=False, purge=False)
    assert team.User(site.lab.nodes[1], "bob", key=bob.key).call("wiki_purge") == "done"
    assert Person(site.lab, "carol").hints("wiki") == {"query": None}


def test_missing_list_is_loaded_on_demand(site):
    """without a stored list, a call of a tool that only its user has loads one"""
    dave = Person(site.lab, "dave")
    site.wiki.tools["dave"] = None  # the handler fails
    mark = [len(node.log.text()) for node in site.lab.nodes]
    dave.connect("wiki")
    wait_until(
        lambda: any(
            node.log.grep("cannot list the tools", at) for node, at in zip(site.lab.nodes, mark)
        ),
        30,
        "the list fails",
    )
    site.wiki.tools["dave"] = ["export"]
    wait_until(
        lambda: "result" in dave.request("tools/call", name="wiki_export"), 30, "the tool is found"
    )


def test_hung_upstream_does_not_hold_the_list(site):
    """/mcp serves the common list and announces the user's own later, while /mcp/NAME waits for it"""
    site.alice.connect("hung")
    user = Person(site.lab, "stuck")
    user.wait_hints("hung", query=None)
    direct = team.NodeClient(user.node, key=user.key, path="/mcp/hung").initialize()
    site.hung.tools["stuck"] = ["export"]
    user.connect("hung")

    def overtakes_direct_list():
        with concurrent.futures.ThreadPoolExecutor() as pool:
            waiting = pool.submit(direct.request, "tools/list")
            for _ in range(3):
                assert user.hints("hung") == {"query": None}
            return not waiting.done()

    wait_until(overtakes_direct_list, 30, "three lists of /mcp end before one of /mcp/hung")
    with user.send("GET") as stream:
        site.hung.listing.set()
        methods = (message.get("method") for message in sse.messages(stream, 30))
        assert "notifications/tools/list_changed" in methods
    user.wait_hints("hung", export=True)


def test_failover_does_not_repeat_a_write(site):
    """a writer's first call is not run again when it is resumed after the loss of its node"""
    bob = site.bob
    site.alice.connect("crash")
    bob.wait_hints("crash", query=None)
    bob.connect("crash")
    site.crash.release.clear()
    stream = bob.post("tools/call", name="crash_query", arguments={"tag": "a"})
    event = next(sse.ids(stream))
    wait_until(lambda: "a" in site.crash.runs, 30, "the call runs")
    bob.node.kill9()
    site.crash.release.set()
    bob.node = site.lab.nodes[1]
    wait_until(
        lambda: b"Outcome unknown" in bob.resume(event).read(),
        60,
        "the outcome is reported",
    )
    assert site.crash.runs.count("a") == 1
