"""Refreshing users' grants for upstreams, at a provider that revokes a grant when a refresh token is reused."""

import concurrent.futures
import contextlib
import json
import os
import re
import threading
import types

import pytest

import team
from audit import Audited
from lab import WAIT_TIMEOUT_S, wait_until
from oauth_servers import OAuthHandler, ProtectedUpstream
from sign_in_cluster import SignInCluster, new_key_line, write_private

CALLS = 100
NOT_CONNECTED = "The call did not run. Open this link"


class Cluster(Audited, SignInCluster):
    pass


class LateRejectionHandler(OAuthHandler):
    """Runs a call with the word "late", and then responds with 401."""

    def answer(self, message, result, **headers):
        if message.get("params", {}).get("arguments") == {"word": "late"}:
            self.respond(
                401,
                {
                    "jsonrpc": "2.0",
                    "id": message["id"],
                    "error": {"code": -32001, "message": "expired"},
                },
            )
        else:
            super().answer(message, result, **headers)


@pytest.fixture(name="cluster", scope="module")
def cluster_fixture():
    with ProtectedUpstream() as notes, Cluster(
        3, provider=False, notes={"url": notes.url, "state": "session"}
    ) as lab:
        notes.RequestHandlerClass = LateRejectionHandler
        notes.socket.listen(2 * CALLS)
        lab.settings["ERLMCP_PRINCIPAL_CALLS_MAX"] = str(2 * CALLS)
        lab.enable_audit().serve("notes")
        lab.wait_logins_known(1)
        key = team.create_key(lab.nodes[0], "alice")
        yield types.SimpleNamespace(
            lab=lab, notes=notes, key=key, browser=lab.sign_in("alice", key=key)
        )


def open_sessions(site, nodes):
    """Return a client on each node, whose instance runs there."""
    users = [team.User(node, "alice", key=site.key).initialize() for node in nodes]
    for user in users:
        wait_until(
            lambda user=user: "notes_whoami" in str(user.request("tools/list")),
            30,
            "the tools are listed",
        )
        assert user.call("notes_whoami") == "alice"
    return users


def connect(site):
    user = team.User(site.lab.nodes[0], "alice", key=site.key).initialize()
    wait_until(lambda: "notes_" in str(user.request("tools/list")), 30, "a tool is listed")
    answer = user.call(
        "notes_connect" if "notes_connect" in str(user.request("tools/list")) else "notes_whoami"
    )
    if answer != "alice":
        assert "is connected" in site.browser.open(re.search(r"then retry: (\S+)", answer)[1]).text


@pytest.fixture(name="site")
def site_fixture(cluster):
    cluster.notes.down, cluster.notes.token_lifetime_s, cluster.notes.on_token = (
        False,
        3600,
        lambda form: None,
    )
    for node in cluster.lab.nodes:
        if not node.running():
            node.start()
            cluster.lab.wait_serving()
    connect(cluster)
    cluster.users = open_sessions(cluster, cluster.lab.nodes)
    cluster.sessions = [
        headers["Mcp-Session-Id"]
        for method, headers in cluster.notes.received
        if method == "tools/call"
    ][-3:]
    cluster.notes.counts.clear()
    return cluster


@contextlib.contextmanager
def held_refresh(site):
    """Withhold the response to a refresh until the block ends. Yields an event that is set once there is one."""
    arrived, released = threading.Event(), threading.Event()
    site.notes.on_token = lambda form: (arrived.set(), released.wait(WAIT_TIMEOUT_S))
    try:
        yield arrived
    finally:
        released.set()


def rejections(site):
    """Return the upstream session of each of the users' requests whose token was rejected."""
    return [
        headers["Mcp-Session-Id"]
        for method, headers in site.notes.received
        if method == "unauthorized" and headers.get("Mcp-Session-Id") in site.sessions
    ]


def test_one_refresh_for_100_calls(site):
    """concurrent calls on three nodes cause one refresh, run once each, and keep their upstream sessions"""
    site.notes.expire_access_tokens()
    with concurrent.futures.ThreadPoolExecutor(CALLS) as pool, held_refresh(site):
        calls = [
            pool.submit(site.users[i % 3].call, "notes_remember", word=f"w{i}")
            for i in range(CALLS)
        ]
        wait_until(
            lambda: set(rejections(site)) == set(site.sessions), 30, "all nodes need a token"
        )
    assert all(f"w{i}" in call.result().split() for i, call in enumerate(calls))
    assert site.notes.counts == {"refresh_token": 1}
    assert sum(len(site.notes.sessions[session]) for session in site.sessions) == CALLS


def test_expiring_token(site):
    """a token is refreshed before it expires, without a rejection"""
    site.notes.token_lifetime_s = 0.001
    site.notes.expire_access_tokens()
    site.notes.on_token = lambda form: setattr(site.notes, "token_lifetime_s", 3600)
    site.users[0].call("notes_whoami")
    before = rejections(site)
    assert [user.call("notes_whoami") for user in site.users] == ["alice"] * 3
    assert (site.notes.counts, rejections(site)) == ({"refresh_token": 2}, before)


