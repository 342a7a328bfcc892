"""The MCP client of all tests and benchmarks: versions, headers, the handshake and resumption.

    client = McpClient("http://127.0.0.1:8080/mcp").initialize(elicitation={})
    client.call("remember", word="a")                # the text of the result
    client.request("tools/list")                     # the JSON-RPC response
    stream = client.post("tools/call", name="slow")  # the HTTP response, to be read with sse.py
    client.resume(next(sse.ids(stream)))

team.py adapts it to the nodes of a Lab. ClientState and Attempts do no I/O, so they also serve
clients with another transport, such as asyncio or curl.
"""

import copy
import http.client
import itertools
import json
from urllib.parse import urlsplit

import sse

SESSION = "2025-11-25"  # the latest version with sessions
SESSIONLESS = "2026-07-28"
META = "io.modelcontextprotocol/"
HEADERS = {"Content-Type": "application/json", "Accept": "application/json, text/event-stream"}
INITIALIZED = {"jsonrpc": "2.0", "method": "notifications/initialized"}


def sessionless_meta(capabilities=None):
    """Return the _meta that replaces the handshake in a sessionless request."""
    return {META + "protocolVersion": SESSIONLESS, META + "clientCapabilities": capabilities or {}}


def resumption(event_id):
    """Return the headers that continue a stream after an event, if one is given."""
    return {"Last-Event-ID": event_id} if event_id else {}


def header_lines(headers):
    return [f"{name}: {value}" for name, value in headers.items()]


def encode_call(tool, arguments, key=None):
    """Return the header lines and the body of a sessionless call, for curl or wget."""
    state = ClientState(SESSIONLESS, key)
    message = state.prepare("tools/call", name=tool, arguments=arguments)
    return header_lines(state.headers | state.headers_for(message)), json.dumps(message)


class ClientState:
    """Builds the messages and headers of one client. Several threads may use it at once.

    With a version, every request names it in a header. Without one, requests are sessionless until
    the client joins a session, and then leave the version to that session. key is a bearer token,
    and application is the name in clientInfo, which is otherwise left out.
    """

    def __init__(self, version=None, key=None, capabilities=None, application=None):
        self.version, self.key = version, key
        self.capabilities = capabilities or {}
        self.info = {"clientInfo": {"name": application, "version": "1"}} if application else {}
        self.meta = sessionless_meta(capabilities)  # of each sessionless request
        self.meta |= {META + name: value for name, value in self.info.items()}
        self.ids, self.last_request_id = itertools.count(1), None
        self.headers = dict(HEADERS)  # of each request; a test may change them
        if key:
            self.headers["Authorization"] = f"Bearer {key}"
        if version:
            self.headers["Mcp-Protocol-Version"] = version

    def is_sessionless(self, method):
        if self.version:
            return self.version == SESSIONLESS
        return "Mcp-Session-Id" not in self.headers and method != "initialize"

    def message(self, method, /, **params):
        """Return a request with a new ID and exactly these parameters."""
        self.last_request_id = request_id = next(self.ids)
        return {"jsonrpc": "2.0", "id": request_id, "method": method, "params": params}

    def prepare(self, method, /, **params):
        """Like message(), but complete the _meta of a sessionless request."""
        if self.is_sessionless(method):
            params["_meta"] = self.meta | params.get("_meta", {})
        return self.message(method, **params)

    def headers_for(self, message):
        """Return the headers that a request needs in addition to self.headers."""
        if not self.is_sessionless(message.get("method")):
            return {}
        headers = {"Mcp-Protocol-Version": SESSIONLESS, "Mcp-Method": message["method"]}
        params = message["params"]
        if target := params.get("name") or params.get("uri") or params.get("taskId"):
            headers["Mcp-Name"] = target
        return headers

    def hello(self, version=None, **capabilities):
        """Return an initialize request, by default with the client's version and capabilities."""
        return self.message(
            "initialize",
            protocolVersion=version or self.version or SESSION,
            capabilities=capabilities or self.capabilities,
            **self.info,
        )

    def join(self, headers):
        """Use the session that a response's headers name. If there is none, its ID becomes None."""
        self.headers["Mcp-Session-Id"] = headers.get("mcp-session-id")


