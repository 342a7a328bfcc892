"""What `make run` and `make test` print while they install packages. test/release/fresh_systems.py uses the real APT."""

import os
import subprocess

import pytest

from lab import TOP

# Stand-ins for the programs that ensure.sh runs as an ordinary user. sudo runs nothing.
PROGRAMS = {
    "id": "echo 1000",
    "apt-get": "",
    "apt-cache": "echo 'Candidate: 1.0'",
    "dpkg-query": "",
    "sudo": """echo '[sudo] password:' >&2
               echo 'Get:1 some package'
               case "$*" in *install-packages*) echo '2 upgraded, 31 newly installed, 0 to remove and 4 not upgraded.' ;; esac
               exit "$APT_STATUS" """,
}


@pytest.fixture
def install(tmp_path):
    """A function that installs a missing package while APT exits with a given status."""
    for name, script in PROGRAMS.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    (tmp_path / "list").write_text("missing-package\n")

    def run(status):
        return subprocess.run(
            [f"{TOP}/tools/deps/ensure.sh", tmp_path / "list"],
            capture_output=True,
            text=True,
            check=False,
            env={
                "PATH": f"{tmp_path}:{os.environ['PATH']}",
                "TMPDIR": tmp_path,
                "APT_STATUS": str(status),
            },
        )

    return run


def test_installation_is_summarized(install):
    """APT's output is hidden, but not the prompt of sudo"""
    done = install(0)
    assert done.returncode == 0, done
    assert "Get:1" not in done.stdout + done.stderr
    assert "[sudo] password:" in done.stderr
    assert done.stdout.endswith("deps: 2 upgraded, 31 newly installed\n")


def test_failed_installation_shows_the_log(install):
    done = install(100)
    assert done.returncode == 1
    assert "Get:1 some package" in done.stderr
    assert done.stderr.endswith("apt-get install missing-package\n")
