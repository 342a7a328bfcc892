"""Sends the files to library/erlmcp_apply.py, and keeps the record of the last apply.

The record stays beside the operator's files. If the hosts kept it, a colleague's outdated copy of
the files would look like a new change.
"""

import base64
import os
import sys
from pathlib import Path

from ansible.plugins.action import ActionBase
from ansible.utils.display import Display

sys.path.append(str(Path(__file__).resolve().parents[1]))
from erlmcp_planning import deployments  # noqa: E402


class ActionModule(ActionBase):
    def run(self, tmp=None, task_vars=None):
        super().run(tmp, task_vars)
        plan = task_vars["erlmcp_plan"]
        path = Path(plan["record"])
        files = {
            os.path.relpath(file["dest"], "/etc/erlmcp"): base64.b64encode(
                Path(file["src"]).read_bytes()
            ).decode()
            for file in plan["revision_files"]
        }
        result = self._execute_module(
            module_args={
                "files": files,
                "record": deployments.read_record(path),
                "if_revision": str(self._templar.template(task_vars["erlmcp_if_revision"])),
                "allow_lockout": self._templar.template(task_vars["erlmcp_allow_lockout"]),
            },
            task_vars=task_vars,
        )
        if "record" in result:
            deployments.update_record(path, result["record"])
        if result.get("changed"):
            Display().display(result["msg"])
        return result
