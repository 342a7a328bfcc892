"""The adoption of the servers and rules files, and their edits: doc/operations/revisions.md."""

import json
import os
import pathlib

import pytest

import team
from diagnostics import alarms
from gateway import Gateway, python
from lab import wait_until
from scrape import Metrics


def path(node, part):
    return pathlib.Path(node.settings[f"ERLMCP_MCP_{part.upper()}_FILE"])


def write(node, part, content):
    new = path(node, part).with_suffix(".new")
    new.write_text(content if isinstance(content, str) else json.dumps(content))
    new.replace(path(node, part))


def allow(node, user):
    write(node, "rules", {"rules": [{"users": [user], "upstreams": ["*"]}]})


def define(node, name, **settings):
    write(
        node,
        "servers",
        {"mcpServers": {name: python("good", state="shared", prefix=f"{name}_", **settings)}},
    )


def wait_files(node, text):
    wait_until(lambda: text in node.wait_status().get("files", ""), 60, f"{node} reports: {text}")


def wait_alarm(node, text):
    node.wait_status()
    wait_until(
        lambda: text in alarms(node).get("edit_not_applied", ""), 60, f"{node} raises: {text}"
    )


def apply(node, part):
    node.admin("apply", f"--{part}", str(path(node, part)))


def allow_and_restart(node, user):
    node.stop(drain=False)
    allow(node, user)
    node.start()


def wait_outdated(node, part):
    wait_files(node, f"the {part} file is older")
    assert "edit_not_applied" not in alarms(node)


class Site(Gateway):
    """A cluster in which each node has its own files."""

    follows_files = True

    def __init__(self, n_nodes):
        super().__init__(n_nodes)
        self.settings.update(team.SETTINGS)
        for i, node in enumerate(self.nodes):
            for part in "servers", "rules":
                node.settings[f"ERLMCP_MCP_{part.upper()}_FILE"] = os.path.join(
                    self.directory, f"{part}{i}.json"
                )
            define(node, "a")
            allow(node, "alice")

    def expect(self, revision, user, upstream):
        """Wait until every running node serves this revision, in which the user has only this upstream."""
        for node in filter(lambda node: node.running(), self.nodes):
            wait_until(
                lambda: node.wait_status().get("revision") == revision and node.serving(),
                60,
                f"{node} has revision {revision}",
            )
            client = team.User(node, user)
            wait_until(
                lambda: {
                    tool["name"].split("_")[0]
                    for tool in client.request("tools/list").get("result", {}).get("tools", [])
                }
                == {upstream},
                60,
            )

    def wait_agreed(self):
        wait_until(
            lambda: not any(
                "files" in node.wait_status() or "edit_not_applied" in alarms(node)
                for node in self.nodes
            ),
            60,
            "all files agree",
        )


def test_adoption():
    """status names each obstacle to the first revision"""
    with Site(3) as lab:
        first, second, third = lab.nodes
        allow(second, "bob")
        lab.serve("a")
        wait_files(first, f"the rules file of {second.name} differs")
        wait_files(second, f"the rules file of {first.name} differs")
        lab.pass_time(1.5)  # the digests of the rules in force follow the first report
        for options in (), ("--force",):
            done = second.run(
                "erlmcp-admin", "apply", "--servers", str(path(second, "servers")), *options
            )
            assert done.returncode == 1 and "add --rules" in done.stderr, done
        assert "not adopted" in first.run("erlmcp-admin", "status").stdout
        define(third, "a", timeout="soon")
        wait_files(first, f"the servers file of {third.name} is missing or invalid")
        for node in lab.nodes:
            define(node, "a", env={"PASSWORD": "hush"})
        wait_files(second, f"the servers file of {first.name} has literal values")
        third.kill9()
        for node in lab.nodes:
            allow(node, "alice")
            define(node, "a")
        wait_files(first, f"yet; {third.name} has not reported its files.")
        third.start()
        lab.expect(1, "alice", "a")
        lab.wait_agreed()


def test_edits():
    """an edit raises the alarm and changes nothing, even if a rollout brings it after a rollback"""
    with Site(3) as lab:
        first, second, third = lab.serve("a").nodes
        lab.expect(1, "alice", "a")
        allow(first, "bob")
        wait_alarm(first, "Do not apply it")
        assert Metrics(first).value("erlmcp_alarm_active", alarm="edit_not_applied") == 1
        lab.expect(1, "alice", "a")
        apply(first, "rules")
        lab.expect(2, "bob", "a")
        wait_outdated(second, "rules")

        second.admin("rollback")
        wait_outdated(first, "rules")
        wait_until(
            lambda: "files" not in second.wait_status(), 60, "the second node's file agrees again"
        )
        allow(second, "bob")
        wait_alarm(second, f"Then replace {path(second, 'rules')} with")
        write(first, "servers", "{")
        wait_alarm(first, "line 1")
        define(first, "b", env={"PASSWORD": "hush"})
        wait_alarm(first, "only when they are applied")
        lab.expect(3, "alice", "a")
        assert not first.log.grep("hush") and not third.log.grep("not in force")

        for node in first, second:
            define(node, "a")
            allow(node, "alice")
        lab.wait_agreed()


