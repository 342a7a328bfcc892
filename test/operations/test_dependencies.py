"""Failures of what all nodes share. See "Shared dependencies" in doc/concepts/high-availability.md."""

import concurrent.futures
import contextlib
import json
import os
import re
import shutil
import socket
import threading
import time

import pytest

import team
from connection_cluster import PUBLIC_URL, Person
from cookie_browser import CookieBrowser
from gateway import Gateway, rewrite
from host import KERNEL_ABI
from http_upstream import Handler, HttpUpstream
from lab import server_source, wait_until
from login_client import Client
from mcp import PORT
from oauth_servers import OpenIdProvider, ProtectedUpstream
from registries import NpmRegistry
from scrape import get
from sign_in_cluster import SignInCluster, write_private

DAY_S = 86400
TIMEOUT_S = 180
RESPONSES = {
    "hang": b"",
    "fail": b"HTTP/1.1 503 Unavailable\r\nConnection: close\r\nContent-Length: 0\r\n\r\n",
    "garbage": b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Type: application/json\r\n"
    b"Content-Length: 9\r\n\r\n<html>\xff\x00{",
}


class Outage:
    """During a `with` block, a server has the fault at all paths that start with `prefix`.

    Create it before the server's first connection.
    """

    def __init__(self, server, fault, prefix=""):
        self.over = over = threading.Event()
        over.set()

        class FaultyHandler(server.RequestHandlerClass):
            def parse_request(self):
                if not super().parse_request():
                    return False
                if over.is_set() or not self.path.startswith(prefix):
                    return True
                self.rfile.read(int(self.headers.get("Content-Length", 0)))
                if fault == "hang":
                    over.wait()
                self.wfile.write(RESPONSES[fault])
                self.close_connection = True
                return False

        server.RequestHandlerClass = FaultyHandler

    def __enter__(self):
        self.over.clear()

    def __exit__(self, *_):
        self.over.set()


class Permitting(Handler):
    """A policy engine that permits everything, and a collector that accepts everything."""

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.respond(200, {"decision": True})


def entry(server, **settings):
    return {"url": server.url, "state": "shared", **settings}


def call(user, tool, **arguments):
    """Return the response to a call as text."""
    return json.dumps(user.request("tools/call", name=tool, arguments=arguments))


def works(user, tool, **arguments):
    result = json.loads(call(user, tool, **arguments)).get("result")
    return result is not None and not result.get("isError")


def restart_all(lab):
    for node in lab.nodes:
        node.kill9()
    lab.start()


def eventually(condition, what):
    return wait_until(condition, TIMEOUT_S, what)


def wait_works(user, tool):
    eventually(lambda: works(user, tool), f"{tool} works for {user.name}")


def wait_fails(user, tool, text):
    eventually(lambda: text in call(user, tool), f"{tool} fails with: {text}")


def wait_alarm(node, *words, provoke=lambda: None):
    """Call provoke() until the node has one of the alarms, and return its text."""

    def find():
        provoke()
        node.lab.pass_time(0.5)
        active = node.wait_status()["alarms"]
        return " ".join(alarm["text"] for alarm in active if alarm["word"] in words)

    return eventually(find, f"an alarm of {words} is raised")


def wait_upstream_alarm(users, tool):
    with concurrent.futures.ThreadPoolExecutor(3 * len(users)) as pool:
        return wait_alarm(
            users[0].node,
            "upstream_down",
            "upstream_failing",
            provoke=lambda: list(pool.map(lambda user: call(user, tool), 3 * users)),
        )


def slow(*values):
    return pytest.param(*values, marks=pytest.mark.timing)


@pytest.fixture(name="web")
def healthy_upstream():
    with HttpUpstream() as server:
        yield entry(server)


