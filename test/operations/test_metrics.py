"""Metrics and health endpoints during startup, partitions, hostile traffic and shutdown."""

import json
import os
import re
import shutil
import subprocess
import sys

import pytest

from host import needs_strace
from lab import Lab, wait_until
from scrape import OPENMETRICS, Metrics, get, readiness_agrees

HOSTILE_CLIENT = """
import socket, sys
address = (sys.argv[1], 8080)

def ask(text, end=False):
    s = socket.create_connection(address, timeout=50)
    s.sendall(text.encode())
    if end:
        s.shutdown(socket.SHUT_WR)
    received = b""
    while True:
        piece = s.recv(65536)
        if not piece:
            return received.decode()
        received += piece

def crowd(text):  # fill every connection slot, sending this text on each
    taken = []
    for _ in range(300):
        taken.append(socket.create_connection(address, timeout=50))
        try:
            taken[-1].sendall(text.encode())
        except OSError:
            pass  # already evicted
    return taken

head = "GET /livez HTTP/1.1\\r\\nHost: a\\r\\n"
for text in ("", "GET /livez HT", head + "Content-Length: 7\\r\\n\\r\\n",
             (head + "\\r\\n") * 40):
    held = crowd(text)
    answer = ask(head + "Connection: close\\r\\n\\r\\n")
    assert answer.startswith("HTTP/1.1 200 ") and answer.endswith("alive\\n"), (text[:40], answer)
    for one in held:
        one.close()
answer = ask(head + "\\r\\n" + head + "Connection: close\\r\\n\\r\\n")
assert answer.count("HTTP/1.1 200 ") == 2, answer
answer = ask("POST /metrics HTTP/1.1\\r\\nHost: a\\r\\nContent-Length: 3\\r\\n"
             "Transfer-Encoding: chunked\\r\\n\\r\\n0\\r\\n\\r\\n" + head + "\\r\\n")
assert answer.startswith("HTTP/1.1 400 ") and answer.count("HTTP/1.1") == 1, answer
answer = ask("POST /metrics HTTP/1.1\\r\\nHost: a\\r\\nContent-Length: 3\\r\\n"
             "Connection: close\\r\\n\\r\\nabc")
assert answer.startswith("HTTP/1.1 405 ") and "Allow: GET, HEAD" in answer, answer
answer = ask("GET /metrics HTTP/1.1\\nHost: a\\n\\n")
assert answer.startswith("HTTP/1.1 400 "), answer
answer = ask("GET /nothing HTTP/1.1\\r\\nHost: a\\r\\n\\r\\n", end=True)
assert answer.startswith("HTTP/1.1 404 ") and "/readyz" in answer, answer
"""


def check_healthy(lab, node):
    """Check that the node reports every member as reachable."""
    wait_until(lambda: get(node, "/readyz")[0] == 200, 60, "the node is ready")
    metrics = Metrics(node)
    assert metrics.value("erlmcp_serving") == 1, metrics.text
    assert metrics.value("erlmcp_fenced") == 0
    assert metrics.value("erlmcp_partition_active") == 0
    assert metrics.value("erlang_cluster_members") == len(lab.nodes)
    assert metrics.value("erlang_expected_members") == len(lab.nodes)
    for other in lab.nodes:
        assert metrics.value("erlang_up", node=other.name) == 1, other
    assert metrics.value("erlmcp_failure_tolerance") == 1
    assert metrics.value("erlmcp_raft_leader_known") == 1
    return metrics


def increase(before, after, name, **labels):
    """Return a counter's increase. Stalls on a busy machine make absolute values unreliable."""
    return after.value(name, **labels) - before.value(name, **labels)


