"""Upstreams whose lists the test defines (catalog_server.py)."""

import itertools
import json
import pathlib
import sys
import tempfile

from lab import server_path

FILES = tempfile.TemporaryDirectory()
NUMBERS = itertools.count(1)


def upstream(label, tools=("t",), settings=None, **spec):
    """Return the entry of a catalog_server.py. Tools, prompts and resources may be plain names."""

    def expand(items, build):
        return [build(item) if isinstance(item, str) else item for item in items]

    spec["tools"] = expand(tools, lambda name: {"name": name, "inputSchema": {"type": "object"}})
    for key, member in (
        ("prompts", "name"),
        ("resources", "uri"),
        ("resourceTemplates", "uriTemplate"),
    ):
        if key in spec:
            spec[key] = expand(spec[key], lambda name, member=member: {"name": "n", member: name})
    path = pathlib.Path(FILES.name, f"{next(NUMBERS)}.json")
    path.write_text(json.dumps({"label": label, **spec}), encoding="utf-8")
    return {
        "command": sys.executable,
        "args": ["-BS", server_path("catalog_server.py"), str(path)],
        "startupWait": 60,
        **(settings or {}),
    }
