"""The Kubernetes cluster of the tests: a private one (up.sh), or a disposable one named explicitly.

    KUBE_CONTEXT    a kubeconfig context to use instead of a private cluster
    KUBE_LOAD       with KUBE_CONTEXT: a command that imports the image archive appended to it

kubectl and helm see only a kubeconfig written for this run, never the user's current context.
"""

import atexit
import contextlib
import json
import os
import pathlib
import shlex
import subprocess
import tempfile
import time
from unittest import SkipTest

import images

HERE = pathlib.Path(__file__).resolve().parent
TOP = HERE.parent.parent
TOOLS = TOP / os.environ.get(
    "KUBERNETES_TOOLS", os.path.join(os.environ.get("BUILD", "build"), "kubernetes")
)
CONTROLLERS = (
    "cpu",
    "cpuacct",
    "cpuset",
    "memory",
    "devices",
    "freezer",
    "blkio",
    "pids",
)  # as in up.sh
WAIT_S = 300

# Runs when its standard input closes, that is, when the test process ends for any reason.
CLEANUP = """\
read -r _
[ ! -e "$1/undo" ] || sh "$1/undo"
[ ! -e "$1/cluster/cgroups" ] || "$2/down.sh" "$1/cluster" || exit
rm -rf "$1"
"""


def wait_for(condition, what, seconds=WAIT_S):
    """Poll until the condition returns a true value, and return that."""
    end = time.monotonic() + seconds
    while not (value := condition()):
        assert time.monotonic() < end, f"timed out waiting until {what}"
        time.sleep(0.5)
    return value


def check_prerequisites(private):
    """Raise Skip if this machine cannot run the tests."""
    if (TOOLS / "unavailable").exists():
        raise SkipTest((TOOLS / "unavailable").read_text())
    if not (TOOLS / "installed").exists():
        raise SkipTest("Kubernetes is not installed: tools/deps/kubernetes.sh")
    if not private:
        return
    if os.geteuid() != 0:
        raise SkipTest("a private Kubernetes cluster requires root")
    if not all(
        os.access(f"/sys/fs/cgroup/{name}/tasks", os.W_OK)
        and not os.path.islink(f"/sys/fs/cgroup/{name}")
        for name in CONTROLLERS
    ):
        raise SkipTest(
            "a private Kubernetes cluster requires cgroup v1 with writable, separately mounted controllers"
        )
    probe = subprocess.run(
        [
            "unshare",
            "-nmuipCf",
            "--mount-proc",
            "sh",
            "-c",
            "ip link add probe type bridge && nft add table ip probe && grep -qw overlay /proc/filesystems"
            " && test -e /proc/sys/net/bridge/bridge-nf-call-iptables",
        ],
        capture_output=True,
        text=True,
        check=False,
    )
    if probe.returncode != 0:
        raise SkipTest(
            f"a private Kubernetes cluster requires namespaces, nftables, overlayfs and br_netfilter {probe.stderr}"
        )


