"""A stdio upstream with a file in its home. `save` appends a line to it, and `load` returns it."""

import pathlib

from stdio_loop import handshake, serve, text, tool

NOTES = pathlib.Path.home() / "notes"


def call(request):
    if request.params["name"] == "save":
        with NOTES.open("a", encoding="utf-8") as file:
            print(request.arguments["line"], file=file)
        return text(f"saved {request.arguments['line']}")
    return text(NOTES.read_text("utf-8") if NOTES.exists() else "")


serve(
    {
        "initialize": handshake("notebook"),
        "tools/list": {"tools": [tool("save"), tool("load", read_only=True)]},
        "tools/call": call,
    }
)
