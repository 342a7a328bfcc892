"""A sessionless write runs once when its entry node fails: src/gateway/transport/reissue.h.

A response starts, and gets its stream record, only after 15 seconds. To share that wait, all cases
of a scenario run at once, each in a thread and as a user of its own.
"""

import concurrent.futures
import contextlib
import http.client
import itertools
import json
import pathlib
import shutil
import sys
import threading

import pytest

import balancers
import sse
import team
from audit import Audited
from fabric import NET, OBSERVER
from gateway import BridgedGateway
from http_upstream import Handler, HttpUpstream
from lab import WAIT_TIMEOUT_S, Log, server_path, wait_until
from mcp_client import META
from outcomes import Reply

pytestmark = pytest.mark.partitions

CALLS_MAX = 6
HELD_BYTES_MAX = 64 << 10
NOTE = "It was not run again"
BRIDGE = {"User-Agent": "erlmcp/1.0"}
RULES = [
    {"groups": ["dev"], "upstreams": ["*"]},
    {"groups": ["readers"], "upstreams": ["*"], "tools": ["read"]},
]
WEB_HOST, WEB_PORT = f"{NET}{OBSERVER}", 8099
NUMBERS = itertools.count()


class Cluster(Audited, BridgedGateway):
    def choose_roles(self):
        """The victim is a follower, so that the others keep serving while it fails."""
        self.owner = self.leader()
        self.survivor, self.victim = self.others(self.owner)

    def restart_victim(self):
        self.victim.start()
        self.wait_ready()


class GatedHandler(Handler):
    """Answers a call with its X-Tenant header, once the test has released it."""

    def call(self, message):
        if message["method"] == "tools/call":
            tag = message["params"]["arguments"]["tag"]
            gate = pathlib.Path(self.server.lab.directory, f"{tag}.open")
            wait_until(gate.exists, WAIT_TIMEOUT_S, "the call is released")
        if "X-Tenant" not in self.headers:
            error = {"code": -32602, "message": "no tenant"}
            self.respond(200, {"jsonrpc": "2.0", "id": message["id"], "error": error})
            return
        self.answer(message, {"content": [{"type": "text", "text": self.headers["X-Tenant"]}]})


@pytest.fixture(scope="module")
def lab():
    gated = {
        "command": sys.executable,
        "args": ["-S", server_path("gated_server.py"), "${LAB}"],
        "state": "user",
        "prefix": "",
        "timeout": 300,
    }
    web = {
        "url": f"http://{WEB_HOST}:{WEB_PORT}/mcp",
        "state": "user",
        "timeout": 300,
        "forwardHeaders": ["X-Tenant", "traceparent"],
    }
    lab = Cluster(3, gated=gated, web=web)
    with lab, lab.on_bridge(), HttpUpstream(host=WEB_HOST, port=WEB_PORT) as server:
        server.RequestHandlerClass, server.lab = GatedHandler, lab
        rules = pathlib.Path(lab.directory, "rules.json")
        rules.write_text(json.dumps({"rules": RULES}), encoding="utf-8")
        lab.settings.update(
            team.SETTINGS,
            ERLMCP_MCP_RULES_FILE=str(rules),
            ERLMCP_PRINCIPAL_CALLS_MAX=str(CALLS_MAX),
        )
        yield lab.enable_audit().serve("gated", "web")


def new_user(lab, owner=None):
    """Return a user whose instance runs on the given node, by default lab.owner."""
    user = team.User(owner or lab.owner, f"user{next(NUMBERS)}", groups="dev")
    user.meta |= {META + "logLevel": "info", META + "clientCapabilities": {"elicitation": {}}}
    first = Call(user, "read")
    first.release()
    assert first.send(user.node).outcome() == "run 1"
    return user


