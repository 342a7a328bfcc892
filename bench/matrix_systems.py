"""The clusters of the partition matrix, with their clients. Hosts are numbered from 1.

Both classes have the interface that matrix.py uses:

    fabric                     the network (fabric.Wire)
    begin(), end()             start the clients; stop them and return the result of the audit
    leader(hosts)              the leader that these hosts agree on, or None
    writes(since)              acknowledged writes that ended after `since`: (host, start, end)
    detected(since)            when a member first noticed a fault, or None
    fenced(host, since)        when this host first stopped serving, or None
    elections(since)           when each new leader was elected
    healthy(since)             whether the cluster and its clients have fully recovered
    observe(start, cut, ...)   additional measurements and safety violations of one trial

Times are seconds of CLOCK_BOOTTIME.
"""

import asyncio
import base64
import collections
import contextlib
import datetime
import json
import os
import sys
import time

import fabric
from control import Control
from drill import until
from flight import Flight, earliest
from history import lincheck
from lab import Lab, boottime
from load import Load, events_since
from matrix_clients import BROKEN, CALL_MAX_S, Http, LoopingClient
from outcomes import violations
from systems import ETCD_PORT, Etcd

UPSTREAM = os.path.join(os.path.dirname(os.path.abspath(__file__)), "matrix_upstream.py")
WRITE_PACE_S = 0.02
START_MAX_S = 90
ETCD_WRITE_MAX_S = 0.5


