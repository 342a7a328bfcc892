"""Sessions with many parallel calls, whose journals must be evicted, or with many notifications.

With LAB_THOROUGH=1, the load outlasts the journals' retention.
"""

import contextlib
import hmac
import itertools
import pathlib
import re
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import busy
import outcomes
from busy import Caller
from gateway import Gateway, WiredGateway
from lab import COOKIE, WAIT_TIMEOUT_S, wait_until
from mcp import Client
from outcomes import Reply

PARALLEL = 32
STREAMS_MAX = 256
RETENTION_S = 300
VERSION = "2025-11-25"
CHANGES = '<<"%s">>' % b"erlmcp changes.\0".hex()  # the ID of the session with the change stream
JOURNALED_SIZE = 2000  # too large for a restart ID, so a read-only call gets its journal early
# Tool, milliseconds, and size of the request and the result.
KINDS = [
    ("write", 0, 0),
    ("write", 30, 0),
    ("write", 150, 0),
    ("write", 30, 24000),
    ("read", 30, 0),
    ("read", 30, JOURNALED_SIZE),
    ("read", 150, 24000),
]


def cluster(**settings):
    lab = Gateway(3, busy=busy.upstream(prefix=""))
    lab.settings.update(settings)
    return lab


def call_message(client, tool, ms=0, size=0):
    """Return a new tag and a call that carries it."""
    message = client.message(
        "tools/call", name=tool, arguments={"ms": ms, "bytes": size, "padding": " " * size}
    )
    tag = message["params"]["arguments"][
        "tag"
    ] = f"{client.headers['Mcp-Session-Id'][:8]}-{message['id']}"
    return tag, message


