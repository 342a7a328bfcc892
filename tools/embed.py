"""Embed files in a C table (src/dashboard/web.h): embed.py OUTPUT FILE...

A page marked content="SELF-CONTAINED" has its styles and scripts inlined, and gets a
Content-Security-Policy that allows nothing else."""

import base64
import hashlib
import os
import re
import sys

TYPES = {".html": "text/html", ".css": "text/css", ".js": "text/javascript", ".md": "text/plain"}
LINK = re.compile(rb'<link rel="stylesheet" href="([^"]+)">|<script src="([^"]+)"></script>')


def digest(text):
    return b"'sha256-" + base64.b64encode(hashlib.sha256(text).digest()) + b"'"


def inline_assets(page, files):
    """Return the page with its linked styles and scripts inlined."""
    allowed = {b"style": [], b"script": []}

    def inlined(link):
        kind = b"style" if link[1] else b"script"
        text = files[(link[1] or link[2]).decode()]
        allowed[kind].append(digest(text))
        return b"<" + kind + b">" + text + b"</" + kind + b">"

    page = LINK.sub(inlined, page)
    policy = b"; ".join([b"default-src 'none'"] + [kind + b"-src " + b" ".join(allowed[kind]) for kind in allowed])
    return page.replace(b"SELF-CONTAINED", policy)


def array_initializer(text):
    """Format bytes as an array initializer, because compilers limit the length of string literals."""
    numbers = [str(byte) for byte in text + b"\0"]
    return ",\n".join(",".join(numbers[at:at + 40]) for at in range(0, len(numbers), 40))


def table(files):
    yield '#include "dashboard/web.h"\n'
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
    for name, text in files.items():
        if b"SELF-CONTAINED" in text:
            files[name] = inline_assets(text, files)
    with open(sys.argv[1], "w", encoding="ascii") as file:
        file.writelines(table(files))


if __name__ == "__main__":
    main()
