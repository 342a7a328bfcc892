"""Upgrades the previous release's chart and image to this one, as doc/operations/upgrading.md describes."""

import concurrent.futures
import json
import re
import subprocess

import pytest

import guides
import images
from cluster import TOP, WAIT_S, wait_for
from host import previous_tree
from note_takers import WRITERS, NoteTakers, notebook, print_notes
from release import (
    CHART,
    CLIENT_NAMESPACE,
    HAS_LANDLOCK,
    IN_CLIENT_POD,
    Clients,
    Release,
    image_values,
    is_ready,
    upstream,
)
from scenarios import follow_guide, wait_for_doctor
from sign_in_cluster import CLIENT_ID, CLIENT_SECRET, new_key_line
from signed_in_load import TOKEN_LIFETIME_S, SignedInLoad
from stalls import premise

GUIDE = TOP / "doc" / "operations" / "upgrading.md"
TRUST = "NODE_EXTRA_CA_CERTS=/tmp/ca.pem"


def validate_with_new_image(release):
    """Run the guide's commands and return the CompletedProcess."""
    script = next(
        block
        for block in re.findall(r"```sh\n(.*?)```", GUIDE.read_text(), re.S)
        if "kubectl" in block
    )
    script = re.sub(r"\bmcp\b", release.namespace, script).replace(
        "REGISTRY/erlmcp:VERSION", images.reference("erlmcp")
    )
    return release.cluster.run("bash", "-ec", script, check=False)


def check_downgrade(release):
    """Run the guide's check for a downgrade and return the CompletedProcess."""
    _, command = guides.blocks("operations/upgrading.md", "sh", "Rolling back")
    script = re.sub(r"\bmcp\b", release.namespace, command)
    return release.cluster.run("bash", "-ec", script, check=False)


def previous_values(site):
    """Values with an upstream that names a service on its own host, and clients that are pinned to a protocol version."""
    ledger = {
        "to": [
            {
                "namespaceSelector": {
                    "matchLabels": {"kubernetes.io/metadata.name": CLIENT_NAMESPACE}
                }
            }
        ]
    }
    check = (
        {"intervalSeconds": 2, "timeoutSeconds": 10, "failures": 6} if site.settings else {}
    )  # with --relaxed
    return {
        "image": image_values("previous"),
        "haproxy": {"image": image_values("haproxy"), "check": check},
        "upstreams": {
            "v1": {**upstream(0), "env": {"CACHE": "redis://localhost:6379"}},
            "v2": upstream(0, "shared"),
            "notebook": notebook(),
        },
        "auth": {"apiKeys": True, "rules": [{"groups": ["dev"], "upstreams": ["*"]}]},
        "tls": {"secretName": "erlmcp-tls", "http": True, "cluster": True},
        "resources": {"requests": {"cpu": "100m", "memory": "1Gi"}, "limits": {"memory": "1Gi"}},
        "networkPolicy": {"egress": [ledger]},
        "settings": {
            **site.settings,
            "ERLMCP_AUDIT_LOG": "stdout",
            "ERLMCP_MCP_PREFER_SESSIONS": "false",
        },
    }


@pytest.fixture
def start_script(site):
    """A function that starts a script of test/support/sdk in the clients' pod, until the test ends."""
    processes = []

    def start(name, *arguments):
        processes.append(
            site.cluster.spawn(
                *IN_CLIENT_POD,
                "env",
                TRUST,
                "MCP_DANGEROUSLY_ALLOW_INSECURE_ISSUER_URL=true",
                "node",
                f"/tmp/{name}.mjs",
                *arguments,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
            )
        )
        return processes[-1]

    for name in (
        "auth_router",
        "colleague_client",
        "note_load",
        "sign_in_provider",
        "signed_in_load",
    ):
        site.cluster.run(
            *IN_CLIENT_POD,
            "tee",
            f"/tmp/{name}.mjs",
            stdin=(TOP / "test" / "support" / "sdk" / f"{name}.mjs").read_text(),
        )
    yield start
    for process in processes:
        process.stdin.close()
        process.wait(WAIT_S)


def add_sign_in(release, values, tls, start_script):
    """Start a provider, with a certificate from the CA in the directory `tls`, and the upstream `notes`, which needs a login."""
    cluster, files = release.cluster, "/run/secrets/erlmcp/sign-in"
    address = cluster.get("-n", CLIENT_NAMESPACE, "pod/clients")["status"]["podIP"]
    issuer, base = f"https://{address}:8443", release.proxied.replace(
        "http:", "https:"
    ).removesuffix("/mcp")
    cluster.run(TOP / "scripts" / "make-certificates.sh", tls, address)
    for name in "ca.pem", f"{address}.pem", f"{address}.key":
        cluster.run(*IN_CLIENT_POD, "tee", f"/tmp/{name}", stdin=(tls / name).read_text())
    assert start_script(
        "sign_in_provider",
        CLIENT_ID,
        CLIENT_SECRET,
        base + "/sign-in/callback",
        issuer,
        f"/tmp/{address}.pem",
        f"/tmp/{address}.key",
    ).stdout.readline()
    notes = json.loads(start_script("auth_router", TOKEN_LIFETIME_S, address).stdout.readline())
    release.kubectl(
        "create",
        "secret",
        "generic",
        "sign-in",
        f"--from-literal=key={new_key_line()}",
        f"--from-file={tls}/ca.pem",
    )
    release.kubectl(
        "create",
        "secret",
        "generic",
        "oidc",
        f"--from-literal=ERLMCP_OIDC_CLIENT_SECRET={CLIENT_SECRET}",
    )
    values["upstreams"]["notes"] = {"url": notes["url"]}
    values["secrets"] = {"files": ["sign-in"], "env": ["oidc"]}
    values["settings"].update(
        ERLMCP_ACCOUNT_URL=base,
        ERLMCP_OIDC_ISSUER=issuer,
        ERLMCP_OIDC_CLIENT_ID=CLIENT_ID,
        ERLMCP_OIDC_ALLOW="domain:example.com",
        ERLMCP_OIDC_CA_FILE=f"{files}/ca.pem",
        ERLMCP_SECRETS_KEY_FILE=f"{files}/key",
        ERLMCP_FETCH_ALLOWED_NETWORKS=address,
    )


