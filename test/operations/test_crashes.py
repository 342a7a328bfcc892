"""Crash reports, hang reports and `erlmcp-admin bug-report` (doc/troubleshooting/diagnosing.md)."""

import contextlib
import json
import os
import pathlib
import re
import signal
import socket
import subprocess

import pytest

import team
from diagnostics import bug_report
from gateway import Gateway
from host import previous_release
from lab import COOKIE, Lab, build_directory, server_path, wait_until
from mcp import PORT
from team import User

TOP = pathlib.Path(__file__).parents[2]
DEFECTIVE = "../../test/lab/erlmcp-defects"


@contextlib.contextmanager
def defective_cluster(n_nodes=1, under=(), **settings):
    """Yield the first node of a running cluster, which has the defects of defects.c."""
    # AddressSanitizer would otherwise keep SIGSEGV for itself.
    settings["ASAN_OPTIONS"] = os.environ.get("ASAN_OPTIONS", "") + ":handle_segv=0:handle_sigbus=0"
    with Lab(n_nodes, **settings) as lab:
        node = lab.nodes[0]
        node.release = DEFECTIVE
        os.mkdir(node.hold_points)
        node.start(under)
        for other in lab.others(node):
            other.start()
        lab.wait_serving()
        yield node


def trigger(node, thread, defect):
    node.exit_expected = True
    os.symlink(defect, os.path.join(node.hold_points, thread))


def wait_report(node, name):
    file = pathlib.Path(node.data, name)
    wait_until(lambda: file.exists() and "end of report" in file.read_text("utf-8"), 60, name)
    return file.read_text("utf-8")


def symbolize(report, *symbols, script=TOP / "scripts/symbolize"):
    return subprocess.run(
        [script, "/dev/stdin", *symbols], input=report, capture_output=True, text=True, check=False
    )


def assert_locates(node, report, defect):
    """Check that the first frames of the report resolve to the line of the defect."""
    source = (TOP / "test/lab/programs/defects.c").read_text().splitlines()
    (line,) = (number for number, text in enumerate(source, 1) if text.endswith(f"/* {defect} */"))
    resolved = symbolize("".join(report.splitlines(True)[:11]), node.lab.program(DEFECTIVE))
    assert f"defects.c:{line}\n" in resolved.stdout, resolved


@pytest.mark.parametrize("thread", ["main", "http"])
@pytest.mark.parametrize("defect", ["null", "call", "overflow", "damage", "assert"])
def test_report_locates_the_defect(thread, defect):
    """a crash ends the node with its signal, and the report has the line and all threads, but no data"""
    with defective_cluster(ERLMCP_LOG_FORMAT="json", ERLMCP_UPSTREAM_SANDBOX="on") as node:
        trigger(node, thread, defect)
        assert node.wait_exit() == -(signal.SIGABRT if defect == "assert" else signal.SIGSEGV)
        report = wait_report(node, "crash-report.0")
        assert_locates(node, report, defect)
        assert len(re.findall(r"(?m)^thread \d+", report)) > 8 and "41414141" not in report, report
        wait_until(
            lambda: "end of report" in pathlib.Path(node.log.path).read_text("utf-8"), 30, "the log"
        )
        logged = [json.loads(line) for line in node.log.text().splitlines()]
        assert report.split("\n\n")[0] in "\n".join(entry["text"] for entry in logged)


@pytest.mark.parametrize("stuck", ["reader", "disk"])
def test_stuck_output(stuck, tmp_path):
    """a destination that blocks keeps neither the node alive nor the report from the others"""
    os.mkfifo(tmp_path / "pipe")
    under = ("sh", "-c", f'exec "$@" >{tmp_path}/pipe 2>&1', "sh") if stuck == "reader" else ()
    with open(tmp_path / "pipe", "r+b", buffering=0) as pipe, defective_cluster(
        under=under
    ) as node:
        os.set_blocking(pipe.fileno(), False)
        while pipe.write(b"x"):
            pass
        if stuck == "disk":
            os.mkfifo(node.data + "/crash-report.0")
        trigger(node, "http", "assert")
        assert node.wait_exit() == -signal.SIGABRT
        if stuck == "reader":
            assert "assertion failed" in wait_report(node, "crash-report.0")
        else:
            wait_until(
                lambda: "assertion failed" in pathlib.Path(node.log.path).read_text("utf-8"),
                30,
                "the log",
            )


def test_hang_with_stuck_disk():
    """a hang is logged even if its report file cannot be written"""
    with defective_cluster() as node:
        os.mkfifo(node.data + "/hang-report.0")
        trigger(node, "main", "hang")
        wait_until(lambda: node.log.grep("erlmcp hangs"), 30, "the log")
        node.kill9()


def test_forked_child():
    """a forked child dies of its signal without a report, and leaves the node alone"""
    with defective_cluster() as node:
        trigger(node, "main", "child")
        wait_until(lambda: node.log.grep("the child died of signal 6"), 30, "the child dies")
        node.lab.wait_serving()
        assert not node.log.grep("crashed")


