"""Assembles the image layer for stdio upstreams: Node.js, Python, uv and a writable home directory.

    image_nodejs.py OUTPUT.tar [PACKAGE...]
    image_nodejs.py --check                    only check Node.js

As in tools/release/image.py, the files are copied from locally installed packages, and each PACKAGE names
another one. Debian has no uv and an old Node.js, so those come from PATH. A missing uv causes a warning,
or an error if REQUIRE_UV is set.
"""

import glob
import hashlib
import itertools
import os
import re
import shutil
import struct
import subprocess
import sys

from image import BUNDLE, USER_ID, Root, add_origins, contents, save
from target import Missing, canonical, find_program, libraries, query

SIZE_MAX = 600 << 20  # without additional packages
# Dependencies that only install or compile other packages, and files that only people or compilers read.
UNUSED_PACKAGES = re.compile(r"dpkg|debconf.*|adduser|init-system-helpers|ucf|.*-dev")
UNUSED_FILES = re.compile(r"/usr/(include|share/(doc|info|lintian|locale|man))/")
CHROMIUM = "/usr/lib/chromium"
# Chromium loads these with dlopen(), so ldd does not list them. HTTPS fails without them.
NSS_MODULES = ("libsoftokn3.so", "libfreeblpriv3.so", "libnssckbi.so")
FONTS = ("/etc/fonts", "/usr/share/fontconfig", "/usr/share/fonts/truetype/dejavu")
# The upstreams' home directory, where npx caches downloads. Separate from the node's data.
HOME = "/var/cache/erlmcp"
ORIGINS = "packages-nodejs.txt"
NODEJS_MAJOR = 26
NODEJS = "/usr/lib/nodejs"  # has bin and lib, like the installation that it is copied from
# npm's built-in settings, which keep its global file where Debian's npm has it.
NPMRC = "globalconfig=/etc/npmrc\nprefix=/usr/local\n"


def add_tree(root, top, to=None):
    """Copy a directory recursively, by default to the same path."""
    for directory, names, files in os.walk(top):
        names.sort()
        copy = (to or top) + directory.removeprefix(top)
        root.directory(copy)
        for name in sorted(files) + [
            one for one in names if os.path.islink(os.path.join(directory, one))
        ]:
            path = os.path.join(directory, name)
            if os.path.islink(path):
                root.link(f"{copy}/{name}", os.readlink(path))
            else:
                root.file(f"{copy}/{name}", path)


def with_dependencies(names):
    """Return these packages and the installed ones that they depend on, recursively."""
    depends, providers = {}, {}
    for line in query(
        "-W", "-f", "${db:Status-Status};${Package};${Provides};${Pre-Depends},${Depends}\n"
    ).splitlines():
        status, name, provides, relations = re.sub(r"\(.*?\)|:\w+| ", "", line).split(";")
        if status == "installed":
            depends[name] = relations.split(",")
            providers.update(dict.fromkeys(filter(None, provides.split(",")), name))
    providers.update({name: name for name in depends})
    if missing := set(names) - set(providers):
        raise Missing(f"{min(missing)} is not installed: apt-get install {min(missing)}")
    found = [providers[name] for name in names]
    for name in found:
        for alternatives in depends[name]:
            choice = next(
                (providers[one] for one in alternatives.split("|") if one in providers), None
            )
            if choice and choice not in found and not UNUSED_PACKAGES.fullmatch(choice):
                found.append(choice)
    return found


def add_packages(root, names):
    """Copy packages and their dependencies, except for edited configuration, which may hold secrets."""
    packages = with_dependencies(names)
    digests = dict(re.findall(r"(?m)^ (\S+) (\w+)", query("-W", "-f", "${Conffiles}\n", *packages)))
    listings = [
        re.findall(r"(?m)^/.+/.+", listing) for listing in query("-L", *packages).split("\n\n")
    ]
    for source in itertools.chain(*listings):
        path = canonical(source)
        if UNUSED_FILES.match(path):
            continue
        if os.path.islink(source):
            root.directory(os.path.dirname(path))
            root.link(path, os.readlink(source))
        elif os.path.isfile(source) and (
            source not in digests or digests[source] == hashlib.md5(contents(source)).hexdigest()
        ):
            root.file(path, source)
    for listing in listings:  # one file identifies a package
        root.sources.update(itertools.islice(filter(os.path.isfile, listing), 1))
    # Packages create these links when they are installed.
    for path in glob.glob("/usr/bin/*") + glob.glob("/usr/lib/*/*.so.*"):
        if (
            os.path.islink(path)
            and os.readlink(path).startswith("/etc/alternatives/")
            and os.path.realpath(path) in root.entries
        ):
            root.link(path, os.path.realpath(path))


def add_origin(root, name: str, version: str) -> None:
    """Append a program that is not from Debian to the list of packages."""
    path = f"/opt/erlmcp/{ORIGINS}"
    root.text(path, root.entries[path][1].decode() + f"{name} {version}\n")


