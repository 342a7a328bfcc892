"""Tests the Helm chart on a real Kubernetes cluster."""

import contextlib
import json

import pytest

import literate
import policies
from cluster import HERE, WAIT_S, wait_for
from release import (
    CHART,
    CLIENT_NAMESPACE,
    IN_CLIENT_POD,
    MANIFESTS,
    Clients,
    Release,
    client_command,
    upstream,
)
from scenarios import failover, follow_guide, no_failed_call, wait_for_doctor

HTTP = 8080
PORTS = [4369, HTTP, 9100]
SESSIONS = 200


def open_ports(site, *addresses):
    """For each address, the ports to which the client pod can connect."""
    return json.loads(
        site.cluster.run(*client_command("connect", json.dumps(PORTS), *addresses)).stdout
    )


@contextlib.contextmanager
def client_label_removed(site):
    site.cluster.kubectl("-n", CLIENT_NAMESPACE, "label", "pod", "clients", "erlmcp-client-")
    try:
        yield
    finally:
        site.cluster.kubectl(
            "-n", CLIENT_NAMESPACE, "label", "pod", "clients", "erlmcp-client=true"
        )


@pytest.mark.short
def test_installation(site):
    """with RB-010's names, the chart forms a cluster of three, and doctor passes"""
    site.prod.wait_ready()
    wait_for_doctor(site.prod)


@pytest.mark.short
def test_network_policies(site):
    """network policies admit members, limit clients to HTTP and block others; RB-010's emergency policies open all"""
    site.prod.wait_ready()
    member = site.prod.pods()["erlmcp-0"]["status"]["podIP"]
    proxy_name, proxy = site.prod.pods("erlmcp-haproxy").popitem()
    with policies.enforced(site.cluster):
        wait_for_doctor(site.prod)
        site.prod.execute(
            proxy_name,
            "wget",
            "-qO-",
            f"http://erlmcp-direct.erlmcp-prod.svc.cluster.local:{HTTP}/livez",
        )
        assert open_ports(site, member, proxy["status"]["podIP"]) == [[HTTP], [HTTP]]
    _, for_members, for_proxies = literate.rb010_commands("kubectl-emergency")
    restore = "\n".join(literate.rb010_commands("kubectl-restore"))
    with client_label_removed(site):
        for command, expected in (
            (for_members, [PORTS, []]),
            (for_proxies, [PORTS, [HTTP]]),
            (restore, [[], []]),
        ):
            site.cluster.run("bash", "-ec", command)
            with policies.enforced(site.cluster):
                assert open_ports(site, member, proxy["status"]["podIP"]) == expected, command
                if command == for_proxies:
                    with Clients(site.cluster, "sessions", site.prod.proxied, 1) as clients:
                        pass
                    assert not (failed := clients.check("emergency policies")), failed


@pytest.mark.short
def test_other_namespace(site):
    """the chart forms a separate cluster in another namespace"""
    site.staging.wait_ready()
    wait_for_doctor(site.staging)
    names = [member["name"] for member in site.staging.status()["members"]]
    assert all(name.endswith(".test-staging.svc.cluster.local") for name in names), names


@pytest.mark.retry_on_stall
def test_eviction(site):
    """evicting a busy member fails no call, and the disruption budget refuses a second eviction"""
    with no_failed_call(site, "eviction") as clients:
        victim = clients.wait_busy()
        # The budget's status lags behind the pods.
        wait_for(lambda: site.staging.evict(victim).returncode == 0, "the eviction is allowed")
        second = site.staging.evict(min(set(site.staging.pods()) - {victim}), dry_run=True)
        assert "disruption budget" in second.stderr, second


def test_rollout(site):
    """a rolling restart of the members, and then of the proxies, fails no call"""
    with no_failed_call(site, "rollout"):
        for workload in ("statefulset/erlmcp", "deployment/erlmcp-haproxy"):
            site.staging.kubectl("rollout", "restart", workload)
            site.staging.kubectl("rollout", "status", workload, f"--timeout={WAIT_S}s")


def test_node_drain(site):
    """draining the node of a busy member fails no call"""
    with no_failed_call(site, "node drain") as clients:
        nodes = {name: pod["spec"]["nodeName"] for name, pod in site.staging.pods().items()}
        node = nodes[
            clients.wait_busy(
                avoid=[name for name in nodes if nodes[name] == site.cluster.client_node]
            )
        ]
        site.cluster.undo("uncordon", node)
        try:
            site.cluster.kubectl(
                "drain",
                node,
                "--ignore-daemonsets",
                "--delete-emptydir-data",
                f"--timeout={WAIT_S}s",
            )
            clients.wait_served()
        finally:
            site.cluster.kubectl("uncordon", node)


def test_scaling(site):
    """scaling from 3 to 5 to 3 members fails no call, and the voters follow"""
    with no_failed_call(site, "scaling") as clients:
        for members in (5, 3):
            site.cluster.run(
                "helm",
                "upgrade",
                "erlmcp",
                CHART,
                "-n",
                site.staging.namespace,
                "--reuse-values",
                f"--set=replicas={members}",
            )
            site.cluster.run(
                "env",
                f"ERLMCP_NAMESPACE={site.staging.namespace}",
                MANIFESTS / "scale.sh",
                "--wait",
            )
            site.staging.wait_ready(members)
            clients.wait_served()


