"""Per-user values in an upstream's env and headers. See doc/reference/servers.md."""

import pathlib
import tempfile

import sse
import team
from gateway import Gateway, python
from http_upstream import HttpUpstream
from lab import server_path, wait_until


def env_server(secrets, **settings):
    return {
        "command": "python3",
        "args": [server_path("env_server.py")],
        "prefix": "",
        "env": {"TOKEN": "${user:file:%s}" % secrets, "WHO": "<${user:name}>"},
        **settings,
    }


def test_environment():
    """each user's process gets that user's secret on any node, and one bad secret affects nobody else"""
    with tempfile.TemporaryDirectory() as top:
        secrets = pathlib.Path(top, "secrets")
        secrets.mkdir()
        for name, text in {
            "alice": "alice-secret\n",
            "bob": "bad-secret-of-bob",
            "mallory%7C..": "${user:name}",
            "../mallory": "outside",
        }.items():
            (secrets / name).write_text(text)
        with Gateway(
            3, env=env_server(secrets, state="user", discovery={"TOKEN": "placeholder"})
        ) as lab:
            lab.settings.update(team.SETTINGS)
            nodes = lab.serve("env").nodes
            alice, bob, carol, mallory = (
                team.User(nodes[0], name) for name in ("alice", "bob", "carol", "mallory|..")
            )
            for node in nodes:
                alice.node = bob.node = node
                failure = bob.call("env")
                assert "exited" in failure and "bad-secret-of-bob" not in failure, failure
                assert alice.call("env") == "<alice> alice-secret"
            assert "listed with placeholder" in str(carol.request("tools/list"))
            assert 'there is no secret for user "carol"' in carol.call("env")
            assert mallory.call("env") == "<mallory|..> ${user:name}"
            assert "access denied" in team.User(nodes[0], "../mallory").call("env")
            assert not any(node.log.grep("bad-secret-of-bob") for node in nodes)

            (secrets / "bob").write_text("repaired")
            (secrets / "alice").unlink()
            wait_until(lambda: bob.call("env") == "<bob> repaired", 20, "a changed secret is used")
            wait_until(
                lambda: "there is no secret" in alice.call("env"),
                20,
                "a removed secret denies calls",
            )


def test_headers():
    """an HTTP upstream gets each user's own header, and never the client's key or an injected header"""
    with tempfile.TemporaryDirectory() as secrets, HttpUpstream(secret="required") as web:
        web.tokens.update({"of-alice", "of-catalog"})
        for name, text in {
            "alice": "of-alice",
            "bob": "wrong",
            "j%C3%B3zef": "of-alice",
            "mallory": "of-alice\r\nX-Injected: 1",
        }.items():
            pathlib.Path(secrets, name).write_text(text, encoding="ascii")
        entry = {
            "url": web.url,
            "prefix": "",
            "discovery": {"Authorization": "Bearer of-catalog"},
            "headers": {
                "Authorization": "Bearer ${user:file:%s}" % secrets,
                "X-User": "${user:name}",
            },
        }
        rejected = {
            "shared": env_server(secrets, state="shared"),
            "cluster": env_server(secrets, state="cluster"),
            "args": {**python("good"), "args": ["${user:name:-x}"]},
        }
        with Gateway(web=entry, **rejected) as lab:
            lab.settings.update(team.SETTINGS, ERLMCP_MCP_TOKEN="shared-token-for-everybody")
            node = lab.serve("web").nodes[0]
            for name in rejected:
                assert lab.log.grep(name + ": skipping this upstream: ..user:"), name
            alice, bob, mallory = (
                team.User(node, name).initialize() for name in ("alice", "bob", "mallory")
            )
            assert "401" in bob.call("remember", word="b")
            assert alice.call("remember", word="a") == "a"
            assert team.User(node, "józef").initialize().call("remember", word="j") == "j"
            assert "one line of ASCII" in mallory.call("remember", word="m")
            token_holder = team.User(node, "", key="shared-token-for-everybody").initialize()
            assert "connect with a personal API key" in token_holder.call("remember", word="n")
        seen = {(headers.get("X-User"), headers["Authorization"]) for _, headers in web.received}
        assert seen == {
            (None, "Bearer of-catalog"),
            ("alice", "Bearer of-alice"),
            ("bob", "Bearer wrong"),
            ("=?base64?asOzemVm?=", "Bearer of-alice"),
        }, seen


def test_cookie_is_not_enough_to_predict_event_ids():
    """clusters with the same cookie derive different values from a request, so clients cannot test guesses of it"""

    def stream_of_call(user):
        user.initialize()
        body = user.post("tools/call", name="remember", arguments={"word": "a"}).read()
        return next(sse.ids(body)).split("-")[0]

    streams = []
    for _ in range(2):
        with Gateway(good=python("good", prefix="")).serve("good") as lab:
            streams.append(
                {stream_of_call(team.User(lab.nodes[0], "", key="unused")) for _ in range(2)}
            )
    assert len(streams[0]) == len(streams[1]) == 1 and streams[0] != streams[1], streams
