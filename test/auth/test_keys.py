"""API keys, blocked users and the revocation guarantee (doc/guides/authentication.md)."""

import base64
import contextlib
import json
import os
import pathlib
import re
import socket

import busy
import sse
import team
from gateway import Gateway, processes, python
from lab import server_path, wait_until
from mcp import PORT
from team import User

TOKEN = "token-for-the-key-tests"


class Team(Gateway):
    """A cluster that accepts keys and a token, and whose users are all operators."""

    def __init__(self, n_nodes, mode):
        self.mode = mode
        super().__init__(n_nodes, words=python("good", prefix="", state="user"))
        rules = os.path.join(self.directory, "rules.json")
        with open(rules, "w", encoding="utf-8") as file:
            json.dump(
                {"rules": [{"users": ["*"], "token": True, "upstreams": ["*"], "operator": True}]},
                file,
            )
        self.settings.update(team.SETTINGS, ERLMCP_MCP_TOKEN=TOKEN, ERLMCP_MCP_RULES_FILE=rules)


def refused(node, *arguments):
    done = node.run("erlmcp-admin", *arguments)
    assert done.returncode != 0 and done.stdout == "", (arguments, done)
    return done.stderr


def read_until(stream, text):
    while line := stream.readline():
        if text in line:
            return line
    raise AssertionError(f"the stream ended before {text}")


def open_streams(user):
    """Open one stream of each kind with the user's key. Return them and the legacy POST path."""
    sessionless = User(user.node, user.name, user.key)
    streams = [
        user.send("GET"),
        sessionless.send("GET", path="/sse"),
        sessionless.send("GET", path="/page/events"),
        sessionless.post("subscriptions/listen", notifications={"toolsListChanged": True}),
    ]
    for stream in streams:
        assert stream.status == 200, stream.read()
    return streams, sse.endpoint(streams[1])[0]


def every_request(user, legacy_path):
    """Return a function for each kind of request that the user can make."""
    sessionless = User(user.node, user.name, user.key)
    batching = User(user.node, user.name, user.key).initialize("2025-03-26")
    write = {"name": "remember", "arguments": {"word": "forbidden"}}
    return {
        "call": lambda: user.post("tools/call", **write),
        "read-only call": lambda: user.post("tools/call", name="slow"),
        "list": lambda: user.post("tools/list"),
        "batch": lambda: batching.send("POST", [batching.message("tools/list")]),
        "initialize": lambda: sessionless.send_hello(),
        "sessionless call": lambda: sessionless.post("tools/call", **write),
        "sessionless list": lambda: sessionless.post("tools/list"),
        "discover": lambda: sessionless.post("server/discover"),
        "listen": lambda: sessionless.post("subscriptions/listen", notifications={}),
        "task": lambda: sessionless.post("tasks/get", taskId="x"),
        "legacy POST": lambda: sessionless.send("POST", user.message("tools/list"), legacy_path),
        "status page": lambda: sessionless.send("GET", path="/page/offers"),
        "DELETE": lambda: user.send("DELETE"),
        "GET": lambda: user.send("GET"),
        "GET resumption": lambda: user.resume("257-1"),
        "GET legacy": lambda: sessionless.send("GET", path="/sse"),
    }


