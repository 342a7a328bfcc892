"""Check that memory, descriptors and disk use stay flat under mixed payloads and node kills.

Clients open sessions, make read-only and mutating calls of 100 B to 1 MB through random nodes,
abandon some of them, and delete the sessions. The second and third node are killed in turn. The
first is never killed, so that a leak can accumulate. After a warm-up of a third of the run, the peak
of each resource in the last third must not exceed its peak in the second third by more than a
margin. Exits with 1 if it does, if a result is wrong or if too many calls fail.
"""

import argparse
import collections
import contextlib
import http.client
import os
import random
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lab"))

from gateway import Gateway
from payloads import MB, Ledger, call, initialize, payload_server, send

SIZES = [100] * 6 + [10000, 10000, 100000, MB]
# Allowed growth: a factor and an amount. Disk use moves in steps of 8 MiB log segments.
MARGINS = {"memory MiB": (1.15, 16), "descriptors": (1.0, 24), "disk MiB": (1.15, 32)}
SAMPLE_INTERVAL_S = 0.5


def run_session(lab, ledger, rng, counts):
    session = initialize(rng.choice(lab.nodes), rng.choice(["2025-06-18", "2025-11-25"]))[0]
    for _ in range(30 if session else 0):
        size = rng.choice(SIZES)
        tool = rng.choice(["own", "shared"]) + rng.choice(["_read", "_read", "_write"])
        tagged = ledger.arguments(tool)
        try:
            connection = call(
                rng.choice(lab.nodes),
                session,
                tool,
                bytes=size,
                padding="p" * rng.choice(SIZES),
                **tagged,
            )
            if rng.random() < 0.05:
                connection.close()
                counts["abandoned"] += 1
                continue
            with contextlib.closing(connection):
                reply = ledger.read(tagged, connection.getresponse())
            text = max(reply.text.split(" "), key=len)  # a note may precede or follow
        except ConnectionRefusedError:
            continue
        except (OSError, http.client.HTTPException):
            text = ""
        counts[
            "succeeded" if text == "x" * size else "wrong" if text.startswith("xxx") else "failed"
        ] += 1
    while session and not delete(lab.nodes[0], session) and lab.nodes[0].running():
        time.sleep(0.1)


def delete(node, session):
    with contextlib.suppress(OSError, http.client.HTTPException), contextlib.closing(
        send(node, "DELETE", "/mcp", headers={"Mcp-Session-Id": session})
    ) as connection:
        return connection.getresponse().status in (200, 404)
    return False


def run_client(lab, ledger, seed, stop):
    rng, counts = random.Random(seed), collections.Counter()
    while not stop.is_set():
        with contextlib.suppress(OSError, http.client.HTTPException):
            run_session(lab, ledger, rng, counts)
    return counts


def disk_bytes(directory):
    total = 0
    for parent, _, names in os.walk(directory):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                total += os.stat(os.path.join(parent, name)).st_blocks * 512
    return total


def sample(node):
    return {
        "memory MiB": node.rss_kib() >> 10,
        "descriptors": len(os.listdir(f"/proc/{node.pid()}/fd")),
        "disk MiB": disk_bytes(node.data) >> 20,
    }


def observe(lab, duration_s, kill_interval_s):
    """Kill nodes and sample. Return {(node, resource): peak in each third} and the number of kills."""
    peaks = collections.defaultdict(lambda: [0, 0, 0])
    start, kills = time.monotonic(), 0
    while (elapsed := time.monotonic() - start) < duration_s:
        if elapsed >= (kills + 1) * kill_interval_s:
            lab.nodes[1 + kills % 2].restart()
            kills += 1
        for node in lab.nodes:
            assert node.running(), f"{node} exited"
            for resource, value in sample(node).items():
                thirds, third = peaks[node.name, resource], int(3 * elapsed / duration_s)
                thirds[third] = max(thirds[third], value)
        time.sleep(SAMPLE_INTERVAL_S)
    return peaks, kills


def report(peaks, counts, kills):
    """Print the results, and return whether they are acceptable."""
    print(f"{kills} kills; calls: {dict(counts)}")
    good = counts["wrong"] == 0 and counts["failed"] * 20 < counts["succeeded"]
    for (node, resource), thirds in peaks.items():
        factor, amount = MARGINS[resource]
        flat = thirds[2] <= thirds[1] * factor + amount
        print(f"{node} {resource:12} peak by third: {thirds} {'flat' if flat else 'GROWING'}")
        good = good and flat
    return good


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--minutes", type=float, default=20)
    parser.add_argument("--clients", type=int, default=4)
    parser.add_argument("--kill-interval", type=float, default=20, help="seconds between kills")
    options = parser.parse_args()
    stop = threading.Event()
    with Gateway(3, own=payload_server(), shared=payload_server(state="shared")).serve(
        "own", "shared"
    ) as lab, ThreadPoolExecutor(options.clients) as threads:
        ledger = Ledger(lab)
        clients = [
            threads.submit(run_client, lab, ledger, seed, stop) for seed in range(options.clients)
        ]
        try:
            peaks, kills = observe(lab, options.minutes * 60, options.kill_interval)
        finally:
            stop.set()
        counts = sum((client.result() for client in clients), collections.Counter())
        ledger.check()
    return 0 if report(peaks, counts, kills) else 1


if __name__ == "__main__":
    sys.exit(main())
