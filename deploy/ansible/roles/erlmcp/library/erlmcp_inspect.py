#!/usr/bin/python
"""Describes a host without changing it. Secrets are returned only as fingerprints."""

import ctypes
import json
import re
import shutil
import socket
import time
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule
from ansible.module_utils.erlmcp_host import (
    CHECKSUM,
    PACKAGE,
    PUBLIC_CERTIFICATE,
    SETTINGS,
    fingerprints,
    parse_settings,
    read_deployment,
    read_text,
    split_certificates,
)

COOKIES = ("ERLANG_COOKIE", "ERLMCP_PREVIOUS_COOKIE")
# The start of the erlmcp.env that this playbook writes.
HEADER = "# Written by erlmcp's Ansible playbook"
SOLE_VOTER_WAIT_SECONDS = 10
SERVICE_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def installed_version(module):
    if shutil.which("dpkg-query"):
        version = module.run_command(["dpkg-query", "--show", "erlmcp"])[1].split()[1:]
        if version:
            return version[0]
    return module.run_command(["/usr/bin/erlmcp", "version"])[1].partition(" ")[2].strip()


def query_status(module):
    try:
        status = json.loads(module.run_command(["/usr/bin/erlmcp-admin", "status", "--json"])[1])
    except ValueError:
        return {}
    return {
        "serving": status["serving"],
        "cluster_id": status["cluster_id"],
        "leader": status["leader"] == status["node"],
        "key_rotation": status.get("key_rotation"),
        "voters": status["quorum"]["configured"],
        "quorum_size": status["quorum"]["size"],
        "members": [member["name"] for member in status["members"] if member["member"]],
    }


def query_settled_status(module):
    """A node that has just been recovered listens to its seeds before it serves."""
    deadline = time.monotonic() + SOLE_VOTER_WAIT_SECONDS
    status = query_status(module)
    while status.get("voters") == 1 and not status["serving"] and time.monotonic() < deadline:
        time.sleep(0.5)
        status = query_status(module)
    return status


def lacks_seeds(settings, status):
    """The file may have gained seeds since the start. The node's quorum size is then still 1."""
    seeds = set(settings.get("ERLMCP_SEED_NODES", "").replace(",", " ").split())
    if not seeds - {settings.get("ERLMCP_NODE_NAME")}:
        return True
    return status.get("quorum_size") == 1 and "ERLMCP_QUORUM_SIZE" not in settings


def read_named_file(settings, name):
    """`erlmcp init` writes paths that are relative to the settings file."""
    return read_text(SETTINGS.parent / settings[name]) if settings.get(name) else ""


def find_manual_settings(text, settings):
    """`erlmcp init` hides its own directory from the servers, which matters only on the same host."""
    if text.startswith(HEADER):
        return []
    is_hiding = Path(settings.get("CREDENTIALS_DIRECTORY", "")).exists()
    return sorted(name for name in settings if name != "CREDENTIALS_DIRECTORY" or is_hiding)


def inspect_node(module):
    text = read_text(SETTINGS)
    settings = parse_settings(text)
    installed = Path("/usr/bin/erlmcp-admin").exists()
    has_data = Path(settings.get("ERLMCP_DATA_DIR", "/var/lib/erlmcp"), "raft/metadata1").exists()
    status = query_settled_status(module) if installed else {}
    secrets = {
        "cookie": "\n".join(settings.get(name, "") for name in COOKIES),
        "ca.pem": read_named_file(settings, "ERLMCP_DIST_TLS_CA_FILE"),
        "secrets.key": read_named_file(settings, "ERLMCP_SECRETS_KEY_FILE"),
    }
    return {
        "has_data": has_data,
        # A member that is running, and must therefore not be stopped without asking the cluster.
        "active": has_data
        and (bool(status) or module.run_command("systemctl is-active erlmcp")[0] == 0),
        "seeded": has_data
        and all(Path("/etc/erlmcp", name).exists() for name in ("servers.json", "rules.json")),
        "status": status,
        "lacks_seeds": lacks_seeds(settings, status),
        "growth_blockers": [
            name
            for name in ("ERLMCP_QUORUM_SIZE", "ERLMCP_JOIN")
            if settings.get(name, "") not in ("", "no")
        ],
        "node_name": settings.get("ERLMCP_NODE_NAME"),
        "manual_settings": find_manual_settings(text, settings),
        "has_key_from_init": settings.get("ERLMCP_DIST_TLS_KEY_FILE") == "node.key",
        "proxies": settings.get("ERLMCP_HTTP_TRUSTED_PROXIES", "").replace(",", " ").split(),
        "http_port": settings.get("ERLMCP_HTTP_PORT", "8080"),
        "path": settings.get("PATH", ""),
        "fingerprints": {name: fingerprints(name, secret) for name, secret in secrets.items()},
        "version": installed_version(module) if installed else "",
        "package": read_text(PACKAGE) if installed else "",
        "checksum": read_text(CHECKSUM),
    }


