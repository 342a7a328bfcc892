"""The release tests' runner, and `make release`, in a small repository with their real scripts."""

import pathlib
import shutil
import signal
import subprocess

import pytest

import gate
from lab import TOP, WAIT_TIMEOUT_S, wait_until

# Each step appends its name to build/ran. Other files there make a step fail or wait.
TABLE = """
[DEFAULT]
prepare = test ! -e build/fail-build

[search/seeds]
run = echo seeds >>build/ran
      echo "$FIRST_SEEDS" >>build/seeds
      test ! -e build/fail-seeds
watch = src/replication src/gateway/call

[faults/drill]
run = echo drill >>build/ran

[faults/soak]
run = echo soak >>build/ran
      test ! -e build/fail-soak
      test ! -e build/hold || { echo $$ >build/pid; exec sleep 600; }
      env >build/environment
"""
ALL = ["seeds", "drill", "soak"]


def figures(version):
    line = f"Measured with erlmcp {version} on a day."
    return f"<!-- figures:begin -->\n{line}\n<!-- figures:end -->\n"


class Repository:
    def __init__(self, directory):
        self.top = directory
        self.build = directory / "build"
        self.build.mkdir()
        self.gate = str(directory / "tools/release/gate.py")
        self.git("init", "-q")
        self.git("config", "user.name", "Test")
        self.git("config", "user.email", "test@example.com")
        self.write("tools/release/dist.sh", '#!/bin/sh\nmkdir -p "$2"\n').chmod(0o755)
        for name in "gate.py", "release.sh":
            shutil.copy(f"{TOP}/tools/release/{name}", directory / "tools/release")
        self.write(".gitignore", "build/\n")
        self.write(gate.TABLE, TABLE)
        self.write(gate.RECORD, "# results\n")
        self.write("tools/release/releases.txt", "")
        self.set_version("1.0.0")

    def git(self, *arguments):
        return subprocess.check_output(["git", *arguments], cwd=self.top, text=True).strip()

    def write(self, name, text):
        path = self.top / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def commit(self, name=None, text=""):
        if name:
            self.write(name, text)
        self.git("add", "-A")
        self.git("commit", "-q", "--allow-empty", "-m", "change")

    def set_version(self, version):
        self.write("CHANGELOG.md", f"## {version} (2030-01-01)\n")
        self.write("deploy/helm/erlmcp/Chart.yaml", f"version: {version}\n")
        self.write("README.md", figures(version))
        self.commit("meson.build", f"  version: '{version}',\n")

    def call(self, *command):
        return subprocess.run(command, capture_output=True, text=True, check=False)

    def run(self, *arguments, status=0):
        """Run the gate, and return the names of the steps that it started."""
        ran = self.write("build/ran", "")
        done = self.call(self.gate, *arguments)
        assert done.returncode == status, done
        return ran.read_text().split()

    def release(self):
        return self.call(self.top / "tools/release/release.sh", "build", self.build / "dist")

    def results(self):
        lines = (self.top / gate.RECORD).read_text().splitlines()[1:]
        return [gate.Result(*line.split()) for line in lines]


@pytest.fixture
def repository(tmp_path, monkeypatch):
    monkeypatch.delenv("BUILD", raising=False)
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", "/dev/null")
    return Repository(tmp_path)


@pytest.fixture
def tested(repository):
    """A repository in which all steps have passed."""
    assert repository.run() == ALL
    repository.commit()
    return repository


def test_record(repository):
    """a stage records the commit, result and duration of its steps, and a failure does not stop it"""
    repository.write("build/fail-seeds", "")
    assert repository.run("search", "faults/soak", status=1) == ["seeds", "soak"]
    seeds, soak = repository.results()
    commit = repository.git("rev-parse", "--short=12", "HEAD")
    assert seeds[:4] == ("1.0.0", "search/seeds", commit, "FAILED")
    assert soak[:4] == ("1.0.0", "faults/soak", commit, "passed")
    assert soak.seconds.isdigit()
    assert repository.run("--check", status=1) == []
    assert repository.run("fault", status=2) == []


def test_failed_command(repository):
    """a step fails if any of its commands does, and only that step is repeated"""
    failure = repository.write("build/fail-soak", "")
    assert repository.run(status=1) == ALL
    failure.unlink()
    assert repository.run() == ["soak"]
    assert repository.run() == []


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_interrupted_stage(repository, number):
    """an interrupted step is stopped and not recorded, and the stage resumes with it"""
    hold, pid = repository.write("build/hold", ""), repository.write("build/pid", "")
    with subprocess.Popen([repository.gate, "faults"]) as process:
        wait_until(pid.read_text, WAIT_TIMEOUT_S, "the second step is running")
        second = repository.call(repository.gate, "search")
        process.send_signal(number)
    assert "already running" in second.stderr
    assert process.returncode == 128 + number
    assert not pathlib.Path("/proc", pid.read_text().strip()).exists()
    assert [result.step for result in repository.results()] == ["faults/drill"]
    hold.unlink()
    assert repository.run("faults") == ["soak"]


