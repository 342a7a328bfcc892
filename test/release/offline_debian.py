"""A base image in which the Dockerfile builds without a network.

It is a minimal Debian whose APT and pip install from directories in the image. The packages come
from this machine's mirror, and the wheel of uv is made from the uv in PATH.
"""

import hashlib
import pathlib
import re
import shutil
import tempfile
import zipfile

from debian_roots import DIRECTORY, create, offline_options
from lab import TOP

SUITE = re.search(r"ARG BASE_IMAGE=debian:([a-z]+)", pathlib.Path(TOP, "Dockerfile").read_text())[1]
EXTRA_PACKAGE = "git"  # for the build argument PACKAGES
LOCAL_WHEELS = (
    r"""printf '[global]\nno-index = true\nfind-links = /srv/wheels\n' >"$1"/etc/pip.conf"""
)
# tools/deps/private-apt.sh accepts only signed sources, so sign this one with a throwaway key.
SIGN_PACKAGES = r"""
    set -e
    cd "$1/srv/packages"
    export GNUPGHOME="$(mktemp -d)"
    trap 'gpgconf --kill gpg-agent; rm -rf "$GNUPGHOME"' EXIT
    gpg --batch --quiet --passphrase '' --quick-generate-key offline ed25519 sign never
    gpg --export >key.gpg
    printf 'Date: %s\nSHA256:\n %s %s Packages\n' "$(date -Ru)" \
        "$(sha256sum Packages | cut -d ' ' -f 1)" "$(wc -c <Packages)" | gpg --clearsign >InRelease
    sed -i 's|trusted=yes|signed-by=/srv/packages/key.gpg|' "$1/etc/apt/sources.list"
"""


def packages():
    lists = (
        pathlib.Path(TOP, "tools", "deps", f"packages{name}.txt")
        for name in ("", "-clang", "-image", "-haproxy")
    )
    names = [name for path in lists for name in re.findall(r"(?m)^[a-z][^\s|]*", path.read_text())]
    return [*names, "libraft-dev", "libllhttp-dev", "libatomic1", "python3-pip", EXTRA_PACKAGE]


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
    """Return the archive of the root file system, which is created once for each list of packages."""
    options = [*offline_options(packages()), f"--customize-hook={SIGN_PACKAGES}"]
    digest = hashlib.sha256(repr(options).encode()).hexdigest()
    archive = DIRECTORY / f"{SUITE}-offline-{digest[:8]}.tar"
    if archive.exists():
        return archive
    with tempfile.TemporaryDirectory() as wheels:
        write_uv_wheel(wheels)
        hooks = ['mkdir "$1/srv/wheels"', f"sync-in {wheels} /srv/wheels", LOCAL_WHEELS]
        return create(
            archive,
            SUITE,
            *options,
            *(f"--customize-hook={hook}" for hook in hooks),
        )
