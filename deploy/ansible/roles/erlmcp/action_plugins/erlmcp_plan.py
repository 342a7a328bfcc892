"""Decides, on the operator's machine and before any host changes, whether a run is safe.

It reads the role's variables and each host's erlmcp_found, and prepares the secrets in a working
copy. The result has paths and checksums, but no secrets.
"""

import hashlib
import os
import re
import sys
import tempfile
from pathlib import Path

from ansible import constants
from ansible.errors import AnsibleError
from ansible.module_utils.parsing.convert_bool import boolean
from ansible.plugins.action import ActionBase

sys.path.append(str(Path(__file__).resolve().parents[1]))
from erlmcp_planning import (  # noqa: E402
    PlanError,
    certificates,
    deployments,
    facts,
    members,
    require,
)
from erlmcp_planning.secrets_directory import SecretsDirectory, parse_rotations  # noqa: E402
from erlmcp_planning.working_copy import WorkingCopy  # noqa: E402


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


def check_settings(host, found, settings):
    require(
        not found["active"] or str(settings.get("ERLMCP_HTTP_PORT", 8080)) == found["http_port"],
        f"ERLMCP_HTTP_PORT is {found['http_port']} on {host}. The load balancers use one port for "
        "all nodes, so stop the nodes before you change it.",
    )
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
    require(
        "ERLMCP_PREVIOUS_COOKIE" not in settings,
        "Remove ERLMCP_PREVIOUS_COOKIE from erlmcp_settings, and use -e erlmcp_rotate=cookie.",
    )


