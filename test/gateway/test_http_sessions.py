"""Sessions with HTTP upstreams survive failover. See doc/concepts/isolation.md."""

import collections
import concurrent.futures
import contextlib
import copy
import itertools
import json
import pathlib
import re
import select
import tempfile
import threading

import sse
import team
from everything import official
from gateway import ERLMCP, Gateway, apply_edit, rewrite
from http_upstream import Handler, HttpUpstream, free_port
from identity_provider import Provider
from lab import WAIT_TIMEOUT_S, wait_until
from stdio_client import StdioClient

NOTE = 'Note: the server "web" was restarted since your last call. Its in-memory state was lost.'
URI = "test://counter"


class Counter(HttpUpstream):
    """Counts the calls of each session. Like the official servers, it allows one GET stream per session.

    A call with the argument `hold` is counted, and then waits for `released`. One with `fail` returns
    the session ID in the named kind of error.
    """

    def __init__(self, host="127.0.0.1"):
        super().__init__(host=host)
        self.RequestHandlerClass = CounterHandler
        self.ids = collections.defaultdict(list)  # request IDs by session
        self.streams = {}  # the handler of the GET stream, by session
        self.failing = {}  # the HTTP status of the next ping, by session
        self.released = threading.Event()
        self.lock = threading.Lock()

    def session_of(self, word):
        """Return the session in which a call had this word, or None."""
        return next(
            (session for session, words in list(self.sessions.items()) if word in words), None
        )

    def deleted(self):
        return [
            headers["Mcp-Session-Id"] for method, headers in self.received if method == "DELETE"
        ]

    def notify(self, session):
        with contextlib.suppress(KeyError, OSError):
            message = {
                "jsonrpc": "2.0",
                "method": "notifications/resources/updated",
                "params": {"uri": URI},
            }
            self.streams[session].wfile.write(b"data: %s\n\n" % json.dumps(message).encode())

    def check_ids(self):
        for ids in self.ids.values():
            assert len(ids) == len(set(ids)) and max(ids) < 2**31, ids


class CounterHandler(Handler):
    def do_GET(self):
        session = self.headers["Mcp-Session-Id"]
        if self.server.streams.setdefault(session, self) is not self:
            self.respond(409)
            return
        self.close_connection = True
        try:
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n")
            select.select([self.connection], [], [], 600)
        finally:
            del self.server.streams[session]

    def answer(self, message, result, **headers):
        if message["method"] == "initialize":
            result["capabilities"]["resources"] = {"subscribe": True}
        else:
            self.server.ids[self.headers["Mcp-Session-Id"]].append(message["id"])
            assert self.headers["MCP-Protocol-Version"] == "2025-11-25"
        super().answer(message, result, **headers)

    def call(self, message):
        session = self.headers["Mcp-Session-Id"]
        if message["method"] == "ping" and session in self.server.failing:
            self.respond(self.server.failing.pop(session))
            return
        if message["method"] != "tools/call":
            self.answer(
                message, {"resources": [{"uri": URI, "name": "counter"}], "resourceTemplates": []}
            )
            return
        arguments = message["params"]["arguments"]
        with self.server.lock:
            self.server.sessions[session].append(arguments.get("word"))
            text = str(len(self.server.sessions[session]))
        if arguments.get("hold"):
            self.server.released.wait(120)
        if arguments.get("fail") == "result":
            self.answer(
                message,
                {"content": [{"type": "text", "text": f"broken: {session}"}], "isError": True},
            )
        elif arguments.get("fail"):
            self.respond(
                arguments["fail"],
                {
                    "jsonrpc": "2.0",
                    "id": message["id"],
                    "error": {"code": -32000, "message": f"broken: {session}"},
                },
            )
        else:
            self.answer(message, {"content": [{"type": "text", "text": text}]})


