"""An emulated arm64 machine with Debian's kernel and no network. It needs no root on the host."""

import contextlib
import os
import re
import shutil
import subprocess

from lab import TOP, wait_until

# The cloud kernel has NVMe and ext4 built in, so it needs no initramfs.
PACKAGES = [
    "linux-image-cloud-arm64",
    "python3-pytest",
    "procps",
    "dpkg",
    "passwd",
    "base-passwd",
    "libc-bin",
    "diffutils",
    "sed",
    "grep",
    "gzip",
]
# Runs each line from the console as a command.
INIT = """#!/bin/sh
export PATH=/usr/sbin:/usr/bin HOME=/root PYTHONUNBUFFERED=1
mkdir -p /proc
busybox mount -t proc proc /proc
busybox mount -t sysfs sysfs /sys
busybox mount -t devtmpfs devtmpfs /dev
busybox --install -s /usr/bin
mkdir /dev/pts
mount -t devpts devpts /dev/pts
ln -s /proc/self/fd /dev/fd
chmod 1777 /tmp /var/tmp
cp /usr/share/base-passwd/passwd.master /etc/passwd
cp /usr/share/base-passwd/group.master /etc/group
hostname guest
echo 127.0.0.1 localhost guest >/etc/hosts
ip link set lo up
stty -echo
while echo "<exit $?>" && read -r command; do
    sh -ec "$command" </dev/null
done
"""
TIMEOUT_S = 1800


class Machine:
    def __init__(self, process, console):
        self.process = process
        self.console = console
        self.offset = 0
        self.wait_for_exit("the boot")

    def wait_for_exit(self, what):
        def finished():
            output = self.console.read_text(errors="replace")[self.offset :]
            assert self.process.poll() is None, f"the machine stopped:\n{output}"
            return re.match(r"(?s)(.*)<exit (\d+)>", output)

        match = wait_until(finished, TIMEOUT_S, f"{what[:60]} ends (see {self.console})")
        self.offset += match.end()
        return int(match[2]), match[1].strip()

    def run(self, command, check=True):
        """Run a one-line shell command as root, and return its output."""
        print(command, file=self.process.stdin, flush=True)
        status, output = self.wait_for_exit(command)
        assert status == 0 or not check, f"{command}\n{output}"
        return output


@contextlib.contextmanager
def boot(cache, files, directory):
    """Yield a Machine. `cache` keeps Debian's files, and `files` maps further paths in it to files of the host."""
    root, disk, console = directory / "root", directory / "disk", directory / "console.log"
    subprocess.run(
        [os.path.join(TOP, "tools", "deps", "cross-root.sh"), "arm64", cache, *PACKAGES], check=True
    )
    subprocess.run(["cp", "-a", cache, root], check=True)
    for path, file in files.items():
        copy = root / os.path.relpath(path, "/")
        copy.parent.mkdir(parents=True, exist_ok=True)
        (shutil.copytree if os.path.isdir(file) else shutil.copy)(file, copy)
    subprocess.run(["busybox", "depmod", "-b", root, *os.listdir(root / "lib/modules")], check=True)
    (root / "init").write_text(INIT)
    (root / "init").chmod(0o755)
    subprocess.run(["chmod", "-R", "a+rX", root], check=True)
    subprocess.run(
        ["/sbin/mke2fs", "-q", "-t", "ext4", "-d", root, disk, "4G"],
        check=True,
        stdout=subprocess.DEVNULL,
    )
    shutil.rmtree(root)
    # With -icount, the clock counts instructions, so slow emulation does not make the guest's timeouts expire.
    command = [
        "qemu-system-aarch64",
        "-M",
        "virt",
        "-cpu",
        "cortex-a72",
        "-icount",
        "0",
        "-m",
        "2048",
        "-nodefaults",
        "-no-reboot",
        "-display",
        "none",
        "-serial",
        "stdio",
        "-kernel",
        *cache.glob("boot/vmlinuz-*"),
        "-drive",
        f"file={disk},format=raw,if=none,id=disk,cache=unsafe",
        "-device",
        "nvme,serial=1,drive=disk",
        "-append",
        "console=ttyAMA0 quiet panic=-1 root=/dev/nvme0n1 rootwait rw init=/init",
    ]
    with console.open("w") as log, subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=log, stderr=log, text=True
    ) as qemu:
        try:
            yield Machine(qemu, console)
        finally:
            qemu.kill()
            disk.unlink()
