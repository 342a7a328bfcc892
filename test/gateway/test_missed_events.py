"""Readers that miss events of a bounded stream, and requests that cause replicated writes."""

import collections
import contextlib
import http.client
import os
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import busy
import sse
import team
from gateway import Gateway
from lab import WAIT_TIMEOUT_S, Log, wait_until

NOTICES_RETAINED = 64
SSE_RETAINED = 128
CHANGES = b"erlmcp changes.\0".hex()
ROOTS_CHANGED = {"jsonrpc": "2.0", "method": "notifications/roots/list_changed"}
# A node that is paused for a few seconds keeps its instances.
PATIENT = {
    "ERLMCP_DETECTION_MS": "4000",
    "ERLMCP_ELECTION_MS": "4000",
    "ERLMCP_ELECTION_MAX_MS": "5000",
    "ERLMCP_PEER_IDLE_TIMEOUT_MS": "8000",
}


@contextlib.contextmanager
def cluster(nodes, state="session"):
    roots = {"forwardRoots": True} if state == "session" else {}
    with Gateway(
        nodes, busy=busy.upstream(prefix="", state=state, env={"RECORD": "1"}, **roots)
    ) as lab:
        lab.settings.update(team.SETTINGS, **(PATIENT if nodes > 1 else {}))
        yield lab.serve("busy")


def received(lab):
    """Return the lines that the servers have recorded."""
    return Log(os.path.join(lab.directory, "subscriptions.txt")).text().splitlines()


def collect(stream):
    """Return a list to which the messages of an SSE stream are added."""
    messages = []

    def read():
        with contextlib.suppress(OSError, http.client.HTTPException):
            for message in sse.messages(stream):
                messages.append(message)

    threading.Thread(target=read, daemon=True).start()
    return messages


def wait_updated(user, messages, uris):
    """The first notification of each resource may be the one with which a stream starts."""

    def updated():
        user.call("update", tag="done", rounds=1)
        counts = collections.Counter(
            message.get("params", {}).get("uri") for message in messages[:]
        )
        return all(counts[uri] > 1 for uri in uris)

    wait_until(updated, WAIT_TIMEOUT_S, "every resource is reported as updated")


def trim_all(node, session, stream):
    """Empty a stream, as the expiry of its events does."""
    assert "ok" in node.eval_with_retries(
        f'erlmcp_session:trim(<<"{session}">>, {stream}, 1000000).'
    )


def start_on_follower(lab):
    """Return a user's session whose instance runs on a follower, and that node. Requests go to the leader."""
    leader, owner = lab.leader(), lab.follower()
    user = team.User(owner, "alice").initialize(roots={"listChanged": True})
    for user.node in leader, owner:
        wait_until(
            lambda: "busy://" in str(user.request("resources/templates/list")),
            WAIT_TIMEOUT_S,
            "it is listed",
        )
    user.call("read", tag="start")
    user.node = leader
    return user, owner


def test_update_while_the_stream_is_away():
    """a subscriber that returns, to any node, is told to read again what it still subscribes to"""
    with cluster(3) as lab:
        user = team.User(lab.nodes[0], "alice").initialize()
        user.call("read", tag="start")
        for name in "dropped", "kept":
            user.request("resources/subscribe", uri=f"busy://{name}")
        user.request("resources/unsubscribe", uri="busy://dropped")
        for user.node in lab.nodes:
            with user.send("GET") as stream:
                updates = (
                    message["params"]["uri"]
                    for message in sse.messages(stream, WAIT_TIMEOUT_S)
                    if message["method"] == "notifications/resources/updated"
                )
                assert next(updates) == "busy://kept"


def test_paused_owner_of_a_session():
    """an owner that misses notices subscribes, unsubscribes and reports changed roots"""
    with cluster(3) as lab:
        user, owner = start_on_follower(lab)
        for name in "kept", "dropped":
            assert "result" in user.request("resources/subscribe", uri=f"busy://{name}")
        wait_until(
            lambda: "resources/subscribe busy://dropped" in received(lab),
            WAIT_TIMEOUT_S,
            "notices arrive",
        )
        before = len(received(lab))
        uris = {f"busy://{number}" for number in range(NOTICES_RETAINED + 30)}
        owner.pause()
        assert user.send("POST", ROOTS_CHANGED).status == 202
        assert "result" in user.request("resources/unsubscribe", uri="busy://dropped")
        for uri in uris:
            assert "result" in user.request("resources/subscribe", uri=uri)
        owner.cont()
        expected = {
            "resources/unsubscribe busy://dropped",
            "notifications/roots/list_changed None",
            *(f"resources/subscribe {uri}" for uri in uris),
        }
        wait_until(
            lambda: expected <= set(received(lab)[before:]),
            WAIT_TIMEOUT_S,
            "the instance learns of everything",
        )
        wait_updated(user, collect(user.send("GET")), uris | {"busy://kept"})
        assert sorted(received(lab)[before:]) == sorted(expected)


