"""A deployment of erlmcp in one namespace, and the clients that call it."""

import collections
import ctypes
import json
import subprocess
import threading

import images
import outcomes
from cluster import HERE, TOP, WAIT_S, wait_for
from outcomes import Reply

CHART = TOP / "deploy" / "helm" / "erlmcp"
MANIFESTS = TOP / "deploy" / "kubernetes"
CLIENT_NAMESPACE = "test-clients"
IN_CLIENT_POD = ["kubectl", "-n", CLIENT_NAMESPACE, "exec", "-i", "clients", "--"]
LANDLOCK_CREATE_RULESET = 444
HAS_LANDLOCK = ctypes.CDLL(None).syscall(LANDLOCK_CREATE_RULESET, None, ctypes.c_size_t(0), 1) > 0
# The SDKs abandon a call after 60 s. A call that takes nearly as long also counts as hung.
HANG_MS = 55000
# With the default timing, a member that gets no processor for a second is fenced.
RELAXED_TIMING = {
    "ERLMCP_HEARTBEAT_MS": "100",
    "ERLMCP_DETECTION_MS": "1500",
    "ERLMCP_PEER_IDLE_TIMEOUT_MS": "4500",
    "ERLMCP_ELECTION_MS": "1500",
    "ERLMCP_ELECTION_MAX_MS": "1500",
}


def upstream(mebibytes, state="session"):
    return {
        "command": "sh",
        "args": ["-c", (HERE / "upstream.sh").read_text(), "upstream.sh", str(mebibytes)],
        "state": state,
        "expand": False,
        "sandbox": HAS_LANDLOCK,
    }


def image_values(name):
    repository, tag = images.reference(name).split(":")
    return {"repository": repository, "tag": tag}


def is_ready(pod):
    return "deletionTimestamp" not in pod["metadata"] and any(
        one["type"] == "Ready" and one["status"] == "True"
        for one in pod["status"].get("conditions", [])
    )


class Release:
    """The objects named erlmcp in a new namespace. `settings` are additional environment variables."""

    def __init__(self, cluster, namespace, settings):
        self.cluster = cluster
        self.settings = settings
        self.namespace = namespace
        self.proxied = f"http://erlmcp.{namespace}.svc:8080/mcp"
        self.direct = f"http://erlmcp-direct.{namespace}.svc:8080/mcp"
        cluster.create_namespace(namespace)

    def kubectl(self, *arguments, **options):
        return self.cluster.kubectl("-n", self.namespace, *arguments, **options)

    def default_values(self):
        """The Helm values for the test images and upstreams."""
        ledger = {
            "to": [
                {
                    "namespaceSelector": {
                        "matchLabels": {"kubernetes.io/metadata.name": CLIENT_NAMESPACE}
                    }
                }
            ]
        }
        return {
            "image": image_values("erlmcp"),
            "haproxy": {"image": image_values("haproxy")},
            "upstreams": {"v1": upstream(0), "v2": upstream(0, "shared")},
            "networkPolicy": {"egress": [ledger]},
            "drainTimeoutSeconds": 30,  # a proxy with a listening stream takes this long to stop
            "settings": {**self.settings, "ERLMCP_MCP_PREFER_SESSIONS": "false"},
        }  # v2 is pinned

    def install(self, *options, chart=CHART, **values):
        """Install the chart with these options of helm, and these values besides the default ones.

        Anonymous clients are allowed unless `auth` is given.
        """
        values.setdefault("auth", {"allowAnonymous": True})
        self.cluster.run(
            "helm",
            "install",
            "erlmcp",
            chart,
            "-n",
            self.namespace,
            *options,
            "-f",
            "-",
            stdin=json.dumps({**self.default_values(), **values}),
        )

    def remove(self):
        self.cluster.kubectl("delete", "namespace", self.namespace, "--wait=false")

    def pods(self, app="erlmcp"):
        found = self.cluster.get("-n", self.namespace, "pods", "-l", f"app={app}")["items"]
        return {pod["metadata"]["name"]: pod for pod in found}

    def execute(self, pod, *command, check=True):
        return self.cluster.run(
            "kubectl", "-n", self.namespace, "exec", pod, "--", *command, check=check
        )

    def status(self, pod="erlmcp-0"):
        return json.loads(
            self.execute(pod, "erlmcp-admin", "status", "--json", check=False).stdout or "{}"
        )

    def leader(self):
        """The name of the leader's pod."""
        return (
            wait_for(lambda: self.status().get("leader"), "there is a leader")
            .partition("@")[2]
            .partition(".")[0]
        )

    def wait_ready(self, members=3):
        """Wait until there are exactly this many ready pods and voters, and both proxies are ready."""

        def ready():
            return (
                [is_ready(pod) for pod in self.pods().values()] == [True] * members
                and [is_ready(pod) for pod in self.pods("erlmcp-haproxy").values()] == [True] * 2
                and [one["voter"] for one in self.status().get("members", [])] == [True] * members
            )

        wait_for(ready, f"{self.namespace} has {members} ready members")

    def evict(self, pod, dry_run=False):
        eviction = {
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": pod},
            "deleteOptions": {"dryRun": ["All"] if dry_run else []},
        }
        return self.cluster.run(
            "kubectl",
            "create",
            "--raw",
            f"/api/v1/namespaces/{self.namespace}/pods/{pod}/eviction",
            "-f",
            "-",
            stdin=json.dumps(eviction),
            check=False,
        )


