"""Runs a command under a systemd unit's seccomp restrictions, without systemd.

    sandbox.py UNIT [DROP-IN...] -- COMMAND [ARGUMENT...]

Implements SystemCallFilter, MemoryDenyWriteExecute and an empty CapabilityBoundingSet as in
systemd.exec(5), using systemd's own sets of system calls.
"""

import ctypes
import errno
import os
import re
import subprocess
import sys

ALLOW = 0x7FFF0000
REFUSE = 0x00050000 | errno.EPERM
MASKED_EQUAL = 7
PR_CAPBSET_DROP = 24
PROT_WRITE, PROT_EXEC, SHM_EXEC = 2, 4, 0o100000
# (system call, index of its protection argument, forbidden flags)
WRITE_EXECUTE = (
    ("mmap", 2, PROT_WRITE | PROT_EXEC),
    ("mprotect", 2, PROT_EXEC),
    ("pkey_mprotect", 2, PROT_EXEC),
    ("shmat", 2, SHM_EXEC),
)


class Condition(ctypes.Structure):
    """struct scmp_arg_cmp"""

    _fields_ = [
        ("argument", ctypes.c_uint),
        ("operator", ctypes.c_int),
        ("mask", ctypes.c_uint64),
        ("value", ctypes.c_uint64),
    ]


def settings(paths):
    """[(name, value)] of the unit and its drop-ins, in their order."""
    found = []
    for path in paths:
        with open(path, encoding="utf-8") as file:
            found += re.findall(r"^(\w+)=(.*)$", file.read(), re.M)
    return found


def calls_of(name):
    """The system calls of a set such as @system-service."""
    if not name.startswith("@"):
        return {name}
    shown = subprocess.run(
        ["systemd-analyze", "syscall-filter", name], check=True, capture_output=True, text=True
    )
    words = [line.strip() for line in shown.stdout.splitlines()[1:]]
    return set().union(*(calls_of(word) for word in words if word and not word.startswith("#")))


def allowed(found):
    """Return the system calls that the filters allow."""
    left = calls_of("@default")
    for name, value in found:
        if name == "SystemCallFilter":
            named = set().union(*(calls_of(word) for word in value.lstrip("~").split()))
            left = left - named if value.startswith("~") else left | named
    return left


def load(library, default, rules):
    """Load a seccomp filter. `rules` is [(action, system call, conditions)]."""
    library.seccomp_init.restype = ctypes.c_void_p
    context = ctypes.c_void_p(library.seccomp_init(ctypes.c_uint32(default)))
    for action, name, conditions in rules:
        number = library.seccomp_syscall_resolve_name(name.encode())
        if number >= 0:  # negative if this architecture lacks the call
            array = (Condition * len(conditions))(*conditions)
            failed = library.seccomp_rule_add_array(
                context, ctypes.c_uint32(action), number, len(conditions), array
            )
            assert not failed, (name, failed)
    failed = library.seccomp_load(context)
    assert not failed, failed


def main(words):
    end = words.index("--")
    found = settings(words[:end])
    calls = allowed(found)
    library = ctypes.CDLL("libseccomp.so.2")
    if dict(found).get("CapabilityBoundingSet") == "":
        for capability in range(64):
            ctypes.CDLL(None).prctl(PR_CAPBSET_DROP, ctypes.c_ulong(capability))
    if dict(found).get("MemoryDenyWriteExecute") == "yes":
        load(
            library,
            ALLOW,
            [
                (REFUSE, name, [Condition(argument, MASKED_EQUAL, flags, flags)])
                for name, argument, flags in WRITE_EXECUTE
            ],
        )
    load(library, REFUSE, [(ALLOW, name, []) for name in sorted(calls)])
    os.execvp(words[end + 1], words[end + 1 :])


if __name__ == "__main__":
    main(sys.argv[1:])
