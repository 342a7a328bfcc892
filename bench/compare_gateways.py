"""Measure the overhead of erlmcp and other MCP gateways in front of the same upstream.

The "typical" suite calls a tool that takes 150 ms from 200 sessions at a fixed rate. The "instant"
suite calls a tool that responds at once, as fast as possible. The "operations" suite times each
kind of request, and takes about ten minutes. Writes gateways.json, gateways.md and gateways.svg.
See doc/internals/gateway-performance.md for the method.
"""

import argparse
import contextlib
import itertools
import json
import os
import secrets
import subprocess
import sys
import tempfile
import time

TOP = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(0, os.path.join(TOP, "test", "lab"))

import fabric
import gateway_report
import operations
import peers
import team
from conditions import initial_load, machine
from gateway_report import HEAVY_MUTATING, PATHS, ROUTES, SUITES
from lab import build_directory, wait_until
from systems import Erlmcp, Servers, load

MCP_PORT = 8080
UPSTREAM_PORT = 8000
NODES = 3
CELL_TIMEOUT_S = 45  # in addition to twice the warm-up and the measurement
MIN_REQUESTS = 15  # per warm-up and measurement; with more clients than this, one for each
INSTANT_S = 1.5  # per cell
TYPICAL_S = {"read": 10, "write": 30}
HEAVY_S = 200  # spans two snapshots of the full state, which follow up to 1 GiB of log
WARM_UP_SHARE = 0.2
JIT_WARM_UP_S = 6


def log(text):
    print(text, file=sys.stderr, flush=True)


def http_upstream_command(program, address):
    return [program, "--mcp-upstream", address, str(UPSTREAM_PORT)]


class Proxy(Servers):
    """A single-process gateway on one host, or the upstream itself for the direct path."""

    options = ()

    def __init__(self, name, transport, program):
        super().__init__(1)
        self.name = name
        self.protocol = "mcp-stdio" if (name, transport) == ("direct", "stdio") else "mcp-gateway"
        self.port = UPSTREAM_PORT if name == "direct" else MCP_PORT
        self.gateway = None
        address = self.fabric.address(1)
        if transport == "http":
            host = 1 if name == "direct" else 0
            self.spawn(host, *http_upstream_command(program, self.fabric.address(host)))
        if name == "haproxy":
            upstream = f"{self.fabric.address(0)}:{UPSTREAM_PORT}"
            command = peers.haproxy_command(self.directory, address, MCP_PORT, upstream)
            self.gateway = self.spawn(1, *command)
        elif name != "direct":
            command = peers.gateway_command(name, address, MCP_PORT, [program, "--mcp-upstream"])
            self.gateway = self.spawn(1, *command)

    def version(self):
        return peers.version(self.name)

    def pids(self):
        return [self.gateway.pid] if self.gateway else []

    def target(self):
        return self.fabric.address(1), self.port


def secured_settings(directory):
    """All clients share one key, so the limits for a user are raised."""
    rules = os.path.join(directory, "rules.json")
    with open(rules, "w", encoding="utf-8") as file:
        json.dump(
            {
                "rules": [
                    *(
                        {"groups": [f"team{number}"], "upstreams": [f"other{number}"]}
                        for number in range(20)
                    ),
                    {"groups": ["dev"], "upstreams": ["bench"], "tools": ["re*", "wr*", "locate"]},
                ]
            },
            file,
        )
    return {
        "tls": True,
        "audit": True,
        **team.SETTINGS,
        "ERLMCP_MCP_RULES_FILE": rules,
        "ERLMCP_PRINCIPAL_RATE_MAX": "1000000",
        "ERLMCP_PRINCIPAL_CALLS_MAX": "1000000",
    }


def write_key_file(directory):
    descriptor, path = tempfile.mkstemp(dir=directory)
    with open(descriptor, "w", encoding="ascii") as file:
        print(secrets.token_urlsafe(32), file=file)
    return path


