"""Clusters whose file systems can be filled or frozen."""

import os
import subprocess
import threading
from unittest import SkipTest

from lab import Log, wait_until
from store import Cluster

STUCK_MAX_S = 90


class SmallDisks(Cluster):
    """Three nodes, each on its own small file system."""

    MIB = 160

    def __enter__(self):
        self.kinds = set()
        for node in self.nodes:
            os.mkdir(node.data)
            self.kinds.add(self.mount(node))
        print(f"# data directories on {' and '.join(sorted(self.kinds))} of {self.MIB} MiB")
        return super().__enter__()

    def mount(self, node):
        """Mount a loop device, or tmpfs as a fallback, and return a description of it."""
        image = node.data + ".img"
        with open(image, "wb") as file:
            file.truncate(self.MIB << 20)
        commands = (
            (
                "loop devices with ext4",
                ["sh", "-c", f"mkfs.ext4 -q -m 0 {image} && mount -o loop {image} {node.data}"],
            ),
            (
                "tmpfs (loop devices are not allowed here)",
                ["mount", "-t", "tmpfs", "-o", f"size={self.MIB}m", "none", node.data],
            ),
        )
        for kind, command in commands:
            if (
                subprocess.run(command, capture_output=True, timeout=60, check=False).returncode
                == 0
            ):
                return kind
        raise SkipTest("no file system can be mounted here")

    def close(self):
        for node in self.nodes:
            node.kill9()
            subprocess.run(["umount", node.data], capture_output=True, timeout=60, check=False)
        super().close()

    def fill(self, node):
        """Allocate all free blocks of the node's file system."""
        size = 0
        with open(os.path.join(node.data, "filler"), "wb") as file:
            for step in (16 << 20, 1 << 20, 1 << 12):
                try:
                    while True:
                        os.posix_fallocate(file.fileno(), size, step)
                        size += step
                except OSError:
                    pass

    def free_space(self, node):
        os.remove(os.path.join(node.data, "filler"))

    def write_large_values(self):
        """Write 60 values of 60 kB and return how many were acknowledged."""
        try:
            return (
                self.leader(timeout=60)
                .eval(
                    f"[erlmcp_session:put({self.session}, big, binary:copy(<<0>>, 60000))"
                    " || _ <- lists:seq(1, 60)].",
                    timeout=60,
                )
                .count("ok")
            )
        except RuntimeError:
            return 0  # the leader changed

    def exhaust_preallocation(self):
        """Write more than the three segments that a node preallocates."""
        written = 0

        def wrote_enough():
            nonlocal written
            written += self.write_large_values()
            return written > 450

        wait_until(wrote_enough, 300, "27 MB are written")

    def nodes_with_alarm(self, alarm="disk_full"):
        """Return the nodes whose metrics report this alarm as active."""
        sample = f'erlmcp_alarm_active{{alarm="{alarm}"}} 1'
        return [
            node
            for node in self.nodes
            if sample in node.run("erlmcp-admin", "metrics", "alarm_active").stdout
        ]

    def refused(self):
        """Return whether writes are rejected for lack of disk space."""
        self.write_large_values()
        return "no space left on the disk" in self.put(self.leader(), 1, key="probe")


class FrozenDisks(SmallDisks):
    """A cluster whose file systems can be frozen, which blocks all writes, including those to node.log."""

    FROZEN = ""  # appended to the data directory to get the mount point to freeze
    rescue = threading.Timer(0, print)

    def mount(self, node):
        kind = super().mount(node)
        if "tmpfs" in kind:
            subprocess.run(["umount", node.data], timeout=60, check=False)
            raise SkipTest("loop devices are not allowed here")
        node.log = Log(os.path.join(node.data, "node.log"), node)
        return kind

    def freeze_disk(self, node, stuck=True):
        if stuck:  # blocked processes cannot be killed, so thaw eventually even if the test fails
            self.rescue = threading.Timer(STUCK_MAX_S, self.freeze_disk, (node, False))
            self.rescue.start()
        else:
            self.rescue.cancel()
        subprocess.run(
            ["fsfreeze", "--freeze" if stuck else "--unfreeze", node.data + self.FROZEN],
            capture_output=True,
            timeout=60,
            check=stuck,
        )

    def close(self):
        for node in self.nodes:
            self.freeze_disk(node, False)
            node.kill9()
            for where in (
                node.data,
                node.data + self.FROZEN,
            ):  # a device is released shortly after its file system
                subprocess.run(
                    ["umount", "--lazy", where], capture_output=True, timeout=60, check=False
                )
        super().close()
