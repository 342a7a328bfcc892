"""`erlmcp-admin logs`, crash reports and runbook RB-011. See doc/troubleshooting/incidents.md."""

import json
import os
import shlex

import literate
from gateway import Gateway
from lab import THOROUGH, server_path, wait_until
from roaming_client import RoamingClient

SECRET = "hunter2-hunter2"


def faulty(**settings):
    return {
        "command": "python3",
        "args": [server_path("faulty_server.py")],
        "sandbox": False,
        "env": {"API_TOKEN": SECRET},
        **settings,
    }


def set_fault(lab, fault):
    path = os.path.join(lab.directory, "fault")
    with open(path + ".new", "w", encoding="utf-8") as file:
        file.write(fault)
    os.replace(path + ".new", path)


def follow_runbook(node, step, code=0):
    """Run a block of RB-011 until it has this exit code and the output that the runbook shows."""
    blocks = literate.blocks_of(os.path.join(literate.RUNBOOKS, "RB-011-failing-upstream.md"))
    block = next(one for one in blocks if one.name == f"RB-011.{step}")

    def matches():
        runs = [node.run(*shlex.split(command)) for command in block.script.splitlines()]
        output = "".join(run.stdout + run.stderr for run in runs)
        why = block.mismatch(max(run.returncode for run in runs) - code, output)
        print(f"# {block.name}: {why or 'passed'}\n{output}", flush=True)
        return why is None

    wait_until(matches, 60, block.name)


def logs(node, *arguments):
    """Return the output of `erlmcp-admin logs`. Its query may time out on a loaded machine."""

    def attempt():
        run = node.run("erlmcp-admin", "logs", *arguments)
        if run.returncode != 0:
            print(f"# {run.stderr.strip()}", flush=True)
        return run.returncode == 0 and run

    return wait_until(attempt, 60, "the node responds").stdout


def entries(node, *options):
    return [json.loads(line) for line in logs(node, "tickets", "--json", *options).splitlines()]


def alarms(node):
    return [
        line
        for line in node.run("erlmcp-admin", "cluster", "status").stdout.splitlines()
        if "ALARM" in line
    ]


def test_logs_and_crash_reports():
    """a crash is explained despite floods, and output is redacted, escaped and kept from other clients"""
    lab = Gateway(tickets=faulty(), common=faulty(state="shared"))
    set_fault(lab, "crash")
    with lab.serve():
        node = lab.nodes[0]
        follow_runbook(node, "upstreams", code=1)
        follow_runbook(node, "crash")
        wait_until(
            lambda: node.log.grep(r"warning.*MCP server tickets:   \| Traceback"),
            60,
            "the traceback is logged",
        )
        set_fault(lab, "")
        wait_until(
            lambda: len(node.log.grep(r"MCP server \w+: 1 tool")) >= 2, 90, "both upstreams start"
        )
        follow_runbook(node, "verify")

        crashing, noisy = RoamingClient(lab), RoamingClient(lab)
        error = crashing.texts(
            0, "tickets_work", say="noise\n", times=5000, crash=f"bad {SECRET} \x1b[2J"
        )[0]
        assert "ValueError" not in error
        assert r"ValueError: bad [redacted] \x1b[2J" in logs(node, "tickets")
        cut = "\x1b[0m" * 2045 + SECRET  # the node reads 8,191 bytes of a line
        assert noisy.texts(0, "tickets_work", say=cut + "\nafter the cut\n", times=1) == ["done"]
        wait_until(lambda: "after the cut" in logs(node, "tickets"), 60, "the output is recorded")
        assert SECRET[:7] not in logs(node, "tickets")
        for _ in range(3):
            result = noisy.texts(0, "tickets_work", say="x" * 1000 + "\n", times=200)
            assert result == ["done"], result
        text = logs(node, "tickets")
        assert (
            r"| ValueError: bad [redacted] \x1b[2J" in text
            and SECRET not in text
            and "\x1b" not in text
        ), text[-2000:]

        crash = next(
            entry
            for entry in entries(node)
            if entry["event"] == "exit" and "ValueError" in entry["text"]
        )
        own = entries(node, "--pid", str(crash["pid"]), "--node", crash["node"])
        assert own[0]["event"] == "start" and own[-1] == crash and crash["session"], crash
        assert entries(node, "--pid", str(crash["pid"]), "--tail", "2") == own[-2:], own[-2:]
        wait_until(
            lambda: "no such upstream" in node.run("erlmcp-admin", "logs", "ticket").stderr,
            60,
            "a typo is reported",
        )

        error = noisy.texts(0, "common_work", crash="private")[0]
        assert "exited with status 1" in error and "private" not in error, error
        assert "ValueError: private" in logs(node, "common")


def test_failing_upstream_raises_an_alarm():
    """errors and timeouts raise an alarm, which RB-011 explains and successful calls clear"""
    lab = Gateway(tickets=faulty(timeout=10 if THOROUGH else 60))
    set_fault(lab, "")
    with lab.serve("tickets"):
        node, client = lab.nodes[0], RoamingClient(lab)
        for _ in range(6):
            assert client.texts(0, "tickets_work", code=-32602) == ["as requested"]
        set_fault(lab, "error")
        for _ in range(5):
            assert client.texts(0, "tickets_work") == ["no database"]
        follow_runbook(node, "failing")
        wait_until(
            lambda: "last 5 min: 5 calls, 100% failed"
            in node.run("erlmcp-admin", "upstreams").stdout,
            60,
            "the error rate",
        )
        if THOROUGH:
            set_fault(lab, "hang")
            assert "no response within" in client.texts(0, "tickets_work")[0]
            follow_runbook(node, "timeouts")
            wait_until(
                lambda: any("upstream calls failing: tickets: " in line for line in alarms(node)),
                60,
                "the alarm",
            )

        set_fault(lab, "")
        for _ in range(5):
            assert client.texts(0, "tickets_work") == ["done"]
        follow_runbook(node, "verify")
        wait_until(
            lambda: not any("upstream" in line for line in alarms(node)), 60, "the alarm clears"
        )
