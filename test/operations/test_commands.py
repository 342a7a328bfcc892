"""How erlmcp-admin treats names, many upstreams and members that do not respond."""

import concurrent.futures
import json
import re
import time

import pytest
import team
from apply_cluster import Cluster
from catalog import upstream
from diagnostics import bug_report
from gateway import Gateway
from lab import Lab, wait_until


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


# Each of these names the members that are frozen, and exits with this code.
SURVEYS = {
    "calls": 1,
    "calls --tool notes_read --user nobody": 1,
    "usage": 1,
    "usage --tool notes_read --csv": 64,
    "logs notes": 1,
    "in-flight": 1,
    "log-level --all": 1,
    "upstreams": 1,
    "timeline": 1,
    "doctor": 2,
}
# Each of these names the local node if that is frozen, and exits with this code.
LOCAL_REPORTS = {
    "erlmcp-admin status": 2,
    "erlmcp-admin cluster status": 2,
    "erlmcp-admin cluster sync": 2,
    "erlmcp-admin explain": 2,
    "erlmcp-admin metrics": 2,
    "erlmcp-admin log-level": 2,
    "erlmcp-admin may-stop": 2,
    "erlmcp-admin can-i erin notes_read": 2,
    "erlmcp-admin home list": 2,
    "erlmcp-admin key list": 2,
    "erlmcp-admin user list": 2,
    "erlmcp-admin user show erin": 2,
    "erlmcp-admin secret list": 2,
    "erlmcp-admin history": 2,
    "erlmcp-admin show": 2,
    "erlmcp-admin diff": 2,
    "erlmcp-admin pin notes --diff": 2,
    "erlmcp status": 2,
    "erlmcp ping": 1,
    "erlmcp pid": 2,
    "erlmcp validate": 0,
    "erlmcp validate --online": 78,
}


def freeze(lab, *nodes):
    """Return the first node that is not frozen, once the others serve without those."""
    for node in nodes:
        node.pause()
    others = lab.others(*nodes)
    wait_until(lambda: lab.leader(among=others) in others, 60, "a running node leads")
    lab.wait_serving(*others)
    return others[0]


def test_frozen_members():
    """every command that reports names the frozen members, and no others"""
    with Cluster(5).serve("notes") as lab, concurrent.futures.ThreadPoolExecutor(4) as pool:
        frozen = lab.nodes[3:]
        node = freeze(lab, *frozen)

        def check(command, code):
            def attempt():
                done = node.admin(*command.split(), code=None)
                print(command, done.returncode, done.output)
                pattern = r"(\S+@[\d.]+)(?: did not respond|:? not responding|: EPMD on)"
                named = set(re.findall(pattern, " ".join(done.output.split())))
                return done.returncode == code and named == {one.name for one in frozen}

            wait_until(attempt, 60, f"`{command}` names the frozen members")

        commands = {**SURVEYS, "can-i erin notes_read": 2}
        list(pool.map(check, commands, commands.values()))
        expect(node, f"explain {frozen[0].name}", f"{frozen[0].name} did not respond", code=2)
        for one in frozen:
            one.cont()


@pytest.mark.timing
@pytest.mark.parametrize("tls", [False, True])
def test_reports_end_within_three_seconds(tmp_path, tls):
    """neither frozen members, dropped packets nor a frozen or dead local node delay a report for long"""
    slow = []

    def run(node, command):
        start = time.monotonic()
        done = node.run(*command.split())
        seconds = time.monotonic() - start
        print(f"{seconds:.2f} s: {command}: {done.returncode}")
        if seconds >= 3:
            slow.append((node.name, command, seconds))
        return done

    def check(node, *commands):
        for command in commands:
            run(node, f"erlmcp-admin {command}")

    with Lab(5, tls=tls) as lab, concurrent.futures.ThreadPoolExecutor(4) as pool:
        lab.start()
        frozen, isolated = lab.nodes[3:]
        lab.isolate(isolated)
        node = freeze(lab, frozen, isolated)
        commands = *SURVEYS, f"explain {frozen.name}"
        check(node, *commands, f"bug-report {tmp_path}/first.tar")
        list(pool.map(lambda command: run(node, command), LOCAL_REPORTS))
        check(frozen, *commands, f"bug-report {tmp_path}/second.tar")
        reports = list(pool.map(lambda command: run(frozen, command), LOCAL_REPORTS))
        for (command, code), done in zip(LOCAL_REPORTS.items(), reports, strict=True):
            assert done.returncode == code, (command, done)
            assert frozen.name in done.stdout + done.stderr, (command, done)
        isolated.kill9()
        check(isolated, *SURVEYS)
        frozen.cont()
    assert not slow


