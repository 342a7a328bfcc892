"""The adoption of the servers and rules files, and their edits: doc/operations/revisions.md."""

import json
import os
import pathlib

import pytest

import team
from diagnostics import alarms
from gateway import Gateway, python
from lab import wait_until

pytestmark = pytest.mark.usefixtures("relaxed_timeouts")


def path(node, part):
    return pathlib.Path(node.settings[f"ERLMCP_MCP_{part.upper()}_FILE"])


def write(node, part, content):
    new = path(node, part).with_suffix(".new")
    new.write_text(content if isinstance(content, str) else json.dumps(content))
    new.replace(path(node, part))


def allow(node, user):
    write(node, "rules", {"rules": [{"users": [user], "upstreams": ["*"]}]})


def define(node, name, **settings):
    write(node, "servers", {"mcpServers": {name: python("good", state="shared", prefix=f"{name}_", **settings)}})


def wait_files(node, text):
    wait_until(lambda: text in node.wait_status().get("files", ""), 60, f"{node} reports: {text}")


def wait_alarm(node, text):
    wait_until(lambda: text in alarms(node).get("edit_not_applied", ""), 60, f"{node} raises: {text}")


class Site(Gateway):
    """A cluster in which each node has its own files."""

    def __init__(self, n_nodes):
        super().__init__(n_nodes)
        self.settings.update(team.SETTINGS)
        for i, node in enumerate(self.nodes):
            for part in "servers", "rules":
                node.settings[f"ERLMCP_MCP_{part.upper()}_FILE"] = os.path.join(self.directory, f"{part}{i}.json")
            define(node, "a")
            allow(node, "alice")

    def expect(self, revision, user, upstream):
        """Wait until every running node serves this revision, in which the user has only this upstream."""
        for node in filter(lambda node: node.running(), self.nodes):
            wait_until(lambda: node.wait_status().get("revision") == revision and node.serving(), 60,
                       f"{node} has revision {revision}")
            client = team.User(node, user)
            wait_until(lambda: {tool["name"].split("_")[0] for tool in
                                client.request("tools/list").get("result", {}).get("tools", [])} == {upstream}, 60)

    def wait_agreed(self):
        wait_until(lambda: not any("files" in node.wait_status() or "edit_not_applied" in alarms(node)
                                   for node in self.nodes), 60, "all files agree")


def test_adoption():
    """status names each obstacle to the first revision, and seed-only files are ignored afterward"""
    with Site(3) as lab:
        first, second, third = lab.nodes
        third.settings["ERLMCP_MCP_FILES_SEED_ONLY"] = "true"
        allow(second, "bob")
        lab.serve("a")
        wait_files(first, f"the rules file of {second.name} differs")
        wait_files(second, f"the rules file of {first.name} differs")
        lab.pass_time(1.5)  # the digests of the rules in force follow the first report
        for options in (), ("--force",):
            done = second.run("erlmcp-admin", "apply", "--servers", str(path(second, "servers")), *options)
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

        define(third, "ignored")
        for revision, user in (2, "bob"), (3, "carol"):
            allow(second, user)
            lab.expect(revision, user, "a")


def test_edits():
    """only fast-forwards apply, and an edit that is refused or fails raises an alarm"""
    with Site(3) as lab:
        first, second, third = lab.serve("a").nodes
        lab.expect(1, "alice", "a")
        for node in lab.nodes:
            define(node, "b")
            allow(node, "bob")
        lab.expect(2, "bob", "b")
        lab.wait_agreed()

        define(first, "c")
        allow(second, "carol")
        lab.expect(4, "carol", "c")
        wait_files(third, "rules file differs")
        assert not any(node.log.grep("file edit not applied") for node in lab.nodes)
        allow(third, "mallory")
        wait_alarm(third, f"erlmcp-admin apply --rules {path(third, 'rules')}")

        define(first, "d", command="/no/such/program")
        wait_alarm(first, "/no/such/program")
        define(first, "d", env={"PASSWORD": "hush"})
        wait_alarm(first, "literal")
        write(first, "servers", "{")
        wait_alarm(first, "line 1")
        lab.expect(4, "carol", "c")
        define(first, "d")
        lab.expect(5, "carol", "d")
        assert not first.log.grep("hush")

        team.admin(second, "rollback")
        wait_files(first, "servers file differs")
        allow(third, "carol")
        wait_until(lambda: not any("edit_not_applied" in alarms(node) for node in lab.nodes), 60)
        allow(third, "dave")
        lab.expect(7, "dave", "c")


def test_restarts():
    """records survive restarts but not a restore, and a member needs no valid files"""
    with Site(2) as lab:
        first, second = lab.serve("a").nodes
        lab.expect(1, "alice", "a")
        lab.wait_agreed()
        backup = os.path.join(lab.directory, "backup")
        team.admin(first, "backup", backup)
        second.stop(drain=False)
        define(first, "b")  # without a quorum
        allow(second, "bob")
        second.start()
        lab.expect(3, "bob", "b")

        second.kill9()
        path(second, "servers").unlink()
        write(second, "rules", "{")
        second.start()
        wait_files(second, "the servers file is missing")
        lab.expect(3, "bob", "b")
        assert not {"rules_invalid", "upstreams_invalid", "access_denied"} & set(alarms(second))

        for node in lab.nodes:
            node.kill9()
        records = pathlib.Path(first.data, "config_files")
        saved = records.read_bytes()
        first.wipe()
        team.admin(first, "restore", backup)
        records.write_bytes(saved)
        allow(first, "carol")
        first.start()
        wait_files(first, "rules file differs")
        allow(first, "dave")
        wait_alarm(first, "not based on revision 1")
        lab.expect(1, "alice", "a")


def test_rules_file_without_effect():
    """a rules file that is missing or has no record raises the alarm while the revision has no rules"""
    with Site(1) as lab:
        node, = lab.serve("a").nodes
        team.admin(node, "apply", "--no-rules")
        wait_alarm(node, "the revision has no rules")
        team.admin(node, "apply", "--rules", str(path(node, "rules")))
        lab.wait_agreed()
        path(node, "rules").unlink()
        team.admin(node, "apply", "--no-rules")
        wait_alarm(node, "the revision has no rules")


def test_edit_is_in_force_after_a_restart():
    """a node that starts with an edited file reports ready only once the edit has been applied"""
    with Site(3) as lab:
        lab.serve("a").expect(1, "alice", "a")
        lab.wait_agreed()
        node = lab.nodes[2]
        node.stop()
        allow(node, "bob")
        node.start()
        wait_until(lambda: node.wait_status().get("health", {}).get("reason") == "ok", 60, "the node is ready")
        assert len(json.loads(team.admin(node, "history", "--json"))) == 2
