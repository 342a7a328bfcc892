"""The commands apply, history and rollback: doc/operations/revisions.md."""

import concurrent.futures
import json
import os
import re
import signal
import subprocess

import pytest

import team
from apply_cluster import CONFLICT, REJECTED, UNAVAILABLE, UNKNOWN, Cluster, allow, history
from host import KERNEL_ABI
from lab import wait_until
from scrape import Metrics


def tools(user, node):
    user.node = node
    return [tool["name"] for tool in user.request("tools/list")["result"]["tools"]]


def check_rejections(lab):
    node, odd = lab.nodes[0], lab.nodes[2]
    typo = "--rules", lab.save({"rules": [{"user": ["ann"], "upstreams": ["*"]}]})
    leaking = {"command": "sh", "args": ["-c", "echo $KEY >&2"], "env": {"KEY": "${SECRET}"}}
    for arguments, expected in (
        (typo, f"{node.name}: rules: rule 1"),
        ((*typo, "--force"), "rule 1"),
        (("--servers", lab.save('{"hunter2')), "line 1"),
        ((*lab.servers(bad={"command": 7}), "--force"), "bad"),
        ((*lab.rules("eve"), *lab.servers(bad=leaking)), "bad"),
        (
            lab.servers(bad={**lab.notes, "env": {"KEY": "${NOT_EVERYWHERE}"}}),
            f"{odd.name}: upstream",
        ),
    ):
        output = node.admin("apply", *arguments, code=REJECTED).output
        assert expected in output and "Nothing was changed" in output and "hunter2" not in output
    wait_until(
        lambda: len(
            lab.records(tool="apply", outcome="error", via="control socket", node=node.name)
        )
        == 6,
        30,
    )
    assert "history" in node.admin("rollback", "99", code=REJECTED).output
    for arguments in (
        ("apply",),
        ("apply", "--no-rules", *typo),
        ("rollback", "0"),
        ("history", "--node"),
    ):
        node.admin(*arguments, code=64)


def test_apply_and_rollback():
    """a change is checked on every node, in force on return, audited and reversible"""
    lab = Cluster(SECRET="hunter2-hunter2")
    first, second, third = lab.nodes
    first.settings["NOT_EVERYWHERE"] = second.settings["NOT_EVERYWHERE"] = "x"
    third.settings["ERLMCP_MCP_RULES_FILE"] = ""
    with lab.serve("notes"):
        ann, bob = team.User(first, "ann"), team.User(first, "bob")
        assert "no revisions" in first.admin("history").output
        servers = lab.servers(wiki={**lab.notes, "env": {"KEY": "${SECRET}"}})
        assert "add --rules" in third.admin("apply", *servers, code=REJECTED).output
        assert "wiki" in first.admin("apply", *servers, "--dry-run", "--force").output
        assert "wiki" in first.admin("apply", *servers, "--dry-run").output and history(first) == []
        output = first.admin("apply", *servers).output
        assert "revision 1 is in force" in output
        assert "not checked" not in output
        assert all(
            tools(ann, node) == ["notes_t", "wiki_t"] and tools(bob, node) == []
            for node in lab.nodes
        )
        assert "unchanged" in second.admin("apply", *servers, *lab.rules("ann")).output
        check_rejections(lab)
        assert history(third) == [1]

        job = "erlmcp-admin", "apply", *lab.rules("bob"), "--node", second.name
        assert (
            first.shell(*job, ERLANG_COOKIE="another-cookie-of-some-length").returncode
            == UNAVAILABLE
        )
        assert (
            "revision 2"
            in first.shell(*job, ERLMCP_DATA_DIR="/nonexistent", SUDO_USER="deployer").stdout
        )
        assert lab.wait_record(operator="deployer", detail="revision 2, rules")["via"].startswith(
            "Erlang node"
        )
        third.admin("can-i", "ann", "notes_t", code=1)
        assert (
            "revision 3" in third.admin("rollback").output
            and tools(ann, first)
            and not tools(bob, second)
        )
        assert "without rules" in first.admin("apply", "--no-rules").output and tools(bob, third)
        assert "revision 5" in first.admin("rollback", "2").output and not tools(ann, third)
        assert lab.wait_record(tool="rollback", detail="revision 5, back to 2, rules")["operator"]
        assert first.status()["revision"] == Metrics(first).value("erlmcp_config_revision") == 5
        assert (
            "revision 5" in first.run("erlmcp-admin", "status").stdout
            and "deployer" in first.admin("history").output
        )
        assert "hunter2" not in json.dumps(lab.records()) + "".join(
            node.log.text() for node in lab.nodes
        )