class Call:
    """A tool and its arguments, which a user can send any number of times."""

    def __init__(self, user, tool="write", **arguments):
        self.user, self.tool, self.lab = user, tool, user.node.lab
        self.arguments = {"tag": f"call{next(NUMBERS)}", **arguments}

    def file(self, suffix):
        return pathlib.Path(self.lab.directory, f"{self.arguments['tag']}.{suffix}")

    def runs(self):
        return len(Log(self.file("runs")).text())

    def wait_runs(self, count):
        wait_until(lambda: self.runs() >= count, WAIT_TIMEOUT_S, f"the call runs {count} times")

    def wait_ended(self, node):
        def is_in_flight():
            listing = json.loads(node.run("erlmcp-admin", "in-flight", "--json").stdout)
            return any(call["user"] == self.user.name for call in listing["calls"])

        wait_until(lambda: not is_in_flight(), WAIT_TIMEOUT_S, "the call has ended")

    def release(self):
        """Let all executions end, including future ones."""
        self.file("open").touch()

    def send(self, node, headers=None, has_key=True, user=None, **params):
        """Send a new request, by default as a load balancer forwards a first attempt."""
        client = (user or self.user).at(node)
        params = {"name": self.tool, "arguments": self.arguments, **params}
        message = client.prepare("tools/call", **params, _meta={"progressToken": next(NUMBERS)})
        added = {"Idempotency-Key": f"key{next(NUMBERS)}", "Erlmcp-Attempt": "first"}
        headers = client.headers_for(message) | (added if has_key else {}) | (headers or {})
        return Request(client, message, headers)

    def stream(self, node, **options):
        """Like send(), but return only when the response has started as an event stream."""
        request = self.send(node, **options)
        assert request.is_stream()
        return request

    def check_recovered(self, request):
        """The request must end with the result of the only execution."""
        self.release()
        assert request.outcome() == "run 1, with the note"
        assert self.runs() == 1

    def audited_outcomes(self):
        records = self.lab.records(user=self.user.name, tool=self.tool)
        return [record["outcome"] for record in records]


class Request:
    """One HTTP request. Its response is read on demand."""

    def __init__(self, client, message, headers):
        self.client, self.message, self.headers = client, message, headers
        self.connection = client.transmit("POST", message, headers=headers)
        self.started = None
        self.received = []

    def response(self):
        self.started = self.started or self.connection.getresponse()
        return self.started

    def is_stream(self):
        return sse.is_stream(self.response())

    def read(self):
        """Read to the end, and return the JSON-RPC response, or None if there is none."""
        with contextlib.suppress(ConnectionError, http.client.IncompleteRead):
            self.received.extend(sse.messages(self.response(), WAIT_TIMEOUT_S))
        return next((message for message in self.received if "method" not in message), None)

    def outcome(self):
        """Return the text of the result or error, with the note abbreviated."""
        message = self.read()
        assert message, "the stream ended without a response"
        assert message["id"] == self.message["id"]
        text = Reply.from_message(message).text
        return text.partition(" Note: ")[0] + ", with the note" if NOTE in text else text

    def notifications(self):
        """Return the data of each log message and the value of each progress notification."""
        self.read()
        params = [message["params"] for message in self.received if "method" in message]
        return [each.get("data", each.get("progress")) for each in params]

    def resend(self, node):
        """Send a copy, as a load balancer does."""
        headers = self.headers | {"Erlmcp-Attempt": "again"}
        return Request(self.client.at(node), self.message, headers)

    def close(self):
        self.response().close()
        self.connection.close()


# Scenarios


class Stage:
    """Lets one case wait for the fault and the repair, which happen once all cases are ready."""

    def __init__(self, lab):
        self.lab = lab
        self.owner, self.survivor, self.victim = lab.owner, lab.survivor, lab.victim
        self.ready = {step: threading.Event() for step in ("fault", "repair")}
        self.done = {step: threading.Event() for step in self.ready}

    def wait_for(self, step):
        self.ready[step].set()
        self.done[step].wait()

    def lose(self, *requests):
        """Wait for the fault, and until it has ended these streams without a response."""
        self.wait_for("fault")
        for request in requests:
            if self.victim.paused:  # a load balancer gives up on the node
                request.close()
            else:
                assert request.read() is None

    def lost_call(self):
        """Return a running call of a new user, whose stream the fault has broken."""
        call = Call(new_user(self.lab))
        self.lose(call.stream(self.victim))
        return call

    def play(self, case):
        try:
            case(self)
        finally:
            for event in self.ready.values():
                event.set()


def run_scenario(lab, cases, fault, repair):
    """Run the cases while fault() and repair() act on lab.victim. Return the future of each case."""
    lab.choose_roles()
    stages = {case: Stage(lab) for case in cases}
    with concurrent.futures.ThreadPoolExecutor(len(cases)) as pool:
        futures = {case: pool.submit(stage.play, case) for case, stage in stages.items()}
        try:
            for step, action in ("fault", fault), ("repair", repair):
                for stage in stages.values():
                    stage.ready[step].wait()
                action()
                for stage in stages.values():
                    stage.done[step].set()
        finally:
            for stage in stages.values():
                for event in stage.done.values():
                    event.set()
    return futures


