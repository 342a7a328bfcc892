"""Tagged calls under random faults: every call ends once, in time, and with its own result.

    random_faults.py [--seed N] [--seeds N] [--rounds N] [--nodes N] [--faults NAME,...] [--keep]

The cluster first gets a history: several revisions, a snapshot and a failover.

In each round, clients make calls during a fault, and during a second one that hits the recovery from
the first. Then the clients start no more calls, and all of them must end before the next round, so no
later fault or call can rescue one. Some faults even stay in place until then.

A seed determines the faults and the calls, but not how they interleave. See tagged.py for the checks.
"""

import argparse
import collections
import os
import random
import re
import signal
import subprocess
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lab"))

import aging
import fabric
import sanitizers
from lab import WAIT_TIMEOUT_S, wait_until
from mcp_client import SESSIONLESS
from stalls import Stalls
from tagged import AWAY_S, OK, SERVER, Session, TaggedCluster, stdio

STATES = ("session", "user", "shared", "cluster")
HTTP_PORT = 9000
TIMEOUT_S = 3  # of the upstreams
GRACE_S = 3
PROGRESS_MAX_S = 4.5
CALLS_PER_S = 30
OUTSTANDING_MAX = 200
GRACE_MIN_S = 5  # of the waits that a partition does not cause
# From the last fault, a call may wait for a node, run until TIMEOUT_S after its last progress, and use the
# grace period ("Deadlines" in doc/guides/timeouts-and-retries.md).
DEADLINE_S = GRACE_MIN_S + PROGRESS_MAX_S + TIMEOUT_S + GRACE_MIN_S


class Cluster(TaggedCluster):
    """Has a stdio and an HTTP upstream for each `state`."""

    def __init__(self, n_nodes):
        super().__init__(
            n_nodes, **{f"stdio-{state}": stdio(state, timeout=TIMEOUT_S) for state in STATES}
        )
        self.servers.update(
            {
                f"http-{state}": {
                    "url": f"http://{self.fabric.address(0)}:{HTTP_PORT}/mcp",
                    "state": state,
                    "timeout": TIMEOUT_S,
                }
                for state in STATES
            }
        )
        self.settings.update(
            ERLMCP_MCP_PARTITION_GRACE=str(GRACE_S),
            ERLMCP_DRAIN_TIMEOUT="2",
            ERLMCP_SNAPSHOT_THRESHOLD=str(aging.WRITES_PER_POLL),
        )
        self.web = None
        self.sessions = []
        self.settings.update(EFFECTS=self.effects_file, LAB=self.directory)

    def targets(self):
        """Return each pair of a session and an upstream that it can use."""
        return [
            (session, name)
            for session in self.sessions
            for name, server in self.servers.items()
            if not session.sessionless or server["state"] != "session"
        ]

    def change_servers(self, rng):
        """Apply a revision that changes half of the upstreams."""
        for server in rng.sample(list(self.servers.values()), len(self.servers) // 2):
            values = server.setdefault("env" if "command" in server else "headers", {})
            for name in [name for name in values if name.startswith("Generation")]:
                del values[name]
            values[f"Generation{rng.getrandbits(16)}"] = "1"
        self.write_servers()

    def age(self, rng):
        for server in self.servers.values():
            if "command" in server:  # without a secrets key, a revision has no literal values
                server["env"].update(EFFECTS="${EFFECTS}", LAB="${LAB}")
        for node in self.nodes:
            node.is_seeded = True  # makes write_servers() apply the file
        aging.age(self, lambda: self.change_servers(rng))

    def restart_web(self):
        """Start the HTTP upstream, which loses its sessions if it was running."""
        self.stop_web()
        self.web = subprocess.Popen(
            self.fabric.command(0, *SERVER, self.fabric.address(0), str(HTTP_PORT)),
            env={**os.environ, "EFFECTS": self.effects_file},
            stdout=subprocess.PIPE,
            preexec_fn=fabric.die_with_parent,
        )
        assert self.web.stdout.readline() == b"ready\n", "the HTTP upstream did not start"

    def stop_web(self):
        if self.web is not None:
            self.web.kill()
            self.web.communicate()

    def close(self):
        self.stop_web()
        super().close()


class Load:
    """Starts random calls, alone and in parallel, during a block."""

    def __init__(self, lab, seed):
        self.lab, self.random = lab, random.Random(seed)
        self.stop = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_what):
        self.stop.set()
        self.thread.join()
        for call in outstanding(self.lab):
            call.hurried.set()

    def start_call(self, session, upstream):
        rng = self.random
        (arguments,) = rng.choices(
            [
                {},
                {"seconds": 0.15},
                {"seconds": round(rng.uniform(1, TIMEOUT_S - 0.5), 2)},
                {"seconds": round(rng.uniform(1, PROGRESS_MAX_S), 2), "progress": True},
                {"ask": True, "seconds": rng.choice((0, 1))},
                {"gate": True},
            ],  # no gate is ever opened
            weights=(30, 30, 12, 15, 12, 1),
        )
        tool, client = rng.choice(("read", "write", "write")), random_client(self.lab, rng)
        if len(outstanding(self.lab)) < OUTSTANDING_MAX:
            session.start(upstream, tool, **client, **arguments)

    def run(self):
        parallel = 0
        while not self.stop.wait(self.random.expovariate(CALLS_PER_S) * parallel):
            target, parallel = self.random.choice(self.lab.targets()), self.random.choice(
                (1, 1, 1, 5)
            )
            for _ in range(parallel):
                self.start_call(*target)