class ErlmcpCluster:
    """erlmcp with the drill's store clients, and a read-only and a mutating MCP client per node."""

    def __init__(self, n_nodes, build, seed, keep):
        self.lab = Lab(
            n_nodes,
            mode="wire",
            build=build,
            seed=seed,
            keep=keep,
            ERLMCP_MCP_ALLOW_ANONYMOUS="true",
        )
        self.fabric = self.lab.fabric
        self.directory = self.lab.directory
        self.effects = os.path.join(self.directory, "effects")
        path = self.lab.settings["ERLMCP_MCP_SERVERS_FILE"] = os.path.join(
            self.directory, "servers.json"
        )
        with open(path, "w", encoding="utf-8") as file:
            json.dump(
                {
                    "mcpServers": {
                        "matrix": {
                            "command": sys.executable,
                            "args": ["-S", UPSTREAM, self.effects],
                            "prefix": "",
                        }
                    }
                },
                file,
            )
        self.load = Load(self.lab, writers=1, readers=1, pace_s=WRITE_PACE_S, shares_store=True)
        self.controls = {node.host: Control(node.data) for node in self.lab.nodes}
        self.flights = {node.host: Flight(node.data) for node in self.lab.nodes}
        addresses = {host: self.fabric.address(host) for host in self.fabric.hosts()}
        self.clients = [
            LoopingClient(addresses, host, tool) for host in addresses for tool in ("read", "write")
        ]
        self.tasks = []

    def close(self):
        self.lab.close()

    def version(self):
        return self.lab.nodes[0].run("erlmcp", "version").stdout.split()[-1]

    async def begin(self):
        self.lab.start()
        self.lab.wait_until(
            lambda: all(node.log.grep("MCP server matrix: 2 tools") for node in self.lab.nodes),
            START_MAX_S,
            "every node lists the tools",
        )
        await self.load.begin()
        for client in self.clients:
            end = boottime() + START_MAX_S
            while not await client.initialize():
                assert boottime() < end, "cannot create an MCP session"
                await asyncio.sleep(WRITE_PACE_S)
            self.tasks.append(asyncio.create_task(client.run()))

    async def end(self):
        for client in self.clients:
            client.stopping = True
        await asyncio.gather(*self.tasks)
        await self.load.end()
        path = os.path.join(self.directory, "history.jsonl")
        self.load.history.save(path)
        linearizable, verdict = lincheck(self.lab.build, path)
        with open(self.effects, encoding="ascii") as file:
            effects = file.read().split()
        calls = [call for client in self.clients for call in client.calls]
        broken = self.load.promises.broken + audit_calls(calls, effects)
        kinds = collections.Counter(kind for kind, _ in broken)
        return {
            "writes": len(self.writes(0)),
            "effects": len(effects),
            "lost": kinds["lost"],
            "duplicated": kinds["duplicate"],
            "stale": kinds["stale"],
            "histories": 1,
            "linearizable": int(linearizable),
            "violations": [f"{kind}: {what}" for kind, what in broken[:100]]
            + ([] if linearizable else [f"lincheck: {verdict}"]),
        }

    async def leader(self, hosts):
        statuses = [await self.controls[host].status() for host in hosts]
        names = {status.get("leader") for status in statuses}
        return self.lab.node(names.pop()).host if len(names) == 1 and None not in names else None

    def writes(self, since):
        return [
            (event.node.host, event.since, event.until)
            for event in events_since(self.load.events, since)
            if event.verb == "write" and event.outcome == "ok"
        ]

    def detected(self, since):
        return earliest(flight.first(since, "member", up=0) for flight in self.flights.values())

    def fenced(self, host, since):
        flight = self.flights[host]
        after = flight.first(since, "state", to="fenced")
        # A stall can fence a node just before the fault, and then there is no further transition.
        before = next(
            (
                record["to"]
                for record in reversed(flight.records)
                if record["event"] == "state" and record["at"] < since
            ),
            None,
        )
        return after or (since if before == "fenced" else None)

    def elections(self, since):
        times = []
        for node in self.lab.nodes:
            at = since
            while at := self.flights[node.host].first(at + 1e-6, "leader", peer=node.name):
                times.append(at)
        return sorted(times)

    async def healthy(self, since):
        def served(client):
            return any(
                call.since >= since and call.outcome == "ok" and call.attempts == 1
                for call in client.calls[-3:]
            )

        return all(map(served, self.clients)) and all(
            [
                (await control.status()).get("state") == "serving"
                for control in self.controls.values()
            ]
        )

    async def observe(self, start, cut, heal, minority):
        calls = [
            call
            for client in self.clients
            for call in client.calls
            if call.until is None or call.until > start
        ]
        await until(lambda: all(call.until for call in calls), CALL_MAX_S + 1)
        served = [
            f"host {event.node.host} confirmed a {event.verb} without a quorum"
            for event in events_since(self.load.events, cut)
            if event.node.host in minority
            and event.outcome == "ok"
            and cut < event.since
            and event.until < heal
        ]
        served += [
            f"host {call.host} returned the result of a {call.tool} call without a quorum"
            for call in calls
            if call.host in minority
            and call.outcome == "ok"
            and cut < call.since
            and call.until < heal
        ]
        return {
            "mcp": {
                tool: count_calls([call for call in calls if call.tool == tool])
                for tool in ("read", "write")
            },
            "violations": served,
        }


def count_calls(calls):
    outcomes = collections.Counter(call.outcome for call in calls)
    return {
        "calls": len(calls),
        "retried": sum(call.attempts > 1 for call in calls),
        "errors": outcomes["error"],
        "unknown": outcomes["unknown"],
        "wait": round(1000 * max((call.until - call.since for call in calls), default=0), 1),
        "messages": collections.Counter(
            call.detail.partition(". ")[0][:160] for call in calls if call.detail
        ),
    }


def audit_calls(calls, effects):
    """Compare the outcomes of MCP calls with the upstream's side effects. Return (kind, text) pairs."""
    return violations(
        {call.token: call.reply for call in calls if call.tool == "write"}, effects
    ) + [
        ("wrong", f"call {call.token} received another result")
        for call in calls
        if call.outcome == "wrong"
    ]


