"""Users who keep saving notes in their homes, as during a rolling upgrade.

While a home's node is away, its user's instance runs elsewhere, and each result says that the files
are absent. What it saves meanwhile is set aside (doc/guides/sandbox.md).
"""

import contextlib
import json
import pathlib
import subprocess
import threading

import outcomes
from host import KERNEL_ABI
from lab import server_path, wait_until
from mcp import CLIENTS, NODE
from outcomes import Reply

TIMEOUT_S = 180
HAS_HOMES = KERNEL_ABI > 0  # only a sandbox has them
WRITERS = [f"writer{number}" for number in range(6 if HAS_HOMES else 0)]


def notebook():
    """Return the entry of the server."""
    script = pathlib.Path(server_path("notebook_server.sh")).read_text("utf-8")
    return {
        "command": "sh",
        "args": ["-c", script],
        "state": "user",
        "expand": False,
        "sandbox": HAS_HOMES,
    }


def print_notes(homes):
    """Return a shell command that prints the notes in all homes of a node, including those set aside."""
    return f"cat {homes}/*/*/notes || :"


class NoteTakers(contextlib.AbstractContextManager):
    """Takes over a process that runs note_load.mjs with the keys of WRITERS, with pipes in text mode."""

    def __init__(self, process):
        self.process, self.calls = process, []
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    @classmethod
    def start(cls, url, keys, prefix=()):
        """`prefix` is a command that runs the clients elsewhere, such as nsenter."""
        command = [*prefix, NODE, f"{CLIENTS}/note_load.mjs", url, *keys]
        return cls(
            subprocess.Popen(command, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        )

    def read(self):
        for line in self.process.stdout:
            self.calls.append(json.loads(line))

    def __exit__(self, *_):
        try:
            self.process.stdin.close()
            self.process.wait(TIMEOUT_S)
        finally:
            self.process.kill()
            self.reader.join(TIMEOUT_S)

    def wait_at_home(self):
        """Wait until each user has saved another note in the original home."""
        since = len(self.calls)

        def have_saved():
            assert self.process.poll() is None, "a user could not connect"
            users = {call["user"] for call in self.calls[since:] if call.get("absent") is False}
            return len(users) == len(WRITERS)

        wait_until(have_saved, TIMEOUT_S, "all users have their files")

    def check(self, printed):
        """Check the notes after the block, given all nodes' output of print_notes(). Return the failed calls.

        Each acknowledged note must be in one home, once. Unless its result had the warning, that must be
        the home from which its user has loaded at the end.
        """
        saves = [call for call in self.calls if "note" in call]
        loads = [call for call in self.calls if "loaded" in call]
        failed = [call for call in self.calls if "error" in call]
        n_warned = sum(call.get("absent", False) for call in saves)
        print(f"# {len(saves)} notes, {n_warned} with a warning, {len(failed)} failed {failed[:5]}")
        outcomes.check_all({call["note"]: Reply.from_sdk(call) for call in saves}, printed.split())
        assert len(loads) == len(WRITERS)
        for load in loads:
            own = [call for call in saves if call["user"] == load["user"]]
            promised = [call["note"] for call in own if call.get("absent") is False]
            assert promised
            assert [note for note in load["loaded"] if note in promised] == promised, load
        return failed
