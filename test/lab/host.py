"""Facilities that a test machine may lack."""

import ctypes
import os
import pathlib
import re
import subprocess
from contextlib import contextmanager
from unittest import SkipTest

from lab import TOP, wait_until

KERNEL_ABI = ctypes.CDLL(None).syscall(444, None, ctypes.c_size_t(0), 1)  # landlock_create_ruleset
# The last release that wrote state versions 1 and 2 and did not mark resends. Clusters that have
# been upgraded since still have its data and its load balancer configurations. A case that runs
# it has the marker old_formats.
OLD_FORMATS = "0.6.0"
MEMORY_CGROUPS = "/sys/fs/cgroup/memory"


def read(*path):
    with open(os.path.join(*path), encoding="ascii") as file:
        return file.read()


@contextmanager
def memory_cgroup(limit, name=""):
    """Create a version 1 control group below this process's, and yield its directory."""
    own = re.search(r"^\d+:memory:/(.*)$", read("/proc/self/cgroup"), re.M)
    if not own or not os.access(os.path.join(MEMORY_CGROUPS, own[1]), os.W_OK):
        raise SkipTest("needs a writable cgroup v1 memory controller")
    group = os.path.join(MEMORY_CGROUPS, own[1], f"erlmcp-lab-{os.getpid()}{name}")
    os.mkdir(group)
    try:
        with open(os.path.join(group, "memory.limit_in_bytes"), "w", encoding="ascii") as file:
            file.write(str(limit))
        yield group
    finally:
        wait_until(lambda: not read(group, "cgroup.procs"), 30, "all processes have exited")
        os.rmdir(group)


def needs_strace():
    """Skip the test unless strace is installed and may trace its children."""
    try:
        subprocess.run(
            ["strace", "-qqq", "-o", "/dev/null", "-e", "trace=none", "true"],
            check=True,
            capture_output=True,
            timeout=20,
        )
    except (OSError, subprocess.SubprocessError):
        raise SkipTest("strace is not allowed here")


def previous_release(*programs, version=""):
    """Return the path of the previous release's erlmcp. The other named programs are built beside it.

    `version` selects an older release.
    """
    found = subprocess.run(
        [os.path.join(TOP, "tools", "release", "release-before.sh"), *programs],
        env={**os.environ, "LAB_RELEASE": version},
        capture_output=True,
        text=True,
        check=False,
    )
    if found.returncode == 77:
        raise SkipTest(f"{found.stderr.strip()}: only the simulated next release is tested")
    assert found.returncode == 0, found.stderr
    return found.stdout.strip()


def previous_tree(installable=False, version=""):
    """Return the source directory of that release. If installable, its `build` has all programs."""
    if not installable:
        return pathlib.Path(previous_release("--source", version=version))
    program = previous_release("erlmcp-admin", "epmd", "erl", version=version)
    return pathlib.Path(program).parents[3]
