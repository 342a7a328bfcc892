"""Retries never run a mutating call twice, and keep-alive clients leave a fenced node: doc/guides/timeouts-and-retries.md."""

import collections
import concurrent.futures
import json
import pathlib
import socket

import pytest

import busy
from balancer import Balancer
from curl import WRITE, WRITE_HEADERS, curl_mcp, open_session
from gateway import ERLMCP, BridgedGateway, Gateway
from http_upstream import Handler, HttpUpstream
from lab import wait_until
from mcp import PORT, Client, Tools
from mcp_client import HEADERS, ClientState
from stalls import premise
from stdio_client import StdioClient
from token_cluster import Cluster

UNKNOWN = "Outcome unknown"


class FaultyHandler(Handler):
    """Fails the first delivery of each call in the way that its `fault` argument names."""

    def call(self, message):
        fault = message["params"]["arguments"]["fault"]
        key = message["params"]["name"], fault
        self.server.deliveries[key] += 1
        if self.server.deliveries[key] > 1:
            self.answer(message, {"content": [{"type": "text", "text": "resent"}]})
        elif fault == "disconnect":
            self.close_connection = True
        elif fault == "crash":
            self.server.shutdown()
            self.server.socket.close()
            for connection in self.server.connections:
                if connection.fileno() >= 0:
                    connection.shutdown(socket.SHUT_RDWR)
        elif fault == "unusable event ID":
            self.respond(
                200, "id: é\nretry: 50\ndata:\n\n".encode(), **{"Content-Type": "text/event-stream"}
            )
        elif fault == "503 and session loss":
            self.server.sessions.clear()
            self.respond(503)
        elif fault.endswith("with ID"):
            self.respond(
                int(fault[:3]),
                {
                    "jsonrpc": "2.0",
                    "id": message["id"],
                    "error": {"code": -32603, "message": "Server not initialized"},
                },
            )
        else:
            status, _, text = fault.partition(" ")
            self.respond(
                int(status),
                {"error": {"code": -32000, "message": text}} if text else None,
                Location="/mcp",
            )


def faulty_server():
    web = HttpUpstream()
    web.RequestHandlerClass = FaultyHandler
    web.deliveries = collections.Counter()
    return web


def test_upstream_failures():
    """a mutating call is resent to an HTTP upstream only if the upstream did not run it"""
    ambiguous = (
        "500",
        "502",
        "503",
        "503 backend reset",
        "504",
        "301",
        "302",
        "303",
        "disconnect",
        "unusable event ID",
        "400 the browser session crashed",
        "400 mail server not initialized",
        "400 with ID",
        "404 with ID",
    )
    rejected = ("307", "308", "404", "400 Bad Request: No valid session ID provided")
    cases = [
        *(("remember", fault, 1, UNKNOWN) for fault in ambiguous),
        *(("remember", fault, 2, "resent") for fault in rejected),
        *(
            ("read", fault, 2, "resent")
            for fault in ("429", "503", "302", "disconnect", "404 with ID")
        ),
        ("remember", "401", 1, "HTTP 401"),  # there are no credentials to refresh
        ("remember", "429", 1, "HTTP 429"),
        ("remember", "crash", 1, UNKNOWN),
    ]
    wrong = []
    with faulty_server() as web, Gateway(web={"url": web.url, "prefix": ""}).serve("web") as lab:
        for tool, fault, deliveries, expected in cases:
            client = lab.stdio_client()
            text = client.call(tool, fault=fault)
            client.close()
            if (
                web.deliveries[tool, fault] != deliveries
                or expected not in text
                or "seek callback" in text
            ):
                wrong.append(f"{tool}, {fault}: {web.deliveries[tool, fault]} deliveries: {text}")
        assert not wrong, "\n".join(wrong)


class FlakyProxyHandler(Handler):
    """Fails the first two attempts of each method since `deliveries` was cleared."""

    def answer(self, message, result, **headers):
        self.server.deliveries[message["method"]] += 1
        if self.server.deliveries[message["method"]] <= 2:
            self.respond(502)
        else:
            super().answer(message, result, **headers)


