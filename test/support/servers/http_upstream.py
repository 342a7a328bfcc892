"""HTTP upstreams with selectable faults, an OAuth token endpoint and a proxy."""

import contextlib
import http.server
import json
import select
import socket
import subprocess
import threading
import time
import urllib.parse
import uuid

TOOLS = [
    {
        "name": name,
        "inputSchema": {"type": "object"},
        "annotations": {"readOnlyHint": name == "read"},
    }
    for name in ("remember", "read")
]


class HttpUpstream(http.server.ThreadingHTTPServer):
    """Serves Streamable HTTP at /mcp, and issues tokens valid for `token_lifetime_s` at /token.

    `bad` selects how calls fail: "refused", "silent", "garbage", "endless", "broken", or "echo",
    which returns the argument `word` as the message of an HTTP 502 error.
    """

    daemon_threads = True
    request_queue_size = 50
    session_id_length = 32

    def __init__(self, bad=None, secret=None, token_lifetime_s=3600, port=0, host="127.0.0.1"):
        super().__init__((host, port), Handler)
        self.bad, self.secret, self.token_lifetime_s = bad, secret, token_lifetime_s
        self.tokens = set()
        self.connections = []
        self.sessions = {}
        self.received = []  # (MCP method, headers) of each request
        self.url = f"http://{host}:{self.server_port}/mcp"
        threading.Thread(
            target=self.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True
        ).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()
        for connection in self.connections:
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def get_request(self):
        connection, address = super().get_request()
        self.connections.append(connection)
        return connection, address

    def handle_error(self, request, client_address):
        """Ignore errors, since clients may disconnect at any time."""

    def times(self, method):
        return sum(1 for received, _ in self.received if received == method)


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, format, *args):  # pylint: disable=redefined-builtin
        pass

    def respond(self, code, value=None, **headers):
        body = (
            b""
            if value is None
            else value
            if isinstance(value, bytes)
            else json.dumps(value).encode()
        )
        self.send_response(code)
        for name, text in {
            "Content-Type": "application/json",
            "Content-Length": str(len(body)),
            **headers,
        }.items():
            self.send_header(name.replace("_", "-"), text)
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        self.respond(405)

    def do_DELETE(self):
        self.server.received.append(("DELETE", dict(self.headers)))
        self.server.sessions.pop(self.headers["Mcp-Session-Id"], None)
        self.respond(200)

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self.path == "/token":
            self.issue_token(dict(urllib.parse.parse_qsl(body.decode())))
            return
        message = json.loads(body)
        self.request_id = message.get("id")
        self.server.received.append((message.get("method"), dict(self.headers)))
        if self.server.secret and self.headers["Authorization"] not in {
            f"Bearer {token}" for token in self.server.tokens
        }:
            self.respond(401)
        elif message.get("method") == "initialize":
            session = uuid.uuid4().hex.rjust(self.server.session_id_length, "x")
            self.server.sessions[session] = []
            self.answer(
                message,
                {
                    "protocolVersion": "2025-11-25",
                    "capabilities": {"tools": {}},
                    "serverInfo": {"name": "web", "version": "1"},
                },
                Mcp_Session_Id=session,
            )
        elif self.headers["Mcp-Session-Id"] not in self.server.sessions:
            self.respond(404)
        elif "id" not in message or "method" not in message:
            self.respond(202)
        elif message["method"] == "tools/list":
            self.answer(message, {"tools": TOOLS})
        else:
            self.call(message)

    def answer(self, message, result, **headers):
        self.respond(200, {"jsonrpc": "2.0", "id": message["id"], "result": result}, **headers)

    def issue_token(self, form):
        if (
            form["grant_type"] != "client_credentials"
            or form.get("client_secret") != self.server.secret
        ):
            self.respond(
                401,
                {
                    "error": "invalid_client",
                    "error_description": f"not {form.get('client_secret')}",
                },
            )
            return
        token = uuid.uuid4().hex
        self.server.tokens.add(token)
        self.server.received.append(("token", dict(self.headers)))
        self.respond(
            200,
            {
                "access_token": token,
                "token_type": "Bearer",
                "expires_in": self.server.token_lifetime_s,
            },
        )

    def call(self, message):
        bad = self.server.bad
        if bad == "refused":
            self.respond(500)
        elif bad == "echo":
            self.respond(502, {"error": {"message": message["params"]["arguments"]["word"]}})
        elif bad == "silent" and message["method"] != "ping":  # a new owner pings before it calls
            time.sleep(600)
        elif bad == "garbage":
            self.respond(200, b"<html>All is well.</html>")
        elif bad == "broken":
            self.close_connection = True
        elif bad == "endless":
            self.send_response(200)
            self.send_header("Content-Type", "text/event-stream")
            self.end_headers()
            while True:
                self.wfile.write(
                    b'data: {"jsonrpc": "2.0", "method": "notifications/message", "params": '
                    b'{"level": "info", "data": "%s"}}\n\n' % (b"x" * 1000)
                )
        else:
            words = self.server.sessions[self.headers["Mcp-Session-Id"]]
            words += message["params"].get("arguments", {}).values()
            self.answer(message, {"content": [{"type": "text", "text": " ".join(words)}]})


class Proxy:
    """An HTTP CONNECT proxy that resolves every host name to 127.0.0.1."""

    def __init__(self):
        self.names = []
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, _ = self.listener.accept()
                threading.Thread(target=self.serve, args=(client,), daemon=True).start()

    def serve(self, client):
        head = b""
        while not head.endswith(b"\r\n\r\n"):
            head += client.recv(1)
        method, target, _ = head.split(b" ", 2)
        assert method == b"CONNECT", head
        self.names.append(target.decode())
        with client, socket.create_connection(
            ("127.0.0.1", int(target.rpartition(b":")[2]))
        ) as server:
            client.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
            other = {client: server, server: client}
            with contextlib.suppress(OSError):
                while True:
                    for side in select.select(list(other), [], [])[0]:
                        data = side.recv(65536)
                        if not data:
                            return
                        other[side].sendall(data)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.listener.close()


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return probe.getsockname()[1]


def wait_open(port):
    while True:
        with contextlib.suppress(ConnectionRefusedError), socket.create_connection(
            ("127.0.0.1", port)
        ):
            return
        time.sleep(0.05)


@contextlib.contextmanager
def running(command, port, **environment):
    """Run a command during a `with` block, after waiting for it to listen on the port."""
    with subprocess.Popen(
        command, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
    ) as process:
        try:
            wait_open(port)
            yield process
        finally:
            process.kill()


def make_certificate(directory, name, kind="DNS"):
    """Write a self-signed certificate for a host name, or an "IP", to cert.pem and key.pem."""
    subprocess.run(
        [
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:P-256",
            "-nodes",
            "-days",
            "2",
            "-subj",
            f"/CN={name}",
            "-addext",
            f"subjectAltName={kind}:{name}",
            "-keyout",
            f"{directory}/key.pem",
            "-out",
            f"{directory}/cert.pem",
        ],
        check=True,
        stderr=subprocess.DEVNULL,
    )
