"""Decides, on the operator's machine and before any host changes, whether a run is safe.

It reads the role's variables and each host's erlmcp_found, creates the secrets of a new cluster and
issues certificates. The result has paths and checksums, but no secrets.
"""

import hashlib
import json
import os
import re
import secrets
import subprocess
from pathlib import Path

from ansible.errors import AnsibleActionFail
from ansible.module_utils.parsing.convert_bool import boolean
from ansible.plugins.action import ActionBase
from ansible.utils.display import Display

MAKE_CERTIFICATES = Path(__file__).resolve().parents[5] / "scripts/make-certificates.sh"
RENEWAL_SECONDS = 90 * 86400
RB_007 = "RB-007 (doc/runbooks/RB-007-full-cluster-outage.md)"
ADOPTION_NEEDS = (
    "ERLMCP_NODE_NAME",
    "ERLANG_COOKIE",
    "ERLMCP_DIST_TLS_CA_FILE",
    "ERLMCP_HTTP_TLS_CERT_FILE",
)


def require(condition, message):
    if not condition:
        raise AnsibleActionFail(message)


def fingerprint(secret):
    """Must equal fingerprint() in library/erlmcp_inspect.py."""
    return hashlib.pbkdf2_hmac("sha256", secret.encode(), b"erlmcp", 10000).hex()


def checksum(path):
    return hashlib.sha256(path.read_bytes()).hexdigest()


def describe_upload(path):
    return {"path": str(path), "checksum": checksum(path)}


def pin_files(servers):
    """Return the relative paths of the pin files that a servers file names. It may have comments."""
    text = re.sub(
        r'("(?:\\.|[^"\\])*")|//[^\n]*|/\*.*?\*/',
        lambda match: match[1] or "",
        servers.read_text(),
        flags=re.DOTALL,
    )
    names = {
        os.path.normpath(name)
        for name in re.findall(r'"pins"\s*:\s*\{[^{}]*"file"\s*:\s*"([^"]+)"', text)
    }
    for name in names:
        require(
            not name.startswith(("/", "../")),
            f"The pin file {name} needs a relative path inside {servers.parent}.",
        )
    return sorted(names)


def check_settings(host, settings):
    for name, value in settings.items():
        require(
            re.fullmatch(r"\w+", name)
            and not isinstance(value, (list, dict, type(None)))
            and not re.search("['\r\n]", str(value)),
            f"{name} in erlmcp_settings of {host} must be one line of text without single quotes.",
        )
    require(
        "ERLANG_COOKIE" not in settings,
        "Move ERLANG_COOKIE from erlmcp_settings to the file named cookie in erlmcp_secrets_dir.",
    )


def check_members(nodes, names):
    for host, found in nodes.items():
        if found["has_data"] and found["manual_settings"]:
            missing = [name for name in ADOPTION_NEEDS if name not in found["manual_settings"]]
            require(
                not missing,
                f"Cannot adopt {host}: /etc/erlmcp/erlmcp.env does not set {', '.join(missing)}. "
                "Enable TLS (doc/guides/tls.md) and move these settings to that file first.",
            )
        require(
            not found["active"] or found["node_name"],
            f"Cannot adopt {host}: move its settings to /etc/erlmcp/erlmcp.env first.",
        )
        require(
            not found["has_data"] or found["node_name"] in (None, names[host]),
            f"{host} is the node {found['node_name']}, not {names[host]}. Set erlmcp_node_name for that host.",
        )
    statuses = {
        host: found["status"]
        for host, found in nodes.items()
        if found["active"] and found["status"].get("cluster_id")
    }
    clusters = {host: status["cluster_id"] for host, status in statuses.items()}
    require(
        len(set(clusters.values())) <= 1,
        f"The hosts belong to different clusters: {clusters}. Check the inventory, then see RB-010.",
    )
    for name in {name for status in statuses.values() for name in status["members"]} - set(
        names.values()
    ):
        Display().warning(
            f"{name} is a member, but not in the inventory. To remove it, run `erlmcp-admin cluster leave {name}`."
        )


