"""Assembles the images of the Kubernetes tests from this machine's files, without a registry.

    images.py BUILD_DIRECTORY OUTPUT_DIRECTORY [NAME...]

Writes NAME.tar in the format of `docker save`, for each name in IMAGES by default.
"""

import json
import os
import pathlib
import runpy
import subprocess
import sys
import tarfile
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
TOP = os.path.dirname(os.path.dirname(HERE))
sys.path.append(os.path.join(TOP, "tools", "release"))

import image  # noqa: E402 (needs sys.path)
import image_archive  # noqa: E402
import image_nodejs  # noqa: E402

MODULES = os.path.join(TOP, "test", "support", "sdk", "node_modules")
PATH = "PATH=/opt/erlmcp/bin:/usr/local/sbin:/usr/sbin:/usr/bin"
PAUSE = """\
#include <signal.h>
#include <unistd.h>
static void quit(int number) { (void)number; _exit(0); }
int main(void) { signal(SIGTERM, quit); signal(SIGCHLD, SIG_IGN); for (;;) pause(); }
"""


def erlmcp(root, build):
    """The released root file system, with the configuration of the Dockerfile."""
    image.add_base(root)
    image.add_release(root, os.path.abspath(build))
    image.add_programs(root)
    image.add_ca_bundle(root)
    return image_archive.stage_config("base")


def nodejs(root, build):
    """The released image with Node.js and npx."""
    config = erlmcp(root, build)
    image_nodejs.add_nodejs(root)
    return config


def previous(root, tree):
    """The previous release's image, from its source directory."""
    old_image = runpy.run_path(os.path.join(tree, "tools", "release", "image.py"))
    for step in "add_base", "add_programs", "add_ca_bundle":
        old_image[step](root)
    old_image["add_release"](root, os.path.join(tree, "build"))
    return image_archive.stage_config("base", os.path.join(tree, "Dockerfile"))


def haproxy(root, _build):
    """Debian's HAProxy and a shell. The chart supplies the command."""
    image.add_base(root)
    image.add_programs(root)
    program = image.find_program("haproxy")
    root.file("/usr/sbin/haproxy", program, 0o755)
    root.need(program)
    return {"User": "10001:10001", "Env": [PATH]}


def add_package(root, directory):
    """Copy the code of an installed npm package and of its dependencies to /node_modules."""
    if f"/node_modules/{os.path.relpath(directory, MODULES)}/package.json" in root.entries:
        return
    for parent, _, names in os.walk(directory):
        for name in names:
            if name.endswith((".js", ".mjs", ".cjs", ".json")):
                source = os.path.join(parent, name)
                root.file(f"/node_modules/{os.path.relpath(source, MODULES)}", source)
    with open(os.path.join(directory, "package.json"), encoding="utf-8") as file:
        dependencies = json.load(file).get("dependencies", {})
    for name in dependencies:
        candidates = (
            parent / "node_modules" / name
            for parent in pathlib.Path(directory, "package.json").parents
        )
        add_package(root, str(next(path for path in candidates if path.exists())))


def clients(root, _build):
    """Node.js with the official MCP clients, clients.mjs and oidc-provider, and a shell."""
    node = pathlib.Path(MODULES, ".bin", "node").resolve()
    if not node.exists():
        raise image.Missing("the official MCP clients are not installed: tools/deps/node.sh")
    image.add_base(root)
    image.add_programs(root)
    root.add("/usr/bin/node", tarfile.REGTYPE, 0o755, node.read_bytes())
    root.need(str(node))
    root.text("/clients.mjs", pathlib.Path(HERE, "clients.mjs").read_text(encoding="utf-8"))
    for name in ("sdk", "client"):
        add_package(root, os.path.join(MODULES, "@modelcontextprotocol", name))
    add_package(root, os.path.join(MODULES, "oidc-provider"))
    return {
        "User": "10001:10001",
        "Env": [PATH],
        "Entrypoint": ["node", "-e", "setInterval(() => {}, 1e9)"],
    }


def pause(root, _build):
    """The process that holds a pod's namespaces."""
    with tempfile.TemporaryDirectory(prefix="erlmcp-pause-") as directory:
        program = os.path.join(directory, "pause")
        subprocess.run(
            ["cc", "-static", "-Os", "-x", "c", "-o", program, "-"],
            input=PAUSE,
            text=True,
            check=True,
        )
        root.directory("/usr")
        root.file("/usr/pause", program, 0o755)
    return {"Entrypoint": ["/usr/pause"]}


IMAGES = {"erlmcp": erlmcp, "haproxy": haproxy, "clients": clients, "pause": pause}


def reference(name):
    return f"localhost/{name}:test"


def write(name, build, directory):
    """Write one image to the directory and return its path. Raises image.Missing."""
    root = image.Root()
    config = {**IMAGES, "nodejs": nodejs, "previous": previous}[name](root, build)
    output = os.path.join(directory, f"{name}.tar")
    with tempfile.NamedTemporaryFile(dir=directory) as layer, open(output, "wb") as archive:
        root.write(layer.name)
        image_archive.write(archive, reference(name), config, [layer.name])
    return output


def main(build, directory, *names):
    os.makedirs(directory, exist_ok=True)
    for name in names or IMAGES:
        write(name, build, directory)


if __name__ == "__main__":
    main(*sys.argv[1:])
