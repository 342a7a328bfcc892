"""Codes and tokens of MCP clients: redemption, rotation, revocation and restore."""

import concurrent.futures
import contextlib
import glob
import os
import re

import pytest

from audit import Audited
from gateway import python
from lab import wait_until
from login_client import Client
from sign_in_cluster import SignInCluster, new_key_line, write_private
from team import create_key


class AuditedCluster(Audited, SignInCluster):
    pass


def error_of(response):
    return response.status, response.json().get("error")


def at_once(function, nodes):
    with concurrent.futures.ThreadPoolExecutor(len(nodes)) as pool:
        return list(pool.map(function, nodes))


@pytest.fixture(scope="module")
def lab():
    with AuditedCluster(3, words=python("words"), other=python("words")) as cluster:
        yield cluster.enable_audit().serve()


def test_code_is_redeemed_once(lab):
    """of concurrent redemptions on all nodes one succeeds, the others revoke it, and wrong ones change nothing"""
    client = Client(lab, "alice")
    assert error_of(client.try_redeem(code_verifier="w" * 43)) == (400, "invalid_grant")
    assert error_of(client.try_redeem(resource="https://other.example/mcp")) == (
        400,
        "invalid_target",
    )
    responses = sorted(at_once(client.try_redeem, lab.nodes * 3), key=error_of)
    assert [error_of(response) for response in responses] == [(200, None)] + [
        (400, "invalid_grant")
    ] * 8
    assert client.keep(responses[0]).statuses() == {401}
    lab.wait_record(method="(TOKEN)", user="alice@example.com", outcome="ok")
    wait_until(
        lambda: "had been redeemed" in str(lab.records(method="(TOKEN)", user="alice@example.com")),
        60,
        "the reuse is audited",
    )


def test_audience_and_kind(lab):
    """an access token works only at its resource, and no other secret of a login works as one"""
    client = Client(lab, "bob", "/mcp/words").redeem()
    user = client.user(lab.nodes[0])
    hello = user.hello()
    assert [
        user.send("POST", hello, path).status for path in ("/mcp/words", "/mcp/other", "/mcp")
    ] == [200, 401, 401]
    client = Client(lab, "bob").redeem()
    assert client.statuses() == {200}
    refresh = client.tokens["refresh_token"]
    for token in (
        refresh,
        refresh.replace("_rt_", "_at_"),
        client.code,
        client.code.replace("_ac_", "_at_"),
    ):
        assert client.statuses(token) == {401}
    client.tokens["refresh_token"] = client.tokens["access_token"]
    assert error_of(client.try_refresh()) == (400, "invalid_grant")


def test_concurrent_refreshes(lab):
    """concurrent refreshes on all nodes get the same tokens from one request to the provider"""
    client = Client(lab, "carol").redeem()
    for _ in range(2):
        old, before = client.tokens, lab.provider.counts["refresh_token"]
        results = {
            (client.keep(response).tokens["access_token"], client.tokens["refresh_token"])
            for response in at_once(client.try_refresh, lab.nodes * 6)
        }
        assert len(results) == 1 and client.tokens["refresh_token"] != old["refresh_token"]
        assert (
            lab.provider.counts["refresh_token"] == before + 1 and lab.provider.counts["reuse"] == 0
        )
        assert client.statuses() == client.statuses(old["access_token"]) == {200}


def test_provider_is_asked(lab):
    """a refresh updates the groups, gets 503 while the provider is down, and ends the login if it refuses"""
    client = Client(lab, "dave").redeem()
    lab.provider.down = True
    try:
        assert error_of(client.try_refresh()) == (503, "temporarily_unavailable")
    finally:
        lab.provider.down = False
    lab.provider.claims["dave"]["groups"] = ["sre"]
    client.refresh().user(lab.nodes[0]).request("tools/call", name="unknown")
    lab.wait_record(method="tools/call", user="dave@example.com", groups=["sre"])
    renamed = Client(lab, "rita").redeem()
    lab.provider.claims["rita"]["email"] = "dave@example.com"
    assert error_of(renamed.try_refresh()) == (400, "invalid_grant")
    lab.provider.revoke_user("dave")
    assert error_of(client.try_refresh()) == (400, "invalid_grant")
    assert client.statuses() == {401}


@pytest.mark.parametrize("kind", ["access_token", "refresh_token"])
def test_revocation(lab, kind):
    """revoking either token ends the login and its streams on every node"""
    client = Client(lab, "erin").redeem()
    streams = [client.user(node).initialize().send("GET") for node in lab.nodes]
    assert {stream.status for stream in streams} == {200}
    assert (
        client.post("/oauth/revoke", None, token=client.tokens[kind][:-64] + "0" * 64).status == 200
    )
    assert (
        client.post("/oauth/revoke", None, token=client.tokens[kind], client_id="another").status
        == 200
    )
    assert client.statuses() == {200}
    assert client.post("/oauth/revoke", None, token=client.tokens[kind]).status == 200
    assert client.statuses() == {401}
    for stream in streams:
        stream.read()
    assert error_of(client.try_refresh()) == (400, "invalid_grant")