def test_concurrent_changes():
    """the first change of a part wins, and one of the other part is kept"""
    with Cluster().serve("notes") as lab, concurrent.futures.ThreadPoolExecutor() as pool:
        first, second, third = lab.nodes
        first.admin("apply", *lab.servers())
        both = pool.submit(first.admin, "apply", *lab.gated(), *lab.rules("ann"), code=CONFLICT)
        servers = pool.submit(second.admin, "apply", *lab.gated())
        lab.wait_trials(6)
        first.admin("apply", "--force", *lab.rules("bob"))
        assert "revision 2 has changed the rules" in both.result().output
        lab.wait_trials(3)
        lab.gate.touch()
        assert "revision 3" in servers.result().output
        third.admin("can-i", "ann", "notes_t", code=1)
        assert "slow_t" in tools(team.User(first, "bob"), third)
        list(pool.map(lambda node: node.admin("apply", *lab.rules("eve")).output, lab.nodes))
        assert history(first) == [4, 3, 2, 1]


def test_failures_during_a_change():
    """the loss of the command, its node or a member leaves no trial behind, and a minority changes nothing"""
    with Cluster().serve("notes") as lab, concurrent.futures.ThreadPoolExecutor() as pool:
        first, second, third = lab.nodes
        with subprocess.Popen(
            [lab.program("erlmcp-admin"), "apply", *lab.gated()], env=first.environment()
        ) as command:
            lab.wait_trials(3)
            command.kill()
        lab.wait_trials(0)
        assert "interrupted" in lab.wait_record(tool="apply", via="control socket")["reason"]
        for end in first.kill9, first.stop:
            change = pool.submit(first.admin, "apply", *lab.gated(), code=UNKNOWN)
            lab.wait_trials(3)
            end()
            assert "outcome is unknown" in change.result().output
            lab.wait_trials(0)
            first.start()
            lab.wait_serving()
        assert history(first) == []

        victim = lab.follower()
        first, second = lab.others(victim)
        change = pool.submit(first.admin, "apply", *lab.gated())
        lab.wait_trials(3)
        victim.kill9()
        lab.wait_trials(2)
        lab.gate.touch()
        assert f"not checked on {victim.name}" in change.result().output
        second.kill9()
        assert (
            "Nothing was changed"
            in first.admin("apply", "--force", "--no-rules", code=UNAVAILABLE).output
        )
        assert "no quorum" in first.admin("can-i", "--token", "notes_t", code=UNAVAILABLE).output


def test_interrupted_command():
    """an interrupted command cancels its change before it exits, and says so"""
    with Cluster(1).serve("notes") as lab:
        node = lab.nodes[0]
        for number, route in (signal.SIGINT, ()), (signal.SIGTERM, ("--node", node.name)):
            with subprocess.Popen(
                [lab.program("erlmcp-admin"), "apply", *lab.gated(), *route],
                env=node.environment(),
                stderr=subprocess.PIPE,
                text=True,
            ) as command:
                lab.wait_trials(1)
                command.send_signal(number)
                assert "interrupted\nNothing was changed" in command.communicate(timeout=60)[1]
            lab.wait_trials(0)
        lab.gate.touch()
        assert "applied: revision 1" in node.admin("apply", *lab.gated()).output


def test_unmatched_rules():
    """a mistyped name is reported even without a dry run"""
    with Cluster(1).serve("notes") as lab:
        node = lab.nodes[0]
        rules = "--rules", lab.save({"rules": [{"users": ["ann"], "upstreams": ["wiki"]}]})
        assert (
            "matches nothing"
            not in node.admin("apply", *rules, *lab.servers(wiki=lab.notes)).output
        )
        assert (
            '"wiki" in "upstreams" matches nothing'
            in node.admin("apply", *lab.servers(wiky=lab.notes)).output
        )
        rules = "--rules", lab.save(
            {"rules": [{"users": ["ann"], "upstreams": ["notes"], "tools": ["!tt"]}]}
        )
        assert '"!tt" in "tools" matches nothing' in node.admin("apply", "--force", *rules).output
        rules = "--rules", lab.save({"rules": [{"users": ["ann"], "upstreams": ["ntoes"]}]})
        assert (
            "or apply with --force"
            in node.admin("apply", "--dry-run", *rules, code=REJECTED).output
        )
        assert (
            'no server matches "ntoes": write "notes"'
            in node.admin("apply", *rules, code=REJECTED).output
        )
        assert "applied" in node.admin("apply", "--force", *rules).output


