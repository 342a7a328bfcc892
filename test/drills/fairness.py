"""One user floods three nodes that have the default limits, while another must see no errors.

    LAB_BUILD=build/release python3 test/drills/fairness.py [--seconds N] [FLOOD...]

The memory budgets are those of a node with 1 GiB. Prints a Markdown table, and exits with status 1
if a request of the victim fails.
"""

import argparse
import asyncio
import collections
import contextlib
import itertools
import json
import multiprocessing
import os
import resource
import statistics
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lab"))

import team
from gateway import Gateway
from lab import server_path
from mcp import PORT
from mcp_client import ClientState, header_lines

SERVER = {"command": "python3", "args": [server_path("limits_server.py")]}
BUDGETS = {
    "ERLMCP_HTTP_BUFFER_BYTES_MAX": "64M",
    "ERLMCP_MCP_REQUEST_BYTES_MAX": "64M",
    "ERLMCP_UPSTREAM_BUFFER_BYTES_MAX": "64M",
    "ERLMCP_STATE_BYTES_MAX": "128M",
    # Scaled down, so that one client process can reach them.
    "ERLMCP_HTTP_MAX_CONNECTIONS": "1000",
}


def encode(key, upstream, method, params, headers=None):
    client = ClientState(key=key)
    client.headers |= headers or {}
    message = client.prepare(method, **params)
    body = json.dumps(message)
    fields = {"Host": "localhost", "Content-Length": len(body)} | client.headers
    lines = header_lines(fields | client.headers_for(message))
    return "\r\n".join([f"POST /mcp/{upstream} HTTP/1.1", *lines, "", body]).encode()


def call(upstream, tool, **arguments):
    return upstream, "tools/call", {"name": tool, "arguments": arguments}


INITIALIZE = (
    "own",
    "initialize",
    {
        "protocolVersion": "2025-11-25",
        "capabilities": {"experimental": {"x": {"y": "z" * 4000}}},
        "clientInfo": {"name": "n" * 4000, "version": "1"},
    },
)
# Name: connections, request, and what a connection does with it.
FLOODS = {
    "none": (0, call("all", "echo"), "repeat"),
    "fast calls": (96, call("all", "echo"), "repeat"),
    "calls that never end": (1200, call("all", "hold_write"), "repeat"),
    "open streams": (
        3600,
        ("all", "subscriptions/listen", {"notifications": {"toolsListChanged": True}}),
        "repeat",
    ),
    "stalled 1 MB uploads": (600, call("all", "echo", pad="x" * 1000000), "truncate"),
    "pending 1 MB requests": (300, call("all", "hold", pad="x" * 1000000), "repeat"),
    "unread 8 MB results": (48, call("all", "echo", size=8000000), "ignore"),
    "forwarded 4 MB results": (24, call("one", "echo", size=4000000, seconds=0.03), "repeat"),
    "sessions": (48, INITIALIZE, "repeat"),
    "stored results": (12, call("all", "write", size=200000), "repeat"),
    "processes": (90, call("own", "hold"), "in a session"),
}


async def exchange(reader, writer, request, statuses):
    """Return the response's headers once it is complete."""
    writer.write(request)
    head = await reader.readuntil(b"\r\n\r\n")
    statuses[head[9:12].decode()] += 1
    fields = dict(line.lower().split(": ", 1) for line in head.decode().split("\r\n")[1:-2])
    if "content-length" in fields:
        await reader.readexactly(int(fields["content-length"]))
    else:
        while size := int(await reader.readline(), 16):
            await reader.readexactly(size + 2)
        await reader.readline()
    return fields


async def attack(address, key, request, flood, statuses):
    behavior = flood[2]
    while True:
        with contextlib.suppress(OSError, EOFError, ValueError, KeyError):
            reader, writer = await asyncio.open_connection(address, PORT)
            with contextlib.closing(writer):
                if behavior == "truncate":
                    await exchange(reader, writer, memoryview(request)[:-1], statuses)
                elif behavior == "ignore":
                    writer.write(request)
                    await asyncio.Event().wait()
                elif behavior == "in a session":
                    session = (await exchange(reader, writer, encode(key, *INITIALIZE), statuses))[
                        "mcp-session-id"
                    ]
                    request = encode(key, *flood[1], {"Mcp-Session-Id": session})
                while behavior != "truncate":
                    await exchange(reader, writer, request, statuses)
                    if flood[0] > 100:
                        await asyncio.sleep(1)
        await asyncio.sleep(1)


