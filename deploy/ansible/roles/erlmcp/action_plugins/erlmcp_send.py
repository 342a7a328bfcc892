"""Runs `module` from ../library with files from the operator's machine.

Each item of `files` has a `dest`, an optional `mode` and `group`, and one of `src` (a path here),
`remote_src` (a path on the host) and `content`. `package` is uploaded for the duration of the task.
"""

import base64
import os
import sys
from pathlib import Path

from ansible.plugins.action import ActionBase

sys.path.append(str(Path(__file__).resolve().parents[1]))
from erlmcp_planning import PlanError, facts  # noqa: E402


class ActionModule(ActionBase):
    def encode(self, file):
        file = dict(file)
        if "src" in file:
            # get_real_file() decrypts a file that Ansible Vault has encrypted.
            with open(self._loader.get_real_file(file.pop("src")), "rb") as source:
                file["base64"] = base64.b64encode(source.read()).decode()
            self._loader.cleanup_tmp_file(source.name)
        elif "content" in file:
            file["base64"] = base64.b64encode(file.pop("content").encode()).decode()
        return file

    def upload(self, path):
        directory = self._connection._shell.tmpdir or self._make_tmp_path()
        return self._transfer_file(path, os.path.join(directory, os.path.basename(path)))

    def run(self, tmp=None, task_vars=None):
        super().run(tmp, task_vars)
        try:
            facts.check(task_vars)
        except PlanError as error:
            return {"failed": True, "msg": str(error)}
        arguments = dict(self._task.args)
        module = arguments.pop("module")
        arguments["files"] = [self.encode(file) for file in arguments["files"]]
        try:
            if arguments.get("package"):
                arguments["package"] = self.upload(arguments["package"])
            return self._execute_module(module, arguments, task_vars=task_vars)
        finally:
            self._remove_tmp_path(self._connection._shell.tmpdir)