class Cluster(Gateway):
    def __init__(self, **servers):
        super().__init__(3, **servers)
        self.settings.update(team.SETTINGS)

    def ready(self, **servers):
        if servers:
            rewrite(self, **servers)
        self.start()
        if servers:
            apply_edit(self.nodes, "servers", self.file)
            self.wait_ready()
        return self

    def bring_back(self, node):
        node.start()
        self.wait_ready()


class BridgedCluster(Cluster):
    mode = "bridge"


def call(user, node, tool="web_remember", **arguments):
    """Return the texts of a tool's result. Like a load balancer, this resends the call after a 503."""
    number = next(user.ids)
    sender = copy.copy(user)
    sender.node, sender.ids = node, itertools.repeat(number)
    sender.headers = {**user.headers, "Idempotency-Key": f"{user.name}-{number}"}

    def attempt():
        response = sender.post("tools/call", name=tool, arguments=arguments)
        return response.status != 503 and sse.last_message(response)

    response = wait_until(attempt, WAIT_TIMEOUT_S, f"{node} accepts the call")
    assert "result" in response, response
    return [part["text"] for part in response["result"]["content"]]


def wait_for_update(user, node, upstream, session):
    """Wait until an update of URI in the upstream's session reaches the user's stream on this node."""
    user.node = node
    stream = user.send("GET")
    received = threading.Event()
    # The first notification may be the one with which the stream starts.
    updates = (line for line in stream if URI.encode() in line)
    threading.Thread(
        target=lambda: any(updates) and any(updates) and received.set(), daemon=True
    ).start()
    wait_until(
        lambda: upstream.notify(session) or received.is_set(),
        WAIT_TIMEOUT_S,
        f"{node} delivers updates",
    )


def test_crashes_and_restarts():
    """each `state` keeps its sessions apart and alive through crashes and a rolling restart"""
    with Counter() as web, Counter() as per_user, Counter() as single:
        web.session_id_length = single.session_id_length = 8192  # such as a JWT
        with Cluster(
            web={"url": web.url},
            user={"url": per_user.url, "state": "user"},
            one={"url": single.url, "state": "cluster"},
        ).ready() as lab:
            a, b, c = lab.nodes
            alice, bob = (team.User(a, name).initialize() for name in ("alice", "bob"))
            counts = collections.Counter()

            def check(node, *users):
                for user in users or (alice, bob):
                    for name, key in ("web", user), ("user", user.name), ("one", None):
                        counts[key] += 1
                        texts = call(user, node, f"{name}_remember", word=user.name)
                        assert texts == [str(counts[key])], (name, user.name, texts, counts[key])

            check(a, alice)
            check(a)
            a.kill9()
            check(b)
            lab.bring_back(a)
            for node in b, c, a:  # without calls, so that some owners never use the sessions
                assert node.stop() == 0
                lab.bring_back(node)
            check(a)
            assert a.run("erlmcp-admin", "drain").returncode == 0
            for node in a, b, c:  # b or c has inherited each session, and crashes before it is used
                node.kill9()
                lab.bring_back(node)
            check(c)
            for upstream, name in (
                (web, "alice"),
                (web, "bob"),
                (per_user, "alice"),
                (single, "bob"),
            ):
                assert upstream.session_of(name) not in upstream.deleted()
                upstream.check_ids()

            c.kill9()
            check(a, bob)
            for user in alice, bob:  # only the second session has an owner
                session, user.node = web.session_of(user.name), b
                wait_until(
                    lambda user=user: user.send("DELETE").status != 503,
                    WAIT_TIMEOUT_S,
                    "the client leaves",
                )
                wait_until(
                    lambda session=session: session in web.deleted(),
                    WAIT_TIMEOUT_S,
                    "its session is deleted",
                )
                assert not any(node.log.grep(session) for node in lab.nodes)


