"""HTTP upstreams that reload, throttle, lack a method or stream oddly. See doc/reference/servers.md."""

import collections
import concurrent.futures
import contextlib
import email.utils
import json
import pathlib
import shutil
import signal
import subprocess
import time

import pytest

import sse
import team
from gateway import Gateway, rewrite
from http_upstream import Handler, HttpUpstream, free_port, make_certificate, wait_open
from lab import WAIT_TIMEOUT_S, wait_until

WRITES, RELOADS, WRITERS = 400, 10, 4
NGINX = """daemon off; pid nginx.pid; error_log stderr; events {{}}
http {{
  access_log off; client_body_temp_path .; proxy_temp_path .;
  fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
  server {{
    listen 127.0.0.1:{port} ssl http2; ssl_certificate cert.pem; ssl_certificate_key key.pem;
    keepalive_requests 50;
    location / {{ proxy_pass http://127.0.0.1:{behind}; proxy_http_version 1.1; proxy_buffering off; }}
  }}
}}
"""


class Scripted(Handler):
    """Counts the calls with each `word`. The other arguments select the response."""

    disable_nagle_algorithm = True

    def call(self, message):
        arguments = message["params"].get("arguments", {})
        word = arguments.get("word", "")
        self.server.attempts[word] += 1
        result = {"content": [{"type": "text", "text": word}]}
        if "status" in arguments and self.server.attempts[word] == 1:
            self.respond(arguments["status"], arguments.get("body"), Retry_After=arguments["wait"])
        elif "pieces" in arguments:
            response = json.dumps({"jsonrpc": "2.0", "id": message["id"], "result": result})
            self.stream(piece.replace("@", response).encode() for piece in arguments["pieces"])
        elif arguments.get("vanish"):
            self.close_connection = True
        else:
            self.answer(message, result)

    def stream(self, pieces):
        self.close_connection = True
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n")
        for piece in pieces:
            self.wfile.write(piece)


class Reloading(Scripted):
    """Like nginx at a reload, it closes a connection just as a request arrives on it."""

    is_reused = False

    def version_string(self):
        return "nginx/1.22.1"

    def handle_expect_100(self):
        if not self.is_reused:
            return super().handle_expect_100()
        self.server.crossings += 1
        self.close_connection = True
        return False

    def respond(self, code, value=None, **headers):
        self.is_reused = True
        super().respond(code, value, **headers)


class WithoutResources(Scripted):
    """Declares resources, but its front door has no route for them."""

    def answer(self, message, result, **headers):
        if message["method"] == "initialize":
            result["capabilities"]["resources"] = {}
        super().answer(message, result, **headers)

    def call(self, message):
        if message["method"].startswith("resources/"):
            self.respond(404, {"message": "no such route"})
        else:
            super().call(message)


class OnlySse(Scripted):
    def do_POST(self):
        self.close_connection = True
        self.respond(405)


class Throttled(Scripted):
    def do_POST(self):
        self.close_connection = True
        self.respond(429, Retry_After="600")
        self.server.attempts["any"] += 1


class Upstream(HttpUpstream):
    def __init__(self, handler):
        super().__init__()
        self.RequestHandlerClass = handler
        self.attempts = collections.Counter()
        self.crossings = 0


@contextlib.contextmanager
def nginx_before(upstream, directory):
    """Run nginx with a master process, which can reload. Yields that process and the URL."""
    port = free_port()
    config = NGINX.format(port=port, behind=upstream.server_port)
    pathlib.Path(directory, "nginx.conf").write_text(config, encoding="utf-8")
    command = [shutil.which("nginx") or "/usr/sbin/nginx", "-p", directory, "-c", "nginx.conf"]
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as process:
        try:
            wait_open(port)
            yield process, f"https://127.0.0.1:{port}/mcp"
        finally:
            process.terminate()


@pytest.fixture(name="lab", scope="module")
def lab_fixture():
    with contextlib.ExitStack() as stack:
        lab = stack.enter_context(Gateway())
        handlers = {
            "web": Scripted,
            "proxied": Scripted,
            "reloading": Reloading,
            "partial": WithoutResources,
            "old": OnlySse,
            "new": Scripted,
            "long": Scripted,
            "busy": Throttled,
        }
        lab.web = {name: stack.enter_context(Upstream(kind)) for name, kind in handlers.items()}
        lab.web["long"].session_id_length = (16 << 10) + 1
        entries = {name: {"url": server.url} for name, server in lab.web.items()}
        entries["old"]["type"], entries["new"]["type"] = "http", "sse"
        make_certificate(lab.directory, "127.0.0.1", "IP")
        lab.nginx, entries["proxied"]["url"] = stack.enter_context(
            nginx_before(lab.web["proxied"], lab.directory)
        )
        lab.settings.update(team.SETTINGS, SSL_CERT_FILE=f"{lab.directory}/cert.pem")
        rewrite(lab, **entries)
        yield lab.serve("web", "proxied", "reloading", "partial")


