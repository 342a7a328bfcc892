"""The stored form of lists and overrides, which releases share: src/mcp/upstream_lists.h.

The golden file has what 0.8.0 stores and lists. With RECORD_LISTS=1, the previous release rewrites it.
"""

import contextlib
import hashlib
import json
import os
import pathlib
import re
import time

import pytest

import sse
import team
from host import TOP, previous_release
from http_upstream import Handler, HttpUpstream
from lab import WAIT_TIMEOUT_S, wait_until
from mcp_client import SESSIONLESS
from oauth_servers import ProtectedUpstream
from sign_in_cluster import SignInCluster

GOLDEN = pathlib.Path(TOP, "test", "support", "golden", "stored_lists.json")
METHODS = "tools/list", "prompts/list", "resources/list"


def tool(name, description="reviewed"):
    return {
        "annotations": {"readOnlyHint": True},
        "description": description,
        "inputSchema": {"type": "object"},
        "name": name,
    }


class ListingHandler(Handler):
    """Has no sessions. It behaves according to the server's name."""

    def do_POST(self):
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        result = self.results(SESSIONLESS in json.dumps(message)).get(message.get("method"))
        if "id" not in message:
            self.respond(202)
        elif result is None:
            error = {"code": -32603 if message["method"] in METHODS else -32601, "message": "no"}
            self.respond(200, {"jsonrpc": "2.0", "id": message["id"], "error": error})
        else:
            self.answer(message, result)

    def results(self, is_sessionless):
        name, user = self.server.name, self.headers["X-User"]
        tools = [tool("read"), tool("write", "changed")]
        if user == "alice":
            tools = [tool("read", "hers"), tool("own")]
        if is_sessionless:
            tools.append(tool("newer"))
        handshake = {
            "capabilities": {"tools": {}, "prompts": {}, "resources": {}},
            "serverInfo": {"name": name, "version": "1"},
            "instructions": f"Use {name}.",
        }
        discovery = {**handshake, "supportedVersions": [SESSIONLESS]}
        return {
            "initialize": {**handshake, "protocolVersion": "2025-11-25"},
            "server/discover": discovery if name in ("dual", "personal") else None,
            "tools/list": {"tools": tools},
            "prompts/list": None if name == "failing" else {"prompts": [{"name": "greet"}]},
            "resources/list": {"resources": [{"name": "a", "uri": f"{name}://a"}]},
            "tools/call": {"content": [{"type": "text", "text": "done"}]},
        }


def pins(*names):
    texts = {name: json.dumps(tool(name), separators=(",", ":")).encode() for name in names}
    digests = {name: ["sha256:" + hashlib.sha256(text).hexdigest()] for name, text in texts.items()}
    return {"enforce": True, "tools": digests}


ENTRIES = {
    "dual": {},
    "failing": {},
    "single": {"state": "cluster"},
    "pinned": {"pins": pins("read", "write")},
    "personal": {"headers": {"X-User": "${user:name}"}, "discovery": {"X-User": "nobody"}},
}


@contextlib.contextmanager
def cluster(*releases):
    with contextlib.ExitStack() as stack:
        url = stack.enter_context(ProtectedUpstream()).url
        entries = {"login": {"url": url, "oauth": {"shareDescriptions": True}}}
        for name, entry in ENTRIES.items():
            server = stack.enter_context(HttpUpstream())
            server.name, server.RequestHandlerClass = name, ListingHandler
            entries[name] = {"url": server.url, **entry}
        lab = stack.enter_context(
            SignInCluster(len(releases), provider=False, public_url="https://localhost", **entries)
        )
        for node, release in zip(lab.nodes, releases):
            node.release = release
        yield lab.following_files().serve(*entries)


def prepare_users(lab, node):
    """Return alice, who has overrides, and bob, who has none, each with a session."""
    alice, bob = (team.User(node, name).initialize() for name in ("alice", "bob"))
    link = re.search(r"then retry: (\S+)", alice.call("login_connect"))[1]
    assert "is connected" in lab.sign_in("alice", key=alice.key).open(link).text
    assert alice.call("personal_read") == "done"
    return alice, bob


def listed(node, users):
    lists = {}
    for user in users:
        user.node = node
        for label, client in ("session", user), ("sessionless", team.User(node, "", user.key)):
            for method in METHODS:
                key = method.partition("/")[0]
                lists[f"{user.name} {label} {key}"] = client.request(method)["result"][key]
    return lists


