"""Draining: a node that is stopped or taken out of service finishes its calls first."""

import http.client
import os
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab import WAIT_TIMEOUT_S, wait_until
from mcp import PORT
from roaming_client import RoamingClient
from rolling import Cluster
from scrape import readiness_agrees
from stalls import RELAXED_TIMEOUTS, premise

# A busy machine must not fence a node, which would end its drain.
LONG = {**RELAXED_TIMEOUTS, "ERLMCP_DRAIN_TIMEOUT": "1h"}  # a node that waits for its deadline fails the test


def open_gate(lab, name):
    with open(f"{lab.directory}/{name}", "w", encoding="utf-8"):
        pass


def runner(lab, line):
    """Wait until a line has been written, and return the node that ran the call."""
    pid = wait_until(lambda: dict(lab.written()).get(line), WAIT_TIMEOUT_S, f"{line} is written")
    return next(node for node in lab.nodes if node.pid() == pid)


def start_gated(lab, pool, client, entry, tool, line):
    """Start a call that runs until the gate named after its line opens. Returns its future and its node."""
    call = pool.submit(client.texts, lab.nodes.index(entry), tool, line=line, gate=line)
    return call, runner(lab, line)


def wait_for_log(node, pattern):
    wait_until(lambda: node.log.grep(pattern), WAIT_TIMEOUT_S, f"{node} logs {pattern}")


def get(lab, node, path):
    connection = http.client.HTTPConnection(lab.fabric.address(node.host), PORT, timeout=WAIT_TIMEOUT_S)
    connection.request("GET", path)
    response = connection.getresponse()
    return response, response.read().decode()


@pytest.mark.retry_on_stall
def test_sigterm_finishes_calls():
    """a stopping leader hands over, keeps serving, finishes its calls and then ends listening streams"""
    with ThreadPoolExecutor() as pool, Cluster(**LONG).up() as lab:
        node = lab.leader()
        number = lab.nodes.index(node)
        client = RoamingClient(lab)
        stream = client.stream(number)
        call, _ = start_gated(lab, pool, client, node, "program_write", "running")
        node.signal(signal.SIGTERM)
        wait_for_log(node, "Draining: waiting up to 3[0-9]{3} s for 1 call")

        response, text = get(lab, node, "/readyz")
        assert response.status == 404 and text.startswith("not ready: draining: "), text
        assert "\nerlmcp_draining 1\n" in get(lab, node, "/metrics")[1]
        wait_until(lambda: readiness_agrees(node, "draining"), 60, "all reports agree")
        assert "node stops within" in node.run("erlmcp", "status").stdout
        wait_until(lambda: node.status().get("leader") not in (None, node.name), WAIT_TIMEOUT_S, "leadership moves")
        assert node.run("erlmcp-admin", "drain", "--cancel").returncode == 1

        response = client.request(number, "tools/call", name="program_write", arguments={"line": "late"})
        assert response.getheader("Connection") == "close"
        assert client.listen(number, response)["result"]["content"][0]["text"].strip() == "done"

        open_gate(lab, "running")
        assert call.result()[0].strip() == "done"
        assert node.wait_exit() == 0
        stream.read()  # raises an exception if the stream was cut


@pytest.mark.retry_on_stall
def test_stop_is_announced_to_load_balancers():
    """an idle node that is polled returns 404 before it exits, but not after init:stop(), when fenced or when unpolled"""
    notice = "giving load balancers"
    with Cluster(5, **LONG).up() as lab:
        polled, unpolled, evaluated, fenced, _ = lab.nodes
        assert lab.readyz(polled) == 200
        polled.signal(signal.SIGTERM)
        codes = []
        wait_until(lambda: codes.append(lab.readyz(polled)) or codes[-1] == 0, WAIT_TIMEOUT_S, "the listener closes")
        assert polled.wait_exit() == 0
        premise(codes.count(404) > 3 and polled.log.grep(notice), codes)

        assert unpolled.stop() == 0
        lab.readyz(evaluated)
        evaluated.eval("init:stop().")
        assert evaluated.wait_exit() == 0
        wait_until(lambda: "no_majority" in get(lab, fenced, "/readyz")[1], WAIT_TIMEOUT_S, "the node is fenced")
        assert fenced.stop() == 0
        assert not [node for node in (unpolled, evaluated, fenced) if node.log.grep(notice)]