def test_sessions_are_attended_after_a_stop():
    """without a call or a load balancer, the new owner listens to each session that has a stream"""
    with Counter() as web, HttpUpstream() as plain, Cluster(
        web={"url": web.url}, plain={"url": plain.url}
    ).ready() as lab:
        a, b, _ = lab.nodes
        alice, bob = (team.User(a, name).initialize() for name in ("alice", "bob"))
        assert call(alice, a, "plain_remember", word="x") == ["x"]
        for user in alice, bob:
            assert call(user, a, word=user.name) == ["1"]

        def wait_for_stream(name, former=None):
            def find():
                stream = web.streams.get(web.session_of(name))
                return stream is not former and stream

            return wait_until(find, WAIT_TIMEOUT_S, f"{name}'s session has a new stream")

        def ping(stream):
            answered = web.times(None)
            stream.wfile.write(b'data: {"jsonrpc":"2.0","id":%d,"method":"ping"}\n\n' % answered)
            wait_until(lambda: web.times(None) > answered, WAIT_TIMEOUT_S, "the ping is answered")

        streams = {name: wait_for_stream(name) for name in ("alice", "bob")}
        ping(streams["alice"])
        assert a.stop() == 0
        for name, former in streams.items():
            ping(wait_for_stream(name, former))
        assert plain.times("ping") == 0
        assert call(alice, b) == ["2"]
        web.check_ids()


def test_inherited_sessions_without_calls():
    """the new owner keeps a session whose probe fails, and ends those of JWT users who lose access"""

    def allow(*groups):
        text = json.dumps({"rules": [{"groups": groups, "upstreams": ["*"]}]})
        rules.write_text(text, encoding="utf-8")

    def token(name, group):
        return provider.token(sub=name, realm_access={"roles": [group]})

    with Counter() as web, Cluster(web={"url": web.url}) as lab, Provider(
        lab, "https://mcp.example/mcp"
    ) as provider:
        rules = pathlib.Path(lab.directory, "rules.json")
        allow("staff", "guests")
        lab.settings["ERLMCP_MCP_RULES_FILE"] = str(rules)
        a, b, _ = lab.serve().nodes
        names = "unlucky", "allowed", "blocked", "demoted"
        users = {name: team.User(a, name, token(name, "staff")).initialize() for name in names}
        for name in names:
            assert call(users[name], a, word=name) == ["1"]
        users["demoted"].headers["Authorization"] = "Bearer " + token("demoted", "guests")
        for count in "23":  # the second call waits until the new group is recorded
            assert call(users["demoted"], a) == [count]
        unlucky, *attended = sessions = [web.session_of(name) for name in names]
        wait_until(lambda: set(sessions) <= set(web.streams), WAIT_TIMEOUT_S, "all have streams")
        former = dict(web.streams)
        web.failing[unlucky] = 500
        assert a.stop() == 0
        wait_until(
            lambda: all(web.streams.get(each) not in (None, former[each]) for each in attended),
            WAIT_TIMEOUT_S,
            "the sessions have new streams",
        )
        wait_until(lambda: not web.failing, WAIT_TIMEOUT_S, "the probe has failed")

        b.admin("user", "block", "blocked")
        allow("staff")
        apply_edit([b], "rules", str(rules))
        for name in "blocked", "demoted":
            wait_until(
                lambda name=name: not web.session_of(name), WAIT_TIMEOUT_S, f"{name} has no session"
            )
        assert call(users["allowed"], b) == ["2"]
        assert call(users["unlucky"], b) == ["2"]