# Cases without a fault


def late_stream_has_logs_and_latest_progress(stage):
    call = Call(new_user(stage.lab), logs=2)
    request = call.stream(stage.survivor)
    call.release()
    assert request.outcome() == "run 1"
    assert request.notifications() == ["0", "1", 3]


def identical_call_beside_open_stream_runs(stage):
    call = Call(new_user(stage.lab))
    first = call.stream(stage.survivor)
    second = call.send(stage.owner)
    call.wait_runs(2)
    call.release()
    assert first.outcome() == "run 1"
    assert second.outcome() == "run 2"


def identical_call_after_answer_runs(stage):
    call = Call(new_user(stage.lab))
    first = call.stream(stage.survivor)
    call.release()
    assert first.outcome() == "run 1"
    assert call.send(stage.owner).outcome() == "run 2"


def identical_call_after_hang_up_runs(stage):
    """A node takes a hang-up for a loss if the machine has just stalled, so there are several."""
    user = new_user(stage.lab)
    calls = [Call(user) for _ in range(3)]
    requests = [call.send(stage.survivor) for call in calls]
    for request in requests:
        assert request.is_stream()
        request.close()
        stage.lab.pass_time(2)
    call = wait_until(
        lambda: next((call for call in calls if call.file("canceled").exists()), None),
        WAIT_TIMEOUT_S,
        "a call is canceled",
    )
    call.release()
    assert call.send(stage.owner).outcome() == "run 2"


# Cases for every fault


def reissue_at_once(stage):
    """The reissue precedes the detection of the fault, and the node's return cancels nothing."""
    call = Call(new_user(stage.lab))
    first = call.stream(stage.victim)
    stage.wait_for("fault")
    reissue = call.send(stage.survivor)
    first.close()
    assert reissue.is_stream()
    stage.wait_for("repair")
    call.check_recovered(reissue)
    assert not call.file("canceled").exists()


def reissue_after_repair(stage):
    call = stage.lost_call()
    stage.wait_for("repair")
    call.check_recovered(call.stream(stage.victim))


def reissue_after_call_has_ended(stage):
    call = stage.lost_call()
    call.release()
    wait_until(call.audited_outcomes, WAIT_TIMEOUT_S, "the call ends")
    call.check_recovered(call.send(stage.survivor))


# Cases for a killed node


def reissue_without_load_balancer(stage):
    call = Call(new_user(stage.lab))
    first = call.stream(stage.victim, has_key=False)
    later = Call(call.user).stream(stage.victim)  # starts only after both have their records
    stage.lose(first, later)
    call.check_recovered(call.stream(stage.survivor, has_key=False))


def reissue_with_reordered_arguments(stage):
    call = Call(new_user(stage.lab), options={"a": 1, "b": 2})
    stage.lose(call.stream(stage.victim))
    call.arguments = {"options": {"b": 2, "a": 1}, "tag": call.arguments["tag"]}
    call.check_recovered(call.stream(stage.survivor))


def other_arguments_run(stage):
    call = stage.lost_call()
    call.release()
    other = call.send(stage.survivor, arguments=call.arguments | {"force": True})
    assert other.outcome() == "run 2"


def new_web_call(stage):
    """Return a call of a new user whose instance of the HTTP upstream is on the owner."""
    first = Call(new_user(stage.lab), "web_remember")
    first.release()
    assert first.send(stage.owner, {"X-Tenant": "a"}).outcome() == "a"
    return Call(first.user, "web_remember")


def error_has_note(stage):
    call = new_web_call(stage)
    stage.lose(call.stream(stage.victim))
    call.release()
    error = call.send(stage.survivor).read()["error"]
    assert error["code"] == -32602
    assert NOTE in error["message"]
    assert error["message"].endswith("no tenant")


def other_tenant_runs(stage):
    def headers(tenant):
        return {"X-Tenant": tenant, "traceparent": f"00-{next(NUMBERS):032x}-{1:016x}-01"}

    call = new_web_call(stage)
    stage.lose(call.stream(stage.victim, headers=headers("a")))
    call.release()
    assert call.send(stage.survivor, headers("b")).outcome() == "b"
    assert call.send(stage.survivor, headers("a")).outcome() == "a, with the note"


def header_for_other_upstream_is_ignored(stage):
    call = stage.lost_call()
    call.check_recovered(call.stream(stage.survivor, headers={"X-Tenant": "b"}))


