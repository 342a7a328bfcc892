"""HTTP upstreams and reloading of the servers file. See doc/reference/servers.md."""

import concurrent.futures
import contextlib
import os
import pathlib
import re
import shutil
import threading
import time

import pytest

import team
from everything import compare, official
from gateway import SERVER, Gateway, processes, python, rewrite
from http_upstream import Handler, HttpUpstream, Proxy, free_port, make_certificate, running
from lab import wait_until
from mcp import CLIENTS, NODE, Client

SESSIONLESS_SERVER = os.path.join(CLIENTS, "sessionless_server.mjs")
NGINX = """daemon off; master_process off; pid nginx.pid; error_log stderr; events {{}}
http {{
  log_format version $server_protocol; access_log access.log version; client_body_temp_path .; proxy_temp_path .;
  fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
  server {{
    listen 127.0.0.1:{port} ssl http2; ssl_certificate cert.pem; ssl_certificate_key key.pem;
    location / {{ proxy_pass http://127.0.0.1:{behind}; proxy_http_version 1.1; proxy_buffering off; }}
  }}
}}
"""


def compare_with_direct(url, **entry):
    """Check that server-everything responds identically through the gateway and directly."""
    with Gateway(all={"url": url, "prefix": "", "forwardRoots": True, **entry}).serve("all") as lab:
        compare(lab)


def test_official_servers():
    """server-everything responds identically over Streamable HTTP and directly"""
    with official("streamableHttp") as port:
        compare_with_direct(f"http://127.0.0.1:{port}/mcp", type="http")


def test_older_servers():
    """the 2024-11-05 SSE transport is detected automatically and gives identical responses"""
    with official("sse") as port:
        compare_with_direct(f"http://127.0.0.1:{port}/sse")


def test_sessionless_servers():
    """2026-07-28 and stateless upstreams serve old and new clients, including elicitation"""
    if not os.path.exists(NODE):
        pytest.skip("the official packages are not installed: tools/deps/node.sh")
    web, both = free_port(), free_port()
    servers = {
        "web": {"url": f"http://127.0.0.1:{web}/mcp"},
        "both": {"url": f"http://127.0.0.1:{both}/mcp"},
        "program": {"command": NODE, "args": [SESSIONLESS_SERVER]},
    }
    with running([NODE, SESSIONLESS_SERVER, str(web)], web), running(
        [NODE, SESSIONLESS_SERVER, str(both), "stateless"], both
    ), Gateway(**servers) as lab:
        check_sessionless_servers(lab.serve(*servers), "negotiating", servers)
        del servers["program"]  # it has a process per session
        rewrite(lab, **servers)
        wait_until(
            lambda: lab.log.grep("program: removed from the configuration file"),
            30,
            "the file is reloaded",
        )
        check_sessionless_servers(lab, "sessionless", servers)


def check_sessionless_servers(lab, version, servers):
    with contextlib.closing(lab.stdio_client()) as old, contextlib.closing(
        Client(version, lab.url)
    ) as new:
        for name in servers:
            assert old.call(f"{name}_greet") == "Hello, Ada"
            assert old.call(f"{name}_echo", message="hi") == "hi"
            call = new.call(f"{name}_slow")
            new.wait(
                lambda event, call=call: event.get("call") == call and event.get("progress") == 1
            )
            assert new.text(call) == "done"
            call = new.call(f"{name}_greet")
            new.wait(lambda event: "question" in event)
            new.answer(name="Ada")
            assert new.text(call) == "Hello, Ada"
            new.seen.clear()


def test_tls_through_a_proxy():
    """an HTTP/2 upstream with a private CA is reached through a proxy that resolves its name"""
    with official("streamableHttp") as behind, Proxy() as proxy, Gateway() as lab:
        port = free_port()
        make_certificate(lab.directory, "mcp.example")
        with open(os.path.join(lab.directory, "nginx.conf"), "w", encoding="utf-8") as file:
            file.write(NGINX.format(port=port, behind=behind))
        rewrite(
            lab,
            good={"url": f"https://mcp.example:{port}/mcp"},
            other={"url": f"https://other.example:{port}/mcp"},
        )
        lab.settings.update(
            HTTPS_PROXY=proxy.url, SSL_CERT_FILE=os.path.join(lab.directory, "cert.pem")
        )
        with running(
            [shutil.which("nginx") or "/usr/sbin/nginx", "-p", lab.directory, "-c", "nginx.conf"],
            port,
        ):
            client = lab.serve("good").stdio_client()
            assert client.call("good_echo", message="hi") == "Echo: hi"
            wait_until(
                lambda: lab.log.grep("MCP server other: .*certificate"),
                10,
                "a host name mismatch is rejected",
            )
            client.close()
        assert f"mcp.example:{port}" in proxy.names
        with open(os.path.join(lab.directory, "access.log"), encoding="utf-8") as log:
            assert set(log.read().split()) == {"HTTP/2.0"}


class BridgedGateway(Gateway):
    mode = "bridge"