class Cluster:
    """A running cluster with the test images. Everything is removed when this process ends."""

    def __init__(self, nodes, dns_ttl):
        context = os.environ.get("KUBE_CONTEXT")
        self.private = not context
        check_prerequisites(self.private)
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="erlmcp-kubernetes-"))
        self.environment = {
            **os.environ,
            "PATH": f"{TOOLS}/bin:{os.environ['PATH']}",
            "KUBERNETES_TOOLS": str(TOOLS),
        }
        self.prefix = []
        self.cleaner = subprocess.Popen(
            ["sh", "-c", CLEANUP, "cleanup", self.directory, HERE],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            start_new_session=True,
            env={**self.environment, "KUBECONFIG": str(self.directory / "kubeconfig")},
        )
        atexit.register(self.cleaner.communicate)
        try:
            self.archives = {
                name: images.write(name, os.environ["LAB_BUILD"], self.directory)
                for name in ("erlmcp", "haproxy", "clients")
            }
        except images.image.Missing as error:
            raise SkipTest(error) from error
        if self.private:
            self.start(nodes, dns_ttl)
        else:
            self.attach(context)

    def start(self, nodes, dns_ttl):
        # up.sh holds the cleaner's pipe open, so the cleanup cannot overtake it.
        starting = self.spawn(
            "env",
            f"DNS_TTL={dns_ttl}",
            HERE / "up.sh",
            self.directory / "cluster",
            nodes,
            stdin=self.cleaner.stdin,
            stdout=subprocess.DEVNULL,
        )
        assert starting.wait() == 0, "the cluster did not start"
        load = self.directory / "cluster" / "load"
        imports = [
            self.spawn(load, self.archives["erlmcp"]),
            self.spawn(load, self.archives["haproxy"]),
            self.spawn(load, self.archives["clients"], 1),
        ]
        assert not any([process.wait() for process in imports]), "an image could not be imported"
        self.client_node = "node1"
        self.prefix = [self.directory / "cluster" / "enter"]

    def attach(self, context):
        assert os.environ.get(
            "KUBE_LOAD"
        ), "KUBE_CONTEXT requires KUBE_LOAD, such as 'kind load image-archive'"
        config = self.directory / "kubeconfig"
        config.write_text(
            self.kubectl("config", "view", "--minify", "--flatten", f"--context={context}")
        )
        for archive in self.archives.values():
            self.run(*shlex.split(os.environ["KUBE_LOAD"]), archive)
        self.environment["KUBECONFIG"] = str(config)
        self.client_node = next(
            node["metadata"]["name"]
            for node in self.get("nodes")["items"]
            if not node["spec"].get("taints")
        )

    def load(self, archive):
        """Import another image on all nodes."""
        command = (
            [self.directory / "cluster" / "load"]
            if self.private
            else shlex.split(os.environ["KUBE_LOAD"])
        )
        subprocess.run([*command, archive], env=self.environment, check=True, timeout=WAIT_S)

    def undo(self, *arguments):
        """Register a kubectl command that reverts a change to a cluster that outlives the tests."""
        if not self.private:
            with open(self.directory / "undo", "a", encoding="utf-8") as file:
                print(shlex.join(["kubectl", *arguments]), file=file)

    def create_namespace(self, name):
        """Fails if the namespace exists, so that the tests never change or delete a deployment of others."""
        self.kubectl("create", "namespace", name)
        self.undo("delete", "namespace", name, f"--timeout={WAIT_S}s")

    def spawn(self, *command, **options):
        return subprocess.Popen(
            [*self.prefix, *map(str, command)], env=self.environment, text=True, **options
        )

    def run(self, *command, stdin="", check=True, timeout=WAIT_S + 60):
        """Run a command with access to the cluster and return the CompletedProcess."""
        done = subprocess.run(
            [*self.prefix, *map(str, command)],
            env=self.environment,
            input=stdin,
            capture_output=True,
            text=True,
            check=False,
            timeout=timeout,
        )
        assert (
            done.returncode == 0 or not check
        ), f"{command[:6]} exited with {done.returncode}\n{done.stderr}{done.stdout}"
        return done

    def kubectl(self, *arguments, **options):
        return self.run("kubectl", *arguments, **options).stdout

    def get(self, *arguments):
        return json.loads(self.kubectl("get", "-o", "json", *arguments))

    def apply(self, namespace, document):
        self.kubectl("apply", "-n", namespace, "-f", "-", stdin=json.dumps(document))

    @contextlib.contextmanager
    def filtering(self, nodes, name, table):
        """Load an nftables table with this family and name on the nodes, and delete it afterwards."""
        if not self.private:
            raise SkipTest("filtering packets requires the private cluster")

        def nft(node, script):
            self.run(
                self.directory / "cluster" / "on",
                node.removeprefix("node"),
                "nft",
                "-f",
                "-",
                stdin=script,
            )

        with contextlib.ExitStack() as stack:
            for node in nodes:
                nft(node, table)
                stack.callback(nft, node, f"delete table {name}\n")
            yield

    def note_state(self):
        """Attach the pods and recent warnings to the report of a failing test."""
        print(self.kubectl("get", "pods", "-A", "-o", "wide", check=False))
        events = self.kubectl(
            "get",
            "events",
            "-A",
            "--field-selector=type=Warning",
            "--sort-by=.lastTimestamp",
            check=False,
        )
        print("\n".join(events.splitlines()[-15:]))
