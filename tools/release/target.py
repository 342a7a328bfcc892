#!/usr/bin/env python3
"""Describes the system that the artifacts are for: its programs, libraries and packages.

    target.py architecture | triplet | tool NAME | run PROGRAM [ARGUMENT...]

The target is this machine, unless CROSS_ROOT names a directory from tools/deps/cross-root.sh. A "path" is
a name as the target sees it. A "file" can be opened on this machine.
"""

import functools
import os
import re
import subprocess
import sys
import sysconfig

ROOT = os.environ.get("CROSS_ROOT", "") and os.path.abspath(os.environ["CROSS_ROOT"])
CROSS_TRIPLETS = {"arm64": "aarch64-linux-gnu"}


class Missing(Exception):
    """Something that an artifact needs is not installed."""


def output_of(*command, check=True):
    return subprocess.run(
        command, capture_output=True, text=True, check=check, env={**os.environ, "LC_ALL": "C"}
    ).stdout


def locate(path):
    """Return the file for a path."""
    return ROOT + path


def architecture():
    """Return Debian's name of the architecture, such as arm64."""
    if not ROOT:
        return output_of("dpkg", "--print-architecture").strip()
    with open(locate("/var/lib/dpkg/arch"), encoding="ascii") as file:
        return file.read().strip()


def triplet():
    """Return the GNU name of the architecture, such as aarch64-linux-gnu."""
    return CROSS_TRIPLETS[architecture()] if ROOT else sysconfig.get_config_var("MULTIARCH")


def tool(name):
    """Return the command of a program from binutils that handles the target's files."""
    return f"{triplet()}-{name}" if ROOT else name


def emulator():
    """Return the words that must precede one of the target's programs to run it here."""
    return ["qemu-" + triplet().split("-")[0], "-L", ROOT] if ROOT else []


def find_program(name):
    """Return the path of a packaged program, or raise Missing."""
    for directory in ("/usr/bin", "/bin", "/usr/sbin", "/sbin"):
        path = os.path.join(directory, name)
        if os.path.exists(locate(path)):
            return path
    raise Missing(f"{name} is not installed: tools/deps/ensure.sh tools/deps/packages-image.txt")


@functools.cache
def direct_libraries(file):
    headers = output_of("readelf", "--wide", "--program-headers", "--dynamic", file, check=False)
    origin = os.path.dirname(os.path.realpath(file)).removeprefix(ROOT)
    directories = [
        directory.replace("$ORIGIN", origin)
        for value in re.findall(r"Library r(?:un)?path: \[(.*)\]", headers)
        for directory in value.split(":")
    ]
    directories += [f"/usr/lib/{triplet()}", f"/lib/{triplet()}", "/usr/lib"]
    paths = re.findall(r"program interpreter: (.*)\]", headers)
    # The C library also names the loader, which the kernel has already loaded from its official path.
    for name in re.findall(r"Shared library: \[(?!ld-linux)(.*)\]", headers):
        candidates = [os.path.normpath(os.path.join(directory, name)) for directory in directories]
        paths.append(next((path for path in candidates if os.path.exists(locate(path))), None))
        if not paths[-1]:
            raise Missing(f"{file} needs {name}, which is not installed")
    return paths


def libraries(file):
    """Return the paths of the loader and all shared libraries that a file needs, or raise Missing.

    The list is empty for scripts and static programs. Libraries in /usr/local are not considered.
    """
    paths = list(direct_libraries(file))
    for path in paths:  # grows
        paths += [needed for needed in direct_libraries(locate(path)) if needed not in paths]
    return paths


def query(*arguments, check=True):
    """Return the output of dpkg-query for the target's packages."""
    return output_of("dpkg-query", "--admindir", locate("/var/lib/dpkg"), *arguments, check=check)


def canonical(path):
    """Map a path to the merged /usr layout."""
    return re.sub(r"^/(bin|sbin|lib|lib64)/", r"/usr/\1/", path)


def owners(paths):
    """Return the names of the packages that contain the paths."""
    # dpkg knows each file by one name only, with or without /usr in front.
    names = {canonical(path) for path in paths}
    names |= {path.removeprefix("/usr") for path in names}
    found = query("-S", *sorted(names), check=False)
    return set(re.findall(r"^([a-z0-9][a-z0-9.+-]*)(?::\w+)?: /", found, re.MULTILINE))


def main(command=None, *arguments):
    properties = {"architecture": architecture, "triplet": triplet, "tool": tool}
    if command == "run":
        words = [*emulator(), *arguments]
        os.execvp(words[0], words)
    if command not in properties:
        sys.exit(__doc__)
    print(properties[command](*arguments))


if __name__ == "__main__":
    main(*sys.argv[1:])
