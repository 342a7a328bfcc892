"""A base image in which the Dockerfile builds without a network.

It is a minimal Debian whose APT and pip install from directories in the image. The packages come
from this machine's mirror, and the wheel of uv is made from the uv in PATH.
"""

import pathlib
import re
import shutil
import subprocess
import tempfile
import zipfile

from fresh_systems import DIRECTORY, mirror, output_of
from lab import TOP

SUITE = re.search(r"ARG BASE_IMAGE=debian:([a-z]+)", pathlib.Path(TOP, "Dockerfile").read_text())[1]
EXTRA_PACKAGE = "git"  # for the build argument PACKAGES
LOCAL_SOURCES = r"""
    set -e
    cd "$1"
    mkdir srv/packages
    mv var/cache/apt/archives/*.deb srv/packages/
    (cd srv/packages && for file in *%*; do mv "$file" "$(echo "$file" | tr -d %)"; done && dpkg-scanpackages . >Packages)
    echo 'deb [trusted=yes] file:/srv/packages ./' >etc/apt/sources.list
    printf '[global]\nno-index = true\nfind-links = /srv/wheels\n' >etc/pip.conf
"""


def packages():
    lists = (
        pathlib.Path(TOP, "tools", "deps", f"packages{name}.txt")
        for name in ("", "-image", "-node", "-haproxy")
    )
    names = [name for path in lists for name in re.findall(r"(?m)^[a-z][^\s|]*", path.read_text())]
    return [*names, "libraft-dev", "libllhttp-dev", "python3-pip", EXTRA_PACKAGE]


def write_uv_wheel(directory):
    name = (
        pathlib.Path(TOP, "tools", "deps", "uv-version.txt").read_text().strip().replace("==", "-")
    )
    with zipfile.ZipFile(f"{directory}/{name}-py3-none-any.whl", "w") as wheel:
        for program in "uv", "uvx":
            wheel.write(shutil.which(program), f"{name}.data/scripts/{program}")
        wheel.writestr(
            f"{name}.dist-info/METADATA", f"Metadata-Version: 2.1\nName: uv\nVersion: {name[3:]}\n"
        )
        wheel.writestr(
            f"{name}.dist-info/WHEEL",
            "Wheel-Version: 1.0\nRoot-Is-Purelib: false\nTag: py3-none-any\n",
        )
        wheel.writestr(f"{name}.dist-info/RECORD", "")


def root_archive():
    """Return the archive of the root file system, which is created once."""
    archive = DIRECTORY / f"{SUITE}-offline.tar"
    if not archive.exists():
        DIRECTORY.mkdir(parents=True, exist_ok=True)
        partial = archive.with_suffix(".partial.tar")
        settings = [
            f"--aptopt={line}"
            for line in output_of("apt-config", "dump").splitlines()
            if re.match(r"Acquire::(Check-|https?::Proxy)", line)
        ]
        with tempfile.TemporaryDirectory() as wheels:
            write_uv_wheel(wheels)
            hooks = [
                f'chroot "$1" apt-get -qq install --download-only --no-install-recommends {" ".join(packages())}',
                'mkdir "$1/srv/wheels"',
                f"sync-in {wheels} /srv/wheels",
                LOCAL_SOURCES,
            ]
            subprocess.run(
                [
                    "mmdebstrap",
                    "--variant=minbase",
                    "--dpkgopt=force-unsafe-io",
                    *settings,
                    *(f"--customize-hook={hook}" for hook in hooks),
                    SUITE,
                    partial,
                    f"deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] {mirror()} {SUITE} main",
                ],
                check=True,
            )
        partial.rename(archive)
    return archive
