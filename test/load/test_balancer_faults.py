"""Each supplied load balancer configuration under steady traffic, while each node fails in turn.

Calls start every 50 ms and take up to a second, so each fault meets calls before, during and after
their dispatch. With -s, the cases print their results.
"""

import contextlib
import http.client
import json
import os
import signal
import subprocess

import pytest

import balancers
import fabric
import outcomes
from curl import CURL, WRITE, WRITE_HEADERS, sessionless_options
from lab import WAIT_TIMEOUT_S, Log, wait_until
from mcp import CLIENTS, NODE, PORT, Tools
from mcp_client import HEADERS, ClientState, header_lines
from outcomes import Reply
from rolling import Cluster
from stalls import premise

CALLS_PER_SECOND = 20
CALL_MAX_S = 90  # longer than the clients' timeout
HAPROXY_CASES = [name for name in balancers.CONFIGURATIONS if name != "nginx"]
FAULT_CASES = [
    pytest.param(name, marks=[] if name == "haproxy" else [pytest.mark.thorough])
    for name in balancers.CONFIGURATIONS
]


class Traffic:
    """The calls of steady.mjs."""

    def __init__(self, lab):
        self.lab = lab
        self.log = Log(os.path.join(lab.directory, "calls.json"))

    @contextlib.contextmanager
    def running(self, url):
        trust = (
            {"NODE_EXTRA_CA_CERTS": balancers.authority(self.lab).ca_file}
            if url.startswith("https")
            else {}
        )
        with open(self.log.path, "wb") as output, subprocess.Popen(
            [NODE, "steady.mjs", url],
            cwd=CLIENTS,
            stdin=subprocess.PIPE,
            stdout=output,
            env={**os.environ, **trust},
            preexec_fn=fabric.die_with_parent,
        ):
            self.advance(1)
            yield self

    def calls(self):
        return [json.loads(line) for line in self.log.text().split("\n")[:-1]]

    def advance(self, seconds):
        """Wait until every call so far has ended, and also those that start in the given time."""

        def ended():
            return {int(call["line"].partition("-")[2]) for call in self.calls()}

        expected = set(range(max(ended(), default=0) + seconds * CALLS_PER_SECOND))
        wait_until(lambda: expected <= ended(), CALL_MAX_S, "the calls end")

    def check(self, label, graceful):
        calls = self.calls()
        unknown = [
            call
            for call in calls
            if call["tool"] == "write" and call["text"].startswith("Outcome unknown")
        ]
        failed = [call for call in calls if call["text"] != "done" and call not in unknown]
        print(
            f"\n{label}: {len(calls)} calls, {len(failed)} failed, {len(unknown)} with an unknown outcome; longest read "
            f"{max(call['ms'] for call in calls if call['tool'] == 'read')} ms, longest {max(call['ms'] for call in calls)} ms"
        )
        outcomes.check_all(
            {call["line"]: Reply.from_sdk(call) for call in calls if call["tool"] == "write"},
            [line for line, _ in self.lab.written()],
        )
        premise(not failed, failed)
        premise(not (graceful and unknown), unknown)


# A fault lasts until the calls that met it have ended, so that none is saved by the node's return.


def kill(node, traffic):
    node.kill9()
    traffic.advance(1)
    node.start()


def partition(node, traffic):
    node.lab.fabric.interface(node.host, up=False)  # the load balancer loses the node too
    traffic.advance(2)
    node.lab.fabric.interface(node.host, up=True)


def freeze(node, traffic):
    node.pause()
    traffic.advance(2)
    node.cont()


def restart(node, _traffic):
    assert node.stop() == 0
    node.start()


def init_stop(node, _traffic):
    node.eval("init:stop().")
    assert node.wait_exit() == 0
    node.start()


