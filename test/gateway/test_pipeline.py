"""The request pipeline: accepted paths and media types, browser checks, the request log and
forwarded headers. See "MCP call path" in doc/internals/architecture.md."""

import http.client
import json
import os
import re
import select
import shutil
import socket
import urllib.parse
import urllib.request

import pytest

import sse
from gateway import Gateway
from http_upstream import HttpUpstream, free_port, running
from lab import Lab, wait_until
from mcp import PORT, Client

TRACEPARENT = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
INITIALIZE = {"protocolVersion": "2025-03-26", "capabilities": {}}
NGINX = """daemon off; master_process off; pid nginx.pid; error_log stderr; events {{}}
http {{
  access_log off; client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
  server {{
    listen 127.0.0.1:{port};
    location /tools/ {{ proxy_pass {node}/; proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for; }}
  }}
}}
"""


def message(method, **params):
    return {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}


def connect(node):
    return http.client.HTTPConnection(node.lab.fabric.address(node.host), PORT, timeout=60)


def start(node, body, headers=None, path="/mcp"):
    """Send a POST without an Accept header, and return its connection."""
    connection = connect(node)
    connection.request(
        "POST", path, json.dumps(body), {"Content-Type": "application/json", **(headers or {})}
    )
    return connection


def post(node, body, headers=None, path="/mcp"):
    return start(node, body, headers, path).getresponse()


def open_session(node):
    return {
        "Mcp-Session-Id": post(node, message("initialize", **INITIALIZE)).getheader(
            "Mcp-Session-Id"
        )
    }


def get_status(node, path, *headers):
    """Send a GET from the node's host to its public address."""
    return int(
        node.shell(
            "curl",
            "-s",
            "-m",
            "20",
            "-o",
            "/dev/null",
            "-w",
            "%{http_code}",
            *(f"-H{h}" for h in headers),
            f"http://{node.lab.fabric.address(node.host)}:{PORT}{path}",
        ).stdout
    )


def test_every_request_is_finalized_once():
    """lenient paths and media types are served, and each request is logged once however it ends"""
    with Gateway() as lab:
        lab.settings["ERLMCP_LOG_LEVEL"] = "debug"
        node = lab.serve().nodes[0]
        session = open_session(node)
        for headers, path, status in [
            ({}, "/mcp/", 200),
            ({"Accept": "application/*, text/*"}, "/mcp", 200),
            ({"Accept": "text/*"}, "/mcp", 406),
            ({"Content-Type": "text/plain; x=application/json"}, "/mcp", 415),
            ({"Sec-Fetch-Site": "cross-site"}, "/mcp", 403),
            ({"Sec-Fetch-Site": "cross-site", "Origin": "http://localhost"}, "/mcp", 200),
        ]:
            response = post(node, message("ping"), {**session, **headers}, path)
            assert response.status == status, headers
            assert status != 403 or b"without an Origin header" in response.read()
        batch = [message("tools/list"), {**message("x\ny"), "id": 2}, 7]
        assert len(json.load(post(node, batch, {**session, "traceparent": TRACEPARENT}))) == 3
        head = b"POST /mcp HTTP/1.1\r\nHost: localhost\r\n"
        for rest in (
            b"Content-Length: 9\r\n\r\n{",
            b"Content-Length: 99999999\r\n\r\n",
            b"Transfer-Encoding: chunked\r\n\r\nx\r\n",
        ):
            with socket.create_connection((lab.fabric.address(node.host), PORT)) as raw:
                raw.sendall(head + rest)
        expected = sorted(
            [
                "initialize 200",
                *["ping 200"] * 3,
                "- 406",
                "- 415",
                "- 403",
                "(batch) 200",
                "tools/list 200",
                "(unknown) 200",
                "- 400",
                *["- 0"] * 3,
            ]
        )

        def logged():
            return sorted(
                map(
                    " ".join,
                    re.findall(r"MCP request .* method=(\S+) status=(\d+)", node.log.text()),
                )
            )

        wait_until(lambda: len(logged()) >= len(expected), 30, "all requests are logged")
        assert logged() == expected, logged()
        assert len(node.log.grep(f"traceparent={TRACEPARENT} principal=anonymous")) == 4


