"""Embed files in a C table (src/node/feature/dashboard/web.h): embed.py OUTPUT FILE...

C23's #embed would do, but Debian's ccache does not notice when an embedded file changes.
"""

import os
import sys

TYPES = {".html": "text/html", ".css": "text/css", ".js": "text/javascript", ".md": "text/plain"}


def array_initializer(text):
    """Format bytes as an array initializer, because compilers limit the length of string literals."""
    numbers = [str(byte) for byte in text + b"\0"]
    return ",\n".join(",".join(numbers[at : at + 40]) for at in range(0, len(numbers), 40))


def table(files):
    yield '#include "node/feature/dashboard/web.h"\n'
    for number, text in enumerate(files.values()):
        yield f"\nstatic const unsigned char file_{number}[] = {{\n{array_initializer(text)}}};\n"
    yield "\nconst struct web_file web_files[] = {\n"
    for number, name in enumerate(files):
        kind = TYPES[os.path.splitext(name)[1]]
        yield f'    {{"{name}", "{kind}; charset=utf-8", (const char *)file_{number}, sizeof file_{number} - 1}},\n'
    yield "    {0},\n};\n"


def main():
    files = {}
    for path in sys.argv[2:]:
        with open(path, "rb") as file:
            files[os.path.basename(path)] = file.read()
    with open(sys.argv[1], "w", encoding="ascii") as file:
        file.writelines(table(files))


if __name__ == "__main__":
    main()
