"""Assembles the HAProxy image layer, for the proxy tier of the Helm chart.

    image_haproxy.py OUTPUT.tar

As in tools/release/image.py, the files are copied from locally installed packages.
"""

import sys

from image import Missing, Root, add_origins, find_program, save

SIZE_MAX = 40 << 20


def main(output):
    root = Root()
    try:
        program = find_program("haproxy")
    except Missing:
        sys.exit(
            "image: haproxy is not installed: tools/deps/ensure.sh tools/deps/packages-haproxy.txt"
        )
    root.foreign("/usr/sbin/haproxy", program, 0o755)
    root.need(program)
    add_origins(root, "packages-haproxy.txt")
    save(root, output, SIZE_MAX)


if __name__ == "__main__":
    main(*sys.argv[1:])
