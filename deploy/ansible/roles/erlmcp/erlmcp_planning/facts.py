"""Keeps a compromised host from choosing what the playbook sends.

Any module's result can set facts, which outrank the inventory. With erlmcp_node_name, for example,
a host could request the CA's key in place of its own.
"""

from . import require

# An allowlist would reject the facts that other playbooks have left in Ansible's cache.
RESERVED_PREFIXES = ("erlmcp_", "inventory_", "group_names")


def check(variables):
    """Require that no host has set a reserved variable. `variables` are those of an Ansible task."""
    groups = variables["groups"]
    for host in sorted({*groups.get("erlmcp", []), *groups.get("erlmcp_balancers", [])}):
        facts = variables["hostvars"][host].get("ansible_facts", {})
        require(
            not any(name.startswith(RESERVED_PREFIXES) for name in facts),
            f"{host} has tried to set a variable of the playbook. It may be compromised.",
        )
