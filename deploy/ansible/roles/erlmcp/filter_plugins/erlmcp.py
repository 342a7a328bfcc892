"""Filters that produce the configuration of the nodes and load balancers."""

import re

from ansible.errors import AnsibleFilterError

# erlmcp_inspect recognizes the playbook's files by this line.
HEADER = "# Written by erlmcp's Ansible playbook. Its next run overwrites any edit.\n"


def node_names(hosts, hostvars):
    """Map each inventory host to its node name."""
    return {host: hostvars[host].get("erlmcp_node_name", f"erlmcp@{host}") for host in hosts}


def environment(settings):
    """Format settings in the syntax that systemd, the shell and erlmcp have in common."""
    text = HEADER
    for name, value in sorted(settings.items()):
        # The plan has checked the settings, but one that uses a host's facts can change afterward.
        if not re.fullmatch(r"\w+", name) or re.search("['\r\n]", str(value)):
            raise AnsibleFilterError(f"{name} must be one line of text without single quotes")
        text += f"{name}='{str(value).lower() if isinstance(value, bool) else value}'\n"
    return text


def haproxy(template, addresses, node_port, public_port, proxy_nodes=()):
    """Fill in deploy/balancers/haproxy-hosts.cfg.in.

    addresses maps the nodes' host names to IP addresses, because HAProxy ignores tcp-ut for names.
    If this HAProxy is on a node's host, proxy_nodes names all nodes that have one beside them.
    """
    servers = {
        host: f"server {host} {address}:{node_port} tcp-ut 5s verifyhost {host}"
        for host, address in sorted(addresses.items())
    }
    proxies = sorted(servers[name.split("@")[-1]] for name in proxy_nodes)
    values = {
        "ACCOUNT": "user haproxy\n\tgroup haproxy",
        "ADDRESS": "",
        "PORT": str(public_port),
        "CERTIFICATE": "/etc/haproxy/mcp.pem",
        "CA_FILE": "/etc/haproxy/erlmcp-ca.pem",
        "SERVERS": "\n\t".join(servers.values()),
        "PROXIES": "\n\t".join(proxies),
    }
    if len(proxies) > 1:
        template = re.sub(r"(?m)^##\+", "", template)
    text = re.sub(r"(?m)^##.*\n", "", template.rstrip("\n"))
    return HEADER + re.sub(r"@([A-Z_]+)@", lambda match: values[match[1]], text) + "\n"


class FilterModule:
    def filters(self):
        return {
            "erlmcp_node_names": node_names,
            "erlmcp_environment": environment,
            "erlmcp_haproxy": haproxy,
        }
