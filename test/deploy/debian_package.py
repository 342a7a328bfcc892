"""Build the Debian package and the relocatable archive for tests that install them."""

import glob
import os
import pathlib
import subprocess
import sys
import tempfile

from host import previous_tree
from lab import TOP

STEP_MAX_S = 400
SERVERS = os.path.join(TOP, "deploy", "systemd", "erlmcp-mcp-servers.conf")


def overlay_skip_reason():
    if os.geteuid() != 0:
        return "needs root for a mount namespace"
    with tempfile.TemporaryDirectory(prefix="erlmcp-package-") as directory:
        mounted = subprocess.run(
            [
                "unshare",
                "--mount",
                "sh",
                "-c",
                "mount -t tmpfs none $1 && mkdir $1/u $1/w $1/r && mount -t overlay o "
                "-o lowerdir=/,upperdir=$1/u,workdir=$1/w $1/r",
                "try",
                directory,
            ],
            capture_output=True,
            text=True,
            check=False,
        )
    return None if mounted.returncode == 0 else f"no overlay here: {mounted.stderr.strip()}"


def package(directory):
    subprocess.run(
        [os.path.join(TOP, "tools", "release", "package.sh"), os.environ["LAB_BUILD"], directory],
        check=True,
        capture_output=True,
        timeout=STEP_MAX_S,
    )
    return glob.glob(os.path.join(directory, "erlmcp_*.deb"))[0]


def previous_package(directory):
    tree = previous_tree(installable=True)
    subprocess.run(
        [tree / "tools/release/package.sh", tree / "build", directory],
        cwd=tree,
        check=True,
        capture_output=True,
        timeout=STEP_MAX_S,
    )
    return next(pathlib.Path(directory).glob("erlmcp_*.deb"))


def relocatable_archive(directory, **options):
    command = [
        sys.executable,
        "-B",
        os.path.join(TOP, "tools", "release", "archive.py"),
        os.environ["LAB_BUILD"],
        directory,
        "1.2.3",
    ]
    return pathlib.Path(
        subprocess.check_output(command, text=True, timeout=STEP_MAX_S, **options).strip()
    )
