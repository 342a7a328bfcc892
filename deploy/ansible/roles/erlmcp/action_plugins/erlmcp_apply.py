"""Sends the files to library/erlmcp_apply.py, and keeps the record of the last apply.

The record stays beside the operator's files. If the hosts kept it, a colleague's outdated copy of
the files would look like a new change.
"""

import base64
import json
import os
from pathlib import Path

from ansible.plugins.action import ActionBase
from ansible.utils.display import Display


class ActionModule(ActionBase):
    def run(self, tmp=None, task_vars=None):
        super().run(tmp, task_vars)
        arguments = self._task.args
        path = Path(arguments["record"])
        record = json.loads(path.read_text()) if path.exists() else {}
        files = {
            os.path.relpath(file["dest"], "/etc/erlmcp"): base64.b64encode(
                Path(file["src"]).read_bytes()
            ).decode()
            for file in arguments["files"]
        }
        result = self._execute_module(
            module_args={
                **arguments,
                "files": files,
                "record": record,
                "if_revision": str(arguments["if_revision"]),
            },
            task_vars=task_vars,
        )
        if result.get("record", record) != record:
            path.write_text(json.dumps(result["record"], sort_keys=True) + "\n")
        if result.get("changed"):
            Display().display(result["msg"])
        return result
