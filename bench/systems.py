"""Start and stop the benchmarked systems on lab hosts."""

import json
import os
import re
import shutil
import signal
import subprocess
import tempfile

import fabric
from lab import Lab, wait_until

ETCD_PORT = 2379
ETCD_PEER_PORT = 2380


class Servers:
    """The processes of one system on a private network. They exit with the benchmark."""

    def __init__(self, n_nodes, network=fabric.Bridge):
        self.fabric = network(n_nodes)
        self.directory = tempfile.mkdtemp(prefix=f"erlmcp-bench-{os.getpid()}-")
        self.processes = []

    def data(self, host):
        path = os.path.join(self.directory, f"data{host}")
        os.makedirs(path, exist_ok=True)
        return path

    def spawn(self, host, *argv):
        with open(os.path.join(self.directory, f"log{host}"), "ab") as log:
            process = subprocess.Popen(
                self.fabric.command(host, *argv),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                preexec_fn=fabric.die_with_parent,
            )
        self.processes.append(process)
        return process

    def observer(self, *argv):
        """Return the command line that runs argv on the clients' host."""
        return self.fabric.command(0, *argv)

    def close(self):
        for process in self.processes:
            process.send_signal(signal.SIGTERM)
        for process in self.processes:
            try:
                process.wait(10)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()
        self.fabric.close()
        shutil.rmtree(self.directory, ignore_errors=True)

    def __enter__(self):
        return self

    def __exit__(self, *_what):
        self.close()


class Etcd(Servers):
    """etcd with default settings: an acknowledged write is durable on a quorum."""

    def __init__(self, n_nodes, network, flags):
        super().__init__(n_nodes, network)
        urls = {host: f"http://{self.fabric.address(host)}" for host in self.fabric.hosts()}
        members = ",".join(f"m{host}={url}:{ETCD_PEER_PORT}" for host, url in urls.items())
        for host, url in urls.items():
            self.spawn(
                host,
                "etcd",
                "--name",
                f"m{host}",
                "--data-dir",
                self.data(host),
                "--listen-client-urls",
                f"{url}:{ETCD_PORT}",
                "--advertise-client-urls",
                f"{url}:{ETCD_PORT}",
                "--listen-peer-urls",
                f"{url}:{ETCD_PEER_PORT}",
                "--initial-advertise-peer-urls",
                f"{url}:{ETCD_PEER_PORT}",
                "--initial-cluster",
                members,
                *flags,
            )
        wait_until(self.find_leader, 30, "etcd has a leader")

    @staticmethod
    def version():
        return subprocess.run(
            ["etcd", "--version"], capture_output=True, text=True, check=True
        ).stdout.split()[2]

    def is_leader(self, host):
        done = subprocess.run(
            self.observer(
                "python3",
                "-c",
                "import sys, urllib.request as u;"
                "sys.stdout.write(u.urlopen(sys.argv[1], timeout=2).read().decode())",
                f"http://{self.fabric.address(host)}:{ETCD_PORT}/metrics",
            ),
            capture_output=True,
            text=True,
            check=False,
        )
        return re.search(r"^etcd_server_is_leader 1$", done.stdout, re.M)

    def find_leader(self):
        return next((host for host in self.fabric.hosts() if self.is_leader(host)), None)


class Erlmcp:
    """An erlmcp cluster: an acknowledged write is durable on a quorum."""

    name = "erlmcp"

    def __init__(self, n_nodes, build, audit=False, **settings):
        self.lab = Lab(n_nodes, build=build, **settings)
        for node in self.lab.nodes if audit else ():
            node.settings["ERLMCP_AUDIT_LOG"] = os.path.join(
                self.lab.directory, f"audit{node.host}.jsonl"
            )
        self.lab.start()
        self.leader = self.lab.leader()

    def pids(self):
        return [node.pid() for node in self.lab.nodes]

    def observer(self, *argv):
        return self.lab.fabric.command(0, *argv)

    def version(self):
        return self.leader.run("erlmcp", "version").stdout.split()[-1]

    def close(self):
        self.lab.close()

    def __enter__(self):
        return self

    def __exit__(self, *_what):
        self.close()


def load(system, program, clients, *options, timeout):
    """Run the load generator against a system and return its parsed output."""
    host, port = system.target()
    argv = [program, "--clients", str(clients), *system.options, *options]
    for pid in system.pids():
        argv += ["--pid", str(pid)]
    done = subprocess.run(
        system.observer(*argv, system.protocol, host, str(port)),
        capture_output=True,
        text=True,
        timeout=timeout,
        check=False,
    )
    if done.returncode != 0:
        raise RuntimeError(f"{system.name}: {done.stderr.strip()}")
    return json.loads(done.stdout)