def check_data(nodes):
    empty = [host for host, found in nodes.items() if not found["has_data"]]
    intact = len(nodes) - len(empty)
    # A restored or growing cluster has fewer voters than the inventory has hosts.
    growing = any(
        found["status"].get("serving") and 2 * intact > found["status"]["voters"]
        for found in nodes.values()
    )
    require(
        intact > len(empty) or growing,
        f"{len(empty)} of {len(nodes)} hosts have no data ({', '.join(empty)}), so the cluster has lost its quorum. Follow {RB_007}.",
    )


def create_secrets(directory):
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    for name, secret in (
        ("cookie", secrets.token_hex(32)),
        ("secrets.key", secrets.token_urlsafe(32)),
    ):
        if not (directory / name).exists():
            (directory / name).touch(mode=0o600)
            (directory / name).write_text(secret + "\n")


def expires_within(certificate, seconds):
    return (
        subprocess.run(
            ["openssl", "x509", "-in", certificate, "-checkend", str(seconds)], capture_output=True
        ).returncode
        != 0
    )


def issue_certificates(directory, hosts, public_name):
    """Issue the certificates that are missing or expire soon, and the CA if there is none. Returns whether there were any."""
    if (directory / "ca.pem").exists() and not (directory / "ca.key").exists():
        for host in hosts:
            require(
                (directory / f"{host}.key").exists()
                and not expires_within(directory / f"{host}.pem", 0),
                f"{directory} has no valid {host}.pem and {host}.key, and no ca.key to issue them with. Add either.",
            )
        return False
    due = [
        f"{host},{public_name}"
        for host in sorted(hosts)
        if not (directory / f"{host}.key").exists()
        or expires_within(directory / f"{host}.pem", RENEWAL_SECONDS)
    ]
    if due:
        key = directory / "ca.key"
        require(
            not key.exists() or not key.read_bytes().startswith(b"$ANSIBLE_VAULT"),
            f"Cannot issue certificates: {key} is encrypted. Run `ansible-vault decrypt` on it and on the .pem files for this run.",
        )
        result = subprocess.run(
            [MAKE_CERTIFICATES, directory, *due], capture_output=True, text=True
        )
        require(result.returncode == 0, f"Cannot issue certificates: {result.stderr}")
    return bool(due)


