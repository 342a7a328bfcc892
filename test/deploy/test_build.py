"""Tests that the release build is hardened, and that it and its packaging are reproducible."""

import hashlib
import os
import pathlib
import shutil
import subprocess

import pytest

from hardening import PROGRAMS, assert_hardened
from lab import TOP, build_directory

BUILD = pathlib.Path(build_directory()).resolve()
# Without test/, Meson configures only the programs.
SOURCES = ("meson*", "*.md", "LICENSE", "deploy", "doc", "scripts", "src", "subprojects", "tools")
PACKAGING = {
    "package": "package.sh build/stand-in build/package",
    "symbols": "symbols.sh build/stand-in build 1.2.3",
    "chart": "chart.sh build 1.2.3",
}


@pytest.mark.parametrize("program", PROGRAMS)
def test_hardening(program):
    """the program and each of its files were built with the hardening options"""
    assert_hardened(BUILD / "src/cmd" / program)


@pytest.mark.parametrize("program", PROGRAMS)
def test_no_build_directory(program):
    """the program and its debug information do not name the build directory"""
    assert (BUILD / "src/cmd" / program).read_bytes().count(bytes(BUILD)) == 0


class Checkout:
    """A copy of the sources, whose files and commands have their own umask."""

    def __init__(self, directory, umask):
        self.directory, self.umask = directory, umask
        directory.mkdir(parents=True)
        sources = [path for pattern in SOURCES for path in pathlib.Path(TOP).glob(pattern)]
        self.run("cp", "-r", *sources, ".")

    def run(self, *command):
        done = subprocess.run(
            command,
            cwd=self.directory,
            umask=self.umask,
            env={**os.environ, "CCACHE_DISABLE": "1", "SOURCE_DATE_EPOCH": "1700000000"},
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout.strip()

    def digest(self, file):
        return hashlib.sha256((self.directory / file).read_bytes()).hexdigest()

    def build_epmd(self):
        """Build the smallest program, unoptimized to save time, and return its digest."""
        self.run(
            *("env", f"CC={self.run('tools/compiler.sh')}", "meson", "setup", "-Doptimization=0"),
            *(f"-Dlibraries_dir={BUILD.parent}", "build/release"),
        )
        self.run("ninja", "-j1", "-C", "build/release", "src/cmd/epmd")
        return self.digest("build/release/src/cmd/epmd")

    def package(self, stand_in):
        """Return the digests of the artifacts of a build whose programs are copies of a file."""
        build = self.directory / "build/stand-in"
        (build / "src/cmd").mkdir(parents=True)
        for program in PROGRAMS:
            shutil.copy(stand_in, build / "src/cmd" / program)
        for notice in BUILD.glob("*-license.txt"):
            shutil.copy(notice, build)
        return {
            name: self.digest(self.run(*f"tools/release/{command}".split()))
            for name, command in PACKAGING.items()
        }


@pytest.fixture(scope="module")
def checkouts(tmp_path_factory):
    directory = tmp_path_factory.mktemp("checkouts")
    return Checkout(directory / "one", 0o022), Checkout(directory / "with space/other", 0o077)


def test_reproducible_program(checkouts):
    """a program, with its build ID and debug information, is the same from two directories"""
    one, other = checkouts
    assert one.build_epmd() == other.build_epmd()


def test_reproducible_packaging(checkouts, tmp_path):
    """the package, the symbols and the chart do not depend on the directory, time or umask"""
    one, other = checkouts
    stand_in = tmp_path / "empty"  # compressing the real programs would take much longer
    subprocess.run(
        ["cc", "-g", "-Wl,--build-id", "-o", stand_in, "-xc", "-"],
        input=b"int main(void) {}",
        check=True,
    )
    assert one.package(stand_in) == other.package(stand_in)
