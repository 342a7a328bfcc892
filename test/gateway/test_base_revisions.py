"""Outdated copies of the servers and rules, and messages: doc/operations/revisions.md."""

import concurrent.futures
import json
import os

import pytest

from apply_cluster import CONFLICT, REJECTED, Cluster, allow, history
from host import OLD_FORMATS, previous_release
from lab import WAIT_TIMEOUT_S, wait_until

BASE = "baseRevision"
FOREIGN_BASE = "1-0123456789abcdef-0123456789abcdef"
HISTORY_MAX = 20


def show(node, *arguments):
    return json.loads(node.run("erlmcp-admin", "show", *arguments).stdout)


def grant(node, copy, user, *options, code=0):
    """Edit a copy of the rules so that it allows only this user, and apply it."""
    path = node.lab.save(copy | allow(user))
    return node.admin("apply", "--rules", path, *options, code=code).output


def change_servers(node, title):
    node.admin("apply", "--force", *node.lab.servers(notes=node.lab.notes | {"title": title}))


@pytest.fixture(name="node")
def single_node():
    with Cluster(1).with_secrets_key().serve("notes") as lab:
        yield lab.nodes[0]


def test_lineage(node):
    """a copy can be applied repeatedly until anything else changes its part, even by the same author"""
    grant(node, {}, "guest")  # revision 2, because the node's files become revision 1
    mine, other = show(node, "--rules"), show(node, "--rules")
    grant(node, other, "eve", "--dry-run")
    grant(node, mine, "bob")
    change_servers(node, "unrelated")
    grant(node, mine, "carl")
    assert show(node, "--rules", "--no-base") == allow("carl")
    for options in [], ["--dry-run"], ["--force"], ["--if-revision", "5"]:
        output = grant(node, other, "eve", *options, code=CONFLICT)
        assert "revision 5 has changed the rules" in output
        assert '- rules: {"users": ["guest"]' in output
        assert '+ rules: {"users": ["carl"]' in output
    assert "unchanged" in grant(node, other, "carl")

    node.admin("rollback")
    assert '- rules: {"users": ["carl"]' in grant(node, mine, "carl", code=CONFLICT)
    node.admin("rollback", "2")
    assert "then undone" in grant(node, other, "eve", code=CONFLICT)

    earlier = show(node, "3", "--rules")
    grant(node, earlier, "bob")
    grant(node, {}, "dan")
    grant(node, earlier, "bob", code=CONFLICT)
    assert "another cluster" in grant(node, {BASE: FOREIGN_BASE}, "eve", code=CONFLICT)
    for malformed in 8, None, "", "8", FOREIGN_BASE + "x":
        assert BASE in grant(node, {BASE: malformed}, "eve", code=REJECTED)


def test_pruned_history(node):
    """the verdict does not depend on revisions that the history has dropped"""
    grant(node, {}, "guest")
    applied, outdated = show(node, "--rules"), show(node, "--rules")
    grant(node, applied, "bob")
    fresh = show(node, "--rules")
    assert node.admin("history").stderr == ""
    for i in range(HISTORY_MAX):
        change_servers(node, str(i))
    assert min(history(node)) == 4
    for form in (), ("--json",):
        assert (
            f"more revisions than the {HISTORY_MAX} listed" in node.admin("history", *form).stderr
        )
    assert '- rules: {"users": ["bob"]' in grant(node, outdated, "eve", code=CONFLICT)
    grant(node, fresh, "carl", "--dry-run")
    grant(node, applied, "carl")


def test_seed_files():
    """a node ignores the base in its own files, and copies of them survive the first revision"""
    lab = Cluster(1)
    (node,) = lab.nodes
    servers = {"mcpServers": {"notes": lab.notes}}
    rules_file = lab.save({BASE: FOREIGN_BASE} | allow("ann"))
    node.settings["ERLMCP_MCP_RULES_FILE"] = rules_file
    node.settings["ERLMCP_MCP_SERVERS_FILE"] = lab.save({BASE: FOREIGN_BASE} | servers)
    with lab.serve("notes"):
        validated = node.run("erlmcp", "validate")
        assert validated.returncode == 0, validated
        assert BASE not in validated.stdout + validated.stderr + node.log.text()
        assert BASE not in node.admin("show", "--no-base").output
        outdated = show(node, "--rules")
        os.replace(lab.save(outdated | allow("bob")), rules_file)
        wait_until(lambda: show(node, "--rules", "--no-base") == allow("bob"), WAIT_TIMEOUT_S)
        grant(node, outdated, "eve", code=CONFLICT)
        fresh = show(node, "--rules")
        node.admin("apply", "--servers", lab.save(show(node, "--servers")))
        assert node.admin("diff").output == ""
        grant(node, outdated, "eve", code=CONFLICT)
        grant(node, fresh, "carl")


def test_change_during_a_trial(node):
    """a copy is refused if its part changes while it is on trial, and the difference has no secret"""
    lab = node.lab
    grant(node, {}, "bob")
    with open(lab.gated()[1], encoding="utf-8") as file:
        copy = lab.save(show(node, "--servers") | json.load(file))
    with concurrent.futures.ThreadPoolExecutor() as pool:
        slow = pool.submit(node.admin, "apply", "--servers", copy, code=CONFLICT)
        lab.wait_trials(1)
        node.admin("apply", "--force", *lab.servers(wiki=lab.notes | {"env": {"KEY": "hush"}}))
        output = slow.result().output
    assert "+ mcpServers.wiki" in output
    assert "hush" not in output


def test_message(node):
    """the history and the audit log say why a change was made"""
    grant(node, {}, "bob")
    grant(node, {}, "carl", "--message", "SEC-123 \u202e")
    node.admin("rollback", "--message=too early")
    entries = json.loads(node.admin("history", "--json").output)
    messages = [entry.get("message") for entry in entries]
    assert messages == ["too early", "SEC-123 \u202e", None, None]
    assert "SEC-123 \\u202e" in node.admin("history").output
    wait_until(lambda: "rules: SEC-123" in json.dumps(node.lab.records()), WAIT_TIMEOUT_S)
    for message in "x" * 201, "two\nlines":
        assert "one line" in grant(node, {}, "eve", "--message", message, code=REJECTED)


@pytest.mark.old_formats
def test_stored_base():
    """a base revision that release 0.6.0 has stored as part of the servers is ignored"""
    lab = Cluster(1)
    (node,) = lab.nodes
    current, node.release = node.release, previous_release("erlmcp-admin", version=OLD_FORMATS)
    with lab.serve("notes"):
        servers = lab.save({BASE: FOREIGN_BASE, "mcpServers": {}})
        apply = node.release + "-admin", "apply", "--force", "--servers", servers
        wait_until(
            lambda: node.run(*apply).returncode == 0, WAIT_TIMEOUT_S, "it has a state version"
        )
        node.stop(timeout=60)
        node.release = current
        node.start()
        lab.wait_serving()
        assert show(node, "--servers", "--no-base") == {"mcpServers": {}}
