"""Check that a node's memory and disk use level off, and that it leaks no descriptors.

Users sign in, connect an account, refresh tokens, open sessions, call sandboxed and HTTP servers with
100 B to 1 MB in each direction, and abandon some of their calls, prompts, streams and sessions. An
operator changes the configuration and queries the nodes. The third node is killed and the leader is
paused, in turn; the first two nodes are never restarted, so that a leak can accumulate.

The peak of memory and of disk use in the last third of the run must not exceed the peak in the second
third by more than a margin. A longer run therefore detects a smaller leak. Descriptors move between
the nodes with the instances, so they are counted after the users have left and the instances have
stopped, which takes about another minute.

Exits with 1 if a resource grows, a result is wrong, too many calls fail, or the last third lacks a
kind of fault or most of its calls.
"""

import argparse
import collections
import contextlib
import http.client
import itertools
import json
import os
import random
import re
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

TEST = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path[:0] = [os.path.join(TEST, "lab"), os.path.join(TEST, "support/servers")]

import team
from audit import Audited
from gateway import python, rewrite
from lab import wait_until
from login_client import Client
from oauth_servers import ProtectedUpstream
from payloads import MB, Ledger, payload_server
from scrape import get
from sign_in_cluster import SignInCluster
from stalls import RELAXED_TIMEOUTS

SIZES = [100] * 30 + [4000] * 12 + [20000] * 6 + [100000, 500000, MB]
TOOLS = ["own_read", "own_write", "shared_read", "shared_write", "single_read", "single_write"]
CALLS_PER_SESSION = 40
FAULT_INTERVAL_S = 40
# Abandoned sessions expire after ten minutes at the earliest, and memory and disk use grow for about
# twelve. They must have leveled off within the second third.
MINUTES_MIN = 21
# Allowed growth: a factor and an amount. Disk use moves in steps of 8 MiB log segments.
MARGINS = {"memory MiB": (1.15, 16), "disk MiB": (1.15, 32)}
DESCRIPTORS_MARGIN = 24
SAMPLE_INTERVAL_S = 1
REST_MAX_S = 300
# The helpers assert that a step succeeded, which a fault can prevent.
INTERRUPTED = (OSError, http.client.HTTPException, AssertionError, ValueError, KeyError)
# Short lifetimes and a short log, so that expiry balances creation within the warm-up. The store
# hovers around 16 MiB, above which snapshots wait for up to 16 thresholds of entries. With a higher
# threshold, the log in memory would become eight times as long at a random time in the run.
SETTINGS = {
    "ERLMCP_MCP_SESSION_IDLE_TIMEOUT": "10m",
    "ERLMCP_UPSTREAM_IDLE_TIMEOUT": "1m",
    "ERLMCP_SNAPSHOT_THRESHOLD": "128",
    "ERLMCP_SNAPSHOT_TRAILING": "512",
    "ERLMCP_UPSTREAM_SANDBOX": "on",
    "ERLMCP_AUDIT_LOG_FILE_BYTES": "1M",
    **RELAXED_TIMEOUTS,
}


class Cluster(Audited, SignInCluster):
    def __init__(self, notes):
        super().__init__(3, notes={"url": notes.url})
        self.notes = notes
        self.ledger = Ledger(self)
        notes.token_lifetime_s = 120
        self.enable_audit(**SETTINGS)
        rewrite(self, **self.servers(0))

    def servers(self, generation):
        sandbox = {"write": [str(self.ledger.path)]}
        return {
            "notes": {"url": self.notes.url},
            "own": payload_server(state="user", sandbox=sandbox),
            "single": payload_server(state="cluster", sandbox=sandbox),
            "shared": payload_server(state="shared", sandbox=sandbox, timeout=100 + generation),
            "asks": python("good", timeout=20),  # ends the abandoned prompts
        }


