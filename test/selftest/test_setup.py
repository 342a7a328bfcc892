"""How `make run` and `make test` obtain packages. test/release/fresh_systems.py uses the real APT."""

import glob
import os
import shutil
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

# A mirror with the packages in $OFFERED, and a previous release that needs libraft or its source.
LIBRARY_PROGRAMS = {
    "dpkg": "echo amd64",
    "apt-cache": """for offer in $OFFERED; do
                        [ "${offer%=*}" != "$4" ] || echo "$4 | ${offer#*=} | mirror"
                    done""",
    "apt-get": """case "$*" in
                  *" source "*" raft=0.22.1-1") touch raft_0.22.1.orig.tar.gz ;;
                  esac""",
    "dpkg-deb": """package=${3##*/}
                   mkdir -p "$3/usr/include" "$3/usr/lib/any" "$3/usr/share/doc/$package"
                   touch "$3/usr/lib/any/${package%-dev}.a" "$3/usr/share/doc/$package/copyright" """,
    "git": '[ "$1" != archive ] || tar -c subprojects/*.wrap',
    "meson": "",
    "ninja": """cd "${2%/build}"
                [ -e libraft/libraft.a ] || [ -e subprojects/packagecache/raft-0.22.1.tar.gz ]""",
}
RAFT_PACKAGE, RAFT_SOURCE = "libraft-dev=0.22.1-1~bpo12+1", "raft=0.22.1-1"
OTHER_PACKAGES = "libraft-dev=0.15.0-1 raft=0.23.0-1 libllhttp-dev=9.2.1-1"
RAFT_LIBRARY = "build/libraft/libraft.a"
RAFT_ARCHIVE = "subprojects/packagecache/raft-0.22.1.tar.gz"


def write_programs(directory, programs):
    for name, script in programs.items():
        (directory / name).write_text(f"#!/bin/sh\n{script}\n")
        (directory / name).chmod(0o755)


@pytest.fixture
def install(tmp_path):
    """A function that installs a missing package while APT exits with a given status."""
    write_programs(tmp_path, PROGRAMS)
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


@pytest.fixture
def run_tool(tmp_path):
    """A function that runs a script in a partial copy of the tree, while APT offers given packages."""
    for pattern in "meson.build", "subprojects/*.wrap", "tools/deps/*.sh", "tools/release/release*":
        for name in glob.glob(pattern, root_dir=TOP):
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(os.path.join(TOP, name), tmp_path / name)
    write_programs(tmp_path, {**LIBRARY_PROGRAMS, "tools/deps/ensure.sh": ""})

    def run(script, *offered):
        return subprocess.run(
            [tmp_path / "tools" / script],
            capture_output=True,
            text=True,
            check=False,
            env={
                "PATH": f"{tmp_path}:{os.environ['PATH']}",
                "OFFERED": " ".join([OTHER_PACKAGES, *offered]),
            },
        )

    return run


@pytest.mark.parametrize(
    "offered, expected",
    [([RAFT_PACKAGE, RAFT_SOURCE], [RAFT_LIBRARY]), ([RAFT_SOURCE], [RAFT_ARCHIVE]), ([], [])],
    ids=["package", "source", "neither"],
)
def test_origin_of_libraft(run_tool, tmp_path, offered, expected):
    """the binary package comes first, then Debian's source, and only then the upstream archive"""
    done = run_tool("deps/static-libraries.sh", *offered)
    assert done.returncode == 0, done
    assert [name for name in (RAFT_LIBRARY, RAFT_ARCHIVE) if (tmp_path / name).exists()] == expected
    assert ("could not get" in done.stdout) == (not offered)
    again = run_tool("deps/static-libraries.sh", *offered)
    assert ("downloading" in again.stdout) == (not offered)


@pytest.mark.parametrize(
    "offered, status",
    [([RAFT_PACKAGE], 0), ([RAFT_SOURCE], 0), ([], 1)],
    ids=["package", "source", "neither"],
)
def test_libraft_of_the_previous_release(run_tool, offered, status):
    """the previous release gets the same library, and a failed build does not skip its tests"""
    done = run_tool("release/release-before.sh", *offered)
    assert done.returncode == status, done