def test_paused_owner_of_a_user():
    """a user's instance regains the subscriptions of open streams, later streams and subscriptions/listen"""
    with cluster(3, "user") as lab:
        user, owner = start_on_follower(lab)
        late = team.User(user.node, user.name, user.key).initialize()
        messages = collect(user.send("GET"))
        uris = {f"busy://{number}" for number in range(NOTICES_RETAINED + 30)}
        owner.pause()
        listening = collect(
            team.User(user.node, user.name, user.key).post(
                "subscriptions/listen", notifications={"resourceSubscriptions": ["busy://listen"]}
            )
        )
        assert "result" in late.request("resources/subscribe", uri="busy://late")
        for uri in uris:
            assert "result" in user.request("resources/subscribe", uri=uri)
        owner.cont()
        wait_updated(user, messages, uris)
        wait_updated(user, listening, {"busy://listen"})
        wait_updated(user, collect(late.send("GET")), {"busy://late"})

        owner.kill9()
        wait_until(
            lambda: "again"
            in str(user.request("tools/call", name="read", arguments={"tag": "again"})),
            WAIT_TIMEOUT_S,
            "the instance has moved",
        )
        messages.clear()
        wait_updated(user, messages, uris)


def test_roots_notifications_leave_no_backlog():
    """changes of roots share commits, and none is left to write once they are acknowledged"""
    with cluster(1) as lab, ThreadPoolExecutor(16) as pool:
        node = lab.nodes[0]
        user = team.User(node, "alice").initialize(roots={"listChanged": True})
        user.call("read", tag="start")

        def last_notice():
            session = user.headers["Mcp-Session-Id"]
            return int(
                node.eval(
                    f'{{ok, N}} = erlmcp_session:append(<<"{session}">>, 2, <<>>, #{{keep => 64}}), N.'
                )
            )

        assert set(pool.map(lambda _: user.send("POST", ROOTS_CHANGED).status, range(400))) == {202}
        written = last_notice()
        user.call("write", tag="later")
        assert 1 < written < 400 and last_notice() == written + 1
        assert "notifications/roots/list_changed None" in received(lab)


@pytest.mark.parametrize("loss", ["emptied", "deleted"])
def test_change_stream_starts_over(loss):
    """changes arrive after their stream was emptied or deleted, and only the latter counts as a gap"""
    # A restarted node also announces the lists that it loads, but this server has no prompts.
    gap = "prompts/list_changed"
    with cluster(1) as lab:
        node = lab.nodes[0]
        user = team.User(node, "alice").initialize()
        for name in "a", "b":
            user.request("resources/subscribe", uri=f"busy://{name}")
        user.call("update", tag="done", rounds=5)
        if loss == "emptied":
            trim_all(node, CHANGES, 1)
            node.stop()
            node.start()
            lab.wait_serving()
            wait_until(
                lambda: "done"
                in str(user.request("tools/call", name="read", arguments={"tag": "done"})),
                WAIT_TIMEOUT_S,
                "the node serves again",
            )
        messages = collect(user.send("GET"))
        wait_until(
            lambda: "busy://a" in str(messages) and "busy://b" in str(messages),
            WAIT_TIMEOUT_S,
            "the stream has started",
        )
        messages.clear()
        if loss == "deleted":
            node.eval(f'erlmcp_session:delete(<<"{CHANGES}">>).')
            wait_until(lambda: gap in str(messages), WAIT_TIMEOUT_S, "the gap is reported")
            wait_until(lambda: "busy://b" in str(messages), WAIT_TIMEOUT_S, "it covers resources")
            messages.clear()
        user.call("update", tag="done", rounds=1)
        wait_until(lambda: "busy://b" in str(messages), WAIT_TIMEOUT_S, "the next change arrives")
        assert gap not in str(messages)


class LegacyClient:
    """A client of the HTTP+SSE transport."""

    def __init__(self, node):
        self.user = team.User(node, "alice")
        self.stream = self.user.send("GET", path="/sse")
        event = next(sse.events(self.stream))
        self.first_id, self.session = event["id"], event["data"].rsplit("/", 1)[-1]

    def post(self, method, /, **params):
        message = self.user.message(method, **params)
        assert self.user.send("POST", message, f"/sse/{self.session}").status == 202
        return message["id"]

    def resume(self, event_id):
        return collect(self.user.resume(event_id, "/sse"))

    def wait_response(self, messages, request_id):
        wait_until(
            lambda: any(message.get("id") == request_id for message in messages),
            WAIT_TIMEOUT_S,
            "it responds",
        )


def test_legacy_sse_gap():
    """a client that resumes an emptied stream is told if it has missed messages, and only then"""
    with cluster(1) as lab:
        client = LegacyClient(lab.nodes[0])
        client.post("ping")
        last_id = next(sse.ids(client.stream))
        trim_all(lab.nodes[0], client.session, 1)
        for event_id, has_missed in (last_id, False), (client.first_id, True):
            messages = client.resume(event_id)
            client.wait_response(messages, client.post("ping"))
            assert ("discarded before they could be delivered" in str(messages)) == has_missed


@pytest.mark.timing
def test_legacy_sse_is_bounded():
    """a flood of progress does not delay the response, and delivered responses leave the state"""
    with cluster(1) as lab:
        node = lab.nodes[0]
        client = LegacyClient(node)
        messages = collect(client.stream)
        flood = 20000
        client.wait_response(
            messages,
            client.post(
                "tools/call",
                name="read",
                _meta={"progressToken": 1},
                arguments={"tag": "x", "progress": flood, "bytes": 100000},
            ),
        )
        assert SSE_RETAINED <= len(messages) < flood / 4

        def replay():
            return node.eval(
                f'case erlmcp_session:replay(<<"{client.session}">>, 1, {len(messages) - 1}) of '
                "{ok, _} -> stored; {error, _} -> gone end."
            )

        assert "stored" in replay()
        wait_until(lambda: "gone" in replay(), 75 + WAIT_TIMEOUT_S, "the response is trimmed")