def test_proxy_errors():
    """a read rides out a proxy's errors, also those during the handshake of its session"""
    web = HttpUpstream()
    web.RequestHandlerClass = FlakyProxyHandler
    web.deliveries = collections.Counter(initialize=2)
    with web, Gateway(web={"url": web.url}).serve("web") as lab:
        first, second = lab.stdio_client(), lab.stdio_client()
        assert first.call("web_read", word="a") == "a a a"  # takes the spare session
        web.deliveries.clear()
        assert second.call("web_read", word="b") == "b b b"
        assert web.deliveries["initialize"] > 2
        first.close()
        second.close()


def test_bridge_after_session_loss():
    """the bridge does not resend a mutating call in a new session, which cannot deduplicate it"""
    for fault in "503 and session loss", "404":
        with faulty_server() as web:
            client = StdioClient(ERLMCP, "stdio", "--connect", web.url)
            text = client.call("remember", fault=fault)
            assert UNKNOWN in text and web.deliveries.total() == 1, (text, web.deliveries)
            client.request("tools/list")
            assert client.call("read", fault=fault) == "resent"
            client.close()


def test_resent_batch():
    """a batch that a proxy resends with the same Idempotency-Key runs once"""
    batch = [
        {
            "jsonrpc": "2.0",
            "id": line,
            "method": "tools/call",
            "params": {"name": "write", "arguments": {"line": line, "steps": 0}},
        }
        for line in "ab"
    ]
    with Tools() as lab:
        _, headers, _ = curl_mcp(lab.nodes[0], body=ClientState("2025-03-26").hello())
        for key, written in (("one", "ab"), ("two", "aabb")):
            for node in lab.nodes:
                _, _, text = curl_mcp(
                    node,
                    "-H",
                    f"Mcp-Session-Id: {headers['Mcp-Session-Id']}",
                    "-H",
                    f"Idempotency-Key: {key}",
                    body=batch,
                )
                assert text.count("done") == 2, text
            assert sorted(lab.written()) == list(written), lab.written()


def test_repeat_after_response():
    """an identical request right after the response is a new call, unless it has an Idempotency-Key"""
    with Cluster(3) as c:
        payments = pathlib.Path(c.directory, "payments")
        c.serve(
            {
                "pay": {
                    "inputSchema": {"type": "object"},
                    "command": ["sh", "-c", f"echo paid | tee -a {payments}"],
                }
            }
        )
        c.wait_serving()
        for c.first in c.nodes:
            wait_until(lambda: c.send("GET", "/readyz").status == 200, 60, "readiness")
            for headers, runs in ({}, 20), ({"Idempotency-Key": str(c.first.host)}, 1):
                payments.write_bytes(b"")
                for _ in range(20):
                    response = c.post(
                        "tools/call",
                        {"name": "pay"},
                        headers={"Mcp-Session-Id": c.session, **headers},
                    )
                    assert b"paid" in response.read()
                assert payments.read_bytes() == b"paid\n" * runs


@pytest.mark.retry_on_stall
@pytest.mark.parametrize("place", ["owner", "other"])
def test_resend_outlasts_its_call(place):
    """a resend without a key joins a running call, even if that ends while a third node is silent"""
    arguments = {"line": "kept", "gate": "open", "steps": 1}
    params = {"name": "write", "arguments": arguments}
    request = {"jsonrpc": "2.0", "id": 7, "method": "tools/call", "params": params}
    with Tools() as lab, concurrent.futures.ThreadPoolExecutor() as pool:
        owner = lab.leader()
        other, silent = lab.others(owner)
        session = open_session(owner)
        first = pool.submit(curl_mcp, owner, *session, body=request)
        assert lab.worker() is owner
        silent.pause()
        try:
            entry = owner if place == "owner" else other
            resend = pool.submit(curl_mcp, entry, *session, body=request)
            lab.pass_time(1.5)  # for its arrival; a node is silent for 3 s before it counts as down
            lab.open_gate()
            assert all("done" in call.result()[2] for call in (first, resend))
        finally:
            silent.cont()
        premise(lab.written() == ["kept"], f"the call took effect twice: {lab.written()}")