def random_client(lab, rng):
    """A client that stays away leaves its call without a node that follows it."""
    return {
        "entry": rng.choice(lab.nodes),
        "resumes": rng.random() < 0.7,
        "retry_s": rng.choice((0, 0.3, 1, AWAY_S, AWAY_S)),
    }


def outstanding(lab):
    return [call for call in lab.calls if call.response is None]


def wait_for_calls(calls, has_ended, what):
    """Wait DEADLINE_S, plus the time for which the machine stalls meanwhile."""

    def wait(seconds):
        end = time.monotonic() + seconds
        while not all(map(has_ended, calls)) and time.monotonic() < end:
            time.sleep(0.02)

    with Stalls() as stalls:
        wait(DEADLINE_S)
    wait(sum(stalls.seen) + stalls.stolen)
    late = [call for call in calls if not has_ended(call)]
    assert not late, "\n".join(
        [
            f"{len(late)} calls did not end within {DEADLINE_S} s {what} ({stalls}): "
            f"{' '.join(call.tag for call in late[:10])}",
            *(call.describe() for call in late[:2]),
        ]
    )


# Each fault is a generator that yields once, while the fault is in place, and then repairs it. It
# yields the number of nodes that can still form a quorum, or None if the fault must not stay.


def kill(lab, node, _rng):
    node.kill9()
    yield len(lab.nodes) - 1
    node.start()


def restart(_lab, node, _rng):
    node.restart()
    yield None


def stop(lab, node, _rng):
    code = node.stop()
    assert code in (
        0,
        -signal.SIGTERM,
    ), f"{node} exited with {code}"  # it may have had no handler yet
    yield len(lab.nodes) - 1
    node.start()


def pause(_lab, node, _rng):
    node.pause()
    yield None  # its clients wait as long as it does
    node.cont()


def isolate(lab, node, _rng):
    lab.isolate(node)
    yield len(lab.nodes) - 1
    lab.heal()


def flap(lab, node, rng):
    """Isolate two nodes in turn. Read-only calls at the other one send the instances away and back."""
    other = rng.choice(lab.others(node))
    for _ in range(3):
        lab.isolate(node)
        for session, upstream in lab.targets():
            session.start(upstream, "read", entry=other)
        lab.pass_time(rng.uniform(0.4, 1.2))
        lab.heal()
        lab.pass_time(rng.uniform(0.3, 0.8))
        node, other = other, node
    yield None


def cut_one_way(lab, node, rng):
    outgoing = rng.random() < 0.5
    for other in rng.sample(lab.others(node), rng.randint(1, len(lab.nodes) - 1)):
        lab.partition_oneway(*((node, other) if outgoing else (other, node)))
    yield len(lab.nodes) - 1
    lab.heal()


def outage(lab, node, rng):
    """Cut all links. The node returns last."""
    for each in lab.nodes:
        lab.isolate(each)
    yield 0
    rest = lab.others(node)
    lab.fabric.join([(a.host, b.host) for a in rest for b in rest if a != b])
    lab.pass_time(rng.uniform(1, 4))
    lab.heal()


def drain(lab, node, _rng):
    node.run("erlmcp-admin", "drain", "--no-wait")  # rejected if the node is not serving
    yield len(lab.nodes)
    wait_until(
        lambda: node.run("erlmcp-admin", "drain", "--cancel").returncode == 0,
        WAIT_TIMEOUT_S,
        f"{node} stops draining",
    )


def reload(lab, _node, rng):
    lab.change_servers(rng)
    yield len(lab.nodes)


def kill_upstreams(lab, node, _rng):
    for pid in subprocess.run(
        ["pgrep", "-P", str(node.pid()), "-f", SERVER[-1]], stdout=subprocess.PIPE, check=False
    ).stdout.split():
        try:
            os.kill(int(pid), signal.SIGKILL)
        except ProcessLookupError:
            pass
    lab.restart_web()
    yield len(lab.nodes)


