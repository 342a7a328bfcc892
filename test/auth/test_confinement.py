"""Attacks on the documented rules, with the real filesystem and GitHub servers, and the checks of `apply`."""

import json
import re

import pytest

import guides
import team
from catalog import upstream
from confined_servers import ConfinedServers, file_attacks, github_attacks, github_calls
from diagnostics import alarms
from gateway import REJECTED, Gateway
from lab import wait_until

GUIDE, SERVERS = "guides/argument-rules.md", "The filesystem and GitHub servers"
ATTACKS = file_attacks() + github_attacks()
BELOW_DOCS = {"pattern": r"^/srv/docs(/\w[\w.-]*)+$"}


def rule(tools, **properties):
    return {
        "users": ["carol", "dan"],
        "upstreams": ["*"],
        "tools": tools,
        "arguments": {"properties": properties, "required": list(properties)},
    }


def wait_for_alarm(node, is_active):
    wait_until(lambda: ("rule_ineffective" in alarms(node)) == is_active, 60, "the alarm changes")


@pytest.fixture(name="lab", scope="module")
def serve_real_servers(tmp_path_factory):
    with ConfinedServers(tmp_path_factory.mktemp("srv")) as lab:
        yield lab.serve("files", "github")


@pytest.fixture(name="carol", scope="module")
def contractor(lab):
    return team.User(lab.nodes[0], "carol", groups="contractors")


def test_attacks_succeed_without_constraints(lab, carol):
    """the control: with full access, each attacked tool leaves the directory or repository"""
    lab.apply([{"users": ["carol"], "upstreams": ["*"]}])
    for tool in {tool for tool, _ in ATTACKS}:
        assert any(lab.escapes(carol, *attack) for attack in ATTACKS if attack[0] == tool), tool


def test_guide_confines_both_servers(lab, carol):
    """the guide's rules allow ordinary work, and of the attacks only the link that it names succeeds"""
    files, github = map(json.loads, guides.blocks(GUIDE, "json", SERVERS))
    (warnings,) = guides.blocks(GUIDE, "text", SERVERS)
    report = lab.apply(files + github)
    assert re.findall("warning: rule.*", report) == warnings.splitlines()
    lab.call(carol, "write_file", {"path": "/srv/docs/b", "content": "a draft"})
    assert "a draft" in lab.call(carol, "read_text_file", {"path": "/srv/docs/b"})
    assert "a draft" in lab.call(carol, "read_multiple_files", {"paths": ["/srv/docs/b"]})
    assert "unknown property tail" in lab.call(
        carol, "read_text_file", {"path": "/srv/docs/b", "tail": 1}
    )
    assert "must match" in lab.call(carol, "write_file", {"path": "/srv/docs", "content": "x"})
    assert "[FILE] b" in lab.call(carol, "list_directory", {"path": "/srv/docs"})
    for tool, method in ("get_file_contents", "GET"), ("push_files", "PATCH"):
        assert not lab.escapes(carol, tool, github_calls("docs")[tool])
        assert method in lab.api_log.read_text()
    assert lab.escaping_tools(carol, ATTACKS) == set()
    (lab.root / "docs/link").symlink_to("../prod")
    assert lab.escapes(carol, "read_text_file", {"path": "/srv/docs/link/a"})


def test_constraints_of_the_introduction(lab, carol):
    """each constraint in the guide to rules on arguments holds on a real tool's argument"""
    whole, fragment = guides.blocks(GUIDE, "json")[:2]
    common = {
        **json.loads(f"{{{fragment}}}")["arguments"]["properties"],
        **json.loads(whole)["rules"][-1]["arguments"]["properties"],
    }
    table = guides.section(GUIDE, "Other constraints")
    several, family, directory, file, items = (
        json.loads(f"{{{row}}}") for row in re.findall(r'\| `(".+)` \|', table)
    )
    for repo, constraint in ("docs", {}), ("website", several), ("docs-a", family):
        properties = {**common, **constraint}
        lab.apply(
            [
                rule(["push_files"], **properties),
                rule(["create_or_update_file"], **properties, **file),
            ]
        )
        assert not lab.escapes(carol, "push_files", github_calls(repo)["push_files"], repo)
        assert "PATCH" in lab.api_log.read_text()
        attacks = [attack for attack in github_attacks(repo) if attack[0] != "get_file_contents"]
        assert lab.escaping_tools(carol, attacks, repo) == set()
    lab.apply(
        [
            rule(["read_text_file", "read_media_file", "write_file"], **directory),
            rule(["read_multiple_files"], paths=items["repos"]),
        ]
    )
    assert "a manual" in lab.call(carol, "read_text_file", {"path": "/srv/docs/a"})
    assert lab.escaping_tools(carol, file_attacks()) == set()