@contextlib.contextmanager
def cluster(mode="bridge", **settings):
    if not os.path.exists(NODE):
        pytest.skip("the official clients are not installed: tools/deps/node.sh")
    with Cluster(
        state="shared", mode=mode, ERLMCP_MCP_ALLOW_ANONYMOUS="true", **settings
    ) as lab, lab.on_bridge():
        yield lab.up()


@pytest.mark.timing
@pytest.mark.retry_on_stall
@pytest.mark.parametrize("fault", [kill, partition, freeze, restart, init_stop])
@pytest.mark.parametrize("name", FAULT_CASES)
@pytest.mark.default_timeouts
def test_fault(name, fault):
    """no call fails, hangs or runs twice, and only an unplanned fault leaves an outcome unknown"""
    with cluster() as lab, balancers.balanced(lab, name) as url:
        with Traffic(lab).running(url) as traffic:
            for node in lab.nodes:
                fault(node, traffic)
                lab.wait_ready()
                traffic.advance(2)  # the node returns to rotation and may vote again
        traffic.check(f"{name}, {fault.__name__}", graceful=fault in (restart, init_stop))


@pytest.mark.timing
@pytest.mark.retry_on_stall
@pytest.mark.parametrize("name", HAPROXY_CASES)
def test_remote_nodes_stay_up(name):
    """HAProxy keeps healthy nodes in rotation at a round-trip time of 250 ms"""
    with cluster("wire") as lab:
        lab.fabric.shape(
            [pair for node in lab.nodes for pair in ((0, node.host), (node.host, 0))], delay_ms=125
        )
        with balancers.balanced(lab, name) as url:
            with Traffic(lab).running(url) as traffic:
                traffic.advance(3)
            traffic.check(f"{name}, remote", graceful=True)
            premise(not balancers.log(lab).grep("is DOWN"), balancers.log(lab).grep("is DOWN"))
            lab.nodes[0].kill9()
            wait_until(
                lambda: balancers.log(lab).grep("is DOWN"),
                WAIT_TIMEOUT_S,
                "a dead node is reported",
            )


@pytest.mark.parametrize("name", FAULT_CASES)
def test_dead_idle_connection(name):
    """a request on a pooled connection that has died silently is retried, although the node is healthy"""
    with cluster() as lab, balancers.balanced(lab, name) as url:

        def statuses():
            urls = ["-o", os.devnull, url.replace("/mcp", "/livez")] * 6  # on one connection
            return set(fabric.run("curl", "-sk", "-w", "%{http_code} ", *urls).split())

        assert statuses() == {"200"}
        sockets = lab.fabric.on(1, "ss", "-Htn", "state", "established", f"sport = {PORT}")
        ports = (
            ", ".join(line.rpartition(":")[2] for line in sockets.splitlines()) or "0"
        )  # there may be no pool
        lab.fabric.on(
            1,
            "nft",
            "-f",
            "-",
            stdin=f"""
            add table inet lab
            add chain inet lab in {{ type filter hook input priority 0; }}
            add rule inet lab in tcp dport {PORT} tcp sport {{ {ports} }} drop
            add chain inet lab out {{ type filter hook output priority 0; }}
            add rule inet lab out tcp sport {PORT} tcp dport {{ {ports} }} drop
            """,
        )
        assert statuses() == {"200"}


def test_stopping_proxy_serves_open_connections():
    """the chart's HAProxy serves a kept-alive connection after it has closed its listeners"""

    def status(connection):
        with contextlib.suppress(ConnectionError):
            connection.request("GET", "/livez")
            response = connection.getresponse()
            response.read()
            return response.status
        return connection.close()

    def listening():
        return "erlmcp-route" in fabric.run("ss", "-xl")

    with cluster() as lab, subprocess.Popen(
        balancers.START["haproxy"](balancers.configure(lab, "chart", PORT))
    ) as proxy:
        try:
            client = lab.connect("127.0.0.1", PORT)
            wait_until(
                lambda: status(client) == 200 and listening(), WAIT_TIMEOUT_S, "HAProxy serves"
            )
            proxy.send_signal(signal.SIGUSR1)
            wait_until(lambda: not listening(), WAIT_TIMEOUT_S, "the second stage closes")
            assert status(client) == 200
            assert proxy.wait(WAIT_TIMEOUT_S) == 0
        finally:
            proxy.kill()


