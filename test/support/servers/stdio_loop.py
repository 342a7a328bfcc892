"""The message loop of the fake stdio servers.

A server passes serve() a table that maps each method to an outcome, or to a function that takes the
Message and returns one. An outcome is a result, an Error, or None for no response.

A server finds this module in its own directory. To install one elsewhere, use lab.server_source().
"""

import json
import sys
import threading

RESPONSE = None  # the key in a table for responses to the server's own requests
_output_lock = threading.Lock()
_deferred = []  # messages that arrived during await_response()


class Error(dict):
    """The error object of a JSON-RPC response."""


NOT_FOUND = Error(code=-32601, message="Method not found")


def send_line(line):
    with _output_lock:
        sys.stdout.write(line + "\n")
        sys.stdout.flush()


def send(**message):
    send_line(json.dumps({"jsonrpc": "2.0", **message}))


class Message(dict):
    """A received message. A server that also speaks HTTP gives it another way to send."""

    def __init__(self, members, sender=send):
        super().__init__(members)
        self.send = sender
        self.method = self.get("method")
        self.params = self.get("params") or {}
        self.arguments = self.params.get("arguments") or {}
        self.is_request = "id" in self and "method" in self

    def reply(self, outcome):
        self.send(id=self["id"], **{"error" if isinstance(outcome, Error) else "result": outcome})


def _receive():
    line = sys.stdin.readline()
    return Message(json.loads(line)) if line else None


def await_response(request_id):
    """Return the response to a request of the server. Other messages wait until then."""
    for message in iter(_receive, None):
        if message.get("id") == request_id:
            return message
        _deferred.append(message)
    raise EOFError(f"no response to {request_id}")


def dispatch(message, methods, default=NOT_FOUND):
    """Handle one message. Of those that the table lacks, only requests get the default."""
    entry = methods.get(message.method, default if message.is_request else None)
    outcome = entry(message) if callable(entry) else entry
    if message.is_request and outcome is not None:
        message.reply(outcome)


def serve(methods, default=NOT_FOUND):
    """Handle one message at a time until the input ends."""
    while message := _deferred.pop(0) if _deferred else _receive():
        dispatch(message, methods, default)


def threaded(handler):
    """Return a handler that runs the given one on a new thread for each request."""
    return lambda request: threading.Thread(
        target=dispatch, args=(request, {}, handler), daemon=True
    ).start()


def handshake(name, version=None, **capabilities):
    """Return a handler for initialize. Without a version, it accepts that of the client."""
    return lambda request: {
        "protocolVersion": version or request.params["protocolVersion"],
        "capabilities": {"tools": {}, **capabilities},
        "serverInfo": {"name": name, "version": "1"},
    }


def tool(name, read_only=None, **members):
    hint = {} if read_only is None else {"annotations": {"readOnlyHint": read_only}}
    return {"name": name, "inputSchema": {"type": "object"}, **hint, **members}


def text(value, **members):
    return {"content": [{"type": "text", "text": value}], **members}
