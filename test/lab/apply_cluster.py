"""A cluster for tests of `erlmcp-admin apply`, and the exit codes of that command."""

import json
import pathlib
import tempfile

from audit import Audited
from catalog import upstream
from gateway import Gateway, NO_REVISION, processes
from lab import wait_until

REJECTED, UNAVAILABLE, UNSUPPORTED, UNKNOWN, CONFLICT = range(1, 6)


def allow(*users):
    return {"rules": [{"users": list(users), "upstreams": ["*"]}]}


class Cluster(Audited, Gateway):
    """Its servers file has a literal value, so it adopts no revision by itself."""

    def __init__(self, n_nodes=3, **settings):
        self.notes = upstream("notes", settings=NO_REVISION)
        super().__init__(n_nodes, notes=self.notes)
        self.enable_audit(
            ERLMCP_MCP_API_KEYS="true", ERLMCP_MCP_RULES_FILE=self.save(allow("ann")), **settings
        )
        self.gate = pathlib.Path(self.directory, "gate")

    def save(self, document):
        with tempfile.NamedTemporaryFile(
            "w", dir=self.directory, suffix=".json", delete=False
        ) as file:
            file.write(document if isinstance(document, str) else json.dumps(document))
        return file.name

    def servers(self, **added):
        return "--servers", self.save({"mcpServers": {"notes": self.notes, **added}})

    def rules(self, *users):
        return "--rules", self.save(allow(*users))

    def gated(self):
        """Return the arguments that add a server whose trial lasts until self.gate exists."""
        script = f'for i in $(seq 600); do [ -e {self.gate} ] && exec "$@"; sleep 0.2; done'
        return self.servers(
            slow={
                **self.notes,
                "command": "sh",
                "args": ["-c", script, "on-trial", self.notes["command"], *self.notes["args"]],
            }
        )

    def wait_trials(self, count):
        wait_until(
            lambda: len(processes("on-trial", self)) == count, 45, f"{count} trial processes"
        )


def history(node):
    return [entry["number"] for entry in json.loads(node.admin("history", "--json").stdout)]
