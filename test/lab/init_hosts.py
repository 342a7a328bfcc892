"""Three hosts from `erlmcp init`, each with its node and HAProxy.

    with InitHosts() as lab, lab.on_bridge():
        lab.serve()
        lab.isolate(lab.nodes[0])

A partition separates the hosts, but the client still reaches each of them.
"""

import contextlib
import http.client
import json
import os
import pathlib
import pwd
import re
import shutil
import socket
import subprocess
import sys
from unittest import SkipTest

import certificates
import fabric
from lab import WAIT_TIMEOUT_S, Lab, Log, Node, server_path, wait_until
from mcp_client import McpClient

REQUEST_ERRORS = (OSError, ValueError, http.client.HTTPException)
SERVER = {
    "command": sys.executable,
    "args": [server_path("mcp_server.py"), "good"],
    "state": "shared",
    "sandbox": False,
}


def require_programs(*programs):
    for program in programs:
        if not shutil.which(program):
            raise SkipTest(f"{program} is not installed")
    if reason := fabric.why_no_namespaces():
        raise SkipTest(reason)
    try:
        subprocess.run(["true"], user=pwd.getpwnam("haproxy").pw_uid, check=True)
    except (KeyError, OSError):
        raise SkipTest("HAProxy needs root to change its user") from None


class Client(McpClient):
    """A client with a new connection for each request."""

    timeout_s = 2  # a connection to an address that no host has would hang

    def __init__(self, address, authority, key):
        super().__init__(f"https://{address}/mcp", key=key)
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


class ClientOfHost(Client):
    """A client of the public name, which always chooses one host's address for it."""

    timeout_s = WAIT_TIMEOUT_S

    def __init__(self, host):
        super().__init__(host.lab.public_name, host.lab.authority, host.lab.key)
        self.address = host.lab.fabric.address(host.host)

    def open_connection(self):
        connection = super().open_connection()
        connection.auto_open = False
        plain = socket.create_connection((self.address, 443), self.timeout_s)
        connection.sock = self.tls.wrap_socket(plain, server_hostname=self.node)
        return connection


class Host(Node):
    """A node that has only the settings from `erlmcp init`, and its HAProxy."""

    def __init__(self, lab, host):
        super().__init__(lab, host)
        self.proxy_log = Log(os.path.join(lab.directory, f"haproxy{host}.log"))
        self.proxy = None

    def environment(self):
        return {**os.environ, "ERLMCP_DIR": str(self.lab.team / self.lab.fabric.address(self.host))}

    def passes_all_checks(self):
        """Return whether this host's HAProxy reaches every node and every other HAProxy."""
        address = self.lab.fabric.address(self.host)
        with contextlib.closing(http.client.HTTPConnection(address, 8405, 10)) as connection:
            connection.request("GET", "/metrics?scope=server")
            metrics = connection.getresponse().read().decode()
        pattern = r'(?m)^haproxy_server_status\{proxy="(?:nodes|hosts|anybody)".*state="UP"\} 1$'
        return len(re.findall(pattern, metrics)) == 3 * len(self.lab.nodes)

    def refuses_clients(self):
        try:
            socket.create_connection((self.lab.fabric.address(self.host), 443)).close()
        except (ConnectionRefusedError, ConnectionResetError):
            return True
        return False


class InitHosts(Lab):
    """Creating one skips the test if this machine cannot run the hosts."""

    host_class = Host
    public_name = "mcp.example.com"
    needed_programs = ("haproxy", "openssl")

    def __init__(self):
        require_programs(*self.needed_programs)
        super().__init__(3)
        self.nodes = [self.host_class(self, host) for host in self.fabric.hosts()]
        self.team = pathlib.Path(self.directory, "team")
        self.authority = certificates.Authority(self.team / "ca")
        self.daemons = []
        self.key = None

    def init(self, *arguments):
        return fabric.run(self.program("erlmcp"), "init", str(self.team), *arguments)

    def serve(self):
        """Start everything, and create self.key. Call it on the bridge."""
        servers = pathlib.Path(self.directory, "mcp.json")
        servers.write_text(json.dumps({"mcpServers": {"good": SERVER}}))
        addresses = [self.fabric.address(host) for host in self.fabric.hosts()]
        self.init("--config", str(servers), "--name", self.public_name, *addresses)
        self.start()
        for node in self.nodes:
            node.proxy = self.start_daemon(
                node, "haproxy", "-W", "-db", "-f", self.team / "haproxy/haproxy.cfg"
            )
        self.key = wait_until(self.create_key, WAIT_TIMEOUT_S, "a key")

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
        return self.daemons[-1]

    def close(self):
        super().close()  # kills all processes in the namespaces
        for daemon in self.daemons:
            daemon.wait()
