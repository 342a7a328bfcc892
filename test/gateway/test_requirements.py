"""Restrictions that release 0.5.0 does not enforce need state version 3: doc/operations/upgrading.md."""

import os

import pytest

from catalog import upstream
from gateway import Gateway
from host import previous_release
from lab import WAIT_TIMEOUT_S, wait_until
from test_apply import REJECTED, UNSUPPORTED, Cluster, admin, history

pytestmark = pytest.mark.usefixtures("relaxed_timeouts")
URL = "http://127.0.0.1:1/"
NEEDS = "needs state version 3"


def restart(lab, node, release):
    node.stop(timeout=60)
    node.release = release
    node.start()
    lab.wait_fully_connected(timeout=60)


def wait_version(lab, version):
    wait_until(
        lambda: all(
            f"state_version => {version}" in node.eval("erlmcp_cluster_sync:get_sync_status().")
            for node in lab.nodes
        ),
        WAIT_TIMEOUT_S,
        f"the state version is {version}",
    )


def has_alarm(node):
    return any(NEEDS in alarm["text"] for alarm in node.wait_status().get("alarms", []))


def check_invalid(node, *options):
    done = node.run("erlmcp", "validate", "--online", *options)
    assert done.returncode == os.EX_CONFIG and NEEDS in " ".join(done.stdout.split()), done


@pytest.mark.needs("old release")
def test_refused_beside_0_5_0():
    """restrictions are refused until the last member is upgraded, which then cannot return to 0.5.0"""
    lab = Cluster()
    new, _, old = lab.nodes
    old.release = previous_release(version="0.5.0")
    with lab.serve("notes"):
        wait_version(lab, 2)
        admin(new, "apply", *lab.servers())
        distrust = lab.servers(notes={**lab.notes, "trustHints": False})
        rule = {
            "users": ["ann"],
            "upstreams": ["notes"],
            "tools": ["*"],
            "arguments": {"required": ["repo"]},
        }
        changes = {
            '"trustHints" in upstream "notes"': distrust,
            '"pins" in upstream "off"': lab.servers(off={"url": URL, "disabled": True, "pins": {}}),
            '"policy" in upstream "web"': lab.servers(web={"url": URL, "policy": {"url": URL}}),
            '"${user:jwt}" in upstream "web"': lab.servers(
                web={"url": URL, "headers": {"Authorization": "Bearer ${user:jwt}"}}
            ),
            '"arguments" in rule 1': ("--rules", lab.save({"rules": [rule]})),
        }
        for setting, change in changes.items():
            for options in [], ["--force"], ["--dry-run"]:
                output = admin(new, "apply", *change, *options, code=UNSUPPORTED)
                assert f"{setting} {NEEDS}" in output and "upgrade every member to 0.6.0" in output
        assert NEEDS in admin(old, "apply", *distrust, code=REJECTED)
        assert "arguments" in admin(
            old, "apply", "--force", "--rules", lab.save({"rules": [rule]}), code=REJECTED
        )
        for node in new, old:
            check_invalid(node, "--mcp-servers-file", distrust[1])
        assert history(new) == [1] and not has_alarm(new)

        # A forced change at the old member consults no other.
        admin(old, "apply", "--force", *distrust)
        wait_until(lambda: has_alarm(new), WAIT_TIMEOUT_S, "the alarm is raised")
        check_invalid(new)
        admin(new, "rollback")
        wait_until(lambda: not has_alarm(new), WAIT_TIMEOUT_S, "the alarm is cleared")
        assert NEEDS in admin(new, "rollback", "2", "--force", code=UNSUPPORTED)

        restart(lab, old, new.release)
        wait_version(lab, 3)
        admin(new, "apply", *distrust)
        assert new.run("erlmcp", "validate", "--online").returncode == 0
        old.stop(timeout=60)
        old.release = previous_release(version="0.5.0")
        old.start()
        assert old.wait_exit(90) == os.EX_CONFIG and old.log.grep(
            "REFUSED: the cluster state has version 3"
        )


@pytest.mark.needs("old release")
@pytest.mark.parametrize("position", [0, 1], ids=["old_member_adopts", "new_member_adopts"])
def test_files_are_adopted_after_upgrade(position):
    """files with a restriction raise an alarm beside 0.5.0, and become a revision only without it"""
    with Gateway(2, notes=upstream("notes", settings={"trustHints": False})) as lab:
        old, new = lab.nodes[position], lab.nodes[1 - position]
        old.release = previous_release(version="0.5.0")
        lab.serve("notes")
        wait_until(
            lambda: has_alarm(new) and NEEDS in new.status().get("files", ""),
            WAIT_TIMEOUT_S,
            "the new member names the setting",
        )
        wait_until(
            lambda: f"{new.name} is missing or invalid" in old.status().get("files", ""),
            WAIT_TIMEOUT_S,
            "the old member waits",
        )
        assert NEEDS in admin(new, "apply", "--force", "--no-rules", code=UNSUPPORTED)
        assert not history(new)
        restart(lab, old, new.release)
        lab.wait_adopted()
        wait_until(lambda: not has_alarm(new), WAIT_TIMEOUT_S, "the alarm is cleared")