def test_block(lab):
    """a blocked user gets no tokens"""
    client, pending = Client(lab, "frank").redeem(), Client(lab, "frank")
    lab.nodes[0].admin("user", "block", "frank@example.com")
    assert client.statuses() == {403}
    assert (
        error_of(client.try_refresh()) == error_of(pending.try_redeem()) == (400, "invalid_grant")
    )


def test_no_quorum(lab):
    """a node that loses its quorum during a refresh answers 503, and stores the provider's new token later"""
    client, pending = Client(lab, "grace").redeem(), Client(lab, "grace")
    node = lab.follower()
    lab.provider.on_token = lambda form: [other.pause() for other in lab.others(node)]
    try:
        assert error_of(client.try_refresh(node)) == (503, "temporarily_unavailable")
        assert all(other.paused for other in lab.others(node))
        assert (
            error_of(pending.try_redeem(node))
            == error_of(client.try_refresh(node))
            == (503, "temporarily_unavailable")
        )
    finally:
        lab.provider.on_token = lambda form: None
        for other in lab.others(node):
            other.cont()
    lab.wait_serving()
    client.keep(
        wait_until(
            lambda: (response := client.try_refresh()).status != 503 and response,
            60,
            "a refresh is answered",
        )
    )
    assert (
        client.statuses() == pending.redeem().statuses() == {200}
        and lab.provider.counts["reuse"] == 0
    )


def test_no_secret_is_written(lab):
    """no file of a node has a code or token of a client or of the provider"""
    client = Client(lab, "heidi").redeem().refresh()
    needles = [text.encode() for text in lab.provider.issued[-5:]]
    for token in (client.code, client.tokens["access_token"], client.tokens["refresh_token"]):
        needles += [token[-32:].encode(), bytes.fromhex(token[-32:])]
    logs = glob.glob(lab.leader().data + "/raft/*")
    assert logs
    for path in filter(os.path.isfile, logs + glob.glob(lab.directory + "/*.log")):
        # The node renames temporary files.
        with contextlib.suppress(FileNotFoundError), open(path, "rb") as file:
            content = file.read().rstrip(b"\0")  # segments are preallocated
            assert not [needle for needle in needles if needle in content], path


def test_key_rotation_and_restore():
    """a login outlives the key that it was sealed with, but not a restore"""
    with SignInCluster(1) as lab:
        node = lab.serve().nodes[0]
        client, browser = Client(lab, "alice").redeem(), lab.sign_in("alice")
        with open(lab.key_file, encoding="ascii") as file:
            old, new = file.read(), new_key_line()
        backup = os.path.join(lab.directory, "backup")

        def sealing_keys():
            if os.path.exists(backup):
                os.remove(backup)
            node.admin("backup", backup)
            with open(backup, "rb") as file:
                return re.findall(rb"\0/mcp\0....(.{8})", file.read(), re.S)

        before = sealing_keys()
        write_private(lab.key_file, old + new)
        wait_until(
            lambda: "You can delete" in node.status().get("key_rotation", ""),
            60,
            "the login is resealed",
        )
        assert sealing_keys() != before
        write_private(lab.key_file, new)
        node.restart()
        lab.wait_serving()
        client.refresh()
        key = create_key(node, "bob")
        sealing_keys()
        node.stop()
        node.wipe()
        assert re.search(
            r"logins of MCP clients \(1\), users' browser sessions \(1\)",
            node.admin("restore", backup).text,
        )
        node.start()
        lab.wait_serving()
        node.admin("key", "reinstate")
        assert client.statuses() == {401} and client.statuses(key) == {200}
        assert error_of(client.try_refresh()) == (400, "invalid_grant")
        assert browser.open("/account", follow=False).location
        client = Client(lab, "alice").redeem()
        assert client.statuses() == {200}
        write_private(lab.key_file, new_key_line() + f"lost {sealing_keys()[0].decode()}\n")
        node.restart()
        lab.wait_serving()
        assert error_of(
            wait_until(
                lambda: (response := client.try_refresh()).status != 503 and response,
                60,
                "the login of a lost key ends",
            )
        ) == (400, "invalid_grant")


def test_api_key_logins():
    """without a provider a login ends with its API key, and a user has a limited number of logins"""
    with SignInCluster(1, provider=False) as lab:
        node = lab.serve().nodes[0]
        key = create_key(node, "alice")
        bob = Client(lab, "bob", key=create_key(node, "bob")).redeem()
        clients = [Client(lab, "alice", key=key).redeem() for _ in range(33)]
        wait_until(lambda: clients[0].statuses() == {401}, 60, "the oldest login is revoked")
        assert clients[1].refresh().statuses() == bob.statuses() == {200}
        node.admin("key", "revoke", key)
        assert clients[1].statuses() == {401} and error_of(clients[1].try_refresh()) == (
            400,
            "invalid_grant",
        )
