"""The deployment behind the sets in test/stored, for the script that records one and for their test.

Stored data names its node, its identity provider and its upstreams, so those have fixed addresses.
"""

import contextlib
import hashlib
import json
import pathlib
import re

from lab import TOP, WAIT_TIMEOUT_S, server_source, wait_until
from oauth_servers import OpenIdProvider, ProtectedUpstream
from scrape import Metrics
from sign_in_cluster import CLIENT_ID, CLIENT_SECRET, SignInCluster

SETS = pathlib.Path(TOP, "test/stored")
HOST, FIRST_PORT = "127.61.0.1", 28461


def listen(server_class, port):
    """Start a fake server at its fixed address, once no other run of the tests uses that."""

    def start():
        with contextlib.suppress(OSError):
            return server_class(host=HOST, port=port, token_lifetime_s=86400)

    return wait_until(start, 10 * WAIT_TIMEOUT_S, f"{HOST}:{port} is free")


def script(name, **entry):
    return {"command": "python3", "args": ["${SCRIPTS}/" + name], "state": "user", **entry}


def first_home_name(homes, upstream, principal):
    """Return the name that releases up to 0.10.0 give a user's home in the directory `homes`."""
    key = f"{homes}\n{len(upstream)}:{upstream}principal\n{principal}"
    return hashlib.sha256(key.encode()).hexdigest()[:24]


def table_names(tree):
    """Return the tables that a source tree declares. Metrics have only those that a node has used.

    No set can have `restored`, whose only row exists while the cluster refuses all clients.
    """
    declarations = pathlib.Path(tree, "src/replication/table/list.h").read_text("utf-8")
    names = set(re.findall(r"^\tX\((\w+),", declarations, re.MULTILINE))
    assert "api_keys" in names
    return names - {"restored"}


class StoredCluster(SignInCluster):
    """Nodes with every feature that stores something. Users connect to `notes` and `mail`."""

    def __init__(self, n_nodes=1):
        with contextlib.ExitStack() as stack:
            provider, self.notes, self.mail = (
                stack.enter_context(listen(kind, FIRST_PORT + number))
                for number, kind in enumerate([OpenIdProvider, *[ProtectedUpstream] * 2])
            )
            super().__init__(
                n_nodes,
                provider=False,
                notes={"url": self.notes.url},
                mail={"url": self.mail.url},
                tracker=script(
                    "env_server.py", env={"TOKEN": "${user:secret}", "WHO": "${user:name}"}
                ),
                notebook=script("notebook_server.py"),
            )
            self.resources.enter_context(stack.pop_all())
        self.provider = provider
        provider.add_client(CLIENT_ID, CLIENT_SECRET, self.public_url + "/sign-in/callback")
        self.use_provider(provider.issuer)

        self.member = self.nodes[0]
        self.homes = pathlib.Path(self.member.data, "homes")
        for node in self.nodes:
            suffix = "" if node is self.member else node.host
            address = f"{HOST.removesuffix('.1')}.{node.host}"
            audit_log = pathlib.Path(self.directory, f"audit{suffix}", "audit.log")
            audit_log.parent.mkdir()
            node.name = f"stored{suffix}@{address}"
            node.settings.update(ERLMCP_DIST_INTERFACE=address, ERLMCP_AUDIT_LOG=str(audit_log))
        scripts = pathlib.Path(self.directory, "scripts")
        scripts.mkdir()
        for name in "env_server.py", "notebook_server.py":
            (scripts / name).write_text(server_source(name), "utf-8")
        self.settings.update(SCRIPTS=str(scripts), ERLMCP_UPSTREAM_SANDBOX="on")

    def admin(self, *arguments, node=None):
        """Run the erlmcp-admin of the node's release, and return its output."""
        node = node or self.member
        done = node.shell(self.program(node.release + "-admin"), *arguments)
        assert done.returncode == 0, done
        return done.stdout

    def notebooks(self, user):
        """Return the user's homes that have notes, on all nodes, as `home list` describes them."""
        return [
            {**home, "node": node.name, "notes": notes.read_text("utf-8")}
            for node in self.nodes
            for home in json.loads(self.admin("home", "list", user, "--json", node=node))
            if home.get("node", node.name) == node.name
            and (notes := pathlib.Path(home["path"], "notes")).exists()
        ]

    def report(self, command):
        """Return the values that a command prints with --json, which may be one on each line."""
        output, values = self.admin(*command.split(), "--json").strip(), []
        while output:
            value, end = json.JSONDecoder().raw_decode(output)
            values.append(value)
            output = output[end:].lstrip()
        return values

    def rows(self):
        """Return the number of rows in each table."""
        return {
            name.removeprefix("table_").removesuffix("_rows"): int(count)
            for ((_, name),), count in Metrics(self.member).samples["erlmcp_limit_in_use"].items()
            if name.startswith("table_") and name.endswith("_rows")
        }

    def shift_clock(self, seconds):
        clock = pathlib.Path(self.directory, "clock")
        clock.write_text(str(int(seconds)), "ascii")
        self.settings.update(LD_PRELOAD=self.preloadable("libwallclock.so"), WALLCLOCK=str(clock))