@pytest.mark.timing
@pytest.mark.parametrize("fault", RESPONSES)
def test_sign_in_provider(web, fault):
    """sign-ins and refreshes stop, while access tokens work and logins are kept, also after a restart"""
    with SignInCluster(3, web=web) as lab:
        outage = Outage(lab.provider, fault, ("/.well-known", "/jwks", "/token"))
        node = lab.serve("web").nodes[0]
        client = Client(lab, "alice").redeem()
        with outage:
            assert client.try_refresh(node).status == 503
            assert CookieBrowser(lab, "bob").open("/sign-in").status == 500
            wait_alarm(node, "sign_in", provoke=lambda: client.try_refresh(node))
            wait_works(client.user(node), "web_remember")
            restart_all(lab)
            wait_works(client.user(node), "web_remember")
            wait_alarm(node, "sign_in")
        eventually(lambda: client.try_refresh(node).status == 200, "the login is refreshed")


@pytest.mark.timing
@pytest.mark.parametrize("fault", RESPONSES)
def test_signing_keys(web, fault):
    """tokens with a known signing key work, also after a restart"""
    with OpenIdProvider() as provider, Gateway(3, web=web) as lab:
        outage, resource = Outage(provider, fault, "/jwks"), PUBLIC_URL + "/mcp"
        lab.settings.update(ERLMCP_OAUTH_ISSUER=provider.issuer, ERLMCP_OAUTH_RESOURCE=resource)
        node = lab.serve("web").nodes[0]
        claims = dict(iss=provider.issuer, aud=resource, sub="a", scope="a", exp=time.time() + 3600)
        known = team.User(node, "known", provider.sign(claims))
        wait_works(known, "web_remember")
        with outage:
            keys = provider.documents["/jwks"]["keys"]
            keys.append({**keys[0], "kid": "second"})
            provider.header["kid"] = "second"
            rotated = team.User(node, "rotated", provider.sign(claims))
            wait_alarm(node, "oauth_keys", provoke=lambda: call(rotated, "web_read"))
            wait_fails(rotated, "web_read", "keys cannot be fetched")
            restart_all(lab)
            wait_works(known, "web_remember")
        wait_works(rotated, "web_remember")


@pytest.mark.parametrize(
    "fault, cause",
    [
        ("fail", "expired"),
        slow("hang", "expired"),
        slow("garbage", "rejected"),
        slow("fail", "upstream"),
        slow("hang", "upstream"),
        slow("garbage", "upstream"),
        slow("fail", "closed"),
    ],
)
def test_connected_accounts(fault, cause):
    """a failure of an upstream or of its token endpoint raises an alarm, and disconnects nobody"""
    with ProtectedUpstream() as notes, SignInCluster(
        3, provider=False, public_url=PUBLIC_URL, notes={"url": notes.url, "timeout": 10}
    ) as lab:
        outage = Outage(notes, fault, "/mcp" if cause == "upstream" else "/token")
        notes.token_lifetime_s = 5 if cause == "expired" else 3600
        lab.serve()
        users = [Person(lab, name) for name in ("alice", "bob")]
        wait_fails(users[0], "notes_connect", "then retry: ")
        for user in users:
            user.connect("notes")
        with outage:
            if cause == "rejected":
                wait_works(users[0], "notes_read")
                notes.expire_access_tokens()
            if cause == "closed":
                notes.__exit__()
            assert "notes" in wait_upstream_alarm(users, "notes_read")
        if cause != "closed":
            wait_works(users[0], "notes_read")


@pytest.mark.timing
@pytest.mark.parametrize("fault", RESPONSES)
@pytest.mark.parametrize("part", ["server", "token", "proxy"])
def test_http_upstream(web, part, fault):
    """an upstream, its token endpoint or its proxy stops only its own calls, also after a restart"""
    with HttpUpstream(secret="secret" if part == "token" else None) as server:
        outage = Outage(server, fault, "/token" if part == "token" else "")
        origin, bad = server.url.removesuffix("/mcp"), entry(server, timeout=5)
        if part == "token":
            bad["oauth"] = {
                "tokenUrl": origin + "/token",
                "clientId": "a",
                "clientSecret": "${KEY}",
            }
        if part == "proxy":  # the server accepts requests for any URL, as a proxy does
            bad["url"] = "http://remote.invalid/mcp"
        with Gateway(3, web=web, bad=bad) as lab:
            lab.settings.update(
                team.SETTINGS, KEY="secret", http_proxy=origin, no_proxy="127.0.0.1"
            )
            node = lab.serve("web", "bad").nodes[0]
            users = [team.User(node, name) for name in ("alice", "bob")]
            with outage:
                server.tokens.clear()
                assert "bad: " in wait_upstream_alarm(users, "bad_read")
                wait_works(users[0], "web_remember")
                restart_all(lab)
                wait_works(users[0], "web_remember")
                assert "bad_read" in json.dumps(users[0].request("tools/list"))
            wait_works(users[0], "bad_read")


