"""How erlmcp-admin treats names, many upstreams and members that do not respond."""

import json
import re

import team
from apply_cluster import Cluster
from catalog import upstream
from diagnostics import bug_report
from gateway import Gateway
from lab import wait_until


def expect(node, command, text, code=0):
    """Repeat a command, which can time out on a busy machine, until it has this code and text."""

    def attempt():
        done = node.admin(*command.split(), code=None)
        print(command, done.returncode, done.output)
        return done.returncode == code and text in done.output and done

    return wait_until(attempt, 60, f"`{command}` prints {text!r}")


def check_lists(node, user):
    listed = expect(node, "can-i ann@example.com", "2 of 4 tools").stdout
    offered = [tool["name"] for tool in user.request("tools/list")["result"]["tools"]]
    assert re.findall(r"(?m)^  (\S+)$", listed) == offered
    expect(node, "can-i ann@example.com --prompt", "  kb_greet\n")
    expect(node, "can-i --anonymous", "0 of 4 tools", code=1)
    keys = expect(node, "key list", "USER").stdout.splitlines()[1:]
    assert [line.split()[1] for line in keys] == ["ann@example.com", "bob", "cy", "dan"]


def check_names(node):
    expect(node, "logs kb_read", "* started")
    assert "notes" not in expect(node, "servers kb_read", "3 tools").stdout
    by_node = json.loads(expect(node, "servers --json wiki", "wiki").stdout)
    assert [entry["name"] for entry in by_node[node.name]] == ["wiki"]
    expect(node, "logs wiki --user bob", "No recent output matches")
    for command, text in [
        ("logs wiki --user bbo", "Did you mean bob?"),
        ("logs wkii", "Did you mean wiki?"),
        ("servers wkii", "Did you mean wiki?"),
        ("can-i ann", "Did you mean ann@example.com?"),
        ("can-i bob kb_raed", "did you mean kb_read?"),
        ("can-i bob read", "did you mean kb_read?"),
        ("can-i bob --tool-set typo", "no such tool set"),
        ("lift-quarantine bbo", "not in quarantine on any member"),
    ]:
        expect(node, command, text, code=1)


def check_partial_answers(node, lost):
    commands = "upstreams", "upstreams --json", "timeline", "logs wiki", "in-flight"
    for command in commands:
        expect(node, command, "")
    lost.kill9()
    for command in commands:
        expect(node, command, lost.name, code=1)
    expect(node, f"timeline --node {node.name}", "starts")
    expect(node, "can-i erin kb_read", "may have a later login", code=2)
    assert f"{lost.name}: no response" in bug_report(node)["summary.txt"]


def test_incomplete_list_of_tools():
    """can-i names the lists that it lacks, and fails if one is not known"""
    wiki = upstream("wiki", ["read"], {"state": "user"})
    with Cluster(1).serve("notes") as lab:
        node = lab.nodes[0]
        rules = lab.save({"rules": [{"groups": ["dev"], "upstreams": ["*"], "tools": ["*"]}]})
        node.admin("apply", "--force", *lab.servers(wiki=wiki), "--rules", rules)
        expect(node, "can-i ann --groups dev", "wiki may list other tools")
        node.admin("apply", "--force", *lab.servers(down={"url": "http://127.0.0.1:1/mcp"}))
        expect(node, "can-i ann --groups dev", "down has not listed its tools", code=1)


def test_names_and_partial_answers():
    """neither an unknown name nor a lost member looks like an empty or complete result"""
    wiki = upstream("wiki", ["read", "search", "write"], {"prefix": "kb_"}, prompts=["greet"])
    rule = {"groups": ["dev"], "upstreams": ["wiki"], "tools": ["!write"], "prompts": ["*"]}
    with Cluster().serve("notes") as lab:
        node = lab.nodes[0]
        rules = lab.save({"rules": [rule]})
        node.admin("apply", "--force", *lab.servers(wiki=wiki), "--rules", rules)
        for name in "dan", "bob", "cy":
            team.create_key(node, name)
        check_lists(node, team.User(node, "ann@example.com", groups="dev").initialize())
        check_names(node)
        check_partial_answers(node, lab.nodes[2])


def test_many_upstreams(tmp_path):
    """many upstreams have one line each, and no failure is left out"""
    tools = [f"tool_number_{i}" for i in range(20)]
    good = {f"good{i}": upstream("good", tools) for i in range(9)}
    bad = {f"bad{i}": {"command": "sh", "args": ["-c", "echo why >&2; exit 7"]} for i in range(2)}
    with Gateway(**good, **bad).serve(*good) as lab:
        node = lab.nodes[0]
        expect(node, "status --json", "`erlmcp-admin upstreams` shows 1 more")
        report = expect(node, "upstreams", "180 tools (of 9 servers)", code=1).stdout
        assert [report.count(name) for name in good] == [1] * len(good)
        assert "bad1: 0 tools" in report
        expect(node, "upstreams good3", "20 tools, 0 resources")
        expect(node, "doctor --json", "bad0, bad1 run without the sandbox", code=2)

        rules = tmp_path / "rules.json"
        rules.write_text('{"rules": []}', encoding="utf-8")
        preview = f"apply --dry-run --force --allow-lockout --rules {rules}"
        summary = expect(node, preview, "full access to good7,").stdout
        assert "full access to good7, full access to good8" in " ".join(summary.split())