@pytest.mark.partitions
def test_only_local_clients_by_default():
    """a node without settings rejects clients on other hosts, also behind a local proxy"""
    with Lab(1, ERLMCP_HTTP_INTERFACE="0.0.0.0") as lab, lab.on_bridge():
        lab.start()
        node = lab.nodes[0]
        response = post(node, message("initialize", **INITIALIZE))
        assert response.status == 403
        assert b"only localhost clients" in response.read()
        curl = (
            "curl",
            "-s",
            "-m",
            "20",
            "-o",
            "/dev/null",
            "-w",
            "%{http_code}",
            f"http://127.0.0.1:{PORT}/",
        )
        assert node.shell(*curl).stdout == "200"
        assert node.shell(*curl, "-H", "X-Forwarded-For: 192.0.2.1").stdout == "403"


@pytest.mark.partitions
def test_local_node_shows_only_health():
    """a node without seeds and credentials shows other hosts its health, and nothing else"""
    with Lab(1, ERLMCP_HTTP_INTERFACE="0.0.0.0", ERLMCP_SEED_NODES="") as lab:
        lab.start()
        node = lab.nodes[0]

        def status(path, *options, host=lab.fabric.address(node.host)):
            url = f"http://{host}:{PORT}{path}"
            done = node.shell("curl", "-s", "-m", "20", "-w", "%{http_code}", *options, url)
            return int(done.stdout[-3:])

        for path in "/livez", "/readyz", "/health":
            wait_until(lambda path=path: status(path) == 200, 60, f"{path} responds")
        hidden = "/metrics /metrics/ /metrics?a / /mcp /mcp/a /sse /.well-known/jwks.json /unknown"
        for path in hidden.split():
            assert status(path) == 403, path
        assert status("/metrics", host="127.0.0.1") == 200
        assert status("/metrics", "-H", "X-Forwarded-For: 192.0.2.1", host="127.0.0.1") == 403
        for settings in {"ERLMCP_MCP_API_KEYS": "true"}, {"ERLMCP_SEED_NODES": node.name}:
            node.settings = settings
            node.restart()
            wait_until(lambda: status("/metrics") == 200, 60, f"{settings} opens the metrics")


def test_browser_checks_without_a_token():
    """a public Host name and cross-site requests are rejected, but links to the status page work"""
    with Lab(1, ERLMCP_MCP_ALLOW_ANONYMOUS="true") as lab:
        if not lab.fabric.can_partition:
            pytest.skip("needs a non-loopback address")
        lab.start()
        node = lab.nodes[0]
        for host in (
            "10.1.2.3:8080",
            "[fd00::1]:80",
            "erlmcp1",
            "erlmcp.erlmcp-prod:8080",
            "a.b.svc.cluster.local.",
        ):
            assert get_status(node, "/", f"Host: {host}") == 200, host
        for host in (
            "rebound.example",
            "rebound.example.:8080",
            "10.1.2.3.example",
            "a.xn--p1ai",
            "a.svc.example",
            "ai.",
        ):
            assert get_status(node, "/", f"Host: {host}") == 403, host
        link = "Sec-Fetch-Site: cross-site", "Sec-Fetch-Mode: navigate"
        assert get_status(node, "/", *link) == 200
        assert get_status(node, "/sse", *link) == get_status(node, "/", link[0]) == 403


