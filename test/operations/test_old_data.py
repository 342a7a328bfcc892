"""Data from before state version 3: "Data that is too old" in doc/operations/upgrading.md.

Release 0.6.0 writes it while ERLMCP_STATE_VERSION_MAX holds it back.
"""

import os

import pytest

import busy
import team
from gateway import Gateway
from host import OLD_FORMATS, previous_release
from lab import WAIT_TIMEOUT_S, server_path, wait_until
from recovery import files_of
from scrape import get
from sign_in_cluster import SignInCluster

pytestmark = pytest.mark.old_formats

HOLD = "ERLMCP_STATE_VERSION_MAX"
TOO_OLD = "too old for this release"
SNAPSHOTS = {"ERLMCP_SNAPSHOT_THRESHOLD": "16", "ERLMCP_SNAPSHOT_TRAILING": "1"}
TRACKER = {
    "command": "python3",
    "args": [server_path("env_server.py")],
    "state": "user",
    "env": {"TOKEN": "${user:secret}", "WHO": "${user:name}"},
}


def hold_back(node, version, **settings):
    node.release = previous_release("erlmcp-admin", version=OLD_FORMATS)
    node.settings.update(settings, **{HOLD: str(version)})


def previous_admin(node, *arguments):
    done = node.shell(node.release + "-admin", *arguments)
    assert done.returncode == 0, done


def start(node, release):
    """Start or restart a node with a release, and without a limit on its state version."""
    if node.running():
        node.stop()
    node.release = release
    node.settings.pop(HOLD, None)
    node.start()


def wait_evaluates(node, expression, text):
    wait_until(lambda: text in node.eval_with_retries(expression), WAIT_TIMEOUT_S, text)


def wait_ready(*nodes):
    for node in nodes:
        node.lab.wait_serving(node)
        wait_until(lambda: get(node, "/readyz")[0] == 200, WAIT_TIMEOUT_S, f"{node} is ready")


def wait_version(lab, version):
    def has_version(node):
        status = node.eval_with_retries("erlmcp_cluster_sync:get_sync_status().")
        return status.count(f"state_version => {version}") == len(lab.nodes)

    wait_until(lambda: all(map(has_version, lab.nodes)), WAIT_TIMEOUT_S, f"version {version}")


def status_of(node, key):
    user = team.User(node, "holder", key)
    return user.send_hello().status


def save_secret(browser, secret):
    forms = browser.open("/account").forms
    (form,) = (form for form in forms if "save_secret" in form["fields"].values())
    assert browser.post(form["action"], {**form["fields"], "secret": secret}).status == 200


def test_log_that_began_at_version_1(tmp_path):
    """keys, blocks, secrets and results of version 1 survive a rolling upgrade and a restore"""
    own = busy.upstream(state="shared", prefix="own_")
    with SignInCluster(3, provider=False, tracker=TRACKER, own=own) as lab:
        for node in lab.nodes:
            hold_back(node, 1)
        first = lab.serve("own").nodes[0]
        wait_ready(*lab.nodes)
        wait_version(lab, 1)
        key, revoked, blocked = (team.create_key(first, name) for name in ("ann", "bob", "eve"))
        previous_admin(first, "key", "revoke", revoked)
        previous_admin(first, "user", "block", "eve")
        save_secret(lab.sign_in("ann", key), "hush")
        client = busy.Caller(first, "2025-11-25", key=key)
        message = client.message("tools/call", name="own_write", arguments={"tag": "once"})

        def check(node):
            assert [status_of(node, one) for one in (key, revoked, blocked)] == [200, 401, 403]
            user = team.User(node, "ann", key).initialize()
            wait_until(lambda: "tracker_env" in str(user.request("tools/list")), WAIT_TIMEOUT_S)
            assert user.call("tracker_env") == "ann hush"
            assert client.send(node, message, "once") == (200, "once")
            assert busy.effects(lab) == {"once": 1}

        check(first)
        for node in lab.nodes:
            start(node, node.release)
            lab.wait_fully_connected()
        wait_version(lab, 3)
        backup = tmp_path / "backup"
        previous_admin(first, "backup", str(backup))
        assert b"erlmcp/sealed" in backup.read_bytes()  # the result has the format of version 1
        for node in lab.nodes:
            start(node, "erlmcp")
            wait_ready(*lab.nodes)
            check(node)
            wait_evaluates(
                node, "erlmcp_session_ha:validate_consistency().", "status => consistent"
            )

        for node in lab.nodes:
            node.kill9()
            node.wipe()
        first.admin("restore", str(backup))
        for node in lab.nodes:
            node.start()
        wait_ready(*lab.nodes)
        first.admin("key", "reinstate")
        check(first)