@pytest.mark.parametrize(
    "path, text, due",
    [
        ("doc/page.md", "line\n" * 1000, []),
        ("src/node/main.c", "line\n" * gate.LATE_LINES_MAX, []),
        ("src/node/main.c", "line\n" * (gate.LATE_LINES_MAX + 1), ALL),
        ("tools/release/package.sh", "line\n" * (gate.LATE_LINES_MAX + 1), ALL),
        (gate.TABLE, TABLE + "# comment\n" * 1000, []),
        ("deploy/picture.png", "\0", ALL),
        ("src/replication/cluster/quorum.c", "line\n", ["seeds"]),
        ("src/gateway/call/call.c", "line\n", ["seeds"]),
        (gate.TABLE, TABLE.replace("echo drill", "echo  drill"), ["drill"]),
    ],
    ids=[
        "page",
        "small",
        "large",
        "packaging",
        "comments",
        "binary",
        "replication",
        "call",
        "command",
    ],
)
def test_late_change(tested, path, text, due):
    """a small fix repeats only the steps that watch its files"""
    tested.commit(path, text)
    assert tested.run() == due


def test_small_changes_add_up(tested):
    for name, due in ("first", []), ("second", ALL):
        tested.commit(f"src/{name}.c", "line\n" * gate.LATE_LINES_MAX)
        assert tested.run() == due


def test_next_version(tested):
    tested.set_version("1.1.0")
    assert tested.run() == ALL


def test_unknown_commit(tested):
    """a pass on a commit that was rewritten cannot be compared, so it does not count"""
    record = (tested.top / gate.RECORD).read_text()
    tested.commit(gate.RECORD, record.replace(tested.results()[0].commit, "0" * 12))
    assert tested.run() == ALL


def test_failed_build(repository):
    """no step runs against the programs of an earlier commit"""
    repository.write("build/fail-build", "")
    assert repository.run(status=1) == []


@pytest.mark.parametrize("line", ["<<<<<<< HEAD", "1.0.0 faults/soak HEAD passed 1 2030-01-01"])
def test_damaged_record(repository, line):
    repository.write(gate.RECORD, f"# results\n{line}\n")
    assert f"{gate.RECORD}:2 is not a result" in repository.call(repository.gate, "--check").stderr


def test_uncommitted_changes(repository):
    """nothing is recorded for files that differ from the commit, before a step or after it"""
    repository.write("src/new.c", "")
    assert repository.run(status=1) == []
    repository.commit(
        gate.TABLE, "[a/b]\nprepare =\nrun = echo b >>build/ran; echo line >src/new.c"
    )
    assert repository.run(status=1) == ["b"]
    assert repository.results() == []


def test_seeds(tested):
    """each commit has new seeds, but those that failed are repeated until they pass"""
    failure = tested.write("build/fail-seeds", "")
    tested.commit("src/replication/a.c", "line\n")
    tested.run(status=1)
    tested.commit()
    failure.unlink()
    tested.run()
    tested.commit("src/replication/b.c", "line\n")
    tested.run()
    lines = (tested.build / "seeds").read_text().splitlines()
    first, failed, repeated, last = (set(line.split()) for line in lines)
    assert failed < repeated
    assert len(first | repeated | last) == 4
    assert len(last) == 1


def test_environment(repository, monkeypatch):
    """the caller cannot narrow a step to fewer cases, and skips fail it"""
    for name in (
        "LAB_CASES",
        "PYTEST_ADDOPTS",
        "CASES",
        "MAKEFLAGS",
        "PYTHONOPTIMIZE",
        "KUBE_CONTEXT",
    ):
        monkeypatch.setenv(name, "narrowed")
    repository.run("faults/soak")
    environment = (repository.build / "environment").read_text()
    assert "narrowed" not in environment
    assert "LAB_NO_SKIPS=1\n" in environment


def test_release_needs_every_step(repository):
    repository.run("faults")
    repository.commit()
    refused = repository.release()
    assert "search/seeds due: it has not run for 1.0.0" in " ".join(refused.stderr.split())
    assert repository.git("tag") == ""
    repository.run()
    repository.commit()
    done = repository.release()
    assert done.returncode == 0, done
    assert repository.git("tag") == "v1.0.0"


@pytest.mark.parametrize(
    "readme",
    [figures("0.9.0"), figures("0.9.0") + "Measured with erlmcp 1.0.0 on a day.\n", ""],
    ids=["old", "outside the block", "none"],
)
def test_release_needs_its_own_figures(tested, readme):
    tested.commit("README.md", readme)
    assert "README.md has no figures of 1.0.0" in tested.release().stderr
    assert tested.git("tag") == ""


def test_real_table():
    """the real steps name files that exist, and the seeds watch the code that they protect"""
    table = gate.parse_table(pathlib.Path(TOP, gate.TABLE).read_text())
    words = {word for step in table.values() for text in step.values() for word in text.split()}
    paths = [
        word.partition("::")[0]
        for word in words
        if word.startswith(("doc/", "src/", "test/", "tools/"))
    ]
    assert [path for path in paths if not pathlib.Path(TOP, path).exists()] == []
    assert {"src/replication", "src/gateway/call"} <= set(table["search/seeds"]["watch"].split())