def test_partition():
    """an isolated owner with a running call shares the session, gives up its stream, and gets both back"""
    with BridgedCluster() as lab, lab.on_bridge(), Counter(
        "10.77.0.254"
    ) as web, concurrent.futures.ThreadPoolExecutor() as pool:
        a, b, c = lab.ready(web={"url": web.url}).nodes
        alice = team.User(a, "alice").initialize()
        assert call(alice, a, word="first") == ["1"]
        assert "result" in alice.request("resources/subscribe", uri=URI)
        session = web.session_of("first")

        def check_updates(owner):
            wait_for_update(alice, owner, web, session)
            assert web.streams[session].client_address[0] == lab.fabric.address(owner.host)

        check_updates(a)
        held = pool.submit(
            lambda: alice.post(
                "tools/call", name="web_remember", arguments={"word": "held", "hold": True}
            ).read()
        )
        wait_until(lambda: web.session_of("held"), WAIT_TIMEOUT_S, "the call is running")
        lab.isolate(a)
        assert call(alice, b) == ["3"]
        check_updates(b)

        lab.heal()
        lab.wait_ready()
        assert (
            c.run("erlmcp-admin", "drain").returncode == 0
            and b.run("erlmcp-admin", "drain").returncode == 0
        )
        assert call(alice, a) == ["4"]
        web.released.set()
        concurrent.futures.wait([held], WAIT_TIMEOUT_S)
        check_updates(a)
        assert call(alice, a) == ["5"]
        assert web.sessions[session].count("held") == 1 and session not in web.deleted()
        web.check_ids()


def test_idle_timeout():
    """only an owner that is confirmed deletes an idle session, and its successor reports the loss"""
    with BridgedCluster() as lab, lab.on_bridge(), Counter("10.77.0.254") as web:
        a, b, c = lab.ready(web={"url": web.url}).nodes
        # Only the isolated node has the short timeout, so that the others need not hurry.
        a.stop()
        a.settings["ERLMCP_UPSTREAM_IDLE_TIMEOUT"] = "5"  # longer than its lease
        lab.bring_back(a)
        alice, bob = (team.User(a, name).initialize() for name in ("alice", "bob"))
        assert call(bob, a, word="bob") == ["1"]
        wait_until(
            lambda: web.session_of("bob") is None, WAIT_TIMEOUT_S, "the idle session is deleted"
        )
        with concurrent.futures.ThreadPoolExecutor() as pool:
            pool.submit(
                lambda: alice.post(
                    "tools/call", name="web_remember", arguments={"word": "alice", "hold": True}
                )
            )
            session = wait_until(
                lambda: web.session_of("alice"), WAIT_TIMEOUT_S, "the call is running"
            )
            lab.isolate(a)
            web.released.set()
        lab.pass_time(6)  # beyond the idle timeout
        assert call(alice, b) == ["2"]
        assert call(bob, c) == ["1", NOTE]
        lab.heal()
        lab.wait_ready()
        assert call(alice, a) == ["3"] and session not in web.deleted()


def test_lost_state_is_reported_once():
    """a session that expired, or that belongs to an edited entry, is replaced; its ID stays secret"""
    with Counter() as web, Counter() as other, Cluster(web={"url": web.url}).ready() as lab:
        a, b, c = lab.nodes
        alice = team.User(a, "alice").initialize()
        assert call(alice, a, word="first") == ["1"]
        for fail in "result", 200, 400, 502:
            text = str(alice.request("tools/call", name="web_remember", arguments={"fail": fail}))
            assert "broken: [redacted]" in text, text
        del web.sessions[web.session_of("first")]
        a.kill9()
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            results = list(pool.map(lambda _: call(alice, b, word="second"), range(8)))
        assert sorted(texts[0] for texts in results) == list("12345678"), results
        assert [texts[1:] for texts in results if texts[1:]] == [[NOTE]], results
        lab.bring_back(a)
        assert b.stop() == 0
        assert call(alice, a) == ["9"]

        session = web.session_of("second")
        for node in a, c:
            node.kill9()
        lab.ready(web={"url": other.url})
        assert call(alice, b) == ["1", NOTE]
        assert session not in str(other.received)


