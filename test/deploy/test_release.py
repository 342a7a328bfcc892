"""Tests that the changelog and THIRD_PARTY.md match the contents of the release."""

import os
import pathlib
import re
import shutil
import subprocess

import pytest

import image
import image_archive
import image_nodejs
from host import previous_release
from lab import TOP

BUILD = os.environ["LAB_BUILD"]
OURS = [
    os.path.join(BUILD, "src", "cmd", name) for name in ("erlmcp", "erlmcp-admin", "epmd", "erl")
]
# Sanitizer runtime libraries are not part of a release.
SANITIZERS = {"libasan", "libubsan", "libtsan", "libstdc++", "libgcc_s"}


def read(*path):
    with open(os.path.join(TOP, *path), encoding="utf-8") as file:
        return file.read()


def listed():
    rows = re.findall(r"^\| (`.*?) \|", read("THIRD_PARTY.md"), re.MULTILINE)
    return set(re.findall(r"`([^`]+)`", "".join(rows)))


def name_of(path):
    """/lib/libpcre2-8.so.0 -> libpcre2-8; also strips the architecture from the loader's name."""
    return re.sub(r"^(ld-linux).*", r"\1", os.path.basename(path).split(".so")[0])


def test_shared():
    """each shared library of our programs is listed"""
    linked = {name_of(path) for program in OURS for path in image.libraries(program)} - SANITIZERS
    assert {"libuv", "libpcre2-8"} <= linked and "libraft" not in linked, linked
    assert linked <= listed(), linked - listed()


def test_no_new_library():
    """the new validate runs beside the previous release, which has installed only its own libraries"""
    needed, present = (
        {name_of(path) for path in image.libraries(program)}
        for program in (OURS[0], previous_release())
    )
    assert needed - SANITIZERS - present == set()


def test_no_hold_points():
    """the programs contain no name, symbol or debug information of a hold point"""
    sources = "".join(path.read_text("utf-8") for path in pathlib.Path(TOP, "src").rglob("*.c"))
    points = re.findall(r'HOLD_POINT\("(\w+)"\)', sources)
    assert points
    for program in OURS:
        content = pathlib.Path(program).read_bytes().lower()
        assert not [word for word in ("hold_point", *points) if word.encode() in content], program


def test_static():
    """each statically linked third-party library is listed"""
    parts = {
        os.path.basename(path)[: -len(".a")]
        for path in re.findall(r"\s(/\S+/lib\w+\.a)\s", read(BUILD, "build.ninja"))
    }
    assert parts <= listed(), parts - listed()


@pytest.mark.needs("third-party program")
def test_image():
    """each third-party program in the image is listed, with its libraries"""
    try:
        programs = [image.find_program(name) for name in image.PROGRAMS]
    except image.Missing as why:
        pytest.skip(str(why))
    inside = set(image.PROGRAMS) | {
        name_of(path) for program in programs for path in image.libraries(program)
    }
    assert inside <= listed(), inside - listed()


def test_version():
    """the current version is unreleased or the first release in CHANGELOG.md, and listed in doc/operations/upgrading.md"""
    version = re.search(r"^  version: '(.*)',$", read("meson.build"), re.MULTILINE).group(1)
    sections = re.findall(r"^## (\S+)", read("CHANGELOG.md"), re.MULTILINE)
    releases = [section for section in sections if section != "Unreleased"]
    assert releases[0] == version or (sections[0] == "Unreleased" and version not in releases)
    assert f"\n| {version} | " in read("doc", "operations", "upgrading.md")
    assert f'version: {version}\nappVersion: "{version}"\n' in read(
        "deploy", "helm", "erlmcp", "Chart.yaml"
    )


def test_recorded_releases():
    """each line of tools/release/releases.txt names a release of CHANGELOG.md and a full commit ID"""
    for line in re.findall(r"^[^#\n].*", read("tools", "release", "releases.txt"), re.MULTILINE):
        assert re.fullmatch(r"\S+ [0-9a-f]{40}", line) and f"\n## {line.split()[0]} " in read(
            "CHANGELOG.md"
        ), line


COMMIT = "git add . && git -c user.name=a -c user.email=a@example.com commit -m a"


@pytest.fixture
def shell(tmp_path):
    """Runs commands in a new repository, in which tools/release/dist.sh only prints the package's version."""

    def run(command):
        return subprocess.run(
            command, shell=True, cwd=tmp_path, capture_output=True, text=True, check=False
        )

    (tmp_path / "tools" / "release").mkdir(parents=True)
    for name in ("meson.build", "tools/release/dist.sh", "tools/release/releases.txt"):
        shutil.copy(os.path.join(TOP, name), tmp_path / name)
    (tmp_path / "tools" / "release" / "package.sh").write_text('#!/bin/sh\necho "$3" >&2\nexit 1\n')
    run(f"chmod +x tools/release/*.sh && git init && {COMMIT}").check_returncode()
    return run


