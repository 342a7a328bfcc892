"""Measure what copying users' homes costs three nodes with the default settings.

Calls create empty homes, which are filled while the nodes are stopped. The nodes then start and copy
all of them at once, so no server runs during the measurement. The CPU time is that of the whole
machine, because it includes tar and the kernel. The machine must therefore be otherwise idle.
"""

import argparse
import contextlib
import json
import os
import pathlib
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

TOP = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(0, os.path.join(TOP, "test", "lab"))

import team
from conditions import machine
from deployment_usage import TICKS_PER_S
from gateway import Gateway, rewrite
from lab import Node, wait_until

SERVERS_MAX = 10
FILES_PER_HOME = 10
BLOCK_BYTES = 1 << 20
IDLE_S = 5
TIMEOUT_S = 1800
POLL_S = 0.5
# An interpreter that is slower to start would take minutes to create the homes.
SERVER = r"""
while read -r line; do
    case $line in
    *'"initialize"'*) result='{"protocolVersion":"2025-11-25","capabilities":{"tools":{}},"serverInfo":{"name":"empty","version":"1"}}' ;;
    *'"tools/list"'*) result='{"tools":[{"name":"hello","inputSchema":{"type":"object"}}]}' ;;
    *'"tools/call"'*) result='{"content":[{"type":"text","text":"hello"}]}' ;;
    *'"id":'*) result='{}' ;;
    *) continue ;;
    esac
    id=${line#*\"id\":}
    echo "{\"jsonrpc\":\"2.0\",\"id\":${id%%[,\}]*},\"result\":$result}"
done
"""


def machine_busy_s() -> float:
    user, nice, system, _, _, irq, softirq = pathlib.Path("/proc/stat").read_text().split()[1:8]
    return float(sum(map(int, (user, nice, system, irq, softirq))) / TICKS_PER_S)


def list_packs(lab: Gateway) -> list[pathlib.Path]:
    """Return the packs of all nodes and of their backups."""
    top = pathlib.Path(lab.directory)
    return [*top.glob("data*/homes/.packs/*.pack"), *top.glob("backups*/*.packs/*.pack")]


def disk_mb(lab: Gateway) -> float:
    return sum(path.stat().st_blocks * 512 for path in list_packs(lab)) / 1e6


@contextlib.contextmanager
def measured(lab: Gateway, title: str) -> Iterator[None]:
    """Print a row of the table."""
    before_mb, before_s, since = disk_mb(lab), machine_busy_s(), time.monotonic()
    yield
    wall_s, cpu_s = time.monotonic() - since, machine_busy_s() - before_s
    print(f"| {title} | {wall_s:.1f} | {cpu_s:.1f} | {disk_mb(lab) - before_mb:.1f} |", flush=True)


def create_homes(lab: Gateway, servers: list[str], n_homes: int) -> list[pathlib.Path]:
    def visit(number: int) -> None:
        user = team.User(lab.nodes[number % len(lab.nodes)], f"user{number}")
        for server in servers[: n_homes - number * len(servers)]:
            assert user.call(f"{server}_hello") == "hello"

    with ThreadPoolExecutor(6) as pool:
        list(pool.map(visit, range(-(-n_homes // len(servers)))))
    listed = json.loads(lab.nodes[0].admin("home", "list", "--json").stdout)
    homes = {(home["user"], home["server"]): home["path"] for home in listed if home.get("user")}
    assert len(homes) == n_homes, f"{len(homes)} homes were created"
    return [pathlib.Path(path) for path in homes.values()]


def fill(home: pathlib.Path, n_bytes: int) -> None:
    file_bytes = n_bytes // FILES_PER_HOME
    for number in range(FILES_PER_HOME):
        with open(home / f"file{number}", "wb") as file:
            for offset in range(0, file_bytes, BLOCK_BYTES):
                file.write(os.urandom(min(BLOCK_BYTES, file_bytes - offset)))


def are_copied(lab: Gateway, n_homes: int) -> bool:
    counts = [node.status().get("homes", {}) for node in lab.nodes]
    return bool(sum(one.get("count", 0) - one.get("uncopied", 0) for one in counts) == n_homes)


def back_up(node: Node, name: str) -> None:
    path = pathlib.Path(node.lab.directory, f"backups{node.host}", f"{name}.backup")
    path.parent.mkdir(exist_ok=True)
    node.admin("backup", str(path))
    node.admin("backup", "packs", str(path), timeout=TIMEOUT_S)


def measure(n_homes: int, n_bytes: int) -> None:
    servers = [f"server{number}" for number in range(min(n_homes, SERVERS_MAX))]
    print(f"\n{n_homes:,} × {n_bytes / 1000:,.0f} kB\n", flush=True)
    with Gateway(3) as lab:
        lab.settings.update(team.SETTINGS, ERLMCP_UPSTREAM_SANDBOX="on")
        script = pathlib.Path(lab.directory, "code", "server.sh")
        script.parent.mkdir()
        script.write_text(SERVER, "ascii")
        entry = {"command": "sh", "args": [str(script)], "state": "user", "idleTimeout": 1}
        rewrite(lab, **dict.fromkeys(servers, entry))
        lab.serve(*servers)
        print("| Step | Time (s) | CPU time (s) | More disk space (MB) |\n|---|---|---|---|")
        with measured(lab, "Start an instance in each home"):
            homes = create_homes(lab, servers, n_homes)
        with measured(lab, "Idle, without files"):
            time.sleep(IDLE_S)
        lab.stop_gracefully()
        for home in homes:
            fill(home, n_bytes)
        os.sync()

        with measured(lab, "Start and copy"):
            lab.start()
            first_term = lab.leader().status()["raft"]["term"]
            wait_until(lambda: are_copied(lab, n_homes), TIMEOUT_S, "all are copied", POLL_S)
        with measured(lab, "Idle, with copies"):
            time.sleep(IDLE_S)
        for name in "First", "Second":
            with measured(lab, f"{name} backup of each node"):
                for node in lab.nodes:
                    back_up(node, name)
        print(f"\nElections meanwhile: {lab.leader().status()['raft']['term'] - first_term}")


def parse_size(text: str) -> tuple[int, int]:
    n_homes, kilobytes = map(int, text.split("x"))
    if min(n_homes, kilobytes) < 1:
        raise ValueError(text)
    return n_homes, kilobytes * 1000


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--build", default="build/release", help="default: %(default)s")
    parser.add_argument(
        "sizes",
        nargs="*",
        type=parse_size,
        default=[(5000, 200_000), (1, 1_000_000_000)],
        metavar="HOMESxKB",
        help="default: 5000x200 1x1000000",
    )
    options = parser.parse_args()
    os.environ["LAB_BUILD"] = os.path.abspath(options.build)
    print(machine())
    for n_homes, n_bytes in options.sizes:
        measure(n_homes, n_bytes)


if __name__ == "__main__":
    main()
