"""Memory budgets under hostile clients and upstreams. See doc/guides/limits.md.

With LAB_THOROUGH=1, each flood exceeds 1 GiB, and the nodes keep their default failure detection times,
which need an idle machine.
"""

import contextlib
import http.client
import http.server
import itertools
import json
import re
import select
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import sse
from gateway import Gateway
from host import memory_cgroup, read
from lab import THOROUGH, wait_until
from payload_server import respond
from payloads import MB, call, finish, initialize, payload_server, post, send

FLOOD = 100 if THOROUGH else 20

pytestmark = [pytest.mark.timing, pytest.mark.default_timeouts(THOROUGH)]


def metric(node, name):
    return float(
        re.search(rf"^{re.escape(name)} (\S+)$", finish(send(node, "GET", "/metrics")), re.M)[1]
    )


def budget(node, name, suffix="_in_use"):
    return metric(node, f'erlmcp_limit{suffix}{{limit="{name}"}}')


class StallingHandler(http.server.BaseHTTPRequestHandler):
    """The payload server over HTTP. A stalled response lasts until the gateway disconnects."""

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        body = respond(request) if "id" in request else b""
        self.send_response(200 if body else 202)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        with contextlib.suppress(OSError):
            self.wfile.write(body)
            if body.endswith(b"x"):
                self.rfile.read(1)

    def log_message(self, *_):
        pass


def await_error(connections, text):
    """Wait until one of the connections receives an error that contains text."""
    received = {c.sock: b"" for c in connections}

    def arrived():
        for ready in select.select(list(received), [], [], 0.1)[0]:
            with contextlib.suppress(OSError):
                received[ready] += ready.recv(65536)
        return any(text.encode() in data for data in received.values())

    wait_until(arrived, 60, f"a client receives {text}")


# Each attack returns the connections that it keeps open.


def unfinished_bodies(node):
    def start(_):
        connection = send(node, "POST", "/mcp", headers={"Content-Length": str(16 * MB)})
        with contextlib.suppress(OSError):
            connection.sock.sendall(bytes(15 * MB))
        return connection

    connections = list(map(start, range(FLOOD)))
    await_error(connections, "http_buffer_bytes_max")
    return connections


def unread_responses(node):
    session, before = initialize(node)[0], budget(node, "http_buffer_bytes", "_refusals_total")
    connections = [call(node, session, "stdio_read", bytes=11 * MB) for _ in range(FLOOD)]
    assert "result" in finish(call(node, session, "stdio_read"))  # responses arrive in order
    wait_until(
        lambda: budget(node, "http_buffer_bytes", "_refusals_total") > before,
        30,
        "readers are evicted",
    )
    return connections


def stalled_upstreams(node, tool="stdio_stall"):
    connections = [call(node, initialize(node)[0], tool, bytes=11 * MB) for _ in range(10)]
    await_error(connections, "upstream_buffer_bytes_max")
    return connections


def stalled_http_upstreams(node):
    return stalled_upstreams(node, "http_stall")


def pending_requests(node):
    """Calls that arrive together can hit another limit first, so the number needed varies."""
    session, before = initialize(node)[0], budget(node, "mcp_request_bytes", "_refusals_total")
    connections = []
    while len(connections) < 50 and budget(node, "mcp_request_bytes", "_refusals_total") == before:
        connections.append(call(node, session, "stdio_hang", padding="x" * 10 * MB))
    await_error(connections, "mcp_request_bytes_max")
    return connections


def full_store(node):
    """Responses on the HTTP+SSE transport are stored, and so is each session's clientInfo."""

    def store_result(size):
        with contextlib.closing(send(node, "GET", "/sse")) as connection:
            stream = connection.getresponse()
            finish(
                post(
                    node,
                    None,
                    "tools/call",
                    {"name": "shared_read", "arguments": {"bytes": size}},
                    "/" + sse.next_data(stream),
                )
            )
            return sse.next_data(stream)[:300]

    for size in 8 * MB, MB:
        assert any("too much data in all sessions" in store_result(size) for _ in range(30))

    def create_sessions(_):
        large = {"capabilities": {"x": "x" * 4000}, "clientInfo": {"name": "x" * 4000}}
        return any(
            "too much data in all sessions" in initialize(node, **large)[1] for _ in range(1000)
        )

    with ThreadPoolExecutor(8) as threads:
        assert all(threads.map(create_sessions, range(8)))
    return []


@contextlib.contextmanager
def limited_cluster(web):
    """Yield three serving nodes, each in a control group of 1 GiB, and those groups."""
    with contextlib.ExitStack() as stack:
        groups = [stack.enter_context(memory_cgroup(1 << 30, name)) for name in "abc"]
        lab = stack.enter_context(
            Gateway(
                3, stdio=payload_server(), shared=payload_server(state="shared"), http={"url": web}
            )
        )
        for node, group in zip(lab.nodes, groups):
            node.start(under=("sh", "-c", f'echo $$ >{group}/cgroup.procs && exec "$@"', "sh"))
        lab.wait_fully_connected()
        for node, name in itertools.product(lab.nodes, ("stdio", "shared", "http")):
            wait_until(
                lambda node=node, name=name: f"{name}_read"
                in finish(post(node, initialize(node)[0], "tools/list", {})),
                30,
                f"{name} is listed",
            )
        yield lab, groups


def test_hostile_load_in_one_gibibyte():
    """hostile clients and upstreams get errors, while the nodes and an established session keep working"""
    with http.server.ThreadingHTTPServer(
        ("127.0.0.1", 0), StallingHandler
    ) as web, contextlib.ExitStack() as stack:
        threading.Thread(target=web.serve_forever, daemon=True).start()
        stack.callback(web.shutdown)
        lab, groups = stack.enter_context(limited_cluster(f"http://127.0.0.1:{web.server_port}"))
        target, session = lab.nodes[0], initialize(lab.nodes[0], "2025-11-25")[0]
        fences = [metric(node, "erlmcp_fence_seconds_count") for node in lab.nodes]
        assert (
            budget(target, "http_buffer_bytes", "") == 64 << 20
            and budget(target, "state_bytes", "") == 128 << 20
        )

        def check_session():
            for node, tool, size in itertools.product(
                lab.nodes, ("stdio_read", "stdio_write"), (100, MB)
            ):
                text = finish(call(node, session, tool, bytes=size))
                assert f'"{"x" * size}"}}]' in text, (node, tool, size, text[-400:])

        check_session()
        for attacks in [pending_requests], [
            unfinished_bodies,
            unread_responses,
            stalled_upstreams,
            stalled_http_upstreams,
            full_store,
        ]:
            with contextlib.ExitStack() as hostile:
                for attack in attacks:
                    print(attack.__name__)
                    for connection in attack(target):
                        hostile.callback(connection.close)
                    check_session()
            wait_until(
                lambda: budget(target, "http_buffer_bytes") + budget(target, "mcp_request_bytes")
                < MB,
                30,
                "the budgets are released",
            )
        assert fences == [metric(node, "erlmcp_fence_seconds_count") for node in lab.nodes]
        assert not any(
            re.search(r"oom_kill [^0]", read(group, "memory.oom_control")) for group in groups
        )
        peaks = [
            int(re.search(r"VmHWM:\s*(\d+)", read(f"/proc/{node.pid()}/status"))[1]) >> 10
            for node in lab.nodes
        ]
        print(f"# peak resident memory of the nodes: {peaks} MiB")
