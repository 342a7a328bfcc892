"""A follower needs a snapshot whose files were damaged under the running leader."""

import pathlib

import pytest

from lab import WAIT_TIMEOUT_S, wait_until
from scrape import Metrics
from store import State

MARKER = "rarely_changed"


def truncated(path):
    path.write_bytes(path.read_bytes()[: path.stat().st_size // 2])


def deleted(path):
    path.unlink()


def flipped(path):
    contents = bytearray(path.read_bytes())
    contents[len(contents) // 2] ^= 4
    path.write_bytes(contents)


def unreadable(path):
    """Permissions do not stop root, but a link to a directory does."""
    path.unlink()
    path.symlink_to(".")


DAMAGES = [truncated, deleted, flipped, unreadable]


class LaggingFollower(State):
    """A cluster whose `receiver` is stopped, and can learn the key MARKER only from a snapshot of `sender`."""

    def fall_behind(self):
        self.sender = self.leader()
        self.receiver = self.others(self.sender)[0]
        self.directory_of_log = pathlib.Path(self.sender.data, "raft")
        self.receiver.kill9()
        self.wait_put(self.sender, 7, MARKER)
        self.take_snapshots(2)

    def take_snapshots(self, count):
        session = self.create_id(self.sender, "erlmcp_session:create(other)")
        mark = self.sender.log.mark()

        def taken():
            self.sender.eval(f"[erlmcp_session:put({session}, k, N) || N <- lists:seq(1, 8)].")
            return len(self.sender.log.grep("Snapshot: the state at", mark)) >= count

        wait_until(taken, WAIT_TIMEOUT_S, f"{self.sender} takes {count} snapshots")

    def assert_catches_up(self, damaged_snapshots):
        self.receiver.start()
        assert self.read(self.receiver, MARKER) == 7
        wait_until(
            lambda: self.receiver.log.grep("snapshot at index .* was received"),
            WAIT_TIMEOUT_S,
            "the transfer is logged",
        )
        assert len(self.receiver.log.grep("was not received completely")) <= 2
        assert (
            len(self.sender.log.grep(r"\[warning\] Snapshot damaged: raft/state/chunk-"))
            == damaged_snapshots
        )
        assert Metrics(self.sender).value("erlmcp_snapshots_damaged_total") == damaged_snapshots

    def assert_sender_restarts_from_its_disk(self):
        self.sender.settings["ERLMCP_DAMAGED_LOG"] = "stop"
        self.sender.restart()
        assert self.read(self.sender, MARKER) == 7


@pytest.fixture
def cluster():
    with LaggingFollower(ERLMCP_SNAPSHOT_THRESHOLD="128", ERLMCP_SNAPSHOT_TRAILING="16") as cluster:
        cluster.fall_behind()
        yield cluster


@pytest.mark.parametrize("damage", DAMAGES)
def test_damaged_chunk(cluster, damage):
    """the leader reports a damaged chunk once, and writes a new snapshot"""
    for path in list(cluster.directory_of_log.glob("state/chunk-*")):
        if path.exists() and MARKER.encode() in path.read_bytes():
            damage(path)
    cluster.assert_catches_up(damaged_snapshots=1)
    cluster.assert_sender_restarts_from_its_disk()


@pytest.mark.parametrize("damage", DAMAGES)
def test_damaged_manifest(cluster, damage):
    """the leader does not need its manifest files to send a snapshot, and later snapshots replace them"""
    paths = list(cluster.directory_of_log.glob("snapshot-*"))
    assert paths
    for path in paths:
        damage(path)
    cluster.assert_catches_up(damaged_snapshots=0)
    cluster.take_snapshots(2)
    cluster.assert_sender_restarts_from_its_disk()
