"""Slow read-only calls that are resumed from a restart ID, before they have a journal."""

import base64
import contextlib
import json

import pytest

import sse
from audit import ThreeNodes
from forwarding import ENTRY, OWNER, THIRD, Cluster, text_of
from gateway import python
from lab import wait_until
from roaming_client import Call, RoamingClient, assert_error

pytestmark = pytest.mark.retry_on_stall


@pytest.fixture
def lab():
    with Cluster().serve("upstream") as lab:
        yield lab


@pytest.fixture
def no_journal(lab):
    """Read-only calls get no journal, however long they run, until the test closes the returned stack."""
    with contextlib.ExitStack() as holds:
        for node in lab.nodes:
            holds.enter_context(node.hold("before_slow_journal"))
        yield holds


def start(lab, client, name, node=ENTRY):
    """Start a read-only call that runs until the gate opens, and read only its restart ID."""
    call = Call(lab, client, "read", node, journaled=False, name=name, gate="open")
    assert call.has_restart_id(), call.last_event
    lab.wait_event(name)
    return call


def resume_from(lab, client, event, node=THIRD):
    return lab.send(node, "GET", None, {**client.headers, "Last-Event-ID": event})


def reconnects(call):
    """Resume at THIRD, and return whether the response is only a new restart ID. Returns None if THIRD is down."""
    try:
        call.resume(THIRD)
    except ConnectionRefusedError:
        return None
    return call.next_data() == "" and call.has_restart_id() and not call.stream.read().strip()


def restart_id(message):
    text = json.dumps(message).encode()
    return f"r-{0:016x}-{base64.b64encode(text + b' ' * (-len(text) % 3)).decode()}_0"


def test_no_journal_and_no_restart_after_the_end(lab, no_journal):
    """a slow read-only call writes nothing, and neither its response nor its cancellation can be followed by a restart"""
    client = lab.client()
    canceled = start(lab, client, "canceled-call")
    client.send(
        THIRD, {"method": "notifications/cancelled", "params": {"requestId": client.number}}
    ).read()
    canceled.next_data()
    completed = start(lab, client, "completed-call")
    lab.open_gate()
    assert text_of(json.loads(completed.next_data())) == "COMPLETED-CALL"
    no_journal.close()
    assert not lab.stored("canceled-call") and not lab.stored("completed-call")
    for call in canceled, completed:
        assert resume_from(lab, client, call.last_event).status == 405


@pytest.mark.usefixtures("no_journal")
def test_restart_after_node_failures(lab):
    """a call whose only node is killed restarts elsewhere; without a quorum, its client is asked to reconnect"""
    client = lab.client()
    call = start(lab, client, "once", OWNER)
    lab.nodes[OWNER].kill9()
    lab.nodes[ENTRY].kill9()
    wait_until(lambda: not client.is_ready(THIRD), 30, "the last node is fenced")
    assert reconnects(call)
    lab.nodes[THIRD].kill9()
    lab.nodes[THIRD].start()  # it now rejects the request before it has parsed it
    wait_until(lambda: reconnects(call), 30, "the restarted node asks the client to reconnect")
    lab.nodes[ENTRY].start()
    wait_until(lambda: client.is_ready(THIRD), 30, "the quorum is back")
    lab.open_gate()
    call.resume(THIRD)
    assert "ONCE" in json.dumps(call.next_message())


def test_restart_id_is_untrusted(lab):
    """a forged restart ID runs nothing but a read-only call, and only in a session"""
    client = lab.client()
    write = {
        "jsonrpc": "2.0",
        "id": 1,
        "method": "tools/call",
        "params": {"name": "write", "arguments": {"name": "forged"}},
    }
    for message in (
        write,
        [write],
        {"jsonrpc": "2.0", "id": 1, "method": "logging/setLevel", "params": {"level": "debug"}},
    ):
        response = resume_from(lab, client, restart_id(message))
        data = next(event["data"] for event in sse.events(response) if "data" in event)
        assert_error(json.loads(data), -32600, "not a read-only call")
    write["params"]["name"] = "read"
    event = restart_id(write)
    for malformed in (
        event[:19],
        event[:-3],
        event[:-3] + "_",
        event[:-3] + "!_0",
        restart_id("text"),
    ):
        assert resume_from(lab, client, malformed).status == 400, malformed
    client.headers["Mcp-Session-Id"] = client.headers["Mcp-Session-Id"][::-1]
    assert resume_from(lab, client, event).status == 404
    assert lab.count("forged") == 0


