"""Describes the plan, from erlmcp_plan and the hosts' erlmcp_changes and erlmcp_preview.

Returns its `text`, the `deployment` that this run is, whether to `apply_first`, the nodes whose
restart is `postponed`, and `reminders` for the end. The text names settings, but not their values.
"""

import sys
import textwrap
from pathlib import Path

from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase

sys.path.append(str(Path(__file__).resolve().parents[1]))
from erlmcp_planning import deployments  # noqa: E402


def node_steps(plan, found, changes):
    steps = []
    if found["package"] != plan["package"]["checksum"]:
        replaced = f" in place of {found['version']}" if found["version"] else ""
        steps.append(f"install erlmcp {plan['package']['version']}{replaced}")
    if found["node_name"]:
        steps += [f"{verb} {name}" for verb, names in changes["settings"].items() for name in names]
    if changes["restart"]:
        steps.append("restart the node")
    elif not found["active"] and not plan["await_restore"]:
        steps.append("start the node")
    if plan["overlap"] and not plan["missing_nodes"]:
        steps.append(f"restart the node without the old {' and '.join(plan['overlap'])}")
    return steps


def host_steps(plan, host, found, changes):
    steps = [f"install the package {name}" for name in found["missing_packages"]]
    # The preview and the names of the settings describe these better.
    described = {"/etc/erlmcp/erlmcp.env", *(file["dest"] for file in plan["revision_files"])}
    paths = [path for path in changes["paths"] if path not in described]
    steps += [f"write {path}" for path in paths]
    if any(path.startswith("/etc/haproxy/") for path in paths):
        steps.append("reload HAProxy")
    if host in plan["order"]:
        steps += node_steps(plan, found, changes)
    return steps


def needs_restart(plan, host, changes):
    return changes["restart"] or (plan["overlap"] and host in plan["order"])


def reminders(plan, changed):
    yield from plan["notices"]
    if changed:
        yield f"Commit {Path(plan['record']).name} together with your changes."
    if plan["secrets_changed"]:
        yield f"Save {plan['secrets_original']}, and give it to the other operators."
    for name in plan["only_resumed"]:
        yield f"The new {name} comes from an earlier run. If it may have leaked since, rotate it again."
    if plan["replaces_ca"]:
        yield "Give the new ca.pem to Prometheus, and to any clients that trust the old one."
    if plan["has_old_keys"]:
        yield "An hour after the last restart or new secrets key, run with -e erlmcp_delete_old_keys=true."
    for host in plan["unreachable_hosts"]:
        yield f"Run the playbook again when {host} is back."


def preview_lines(preview, will_restart):
    if "outcome" not in preview:
        return ["checked and applied once the cluster serves"]
    if preview["outcome"] == "unchanged":
        return []
    if preview["outcome"] == "accepted":
        return [preview["preview"]]
    if not will_restart:
        raise AnsibleActionFail(f"Cannot apply the servers and rules:\n{preview['preview']}")
    return [
        "tried again after the restarts, because the running nodes reject them:",
        preview["preview"],
    ]


def format_plan(sections):
    """Format lines by title. Hosts with the same lines share a section."""
    titles = {}
    for title, lines in sections.items():
        if lines:
            titles.setdefault("\n".join(lines).strip(), []).append(title)
    parts = [
        f"{', '.join(names)}:\n{textwrap.indent(text, '  ')}" for text, names in titles.items()
    ]
    return "\n".join(parts) or "Nothing to change."


class ActionModule(ActionBase):
    def run(self, tmp=None, task_vars=None):
        super().run(tmp, task_vars)
        plan, hostvars = task_vars["erlmcp_plan"], task_vars["hostvars"]
        found = {host: hostvars[host]["erlmcp_found"] for host in plan["reachable"]}
        changes = {host: hostvars[host]["erlmcp_changes"] for host in found}
        steps = {host: host_steps(plan, host, found[host], changes[host]) for host in found}
        restarts = [host for host in found if needs_restart(plan, host, changes[host])]
        postponed = restarts if plan["missing_nodes"] else []
        will_restart = bool(restarts) and not postponed
        preview = hostvars[plan["order"][-1]]["erlmcp_preview"]
        sections = {
            "Warnings": plan["notices"],
            "Secrets": plan["secrets_steps"],
            **steps,
            "Servers and rules": preview_lines(preview, will_restart),
            "Pending": [
                f"{host} is unreachable, and stays as it is" for host in plan["unreachable_hosts"]
            ],
        }
        base = plan["deployment"]
        if plan["replaces_deployment"]:
            sections["Deployment"] = [f"your files replace those of deployment {base['number']}"]
        if postponed:
            sections["Pending"].append(
                f"the restarts, and what needs them, wait for {', '.join(plan['missing_nodes'])}"
            )

        accepted = preview.get("outcome") == "accepted"
        # The files of a replaced deployment must become outdated, even if the hosts stay as they are.
        changed = any(steps.values()) or accepted or plan["replaces_deployment"]
        # The old version could give the new files another meaning. But if a node is down, the
        # upgrade may be stuck.
        all_serve = all(found[host]["status"].get("serving") for host in plan["order"])
        upgrades = (
            will_restart
            and all_serve
            and any(found[host]["package"] != plan["package"]["checksum"] for host in restarts)
        )
        return {
            "changed": changed,
            "text": format_plan(sections),
            "deployment": deployments.successor(base) if changed else base,
            "apply_first": accepted and not upgrades,
            "postponed": postponed,
            "reminders": list(reminders(plan, changed)),
        }
