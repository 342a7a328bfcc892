"""Servers and rules as people write them: stray spaces, large files, the gateway's own entry."""

import json
import os
import pathlib

import pytest

from apply_cluster import REJECTED, Cluster, allow, history
from diagnostics import alarms
from gateway import ERLMCP, Gateway, python, rewrite
from host import previous_release
from lab import WAIT_TIMEOUT_S, wait_until
from mcp import PORT

ITSELF = "leads back to this gateway"
SPACED = {
    "signIn": [" user: ann "],
    "groups": {"dev ": [" ann", "bob"], "dev": ["cy\u00a0"]},
    "rules": [{"groups": [" dev"], "users": ["! bob "], "upstreams": ["notes "], "tools": [" t"]}],
}
CLEAN = {
    "signIn": ["user:ann"],
    "groups": {"dev": ["ann", "bob", "cy"]},
    "rules": [{"groups": ["dev"], "users": ["!bob"], "upstreams": ["notes"], "tools": ["t"]}],
}


def company(people):
    """Return rules in which everyone is in ten groups."""
    everyone = [f"firstname.lastname{n:05}@subsidiary.example.com" for n in range(people)]
    groups = {f"team{k}": everyone for k in range(10)}
    return {"groups": groups, "rules": [{"groups": list(groups), "upstreams": ["notes"]}]}


def may_call(node, user):
    return node.run("erlmcp-admin", "can-i", user, "notes_t").returncode == 0


def output_of(node, *command):
    done = node.run(*command)
    return done.stdout + done.stderr


def create_keys(node, *users):
    for user in users:
        node.admin("key", "create", "--user", user)


@pytest.fixture(name="lab", scope="module")
def lab_fixture():
    with Cluster(1) as lab:
        lab.serve("notes")
        lab.nodes[0].admin("apply", *lab.rules("root"))
        yield lab


def test_spaces_around_names(lab):
    """they change neither the preview nor the access"""
    node = lab.nodes[0]
    create_keys(node, "ann", "bob", "cy")
    spaced = node.admin("apply", "--dry-run", "--rules", lab.save(SPACED)).output
    assert spaced == node.admin("apply", "--dry-run", "--rules", lab.save(CLEAN)).output
    node.admin("apply", "--rules", lab.save(SPACED))
    assert [may_call(node, user) for user in ("ann", "bob", "cy")] == [True, False, True]


def test_names_joined_by_commas(lab):
    """they are refused, and an escaped comma is part of a name"""
    node = lab.nodes[0]
    before = history(node)
    refused = node.admin("apply", "--rules", lab.save(allow("*", "!eve, !mal")), code=REJECTED)
    assert '"!eve, !mal" in "users" is a single name' in refused.output
    assert history(node) == before
    create_keys(node, "CN=eve,O=x", "di")
    node.admin("apply", "--force", "--rules", lab.save(allow("*", "!CN=eve\\,O=x")))
    assert [may_call(node, user) for user in ("CN=eve,O=x", "di")] == [False, True]


def test_first_rules_with_joined_names():
    """a node without a revision refuses them, and takes the corrected file"""
    with Gateway(notes=python("good")) as lab:
        node = lab.nodes[0]
        path = pathlib.Path(lab.directory, "rules.json")
        path.write_text(json.dumps(allow("*", "!eve, !mal")))
        lab.settings.update(ERLMCP_MCP_API_KEYS="true", ERLMCP_MCP_RULES_FILE=str(path))
        lab.start(wait=False)
        lab.wait_serving()
        wait_until(lambda: "a single name" in alarms(node).get("rules_invalid", ""), WAIT_TIMEOUT_S)
        create_keys(node, "eve", "ann")
        path.write_text(json.dumps(allow("*", "!eve", "!mal")))
        wait_until(lambda: "rules_invalid" not in alarms(node), WAIT_TIMEOUT_S)
        lab.wait_listed("notes")
        for user, code in ("eve", 1), ("ann", 0):
            assert node.run("erlmcp-admin", "can-i", user, "notes_greet").returncode == code


