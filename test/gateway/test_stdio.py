"""Official clients connected through `erlmcp stdio`, including during node failures."""

import glob
import json
import os
import subprocess
import sys
import tempfile

import pytest

from gateway import Gateway
from lab import build_directory, server_path, wait_until
from mcp import PORT, TOOLS, WORK, Client, Tools
from stdio_client import StdioClient

STEPS = 4
ERLMCP = os.path.join(build_directory(), "src", "cmd", "erlmcp")


def node_urls(lab):
    """Return a --connect list with one unreachable URL followed by the nodes' URLs."""
    return ",".join(
        [f"http://{lab.fabric.address(0)}:1/mcp"]
        + [f"http://{lab.fabric.address(node.host)}:{PORT}/mcp" for node in lab.nodes]
    )


def connect(lab, version):
    """Start a client whose bridge is configured with all nodes."""
    return Client(
        version, ERLMCP, "stdio", "--connect", node_urls(lab), under=lab.fabric.command(0)
    )


def call_with_fault(lab, client, inject_fault, tool, **arguments):
    """Inject a fault into the owner of a running call and return the result text."""
    before = len(client.seen)
    gate = f"gate{client.calls}"
    call = client.call(tool, gate=gate, **arguments)
    client.wait(lambda event: event.get("call") == call and event.get("progress") == 1)
    inject_fault(lab.worker())
    lab.open_gate(gate)
    text = client.text(call)
    print(f"{tool}: {text[:40]!r} after {client.seen[-1]['at'] - client.seen[before]['at']} ms")
    return text


@pytest.fixture
def lab():
    with Tools() as lab:
        yield lab


def test_client_survives_node_failures():
    """read-only calls complete and mutating calls run at most once across kills, pauses, partitions and restarts"""
    with Tools(mode="bridge") as lab:
        client = connect(lab, "v1")
        assert (
            call_with_fault(lab, client, lambda node: node.restart(), "slow", steps=STEPS) == "done"
        )
        lab.wait_serving()
        assert call_with_fault(
            lab, client, lambda node: node.restart(), "write", line="once"
        ).startswith("Outcome unknown")
        lab.wait_serving()
        assert (
            call_with_fault(lab, client, lambda node: node.pause(), "slow", steps=STEPS) == "done"
        )
        for node in lab.nodes:
            node.cont()
        lab.wait_serving()
        if lab.fabric.can_partition:
            assert call_with_fault(lab, client, lab.isolate, "slow", steps=STEPS) == "done"
            lab.heal()
            lab.wait_serving()
        calls = []
        for number, node in enumerate(lab.nodes):
            calls += [
                client.call("slow", steps=STEPS),
                client.call("write", line=f"turn{number}", steps=1),
            ]
            node.stop()
            node.start()
            lab.wait_serving()
        texts = [client.text(call) for call in calls]
        assert texts[::2] == ["done"] * 3, texts
        assert texts[1::2] == ["done"] * 3, texts
        written = lab.written()
        assert len(written) == len(set(written)), written
        client.close()


def test_sessionless_client_survives_owner_crash(lab):
    """in 2026-07-28, read-only calls complete and mutating calls run once when the owner is killed"""
    client = connect(lab, "sessionless")
    assert call_with_fault(lab, client, lambda node: node.restart(), "slow", steps=STEPS) == "done"
    lab.wait_serving()
    assert call_with_fault(
        lab, client, lambda node: node.restart(), "write", line="once"
    ).startswith("Outcome unknown")
    assert lab.written() == ["once"]
    client.close()


def test_elicitation_survives_owner_crash(lab):
    """an elicitation completes after its owner is killed, with and without a session"""
    for version in ("v1", "sessionless"):
        client = connect(lab, version)
        call = client.call("greet")
        client.wait(lambda event: "question" in event)
        lab.worker().restart()
        client.answer(name="Ada")
        assert client.text(call) == "Hello, Ada", client.seen
        client.close()
        lab.wait_serving()


def test_cancellation_stops_process(lab):
    """canceling a call stops its process, with and without a session"""
    for version in ("v1", "sessionless"):
        client = connect(lab, version)
        call = client.call("slow", steps=200)
        client.wait(lambda event: event.get("progress") == 1)
        worker = lab.worker()
        client.cancel(call)
        wait_until(lambda: not worker.children(), 30, "the process exits")
        assert client.text(client.call("slow", steps=1)) == "done"
        client.close()