def test_killed_pod(site):
    """through HAProxy, killing a busy member causes no hang and no duplicate execution"""
    with failover(site, "killed pod") as (clients, victim):
        site.staging.execute(victim, "sh", "-c", "kill -KILL $(pidof erlmcp)", check=False)
        site.staging.kubectl("delete", "pod", victim, "--force", "--grace-period=0")
        clients.wait_served()


def test_partitioned_pod(site):
    """through HAProxy, dropping all packets of a busy member causes no hang and no duplicate execution"""
    with failover(site, "partitioned pod") as (clients, victim):
        pod = site.staging.pods()[victim]
        address = pod["status"]["podIP"]
        table = f"""table bridge partition {{
            chain sent {{ type filter hook prerouting priority -300; ip saddr {address} drop; }}
            chain received {{ type filter hook postrouting priority 0; ip daddr {address} drop; }}
        }}\n"""
        with site.cluster.filtering([pod["spec"]["nodeName"]], "bridge partition", table):
            clients.wait_served()


@pytest.mark.short
def test_zombies(site):
    """the orphaned children of upstream processes are reaped"""
    site.staging.wait_ready()
    with Clients(site.cluster, "sessions", site.staging.proxied, 6) as clients:
        pass
    assert not (failed := clients.check("orphans")), failed
    for pod in site.staging.pods():
        wait_for(
            lambda pod=pod: "Z" not in site.staging.execute(pod, "ps", "-o", "stat").stdout,
            f"{pod} has no zombie",
            60,
        )


def test_overload(site):
    """200 sessions of 20 MiB in three pods of 512 MiB get evictions or clear errors, and nothing is OOM-killed"""
    release = Release(site.cluster, "test-overload", site.settings)
    release.install(
        upstreams={"v1": upstream(20)},
        resources={"requests": {"memory": "512Mi"}, "limits": {"memory": "512Mi"}},
    )
    release.wait_ready()
    with Clients(site.cluster, "sessions", release.proxied, SESSIONS) as clients:
        pass
    failed = clients.check("overload")
    assert len(clients.select("ended")) == SESSIONS > len(failed)
    assert all("upstream_memory_max" in call["error"] for call in failed), failed
    running = 0
    for name, pod in release.pods().items():
        assert pod["status"]["containerStatuses"][0]["restartCount"] == 0, pod["status"]
        events = release.execute(
            name,
            "sh",
            "-c",
            "cd /sys/fs/cgroup; cat memory.events || cat memory/memory.oom_control",
        )
        assert "oom_kill 0" in events.stdout.splitlines(), events.stdout
        running += release.execute(name, "ps", "-o", "args").stdout.count("sh -c #!")
    print(f"# overload: {running} upstream processes remain", flush=True)
    assert 0 < running < SESSIONS / 2
    release.remove()


def test_tls(site):
    """with TLS everywhere, clients need a credential that a rule covers, and upstreams receive their secrets"""
    release = Release(site.cluster, "test-tls", site.settings)
    directory, _ = follow_guide(release, "Enabling TLS")
    token = "a-token-for-the-kubernetes-tests"
    release.kubectl("create", "secret", "generic", "token", f"--from-literal=token={token}")
    release.kubectl(
        "create", "secret", "generic", "script", f"--from-file=SCRIPT={HERE / 'upstream.sh'}"
    )
    # The secret is the upstream's own program, so a call succeeds only if it arrives.
    upstreams = {
        name: {
            **upstream(0, state),
            "args": ["-c", 'eval "$SCRIPT"'],
            "env": {"SCRIPT": source},
            "expand": True,
        }
        for name, state, source in (
            ("v1", "session", "${file:/run/secrets/erlmcp/script/SCRIPT}"),
            ("v2", "shared", "${SCRIPT}"),
        )
    }
    release.install(
        tls={"secretName": "erlmcp-tls", "http": True, "cluster": True},
        auth={
            "apiKeys": True,
            "tokenSecret": "token",
            "rules": [{"groups": ["dev"], "upstreams": ["*"]}, {"token": True, "upstreams": ["*"]}],
        },
        upstreams=upstreams,
        secrets={"files": ["script"], "env": ["script"]},
    )
    release.wait_ready()
    wait_for_doctor(release)
    assert "Loaded the distribution certificate" in release.kubectl("logs", "erlmcp-0")
    _, key = follow_guide(release, "Connecting clients")
    ungranted = release.execute("erlmcp-1", "erlmcp-admin", "key", "create", "--user", "bob").stdout
    site.cluster.run(
        *IN_CLIENT_POD, "tee", "/tmp/ca.pem", stdin=(directory / "tls" / "ca.pem").read_text()
    )

    def outcomes(credential):
        """For the v1 and the v2 client: "done", the status or code of its rejection, or a call's error."""
        with Clients(
            site.cluster,
            "single",
            release.proxied.replace("http:", "https:"),
            credential.strip(),
            variables=["NODE_EXTRA_CA_CERTS=/tmp/ca.pem"],
        ) as clients:
            pass
        results = [event for event in clients.events if event["event"] in ("ended", "rejected")]
        print(json.dumps(results))
        return [event.get("status") or event.get("error", "done") for event in results]

    # The proxies started before the members' names resolved.
    wait_for(lambda: outcomes(key) == ["done"] * 2, "clients with an API key are served", 90)
    for credential, expected in (
        (token, ["done"] * 2),
        ("", [401] * 2),
        ("wrong", [401] * 2),
        (ungranted, [404, "ERA_NEGOTIATION_FAILED"]),
    ):
        wait_for(
            lambda one=credential, result=expected: outcomes(one) == result,
            f"the outcomes are {expected}",
            60,
        )
    release.remove()