class Colleague:
    def __init__(self, lab, number, pause_s, stop):
        self.lab, self.name, self.pause_s, self.stop = lab, f"user{number}", pause_s, stop
        self.rng, self.counts = random.Random(number), collections.Counter()
        self.login = None

    def run(self):
        while not self.stop.wait(self.rng.uniform(0, 10 * self.pause_s)):
            try:
                self.sign_in()
                self.work()
                self.counts["sessions"] += 1
            except INTERRUPTED:
                self.counts["failed"] += 1

    def sign_in(self):
        previous, self.login = self.login, None
        if previous and self.rng.random() < 0.8:
            self.login = previous.refresh()
            return
        if previous:
            previous.post("/oauth/revoke", None, token=previous.tokens["refresh_token"])
        self.login = Client(self.lab, self.name).redeem()
        self.counts["sign-ins"] += 1

    def work(self):
        self.login.browser.open("/account")
        user = self.login.user(self.login.browser.next_node())
        with contextlib.ExitStack() as streams:
            if has_session := self.rng.random() < 0.8:
                user.initialize(self.rng.choice(["2025-06-18", "2025-11-25"]), elicitation={})
                streams.enter_context(user.send("GET"))
                if self.rng.random() < 0.2:
                    streams.enter_context(user.post("tools/call", name="asks_greet", arguments={}))
            if "notes_connect" in str(user.request("tools/list")):
                self.connect(user.call("notes_connect"))
            for _ in range(CALLS_PER_SESSION):
                if self.stop.wait(self.rng.expovariate(1 / self.pause_s)):
                    break
                user.node = self.login.browser.next_node()
                self.counts[self.call(user)] += 1
        if has_session and self.rng.random() < 0.7:
            user.send("DELETE").close()

    def connect(self, answer):
        """Open the link in a tool's answer, and return whether there was one."""
        if link := re.search(r"then retry: (\S+)", answer):
            self.login.browser.open(link[1])
        return bool(link)

    def call(self, user):
        """Make one call, and return its outcome."""
        choice, size = self.rng.random(), self.rng.choice(SIZES)
        arguments = {"bytes": size, "padding": "p" * self.rng.choice(SIZES)}
        if choice < 0.02:
            connection = self.lab.connect(self.lab.fabric.address(user.node.host), team.PORT)
            connection.request(
                "POST",
                "/mcp",
                json.dumps(
                    user.message("tools/call", name=self.rng.choice(TOOLS), arguments=arguments)
                ),
                user.headers,
            )
            connection.close()
            return "abandoned"
        if choice < 0.15:
            text = user.call("notes_whoami")
            if self.connect(text):
                return "connections"
            return (
                "succeeded"
                if text == self.name
                else "wrong"
                if re.fullmatch(r"user\d+", text)
                else "failed"
            )
        tool = self.rng.choice(TOOLS)
        tagged = self.lab.ledger.arguments(tool)
        reply = self.lab.ledger.read(
            tagged, user.post("tools/call", name=tool, arguments=arguments | tagged)
        )
        text = max(reply.text.split(" "), key=len)  # a note may precede or follow
        return (
            "succeeded" if text == "x" * size else "wrong" if text.startswith("xxx") else "failed"
        )


