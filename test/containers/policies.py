"""Enforces NetworkPolicies with nftables on the pods' bridge and records blocked connections.

    Policies(objects, pid)      the rendered manifests, and a process in the namespace of the bridge
        .apply(pods)            [{"address", "labels", "space"}, ...]: all running or starting pods
        .refused()              {(address, port), ...}: connections blocked since apply()

As in Kubernetes, a pod selected by any policy is limited to explicitly allowed traffic. Only TCP SYN
packets and UDP requests are filtered. ICMP is not, because network plugins differ in how they treat it.
"""

import json
import subprocess

TABLE = """\
table bridge policies
delete table bridge policies
table bridge policies {{
	set refused {{ type ipv4_addr . inet_service; flags dynamic; size 1024; }}
	chain leaves {{
{leaves}
	}}
	chain arrives {{
{arrives}
	}}
	chain refuse {{
		ip protocol tcp add @refused {{ ip daddr . tcp dport }}
		ip protocol udp add @refused {{ ip daddr . udp dport }}
		drop
	}}
	chain forward {{
		type filter hook forward priority 0;
		ip protocol tcp tcp flags & (syn | ack) != syn accept
		ip protocol != {{ tcp, udp }} accept
		udp sport 53 accept
		jump leaves
		jump arrives
	}}
	chain host {{
		type filter hook input priority 0;
		ip protocol tcp tcp flags & (syn | ack) != syn accept
		ip protocol {{ tcp, udp }} jump leaves
	}}
}}
"""


def matches(selector, labels):
    """Return whether the labels match a selector. Only matchLabels is supported."""
    assert set(selector) <= {"matchLabels"}, selector
    return all(labels.get(key) == value for key, value in selector.get("matchLabels", {}).items())


def is_peer(peer, pod, space):
    assert set(peer) <= {"podSelector", "namespaceSelector"}, peer
    if "namespaceSelector" in peer:
        in_namespace = matches(peer["namespaceSelector"], {"kubernetes.io/metadata.name": pod["space"]})
    else:
        in_namespace = pod["space"] == space
    return in_namespace and matches(peer.get("podSelector", {}), pod["labels"])


def addresses(pods):
    return "{ " + ", ".join(pod["address"] for pod in pods) + " }"


class Policies:
    def __init__(self, objects, pid):
        self.policies = [one for one in objects if one["kind"] == "NetworkPolicy"]
        self.pid = pid

    def nft(self, *words, stdin=None):
        return subprocess.run(["nsenter", "--net", "--target", str(self.pid), "nft", *words], input=stdin,
                              capture_output=True, text=True, check=True, timeout=60).stdout

    def allowed(self, policy, direction, selected, pods):
        """Yield nftables rules for the ingress or egress that one policy allows."""
        own, other, peers = ("saddr", "daddr", "to") if direction == "egress" else ("daddr", "saddr", "from")
        for rule in policy["spec"].get(direction, []):
            assert set(rule) <= {peers, "ports"}, rule
            found = [pod for pod in pods if any(is_peer(peer, pod, policy["metadata"]["namespace"])
                                                for peer in rule.get(peers, []))]
            if peers in rule and not found:
                continue
            who = f" ip {other} {addresses(found)}" if peers in rule else ""
            if "ports" not in rule:
                yield f"\t\tip {own} {addresses(selected)}{who} return"
            for port in rule.get("ports", []):
                yield f"\t\tip {own} {addresses(selected)}{who} {port['protocol'].lower()} dport {port['port']} return"

    def chain(self, direction, pods):
        lines, bound = [], []
        for policy in self.policies:
            if direction.capitalize() not in policy["spec"]["policyTypes"]:
                continue
            selected = [pod for pod in pods if pod["space"] == policy["metadata"]["namespace"]
                        and matches(policy["spec"]["podSelector"], pod["labels"])]
            if selected:
                lines += self.allowed(policy, direction, selected, pods)
                bound += [pod for pod in selected if pod not in bound]
        if bound:
            lines.append(f"\t\tip {'saddr' if direction == 'egress' else 'daddr'} {addresses(bound)} jump refuse")
        return "\n".join(lines)

    def apply(self, pods):
        self.nft("-f", "-", stdin=TABLE.format(leaves=self.chain("egress", pods), arrives=self.chain("ingress", pods)))

    def refused(self):
        listing = json.loads(self.nft("-j", "list", "set", "bridge", "policies", "refused"))
        sets = [one["set"] for one in listing["nftables"] if "set" in one]
        return {tuple(one["concat"]) for one in sets[0].get("elem", [])}