def test_resend_after_eviction():
    """a resent call does not run again after later calls evicted its record, by size or by count"""
    with Cluster() as c:
        payments = pathlib.Path(c.directory, "payments")
        scripts = {
            "pay": f"echo paid | tee -a {payments}",
            "large": "printf %0250000d 0",
            "small": "echo 000",
        }
        c.serve(
            {
                name: {"inputSchema": {"type": "object"}, "command": ["sh", "-c", script]}
                for name, script in scripts.items()
            }
        )

        def call(name, key):
            headers = {"Mcp-Session-Id": c.session, "Idempotency-Key": key}
            return c.post("tools/call", {"name": name}, headers=headers).read().decode()

        for filler, count in ("large", 72), ("small", 200):
            payments.write_bytes(b"")
            assert "paid" in call("pay", filler)
            for i in range(count):
                assert '"text":"000' in call(filler, str(i))
            texts = [call("pay", filler) for _ in range(2)]
            assert payments.read_bytes() == b"paid\n", f"the call ran again after {filler} results"
            assert all("It was not run again" in text for text in texts), texts


@pytest.mark.partitions
def test_fenced_during_call():
    """a client that is sent away from a running mutating call learns that the call may take effect"""
    request = json.loads(WRITE)
    request["params"]["arguments"]["gate"] = "open"
    with Tools(mode="bridge") as lab, concurrent.futures.ThreadPoolExecutor() as pool:
        node = lab.nodes[0]
        response = pool.submit(curl_mcp, node, *WRITE_HEADERS, body=request)
        assert lab.worker() is node
        lab.isolate(node)
        status, _, text = response.result()
        lab.open_gate()
        wait_until(lambda: lab.written() == ["kept"], 30, "the tool takes effect")
        assert status == 503 and "fenced" in text and "may have taken effect" in text, text

        # A tool call may be a proxy's resend of that call or, even without a key, a reissue.
        key = ("-H", "Idempotency-Key: 1")
        listing = {**request, "method": "tools/list"}
        for headers, body, is_warned in [
            ((*WRITE_HEADERS, *key), request, True),
            (WRITE_HEADERS, request, True),
            ((WRITE_HEADERS[0], "-H", "Mcp-Method: tools/list", *key), listing, False),
        ]:
            status, _, text = curl_mcp(node, *headers, body=body)
            assert status == 503 and ("may have taken effect" in text) == is_warned, text


@pytest.mark.partitions
def test_fenced_during_sessionless_stream():
    """a stream without a stream record ends with a response, except for the bridge, which resends its call"""
    request = json.loads(WRITE)
    request["params"]["arguments"].update(gate="open", steps=2)
    request["params"]["_meta"]["progressToken"] = 1
    headers = ClientState().headers_for(request) | HEADERS

    def send(node, added):
        connection = lab.connect(lab.fabric.address(node.host), PORT)
        connection.request("POST", "/mcp", json.dumps(request), headers | added)
        return connection.getresponse()

    with Tools(mode="bridge") as lab, lab.on_bridge():
        node = lab.nodes[0]
        plain = send(node, {})  # with a key, its stream would start only after it has a record
        bridged = send(node, {"User-Agent": "erlmcp/0.6.0", "Idempotency-Key": "1"})
        lab.cut([node], lab.others(node))
        assert UNKNOWN in plain.read().decode()
        assert '"result"' not in bridged.read().decode()


