"""A release whose operator follows the guides for backups and restores."""

import json
import re

from cluster import TOP, WAIT_S, wait_for
from release import CHART, Release, image_values
from scenarios import guide_script

SAVER = "erlmcp-backup-0"
BACK_UP = ["sh", "/etc/erlmcp-scripts/backup.sh", "now"]
# These cases are not about failure detection.
SLOW_TIMING = {"ERLMCP_HEARTBEAT_MS": "500"}


class GuidedRelease(Release):
    """A release with the operator's working directory, whose values.yaml has self.values."""

    def __init__(self, site, namespace, replicas):
        super().__init__(site.cluster, namespace, SLOW_TIMING)
        self.directory = self.cluster.directory / self.namespace
        self.directory.mkdir()
        for name in ("scripts", "deploy"):
            (self.directory / name).symlink_to(TOP / name)
        self.values = {
            "image": image_values("erlmcp"),
            "haproxy": {"image": image_values("haproxy")},
            "replicas": replicas,
            "antiAffinity": "preferred",
            "minReadySeconds": 0,
            "resources": {"requests": {"cpu": "50m", "memory": "64Mi"}},
            "auth": {"apiKeys": True},
            "settings": dict(self.settings),
        }

    def write_values(self):
        path = self.directory / "values.yaml"
        path.write_text(json.dumps(self.values))
        return path

    def follow(self, heading, file=""):
        """Run the commands under a heading of the guides, and return their output."""
        return self.run_script(guide_script(heading).replace("FILE", file))

    def run_script(self, script):
        self.write_values()
        script = re.sub(r"\bmcp\b", self.namespace, script)
        return self.cluster.run(
            "bash", "-ec", f'cd "$1"\n{script}', "guide", self.directory, timeout=2 * WAIT_S
        ).stdout

    def upgrade(self, *options, chart=CHART):
        """Install or upgrade the release, and return Helm's output."""
        command = ["helm", "upgrade", "--install", "erlmcp", chart, "-n", self.namespace]
        return self.cluster.run(*command, "-f", self.write_values(), *options).stdout

    def admin(self, *arguments):
        return self.execute("erlmcp-0", "erlmcp-admin", *arguments).stdout.strip()

    def backups(self):
        names = self.execute(SAVER, "ls", "/backups", check=False).stdout.split()
        return [name for name in names if name.endswith(".backup")]

    def back_up(self):
        """Take a backup once the backup pod can resolve the members' names, and return its name."""
        return (
            wait_for(lambda: self.execute(SAVER, *BACK_UP, check=False).stdout, "a backup succeeds")
            .strip()
            .split("/")[-1]
        )

    def cluster_id(self):
        """Wait until all pods are ready, and return the ID of their common cluster."""
        self.wait_ready(self.values["replicas"])
        (found,) = {
            wait_for(lambda pod=pod: self.status(pod), f"{pod} responds")["cluster_id"]
            for pod in self.pods()
        }
        return found

    def lose_volumes(self, *numbers):
        self.kubectl(
            "delete", "pvc", *(f"data-erlmcp-{number}" for number in numbers), "--wait=false"
        )
        self.kubectl(
            "delete", "pod", *(f"erlmcp-{number}" for number in numbers), "--grace-period=1"
        )

    def restore(self, before_last_step=lambda: None):
        """Follow the guide, and return the ID of the new cluster."""
        *steps, last_step = guide_script("Restoring a backup").splitlines(keepends=True)
        output = self.run_script("".join(steps))
        assert "suspends: all API keys" in output, output
        assert "cluster join" not in output, output
        assert "missing:" not in output, output
        cluster_id = self.cluster_id()
        before_last_step()
        self.run_script(last_step)
        return cluster_id