def test_instance_moves_when_its_calls_finish():
    """a drained node moves an instance after its running call, while a new call waits; --cancel undoes it"""
    with ThreadPoolExecutor() as pool, Cluster(**LONG).up() as lab:
        client = RoamingClient(lab)
        first, owner = start_gated(lab, pool, client, lab.nodes[0], "write", "first")
        number = lab.nodes.index(owner)
        other = lab.others(owner)[0]
        drain = pool.submit(owner.run, "erlmcp-admin", "drain")
        wait_until(lambda: "draining" in other.run("erlmcp-admin", "status").stdout, WAIT_TIMEOUT_S,
                   "the other nodes show the drain")
        second = pool.submit(client.texts, lab.nodes.index(other), "write", line="second")
        wait_until(lambda: owner.status()["drain"]["calls"] == 2, WAIT_TIMEOUT_S, "the new call waits at the owner")
        assert "second" not in dict(lab.written()) and not drain.done()

        open_gate(lab, "first")
        assert first.result() == ["done"]
        texts = second.result()
        assert texts[0] == "done" and "was restarted" in texts[1], texts
        assert runner(lab, "second") is not owner
        assert drain.result().returncode == 0, drain.result()

        assert RoamingClient(lab).texts(number, "write", line="elsewhere") == ["done"]
        assert runner(lab, "elsewhere") is not owner
        assert owner.run("erlmcp-admin", "drain", "--cancel").returncode == 0
        wait_until(lambda: lab.readyz(owner) == 200, WAIT_TIMEOUT_S, "the node is ready again")
        assert RoamingClient(lab).texts(number, "write", line="back") == ["done"]
        assert runner(lab, "back") is owner


@pytest.mark.retry_on_stall
def test_drain_timeout_aborts_nothing():
    """after drain_timeout, waiting calls use the old instance, which exits before its replacement starts"""
    with ThreadPoolExecutor() as pool, Cluster(state="cluster", ERLMCP_DRAIN_TIMEOUT="1", **RELAXED_TIMEOUTS).up() as lab:
        client = RoamingClient(lab)
        first, owner = start_gated(lab, pool, client, lab.nodes[0], "write", "first")
        done = owner.run("erlmcp-admin", "drain")
        assert done.returncode == 1 and "still has 1 call" in done.stderr, done
        assert client.texts(1, "write", line="second") == ["done"]
        assert runner(lab, "second") is owner

        open_gate(lab, "linger")  # the process now ignores EOF and SIGTERM
        open_gate(lab, "first")
        assert first.result() == ["done"]
        assert client.texts(1, "write", line="third")[0] == "done"
        assert runner(lab, "third") is not owner
        assert not os.path.exists(f"{lab.directory}/overlap")
        os.remove(f"{lab.directory}/linger")


def test_listener_closes_under_continuous_calls():
    """a client that ignores /readyz cannot keep a stopping node busy, and its accepted calls finish"""
    with ThreadPoolExecutor() as pool, Cluster(1, **LONG).up() as lab:
        node = lab.nodes[0]
        client = RoamingClient(lab)
        call, _ = start_gated(lab, pool, client, node, "program_write", "0")
        pooled = client.post(0, {"id": 0, "method": "ping"})  # as in nginx's pool of idle connections
        pooled.getresponse().read()
        node.signal(signal.SIGTERM)
        for number in range(1, 200):  # each call starts before the previous one ends
            line = str(number)
            following = pool.submit(client.texts, 0, "program_write", line=line, gate=line)
            wait_until(lambda line=line, following=following: line in dict(lab.written()) or following.done(),
                       WAIT_TIMEOUT_S, "the next call starts or is refused")
            if following.done():
                assert pooled.sock.recv(1) == b""
            open_gate(lab, str(number - 1))
            assert call.result()[0].strip() == "done"
            if following.done():
                break
            call = following
        assert isinstance(following.exception(0), ConnectionError) and line not in dict(lab.written())
        assert node.wait_exit() == 0


def test_limits_of_waiting():
    """a second signal, the deadline and fencing each end the wait for a call that never finishes"""
    with ThreadPoolExecutor() as pool, Cluster(5, **LONG) as lab:
        signaled, expired, fenced, *rest = lab.nodes
        expired.settings["ERLMCP_DRAIN_TIMEOUT"] = "1"
        client = RoamingClient(lab.up())
        for node in (signaled, expired, fenced):
            start_gated(lab, pool, client, node, "program_write", f"stuck{node.host}")

        assert signaled.stop(drain=False) == 0
        assert signaled.log.grep("Stopping immediately: SIGTERM")
        assert expired.run("erlmcp", "stop").returncode == 0 and expired.wait_exit() == 0
        assert expired.log.grep("Not waiting for 1 call.*drain_timeout has expired")

        fenced.signal(signal.SIGTERM)
        wait_for_log(fenced, "Draining: waiting")
        rest[0].kill9()
        assert fenced.wait_exit() == 0
        assert fenced.log.grep("Not waiting for 1 call.*not serving")
