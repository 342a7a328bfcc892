"""Time and memory limits on hostile input, and detection of a stalled HTTP thread."""

import contextlib
import http.client
import http.server
import json
import pathlib
import signal
import socket
import sys
import threading

import pytest

import sse
from freezer import frozen, http_thread
from lab import server_path, wait_until
from template_server import upstream_reply
from token_cluster import Cluster

TOO_COMPLEX = "too many JSON values"


class HttpUpstream(http.server.BaseHTTPRequestHandler):
    """Responds with an event stream at /events, and with JSON elsewhere."""

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        stream = self.path == "/events"
        self.send_response(200 if "id" in request else 202)
        self.send_header("Content-Type", "text/event-stream" if stream else "application/json")
        self.end_headers()
        if "id" in request:
            self.wfile.write(
                (("data: %s\n\n" if stream else "%s") % upstream_reply(request)).encode()
            )

    def log_message(self, *_):
        pass


def stdio_upstream():
    return {"command": sys.executable, "args": ["-B", server_path("template_server.py")]}


@pytest.fixture
def cluster():
    with Cluster() as cluster:
        yield cluster


def test_template_matching_is_bounded(cluster):
    """neither a client's URI nor an upstream's resource links can hang template matching"""
    cluster.serve(a=stdio_upstream(), b=stdio_upstream())
    assert "result" in cluster.rpc("resources/read", uri="log://2026-01-02")
    assert cluster.rpc("resources/read", uri="log://" + "-" * 8000 + "/")["error"][
        "message"
    ].startswith("Resource not found")
    assert (
        "8192 bytes" in cluster.rpc("resources/read", uri="log://" + "-" * 9000)["error"]["message"]
    )
    links = [f"many://{'-' * 900}{i}" for i in range(200)]
    returned = [item["uri"] for item in cluster.call("a_get", links=links)["result"]["content"]]
    assert returned == [f"erlmcp://a/{link}" for link in links]
    assert "result" in cluster.rpc("resources/read", uri=returned[-1])


def test_subscriptions_are_limited(cluster):
    """one request cannot subscribe to an unlimited number of resources"""
    cluster.serve()
    response = cluster.client().post(
        "subscriptions/listen", notifications={"resourceSubscriptions": ["a://b"] * 1025}
    )
    assert b"resourceSubscriptions is too large" in response.readline()


def test_schema_validation_is_bounded():
    """expensive validation is rejected, and linear validation of a large argument succeeds"""
    properties = {
        "email": {"pattern": r"\S+@\S+\.\S+"},
        "emails": {"items": {"$ref": "#/properties/email"}},
        "unique": {"uniqueItems": True},
        "rescan": {"allOf": [{"minLength": 1}] * 1000},
        "hex": {"pattern": "[0-9a-f]{512}"},
        "lazy": {"pattern": r"\w{512,600}?"},
        "blob": {"pattern": "^[A-Za-z0-9+/]*=*$", "minLength": 1},
    }
    tool = {
        "description": "t",
        "inputSchema": {"type": "object", "properties": properties},
        "annotations": {"readOnlyHint": True},
        "command": ["sh", "-c", "cat >/dev/null; echo ran"],
    }
    hostile = {
        "unique": [[0] * 20 + [i] for i in range(400)],
        "rescan": "a" * 100000,
        "hex": ("a" * 511 + " ") * 200,
        "lazy": ("a" * 511 + " ") * 200,
        "emails": ["a" * 200 + " a@b.c"] * 1000,
        "email": ("a" * 40000 + " ") * 10 + "@.",
    }
    with Cluster() as c:
        c.serve({"t": tool})
        for name, value in hostile.items():
            assert "exceeded its work limit" in str(c.call("t", **{name: value})), name
        reply = c.call(
            "t",
            blob="A" * 4000000,
            hex="a" * 512,
            emails=["ada@example.com"] * 1000,
            unique=list(range(400)),
        )
        assert reply["result"]["content"][0]["text"] == "ran", reply


def test_pending_requests_are_bounded(cluster):
    """large pending calls share a memory budget, which spares small calls and is released when they end"""
    cluster.settings["ERLMCP_MCP_REQUEST_BYTES_MAX"] = "64M"
    gate = pathlib.Path(cluster.directory, "gate")
    scripts = {"wait": f"until [ -e {gate} ]; do sleep 0.1; done", "quick": "echo ran"}
    cluster.serve(
        {
            name: {
                "inputSchema": {"type": "object"},
                "command": ["sh", "-c", "cat >/dev/null; " + script],
            }
            for name, script in scripts.items()
        }
    )
    rows = "x" * 15000000
    pending = [
        cluster.post(
            "tools/call",
            {"name": "wait", "arguments": {"rows": rows, "n": n}},
            headers={"Mcp-Session-Id": cluster.session},
        )
        for n in range(2)
    ]
    assert "memory limit" in str(cluster.call("quick", rows=rows))
    assert "ran" in str(cluster.call("quick"))
    gate.touch()
    assert all("result" in sse.next_data(response) for response in pending)
    wait_until(lambda: "ran" in str(cluster.call("quick", rows=rows)), 30, "the budget is released")


