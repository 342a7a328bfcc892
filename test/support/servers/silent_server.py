"""A stdio server whose tools are the words in the file that its argument names. It announces no changes."""

import pathlib
import sys

from stdio_loop import handshake, serve, text, tool


def list_tools(_):
    names = pathlib.Path(sys.argv[1]).read_text(encoding="utf-8").split()
    return {"tools": [tool(name) for name in names]}


METHODS = {
    "initialize": handshake("silent", "2025-11-25"),
    "tools/list": list_tools,
    "tools/call": text("done"),
}
serve(METHODS, default={})
