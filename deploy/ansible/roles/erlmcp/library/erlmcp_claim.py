#!/usr/bin/python
"""Records `deployment` on the host, provided that it still has the one that the plan `found`."""

import fcntl
import json

from ansible.module_utils import erlmcp_host as host
from ansible.module_utils.basic import AnsibleModule


def main():
    module = AnsibleModule({"found": {"type": "dict"}, "deployment": {"type": "dict"}})
    host.STATE.mkdir(exist_ok=True)
    with open(host.STATE / "lock", "w") as lock:
        fcntl.lockf(lock, fcntl.LOCK_EX)
        host.require_deployment(module, module.params["found"])
        host.write_file(host.DEPLOYMENT, json.dumps(module.params["deployment"]).encode())
    module.exit_json(changed=True)


if __name__ == "__main__":
    main()