def test_reverse_proxy_with_a_path_prefix():
    """official clients and the status page work under nginx's prefix, but not for its remote clients"""
    with HttpUpstream() as web, Gateway(web={"url": web.url, "prefix": ""}) as lab:
        node, port = lab.serve("web").nodes[0], free_port()
        base = f"http://127.0.0.1:{port}/tools/"
        with open(os.path.join(lab.directory, "nginx.conf"), "w", encoding="utf-8") as file:
            file.write(NGINX.format(port=port, node=lab.url.removesuffix("/mcp")))

        def get(path, **headers):
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            return opener.open(urllib.request.Request(base + path, headers=headers), timeout=60)

        with running(
            [shutil.which("nginx") or "/usr/sbin/nginx", "-p", lab.directory, "-c", "nginx.conf"],
            port,
        ):
            client = Client("sse", base)
            assert client.text(client.call("remember", word="a")) == "a"
            client.close()
            with get("sse/") as stream:
                assert re.fullmatch(
                    base + "sse/[^/]+", urllib.parse.urljoin(stream.url, sse.next_data(stream))
                )
            files = re.findall(r'(?:href|src)="((?!data:|#)[^"]+)', get("").read().decode())
            assert files and all(
                not path.startswith("/") and get(path).status == 200 for path in files
            )
            for path in "", "page/events", "sse", "mcp", "mcp/web":
                with pytest.raises(urllib.request.HTTPError, match="403"):
                    get(path, **{"X-Forwarded-For": "192.0.2.7"})
        assert (
            post(node, message("initialize", **INITIALIZE), {"Forwarded": "for=192.0.2.7"}).status
            == 403
        )


def test_forwarded_headers():
    """only allowlisted headers reach an upstream, also from another node and after its owner dies"""
    with HttpUpstream() as web, HttpUpstream() as other, Gateway(
        3,
        web={
            "url": web.url,
            "forwardHeaders": ["X-Tenant", "traceparent"],
            "headers": {"X-Node": "${ERLMCP_NODE_NAME}"},
        },
        other={"url": other.url},
    ) as lab:

        def received(upstream):
            return {
                name.lower(): value
                for name, value in [
                    headers for method, headers in upstream.received if method == "tools/call"
                ][-1].items()
            }

        def call(node, tool, tenant):
            forged = {"erlmcp/context": {"headers": {"x-tenant": "forged"}}}
            return start(
                node,
                {**message("tools/call", name=tool), **forged},
                {
                    **session,
                    "Cookie": "a=b",
                    "Authorization": "Bearer x",
                    "X-Other": "1",
                    "traceparent": TRACEPARENT,
                    **({"x-tenant": tenant} if tenant else {}),
                },
            )

        first = lab.serve("web", "other").follower()
        session = open_session(first)
        assert b'"result"' in call(first, "web_read", None).getresponse().read()
        owner = lab.node(received(web)["x-node"])
        entry = lab.others(owner)[0]
        for node, tool, tenant in (
            (owner, "web_read", "a"),
            (entry, "web_read", "b"),
            (entry, "web_remember", "c"),
            (owner, "web_read", None),
        ):
            assert b'"result"' in call(node, tool, tenant).getresponse().read()
            assert (
                received(web).get("x-tenant") == tenant
                and received(web)["traceparent"] == TRACEPARENT
            )
            assert not {"cookie", "authorization", "x-other"} & set(received(web))
        assert b'"result"' in call(entry, "other_read", "d").getresponse().read()
        assert not {"x-tenant", "traceparent"} & set(received(other))
        assert b"printable ASCII: x-tenant" in call(entry, "web_read", "\xe9").getresponse().read()
        assert b'"result"' in call(entry, "other_read", "\xe9").getresponse().read()

        web.bad, calls = "silent", web.times("tools/call")
        pending = call(entry, "web_read", "e")
        wait_until(lambda: web.times("tools/call") > calls, 30, "the call reaches the upstream")
        owner.kill9()

        def rerun():
            nonlocal pending
            if select.select([pending.sock], [], [], 0)[0] and pending.sock.recv(
                12, socket.MSG_PEEK
            ).endswith(b"503"):
                pending.close()  # there was an election; retry as a load balancer would
                pending = call(entry, "web_read", "e")
            return web.times("tools/call") > calls + 1

        wait_until(rerun, 30, "another node runs the call")
        assert received(web)["x-tenant"] == "e"
        pending.close()

        for name in (
            "Authorization",
            "cookie",
            "Transfer-Encoding",
            "Mcp-Session-Id",
            "Erlmcp-Attempt",
        ):
            with open(lab.file, "w", encoding="utf-8") as file:
                json.dump({"mcpServers": {"web": {"url": web.url, "forwardHeaders": [name]}}}, file)
            assert (
                f"cannot include {name}"
                in entry.run("erlmcp-admin", "apply", "--servers", lab.file).stderr
            )
