"""Runs deploy/ansible against three hosts with systemd. The cases share one cluster, which the last one alters."""

import base64
import json
import re
import urllib.parse

import pytest

from certificates import Authority
from debian_package import STEP_MAX_S, package
from lab import TOP, wait_until
from playbook import SERVER, URL, Deployment, changes, skip_reason
from systemd_hosts import SystemdHosts

BOOTSTRAP = ("-e", "erlmcp_bootstrap=true")
FIRST_PROXY = ("--resolve", "mcp.example.com:443:192.0.2.1")
VERBOSE = ("-vvv", "--diff")
OPERATORS = {"groups": ["sre"], "upstreams": ["*"], "operator": True}

pytestmark = [pytest.mark.default_timeouts, pytest.mark.needs("third-party program")]


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    if reason := skip_reason():
        pytest.skip(reason)
    with SystemdHosts(3) as hosts:
        site = Deployment(hosts, package(tmp_path_factory.mktemp("package")))
        site.play(fails="add -e erlmcp_bootstrap=true")
        assert "start the node" in site.play(*BOOTSTRAP, "--check", "--diff")
        site.on_all("test ! -e /etc/haproxy; test ! -e /var/lib/erlmcp-ansible")
        assert not (site.directory / "secrets").exists()
        assert_no_secrets(site, site.play(*BOOTSTRAP, *VERBOSE))
        yield site


def longest_line(path):
    return max(path.read_text().splitlines(), key=len)


def assert_no_secrets(site, text):
    for path in (site.directory / "secrets").iterdir():
        if path.suffix != ".pem":
            secret = longest_line(path)
            assert secret not in text, path.name
            for offset in range(3):
                assert (
                    base64.b64encode(secret[offset:].encode()).decode()[:-4] not in text
                ), path.name


def grant(site, group):
    site.write("rules.json", {"rules": [OPERATORS, {"groups": [group], "upstreams": ["demo"]}]})


def test_every_balancer_serves_calls_with_a_key(site):
    key = site.create_key("ann", "sre")
    for number in (1, 2, 3):
        assert "Hello from node" in site.call(
            key, "--resolve", f"mcp.example.com:443:192.0.2.{number}"
        )
    assert site.call("wrong", "-w", "%{http_code}").endswith("401")
    records = "\n".join(site.on_all("grep hello /var/log/erlmcp/audit.jsonl || true"))
    assert '"user":"ann"' in records and "192.0.2.254" in records
    assert (
        "haproxy_frontend_http_responses_total"
        in site.hosts.run("curl", "-sS", "node1:8405/metrics").stdout
    )
    site.on_all(
        "systemctl is-active erlmcp-backup.timer; for unit in erlmcp haproxy; do systemctl is-enabled $unit; done"
    )


def test_the_key_of_the_ca_stays_off_the_hosts(site):
    def copies(name):
        line = longest_line(site.directory / "secrets" / name)
        return site.on_all(
            f"grep -rlF -e '{line}' /etc/erlmcp /etc/haproxy /var/lib/erlmcp* /root /home /tmp || true"
        )

    assert copies("ca.key") == ["", "", ""]
    assert copies("node2.example.com.key") == ["", "/etc/erlmcp/tls/node.key", ""]
    assert_no_secrets(site, site.hosts.ssh(1, "journalctl"))


def test_a_second_run_changes_nothing(site):
    before = site.pids(), site.revision()
    output = site.play(*BOOTSTRAP, *VERBOSE)
    assert changes(output) == 0 and (site.pids(), site.revision()) == before
    assert f"URL: {URL}/mcp" in output and "key create --user NAME --groups GROUP" in output
    assert_no_secrets(site, output)


def test_changed_files_are_applied_once_unless_rejected(site):
    pids, revision, key = site.pids(), site.revision(), site.create_key("bob", "support")
    grant(site, "support")
    site.write(
        "servers.json", {"mcpServers": {"demo": SERVER, "broken": {"command": "/missing/program"}}}
    )
    assert "/missing/program" in site.play(fails="Cannot apply the servers and rules")
    assert site.revision() == revision and "Unknown tool" in site.call(key)
    assert "broken" not in "".join(site.on_all("cat /etc/erlmcp/servers.json"))

    (site.directory / "pins").mkdir(exist_ok=True)
    site.write("pins/demo.json", json.loads(site.hosts.ssh(1, "erlmcp-admin pin demo --file -")))
    site.write(
        "servers.json",
        {"mcpServers": {"demo": {**SERVER, "pins": {"file": "pins/demo.json", "enforce": True}}}},
    )
    site.play()
    assert (site.pids(), site.revision()) == (pids, revision + 1)
    assert "Hello from node" in site.call(key) and '"pins"' in site.hosts.ssh(
        1, "erlmcp-admin show --servers"
    )
    site.on_all("erlmcp-admin diff")


