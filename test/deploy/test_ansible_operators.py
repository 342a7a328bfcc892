"""Two operators own a cluster under load. No call may fail, and neither may undo the other's work."""

import contextlib
import json
import os
import shutil
import signal
import subprocess

import pytest

from busy_deployment import BusyDeployment
from certificates import Authority
from debian_package import STEP_MAX_S, package
from lab import TOP, wait_until
from playbook import changes, skip_reason
from systemd_hosts import SystemdHosts

NAME = "mcp.example.com"
OUTDATED = "Your files are outdated"

pytestmark = [pytest.mark.default_timeouts, pytest.mark.needs("third-party program")]


@pytest.fixture(scope="module")
def ann(tmp_path_factory):
    if reason := skip_reason():
        pytest.skip(reason)
    with SystemdHosts(3) as hosts:
        site = BusyDeployment(hosts, package(tmp_path_factory.mktemp("package")))
        site.variables["erlmcp_settings"] = {}
        site.bootstrap()
        yield site


def snapshot(site):
    files = "find /etc/erlmcp /etc/haproxy /var/lib/erlmcp-ansible -type f -exec sha256sum {} +"
    own = site.hosts.run("sh", "-c", "find secrets revision.json -type f -exec sha256sum {} +")
    return site.pids(), site.revision(), site.on_all(files), own.stdout


@contextlib.contextmanager
def changing_nothing(site):
    before = snapshot(site)
    yield
    assert snapshot(site) == before


def pull(operator, source):
    """Update the files that are in Git, which secrets and certificates are not."""
    operator.variables.update(source.variables)
    for name in "revision.json", "rules.json":
        shutil.copy(source.directory / name, operator.directory)


def test_check_shows_the_plan_without_secrets(ann):
    bob = ann.colleague()
    bob.allow("dev", "guests")
    bob.variables["erlmcp_settings"]["TOKEN"] = "confidential"
    with changing_nothing(ann):
        output = bob.play("--check", "--diff", "-vvv", "-e", "erlmcp_rotate=all")
    for line in "add TOKEN", "rotate cookie", "restart the node", "reload HAProxy", "group guests":
        assert line in output
    assert "confidential" not in output
    ann.check_secrets_hidden(output)
    for name in "secrets", "revision.json":
        ann.hosts.run("diff", "-r", name, bob.directory / name)


def may_call(site, key):
    response = site.call(key, tool="shared_write", tag="served", ms=0)
    assert '"served"' in response or "Unknown tool" in response
    return '"served"' in response


def test_a_permission_is_withdrawn_while_a_host_is_down(ann):
    ann.allow("dev", "guests", "interns")
    ann.play()
    guest, intern = ann.create_key("gus", "guests"), ann.create_key("ida", "interns")
    assert may_call(ann, guest)
    assert may_call(ann, intern)
    ann.on_all(": >/srv/lab/effects.txt")
    ann.hosts.power_off(3)
    ann.hosts.ssh(1, "for _ in $(seq 60); do erlmcp-admin history && exit; sleep 1; done; exit 1")
    pids = ann.pids()
    with ann.under_load():
        ann.allow("dev", "interns")
        output = ann.play()
        assert "Run the playbook again when node3.example.com is back" in output
        assert not may_call(ann, guest)

        ann.allow("dev")
        bob = ann.colleague()
        ann.variables["erlmcp_settings"]["ERLMCP_COMPANY_NAME"] = "Acme"
        ann.play(fails="cannot restart without node3.example.com")
        assert not may_call(ann, intern)
        assert ann.pids() == pids
        assert "Acme" not in ann.hosts.ssh(1, "cat /etc/erlmcp/erlmcp.env")

        ann.hosts.power_on(3)
        ann.play()
        ann.on_all("grep Acme /etc/erlmcp/erlmcp.env")
        with changing_nothing(ann):
            bob.play(fails=OUTDATED)
            bob.play("--check", fails=OUTDATED)
        pull(bob, ann)
        assert changes(bob.play()) == 0


def test_an_operator_settles_runs_that_each_claimed_one_host(ann):
    bob = ann.colleague()
    record = json.loads((ann.directory / "revision.json").read_text())
    rival = {**record["deployment"], "id": "0" * 16, "by": "bob"}
    bob.write("revision.json", {**record, "deployment": rival})
    for host, deployment in (2, rival), (3, {}):
        ann.hosts.ssh(host, f"echo '{json.dumps(deployment)}' >/var/lib/erlmcp-ansible/deployment")
    with changing_nothing(ann):
        bob.play(fails=OUTDATED)
    ann.play("-e", f"erlmcp_if_deployment={rival['number']}")
    bob.play(fails=OUTDATED)
    assert changes(ann.play()) == 0


