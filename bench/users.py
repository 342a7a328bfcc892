"""Measure what a new user's first call to server-filesystem costs: users.py [--users N]

One node runs the server as an npx entry and, as a control, from a preinstalled copy. Their users
alternate, because idle processes shrink and the host's load varies. CPU time and anonymous memory
are those of each user's process tree at the end.
Exits with 1 if the npx entry exceeds its targets.
"""

import argparse
import json
import os
import pathlib
import subprocess
import sys
import time

TOP = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(0, os.path.join(TOP, "test", "lab"))

import team
from gateway import Gateway, rewrite
from lab import wait_until
from mcp import CLIENTS
from registries import NpmRegistry

PACKAGE = "@modelcontextprotocol/server-filesystem"
TARGETS = {"cpu": 1.5, "memory": 1.2}  # relative to the preinstalled server


def publish_with_dependencies(registry, modules):
    """Publish the installed copy of PACKAGE and of everything that it needs."""
    pending, seen = [modules / PACKAGE], set()
    while pending:
        directory = pending.pop()
        if directory in seen:
            continue
        seen.add(directory)
        manifest = json.loads((directory / "package.json").read_text("utf-8"))
        paths = {
            str(path.relative_to(directory)): path
            for path in directory.rglob("*")
            if path.is_file()
        }
        registry.publish(
            manifest,
            {
                name: path.read_bytes()
                for name, path in paths.items()
                if not name.startswith("node_modules/")
            },
        )
        for name in {**manifest.get("dependencies", {}), **manifest.get("peerDependencies", {})}:
            candidates = (
                parent / "node_modules" / name for parent in (directory, *directory.parents)
            )
            pending += [path for path in candidates if path.exists()][:1]


def children(pid):
    return [
        child
        for path in pathlib.Path("/proc", str(pid)).glob("task/*/children")
        for child in path.read_text().split()
    ]


def tree_usage(pid):
    """Return the CPU seconds and the MiB of anonymous memory of a process and its descendants."""
    proc = pathlib.Path("/proc", str(pid))
    try:
        cpu = sum(
            map(int, (proc / "stat").read_text().rsplit(")", 1)[1].split()[11:15])
        ) / os.sysconf("SC_CLK_TCK")
        memory = (
            sum(
                int(line.split()[1])
                for line in (proc / "status").read_text().splitlines()
                if line.startswith(("RssAnon", "RssShmem"))
            )
            / 1024
        )
        below = [tree_usage(child) for child in children(pid)]
    except OSError:
        return 0, 0
    return cpu + sum(usage[0] for usage in below), memory + sum(usage[1] for usage in below)


def disk_mib(path):
    return (
        int(
            subprocess.run(
                ["du", "-sk", path], capture_output=True, text=True, check=False
            ).stdout.split()[0]
        )
        / 1024
    )


def first_call(node, upstream, name):
    """Make a new user's first call. Return the PIDs that it started, and its duration."""
    user = team.User(node, name)
    before, started = set(children(node.pid())), time.monotonic()
    text = user.call(f"{upstream}_list_allowed_directories")
    assert "Allowed directories" in text, text
    return set(children(node.pid())) - before, time.monotonic() - started


def measure(node, counts):
    """Return the average costs of a first call by upstream, with each one's users spread over the run."""
    calls = {upstream: [] for upstream in counts}
    for _, upstream, number in sorted(
        (number / count, upstream, number)
        for upstream, count in counts.items()
        for number in range(count)
    ):
        calls[upstream].append(first_call(node, upstream, f"{upstream}{number}"))
    results = {}
    for upstream, count in counts.items():
        usage = [tree_usage(pid) for pids, _ in calls[upstream] for pid in pids]
        assert (
            sum(memory > 0 for _, memory in usage) >= count
        ), "the processes do not all fit on this host"
        results[upstream] = {
            "cpu": sum(cpu for cpu, _ in usage) / count,
            "memory": sum(memory for _, memory in usage) / count,
            "seconds": sum(seconds for _, seconds in calls[upstream]) / count,
        }
    return results


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--users", type=int, default=20, help="users of the npx entry")
    parser.add_argument("--control", type=int, default=20, help="users of the preinstalled server")
    options = parser.parse_args()
    modules = pathlib.Path(CLIENTS, "node_modules").resolve()
    with NpmRegistry() as registry, Gateway() as lab:
        publish_with_dependencies(registry, modules)
        docs, homes = os.path.join(lab.directory, "docs"), os.path.join(lab.directory, "homes")
        os.mkdir(docs)
        common = {"state": "user", "sandbox": {"read": [docs]}}
        rewrite(
            lab,
            npx=registry.entry(PACKAGE, docs, **common),
            preinstalled={
                "command": str(modules / ".bin/mcp-server-filesystem"),
                "args": [docs],
                **common,
            },
        )
        lab.settings.update(
            team.SETTINGS, ERLMCP_UPSTREAM_SANDBOX="auto", ERLMCP_UPSTREAM_HOME_DIR=homes
        )
        node = lab.serve("preinstalled").nodes[0]
        wait_until(
            lambda: lab.log.grep("MCP server npx: [0-9]+ tool"), 300, "the package is installed"
        )
        wait_until(
            lambda: not list(pathlib.Path(homes).glob("discarded-*")), 60, "npm's cache is deleted"
        )
        print(f"Installed once: {disk_mib(os.path.join(homes, '.packages')):.0f} MiB")
        counts = {"preinstalled": options.control, "npx": options.users}
        disk = disk_mib(homes)
        results = measure(node, counts)
        print(f"Disk per user: {(disk_mib(homes) - disk) * 1024 / sum(counts.values()):.0f} KiB")
    print(
        "\n| Entry | Users | CPU per user | Memory per user | First call |\n|---|---|---|---|---|"
    )
    for name, cost in results.items():
        print(
            f"| {name} | {counts[name]} | {cost['cpu']:.2f} s | {cost['memory']:.1f} MiB | {cost['seconds']:.2f} s |"
        )
    ratios = {key: results["npx"][key] / results["preinstalled"][key] for key in TARGETS}
    for key, ratio in ratios.items():
        print(f"{key}: {ratio:.2f} times the preinstalled server (target: at most {TARGETS[key]})")
    return int(any(ratio > TARGETS[key] for key, ratio in ratios.items()))


if __name__ == "__main__":
    sys.exit(main())