@pytest.mark.parametrize("fault", [slow("hang"), slow("fail"), "garbage"])
def test_policy_engine_and_trace_collector(web, fault):
    """only calls that need a decision stop, and lost spans are counted unless they got status 200"""
    with HttpUpstream() as server, Gateway(
        3, web=web, guarded={**web, "policy": {"url": server.url}}
    ) as lab:
        server.RequestHandlerClass = Permitting
        outage = Outage(server, fault)
        lab.settings.update(
            team.SETTINGS, OTEL_EXPORTER_OTLP_ENDPOINT=server.url, OTEL_BSP_SCHEDULE_DELAY="100"
        )
        node = lab.serve("web", "guarded").nodes[0]
        user = team.User(node, "alice")
        counter = (
            "exported_total" if fault == "garbage" else 'dropped_total{reason="export_failed"}'
        )
        with outage:
            wait_fails(user, "guarded_read", "the policy engine returned no decision")
            wait_alarm(node, "policy_hook")
            eventually(
                lambda: re.search(f"erlmcp_spans_{counter} [1-9]", get(node, "/metrics")[1]),
                "the spans are counted",
            )
            wait_works(user, "web_remember")
        wait_works(user, "guarded_read")


def test_metrics_scraper(web):
    """scrapers that never read, disconnect or send garbage stop neither calls nor other scrapers"""
    with Gateway(3, web=web) as lab, contextlib.ExitStack() as connections:
        lab.settings.update(team.SETTINGS)
        user = team.User(lab.serve("web").nodes[0], "alice")
        for user.node in lab.nodes:
            address = lab.fabric.address(user.node.host)
            scrape = f"GET /metrics HTTP/1.1\r\nHost: {address}:{PORT}\r\n\r\n".encode()
            for request in 200 * scrape, scrape[:-2], b"\xff\x00\r\n\r\n", scrape:
                scraper = connections.enter_context(socket.create_connection((address, PORT)))
                scraper.sendall(request)
            scraper.close()
            wait_works(user, "web_remember")
            eventually(lambda: get(user.node, "/metrics")[0] == 200, "a scrape succeeds")


@contextlib.contextmanager
def failed_collectors(lab, descriptor, fault):
    """Start each node with a pipe as that descriptor, which then fills up or loses its reader. Yields a user."""
    with contextlib.ExitStack() as stack:
        pipes = []
        lab.settings.update(team.SETTINGS)
        for node in lab.nodes:
            path = os.path.join(lab.directory, f"pipe{node.host}")
            os.mkfifo(path)
            pipes.append(stack.enter_context(open(path, "r+b", buffering=0)))
            node.start(under=("sh", "-c", f'exec "$@" {descriptor}>"$0"', path))
        lab.wait_serving()
        user = team.User(lab.nodes[0], "alice")
        wait_works(user, "web_remember")
        for pipe in pipes:
            os.set_blocking(pipe.fileno(), False)
            while pipe.write(b"\n"):
                pass
            if fault == "fail":
                pipe.close()
        yield user


@pytest.mark.parametrize("fault", ["hang", slow("fail")])
def test_log_collector(web, fault):
    """nodes that cannot write to stderr fail over and serve"""
    with Gateway(3, web=web) as lab, failed_collectors(lab, 2, fault) as user:
        leader = lab.leader()
        leader.kill9()
        for user.node in lab.others(leader):
            wait_works(user, "web_remember")


