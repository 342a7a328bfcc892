"""Clusters whose machines can lose power.

Killing a process leaves its writes in the page cache, so it cannot reveal a missing sync. Here, each
data directory is ext4 on a loop device, whose backing file nbdfuse gets from nbdkit. A power failure
kills nbdkit, which loses both the page cache and the disk's own cache (volatile_disk.py).
"""

import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
import time
from unittest import SkipTest

import fabric
import volatile_disk
from lab import WAIT_TIMEOUT_S, wait_until
from store import Cluster

DISK_MIB = 400
WRITE_WAIT_S = 0.5


class Disk:
    """The disk under one data directory. Its writes fail while the file `fail_writes` exists."""

    def __init__(self, mount_point, ignore_flushes):
        self.mount_point = mount_point
        self.image = mount_point + ".img"
        self.fail_writes = pathlib.Path(mount_point + ".fail")
        self.ignore_flushes = ignore_flushes
        self.daemons = []
        self.mounts = []

    def format(self):
        fabric.run(
            "mkfs.ext4", "-q", "-b", "4096", "-E", "lazy_itable_init=0", self.image, f"{DISK_MIB}M"
        )

    def start_daemon(self, directory, program, *arguments):
        ready, log = pathlib.Path(directory, f"{program}.pid"), pathlib.Path(
            directory, f"{program}.log"
        )
        with log.open("wb") as output:
            daemon = subprocess.Popen(
                [program, "--pidfile", ready, *arguments],
                stdout=output,
                stderr=output,
                env={"PATH": "/usr/bin:/usr/sbin"},
                preexec_fn=fabric.die_with_parent,
            )
        self.daemons.append(daemon)
        wait_until(
            lambda: ready.exists() or daemon.poll() is not None, WAIT_TIMEOUT_S, f"{program} starts"
        )
        assert daemon.poll() is None, log.read_text()

    def attach(self):
        """Power the disk on and mount it, which replays the journal of ext4."""
        # With the same path as before, mount(8) could reuse the loop device that has lost power.
        directory = tempfile.mkdtemp(dir=os.path.dirname(self.image))
        socket, fuse = f"{directory}/socket", f"{directory}/fuse"
        os.mkdir(fuse)
        os.mkdir(self.mount_point)
        self.start_daemon(
            directory,
            "nbdkit",
            "--foreground",
            "--unix",
            socket,
            "python",
            volatile_disk.__file__,
            f"image={self.image}",
            f"fail_writes={self.fail_writes}",
            f"ignore_flushes={self.ignore_flushes}",
        )
        self.start_daemon(
            directory, "nbdfuse", "--connections", "1", f"{fuse}/disk", "--unix", socket
        )
        self.mounts.append(fuse)
        fabric.run("mount", "-t", "ext4", "-o", "loop", f"{fuse}/disk", self.mount_point)
        self.mounts.append(self.mount_point)

    def halt(self):
        """Stop completing requests, without failing them yet."""
        self.daemons[0].send_signal(signal.SIGSTOP)

    def power_off(self):
        """Fail all requests, which lets a killed process that waits for one exit."""
        while self.daemons:
            daemon = self.daemons.pop(0)
            daemon.kill()
            daemon.wait()

    def detach(self):
        while self.mounts:
            path = self.mounts.pop()
            fabric.run(
                "umount", "--lazy", "--no-canonicalize", path, check=False
            )  # an interrupted nbdfuse unmounts
            os.rmdir(path)  # also removes the copies of the mount in other mount namespaces


class VolatileDisks(Cluster):
    """Nodes with one Disk each. All disks ignore flushes while the file `ignore_flushes` exists."""

    def __init__(self, **options):
        if os.geteuid() != 0 or not all(
            os.access(path, os.W_OK) for path in ("/dev/fuse", "/dev/loop-control")
        ):
            raise SkipTest("power failures need root, FUSE and loop devices")
        if not (shutil.which("nbdkit") and shutil.which("nbdfuse")):
            raise SkipTest("nbdkit or nbdfuse is not installed: run `make deps-system`")
        super().__init__(**options)
        self.ignore_flushes = pathlib.Path(self.directory, "ignore-flushes")
        self.disks = {node: Disk(node.data, self.ignore_flushes) for node in self.nodes}

    def start(self):
        for disk in self.disks.values():
            disk.format()
            disk.attach()
        super().start()

    def power_off(self, nodes):
        for node in nodes:
            node.signal(signal.SIGKILL)
            self.disks[node].power_off()
        for node in nodes:
            node.wait_exit()
            self.disks[node].detach()

    def await_write(self, nodes):
        """Return as soon as one of these nodes' disks has unflushed data, or after WRITE_WAIT_S."""
        end = time.monotonic() + WRITE_WAIT_S
        while time.monotonic() < end and not any(
            volatile_disk.has_unflushed(self.disks[node].image) for node in nodes
        ):
            time.sleep(volatile_disk.FLUSH_S / 4)

    def power_cycle(self, nodes, loss):
        """Cut the power of these nodes at once, if possible during a write, and start them again.

        Each unflushed sector is lost with the probability `loss`. Returns how many were lost.
        """
        self.await_write(nodes)
        for node in nodes:
            self.disks[node].halt()
        self.power_off(nodes)
        lost = 0
        for node in nodes:
            disk = self.disks[node]
            lost += volatile_disk.lose_unflushed(disk.image, loss)
            disk.fail_writes.unlink(missing_ok=True)
            disk.attach()
        for node in nodes:
            node.start()
        return lost

    def close(self):
        try:
            self.power_off(self.nodes)
        finally:
            super().close()
