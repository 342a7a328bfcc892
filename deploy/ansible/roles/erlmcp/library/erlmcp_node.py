#!/usr/bin/python
"""Takes the local node through one step of an installation or restart, named by `state`."""

import json
import tempfile
import time
from pathlib import Path

from ansible.module_utils import erlmcp_host as host
from ansible.module_utils.basic import AnsibleModule

ADMIN = "/usr/bin/erlmcp-admin"


def fail_with_log(module, failure):
    log = module.run_command("journalctl --unit erlmcp --lines 15 --output cat --no-pager")[1]
    module.fail_json(
        msg=f"{failure}\nCorrect the cause and run the playbook again. The node's log ends with:\n{log}"
    )


def stop(module):
    host.run(
        module,
        [ADMIN, "may-stop", "--wait", str(module.params["wait_seconds"])],
        "The cluster cannot spare this node",
    )
    host.require_deployment(module, module.params["deployment"])
    host.run(module, "systemctl stop erlmcp", "Cannot stop the node")
    host.CHECKSUM.write_text("")
    return True


def install(module):
    host.require_deployment(module, module.params["deployment"])
    package = module.params["package"]
    host.PACKAGE.write_text("")
    if package.endswith(".deb"):
        # An empty node may still run, and the package would start it again with its old settings.
        module.run_command("systemctl stop erlmcp")
        # The plan has rejected any downgrade that the operator did not request.
        command = host.apt_install("--reinstall", "--allow-downgrades", package)
        host.run(module, command, "Cannot install the package")
    else:
        with tempfile.TemporaryDirectory(dir=host.STATE) as directory:
            host.unpack_archive(module, package, directory)
            host.run(module, ["sh", f"{directory}/install.sh"], "Cannot install the archive")
    host.PACKAGE.write_text(module.sha256(package))
    Path(package).unlink()
    return True


def start(module):
    host.CHECKSUM.write_text("")
    host.run(
        module, "systemctl enable erlmcp", "Cannot enable the service"
    )  # Also reloads the units.
    module.run_command("systemctl reset-failed erlmcp")
    # An empty node may still be running with other settings.
    if module.run_command("systemctl restart erlmcp")[0] != 0:
        fail_with_log(module, "The node did not start.")
    return True


def why_unready(module):
    _, output, errors = module.run_command([ADMIN, "status", "--json"])
    try:
        status = json.loads(output)
    except ValueError:
        return errors or "it does not respond"
    if not status["serving"]:
        return f"{status['health']['message']} {status['health']['remedy'] or ''}"
    return f"a membership change is in progress: {status['change']}" if status["change"] else None


def wait_until_ready(module):
    deadline = time.monotonic() + module.params["wait_seconds"]
    cause = why_unready(module)
    while cause:
        if time.monotonic() > deadline:
            fail_with_log(module, f"The node did not become ready: {cause}")
        time.sleep(1)
        cause = why_unready(module)
    host.CHECKSUM.write_text(module.params["checksum"])
    return False


def enable(module):
    changed = False
    for unit in ("erlmcp.service", "erlmcp-backup.timer"):
        state = module.run_command(
            ["systemctl", "show", "--property=LoadState,ActiveState,UnitFileState", unit]
        )[1].split()
        if "LoadState=not-found" in state:
            module.warn(
                f"This version of erlmcp has no {unit}. Upgrade it to get scheduled backups."
            )
        elif "ActiveState=active" not in state or "UnitFileState=enabled" not in state:
            host.run(module, ["systemctl", "enable", "--now", unit], f"Cannot enable {unit}")
            changed = True
    return changed


# Each step returns whether it changed the host.
STEPS = {
    "stopped": stop,
    "installed": install,
    "started": start,
    "ready": wait_until_ready,
    "enabled": enable,
}


def main():
    module = AnsibleModule(
        {
            "state": {"choices": list(STEPS), "required": True},
            "deployment": {"type": "dict"},
            "package": {},
            "checksum": {},
            "wait_seconds": {"type": "int"},
        }
    )
    module.exit_json(changed=STEPS[module.params["state"]](module))


if __name__ == "__main__":
    main()
