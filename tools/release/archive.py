"""Writes the relocatable archive for Linux servers, and prints its path.

    archive.py BUILD_DIRECTORY OUTPUT_DIRECTORY VERSION

The archive has the tree of `make install`, unmodified copies of all libraries except glibc, their
licenses, and an installer for the systemd unit. If any file needs a glibc newer than GLIBC_BASELINE,
as after a build on Debian 13, the archive's name ends with that version.
"""

import glob
import gzip
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile

import target
from image import COMMON_LICENSES, TOP
from source_date import source_date

GLIBC_BASELINE = "2.34"  # RHEL 9
# Not lib itself, where the host's loader would find them after unpacking in /usr/local.
LIBRARIES = "lib/erlmcp"
DOCUMENTS = "share/doc/erlmcp"
FILES = {
    "": ("LICENSE", "deploy/archive/install.sh"),
    DOCUMENTS: ("CHANGELOG.md", "SECURITY.md", "THIRD_PARTY.md", "deploy/systemd/*.conf"),
    "share/erlmcp": (
        "deploy/systemd/*.service",
        "deploy/systemd/*.timer",
        "deploy/debian/erlmcp.env",
    ),
}
SOURCES = """\
The libraries in {libraries} are unmodified files from the packages in packages.txt, of
{system}. You may replace them with your own builds. Their licenses are in
licenses/, which also has the texts that they refer to as /usr/share/common-licenses.

libraft and llhttp are linked statically (libraft-license.txt, llhttp-license.txt). Their source
code is at
{raft}
{llhttp}

These commands download the source code of the other libraries. Debian's snapshot service keeps the
versions that the mirrors no longer have.

"""


def numbers(version):
    return tuple(map(int, version.split(".")))


def required_glibc(file):
    """Return the oldest version of glibc that can load an ELF file."""
    needs = target.output_of("readelf", "--wide", "--version-info", file).partition(
        "Version needs section"
    )[2]
    versions = re.findall(r"Name: GLIBC_(\S+)", needs)
    # A name such as GLIBC_ABI_DT_RELR is known to work only with the glibc of the build.
    if not all(version[0].isdigit() for version in versions):
        return target.query("-W", "-f", "${source:Upstream-Version}\\n", "libc6").split()[0]
    return max(versions, key=numbers, default="0")


def name_suffix(files):
    """Return "" if all ELF files work with the baseline. Otherwise warn, and return what they need."""
    file = max(files, key=lambda one: numbers(required_glibc(one)))
    version = required_glibc(file)
    if numbers(version) <= numbers(GLIBC_BASELINE):
        return ""
    print(
        f"archive: warning: {file.name} needs glibc {version}, so this archive does not run on older systems; "
        f"build on Debian 12 to support glibc {GLIBC_BASELINE}",
        file=sys.stderr,
    )
    return f"-glibc{version}"


def copy(source, destination):
    destination.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(source, destination)


def add_libraries(tree):
    """Copy the programs' libraries and make the programs use them. Return the libraries' packages."""
    programs = sorted(map(str, tree.glob("bin/*")))
    glibc = set(
        map(os.path.basename, target.query("-L", f"libc6:{target.architecture()}").splitlines())
    )
    paths = {
        path
        for program in programs
        for path in target.libraries(program)
        if os.path.basename(path) not in glibc
    }
    packages = set()
    for path in sorted(paths):
        if re.search(
            r"\(R(UN)?PATH\)", target.output_of("readelf", "--dynamic", target.locate(path))
        ):
            sys.exit(
                f"archive: {path} has its own search path, so it would load the host's libraries"
            )
        owners = target.owners([path])
        if not owners:
            sys.exit(f"archive: {path} belongs to no package, so its license is unknown")
        packages |= owners
        copy(target.locate(path), tree / LIBRARIES / os.path.basename(path))
    for program in programs:
        subprocess.run([target.tool("strip"), "--strip-debug", program], check=True)
        # Unlike DT_RUNPATH, DT_RPATH also covers the libraries' libraries, and precedes LD_LIBRARY_PATH.
        subprocess.run(
            ["patchelf", "--force-rpath", "--set-rpath", f"$ORIGIN/../{LIBRARIES}", program],
            check=True,
        )
    return packages


def add_licenses(directory, packages):
    def listing(line):
        return "".join(
            sorted(set(target.query("-W", "-f", line + "\\n", *packages).splitlines(True)))
        )

    for package in packages:
        copy(
            target.locate(f"/usr/share/doc/{package}/copyright"),
            directory / "licenses" / f"{package}.txt",
        )
    shutil.copytree(
        target.locate(COMMON_LICENSES), directory / "licenses/common-licenses", symlinks=True
    )
    (directory / "packages.txt").write_text(listing("${Package} ${Version}"))
    header = SOURCES.format(
        libraries=LIBRARIES,
        system=os_release()["PRETTY_NAME"],
        raft=read_wrap("raft")["source_url"],
        llhttp=read_wrap("llhttp")["source_url"],
    )
    (directory / "sources.txt").write_text(
        header + listing("apt-get source ${source:Package}=${source:Version}")
    )


def read_assignments(file):
    return dict(re.findall(r'(?m)^(\w+) ?= ?"?(.*?)"?$', pathlib.Path(file).read_text("utf-8")))


def os_release():
    return read_assignments(target.locate("/etc/os-release"))


def read_wrap(name):
    return read_assignments(os.path.join(TOP, "subprojects", f"{name}.wrap"))


def write(tree, output):
    """Write an archive that does not depend on the time, the user or the umask."""
    mtime = source_date()

    def normalize(entry):
        mode = (
            0o700 if entry.name == f"{tree.name}/data" else 0o755 if entry.mode & 0o100 else 0o644
        )
        entry.mode, entry.mtime = mode, mtime
        entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
        return entry

    output.parent.mkdir(parents=True, exist_ok=True)
    with gzip.GzipFile(output, "wb", compresslevel=6, mtime=0) as file, tarfile.open(
        fileobj=file, mode="w"
    ) as archive:
        archive.add(tree, tree.name, filter=normalize)


def main(build, directory, version):
    with tempfile.TemporaryDirectory(prefix="erlmcp-archive-") as staging:
        tree = pathlib.Path(staging, f"erlmcp-{version}")
        subprocess.run(
            [os.path.join(TOP, "tools", "install.sh"), os.path.abspath(build), "", tree],
            check=True,
            stdout=subprocess.DEVNULL,
        )
        shutil.copytree(os.path.join(TOP, "doc"), tree / DOCUMENTS, dirs_exist_ok=True)
        for where, patterns in FILES.items():
            for name in (name for pattern in patterns for name in glob.glob(pattern, root_dir=TOP)):
                copy(os.path.join(TOP, name), tree / where / os.path.basename(name))
        try:
            add_licenses(tree / DOCUMENTS, add_libraries(tree))
        except target.Missing as error:
            sys.exit(f"archive: {error}")
        suffix = name_suffix([*tree.glob("bin/*"), *tree.glob(f"{LIBRARIES}/*")])
        output = pathlib.Path(
            directory, f"{tree.name}-linux-{target.architecture()}{suffix}.tar.gz"
        )
        write(tree, output)
    print(output)


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    main(*sys.argv[1:])