def test_authentication_precedes_the_body(cluster):
    """every path rejects an unauthenticated request before its body is sent"""
    cluster.serve()
    wrong = {"Authorization": "Bearer wrong", "Content-Length": "16000000"}
    for verb, path, status in [
        ("POST", "/mcp", 401),
        ("GET", "/mcp", 401),
        ("DELETE", "/mcp", 401),
        ("OPTIONS", "/mcp", 204),
        ("GET", "/sse", 401),
        ("POST", "/sse/x", 401),
        ("GET", "/", 401),
        ("GET", "/page/events", 401),
        ("GET", "/metrics", 413),
        ("POST", "/unknown", 404),
    ]:
        assert cluster.send(verb, path, headers=wrong).status == status, (verb, path)
    assert (
        cluster.send(
            "POST", "/mcp", headers={"Authorization": "", "Transfer-Encoding": "chunked"}
        ).status
        == 401
    )
    assert (
        cluster.send(
            "POST", "/mcp", headers={"Origin": "http://evil.example", "Content-Length": "9"}
        ).status
        == 403
    )


def test_request_parsing_is_bounded(cluster):
    """millions of values cost no memory in a payload, and are rejected where they would have to be decoded"""
    cluster.serve({"program": {"inputSchema": {"type": "object"}, "command": ["true"]}})
    before = cluster.peak_mib()
    assert "result" in cluster.rpc("ping", values=[{}] * 2000000)
    reply = cluster.rpc("ping", capabilities=[{}] * 2000000)
    assert reply["id"] == 7 and TOO_COMPLEX in str(reply), reply
    assert cluster.peak_mib() - before < 64
    assert TOO_COMPLEX in str(cluster.call("program", values=[{}] * 2000000))
    assert "64 levels" in str(cluster.call("program", values=json.loads("[" * 64 + "]" * 64)))
    assert cluster.peak_mib() - before < 192
    assert "result" in cluster.rpc("ping", text='"' + "{}," * 4000000)
    assert "result" in cluster.rpc("ping", rows=[{"id": 1, "name": "a", "price": 1.5}] * 100000)


def test_response_parsing_is_bounded():
    """a result with many values is forwarded without decoding it, for every kind of upstream"""
    tool = {
        "description": "t",
        "inputSchema": {"type": "object"},
        "command": [
            sys.executable,
            "-c",
            "import json; print(json.dumps(dict(content=[{}] * 600000)))",
        ],
    }
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), HttpUpstream) as server, Cluster() as c:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}"
        try:
            c.serve(
                {"program": tool},
                stdio=stdio_upstream(),
                json={"url": url + "/json"},
                events={"url": url + "/events"},
            )
            before = c.peak_mib()
            assert len(c.call("program")["result"]["content"]) == 600000
            for name in "stdio_get", "json_get", "events_get":
                assert (
                    len(c.call(name, row={}, rows=600000)["result"]["structuredContent"]["rows"])
                    == 600000
                ), name
            assert c.peak_mib() - before < 96
        finally:
            server.shutdown()


def test_sse_has_the_same_limits(cluster):
    """/sse rejects the same oversized messages as /mcp"""
    cluster.serve()
    params = {"protocolVersion": "2024-11-05", "capabilities": {"x": "x" * 5000}}
    stream = cluster.send("GET", "/sse")
    path = "/" + sse.next_data(stream)
    cluster.post("initialize", params, path)
    assert "limit of 4096 bytes" in sse.next_data(stream)
    assert b"limit of 4096 bytes" in cluster.post("initialize", params).read()
    cluster.post("initialize", {**params, "capabilities": {}}, path)
    assert "serverInfo" in sse.next_data(stream)
    assert cluster.post("ping", {"capabilities": [{}] * 600000}, path).status == 413


def frozen_http_thread(c):
    return frozen(c, http_thread(c.first))


def watchdog_messages(manager):
    """Drain the notification socket and count the watchdog messages."""
    count = 0
    with contextlib.suppress(BlockingIOError):
        while True:
            count += manager.recv(1024, socket.MSG_DONTWAIT) == b"WATCHDOG=1"
    return count


def test_stalled_http_thread_is_detected():
    """a stalled HTTP thread stops the watchdog, fails cluster status everywhere and does not block SIGTERM"""
    with Cluster(3) as c, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:

        def exit_codes(*options):
            return [
                node.run("erlmcp-admin", "cluster", "status", *options).returncode
                for node in c.nodes
            ]

        manager.bind(c.directory + "/notify")
        c.first.settings.update(NOTIFY_SOCKET=manager.getsockname(), WATCHDOG_USEC="100000")
        c.serve(a=stdio_upstream())
        c.call("a_get")
        with frozen_http_thread(c):
            wait_until(
                lambda: exit_codes() == exit_codes("--json") == [2, 1, 1],
                30,
                "every node reports the stall",
            )
            assert (
                "HTTP thread stalled" in c.nodes[1].run("erlmcp-admin", "cluster", "status").stdout
            )
            assert "not ready: http_stalled" in c.first.run("erlmcp-admin", "status").stdout
            assert (
                "erlmcp_serving 0"
                in c.first.run("erlmcp-admin", "metrics", "erlmcp_serving").stdout
            )
            assert watchdog_messages(manager) > 0
            c.pass_time(0.5)
            assert watchdog_messages(manager) == 0
        wait_until(lambda: exit_codes() == [0, 0, 0], 30, "the alarm clears")
        wait_until(lambda: watchdog_messages(manager), 30, "the watchdog resumes")
        with frozen_http_thread(c):
            c.first.signal(signal.SIGTERM)
            # The process cannot be reaped while one of its threads is traced.
            stat = pathlib.Path(f"/proc/{c.first.pid()}/stat")
            wait_until(lambda: b") Z " in stat.read_bytes(), 30, "the node exits")
        assert c.first.wait_exit() == 0
