"""Fuzz whole nodes with hostile clients, browsers, upstreams, OAuth servers and a policy engine.

    LAB_BUILD=build/asan fuzz_nodes.py [--minutes N | --cpu-minutes N] [--seed N] [--round-seconds N]

Each round has the next seed and a new cluster, so that no backoff, limit or revocation lasts. Without
a duration, there is one round. A seed determines the configuration and each party's random choices,
but not how they interleave. doc/internals/testing.md lists what counts as a finding.
"""

import argparse
import asyncio
import collections
import contextlib
import itertools
import logging
import os
import pathlib
import random
import resource
import shutil
import subprocess
import sys
import time

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / "lab"), str(TESTS / "support/servers")]

import sanitizers
from lab import build_directory
from node_fuzzer import browsers, clients, operators
from node_fuzzer.authority import Authority
from node_fuzzer.configuration import PROBE_USER, Cluster
from node_fuzzer.mutation import between, generator, pick
from node_fuzzer.servers import Servers
from node_fuzzer.state import USERS, Round

CLIENTS, BROWSERS, OPERATORS = 12, 5, 2
SIGN_IN = ["keys", "provider", "jwt", "provider"]
NODE_CPU = "CPU seconds of the nodes under traffic"
# A long run in which one of these stays at 0 has tested much less than it should.
MILESTONES = ["tool results", "logins", "account pages", "calls that reached /account", "revisions"]


def enter_private_network():
    """Nodes follow mutated URLs, which must not lead anywhere."""
    if "LAB_PRIVATE_NETWORK" not in os.environ:
        command = ["unshare", "--net", *(["--map-root-user"] if os.geteuid() else [])]
        environment = {
            name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")
        }
        os.execvpe(
            "unshare",
            [*command, sys.executable, "-B", *sys.argv],
            {**environment, "LAB_PRIVATE_NETWORK": "1"},
        )
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


