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


def haproxy(text, addresses, node_port, public_port):
    """Adapt haproxy-tls.cfg to a systemd service and to nodes that use HTTPS.

    addresses maps the nodes' host names to IP addresses, because HAProxy ignores tcp-ut for names.
    """
    servers = "".join(
        f"\tserver {host} {address}:{node_port} tcp-ut 5s verifyhost {host}\n"
        for host, address in sorted(addresses.items())
    )
    text += "\n"
    for pattern, replacement in (
        # Listening streams never end, so the old process would otherwise outlive every reload.
        (
            r"\A(#.*\n)*global\n",
            HEADER + "global\n\tuser haproxy\n\tgroup haproxy\n\thard-stop-after 10m\n",
        ),
        # After a reload, close a connection after a response, never just as the client reuses it.
        (
            r"^defaults\n",
            "defaults\n\toption idle-close-on-response\n"
            "\tdefault-server ssl verify required ca-file /etc/haproxy/erlmcp-ca.pem\n",
        ),
        # Tells library/erlmcp_balancer.py whether the process from before a reload has responded.
        (
            r"^frontend mcp\n",
            "frontend mcp\n"
            "\thttp-after-response set-header Erlmcp-Proxy-Process %pid if { src 127.0.0.1 }\n",
        ),
        (r"bind :8443 ", f"bind :{public_port} "),
        # The interval also limits the TLS handshake of a health check. The ALPN name lets that
        # handshake pass those of waiting calls.
        (r" inter 300ms ", " inter 1s check-alpn erlmcp-check,http/1.1 "),
        # The limit includes the handshake, and repeating that would add to a busy node's load.
        (r"^backend nodes\n", "backend nodes\n\ttimeout connect 10s\n"),
        # HAProxy advances one handshake per loop iteration. Keep it from starting them much faster,
        # or those of its health checks time out in its own queue.
        (r"^\tgrace ", "\ttune.maxaccept 1\n\ttune.runqueue-depth 2\n\tgrace "),
        # By default, HAProxy stops reusing connections once a fifth of its descriptors are in use,
        # so that under overload every call would need a handshake.
        (r"^\tgrace ", "\ttune.pool-low-fd-ratio 90\n\ttune.pool-high-fd-ratio 95\n\tgrace "),
        (r"(^\tserver node\d .*\n)+", servers),
    ):
        text, count = re.subn(pattern, replacement, text, flags=re.MULTILINE)
        if count == 0:
            raise AnsibleFilterError(
                f"cannot adapt deploy/balancers/haproxy-tls.cfg: nothing matches {pattern}"
            )
    return text


class FilterModule:
    def filters(self):
        return {
            "erlmcp_node_names": node_names,
            "erlmcp_environment": environment,
            "erlmcp_haproxy": haproxy,
        }