class ActionModule(ActionBase):
    def variable(self, name):
        return self._templar.template(self.variables[name])

    def path(self, name):
        return Path(self.variables["inventory_dir"], os.path.expanduser(name))

    def existing_file(self, name):
        require(self.path(name).is_file(), f"The file {self.path(name)} does not exist.")
        return self.path(name)

    def inspections(self, group):
        found = {
            host: self.variables["hostvars"][host].get("erlmcp_found")
            for host in self.variables["groups"].get(group, [])
        }
        require(
            all(found.values()),
            "The playbook must inspect every host, so it cannot run with --limit.",
        )
        return found

    def describe_inputs(self):
        for name in ("erlmcp_public_name", "erlmcp_package"):
            require(self.variable(name), f"Set {name} in the inventory.")
        servers = self.existing_file(self.variable("erlmcp_servers_file"))
        revision = {name: self.existing_file(servers.parent / name) for name in pin_files(servers)}
        revision.update(
            {
                "servers.json": servers,
                "rules.json": self.existing_file(self.variable("erlmcp_rules_file")),
            }
        )
        extra = [self.existing_file(name) for name in self.variable("erlmcp_extra_files")]
        nodejs = self.variable("erlmcp_nodejs")
        return {
            "package": describe_upload(self.existing_file(self.variable("erlmcp_package"))),
            "nodejs": None
            if nodejs in ("distribution", "none")
            else describe_upload(self.existing_file(nodejs)),
            "revision_files": [
                {"src": str(path), "dest": f"/etc/erlmcp/{name}"} for name, path in revision.items()
            ],
            "extra_files": [
                {"src": str(path), "dest": f"/etc/erlmcp/{path.name}"} for path in extra
            ],
            "extra_checksum": ",".join(checksum(path) for path in extra),
        }

    def should_bootstrap(self, nodes, record):
        if boolean(self.variable("erlmcp_await_restore")):
            require(
                not any(found["active"] for found in nodes.values()),
                "erlmcp_await_restore is set, but members are running.",
            )
            return False
        if any(found["has_data"] for found in nodes.values()):
            check_data(nodes)
            return False
        require(
            not record.exists() or json.loads(record.read_text())["revision"] == 0,
            f"No host has data, but {record} shows that there was a cluster. Follow {RB_007}. To start over, delete that file.",
        )
        require(
            boolean(self.variable("erlmcp_bootstrap")),
            f"No host has data. To create a cluster, add -e erlmcp_bootstrap=true. If there was one, follow {RB_007}.",
        )
        require(
            len(nodes) >= 3, f"The group erlmcp has {len(nodes)} hosts; a cluster needs at least 3."
        )
        return True

    def check_secrets(self, directory, nodes, bootstrap):
        for name in ("cookie", "secrets.key", "ca.pem"):
            path = directory / name
            installed = {
                host: found["fingerprints"][name]
                for host, found in nodes.items()
                if name in found["fingerprints"]
            }
            if bootstrap and not installed and not path.exists():
                continue
            require(
                path.is_file(),
                f"{path} is missing. Restore it from your copy: a new one would not fit the cluster.",
            )
            decrypted = self._loader.get_real_file(str(path))
            secret = Path(decrypted).read_text().strip()
            self._loader.cleanup_tmp_file(decrypted)
            require(secret, f"{path} is empty. Restore it from your copy.")
            require(
                "PRIVATE KEY" not in secret,
                f"{path} contains a private key, which must not reach the hosts. Move it to ca.key.",
            )
            others = [host for host in installed if installed[host] != fingerprint(secret)]
            require(
                not others,
                f"{path} differs from the one on {', '.join(others)}. Check that this directory belongs to this cluster. "
                "After a rotation on the hosts, update your copy.",
            )

    def prepare_certificates(self, directory, hosts):
        public_name = self.variable("erlmcp_public_name")
        certificate, key = self.variable("erlmcp_public_certificate"), self.variable(
            "erlmcp_public_key"
        )
        require(
            bool(certificate) == bool(key),
            "Set both erlmcp_public_certificate and erlmcp_public_key, or neither.",
        )
        return {
            "changed": issue_certificates(
                directory, hosts if certificate else hosts | {public_name}, public_name
            ),
            "public_certificate": str(
                self.existing_file(certificate or directory / f"{public_name}.pem")
            ),
            "public_key": str(self.existing_file(key or directory / f"{public_name}.key")),
        }

    def run(self, tmp=None, task_vars=None):
        super().run(tmp, task_vars)
        self.variables = task_vars
        require(
            not task_vars["ansible_check_mode"],
            "The playbook does not support --check. `erlmcp-admin diff` previews changed files.",
        )
        nodes, names, inputs = (
            self.inspections("erlmcp"),
            self.variable("erlmcp_nodes"),
            self.describe_inputs(),
        )
        proxies = sorted(
            {
                source
                for found in self.inspections("erlmcp_balancers").values()
                for source in found["sources"]
            }
        )
        directory, record = self.path(self.variable("erlmcp_secrets_dir")), self.path(
            self.variable("erlmcp_revision_file")
        )
        for host in nodes:
            check_settings(host, task_vars["hostvars"][host].get("erlmcp_settings", {}))
        check_members(nodes, names)
        bootstrap = self.should_bootstrap(nodes, record)
        self.check_secrets(directory, nodes, bootstrap)
        if bootstrap:
            create_secrets(directory)
            record.write_text('{"revision": 0}\n')
        certificates = self.prepare_certificates(
            directory, {name.split("@")[-1] for name in names.values()}
        )
        # A node that an earlier run left unready comes first, because the cluster can spare no other.
        order = sorted(
            nodes,
            key=lambda host: [
                bool(nodes[host]["status"].get(key)) for key in ("serving", "leader")
            ],
        )
        return {
            **inputs,
            **certificates,
            "bootstrap": bootstrap,
            "order": order,
            "proxies": proxies,
            "secrets": str(directory),
            "revision_record": str(record),
        }
