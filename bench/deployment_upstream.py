"""The HTTPS servers of measure_deployment.py, all in one process that does little work.

    deployment_upstream.py ADDRESS SERVERS CERTIFICATE KEY

Server N listens on FIRST_PORT + N. Even ones have sessions and listening streams, and odd ones are
stateless. As its side effect, a mutating call prints its token and the address that it came from.
SIGUSR1 changes a tool of server 0, which tells all of its sessions.
"""

import asyncio
import asyncio.sslproto
import functools
import json
import re
import signal
import ssl
import sys
import uuid

FIRST_PORT = 9000
TOOL_PAIRS = 12
SPARE_TOOL = "spare"  # nobody calls it, so it can be changed or withdrawn under load
TOOL_NAMES = [
    *(f"{kind}{number}" for number in range(TOOL_PAIRS) for kind in ("read", "write")),
    SPARE_TOOL,
]
LINE = 'the "quick" brown fox jumps over the lazy dog'.ljust(96) + "\n"
LINE_BYTES = 100  # as JSON
LIST_CHANGED = b'data: {"jsonrpc":"2.0","method":"notifications/tools/list_changed"}\n\n'
INITIALIZE_RESULT = {
    "protocolVersion": "2025-11-25",
    "capabilities": {"tools": {"listChanged": True}},
    "serverInfo": {"name": "deployment", "version": "1"},
}


def shrink_tls_buffers():
    """By default, asyncio fills 256 KiB for each TLS connection of this process."""
    asyncio.sslproto.SSLProtocol.max_size = 32 * 1024


def describe_tool(name, edition):
    """Return a definition of about 1.5 kB."""
    field = {"type": "string", "description": "It narrows the selection. " * 4}
    return {
        "name": name,
        "description": f"Edition {edition}. " + "It works on an item. " * 12,
        "inputSchema": {
            "type": "object",
            "properties": {f"field{number}": field for number in range(8)},
        },
        "annotations": {"readOnlyHint": name.startswith("read")},
    }


@functools.cache
def tool_list(edition):
    tools = [describe_tool(name, edition if name == SPARE_TOOL else 0) for name in TOOL_NAMES]
    return json.dumps({"tools": tools})


class Server:
    def __init__(self, has_sessions):
        self.has_sessions = has_sessions
        self.edition = 0
        self.streams = set()

    def change_tool(self):
        self.edition += 1
        for transport in self.streams:
            transport.write(LIST_CHANGED)


class Connection(asyncio.Protocol):
    def __init__(self, server):
        self.server = server
        self.transport = None
        self.received = b""

    def connection_made(self, transport):
        self.transport = transport

    def connection_lost(self, _error):
        self.server.streams.discard(self.transport)

    def data_received(self, data):
        self.received += data
        head, separator, body = self.received.partition(b"\r\n\r\n")
        length = re.search(rb"(?i)content-length: (\d+)", head)
        if not separator or length and len(body) < int(length[1]):
            return
        self.received = b""
        if head.startswith(b"POST"):
            self.handle_message(json.loads(body))
        elif not self.server.has_sessions:
            self.respond("405 Method Not Allowed")
        elif head.startswith(b"GET"):
            self.server.streams.add(self.transport)
            self.transport.write(b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n")
        else:
            self.respond("200 OK")

    def respond(self, status, body="", headers=""):
        if not self.transport.is_closing():
            self.transport.write(
                f"HTTP/1.1 {status}\r\nContent-Type: application/json\r\n{headers}"
                f"Content-Length: {len(body)}\r\n\r\n{body}".encode()
            )

    def answer(self, request, text, member="result", headers=""):
        body = f'{{"jsonrpc":"2.0","id":{json.dumps(request["id"])},"{member}":{text}}}'
        self.respond("200 OK", body, headers)

    def handle_message(self, message):
        method = message.get("method")
        if not method or "id" not in message:
            self.respond("202 Accepted")
        elif method == "initialize":
            headers = f"Mcp-Session-Id: {uuid.uuid4()}\r\n" if self.server.has_sessions else ""
            self.answer(message, json.dumps(INITIALIZE_RESULT), headers=headers)
        elif method == "tools/list":
            self.answer(message, tool_list(self.server.edition))
        elif method == "tools/call":
            self.call_tool(message, **message["params"]["arguments"])
        elif method == "ping":
            self.answer(message, "{}")
        else:
            self.answer(message, '{"code":-32601,"message":"Method not found"}', "error")

    def call_tool(self, request, token, delay_ms=0, size=0):
        if "write" in request["params"]["name"]:
            sys.stdout.write(f"{token} {self.transport.get_extra_info('peername')[0]}\n")
            sys.stdout.flush()
        texts = token, LINE * (size // LINE_BYTES)
        result = json.dumps({"content": [{"type": "text", "text": text} for text in texts]})
        asyncio.get_running_loop().call_later(delay_ms / 1000, self.answer, request, result)


async def serve(address, count, certificate, key):
    loop = asyncio.get_running_loop()
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    tls.num_tickets = 1
    servers = [Server(has_sessions=number % 2 == 0) for number in range(int(count))]
    loop.add_signal_handler(signal.SIGUSR1, servers[0].change_tool)
    for port, server in enumerate(servers, FIRST_PORT):
        accept = functools.partial(Connection, server)
        await loop.create_server(accept, address, port, ssl=tls, backlog=4096)
    print("listening", file=sys.stderr, flush=True)
    await asyncio.Event().wait()


if __name__ == "__main__":
    shrink_tls_buffers()
    asyncio.run(serve(*sys.argv[1:]))
