"""Translates the NetworkPolicies of a cluster to nftables rules, because no enforcer is available.

As in Kubernetes, a pod selected by any policy is limited to explicitly allowed traffic. Only TCP SYN
packets and UDP requests are filtered. ICMP is not, because network plugins differ in how they treat it.
Blocked packets are rejected instead of dropped, so that no check has to wait for a timeout.
"""

import contextlib

TABLE = """\
table ip policies {{
	chain egress {{
{egress}
	}}
	chain ingress {{
{ingress}
	}}
	chain refuse {{
		ip protocol tcp reject with tcp reset
		reject
	}}
	chain forward {{
		type filter hook forward priority 0;
		ip protocol tcp tcp flags & (syn | ack) != syn accept
		ip protocol != {{ tcp, udp }} accept
		udp sport 53 accept
		jump egress
		jump ingress
	}}
}}
"""


def matches(selector, labels):
    """Return whether the labels match a selector. Only matchLabels is supported."""
    assert set(selector) <= {"matchLabels"}, selector
    return all(labels.get(key) == value for key, value in selector.get("matchLabels", {}).items())


def is_peer(peer, pod, namespace):
    assert set(peer) <= {"podSelector", "namespaceSelector"}, peer
    metadata = pod["metadata"]
    if "namespaceSelector" in peer:
        in_namespace = matches(
            peer["namespaceSelector"], {"kubernetes.io/metadata.name": metadata["namespace"]}
        )
    else:
        in_namespace = metadata["namespace"] == namespace
    return in_namespace and matches(peer.get("podSelector", {}), metadata.get("labels", {}))


def addresses(pods):
    return "{ " + ", ".join(sorted({pod["status"]["podIP"] for pod in pods})) + " }"


def allowed(policy, direction, pods):
    """Yield a match for each kind of ingress or egress that one policy allows."""
    other, peers = ("daddr", "to") if direction == "egress" else ("saddr", "from")
    for rule in policy["spec"].get(direction, []):
        assert set(rule) <= {peers, "ports"}, rule
        anywhere = peers not in rule or {"ipBlock": {"cidr": "0.0.0.0/0"}} in rule[peers]
        found = [
            pod
            for pod in pods
            if not anywhere
            and any(is_peer(peer, pod, policy["metadata"]["namespace"]) for peer in rule[peers])
        ]
        if not anywhere and not found:
            continue
        match = "" if anywhere else f"ip {other} {addresses(found)}"
        if "ports" not in rule:
            yield match
        for port in rule.get("ports", []):
            yield f"{match} {port['protocol'].lower()} dport {port['port']}"


def chain(policies, direction, pods):
    own = "saddr" if direction == "egress" else "daddr"
    lines, isolated = [], []
    for policy in policies:
        selected = [
            pod
            for pod in pods
            if is_peer(
                {"podSelector": policy["spec"]["podSelector"]}, pod, policy["metadata"]["namespace"]
            )
        ]
        if selected and direction.capitalize() in policy["spec"]["policyTypes"]:
            lines += [
                f"ip {own} {addresses(selected)} {match} return"
                for match in allowed(policy, direction, pods)
            ]
            isolated += selected
    if isolated:
        lines.append(f"ip {own} {addresses(isolated)} jump refuse")
    return "\n".join(lines)


@contextlib.contextmanager
def enforced(cluster):
    """Enforce the cluster's current policies on its current pods."""
    objects = cluster.get("-A", "networkpolicies,pods")["items"]
    policies = [one for one in objects if one["kind"] == "NetworkPolicy"]
    pods = [one for one in objects if one["kind"] == "Pod" and "podIP" in one["status"]]
    table = TABLE.format(
        egress=chain(policies, "egress", pods), ingress=chain(policies, "ingress", pods)
    )
    with cluster.filtering({pod["spec"]["nodeName"] for pod in pods}, "ip policies", table):
        yield
