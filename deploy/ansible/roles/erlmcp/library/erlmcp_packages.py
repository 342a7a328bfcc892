#!/usr/bin/python
"""Installs packages with APT, or only downloads them and their dependencies.

Ansible's own module would first install python3-apt, which minimal hosts lack.
"""

from ansible.module_utils import erlmcp_host as host
from ansible.module_utils.basic import AnsibleModule


def main():
    module = AnsibleModule(
        {"names": {"type": "list", "elements": "str"}, "download_only": {"type": "bool"}}
    )
    names = module.params["names"]
    download = host.apt_install("--download-only", "--allow-downgrades", *names)
    # An upgrade that needs no new library must work while the mirror is down.
    if module.params["download_only"] and module.run_command(download)[0] == 0:
        module.exit_json(changed=True)
    host.run(module, "apt-get update", "Cannot update APT's package lists")
    command = download if module.params["download_only"] else host.apt_install(*names)
    host.run(module, command, f"Cannot install {', '.join(names)}")
    module.exit_json(changed=True)


if __name__ == "__main__":
    main()
