"""Repeatedly kill nodes while official MCP clients make calls.

    kills.py [--kills N] [--clients N] [--balancer nginx] [--build DIR]
    kills.py --requirements 2025-11-25 [--balancer nginx] [--build DIR]
    kills.py --again N [--build DIR]
    kills.py --servers [--kills N] [--clients N] [--balancer nginx] [--build DIR]
    kills.py --audit [--kills N] [--clients N] [--build DIR]

Clients connect through HAProxy or nginx (deploy/balancers), or through balancer.py with --again.
By default, the run fails if a read-only call returned an error or outcomes.py objects. A call
that reached the limit of three attempts is counted separately, provided that three nodes were
indeed killed while it ran.
--requirements runs the official conformance suite during the kills. --again kills the owner of a
slow read-only call N times and reports the takeover time. --servers uses upstreams from npm, kills
a node every ten seconds, and compares each response with that of a direct call. --audit checks
that every side effect that an upstream has logged has an audit record; every tenth kill hits all nodes.
"""

import argparse
import glob
import json
import os
import random
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lab"))

import real_servers
from audit import run_kills
from balancers import balanced
from gateway import Gateway
from lab import build_directory
from mcp import CLIENTS, CONFORMANCE_SETTINGS, FIXTURES, NODE, SUITE, Client, Tools
from official_clients import check_load

ATTEMPTS = 3  # JOURNAL_ATTEMPTS_MAX
PAUSE_S = 9  # kill_one() adds about one second


def kill_one(lab):
    """Kill and restart a random node. Return the time of the kill, in Unix milliseconds."""
    victim = random.choice(lab.nodes)
    time.sleep(random.uniform(0.5, 1.5))  # vary the timing relative to calls in flight
    victim.kill9()
    killed_ms = time.time() * 1000
    victim.start()
    lab.wait_serving()
    return killed_ms


def kill_some(lab, kills):
    times = []
    for number in range(kills):
        times.append(kill_one(lab))
        print(f"\r{number + 1} kills", end="", file=sys.stderr, flush=True)
    print(file=sys.stderr)
    return times


def run(build, balancer, kills, clients):
    with Tools(build=build) as lab:
        with balanced(lab, balancer) as url, subprocess.Popen(
            [NODE, "load.mjs", url, str(clients), "--list-exhausted"],
            cwd=CLIENTS,
            text=True,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        ) as load:
            times = kill_some(lab, kills)
            load.stdin.close()
            counts = json.loads(load.stdout.read())
        check_load(counts, lab.written())
    for start, end in counts["exhausted"]:
        overlapping = sum(start <= killed <= end for killed in times)
        if overlapping < ATTEMPTS:
            counts["errors"].append(
                f"a call reached the attempt limit after only {overlapping} kills"
            )
    return counts


def run_with_upstreams(balancer, kills, clients):
    """Kill nodes in front of third-party upstreams and return the clients' counters."""
    with tempfile.TemporaryDirectory() as directory:
        os.mkdir(os.path.join(directory, "empty"))
        entries = real_servers.servers(directory)
        expected = os.path.join(directory, "expected.json")
        with open(expected, "w", encoding="utf-8") as file:
            json.dump(real_servers.answers(directory, entries), file)
        with Gateway(3, **entries).serve(*entries) as lab, balanced(
            lab, balancer
        ) as url, subprocess.Popen(
            [NODE, "load.mjs", url, str(clients), expected, "--negotiate"],
            cwd=CLIENTS,
            text=True,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        ) as load:
            for number in range(kills):
                time.sleep(PAUSE_S)
                kill_one(lab)
                print(f"\r{number + 1} kills", end="", file=sys.stderr, flush=True)
            print(file=sys.stderr)
            load.stdin.close()
            return json.loads(load.stdout.read())