@pytest.mark.parametrize("name", HAPROXY_CASES)
def test_listening_stream_is_last_on_its_connection(name):
    """a client cannot start a call on a listening stream's connection, which a stopping HAProxy may be about to cut"""

    def response_headers(*arguments):
        common = [f"-H{line}" for line in header_lines(HEADERS)]
        with subprocess.Popen(
            [
                "curl",
                "-skN",
                "--http1.1",
                "-m",
                str(WAIT_TIMEOUT_S),
                "-D",
                "-",
                "-o",
                os.devnull,
                *common,
                *arguments,
                url,
            ],
            stdout=subprocess.PIPE,
        ) as curl:
            assert b" 200 " in curl.stdout.readline()
            headers = http.client.parse_headers(curl.stdout)
            curl.kill()
        return headers

    def post(method, params, *arguments):
        return response_headers(
            "-d",
            json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}),
            *arguments,
        )

    with cluster() as lab, balancers.balanced(lab, name) as url:
        opened = post("initialize", ClientState(application="test").hello()["params"])
        session = [
            "-H",
            f"Mcp-Session-Id: {opened['Mcp-Session-Id']}",
            "-H",
            "Mcp-Protocol-Version: 2025-11-25",
        ]
        call = post("tools/call", {"name": "write", "arguments": {"line": "once"}}, *session)
        stream = response_headers(*session)
        subscription = post(
            "subscriptions/listen",
            {
                "_meta": json.loads(WRITE)["params"]["_meta"],
                "notifications": {"toolsListChanged": True},
            },
            *sessionless_options({"method": "subscriptions/listen", "params": {}}),
        )
        assert [
            (one.get_content_type(), one["Connection"]) for one in (call, stream, subscription)
        ] == [
            ("text/event-stream", None),
            ("text/event-stream", "close"),
            ("text/event-stream", "close"),
        ]


def test_haproxy_stops_gracefully():
    """a request that is still arriving when HAProxy closes its listeners reaches a node"""
    with cluster() as lab, balancers.balanced(lab), contextlib.closing(
        http.client.HTTPConnection("127.0.0.1", balancers.BALANCER_PORT, timeout=WAIT_TIMEOUT_S)
    ) as connection:
        body = json.dumps(ClientState("2025-06-18", application="test").hello()).encode()
        connection.request(
            "POST",
            "/mcp",
            headers={**HEADERS, "Content-Length": len(body), "Expect": "100-continue"},
        )
        assert b" 100 " in connection.sock.recv(100)
        balancers.begin_stop()
        connection.send(body)
        assert connection.getresponse().status == 200


@pytest.mark.parametrize("name", FAULT_CASES)
def test_resend_to_fenced_node(name):
    """the model is warned if its call is running, and the proxy's last attempt reaches a node that is also fenced"""
    request = json.loads(WRITE)
    request["params"]["arguments"]["gate"] = "open"
    headers = WRITE_HEADERS
    with (
        Tools(mode="bridge") as lab,
        lab.on_bridge(),
        balancers.balanced(lab, name) as url,
        subprocess.Popen(
            [*CURL, "-k", "-m", str(CALL_MAX_S), *headers, "-d", json.dumps(request), url],
            stdout=subprocess.PIPE,
            text=True,
        ) as curl,
    ):
        lab.worker()
        for node in lab.nodes[:2]:
            lab.isolate(node)
        text = curl.stdout.read()
        lab.open_gate()
        wait_until(lambda: lab.written() == ["kept"], WAIT_TIMEOUT_S, "the tool takes effect")
        assert "may have taken effect" in text, text
