"""Three hosts from `erlmcp init`, each with its node, HAProxy and the keepalived of the manual.

    with FloatingHosts() as lab, lab.on_bridge():
        lab.serve()
        lab.isolate(lab.wait_settled())
        lab.wait_served()

A partition also drops VRRP, but the client still reaches every host. The client finds the floating
address with ARP, so it follows keepalived's announcements as a real one does.
"""

import os
import pathlib

import fabric
import guides
from init_hosts import Client, Host, InitHosts
from lab import WAIT_TIMEOUT_S, Log, wait_until

ADDRESS = fabric.NET + "100"
EXAMPLE_ADDRESS = "192.0.2.10"


def documented_configuration():
    (example,) = guides.blocks(
        "guides/load-balancers.md", "text", "Avoiding a single load balancer"
    )
    return example


class FloatingHost(Host):
    """A host, and the state of its keepalived."""

    def __init__(self, lab, host):
        super().__init__(lab, host)
        self.vrrp_log = Log(os.path.join(lab.directory, f"keepalived{host}.log"))

    def vrrp_states(self):
        """Return the states that keepalived has entered so far: BACKUP, MASTER or FAULT."""
        lines = self.vrrp_log.grep(r"Entering \w+ STATE")
        return [line.partition("Entering ")[2].split()[0] for line in lines]

    def vrrp_state(self):
        states = self.vrrp_states()
        return states[-1] if states else None

    def has_address(self):
        return f" {ADDRESS}/" in self.lab.fabric.on(self.host, "ip", "-o", "address")


class FloatingHosts(InitHosts):
    host_class = FloatingHost
    needed_programs = (*InitHosts.needed_programs, "keepalived", "curl")
    public_name = ADDRESS
    client = None

    def serve(self):
        """Start everything, and open the session of self.client. Call it on the bridge."""
        super().serve()
        configuration = pathlib.Path(self.directory, "keepalived.conf")
        configuration.write_text(documented_configuration().replace(EXAMPLE_ADDRESS, ADDRESS))
        for node in self.nodes:
            self.start_daemon(
                node,
                *("keepalived", "--dont-fork", "--log-console", "--no-syslog"),
                f"--use-file={configuration}",
                f"--pid={self.directory}/keepalived{node.host}.pid",
                f"--vrrp_pid={self.directory}/vrrp{node.host}.pid",
            )
        self.client = Client(ADDRESS, self.authority, self.key)
        wait_until(self.client.try_initialize, WAIT_TIMEOUT_S, f"{ADDRESS} opens a session", 0.1)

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
