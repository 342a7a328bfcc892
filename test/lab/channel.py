"""A client of the client channel, written from test/support/channel/wire.h and src/replication/store/command.h."""

import ctypes
import hashlib
import hmac
import os
import socket
import struct

PROGRAM = "../../test/lab/erlmcp-channel"  # the Node.release that serves the channel
HELLO, PROOF, WELCOME, REFUSED, WRITE, READ, DONE = 1, 2, 3, 4, 16, 17, 32
OK, NOT_FOUND, FENCED, UNKNOWN, UNCONFIRMED, BUSY, INVALID = range(7)
CREATE, PUT, DELETE, UPLOAD = 1, 2, 3, 40
PART = 60 * 1024  # size of one blob part


class Refused(Exception):
    """The server sent REFUSED or closed the connection."""


def command(kind, session, rest=b"", request_id=b"", sequence=0, upload=b""):
    """Encode a session command. The node fills in the origin and timestamps."""
    flags = (4 if sequence else 0) | (8 if request_id else 0) | (16 if upload else 0)
    retry = struct.pack(">Q", sequence) if sequence else b""
    if request_id:
        retry += struct.pack(">B", len(request_id)) + request_id
    return struct.pack(">BBQQQQB", 1, kind, 0, 0, 0, 0, flags) + retry + upload + session + rest


def text(value):
    return struct.pack(">I", len(value)) + value


def create(session, info=b"", **more):
    """Encode CREATE for a session with no owner or TTL. A request ID is 16 random bytes."""
    return command(CREATE, session, struct.pack(">QQ", 0, 0) + text(info) + 3 * text(b""), **more)


def put(session, key, value, **more):
    return command(PUT, session, struct.pack(">BH", 0, len(key)) + key + text(value), **more)


def parts(value, upload):
    """Return the commands that upload a blob, and the reference to the uploaded blob."""
    xxh64 = ctypes.CDLL("libxxhash.so.0").XXH64
    xxh64.restype = ctypes.c_uint64
    xxh64.argtypes = ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64
    pieces = [value[at : at + PART] for at in range(0, len(value), PART)]
    total = sum(xxh64(piece, len(piece), n + 1) for n, piece in enumerate(pieces))
    return (
        [
            command(UPLOAD, upload, struct.pack(">QQ", len(value), n) + text(piece))
            for n, piece in enumerate(pieces)
        ],
        upload + struct.pack(">Q", total % 2**64),
    )


class Channel:
    """A connection authenticated with the cookie."""

    def __init__(self, address, port, cookie, timeout=90):
        self.socket = socket.create_connection((address, port), timeout)
        self.cookie = cookie.encode()
        self.tag = 0
        kind, body = self.frame()
        assert kind == HELLO and body[0] == 1, "unsupported protocol version"
        theirs, ours = body[1:33], os.urandom(32)
        self.node = body[35:].decode()
        self.send(PROOF, ours + self.proof(b"erlmcp client 1", theirs, ours))
        kind, body = self.frame()
        if not hmac.compare_digest(body, self.proof(b"erlmcp server 1", ours, theirs)):
            raise Refused("server authentication failed: cookie mismatch")

    def proof(self, role, theirs, ours):
        text = role.ljust(16, b"\0") + theirs + ours
        return hmac.new(self.cookie, text, hashlib.sha256).digest()

    def send(self, kind, body):
        self.socket.sendall(struct.pack(">IB", len(body) + 1, kind) + body)

    def read_exactly(self, n):
        data = b""
        while len(data) < n:
            part = self.socket.recv(n - len(data))
            if not part:
                raise Refused("hung up")
            data += part
        return data

    def frame(self):
        (length,) = struct.unpack(">I", self.read_exactly(4))
        body = self.read_exactly(length)
        if body[0] == REFUSED:
            raise Refused(body[3:].decode())
        return body[0], body[1:]

    # Pipelining: each request returns a tag that identifies its reply.

    def send_write(self, command_bytes):
        self.tag += 1
        self.send(WRITE, struct.pack(">Q", self.tag) + command_bytes)
        return self.tag

    def send_read(self, session, key):
        self.tag += 1
        self.send(READ, struct.pack(">Q", self.tag) + session + key)
        return self.tag

    def answer(self):
        """Return (tag, outcome, bytes) of the next reply."""
        kind, body = self.frame()
        assert kind == DONE, f"a frame of type {kind}"
        tag, outcome = struct.unpack_from(">QB", body)
        return tag, outcome, body[9:]

    def write(self, command_bytes):
        """Send a command and return (outcome, result)."""
        tag = self.send_write(command_bytes)
        reply_tag, outcome, result = self.answer()
        assert reply_tag == tag
        return outcome, result

    def read(self, session, key):
        """Read a key and return (outcome, value)."""
        tag = self.send_read(session, key)
        reply_tag, outcome, value = self.answer()
        assert reply_tag == tag
        return outcome, value

    def close(self):
        self.socket.close()

    def __enter__(self):
        return self

    def __exit__(self, *_what):
        self.close()
