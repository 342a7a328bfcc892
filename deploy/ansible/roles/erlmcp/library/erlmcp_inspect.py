#!/usr/bin/python
"""Describes a host without changing it. Secrets are returned only as fingerprints."""

import hashlib
import json
import re
import shutil
import socket
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule

SERVICE_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def read(path):
    return Path(path).read_text(encoding="utf-8").strip() if path and Path(path).is_file() else ""


def fingerprint(secret):
    """Must equal fingerprint() in action_plugins/erlmcp_plan.py."""
    return hashlib.pbkdf2_hmac("sha256", secret.encode(), b"erlmcp", 10000).hex()


def query_status(module):
    try:
        status = json.loads(module.run_command(["/usr/bin/erlmcp-admin", "status", "--json"])[1])
    except ValueError:
        return {}
    return {
        "serving": status["serving"],
        "cluster_id": status["cluster_id"],
        "leader": status["leader"] == status["node"],
        "voters": status["quorum"]["configured"],
        "members": [member["name"] for member in status["members"] if member["member"]],
    }


def inspect_node(module):
    text = read("/etc/erlmcp/erlmcp.env")
    settings = {
        name: value
        for name, _, value in re.findall(
            r"""^[ \t]*(\w+)=(["']?)(.*?)\2[ \t]*$""", text, re.MULTILINE
        )
    }
    installed = Path("/usr/bin/erlmcp-admin").exists()
    has_data = Path(settings.get("ERLMCP_DATA_DIR", "/var/lib/erlmcp"), "raft/metadata1").exists()
    status = query_status(module) if installed else {}
    secrets = {
        "cookie": settings.get("ERLANG_COOKIE"),
        "ca.pem": read(settings.get("ERLMCP_DIST_TLS_CA_FILE")),
        "secrets.key": read(settings.get("ERLMCP_SECRETS_KEY_FILE")),
    }
    return {
        "has_data": has_data,
        # A member that is running, and must therefore not be stopped without asking the cluster.
        "active": has_data
        and (bool(status) or module.run_command("systemctl is-active erlmcp")[0] == 0),
        "seeded": has_data
        and all(Path("/etc/erlmcp", name).exists() for name in ("servers.json", "rules.json")),
        "status": status,
        "node_name": settings.get("ERLMCP_NODE_NAME"),
        "manual_settings": [] if text.startswith("# Managed by Ansible") else sorted(settings),
        "fingerprints": {name: fingerprint(secret) for name, secret in secrets.items() if secret},
        "package": read("/var/lib/erlmcp-ansible/package") if installed else "",
        "checksum": read("/var/lib/erlmcp-ansible/checksum"),
    }


def inspect_balancer(module):
    """Find the nodes' addresses, and the source addresses under which they see this host."""
    addresses, sources = {}, set()
    for host in (name.split("@")[-1] for name in module.params["nodes"]):
        try:
            family, kind, _, _, address = min(socket.getaddrinfo(host, 1, type=socket.SOCK_DGRAM))
            with socket.socket(family, kind) as probe:
                probe.connect(address)  # Selects a route, but sends nothing.
                sources.add(probe.getsockname()[0])
        except OSError as error:
            module.fail_json(
                msg=f"This host cannot find {host}: {error}. Correct DNS, or set erlmcp_node_name for that host."
            )
        addresses[host] = address[0]
    enabled = all(
        module.run_command(["systemctl", question, "haproxy"])[0] == 0
        for question in ("is-enabled", "is-active")
    )
    return {"addresses": addresses, "sources": sorted(sources), "haproxy_enabled": enabled}


def missing_packages(module):
    programs = {"node": "nodejs", "npx": "npm"} if module.params["nodejs"] else {}
    if module.params["balancer"]:
        programs["haproxy"] = "haproxy"
    if shutil.which("dpkg"):
        programs["update-ca-certificates"] = "ca-certificates"
    return [
        package
        for program, package in programs.items()
        if not shutil.which(program, path=SERVICE_PATH)
    ]


def main():
    module = AnsibleModule(
        {
            "nodes": {"type": "list", "elements": "str"},
            "balancer": {"type": "bool"},
            "nodejs": {"type": "bool"},
        },
        supports_check_mode=True,
    )
    balancer = inspect_balancer(module) if module.params["balancer"] else {}
    module.exit_json(missing_packages=missing_packages(module), **inspect_node(module), **balancer)


if __name__ == "__main__":
    main()