class EtcdCluster:
    """etcd with one writer per member. Its events are read from the members' logs.

    A write that was forwarded to an unreachable leader waits for etcd's request timeout of several
    seconds. Writers therefore start a write every WRITE_PACE_S without waiting for the previous
    one, so that the result is etcd's failover time and not a client timeout.
    """

    def __init__(self, n_nodes, build, seed, _keep):
        wire = os.path.join(build, "test", "lab", "wire")
        self.etcd = Etcd(
            n_nodes,
            lambda n: fabric.Wire(n, wire, seed),
            ["--logger=zap"],
        )
        self.fabric = self.etcd.fabric
        self.directory = self.etcd.directory
        self.servers = {
            host: Http(self.fabric.address(host), ETCD_PORT) for host in self.fabric.hosts()
        }
        self.offsets = dict.fromkeys(self.servers, 0)
        self.events = {host: [] for host in self.servers}
        self.acknowledged = {}  # key: (host, start, end), in order of the end
        self.pending = set()
        self.writer = None

    def close(self):
        for process in self.etcd.processes:
            process.kill()  # a graceful stop waits for a leadership transfer
        self.etcd.close()

    version = staticmethod(Etcd.version)

    async def post(self, host, path, timeout, **request):
        """Return the decoded response, or {} after an error or timeout."""
        content = bytearray()
        with contextlib.suppress(asyncio.TimeoutError, *BROKEN):
            status, _ = await asyncio.wait_for(
                self.servers[host].request("POST", f"/v3/{path}", {}, json.dumps(request), content),
                timeout,
            )
            if status == 200:
                return json.loads(content)
        return {}

    async def put(self, host):
        since = boottime()
        key = base64.b64encode(f"{host}-{since}".encode()).decode()
        if await self.post(host, "kv/put", ETCD_WRITE_MAX_S, key=key):
            self.acknowledged[key] = host, since, boottime()

    async def write(self):
        while True:
            for host in self.servers:
                task = asyncio.create_task(self.put(host))
                self.pending.add(task)
                task.add_done_callback(self.pending.discard)
            await asyncio.sleep(WRITE_PACE_S)

    async def begin(self):
        self.writer = asyncio.create_task(self.write())

    async def end(self):
        self.writer.cancel()
        await asyncio.gather(*self.pending)
        stored = await self.post(
            1, "kv/range", START_MAX_S, key="AA==", range_end="AA==", keys_only=True
        )
        versions = {item["key"]: int(item["version"]) for item in stored["kvs"]}
        return {
            "writes": len(self.acknowledged),
            "lost": len(self.acknowledged.keys() - versions.keys()),
            "duplicated": sum(version > 1 for version in versions.values()),
            "violations": [],
        }

    async def leader(self, hosts):
        statuses = {host: await self.post(host, "maintenance/status", 1) for host in hosts}
        leaders = {status.get("leader") for status in statuses.values()}
        return next(
            (
                host
                for host, status in statuses.items()
                if status and {status["header"]["member_id"]} == leaders
            ),
            None,
        )

    def writes(self, since):
        return [write for write in self.acknowledged.values() if write[2] >= since]

    def logged(self, host, since, *phrases):
        """The times of a member's log messages that contain one of the phrases."""
        with open(os.path.join(self.directory, f"log{host}"), "rb") as file:
            file.seek(self.offsets[host])
            text = file.read()
        text = text[: text.rfind(b"\n") + 1]
        self.offsets[host] += len(text)
        for line in text.splitlines():
            if line.startswith(b"{") and b"leader" in line:
                record = json.loads(line)
                wall = datetime.datetime.strptime(
                    record["ts"], "%Y-%m-%dT%H:%M:%S.%f%z"
                ).timestamp()
                self.events[host].append((wall - time.time() + boottime(), record["msg"]))
        return [
            at
            for at, message in self.events[host]
            if at >= since and any(p in message for p in phrases)
        ]

    def detected(self, since):
        return earliest(self.fenced(host, since) for host in self.servers)

    def fenced(self, host, since):
        return earliest(self.logged(host, since, "lost leader"))

    def elections(self, since):
        return sorted(
            at for host in self.servers for at in self.logged(host, since, "became leader")
        )

    async def healthy(self, _since):
        return True

    async def observe(self, _start, _cut, _heal, _minority):
        return {"violations": []}