@pytest.mark.timing
def test_write_outlasts_a_silent_connection():
    """a read leaves an HTTP/2 connection that drops packets, and a write outlasts the silence"""
    released = threading.Event()
    host, port = "10.77.0.254", 8443
    # This marks new connections, and drops the packets of the others.
    drop_old_connections = f"""
        add table inet silence
        add set inet silence fresh {{ type inet_service; flags dynamic; }}
        add chain inet silence in {{ type filter hook input priority 0; }}
        add rule inet silence in tcp sport {port} tcp flags & syn != 0 add @fresh {{ tcp dport }}
        add rule inet silence in tcp sport {port} tcp dport != @fresh drop
    """

    class SlowWrites(Handler):
        def call(self, message):
            if message.get("params", {}).get("name") == "remember":
                released.wait(60)
            super().call(message)

    with contextlib.ExitStack() as stack:
        lab = stack.enter_context(BridgedGateway(web={"url": f"https://{host}:{port}/mcp"}))
        stack.enter_context(lab.on_bridge())
        web = stack.enter_context(HttpUpstream())
        web.RequestHandlerClass = SlowWrites
        make_certificate(lab.directory, host, "IP")
        config = NGINX.format(port=port, behind=web.server_port)
        pathlib.Path(lab.directory, "nginx.conf").write_text(
            config.replace("listen 127.0.0.1:", "listen "), encoding="utf-8"
        )
        nginx = shutil.which("nginx") or "/usr/sbin/nginx"
        stack.enter_context(running([nginx, "-p", lab.directory, "-c", "nginx.conf"], port))
        lab.settings.update(team.SETTINGS, SSL_CERT_FILE=os.path.join(lab.directory, "cert.pem"))
        node = lab.serve("web").nodes[0]
        alice = team.User(node, "alice").initialize()
        pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor())
        write = pool.submit(alice.call, "web_remember", word="once")
        wait_until(lambda: web.times("tools/call"), 30, "the write is running")
        lab.fabric.on(node.host, "nft", "-f", "-", stdin=drop_old_connections)
        assert alice.call("web_read") == ""
        lab.fabric.on(node.host, "nft", "delete table inet silence")
        released.set()
        assert write.result() == "once"


def test_each_client_has_a_session():
    """clients do not share upstream sessions, and an upstream restart is handled and reported"""
    port = free_port()
    with Gateway(web={"url": f"http://127.0.0.1:{port}/mcp", "prefix": ""}) as lab:
        with HttpUpstream(port=port) as web:
            one, two = lab.serve("web").stdio_client(), lab.stdio_client()
            assert one.call("remember", word="a") == "a"
            assert two.call("remember", word="b") == "b"
            assert one.call("remember", word="c") == "a c"
            two.close()
            wait_until(lambda: web.times("DELETE") == 1, 10, "the upstream session is deleted")
        with HttpUpstream(port=port) as web:
            assert re.match(
                'd\nNote: the server "web" was restarted', one.call("remember", word="d")
            )
            assert one.call("remember", word="e") == "d e"
            one.close()


def test_credentials():
    """static headers, rotated token files and expiring OAuth tokens are sent upstream and never logged"""
    with HttpUpstream(secret="hush") as fixed, HttpUpstream(secret="hush") as rotated, HttpUpstream(
        secret="hush", token_lifetime_s=2
    ) as issued, Gateway() as lab:
        fixed.tokens.add("token-1")
        rotated.tokens.add("token-2")
        path = os.path.join(lab.directory, "token")
        with open(path, "w", encoding="utf-8") as file:
            file.write("token-2\n")
        lab.settings.update(KEY="token-1", SECRET="hush")
        oauth = {
            "tokenUrl": issued.url.replace("/mcp", "/token"),
            "clientId": "me",
            "clientSecret": "${SECRET}",
        }
        rewrite(
            lab,
            fixed={"url": fixed.url, "headers": {"Authorization": "Bearer ${KEY}"}},
            rotated={"url": rotated.url, "tokenFile": path},
            issued={"url": issued.url, "oauth": oauth},
            wrong={"url": issued.url, "oauth": {**oauth, "clientSecret": "hushhush"}},
            none={"url": fixed.url, "headers": {"Authorization": "Bearer hushhush"}},
        )
        client = lab.serve("fixed", "rotated", "issued").stdio_client()
        assert client.call("fixed_remember", word="a") == "a"
        assert client.call("rotated_remember", word="a") == "a"
        assert client.call("issued_remember", word="a") == "a"
        # Rotate the token.
        rotated.tokens.clear()
        rotated.tokens.add("token-3")
        with open(path + ".new", "w", encoding="utf-8") as file:
            file.write("token-3")
        os.replace(path + ".new", path)
        wait_until(
            lambda: client.call("rotated_remember", word="b") == "a b", 10, "the file is read again"
        )
        wait_until(lambda: issued.times("token") > 2, 20, "a token is renewed before it expires")
        assert client.call("issued_remember", word="b") == "a b"
        wait_until(
            lambda: lab.log.grep(
                "MCP server wrong: .*OAuth token request failed: HTTP 401: invalid_client"
            ),
            10,
            "the token error is logged",
        )
        wait_until(
            lambda: lab.log.grep("MCP server none: HTTP 401: .*credentials"),
            10,
            "the rejection is logged",
        )
        assert not re.search("hush|token-[0-9]", lab.log.text())
        client.close()