def note_fits_closed_output_schema(stage):
    call = stage.lost_call()
    reissue = call.stream(stage.survivor)
    call.check_recovered(reissue)
    structured = reissue.read()["result"]["structuredContent"]
    assert structured["run"] == 1
    assert NOTE in structured["erlmcpNote"]
    tools = call.user.request("tools/list")["result"]["tools"]
    (schema,) = [tool["outputSchema"] for tool in tools if tool["name"] == "write"]
    assert schema["additionalProperties"] is False
    assert structured.keys() == schema["properties"].keys()
    assert schema["properties"]["erlmcpNote"] == {"type": "string"}


def only_one_call_is_absorbed(stage):
    """The audit log has a record for each execution, and none for the reissue."""
    call = stage.lost_call()
    call.check_recovered(call.stream(stage.survivor))
    assert call.send(stage.survivor).outcome() == "run 2"
    wait_until(lambda: len(call.audited_outcomes()) >= 2, WAIT_TIMEOUT_S, "both are audited")
    assert call.audited_outcomes() == ["ok", "ok"]


def one_of_two_simultaneous_calls_is_absorbed(stage):
    call = stage.lost_call()
    call.release()
    requests = [call.send(stage.survivor), call.send(stage.owner)]
    assert {request.outcome() for request in requests} == {"run 1, with the note", "run 2"}


def two_lost_calls_absorb_two_reissues(stage):
    call = Call(new_user(stage.lab))
    lost = [call.send(stage.victim), call.send(stage.victim)]
    assert all(request.is_stream() for request in lost)
    stage.lose(*lost)
    call.release()
    reissues = [call.send(stage.survivor), call.send(stage.owner)]
    outcomes = {request.outcome() for request in reissues}
    assert outcomes == {"run 1, with the note", "run 2, with the note"}
    assert call.send(stage.survivor).outcome() == "run 3"


def other_user_runs(stage):
    other = new_user(stage.lab)
    call = stage.lost_call()
    call.release()
    assert call.send(stage.survivor, user=other).outcome() == "run 2"
    assert call.send(stage.survivor).outcome() == "run 1, with the note"


def denied_reissue_leaves_record(stage):
    call = stage.lost_call()
    call.release()
    key = team.create_key(stage.owner, call.user.name, groups="readers")
    denied = call.send(stage.survivor, {"Authorization": f"Bearer {key}"})
    assert "Unknown tool" in denied.outcome()
    call.check_recovered(call.send(stage.survivor))


def limited_reissue_leaves_record(stage):
    call = stage.lost_call()
    call.release()
    call.wait_ended(stage.owner)  # until then, it counts toward the limit
    read = Call(call.user, "read")
    reads = [read.stream(stage.survivor) for _ in range(CALLS_MAX)]
    limited = call.send(stage.survivor)
    assert limited.response().status == 429
    read.release()
    for request in reads:
        request.read()
    call.check_recovered(call.send(stage.survivor))


def resend_of_answered_reissue_does_not_run(stage):
    call = stage.lost_call()
    reissue = call.stream(stage.survivor)
    call.check_recovered(reissue)
    call.check_recovered(reissue.resend(stage.owner))


def lose_continuation(stage):
    """Return a call that was lost after its question was answered, and the answer's parameters."""
    call = Call(new_user(stage.lab), asks=True)
    asked = call.send(stage.victim).read()["result"]
    answer = {
        "requestState": asked["requestState"],
        "inputResponses": dict.fromkeys(
            asked["inputRequests"], {"action": "accept", "content": {}}
        ),
    }
    stage.lose(call.stream(stage.victim, **answer))
    call.release()
    return call, answer


def continuation_is_reissued(stage):
    call, answer = lose_continuation(stage)
    assert call.send(stage.survivor, **answer).outcome() == "run 1"
    assert "inputRequests" in call.send(stage.survivor).read()["result"]
    assert call.runs() == 2


def continuation_is_reissued_from_the_start(stage):
    call, _ = lose_continuation(stage)
    call.check_recovered(call.send(stage.survivor))


def owner_dies_with_stream(stage):
    call = Call(new_user(stage.lab, stage.victim))
    stage.lose(call.stream(stage.victim))
    call.release()
    assert call.send(stage.survivor).outcome().startswith("Outcome unknown")
    assert call.runs() == 1


def owner_dies_behind_open_stream(stage):
    """The client has had its answer, so its next call is a new one."""
    call = Call(new_user(stage.lab, stage.victim))
    request = call.stream(stage.survivor)
    stage.wait_for("fault")
    assert request.outcome().startswith("Outcome unknown")
    assert call.runs() == 1
    call.release()
    assert call.send(stage.survivor).outcome().startswith("run 2")


