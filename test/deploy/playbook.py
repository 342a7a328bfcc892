"""An operator's copy of deploy/ansible/example, for a set of SystemdHosts."""

import copy
import json
import pathlib
import re
import shutil
import tempfile

import yaml

from debian_package import overlay_skip_reason
from lab import TOP
from mcp_client import encode_call

ANSIBLE = pathlib.Path(TOP, "deploy", "ansible")
URL = "https://mcp.example.com"
# The hosts have no network from which npx could install the example's server.
SERVER = {"command": "python3", "args": ["/etc/erlmcp/server.py"], "state": "user"}


def skip_reason():
    missing = [
        program
        for program in ("ansible-playbook", "ssh", "mmdebstrap")
        if not shutil.which(program)
    ]
    return f"not installed: {missing}" if missing else overlay_skip_reason()


def changes(output):
    """Return the number of changes in a run's recap."""
    counts = re.findall(r" changed=(\d+) ", output)
    assert counts, output
    return sum(map(int, counts))


class Deployment:
    def __init__(self, hosts, package):
        self.hosts, self.directory = hosts, hosts.directory
        shutil.copytree(ANSIBLE / "example", self.directory, dirs_exist_ok=True)
        with open(self.directory / "ansible.cfg", "a") as settings:
            settings.write("internal_poll_interval = 0.05\n")  # leaves the CPU to the hosts
        self.playbook = ANSIBLE / "site.yml"
        self.inventory = yaml.safe_load((self.directory / "inventory.yml").read_text())
        self.members = self.inventory["all"]["children"]["erlmcp"]["hosts"]
        self.variables = self.inventory["all"]["vars"]
        self.variables.update(
            erlmcp_package=str(package),
            erlmcp_nodejs="none",
            ansible_python_interpreter="/usr/bin/python3",
            erlmcp_extra_files=[f"{TOP}/deploy/docker/example/server.py"],
        )
        self.write("servers.json", {"mcpServers": {"demo": SERVER}})

    def write(self, name, document):
        (self.directory / name).write_text(json.dumps(document))

    def colleague(self):
        """Return a second operator, with a copy of the files as they are now."""
        other = copy.deepcopy(self, {id(self.hosts): self.hosts})
        other.directory = pathlib.Path(tempfile.mkdtemp(dir=self.directory))
        shutil.copytree(self.directory / "secrets", other.directory / "secrets")
        for path in filter(pathlib.Path.is_file, self.directory.iterdir()):
            shutil.copy(path, other.directory)
        return other

    def command(self, *options):
        self.write("inventory.yml", self.inventory)
        return "env", "-C", self.directory, "ansible-playbook", self.playbook, *options

    def play(self, *options, fails=None):
        """Run the playbook and return its output. It must succeed, or fail with the message `fails`."""
        result = self.hosts.run(*self.command(*options), check=False)
        output = result.stdout + result.stderr
        print(output[-20000:])
        assert (result.returncode != 0) == bool(fails)
        assert not fails or fails in " ".join(output.split())
        return output

    def create_key(self, user, group):
        return self.hosts.ssh(
            1, f"erlmcp-admin key create --user {user} --groups {group} --expires 90d"
        )

    def curl(self, path, *options):
        return self.hosts.run(
            "curl", "-sS", "--max-time", "60", "--cacert", "secrets/ca.pem", URL + path, *options
        ).stdout

    def call(self, key, *options, tool="demo_hello", **arguments):
        headers, body = encode_call(tool, arguments, key)
        return self.curl("/mcp", *(f"-H{header}" for header in headers), "-d", body, *options)

    def on_all(self, script):
        return [self.hosts.ssh(number, script) for number in sorted(self.hosts.machines)]

    def pids(self):
        return self.on_all("systemctl show erlmcp --property MainPID --value")

    def revision(self):
        return max(
            entry["number"]
            for entry in json.loads(self.hosts.ssh(1, "erlmcp-admin history --json"))
        )