def test_an_interrupted_replacement_of_a_deployment_resumes(ann):
    bob = ann.colleague()
    record = json.loads((bob.directory / "revision.json").read_text())
    replaced = record["deployment"]
    # Ann's run with erlmcp_if_deployment has saved its record, but reached no host.
    unclaimed = {"number": replaced["number"] + 1, "id": "1" * 16, "parent": replaced["id"]}
    ann.write("revision.json", {**record, "deployment": unclaimed})
    assert f"replace those of deployment {replaced['number']}" in ann.play()
    bob.play(fails=OUTDATED)


def interrupt(site, *options, task, occurrence):
    """Kill a run when it has reported a task that many times."""
    command = site.hosts.command(*site.command(*options))
    with subprocess.Popen(
        command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True, start_new_session=True
    ) as run:
        for line in run.stdout:
            print(line, end="")
            occurrence -= task in line
            if occurrence == 0:
                os.killpg(run.pid, signal.SIGKILL)
                break
    assert occurrence == 0


def test_an_interrupted_rotation_of_all_secrets_resumes(ann):
    bob = ann.colleague()
    old = bob.directory / "secrets"
    # The clients trust only the old CA throughout.
    with ann.under_load(old / "ca.pem"):
        interrupt(ann, "-e", "erlmcp_rotate=all", task="Drain and stop the node", occurrence=2)
        cookie = (ann.directory / "secrets/cookie").read_text()
        interrupt(ann, "-e", "erlmcp_rotate=all", task="Configure the node", occurrence=4)
        ann.check_secrets_hidden(ann.play("-vvv"))
        assert (ann.directory / "secrets/cookie").read_text() == cookie
        ann.play(
            "-e", "erlmcp_delete_old_keys=true", fails="Cannot delete the old secrets keys yet"
        )
        wait_until(
            lambda: all("all secrets use" in s for s in ann.on_all("erlmcp-admin status --json")),
            STEP_MAX_S,
            "the secrets are encrypted again",
        )
        ann.play("-e", "erlmcp_delete_old_keys=now")
    assert ann.check_one_cluster() == ann.cluster_id
    installed = "".join(ann.on_all("find /etc/erlmcp /etc/haproxy -type f -exec cat {} +"))
    installed += "".join(
        ann.on_all("cat /proc/$(systemctl show erlmcp -p MainPID --value)/environ")
    )
    assert cookie.strip() in installed
    for path in old.iterdir():
        assert path.read_text().strip() not in installed, path.name
    assert "ready" in ann.curl("/readyz")
    pull(bob, ann)
    with changing_nothing(ann):
        bob.play(fails="If a colleague has rotated it")


def served_certificates(site):
    fetch = "import ssl; print(ssl.get_server_certificate(('127.0.0.1', 443)))"
    return site.on_all(f'python3 -c "{fetch}"')


def trust(site, *paths):
    """Return a file with the cluster's CA and further ones."""
    texts = [(site.directory / path).read_text() for path in ("secrets/ca.pem", *paths)]
    (site.directory / "trusted.pem").write_text("".join(texts))
    return "trusted.pem"


def issue(site, name=NAME):
    site.hosts.run("DAYS=90", f"{TOP}/scripts/make-certificates.sh", "public", name)
    for suffix in "pem", "key":
        shutil.copy(site.directory / f"public/{name}.{suffix}", site.directory / f"public.{suffix}")
    shutil.copy(site.directory / "public/ca.pem", site.directory / "root.pem")


def expiry_alarms(site):
    alarm = 'erlmcp_alarm_active{alarm="certificate_expiring"} 1'
    return [alarm in text for text in site.on_all("erlmcp-admin metrics")]


