"""Run the diagnostic commands of erlmcp-admin and parse their output."""

import json
import os
import tarfile
import tempfile


WIDTH = 80
# Keeps the shutdown countdown from expiring.
LONG_COUNTDOWN = {"SHUTDOWN_DELAY": "300"}


def examine(node, **settings):
    """Run doctor and return its exit code, the levels for each check, and its output."""
    environment = {**node.environment(), **settings}
    words = [f"{key}={value}" for key, value in settings.items()]
    done = node.shell(
        "env",
        *words,
        node.lab.program("erlmcp-admin"),
        "doctor",
        "--json",
        timeout=60,
        **environment,
    )
    report = json.loads(done.stdout)
    assert ["ok", "warning", "failure"][done.returncode] == report["verdict"], report
    for finding in report["findings"]:
        assert finding["level"] == "ok" or finding["remedy"], f"no remedy: {finding}"
    return (
        done.returncode,
        {
            check: {f["level"] for f in report["findings"] if f["check"] == check}
            for check in {f["check"] for f in report["findings"]}
        },
        done.stdout,
    )


def text(node, *args, code=None):
    """Run erlmcp-admin on the node, check that its output fits a terminal, and return it."""
    done = node.run("erlmcp-admin", *args)
    assert code in (None, done.returncode), (args, done.returncode, done.stdout, done.stderr)
    for line in done.stdout.splitlines():
        assert len(line) <= WIDTH, f"too wide: {line}"
    return done.stdout


def member(status, node):
    """Return the node's entry in `status`, with defaults if it has not reported yet."""
    found = next(one for one in status["members"] if one["name"] == node.name)
    return {
        **found,
        "report": found["report"]
        or {"alarms": [], "n_alarms": None, "disk_free_bytes": None, "paused_ms": 0},
    }


def alarms_of(asked, node):
    """Return the alarms of `node` as reported by the node `asked`."""
    for one in asked.status().get("members", []):
        if one["name"] == node.name and one["report"]:
            return {alarm["word"]: alarm["text"] for alarm in one["report"]["alarms"]}
    return {}


def alarms(node):
    return {alarm["word"]: alarm["text"] for alarm in node.status()["alarms"]}


def bug_report(node):
    """Return the texts in a new archive, by their paths below its top directory."""
    with tempfile.TemporaryDirectory(dir=node.lab.directory) as directory:
        path = directory + "/report.tar"
        done = node.admin("bug-report", path, code=None)
        is_partial = ": no response" in done.stdout or ": incomplete" in done.stdout
        assert done.returncode == int(is_partial), done
        assert os.stat(path).st_mode & 0o777 == 0o600
        assert "File exists" in node.run("erlmcp-admin", "bug-report", path).stderr
        with tarfile.open(path) as archive:
            return {
                entry.name.split("/", 1)[1]: archive.extractfile(entry).read().decode()
                for entry in archive
            }
