"""Measure the typical call as it is deployed, beside supergateway and the previous release.

calls     CPU time behind the supplied HAProxy, and the delay of the team's calls (five minutes)
features  what encrypted links and commands that ask all members cost (two minutes)

All systems of a comparison run at once and take turns, so that a change in the machine's speed
affects them alike. Needs root, an idle machine, bench/erlmcp-bench in the build directory, and
`tools/deps/node.sh bench/mcp`. See doc/internals/gateway-performance.md for the method.
"""

import argparse
import collections
import contextlib
import os
import resource
import statistics
import sys
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

TOP = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path[:0] = [os.path.join(TOP, "test", name) for name in ("lab", "drills")]

import fabric
import peers
import typical_systems
from conditions import initial_load, machine
from deployment_cluster import progress
from deployment_upstream import shrink_tls_buffers
from gateway_report import TOOLS, replace_block, table
from lab import build_directory
from typical_systems import Worker

PAGE = os.path.join(TOP, "doc", "internals", "gateway-performance.md")
ROUNDS_MIN = 5  # to publish
OURS, PREVIOUS, PEER = "this", "previous", "supergateway"
CPU_TARGETS = {"read": {PREVIOUS: 0.7, PEER: 1.1}, "write": {PREVIOUS: 0.85, PEER: 2.0}}
FORWARDED_PERCENT_MAX = 10
ENTRIES_MAX = 1.2
DELAY_RATIO_MAX = 0.7
COMMANDS = ("calls", "in-flight")
LINK_SIZES = {1000: "1 kB", 1_000_000: "1 MB"}

# The value of each round, by the system, the measurement's first argument and the figure's name.
Samples = dict[tuple[str, Any, str], list[float]]


def take_turns(workers: dict[str, Worker], requests: Sequence[Any], rounds: int) -> Samples:
    """Reverse the order in every other round, to cancel a drift."""
    samples: Samples = collections.defaultdict(list)
    for number in range(rounds):
        for request in requests:
            for system in sorted(workers, reverse=number % 2 == 1):
                for name, value in workers[system].run(*request).items():
                    samples[system, request[1], name].append(value)
        progress(f"round {number + 1} of {rounds}")
    return samples


def compare(starts: Mapping[str, Any], tools: Iterable[str], options: Any) -> Samples:
    with contextlib.ExitStack() as stack:
        workers = {name: stack.enter_context(Worker(*start)) for name, start in starts.items()}
        for worker in workers.values():
            worker.run("open")
        requests = [("measure", tool, options.seconds) for tool in tools]
        samples = take_turns(workers, requests, options.rounds)
    return samples


def target_row(title: str, values: list[float], target: float) -> list[str]:
    """The median is bold if it misses its target."""
    median = statistics.median(values)
    text = f"{median:.2f}" if median <= target else f"**{median:.2f}**"
    return [title, str(target), text, f"{min(values):.2f} to {max(values):.2f}"]


def call_lines(samples: Samples, titles: dict[str, str]) -> list[str]:
    """A ratio is the median of the rounds' ratios."""

    def cell(system: str, tool: str, name: str, digits: int = 0) -> str:
        values = samples.get((system, tool, name))
        return f"{statistics.median(values):,.{digits}f}" if values else ""

    def ratios(other: str, tool: str, name: str) -> list[float]:
        pairs = zip(samples[OURS, tool, name], samples[other, tool, name], strict=True)
        return [ours / theirs for ours, theirs in pairs]

    costs = [
        [
            title,
            *(cell(system, tool, name) for tool in TOOLS for name in ("cpu_us", "proxy_us")),
            cell(system, "write", "entries", 2),
            cell(system, "write", "added_ms", 1),
        ]
        for system, title in titles.items()
    ]
    forwarded = [100 * share for tool in TOOLS for share in samples[OURS, tool, "forwarded"]]
    targets = [
        target_row(f"CPU, {TOOLS[tool]}, of {titles[other]}", ratios(other, tool, "cpu_us"), limit)
        for tool, limits in CPU_TARGETS.items()
        for other, limit in limits.items()
    ] + [
        target_row("Forwarded calls, %", forwarded, FORWARDED_PERCENT_MAX),
        target_row("Log entries, mutating", samples[OURS, "write", "entries"], ENTRIES_MAX),
        target_row(
            f"Added delay, of {titles[PREVIOUS]}",
            ratios(PREVIOUS, "write", "added_ms"),
            DELAY_RATIO_MAX,
        ),
    ]
    columns = ["Read-only, µs", "HAProxy, µs", "Mutating, µs", "HAProxy, µs", "Log entries"]
    return [
        *table(["Gateway", *columns, "Added delay, ms"], costs),
        *table(["Measure", "Target", "Median", "Rounds"], targets),
    ]


