"""Draining: a node that is stopped or taken out of service finishes its calls first."""

import http.client
import os
import pathlib
import re
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

from gateway import Gateway
from lab import WAIT_TIMEOUT_S, Log, server_path, wait_until
from mcp import PORT
from roaming_client import Call, RoamingClient
from rolling import SERVER, Cluster
from scrape import readiness_agrees
from stalls import premise

LONG = {"ERLMCP_DRAIN_TIMEOUT": "1h"}  # a node that waits for its deadline fails the test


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
    connection = http.client.HTTPConnection(
        lab.fabric.address(node.host), PORT, timeout=WAIT_TIMEOUT_S
    )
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
        wait_until(
            lambda: node.status().get("leader") not in (None, node.name),
            WAIT_TIMEOUT_S,
            "leadership moves",
        )
        assert node.run("erlmcp-admin", "drain", "--cancel").returncode == 1

        response = client.request(
            number, "tools/call", name="program_write", arguments={"line": "late"}
        )
        assert response.getheader("Connection") == "close"
        assert client.listen(number, response)["result"]["content"][0]["text"].strip() == "done"

        open_gate(lab, "running")
        assert call.result()[0].strip() == "done"
        assert node.wait_exit() == 0
        stream.read()  # raises an exception if the stream was cut


@pytest.mark.retry_on_stall
@pytest.mark.default_timeouts
def test_stop_is_announced_to_load_balancers():
    """an idle node that is polled returns 404 before it exits, but not after init:stop(), when fenced or when unpolled"""
    notice = "giving load balancers"
    with Cluster(5, **LONG) as lab:
        lab.start()  # up() would poll every node
        polled, unpolled, evaluated, fenced, _ = lab.nodes
        wait_until(lambda: lab.readyz(polled) == 200, WAIT_TIMEOUT_S, "the node is ready")
        polled.signal(signal.SIGTERM)
        codes = []
        wait_until(
            lambda: codes.append(lab.readyz(polled)) or codes[-1] == 0,
            WAIT_TIMEOUT_S,
            "the listener closes",
        )
        assert polled.wait_exit() == 0
        premise(codes.count(404) > 3 and polled.log.grep(notice), codes)

        assert unpolled.stop() == 0
        lab.readyz(evaluated)
        evaluated.eval("init:stop().")
        assert evaluated.wait_exit() == 0
        wait_until(
            lambda: "no_majority" in get(lab, fenced, "/readyz")[1],
            WAIT_TIMEOUT_S,
            "the node is fenced",
        )
        assert fenced.stop() == 0
        assert not [node for node in (unpolled, evaluated, fenced) if node.log.grep(notice)]


def test_instance_moves_when_its_calls_finish():
    """a drained node moves an instance after its running call, and runs new calls until then; --cancel undoes it"""
    with ThreadPoolExecutor() as pool, Cluster(**LONG).up() as lab:
        client = RoamingClient(lab)
        first, owner = start_gated(lab, pool, client, lab.nodes[0], "write", "first")
        number = lab.nodes.index(owner)
        other = lab.others(owner)[0]
        drain = pool.submit(owner.run, "erlmcp-admin", "drain")
        wait_until(
            lambda: "draining" in other.run("erlmcp-admin", "status").stdout,
            WAIT_TIMEOUT_S,
            "the other nodes show the drain",
        )
        assert client.texts(lab.nodes.index(other), "write", line="beside") == ["done"]
        assert runner(lab, "beside") is owner
        assert not drain.done()

        open_gate(lab, "first")
        assert first.result() == ["done"]
        texts = client.texts(lab.nodes.index(other), "write", line="second")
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
@pytest.mark.parametrize("state", ["session", "cluster"])
def test_drain_does_not_block_session(state):
    """by default, `erlmcp stop` waits for minutes, names the call that it waits for, and lets others run beside it"""
    with ThreadPoolExecutor() as pool, Cluster(state=state).up() as lab:
        client = RoamingClient(lab)
        first, owner = start_gated(lab, pool, client, lab.nodes[0], "write", "first")
        other = lab.nodes.index(lab.others(owner)[0])
        output = Log(f"{lab.directory}/stop.txt")
        stop = pool.submit(
            owner.shell,
            "sh",
            "-c",
            f"{lab.program('erlmcp')} stop --data-dir {owner.data} 2>{output.path}",
        )
        wait_for_log(owner, "Draining: waiting up to (2[0-9]{2}|300) s for 1 call")
        for line in ("beside", "again"):
            assert client.texts(other, "write", line=line) == ["done"]
            assert runner(lab, line) is owner
        wait_for_log(owner, 'Draining: call .* has been running for .* "write"')
        wait_until(
            lambda: output.grep("running .* write$"), WAIT_TIMEOUT_S, "the command lists the call"
        )

        open_gate(lab, "first")
        assert first.result() == ["done"]
        assert stop.result().returncode == 0
        assert not owner.log.grep("Not waiting")