def test_a_colleagues_change_is_replaced_only_on_request(site):
    site.hosts.ssh(
        2,
        f"echo '{json.dumps({'rules': [OPERATORS]})}' >rules.json; erlmcp-admin apply --rules rules.json",
    )
    revision = site.revision()
    grant(site, "contractors")
    assert "group contractors" in site.play(
        fails=f"revision {revision} is in force, and it did not come from your files"
    )
    assert site.revision() == revision
    site.play("-e", f"erlmcp_if_revision={revision}")
    assert site.revision() == revision + 1

    site.hosts.ssh(3, "erlmcp-admin rollback")
    site.play(fails=f"rollback to {revision}")
    site.write("rules.json", json.loads(site.hosts.ssh(1, "erlmcp-admin show --rules")))
    site.play()
    assert site.revision() == revision + 2


@pytest.mark.parametrize("name", ["cookie", "secrets.key", "ca.pem"])
def test_a_missing_or_different_secret_stops_the_run(site, name):
    path = site.directory / "secrets" / name
    saved = path.rename(site.directory / "saved")
    try:
        assert changes(site.play(*BOOTSTRAP, fails=f"{name} is missing")) == 0 and not path.exists()
        path.write_text(saved.read_text().swapcase())
        assert changes(site.play(fails=f"{name} differs from the one on node1")) == 0
    finally:
        saved.replace(path)


def publish_provider(site):
    """Serve an identity provider's metadata on each host's loopback address, and return the issuer."""
    issuer = "http://127.0.0.1:9000"
    metadata = {
        "issuer": issuer,
        "authorization_endpoint": f"{issuer}/authorize",
        "token_endpoint": f"{issuer}/token",
        "jwks_uri": f"{issuer}/jwks",
        "code_challenge_methods_supported": ["S256"],
        "response_types_supported": ["code"],
    }
    site.on_all(
        f"mkdir -p /srv/.well-known; echo '{json.dumps(metadata)}' >/srv/.well-known/openid-configuration\n"
        "systemd-run python3 -m http.server --bind 127.0.0.1 --directory /srv 9000"
    )
    return issuer


def test_sign_in_settings_roll_out_and_a_mistake_stops_at_one_node(site):
    pids, key, issuer = site.pids(), site.create_key("eve", "sre"), publish_provider(site)
    secret = 'unprintable "$HOME" \\n #%h'
    settings = {
        "ERLMCP_OIDC_ISSUER": issuer,
        "ERLMCP_OIDC_CLIENT_ID": "erlmcp",
        "ERLMCP_OIDC_CLIENT_SECRET": secret,
        "ERLMCP_OIDC_ALLOW": "domain:example.com",
    }
    site.variables["erlmcp_settings"] = {**settings, "ERLMCP_LOG_LEVEL": "loud"}
    assert "loud" in site.play(fails="The new configuration is invalid")
    assert site.pids() == pids

    # Only a start shows that systemd's sandbox makes this directory read-only.
    site.on_all("install -d -o erlmcp /var/backups/audit")
    site.variables["erlmcp_settings"] = {**settings, "ERLMCP_AUDIT_LOG": "/var/backups/audit/log"}
    assert "/var/backups/audit" in site.play(fails="The node did not start")
    assert sum(new != old for old, new in zip(pids, site.pids())) == 1
    assert "Hello from node" in site.call(key)

    site.variables["erlmcp_settings"] = settings
    assert "unprintable" not in site.play(*VERBOSE)
    assert all(new != old for old, new in zip(pids, site.pids()))
    assert f"ERLMCP_OIDC_CLIENT_SECRET={secret}\0" in site.hosts.ssh(
        1, f"cat /proc/{site.pids()[0]}/environ"
    )
    response = urllib.parse.unquote(site.curl("/sign-in", "--include"))
    assert re.search(
        rf"{issuer}/authorize\?.*redirect_uri={URL}/sign-in/callback", response
    ), response