@pytest.mark.parametrize("journaled", [False, True])
def test_cancellation_ends_every_attempt(lab, journaled):
    """a cancellation ends both a restarted call and its first attempt, whose node has not noticed a disconnect"""
    client = lab.client()
    first = start(lab, client, "twice")
    second = resume_from(lab, client, first.last_event)
    wait_until(lambda: lab.count("twice") == 2, 30, "both attempts run")
    while journaled and first.has_restart_id():
        first.next_data()
    client.send(
        OWNER, {"method": "notifications/cancelled", "params": {"requestId": client.number}}
    ).read()
    wait_until(lambda: lab.count("canceled") == 2, 30, "both attempts are canceled")
    assert b"TWICE" not in second.read()


def test_first_attempt_ends_with_its_entry_node(lab, no_journal):
    """a call whose entry node is killed gets no journal, so it does not keep running beside its restart"""
    start(lab, lab.client(), "abandoned-call")
    lab.nodes[ENTRY].kill9()
    lab.wait_states([lab.nodes[OWNER]], ("degraded",))
    no_journal.close()
    wait_until(
        lambda: lab.count("canceled") or lab.stored("abandoned-call"),
        30,
        "the call is canceled or journaled",
    )
    assert not lab.stored("abandoned-call")


@pytest.fixture
def prompting_lab():
    """The upstream handles no other call while its tool `greet` waits for the user."""
    with ThreeNodes(upstream=python("good", prefix="")).enable_audit().serve("upstream") as lab:
        lab.wait_fully_connected()
        yield lab


def start_prompt(lab, node):
    """Start `greet` in a new session whose instance runs on OWNER, and read its elicitation."""
    client = RoamingClient(lab)
    assert client.texts(OWNER, "remember", word="a") == ["a"]
    call = Call(lab, client, "greet", node)
    assert call.next_message()["method"] == "elicitation/create"
    return call


def resend_and_answer(call):
    """Repeat `greet` at THIRD, as a load balancer does if the first response was lost, and return its result."""
    call.client.number -= 1
    return answer_prompts(Call(call.lab, call.client, "greet", THIRD))


def answer_prompts(call):
    while "method" in (message := call.next_message()):
        call.client.send(
            THIRD, {"id": message["id"], "result": {"action": "accept", "content": {"name": "Ada"}}}
        ).read()
    return text_of(message)


def test_prompt_of_a_lost_attempt(prompting_lab):
    """a resent call is not blocked by its first attempt, whose elicitation was lost with the entry node"""
    lost = start_prompt(prompting_lab, ENTRY)
    prompting_lab.nodes[ENTRY].kill9()
    prompting_lab.leader_without(prompting_lab.nodes[ENTRY])
    assert resend_and_answer(lost) == "Hello, Ada"
    assert (
        prompting_lab.wait_record(outcome="canceled")["reason"] == "the client sent the call again"
    )


@pytest.mark.parametrize("node", [OWNER, ENTRY])
def test_superseded_attempt_can_be_resumed(prompting_lab, node):
    """an attempt that gave way to another one runs again if its client returns after all"""
    first = start_prompt(prompting_lab, node)
    first.stream.close()
    assert resend_and_answer(first) == "Hello, Ada"
    first.last_event = first.last_event.partition("-")[0] + "-0"  # the elicitation was lost
    first.resume(node)
    assert answer_prompts(first) == "Hello, Ada"
