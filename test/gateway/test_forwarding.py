"""Calls whose upstream instance runs on another node: large results, resumption and late results."""

import concurrent.futures
import http.client
import json
import os
import pathlib

from lab import Log, wait_until
from mcp import HERE, PORT
from stalls import relaxed_timeouts, retry_on_stall
from test_calls import Call
from test_gateway import Gateway
from test_gateway_nodes import RoamingClient

import tap

SERVER = os.path.join(HERE, "forwarding_server.py")
OWNER, ENTRY, THIRD = range(3)
MEGABYTE = 1 << 20


class Cluster(Gateway):
    """Three nodes that offer the tools of forwarding_server.py."""

    def __init__(self, mode="loopback", **settings):
        self.mode = mode
        super().__init__(3, upstream={"command": "python3", "args": [SERVER], "prefix": ""})
        self.settings.update(settings, ERLMCP_MCP_ALLOW_ANONYMOUS="true")

    def send(self, node, method, body, headers, path="/mcp"):
        connection = http.client.HTTPConnection(self.fabric.address(self.nodes[node].host), PORT, timeout=60)
        connection.request(method, path, body, headers)
        return connection.getresponse()

    def client(self, version="2025-11-25"):
        """Return a client whose upstream instance runs on OWNER."""
        self.wait_fully_connected()
        wait_until(lambda: all(self.send(node, "GET", None, {}, "/readyz").status == 200 for node in range(3)),
                   30, "all nodes are ready")
        client = RoamingClient(self, version)
        assert text_of(client.listen(OWNER, request(client, OWNER, "read", name="first"))) == "FIRST"
        return client

    def count(self, event):
        return Log(os.path.join(self.directory, "events")).text().split().count(event)

    def wait_event(self, event):
        wait_until(lambda: self.count(event), 30, event)

    def open_gate(self):
        pathlib.Path(self.directory, "open").touch()

    def stored(self, text):
        """Return whether any file of any node contains the text."""
        for path in pathlib.Path(self.directory).glob("*/**/*"):
            try:
                if path.is_file() and text.encode() in path.read_bytes():
                    return True
            except FileNotFoundError:
                pass
        return False


def request(client, node, tool, **arguments):
    return client.request(node, "tools/call", name=tool, arguments=arguments)


def text_of(message):
    """Return the tool's text. A notice of a restarted upstream may follow or precede it."""
    return max((part["text"] for part in message["result"]["content"]), key=len)


def start_gated(lab, client, tool, name, size=0):
    """Start a call through ENTRY that runs until the gate opens."""
    call = Call(lab, client, tool, ENTRY, name=name, size=size, gate="open")
    lab.wait_event(name)
    return call


