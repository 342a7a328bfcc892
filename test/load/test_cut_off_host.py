"""Checks when the HAProxy of `erlmcp init` closes its port, and when it stays open (cut-off.lua).

The cases share one deployment. release/cut_off_host.py has real clients, systemd and HAProxy 3.
"""

import concurrent.futures
import contextlib
import json
import re
import signal
import subprocess
import threading

import pytest

from diagnostics import examine
from init_hosts import Client, ClientOfHost, InitHosts
from lab import WAIT_TIMEOUT_S, wait_until
from stalls import premise

pytestmark = [pytest.mark.default_timeouts, pytest.mark.retry_on_stall]

CLOSED = "Paused frontend mcp"
DECISION_S = 2  # after the nodes' checks have failed, those of the hosts would have failed too
FIREWALL = (
    "add table ip wall; add chain ip wall out { type filter hook output priority 0; };"
    'add rule ip wall out oifname != "lo" tcp dport 443 drop'
)


@pytest.fixture(scope="module", name="deployment")
def fixture_deployment():
    with InitHosts() as lab, lab.on_bridge():
        lab.serve()
        yield lab


@pytest.fixture(name="lab")
def fixture_lab(deployment):
    deployment.heal()
    for node in deployment.nodes:
        if not node.running():
            node.start()
    deployment.wait_ready()
    for node in deployment.nodes:
        # The cases wait for checks to fail, which HAProxy logs only if they have passed before.
        wait_until(node.passes_all_checks, WAIT_TIMEOUT_S, f"the proxy of {node} sees all", 0.1)
        served_client(node)
    return deployment


def served_client(node):
    client = ClientOfHost(node)
    wait_until(client.try_initialize, WAIT_TIMEOUT_S, f"the host of {node} opens a session", 0.1)
    wait_until(client.is_served, WAIT_TIMEOUT_S, f"the host of {node} serves a call", 0.1)
    return client


def wait_logged(node, pattern, since):
    wait_until(
        lambda: node.proxy_log.grep(pattern, since), WAIT_TIMEOUT_S, f"HAProxy logs {pattern}", 0.1
    )


def reload(*nodes):
    """Reload HAProxy on these hosts, and wait until the old processes have closed their listeners."""
    marks = {node: node.proxy_log.mark() for node in nodes}
    for node in nodes:
        node.proxy.send_signal(signal.SIGUSR2)
    for node, mark in marks.items():
        wait_logged(node, "Proxy route stopped", mark)


@contextlib.contextmanager
def ports_stay_open(lab):
    marks = {node: node.proxy_log.mark() for node in lab.nodes}
    yield marks
    lab.pass_time(DECISION_S)
    for node, mark in marks.items():
        premise(not node.proxy_log.grep(CLOSED, mark), f"the host of {node} closed its port")


@contextlib.contextmanager
def firewall(node):
    """Keep a host from reaching the other hosts' public port."""
    node.lab.fabric.on(node.host, "nft", FIREWALL)
    try:
        yield
    finally:
        node.lab.fabric.on(node.host, "nft", "delete table ip wall")


def connect(stack, client):
    connection = stack.enter_context(contextlib.closing(client.open_connection()))
    connection.request("GET", "/livez")
    connection.getresponse().read()
    return connection


def post(connection, client, path, **headers):
    body = json.dumps(client.message("tools/list"))
    connection.request("POST", path, body, client.headers | headers)
    return connection.getresponse()


def test_host_is_cut_off(lab):
    """the host refuses connections and retires the open ones, also after a reload, until the repair"""
    host = lab.nodes[0]
    client = served_client(host)
    with contextlib.ExitStack() as stack:
        plain, marked, elsewhere = (connect(stack, client) for _ in range(3))
        lab.isolate(host)
        wait_until(host.refuses_clients, WAIT_TIMEOUT_S, "the port closes", 0.1)

        response = post(plain, client, "/mcp?tools=a")
        assert (response.status, response.headers["Location"]) == (307, "/mcp?tools=a")
        assert response.will_close
        response = post(marked, client, "/mcp", **{"Erlmcp-Attempt": "direct"})
        assert response.status == 503
        assert response.will_close
        assert post(elsewhere, client, "//example.com/mcp").status != 307

    for other in lab.others(host):
        served_client(other)
    direct = Client(f"{client.address}:8080", lab.authority, None)
    assert direct.send("GET", path="/", headers={"Accept": "text/html"}).status == 200
    assert "HAProxy" in host.admin("status", code=None).stdout
    assert "HAProxy" in host.admin("explain", code=None).stdout

    mark = host.proxy_log.mark()
    reload(host)
    wait_logged(host, "backend '?hosts'? has no server", mark)
    events = host.proxy_log.grep(f"{CLOSED}|Resumed|Server hosts/", mark)
    premise(CLOSED in events[0], f"the new process waited for its checks: {events}")
    assert not host.proxy_log.grep("Resumed", mark)
    assert host.refuses_clients()

    lab.heal()
    served_client(host)


