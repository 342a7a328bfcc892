"""A cluster in front of upstream servers."""

import json
import os
import re
import secrets

from lab import STARTUP_POLL_S, Lab, build_directory, server_path, wait_until
from mcp import PORT
from stdio_client import StdioClient

ERLMCP = os.path.join(build_directory(), "src", "cmd", "erlmcp")
SERVER = server_path("mcp_server.py")
# Entry settings with which each node keeps serving its own files, unless the cluster has a secrets key.
# The value is no secret, so `apply` accepts it.
NO_REVISION = {"env": {"FOLLOWS_FILES": "yes"}}
KEY_SETTING = "ERLMCP_SECRETS_KEY_FILE"
REJECTED = 1  # an exit code of apply


def can_seed(node):
    settings = node.environment()
    return node.release == "erlmcp" and settings.get("ERLMCP_MCP_SERVERS_FILE")


def apply_edit(nodes, part, path):
    """Put an edited file in force, without trials. Nodes that have no revision follow the file by themselves."""
    running = [node for node in nodes if node.running()]
    # A node that has just started may serve before its status shows the revision.
    if any(node.is_seeded or node.status().get("revision") for node in running):

        def is_applied(node):
            done = node.run("erlmcp-admin", "apply", "--force", f"--{part}", path)
            assert done.returncode != REJECTED, done
            return done.returncode == 0

        wait_until(lambda: any(map(is_applied, running)), 60, f"the {part} are applied")


def has_literal_secret(value, in_secret_key=False):
    """Return whether a servers document has a value that `apply` stores only with a secrets key."""
    if isinstance(value, dict):
        keys = "env", "headers", "discovery", "clientSecret"
        return any(
            has_literal_secret(one, in_secret_key or key in keys) for key, one in value.items()
        )
    if not in_secret_key or value is None or isinstance(value, bool):
        return False
    return not re.fullmatch(r"|[01]|yes|(Bearer )?\$\{(?!.*:-).*\}", str(value))


def python(kind, **settings):
    return {"command": "python3", "args": [SERVER, kind], **settings}


class Gateway(Lab):
    """A cluster configured with the given upstreams. Like one in production, it serves a revision."""

    follows_files = False  # if true, serve() neither waits for a revision nor creates one
    edited_while_stopped = False  # serve() must apply the servers file
    mode = "loopback"  # its clients are on this host

    def __init__(self, n_nodes=1, /, **servers):
        super().__init__(n_nodes, mode=self.mode)
        self.file = os.path.join(self.directory, "servers.json")
        self.settings.update(ERLMCP_MCP_SERVERS_FILE=self.file, LAB=self.directory)
        for server in servers.values():
            self.follows_files |= NO_REVISION["env"].items() <= server.get("env", {}).items()
            server["env"] = {**server.get("env", {}), "LAB": "${LAB}"}
        with open(self.file, "w", encoding="utf-8") as file:
            json.dump({"mcpServers": servers}, file)
        self.url = ",".join(
            f"http://{self.fabric.address(node.host)}:{PORT}/mcp" for node in self.nodes
        )
        self.log = self.nodes[0].log

    def serve(self, *up):
        """Start the nodes, and wait for the first revision and the named upstreams' tools."""
        is_new = not self.log.text()
        if is_new and not self.follows_files and self.needs_secrets_key():
            self.with_secrets_key()
        self.start()
        if is_new and self.settings.get(KEY_SETTING):
            wait_until(
                lambda: any(node.log.grep("now encrypts with") for node in self.nodes),
                60,
                "the cluster has chosen its secrets key",
            )
        if self.edited_while_stopped:
            self.edited_while_stopped = False
            apply_edit(self.nodes, "servers", self.file)
        self.wait_listed(*up)
        if not self.follows_files and all(map(can_seed, self.nodes)):
            self.seed_revision()
        if self.nodes[0].is_seeded:
            self.wait_adopted()
            self.wait_started()
        return self

    def needs_secrets_key(self):
        """Return whether the servers file cannot become a revision for lack of a key."""
        if any(KEY_SETTING in node.environment() for node in self.nodes):
            return False
        try:
            with open(self.file, encoding="utf-8") as file:
                return has_literal_secret(json.load(file))
        except (OSError, ValueError):
            return False

    def with_secrets_key(self):
        """Give an unstarted cluster a secrets key, so that literal secrets can be applied."""
        path = self.settings[KEY_SETTING] = os.path.join(self.directory, "lab-secrets.key")
        with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="utf-8") as file:
            print(secrets.token_urlsafe(32), file=file)
        return self

    def following_files(self):
        """Make this a cluster for tests of what happens before the first revision."""
        self.follows_files = True
        return self

    def seed_revision(self):
        """Wait until the files are adopted, or apply them where that needs an operator. Invalid or differing files are left."""
        first = self.nodes[0]

        def is_settled():
            status = first.wait_status()
            files = status.get("files", "")
            first.is_seeded = bool(status.get("revision"))
            if first.is_seeded or re.search("invalid|differs|lacks", files):
                return True
            if len(self.nodes) > 1 and ("literal" not in files or "not reported" in files):
                return False
            done = first.run(
                "erlmcp-admin",
                "apply",
                "--force",
                "--servers",
                first.environment()["ERLMCP_MCP_SERVERS_FILE"],
            )
            first.is_seeded = done.returncode == 0
            return done.returncode in (0, REJECTED)

        wait_until(is_settled, 60, "the first revision", STARTUP_POLL_S)

    def wait_adopted(self):
        wait_until(
            lambda: all(node.wait_status().get("revision") for node in self.nodes),
            60,
            "the files are adopted",
            STARTUP_POLL_S,
        )

    def stdio_client(self):
        return StdioClient(ERLMCP, "stdio", "--connect", self.url)


def processes(word, lab):
    """Return the PIDs of the lab's upstream processes whose command line contains `word`."""
    found = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        try:
            with open(f"/proc/{pid}/environ", encoding="utf-8") as environ, open(
                f"/proc/{pid}/cmdline", encoding="utf-8"
            ) as command:
                if f"LAB={lab.directory}" in environ.read().split("\0") and word in command.read():
                    found.append(int(pid))
        except OSError:
            pass
    return found


class BridgedGateway(Gateway):
    """A gateway cluster with one host per node, so that admin commands work as in production."""

    mode = "bridge"


class WiredGateway(Gateway):
    """Its links can be delayed and made to lose packets."""

    mode = "wire"


def rewrite(lab, **servers):
    """Replace the servers file by renaming, as editors do, and put it in force."""
    with open(lab.file + ".new", "w", encoding="utf-8") as file:
        json.dump({"mcpServers": servers}, file)
    os.replace(lab.file + ".new", lab.file)
    lab.edited_while_stopped = bool(lab.nodes[0].log.text()) and not any(
        node.running() for node in lab.nodes
    )
    apply_edit(lab.nodes, "servers", lab.file)
