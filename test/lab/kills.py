"""Nodes die under official MCP clients, again and again:

    kills.py [--kills N] [--clients N] [--balancer nginx] [--build DIR]
    kills.py --requirements 2025-11-25 [--balancer nginx] [--build DIR]
    kills.py --again N [--build DIR]
    kills.py --servers [--kills N] [--clients N] [--balancer nginx] [--build DIR]

Behind HAProxy or nginx, as deploy/balancers has them; the last one behind a balancer that only passes bytes on.
The first form fails when a client that called what only reads saw an error, or when anything that
changes something ran twice. The second one runs the official conformance suite meanwhile. The third one kills the node of a
slow call that reads, N times, and tells how long it took until another node had begun it anew. The last one has well-known
MCP servers from npm behind the nodes, of which one is killed every ten seconds, and compares each answer with the server's own.
"""

import argparse
import collections
import glob
import json
import os
import random
import subprocess
import sys
import tempfile
import time

from balancers import balanced
from lab import build_directory
from mcp import CLIENTS, FIXTURES, NODE, SUITE, Client, Tools
from test_gateway import Gateway

import real_servers

PAUSE_S = 9  # and one until calls are under way at any moment


def kill_one(lab):
    victim = random.choice(lab.nodes)
    time.sleep(random.uniform(0.5, 1.5))  # calls are under way at any moment
    victim.kill9()
    victim.start()
    lab.wait_serving()


def kill_some(lab, kills):
    for number in range(kills):
        kill_one(lab)
        print(f"\r{number + 1} kills", end="", file=sys.stderr, flush=True)
    print(file=sys.stderr)


def run(build, balancer, kills, clients):
    with Tools(build=build) as lab:
        with balanced(lab, balancer) as url, subprocess.Popen(
                [NODE, "load.mjs", url, str(clients)], cwd=CLIENTS, text=True, stdin=subprocess.PIPE,
                stdout=subprocess.PIPE) as load:
            kill_some(lab, kills)
            load.stdin.close()
            counts = json.loads(load.stdout.read())
        twice = [line for line, n in collections.Counter(lab.written()).items() if n > 1]
    return counts, twice


def serve_others(balancer, kills, clients):
    """Servers of others, whose answers are known. Returns what clients saw."""
    with tempfile.TemporaryDirectory() as folder:
        os.mkdir(os.path.join(folder, "empty"))
        entries = real_servers.servers(folder)
        expected = os.path.join(folder, "expected.json")
        with open(expected, "w", encoding="utf-8") as file:
            json.dump(real_servers.answers(folder, entries), file)
        with Gateway(3, **entries).serve(*entries) as lab, balanced(lab, balancer) as url, subprocess.Popen(
                [NODE, "load.mjs", url, str(clients), expected, "--negotiate"], cwd=CLIENTS, text=True, stdin=subprocess.PIPE,
                stdout=subprocess.PIPE) as load:
            for number in range(kills):
                time.sleep(PAUSE_S)
                kill_one(lab)
                print(f"\r{number + 1} kills", end="", file=sys.stderr, flush=True)
            print(file=sys.stderr)
            load.stdin.close()
            return json.loads(load.stdout.read())


def conform(build, balancer, requirements):
    """The official suite while nodes die. Returns its exit code."""
    kills = 0
    wrong = []
    with Tools(build=build, tools=FIXTURES) as lab, balanced(lab, balancer) as url, \
            tempfile.TemporaryFile("w+") as said:
        with subprocess.Popen([NODE, SUITE, "server", "--url", url.replace("127.0.0.1", "localhost"),
                               "--requirements", requirements, "-o", lab.directory], stdout=said) as suite:
            while suite.poll() is None:
                kill_one(lab)
                kills += 1
        said.seek(0)
        text = said.read()
        for path in glob.glob(os.path.join(lab.directory, "**", "checks.json"), recursive=True):
            with open(path, encoding="utf-8") as file:
                wrong += [(os.path.basename(os.path.dirname(path)), check) for check in json.load(file)
                          if check["status"] == "FAILURE"]
    print(text[text.find("=== SUMMARY"):])
    for scenario, check in wrong:
        print(f"{scenario}: {check['id']}: {check.get('errorMessage')}\n    {check.get('details')}")
    print(f"{kills} kills meanwhile")
    return suite.returncode


def begin_again(build, kills):
    """Milliseconds from each kill to the start of the second run."""
    with Tools(build=build) as lab:
        clients = [Client(version, lab.url) for version in ("v1", "v2")]
        for number in range(kills):
            client = clients[number % 2]
            call = client.call("slow", steps=8)
            client.wait(lambda event, call=call: event.get("call") == call and event.get("progress") == 1)
            victim = lab.worker()
            others = [node for node in lab.nodes if node != victim]
            victim.kill9()
            since = time.monotonic()
            while not any(node.children() for node in others):
                assert time.monotonic() < since + 30, "nobody goes on"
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
    parser.add_argument("--balancer", default="haproxy")
    options = parser.parse_args()
    if options.requirements:
        sys.exit(conform(options.build, options.balancer, options.requirements))
    if options.again:
        times = sorted(begin_again(options.build, options.again))
        print(f"{len(times)} kills: begun again after {times[len(times) // 2]:.0f} ms (p50), {times[-1]:.0f} ms at worst")
        return
    if options.servers:
        os.environ["LAB_BUILD"] = build_directory(options.build)
        counts = serve_others(options.balancer, options.kills, options.clients)
        print(*counts["errors"], sep="\n")
        print(f"{options.kills} kills, {options.clients} clients: {counts['known']} calls answered as by the server itself, "
              f"{counts['anew']} of them after it began anew, {len(counts['errors'])} errors; longest {counts['longest']} ms")
        sys.exit(bool(counts["errors"]))
    counts, twice = run(options.build, options.balancer, options.kills, options.clients)
    for error in counts["errors"] + counts["failed"]:
        print(error)
    print(f"{options.kills} kills, {options.clients} clients: {counts['slow']} calls that read, {counts['greet']} that ask, "
          f"{len(counts['errors'])} errors; {counts['write']} that write, {counts['unknown']} with an unknown "
          f"outcome, {len(counts['failed'])} errors; longest {counts['longest']} ms; run twice: {len(twice)}")
    sys.exit(1 if counts["errors"] or twice else 0)


if __name__ == "__main__":
    main()