def logged_documents(node):
    """Yield each publication and each client's overrides in the node's Raft log, oldest first."""
    log = ""
    for path in sorted(filter(pathlib.Path.is_file, pathlib.Path(node.data).rglob("*"))):
        with contextlib.suppress(FileNotFoundError):  # the node has renamed it meanwhile
            log += path.read_bytes().rstrip(b"\0").decode("latin-1")
    log, end = re.sub(r"127\.0\.0\.1:\d+", "HOST", log), 0
    for start in re.finditer(r'\{"', log):
        with contextlib.suppress(ValueError):
            if start.start() >= end:
                document, end = json.JSONDecoder().raw_decode(log, start.start())
                by_name = document.get("readOnly", document.get("tools"))
                if "changedMs" in document or isinstance(by_name, dict):
                    yield document


def without_times(stamps):
    return {key: without_times(value) if key == "modern" else 1 for key, value in stamps.items()}


def stored(node):
    """Return the latest document of each upstream."""
    latest = {}
    for document in logged_documents(node):
        if "changedMs" in document:
            name = document.get("handshake", {}).get("serverInfo", {}).get("name")
            label = "catalog of " + (name if name in ENTRIES else "login")
            if name or "login" in document:
                latest[label] = {**document, "changedMs": without_times(document["changedMs"])}
        else:
            latest["overrides of " + ("login" if "readOnly" in document else "personal")] = document
    return latest


def wait_golden(part, observe):
    expected = json.loads(GOLDEN.read_text(encoding="utf-8"))[part]
    deadline = time.monotonic() + WAIT_TIMEOUT_S
    while observe() != expected and time.monotonic() < deadline:
        time.sleep(0.1)
    assert observe() == expected


@pytest.mark.parametrize("is_previous", [True, False], ids=["previous", "current"])
def test_release_matches_the_golden_file(is_previous):
    """both releases store the same catalogs and overrides, and list the same entries"""
    with cluster(previous_release() if is_previous else "erlmcp") as lab:
        node = lab.nodes[0]
        users = prepare_users(lab, node)
        if is_previous and os.environ.get("RECORD_LISTS"):
            time.sleep(3)
            golden = {"listed": listed(node, users), "stored": stored(node)}
            GOLDEN.write_text(json.dumps(golden, indent=1, sort_keys=True) + "\n", encoding="utf-8")
        wait_golden("listed", lambda: listed(node, users))
        wait_golden("stored", lambda: stored(node))


def is_notified(user, node):
    """Resume the user's stream at a node, which compares the version of the lists in the event ID."""
    user.node = node
    stream = user.resume(user.last_id)
    last_in_queue = team.User(node, user.name, user.key).initialize("2025-06-18")
    with last_in_queue.send("GET") as control:
        assert any(b"list_changed" in line for line in control)
    user.send("GET").close()  # this replaces the stream, which therefore ends
    body = stream.read()
    user.last_id = [user.last_id, *sse.ids(body)][-1]
    return b"list_changed" in body


@pytest.mark.parametrize("owner", [0, 1], ids=["previous", "current"])
def test_mixed_cluster(owner):
    """each release reads what the other stores, notifies no client, and publishes nothing in return"""
    with cluster(previous_release(), "erlmcp", "erlmcp") as lab:
        users = prepare_users(lab, lab.nodes[owner])
        for node in lab.nodes:
            wait_golden("listed", lambda node=node: listed(node, users))
        alice = users[0]
        alice.last_id = None
        wait_until(
            lambda: not any(is_notified(alice, node) for node in lab.nodes),
            WAIT_TIMEOUT_S,
            "earlier changes have been announced",
        )
        before = len(list(logged_documents(lab.nodes[0])))
        assert not any(is_notified(alice, node) for node in 2 * lab.nodes)
        time.sleep(1)
        assert len(list(logged_documents(lab.nodes[0]))) == before
        # The previous release would serve this client's lists without recording that.
        forgetful = team.User(lab.nodes[1], alice.name, alice.key).initialize("2025-06-18")
        for node in lab.nodes:
            forgetful.last_id = None
            assert "result" in forgetful.request("tools/list")
            assert is_notified(forgetful, node)