FAULTS = {
    fault.__name__: fault
    for fault in (
        kill,
        restart,
        stop,
        pause,
        isolate,
        flap,
        cut_one_way,
        outage,
        drain,
        reload,
        kill_upstreams,
    )
}


def inject(lab, fault, rng):
    """Inject a fault for a random time, while every instance runs a mutating call. It often hits the node
    of a state "cluster" instance. Returns the fault's generator and what it yielded."""
    node, seconds = rng.choice(lab.nodes), rng.choice(
        (rng.uniform(0.1, 1), rng.uniform(1, GRACE_S + 1))
    )
    owners = [
        call
        for call in lab.calls
        if call.upstream == "stdio-cluster" and call.response and call.outcome() == OK
    ]
    if rng.random() < 0.6:
        node = owners[-1].node()
    for session, upstream in lab.targets():
        session.start(
            upstream, "write", **random_client(lab, rng), seconds=PROGRESS_MAX_S, progress=True
        )
    lab.pass_time(0.2)
    print(
        f"# {time.strftime('%T', time.gmtime())} {fault.__name__} {node.host} for {seconds:.1f} s",
        flush=True,
    )
    lab.check_nodes()
    steps = fault(lab, node, rng)
    connected = next(steps)
    lab.pass_time(seconds if connected is not None or fault is pause else 0)
    return steps, connected


def run_round(lab, faults, rng):
    with Load(lab, rng.random()):
        lab.pass_time(0.5)
        steps, _ = inject(lab, faults[0], rng)
        next(steps, None)
        lab.pass_time(rng.uniform(0, 1))
        steps, connected = inject(lab, faults[1], rng)
        stays = rng.random() < 0.4 and connected is not None
        if not stays:
            next(steps, None)
            lab.pass_time(1)
    calls = outstanding(lab)
    if stays and connected == 0:
        attempts = {call.tag: call.attempts for call in calls}
        wait_for_calls(
            calls,
            lambda call: call.response or call.attempts > attempts[call.tag],
            "without a quorum",
        )
    elif stays:
        wait_for_calls(calls, lambda call: call.response, f"while {faults[1].__name__} lasts")
    next(steps, None)
    lab.check_nodes()
    lab.wait_ready()
    wait_for_calls(calls, lambda call: call.response, "after the last fault")
    lab.check()


def wait_until_all_served(lab):
    """Wait until every session has made a mutating call to every upstream."""
    missing = lab.targets()

    def served():
        calls = [session.start(name, "write") for session, name in missing]
        missing[:] = [(call.session, call.upstream) for call in calls if call.wait() != OK]
        return not missing or lab.pass_time(0.5)

    wait_until(served, WAIT_TIMEOUT_S, "every session is served by every upstream")


def print_summary(calls):
    print(f"# {len(calls)} calls, {sum(call.attempts > 1 for call in calls)} of them interrupted")
    texts = collections.Counter(
        (
            call.params["name"],
            re.sub(r"^[a-z]+-[a-z]+: |\d+| \(request ID.*", "", call.text())[:200],
        )
        for call in calls
        if call.outcome() != OK
    )
    for (tool, text), count in texts.most_common():
        print(f"# {count:4} {tool}: {text}")


def run(seed, rounds, n_nodes=3, names=tuple(FAULTS), keep=False):
    rng = random.Random(seed)
    with Cluster(n_nodes) as lab, lab.on_bridge():
        lab.keep = keep
        lab.restart_web()
        lab.ready()
        lab.age(random.Random(f"history {seed}"))
        lab.sessions = [
            Session(lab, user, version)
            for user, version in (
                ("alice", "2025-11-25"),
                ("alice", "2025-06-18"),
                ("bob", "2025-11-25"),
                ("bob", SESSIONLESS),
            )
        ]
        wait_until_all_served(lab)
        faults = []
        while len(faults) < 2 * rounds:  # every fault occurs before one is repeated
            faults += [FAULTS[name] for name in rng.sample(names, len(names))]
        for number in range(rounds):
            run_round(lab, faults[2 * number : 2 * number + 2], rng)
        wait_until_all_served(lab)
        lab.check()
        print_summary(lab.calls)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--seeds", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=6)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--faults", type=lambda text: text.split(","), default=list(FAULTS))
    parser.add_argument("--keep", action="store_true", help="keep the nodes' logs and data")
    options = parser.parse_args()
    for seed in range(options.seed, options.seed + options.seeds):
        print(f"seed {seed}", flush=True)
        with sanitizers.collected() as reports, reports.checked(wait=True):
            run(seed, options.rounds, options.nodes, options.faults, options.keep)


if __name__ == "__main__":
    main()