class Cluster(Erlmcp):
    """Three erlmcp nodes. The HTTP upstream runs on the clients' host.

    If secured, they use HTTPS, mutual TLS, an API key, access rules and an audit log. If encrypted, they have
    a secrets_key_file.
    """

    protocol = "mcp-gateway"
    options = ()

    def __init__(self, build, transport, program, secured=False, encrypted=False):
        self.resources = contextlib.ExitStack()
        address = fabric.NET + str(fabric.OBSERVER)
        upstream = (
            {"command": program, "args": ["--mcp-upstream"]}
            if transport == "stdio"
            else {"url": f"http://{address}:{UPSTREAM_PORT}/mcp", "type": "http"}
        )
        path = os.path.join(
            self.resources.enter_context(tempfile.TemporaryDirectory()), "servers.json"
        )
        with open(path, "w", encoding="utf-8") as file:
            json.dump({"mcpServers": {"bench": {**upstream, "prefix": ""}}}, file)
        access = (
            secured_settings(os.path.dirname(path))
            if secured
            else {"ERLMCP_MCP_ALLOW_ANONYMOUS": "true"}
        )
        if encrypted:
            access["ERLMCP_SECRETS_KEY_FILE"] = write_key_file(os.path.dirname(path))
        super().__init__(NODES, build, ERLMCP_MCP_SERVERS_FILE=path, no_proxy="*", **access)
        if secured:
            self.options += (
                "--tls",
                self.lab.authority.ca_file,
                "--token",
                team.create_key(self.leader, "bench", groups="dev"),
            )
        if transport == "http":
            process = self.resources.enter_context(
                subprocess.Popen(
                    self.observer(*http_upstream_command(program, address)),
                    preexec_fn=fabric.die_with_parent,
                )
            )
            self.resources.callback(process.kill)

    def target(self):
        return ",".join(self.lab.fabric.address(node.host) for node in self.lab.nodes), MCP_PORT

    def close(self):
        self.resources.close()
        super().close()


def run_cell(system, program, cell, seconds):
    """Return the measurements of one cell, or the load generator's message if it fails."""
    warm_up = seconds * WARM_UP_SHARE
    arguments = [
        "--tool",
        cell.tool,
        "--rate",
        str(cell.rate),
        "--arguments",
        json.dumps({"size": cell.size, "delay_ms": cell.delay_ms}),
        "--result-bytes",
        str(cell.size),
        "--seconds",
        str(seconds),
        "--warm-up",
        str(warm_up),
        "--min-requests",
        str(max(MIN_REQUESTS, cell.clients)),
    ]
    sessions = cell.clients
    if isinstance(system, Cluster):
        arguments += ["--route", cell.path if cell.path in ROUTES else "round-robin"]
        if sessions == 1:  # One session per node, so that the result covers every owner.
            sessions = NODES
            arguments.append("--take-turns")
    timeout = (
        2 * (seconds + warm_up) + CELL_TIMEOUT_S
    )  # a system that cannot sustain the rate has a backlog to serve
    try:
        done = load(system, program, sessions, *arguments, timeout=timeout)
    except subprocess.TimeoutExpired:
        return {"failure": f"not finished after {timeout:.0f} s"}
    except RuntimeError as failure:
        return {"failure": str(failure).rpartition("erlmcp-bench: ")[2]}
    if done["latency"]["n"] == 0:
        return {"failure": "every call failed: " + ", ".join(done["reasons"])}
    return {
        "calls": done["latency"]["n"],
        "p50_us": done["latency"]["p50_us"],
        "p99_us": done["latency"]["p99_us"],
        **{
            key: done[key]
            for key in ("per_s", "cpu_us", "disk_bytes", "rss_max", "errors", "reasons")
            if key in done
        },
    }


def warm_up_system(system, program, cell):
    cell = cell._replace(tool="read", size=100, clients=1, delay_ms=0, rate=0)
    last = {}

    def responds():
        last["failure"] = run_cell(system, program, cell, 0).get("failure")
        if last["failure"]:
            time.sleep(0.1)
        return not last["failure"]

    try:
        wait_until(responds, 60, f"{cell.path} serves a call")
    except AssertionError as timeout:
        sys.exit(f"bench: {timeout}: {last['failure']}")
    if cell.path in ("supergateway", "mcp-proxy"):
        run_cell(system, program, cell._replace(clients=4), JIT_WARM_UP_S)


def duration_s(cell, options):
    if options.seconds:
        return options.seconds
    if cell._replace(path=HEAVY_MUTATING.path) == HEAVY_MUTATING and not options.quick:
        return HEAVY_S
    return TYPICAL_S[cell.tool] if cell.rate else INSTANT_S


def measure_cells(system, cells, options, result):
    """Remove cells from the list and measure them, until one fails."""
    warm_up_system(system, options.program, cells[0])
    while cells:
        cell = cells.pop(0)
        values = run_cell(system, options.program, cell, duration_s(cell, options))
        result["cells"].append({**cell._asdict(), **values})
        log(" ".join(f"{name}={value}" for name, value in result["cells"][-1].items()))
        if options.publish:
            gateway_report.Report(result).require_steady_controls()
        if "failure" in values:
            return


