"""Session storage over the client channel. See lab.py and channel.py for the harness.

Each client has a TCP connection to one of three nodes on loopback addresses. Network faults
between the nodes are covered by test_cluster.py.
"""

import os
import re
import socket
import struct
import time

import pytest

import channel
from channel import Channel, Refused, create, put
from lab import COOKIE, WAIT_TIMEOUT_S, Lab, wait_until
from stalls import premise

pytestmark = pytest.mark.default_timeouts

PORT = 9260
RESULT_OK = 0


class Clients(Lab):
    """Three nodes, each with the client channel enabled on its own address."""

    def __init__(self):
        super().__init__(
            3, mode="loopback", ERLMCP_CLIENT_PORT=str(PORT), ERLMCP_PREVIOUS_COOKIE="previous"
        )
        for node in self.nodes:
            node.release = channel.PROGRAM
            node.settings["ERLMCP_CLIENT_INTERFACE"] = self.fabric.address(node.host)
        self.start()

    def open(self, node, cookie=COOKIE):
        return Channel(self.fabric.address(self.node(node).host), PORT, cookie)


def session_id():
    return os.urandom(16)


def require_available(answer):
    """Return the (outcome, bytes) response. Transient errors, which a stall can cause, fail the premise."""
    premise(
        answer[0] not in (channel.FENCED, channel.UNKNOWN, channel.UNCONFIRMED, channel.BUSY),
        answer,
    )
    return answer


def write(connection, command):
    """Perform a write that must succeed, and return its result."""
    outcome, result = require_available(connection.write(command))
    assert outcome == channel.OK, (outcome, result)
    return result


def assert_write_ok(answer):
    """Check that the (tag, outcome, result) response to a pipelined write reports success."""
    assert require_available(answer[1:])[0] == channel.OK, answer


def write_with_retries(connection, command):
    """Retry an idempotent write until it succeeds, and return its result."""

    def done():
        outcome, result = connection.write(command)
        assert outcome in (
            channel.OK,
            channel.FENCED,
            channel.UNKNOWN,
            channel.UNCONFIRMED,
        ), outcome
        return outcome == channel.OK and result

    return wait_until(done, WAIT_TIMEOUT_S, "the write succeeds")


@pytest.fixture
def lab():
    with Clients() as lab:
        yield lab


@pytest.mark.retry_on_stall
def test_write_read(lab):
    """an acknowledged write is readable at every node, and missing keys return NOT_FOUND"""
    session = session_id()
    with lab.open(1) as c:
        assert c.node == lab.nodes[0].name
        assert write(c, create(session))[0] == RESULT_OK
        assert write(c, put(session, b"key", b"value"))[0] == RESULT_OK
    for node in (1, 2, 3):
        with lab.open(node) as c:
            assert require_available(c.read(session, b"key")) == (channel.OK, b"value")
            assert require_available(c.read(session, b"other")) == (channel.NOT_FOUND, b"")
            assert require_available(c.read(session_id(), b"key")) == (channel.NOT_FOUND, b"")


@pytest.mark.retry_on_stall
def test_pipelined(lab):
    """each of 1,000 pipelined requests receives exactly one response with its tag"""
    leader = lab.leader()
    for node in (leader, lab.others(leader)[0]):
        session = session_id()
        with lab.open(node) as c:
            write(c, create(session))
            requests = {c.send_write(put(session, b"k%d" % i, b"v%d" % i)): i for i in range(1000)}
            responses = [c.answer() for _ in requests]
            assert {tag for tag, _, _ in responses} == set(requests)
            for _, outcome, result in responses:
                require_available((outcome, result))
                assert outcome == channel.OK and result[0] == RESULT_OK, (outcome, result)
            reads = {c.send_read(session, b"k%d" % i): i for i in range(1000)}
            while reads:
                tag, outcome, value = c.answer()
                require_available((outcome, value))
                assert (outcome, value) == (channel.OK, b"v%d" % reads.pop(tag))


def test_request_id(lab):
    """a command that is retried at another node with the same request ID is applied once"""
    session = session_id()
    again = create(session, request_id=os.urandom(16))
    with lab.open(1) as c:
        first = write_with_retries(c, again)
    with lab.open(2) as c:
        assert write_with_retries(c, again) == first and first[0] == RESULT_OK


