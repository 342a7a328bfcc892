#!/usr/bin/python
"""Installs several files in one round trip, and never shows their contents, not even with --diff."""

from ansible.module_utils import erlmcp_host as host
from ansible.module_utils.basic import AnsibleModule


def main():
    module = AnsibleModule({"files": host.FILES, "deployment": {"type": "dict"}})
    host.require_deployment(module, module.params["deployment"])
    written = [str(path) for path in host.install_files(module.params["files"])]
    module.exit_json(changed=bool(written), written=written)


if __name__ == "__main__":
    main()
