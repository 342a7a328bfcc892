"""Saves the new secrets and the deployment on the operator's machine, before any host has them."""

import sys
from pathlib import Path

from ansible.errors import AnsibleError
from ansible.plugins.action import ActionBase

sys.path.append(str(Path(__file__).resolve().parents[1]))
from erlmcp_planning import deployments  # noqa: E402
from erlmcp_planning.working_copy import WorkingCopy  # noqa: E402


class ActionModule(ActionBase):
    def run(self, tmp=None, task_vars=None):
        super().run(tmp, task_vars)
        plan = task_vars["erlmcp_plan"]
        directories = Path(plan["secrets_original"]), Path(plan["secrets"])
        changed = False
        if plan["secrets_changed"]:
            changed = WorkingCopy(*directories, self._loader._vault, AnsibleError).save()
        record = {"deployment": task_vars["erlmcp_summary"]["deployment"]}
        if plan["bootstrap"]:
            record["revision"] = 0
        deployments.update_record(Path(plan["record"]), record)
        return {"changed": changed}
