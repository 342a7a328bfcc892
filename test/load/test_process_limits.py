"""Limits on upstream processes. See "Process limits" in doc/guides/limits.md.

With LAB_THOROUGH=1, the flood has 200 sessions instead of 24.
"""

import http.client
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from gateway import Gateway, processes
from host import memory_cgroup, read
from lab import THOROUGH, server_path, wait_until
from mcp import PORT
from mcp_client import SESSION, McpClient

SESSIONS = 200 if THOROUGH else 24


class Session(McpClient):
    def open_connection(self):
        return self.node  # the connection that was passed to at()


def hungry(**settings):
    return {
        "command": "python3",
        "args": ["-S", server_path("hungry_server.py")],
        "prefix": "",
        **settings,
    }


def connect(lab):
    return closing(
        http.client.HTTPConnection(lab.fabric.address(lab.nodes[0].host), PORT, timeout=200)
    )


def open_session(lab):
    """Return a function that calls a tool in a new session and returns the text of the result."""
    session = Session("/mcp", SESSION)
    with connect(lab) as connection:
        session.at(connection).initialize()

    def call(name, **arguments):
        with connect(lab) as connection:
            response = session.at(connection).request("tools/call", name=name, arguments=arguments)
        assert "result" in response, response
        return " ".join(item["text"] for item in response["result"]["content"])

    return call


def metric(lab, name):
    with connect(lab) as connection:
        connection.request("GET", "/metrics")
        return float(
            re.search(
                rf"^erlmcp_upstream_{name}\b\S* (\S+)$",
                connection.getresponse().read().decode(),
                re.M,
            )[1]
        )


def test_node_survives_in_one_gibibyte():
    """a flood of large processes and an unbounded leak harm neither the node nor an earlier session"""
    with memory_cgroup(1 << 30) as group, Gateway(a=hungry()) as lab:
        node = lab.nodes[0]
        node.start(under=("sh", "-c", f'echo $$ >{group}/cgroup.procs && exec "$@"', "sh"))
        lab.wait_serving()
        wait_until(lambda: lab.log.grep("MCP server a: 4 tools"), 30, "the upstream is up")
        early = open_session(lab)
        assert early("hold", mib=50) == "1"
        flood = [open_session(lab) for _ in range(SESSIONS)]
        with ThreadPoolExecutor(SESSIONS) as threads:
            results = list(threads.map(lambda call: call("hold", mib=50), flood))
        print(f"# {results.count('1')} of {SESSIONS} calls succeeded")
        assert "1" in results and all(text == "1" or "memory" in text for text in results), set(
            results
        )
        assert "memory" in open_session(lab)("leak") or "oom_kill 0" not in read(
            group, "memory.oom_control"
        )
        assert early("count") == "2"
        assert node.running()
        assert metric(lab, "node_memory_limit_bytes") // (1 << 20) == 614
        wait_until(lambda: metric(lab, "evictions_total") > 0, 20, "evictions are counted")
        report = node.run("erlmcp-admin", "upstreams").stdout
        print("".join(f"# {line}\n" for line in report.splitlines()), end="")
        assert " evicted" in report and " of 614 MiB" in report, report


def test_idle_timeout():
    """an idle process is stopped, unless its entry overrides the node's timeout"""
    with Gateway(a=hungry(), b=hungry(prefix="b_", idleTimeout=0)) as lab:
        lab.settings["ERLMCP_UPSTREAM_IDLE_TIMEOUT"] = "500ms"
        call = open_session(lab.serve("a", "b"))
        assert call("b_count") == "1" and call("count") == "1"
        wait_until(
            lambda: len(processes("hungry_server", lab)) == 1, 20, "the idle process is stopped"
        )
        assert "was restarted" in call("count")
        assert call("b_count") == "2"


def test_excess_stderr_is_discarded():
    """a flood on stderr does not block the tool, and its last line still explains an exit"""
    with Gateway(a=hungry(timeout=30)).serve("a") as lab:
        assert "exited with" in open_session(lab)("spam", lines=100000, last="the last words")
        wait_until(
            lambda: "the last words" in lab.nodes[0].admin("logs", "a", code=None).text,
            30,
            "operators see the last line",
        )
        assert len(lab.log.grep("MCP server a: ")) < 50
