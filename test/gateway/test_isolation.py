"""Which clients share an upstream instance: doc/concepts/isolation.md."""

import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import threading
from urllib.parse import urlsplit

import pytest

import sse
from gateway import ERLMCP, NO_REVISION, SERVER, Gateway, processes, python, rewrite
from http_upstream import free_port, running
from isolation import HttpClient, lists_tools, serve
from lab import server_path, wait_until
from mcp import CLIENTS, NODE, OFFER_SESSIONLESS, Client
from mcp_client import SESSION, SESSIONLESS

UPSTREAM = server_path("isolation_server.py")
background = concurrent.futures.ThreadPoolExecutor()


class HeldCall:
    """A call of the `hold` tool that has reached the upstream and waits for release()."""

    def __init__(self, client, directory, gate, ask=False):
        self.gate = pathlib.Path(directory, gate)
        self.future = background.submit(client.call, "hold", gate=gate, ask=ask)
        wait_until(self.gate.with_suffix(".started").exists, 30, f"{gate} has started")

    def release(self):
        self.gate.touch()
        wait_until(self.gate.with_suffix(".finished").exists, 30, f"{self.gate.name} has finished")

    def finish(self):
        self.release()
        return self.future.result(60)


@contextlib.contextmanager
def serve_with_state(state, *options):
    with tempfile.TemporaryDirectory() as directory, serve(
        "--state", state, *options, "--", sys.executable, UPSTREAM, directory
    ) as url:
        yield url, directory


@contextlib.contextmanager
def http_upstream():
    port = free_port()
    with tempfile.TemporaryDirectory() as directory, running(
        [sys.executable, UPSTREAM, directory, str(port)], port
    ):
        yield {"url": f"http://127.0.0.1:{port}/mcp", "prefix": ""}, directory


def list_status(url):
    with HttpClient(url, SESSIONLESS).post("tools/list") as response:
        return response.status


def is_ready(url):
    connection = http.client.HTTPConnection(urlsplit(url).netloc, timeout=60)
    with contextlib.closing(connection):
        connection.request("GET", "/readyz")
        return connection.getresponse().status == 200


def discovery_error(url):
    """Return the message of an error after which the specification prescribes `initialize`."""
    response = HttpClient(url, SESSIONLESS).post("server/discover")
    error = json.load(response)["error"]
    assert (response.status, error["code"]) == (400, -32601), error
    return error["message"]


def version_error(response):
    """Return the message of an error that asks for a session."""
    error = json.load(response)["error"]
    assert (response.status, error["code"]) == (400, -32022), error
    assert error["data"] == {
        "requested": SESSIONLESS,
        "supported": [SESSION, "2025-06-18", "2025-03-26", "2024-11-05"],
    }
    return error["message"]


def test_session_upstream_rejects_only_its_own_sessionless_calls():
    """a sessionless client keeps its other upstreams when a `session` upstream is added, and cannot start that one"""
    public = python("good", state="shared")
    with Gateway(public=public).serve("public") as lab:
        client = HttpClient(lab.url, SESSIONLESS)
        rewrite(
            lab,
            public=public,
            private=python(
                "notes",
                args=[SERVER, "notes", os.path.join(lab.directory, "calls")],
                env={"LAB": "${LAB}"},
            ),
        )
        wait_until(
            lambda: b"private_remember" in client.post("tools/list").read(),
            30,
            "the upstream is listed",
        )
        message = version_error(
            client.post("tools/call", name="private_remember", arguments={"word": "a"})
        )
        assert all(
            f'"{word}"' in message for word in ("private", "user", "shared", "cluster")
        ), message
        assert client.call("public_remember", word="a") == "a"

        assert (
            HttpClient(lab.url, SESSION).call("private_remember", word="b") == "b"
        )  # takes the spare instance
        running_before = set(processes("notes", lab))
        uris = [
            resource["uri"]
            for resource in client.read_result(client.post("resources/list"))["resources"]
        ]
        with client.post(
            "subscriptions/listen", notifications={"resourceSubscriptions": uris}
        ) as stream:
            assert "acknowledged" in sse.next_data(stream)
            for word in "bcd":  # each commits entries after those of the subscriptions
                client.call("public_remember", word=word)
            assert set(processes("notes", lab)) <= running_before