def test_a_proxy_that_cannot_serve_is_restored_before_the_next_changes(site):
    configurations = site.on_all("cat /etc/haproxy/haproxy.cfg")
    # Without a new URL, the nodes need no restart.
    options = "-e", "erlmcp_public_port=22", "-e", f"erlmcp_url={URL}"
    site.play(*options, fails="Its previous files were put back")
    assert site.on_all("cat /etc/haproxy/haproxy.cfg") == configurations
    key = site.create_key("ann", "sre")
    assert "Hello from node" in site.call(key, *FIRST_PROXY)


def test_a_run_replaces_certificates_that_haproxy_rejects(site):
    authority = Authority(site.directory / "secrets")
    for number in 1, 2, 3:
        path = f"{authority.directory}/node{number}.example.com.pem"
        brief = authority.redate(path, days=1, left=20 / 86400)
        site.hosts.ssh(number, f"echo '{brief}' >/etc/erlmcp/tls/node.pem")

    def is_rejected():
        site.hosts.ssh(1, "systemctl reload haproxy; sleep 2")  # ends its TLS sessions
        return "no node is available" in site.curl("/readyz", *FIRST_PROXY)

    wait_until(is_rejected, STEP_MAX_S, "the certificates have expired")
    site.play()
    assert "Hello from node" in site.call(site.create_key("ann", "sre"), *FIRST_PROXY)


def test_secrets_in_vault_stay_encrypted(site):
    (site.directory / "password").write_text("password")
    vault = "--vault-id", "production@password"
    names = (
        "secrets/cookie",
        "secrets/secrets.key",
        "secrets/ca.key",
        "secrets/node1.example.com.key",
    )
    site.hosts.run("ansible-vault", "encrypt", *vault, *names)
    (site.directory / "secrets/node1.example.com.pem").unlink()
    output = site.play(*vault, *VERBOSE, "-e", "erlmcp_rotate=secrets-key")
    site.hosts.run("ansible-vault", "decrypt", *vault, *names)  # fails for a file in plain text
    keys = (site.directory / "secrets/secrets.key").read_text().split()
    assert len(keys) == 2
    assert site.hosts.ssh(1, "cat /etc/erlmcp/secrets.key").split() == keys
    assert_no_secrets(site, output)


def test_the_distributions_nodejs_comes_without_its_recommendations(site):
    site.members["node2.example.com"] = {"erlmcp_nodejs": "distribution"}
    site.play()
    site.members["node2.example.com"] = None
    site.hosts.ssh(2, "npx --version; test ! -e /usr/bin/git")


def supply_nodejs(site):
    """An archive with the layout of Node.js, whose `node` is a stand-in that also needs libatomic."""
    program = site.directory / "node-v0/bin/node"
    program.parent.mkdir(parents=True, exist_ok=True)
    program.write_text(
        "#!/bin/sh -e\n"
        "python3 -c 'import ctypes; ctypes.CDLL(\"libatomic.so.1\")'\n"
        'exec python3 "$@"\n'
    )
    program.chmod(0o755)
    site.hosts.run("tar", "-cJf", "node.tar.xz", "node-v0")
    site.variables["erlmcp_nodejs"] = "node.tar.xz"


def test_a_cluster_is_adopted_with_supplied_certificates_and_nodejs(site):
    revision = site.revision()
    site.on_all(
        "sed -i '/^#/d' /etc/erlmcp/erlmcp.env; echo ERLMCP_COMPANY_NAME=Acme >>/etc/erlmcp/erlmcp.env\n"
        "rm -r /var/lib/erlmcp-ansible"
    )
    for name in ("revision.json", "secrets/ca.key"):
        (site.directory / name).rename(site.directory / f"{name}.unused")
    site.play(fails="sets ERLMCP_COMPANY_NAME, but the inventory does not")
    site.variables.setdefault("erlmcp_settings", {})["ERLMCP_COMPANY_NAME"] = "Acme"
    site.hosts.run(f"{TOP}/scripts/make-certificates.sh", "public", "mcp.example.com")
    site.variables.update(
        erlmcp_public_certificate="public/mcp.example.com.pem",
        erlmcp_public_ca="public/ca.pem",
        erlmcp_public_key="public/mcp.example.com.key",
    )
    supply_nodejs(site)
    site.play()
    assert site.revision() == revision
    assert "Hello from node" in site.call(
        site.create_key("ann", "sre"), "--cacert", "public/ca.pem"
    )
    # The trial passes only if every sandbox runs the archive's `node`.
    servers = json.dumps({"mcpServers": {"demo": {**SERVER, "command": "node"}}})
    site.hosts.ssh(
        1, f"echo '{servers}' >servers.json; erlmcp-admin apply --servers servers.json --dry-run"
    )