def test_example_of_the_reference(lab, carol):
    """the reference's rules give everyone one directory, and no more"""
    (example,) = guides.blocks("guides/access-control.md", "json", "The rules file")
    lab.apply(json.loads(example.replace("/srv/public", "/srv/docs"))["rules"])
    assert "a manual" in lab.call(carol, "read_text_file", {"path": "/srv/docs/a"})
    assert lab.escaping_tools(carol, file_attacks()) == set()


def test_read_only_example(lab):
    """the rule in the guide to adding a server lets developers read every file, but change none"""
    (example,) = (b for b in guides.blocks("guides/add-a-server.md", "json") if "read_*" in b)
    lab.apply([{**json.loads(example), "upstreams": ["files"]}])
    tools = lab.escaping_tools(team.User(lab.nodes[0], "erin", groups="dev"), file_attacks())
    assert tools == {"read_text_file", "read_media_file", "read_multiple_files", "list_directory"}


def test_warning_has_a_value_that_escapes(lab, carol):
    """the value in the warning about `..` passes the rule and leaves the repository"""
    report = lab.apply([rule(["get_file_contents", "push_files"], repo={"pattern": "^docs.*$"})])
    assert report.count("^docs.*$") == 1
    value = json.loads(re.search('the pattern for "repo" admits (".*?"),', report)[1])
    assert lab.escapes(carol, "push_files", github_calls(value)["push_files"])


def test_ineffective_rule(lab, carol):
    """a rule on an argument that a tool lacks is rejected; in force, it denies that tool, raises an alarm and blocks no change"""
    node = lab.nodes[0]
    flawed = rule(["read_*", "move_file"], path=BELOW_DOCS)
    narrowed = {**flawed, "users": ["carol"], "tools": ["read_*"]}
    lab.apply([{"users": ["carol"], "upstreams": ["files"]}])
    problem = 'tool "read_multiple_files" of files is not confined: it has no argument "path"'
    assert problem in lab.apply([narrowed], code=REJECTED)
    assert problem in lab.apply([flawed], "--force")
    attack = {"path": "/srv/docs/a", "paths": ["/srv/prod/a"]}
    assert not lab.escapes(carol, "read_multiple_files", attack)
    assert "a manual" in lab.call(carol, "read_text_file", {"path": "/srv/docs/a"})
    wait_for_alarm(node, True)
    assert problem in lab.apply(
        [{"users": ["erin"], "upstreams": ["github"]}, flawed], "--check-all"
    )
    lab.apply([narrowed])
    wait_until(lambda: problem in alarms(node).get("rule_ineffective", ""), 60, "the new text")
    lab.apply([{**narrowed, "users": ["carol", "erin"]}], code=REJECTED)
    lab.apply([{**narrowed, "tools": ["read_text_file"]}])
    wait_for_alarm(node, False)
    node.admin("rollback")
    wait_for_alarm(node, True)


def test_withdrawal_from_a_large_rule(lab):
    """removing one of many users is accepted, and does not hide a flaw in another rule"""
    users = [f"user{i}" for i in range(200)]
    flawed = {**rule(["read_*"], path=BELOW_DOCS), "users": users, "groups": users[:20]}
    narrowed = {**flawed, "users": users[1:]}
    lab.apply([flawed], "--force")
    report = lab.apply([narrowed, rule(["move_file"], path=BELOW_DOCS)], code=REJECTED)
    assert 'rule 2: tool "move_file" of files is not confined' in report
    lab.apply([narrowed])


def test_preview_escapes_names(lab):
    """control characters in a rule do not reach the terminal"""
    odd = rule(["read_text_file", "a\u009b"], **{"b\u009b": {"pattern": "c\u009b"}})
    report = lab.apply([odd], "--force", "--dry-run")
    assert "matches nothing" in report
    assert "\u009b" not in report


