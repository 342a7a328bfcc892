#!/usr/bin/python
"""Compares `files` with the host's, and with `validate`, checks that a node would accept them.

Returns the `paths` that differ, the names of the `settings` that differ, and `restart` as given.
It changes nothing: `erlmcp validate`, from `package` if there is a new one, sees a copy of
/etc/erlmcp in a private mount namespace. A new package also checks the servers and rules in force,
and must support the cluster's state version.
"""

import json
import os
import re
import tempfile
from pathlib import Path

from ansible.module_utils import erlmcp_host as host
from ansible.module_utils.basic import AnsibleModule

# Arguments: the copy of /etc/erlmcp, and the command.
WITH_COPY = 'mount --bind "$1" /etc/erlmcp && shift && exec runuser -u erlmcp -- "$@"'
# Arguments: the program and its options. erlmcp.env is in a syntax that the shell shares with systemd.
VALIDATE = (
    f'set -a; ERLMCP_DATA_DIR=/var/lib/erlmcp; . {host.SETTINGS}; exec "$0" validate --json "$@"'
)
SYNC_STATUS = "erlmcp_cluster_sync:get_sync_status()."
TOO_LATE = (
    "The cluster has state version {}, which erlmcp_package does not support, so the node would "
    'not start. See "Rolling back" in doc/operations/upgrading.md.'
)
IN_FORCE_ADVICE = (
    "To correct the servers or rules in force, first run the playbook with the installed package."
)


def differs(file):
    path = Path(file["dest"])
    return not path.exists() or path.read_bytes() != host.content_of(file)


def compare_settings(files):
    texts = [host.content_of(file).decode() for file in files if file["dest"] == str(host.SETTINGS)]
    if not texts:
        return {}
    old, new = host.parse_settings(host.read_text(host.SETTINGS)), host.parse_settings(texts[0])
    return {
        "add": sorted(new.keys() - old.keys()),
        "change": sorted(name for name in new.keys() & old.keys() if new[name] != old[name]),
        "remove": sorted(old.keys() - new.keys()),
    }


def stage_program(module, directory):
    package = module.params["package"]
    if not package:
        return "/opt/erlmcp/bin/erlmcp"
    if package.endswith(".deb"):
        host.run(module, ["dpkg-deb", "-x", package, directory], "Cannot unpack the package")
        return f"{directory}/opt/erlmcp/bin/erlmcp"
    host.unpack_archive(module, package, directory)
    host.run(module, ["rm", "-rf", f"{directory}/etc"], "Cannot unpack the archive")
    os.symlink("/etc/erlmcp", f"{directory}/etc")
    return f"{directory}/bin/erlmcp"


def stage_files(module, copy):
    # Without following links, a write to the copy could reach the original. A broken link is no error.
    module.run_command(["cp", "--archive", "--dereference", "/etc/erlmcp", copy])
    host.install_files(
        {**file, "dest": file["dest"].replace("/etc/erlmcp", copy, 1)}
        for file in module.params["files"]
        if file["dest"].startswith("/etc/erlmcp/")
    )


def describe(problem):
    place = f"{problem['file']}: " if problem["file"] else ""
    return f"{place}{problem['message']}\n  -> {problem['suggestion']}"


def check_state_version(module, program):
    """An older release's `validate` may not compare its highest state version with the cluster's.

    Every release does reject a state_version_max that is above its own.
    """
    report = module.run_command(["/usr/bin/erlmcp", "eval", SYNC_STATUS])[1]
    version = max(map(int, re.findall(r"state_version => (\d+)", report)), default=0)

    def problems_with(maximum):
        command = [program, "--state-version-max", str(maximum), "validate", "--json"]
        output = module.run_command(["env", "-i", *command], cwd="/")[1]
        return [problem["message"] for problem in json.loads(output)["problems"]]

    if version and problems_with(version) != problems_with(0):
        module.fail_json(msg=TOO_LATE.format(version))


def validate(module, directory):
    os.chmod(directory, 0o755)
    program, copy = stage_program(module, directory), f"{directory}/settings"
    stage_files(module, copy)
    # The installed release already runs what is in force, and this run may be about to correct that.
    is_upgrade = bool(module.params["package"])
    check = ["sh", "-c", VALIDATE, program, *(["--online"] if is_upgrade else [])]
    _, output, errors = module.run_command(
        ["unshare", "--mount", "sh", "-c", WITH_COPY, "sh", copy, *check],
        path_prefix="/usr/sbin",
        cwd="/",
        expand_user_and_vars=False,
    )
    if "error while loading shared libraries" in errors:
        module.warn(f"The settings cannot be checked until erlmcp is installed: {errors}")
        return
    if not output:
        module.fail_json(msg=f"Cannot run `erlmcp validate` with the new files:\n{errors}")
    if is_upgrade:
        check_state_version(module, program)
    fatal = []
    for problem in json.loads(output)["problems"]:
        may_resolve = problem.get("unresolved") and module.params["installs_programs"]
        if problem["severity"] == "error" and not may_resolve:
            fatal.append(describe(problem))
        else:
            module.warn(describe(problem))
    if fatal and is_upgrade:
        fatal.append(IN_FORCE_ADVICE)
    if fatal:
        module.fail_json(msg="The new configuration is invalid:\n" + "\n".join(fatal))


def main():
    module = AnsibleModule(
        {
            "files": host.FILES,
            "package": {},
            "validate": {"type": "bool"},
            "restart": {"type": "bool"},
            "installs_programs": {"type": "bool"},
        },
        supports_check_mode=True,
    )
    files = module.params["files"]
    if module.params["validate"]:
        # /tmp often forbids running programs.
        with tempfile.TemporaryDirectory(dir="/var/lib", prefix="erlmcp-check-") as directory:
            validate(module, directory)
    module.exit_json(
        paths=[file["dest"] for file in files if differs(file)],
        settings=compare_settings(files),
        restart=module.params["restart"],
    )


if __name__ == "__main__":
    main()