def load(nodes, client, kinds, more, parallel=PARALLEL):
    """Make calls in parallel while more(number of calls). Half of them have an Idempotency-Key, and some are resent."""
    numbers, replies = itertools.count(), {}

    def work(_):
        errors = []
        while more(number := next(numbers)):
            tool, ms, size = kinds[number // 2 % len(kinds)]
            tag, message = call_message(client, tool, ms, size)
            for attempt in range(2 if number % 14 == 0 else 1):
                status, text = client.send(
                    nodes[(number // 12 + attempt) % len(nodes)],
                    message,
                    None if number % 2 else tag,
                )
                if tool == "write":
                    replies[tag] = Reply(text, text == tag, status)
                # A delivered result may have been evicted before the resend.
                if text != tag and not (attempt and "It was not run again" in text):
                    errors.append(text)
        return errors

    with ThreadPoolExecutor(parallel) as pool:
        errors = sum(pool.map(work, range(parallel)), [])
    calls = next(numbers) - parallel
    outcomes.check_all(replies, busy.effects(nodes[0].lab), outcomes.UNMARKED)
    assert not errors, f"{len(errors)} of {calls} calls failed: {errors[0]}"
    return calls


@contextlib.contextmanager
def holding_calls(lab):
    hold = pathlib.Path(lab.directory, "hold")
    hold.touch()
    yield
    hold.unlink()


def abandon(node, client, tool, key=None):
    """Start a call and disconnect once it has a journal. Return its tag, its message and the event ID."""
    tag, message = call_message(client, tool, size=JOURNALED_SIZE if tool == "read" else 0)
    with client.open(node, message, key and {"Idempotency-Key": key}) as response:
        return (
            tag,
            message,
            re.fullmatch(r"id: ([0-9a-f]+-\S+)\n", response.readline().decode()).group(1),
        )


@pytest.fixture
def lab():
    with cluster() as lab:
        yield lab


def test_parallel_calls(lab):
    """32 parallel calls never exhaust a session, nor evict a result that its client has yet to receive"""
    first, second, third = lab.serve("busy").nodes
    client = Caller(first, VERSION)
    with holding_calls(lab):
        waiting = [
            (abandon(first, client, tool, key), key)
            for tool, key in (("write", "key"), ("write", None), ("read", None))
        ]
    load(lab.nodes, client, KINDS, lambda number: number < 4 * STREAMS_MAX)
    for (tag, message, event), key in waiting:
        if message["params"]["name"] == "write":
            assert client.send(second, message, key) == (200, tag) and busy.effects(lab)[tag] == 1
        else:
            assert busy.outcome(client.open(third, headers={"Last-Event-ID": event}).read()) == tag


def test_small_quota():
    """parallel requests and results that fill session_bytes_max fail no call"""
    with cluster(ERLMCP_SESSION_BYTES_MAX="1M") as lab:
        client = Caller(lab.serve("busy").nodes[0], VERSION)
        load(
            lab.nodes,
            client,
            [("write", 30, 12000), ("read", 30, 12000)],
            lambda number: number < 2 * STREAMS_MAX,
        )


def test_full_session(lab):
    """a call waits for room in a full session, and is reported as not executed if there is none"""
    client = Caller(lab.serve("busy").nodes[0], VERSION)
    load(
        lab.nodes,
        client,
        [("write", 500, 0)],
        lambda number: number < STREAMS_MAX + 50,
        STREAMS_MAX + 50,
    )
    client = Caller(lab.nodes[0], VERSION)
    with holding_calls(lab):
        for _ in range(STREAMS_MAX):
            abandon(lab.nodes[0], client, "write")
        tag, message = call_message(client, "write")
        _, text = client.send(lab.nodes[1], message)
    assert "did not run" in text and "too many" in text and tag not in busy.effects(lab), text


@pytest.mark.partitions
def test_full_session_with_slow_commits():
    """the wait for room ends before the deadline for commits, after which the outcome would be unknown"""
    with WiredGateway(3, busy=busy.upstream(prefix="")) as lab, lab.on_bridge():
        lab.settings["ERLMCP_MCP_ALLOW_ANONYMOUS"] = "true"
        client = Caller(lab.serve("busy").nodes[0], VERSION)
        with holding_calls(lab):
            for _ in range(STREAMS_MAX):
                abandon(lab.nodes[0], client, "write")
            lab.shape(delay_ms=110)
            tag, message = call_message(client, "write")
            _, text = client.send(lab.nodes[1], message)
        assert "did not run" in text
        assert "too many" in text
        assert tag not in busy.effects(lab)


def test_journals_of_a_failed_node(lab):
    """calls that nobody resumes after their node has failed do not occupy the session"""
    first, *others = lab.serve("busy").nodes
    client = Caller(first, VERSION)
    with holding_calls(lab):
        for _ in range(STREAMS_MAX):
            abandon(first, client, "read")
        first.kill9()

    def has_room():
        tag, message = call_message(client, "write")
        return client.send(others[0], message)[1] == tag

    wait_until(has_room, WAIT_TIMEOUT_S, "the session has room")
    load(others, client, KINDS, lambda number: number < STREAMS_MAX)


def stream_of(key, message):
    """Return the ID of the journal stream that a mutating call of an anonymous client selects."""
    text = busy.serialize({**message, "erlmcp/context": {"principal": "anonymous"}})
    return int.from_bytes(hmac.digest(key, text.encode(), "sha256")[:4], sys.byteorder) | 0x100


def find_digest_key(node, client):
    """Find the cluster's random secret in the node's log, by trying candidates on a call whose stream is known."""
    with holding_calls(node.lab):
        _, message, event = abandon(node, client, "write")
    cookie_key = hmac.digest(COOKIE.encode(), b"erlmcp: which request is the same", "sha256")
    data = b"".join(
        path.read_bytes() for path in pathlib.Path(node.data).rglob("*") if path.is_file()
    )
    keys = (
        hmac.digest(cookie_key, data[at : at + 32], "sha256")
        for name in re.finditer(b"secret", data)
        for at in range(name.end(), name.end() + 64)
    )
    return next(key for key in keys if stream_of(key, message) == int(event.split("-")[0], 16))


def colliding_calls(key, client):
    """Return two results of call_message() with the same stream. That takes about 60,000 tries."""
    seen = {}
    while True:
        call = call_message(client, "write")
        other = seen.setdefault(stream_of(key, call[1]), call)
        if other is not call:
            return other, call


def test_colliding_streams():
    """of two concurrent calls that select the same journal stream, one fails instead of getting the other's result"""
    with cluster() as lab, ThreadPoolExecutor() as pool:
        leader = lab.serve("busy").leader()
        owner, entry = lab.others(leader)
        client = Caller(owner, VERSION)
        key = find_digest_key(owner, client)

        def collides(nodes):
            """Both calls select their stream before either has a journal. The entry node then falls behind."""
            calls = colliding_calls(key, client)
            owner.pause()
            results = [
                pool.submit(client.send, node, message) for node, (_, message) in zip(nodes, calls)
            ]
            for _ in range(10):
                client.send(entry, client.message("ping"))
            entry.pause()
            owner.cont()
            for _ in range(3):
                client.send(owner, call_message(client, "write")[1])
            entry.cont()
            texts = {tag: result.result()[1] for (tag, _), result in zip(calls, results)}
            for tag, text in texts.items():
                assert text not in texts or (text, busy.effects(lab)[tag]) == (tag, 1), texts
            return any("another call uses the journal" in text for text in texts.values())

        for nodes in (entry, entry), (owner, owner):
            wait_until(lambda nodes=nodes: collides(nodes), WAIT_TIMEOUT_S, "the calls collide")


def change_events(node):
    """Append an empty change, and return its event number."""
    result = node.eval_with_retries(
        f'erlmcp_session:append({CHANGES}, 1, <<"{{}}">>, #{{keep => 64}}).'
    )
    return int(re.fullmatch(r"{ok,(\d+)}", result).group(1))


def test_noisy_session(lab):
    """another session's update does not wait for one event per update of a noisy session"""
    first, second, _ = lab.serve("busy").nodes
    noisy, quiet = busy.Subscriber(first, 300), busy.Subscriber(first, 1)
    noisy_stream, quiet_stream = noisy.listen(second), quiet.listen(second)
    noisy.update(10)
    quiet.update()
    quiet.wait_updated(quiet_stream)
    noisy.wait_updated(noisy_stream)
    assert change_events(first) < len(noisy.uris)


def test_trimmed_changes(lab):
    """a node that misses changes reports all lists and subscribed resources as changed"""
    leader, follower = lab.serve("busy").leader(), lab.follower()
    client = busy.Subscriber(leader, 2)
    expected = {
        *client.uris,
        *(f"notifications/{kind}/list_changed" for kind in ("tools", "prompts", "resources")),
    }
    stream = client.listen(leader)
    client.update()
    client.wait_updated(stream)

    def misses_an_event():
        """The follower misses the first event if it applies both at once."""
        received = client.listen(follower)
        follower.pause()
        leader.eval(
            f'[erlmcp_session:append({CHANGES}, 1, <<"{{}}">>, #{{keep => 1}}) || _ <- [1, 2, 3]].'
        )
        follower.cont()
        with contextlib.suppress(AssertionError):
            return wait_until(lambda: received == expected, 2)
        return False

    wait_until(misses_an_event, WAIT_TIMEOUT_S, "the stream reports everything as changed")


def bursts(url, more):
    """Make five parallel calls at a time with the official client, while more(number of calls)."""
    client = Client("v1", url)
    errors = []
    while more(client.calls):
        names = [f"sdk-{client.calls + i}" for i in range(5)]
        calls = [client.call("write", tag=tag, ms=30) for tag in names]
        errors += [text for text, tag in zip(map(client.text, calls), names) if text != tag]
        client.seen.clear()
        time.sleep(0.4)
    client.close()
    assert (
        not errors
    ), f"{len(errors)} of {client.calls} calls of the official client failed: {errors[0]}"
    return client.calls


@pytest.mark.thorough
def test_sustained_load():
    """a session sustains 32 parallel calls for longer than the retention of journals"""
    with cluster() as lab, ThreadPoolExecutor() as pool:
        client = Caller(lab.serve("busy").nodes[0], VERSION)
        end = time.monotonic() + RETENTION_S + 45
        official = pool.submit(bursts, lab.url.split(",")[1], lambda _: time.monotonic() < end)
        try:
            print(f"# {load(lab.nodes, client, KINDS, lambda _: time.monotonic() < end)} calls")
        finally:
            print(f"# official client: {official.exception() or official.result()}")
        official.result()
