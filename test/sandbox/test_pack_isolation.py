"""Servers, the sweep and the disk monitor leave packs alone. The unit tests make real packs."""

import os
import pathlib
import subprocess
import time

import pytest

import fabric
from host import KERNEL_ABI, previous_release
from lab import WAIT_TIMEOUT_S, build_directory
from sandbox_cluster import with_mounts

PACK = "a" * 24 + "-1-bbbbbbbb.pack"
OWNER = "01" + "c" * 30
DAY_S = 86400

pytestmark = pytest.mark.skipif(KERNEL_ABI < 2, reason="this kernel has no Landlock ABI 2")


def program(release):
    if release == "previous":
        return previous_release()
    return os.path.join(build_directory(), "src/cmd/erlmcp")


def launch(root, *command, release="current", **policy):
    """Run the launcher as a node does. Without a command, it sweeps. sandbox.h has the items."""
    return subprocess.run(
        ["erlmcp-sandbox", *command],
        executable=program(release),
        env={**os.environ, "a": "2", "o": str(root), **policy},
        input="",
        capture_output=True,
        text=True,
        check=True,
        start_new_session=True,
        timeout=WAIT_TIMEOUT_S,
    )


def make_old(*paths):
    for path in paths:
        os.utime(path, (time.time() - 400 * DAY_S,) * 2)


@pytest.fixture
def pack(tmp_path) -> pathlib.Path:
    path = tmp_path / "homes/.packs" / PACK
    (path.parent / ".drafts").mkdir(parents=True)
    path.write_text("private", encoding="utf-8")
    return path


def test_server_cannot_reach_a_pack(tmp_path, pack):
    """even with a grant of a directory above them, a server can neither read nor change packs"""
    attempts = ["cat $0", "ls ${0%/*}", "echo x >>$0", "rm $0", "chmod 0 $0", "ln $0 $HOME/link"]
    script = "".join(f"({attempt}) || echo denied; " for attempt in attempts)
    result = launch(tmp_path / "homes", "sh", "-c", script, str(pack), i="d" * 24, w=str(tmp_path))
    assert result.stdout.split() == ["denied"] * len(attempts)
    assert pack.read_text(encoding="utf-8") == "private"


@pytest.mark.parametrize("release", ["current", "previous"])
def test_sweep_keeps_packs(tmp_path, pack, release):
    """old packs outlast a sweep that deletes an unused home, also after a downgrade"""
    root = tmp_path / "homes"
    unused = root / ("d" * 24)
    draft = pack.parent / ".drafts/abandoned"
    (unused / ".erlmcp-home").mkdir(parents=True)
    draft.touch()
    make_old(unused, draft, pack, pack.parent)
    launch(root, release=release)
    assert not unused.exists()
    assert pack.exists()
    assert draft.exists() == (release == "previous")


@pytest.mark.parametrize("release", ["current", "previous"])
def test_quota_does_not_count_packs(tmp_path, release):
    """the disk monitor charges a user only for the home, and keeps the packs on a crowded disk"""
    if reason := fabric.why_no_namespaces():
        pytest.skip(reason)
    # The sticky bit marks a stopped home, for which the monitor measures at once.
    script = f"""mount -t tmpfs -o size=32m none {tmp_path}; cd {tmp_path}
        mkdir -p .packs id/home; ln -s {OWNER} id/owner; chmod +t id
        head -c 16M /dev/zero >.packs/{PACK}; head -c 10M /dev/zero >id/home/$$
        mkdir -p other/home; ln -s {OWNER} other/owner; head -c 1M /dev/zero >other/home/$$"""
    monitor = ["bash", "-c", 'exec -a erlmcp-quota "$0" "$1" ""', program(release), str(tmp_path)]
    with subprocess.Popen(
        [*with_mounts(script), *monitor], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as process:
        assert "(11 used, 5 free)" in process.stdout.readline()
        assert os.path.getsize(f"/proc/{process.pid}/root{tmp_path}/.packs/{PACK}") == 16 << 20
