"""The systems that typical_call.py compares, each with its clients.

A process can have only one lab, so each system runs in a process of its own, behind a Worker.
"""

import asyncio
import collections
import contextlib
import gc
import json
import multiprocessing
import os
import pathlib
import shutil
import statistics
import time
from collections.abc import AsyncIterator, Callable
from multiprocessing.connection import Connection
from typing import Any

import fabric
from compare_gateways import Proxy
from deployment_clients import ARGUMENTS, Load, Session, for_each
from deployment_cluster import TEAM, Deployment, server_name
from lab import WAIT_TIMEOUT_S, wait_until
from matrix_clients import BROKEN, MCP_PORT, NO_REPLY, Http, parse_response
from operation_clients import cpu_s
from operations import is_listening

RATE = 200  # calls per second of the typical load
TEAM_RATE = 100
TYPICAL_ARGUMENTS = {"read": ARGUMENTS | {"size": 100}, "write": ARGUMENTS}
FIRST_CALLS = 20  # of each session, for the JIT compiler and the checks of a new instance
WARM_UP_S = 0.4  # of each measurement
LINK_CALLS = 150
Figures = dict[str, float]


class TypicalSession(Session):
    """Calls the tools of `erlmcp-bench --mcp-upstream`, and counts the header Erlmcp-Forwarded."""

    async def call(self, tool: str, _: str, arguments: dict[str, int]) -> tuple[str, str, Any]:
        message = self.message("tools/call", name=self.upstream + tool, arguments=arguments)
        content = bytearray()
        try:
            status, headers = await self.post(content, message)
        except BROKEN as error:
            return "error", repr(error), NO_REPLY
        self.counts[headers.get("erlmcp-forwarded")] += 1
        result = (parse_response(content)[0] or {}).get("result")
        if not result or result.get("isError") or len(content) < arguments.get("size", 0):
            return "error", f"HTTP {status}: {content[-200:]!r}", NO_REPLY
        return "ok", "", NO_REPLY


def require_success(calls: list[Any]) -> None:
    failures = collections.Counter(call.detail for call in calls if call.outcome != "ok")
    assert not failures, f"calls have failed: {failures.most_common(3)}"


def median_ms(calls: list[Any]) -> float:
    return float(1000 * statistics.median(call.until - call.since for call in calls))


async def repeat_call(session: TypicalSession, times: int, size: int) -> None:
    for _ in range(times):
        outcome, detail, _ = await session.call("read", "", {"size": size})
        assert outcome == "ok", f"a call has failed: {detail}"


class Gateway:
    """The typical load on any gateway. counters() returns what the calls use up."""

    def __init__(self, sessions: list[TypicalSession], counters: Callable[[], Figures]) -> None:
        self.sessions, self.counters = sessions, counters
        self.load = Load(sessions, RATE)

    async def open(self) -> None:
        await for_each(lambda session: session.open(), self.sessions)
        await for_each(lambda session: repeat_call(session, FIRST_CALLS, 100), self.sessions)

    async def measure(self, tool: str, seconds: float) -> Figures:
        """Return the counters per call. They are read while the load is steady."""
        marks = []

        def mark() -> None:
            answers = sum((one.counts for one in self.sessions), collections.Counter[str]())
            forwarded = {"forwarded": answers["yes"]} if answers["no"] or answers["yes"] else {}
            marks.append(self.counters() | forwarded | {"calls": answers.total()})

        async def scenario() -> None:
            for pause_s in WARM_UP_S, seconds:
                await asyncio.sleep(pause_s)
                mark()

        self.load.tools, self.load.arguments = (tool,), TYPICAL_ARGUMENTS[tool]
        require_success(await self.load.run(scenario()))
        first, last = marks
        calls = last.pop("calls") - first["calls"]
        return {name: (last[name] - first[name]) / calls for name in last}


class StdioDeployment(Deployment):
    """The team's deployment without TLS for clients, and with sandboxed stdio servers."""

    def __init__(self, build: str, program: str) -> None:
        super().__init__(TEAM, build, tls=False)
        self.settings["ERLMCP_UPSTREAM_SANDBOX"] = "on"
        self.settings["ERLMCP_PRINCIPAL_RATE_MAX"] = "1000000"  # for the first calls
        for node in self.nodes:
            self.settings["ERLMCP_MCP_ALLOWED_HOSTS"] += "," + self.fabric.address(node.host)
        self.path("code").mkdir()
        entry = {"command": shutil.copy(program, self.path("code")), "args": ["--mcp-upstream"]}
        servers = {server_name(number): entry for number in range(TEAM.servers)}
        path = pathlib.Path(self.settings["ERLMCP_MCP_SERVERS_FILE"])
        path.write_text(json.dumps({"mcpServers": servers}), "utf-8")

    def start_upstream(self) -> None:
        """The nodes start their servers."""

    def typical_session(self, user: int, server: Http) -> TypicalSession:
        return TypicalSession(server, self.keys[user], server_name(0) + "_", listens=False)

    def node_cpu_us(self) -> float:
        return 1e6 * cpu_s(node.pid() for node in self.nodes)

    def counters(self) -> Figures:
        return {
            "entries": self.nodes[0].wait_status()["raft"]["applied"],
            "cpu_us": self.node_cpu_us(),
            "proxy_us": 1e6 * cpu_s(proxy.pid for proxy in self.proxies),
        }


