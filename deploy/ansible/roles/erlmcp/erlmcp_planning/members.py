"""Checks that the hosts form one cluster, and that enough of it is left to change it."""

import re

from . import require

RB_007 = "RB-007 (doc/runbooks/RB-007-full-cluster-outage.md)"
ADOPTION_NEEDS = (
    "ERLMCP_NODE_NAME",
    "ERLANG_COOKIE",
    "ERLMCP_DIST_TLS_CA_FILE",
    "ERLMCP_HTTP_TLS_CERT_FILE",
)
# These end up in every node's erlmcp.env, which a shell reads.
NODE_NAME = re.compile(r"[\w.-]+@([\w.:-]+)", re.ASCII)
ADDRESS = re.compile(r"[0-9a-f.:]+")
TRUSTED_PROXY = re.compile(r"[\w.:/-]+", re.ASCII)


def check_names(names):
    """Require that each node has a host name of its own, because that selects its private key."""
    owners = {}
    for host, name in names.items():
        match = NODE_NAME.fullmatch(name)
        require(match, f"erlmcp_node_name of {host} is {name!r}, but must have the form NAME@HOST.")
        owner = owners.setdefault(match[1].lower(), host)
        require(
            owner == host,
            f"The node names of {owner} and {host} both end in @{match[1]}. Correct erlmcp_node_name.",
        )


def reported_addresses(hosts, field, pattern):
    for host, found in hosts.items():
        for address in found[field]:
            require(
                isinstance(address, str) and pattern.fullmatch(address),
                f"{host} reports {address!r} as the address of a load balancer. It may be compromised.",
            )
            yield address


def find_proxies(nodes, balancers, any_host_missing):
    """Return the entries of ERLMCP_HTTP_TRUSTED_PROXIES."""
    proxies = set(reported_addresses(balancers, "sources", ADDRESS))
    # A missing host cannot report its addresses, and dropping them would need a restart.
    if any_host_missing:
        proxies.update(reported_addresses(nodes, "proxies", TRUSTED_PROXY))
    return sorted(proxies)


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


def find_unlisted(nodes, names):
    """Return the members that are not in the inventory. Only a serving node knows the current ones."""
    statuses = [found["status"] for found in nodes.values() if found["status"].get("serving")]
    return sorted({name for status in statuses for name in status["members"]} - set(names.values()))


def check_seeds(nodes, names):
    """Refuse new hosts that an only voter would never admit. The playbook cannot restart that node."""
    empty = [host for host, found in nodes.items() if not found["has_data"]]
    for host, found in nodes.items():
        if not empty or found["status"].get("voters") != 1:
            continue
        require(
            not found["lacks_seeds"],
            f"{host} runs without seeds, so it would never admit {', '.join(empty)}. Set "
            f"ERLMCP_SEED_NODES={','.join(names.values())} in its /etc/erlmcp/erlmcp.env, restart it, "
            "and run the playbook again. It serves nothing until the playbook has started a second "
            "node. To avoid that wait, grow the cluster by hand first (doc/operations/membership.md).",
        )
        require(
            found["status"]["serving"] or not found["growth_blockers"],
            f"{host} is the only voter, and admits nobody while it has "
            f"{' and '.join(found['growth_blockers'])} set. If no other node has ever joined it, "
            "remove that from its /etc/erlmcp/erlmcp.env, and restart it.",
        )


def check_data(nodes, n_listed):
    empty = [host for host, found in nodes.items() if not found["has_data"]]
    intact = len(nodes) - len(empty)
    # A restored or growing cluster has fewer voters than the inventory has hosts. An only voter with
    # seeds leads, but does not serve.
    statuses = [found["status"] for found in nodes.values()]
    growing = any(
        (status.get("serving") or status.get("leader")) and 2 * intact > status["voters"]
        for status in statuses
    )
    remedy = f", so the cluster has lost its quorum. Follow {RB_007}."
    if len(nodes) < n_listed:
        remedy = ", and others are unreachable. Bring those back first."
    require(
        2 * intact > n_listed or growing,
        f"{len(empty)} of {n_listed} hosts have no data ({', '.join(empty)}){remedy}",
    )


def restart_order(nodes):
    """An unready node comes first, because the cluster can spare no other. The leader comes last."""
    return sorted(
        nodes,
        key=lambda host: [bool(nodes[host]["status"].get(key)) for key in ("serving", "leader")],
    )
