"""Measure how misbehaving upstreams affect many sessions on healthy upstreams.

    many_servers.py [--sessions 1000] [--servers 20] [--calls 4000] [--build DIR]

Each session has its own process on one of three nodes. The same calls are measured four times:
alone, while 15 other clients call five healthy upstreams, while they call five that crash, hang,
flood, fork or send garbage, and alone again. The configuration is reloaded between phases. Prints
latencies and node memory, and fails on an incorrect response.
"""

import argparse
import http.client
import json
import multiprocessing
import os
import random
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lab"))

from gateway import Gateway, apply_edit, python
from lab import build_directory, wait_until
from mcp import PORT
from mcp_client import SESSION, McpClient

BAD = ("crashes", "silent", "garbage", "floods", "forks")
THINK_TIME_S = 0.1  # pause between the calls of a background client
THREADS = 4


class Session(McpClient):
    def __init__(self, host, server):
        super().__init__("/mcp", SESSION, application="many")
        self.host, self.server, self.called = host, server, 0

    def open_connection(self):
        return self.node  # the keep-alive connection that was passed to at()

    def begin(self, connection):
        self.at(connection).initialize()

    def count(self, connection):
        """Increment the upstream's counter and check that its state was preserved."""
        self.called += 1
        response = self.at(connection).request(
            "tools/call", name=f"{self.server}_count", arguments={}
        )
        text = response["result"]["content"][0]["text"]
        assert text == str(self.called), (self.server, self.called, response)


def in_threads(work, items):
    """Run work(connection, item) for each item in threads, and raise the first error."""
    errors, items = [], list(items)

    def run(part):
        connections = {}
        try:
            for item in part:
                work(
                    connections.setdefault(
                        item.host, http.client.HTTPConnection(item.host, PORT, timeout=60)
                    ),
                    item,
                )
        except Exception as error:
            errors.append(error)

    threads = [
        threading.Thread(target=run, args=(items[number::THREADS],)) for number in range(THREADS)
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if errors:
        raise errors[0]


def measure(sessions, calls):
    """Return the sorted call latencies in milliseconds."""
    times = []

    def call(connection, session):
        since = time.perf_counter()
        session.count(connection)
        times.append((time.perf_counter() - since) * 1000)

    for _ in range(calls // len(sessions) + 1):
        random.shuffle(sessions)
        in_threads(call, sessions[:calls])
    return sorted(times)


def background_clients(hosts, servers, stop):
    """Call each upstream on every node until `stop` is set."""

    def run(host, server):
        session = Session(host, server)
        connection = http.client.HTTPConnection(host, PORT, timeout=60)
        session.begin(connection)
        while not stop.wait(THINK_TIME_S):
            session.at(connection).request(
                "tools/call", name=f"{server}_remember", arguments={"word": "a"}
            )

    threads = [
        threading.Thread(target=run, args=(host, server)) for host in hosts for server in servers
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


def with_background_load(lab, hosts, servers, action):
    """Run action() while clients in a separate process call the given upstreams. Return its result."""
    wait_until(
        lambda: all(
            node.log.grep(f"MCP server {name}: [0-9]+ tool")
            for node in lab.nodes
            for name in servers
            if name != "garbage"
        ),
        20,
        "the upstreams are ready",
    )
    stop = multiprocessing.Event()
    process = multiprocessing.Process(target=background_clients, args=(hosts, servers, stop))
    process.start()
    try:
        return action()
    finally:
        stop.set()
        process.join(timeout=10)


def write(lab, servers):
    """Replace the upstream configuration. The nodes reload it and keep their sessions."""
    for server in servers.values():
        server["env"] = {"LAB": "${LAB}"}
    with open(lab.file + ".new", "w", encoding="utf-8") as file:
        json.dump({"mcpServers": servers}, file)
    os.replace(lab.file + ".new", lab.file)
    apply_edit(lab.nodes, "servers", lab.file)


def show(name, times):
    print(
        f"{name:28} {len(times)} calls: p50 {times[len(times) // 2]:.2f} ms, p99 {times[len(times) * 99 // 100]:.2f} ms, "
        f"longest {times[-1]:.0f} ms",
        flush=True,
    )


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--sessions", type=int, default=1000)
    parser.add_argument("--servers", type=int, default=20)
    parser.add_argument("--calls", type=int, default=4000)
    parser.add_argument("--build")
    options = parser.parse_args()
    os.environ["LAB_BUILD"] = build_directory(options.build)
    small = os.path.join(os.environ["LAB_BUILD"], "test", "lab", "small_server")
    names = [f"small{number}" for number in range(options.servers)]
    bad = {kind: python(kind, timeout=2) for kind in BAD}
    healthy = {f"good{number}": python("good") for number in range(len(BAD))}
    small = {name: {"command": small} for name in names}
    with Gateway(3, **small).serve(*names) as lab:
        hosts = [lab.fabric.address(node.host) for node in lab.nodes]
        sessions = [
            Session(hosts[number % 3], names[number % len(names)])
            for number in range(options.sessions)
        ]
        since = time.monotonic()
        in_threads(
            lambda connection, session: (session.begin(connection), session.count(connection)),
            sessions,
        )
        print(
            f"{options.sessions} sessions on {options.servers} servers started in {time.monotonic() - since:.1f} s",
            flush=True,
        )
        show("alone", measure(sessions, options.calls))
        for name, added in (
            ("with healthy upstreams", healthy),
            ("with misbehaving upstreams", bad),
        ):
            write(lab, {**small, **added})
            show(
                name,
                with_background_load(
                    lab, hosts, list(added), lambda: measure(sessions, options.calls)
                ),
            )
        write(lab, small)
        wait_until(
            lambda: all(
                node.log.grep("MCP server crashes: removed from the configuration file")
                for node in lab.nodes
            ),
            20,
            "the upstreams are removed",
        )
        show("alone again", measure(sessions, options.calls))
        print(
            "memory of the nodes:", ", ".join(f"{node.rss_kib() // 1024} MiB" for node in lab.nodes)
        )


if __name__ == "__main__":
    main()
