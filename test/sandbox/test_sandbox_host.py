"""doctor's test of the sandbox, and hosts that cannot enforce it. See doc/guides/sandbox.md."""

import errno
import json
import os
import shutil
import sys

import pytest

import team
from lab import TOP, wait_until
from sandbox_cluster import DEBIAN_12_ABI, hostile, sandboxed, start, with_mounts
from sandbox_network import check

FILE_ATTACKS = ["read a file", "write a file", "read a process's environment"]
SUPERVISED_ATTACKS = [
    "change a file's mode",
    "signal a process",
    "connect to a Unix socket",
    "connect to an abstract socket",
    "connect to a loopback port",
    "connect to a cluster port",
]
AS_NOBODY = ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups")
NOT_EQUAL, EQUAL = 1, 4  # enum scmp_compare
SET_MODE_FILTER, NEW_LISTENER = 1, 8  # seccomp(2)
LOADS_A_FILTER = [(0, EQUAL, SET_MODE_FILTER), (2, NOT_EQUAL, 0)]
FILTER = """import ctypes, os, sys
sys.path.insert(0, {directory!r})
from sandbox import ALLOW, Condition, load
load(ctypes.CDLL("libseccomp.so.2"), ALLOW, [(0x50000 | {error}, {call!r}, [Condition(*each) for each in {conditions}])])
os.execvp(sys.argv[1], sys.argv[1:])"""


def intercepting(call, error, conditions=()):
    """Return a command prefix under which a system call does nothing. With error 0, it appears to succeed."""
    return (
        sys.executable,
        "-c",
        FILTER.format(
            directory=os.path.join(TOP, "test", "deploy"),
            call=call,
            error=error,
            conditions=conditions,
        ),
    )


def examine(node, *under, program="erlmcp-admin", wanted=""):
    """Return (level, text) of doctor's first finding about the sandbox that contains `wanted`."""
    found = []

    def finishes():  # doctor gives up after 5 s
        done = node.shell(*under, program, "doctor", "--json")
        found[:] = [
            (each["level"], each["text"])
            for each in json.loads(done.stdout)["findings"]
            if each["check"] == "sandbox"
            and wanted in each["text"]
            and "timed out" not in each["text"]
        ]
        return found

    wait_until(finishes, 60, "doctor checks the sandbox")
    return found[0]


def named(text):
    return {attack for attack in FILE_ATTACKS + SUPERVISED_ATTACKS if attack in text}


def test_doctor_attacks_the_sandbox():
    """doctor passes as any user, and names the attacks that succeed if a part of the sandbox has no effect"""
    with sandboxed(lambda top: {"a": hostile(top)}, DEBIAN_12_ABI) as lab:
        node = lab.nodes[0]
        level, text = examine(node)
        assert level == "ok" and named(text) == {*FILE_ATTACKS, *SUPERVISED_ATTACKS}, text
        os.chmod(lab.directory, 0o755)
        copy = shutil.copy(lab.program("erlmcp-admin"), lab.directory)

        def examine_unprivileged(*under):
            return examine(node, *under, *(AS_NOBODY if os.geteuid() == 0 else ()), program=copy)

        assert examine_unprivileged() == (level, text)
        level, text = examine_unprivileged(*intercepting("landlock_restrict_self", 0))
        assert (
            level == "failure" and "was able to" in text and named(text) >= set(FILE_ATTACKS)
        ), text
        # The check of the host's requirements, which uses only NEW_LISTENER, must get a real result.
        level, text = examine_unprivileged(
            *intercepting("seccomp", 0, [*LOADS_A_FILTER, (1, NOT_EQUAL, NEW_LISTENER)])
        )
        assert (
            level == "failure" and "was able to" in text and named(text) >= set(SUPERVISED_ATTACKS)
        ), text
        level, text = examine_unprivileged(*intercepting("landlock_restrict_self", errno.EPERM))
        assert level == "failure" and "cannot enforce the Landlock ruleset" in text, text


def test_without_process_vm_calls():
    """the supervisor works under a filter like the default one of containerd 1.6"""
    under = (
        *intercepting("process_vm_readv", errno.EPERM),
        *intercepting("process_vm_writev", errno.EPERM),
    )
    with sandboxed(lambda top: {"a": hostile(top)}, DEBIAN_12_ABI) as lab:
        user = team.User(start(lab, under, "a"), "alice").initialize()
        check(
            user,
            "a",
            [
                "s = socket.create_server(('127.0.0.1', 0)); tcp(*s.getsockname())",
                "os.chmod('.', 0o700)",
                "s = udp(); s.bind(('127.0.0.1', 0)); sendmmsg(udp(), *s.getsockname())",
            ],
            ["open('/proc/self/mem', 'wb')", "open('/proc/self/oom_score_adj', 'w')"],
        )


YAMA = "mount -t tmpfs none /proc/sys/kernel; mkdir /proc/sys/kernel/yama; echo 2 >/proc/sys/kernel/yama/ptrace_scope"
HOSTS = {
    "landlock": (
        intercepting("landlock_create_ruleset", errno.ENOSYS),
        "Landlock is not available; use Linux",
    ),
    "notification": (
        intercepting("seccomp", errno.EBUSY, LOADS_A_FILTER),
        "user notification is not available; use",
    ),
    "yama": (with_mounts(YAMA), "ptrace_scope is greater than 1; set it to 1"),
}


@pytest.mark.parametrize("host", HOSTS)
def test_opt_out(host):
    """on a host that cannot enforce the sandbox, only an upstream that opts out runs, and it is shown as such"""
    under, cause = HOSTS[host]
    if host == "yama" and os.geteuid() != 0:
        pytest.skip("needs root for a mount namespace")
    with sandboxed(lambda top: {"plain": hostile(top), "open": hostile(top, sandbox=False)}) as lab:
        node = start(lab, under, "open")
        assert lab.log.grep(f'plain: skipping this upstream: .*{cause}.*"sandbox": false')
        assert not lab.log.grep("MCP server plain: [0-9]+ tool")
        assert examine(node, *under, wanted=cause)[0] == "warning"
        assert examine(node, wanted="upstream open runs without the sandbox")[0] == "warning"
        wait_until(
            lambda: node.run("erlmcp-admin", "upstreams").stdout.count("sandbox: off") == 1,
            30,
            "the status shows it",
        )


def test_write_path_stops_no_other_upstream():
    """an unrelated upstream starts after a user has locked a write path that holds other upstreams' paths"""

    def servers(top):
        (top / "work/handbook").mkdir(parents=True)
        return {
            "writer": hostile(top, sandbox={"write": ["work"]}),
            "other": hostile(top),
            "nested": hostile(
                top, sandbox={"read": ["work/handbook"], "write": ["work/handbook/drafts"]}
            ),
        }

    with sandboxed(servers) as lab:
        without_root = (
            ("unshare", "--map-user=1000", "--map-group=1000") if os.geteuid() == 0 else ()
        )
        node = start(lab, without_root, "writer", "nested", "other")
        bob, work = team.User(node, "bob").initialize(), f"{lab.directory}/work"
        assert bob.call("writer_run", code=f"os.chmod('{work}', 0o600)") == "ok "
        alice = team.User(node, "alice").initialize()
        assert (
            alice.call("other_run", code="pass") == alice.call("nested_run", code="pass") == "ok "
        )
        assert (
            bob.call(
                "writer_run", code=f"os.chmod('{work}', 0o700); open('{work}/handbook/page', 'w')"
            )
            == "ok "
        )
        assert alice.call("other_run", code=f"open('{work}/handbook/page')").startswith("denied")
