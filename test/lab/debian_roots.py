"""Minimal Debian root file systems, created from this machine's mirror and kept in BUILD/fresh. Needs root."""

import fcntl
import hashlib
import pathlib
import re
import shutil
import subprocess

from lab import build_directory

DIRECTORY = pathlib.Path(build_directory()).parent / "fresh"
# What a host can install. It starts with none of these, except for a few libraries.
HOST_REPOSITORY = (
    "libcjose0 libcurl4 libjansson4 libuv1",  # erlmcp's package depends on them
    "libhttp-parser2.9 libyaml-0-2",  # the previous release also needs these
    "ca-certificates haproxy libatomic1 nodejs npm openssl python3-apt xz-utils",  # for the playbook
    "certbot curl iproute2 iputils-ping keepalived pebble",  # for tests
    "git",  # npm recommends it, so it shows whether recommendations were installed
)
LOCAL_SOURCES = r"""
    set -e
    cd "$1"
    mkdir srv/packages
    mv var/cache/apt/archives/*.deb srv/packages/
    (cd srv/packages && for file in *%*; do mv "$file" "$(echo "$file" | tr -d %)"; done && dpkg-scanpackages . >Packages)
    echo 'deb [trusted=yes] file:/srv/packages ./' >etc/apt/sources.list
"""


def output_of(*command):
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout


def mirror(label="Debian"):
    """Return the address from which this machine installs Debian's packages."""
    return output_of(
        "apt-get",
        "indextargets",
        "--format",
        "$(REPO_URI)",
        f"Label: {label}",
        "Identifier: Packages",
    ).split()[0]


def create(target, suite, *options):
    """Create a directory or a .tar archive with these options of mmdebstrap, unless it exists. Return its path."""
    settings = [
        f"--aptopt={line}"
        for line in output_of("apt-config", "dump").splitlines()
        if re.match(r"Acquire::(Check-|https?::Proxy)", line)
    ]
    DIRECTORY.mkdir(parents=True, exist_ok=True)
    with target.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if target.exists():
            return target
        partial = target.with_name(f"partial-{target.name}")
        if partial.is_dir():
            shutil.rmtree(partial)
        subprocess.run(
            [
                "unshare",  # so that an interrupted run leaves nothing mounted in `partial`
                "--mount",
                "mmdebstrap",
                "--variant=minbase",
                "--dpkgopt=force-unsafe-io",
                *settings,
                *options,
                suite,
                partial,
                *(
                    f"deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] {url} {name} main"
                    for url, name in (
                        (mirror(), suite),
                        (mirror(), f"{suite}-updates"),
                        (
                            mirror("Debian-Security"),
                            f"{suite}-security",
                        ),  # has Debian 12's Clang 22
                    )
                ),
            ],
            check=True,
        )
        return partial.rename(target)


def offline_options(packages):
    """Return the options that replace the mirror with a directory of these packages and their dependencies."""
    download = f'chroot "$1" apt-get -qq install --download-only --no-install-recommends {" ".join(packages)}'
    return [f"--customize-hook={hook}" for hook in (download, LOCAL_SOURCES)]


HOST_OPTIONS = ["--include=systemd,openssh-server,sudo,python3", *offline_options(HOST_REPOSITORY)]


def host_path(suite):
    """Return where the root of a host is kept. The name changes with the list of packages."""
    digest = hashlib.sha256(repr(HOST_OPTIONS).encode()).hexdigest()
    return DIRECTORY / f"{suite}-host-{digest[:8]}"


def host_root(suite):
    """Return the root directory of a host. Like a cloud image, it has no APT lists."""
    return create(host_path(suite), suite, *HOST_OPTIONS)