def erlmcp_starts(options: Any) -> dict[str, tuple[Any, ...]]:
    return {
        name: (typical_systems.erlmcp, build, options.program)
        for name, build in options.builds.items()
    }


def measure_calls(options: Any, titles: dict[str, str]) -> list[str]:
    gateways = erlmcp_starts(options) | {PEER: (typical_systems.supergateway, options.program)}
    teams = {name: (typical_systems.team, build) for name, build in options.builds.items()}
    samples = compare(gateways, TOOLS, options) | compare(teams, ["write"], options)
    return call_lines(samples, titles | {PEER: f"{PEER} {peers.version(PEER)}"})


def measure_features(options: Any, titles: dict[str, str]) -> list[str]:
    rows: list[list[str]] = []

    def add_row(title: str, *request: object, rounds: int = options.rounds) -> None:
        samples = take_turns(workers, [request], rounds)
        medians = (statistics.median(samples[name, request[1], "ms"]) for name in titles)
        rows.append([title, *(f"{ms:,.2f}" for ms in medians)])

    with contextlib.ExitStack() as stack:
        starts = erlmcp_starts(options)
        workers = {name: stack.enter_context(Worker(*start)) for name, start in starts.items()}
        for size, name in LINK_SIZES.items():
            add_row(f"CPU time of a result of {name}, round robin", "measure_links", size)
        for words in COMMANDS:
            add_row(f"`{words}`, no sessions", "measure_command", words, False)
        for worker in workers.values():
            worker.run("open")
        for words in COMMANDS:
            add_row(f"`{words}`, 200 sessions", "measure_command", words, False)
            add_row(f"`{words}`, a frozen member", "measure_command", words, True, rounds=1)
    return table(["Operation", *(f"{title}, ms" for title in titles.values())], rows)


SUITES = {"calls": measure_calls, "features": measure_features}


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("previous", help="an optimized build directory of the previous release")
    parser.add_argument("--build", help="build directory (default: build/release)")
    parser.add_argument("--suite", choices=SUITES, default="calls")
    parser.add_argument("--rounds", type=int, default=ROUNDS_MIN, help="default: %(default)s")
    parser.add_argument("--seconds", type=float, default=4, help="of a turn (%(default)s)")
    parser.add_argument("--publish", action="store_true", help="update the page in doc/")
    options = parser.parse_args()
    if options.rounds < 1 or options.seconds < 1:
        parser.error("--rounds and --seconds must be at least 1")
    if options.publish and options.rounds < ROUNDS_MIN:
        parser.error(f"--publish needs at least {ROUNDS_MIN} rounds")
    options.builds = {
        OURS: build_directory(options.build),
        PREVIOUS: build_directory(options.previous),
    }
    options.program = os.path.join(options.builds[OURS], "bench", "erlmcp-bench")
    for program in options.program, *map(erlmcp_of, options.builds.values()):
        if not os.access(program, os.X_OK):
            parser.error(f"{program} has not been built")
    return options


def erlmcp_of(build: str) -> str:
    return os.path.join(build, "src", "cmd", "erlmcp")


def main() -> None:
    options = parse_options()
    if reason := fabric.why_no_namespaces():
        sys.exit(f"bench: network namespaces are needed: {reason}")
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    shrink_tls_buffers()
    host, load = machine(), initial_load(options.publish)
    titles = {
        name: "erlmcp " + fabric.run(erlmcp_of(build), "version").split()[-1]
        for name, build in options.builds.items()
    }
    lines = [
        f"Measured on {host['cpus']} processors ({host['cpu']}) with {host['file_system']}, at an "
        f"initial load average of {load:.1f}.",
        f"Rounds: {options.rounds}. HAProxy: {peers.version('haproxy')}.",
        "",
        *SUITES[options.suite](options, titles),
    ]
    print("\n".join(lines))
    if options.publish:
        replace_block(PAGE, options.suite, "\n".join(lines))


if __name__ == "__main__":
    main()
