"""Reads each file's `src` on the operator's machine, or takes its `content`, for library/erlmcp_files.py."""

import base64

from ansible.plugins.action import ActionBase


class ActionModule(ActionBase):
    def encode(self, file):
        if "src" in file:
            # get_real_file() decrypts a file that Ansible Vault has encrypted.
            with open(self._loader.get_real_file(file["src"]), "rb") as source:
                content = source.read()
            self._loader.cleanup_tmp_file(source.name)
        else:
            content = file["content"].encode()
        return {
            "dest": file["dest"],
            "mode": file.get("mode", "0640"),
            "base64": base64.b64encode(content).decode(),
        }

    def run(self, tmp=None, task_vars=None):
        super().run(tmp, task_vars)
        files = [self.encode(file) for file in self._task.args["files"]]
        return self._execute_module(
            module_args={**self._task.args, "files": files}, task_vars=task_vars
        )