def test_edits_of_a_stopped_node():
    """a restart tells edited files from outdated ones, also without records, and a member needs no valid files"""
    with Site(3) as lab:
        first, _, third = lab.serve("a").nodes
        lab.expect(1, "alice", "a")
        lab.wait_agreed()
        third.stop(drain=False)
        wait_until(
            lambda: first.run("erlmcp-admin", "history").returncode == 0,
            60,
            "the others have a leader",
        )
        allow(third, "bob")
        for user in "bob", "carol":
            allow(first, user)
            apply(first, "rules")
        third.start()
        wait_outdated(third, "rules")

        allow_and_restart(third, "alice")  # the contents of revision 1
        wait_alarm(third, "the rules file")
        allow_and_restart(third, "alice")
        wait_alarm(third, "the rules file")
        pathlib.Path(third.data, "config_files").unlink()
        allow_and_restart(third, "mallory")
        wait_alarm(third, "the rules file")
        allow(third, "bob")
        wait_outdated(third, "rules")

        third.kill9()
        path(third, "servers").unlink()
        write(third, "rules", "{")
        third.start()
        wait_files(third, "the servers file is missing")
        wait_alarm(third, "line 1")
        lab.expect(3, "carol", "a")
        startup_alarms = {"rules_invalid", "upstreams_invalid", "access_denied"}
        wait_until(
            lambda: not startup_alarms & set(alarms(third)), 60, "the revision ends the alarms"
        )


@pytest.mark.parametrize("command", ["restore", "recover"])
def test_single_member_keeps_its_revision(command):
    """a node without a quorum reports an edit, and does not follow it once it is the only member"""
    with Site(2) as lab:
        first, second = lab.serve("a").nodes
        lab.expect(1, "alice", "a")
        backup = os.path.join(lab.directory, "backup")
        first.admin("backup", backup)
        second.kill9()
        wait_until(lambda: not first.serving(), 60, "the quorum is lost")
        allow(first, "bob")
        wait_alarm(first, "the rules file")
        first.kill9()
        if command == "restore":
            first.wipe()
            first.settings["ERLMCP_QUORUM_SIZE"] = "1"
            assert "files may be older" in first.admin("restore", backup).text
        else:
            assert "withdrawn permissions" in first.admin("cluster", "recover", "--yes").text
        first.start()
        wait_alarm(first, "the rules file")
        first.admin("key", "reinstate")
        lab.expect(1, "alice", "a")
        apply(first, "rules")
        lab.expect(2, "bob", "a")


@pytest.mark.parametrize("written", ["before the backup", "before the restore", "afterward"])
def test_restore_with_files_outside_the_history(written):
    """the first day's files are no edit, even if they are copied anew, but a later change is"""
    with Site(1) as lab:
        (node,) = lab.serve("a").nodes
        rules = pathlib.Path(lab.directory, "applied.json")
        rules.write_text(json.dumps({"rules": [{"users": ["carol"], "upstreams": ["*"]}]}))
        node.admin("apply", "--force", "--rules", str(rules))
        backup = os.path.join(lab.directory, "backup")
        node.admin("backup", backup)
        node.kill9()
        node.wipe()
        if written == "before the restore":
            path(node, "rules").touch()
        node.admin("restore", backup)
        if written == "afterward":
            allow(node, "bob")
        node.start()
        if written != "afterward":
            wait_outdated(node, "rules")
            allow(node, "bob")
        wait_alarm(node, "the rules file")


def test_single_node():
    """a single node follows its files and says so, until the first apply makes them outdated"""
    with Site(1) as lab:
        (node,) = lab.serve("a").nodes
        allow(node, "bob")
        define(node, "b")
        lab.expect(0, "bob", "b")
        assert "this node follows its files" in node.admin("status").text
        node.admin("apply", "--no-servers")
        wait_outdated(node, "servers")
        allow_and_restart(node, "bob")
        wait_outdated(node, "servers")
        define(node, "c")
        wait_alarm(node, "the servers file")


def test_file_with_masks():
    """diff shows the edit that the alarm reports, and applying it ends the alarm even if the file has masks"""
    with Gateway(a=python("good", env={"PASSWORD": "hush"})) as lab:
        (node,) = lab.serve("a").nodes
        shown = json.loads(node.admin("show", "--servers").text)
        assert "hush" not in str(shown)
        shown["mcpServers"]["a"]["tools"] = ["greet"]
        pathlib.Path(lab.file).write_text(json.dumps(shown))
        wait_alarm(node, "Do not apply it")
        done = node.run("erlmcp-admin", "diff")
        assert done.returncode == 1 and "greet" in done.stdout, done
        node.admin("apply", "--servers", lab.file)
        wait_until(lambda: "edit_not_applied" not in alarms(node), 60, "the alarm ends")


def test_grace_period():
    """with mcp_files_seed_only, an edit is logged at once, but the alarm leaves time for the rollout"""
    with Gateway(a=python("good")) as lab:
        lab.settings["ERLMCP_MCP_FILES_SEED_ONLY"] = "true"
        (node,) = lab.serve("a").nodes
        pathlib.Path(lab.file).write_text('{"mcpServers": {}}')
        wait_until(
            lambda: node.log.grep("servers file is not in force.*erlmcp-admin show --servers"),
            60,
            "the edit is logged",
        )
        wait_files(node, "has an edit that is not in force")
        assert "edit_not_applied" not in alarms(node)


def test_rules_file_without_effect():
    """a rules file that is missing or was never applied raises the alarm while the revision has no rules"""
    with Site(1) as lab:
        (node,) = lab.nodes
        path(node, "rules").unlink()
        lab.start(wait=False)
        lab.wait_serving()
        node.admin("apply", "--no-rules")
        allow(node, "bob")
        wait_files(node, "has an edit")
        wait_alarm(node, "the revision has no rules")
        node.admin("apply", "--rules", str(path(node, "rules")))
        lab.wait_agreed()
        path(node, "rules").unlink()
        node.admin("apply", "--no-rules")
        wait_alarm(node, "the revision has no rules")