def run_flood(addresses, key, flood, seconds, results):
    async def run():
        statuses = collections.Counter()
        request = encode(key, *flood[1])
        tasks = [
            asyncio.create_task(attack(address, key, request, flood, statuses))
            for address in itertools.islice(itertools.cycle(addresses), flood[0])
        ]
        await asyncio.sleep(seconds)
        results.put(dict(statuses))
        for task in tasks:
            task.cancel()

    asyncio.run(run())


class UpstreamUser(team.User):
    """A client of one upstream's endpoint."""

    def __init__(self, user, upstream):
        super().__init__(user.node, user.name, user.key)
        self.path = f"/mcp/{upstream}"


def victim_steps(user):
    """Return one of each kind of request."""

    def session(upstream, tool):
        client = UpstreamUser(user, upstream).initialize()
        assert client.call(tool) == "x"
        assert client.send("DELETE").status == 200

    def check(upstream, tool, size=1, **arguments):
        text = UpstreamUser(user, upstream).call(tool, size=size, **arguments)
        assert text == "x" * size, text

    return [
        lambda: check("all", "echo"),
        lambda: check("one", "write", 20000),
        lambda: check("all", "echo", 500000, pad="x" * 500000),
        lambda: check("one", "echo", seconds=0.03),
        lambda: session("own", "write"),
    ]


def measure(nodes, user, flooder, flood, seconds):
    """Return the victim's latencies and errors, and the statuses that the flood received."""
    results = multiprocessing.Queue()
    addresses = [node.lab.fabric.address(node.host) for node in nodes]
    process = multiprocessing.Process(
        target=run_flood, args=(addresses, flooder, flood, seconds, results)
    )
    latencies, errors = [], []
    process.start()
    try:
        deadline = time.monotonic() + seconds
        for user.node, step in zip(itertools.cycle(nodes), itertools.cycle(victim_steps(user))):
            started = time.monotonic()
            if started > deadline:
                break
            try:
                step()
            except (AssertionError, OSError, ValueError) as error:
                errors.append(repr(error)[:400])
            latencies.append(time.monotonic() - started)
        return latencies, errors, results.get(timeout=60)
    finally:
        process.kill()
        process.join()


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--seconds", type=float, default=20)
    parser.add_argument("floods", nargs="*", default=list(FLOODS))
    options = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    failed = False
    with Gateway(
        3,
        all={**SERVER, "state": "shared"},
        one={**SERVER, "state": "cluster"},
        own={**SERVER, "maxProcesses": 8},
    ) as lab:
        lab.settings.update(team.SETTINGS, **BUDGETS)
        nodes = lab.serve("all", "own").nodes
        print(
            "| Flood | Its responses | Victim's requests | Errors | Median | Maximum |\n|---|---|---|---|---|---|"
        )
        for number, name in enumerate(options.floods):
            # Results count toward a user's stored data for five minutes, so a single victim would
            # reach its own limit after a few floods.
            victim = team.User(nodes[0], f"victim{number}")
            latencies, errors, statuses = measure(
                nodes,
                victim,
                team.create_key(nodes[0], f"flooder{number}"),
                FLOODS[name],
                options.seconds,
            )
            print(
                f"| {name} | {', '.join(f'{n} × {status}' for status, n in sorted(statuses.items()))} | {len(latencies)} | "
                f"{len(errors)} | {statistics.median(latencies) * 1000:.0f} ms | {max(latencies) * 1000:.0f} ms |",
                flush=True,
            )
            for error in errors[:3]:
                print(error, file=sys.stderr)
            failed = failed or bool(errors)
            if failed and name == "none":
                break
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