@pytest.mark.partitions
@pytest.mark.parametrize("role", ["leader", "follower"])
def test_fenced_after_forwarding(role):
    """so does a client whose node forwarded the call, but lost the owner and the majority before it saw the call begin"""
    with BridgedGateway(
        3, busy=busy.upstream(prefix="")
    ) as lab, concurrent.futures.ThreadPoolExecutor() as pool:
        lab.settings["ERLMCP_MCP_ALLOW_ANONYMOUS"] = "true"
        leader = lab.serve("busy").leader()
        owner, follower = lab.others(leader)
        entry = leader if role == "leader" else follower
        session = open_session(owner)

        def send(node, method, **params):
            return curl_mcp(
                node,
                *session,
                body={"jsonrpc": "2.0", "id": str(params), "method": method, "params": params},
            )

        for node in owner, entry:
            wait_until(
                lambda node=node: "start"
                in send(node, "tools/call", name="read", arguments={"tag": "start"})[2],
                30,
                "the instance runs",
            )
        owner.pause()
        response = pool.submit(send, entry, "tools/call", name="write", arguments={"tag": "late"})
        for _ in range(3):
            send(entry, "ping")
        lab.cut([entry], lab.others(entry, owner))
        owner.kill9()  # the entry node looks for a new owner before it is fenced
        status, _, text = response.result()
        assert status == 503 and "may have taken effect" in text, text


class Service(Balancer):
    """Like a Kubernetes Service: it routes new connections to ready nodes and never closes established ones."""

    def __init__(self, lab):
        super().__init__(
            "127.0.0.1:0",
            [f"{lab.fabric.address(node.host)}:{PORT}" for node in lab.nodes],
            lab.fabric.namespace(0),
        )
        self.target = self.servers[0]
        for server in self.servers:
            server.watch = self.skip_health_checks

    async def skip_health_checks(self):
        """The test sets `target` instead."""

    def next_servers(self):
        return [self.target]


def test_keep_alive_clients_leave_a_fenced_node():
    """a fenced node closes its connections, so official clients behind a per-connection balancer move"""
    with Tools(mode="bridge") as lab:
        if not lab.fabric.can_partition:
            pytest.skip("network namespaces are not available")
        victim, service = lab.nodes[0], Service(lab).start()
        session = open_session(victim)
        clients = [
            Client(version, f"http://127.0.0.1:{service.port}/mcp")
            for version in ("v1", "sessionless")
        ]
        assert [client.text(client.call("slow", steps=0)) for client in clients] == ["done", "done"]
        with socket.create_connection(("127.0.0.1", service.port), timeout=30) as idle:
            idle.sendall(b"HEAD /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
            assert b"Connection: close" not in idle.recv(4096)
            service.target = service.servers[1]
            lab.isolate(victim)
            lab.wait_states([victim], ("fenced",))
            wait_until(
                lambda: curl_mcp(lab.nodes[1], *WRITE_HEADERS, body=json.loads(WRITE))[0] == 200,
                30,
                "the majority serves",
            )
            texts = [
                client.text(client.call("write", steps=0)) for _ in range(5) for client in clients
            ]
            assert (
                texts == ["done"] * 10
            ), f"{10 - texts.count('done')} of 10 calls failed: {set(texts)}"
            assert idle.recv(1) == b"", "the idle connection was not closed"
        for client in clients:
            client.close()

        ping = {"jsonrpc": "2.0", "id": 1, "method": "ping"}
        for status, headers, _ in (
            curl_mcp(victim, *session, body=ping),
            curl_mcp(victim, *WRITE_HEADERS, body=json.loads(WRITE)),
        ):
            assert (status, headers.get("Connection")) == (503, "close"), (status, headers)
        for _, headers, _ in (
            curl_mcp(victim, *session),
            curl_mcp(victim, "--request-target", "/sse"),
        ):
            assert (
                headers.get("Connection") == "close"
            ), f"an event stream was kept alive: {headers}"
        lab.heal()
        wait_until(
            lambda: "Connection" not in curl_mcp(victim, *session, body=ping)[1],
            30,
            "keep-alive is enabled again",
        )