WITHOUT_FAULT = [
    late_stream_has_logs_and_latest_progress,
    identical_call_beside_open_stream_runs,
    identical_call_after_answer_runs,
    identical_call_after_hang_up_runs,
]
FOR_EVERY_FAULT = [reissue_at_once, reissue_after_repair, reissue_after_call_has_ended]
FOR_KILL = FOR_EVERY_FAULT + [
    reissue_without_load_balancer,
    reissue_with_reordered_arguments,
    other_arguments_run,
    error_has_note,
    other_tenant_runs,
    header_for_other_upstream_is_ignored,
    note_fits_closed_output_schema,
    only_one_call_is_absorbed,
    one_of_two_simultaneous_calls_is_absorbed,
    two_lost_calls_absorb_two_reissues,
    other_user_runs,
    denied_reissue_leaves_record,
    limited_reissue_leaves_record,
    resend_of_answered_reissue_does_not_run,
    continuation_is_reissued,
    continuation_is_reissued_from_the_start,
    owner_dies_with_stream,
    owner_dies_behind_open_stream,
]


@pytest.fixture(scope="module")
def killed(lab):
    """The cases without a fault end before the kill."""
    return run_scenario(
        lab, WITHOUT_FAULT + FOR_KILL, lambda: lab.victim.kill9(), lab.restart_victim
    )


@pytest.fixture(scope="module")
def cut_off(lab):
    def repair():
        lab.heal()
        lab.wait_ready()

    return run_scenario(lab, FOR_EVERY_FAULT, lambda: lab.isolate(lab.victim), repair)


@pytest.fixture(scope="module")
def paused(lab):
    def pause():
        """Until a thread has stopped, it would see the close of a connection as a hang-up."""
        lab.victim.pause()
        threads = list(pathlib.Path(f"/proc/{lab.victim.process.pid}/task").glob("*/status"))
        wait_until(
            lambda: all("(stopped)" in thread.read_text() for thread in threads),
            WAIT_TIMEOUT_S,
            "all threads have stopped",
        )

    def repair():
        lab.victim.cont()
        lab.wait_ready()

    return run_scenario(lab, FOR_EVERY_FAULT, pause, repair)


@pytest.fixture
def user(lab):
    lab.choose_roles()
    return new_user(lab)


def test_short_write_is_held_back(lab, user):
    """a short write behind a load balancer gets a plain response, without its progress"""
    call = Call(user)
    call.release()
    request = call.send(lab.survivor)
    assert request.outcome() == "run 1"
    assert not request.is_stream()


def test_held_logs_precede_result(lab, user):
    """the log messages of such a write arrive with its result"""
    call = Call(user, logs=2)
    call.release()
    request = call.send(lab.survivor)
    assert request.outcome() == "run 1"
    assert request.notifications() == ["0", "1"]


