#!/usr/bin/python
"""Installs several files in one round trip, and never shows their contents, not even with --diff.

If any file changes, the `activate` commands run. If one fails, the previous files are put back.
Returns the changed paths in `written`.
"""

import base64
import grp
import os
import stat
import tempfile
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule


def read(path):
    if not path.exists():
        return None
    status = path.stat()
    return path.read_bytes(), stat.S_IMODE(status.st_mode), status.st_uid, status.st_gid


def write(path, content, mode, user, group):
    path.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.NamedTemporaryFile(dir=path.parent, prefix=path.name + ".", delete=False) as file:
        file.write(content)
        file.flush()
        os.fchown(file.fileno(), user, group)
        os.fchmod(file.fileno(), mode)
        os.fsync(file.fileno())
    os.replace(file.name, path)


def activate(module, previous):
    for command in module.params["activate"]:
        code, output, errors = module.run_command(command, path_prefix="/usr/sbin")
        if code == 0:
            continue
        for path, file in previous.items():
            if file is None:
                path.unlink()
            else:
                write(path, *file)
        module.fail_json(
            msg=f"`{command}` failed, so the previous files were put back:\n{output}{errors}"
        )


def main():
    module = AnsibleModule(
        {
            "files": {
                "type": "list",
                "elements": "dict",
                "options": {"dest": {}, "mode": {}, "base64": {"no_log": True}},
            },
            "group": {"required": True},
            "activate": {"type": "list", "elements": "str", "default": []},
        }
    )
    os.umask(0o022)
    group = grp.getgrnam(module.params["group"]).gr_gid
    previous = {}
    for file in module.params["files"]:
        path = Path(file["dest"])
        found, wanted = read(path), (
            base64.b64decode(file["base64"]),
            int(file["mode"], 8),
            0,
            group,
        )
        if found != wanted:
            previous[path] = found
            write(path, *wanted)
    if previous:
        activate(module, previous)
    module.exit_json(changed=bool(previous), written=[str(path) for path in previous])


if __name__ == "__main__":
    main()