@pytest.mark.parametrize("version, snapshot", [(1, False), (2, True)])
def test_old_data_is_refused(tmp_path, version, snapshot):
    """a log, snapshot or backup that ends below version 3 is refused, and the advice works"""
    old_backup, new_backup = str(tmp_path / "old"), str(tmp_path / "new")
    with Gateway() as lab:
        (node,) = lab.nodes
        lab.settings.update(team.SETTINGS)
        hold_back(node, version, **(SNAPSHOTS if snapshot else {}))
        previous = node.release
        wait_ready(*lab.serve().nodes)
        key = team.create_key(node, "ann")

        def has_snapshot():
            team.create_key(node, f"user{os.urandom(4).hex()}")
            return files_of(node, "raft", prefix="snapshot-")

        def check_refused(*command):
            done = node.run(*command)
            assert done.returncode != 0
            assert TOO_OLD in done.stdout + done.stderr

        if snapshot:
            wait_until(has_snapshot, WAIT_TIMEOUT_S, "there is a snapshot")
        previous_admin(node, "backup", old_backup)
        check_refused("erlmcp", "validate")
        del node.settings[HOLD]
        check_refused("erlmcp", "validate", "--online")

        start(node, "erlmcp")
        assert node.wait_exit() == os.EX_CONFIG
        assert node.log.grep(f"REFUSED: .* state version {version}, which is {TOO_OLD}")
        check_refused("erlmcp-admin", "cluster", "recover", "--yes")
        assert not files_of(node, prefix="raft.")
        start(node, previous)
        wait_version(lab, 3)
        start(node, "erlmcp")
        wait_ready(node)
        assert status_of(node, key) == 200

        node.stop()
        node.wipe()
        check_refused("erlmcp-admin", "restore", old_backup)
        node.release = previous
        previous_admin(node, "restore", old_backup)  # this needs the directory to be still empty
        node.start()
        wait_ready(node)
        wait_version(lab, 3)
        previous_admin(node, "backup", new_backup)
        node.stop()
        node.wipe()
        node.admin("restore", new_backup)
        start(node, "erlmcp")
        wait_ready(node)
        node.admin("key", "reinstate")
        assert status_of(node, key) == 200


def test_old_peers():
    """an empty node serves nothing among members at version 2, until they raise it"""
    with Gateway(3) as lab:
        lab.settings.update(team.SETTINGS)
        for node in lab.nodes:
            hold_back(node, 2)
        *old, new = lab.serve().nodes
        wait_version(lab, 2)
        key = team.create_key(new, "ann")
        new.stop()
        new.wipe()
        start(new, "erlmcp")
        alarm = "cannot serve with .* up to 2, but this node needs 3"
        wait_until(lambda: new.log.grep(alarm), WAIT_TIMEOUT_S, "the alarm")
        lab.wait_fully_connected()
        wait_version(lab, 2)
        assert get(new, "/readyz")[0] == 503
        assert status_of(new, key) == 503
        for node in old:
            start(node, node.release)
            lab.wait_fully_connected()
        wait_ready(new)
        assert status_of(new, key) == 200
