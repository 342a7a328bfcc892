"""API keys after a restore, a recovery and the resolution of a split brain."""

import json
import os
import re

import team
from gateway import Gateway
from host import previous_release
from lab import WAIT_TIMEOUT_S, wait_until
from login_client import Client
from sign_in_cluster import SignInCluster

SYNC_STATUS = "erlmcp_cluster_sync:get_sync_status()."


def status_of(node, key):
    return team.User(node, "holder", key).post("tools/list").status


def key_id(key):
    return key.split("_")[1]


def listed(node):
    """Return the STATUS of each key by its ID."""
    rows = [line.split() for line in node.admin("key", "list").stdout.splitlines()[1:]]
    return {row[0]: row[2] for row in rows}


def restore(lab, node, backup):
    node.stop()
    node.wipe()
    node.settings["ERLMCP_QUORUM_SIZE"] = "1"
    printed = node.admin("restore", backup).text
    node.start()
    lab.wait_serving(node)
    return printed


def recover(lab, survivor):
    """Kill all nodes, and continue with one of them."""
    survivor.admin("key", "list")  # a confirmed read makes the node apply all writes
    survivor.wait_stored()
    for node in lab.nodes:
        node.kill9()
    assert "suspends: all API keys" in survivor.admin("cluster", "recover").text
    printed = survivor.admin("cluster", "recover", "--yes").text
    survivor.start()
    lab.wait_serving(survivor)
    return printed


def test_restore_revives_no_key(tmp_path):
    """no restored key works until the printed command reinstates it, and that can leave some out"""
    with Gateway() as lab:
        lab.settings.update(team.SETTINGS)
        (node,) = lab.serve().nodes
        keys = [team.create_key(node, user) for user in ("ann", "bob", "Eve@example.com")]
        ann, bob, _ = keys
        node.eval("[erlmcp_auth:create_key(many) || _ <- lists:seq(1, 300)], ok.")
        node.admin("backup", str(tmp_path / "monday"))
        node.admin("key", "revoke", bob)
        printed = restore(lab, node, str(tmp_path / "monday"))
        command = re.search(r"`erlmcp-admin (key reinstate)`", printed)[1].split()

        assert [status_of(node, key) for key in keys] == [503, 503, 503]
        assert list(listed(node).values()) == ["suspended"] * 303
        assert "key reinstate" in node.admin("key", "list").stderr
        assert json.loads(node.admin("key", "list", "--json").stdout)[0]["suspended"] is True
        new = team.create_key(node, "new")
        assert status_of(node, new) == 503

        assert "bbo is not" in node.admin(*command, "--except", "bbo", code=1).output
        node.admin(*command, "--except", "bob", "--except", "ann", code=64)
        node.admin(*command, "bob", code=64)
        node.admin("backup", str(tmp_path / "tuesday"))
        restore(lab, node, str(tmp_path / "tuesday"))
        assert set(listed(node).values()) == {"suspended"}
        assert status_of(node, new) == 503

        done = node.admin(*command, "--except", f"{key_id(bob)},eve@example.com")
        assert "reinstated 302 keys, and left 2 suspended" in done.text
        node.restart()
        lab.wait_serving()
        assert [status_of(node, key) for key in keys] == [200, 401, 401]
        assert "is suspended" in team.User(node, "bob", bob).post("tools/list").read().decode()
        forged = team.User(node, "bob", bob[:-64] + "0" * 64)
        assert "is suspended" not in forged.post("tools/list").read().decode()
        node.admin("key", "revoke", bob)
        assert "reinstated 1 key" in node.admin(*command).text
        assert [status_of(node, key) for key in keys] == [200, 401, 200]


def test_recovery_and_split_brain():
    """a recovery suspends keys and ends logins, and so does resolve for what the other side may have withdrawn"""
    with SignInCluster(3, provider=False) as lab:
        first, *others = lab.serve().nodes
        ann, bob, eve = (team.create_key(first, user) for user in ("ann", "bob", "eve"))
        client = Client(lab, "ann", key=ann).redeem()
        wait_until(
            lambda: "state_version => 5" in first.eval(SYNC_STATUS), WAIT_TIMEOUT_S, "version 5"
        )
        assert "logins of MCP clients (1)" in recover(lab, first)
        assert status_of(first, ann) == 401
        first.admin("key", "reinstate")
        assert status_of(first, ann) == 200
        assert client.statuses() == {401}
        assert client.try_refresh(first).status == 400
        client = Client(lab, "ann", key=ann).redeem()
        browser = lab.sign_in("ann", ann)

        for node in others:
            node.start()
        lab.wait_serving(*others)
        others[0].admin("key", "revoke", bob)
        others[0].eval(f'erlmcp_auth:suspend_keys(<<"{key_id(ann)}">>).')
        resolve = "cluster", "resolve", others[0].name, "--keep", "THIS"
        assert "may have revoked (2)" in first.admin(*resolve).text
        assert status_of(first, bob) == 200
        assert client.user(first).post("tools/list").status == 200
        assert browser.request("GET", "/account", node=first).status == 200

        others[1].kill9()
        assert "may have revoked (3)" in first.admin(*resolve, timeout=120).text
        others[1].start()
        lab.wait_serving(*others)
        first.admin(*resolve, "--yes")
        assert [status_of(first, key) for key in (ann, bob, eve)] == [200, 401, 401]
        assert client.user(first).post("tools/list").status == 401
        assert browser.request("GET", "/account", node=first).status != 200
        wait_until(
            lambda: all(node.state() == "forming" for node in others),
            WAIT_TIMEOUT_S,
            "the discarded members have restarted",
        )


def test_account_page_marks_suspended_keys():
    """a user sees which of their keys are suspended"""
    with SignInCluster(1, provider=False) as lab:
        (node,) = lab.serve().nodes
        old = team.create_key(node, "ann")
        node.eval('erlmcp_auth:suspend_keys(<<"">>).')
        page = lab.sign_in("ann").open("/account")
        assert re.findall(r"(\w{12})\s*Suspended until", page.text) == [key_id(old)], page.text


def test_previous_release_accepts_no_suspended_key():
    """a cluster that is held at state version 4 can be downgraded without reviving a key or its login"""
    with SignInCluster(2, provider=False) as lab:
        lab.settings["ERLMCP_STATE_VERSION_MAX"] = "4"
        node = lab.serve().nodes[0]
        ann, bob = (team.create_key(node, user) for user in ("ann", "bob"))
        client = Client(lab, "bob", key=bob).redeem()
        backup = os.path.join(lab.directory, "backup")
        node.admin("backup", backup)

        def check_after_downgrade():
            node.admin("key", "reinstate", "--except", "bob")
            node.stop()
            node.release = previous_release()
            node.start()
            lab.wait_serving(node)
            assert [status_of(node, key) for key in (ann, bob)] == [200, 401]
            assert client.statuses() == {401}
            node.release = "erlmcp"

        assert "logins of MCP clients (1)" in recover(lab, node)
        check_after_downgrade()
        restore(lab, node, backup)
        assert status_of(node, ann) == 503
        check_after_downgrade()

        node.stop()
        node.wipe()
        node.admin("restore", backup)
        node.release = previous_release()  # it opens the data as `restore` has left it
        node.start()
        lab.wait_serving(node)
        assert [status_of(node, key) for key in (ann, bob)] == [401, 401]
