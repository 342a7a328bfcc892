"""Resumable HTTP event streams, and health probes during an event loop stall.

Three nodes on loopback addresses run erlmcp-events, which adds the /events endpoint (events.c).
Writers append with POST and readers subscribe with GET.
"""

import http.client
import re
import selectors
import socket
import statistics
import subprocess
import threading
import time

import pytest

import sse
from lab import Lab, wait_until
from stalls import premise

PORT = 8080
EVENTS = 400
CLIENTS = 5000
LARGE = 25  # number of clients that send a 1 MiB body


class Events(Lab):
    def __init__(self, **settings):
        super().__init__(3, mode="loopback", **settings)
        for node in self.nodes:
            node.release = "../../test/lab/erlmcp-events"
        self.start()

    def address(self, node):
        return self.fabric.address(node.host)

    def get(self, node, path):
        c = http.client.HTTPConnection(self.address(node), PORT, timeout=20)
        c.request("GET", path)
        response = c.getresponse()
        return response.status, response.read().decode()


def session_of(node):
    return re.search(r"[0-9a-f]{32}", node.eval_with_retries("erlmcp_session:create(x).")).group(0)


class Reader(threading.Thread):
    """Reads a stream and resumes it at the next node after a disconnect, like EventSource."""

    def __init__(self, c, nodes, path):
        super().__init__(daemon=True)
        self.lab, self.nodes, self.path = c, nodes, path
        self.seen = []  # (number, text, when)
        self.reconnects = -1
        self.stopped = False

    def run(self):
        while not self.stopped:
            self.reconnects += 1
            try:
                self.follow(self.nodes[self.reconnects % len(self.nodes)])
            except (OSError, http.client.HTTPException):
                pass

    def follow(self, node):
        c = http.client.HTTPConnection(self.lab.address(node), PORT, timeout=60)
        last = {"Last-Event-ID": str(self.seen[-1][0])} if self.seen else {}
        c.request("GET", self.path, headers=last)
        response = c.getresponse()
        for event in sse.events(response) if response.status == 200 else ():
            if "data" in event:
                self.seen.append((int(event["id"]), event["data"], time.monotonic()))
            if self.stopped:
                return


@pytest.fixture
def cluster():
    with Events() as cluster:
        yield cluster


@pytest.mark.retry_on_stall
@pytest.mark.default_timeouts
def test_stream_resumes_at_another_node(cluster):
    """a reader whose node is killed resumes at another node without lost or duplicate events"""
    first, second, third = cluster.nodes
    path = f"/events/{session_of(first)}/1"
    reader = Reader(cluster, [first, third], path)
    reader.start()
    writer = http.client.HTTPConnection(cluster.address(second), PORT, timeout=60)
    sent_at = []
    for i in range(EVENTS):
        if i == EVENTS // 2:
            first.kill9()
        began = time.monotonic()
        writer.request("POST", path, f"event {i}")
        response = writer.getresponse()
        text = response.read().decode()
        premise(response.status != 503, text)
        assert (response.status, text) == (200, f"{i + 1}\n"), (i, response.status, text)
        sent_at.append(began)
    wait_until(lambda: len(reader.seen) >= EVENTS, 30, "the reader has all events")
    reader.stopped = True
    assert [(n, t) for n, t, _ in reader.seen] == [(i + 1, f"event {i}") for i in range(EVENTS)]
    premise(reader.reconnects == 1, f"{reader.reconnects} reconnects")
    latencies = [(s[2] - t) * 1e3 for s, t in zip(reader.seen, sent_at)]
    print(
        f"# from POST at one node to the reader at another: {statistics.median(latencies):.1f} ms, "
        f"maximum during failover {max(latencies):.0f} ms",
        flush=True,
    )