@pytest.mark.parametrize("revisions", [True, False])
def test_other_upstreams_do_not_disturb_clients(revisions):
    """adding, changing and breaking upstreams fails no call, list or readiness check for another"""
    good = python("good", state="shared", **{} if revisions else NO_REVISION)
    silent = {"command": "sleep", "args": ["600"], "startupWait": 300}
    changes = [
        {"a": silent},
        {"a": {**silent, "state": "cluster"}},
        {"a": {"command": "false"}, "b": {"url": f"http://127.0.0.1:{free_port()}/mcp"}},
        {"b": python("good")},
    ]
    with Gateway(3, good=good) as lab:
        lab.serve("good")
        urls = lab.url.split(",")
        wait_until(
            lambda: all(list_status(url) == 200 for url in urls), 30, "all nodes list the tools"
        )
        # A node lists the replicated catalog before its own upstream has started.
        wait_until(lambda: all(map(is_ready, urls)), 30, "all nodes are ready")
        clients = [HttpClient(url, version) for url in urls for version in (SESSION, SESSIONLESS)]
        stop = threading.Event()

        def use(client):
            while not stop.is_set():
                assert client.read_result(client.post("tools/list"))["tools"]
                assert client.call("good_remember", word="a").endswith("a")

        def probe(url):
            connection = http.client.HTTPConnection(urlsplit(url).netloc, timeout=60)
            while not stop.is_set():
                connection.request("GET", "/readyz")
                assert (text := connection.getresponse().read()).startswith(b"ready"), text

        with concurrent.futures.ThreadPoolExecutor(len(clients) + len(urls)) as pool:
            workers = [
                *(pool.submit(use, client) for client in clients),
                *(pool.submit(probe, url) for url in urls),
            ]
            try:
                for number, others in enumerate(changes):
                    rewrite(
                        lab,
                        good=good,
                        **others,
                        **{f"invalid{number}": {"command": "${LAB_NOT_SET}"}},
                    )
                    wait_until(
                        lambda number=number: all(
                            node.log.grep(f"invalid{number}: skipping") for node in lab.nodes
                        ),
                        30,
                        "all nodes have reloaded the file",
                    )
                    assert all(list_status(url) == 200 for url in urls)
            finally:
                stop.set()
            for worker in workers:
                worker.result()
        assert not lab.log.grep(r"\b[ab]: skipping")


def test_official_client_negotiates_a_session():
    """the v2 client gets a session with any state, also through the bridge; a pinned one needs a setting and no `session` upstream"""
    with Gateway(good=python("good", prefix=""), public=python("good", state="shared")).serve(
        "good", "public"
    ) as lab:
        for word, target in (
            ("a", [lab.url]),
            ("b", [lab.url]),
            ("c", [ERLMCP, "stdio", "--connect", lab.url]),
        ):
            with contextlib.closing(Client("negotiating", *target)) as client:
                remembered = client.text(client.call("remember", word=word))
                assert remembered == word, remembered
        with contextlib.closing(Client("negotiating", f"{lab.url}/public")) as client:
            assert client.session
        pinned = subprocess.run(
            [NODE, "client.mjs", "pinned", lab.url],
            cwd=CLIENTS,
            input="",
            text=True,
            capture_output=True,
            timeout=60,
            check=False,
        )
        assert pinned.returncode != 0
        assert "did not offer pinned protocol version" in pinned.stderr
        assert "set mcp_prefer_sessions" in discovery_error(lab.url)
        lab.nodes[0].stop()
        lab.settings.update(OFFER_SESSIONLESS)
        lab.serve()
        wait_until(lambda: list_status(lab.url) == 200, 30, "the node has read the catalog")
        with contextlib.closing(Client("pinned", f"{lab.url}/public")) as client:
            assert client.text(client.call("remember", word="e")) == "e"
        with contextlib.closing(Client("negotiating", lab.url)) as client:
            assert client.text(client.call("remember", word="d")) == "d"
        for url in lab.url, f"{lab.url}/good":
            assert '"good" keeps state per session' in discovery_error(url)


def test_user_state_shares_one_instance():
    """with `serve --state user`, all clients reach one process through any node, with or without a session"""
    with serve_with_state("user", "--nodes", "3") as (url, _):
        wait_until(lambda: all(lists_tools(url) for _ in range(3)), 30, "all nodes list the tools")
        for word, version in zip("abcde", (SESSION, SESSION, SESSIONLESS, SESSIONLESS, SESSION)):
            HttpClient(url, version).call("remember", word=word)
        with contextlib.closing(Client("sessionless", url)) as client:
            assert client.text(client.call("remember", word="f")) == "a b c d e f"


def test_state_option_of_stdio():
    """`stdio --state` sets the default, an entry's own state overrides it, and a misspelled value is an error"""
    request = {
        "jsonrpc": "2.0",
        "id": 1,
        "method": "tools/call",
        "params": {
            "name": "good_remember",
            "arguments": {"word": "a"},
            "_meta": HttpClient("", SESSIONLESS).meta,
        },
    }

    def run(state, entry):
        with tempfile.NamedTemporaryFile("w") as file:
            json.dump({"mcpServers": {"good": entry}}, file)
            file.flush()
            return subprocess.run(
                [ERLMCP, "stdio", "--state", state, "--mcp-servers-file", file.name],
                text=True,
                input=json.dumps(request) + "\n",
                capture_output=True,
                timeout=60,
                check=False,
            )

    assert json.loads(run("user", python("good")).stdout)["result"]["content"][0]["text"] == "a"
    assert (
        json.loads(run("user", python("good", state="session")).stdout)["error"]["code"] == -32022
    )
    misspelled = run("users", python("good"))
    assert misspelled.returncode != 0 and 'invalid --state "users"' in misspelled.stderr, misspelled


