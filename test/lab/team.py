"""Users with API keys, for tests.

    with Gateway(3, good=python("good", prefix="")) as lab:
        lab.settings.update(team.SETTINGS)
        node = lab.serve("good").nodes[0]
        alice = team.User(node, "alice", groups="dev").initialize()
        alice.call("remember", word="a")

Sessionless requests need upstreams whose "state" is not per session.
"""

from lab import WAIT_TIMEOUT_S
from mcp import PORT
from mcp_client import McpClient

SETTINGS = {"ERLMCP_MCP_API_KEYS": "true"}


def create_key(node, user, **options):
    """Return a new key. The options are groups, scopes and expires."""
    return node.admin(
        "key",
        "create",
        "--user",
        user,
        *(word for name, value in options.items() for word in (f"--{name}", value)),
    ).text


class NodeClient(McpClient):
    """A client whose self.node is a node of a Lab. It uses TLS if the lab does."""

    timeout_s = WAIT_TIMEOUT_S

    def __init__(self, node, version=None, key=None, path="/mcp", **options):
        super().__init__(path, version, key, **options)
        self.node = node

    def open_connection(self):
        lab = self.node.lab
        return lab.connect(lab.fabric.address(self.node.host), PORT, self.timeout_s)


class User(NodeClient):
    """A client with its own key. Requests are sessionless until initialize(), and go to self.node."""

    def __init__(self, node, name, key=None, **options):
        super().__init__(node, key=key or create_key(node, name, **options))
        self.name = name