def test_call_that_may_have_run_is_not_resent(site):
    """a 401 that answers a mutating call by its ID causes a refresh, but no second attempt"""
    response = site.users[0].request(
        "tools/call", name="notes_remember", arguments={"word": "late"}
    )
    assert "expired" in str(response)
    assert site.users[0].call("notes_remember", word="next") == "late next"
    assert site.notes.counts == {"refresh_token": 1}


def test_unreachable_provider(site):
    """calls fail without a link while the provider is down, and work again afterward"""
    assert site.users[0].call("notes_remember", word="a") == "a"
    site.notes.down = True
    site.notes.expire_access_tokens()
    text = site.users[0].call("notes_remember", word="b")
    assert "Your account is still connected" in text
    assert "The call did not run" in text
    site.notes.down = False
    wait_until(lambda: site.users[1].call("notes_whoami") == "alice", 30, "the token is refreshed")
    assert site.users[0].call("notes_remember", word="c") == "a c"


def test_refusal(site):
    """a refused refresh deletes the grant, and the call that found out gets a link"""
    site.notes.revoke_user("alice")
    for user in site.users:
        assert NOT_CONNECTED in user.call("notes_remember", word="a")
    assert site.notes.counts == {"refresh_token": 1}
    site.lab.wait_record(tool="disconnect_account")


def test_disconnect_during_refresh(site):
    """a disconnect applies to the next call on every node, revokes the tokens, and is not undone by a refresh"""
    site.notes.expire_access_tokens()
    with concurrent.futures.ThreadPoolExecutor(1) as pool, held_refresh(site) as arrived:
        call = pool.submit(site.users[0].call, "notes_whoami")
        assert arrived.wait(WAIT_TIMEOUT_S)
        site.browser.submit(site.browser.open("/account"), "Disconnect")
        assert all(NOT_CONNECTED in user.call("notes_whoami") for user in site.users[1:])
    assert NOT_CONNECTED in call.result()
    wait_until(
        lambda: site.notes.counts["revoke"] == 2, 30, "the old and the new token are revoked"
    )


@pytest.mark.thorough
def test_key_file_vanishes_during_refresh(site):
    """the provider's response is stored although the key file is missing when it arrives"""
    lab = site.lab
    site.notes.expire_access_tokens()
    with concurrent.futures.ThreadPoolExecutor(1) as pool, held_refresh(site) as arrived:
        pool.submit(site.users[0].call, "notes_whoami")
        assert arrived.wait(WAIT_TIMEOUT_S)
        os.rename(lab.key_file, lab.key_file + ".away")
        wait_until(
            lambda: all(node.log.grep("Nothing was deleted") for node in lab.nodes),
            30,
            "the alarm is raised",
        )
    os.rename(lab.key_file + ".away", lab.key_file)
    for user in site.users:
        wait_until(
            lambda user=user: '"text": "alice"'
            in json.dumps(user.request("tools/call", name="notes_whoami")),
            10,
            "the grant works again",
        )
    assert site.notes.counts == {"refresh_token": 1}


@pytest.mark.thorough
def test_key_rotation(site):
    """grants move to a new key, and no token is ever stored or logged in plaintext"""
    lab, line = site.lab, new_key_line()
    with open(lab.key_file, encoding="utf-8") as file:
        write_private(lab.key_file, file.read() + line)
    wait_until(
        lambda: "You can delete" in lab.nodes[0].status().get("key_rotation", ""),
        30,
        "everything is resealed",
    )
    write_private(lab.key_file, line)
    site.notes.expire_access_tokens()
    assert [user.call("notes_whoami") for user in site.users] == ["alice"] * 3
    for directory, _, names in os.walk(lab.directory):
        for path in filter(os.path.isfile, (os.path.join(directory, name) for name in names)):
            with contextlib.suppress(FileNotFoundError), open(path, "rb") as file:
                assert not re.search(rb"(access|refresh)-[0-9a-f]{32}", file.read()), path
    site.browser = lab.sign_in("alice", key=site.key)


@pytest.mark.parametrize(
    "victim", ["waiting", pytest.param("refreshing", marks=pytest.mark.thorough)]
)
def test_kill_during_refresh(site, victim):
    """killing a waiting node costs no second refresh; the refreshing node's claim is taken over once"""
    lab, notes = site.lab, site.notes
    killed = lab.nodes[0 if victim == "refreshing" else 2]
    survivors = [user for user in site.users if user.node is not killed]
    notes.expire_access_tokens()
    with concurrent.futures.ThreadPoolExecutor(CALLS + 2) as pool, held_refresh(site) as arrived:
        pool.submit(site.users[0].call, "notes_whoami")
        assert arrived.wait(WAIT_TIMEOUT_S)
        pool.submit(site.users[2].call, "notes_whoami")
        wait_until(lambda: site.sessions[2] in rejections(site), 30, "a second node needs a token")
        killed.kill9()
        lab.wait_failover(killed)
        calls = [pool.submit(survivors[i % 2].call, "notes_read") for i in range(CALLS)]
        notes.on_token = lambda form: None
    answers = [call.result() for call in calls]
    if victim == "waiting":
        assert (set(answers), notes.counts) == ({""}, {"refresh_token": 1})
    else:  # the rotated token has died with the node
        assert all(NOT_CONNECTED in answer for answer in answers), set(answers)
        assert notes.counts == {"refresh_token": 2, "reuse": 1}