def test_release_without_tag(shell):
    """the commit that tools/release/releases.txt records gets the plain version, even without its tag"""
    assert "dev" in shell("tools/release/dist.sh build dist").stderr
    version = re.search(r"^  version: '(.*)',$", read("meson.build"), re.MULTILINE).group(1)
    shell(
        f"echo {version} $(git rev-parse HEAD) >>tools/release/releases.txt && {COMMIT}"
    ).check_returncode()
    assert "dev" in shell("tools/release/dist.sh build dist").stderr
    assert (
        shell("git checkout -q HEAD~ && tools/release/dist.sh build dist").stderr == f"{version}\n"
    )


def test_release_assets_are_refused(shell, tmp_path):
    """a wrong tag, uncommitted changes, missing notes and an archive for a newer glibc each stop a release"""

    def refusal(tag):
        done = shell(f"BUILD=build tools/release/release-assets.sh {tag}")
        assert done.returncode != 0 and not (tmp_path / "build" / "assets").exists()
        return done.stderr

    shutil.copy(
        os.path.join(TOP, "tools", "release", "release-assets.sh"), tmp_path / "tools" / "release"
    )
    (tmp_path / "meson.build").write_text("  version: '1.2.3',\n")
    (tmp_path / "Makefile").write_text(
        "dist:\n\tmkdir build/dist; touch build/dist/erlmcp-1.2.3-linux-amd64-glibc2.38.tar.gz\n"
    )
    assert "needs TAG=v1.2.3" in refusal("v1.2.4")
    assert "not committed" in refusal("v1.2.3")
    shell(rf"printf '## Unreleased\nnews\n' >CHANGELOG.md && {COMMIT}").check_returncode()
    assert "no section for 1.2.3" in refusal("v1.2.3")
    shell(f"sed -i s/Unreleased/1.2.3/ CHANGELOG.md && {COMMIT}").check_returncode()
    assert re.search("too new a glibc|only an amd64 machine", refusal("v1.2.3"))


def test_uncommitted_changes_have_distinct_versions(shell):
    """images are cached by tag, so the version depends on the contents of untracked and binary files"""
    changes = (
        "echo 1 >new",
        "echo 2 >new",
        "mv new other",
        r"printf '\0a' >other; git add other",
        r"printf '\0b' >other",
    )
    versions = {shell(f"{change}; tools/release/dist.sh build dist").stderr for change in changes}
    assert len(versions) == len(changes) and all(
        ".dirty." in version for version in versions
    ), versions


def test_image_archives():
    """the image archives take their configuration from the Dockerfile"""
    for variant, program in (("nodejs", "/usr/bin/tini"), ("haproxy", "/usr/sbin/haproxy")):
        config = image_archive.stage_config(variant)
        assert (
            config["Entrypoint"][0] == program
            and config["User"] == f"{image.USER_ID}:{image.USER_ID}"
        ), config
        assert (
            config["Env"][0].startswith("PATH=/opt/erlmcp/bin:")
            and "9105/tcp" in config["ExposedPorts"]
        ), config


@pytest.mark.parametrize(
    "version, place, problem",
    [
        ("18.20.4", "usr", "is version 18.20.4"),
        ("26.1.0", "node_modules/node", "is from an npm package"),
        ("26.1.0", "opt", "has no npm beside it"),
    ],
)
def test_image_refuses_other_nodejs(monkeypatch, tmp_path, version, place, problem):
    program = tmp_path / place / "bin/node"
    program.parent.mkdir(parents=True)
    program.write_text(f"#!/bin/sh\necho {version} $0\n")
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(program.parent))
    with pytest.raises(image.Missing, match=f"Node.js 26 is not installed: {program} {problem}"):
        image_nodejs.add_nodejs(image.Root())


def test_image_without_uv(monkeypatch, capsys, tmp_path):
    """a missing uv causes a warning, and fails a release"""
    root = image.Root()
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.delenv("REQUIRE_UV", raising=False)
    image_nodejs.add_uv(root)
    assert "cannot run uvx" in capsys.readouterr().err
    monkeypatch.setenv("REQUIRE_UV", "1")
    with pytest.raises(image.Missing, match="cannot run uvx"):
        image_nodejs.add_uv(root)
