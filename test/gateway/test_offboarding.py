"""`erlmcp-admin user show` and `user remove`. See doc/guides/sign-in.md."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

import team
from audit import Audited
from gateway import processes, python
from lab import WAIT_TIMEOUT_S, Log, wait_until
from sign_in_cluster import SignInCluster


class Cluster(Audited, SignInCluster):
    pass


def show(node, user):
    return json.loads(team.admin(node, "user", "show", "--json", user))


def processes_of(user, lab):
    return [pid for pid in processes("mcp_server", lab) if f"WHO={user}\0" in Log(f"/proc/{pid}/environ").text()]


@pytest.mark.usefixtures("relaxed_timeouts")
def test_remove():
    """removing a user ends their credentials and processes on every node, even during a call, and spares others"""
    labeled = {"env": {"WHO": "${user:name}"}, "discovery": {"WHO": "nobody"}}
    with Cluster(3, good=python("good", **labeled), silent=python("silent", state="user", **labeled)) as lab:
        first, second, third = lab.enable_audit().serve("good", "silent").nodes
        name = "alice@example.com"
        keys = [team.create_key(first, name, groups=groups) for groups in ("dev", "dev,sre")]
        bob = team.User(second, name + "x").initialize()
        assert bob.call("good_remember", word="b") == "b"
        sessions = [team.User(node, name, keys[0]).initialize() for node in lab.nodes]
        assert [session.call("good_remember", word="a") for session in sessions] == ["a"] * 3
        shown = show(third, name)
        assert (shown["blocked"], sorted(shown["groups"]), len(shown["keys"])) == (False, ["dev", "sre"], 2), shown

        with ThreadPoolExecutor() as pool:
            pending = pool.submit(lambda: sessions[1].post("tools/call", name="silent_remember", arguments={}).read())
            wait_until(lambda: len(processes_of(name, lab)) == 4, WAIT_TIMEOUT_S, "the user has four processes")
            removed = team.admin(first, "user", "remove", name)
            pending.exception(WAIT_TIMEOUT_S)
        assert "keys 2" in removed, removed
        assert {session.post("tools/list").status for session in sessions} == {401}
        wait_until(lambda: not processes_of(name, lab), WAIT_TIMEOUT_S, "the user's processes have stopped")
        assert bob.call("good_remember", word="c") == "b c"
        shown = show(second, name)
        assert (shown["blocked"], shown["keys"]) == (True, []), shown
        assert "keys 2" in lab.wait_record(tool="erlmcp_auth:remove_user")["detail"]
        assert "keys 0" in team.admin(third, "user", "remove", name)

        team.admin(first, "user", "unblock", name)
        assert sessions[0].post("tools/list").status == 401
        assert team.User(third, name).initialize().call("good_remember", word="new") == "new"