def test_pending_call_completes_after_eof():
    """after EOF on standard input, the bridge delivers the pending response and exits with 0"""
    messages = [
        {
            "id": 0,
            "method": "initialize",
            "params": {
                "protocolVersion": "2025-11-25",
                "capabilities": {},
                "clientInfo": {"name": "test", "version": "1"},
            },
        },
        {"method": "notifications/initialized"},
        {"id": 1, "method": "tools/call", "params": {"name": "slow", "arguments": {"steps": 2}}},
    ]
    text = "".join(json.dumps({"jsonrpc": "2.0", **message}) + "\n" for message in messages)
    with Tools() as lab:
        output = subprocess.run(
            lab.fabric.command(0, ERLMCP, "stdio", "--connect", node_urls(lab)),
            input=text,
            check=True,
            stdout=subprocess.PIPE,
            text=True,
            timeout=30,
        ).stdout
    responses = {response.get("id"): response for response in map(json.loads, output.splitlines())}
    assert responses[1]["result"]["content"][0]["text"].strip() == "done", output


def test_unread_output_is_an_error():
    """the bridge reports it and exits with 1 if the client never reads the remaining responses"""
    with subprocess.Popen(
        [ERLMCP, "stdio", "--connect", "http://127.0.0.1:1/mcp"],
        text=True,
        pipesize=4096,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    ) as bridge:
        bridge.stdin.write("x\n" * 1000)  # the parse errors exceed the pipe's capacity
        bridge.stdin.close()
        assert bridge.wait(60) == 1
        assert "the client did not read" in bridge.stderr.read()


def test_payloads_are_unchanged():
    """arguments and results pass through the bridge byte for byte, at /mcp and at /mcp/NAME"""
    value = (
        r'{"n": [18446744073709551617,1e400,1.50,-0],"s":"\ud800\u0000\/","k":1,"k":'
        + "[" * 200
        + "]" * 200
        + "}"
    )
    result = '{"content":[],"structuredContent":' + value + "}"
    raw = json.dumps(['{"jsonrpc":"2.0","id":ID,"result":' + result + "}"])
    with Gateway(
        up={"command": sys.executable, "args": [server_path("generated_server.py")]}
    ).serve("up") as lab:
        for url, tool in (lab.url, "up_write"), (lab.url + "/up", "write"):
            client = StdioClient(ERLMCP, "stdio", "--connect", url)

            def call(request_id, arguments, tool=tool, process=client.process):
                print(
                    '{"jsonrpc":"2.0","id":%s,"method":"tools/call","params":{"name":"%s","arguments":%s}}'
                    % (request_id, tool, arguments),
                    file=process.stdin,
                    flush=True,
                )
                return next(line for line in process.stdout if f'"id":{request_id},' in line)

            response = call("18446744073709551617", '{"echo":' + value + "}")
            assert value in json.loads(response)["result"]["content"][0]["text"], response
            response = call(r'"\udc00"', '{"raw":' + raw + "}")
            assert result in response, response
            client.close()


def test_standalone_mode():
    """standalone `erlmcp stdio` serves the configured tools and cleans up on exit"""
    with tempfile.TemporaryDirectory() as directory:
        file = os.path.join(directory, "mcp.json")
        with open(file, "w", encoding="utf-8") as out:
            json.dump({"tools": TOOLS}, out)
        with open(os.path.join(directory, "work.py"), "w", encoding="utf-8") as out:
            out.write(WORK)
        client = Client(
            "v1", ERLMCP, "stdio", "--mcp-tools-file", file, under=["env", f"TMPDIR={directory}"]
        )
        call = client.call("slow", steps=1)
        assert client.text(call) == "done"
        assert glob.glob(f"{directory}/erlmcp-stdio-*")
        client.close()
        wait_until(lambda: not glob.glob(f"{directory}/erlmcp-stdio-*"), 30, "its state is removed")
        assert (
            subprocess.run(["pgrep", "-f", file], check=False, stdout=subprocess.PIPE).returncode
            == 1
        )