def operate(lab, stop, counts):
    """Alternate between a configuration change with the usual queries, and a fault."""
    file = os.path.join(lab.directory, "next.json")
    for generation in itertools.count(1):
        if stop.wait(FAULT_INTERVAL_S / 2):
            break
        with open(file, "w", encoding="utf-8") as output:
            json.dump({"mcpServers": lab.servers(generation)}, output)
        node = lab.nodes[generation // 2 % 2]
        counts["revisions"] += node.run("erlmcp-admin", "apply", "--servers", file).returncode == 0
        for command in "status", "doctor", "upstreams", "calls", "user list":
            node.run("erlmcp-admin", *command.split())
        get(node, "/metrics")
        if stop.wait(FAULT_INTERVAL_S / 2):
            break
        if generation % 2:
            assert lab.nodes[2].running(), f"{lab.nodes[2]} exited"
            lab.nodes[2].restart()
            counts["kills"] += 1
        else:
            leader = lab.leader()
            leader.pause()
            stop.wait(8)  # long enough for an election
            leader.cont()
            counts["pauses"] += 1


def disk_bytes(directory):
    total = 0
    for parent, _, names in os.walk(directory):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                total += os.stat(os.path.join(parent, name)).st_blocks * 512
    return total


def sample(nodes):
    values = {}
    for node in nodes:
        values[node.name, "memory MiB"] = node.rss_kib() >> 10
        values[node.name, "disk MiB"] = disk_bytes(node.data) >> 20
    return values


def descriptors(node):
    return len(os.listdir(f"/proc/{node.pid()}/fd"))


def total(counters):
    # dict() copies in one step, while another thread may be adding a key.
    return sum((collections.Counter(dict(counts)) for counts in counters), collections.Counter())


def observe(nodes, minutes, counters, workers):
    """Watch one third of the run. Return the peak of each (node, resource), and what happened."""
    peaks, before = collections.Counter(), total(counters)
    end = time.monotonic() + 60 * minutes
    while time.monotonic() < end:
        time.sleep(SAMPLE_INTERVAL_S)
        for worker in workers:
            assert not worker.done(), worker.result()
        peaks |= collections.Counter(sample(nodes))
    counts = total(counters) - before
    print(f"{minutes:g} minutes:", dict(counts), flush=True)
    return peaks, counts


def growth(peaks):
    """Print the peaks of the three thirds, and return a line for each resource that has grown."""
    found = []
    for node, resource in peaks[2]:
        factor, amount = MARGINS[resource]
        values = [third[node, resource] for third in peaks]
        limit = values[1] * factor + amount
        print(f"{node} {resource:10} peak by third: {values}, limit {limit:.0f}")
        if values[2] > limit:
            found.append(f"{node}: {resource} grew from {values[1]} to {values[2]}")
    return found


def missing_work(counts, calls_due):
    """Without load and faults in the last third, no leak could have shown."""
    minimums = {"succeeded": calls_due // 4, "sign-ins": 1, "revisions": 1, "kills": 1, "pauses": 1}
    return [
        f"the last third counted {counts[name]} {name}, and needs {minimum:.0f}"
        for name, minimum in minimums.items()
        if counts[name] < minimum
    ]


def bad_calls(counts):
    found = []
    if counts["wrong"]:
        found.append(f"{counts['wrong']} results were wrong")
    if counts["failed"] * 20 >= counts["succeeded"]:
        found.append(f"{counts['failed']} calls failed, and only {counts['succeeded']} succeeded")
    return found


def wait_descriptors_closed(node, at_start):
    wait_until(
        lambda: descriptors(node) <= at_start + DESCRIPTORS_MARGIN,
        REST_MAX_S,
        f"{node} is back at about {at_start} descriptors",
    )
    print(f"{node.name} descriptors: {at_start} at the start, {descriptors(node)} at the end")


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--minutes", type=int, default=120, help=f"at least {MINUTES_MIN}")
    parser.add_argument("--users", type=int, default=50)
    parser.add_argument("--rate", type=float, default=40, help="calls per second")
    options = parser.parse_args()
    if options.minutes < MINUTES_MIN:
        parser.error(f"--minutes must be at least {MINUTES_MIN}: before that, memory still grows")
    stop = threading.Event()
    with ProtectedUpstream() as notes, Cluster(notes) as lab, ThreadPoolExecutor(
        options.users + 1
    ) as threads:
        lab.serve("own", "shared", "asks")
        nodes = lab.nodes[:2]
        at_start = {node: descriptors(node) for node in nodes}
        operations = collections.Counter()
        colleagues = [
            Colleague(lab, number, options.users / options.rate, stop)
            for number in range(options.users)
        ]
        workers = [
            threads.submit(operate, lab, stop, operations),
            *(threads.submit(one.run) for one in colleagues),
        ]
        counters = [operations, *(one.counts for one in colleagues)]
        try:
            thirds = [observe(nodes, options.minutes / 3, counters, workers) for _ in range(3)]
        finally:
            stop.set()
        for worker in workers:
            worker.result()
        lab.ledger.check()
        peaks, counts = zip(*thirds)
        problems = [
            *growth(peaks),
            *missing_work(counts[2], options.rate * options.minutes * 60 / 3),
            *bad_calls(total(counters)),
        ]
        for line in problems:
            print(f"FAILED: {line}")
        for node in nodes:
            wait_descriptors_closed(node, at_start[node])
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