def keep_old_pods(release, count):
    """Let a rollout replace all pods but the first `count`."""
    release.kubectl(
        "patch",
        "statefulset",
        "erlmcp",
        "-p",
        json.dumps({"spec": {"updateStrategy": {"rollingUpdate": {"partition": count}}}}),
    )


def state_versions(release):
    reports = (
        release.execute(pod, "erlmcp", "eval", "erlmcp_cluster_sync:get_sync_status().").stdout
        for pod in release.pods()
    )
    return [int(re.search(r"state_version => (\d+)", report)[1]) for report in reports]


def ready_images(release):
    return [
        is_ready(pod) and pod["spec"]["containers"][0]["image"]
        for _, pod in sorted(release.pods().items())
    ]


@pytest.mark.retry_on_stall
@pytest.mark.parametrize("reuse", [False, True], ids=["values_file", "reuse_values"])
def test_helm_upgrade(site, start_script, reuse):
    """the new validate runs in an old pod, and `helm upgrade` fails no call and keeps sessions, credentials, blocks and users' notes"""
    tree = previous_tree(installable=True)
    site.cluster.load(images.write("previous", tree, site.cluster.directory))
    release = Release(
        site.cluster,
        f"test-upgrade-{len(list(site.cluster.directory.glob('*upgrade-*')))}",
        site.settings,
    )
    directory, _ = follow_guide(release, "Enabling TLS")
    url = release.proxied.replace("http:", "https:")

    def helm(chart, values, *options):
        site.cluster.run(
            "helm",
            "upgrade",
            "--install",
            "erlmcp",
            chart,
            "-n",
            release.namespace,
            "--wait",
            f"--timeout={2 * WAIT_S}s",
            *options,
            "-f",
            "-",
            stdin=json.dumps(values),
            timeout=4 * WAIT_S,
        )
        release.wait_ready()

    def admin(*arguments):
        return release.execute("erlmcp-0", "erlmcp-admin", *arguments).stdout.strip()

    def outcomes(key):
        with Clients(site.cluster, "single", url, key, variables=[TRUST]) as clients:
            pass
        return [
            event.get("status") or event.get("error", "done")
            for event in clients.events
            if event["event"] in ("ended", "rejected")
        ]

    values = previous_values(site)
    add_sign_in(release, values, directory / "tls", start_script)
    helm(tree / "deploy" / "helm" / "erlmcp", values)
    alice, blocked = (
        admin("key", "create", "--user", user, "--groups", "dev") for user in ("alice", "bob")
    )
    writer_keys = [admin("key", "create", "--user", user, "--groups", "dev") for user in WRITERS]
    admin("user", "block", "bob")
    report = validate_with_new_image(release)
    assert report.returncode == 0 and "notes" not in report.stdout, report
    assert not HAS_LANDLOCK or '"127.0.0.1:6379" to sandbox.network' in report.stdout, report

    changes = {
        "image": image_values("erlmcp"),
        "upstreams": {
            "v1": {
                **values["upstreams"]["v1"],
                "sandbox": HAS_LANDLOCK and {"network": ["default", "127.0.0.1:6379"]},
            }
        },
    }
    for section, members in changes.items():
        values[section] = {**values[section], **members}
    wait_for(lambda: outcomes(alice) == ["done"] * 2, "the proxies reach the members", 90)
    # The v1 clients never open a second session, so they are served only if theirs survives.
    with Clients(
        site.cluster, "load", url, variables=[TRUST, f"KEY={alice}"]
    ) as clients, SignedInLoad(
        start_script("signed_in_load", url + "/notes")
    ) as colleagues, NoteTakers(
        start_script("note_load", url + "/notebook", *writer_keys)
    ) as writers:

        def check_served(old_pods):
            wanted = [
                images.reference("previous" if number < old_pods else "erlmcp")
                for number in range(3)
            ]
            wait_for(
                lambda: ready_images(release) == wanted, f"{old_pods} pods run the previous release"
            )
            colleagues.add_user()
            colleagues.wait_refreshed()
            clients.wait_served()
            writers.wait_at_home()
            assert ready_images(release) == wanted

        check_served(3)
        keep_old_pods(release, 2)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            upgrade = pool.submit(
                helm, CHART, *((changes, "--reuse-values") if reuse else (values,))
            )
            try:
                check_served(2)
                keep_old_pods(release, 1)
                check_served(1)
            finally:
                keep_old_pods(release, 0)
                upgrade.result()
        wait_for(lambda: state_versions(release) == [5] * 3, "the state version is raised")
        check_served(0)
    script = print_notes("/opt/erlmcp/data/homes")
    notes = "".join(release.execute(pod, "sh", "-c", script).stdout for pod in release.pods())
    failed = clients.check("upgrade") + colleagues.failed() + writers.check(notes)
    assert outcomes(alice) == ["done"] * 2 and outcomes(blocked) == [403] * 2
    assert release.status()["revision"]
    assert "the cluster state has version 5" in check_downgrade(release).stdout
    wait_for_doctor(release)
    release.remove()
    premise(not failed, failed)