def resolve(host):
    """A cloud deletes the DNS record of a stopped machine, so fall back to the address in use."""
    try:
        return min(socket.getaddrinfo(host, 1, type=socket.SOCK_DGRAM))
    except socket.gaierror:
        configuration = read_text("/etc/haproxy/haproxy.cfg")
        server = re.search(rf"\tserver {re.escape(host)} (\S+):\d+ ", configuration)
        if not server:
            raise
        return min(socket.getaddrinfo(server[1], 1, type=socket.SOCK_DGRAM))


def inspect_balancer(module):
    """Find the nodes' addresses, and the source addresses under which they see this host."""
    addresses, sources = {}, set()
    for host in (name.split("@")[-1] for name in module.params["nodes"]):
        try:
            family, kind, _, _, address = resolve(host)
            with socket.socket(family, kind) as probe:
                probe.connect(address)  # Selects a route, but sends nothing.
                sources.add(probe.getsockname()[0])
        except OSError as error:
            module.fail_json(
                msg=f"This host cannot find {host}: {error}. Correct DNS, or set erlmcp_node_name for that host."
            )
        addresses[host] = address[0]
    certbot_chain = Path(module.params["certbot_dir"], "fullchain.pem")
    return {
        "addresses": addresses,
        "sources": sorted(sources),
        "public_certificate": "".join(split_certificates(read_text(PUBLIC_CERTIFICATE))),
        "certbot_certificate": "".join(split_certificates(read_text(certbot_chain))),
    }


def has_library(name: str) -> bool:
    try:
        ctypes.CDLL(name)
    except OSError:
        return False
    return True


def missing_packages(module):
    nodejs = module.params["nodejs"]
    programs = {"node": "nodejs", "npx": "npm"} if nodejs == "distribution" else {}
    if nodejs.endswith(".xz"):
        programs["xz"] = "xz-utils" if shutil.which("dpkg") else "xz"
    if module.params["balancer"]:
        programs["haproxy"] = "haproxy"
    if shutil.which("dpkg"):
        programs["update-ca-certificates"] = "ca-certificates"
    missing = [
        package
        for program, package in programs.items()
        if not shutil.which(program, path=SERVICE_PATH)
    ]
    # The binary archives of Node.js 26 need this library, which a minimal system lacks.
    if nodejs not in ("distribution", "none") and not has_library("libatomic.so.1"):
        missing.append("libatomic" if shutil.which("dnf") else "libatomic1")
    return missing


def main():
    module = AnsibleModule(
        {
            "nodes": {"type": "list", "elements": "str"},
            "balancer": {"type": "bool"},
            "certbot_dir": {},
            "nodejs": {},
        },
        supports_check_mode=True,
    )
    balancer = inspect_balancer(module) if module.params["balancer"] else {}
    module.exit_json(
        deployment=read_deployment(),
        has_apt=bool(shutil.which("apt-get")),
        missing_packages=missing_packages(module),
        **inspect_node(module),
        **balancer,
    )


if __name__ == "__main__":
    main()
