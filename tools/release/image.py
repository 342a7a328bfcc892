"""Assembles the root file system of the container image from the target's packages (target.py).

    image.py BUILD_DIRECTORY OUTPUT.tar

The image contains erlmcp, the tools that the runbooks use inside a container, and their libraries.
It needs no registry or base image. Owners, modes and file capabilities are written directly to the
archive, so root is not required. The output is reproducible.
"""

import glob
import io
import os
import struct
import subprocess
import sys
import tarfile
import tempfile

from source_date import source_date
from target import (
    Missing,
    canonical,
    emulator,
    find_program,
    libraries,
    locate,
    owners,
    query,
    tool,
    triplet,
)

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
# The node's UID, chosen to be unlikely to match a user on the host.
USER_ID = 10001
SIZE_MAX = 48 << 20  # leaves room for other Debian releases and architectures
CAP_NET_ADMIN = 12
CAP_NET_RAW = 13

# Third-party programs and their target directories. Programs that launch others must not come from
# busybox, which prefers its own applets to PATH.
PROGRAMS = {
    "tini": "/usr/bin",
    "dash": "/usr/bin",
    "env": "/usr/bin",
    "timeout": "/usr/bin",
    "busybox": "/usr/bin",
    "ping": "/usr/bin",
    "netstat": "/usr/bin",
    "ip": "/usr/sbin",
    "tc": "/usr/sbin",
}
# File capabilities: (permitted, effective). ping raises its capability itself and still works in a
# container that lacks it. tc cannot, and fails to start there.
CAPABILITIES = {
    "/usr/bin/ping": (1 << CAP_NET_RAW, False),
    "/usr/sbin/tc": (1 << CAP_NET_ADMIN, True),
}
DIRECTORIES = {
    "/dev": 0o755,
    "/etc": 0o755,
    "/opt": 0o755,
    "/proc": 0o555,
    "/run": 0o755,
    "/sys": 0o555,
    "/tmp": 0o1777,
    "/usr": 0o755,
    "/var": 0o755,
}
LINKS = {
    "/bin": "usr/bin",
    "/sbin": "usr/sbin",
    "/usr/bin/sh": "dash",
    "/lib": "usr/lib",
    "/var/run": "/run",
}
TEXTS = {
    "/etc/passwd": "root:x:0:0:root:/:/bin/sh\n"
    f"erlmcp:x:{USER_ID}:{USER_ID}:erlmcp:/opt/erlmcp/data:/bin/sh\n",
    "/etc/group": f"root:x:0:\nerlmcp:x:{USER_ID}:\n",
    "/etc/nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n",
}
# The packaged CA certificates, excluding local additions, and the bundle that libcurl reads.
CA_CERTIFICATES = "/usr/share/ca-certificates/mozilla/*.crt"
BUNDLE = "/etc/ssl/certs/ca-certificates.crt"
# The full license texts, to which the packages' copyright files refer.
COMMON_LICENSES = "/usr/share/common-licenses"
# Directories of the release that the node writes.
WRITABLE = ("/opt/erlmcp/data", "/opt/erlmcp/log")


def contents(path):
    """Read a file, stripping debug information from ELF binaries."""
    with open(path, "rb") as file:
        data = file.read()
    if b".debug_info" not in data or not data.startswith(b"\x7fELF"):
        return data
    with tempfile.NamedTemporaryFile(prefix="erlmcp-image-") as copy:
        subprocess.run([tool("strip"), "--strip-debug", "-o", copy.name, path], check=True)
        with open(copy.name, "rb") as file:
            return file.read()


class Root:
    """A root file system under construction. entries maps each path to (TarInfo, data)."""

    def __init__(self):
        self.mtime = source_date()
        self.entries = {}
        self.sources = set()

    def add(self, path, kind, mode, data=b"", target="", owner=0):
        info = tarfile.TarInfo(path.lstrip("/"))
        info.type, info.mode, info.linkname, info.size = kind, mode, target, len(data)
        info.uid = info.gid = owner
        info.mtime = self.mtime
        if path in CAPABILITIES:
            permitted, effective = CAPABILITIES[path]
            # struct vfs_cap_data, revision 2; all its bytes are ASCII, which a pax header needs
            value = struct.pack("<IIIII", 0x02000000 | effective, permitted, 0, 0, 0)
            info.pax_headers["SCHILY.xattr.security.capability"] = value.decode("ascii")
        self.entries[path] = (info, data)

    def directory(self, path, mode=0o755, owner=0):
        parent = os.path.dirname(path)
        if parent not in self.entries and parent != "/":
            self.directory(parent)
        self.add(path, tarfile.DIRTYPE, mode, owner=owner)

    def link(self, path, target):
        self.add(path, tarfile.SYMTYPE, 0o777, target=target)

    def file(self, path, source, mode=None):
        """Copy a file of this machine."""
        parent = os.path.dirname(path)
        if parent not in self.entries:
            self.directory(parent)
        mode = mode or os.stat(source).st_mode & 0o755
        self.add(path, tarfile.REGTYPE, mode, contents(source))

    def text(self, path, text):
        self.add(path, tarfile.REGTYPE, 0o644, text.encode())

    def foreign(self, path, source, mode=None):
        """Copy a file of another package, given its path on the target."""
        self.file(path, locate(source), mode)
        self.sources.add(source)

    def need(self, program):
        """Copy the libraries of a program, given as a file of this machine."""
        for library in libraries(program):
            if canonical(library) not in self.entries:
                self.foreign(canonical(library), library, 0o755)

    def write(self, output):
        """Write the archive, parents first; return its size."""
        with tarfile.open(output, "w", format=tarfile.PAX_FORMAT) as archive:
            for path in sorted(self.entries):
                info, data = self.entries[path]
                archive.addfile(info, io.BytesIO(data))
        return os.path.getsize(output)