class ActionModule(ActionBase):
    def variable(self, name):
        return self._templar.template(self.variables[name])

    def flag(self, name):
        return boolean(self.variable(name))

    def path(self, name):
        return Path(self.variables["inventory_dir"], os.path.expanduser(name))

    def existing_file(self, name):
        require(self.path(name).is_file(), f"The file {self.path(name)} does not exist.")
        return self.path(name)

    def decrypted_copy(self, variable):
        """Copy the file that a variable names to the working directory."""
        source = self._loader.get_real_file(str(self.existing_file(self.variable(variable))))
        (self.work / variable).write_bytes(Path(source).read_bytes())
        self._loader.cleanup_tmp_file(source)
        return self.work / variable

    def inspections(self, group):
        """Return erlmcp_found of a group's reachable hosts, and the names of the others."""
        found = {
            host: self.variables["hostvars"][host].get("erlmcp_found")
            for host in self.variables["groups"].get(group, [])
        }
        require(
            all(found.values()),
            "The playbook must inspect every host, so it cannot run with --limit.",
        )
        unreachable = [host for host in found if "has_data" not in found[host]]
        return {host: found[host] for host in found if host not in unreachable}, unreachable

    def find_hosts(self):
        self.nodes, nodes_down = self.inspections("erlmcp")
        self.balancers, balancers_down = self.inspections("erlmcp_balancers")
        self.names = self.variable("erlmcp_nodes")
        require(
            len(self.nodes) > len(nodes_down),
            f"Cannot reach {', '.join(nodes_down)}. The playbook needs a majority of the nodes.",
        )
        members.check_names(self.names)
        members.check_members(self.nodes, self.names)
        unlisted = members.find_unlisted(self.nodes, self.names)
        for name in unlisted:
            self.notices.append(
                f"{name} is a member, but not in the inventory. To remove it, run `erlmcp-admin cluster leave {name}`. "
                "Keep its node running until then, so that it can hand over its users' files."
            )
        self.unreachable = sorted({*nodes_down, *balancers_down})
        self.missing_nodes = nodes_down + unlisted
        self.missing = self.unreachable + unlisted

    def require_all_hosts(self, option):
        require(
            not self.missing,
            f"{option} needs all hosts, but cannot reach {', '.join(self.missing)}.",
        )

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
        require(
            nodejs,
            "Set erlmcp_nodejs in the inventory: to the binary archive of Node.js 26 from nodejs.org, "
            'to "none" if the hosts have it or need none, or to "distribution" for their older package.',
        )
        package = self.existing_file(self.variable("erlmcp_package"))
        return {
            "package": {
                **describe_upload(package),
                "version": deployments.package_version(package),
            },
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
        if self.flag("erlmcp_await_restore"):
            self.require_all_hosts("erlmcp_await_restore")
            require(
                not any(found["active"] for found in nodes.values()),
                "erlmcp_await_restore is set, but members are running.",
            )
            return False
        if any(found["has_data"] for found in nodes.values()):
            members.check_seeds(nodes, self.names)
            members.check_data(nodes, len(self.names))
            return False
        self.require_all_hosts("A new cluster")
        require(
            not record.exists() or deployments.read_record(record).get("revision") == 0,
            f"No host has data, but {record} shows that there was a cluster. Follow {members.RB_007}. To start over, delete that file.",
        )
        require(
            self.flag("erlmcp_bootstrap"),
            f"No host has data. To create a cluster, add -e erlmcp_bootstrap=true. If there was one, follow {members.RB_007}.",
        )
        require(
            len(nodes) >= 3, f"The group erlmcp has {len(nodes)} hosts; a cluster needs at least 3."
        )
        return True

    def rotate_secrets(self, secrets, host):
        requested = parse_rotations(self.variable("erlmcp_rotate"))
        if requested:
            self.require_all_hosts("erlmcp_rotate")
            require(
                any(found["active"] for found in self.nodes.values()),
                "erlmcp_rotate needs a running cluster. Run the playbook without it first.",
            )
        secrets.rotate(requested, host)
        immediately = self.variable("erlmcp_delete_old_keys") == "now"
        if immediately or self.flag("erlmcp_delete_old_keys"):
            self.require_all_hosts("erlmcp_delete_old_keys")
            secrets.delete_old_keys(immediately)

    def prepare_secrets(self, bootstrap):
        original, copy = self.path(self.variable("erlmcp_secrets_dir")), self.work / "secrets"
        WorkingCopy(original, copy, self._loader._vault, AnsibleError).create()
        secrets = SecretsDirectory(copy, original, self.nodes)
        secrets.check(bootstrap, self.flag("erlmcp_allow_downgrade"))
        if bootstrap:
            secrets.create()
        hosts = {name.split("@")[-1] for name in self.names.values()}
        self.rotate_secrets(secrets, min(hosts))
        public_name = self.variable("erlmcp_public_name")
        has_public = self.variable("erlmcp_public_certificate") or self.flag("erlmcp_certbot")
        if self.variables["groups"].get("erlmcp_balancers") and not has_public:
            hosts.add(public_name)
        secrets.prepare_certificates(hosts, public_name)
        if not secrets.steps:
            (copy / "ca.key").unlink(missing_ok=True)  # a killed run would leave it behind
        return {
            "secrets": str(copy),
            "secrets_original": str(original),
            "secrets_steps": secrets.steps,
            "secrets_changed": bootstrap or bool(secrets.steps),
            "only_resumed": secrets.only_resumed,
            "has_old_keys": bool(secrets.old_keys()),
            "replaces_ca": secrets.is_rotating("ca.pem"),
            "overlap": [
                name
                for name in ("cookie", "ca.pem")
                if secrets.needs_overlap(name, bool(self.missing_nodes))
            ],
        }

    def check_public_chain(self, chain, label):
        authorities = [self.work / "secrets/ca.pem"]
        if self.variable("erlmcp_public_ca"):
            authorities.append(self.decrypted_copy("erlmcp_public_ca"))
        certificates.check_public(chain, label, self.variable("erlmcp_public_name"), authorities)

    def check_certbot(self):
        chain, directory = self.work / "certbot.pem", self.variable("erlmcp_certbot_dir")
        for host, found in self.balancers.items():
            require(
                found["certbot_certificate"],
                f"{host} has no certificate in {directory}. Run `certbot certonly` there first.",
            )
            chain.write_text(found["certbot_certificate"])
            try:
                self.check_public_chain(chain, f"in {directory} on {host}")
            except PlanError as error:
                # A failed renewal on one host must not block all changes.
                if found["certbot_certificate"] != found["public_certificate"]:
                    raise
                self.notices.append(str(error))
            if host not in self.nodes:
                self.notices.append(
                    f"{host} has no node that could watch Certbot's certificate. Monitor its expiry yourself."
                )

    def prepare_public_certificate(self):
        """Return the sources of the chain and the key, for action_plugins/erlmcp_send.py."""
        supplied = self.variable("erlmcp_public_certificate")
        require(
            bool(supplied) == bool(self.variable("erlmcp_public_key")),
            "Set both erlmcp_public_certificate and erlmcp_public_key, or neither.",
        )
        if self.flag("erlmcp_certbot"):
            require(not supplied, "Set either erlmcp_certbot or erlmcp_public_certificate.")
            self.check_certbot()
            directory = self.variable("erlmcp_certbot_dir")
            return [{"remote_src": f"{directory}/{name}.pem"} for name in ("fullchain", "privkey")]
        if not supplied:
            stem = self.work / "secrets" / self.variable("erlmcp_public_name")
            return {"src": f"{stem}.pem"}, {"src": f"{stem}.key"}
        chain = self.decrypted_copy("erlmcp_public_certificate")
        key = self.decrypted_copy("erlmcp_public_key")
        certificates.remove_keys(chain)
        self.check_public_chain(chain, supplied)
        problem = certificates.key_problem(chain, key)
        require(not problem, f"Cannot use the public certificate {supplied}: {problem}.")
        if not self.flag("erlmcp_allow_downgrade"):
            certificates.check_not_older(chain, self.work / "secrets/ca.pem", self.balancers)
        self.notices += certificates.expiry_warnings(chain, supplied)
        return {"src": str(chain)}, {"src": str(key)}

    def plan(self):
        facts.check(self.variables)
        self.find_hosts()
        hosts, record = {**self.nodes, **self.balancers}, self.path(
            self.variable("erlmcp_revision_file")
        )
        bootstrap = self.should_bootstrap(self.nodes, record)
        ours = deployments.read_record(record).get("deployment", {})
        override = self.variable("erlmcp_if_deployment")
        deployment = deployments.check_current(ours, hosts, self.names, override)
        inputs = self.describe_inputs()
        if not self.flag("erlmcp_allow_downgrade"):
            deployments.check_no_downgrade(inputs["package"]["version"], self.nodes)
        for host, found in self.nodes.items():
            check_settings(host, found, self.variables["hostvars"][host].get("erlmcp_settings", {}))
        secrets = self.prepare_secrets(bootstrap)
        public_certificate, public_key = self.prepare_public_certificate()
        await_restore = self.flag("erlmcp_await_restore")
        serving = any(found["status"].get("serving") for found in self.nodes.values())
        starting = not await_restore and not all(found["active"] for found in self.nodes.values())
        return {
            **inputs,
            **secrets,
            "public_certificate": public_certificate,
            "public_key": public_key,
            "bootstrap": bootstrap,
            "await_restore": await_restore,
            "serving": serving,
            "serves_before_restarts": serving or starting,
            "names": self.names,
            "order": members.restart_order(self.nodes),
            "reachable": list(hosts),
            "unreachable_hosts": self.unreachable,
            "missing_nodes": self.missing_nodes,
            "proxies": members.find_proxies(self.nodes, self.balancers, bool(self.missing)),
            "notices": self.notices,
            "record": str(record),
            "deployment": deployment,
            "replaces_deployment": deployment != ours,
        }

    def run(self, tmp=None, task_vars=None):
        super().run(tmp, task_vars)
        self.variables = task_vars
        self.notices = []  # warnings that the plan shows
        # Only the operator can read this directory, and Ansible removes it when it exits.
        self.work = Path(tempfile.mkdtemp(dir=constants.DEFAULT_LOCAL_TMP))
        try:
            return self.plan()
        except PlanError as error:
            return {"failed": True, "msg": str(error)}