@pytest.mark.parametrize("thread", ["main", "http"])
def test_hang_and_watchdog(thread):
    """the archive locates a hang before and after a watchdog's abort, which the restarted node shows once"""
    with defective_cluster(3) as node:
        peer = node.lab.nodes[1]
        trigger(node, thread, "hang")
        wait_report(node, "hang-report.1")
        files = bug_report(node)
        assert_locates(node, files[f"{node}/hangs.txt"], "hang")
        assert f"{peer}: complete" in files["summary.txt"]

        node.signal(signal.SIGABRT)
        assert node.wait_exit() == -signal.SIGABRT
        wait_report(node, "crash-report.0")
        node.start()
        node.lab.wait_serving()
        files = bug_report(peer)
        assert_locates(node, files[f"{node}/hangs.txt"], "hang")
        assert (
            "such as a watchdog" in files[f"{node}/crashes.txt"]
            and "crash: SIGABRT" in files["timeline.txt"]
        )
        wait_until(
            lambda: "ALARM node crashed" in peer.run("erlmcp-admin", "status").stdout,
            30,
            "the alarm",
        )
        assert 'erlmcp_alarm_active{alarm="crashed"} 1' in node.admin("metrics").text

        node.restart()
        node.lab.wait_serving()
        assert 'erlmcp_alarm_active{alarm="crashed"} 0' in node.admin("metrics").text
        assert peer.admin("timeline", code=None).text.count("crash: SIGABRT") == 1


def test_released_symbols(tmp_path):
    """the released symbols resolve a report of the stripped program, and reject another build's"""
    symbols = subprocess.check_output(
        [TOP / "tools/release/symbols.sh", build_directory(), tmp_path, "1.2.3"], text=True
    )
    subprocess.run(
        ["tar", "-xf", symbols.strip(), "--strip-components=1"], cwd=tmp_path, check=True
    )
    with Lab(1) as lab:
        node = lab.nodes[0]
        node.release = str(tmp_path / "erlmcp")
        subprocess.run(
            ["strip", "--strip-unneeded", "-o", node.release, lab.program("erlmcp")], check=True
        )
        lab.start()
        node.signal(signal.SIGABRT)
        node.wait_exit()
        report = wait_report(node, "crash-report.0")
    assert re.search(
        r"node_main at \S*src/node/main.c:\d+",
        symbolize(report, script=tmp_path / "symbolize").stdout,
    )
    other = symbolize(report.replace("build ID ", "build ID 0"), script=tmp_path / "symbolize")
    assert other.returncode == 1 and "main.c" not in other.stdout


def test_archive_without_quorum():
    """the archive has what a minority can provide, including a member that runs the previous release"""
    with Lab(5) as lab:
        node, old, frozen, *stopped = lab.nodes
        old.release = previous_release()
        lab.start()
        frozen.pause()
        for other in stopped:
            other.kill9()
        wait_until(lambda: node.state() == "fenced", 60, "the quorum is lost")
        files = bug_report(node)
        assert json.loads(files[f"{node}/status.json"])["state"] == "fenced"
        assert "-> fenced" in files[f"{node}/log.txt"] and "quorum" in files[f"{node}/doctor.txt"]
        assert (
            json.loads(files[f"{old}/explain.json"])["node"] == old.name
            and files[f"{old}/flight.log"]
        )
        assert f"{frozen}: no response" in files["summary.txt"]


def test_archive_omits_cookie_length():
    """doctor shows the cookie's length, but the archive, which also has the nodes' addresses, does not"""
    with Lab(1) as lab:
        node = lab.nodes[0]
        assert f"{len(COOKIE)} characters" in node.run("erlmcp-admin", "doctor", "--json").stdout
        assert not re.search(r"(?m)^\w+ +cookie", bug_report(node)[f"{node}/doctor.txt"])


def test_archive_omits_private_values():
    """planted secrets, arguments, results, output, users and addresses reach the node, but not the archive"""
    address = "127.99.88.77"
    server = {
        "command": "python3",
        "args": [server_path("faulty_server.py"), "planted-option"],
        "state": "user",
        "env": {"API_TOKEN": "planted-secret"},
    }
    broken = {"command": "sh", "args": ["-c", "echo planted-startup >&2; exit 1"]}
    with Gateway(3, tickets=server, broken=broken) as lab, contextlib.ExitStack() as clients:
        pathlib.Path(lab.directory, "fault").touch()
        lab.settings.update(
            team.SETTINGS,
            ERLMCP_LOG_LEVEL="debug",
            ERLMCP_MCP_TOKEN="planted-token-0123456789",
            ERLMCP_HTTP_TRUSTED_PROXIES="127.99.88.78",
            ERLMCP_HTTP_MAX_CONNECTIONS="10",
        )
        node, peer, _ = lab.serve("tickets").nodes
        user = User(node, "planted-user", groups="planted-group")
        user.call("tickets_work", say="planted-output\n", other="planted-argument")
        user.request("tools/call", name="planted-tool", arguments={})
        assert "exited with status 1" in str(
            user.request("tools/call", name="tickets_work", arguments={"crash": "planted-result"})
        )
        for _ in range(400):  # the alarm about the connection limit names the busiest client
            clients.enter_context(
                socket.create_connection((lab.fabric.address(node.host), PORT), 30, (address, 0))
            )
        for value in ("planted-user", "planted-result", "ALARM.*planted-startup", address):
            wait_until(
                lambda value=value: any(one.log.grep(value) for one in lab.nodes),
                60,
                f"{value} is logged",
            )

        live = bug_report(peer)
        assert live["summary.txt"].count(": complete") == 3, live["summary.txt"]
        logs = "".join(live[f"{one}/log.txt"] for one in lab.nodes)
        assert re.search(r"MCP server tickets: failed: exited with status 1\n", logs)
        assert re.search(r"MCP request id=[0-9a-f]+-\d+ method=tools/call", logs)
        node.signal(signal.SIGABRT)
        node.wait_exit()
        wait_report(node, "crash-report.0")
        dead = bug_report(node)
        assert "recent log:\n2" in dead[f"{node}/crashes.txt"]
        for name, text in [*live.items(), *dead.items()]:
            for value in ("planted", "127.99.88.", user.key, COOKIE, lab.directory):
                assert value not in text, (name, value)