def test_keys_and_blocks():
    """keys identify users, and stop working when they are revoked or expire or the user is blocked"""
    with Team(1, "loopback").serve("words") as lab:
        node = lab.nodes[0]
        alice = User(node, "alice", groups="dev, ops", expires="90d").initialize(elicitation={})
        bob = User(node, "bob")
        key_id = alice.key.split("_")[1]
        assert re.fullmatch("erlmcp_[0-9a-f]{12}_[0-9a-f]{64}", alice.key)
        assert re.search(f"{key_id} +alice +active +dev,ops", node.admin("key", "list").text)
        assert alice.call("remember", word="a") == "a"
        assert User(node, "shared", TOKEN).post("tools/list").status == 200
        for header, status in (
            ("Bearer ", 400),
            (f"Bearer {alice.key} x", 400),
            ("Digest a b", 401),
            (f"bearer  {alice.key}", 200),
        ):
            user = User(node, "syntax", "-")
            user.headers["Authorization"] = header
            response = user.post("tools/list")
            assert (
                response.status,
                "invalid_request" in response.getheader("WWW-Authenticate", ""),
            ) == (status, status == 400), header
        assert (
            alice.send("GET", headers={"authorization": f"Bearer {bob.key}"}).status == 400
        )  # a second header
        for wrong in (
            "x",
            alice.key[:-1],
            alice.key[:-64] + bob.key[-64:],
            "erlmcp_" + "0" * 12 + alice.key[-65:],
        ):
            assert User(node, "wrong", wrong).post("tools/list").status == 401, wrong
        basic = {"Authorization": "Basic " + base64.b64encode(f"x:{bob.key}".encode()).decode()}
        assert bob.send("GET", path="/", headers=basic).status == 200
        for session in alice.headers["Mcp-Session-Id"], b"credentials".hex().ljust(32, "0"):
            for verb in "GET", "DELETE":
                assert bob.send(verb, headers={"Mcp-Session-Id": session}).status == 404
        assert "invalid user name" in refused(node, "key", "create", "--user", "x" * 59)
        assert "invalid expiry" in refused(node, "key", "create", "--user", "x", "--expires", "90")
        assert "too long" in refused(
            node, "key", "create", "--user", "x", "--groups", "g," * 400 + "g"
        )
        assert "usage" in refused(node, "key", "create", "alice")
        assert "not blocked" in refused(node, "user", "unblock", "bob")

        streams, legacy_path = open_streams(alice)
        requests = every_request(alice, legacy_path)
        running = set(processes("mcp_server", lab))
        node.admin("user", "block", "alice")
        for stream in streams:
            stream.read()
        assert {send().status for send in requests.values()} == {403}
        assert (
            json.loads(node.admin("user", "list", "--json").text)[0].items()
            >= {"user": "alice", "blocked": True, "keys": [key_id]}.items()
        )
        wait_until(
            lambda: running - set(processes("mcp_server", lab)),
            30,
            "the block stops alice's instance",
        )
        node.admin("user", "unblock", "alice")
        assert "restarted" in str(
            alice.request("tools/call", name="remember", arguments={"word": "b"})
        )

        waiting = alice.post("tools/call", name="greet")
        read_until(waiting, b"elicitation/create")
        with socket.create_connection((lab.fabric.address(node.host), PORT)) as upload:
            upload.sendall(
                f"POST /mcp HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {alice.key}\r\n"
                "Content-Type: application/json\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n".encode()
            )
            assert b" 100 " in upload.recv(100)
            node.admin("key", "revoke", key_id)
            assert b"result" not in waiting.read()  # ends once the node has applied the revocation
            upload.sendall(b"{}")
            assert b" 401 " in upload.recv(100)
        assert {send().status for send in requests.values()} == {401}
        assert "already been revoked" in refused(node, "key", "revoke", alice.key)

        short_lived = User(node, "bob", expires="2s")
        short_lived.post("subscriptions/listen", notifications={}).read()
        assert b"expired" in short_lived.post("tools/list").read()
        for directory, _, files in os.walk(lab.directory):
            for path in filter(os.path.isfile, (os.path.join(directory, name) for name in files)):
                # The node renames temporary files.
                with contextlib.suppress(FileNotFoundError), open(path, "rb") as file:
                    assert bob.key[-64:].encode() not in file.read(), path
        node.restart()
        lab.wait_serving()
        assert (bob.post("tools/list").status, alice.post("ping").status) == (200, 401)


