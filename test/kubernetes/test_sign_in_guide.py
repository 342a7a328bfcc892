"""Follows the Kubernetes guide to a release with TLS and sign-in, and then runs the daily tasks on it.

The provider is oidc-provider, in a pod and with a private CA. The cluster has no load balancer
controller, so the test assigns the Service's external address, which kube-proxy then routes.
"""

import json
import os
import pathlib
import re

import yaml

import guides
import images
import policies
from cluster import TOP, WAIT_S, wait_for
from release import Release, image_values, upstream

GUIDE = "operations/kubernetes.md"
URL = "https://mcp.example.com"
EXTERNAL_ADDRESS = "192.0.2.10"
HELPERS = (
    guides.EXPECT
    + f"""
call() {{ kubectl -n mcp exec colleague -- node /test/colleague.mjs {URL}/mcp notes_write "$@"; }}
eventually() {{ for i in $(seq 120); do eval "$1" >/dev/null && return; sleep 1; done; eval "$1"; }}
# A change to a pod makes the kubelet update its volumes at once.
sync_volumes() {{ kubectl -n mcp annotate pod -l app=erlmcp --overwrite "synced=$RANDOM"; }}
"""
)
APPLIED = """erlmcp-admin can-i carol notes_write
eventually 'call --key $key | grep "result: done"'
call --login dana | expect 'result: done'
erlmcp-admin calls --user dana@example.com | expect write
"""
ROTATED = """eventually 'sync_volumes
    kubectl -n mcp exec erlmcp-0 -- cat /run/secrets/erlmcp/erlmcp-key/secrets.key | cmp - secrets.key'
"""
RESTARTED = """eventually 'call --key $new_key | grep "result: done"'
call --key $key | expect revoked
"""
REMOVED = """call --key $new_key | expect 'error 40'
erlmcp-admin user remove dana@example.com
call --login dana | expect blocked
"""
HOST_BLOCKS = ("erlmcp-admin show ", "erlmcp-admin apply ", "erlmcp-admin secrets-key ")
# "Daily tasks" shows the output of another cluster. These parts of it apply to this release too.
DAILY_OUTPUT = {
    "erlmcp-admin upstreams": "notes",
    "erlmcp-admin can-i carol notes_write": "yes",
    "erlmcp-admin calls --user carol --since 1h": "write",
    "erlmcp-admin usage --since 30d --by user": "carol",
    "erlmcp-admin calls --admin": "create_key",
    "erlmcp-admin user show carol": "dev",
    'erlmcp-admin key revoke "$key"': "revoked key",
    "erlmcp-admin user remove carol": "blocked user carol",
}


class DailyTasks(guides.Transcript):
    """Requires every command to succeed, and to print its part of DAILY_OUTPUT."""

    def record(self, command, shown):
        if command not in DAILY_OUTPUT:
            return command + "\n"
        assert DAILY_OUTPUT[command] in shown, command
        self.expected.append(command)
        return f"""printed=$({command})\necho "$printed" | expect '{DAILY_OUTPUT[command]}'\n"""


def daily_tasks():
    tasks = DailyTasks()
    script = tasks.script(
        "operations/daily-tasks.md",
        skip=[*HOST_BLOCKS, *guides.commands("operations/daily-tasks.md", "Restricted SSH keys")],
        before={
            "helm upgrade": "mv edited.yaml values.yaml\n",
            "erlmcp-admin upstreams": APPLIED,
            "kubectl -n mcp rollout": ROTATED,
            "erlmcp-admin user remove": RESTARTED + "erlmcp-admin user show carol\n",
        },
    )
    assert set(tasks.expected) == set(DAILY_OUTPUT), tasks.expected
    return script + REMOVED


class Operator:
    """Runs commands for the namespace mcp in a directory like the source tree, against a release."""

    def __init__(self, release):
        self.release = release
        self.directory = release.cluster.directory / "sign-in"
        self.directory.mkdir()
        for name, target in (
            ("scripts", TOP / "scripts"),
            ("deploy", TOP / "deploy"),
            ("build", pathlib.Path(os.environ["LAB_BUILD"], "src", "cmd").resolve()),
        ):
            (self.directory / name).symlink_to(target)

    def run(self, script):
        script = re.sub(r"(?<=[ .])mcp(?=\s|\.svc)", self.release.namespace, HELPERS + script)
        output = self.release.cluster.run(
            "bash", "-ec", f'cd "$1"\n{script}', "guide", self.directory, timeout=2 * WAIT_S
        ).stdout
        print(output)
        return output

    def write(self, name, values):
        (self.directory / name).write_text(yaml.safe_dump(values))


