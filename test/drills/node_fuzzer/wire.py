"""HTTP/1.1 on asyncio streams. http.client rejects malformed requests, and costs more than a node."""

import asyncio
import contextlib
import json
import socket
import struct

from mcp import PORT

from .mutation import between, chance, damage, mutate, pick, usually
from .state import DISCONNECTED

LINE_MAX = 64 << 20
HEAD_TIMEOUT_S = 8  # long, so that slow nodes get fewer requests instead of abandoned ones
PUBLIC_HOST = f"localhost:{PORT}"
PUBLIC_URL = f"http://{PUBLIC_HOST}"


def parse(data):
    """Return a JSON value, or None."""
    with contextlib.suppress(ValueError, RecursionError):
        return json.loads(data)


def format_head(first_line, headers):
    lines = [first_line, *(f"{name}: {value}" for name, value in headers.items()), "", ""]
    return "\r\n".join(lines).encode(errors="surrogatepass")


class Message:
    """A request or a response, as far as it has arrived. `status` is 0 until a response does."""

    def __init__(self):
        self.words, self.fields, self.headers, self.body, self.status = [], [], {}, b"", 0

    async def read_head(self, reader):
        first, *lines = (await reader.readuntil(b"\r\n\r\n"))[:-4].decode("latin1").split("\r\n")
        self.words = first.split(" ")
        parts = (line.partition(":") for line in lines)
        self.fields = [(name.lower(), value.strip()) for name, _, value in parts]
        self.headers = dict(self.fields)

    async def read_body(self, reader, on_line=None):
        """Pass each line of a chunked body to on_line as it arrives, or else store the body."""
        if "transfer-encoding" not in self.headers:
            self.body = await reader.readexactly(int(self.headers.get("content-length", 0)))
            return
        while size := int(await reader.readuntil(b"\n"), 16):
            self.body += (await reader.readexactly(size + 2))[:-2]
            if on_line:
                *lines, self.body = self.body.split(b"\n")
                for line in lines:
                    on_line(line)
        await reader.readline()


def check_json(data):
    """Return a value that a node has sent as JSON, which it must be whatever the node received."""
    try:
        return json.loads(data.decode(), parse_int=lambda digits: int(digits[:100]))
    except RecursionError:
        return None
    except ValueError as error:
        raise AssertionError(f"a node sent invalid JSON: {error}: {data[:2000]}") from None


def format_request(method, path, headers, body, rate):
    """Return the bytes of a request, and whether they are well-formed."""
    intended = {"": path, "Host": PUBLIC_HOST, **headers}
    fields = dict(mutate(intended, rate / 3))
    is_intact = fields == intended
    if body and chance(0.05):
        fields["Transfer-Encoding"] = "chunked"
        body = b"%x\r\n%s\r\n0\r\n\r\n" % (len(body), body)
    else:
        fields["Content-Length"] = len(body)
    data = format_head(f"{method} {fields.pop('', '/')} HTTP/1.1", fields) + body
    if chance(rate / 6):
        return pick(damage(data), data * 2), False
    return data, is_intact


async def connect(state, address):
    while state.idle_connections[address]:
        reader, writer = state.idle_connections[address].pop()
        if not reader.at_eof() and not writer.is_closing():
            return reader, writer
        writer.close()
    return await asyncio.open_connection(address, PORT, limit=LINE_MAX)


def disconnect(writer):
    if chance(0.5) and not writer.is_closing():
        reset = struct.pack("ii", 1, 0)
        writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, reset)
    writer.transport.abort()


async def exchange(state, method, path, headers, body=b"", on_line=None, patience_s=4):
    """Send a request to any node, and return the response. Its body is read for up to patience_s."""
    address = state.lab.fabric.address(pick(*state.lab.nodes).host)
    data, is_intact = format_request(method, path, headers, body, state.rate)
    head_timeout_s = HEAD_TIMEOUT_S if is_intact else 1
    if chance(state.rate / 3):
        head_timeout_s = patience_s = between(0, pick(10, 100)) / 1000
    response, writer = Message(), None
    try:
        async with asyncio.timeout(head_timeout_s) as deadline:
            reader, writer = await connect(state, address)
            writer.write(state.record("clients", data))
            if chance(0.01):
                is_intact = False
                writer.write_eof()
            await response.read_head(reader)
            response.status = int(response.words[1])
            deadline.reschedule(asyncio.get_running_loop().time() + patience_s)
            await response.read_body(reader, on_line)
        if is_intact and response.headers.get("connection") != "close":
            state.idle_connections[address].append((reader, writer))
            writer = None
    except DISCONNECTED:
        response.body = b""
    finally:
        if writer:
            disconnect(writer)
    state.counts[f"status {response.status or 'not received'}"] += 1
    if response.status in (0, 429, 503):  # or rejections would crowd out everything else
        await asyncio.sleep(usually(0.05, 0.5))
    return response
