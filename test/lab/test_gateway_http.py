"""MCP servers that have a URL behind erlmcp, and a file of servers that changes: doc/guides/upstream-servers.md."""

import contextlib
import json
import os
import re
import shutil

from lab import wait_until
from mcp import CLIENTS, NODE, Client
from test_gateway import EVERYTHING, SERVER, Gateway, compare, everything, processes, python

import tap
from web import Proxy, Web, free_port, make_certificate, running

MODERN = os.path.join(CLIENTS, "modern.mjs")
NGINX = """daemon off; pid nginx.pid; error_log stderr; events {{}}
http {{
  log_format version $server_protocol; access_log access.log version; client_body_temp_path .; proxy_temp_path .;
  fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
  server {{
    listen 127.0.0.1:{port} ssl http2; ssl_certificate cert.pem; ssl_certificate_key key.pem;
    location / {{ proxy_pass http://127.0.0.1:{behind}; proxy_http_version 1.1; proxy_buffering off; }}
  }}
}}
"""


@contextlib.contextmanager
def official(kind):
    """server-everything at a port of its own."""
    if not os.path.exists(EVERYTHING):
        raise tap.Skip("server-everything is not installed: tools/node-deps.sh")
    port = free_port()
    with running([NODE, EVERYTHING, kind], port, PORT=str(port)):
        yield port


def rewrite(lab, **servers):
    """As editors do it: another file in the same place."""
    with open(lab.file + ".new", "w", encoding="utf-8") as file:
        json.dump({"mcpServers": servers}, file)
    os.replace(lab.file + ".new", lab.file)


def the_same(url, **entry):
    """Does server-everything answer through the gateway as to a client that started it?"""
    with Gateway(all={"url": url, "prefix": "", "forwardRoots": True, **entry}).serve("all") as lab:
        compare(lab)


def test_official_servers():
    """server-everything by Streamable HTTP answers as it does to a client that started it"""
    with official("streamableHttp") as port:
        the_same(f"http://127.0.0.1:{port}/mcp", type="http")


def test_older_servers():
    """... and by the transport of 2024-11-05, which nobody has to name"""
    with official("sse") as port:
        the_same(f"http://127.0.0.1:{port}/sse")


def test_modern_servers():
    """servers that know 2026-07-28 alone, or have sessions for nobody, have clients of all versions, who are asked"""
    if not os.path.exists(NODE):
        raise tap.Skip("the official packages are not installed: tools/node-deps.sh")
    web, both = free_port(), free_port()
    servers = {"web": {"url": f"http://127.0.0.1:{web}/mcp"}, "both": {"url": f"http://127.0.0.1:{both}/mcp"},
               "program": {"command": NODE, "args": [MODERN]}}
    with running([NODE, MODERN, str(web)], web), running([NODE, MODERN, str(both), "stateless"], both), Gateway(**servers) as lab:
        check_modern_servers(lab.serve(*servers), "modern", servers)
        del servers["program"]  # a process per session turns 2026-07-28 off
        rewrite(lab, **servers)
        wait_until(lambda: lab.log.grep("program: it is not in the file any more"), 30, "the file is reloaded")
        check_modern_servers(lab, "pinned", servers)


def check_modern_servers(lab, version, servers):
    with contextlib.closing(lab.talk()) as old, contextlib.closing(Client(version, lab.url)) as new:
        for name in servers:
            assert old.call(f"{name}_greet") == "Hello, Ada"
            assert old.call(f"{name}_echo", message="hi") == "hi"
            call = new.call(f"{name}_slow")
            new.wait(lambda event, call=call: event.get("call") == call and event.get("progress") == 1)
            assert new.text(call) == "done"
            call = new.call(f"{name}_greet")
            new.wait(lambda event: "question" in event)
            new.answer(name="Ada")
            assert new.text(call) == "Hello, Ada"
            new.seen.clear()


def test_tls_through_a_proxy():
    """a host that only the proxy knows, with a certificate of its own authority, by HTTP/2"""
    with official("streamableHttp") as behind, Proxy() as proxy, Gateway() as lab:
        port = free_port()
        make_certificate(lab.directory, "mcp.example")
        with open(os.path.join(lab.directory, "nginx.conf"), "w", encoding="utf-8") as file:
            file.write(NGINX.format(port=port, behind=behind))
        rewrite(lab, good={"url": f"https://mcp.example:{port}/mcp"}, other={"url": f"https://other.example:{port}/mcp"})
        lab.settings.update(HTTPS_PROXY=proxy.url, SSL_CERT_FILE=os.path.join(lab.directory, "cert.pem"))
        with running([shutil.which("nginx") or "/usr/sbin/nginx", "-p", lab.directory, "-c", "nginx.conf"], port):
            client = lab.serve("good").talk()
            assert client.call("good_echo", message="hi") == "Echo: hi"
            wait_until(lambda: lab.log.grep("MCP server other: .*certificate"), 10, "whose name is another one is refused")
            client.close()
        assert f"mcp.example:{port}" in proxy.names
        with open(os.path.join(lab.directory, "access.log"), encoding="utf-8") as log:
            assert set(log.read().split()) == {"HTTP/2.0"}


