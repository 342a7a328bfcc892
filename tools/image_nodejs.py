"""Assembles the Node.js image layer: node, npm, npx and a writable home directory.

    image_nodejs.py OUTPUT.tar

As in tools/image.py, the files are copied from locally installed packages.
"""

import os
import sys

from image import USER_ID, Missing, Root, add_origins, find_program, save

SIZE_MAX = 300 << 20
# Debian's npm keeps its dependencies here. The official Node.js distribution bundles them.
SHARED_MODULES = "/usr/share/nodejs"
# The upstreams' home directory, where npx caches downloads. Separate from the node's data.
HOME = "/var/cache/erlmcp"


def add_tree(root, top):
    """Copy a directory recursively."""
    for directory, names, files in os.walk(top):
        names.sort()
        root.directory(directory)
        for name in sorted(files) + [one for one in names if os.path.islink(os.path.join(directory, one))]:
            path = os.path.join(directory, name)
            if os.path.islink(path):
                root.link(path, os.readlink(path))
            else:
                root.file(path, path)


def add_nodejs(root):
    """node with its libraries; npm and npx with their modules."""
    node = find_program("node")
    root.foreign("/usr/bin/node", os.path.realpath(node), 0o755)
    root.need(node)
    for name in ("npm", "npx"):
        program = os.path.realpath(find_program(name))
        root.link(f"/usr/bin/{name}", program)
        root.sources.add(program)
    package = os.path.dirname(os.path.dirname(program))
    add_tree(root, SHARED_MODULES if package.startswith(SHARED_MODULES) else package)


def main(output):
    root = Root()
    try:
        add_nodejs(root)
        add_origins(root, "packages-nodejs.txt")
    except Missing as error:
        sys.exit(f"image: {error}")
    root.directory(HOME, 0o750, USER_ID)
    save(root, output, SIZE_MAX)


if __name__ == "__main__":
    main(*sys.argv[1:])