def test_rules_of_a_company(lab):
    """5,000 people in ten groups each are valid, can be applied, and can be rolled back to"""
    node = lab.nodes[0]
    last = "firstname.lastname04999@subsidiary.example.com"
    create_keys(node, last)
    path = lab.save(company(5000))
    assert node.run("erlmcp", "validate", "--mcp-rules-file", path).returncode == 0
    node.admin("apply", "--rules", path)
    assert may_call(node, last)
    node.admin("apply", "--rules", lab.save(company(4999)))
    assert not may_call(node, last)
    node.admin("rollback")
    assert may_call(node, last)
    node.admin("apply", "--force", *lab.rules("root"))


@pytest.mark.parametrize("part", ["servers", "rules"])
def test_file_above_the_limit(lab, part):
    """validate and apply both refuse it by name"""
    node = lab.nodes[0]
    servers = {f"s{n}": {"command": "x", "args": ["y" * 100000]} for n in range(11)}
    path = lab.save(company(6000) if part == "rules" else {"mcpServers": servers})
    before = history(node)
    validated = node.run("erlmcp", "validate", f"--mcp-{part}-file", path)
    assert validated.returncode == 78
    assert f"{path}: the {part} take" in validated.stdout + validated.stderr
    applied = node.admin("apply", "--dry-run", f"--{part}", path, code=REJECTED)
    assert f"{path}: the {part} take" in applied.output
    assert history(node) == before


@pytest.mark.old_formats
def test_stored_spaces_and_commas():
    """rules that 0.10.0 has stored stay in force without their spaces, and validate names commas"""
    with Cluster(1) as lab:
        (node,) = lab.nodes
        current, node.release = node.release, previous_release("erlmcp-admin", version="0.10.0")
        lab.serve("notes")
        rules = lab.save(allow("*", "!bob ", "!eve, !mal"))
        assert node.run(node.release + "-admin", "apply", "--rules", rules).returncode == 0
        node.release = current
        node.restart()
        lab.wait_serving()
        lab.wait_listed("notes")
        create_keys(node, "ann", "bob")
        assert may_call(node, "ann")
        assert not may_call(node, "bob")
        assert '"!eve, !mal"' in output_of(node, "erlmcp", "validate", "--online")


def url_of(lab, node=0, path="/mcp"):
    return f"http://{lab.fabric.address(lab.nodes[node].host)}:{PORT}{path}"


def test_gateway_does_not_list_itself():
    """a trial and a running entry fail, through another member, a bridge or a server's endpoint"""
    notes = python("good")
    with Gateway(2, notes=notes) as lab:
        lab.serve("notes")
        node = lab.nodes[0]
        routes = {
            "member": {"url": url_of(lab, 1)},
            "endpoint": {"url": url_of(lab, 0, "/mcp/notes")},
            "bridge": {
                "command": ERLMCP,
                "args": ["stdio", "--connect", url_of(lab)],
                "sandbox": False,
            },
        }
        path = os.path.join(lab.directory, "proposed.json")
        with open(path, "w", encoding="utf-8") as file:
            json.dump({"mcpServers": {"notes": notes, "member": routes["member"]}}, file)
        assert ITSELF in node.admin("apply", "--servers", path, code=REJECTED).output
        rewrite(lab, notes=notes, **routes)
        for name in routes:
            wait_failure(lab, name)


def wait_failure(lab, name):
    wait_until(
        lambda: any(
            ITSELF in output_of(node, "erlmcp-admin", "upstreams", name) for node in lab.nodes
        ),
        WAIT_TIMEOUT_S,
        f"{name} has failed",
    )


def test_two_gateways_do_not_list_each_other():
    """another erlmcp works as an upstream, until the route returns through it"""
    with Gateway(notes=python("good")) as inner:
        inner.serve("notes")
        with Gateway(inner={"url": url_of(inner)}) as outer:
            outer.serve("inner")
            rewrite(inner, notes=python("good"), outer={"url": url_of(outer)})
            wait_failure(inner, "outer")
            assert ITSELF not in outer.nodes[0].admin("upstreams").output