def test_one_link_is_cut(lab):
    """hosts that reach a majority stay open"""
    with ports_stay_open(lab) as marks:
        lab.cut(*lab.nodes[:2])
        wait_logged(lab.nodes[0], "Server hosts/.* is DOWN", marks[lab.nodes[0]])


def test_all_nodes_stall(lab):
    """a stall closes no port, even if a firewall hides the other proxies"""
    with firewall(lab.nodes[0]), ports_stay_open(lab) as marks:
        for node in lab.nodes:
            node.pause()
        try:
            for node, mark in marks.items():
                wait_logged(node, "backend '?nodes'? has no server", mark)
            lab.pass_time(DECISION_S)
        finally:
            for node in lab.nodes:
                node.cont()


def test_most_nodes_crash(lab):
    """while the hosts reach each other, clients get the remaining node's explanation"""
    client = served_client(lab.nodes[0])
    with ports_stay_open(lab) as marks:
        for node in lab.nodes[:2]:
            node.kill9()
        for node, mark in marks.items():
            wait_logged(node, "backend '?nodes'? has no server", mark)
    response = client.post("tools/list")
    assert response.status == 503
    assert response.headers["Erlmcp-Dispatched"] == "no"


def test_doctor_notices_a_firewall(lab):
    """doctor names the hosts whose node HAProxy reaches, but not their proxy"""
    host = lab.nodes[0]

    def wait_for_level(level):
        wait_until(lambda: examine(host)[1].get("proxy") == {level}, WAIT_TIMEOUT_S, level, 0.5)

    wait_for_level("ok")
    with firewall(host):
        wait_for_level("warning")
        assert re.search(
            r"proxy +HAProxy reaches the node on", host.admin("doctor", code=None).text
        )


def test_upgrade(lab):
    """init adds the script to a running deployment, and the reload fails no call"""
    configuration = lab.team / "haproxy/haproxy.cfg"
    additions = r"(?ms)^\t\.if feature\(LUA\).*?^\t\.endif\n(?!\tlua)|^backend hosts.*?\n\n"
    configuration.write_text(
        re.sub(r"#.*cut-off.*", "", re.sub(additions, "", configuration.read_text()))
    )
    (lab.team / "haproxy/cut-off.lua").unlink()
    reload(*lab.nodes)
    done = threading.Event()

    def call(client):
        while not done.wait(0.02):
            premise(client.is_served(), f"a call to {client.address} failed")

    with concurrent.futures.ThreadPoolExecutor() as pool, ports_stay_open(lab):
        callers = [pool.submit(call, served_client(node)) for node in lab.nodes]
        try:
            assert lab.init().count(" haproxy/cut-off.lua haproxy/haproxy.cfg | ssh ") == 3
            reload(*lab.nodes)
        finally:
            done.set()
        for caller in callers:
            caller.result()

    lab.isolate(lab.nodes[0])
    wait_until(lab.nodes[0].refuses_clients, WAIT_TIMEOUT_S, "the port closes", 0.1)


def test_haproxy_without_lua(deployment):
    """such a build accepts the configuration, and says what it lacks"""
    directory = deployment.team / "haproxy"
    text = (directory / "haproxy.cfg").read_text().replace("feature(LUA)", "feature(ABSENT)")
    (directory / "other.cfg").write_text(text)
    done = subprocess.run(
        ["haproxy", "-c", "-f", directory / "other.cfg"], capture_output=True, text=True, check=True
    )
    assert re.search(r"\[WARNING\].*lacks Lua", done.stderr)