class Erlmcp(Gateway):
    """Three nodes behind HAProxy."""

    def __init__(self, lab: StdioDeployment) -> None:
        self.lab = lab
        proxy = lab.to_proxy()
        super().__init__([lab.typical_session(n, proxy) for n in range(TEAM.users)], lab.counters)

    async def measure_links(self, size: int) -> Figures:
        """Call one instance through each node in turn, so that two of three calls cross a link."""
        servers = [Http(self.lab.fabric.address(node.host), MCP_PORT) for node in self.lab.nodes]
        session = self.lab.typical_session(0, servers[0])
        await session.open()
        before_us = self.lab.node_cpu_us()
        for session.server in servers:
            await repeat_call(session, LINK_CALLS // len(servers), size)
        used_us = self.lab.node_cpu_us() - before_us
        await session.close()
        return {"ms": used_us / LINK_CALLS / 1000}

    async def measure_command(self, words: str, frozen: bool) -> Figures:
        """Time a command that asks all members, of which a follower may be frozen."""
        asked, follower = self.lab.leader(), self.lab.others(self.lab.leader())[0]
        if frozen:
            follower.pause()
        since = time.monotonic()
        done = asked.admin(*words.split(), code=None)
        elapsed_s = time.monotonic() - since
        follower.cont()
        assert done.stdout, f"{words} has printed nothing: {done.stderr}"
        self.lab.wait_fully_connected()
        return {"ms": 1000 * elapsed_s}


class Team:
    """The latency measurement of measure_deployment.py."""

    def __init__(self, lab: Deployment) -> None:
        users = range(TEAM.users)
        self.loads = {
            "gateway": Load([lab.session(user, lab.to_proxy()) for user in users], TEAM_RATE),
            "direct": Load([lab.session(user) for user in users], TEAM_RATE),
        }

    async def open(self) -> None:
        for load in self.loads.values():
            await load.open_sessions()
            await load.run(asyncio.sleep(1))

    async def measure(self, tool: str, seconds: float) -> Figures:
        medians = {}
        for path, load in self.loads.items():
            calls = await load.run(asyncio.sleep(seconds))
            require_success(calls)
            medians[path] = median_ms([call for call in calls if call.tool == tool])
        return {"added_ms": medians["gateway"] - medians["direct"]}


@contextlib.asynccontextmanager
async def erlmcp(build: str, program: str) -> AsyncIterator[Erlmcp]:
    with StdioDeployment(build, program) as lab, lab.on_bridge():
        lab.deploy(has_history=False)
        yield Erlmcp(lab)


@contextlib.asynccontextmanager
async def supergateway(program: str) -> AsyncIterator[Gateway]:
    with Proxy("supergateway", "stdio", program) as proxy, proxy.fabric.as_observer():
        wait_until(lambda: is_listening(*proxy.target()), WAIT_TIMEOUT_S, "supergateway listens")
        server = Http(*proxy.target())
        sessions = [TypicalSession(server, None, listens=False) for _ in range(TEAM.users)]
        yield Gateway(sessions, lambda: {"cpu_us": 1e6 * cpu_s(proxy.pids())})


@contextlib.asynccontextmanager
async def team(build: str) -> AsyncIterator[Team]:
    os.environ["OPENSSL_CONF"] = os.devnull  # as in tools/bench.sh
    with Deployment(TEAM, build, tls=True) as lab, lab.on_bridge():
        lab.deploy(has_history=False)
        yield Team(lab)


async def serve(pipe: Connection, start: Callable[..., Any], arguments: tuple[str, ...]) -> None:
    fabric.die_with_parent()
    gc.disable()  # its pauses would count as latency
    async with start(*arguments) as system:
        while request := await asyncio.to_thread(pipe.recv):
            method, *values = request
            pipe.send(await getattr(system, method)(*values))


class Worker:
    """Runs the system that start(*arguments) yields. It ends with the `with` block."""

    def __init__(self, start: Callable[..., Any], *arguments: str) -> None:
        self.pipe, theirs = multiprocessing.Pipe()
        self.process = multiprocessing.get_context("fork").Process(
            target=lambda: asyncio.run(serve(theirs, start, arguments))
        )
        self.process.start()
        theirs.close()

    def run(self, method: str, *values: object) -> Figures:
        """Return the result of one of the system's methods."""
        try:
            self.pipe.send((method, *values))
            return self.pipe.recv()
        except (EOFError, ConnectionError):
            raise SystemExit("bench: a system has failed; see its error above") from None

    def __enter__(self) -> "Worker":
        return self

    def __exit__(self, *_: object) -> None:
        with contextlib.suppress(ConnectionError):
            self.pipe.send(None)
        self.process.join()