def find_nodejs() -> tuple[str, str]:
    """Return the prefix and the version of the Node.js in PATH, or raise Missing."""
    node = shutil.which("node")
    facts = "process.versions.node + ' ' + process.execPath"
    done = node and subprocess.run([node, "-p", facts], capture_output=True, text=True, check=False)
    version, _, program = done.stdout.strip().partition(" ") if done else ("", "", "")
    prefix = os.path.dirname(os.path.dirname(program))
    if not program:
        problem = "PATH has no node that runs"
    elif int(version.partition(".")[0]) < NODEJS_MAJOR:
        problem = f"{node} is version {version}"
    elif "/node_modules/" in program:
        problem = f"{node} is from an npm package"
    elif not os.path.isdir(f"{prefix}/lib/node_modules/npm"):
        problem = f"{node} has no npm beside it"
    else:
        return prefix, version
    raise Missing(
        f"Node.js {NODEJS_MAJOR} is not installed: {problem}. Put the bin directory of its archive from "
        "nodejs.org first in PATH, or use `docker build --target nodejs`"
    )


def add_nodejs(root):
    """Add node, npm and npx."""
    prefix, _ = find_nodejs()
    npm = "lib/node_modules/npm"
    root.file(f"{NODEJS}/bin/node", f"{prefix}/bin/node", 0o755)
    for library in libraries(f"{prefix}/bin/node"):
        if os.path.dirname(library) == f"{prefix}/lib":  # as in conda-forge's build
            root.file(f"{NODEJS}/lib/{os.path.basename(library)}", library, 0o755)
        else:
            root.foreign(canonical(library), library, 0o755)
    add_tree(root, f"{prefix}/{npm}", f"{NODEJS}/{npm}")
    root.text(f"{NODEJS}/{npm}/npmrc", NPMRC)
    root.directory("/usr/bin")
    root.link("/usr/bin/node", f"{NODEJS}/bin/node")
    for name in "npm", "npx":
        root.link(f"/usr/bin/{name}", f"{NODEJS}/{npm}/bin/{name}-cli.js")
    if os.path.exists(f"{prefix}/LICENSE"):
        root.file("/usr/share/doc/node/copyright", f"{prefix}/LICENSE")


def add_python(root):
    """Add Python with the bytecode of its library, which it could not write in the image."""
    add_packages(root, ["python3"])
    root.link("/usr/bin/python", "python3")  # the name in most servers' instructions
    root.foreign(
        "/usr/bin/realpath", find_program("realpath")
    )  # uv's launchers pass --, which BusyBox rejects
    root.directory("/usr/lib/ssl")
    root.link("/usr/lib/ssl/cert.pem", BUNDLE)
    for path in glob.glob("/usr/lib/python3.*/**/*.cpython-???.pyc", recursive=True):
        if re.sub(r"__pycache__/([^.]+).*", r"\1.py", path) in root.entries:
            root.file(path, path)
            info, data = root.entries[path]
            # The source's time differs in the image, so mark the file as unchecked (PEP 552).
            root.entries[path] = info, data[:4] + struct.pack("<IQ", 1, 0) + data[16:]


def add_uv(root):
    """Add uv and uvx, and append them to the list of packages."""
    if not (shutil.which("uv") and shutil.which("uvx")):
        problem = "uv is not installed, so the image cannot run uvx. Put uv in PATH, or use `docker build --target nodejs`"
        if os.environ.get("REQUIRE_UV"):
            raise Missing(problem)
        print(f"image: WARNING: {problem}", file=sys.stderr)
        return
    for name in "uv", "uvx":
        program = os.path.realpath(shutil.which(name))
        if not contents(program).startswith(b"\x7fELF"):
            raise Missing(
                f"{program} is a wrapper script: put the directory of the real {name} first in PATH"
            )
        root.file(f"/usr/bin/{name}", program, 0o755)
        present = set(map(os.path.basename, root.entries))
        for library in libraries(program):
            if os.path.basename(library) not in present:
                root.file(f"/usr/lib/{os.path.basename(library)}", library, 0o755)
    version = subprocess.run(
        ["uv", "--version"], capture_output=True, text=True, check=True
    ).stdout.split()[1]
    add_origin(root, "uv", version)
    root.file("/usr/share/doc/uv/copyright", "/usr/share/common-licenses/Apache-2.0")


def add_chromium(root):
    """Add Chromium with its libraries and one font family. Its package depends on much more."""
    program = os.path.join(CHROMIUM, "chromium")
    if not all(map(os.path.exists, (program, *FONTS))):
        raise Missing("chromium is not installed: apt-get install chromium fonts-dejavu-core")
    for directory in (CHROMIUM, *FONTS):
        add_tree(root, directory)
    root.entries.pop(os.path.join(CHROMIUM, "chromedriver"), None)
    root.sources.update(
        path for directory in (CHROMIUM, *FONTS) for path in glob.glob(f"{directory}/*.*")
    )
    root.sources.add(program)
    # Debian's /usr/bin/chromium is a wrapper script for desktops.
    root.link("/usr/bin/chromium", program)
    root.need(program)
    root.need(os.path.join(CHROMIUM, "chrome_crashpad_handler"))
    for name in NSS_MODULES:
        for module in glob.glob(f"/usr/lib/*/{name}"):
            root.foreign(module, module)
            root.need(module)


def main(output, *packages):
    root = Root()
    try:
        if output == "--check":
            find_nodejs()
            return
        add_nodejs(root)
        add_python(root)
        if "chromium" in packages:
            add_chromium(root)
        if others := set(packages) - {"chromium"}:
            add_packages(root, others)
        add_origins(root, ORIGINS)
        add_origin(root, "node", find_nodejs()[1])
        add_uv(root)
    except Missing as error:
        sys.exit(f"image: {error}")
    root.directory(HOME, 0o750, USER_ID)
    save(root, output, sys.maxsize if packages else SIZE_MAX)


if __name__ == "__main__":
    main(*sys.argv[1:])
