"""Hold idle MCP event streams open across all nodes, using bench/load.c."""

import os
import subprocess

import fabric
from mcp import PORT


class Streams:
    """Keeps n streams open during a `with` block. A broken stream reconnects to the next node."""

    def __init__(self, lab, n):
        hosts = ",".join(lab.fabric.address(node.host) for node in lab.nodes)
        self.argv = lab.fabric.command(
            0,
            os.path.join(lab.build, "bench", "erlmcp-bench"),
            "--hear",
            "--clients",
            str(n),
            "mcp",
            hosts,
            str(PORT),
        )
        self.process = None

    def __enter__(self):
        self.process = subprocess.Popen(
            self.argv, stdout=subprocess.PIPE, text=True, preexec_fn=fabric.die_with_parent
        )
        if not self.process.stdout.readline():
            raise RuntimeError("the event streams could not be opened")
        return self

    def __exit__(self, *_what):
        self.process.kill()
        self.process.wait()
        self.process.stdout.close()