@contextlib.contextmanager
def start_system(transport, path, options, versions):
    """Run the system that serves this path, and record its version."""
    with tempfile.TemporaryDirectory() as build:
        if path == "baseline":  # The lab finds its programs in BUILD/src/cmd.
            os.mkdir(os.path.join(build, "src"))
            os.symlink(
                os.path.dirname(os.path.abspath(options.baseline)),
                os.path.join(build, "src", "cmd"),
            )
            system = Cluster(build, transport, options.program)
        elif path in (*ROUTES, "secured", "encrypted"):
            system = Cluster(
                options.build,
                transport,
                options.program,
                secured=path == "secured",
                encrypted=path == "encrypted",
            )
        else:
            system = Proxy(path, transport, options.program)
        with system:
            if path != "direct":
                versions[PATHS[path].title.split(",")[0]] = system.version()
            yield system


def measure_round(options, result, reverse):
    """Start each system in turn. Alternating the order cancels a drift in the machine's speed."""

    def system_of(cell):
        return cell.transport, ROUTES[0] if cell.path in ROUTES else cell.path

    selected = sorted(
        (
            cell
            for suite in options.suites
            for cell in SUITES.get(suite, ())
            if cell.path in options.paths
        ),
        key=system_of,
        reverse=reverse,
    )
    for (transport, path), group in itertools.groupby(selected, system_of):
        cells = list(group)
        while cells:  # A failed cell must not affect later ones, so the system is restarted.
            with start_system(transport, path, options, result["versions"]) as system:
                measure_cells(system, cells, options, result)


def subset_of(choices):
    """Return an argparse type for a comma-separated subset of choices."""

    def parse(text):
        if not set(text.split(",")) <= set(choices):
            raise argparse.ArgumentTypeError("expected some of " + ",".join(choices))
        return text.split(",")

    return parse


def parse_options():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--build", help="build directory (default: build/release)")
    parser.add_argument("--out", default="build/bench", help="output directory")
    parser.add_argument(
        "--quick",
        action="store_true",
        help="one round of the typical suite (three minutes), too short to include large snapshots",
    )
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, help="duration of every cell")
    parser.add_argument("--only", default="", metavar="WORDS", help="of the operations' titles")
    parser.add_argument(
        "--baseline",
        metavar="ERLMCP",
        help="also measure this erlmcp binary; erlmcp-admin must be next to it",
    )
    parser.add_argument(
        "--publish",
        action="store_true",
        help="update the tables and the plot in doc/ for the suites that were run; needs an idle machine",
    )
    parser.add_argument(
        "--report", metavar="JSON", help="format the results of an earlier run instead of measuring"
    )
    for name, choices in (("suites", [*SUITES, "operations"]), ("paths", PATHS)):
        parser.add_argument(
            "--" + name, type=subset_of(choices), default=list(choices), metavar=",".join(choices)
        )
    options = parser.parse_args()
    if options.quick and options.publish:
        parser.error(
            "--quick understates disk writes: publish with --rounds 1 --suites typical instead"
        )
    if options.quick:
        options.rounds, options.suites = 1, ["typical"]
    options.paths = [path for path in options.paths if path != "baseline" or options.baseline]
    options.build = build_directory(options.build)
    options.program = os.path.join(options.build, "bench", "erlmcp-bench")
    if options.baseline and not all(
        os.access(os.path.join(os.path.dirname(options.baseline), name), os.X_OK)
        for name in ("erlmcp", "erlmcp-admin")
    ):
        parser.error(
            f"--baseline {options.baseline}: its directory must contain erlmcp and erlmcp-admin"
        )
    return options


def measure(options, json_path):
    reason = fabric.why_no_namespaces()
    if reason:
        sys.exit(f"bench: network namespaces are needed: {reason}")
    result = {
        "machine": machine(),
        "load_average": initial_load(options.publish),
        "versions": {},
        "cells": [],
        "operations": [],
        "rounds": options.rounds,
    }
    try:
        for number in range(options.rounds):
            measure_round(options, result, reverse=number % 2 == 1)
        if "operations" in options.suites:
            operations.measure(options.build, result, options.seconds, options.only)
    finally:  # An interrupted run can still be formatted with --report.
        with open(json_path, "w", encoding="utf-8") as file:
            json.dump(result, file, indent=1)
    return result


def main():
    options = parse_options()
    os.makedirs(options.out, exist_ok=True)
    if options.report:
        with open(options.report, encoding="utf-8") as file:
            result = json.load(file)
    else:
        result = measure(options, os.path.join(options.out, "gateways.json"))
    report = gateway_report.Report(result)
    report.write(options.out)
    print(report.markdown())
    if options.publish:
        report.publish(os.path.join(TOP, "doc"))


if __name__ == "__main__":
    main()