@pytest.fixture(name="alice", scope="module")
def alice_fixture(lab):
    return team.User(lab.nodes[0], "alice").initialize()


def call(user, tool, **arguments):
    """Return the text of a tool's result or error."""
    response = sse.last_message(user.post("tools/call", name=tool, arguments=arguments))
    if "error" in response:
        return response["error"]["message"]
    return response["result"]["content"][0]["text"]


def wait_logged(lab, pattern):
    wait_until(lambda: lab.log.grep(pattern), WAIT_TIMEOUT_S, pattern)


def test_nginx_reloads(lab):
    """writes through a real nginx that reloads and retires connections each run once"""
    users = [team.User(lab.nodes[0], f"writer{i}").initialize() for i in range(WRITERS)]

    def write(first):
        for number in range(first, WRITES, WRITERS):
            if number % (WRITES // RELOADS) == WRITERS:
                lab.nginx.send_signal(signal.SIGHUP)
            assert call(users[first], "proxied_remember", word=str(number)) == str(number)

    with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
        list(pool.map(write, range(WRITERS)))
    runs = lab.web["proxied"].attempts
    assert [runs[str(number)] for number in range(WRITES)] == [1] * WRITES


def test_write_crosses_a_close(lab, alice):
    """a write that crosses nginx's close is sent again, unlike one that the server has taken"""
    server = lab.web["reloading"]
    wait_until(
        lambda: call(alice, "reloading_read", word="warm") == "warm", WAIT_TIMEOUT_S, "it is ready"
    )
    for word in "abc":
        assert call(alice, "reloading_remember", word=word) == word
        assert server.attempts[word] == 1
    assert server.crossings > 0
    assert "Outcome unknown" in call(alice, "reloading_remember", word="taken", vanish=True)
    assert server.attempts["taken"] == 1
    assert call(alice, "web_remember", word="plain") == "plain"
    assert not any("Expect" in headers for _, headers in lab.web["web"].received)


def test_retry_after(lab, alice):
    """a read waits as asked if its deadline allows; otherwise the model learns for how long"""
    attempts = lab.web["web"].attempts
    assert call(alice, "web_read", word="short", status=429, wait="1") == "short"
    assert attempts["short"] == 2
    error = {"error": {"code": -32000, "message": "slow down"}}
    for word, tool, status, body in (
        ("read", "web_read", 429, None),
        ("unavailable", "web_read", 503, None),
        ("proxy", "web_read", 502, None),
        ("explained", "web_read", 429, error),
        ("write", "web_remember", 429, None),
    ):
        text = call(alice, tool, word=word, status=status, wait="3000", body=body)
        assert "the server asks to wait 3000 s" in text
        assert "Outcome unknown" not in text
        assert attempts[word] == 1
    date = email.utils.formatdate(time.time() + 7 * 86400, usegmt=True)
    assert "wait 86400 s" in call(alice, "web_read", word="date", status=429, wait=date)


def test_throttled_handshake(lab):
    """a server that asks to wait at the handshake is not started again meanwhile"""
    wait_logged(lab, "busy: .*HTTP 429; the server asks to wait 600 s")
    assert lab.web["busy"].attempts["any"] == 1


def test_missing_resource_list(lab, alice):
    """a 404 for an optional list costs only that list, and a lost session is still replaced"""
    wait_logged(lab, "partial: .*resources/list failed: HTTP 404: .*no such route")
    assert call(alice, "partial_read", word="first") == "first"
    lab.web["partial"].sessions.clear()
    assert call(alice, "partial_read", word="second") == "second"


def test_errors_name_the_fix_or_the_limit(lab):
    """405 suggests the other transport, and an overlong session ID names the limit"""
    wait_logged(lab, 'old: .*HTTP 405: .*the older SSE transport; remove "type"')
    wait_logged(lab, 'new: .*HTTP 405: .*Streamable HTTP; remove "type"')
    wait_logged(lab, "long: .*session ID exceeds 16 KiB")


def test_event_streams(alice):
    """a byte-order mark is skipped, and Unicode line separators are sent as escapes"""
    assert call(alice, "web_remember", word="marked", pieces=["\ufeffdata: @\n\n"]) == "marked"
    log = {"level": "error", "data": "a\x85b\u2028c\u2029d\u2026"}
    event = {"jsonrpc": "2.0", "method": "notifications/message", "params": log}
    pieces = [f"data: {json.dumps(event, ensure_ascii=False)}\n\n", "data: @\n\n"]
    body = alice.post("tools/call", name="web_remember", arguments={"pieces": pieces}).read()
    assert "a\\u0085b\\u2028c\\u2029d\u2026" in body.decode()