def cpu_seconds(lab):
    """Return the processor time of each running node by PID, without that of its children."""
    seconds = {}
    for node in lab.nodes:
        with contextlib.suppress(OSError):
            fields = pathlib.Path(f"/proc/{node.pid()}/stat").read_text().rpartition(")")[2].split()
            seconds[node.pid()] = (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
    return seconds


async def watch(state, seconds):
    """Let the traffic run for some time, or until there is a finding."""
    end = time.monotonic() + seconds
    before, after = cpu_seconds(state.lab), {}
    while time.monotonic() < end and not state.findings:
        await asyncio.sleep(0.1)
        after |= cpu_seconds(state.lab)
        for node in state.lab.nodes:
            if not node.running() and not node.exit_expected:
                state.findings.append(f"{node} exited with {node.process.returncode}")
    state.counts[NODE_CPU] += sum(used - before.get(pid, 0) for pid, used in after.items())


async def disrupt_once(state, seconds):
    await asyncio.sleep(seconds * between(30, 80) / 100)
    await operators.disrupt(state)


async def play(state, authority, seconds):
    lab = state.lab
    lab.start(wait=False)
    for user in (*USERS, PROBE_USER):
        state.keys[user] = await operators.create_key(state, user)
    for _ in range(CLIENTS):
        state.spawn(state.repeat, clients.step, state)
    for _ in range(BROWSERS):
        state.spawn(state.repeat, browsers.visit, state, authority)
    changes = [state.spawn(state.repeat, operators.step, state) for _ in range(OPERATORS)]
    changes.append(state.spawn(disrupt_once, state, seconds))
    await watch(state, seconds)
    state.is_over = True
    if not state.findings:
        await asyncio.wait(changes)
    if not state.findings:
        await asyncio.gather(*(operators.check_serving(state, node) for node in lab.nodes))
        await asyncio.gather(*(operators.stop(state, node) for node in lab.nodes))


async def serve_and_play(state, seconds):
    authority = Authority(state)
    with contextlib.closing(Servers(state, authority)) as servers:
        await servers.listen()
        try:
            await play(state, authority, seconds)
        except AssertionError as finding:
            state.findings.append(str(finding))
        finally:
            state.is_over = True
            for _, writer in itertools.chain(*state.idle_connections.values()):
                writer.close()


def save_evidence(state, directory):
    shutil.copytree(
        state.lab.directory, directory, ignore=shutil.ignore_patterns("data*"), dirs_exist_ok=True
    )
    (directory / "findings.txt").write_text("\n".join(state.findings), encoding="utf-8")
    with open(directory / "transcript.txt", "w", encoding="utf-8") as file:
        for sent_at, sender, data in state.transcript:
            print(f"{sent_at:.3f} {sender}: {data}", file=file)


def run_round(seed, seconds):
    """Return the finished Round. The caller removes the directory of its lab."""
    generator.set(random.Random(seed))
    sign_in = SIGN_IN[seed % len(SIGN_IN)]
    lab = Cluster(pick(1, 3, 3, 3), sign_in)
    lab.keep = True
    state = Round(seed, lab, rate=pick(0.05, 0.15, 0.3))
    print(
        f"seed {seed}: {len(lab.nodes)} nodes, {sign_in}, {state.rate:.0%} mutated",
        *lab.rare_settings,
        sep=", ",
        flush=True,
    )
    try:
        with sanitizers.collected() as reports, reports.checked(wait=True), contextlib.closing(lab):
            asyncio.run(serve_and_play(state, seconds))
    except AssertionError as finding:
        state.findings.append(str(finding))
    for node in lab.nodes:
        state.findings += node.log.grep("^erlmcp crashed: |: Assertion `|: runtime error: ")
    return state


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument(
        "--seed", type=int, default=random.randrange(10**9), help="of the first round"
    )
    parser.add_argument("--minutes", type=float, default=0, help="start rounds for this long")
    parser.add_argument(
        "--cpu-minutes", type=float, default=0, help="or until the nodes have used this much"
    )
    parser.add_argument("--round-seconds", type=int, default=60)
    parser.add_argument(
        "--out", type=pathlib.Path, default=pathlib.Path(build_directory(), "findings")
    )
    parser.add_argument("--keep", action="store_true", help="save the logs even without a finding")
    return parser.parse_args()


def main():
    options = parse_options()
    enter_private_network()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    logging.getLogger("asyncio").setLevel(logging.CRITICAL)  # it reports broken connections
    totals, end = collections.Counter(), time.monotonic() + 60 * options.minutes
    for seed in itertools.count(options.seed):
        state = run_round(seed, options.round_seconds)
        totals.update(state.counts, rounds=1)
        if state.findings or options.keep:
            save_evidence(state, options.out / f"seed-{seed}")
        shutil.rmtree(state.lab.directory)
        reached = ", ".join(f"{state.counts[name]} {name}" for name in MILESTONES)
        print(f"  {reached}; {totals[NODE_CPU] / 60:.1f} CPU minutes so far", flush=True)
        is_done = time.monotonic() >= end and totals[NODE_CPU] >= 60 * options.cpu_minutes
        if state.findings or is_done:
            break
    totals["CPU seconds of the fuzzer"] = time.process_time()
    for name, count in sorted(totals.items()):
        print(f"{count:10.0f} {name}")
    if state.findings:
        print(*state.findings, sep="\n", flush=True)
        sys.exit(
            f"FAILED: see {options.out}/seed-{seed}, and repeat it with --seed {seed} --round-seconds {options.round_seconds}"
        )
    defects = [name for name in totals if name.startswith("fuzzer error")]
    if totals["rounds"] > 1:  # one round can miss a milestone by chance
        defects += [f"no {name}" for name in MILESTONES if not totals[name]]
    if defects:
        sys.exit(f"FAILED: the fuzzer needs repair: {'; '.join(defects)}")
    print("no findings")


if __name__ == "__main__":
    main()