def test_each_client_has_a_session():
    """two clients never share what a server remembers; a server that begins anew is followed, and its client is told"""
    port = free_port()
    with Gateway(web={"url": f"http://127.0.0.1:{port}/mcp", "prefix": ""}) as lab:
        with Web(port=port) as web:
            one, two = lab.serve("web").talk(), lab.talk()
            assert one.call("remember", word="a") == "a"
            assert two.call("remember", word="b") == "b"
            assert one.call("remember", word="c") == "a c"
            two.close()
            wait_until(lambda: web.times("DELETE") == 1, 10, "the session ends with its client's")
        with Web(port=port) as web:
            assert re.match("d\nNote: the server \"web\" began anew", one.call("remember", word="d"))
            assert one.call("remember", word="e") == "d e"
            one.close()


def test_credentials():
    """headers, a file that changes, tokens that expire: each is shown, and none is told to anybody else"""
    with Web(secret="hush") as fixed, Web(secret="hush") as filed, Web(secret="hush", lasts=2) as issued, Gateway() as lab:
        fixed.tokens.add("token-1")
        filed.tokens.add("token-2")
        path = os.path.join(lab.directory, "token")
        with open(path, "w", encoding="utf-8") as file:
            file.write("token-2\n")
        lab.settings.update(KEY="token-1", SECRET="hush")
        oauth = {"tokenUrl": issued.url.replace("/mcp", "/token"), "clientId": "me", "clientSecret": "${SECRET}"}
        rewrite(lab, fixed={"url": fixed.url, "headers": {"Authorization": "Bearer ${KEY}"}},
                filed={"url": filed.url, "tokenFile": path}, issued={"url": issued.url, "oauth": oauth},
                wrong={"url": issued.url, "oauth": {**oauth, "clientSecret": "hushhush"}},
                none={"url": fixed.url, "headers": {"Authorization": "Bearer hushhush"}})
        client = lab.serve("fixed", "filed", "issued").talk()
        assert client.call("fixed_remember", word="a") == "a"
        assert client.call("filed_remember", word="a") == "a"
        assert client.call("issued_remember", word="a") == "a"
        # The server takes only the next ones.
        filed.tokens.clear()
        filed.tokens.add("token-3")
        with open(path + ".new", "w", encoding="utf-8") as file:
            file.write("token-3")
        os.replace(path + ".new", path)
        wait_until(lambda: client.call("filed_remember", word="b") == "a b", 10, "the file is read again")
        wait_until(lambda: issued.times("token") > 2, 20, "a token is renewed before it expires")
        assert client.call("issued_remember", word="b") == "a b"
        wait_until(lambda: lab.log.grep("MCP server wrong: .*no token: HTTP 401: invalid_client"), 10, "why there is none")
        wait_until(lambda: lab.log.grep("MCP server none: HTTP 401: .*credentials"), 10, "why it is refused")
        assert not re.search("hush|token-[0-9]", lab.log.text())
        client.close()


def test_a_bad_server_hurts_only_itself():
    """servers that refuse, hang, talk nonsense or without end, break off or are not there: each says what it is, others work on"""
    kinds = {"refused": "HTTP 500. Outcome unknown", "silent": "no answer within 2 s. Outcome unknown",
             "garbage": "what it answers is no message of MCP", "broken": "its answer broke off", "endless": "no answer within 2 s"}
    with contextlib.ExitStack() as stack, Gateway() as lab:
        webs = {name: stack.enter_context(Web(bad=name)) for name in kinds}
        good = stack.enter_context(Web())
        rewrite(lab, good={"url": good.url}, gone={"url": f"http://127.0.0.1:{free_port()}/mcp"},
                **{name: {"url": web.url, **({"timeout": 2} if "2 s" in kinds[name] else {})} for name, web in webs.items()})
        client = lab.serve("good", *kinds).talk()
        for name, why in kinds.items():
            text = client.call(f"{name}_remember", word="a")
            assert text.startswith(f"{name}: {why}"), text
        assert client.call("good_remember", word="a") == "a"
        wait_until(lambda: lab.log.grep("MCP server gone: .*connect"), 10, "who is not there")
        client.close()


def test_a_changed_file_is_taken():
    """servers that did not change keep their sessions; others come, go and begin anew; a bad file changes nothing"""
    stays, goes, changes = python("good", prefix=""), python("good"), python("good", prefix="x_")
    with Gateway(stays=stays, goes=goes, changes=changes).serve("stays", "goes", "changes") as lab, Web() as web:
        client = lab.talk()
        for name in ("remember", "goes_remember", "x_remember"):
            assert client.call(name, word="a") == "a"
        before = set(processes(SERVER, lab))
        with open(lab.file, "w", encoding="utf-8") as file:
            file.write('{"mcpServers": {"stays": {"headers": "hush" "hush"}}}')
        wait_until(lambda: lab.log.grep("file .*, line 1: .*All servers stay as they are"), 10, "the bad file is told")
        assert client.call("goes_remember", word="b") == "a b"
        rewrite(lab, new={"url": web.url}, stays=stays, changes={**changes, "timeout": 100})
        client.notified("tools/list_changed")
        wait_until(lambda: lab.log.grep("MCP server new: 2 tools"), 10, "the new one is up")
        assert client.call("remember", word="c") == "a c"
        assert client.call("new_remember", word="a") == "a"
        assert "began anew" in client.call("x_remember", word="c")
        assert client.call("goes_remember", word="c") == "Unknown tool"
        wait_until(lambda: len(before & set(processes(SERVER, lab))) == 1, 10, "who is gone has no process")
        assert "hush" not in lab.log.text() and len(lab.log.grep("All servers stay as they are")) == 1
        client.close()


if __name__ == "__main__":
    tap.main(globals())