@pytest.mark.timing
def test_briefly_stalled_member_is_not_silent():
    """a member may miss the first attempt to connect"""
    with Lab(3) as lab, concurrent.futures.ThreadPoolExecutor() as pool:
        lab.start()
        lab.nodes[1].pause()
        report = pool.submit(lab.nodes[0].admin, "log-level", "--all")
        lab.pass_time(1.5)
        lab.nodes[1].cont()
        assert lab.nodes[1].name in report.result().stdout


def read_pages(node, command, parse):
    """Return the pages of a list, the latest first, by following each one's continuation."""
    pages, option = [], []
    while True:
        done = node.admin(*command.split(), *option)
        pages.append(parse(done.stdout))
        cut = re.search(r"more \w+ than the (\d+) listed; continue with (.*)", done.stderr)
        if cut is None:
            return pages
        assert int(cut[1]) == len(pages[-1])
        option = cut[2].split()


def append_calls(node):
    """Log 23 calls, of which several began at once, and the earliest ended last."""
    times = [(10 + i // 5, 0) for i in range(15)] + [(20 + i, 1) for i in range(3)]
    times += [(i, 50000) for i in range(5)]
    records = [
        {
            "time": f"2026-01-01T00:00:{second:02}.000Z",
            "request_id": f"call-{i:02}",
            "user": "ann",
            "method": "tools/call",
            "node": node.name,
            "duration_ms": duration_ms,
            "outcome": "ok",
        }
        for i, (second, duration_ms) in enumerate(times)
    ]
    with open(node.settings["ERLMCP_AUDIT_LOG"], "a", encoding="utf-8") as log:
        log.writelines(json.dumps(record, separators=(",", ":")) + "\n" for record in records)
    return sorted(records, key=lambda record: record["time"])


def test_cut_lists_continue():
    """a list that is cut says how to continue, and its pages have each record once"""
    script = 'seq 7 >&2; exec "$@"'
    with Cluster(1).serve("notes") as lab:
        node = lab.nodes[0]
        records = append_calls(node)
        for limit in 2, 3, 23:
            command = f"calls --user ann --json --limit {limit}"
            pages = read_pages(node, command, lambda text: json.loads(text)["calls"])
            assert [record for page in reversed(pages) for record in page] == records
            assert {len(page) for page in pages[:-1]} <= {limit}
        listing = json.loads(node.admin("calls", "--user", "ann", "--limit", "4", "--json").stdout)
        until = ["--until", "2026-01-01T00:00:12.001Z~1"]
        assert listing["cut"] == {"shown": 4, "continue_with": until}
        assert " ".join(until) in node.admin("calls", "--user", "ann", "--limit", "4").stderr
        node.admin("usage", *until, code=64)
        node.admin("calls", "--until", until[1] + "x", code=64)

        arguments = ["-c", script, "sh", lab.notes["command"], *lab.notes["args"]]
        node.admin(
            "apply", "--force", *lab.servers(loud={**lab.notes, "command": "sh", "args": arguments})
        )
        lab.wait_listed("loud")
        pid = re.search(r"pid=(\d+).* \| 7", expect(node, "logs loud", "| 7").stdout)[1]
        pages = read_pages(node, f"logs loud --pid {pid} --tail 3", str.splitlines)
        lines = [line for page in reversed(pages) for line in page]
        assert [line[-1] for line in lines if " | " in line] == list("1234567")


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
