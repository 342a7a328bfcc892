"""Measures a node's memory."""

import re

from host import read

MIB = 1 << 20


def budget(user, metric):
    text = user.send("GET", path="/metrics").read().decode()
    return float(
        re.search(rf'^erlmcp_limit_{metric}{{limit="upstream_buffer_bytes"}} (\S+)$', text, re.M)[1]
    )


def resident_mib(node):
    return int(re.search(r"VmRSS:\s*(\d+)", read(f"/proc/{node.pid()}/status"))[1]) >> 10
