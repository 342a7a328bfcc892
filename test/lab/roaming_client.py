"""An MCP client that chooses the node for each request, and its resumable calls."""

import json

import sse
from lab import wait_until
from mcp_client import SESSION, resumption
from stalls import Premise, premise
from stdio_client import CAPABILITIES
from team import NodeClient


class RoamingClient:
    """A client that can send each request to any node, like a load balancer without session affinity."""

    def __init__(self, lab, version=SESSION):
        self.nodes = list(lab.nodes)
        self.client = NodeClient(
            self.nodes[0], version, capabilities=CAPABILITIES, application="roaming-client"
        )
        self.client.timeout_s = 30
        self.headers = self.client.headers
        self.number = 0
        self.received = []
        response = self.send(0, self.client.hello() | {"id": 0})
        self.client.join(response.headers)
        response.read()

    def at(self, node):
        """Return the session's McpClient for the node with this index."""
        return self.client.at(self.nodes[node])

    def post(self, node, message):
        return self.at(node).transmit("POST", {"jsonrpc": "2.0", **message})

    def send(self, node, message):
        return self.post(node, message).getresponse()

    def request(self, node, method, **params):
        self.number += 1
        return self.send(node, {"id": self.number, "method": method, "params": params})

    def listen(self, node, response):
        """Read the final response to a request. Input requests are answered through the next node."""
        if not sse.is_stream(response):
            return json.loads(response.read())
        for message in map(json.loads, sse.texts(response)):
            self.received.append(message)
            if "id" in message and "method" in message:
                result = (
                    {"roots": []}
                    if message["method"] == "roots/list"
                    else {"action": "accept", "content": {"name": "Ada"}}
                )
                self.at((node + 1) % 3).respond(message, result).read()
            elif "id" in message:
                return message
        raise Premise(f"the stream ended without a response: {self.received}")

    def is_ready(self, node):
        try:
            connection = self.at(node).open_connection()
            connection.request("GET", "/readyz")
            return connection.getresponse().status == 200
        except OSError:
            return False

    def stream(self, node):
        """Open the session's standalone SSE stream."""
        return self.at(node).send("GET")

    def has_progress_from(self, pid):
        """Return whether this process has sent a progress notification."""
        return any(
            message.get("params", {}).get("message") == str(pid) for message in self.received
        )

    def tools(self, node):
        response = self.listen(node, self.request(node, "tools/list"))
        return [tool["name"] for tool in response["result"]["tools"]]

    def texts(self, node, name, **arguments):
        """Call a tool and return its text parts or its error message. Expects the node to have a quorum."""
        response = self.request(
            node, "tools/call", name=name, arguments=arguments, _meta={"progressToken": 7}
        )
        response = self.listen(node, response)
        if "result" in response:
            return [part["text"] for part in response["result"]["content"]]
        message = response["error"]["message"]
        premise("this node is fenced" not in message, message)
        return [message]


class Call:
    """A tool call whose event stream can be resumed at any node. Waits for its journal, unless journaled is false."""

    def __init__(self, lab, client, tool, node=0, journaled=True, **arguments):
        self.lab, self.client = lab, client
        self.stream = client.request(node, "tools/call", name=tool, arguments=arguments)
        self.last_event = None
        self.next_data()
        while journaled and self.has_restart_id():
            self.next_data()

    def has_restart_id(self):
        return (self.last_event or "").startswith("r-")

    def next_data(self):
        for event in sse.events(self.stream, timeout_s=30):
            self.last_event = event.get("id", self.last_event)
            if "data" in event:
                return event["data"]
        raise Premise("the stream ended")  # a fenced node closes its streams

    def next_message(self):
        return json.loads(wait_until(self.next_data, 30, "a message arrives"))

    def resume(self, node=0):
        assert self.last_event is not None
        self.stream.close()
        self.stream = self.lab.send(
            node, "GET", None, self.client.headers | resumption(self.last_event)
        )


def assert_error(message, code, text):
    assert (
        message.get("error", {}).get("code") == code and text in message["error"]["message"]
    ), message