def start_pod(release, name, *command):
    """Start a pod of the clients' image. It has the secret `test` in /test, and may listen on port 443."""
    container = {
        "name": name,
        "image": images.reference("clients"),
        "stdin": True,
        "command": command,
        "volumeMounts": [{"name": "test", "mountPath": "/test"}],
        "env": [
            {"name": "NODE_EXTRA_CA_CERTS", "value": "/test/trusted.pem"},
            {"name": "POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
        ],
    }
    release.cluster.apply(
        release.namespace,
        {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": name, "labels": {"app": name}},
            "spec": {
                "nodeName": release.cluster.client_node,
                "terminationGracePeriodSeconds": 0,
                "containers": [container],
                "volumes": [{"name": "test", "secret": {"secretName": "test"}}],
                "hostAliases": [{"ip": EXTERNAL_ADDRESS, "hostnames": ["mcp.example.com"]}],
                "securityContext": {
                    "sysctls": [{"name": "net.ipv4.ip_unprivileged_port_start", "value": "0"}]
                },
            },
        },
    )


def start_provider_and_colleague(operator):
    """Return the provider's issuer URL."""
    release = operator.release
    host = f"login.{release.namespace}.svc"
    operator.run(
        f"""scripts/make-certificates.sh provider {host}
        cp provider/ca.pem provider-ca.pem
        cat provider/ca.pem tls/ca.pem > trusted.pem
        kubectl -n mcp create secret generic test --from-file=trusted.pem --from-file=login.pem=provider/{host}.pem \\
            --from-file=login.key=provider/{host}.key --from-file={TOP}/test/support/sdk/colleague.mjs \\
            --from-file={TOP}/test/support/sdk/colleague_client.mjs --from-file={TOP}/test/support/sdk/sign_in_provider.mjs
        kubectl -n mcp create service clusterip login --tcp=443"""
    )
    wait_for(lambda: release.kubectl("get", "serviceaccount", "-o", "name"), "pods can be created")
    start_pod(
        release,
        "login",
        "node",
        "/test/sign_in_provider.mjs",
        "erlmcp",
        "CLIENT_SECRET",
        URL + "/sign-in/callback",
        f"https://{host}",
        "/test/login.pem",
        "/test/login.key",
    )
    start_pod(release, "colleague", "cat")
    wait_for(
        lambda: "issuer" in release.kubectl("logs", "login", check=False), "the provider listens"
    )
    return f"https://{host}"


def install(site, operator):
    """Follow "Installing with sign-in" and "Exposing the Service". Returns the values."""
    secrets, private_ca, helm = guides.blocks(GUIDE, "sh", "Installing with sign-in")
    operator.run(secrets.replace("create namespace", "get namespace"))  # Release has created it
    issuer = start_provider_and_colleague(operator)
    values = yaml.safe_load(*guides.blocks(GUIDE, "yaml", "Installing with sign-in"))
    values.update(image=image_values("erlmcp"), haproxy={"image": image_values("haproxy")})
    values["secrets"]["files"].append("erlmcp-provider")
    values["settings"].update(
        site.settings,
        ERLMCP_OIDC_ISSUER=issuer,
        ERLMCP_OIDC_CA_FILE="/run/secrets/erlmcp/erlmcp-provider/ca.pem",
    )
    operator.write("values.yaml", values)
    operator.run(private_ca + helm)
    values.update(yaml.safe_load(*guides.blocks(GUIDE, "yaml", "Exposing the Service")))
    operator.write("values.yaml", values)
    operator.run(helm.replace(" --wait", ""))
    operator.release.kubectl(
        "patch",
        "service",
        "erlmcp",
        "--subresource=status",
        "--type=merge",
        "-p",
        json.dumps({"status": {"loadBalancer": {"ingress": [{"ip": EXTERNAL_ADDRESS}]}}}),
    )
    return values


def test_sign_in(site):
    """the guide leads to a colleague's call through HAProxy after signing in, and the daily tasks work"""
    release = Release(site.cluster, "test-sign-in", site.settings)
    operator = Operator(release)
    values = install(site, operator)
    wait_for(
        lambda: "error 401" in operator.run("call --anonymous"),
        "anonymous clients are rejected",
        90,
    )
    # The members start to use the provider only now, with the policies in force and no upstream yet.
    with policies.enforced(site.cluster):
        wait_for(
            lambda: "Unknown tool" in operator.run("call --login dana"),
            "a colleague can sign in",
            90,
        )
    operator.write("edited.yaml", {**values, "upstreams": {"notes": upstream(0, "user")}})
    operator.run(daily_tasks())
    values["auth"]["rules"].pop()
    operator.write("values.yaml", {**values, "upstreams": {"notes": upstream(0, "user")}})
    operator.run(
        """helm upgrade erlmcp deploy/helm/erlmcp -n mcp -f values.yaml
        call --login eve | expect 'Unknown tool'
        call --login ann | expect 'result: done'"""
    )
    release.remove()