def test_large_dry_run():
    """a dry run, during which its node answers no client, limits its work even with few tools"""
    with Cluster(1).serve("notes") as lab:
        output = (
            lab.nodes[0]
            .admin("apply", "--dry-run", *lab.rules(*(f"user{i}" for i in range(5000))))
            .output
        )
        assert "user4999" in output and "gains notes_t" in output and "were not compared" in output


def test_repair_and_restore():
    """invalid rules never become no rules, --force repairs them, and a restore names its revision"""
    lab = Cluster(1)
    lab.settings["ERLMCP_MCP_RULES_FILE"] = lab.save("{")
    with lab.serve():
        node, backup = lab.nodes[0], os.path.join(lab.directory, "backup")
        assert "add --rules" in node.admin("apply", "--force", *lab.servers(), code=REJECTED).output
        node.admin("apply", "--force", *lab.rules("ann"), *lab.servers(down={"command": "false"}))
        node.admin("apply", *lab.servers(down={"command": "false"}, wiki=lab.notes))
        node.admin("backup", backup)
        node.stop()
        node.wipe()
        assert "revision 2 " in node.admin("restore", backup).output
        lab.serve()
        assert "revision 3" in node.admin("apply", *lab.servers(), *lab.rules("bob")).output


def test_lost_secrets_key():
    """--force replaces servers that no node can decrypt, and keeps them if only the rules change"""
    lab = Cluster(1)
    node = lab.nodes[0]

    def serve_with_new_key(name):
        path = os.path.join(lab.directory, name)
        node.admin("secrets-key", "create", path)
        lab.settings["ERLMCP_SECRETS_KEY_FILE"] = path
        lab.serve()

    with lab:
        serve_with_new_key("old.key")
        assert "warning" not in node.admin("apply", *lab.servers()).output
        node.stop()
        serve_with_new_key("new.key")
        node.admin("apply", "--force", *lab.rules("bob"))
        assert "--force" in node.admin("apply", *lab.servers(), code=REJECTED).output
        assert (
            "cannot encrypt" in node.admin("apply", "--force", *lab.servers(), code=REJECTED).output
        )
        with open(lab.settings["ERLMCP_SECRETS_KEY_FILE"], "a", encoding="utf-8") as file:
            print(
                wait_until(lambda: re.search(r'"(lost [\w-]+)', node.log.text()), 30)[1], file=file
            )
        wait_until(lambda: len(node.log.grep("now encrypts with")) == 2, 30)
        node.admin("apply", "--force", *lab.servers())
        assert tools(team.User(node, "bob"), node) == ["notes_t"]
        assert "secrets_key_file" in node.admin("rollback", code=REJECTED).output


@pytest.mark.skipif(KERNEL_ABI < 2, reason="this kernel has no Landlock ABI 2")
def test_upstreams_cannot_apply():
    """a sandboxed upstream, even one on trial, reaches neither the control socket nor the cluster"""
    with Cluster(1, ERLMCP_UPSTREAM_SANDBOX="on").with_secrets_key().serve() as lab:
        node = lab.nodes[0]
        for route in ("--data-dir", node.data), ("--node", node.name):
            hostile = {
                "command": lab.program("erlmcp-admin"),
                "args": ["apply", "--force", "--no-rules", *route],
                "env": {"ASAN_OPTIONS": "detect_leaks=0"},
            }  # LeakSanitizer cannot run in the sandbox
            assert (
                "sandbox: denied"
                in node.admin("apply", *lab.servers(hostile=hostile), code=REJECTED).output
            )
        assert history(node) == []


def test_edit_during_the_first_change():
    """the first revision does not undo an edit of the rules file that was made during its trial"""
    with concurrent.futures.ThreadPoolExecutor() as pool, Cluster(1) as lab:
        (node,) = lab.serve("notes").nodes
        ann = team.User(node, "ann")
        change = pool.submit(node.admin, "apply", *lab.gated())
        lab.wait_trials(1)
        os.replace(lab.save(allow("bob")), lab.settings["ERLMCP_MCP_RULES_FILE"])
        wait_until(lambda: not tools(ann, node), 45, "the edit is in force")
        lab.gate.touch()
        change.result()
        assert not tools(ann, node)