def test_fenced_node_closes_streams(cluster):
    """a node that loses its quorum closes its streams, because it may be missing events"""
    first, *others = cluster.nodes
    path = f"/events/{session_of(first)}/1"
    writer = http.client.HTTPConnection(cluster.address(first), PORT, timeout=60)
    writer.request("POST", path, "first")
    assert writer.getresponse().read() == b"1\n"
    reader = http.client.HTTPConnection(cluster.address(first), PORT, timeout=60)
    reader.request("GET", path)
    stream = reader.getresponse()
    assert stream.readline() == b"id: 1\n"
    for node in others:
        node.pause()
    assert stream.read() == b"data: first\n\n"
    for node in others:
        node.cont()


@pytest.mark.default_timeouts
def test_probes_report_stalled_loop():
    """an event loop stall fails /readyz immediately and /livez after the stall timeout"""
    with Events(ERLMCP_LIVENESS_STALL_TIMEOUT="3") as c:
        node = c.nodes[0]
        wait_until(lambda: c.get(node, "/readyz")[0] == 200, 60, "the node is ready")
        with subprocess.Popen(
            [c.program("../../test/lab/freeze"), str(node.pid())],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        ) as freezer:
            assert freezer.stdout.readline() == b"frozen\n"
            status, text = c.get(node, "/readyz")
            assert status == 503 and "standing_still" in text, (status, text)
            status, text = c.get(node, "/livez")
            assert status == 200 and text.startswith("alive: "), (status, text)
            wait_until(lambda: c.get(node, "/livez")[0] == 503, 30, "/livez fails")
            assert c.get(node, "/health")[0] == 503
        wait_until(lambda: c.get(node, "/readyz")[0] == 200, 60, "it serves again")
        assert c.get(node, "/livez") == (200, "alive\n")


def connect_burst(address, path):
    """Connect all clients at once, a few with large bodies, and return the number of successful responses."""
    waiting = selectors.DefaultSelector()
    body = b"x" * (1 << 20)
    opened = 0
    sockets = []
    for i in range(CLIENTS):
        s = socket.socket()
        s.setblocking(False)
        s.connect_ex((address, PORT))
        if i % (CLIENTS // LARGE) == 0:
            text = (
                f"POST {path[:-1]}2 HTTP/1.1\r\nHost: x\r\nContent-Length: {len(body)}\r\n\r\n".encode()
                + body
            )
        else:
            text = f"GET {path} HTTP/1.1\r\nHost: x\r\nLast-Event-ID: 0\r\n\r\n".encode()
        waiting.register(s, selectors.EVENT_WRITE, memoryview(text))
        sockets.append(s)
    until = time.monotonic() + 60
    while opened < CLIENTS and time.monotonic() < until:
        for key, event in waiting.select(1):
            if event & selectors.EVENT_WRITE:
                left = key.data[key.fileobj.send(key.data[:65536]) :]
                waiting.modify(
                    key.fileobj, selectors.EVENT_WRITE if left else selectors.EVENT_READ, left
                )
            else:
                response = key.fileobj.recv(1024)
                premise(not response.startswith(b"HTTP/1.1 503"), response)
                assert response.startswith(b"HTTP/1.1 200"), response
                waiting.unregister(key.fileobj)
                opened += 1
    for s in sockets:
        s.close()
    return opened


@pytest.mark.timing
@pytest.mark.retry_on_stall
@pytest.mark.default_timeouts
def test_connection_burst_does_not_delay_heartbeats(cluster):
    """5,000 clients that fail over at once are all served, and no peer becomes unreachable"""
    first, second, third = cluster.nodes
    path = f"/events/{session_of(first)}/1"
    wait_until(lambda: cluster.get(second, "/readyz")[0] == 200, 60, "the node is ready")
    post = http.client.HTTPConnection(cluster.address(second), PORT, timeout=60)
    post.request("POST", path, "first")
    assert post.getresponse().read() == b"1\n"
    first.kill9()
    wait_until(lambda: "degraded" in (second.state(), third.state()), 30, "the failure is detected")
    cluster.wait_states([second, third], "degraded")
    marks = {node: node.log.mark() for node in (second, third)}
    assert connect_burst(cluster.address(second), path) == CLIENTS
    for node, mark in marks.items():
        premise(not node.log.grep(r"lost|fenced|syncing", since=mark), node)
