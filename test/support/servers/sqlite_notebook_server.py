"""Like notebook_server.py, but with a database that it creates when it starts, and never closes."""

import pathlib
import sqlite3

from stdio_loop import handshake, serve, text, tool

database = sqlite3.connect(pathlib.Path.home() / "notes.db", isolation_level=None)
database.execute("PRAGMA journal_mode = WAL")
database.execute("CREATE TABLE IF NOT EXISTS notes (line TEXT)")


def call(request):
    if request.params["name"] == "save":
        database.execute("INSERT INTO notes VALUES (?)", [request.arguments["line"]])
        return text(f"saved {request.arguments['line']}")
    (verdict,) = database.execute("PRAGMA integrity_check").fetchone()
    if verdict != "ok":
        return text(verdict, isError=True)
    rows = database.execute("SELECT line FROM notes ORDER BY rowid")
    return text("".join(f"{line}\n" for (line,) in rows))


serve(
    {
        "initialize": handshake("notebook"),
        "tools/list": {"tools": [tool("save"), tool("load", read_only=True)]},
        "tools/call": call,
    }
)