def test_costly_schemas_hide_nothing(tmp_path):
    """schemas that exhaust the comparison neither hide another server's flaw nor clear the alarm"""

    def apply(rules, *options, code=0):
        path = tmp_path / "rules.json"
        path.write_text(json.dumps({"rules": rules}))
        done = node.admin("apply", "--rules", str(path), *options, code=code)
        return done.stdout + done.stderr

    def server(name, count, schema):
        schema = {"type": "object", **schema}
        tools = [{"name": f"{name}{i}", "inputSchema": schema} for i in range(count)]
        return upstream(name, tools, {"state": "shared"})

    levels = {
        name: {"allOf": [{"$ref": f"#/$defs/{to}"}] * 12} for name, to in ("ab", "bc", "cd", "de")
    }
    costly = server("a", 70, {"$ref": "#/$defs/a", "$defs": {**levels, "e": {}}})
    every, one, flawed = (rule([name], path=BELOW_DOCS) for name in ("a*", "a0", "z0"))
    with Gateway(a=costly, z=server("z", 1, {"properties": {"paths": {}}})) as lab:
        node = lab.serve("a", "z").nodes[0]
        assert "is not confined" in apply([every, flawed], code=REJECTED)
        assert "cannot be compared" in apply([one], code=REJECTED)
        apply([one, flawed], "--force")
        wait_for_alarm(node, True)
        apply([{**one, "users": ["carol"]}])
        wait_until(lambda: "no longer" in alarms(node).get("rule_ineffective", ""), 60, "it stays")


def test_alarm_follows_the_catalog(tmp_path):
    """a rule for unknown tools gets a warning, and the alarm if they turn out not to fit"""

    def apply_server(entry, *options, code=0):
        path = tmp_path / "servers.json"
        path.write_text(json.dumps({"mcpServers": {"files": entry}}))
        done = node.admin("apply", "--servers", str(path), *options, code=code)
        return done.stdout + done.stderr

    def server(argument):
        schema = {"type": "object", "properties": {argument: {}}}
        return upstream("files", [{"name": "read", "inputSchema": schema}], {"state": "shared"})

    rules = tmp_path / "rules.json"
    rules.write_text(json.dumps({"rules": [rule(["read"], path=BELOW_DOCS)]}))
    with Gateway(files={"command": "false"}) as lab:
        node = lab.serve().nodes[0]
        together = apply_server(server("paths"), "--rules", str(rules), code=REJECTED)
        assert "is not confined" in together
        assert (
            "the tools of files are not known" in node.admin("apply", "--rules", str(rules)).stdout
        )
        assert "is not confined" in apply_server(server("paths"))
        wait_for_alarm(node, True)
        apply_server(server("path"))
        wait_for_alarm(node, False)


def test_new_tool_is_not_granted(tmp_path):
    """a rule does not grant a server's new tool that it cannot confine, and validate says so"""

    def apply(**arguments):
        tools = [
            {"name": name, "inputSchema": {"type": "object", "properties": {argument: {}}}}
            for name, argument in arguments.items()
        ]
        path = tmp_path / "servers.json"
        entry = upstream("files", tools, {"state": "shared"})
        path.write_text(json.dumps({"mcpServers": {"files": entry}}))
        node.admin("apply", "--servers", str(path), "--rules", str(rules))

    def call(user, tool):
        arguments = {"path": "/srv/docs/a", "paths": ["/srv/prod/a"]}
        return user.request("tools/call", name=f"files_{tool}", arguments=arguments)["result"]

    rules = tmp_path / "rules.json"
    for_dan = {**rule(["read_many"], paths={"const": ["/srv/prod/a"]}), "users": ["dan"]}
    rules.write_text(json.dumps({"rules": [rule(["read_*"], path=BELOW_DOCS), for_dan]}))
    with Gateway(files=upstream("files", [], {"state": "shared"})) as lab:
        lab.settings.update(team.SETTINGS)
        node = lab.nodes[0]
        lab.serve("files")
        apply(read_file="path")
        assert node.run("erlmcp", "validate", "--online").returncode == 0
        apply(read_file="path", read_many="paths")
        wait_for_alarm(node, True)
        done = node.run("erlmcp", "validate", "--online")
        assert done.returncode == 78
        assert 'rule 1: tool "read_many" of files is not confined' in done.stdout

        carol, dan = (team.User(node, name) for name in ("carol", "dan"))
        assert not call(carol, "read_file").get("isError")
        assert "until an operator corrects it" in str(call(carol, "read_many"))
        assert not call(dan, "read_many").get("isError")
        assert "is ineffective" in node.admin("can-i", "carol", "files_read_many", code=1).text
