"""Suspends one thread of a node."""

import contextlib
import pathlib
import subprocess


def http_thread(node):
    return next(
        task.name
        for task in pathlib.Path(f"/proc/{node.pid()}/task").iterdir()
        if (task / "comm").read_text() == "erlmcp-loop\n"
    )


@contextlib.contextmanager
def frozen(lab, thread):
    with subprocess.Popen(
        [lab.program("../../test/lab/freeze"), str(thread)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    ) as freezer:
        assert freezer.stdout.readline() == b"frozen\n"
        yield