def run_conformance(build, balancer, requirements):
    """Run the conformance suite while killing nodes and return its exit code."""
    kills = 0
    failures = []
    with Tools(build=build, tools=FIXTURES, **CONFORMANCE_SETTINGS[requirements]) as lab, balanced(
        lab, balancer
    ) as url, tempfile.TemporaryFile("w+") as output:
        with subprocess.Popen(
            [
                NODE,
                SUITE,
                "server",
                "--url",
                url.replace("127.0.0.1", "localhost"),
                "--requirements",
                requirements,
                "-o",
                lab.directory,
            ],
            stdout=output,
        ) as suite:
            while suite.poll() is None:
                kill_one(lab)
                kills += 1
        output.seek(0)
        text = output.read()
        for path in glob.glob(os.path.join(lab.directory, "**", "checks.json"), recursive=True):
            with open(path, encoding="utf-8") as file:
                failures += [
                    (os.path.basename(os.path.dirname(path)), check)
                    for check in json.load(file)
                    if check["status"] == "FAILURE"
                ]
    print(text[text.find("=== SUMMARY") :])
    for scenario, check in failures:
        print(f"{scenario}: {check['id']}: {check.get('errorMessage')}\n    {check.get('details')}")
    print(f"{kills} kills meanwhile")
    return suite.returncode


def measure_takeover(build, kills):
    """Measure the time from each kill to the start of the second attempt, in milliseconds."""
    with Tools(build=build) as lab:
        clients = [Client(version, lab.url) for version in ("v1", "v2")]
        for number in range(kills):
            client = clients[number % 2]
            call = client.call("slow", steps=8)
            client.wait(
                lambda event, call=call: event.get("call") == call and event.get("progress") == 1
            )
            victim = lab.worker()
            others = [node for node in lab.nodes if node != victim]
            victim.kill9()
            since = time.monotonic()
            while not any(node.children() for node in others):
                assert time.monotonic() < since + 30, "no node took over the call"
            yield (time.monotonic() - since) * 1000
            assert client.text(call) == "done"
            victim.start()
            lab.wait_serving()
        for client in clients:
            client.close()


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--kills", type=int, default=20)
    parser.add_argument("--clients", type=int, default=24)
    parser.add_argument("--build")
    parser.add_argument("--requirements")
    parser.add_argument("--again", type=int)
    parser.add_argument("--servers", action="store_true")
    parser.add_argument("--audit", action="store_true")
    parser.add_argument("--balancer", default="haproxy")
    options = parser.parse_args()
    if options.requirements:
        sys.exit(run_conformance(options.build, options.balancer, options.requirements))
    if options.audit:
        os.environ["LAB_BUILD"] = build_directory(options.build)
        print(run_kills(options.kills, options.clients))
        return
    if options.again:
        times = sorted(measure_takeover(options.build, options.again))
        print(
            f"{len(times)} kills: takeover after {times[len(times) // 2]:.0f} ms (p50), {times[-1]:.0f} ms at worst"
        )
        return
    if options.servers:
        os.environ["LAB_BUILD"] = build_directory(options.build)
        counts = run_with_upstreams(options.balancer, options.kills, options.clients)
        print(*counts["errors"], sep="\n")
        print(
            f"{options.kills} kills, {options.clients} clients: {counts['known']} responses matched a direct call, "
            f"{counts['restarted']} of them after an upstream restart, "
            f"{len(counts['errors'])} errors; longest {counts['longest']} ms"
        )
        sys.exit(bool(counts["errors"]))
    counts = run(options.build, options.balancer, options.kills, options.clients)
    for error in counts["errors"] + counts["failed"]:
        print(error)
    print(
        f"{options.kills} kills, {options.clients} clients: {counts['slow']} read-only calls, {counts['greet']} with elicitation, "
        f"{len(counts['exhausted'])} killed three times, {len(counts['errors'])} other errors; "
        f"{counts['write']} mutating, {counts['unknown']} with an unknown "
        f"outcome, {len(counts['failed'])} errors; "
        f"longest {counts['longest']} ms"
    )
    sys.exit(1 if counts["errors"] else 0)


if __name__ == "__main__":
    main()
