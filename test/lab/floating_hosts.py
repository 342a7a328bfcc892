"""Three hosts from `erlmcp init`, each with its node, HAProxy and the keepalived of the manual.

    with FloatingHosts() as lab, lab.on_bridge():
        lab.serve()
        lab.isolate(lab.wait_settled())
        lab.wait_served()

A partition also drops VRRP, but the client still reaches every host. The client finds the floating
address with ARP, so it follows keepalived's announcements as a real one does.
"""

import http.client
import json
import os
import pathlib
import pwd
import shutil
import subprocess
import sys
from unittest import SkipTest

import certificates
import fabric
import guides
from lab import WAIT_TIMEOUT_S, Lab, Log, Node, server_path, wait_until
from mcp_client import McpClient

ADDRESS = fabric.NET + "100"
EXAMPLE_ADDRESS = "192.0.2.10"
REQUEST_ERRORS = (OSError, ValueError, http.client.HTTPException)
SERVER = {
    "command": sys.executable,
    "args": [server_path("mcp_server.py"), "good"],
    "state": "shared",
    "sandbox": False,
}


def documented_configuration():
    (example,) = guides.blocks(
        "guides/load-balancers.md", "text", "Avoiding a single load balancer"
    )
    return example


def require_programs():
    for program in ("keepalived", "haproxy", "curl", "openssl"):
        if not shutil.which(program):
            raise SkipTest(f"{program} is not installed")
    if reason := fabric.why_no_namespaces():
        raise SkipTest(reason)
    try:
        subprocess.run(["true"], user=pwd.getpwnam("haproxy").pw_uid, check=True)
    except (KeyError, OSError):
        raise SkipTest("HAProxy and keepalived need root to change their user") from None


class Client(McpClient):
    """A client of the floating address."""

    timeout_s = 2  # a connection to an address that no host has would hang

    def __init__(self, authority, key):
        super().__init__(f"https://{ADDRESS}/mcp", key=key)
        self.tls = authority.client_context()

    def open_connection(self):
        return http.client.HTTPSConnection(self.node, timeout=self.timeout_s, context=self.tls)

    def try_initialize(self):
        """Open a session, and return whether that succeeded."""
        try:
            return bool(self.initialize())
        except (AssertionError, *REQUEST_ERRORS):
            return False

    def is_served(self):
        """Return whether a tool call succeeds."""
        try:
            response = self.request("tools/call", name="good_remember", arguments={"word": "a"})
        except REQUEST_ERRORS:
            return False
        return "result" in response and not response["result"].get("isError")


class Host(Node):
    """A node that has only the settings from `erlmcp init`, and the state of its keepalived."""

    def __init__(self, lab, host):
        super().__init__(lab, host)
        self.vrrp_log = Log(os.path.join(lab.directory, f"keepalived{host}.log"))

    def environment(self):
        return {**os.environ, "ERLMCP_DIR": str(self.lab.team / self.lab.fabric.address(self.host))}

    def vrrp_states(self):
        """Return the states that keepalived has entered so far: BACKUP, MASTER or FAULT."""
        lines = self.vrrp_log.grep(r"Entering \w+ STATE")
        return [line.partition("Entering ")[2].split()[0] for line in lines]

    def vrrp_state(self):
        states = self.vrrp_states()
        return states[-1] if states else None

    def has_address(self):
        return f" {ADDRESS}/" in self.lab.fabric.on(self.host, "ip", "-o", "address")


class FloatingHosts(Lab):
    """Creating one skips the test if this machine cannot run the hosts."""

    def __init__(self):
        require_programs()
        super().__init__(3)
        self.nodes = [Host(self, host) for host in self.fabric.hosts()]
        self.team = pathlib.Path(self.directory, "team")
        self.authority = certificates.Authority(self.team / "ca")
        self.daemons = []
        self.client = None

    def serve(self):
        """Start everything, and open the session of self.client. Call it on the bridge."""
        servers = pathlib.Path(self.directory, "mcp.json")
        servers.write_text(json.dumps({"mcpServers": {"good": SERVER}}))
        fabric.run(
            *(self.program("erlmcp"), "init", str(self.team), "--config", str(servers)),
            *("--name", ADDRESS, *map(self.fabric.address, self.fabric.hosts())),
        )
        self.start()
        configuration = pathlib.Path(self.directory, "keepalived.conf")
        configuration.write_text(documented_configuration().replace(EXAMPLE_ADDRESS, ADDRESS))
        for node in self.nodes:
            self.start_daemon(node, "haproxy", "-db", "-f", self.team / "haproxy/haproxy.cfg")
            self.start_daemon(
                node,
                *("keepalived", "--dont-fork", "--log-console", "--no-syslog"),
                f"--use-file={configuration}",
                f"--pid={self.directory}/keepalived{node.host}.pid",
                f"--vrrp_pid={self.directory}/vrrp{node.host}.pid",
            )
        self.client = Client(self.authority, wait_until(self.create_key, WAIT_TIMEOUT_S, "a key"))
        wait_until(self.client.try_initialize, WAIT_TIMEOUT_S, f"{ADDRESS} opens a session", 0.1)

    def create_key(self):
        """Return a new key, or None if an election has interrupted the command."""
        done = self.nodes[0].admin("key", "create", "--user", "ann", "--groups", "dev", code=None)
        return done.text if done.returncode == 0 else None

    def start_daemon(self, node, program, *arguments):
        with open(os.path.join(self.directory, f"{program}{node.host}.log"), "ab") as log:
            self.daemons.append(
                subprocess.Popen(
                    self.fabric.command(node.host, program, *arguments),
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                    env={"PATH": os.environ["PATH"]},  # as a service, curl has no proxy
                    preexec_fn=fabric.die_with_parent,
                )
            )

    def close(self):
        super().close()  # kills all processes in the namespaces
        for daemon in self.daemons:
            daemon.wait()

    def holders(self):
        return [node for node in self.nodes if node.has_address()]

    def wait_served(self):
        wait_until(self.client.is_served, WAIT_TIMEOUT_S, f"a call to {ADDRESS} succeeds", 0.1)

    def wait_settled(self):
        """Wait until all hosts are healthy and one has the address, and return that one."""

        def only_holder():
            states = {node: node.vrrp_state() for node in self.nodes}
            if sorted(map(str, states.values())) != ["BACKUP", "BACKUP", "MASTER"]:
                return None
            return next((node for node in self.holders() if states[node] == "MASTER"), None)

        self.wait_ready()
        holder = wait_until(only_holder, WAIT_TIMEOUT_S, "one host has the address", 0.1)
        self.wait_served()
        return holder

    def make_leader(self, node):
        def leads():
            if self.leader() is node:
                return True
            node.admin("cluster", "transfer-leader", node.name, code=None)
            return False

        wait_until(leads, WAIT_TIMEOUT_S, f"{node} leads")