@pytest.mark.retry_on_stall
@pytest.mark.parametrize("role", [Cluster.follower, Cluster.leader])
def test_call_is_held_near_the_deadline(role):
    """in the last 30 seconds of a drain, a new call waits for the instance's replacement"""
    with ThreadPoolExecutor() as pool, Cluster(ERLMCP_DRAIN_TIMEOUT="30").up() as lab:
        client = RoamingClient(lab)
        first, owner = start_gated(lab, pool, client, role(lab), "write", "first")
        owner.signal(signal.SIGTERM)
        wait_for_log(owner, "Draining: waiting")
        second = pool.submit(
            client.texts, lab.nodes.index(lab.others(owner)[0]), "write", line="second"
        )
        wait_until(
            lambda: owner.status()["drain"]["calls"] == 2,
            WAIT_TIMEOUT_S,
            "the new call waits at the owner",
        )
        assert "second" not in dict(lab.written())
        open_gate(lab, "first")
        assert first.result() == ["done"]
        assert second.result()[0] == "done"
        assert runner(lab, "second") is not owner


@pytest.mark.retry_on_stall
def test_overlapping_calls_do_not_prolong_a_stop():
    """a cluster-wide instance that is never idle moves long before the deadline, and never runs twice"""
    with ThreadPoolExecutor() as pool, Cluster(state="cluster", **LONG).up() as lab:
        client = RoamingClient(lab)
        first, owner = start_gated(lab, pool, client, lab.nodes[0], "write", "first")
        other = lab.nodes.index(lab.others(owner)[0])

        def keep_calling(steps):
            own = RoamingClient(lab)
            while owner.running():
                assert own.texts(other, "write", line=f"steps{steps}", steps=steps)[0] == "done"

        callers = {steps: pool.submit(keep_calling, steps) for steps in (3, 5, 7)}
        for steps in callers:
            runner(lab, f"steps{steps}")
        open_gate(lab, "linger")
        owner.signal(signal.SIGTERM)
        open_gate(lab, "first")
        assert owner.wait_exit() == 0
        for caller in (first, *callers.values()):
            caller.result()
        assert not os.path.exists(f"{lab.directory}/overlap")
        os.remove(f"{lab.directory}/linger")


@pytest.mark.retry_on_stall
def test_stop_commands_that_wait_less():
    """init:stop() waits for 30 seconds, and `erlmcp stop --now` not at all, even if the node is already stopping"""
    with ThreadPoolExecutor() as pool, Cluster(**LONG).up() as lab:
        evaluated, hurried, _ = lab.nodes
        client = RoamingClient(lab)
        for node in (evaluated, hurried):
            start_gated(lab, pool, client, node, "program_write", f"stuck{node.host}")
        evaluated.eval("init:stop().")
        wait_for_log(evaluated, "Draining: waiting up to ([12]?[0-9]|30) s")
        for node in (hurried, evaluated):
            assert node.run("erlmcp", "stop", "--now").returncode == 0
            assert node.wait_exit() == 0
        assert evaluated.log.grep("Stopping immediately")