def test_user_credentials():
    """a user's session keeps its subscriptions and credentials, and ends when the credentials change"""
    with tempfile.TemporaryDirectory() as secrets, Counter() as web:
        for name in "alice", "bob":
            pathlib.Path(secrets, name).write_text(f"token-of-{name}", encoding="ascii")
        entry = {
            "url": web.url,
            "state": "user",
            "headers": {"X-Token": "${user:file:%s}" % secrets},
        }
        with Cluster(web=entry).ready() as lab:
            a, b, _ = lab.nodes
            alice, bob = team.User(a, "alice").initialize(), team.User(a, "bob")
            assert call(alice, a, word="alice") == call(bob, a, word="bob") == ["1"]
            assert "result" in alice.request("resources/subscribe", uri=URI)
            a.kill9()
            pathlib.Path(secrets, "bob").write_text("another-token", encoding="ascii")
            assert [call(alice, b), call(bob, b)] == [["2"], ["1", NOTE]]
            wait_for_update(alice, b, web, web.session_of("alice"))
            tokens = collections.defaultdict(set)
            for _, headers in web.received:
                tokens[headers.get("Mcp-Session-Id")].add(headers.get("X-Token"))
            assert [tokens[web.session_of(name)] for name in ("alice", "bob")] == [
                {"token-of-alice"},
                {"token-of-bob"},
            ]


class SessionlessHandler(Handler):
    def answer(self, message, result, **_headers):
        super().answer(message, result)

    def call(self, message):
        self.answer(message, {"content": [{"type": "text", "text": "done"}]})


def test_official_server():
    """server-everything keeps its session over Streamable HTTP; HTTP+SSE loses it, and no session loses nothing"""
    with official("streamableHttp") as port, official("sse") as legacy, HttpUpstream() as plain:
        plain.RequestHandlerClass = SessionlessHandler
        plain.sessions[None] = []
        with Cluster(
            all={"url": f"http://127.0.0.1:{port}/mcp"},
            web={"url": f"http://127.0.0.1:{legacy}/sse"},
            plain={"url": plain.url},
        ).ready() as lab:
            a, b, c = lab.nodes
            alice = team.User(a, "alice").initialize()
            wait_until(
                lambda: len(
                    re.findall(
                        "toggle-subscriber-updates'|plain_read", str(alice.request("tools/list"))
                    )
                )
                == 3,
                WAIT_TIMEOUT_S,
                "all tools are listed",
            )

            def toggle(node, server):
                first, *notes = call(alice, node, f"{server}_toggle-subscriber-updates")
                return [first.split()[0], *notes]

            assert toggle(a, "all") == toggle(a, "web") == ["Started"] and call(
                alice, a, "plain_remember"
            ) == ["done"]
            a.kill9()
            assert [toggle(b, "all"), toggle(b, "web")] == [["Stopped"], ["Started", NOTE]]
            assert call(alice, b, "plain_remember") == ["done"]
            lab.bring_back(a)
            assert b.stop() == 0
            assert [toggle(c, "all"), toggle(c, "all")] == [["Started"], ["Stopped"]]


def test_upstream_outage():
    """a session survives an outage of the upstream that outlasts the retries of a call"""
    port = free_port()
    with Gateway(web={"url": f"http://127.0.0.1:{port}/mcp"}) as lab:
        lab.settings.update(team.SETTINGS)
        with HttpUpstream(port=port) as web:
            node = lab.serve("web").nodes[0]
            alice = team.User(node, "alice").initialize()
            assert call(alice, node, word="a") == ["a"]
        assert "connect" in call(alice, node, "web_read")[0].lower()
        with HttpUpstream(port=port) as returned:
            returned.sessions.update(web.sessions)
            wait_until(
                lambda: call(alice, node, "web_read") == ["a"],
                WAIT_TIMEOUT_S,
                "the session continues",
            )
            assert call(alice, node, word="b") == ["a b"]


def test_temporary_node():
    """a node that keeps no data deletes its sessions when it exits"""
    with Counter() as web, Gateway(web={"url": web.url, "state": "user"}) as lab:
        client = StdioClient(ERLMCP, "stdio", "--mcp-servers-file", lab.file)
        assert client.call("web_remember", word="first") == "1"
        client.close()
        wait_until(lambda: not web.session_of("first"), WAIT_TIMEOUT_S, "the session is deleted")