class Attempts:
    """The HTTP requests for one message: POSTs until its stream has an event ID, then resumptions.

    With an Idempotency-Key, each POST says whether it is the first, as a load balancer would.
    """

    def __init__(self, client, message, key=None):
        self.client, self.message, self.key = client, message, key
        self.posts = 0
        self.last_event = None

    def next(self):
        """Return the HTTP method, the body and all headers of the next attempt."""
        if self.last_event:
            return "GET", "", self.client.headers | resumption(self.last_event)
        headers = self.client.headers | self.client.headers_for(self.message)
        if self.key:
            headers["Idempotency-Key"] = self.key
            headers["Erlmcp-Attempt"] = "again" if self.posts else "first"
        self.posts += 1
        return "POST", json.dumps(self.message), headers

    def advance(self, event_id):
        """Record that an event has been processed. Its ID may be None."""
        self.last_event = event_id or self.last_event


class McpClient(ClientState):
    """A blocking client that opens a connection to self.node for each request, and never retries."""

    timeout_s = 60

    def __init__(self, url, version=None, key=None, **options):
        super().__init__(version, key, **options)
        self.node, self.path = urlsplit(url).netloc, urlsplit(url).path
        self.handshake = None  # the result of initialize()

    def open_connection(self):
        """Return the connection for the next request. Override this to choose another route."""
        return http.client.HTTPConnection(self.node, timeout=self.timeout_s)

    def at(self, node=None, path=None):
        """Return a client for another node or path, which shares this one's headers and IDs."""
        other = copy.copy(self)
        other.node, other.path = node or self.node, path or self.path
        return other

    def transmit(self, verb, body=None, path=None, headers=None):
        """Send an HTTP request and return its connection. The body is text, bytes or a JSON value."""
        if body is not None and not isinstance(body, sse.BODY_TYPES):
            body = json.dumps(body)
        connection = self.open_connection()
        connection.request(
            verb, path or self.path, sse.to_bytes(body) or None, self.headers | (headers or {})
        )
        return connection

    def send(self, verb, body=None, path=None, headers=None):
        """Send an HTTP request and return the response, whose body has not been read."""
        return self.transmit(verb, body, path, headers).getresponse()

    def post(self, method, /, **params):
        """Send a JSON-RPC request and return the HTTP response."""
        message = self.prepare(method, **params)
        return self.send("POST", message, headers=self.headers_for(message))

    def request(self, method, /, **params):
        """Return the JSON-RPC response, whatever the HTTP status."""
        return sse.last_message(self.post(method, **params))

    def call(self, tool, /, **arguments):
        """Call a tool, which must return a result, and return its text."""
        response = self.request("tools/call", name=tool, arguments=arguments)
        assert "result" in response, response
        return response["result"]["content"][0]["text"]

    def send_hello(self, version=None, **capabilities):
        """Send hello() and return the HTTP response, without joining the session."""
        return self.send("POST", self.hello(version, **capabilities))

    def initialize(self, version=None, **capabilities):
        """Open a session for the following requests, and return self."""
        response = self.send_hello(version, **capabilities)
        assert response.status == 200, (response.status, response.read())
        self.join(response.headers)
        self.handshake = sse.last_message(response).get("result")
        return self

    def resume(self, event_id, path=None):
        """Continue a stream after an event, and return the HTTP response."""
        return self.send("GET", path=path, headers=resumption(event_id))

    def respond(self, request, result):
        """Answer a request of the server, and return the HTTP response."""
        return self.send("POST", {"jsonrpc": "2.0", "id": request["id"], "result": result})

    def cancel(self, request_id):
        """Cancel a request, and return the HTTP response."""
        message = {"method": "notifications/cancelled", "params": {"requestId": request_id}}
        return self.send("POST", {"jsonrpc": "2.0", **message})
