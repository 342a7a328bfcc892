"""Compare a three-node erlmcp cluster with the official MCP servers.

  compare     throughput, latency, CPU time and memory of each server (median of the rounds)
  sessions    memory per session
  streams     the effect of open event streams on calls and on the drill's fencing margin

Writes the results as JSON and the tables as Markdown. No request involves an upstream; for that,
see compare_gateways.py.
"""

import argparse
import json
import os
import re
import statistics
import subprocess
import sys

TOP = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(0, os.path.join(TOP, "test", "lab"))

import fabric
from compare import machine
from lab import build_directory
from streams import Streams
from systems import Everything, McpCluster, SdkV1, SdkV2, load

SYSTEMS = [McpCluster, SdkV1, SdkV2, Everything]
TITLES = {"initialize": "`initialize`", "list": "`tools/list`", "call": "`tools/call`, plain",
          "modern": "... using 2026-07-28", "streamed": "... with progress",
          "recorded": "... with a stored response"}
SESSIONS = {McpCluster.name: 100000}  # the other servers use too much memory for this many
SESSIONS_FEW = 3000
FIRST = 2000  # warm-up requests per workload, for the JIT compiler
PEER = SdkV1.name


def load_options(system, workload):
    """Return the load generator's options, or None if the workload is unsupported."""
    if workload == "initialize":
        return ["--create"] if system.name != SdkV2.name else None
    if workload == "list":
        return ["--reads", "100"]
    tool = system.tools.get("call" if workload == "modern" else workload)
    if tool is None or (workload == "modern" and system.name == SdkV1.name):
        return None
    return ["--reads", "100", "--tool", tool[0], "--arguments", tool[1],
            *(["--progress"] if workload == "streamed" else [])]


def run(system, program, workload, clients, *options):
    system.protocol = "mcp-modern" if workload == "modern" else "mcp"
    args = load_options(system, workload)
    target = system.target
    system.target = lambda: target(workload)
    try:
        return load(system, program, clients, *args, *options)
    finally:
        system.target = target


def compare(options, program):
    """Every workload at every server, the servers in turn."""
    runs = []
    versions = {}
    for number in range(options.rounds):
        for kind in SYSTEMS[number % len(SYSTEMS):] + SYSTEMS[:number % len(SYSTEMS)]:
            with (kind(build=options.build) if kind is McpCluster else kind()) as system:
                versions[kind.name] = f"{system.version()}, {system.settings}"
                for workload in (one for one in options.workloads if load_options(system, one)):
                    if kind is not McpCluster:
                        run(system, program, workload, 16, "--requests", str(FIRST), "--warm-up", "0")
                    for clients in options.clients:
                        done = run(system, program, workload, clients, "--seconds", str(options.seconds),
                                   "--warm-up", str(options.warm_up))
                        runs.append({**done, "system": kind.name, "workload": workload, "round": number + 1})
                        log(f"round {number + 1} {kind.name:18} {workload:10} {clients:3} clients "
                            f"{done['per_s']:9.0f}/s {done['cpu_us']:8.1f} µs {done['reasons'] or ''}")
    return {"versions": versions, "runs": runs}


def log(text):
    print(text, file=sys.stderr, flush=True)


def memory(system):
    """Resident memory of the largest process."""
    sizes = []
    for pid in system.pids():
        with open(f"/proc/{pid}/status", encoding="ascii") as file:
            sizes.append(int(re.search(r"VmRSS:\s+(\d+)", file.read()).group(1)) * 1024)
    return max(sizes)


def sessions(options, program):
    rows = {}
    for kind in SYSTEMS:
        if kind is SdkV2:
            continue
        with (kind(build=options.build) if kind is McpCluster else kind()) as system:
            n = SESSIONS.get(kind.name, SESSIONS_FEW)
            run(system, program, "initialize", 64, "--requests", "64", "--warm-up", "0")
            before = memory(system)
            made = run(system, program, "initialize", 64, "--requests", str(n), "--warm-up", "0")
            rows[kind.name] = {"sessions": n, "bytes": (memory(system) - before) / n, "per_s": made["per_s"]}
        log(f"{kind.name}: {rows[kind.name]}")
    return rows


def streams(options, program):
    """Calls without and with streams in turn, then the drill without and with them."""
    result = {"n": options.streams, "without": [], "with": []}
    with McpCluster(build=options.build) as system:
        def measure(into):
            into.append(run(system, program, "call", 16, "--seconds", str(options.seconds)))
        for _ in range(options.rounds):
            measure(result["without"])
            with Streams(system.lab, options.streams):
                measure(result["with"])
    for name, n in (("drill_without", 0), ("drill_with", options.streams)):
        path = os.path.join(options.out, f"{name}.json")
        subprocess.run([sys.executable, os.path.join(TOP, "test", "drills", "drill.py"), "--build", options.build,
                        "--cuts", str(options.cuts), "--streams", str(n), "--json", path], check=True,
                       stdout=sys.stderr)
        with open(path, encoding="utf-8") as file:
            result[name] = json.load(file)["figures"]
    return result


