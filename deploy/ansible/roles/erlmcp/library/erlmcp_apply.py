#!/usr/bin/python
"""Applies the servers and rules, unless that would undo someone else's change.

`files` maps relative paths to base64. `record` is the result of the last apply: the `revision`, its
`time_ms` (a restore can reuse a number) and the `checksum` of the files. Its revision is 0 after a
bootstrap, and it is empty for an adopted cluster. Returns the new `record`.

In check mode, it returns a `preview` and the `outcome`: unchanged, accepted, or rejected for a reason
that a restart might remove.
"""

import base64
import hashlib
import json
import os
import re
import tempfile
import time
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule

APPLY = ["apply", "--servers", "servers.json", "--rules", "rules.json"]
# No quorum, a state version that is about to rise, an unknown outcome, or another change came first.
# Each attempt starts from the history, so it cannot apply twice.
RETRIED_EXIT_CODES = (2, 3, 4, 5)
REJECTED = 1
ATTEMPTS = 10
# The record takes the place of the base that `erlmcp-admin show` writes into a file. The files may
# have comments and trailing commas, so they cannot be parsed as JSON.
BASE_REVISION = re.compile(rb'"baseRevision"\s*:\s*"[0-9a-f-]+"(\s*,)?')


class AdminError(Exception):
    def __init__(self, code, output):
        super().__init__(output)
        self.code = code


def admin(module, *arguments, check=True):
    code, output, errors = module.run_command(["/usr/bin/erlmcp-admin", *arguments])
    if check and code != 0:
        raise AdminError(code, output + errors)
    return output if code == 0 else output + errors


def read_history(module):
    return {entry["number"]: entry for entry in json.loads(admin(module, "history", "--json"))}


def is_unchanged(output):
    return re.search(r"^unchanged: ", output, re.MULTILINE)


def preview_of(output):
    return output.split("The change can be applied.")[0]


def require_equal_files(module, current):
    output = admin(module, *APPLY, "--dry-run", check=False)
    if not is_unchanged(output):
        module.fail_json(
            msg=f"Not applied: revision {current} is in force, and it did not come from your files.\n"
            f"{admin(module, 'history')}\nYour files would change it as follows:\n{preview_of(output)}\n"
            "Bring your files up to date with `erlmcp-admin show`.\n"
            f"To replace that revision with them, add -e erlmcp_if_revision={current}."
        )
    return output


def apply(module, checksum):
    record, history = module.params["record"], read_history(module)
    current = max(history, default=0)
    ours = current > 0 and (current, history[current]["time_ms"]) == (
        record.get("revision"),
        record.get("time_ms"),
    )
    if ours and record["checksum"] == checksum:
        return {"outcome": "unchanged"}
    # A new cluster adopts the nodes' files without trying the servers.
    unchecked = record.get("revision") == 0 and all(
        entry["via"] == "file" for entry in history.values()
    )
    if ours or unchecked or module.params["if_revision"] == str(current):
        options = ["--if-revision", str(current)]
        options += ["--check-all"] if unchecked else []
        options += ["--allow-lockout"] if module.params["allow_lockout"] else []
        options += ["--dry-run"] if module.check_mode else []
        output = admin(module, *APPLY, *options)
    else:
        output = require_equal_files(module, current)
    if module.check_mode:
        outcome = "unchanged" if is_unchanged(output) else "accepted"
        return {"outcome": outcome, "preview": preview_of(output)}
    outcome, number = re.findall(r"^(applied|unchanged): revision (\d+)", output, re.MULTILINE)[-1]
    return {
        "changed": outcome == "applied",
        "msg": output,
        "record": {
            "revision": int(number),
            "time_ms": read_history(module)[int(number)]["time_ms"],
            "checksum": checksum,
        },
    }


def stage_and_apply(module):
    for name, content in module.params["files"].items():
        path = Path(name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(base64.b64decode(content))
    for path in Path("servers.json"), Path("rules.json"):
        path.write_bytes(BASE_REVISION.sub(b"", path.read_bytes()))
    checksum = hashlib.sha256(
        json.dumps(module.params["files"], sort_keys=True).encode()
    ).hexdigest()
    for attempt in range(1, ATTEMPTS + 1):
        try:
            module.exit_json(**apply(module, checksum))
        except AdminError as error:
            if module.check_mode and error.code == REJECTED and "--allow-lockout" not in str(error):
                module.exit_json(outcome="rejected", preview=str(error))
            if error.code not in RETRIED_EXIT_CODES or attempt == ATTEMPTS:
                module.fail_json(msg=f"Cannot apply the servers and rules:\n{error}")
        time.sleep(2)


def main():
    module = AnsibleModule(
        {
            "files": {"type": "dict", "no_log": True},
            "record": {"type": "dict"},
            "if_revision": {},
            "allow_lockout": {"type": "bool"},
        },
        supports_check_mode=True,
    )
    with tempfile.TemporaryDirectory() as directory:
        os.chdir(directory)
        stage_and_apply(module)


if __name__ == "__main__":
    main()