def test_previous_cookie(lab):
    """a client may use the previous cookie during a rotation"""
    lab.open(1, "previous").socket.close()


@pytest.mark.retry_on_stall
def test_invalid_clients_are_rejected(lab):
    """a wrong cookie or a protocol violation causes an error and a disconnect"""
    try:
        lab.open(1, cookie="another")
        assert False, "a wrong cookie was accepted"
    except Refused as reason:
        assert "cookie" in str(reason)
    raw = socket.create_connection((lab.fabric.address(1), PORT), WAIT_TIMEOUT_S)
    raw.sendall(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n")
    data = b""
    while part := raw.recv(4096):
        data += part
    assert b"malformed frame" in data
    with lab.open(1) as c:
        outcome, reason = require_available(c.write(b"\x01\x02nonsense"))
        assert outcome == channel.INVALID and reason
        assert require_available(c.read(session_id(), b"k" * 1000))[0] == channel.INVALID
        c.send(channel.READ, b"short")
        try:
            c.answer()
            assert False, "a truncated frame was accepted"
        except Refused as reason:
            assert "malformed frame" in str(reason)
    with lab.open(1) as c:  # the node still serves
        write(c, create(session_id()))


@pytest.mark.retry_on_stall
def test_slow_reader(lab):
    """a slow reader is subject to backpressure and eventually receives all responses"""
    session = session_id()
    with lab.open(1) as c:
        write(c, create(session))
        write(c, put(session, b"big", b"x" * 60000))
        before = lab.nodes[0].rss_kib()
        c.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        for _ in range(2000):
            c.send_read(session, b"big")
        with lab.open(1) as other:
            assert require_available(other.read(session, b"big"))[0] == channel.OK
        assert lab.nodes[0].rss_kib() - before < 64 * 1024
        for _ in range(2000):
            _, outcome, value = c.answer()
            require_available((outcome, value))
            assert outcome == channel.OK and len(value) == 60000


def test_leader_lost(lab):
    """a follower's client continues after the leader is killed, and no acknowledged write is lost"""
    session = session_id()
    leader = lab.leader()
    with lab.open(lab.others(leader)[0]) as c:
        write_with_retries(c, create(session, request_id=os.urandom(16)))
        for i in range(300):
            if i == 100:
                leader.kill9()
            write_with_retries(c, put(session, b"k%d" % i, b"v", sequence=i + 1))
        for i in range(300):
            answer = wait_until(
                lambda n=i: definite_response(c.read(session, b"k%d" % n)),
                WAIT_TIMEOUT_S,
                "a read is answered",
            )
            assert answer == (channel.OK, b"v"), f"k{i}: {answer}"


def definite_response(answer):
    """Return the response if it is OK or NOT_FOUND, otherwise None."""
    return answer if answer[0] in (channel.OK, channel.NOT_FOUND) else None


def create_many(connection, n):
    """Create n sessions with up to 200 requests in flight, and return their sorted hex IDs."""
    created = [session_id() for _ in range(n)]
    in_flight = 0
    for session in created:
        connection.send_write(create(session))
        in_flight += 1
        while in_flight == 200:
            assert_write_ok(connection.answer())
            in_flight -= 1
    for _ in range(in_flight):
        assert_write_ok(connection.answer())
    return sorted(session.hex() for session in created)


def eval_list(node, expression):
    """Evaluate an expression that lists sessions. A transient rejection fails the premise."""
    done = node.run("erlmcp", "eval", expression)
    output = done.stdout.strip()
    premise(done.returncode == 0 and output != "error", output + done.stderr)
    return output


def pages_of(node, function, count):
    """Return the IDs from all pages, and the number of pages."""
    ids, after, pages = [], "first", 0
    while after != "done":
        output = node.eval_with_retries(f"{function}({after}, {count}).")
        page, following = output.rsplit("]", 1)
        ids += re.findall(r'<<"(\w{32})">>', page)
        after = following.strip(",}. \n")
        pages += 1
    return ids, pages


@pytest.mark.retry_on_stall
def test_long_lists(lab):
    """up to 10,000 sessions can be listed at once, and longer lists require pagination"""
    with lab.open(lab.leader()) as c:
        created = create_many(c, 10000)
        node = lab.nodes[1]
        output = eval_list(node, "length(erlmcp_session:list()).")
        assert output.strip() == "10000", output
        created = sorted(created + create_many(c, 50))
    output = node.eval_with_retries("erlmcp_session:list().")
    assert (
        output.startswith("{error,{limit,") and "10050 sessions exceed the list limit" in output
    ), output
    assert pages_of(node, "erlmcp_session:list", 4000) == (created, 3)
    assert pages_of(node, "erlmcp_session:list", 10000) == (created, 2)
    assert eval_list(node, "element(1, erlmcp_session:list(first)).") == "ok"
    assert eval_list(node, "length(element(2, erlmcp_session:list(first))).") == "1000"
    for bad in ("first, 0", "first, 10001", "last, 5", "first, x"):
        assert "bad argument" in node.run("erlmcp", "eval", f"erlmcp_session:list({bad}).").stderr
    output = node.run("erlmcp", "eval", f'erlmcp_session:put({"{"}a{"}"}, 1, 2).').stderr
    assert (
        "in function  erlmcp_session:put/3\n        *** argument 1: not a session ID" in output
    ), output


@pytest.mark.retry_on_stall
def test_minority(lab):
    """without a quorum, requests are rejected or their outcome is unknown"""
    session = session_id()
    last = lab.nodes[0]
    with lab.open(last) as c:
        write(c, create(session))
        for node in lab.others(last):
            node.kill9()
        outcome, _ = c.write(put(session, b"k", b"v"))
        assert outcome in (channel.FENCED, channel.UNKNOWN)
        wait_until(lambda: last.state() == "fenced", WAIT_TIMEOUT_S, "it is fenced")
        assert c.write(put(session, b"k", b"v"))[0] == channel.FENCED
        assert c.read(session, b"k")[0] == channel.FENCED


@pytest.mark.retry_on_stall
def test_idle_connections_time_out(lab):
    """idle unauthenticated connections time out and do not block other clients"""
    address = (lab.fabric.address(1), PORT)
    idle = [socket.create_connection(address, WAIT_TIMEOUT_S) for _ in range(200)]
    with lab.open(1) as c:
        write(c, create(session_id()))
    for one in idle:
        one.settimeout(WAIT_TIMEOUT_S)
        hello = one.recv(4096)
        assert struct.unpack(">I", hello[:4])[0] == len(hello) - 4
        assert one.recv(1) == b""
        one.close()


@pytest.mark.timing
@pytest.mark.retry_on_stall
def test_large_value(lab):
    """a 16 MiB blob is uploaded without blocking other clients, read at every node and backed up"""
    session = session_id()
    value = os.urandom(1 << 20) * 16
    pieces, upload = channel.parts(value, session_id())
    slowest = 0
    with lab.open(1) as c, lab.open(2) as other:
        assert write(c, create(session))[0] == RESULT_OK
        for at in range(0, len(pieces), 16):
            for piece in pieces[at : at + 16]:
                c.send_write(piece)
            sent_at = time.monotonic()
            assert write(other, put(session, b"small", b"value"))[0] == RESULT_OK
            slowest = max(slowest, time.monotonic() - sent_at)
            for _piece in pieces[at : at + 16]:
                answer = c.answer()
                assert_write_ok(answer)
                assert answer[2][0] == RESULT_OK, answer
        assert require_available(c.read(session, b"large"))[0] == channel.NOT_FOUND
        assert write(c, put(session, b"large", b"", upload=upload))[0] == RESULT_OK
    for node in (1, 2, 3):
        with lab.open(node) as c:
            assert require_available(c.read(session, b"large")) == (channel.OK, value)
    file = os.path.join(lab.directory, "backup")
    for arguments in ((file,), ("verify", file)):
        result = lab.nodes[0].run("erlmcp-admin", "backup", *arguments)
        assert result.returncode == 0, result.stderr
    print(f"# the slowest concurrent small write took {slowest * 1000:.0f} ms")