def test_http_errors_do_not_reveal_secrets():
    """an HTTP error neither confirms the guessed beginning of a secret nor shows one that is cut off"""
    secret = "s3cr3t-value-0123"
    with HttpUpstream(bad="echo") as web, Gateway(
        web={"url": web.url, "headers": {"X-Api-Key": secret}}
    ) as lab:
        with contextlib.closing(lab.serve("web").stdio_client()) as client:
            text = client.call("web_remember", word=f"guess {secret[:6]}")
            assert f"HTTP 502: guess {secret[:6]}" in text, text
            for shown in (3, 12):  # 400 bytes of the message are kept
                text = client.call("web_remember", word="." * (400 - shown) + secret)
                assert "." + "[redacted]"[:shown] in text and secret[:3] not in text, text


def test_upstream_failures_are_isolated():
    """HTTP errors, timeouts, invalid responses and connection failures are reported and affect no other upstream"""
    kinds = {
        "refused": "HTTP 500. Outcome unknown",
        "silent": "no response within 2 s. Outcome unknown",
        "garbage": "invalid JSON-RPC response",
        "broken": "response interrupted",
        "endless": "no response within 2 s",
    }
    with contextlib.ExitStack() as stack, Gateway() as lab:
        webs = {name: stack.enter_context(HttpUpstream(bad=name)) for name in kinds}
        good = stack.enter_context(HttpUpstream())
        rewrite(
            lab,
            good={"url": good.url},
            gone={"url": f"http://127.0.0.1:{free_port()}/mcp"},
            **{
                name: {"url": web.url, **({"timeout": 2} if "2 s" in kinds[name] else {})}
                for name, web in webs.items()
            },
        )
        client = lab.serve("good", *kinds).stdio_client()
        for name, reason in kinds.items():
            text = client.call(f"{name}_remember", word="a")
            assert text.startswith(f"{name}: {reason}"), text
        assert client.call("good_remember", word="a") == "a"
        wait_until(
            lambda: lab.log.grep("MCP server gone: .*connect"), 10, "the connection error is logged"
        )
        client.close()


class ExpiringHandler(Handler):
    """Its keep-alive timeout ends just as a request arrives."""

    KEEP_ALIVE_S = 5
    idle_since = None

    def do_POST(self):
        if self.idle_since and time.monotonic() - self.idle_since >= self.KEEP_ALIVE_S:
            self.close_connection = True
            return
        super().do_POST()
        self.idle_since = time.monotonic()


def test_keep_alive_timeout():
    """a mutating call avoids a connection that common servers are about to close"""
    with HttpUpstream() as web, Gateway(web={"url": web.url}) as lab:
        web.RequestHandlerClass = ExpiringHandler
        with contextlib.closing(lab.serve("web").stdio_client()) as client:
            assert client.call("web_remember", word="a") == "a"
            lab.pass_time(ExpiringHandler.KEEP_ALIVE_S)
            text = client.call("web_remember", word="b")
            assert web.times("tools/call") == 2, text


def test_servers_file_is_reloaded():
    """a reload adds, removes and restarts upstreams, keeps unchanged ones, and ignores an invalid file"""
    kept, removed, modified = python("good", prefix=""), python("good"), python("good", prefix="x_")
    with Gateway(kept=kept, removed=removed, modified=modified).following_files().serve(
        "kept", "removed", "modified"
    ) as lab, HttpUpstream() as web:
        client = lab.stdio_client()
        for name in ("remember", "removed_remember", "x_remember"):
            assert client.call(name, word="a") == "a"
        before = set(processes(SERVER, lab))
        with open(lab.file, "w", encoding="utf-8") as file:
            file.write('{"mcpServers": {"kept": {"headers": "hush" "hush"}}}')
        wait_until(
            lambda: lab.log.grep("reload failed: .*, line 1: .*Keeping the current upstreams"),
            10,
            "the syntax error is logged",
        )
        assert client.call("removed_remember", word="b") == "a b"
        rewrite(lab, new={"url": web.url}, kept=kept, modified={**modified, "timeout": 100})
        client.notified("tools/list_changed")
        wait_until(lambda: lab.log.grep("MCP server new: 2 tools"), 10, "the new upstream is up")
        assert client.call("remember", word="c") == "a c"
        assert client.call("new_remember", word="a") == "a"
        assert "was restarted" in client.call("x_remember", word="c")
        assert client.call("removed_remember", word="c") == "Unknown tool"
        wait_until(
            lambda: len(before & set(processes(SERVER, lab))) == 1,
            10,
            "the obsolete processes have exited",
        )
        assert (
            "hush" not in lab.log.text() and len(lab.log.grep("Keeping the current upstreams")) == 1
        )
        client.close()
