"""An operator who sets up a set of SystemdHosts with `erlmcp init`, and the commands that it prints."""

import json
import pathlib
import re
import shlex

from busy_deployment import BusyDeployment
from debian_package import STEP_MAX_S
from lab import build_directory, wait_until
from playbook import URL


def steps_in(printed):
    """Return the commands for the hosts in the output of `erlmcp init`."""
    return re.findall(r"^  ((?:tar|ssh) .*(?:\n    .*)*)", printed, re.MULTILINE)


class InitDeployment(BusyDeployment):
    """deb is the package for the hosts, and `programs` the directory of the operator's own."""

    def __init__(self, hosts, deb):
        super().__init__(hosts, deb)
        self.deb, self.team = deb, self.directory / "team"
        self.programs = pathlib.Path(build_directory(), "src/cmd").absolute()
        ssh_config = self.directory / "ssh_config"
        ssh_config.write_text(ssh_config.read_text() + "Host node?\nHostname %h.example.com\n")

    def shell(self, script, check=True):
        """Run commands on the operator's machine, and return their output."""
        result = self.hosts.run(
            *("env", "USER=alice", f"PATH={self.programs}:/usr/bin:/usr/sbin"),
            *("bash", "-e", "-o", "pipefail", "-c", "exec 2>&1\n" + script),
            check=check,
        )
        print(f"$ {script}\n{result.stdout}")
        return result.stdout

    def install_packages(self, *numbers, others=""):
        self.prepare(*numbers)
        for number in numbers:
            self.shell(f"ssh node{number} 'cat >/tmp/erlmcp.deb' <{self.deb}")
            self.hosts.ssh(
                number,
                "apt-get update\n"
                f"apt-get install --yes --no-install-recommends haproxy {others} /tmp/erlmcp.deb </dev/null",
            )

    def follow(self, steps):
        # Without the test, `bash -e` would ignore a failure before &&.
        return [self.shell(f"{step}\ntest $? = 0") for step in steps]

    def status(self, number):
        return json.loads(self.hosts.ssh(number, "erlmcp-admin status --json", check=False) or "{}")

    def wait_healthy(self):
        def is_healthy(number):
            status = self.status(number)
            has_all = status.get("quorum", {}).get("configured") == len(self.hosts.machines)
            return has_all and status["serving"] and not status["alarms"]

        for number in self.hosts.machines:
            wait_until(lambda n=number: is_healthy(n), STEP_MAX_S, f"node{number} has no alarm")

    def curl(self, path, *options):
        return self.shell(
            shlex.join(["curl", "-sS", "-m", "60", "--cacert", "ca.pem", URL + path, *options])
        )

    def save_token(self, key, upstream, token):
        browser = "-b", "jar", "-c", "jar", "-H", f"Origin: {URL}"
        for path, form in (
            ("/sign-in", f"key={key}"),
            ("/account", f"action=save_secret&target={upstream}&secret={token}"),
        ):
            csrf = re.search(r'name="csrf" value="([^"]*)', self.curl(path, *browser))[1]
            self.curl(path, *browser, "--fail", "-d", f"csrf={csrf}&{form}")