def test_held_logs_are_bounded(lab, user):
    """only the first log messages are held back"""
    log_bytes = 10_000
    call = Call(user, logs=10, log_bytes=log_bytes)
    call.release()
    request = call.send(lab.owner)
    assert request.outcome() == "run 1"
    *numbers, notice = request.notifications()
    assert list(map(int, numbers)) == list(range(HELD_BYTES_MAX // log_bytes))
    assert notice.startswith("Log messages are missing here")


def test_question_is_not_held_back(lab, user):
    """a question arrives before the response would have become a stream"""
    request = Call(user, asks=True).send(lab.survivor)
    assert request.read()["result"]["resultType"] == "input_required"
    assert not request.is_stream()


@pytest.mark.parametrize(
    "tool, options",
    [("read", {}), ("write", {"has_key": False}), ("write", {"headers": BRIDGE})],
    ids=["read", "no key", "bridge"],
)
def test_others_stream_at_once(lab, user, tool, options):
    """reads, clients without a load balancer and the stdio bridge get every notification"""
    call = Call(user, tool, logs=1)
    request = call.stream(lab.owner, **options)
    call.release()
    assert request.outcome() == "run 1"
    assert request.notifications() == ["0", 1, 2, 3]


def test_identical_short_calls_each_run(lab, user):
    """identical writes that are sent on purpose each run, in parallel and in turn"""
    call = Call(user)
    requests = [call.send(node) for node in lab.nodes]
    call.wait_runs(3)
    call.release()
    assert {request.outcome() for request in requests} == {"run 1", "run 2", "run 3"}
    assert call.send(lab.survivor).outcome() == "run 4"


def test_short_write_needs_no_further_commit(lab, user):
    """a short write commits as much as one of the stdio bridge, which never has a stream record"""
    count = 40

    def commits(headers):
        call = Call(user)
        call.release()
        before = lab.owner.wait_status()["raft"]["applied"]
        for number in range(1, count + 1):
            assert call.send(lab.owner, headers).outcome() == f"run {number}"
        return lab.owner.wait_status()["raft"]["applied"] - before

    # The cluster also commits in the background, at times in bursts, which only adds to a count.
    control = min(commits(BRIDGE) for _ in range(3))
    assert control >= count
    assert min(commits({}) for _ in range(3)) < control + count / 2


def test_copies_do_not_compete_for_the_record(lab, user):
    """each copy of a long write commits a few entries at most, and none if it is rejected"""
    count = 150
    call = Call(user, asks=True)
    asked = call.send(lab.survivor).read()["result"]
    accepted = dict.fromkeys(asked["inputRequests"], {"action": "accept", "content": {}})
    answer = {"requestState": asked["requestState"], "inputResponses": accepted}
    keyed = Call(user)
    key = {"Idempotency-Key": "the-same"}
    originals = [call.send(lab.survivor, **answer), keyed.send(lab.survivor, key)]
    assert all(request.is_stream() for request in originals)

    def commits(send):
        before = lab.owner.wait_status()["raft"]["applied"]
        with concurrent.futures.ThreadPoolExecutor(count) as pool:
            copies = list(pool.map(send, (lab.nodes[n % 3] for n in range(count))))
            list(pool.map(Request.response, copies))
        return copies, lab.owner.wait_status()["raft"]["applied"] - before

    copies, entries = commits(lambda node: keyed.send(node, key, requestState="x"))
    assert all("error" in copy.read() for copy in copies)
    assert entries < count
    copies, entries = commits(lambda node: call.send(node, **answer))
    assert entries < 10 * count
    call.release()
    keyed.release()
    assert {request.outcome() for request in originals + copies} == {"run 1"}


@pytest.mark.parametrize("name", ["haproxy", "nginx"])
def test_load_balancer_resends_write_with_progress(lab, user, name):
    """short writes that report progress return their results when their entry node is killed"""
    calls, requests = [Call(user) for _ in range(CALLS_MAX)], []
    user.open_connection = lambda: lab.connect("127.0.0.1", balancers.BALANCER_PORT)
    with balancers.balanced(lab, name, edit=balancers.patient_round_robin):
        for call in calls:  # one at a time, so that each node gets its share
            requests.append(call.send(None, has_key=False))
            call.wait_runs(1)
        lab.pass_time(2)  # the progress reaches the entry nodes, which show no sign of it
        lab.victim.kill9()
        try:
            for call, request in zip(calls, requests):
                call.release()
                assert request.outcome() == "run 1"
                assert call.runs() == 1
        finally:
            lab.restart_victim()


@pytest.mark.parametrize("case", WITHOUT_FAULT)
def test_long_write(killed, case):
    """a long write that has not lost its stream to a failure absorbs no other call"""
    killed[case].result()


@pytest.mark.parametrize("case", FOR_KILL)
def test_killed_node(killed, case):
    """a long write runs once if it is reissued after a node is killed"""
    killed[case].result()


@pytest.mark.parametrize("case", FOR_EVERY_FAULT)
def test_cut_off_node(cut_off, case):
    """a long write runs once if it is reissued after its entry node is cut off"""
    cut_off[case].result()


@pytest.mark.parametrize("case", FOR_EVERY_FAULT)
def test_paused_node(paused, case):
    """a long write runs once if its connection is closed while its entry node is paused"""
    paused[case].result()


def test_unready_node(lab, user):
    """a long write runs once if its connection is closed because its entry node is not ready"""

    def fails_probe():
        with contextlib.closing(user.at(lab.victim).open_connection()) as probe:
            probe.request("GET", "/readyz")
            return probe.getresponse().status == 503

    call = Call(user)
    first = call.stream(lab.victim)
    shutil.rmtree(shutil.move(lab.victim.data, lab.victim.data + ".deleted"))
    try:
        wait_until(fails_probe, WAIT_TIMEOUT_S, "the entry node is not ready")
        first.close()
        call.check_recovered(call.send(lab.survivor))
    finally:
        lab.victim.kill9()
        lab.restart_victim()