def check_minority(lab, node, before):
    """Check that the node reports being isolated, fenced, live and not ready, and the detection time."""
    metrics = Metrics(node)
    assert metrics.value("erlmcp_serving") == 0
    assert metrics.value("erlmcp_in_minority") == 1
    assert metrics.value("erlmcp_node_state", state="fenced") == 1
    assert metrics.value("erlang_cluster_members") == 1
    assert metrics.value("erlang_expected_members") == 3
    assert metrics.value("erlang_up", node=node.name) == 1
    for other in lab.others(node):
        assert metrics.value("erlang_up", node=other.name) == 0, other
        assert increase(before, metrics, "erlmcp_member_losses_total", node=other.name) == 1
    assert increase(before, metrics, "erlmcp_partition_detection_seconds_count") == 1
    assert 0.5 < increase(before, metrics, "erlmcp_partition_detection_seconds_sum") < 15
    assert increase(before, metrics, "erlmcp_fence_seconds_count") == 1
    assert metrics.value("erlmcp_partition_active") == 1
    assert increase(before, metrics, "erlmcp_shutdown_countdowns_total", outcome="begun") == 1
    assert get(node, "/livez") == (200, "alive\n")
    code, text = get(node, "/readyz")
    assert code == 503 and text.startswith("not ready: no_majority: "), text
    wait_until(lambda: readiness_agrees(node, "no_majority"), 60, "all reports agree")
    # A leader can step down before its lease ends, and has another remedy until then.
    wait_until(lambda: "expired" in get(node, "/readyz")[1], 60, "the lease has expired")
    code, text = get(node, "/health")
    health = json.loads(text)
    assert code == 503 and health["reason"] == "no_majority" and health["live"], text
    assert health["reachable"] == 1 and health["needed"] == 2 and "RB-008" in health["remedy"]
    return metrics


def check_majority(nodes, lost, before):
    """Check that the nodes serve without `lost`, and that the new leader reports the failover time."""
    takeovers = 0
    for node in nodes:
        metrics = Metrics(node)
        assert metrics.value("erlmcp_serving") == 1
        assert metrics.value("erlang_up", node=lost.name) == 0
        assert metrics.value("erlang_cluster_members") == 2
        assert increase(before[node], metrics, "erlmcp_partition_detection_seconds_count") == 1
        assert increase(before[node], metrics, "erlmcp_raft_leader_changes_total") == 1
        n = increase(before[node], metrics, "erlmcp_takeover_seconds_count")
        takeovers += n
        assert n == metrics.value("erlmcp_raft_is_leader")
        assert n == increase(before[node], metrics, "erlmcp_fence_margin_seconds_count")
        margin = increase(before[node], metrics, "erlmcp_fence_margin_seconds_sum")
        assert n == 0 or margin >= 0.01, margin
        assert json.loads(get(node, "/health")[1])["reason"] == "member_lost"
    assert takeovers == 1


def check_healed(lab, node, before):
    """Check that the node counts one partition with automatic recovery."""
    metrics = check_healthy(lab, node)
    assert increase(before, metrics, "erlmcp_partitions_total") == 1
    assert increase(before, metrics, "erlmcp_partition_recoveries_total", kind="automatic") == 1
    assert metrics.value("erlmcp_partition_recoveries_total", kind="manual") == 0
    assert metrics.value("erlmcp_auto_recovery_success_ratio") == 1
    assert increase(before, metrics, "erlmcp_heal_seconds_count") == 1
    assert increase(before, metrics, "erlmcp_partition_duration_seconds_count") == 1
    report = node.run("erlmcp-admin", "metrics", "runbook").stdout
    assert "Partition Detection Time  < 30 sec" in report and "NO" not in report, report


