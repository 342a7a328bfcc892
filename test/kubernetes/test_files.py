"""Tests that a release with default values keeps its records and its users' files."""

import json
import pathlib

import pytest

from cluster import wait_for
from guided_release import SAVER, GuidedRelease
from host import previous_tree
from lab import server_path
from mcp_client import encode_call
from release import HAS_LANDLOCK, upstream

pytestmark = pytest.mark.skipif(not HAS_LANDLOCK, reason="only a sandbox has homes")

USERS_MAX = 40


class Notebook(GuidedRelease):
    """A release whose only server runs shell commands in its user's home."""

    def __init__(self, site, namespace, replicas):
        super().__init__(site, namespace, replicas)
        script = pathlib.Path(server_path("shell_server.sh")).read_text(encoding="utf-8")
        self.values["upstreams"] = {"shell": {**upstream(0, "user"), "args": ["-c", script]}}
        self.n_users = 0

    def post(self, key, command, pod):
        """Send a call from within a pod to its own node, and return the CompletedProcess."""
        headers, body = encode_call("run", {"command": command}, key)
        return self.execute(
            pod,
            "wget",
            "-qO-",
            *(f"--header={header}" for header in headers),
            f"--post-data={body}",
            "http://127.0.0.1:8080/mcp/shell",
            check=False,
        )

    def call(self, key, command, pod="erlmcp-0"):
        """Return all texts of the result, which include any note, or None if the call fails."""
        done = self.post(key, command, pod)
        if '"result"' not in done.stdout:
            print(f"# {command} in {pod}: {done.stdout}{done.stderr}")
            return None
        response = json.loads(done.stdout.strip().splitlines()[-1].removeprefix("data:"))
        return [part["text"] for part in response["result"]["content"]]

    def write(self, key, text):
        assert self.call(key, f"echo {text} | tee $HOME/notes") == [text]

    def read(self, key):
        return wait_for(lambda: self.call(key, "cat $HOME/notes"), "a call succeeds", 90)

    def add_user_on(self, pod):
        """Return the key of a new user whose server runs in this pod."""
        for _ in range(USERS_MAX):
            self.n_users += 1
            key = self.admin("key", "create", "--user", f"user{self.n_users}")
            if wait_for(lambda key=key: self.call(key, "hostname", pod), "it runs", 90) == [pod]:
                return key
        raise AssertionError(f"no user's server runs in {pod}")

    def back_up_with(self, *texts):
        """Return the name of a backup whose packs have these texts."""

        def is_saved(text):
            found = self.execute(SAVER, "grep", "-rq", text, "/backups", check=False)
            return found.returncode == 0

        wait_for(lambda: self.back_up() and all(map(is_saved, texts)), "the homes are packed")
        return self.back_up()


@pytest.fixture(name="release", scope="module")
def release_fixture(site):
    release = Notebook(site, "test-files", 4)
    release.notes = release.upgrade()
    release.wait_ready(4)
    yield release
    release.remove()


@pytest.mark.short
def test_earlier_installation(site):
    """a release of the previous chart gains neither backups nor an audit log, and is told so"""
    release = GuidedRelease(site, "test-earlier", 3)
    release.values["nodeSelector"] = {"example.com/no-such-label": "true"}  # no pod needs to run
    release.upgrade("--no-hooks", chart=previous_tree() / "deploy/helm/erlmcp")
    for options in [], ["--reset-then-reuse-values"]:
        notes = release.upgrade("--no-hooks", *options)
        assert "there is no audit log" in notes
        assert "there are no backups" in notes
        assert release.kubectl("get", "statefulset", "-o", "name") == "statefulset.apps/erlmcp\n"
        assert "AUDIT" not in release.kubectl("get", "statefulset", "erlmcp", "-o", "json")
    release.remove()


def test_new_installation(release):
    """without any value for them, calls are recorded and backups are taken"""
    assert "there is no audit log" not in release.notes
    assert "there are no backups" not in release.notes
    release.add_user_on("erlmcp-0")
    wait_for(
        lambda: '"tool":"run"'
        in release.execute("erlmcp-0", "cat", "/opt/erlmcp/data/audit.log").stdout,
        "the call is in the audit log",
    )
    wait_for(release.backups, "there is a backup")


def test_scale_down(release):
    """an additional pod keeps its homes while it restarts, and hands them over when it is scaled away"""
    key = release.add_user_on("erlmcp-3")
    release.write(key, "first")
    release.kubectl("delete", "pod", "erlmcp-3")
    release.wait_ready(4)
    wait_for(
        lambda: release.call(key, "hostname; cat $HOME/notes") == ["erlmcp-3 first"],
        "the files are back in the same pod",
        90,
    )

    before = {name: pod["metadata"]["uid"] for name, pod in release.pods().items()}
    release.write(key, "second")
    release.values["replicas"] = 3
    release.upgrade()
    release.wait_ready(3)
    release.kubectl("delete", "pvc", "data-erlmcp-3")
    text, note = release.read(key)
    assert text == "second"
    assert note.endswith("It has the files in its home directory."), note
    # The upgrade has kept the defaults of the installation.
    assert all(pod["metadata"]["uid"] == before[name] for name, pod in release.pods().items())
    assert release.pods("erlmcp-backup")


def test_restore_with_files(release):
    """the backup brings back the homes of lost volumes, and a surviving one keeps later files and its audit log"""
    keys = {pod: release.add_user_on(pod) for pod in sorted(release.pods())}
    for pod, key in keys.items():
        release.write(key, f"notes-of-{pod}")
    backup = release.back_up_with(*(f"notes-of-{pod}" for pod in keys))
    release.follow("Choosing a backup", file=backup)
    survivor = "erlmcp-2"
    release.write(keys[survivor], "later-notes")
    # Only the backup may have the other homes.
    release.lose_volumes(*(int(pod[-1]) for pod in keys if pod != survivor))
    release.execute(survivor, "sh", "-c", "rm /opt/erlmcp/data/homes/.packs/*.pack")
    audit_log = release.execute(survivor, "cat", "/opt/erlmcp/data/audit.log").stdout
    wait_for(lambda: all(map(release.status, keys)), "all pods run")

    def check_closed():
        for pod, key in keys.items():
            assert " 503 " in release.post(key, "true", pod).stderr

    release.restore(check_closed)
    for pod, key in keys.items():
        assert ("later-notes" if pod == survivor else f"notes-of-{pod}") in release.read(key)
    assert audit_log in release.execute(survivor, "cat", "/opt/erlmcp/data/audit.log").stdout