# --- Tables


def medians(result, system, workload, pick):
    """Return the median per connection count, or [] if the workload is unsupported."""
    runs = [one for one in result["runs"] if (one["system"], one["workload"]) == (system, workload)]
    return [statistics.median(pick(one) for one in runs if one["clients"] == clients)
            for clients in sorted({one["clients"] for one in runs})]


def times(one):
    return one["read"] if one["read"]["n"] else one["write"]


def cell(values, digits):
    return " · ".join(f"{value:,.{digits}f}" for value in values)


def row(result, kind, workload):
    cpu = medians(result, kind.name, workload, lambda one: one["cpu_us"])
    peer = medians(result, PEER, "call" if workload == "modern" else workload, lambda one: one["cpu_us"])
    cells = [TITLES[workload], kind.name, cell(medians(result, kind.name, workload, lambda one: one["per_s"]), 0),
             *(cell(medians(result, kind.name, workload, lambda one, point=point: times(one)[point] / 1000), 1)
               for point in ("p50_us", "p99_us")),
             cell(cpu, 0), cell([theirs / ours for theirs, ours in zip(peer, cpu)], 1)]
    return "| " + " | ".join(cells) + " |" if cpu else None


def compare_lines(result):
    """Format one row per workload and server. Cells hold one value per connection count."""
    clients = " · ".join(map(str, sorted({one["clients"] for one in result["runs"]})))
    rows = [row(result, kind, workload) for workload in TITLES for kind in SYSTEMS]
    errors = sum(one["errors"] for one in result["runs"])
    return [*(f"* {name} {version}" for name, version in result["versions"].items()), "",
            f"With {clients} connections ({errors} errors):", "",
            f"| | server | requests/s | p50 ms | p99 ms | CPU µs per request, all processes | requests per CPU second, {PEER} = 1 |",
            "|---|---|---|---|---|---|---|", *filter(None, rows), ""]


def sessions_lines(result):
    return ["| memory per session | sessions | bytes each | created per second |", "|---|---|---|---|",
            *(f"| {name} | {row['sessions']:,} | {row['bytes']:,.0f} | {row['per_s']:,.0f} |"
              for name, row in result.items()), ""]


def streams_lines(result):
    lines = [f"| {result['n']:,} open event streams | without | with |", "|---|---|---|"]
    for name, pick in (("calls per second, 16 connections", lambda one: one["per_s"]),
                       ("p50 ms of a call", lambda one: one["read"]["p50_us"] / 1000),
                       ("p99 ms of a call", lambda one: one["read"]["p99_us"] / 1000)):
        cells = [statistics.median(map(pick, result[side])) for side in ("without", "with")]
        lines.append(f"| {name} | " + " | ".join(f"{cell:,.2f}" for cell in cells) + " |")
    for point in ("min", "p50"):
        cells = [result[f"drill_{side}"]["margin"][point] for side in ("without", "with")]
        lines.append(f"| ms from the fence to the next leader's election, {point} | {cells[0]} | {cells[1]} |")
    return lines + [""]


PARTS = {"compare": (compare, compare_lines), "sessions": (sessions, sessions_lines), "streams": (streams, streams_lines)}


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--build")
    parser.add_argument("--out", default="build/bench", help="directory of servers.json and servers.md")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=1.5)
    parser.add_argument("--warm-up", type=float, default=0.7)
    parser.add_argument("--clients", type=lambda s: [int(n) for n in s.split(",")], default=[1, 16, 64])
    parser.add_argument("--workloads", type=lambda s: s.split(","), default=list(TITLES))
    parser.add_argument("--streams", type=int, default=10000)
    parser.add_argument("--cuts", type=int, default=10, help="partitions per drill, with and without streams")
    parser.add_argument("--parts", type=lambda s: s.split(","), default=list(PARTS))
    options = parser.parse_args()
    options.build = build_directory(options.build)
    reason = fabric.why_no_namespaces()
    if reason:
        sys.exit(f"bench: network namespaces are needed: {reason}")
    program = os.path.join(options.build, "bench", "erlmcp-bench")
    os.makedirs(options.out, exist_ok=True)
    host = machine()
    result = {"machine": host, "load_average": os.getloadavg()[0], "rounds": options.rounds, "seconds": options.seconds}
    lines = [f"{host['cpus']} processors ({host['cpu']}), Linux {host['kernel']}; {options.rounds} rounds of "
             f"{options.seconds:g} s after {options.warm_up:g} s of warm-up; load average before the first: "
             f"{result['load_average']:.1f}.", ""]
    for part in options.parts:
        measure, table = PARTS[part]
        result[part] = measure(options, program)
        lines += table(result[part])
    text = "\n".join(lines)
    print(text)
    for name, content in (("servers.json", json.dumps(result, indent=1)), ("servers.md", text)):
        with open(os.path.join(options.out, name), "w", encoding="utf-8") as file:
            file.write(content)


if __name__ == "__main__":
    main()