def promtool(text):
    """Return the output of `promtool check metrics`, or "" if promtool is not installed."""
    if not shutil.which("promtool"):
        return ""
    done = subprocess.run(
        ["promtool", "check", "metrics"],
        input=text,
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    return done.stdout + done.stderr


@pytest.fixture
def lab():
    with Lab(3) as lab:
        yield lab


def test_partition_metrics(lab):
    """metrics report partition detection, fencing, failover and recovery"""
    lab.start()
    leader = lab.leader()
    others = lab.others(leader)
    before = {node: check_healthy(lab, node) for node in lab.nodes}
    lab.isolate(leader)
    lab.wait_until(
        lambda: Metrics(leader).value("erlmcp_fenced") == 1,
        60,
        f"{leader} reports that it is fenced",
    )
    lab.wait_until(
        lambda: Metrics(leader).value("erlang_cluster_members") == 1,
        60,
        f"{leader} cannot reach either peer",
    )
    metrics = check_minority(lab, leader, before[leader])
    assert promtool(metrics.text) == "", promtool(metrics.text)
    lab.wait_serving(*others, timeout=60)
    check_majority(others, leader, before)
    lab.heal()
    lab.wait_fully_connected(timeout=60)
    for node in lab.nodes:
        lab.wait_until(
            lambda node=node: increase(before[node], Metrics(node), "erlmcp_in_sync_seconds_count")
            == 1,
            60,
            f"{node} reports all members in sync",
        )
        check_healed(lab, node, before[node])


def test_manual_recovery_metrics(lab):
    """operator intervention during a partition counts as a manual recovery"""
    lab.start()
    first, second, third = lab.nodes
    lab.isolate(third)
    lab.wait_until(
        lambda: all(Metrics(n).value("erlmcp_partition_active") == 1 for n in (first, second)),
        60,
        f"{first} and {second} have lost {third}",
    )
    first.eval("erlmcp_cluster_coordinator:reset_cluster_state().")
    lab.heal()
    lab.wait_fully_connected(timeout=60)

    def recoveries(node, kind):
        return Metrics(node).value("erlmcp_partition_recoveries_total", kind=kind)

    lab.wait_until(
        lambda: recoveries(first, "manual") == 1, 60, f"{first} counts a manual recovery"
    )
    lab.wait_until(
        lambda: recoveries(second, "automatic") > 0, 60, f"{second} counts an automatic recovery"
    )
    assert recoveries(second, "manual") == 0
    metrics = Metrics(first)
    assert metrics.value("erlmcp_manual_recovery_seconds_count") == 1
    assert metrics.value("erlmcp_runbook_target", metric="manual_recovery_seconds") == 300
    assert metrics.value("erlmcp_runbook_value", metric="manual_recovery_seconds") < 300


def test_http_endpoint():
    """the HTTP port serves OpenMetrics and withstands hostile clients"""
    with Lab(1, ERLMCP_HTTP_MAX_CONNECTIONS="1") as lab:
        lab.start()
        node = lab.nodes[0]
        code, text = get(node, "/metrics", OPENMETRICS)
        assert code == 200 and text.endswith("\n# EOF\n"), text[-200:]
        assert "# TYPE erlmcp_partitions counter\n" in text
        assert "# UNIT process_cpu_seconds seconds\n" in text
        assert Metrics(node).value("node_network_receive_errors_total", device="lo") == 0
        done = node.shell(sys.executable, "-c", HOSTILE_CLIENT, lab.fabric.address(node.host))
        assert done.returncode == 0, done.stderr
        metrics = Metrics(node)
        assert metrics.value("erlmcp_http_requests_total", code="405") == 1
        assert metrics.value("erlmcp_http_requests_total", code="404") == 1
        assert metrics.value("erlmcp_http_evicted_connections_total") > 0
        assert metrics.value("erlmcp_loading") == 0
        # Retry, because a single scrape can be slow on a busy machine.
        lab.wait_until(
            lambda: Metrics(node).value("erlmcp_scrape_render_seconds") < 0.1,
            60,
            "metrics render within 100 ms",
        )
        lab.wait_until(
            lambda: Metrics(node).value("erlmcp_data_disk_free_bytes"),
            60,
            "free disk space is reported",
        )


# Pause the peers to block leadership transfer, send SIGTERM to the node, and poll until its port
# closes. Print each distinct response once.
POLL_SHUTDOWN = """
import http.client, json, os, signal, sys

def ask(path):
    connection = http.client.HTTPConnection(sys.argv[1], 8080, timeout=50)
    connection.request("GET", path)
    answer = connection.getresponse()
    text = answer.read().decode()
    connection.close()
    if path == "/health":
        health = json.loads(text)
        text = f"{health['live']} {health['ready']} {health['reason']}"
    return f"{path} {answer.status} {text.strip()}"

responses = [""]
while not responses[0].startswith("/readyz 200"):  # a loaded machine can stall the node briefly
    responses = [ask("/readyz").split(":")[0]]
for other in sys.argv[3:]:
    os.kill(int(other), signal.SIGSTOP)
os.kill(int(sys.argv[2]), signal.SIGTERM)
try:
    while True:
        for path in ("/livez", "/readyz", "/health"):
            now = ask(path)
            if now not in responses:
                responses.append(now)
except (OSError, http.client.HTTPException):
    print("\\n".join(responses))
"""


def test_health_during_shutdown(lab):
    """a stopping node reports live but not ready until it exits"""
    lab.start()
    node = lab.leader()
    done = node.shell(
        sys.executable,
        "-c",
        POLL_SHUTDOWN,
        lab.fabric.address(node.host),
        *[str(one.pid()) for one in [node, *lab.others(node)]],
    )
    assert node.wait_exit() == 0
    report = done.stdout.splitlines()
    assert done.returncode == 0, done.stderr
    assert report[0] == "/readyz 200 ready", report
    # The node reports "stopping" instead of "draining" once the paused peers have left it fenced.
    stopping = [line for line in report[1:] if "draining" in line or "stopping" in line]
    assert [
        line
        for line in stopping
        if line.startswith(
            ("/readyz 404 not ready: draining: ", "/readyz 503 not ready: stopping: ")
        )
    ], report
    assert "/livez 200 alive" in report, report
    # The signal is handled in a later loop iteration. After that, the node never reports ready.
    after = report[report.index(stopping[0]) :]
    assert not [line for line in after if "ready: ok" in line or " ok" in line], report


# Poll until the node is ready. Print each distinct response once.
POLL_STARTUP = """
import http.client, json, sys, time

def ask(path):
    connection = http.client.HTTPConnection(sys.argv[1], 8080, timeout=50)
    connection.request("GET", path)
    answer = connection.getresponse()
    text = answer.read().decode()
    if path == "/health":
        health = json.loads(text)
        text = f"{health['live']} {health['ready']} {health['reason']}"
    if path == "/metrics":
        text = [line for line in text.splitlines() if line.startswith("erlmcp_loading ")][0]
    return f"{path} {answer.status} {text.split(': the ')[0].strip()}"

responses = []
end = time.monotonic() + 90
while not any(line.startswith("/readyz 200") for line in responses) and time.monotonic() < end:
    for path in ("/livez", "/health", "/metrics", "/readyz"):
        try:
            now = ask(path)
        except (OSError, http.client.HTTPException):
            break  # the port is not open yet, or is being transferred to the event loop
        if now not in responses:
            responses.append(now)
print("\\n".join(responses))
"""

SEGMENT = re.compile(r"\d+-\d+")  # a closed log segment


def slow_to_open(path):
    """Return a command prefix that delays the first open of this file by four seconds."""
    return (
        "strace",
        "-D",
        "-f",
        "-qqq",
        "-o",
        "/dev/null",
        "-P",
        path,
        "-e",
        "trace=openat",
        "-e",
        "signal=none",
        "-e",
        "inject=openat:delay_enter=4000000:when=1",
    )


def restart_slowly(lab):
    """Start the only node, restart it with a log that is slow to load, and return it."""
    lab.start()
    node = lab.nodes[0]
    node.stop()
    log = os.path.join(node.data, "raft")
    first = sorted(name for name in os.listdir(log) if SEGMENT.fullmatch(name))[0]
    node.start(under=slow_to_open(os.path.join(log, first)))
    return node


def test_health_during_loading():
    """a node that is loading its state reports live but not ready"""
    needs_strace()
    with Lab(1) as lab:
        node = restart_slowly(lab)
        done = node.shell(
            sys.executable, "-c", POLL_STARTUP, lab.fabric.address(node.host), timeout=150
        )
        report = done.stdout.splitlines()
        assert done.returncode == 0, done.stderr
        loading = [line for line in report if "loading" in line and not line.startswith("/metrics")]
        assert [
            line for line in loading if line.startswith("/readyz 503 not ready: loading")
        ], report
        assert [
            line for line in loading if line.startswith("/health 503 True False loading")
        ], report
        assert "/livez 200 alive" in report and "/metrics 200 erlmcp_loading 1" in report, report
        assert report[-1].startswith("/readyz 200 ready"), report
        assert Metrics(node).value("erlmcp_loading") == 0
        assert Metrics(node).value("erlmcp_load_seconds") > 1


def test_commands_during_loading():
    """a node that is loading its state reports that to commands, and serves them afterward"""
    needs_strace()
    with Lab(1) as lab:
        node = restart_slowly(lab)
        wait_until(
            lambda: "is loading" in node.run("erlmcp", "eval", "1.").stderr,
            60,
            "the node reports that it is loading",
        )
        lab.wait_serving(timeout=60)
        assert node.run("erlmcp", "eval", "1.").stdout == "1\n"