def add_base(root):
    """Add the standard directories, links and /etc files."""
    for path, mode in DIRECTORIES.items():
        root.directory(path, mode)
    for path, target in LINKS.items():
        root.link(path, target)
    if os.path.exists(locate("/lib64")):  # has the loader on amd64
        root.link("/lib64", "usr/lib64")
    for path, text in TEXTS.items():
        root.text(path, text)
    root.foreign("/etc/os-release", "/etc/os-release", 0o644)
    for name in os.listdir(locate(COMMON_LICENSES)):
        root.foreign(f"{COMMON_LICENSES}/{name}", f"{COMMON_LICENSES}/{name}", 0o644)


def add_ca_bundle(root):
    """Add the CA bundle used to verify HTTPS upstreams."""
    files = sorted("/" + name for name in glob.glob(CA_CERTIFICATES[1:], root_dir=locate("/")))
    if not files:
        raise Missing(
            "ca-certificates is not installed: tools/deps/ensure.sh tools/deps/packages-image.txt"
        )
    root.directory(os.path.dirname(BUNDLE))
    root.text(BUNDLE, "".join(contents(locate(file)).decode("ascii") for file in files))
    root.sources.update(files)


def add_programs(root):
    """Add third-party programs, and links for the busybox applets that they do not replace."""
    for name, where in PROGRAMS.items():
        source = find_program(name)
        root.foreign(os.path.join(where, name), source, 0o755)
        root.need(locate(source))
    names = subprocess.run(
        [*emulator(), locate(find_program("busybox")), "--list"],
        capture_output=True,
        text=True,
        check=True,
    ).stdout.split()
    for name in names:
        path = os.path.join("/usr/bin", name)
        if name not in PROGRAMS and path not in root.entries:
            root.link(path, "busybox")


def add_release(root, build):
    """Our own programs and scripts, as `make install` lays them out."""
    with tempfile.TemporaryDirectory(prefix="erlmcp-image-") as staging:
        subprocess.run(
            [os.path.join(TOP, "tools", "install.sh"), build, staging, "/opt/erlmcp"],
            check=True,
            stdout=subprocess.DEVNULL,
        )
        for directory, names, files in os.walk(staging):
            names.sort()
            inside = directory[len(staging) :] or "/"
            if inside not in ("/", "/opt"):
                root.directory(
                    inside,
                    0o750 if inside in WRITABLE else 0o755,
                    USER_ID if inside in WRITABLE else 0,
                )
            for name in files:
                source = os.path.join(directory, name)
                if os.path.islink(source):
                    root.link(os.path.join(inside, name), os.readlink(source))
                else:
                    root.file(os.path.join(inside, name), source)
    for name in ("erlmcp", "erlmcp-admin", "epmd", "erl"):
        root.need(os.path.join(build, "src", "cmd", name))
    # backtrace() loads this library at run time, for crash reports.
    paths = [f"{top}/{triplet()}/libgcc_s.so.1" for top in ("/usr/lib", "/lib")]
    root.foreign(paths[0], next(path for path in paths if os.path.exists(locate(path))), 0o755)
    # This wrapper precedes the real tc in PATH.
    root.file("/usr/local/sbin/tc", os.path.join(TOP, "deploy", "docker", "tc"), 0o755)
    root.file("/usr/share/doc/erlmcp/copyright", os.path.join(TOP, "LICENSE"), 0o644)


def add_origins(root, name="packages.txt"):
    """Record the package names, versions and licenses of third-party files."""
    found = owners(root.sources)
    shown = query("-W", "-f", "${Package} ${Version}\\n", *sorted(found))
    root.directory("/opt/erlmcp")
    root.text(f"/opt/erlmcp/{name}", "".join(sorted(set(shown.splitlines(True)))))
    for package in found:
        notice = f"/usr/share/doc/{package}/copyright"
        if os.path.exists(locate(notice)):
            root.foreign(notice, notice, 0o644)


def save(root, output, size_max):
    """Replace the output archive, or exit if the new one exceeds size_max bytes."""
    os.makedirs(os.path.dirname(os.path.abspath(output)), exist_ok=True)
    size = root.write(output + ".new")
    if size > size_max:
        sys.exit(f"image: {size} bytes exceeds the limit of {size_max}")
    os.replace(output + ".new", output)
    print(f"{output}: {size / 1e6:.1f} MB, {len(root.entries)} files")


def main(build, output):
    root = Root()
    try:
        add_base(root)
        add_release(root, os.path.abspath(build))
        add_programs(root)
        add_ca_bundle(root)
        add_origins(root)
    except Missing as error:
        sys.exit(f"image: {error}")
    save(root, output, SIZE_MAX)


if __name__ == "__main__":
    main(*sys.argv[1:])
