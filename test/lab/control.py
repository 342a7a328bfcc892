"""A control socket client that, unlike bin/erlmcp, keeps its connection open.

Frames as in src/lib/control/wire.h (version 1, big-endian): u32 length, u8 version,
u8 type; a request is a verb (u16 length) and u16 arguments (u32 length each), a reply is a u8
exit code, output and error output (u32 length each). A frame with the node's secret comes first.
"""

import asyncio
import json
import os
import socket
import struct

VERSION = 1
REQUEST = 1
REPLY = 2
SECRET = 3
SOCKET = "control.sock"
SECRET_FILE = "control.secret"


class NoReply(Exception):
    """The node did not reply. `sent` is true if it may have received the request."""

    def __init__(self, error, sent):
        super().__init__(error)
        self.sent = sent


def encode(verb, *arguments):
    """Encode a request."""
    texts = [argument.encode() for argument in arguments]
    body = struct.pack(">BBH", VERSION, REQUEST, len(verb)) + verb.encode()
    body += struct.pack(">H", len(texts))
    for text in texts:
        body += struct.pack(">I", len(text)) + text
    return struct.pack(">I", len(body)) + body


def decode(body):
    """Decode a reply's body into (exit code, stdout, stderr)."""
    version, kind, code, n = struct.unpack_from(">BBBI", body)
    if (version, kind) != (VERSION, REPLY):
        raise NoReply(f"not a reply: version {version}, type {kind}", True)
    out = body[7 : 7 + n]
    (m,) = struct.unpack_from(">I", body, 7 + n)
    return code, out.decode(errors="replace"), body[11 + n : 11 + n + m].decode(errors="replace")


def secret_frame(data_directory):
    with open(os.path.join(data_directory, SECRET_FILE), "rb") as file:
        secret = file.read()
    return struct.pack(">IBB", 2 + len(secret), VERSION, SECRET) + secret


def call_once(data_directory, verb, timeout):
    """Like Control.call(), but it blocks, and uses a connection of its own."""
    try:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(timeout)
            directory = os.open(data_directory, os.O_PATH)
            try:  # the full path may be too long for an address
                connection.connect(f"/proc/self/fd/{directory}/{SOCKET}")
            finally:
                os.close(directory)
            connection.sendall(secret_frame(data_directory) + encode(verb))
            with connection.makefile("rb") as replies:
                (length,) = struct.unpack(">I", replies.read(4))
                return decode(replies.read(length))
    except (OSError, struct.error) as error:
        raise NoReply(str(error), True) from None


class Control:
    """A connection to one node, opened on first use. Handles one request at a time."""

    def __init__(self, data_directory):
        self.path = os.path.join(data_directory, SOCKET)
        self.reader = self.writer = None

    async def call(self, verb, *arguments, timeout=20):
        """(exit code, output, error output); raises NoReply."""
        try:
            return await asyncio.wait_for(self.exchange(verb, *arguments), timeout)
        except asyncio.TimeoutError:
            self.close()
            raise NoReply("request timed out", True) from None
        except (OSError, asyncio.IncompleteReadError) as error:
            sent = self.writer is not None
            self.close()
            raise NoReply(str(error), sent) from None

    async def exchange(self, verb, *arguments):
        if self.writer is None:
            self.reader, self.writer = await asyncio.open_unix_connection(self.path)
            self.writer.write(secret_frame(os.path.dirname(self.path)))
        self.writer.write(encode(verb, *arguments))
        await self.writer.drain()
        (length,) = struct.unpack(">I", await self.reader.readexactly(4))
        return decode(await self.reader.readexactly(length))

    async def eval(self, expression, timeout=20):
        """The printed value; raises NoReply, or ValueError with the node's error message."""
        code, out, err = await self.call("eval", expression, timeout=timeout)
        if code != 0:
            raise ValueError(err.strip() or out.strip())
        return out.strip()

    async def status(self):
        """The cluster status as data; {} when there is none."""
        try:
            return json.loads((await self.call("cluster-status", timeout=5))[1])
        except (NoReply, json.JSONDecodeError):
            return {}

    def close(self):
        if self.writer is not None:
            self.writer.close()
        self.reader = self.writer = None