@pytest.mark.timing
@pytest.mark.parametrize("fault", ["hang", "fail"])
def test_audit_collector(web, fault):
    """nodes that cannot write audit records stay ready, and reject only mutating calls"""
    with Gateway(3, web=web) as lab:
        lab.settings["ERLMCP_AUDIT_LOG"] = "stdout"
        with failed_collectors(lab, 1, fault) as user:
            for user.node in lab.nodes:
                wait_alarm(user.node, "audit_log", provoke=lambda: call(user, "web_read"))
            wait_fails(user, "web_remember", "audit record cannot be written")
            wait_works(user, "web_read")
            lab.wait_ready()


@pytest.mark.timing
@pytest.mark.skipif(KERNEL_ABI < 2, reason="needs Landlock ABI 2")
@pytest.mark.skipif(not shutil.which("npx"), reason="npx is not installed")
@pytest.mark.parametrize("fault", RESPONSES)
def test_package_registry(fault):
    """only installations stop, also after a restart"""
    source = b"#!/usr/bin/python3\n" + server_source("echo_server.py").encode()
    impatient = {"npm_config_fetch_retries": "0", "npm_config_fetch_timeout": "15000"}
    with NpmRegistry() as registry, Gateway(3) as lab:
        outage, servers = Outage(registry, fault), {}
        for name in "old", "new":
            registry.publish({"name": name, "version": "1.0.0", "bin": "main"}, {"main": source})
            servers[name] = registry.entry(name, state="shared", env=impatient)
        lab.settings.update(
            team.SETTINGS, ERLMCP_UPSTREAM_SANDBOX="auto", ERLMCP_UPSTREAM_SANDBOX_ABI_MAX="2"
        )
        for node in lab.nodes:
            node.settings["ERLMCP_UPSTREAM_HOME_DIR"] = f"{lab.directory}/homes{node.host}"
        rewrite(lab, old=servers["old"])
        user = team.User(lab.following_files().serve().nodes[0], "alice")
        for node in lab.nodes:
            eventually(lambda: node.log.grep("MCP server old: installed"), "it is installed")
        with outage:
            rewrite(lab, **servers)
            restart_all(lab)
            eventually(lambda: works(user, "old_read", size=1), "the installed package works")
            assert "cannot install new" in wait_alarm(user.node, "upstream_down")
        eventually(lambda: lab.log.grep("MCP server new: 2 tools"), "the installation is retried")


@pytest.mark.parametrize("days", [3650, slow(2), slow(-365), slow("frozen")])
def test_all_clocks(web, days):
    """a wrong time on all nodes affects only what expires, and ends no session or login"""
    with SignInCluster(3, web=web) as lab:
        clock = write_private(os.path.join(lab.directory, "clock"), "0")
        lab.settings.update(LD_PRELOAD=lab.preloadable("libwallclock.so"), WALLCLOCK=clock)
        node = lab.serve("web").nodes[0]
        lab.wait_ready()
        client = Client(lab, "alice").redeem()
        permanent = team.User(node, "permanent").initialize()
        expiring = [client.user(node), team.User(node, "temporary", expires="1d")]
        if days == "frozen":
            write_private(clock, f"@{int(time.time())}")
        brief = team.User(node, "brief", expires="2s")
        if days != "frozen":
            write_private(clock, str(days * DAY_S))
            eventually(lambda: node.log.grep("ALARM.*the cluster's time jumped"), "the alarm")
        wait_works(permanent, "web_remember")
        if days == "frozen" or days < 0:
            lab.pass_time(10)
            for user in brief, *expiring:
                wait_works(user, "web_read")
        else:
            for user in expiring:
                wait_fails(user, "web_read", "expired")
            assert client.try_refresh(node).status != 200
        write_private(clock, "0")
        for user in permanent, *expiring:
            wait_works(user, "web_remember")
        eventually(lambda: client.try_refresh(node).status == 200, "the login is refreshed")