@relaxed_timeouts()
def test_large_results():
    """large results are forwarded intact, and only small results of mutating calls are written to disk"""
    with Cluster().serve("upstream") as lab:
        client = lab.client()

        def call(number, tool="read", name="bigread", size=MEGABYTE):
            node = (ENTRY, THIRD)[number % 2]
            response = client.send(node, {"id": 1000 + number, "method": "tools/call", "params": {
                "name": tool, "arguments": {"name": name, "size": size, "secret": f"argument-of-{tool}"}}})
            assert text_of(client.listen(node, response)) == name.upper() * (size // len(name))

        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            list(pool.map(call, range(40)))
        call(40, "write", "bigwrite")
        call(41, "write", "smallwrite", 100)
        slow = start_gated(lab, client, "read", "slowread", 100)
        lab.open_gate()
        assert text_of(slow.next_message()).startswith("SLOWREAD")
        assert lab.stored("SMALLWRITE")
        for text in ("BIGREAD", "SLOWREAD", "BIGWRITE", "argument-of-write"):
            assert not lab.stored(text), text


@retry_on_stall
@relaxed_timeouts()
def test_same_request_at_every_node():
    """a mutating call that reaches all nodes at once runs once, and each of them returns its result"""
    with Cluster().serve("upstream") as lab:
        client = lab.client()
        for name in (f"call{number}" for number in range(20)):
            client.headers["Idempotency-Key"] = name
            connections = [client.post(node, {"id": name, "method": "tools/call", "params": {
                "name": "write", "arguments": {"name": name}}}) for node in range(3)]
            texts = [text_of(client.listen(node, connection.getresponse())) for node, connection in enumerate(connections)]
            assert lab.count(name) == 1
            assert texts == [name.upper()] * 3, texts


@retry_on_stall
@relaxed_timeouts()
def test_resumption_of_unreplicated_results():
    """a result that was not replicated is fetched from its owner; without the owner, only a read-only call runs again"""
    with Cluster().serve("upstream") as lab:
        client = lab.client()
        calls = {name: start_gated(lab, client, name[:-1], name, MEGABYTE) for name in ("read1", "write1", "read2", "write2")}
        lab.open_gate()
        for name, call in calls.items():
            first_event = call.last_event
            assert text_of(call.next_message()).startswith(name.upper())
            call.last_event = first_event  # as if the response had been lost
        for name, node in (("read1", THIRD), ("write1", THIRD), ("write1", OWNER)):
            first_event = calls[name].last_event
            calls[name].resume(node)
            assert len(text_of(calls[name].next_message())) > MEGABYTE - 10
            calls[name].last_event = first_event
        lab.nodes[OWNER].kill9()
        lab.leader(among=lab.others(lab.nodes[OWNER]))
        calls["write2"].resume(THIRD)
        assert "completed, but its result is unavailable" in text_of(calls["write2"].next_message())
        calls["read2"].resume(THIRD)
        assert text_of(calls["read2"].next_message()).startswith("READ2")
        assert [lab.count(name) for name in calls] == [1, 1, 2, 1]


@retry_on_stall
@relaxed_timeouts()
def test_late_result():
    """a mutating call finishes on its isolated owner, and its result arrives when the partition heals"""
    with Cluster("bridge", ERLMCP_MCP_PARTITION_GRACE="120").serve("upstream") as lab, lab.on_bridge():
        client = lab.client()
        late = start_gated(lab, client, "write", "late")
        lab.isolate(lab.nodes[OWNER])
        lab.leader(among=lab.others(lab.nodes[OWNER]))
        # This call waits until the owner has been unreachable for 2 s, and then moves the instance.
        moved = client.listen(THIRD, request(client, THIRD, "write", name="moved"))
        assert "MOVED" in json.dumps(moved), moved
        lab.open_gate()
        lab.wait_event("late-done")
        lab.heal()
        late.resume(THIRD)
        assert text_of(late.next_message()) == "LATE"
        assert (lab.count("late"), lab.count("moved")) == (1, 1)


@retry_on_stall
@relaxed_timeouts()
def test_grace_period_ends():
    """a mutating call ends with an unknown outcome after the grace period, and a later result does not replace that"""
    with Cluster("bridge", ERLMCP_MCP_PARTITION_GRACE="1").serve("upstream") as lab, lab.on_bridge():
        client = lab.client()
        call = start_gated(lab, client, "write", "lost")
        first_event = call.last_event
        lab.isolate(lab.nodes[OWNER])
        lab.leader(among=lab.others(lab.nodes[OWNER]))
        call.resume(THIRD)
        assert text_of(call.next_message()).startswith("Outcome unknown")
        lab.open_gate()
        lab.wait_event("lost-done")
        lab.heal()
        lab.wait_serving()
        call.last_event = first_event
        call.resume(OWNER)
        assert text_of(call.next_message()).startswith("Outcome unknown")
        assert lab.count("lost") == 1


@relaxed_timeouts()
def test_cancellation_without_journal():
    """a forwarded call without a journal is canceled through any node, and when its client disconnects"""
    with Cluster().serve("upstream") as lab:
        client = lab.client("2024-11-05")  # cannot resume streams, so its read-only calls are never journaled
        for count, node in enumerate((OWNER, ENTRY, THIRD, None), 1):
            connection = client.post(ENTRY, {"id": 100 + count, "method": "tools/call", "params": {
                "name": "read", "arguments": {"name": f"call{count}", "gate": "never"}}})
            lab.wait_event(f"call{count}")
            if node is not None:
                client.send(node, {"method": "notifications/cancelled", "params": {"requestId": 100 + count}}).read()
                assert "cancelled" in json.load(connection.getresponse())["error"]["message"]
            connection.close()
            wait_until(lambda count=count: lab.count("canceled") == count, 30, "the upstream receives the cancellation")


if __name__ == "__main__":
    tap.main(globals())