@pytest.mark.retry_on_stall
def test_tasks_and_questions_get_a_short_wait():
    """a task, or an unanswered question that a node asks or relays, ends the wait after 30 seconds; other calls do not"""
    upstreams = {
        "tasks": {"command": "python3", "args": ["-B", server_path("task_server.py"), "session"]},
        "plain": {"command": "python3", "args": [SERVER]},
    }
    with Gateway(5, **upstreams) as lab:
        lab.settings.update(LONG)
        lab.serve(*upstreams).wait_fully_connected()
        with_task, asking, relaying, with_call, _ = lab.nodes
        tasked, asked, patient = (RoamingClient(lab) for _ in range(3))
        wait_until(
            lambda: all(map(tasked.is_ready, range(5))), WAIT_TIMEOUT_S, "all nodes are ready"
        )
        response = tasked.request(
            0, "tools/call", name="tasks_job", arguments={"name": "a", "hold": True}, task={}
        )
        assert "task" in tasked.listen(0, response)["result"]
        asked.listen(
            1, asked.request(1, "tools/call", name="tasks_log", arguments={"name": "b"})
        )  # places the instance
        question = Call(lab, asked, "tasks_job", 2, name="b", ask=1)
        assert question.next_message()["method"] == "elicitation/create"
        call = Call(lab, patient, "plain_write", 3, line="long", gate="long")

        for node in (with_call, relaying):
            node.signal(signal.SIGTERM)
        with ThreadPoolExecutor() as pool:
            drain = pool.submit(asking.run, "erlmcp-admin", "drain")
            assert with_task.stop() == 0
            assert "still has 1 call" in drain.result().stderr
        assert relaying.wait_exit() == 0
        for node in (with_task, relaying):
            assert node.log.grep(
                "Not waiting for 1 call.*only tasks and unanswered input requests remain"
            )
        open_gate(lab, "long")
        assert call.next_message()["result"]["content"][0]["text"] == "done"
        assert with_call.wait_exit() == 0


@pytest.mark.retry_on_stall
def test_drain_timeout_aborts_nothing():
    """after drain_timeout, waiting calls use the old instance, which exits before its replacement starts"""
    with ThreadPoolExecutor() as pool, Cluster(
        state="cluster", ERLMCP_DRAIN_TIMEOUT="1"
    ).up() as lab:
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
        pooled = client.post(
            0, {"id": 0, "method": "ping"}
        )  # as in nginx's pool of idle connections
        pooled.getresponse().read()
        node.signal(signal.SIGTERM)
        for number in range(1, 200):  # each call starts before the previous one ends
            line = str(number)
            following = pool.submit(client.texts, 0, "program_write", line=line, gate=line)
            wait_until(
                lambda line=line, following=following: line in dict(lab.written())
                or following.done(),
                WAIT_TIMEOUT_S,
                "the next call starts or is refused",
            )
            if following.done():
                assert pooled.sock.recv(1) == b""
            open_gate(lab, str(number - 1))
            assert call.result()[0].strip() == "done"
            if following.done():
                break
            call = following
        assert isinstance(following.exception(0), ConnectionError) and line not in dict(
            lab.written()
        )
        assert node.wait_exit() == 0


def test_supervisors_outlast_the_drain():
    """the supplied unit, Compose files and chart allow for the default drain_timeout"""
    top = pathlib.Path(__file__).parents[2]

    def number(path, before):
        return int(re.search(before + r"(\d+)", (top / path).read_text(encoding="utf-8"), re.S)[1])

    default = number("src/config/config_keys.c", '"drain_timeout".*?default_value = "')
    assert number("deploy/helm/erlmcp/values.yaml", "drainTimeoutSeconds: ") == default
    assert number("deploy/systemd/erlmcp.service", "TimeoutStopSec=") >= default + 15
    for path in ("compose.yaml", *top.glob("deploy/docker/*/docker-compose.yml")):
        assert number(path, "stop_grace_period: ") >= default + 15, path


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
