"""The parser of server-sent events for all tests and benchmarks.

A source is an http.client response, or a body as bytes or text. Nothing is read beyond the event
that is returned, so the next call continues where the last one stopped.
"""

import io
import json
import math
import time

COMMENT = ""  # the field name of a comment, such as a keep-alive
BODY_TYPES = (str, bytes, bytearray)


def to_bytes(body):
    return body.encode() if isinstance(body, str) else body


def events(source, timeout_s=math.inf):
    """Yield the fields of each complete event as a dictionary. A comment counts as an event.

    Keep-alive comments defeat a socket's timeout, so a line that arrives after timeout_s is a failure.
    """
    deadline, fields = time.monotonic() + timeout_s, {}
    for line in io.BytesIO(to_bytes(source)) if isinstance(source, BODY_TYPES) else source:
        assert time.monotonic() < deadline, f"the awaited event did not arrive within {timeout_s} s"
        if line := line.rstrip(b"\r\n"):
            name, _, value = line.partition(b":")
            value = value.removeprefix(b" ")
            if name == b"data" and name in fields:
                value = fields[name] + b"\n" + value
            fields[name] = value
        elif fields:
            yield {name.decode(): value.decode() for name, value in fields.items()}
            fields = {}


def is_stream(source):
    """Return whether a source is an event stream. A bare body is one unless it starts like JSON."""
    if isinstance(source, BODY_TYPES):
        return not to_bytes(source).lstrip().startswith((b"{", b"["))
    return source.headers.get_content_type() == "text/event-stream"


def texts(source, timeout_s=math.inf):
    """Yield the data of each event that has any, or the whole body if it is not a stream."""
    if is_stream(source):
        yield from (event["data"] for event in events(source, timeout_s) if event.get("data"))
    else:
        yield (to_bytes(source) if isinstance(source, BODY_TYPES) else source.read()).decode()


def messages(source, timeout_s=math.inf):
    """Yield the JSON-RPC messages of a JSON body or a stream."""
    return (json.loads(text) for text in texts(source, timeout_s) if text.startswith("{"))


def last_message(source):
    """Return the message with which a JSON body or a stream ends, or raise ValueError."""
    body = to_bytes(source) if isinstance(source, BODY_TYPES) else source.read()
    if is_stream(body) and body.endswith(b"\n\n"):
        *_, last = events(body)
        return json.loads(last.get("data", ""))
    return json.loads(body)


def ids(source):
    """Yield the ID of each event that has one."""
    return (event["id"] for event in events(source) if "id" in event)


def next_data(source):
    """Return the data of the next event that has any."""
    return next(event["data"] for event in events(source) if event.get("data"))


def endpoint(source):
    """Return the path for POSTs that an HTTP+SSE stream announces, and the ID of that event."""
    event = next(event for event in events(source, 45) if event.get("data", "").startswith("sse/"))
    return "/" + event["data"], event.get("id")