def test_revocation_ends_a_waiting_message():
    """a message that was accepted over HTTP+SSE, and waits for its upstream to start, does not run after a revocation"""
    script = 'until [ -e "$LAB/open" ]; do sleep 0.1; done; exec python3 "$0"'
    late = {
        "command": "sh",
        "args": ["-c", script, server_path("busy_server.py")],
        "state": "shared",
        "startupWait": 120,
    }
    with Gateway(late=late) as lab:
        lab.settings.update(team.SETTINGS)
        node = lab.serve().nodes[0]
        alice, bob = User(node, "alice"), User(node, "bob")
        streams = {user: user.send("GET", path="/sse") for user in (alice, bob)}
        for user, stream in streams.items():
            path, _ = sse.endpoint(stream)
            call = user.message("tools/call", name="late_write", arguments={"tag": user.name})
            assert user.send("POST", call, path).status == 202
        node.admin("key", "revoke", alice.key)
        streams[alice].read()  # ends once the node has applied the revocation
        pathlib.Path(lab.directory, "open").touch()
        assert b'"text":"bob"' in read_until(streams[bob], b'"id"').replace(b" ", b"")
        assert bob.call("late_write", tag="later") == "later"
        assert set(busy.effects(lab)) == {"bob", "later"}


def test_public_endpoints_name_no_users():
    """what is served without a credential shows tools, but nothing of the users who called them or were denied"""
    with Team(1, "loopback").serve("words") as lab:
        node = lab.nodes[0]
        user, stranger = User(node, "planted-user", groups="planted-group"), User(
            node, "stranger", "wrong"
        )
        assert user.call("remember", word="planted-word") == "planted-word"
        node.admin("user", "block", user.name)
        assert user.post("tools/list").status == 403
        del stranger.headers["Authorization"]
        wait_until(
            lambda: b'tool="remember"' in stranger.send("GET", path="/metrics").read(),
            30,
            "the call is counted",
        )
        responses = [
            stranger.send("GET", path=path) for path in ("/metrics", "/health", "/livez", "/readyz")
        ]
        assert {response.status for response in responses} == {200}
        text = b"".join(response.read() for response in responses).decode()
        assert 'tool="remember"' in text
        assert "planted" not in text
        assert user.key.split("_")[1] not in text


def test_revocation_during_a_partition():
    """a node that has not learned of a revocation serves no request with the key, and closes its streams"""
    with Team(3, "bridge") as lab, lab.on_bridge():
        lab.serve("words")
        leader, stale = lab.leader(), lab.follower()
        alice = User(stale, "alice", team.create_key(leader, "alice")).initialize()
        assert alice.call("remember", word="a") == "a"
        streams, legacy_path = open_streams(alice)
        requests = every_request(alice, legacy_path)
        leader.admin(
            "apply", "--servers", lab.file, "--rules", lab.settings["ERLMCP_MCP_RULES_FILE"]
        )
        wait_until(lambda: stale.status().get("revision"), 30, "the rules are committed")
        lab.isolate(stale)
        leader.admin("key", "revoke", alice.key)
        carol = User(stale, "carol", team.create_key(leader, "carol"))
        requests["unknown key"] = lambda: carol.post("tools/list")
        for name, send in requests.items():
            response = send()
            body = response.read()
            # A GET is asked to reconnect, because an error would make an SSE client give up.
            assert response.status == 503 or (
                name.startswith("GET") and not re.search(rb"data: \S", body)
            ), (name, body)
        for stream in streams:
            stream.read()
        assert User(stale, "shared", TOKEN).send("GET", path="/page/events").status == 503
        lab.heal()
        lab.wait_serving()
        wait_until(lambda: carol.post("tools/list").status == 200, 30, "the new key works")
        for alice.node in lab.nodes:
            assert alice.post("tools/list").status == 401
        again = User(stale, "alice")
        again.headers["Mcp-Session-Id"] = alice.headers["Mcp-Session-Id"]
        assert "forbidden" not in str(
            sse.last_message(again.post("tools/call", name="remember", arguments={"word": "b"}))
        )