def test_the_public_certificate_is_renewed(ann):
    ann.variables.update(
        erlmcp_public_certificate="public.pem",
        erlmcp_public_key="public.key",
        erlmcp_public_ca="root.pem",
    )
    issue(ann, name="other.example.com")
    pids = ann.pids()
    with ann.under_load(trust(ann, "root.pem")):
        assert changes(ann.play(fails="hostname mismatch")) == 0
        issue(ann)
        authority = Authority(ann.directory / "public")
        aged = authority.redate(f"{authority.directory}/{NAME}.pem", days=90, left=5)
        (ann.directory / "public.pem").write_text(aged)
        assert "expires on" in " ".join(ann.play().split())
        wait_until(lambda: all(expiry_alarms(ann)), STEP_MAX_S, "the alarm is raised")
        bob = ann.colleague()
        issue(ann)
        ann.play()
        pull(bob, ann)
        bob.play(fails="has a newer public certificate than yours")
    wait_until(lambda: not any(expiry_alarms(ann)), STEP_MAX_S, "the alarm has ended")
    renewed = [(ann.directory / "public.pem").read_text().strip()] * 3
    assert served_certificates(ann) == renewed
    assert ann.on_all("cat /etc/erlmcp/tls/public.pem") == renewed
    assert ann.pids() == pids


# Publishes a DNS-01 challenge, as a DNS provider's plugin would.
DNS_HOOK = """#!/usr/bin/python3
import json, os, urllib.request
record = {"host": "_acme-challenge.mcp.example.com.", "value": os.environ["CERTBOT_VALIDATION"]}
for action in "clear-txt", "set-txt":
    urllib.request.urlopen("http://192.0.2.254:8055/" + action, json.dumps(record).encode())
"""
CERTBOT = "REQUESTS_CA_BUNDLE=/srv/acme.pem certbot --non-interactive"


@pytest.fixture
def pebble(ann):
    """Run an ACME server and its DNS server on the operator's machine. Its root is in pebble.pem."""
    ann.hosts.run(f"{TOP}/scripts/make-certificates.sh", "acme", "192.0.2.254")
    settings = {
        "listenAddress": "192.0.2.254:14000",
        "managementListenAddress": "192.0.2.254:15000",
        "certificate": "acme/192.0.2.254.pem",
        "privateKey": "acme/192.0.2.254.key",
    }
    (ann.directory / "pebble.json").write_text(json.dumps({"pebble": settings}))
    commands = (
        "pebble-challtestsrv -http01= -https01= -tlsalpn01=",
        "PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 pebble -config pebble.json -dnsserver 127.0.0.1:8053",
    )
    with contextlib.ExitStack() as stack:
        for command in commands:
            server = stack.enter_context(subprocess.Popen(ann.hosts.command(*command.split())))
            stack.callback(server.kill)
        ann.hosts.run(
            *("curl", "-fsS", "--retry", "6", "--retry-connrefused", "--cacert", "acme/ca.pem"),
            *("-o", "pebble.pem", "https://192.0.2.254:15000/roots/0"),
        )
        yield


def test_certbot_renews_the_public_certificate(ann, pebble):
    earlier_ca = ann.variables.get("erlmcp_public_ca", "secrets/ca.pem")
    ann.variables.update(
        erlmcp_certbot=True,
        erlmcp_public_ca="pebble.pem",
        erlmcp_public_certificate="",
        erlmcp_public_key="",
    )
    assert changes(ann.play(fails="Run `certbot certonly` there first")) == 0
    ann.on_all(
        f"echo '{(ann.directory / 'acme/ca.pem').read_text()}' >/srv/acme.pem\n"
        f"echo '{DNS_HOOK}' >/srv/dns-hook; chmod +x /srv/dns-hook\n"
        "apt-get install --yes --no-install-recommends certbot </dev/null\n"
        f"{CERTBOT} certonly --agree-tos -m sre@example.com --server https://192.0.2.254:14000/dir "
        f"--manual --preferred-challenges dns --manual-auth-hook /srv/dns-hook -d {NAME}"
    )
    issued = f"cat /etc/letsencrypt/live/{NAME}/cert.pem"
    with ann.under_load(trust(ann, earlier_ca, "pebble.pem")):
        ann.play()
        first = served_certificates(ann)
        assert first == ann.on_all(issued)
        ann.on_all(f"{CERTBOT} renew --force-renewal --no-random-sleep-on-renew")
        renewed = ann.on_all(issued)
        assert set(renewed).isdisjoint(first)
        wait_until(lambda: served_certificates(ann) == renewed, STEP_MAX_S, "HAProxy has reloaded")
        ann.on_all("cmp /etc/erlmcp/tls/public.pem /etc/haproxy/mcp.pem")
        assert "Nothing to change" in ann.play()
    assert served_certificates(ann) == renewed