def start_client_pod(cluster):
    """Start the pod in which clients.mjs runs, in a namespace of its own."""
    cluster.create_namespace(CLIENT_NAMESPACE)
    wait_for(
        lambda: cluster.kubectl("-n", CLIENT_NAMESPACE, "get", "serviceaccount", "-o", "name"),
        "pods can be created",
    )
    container = {
        "name": "clients",
        "image": images.reference("clients"),
        "resources": {"requests": {"cpu": "500m"}},
        "env": [{"name": "POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}],
    }
    cluster.apply(
        CLIENT_NAMESPACE,
        {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": "clients", "labels": {"erlmcp-client": "true"}},
            "spec": {
                "nodeName": cluster.client_node,
                "terminationGracePeriodSeconds": 0,
                "containers": [container],
            },
        },
    )


def client_command(*arguments, variables=()):
    return [*IN_CLIENT_POD, "env", *variables, "node", "/clients.mjs", *arguments]


class Clients:
    """Runs clients.mjs within a `with` block and collects its events.

    A call's ID is WORKER:SEQUENCE, and a worker's name is HOST_VERSION_KIND_NUMBER.
    """

    def __init__(self, cluster, *arguments, variables=()):
        self.events = []
        self.process = cluster.spawn(
            *client_command(*arguments, variables=variables),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self):
        for line in self.process.stdout:
            self.events.append(json.loads(line))

    def __enter__(self):
        return self

    def __exit__(self, error_type, *_):
        try:
            self.process.stdin.close()
            if error_type is None:
                assert self.process.wait(WAIT_S) == 0, "the clients failed"
        finally:
            self.process.kill()
            self.reader.join(WAIT_S)

    def select(self, kind, since=0):
        return [event for event in self.events[since:] if event["event"] == kind]

    def wait_served(self):
        """Wait until every worker has started another call and completed it successfully."""
        since = len(self.events)

        def served():
            assert self.process.poll() is None, "the clients failed"
            started = {event["id"] for event in self.select("started", since)}
            workers = {
                event["id"].partition(":")[0]
                for event in self.select("ended", since)
                if event["id"] in started and "error" not in event
            }
            return self.events and len(workers) == self.events[0]["count"]

        wait_for(served, "every client has completed a call")

    def wait_busy(self, avoid=()):
        """Wait until a long call starts to execute in a pod other than these, and return that pod."""
        since = len(self.events)
        return wait_for(
            lambda: [
                event["pod"]
                for event in self.select("executed", since)
                if "_long_" in event["id"] and event["pod"] not in avoid
            ],
            "a long call starts",
        )[-1]

    def check(self, scenario, may_hang=False):
        """Print the call counts, and assert that no call hung or got an untruthful response. Return the failed calls."""
        ended = self.select("ended")
        failed = [event for event in ended if "error" in event]
        executions = collections.Counter(event["id"] for event in self.select("executed"))
        long_calls = sum("_long_" in event["id"] for event in ended)
        print(
            f"# {scenario}: {len(ended) - long_calls} quick and {long_calls} long calls, {len(failed)} failed, "
            f"slowest {max(event['ms'] for event in ended) / 1000:.1f} s",
            flush=True,
        )
        for error, count in collections.Counter(
            event["error"][:160] for event in failed
        ).most_common(5):
            print(f"#   {count} x {error!r}", flush=True)
        assert len(ended) == len(self.select("started"))
        outcomes.check_all({event["id"]: Reply.from_sdk(event) for event in ended}, executions)
        assert may_hang or not (
            hung := [one for one in ended if one["ms"] >= HANG_MS]
        ), f"hung: {hung}"
        return failed