def test_user_state_requires_a_personal_credential():
    """a regular node denies anonymous calls to a `state: user` upstream"""
    with Gateway(good=python("good", state="user", prefix="")).serve("good") as lab:
        client = lab.stdio_client()
        assert "connect with a personal API key" in client.call("remember", word="a")
        client.close()


def test_ambiguous_messages_reach_no_client():
    """a `user` process may prompt and log only while a single client has calls in flight"""
    with serve_with_state("user") as (url, directory):
        for version in (SESSIONLESS, SESSION):
            alice, bob = HttpClient(url, version, "alice"), HttpClient(url, version, "bob")
            payment = HeldCall(alice, directory, f"payment-{version}", ask=True)
            other = HeldCall(bob, directory, f"other-{version}")
            assert (payment.finish(), other.finish()) == ("rejected", "done")
            assert (alice.received, bob.received) == ([], [f"log other-{version}"])
            assert (
                HeldCall(alice, directory, f"alone-{version}", ask=True).finish()
                == "approved by alice"
            )

        first, second = HeldCall(alice, directory, "first", ask=True), HeldCall(
            alice, directory, "second"
        )
        assert (first.finish(), second.finish()) == ("approved by alice", "done")


def test_canceled_call_does_not_prompt_the_next_client():
    """a call that keeps running after cancellation cannot prompt the only client that is left"""
    with serve_with_state("user") as (url, directory):
        alice, bob = HttpClient(url, SESSION, "alice"), HttpClient(url, SESSION, "bob")
        payment = HeldCall(alice, directory, "payment", ask=True)
        alice.cancel(alice.last_request_id).close()
        assert payment.future.exception(30)
        other = HeldCall(bob, directory, "other")
        payment.release()
        assert other.finish() == "done" and not bob.received, bob.received


def test_sessionless_http_upstream():
    """a sessionless HTTP upstream serves sessionless clients, and each gets only its own prompts and logs"""
    with http_upstream() as (entry, directory), Gateway(web=entry).serve("web") as lab:
        alice, bob = HttpClient(lab.url, SESSIONLESS, "alice"), HttpClient(
            lab.url, SESSIONLESS, "bob"
        )
        first, second = HeldCall(alice, directory, "a", ask=True), HeldCall(
            bob, directory, "b", ask=True
        )
        results = first.finish(), second.finish()
        assert results == ("approved by alice", "approved by bob"), results
        assert (alice.received, bob.received) == (["log a", "prompt a"], ["log b", "prompt b"])


def test_http_upstream_starts_using_sessions():
    """sessionless calls do not reach an HTTP upstream that has switched to sessions"""
    with http_upstream() as (entry, directory), Gateway(web=entry).serve("web") as lab:
        client = HttpClient(lab.url, SESSION)
        assert client.call("remember", word="a") == "a"  # takes the spare instance
        pathlib.Path(directory, "sessions").touch()
        assert "requires a session" in HttpClient(lab.url, SESSIONLESS).call("remember", word="b")
        assert list_status(f"{lab.url}/web") == 400
        assert client.call("remember", word="c") == "a c"


def test_unreachable_http_upstream():
    """an unreachable HTTP upstream counts as sessionless only if the cluster has seen it that way"""
    with contextlib.ExitStack() as upstream:
        entry, _ = upstream.enter_context(http_upstream())
        with Gateway(web=entry).serve("web") as lab:
            assert HttpClient(lab.url, SESSIONLESS).call("remember", word="a") == "a"
            catalog_streams = "[erlmcp_session:replay(Id, 3, N) || Id <- erlmcp_session:list(), N <- lists:seq(0, 5)]."
            wait_until(
                lambda: "{ok,[{" in lab.nodes[0].eval(catalog_streams),
                30,
                "the catalog is replicated",
            )
            upstream.close()
            lab.nodes[0].stop()
            lab.serve()
            wait_until(lambda: list_status(lab.url) != 503, 30, "the node has read the catalog")
            assert list_status(f"{lab.url}/web") == 200
            rewrite(lab, unknown=entry)
            wait_until(
                lambda: list_status(f"{lab.url}/unknown") == 400,
                30,
                "sessionless clients are declined",
            )
