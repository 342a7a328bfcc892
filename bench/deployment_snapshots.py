"""Make each node of a Deployment take a snapshot, and find out when it did."""

import contextlib
import pathlib
import re

from deployment_cluster import Deployment, to_boottime
from lab import Node, wait_until

# A snapshot is due after thousands of entries, and a log of twice the size of the state.
WRITES_PER_BURST = 128
WRITE_BYTES = 8000
TIMEOUT_S = 600
POLL_S = 0.1


class SnapshotWatch:
    """Observes a node's next snapshot through its files: first the chunks, then the manifest."""

    def __init__(self, node: Node) -> None:
        self.directory = pathlib.Path(node.data, "raft")
        self.known = self.files()
        self.start = self.end = 0.0  # until they are known

    def files(self) -> set[pathlib.Path]:
        return {*self.directory.glob("state/chunk-*"), *self.directory.glob("snapshot-*.meta")}

    def is_running(self) -> bool:
        if self.end:
            return False
        for path in self.files() - self.known:
            with contextlib.suppress(FileNotFoundError):  # it has been renamed
                written = to_boottime(path.stat().st_mtime)
                self.start = min(written, self.start or written)
                if path.suffix == ".meta":
                    self.end = written
                self.known.add(path)
        return bool(self.start and not self.end)


def take_snapshots(lab: Deployment) -> list[tuple[float, float]]:
    """Return the start and end of each node's snapshot. The log is filled only between them."""
    leader = lab.leader()
    [session] = re.findall(r'<<".*">>', leader.eval_with_retries("erlmcp_session:create(lab)."))
    watches = [SnapshotWatch(node) for node in lab.nodes]

    def fill_and_check() -> bool:
        running = [watch for watch in watches if watch.is_running()]
        if all(watch.end for watch in watches):
            return True
        if not running:
            leader.eval(
                f'[erlmcp_session:put({session}, filler, binary:copy(<<"x">>, {WRITE_BYTES}))'
                f" || _ <- lists:seq(1, {WRITES_PER_BURST})]."
            )
        return False

    wait_until(fill_and_check, TIMEOUT_S, "every node has taken a snapshot", POLL_S)
    return [(watch.start, watch.end) for watch in watches]
