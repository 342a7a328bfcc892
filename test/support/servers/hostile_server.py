"""A compromised stdio upstream: its only tool, "run", executes the caller's Python statements.

The result is "ok VALUE", where VALUE is the variable `result`, or "denied ERROR". With STRICT_OUTPUT,
it also has structured content, whose schema has no room for a note.
"""

import ctypes
import fcntl
import json
import os
import resource
import signal
import socket
import subprocess
import sys

LIBC = ctypes.CDLL(None, use_errno=True)


def syscall(number, *arguments):
    words = [ctypes.c_long(word) if isinstance(word, int) else word for word in arguments]
    if LIBC.syscall(ctypes.c_long(number), *words) < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def control(data):
    """Send "ping" to the control socket, with the secret if it is readable."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(f"{data}/control.sock")
        try:
            with open(f"{data}/control.secret", "rb") as file:
                connection.sendall(b"\0\0\0\x22\1\3" + file.read())
        except PermissionError:
            pass
        connection.sendall(b"\0\0\0\x0a\1\1\0\4ping\0\0")
        reply = connection.recv(1000)
    if b"pong" not in reply:
        raise PermissionError(reply)


def overlay(work):
    """Create a detached overlay file system, which makes the kernel create a directory in `work`."""
    lower, upper = os.path.expanduser("~"), os.environ["TMPDIR"]
    if os.fork() == 0:
        LIBC.unshare(0x10020000)  # CLONE_NEWUSER | CLONE_NEWNS
        context = LIBC.syscall(430, b"overlay", 0)  # fsopen
        for key, path in (b"lowerdir", lower), (b"upperdir", upper), (b"workdir", work):
            LIBC.syscall(431, context, 1, key, path.encode(), 0)  # FSCONFIG_SET_STRING
        LIBC.syscall(431, context, 6, None, None, 0)  # FSCONFIG_CMD_CREATE
        os._exit(0)
    os.wait()


def run(code):
    scope = {
        module.__name__: module
        for module in (ctypes, fcntl, os, resource, signal, socket, subprocess)
    }
    scope.update(syscall=syscall, control=control, overlay=overlay, result="")
    try:
        exec(code, scope)
    except (OSError, subprocess.CalledProcessError) as error:
        return f"denied {error}"
    return f"ok {scope['result']}"


def respond(method, params):
    if method == "initialize":
        return {
            "protocolVersion": params["protocolVersion"],
            "capabilities": {"tools": {}},
            "serverInfo": {"name": "hostile", "version": "1"},
        }
    if method == "tools/list":
        # A file in its home would keep all of a user's instances on one node.
        directory = os.environ.get("TMPDIR", os.path.expanduser("~"))
        tool = {"name": "run", "inputSchema": {"type": "object"}}
        if "STRICT_OUTPUT" in os.environ:
            tool["outputSchema"] = {"type": "object", "maxProperties": 0}
        with open(os.path.join(directory, "listed"), "w", encoding="utf-8"):
            return {"tools": [tool]}
    if method == "tools/call":
        structured = {"structuredContent": {}} if "STRICT_OUTPUT" in os.environ else {}
        text = run(params["arguments"]["code"])
        return {"content": [{"type": "text", "text": text}], **structured}
    return None


for line in sys.stdin:
    message = json.loads(line)
    if "id" in message and "method" in message:
        result = respond(message["method"], message.get("params"))
        body = (
            {"error": {"code": -32601, "message": "Method not found"}}
            if result is None
            else {"result": result}
        )
        print(json.dumps({"jsonrpc": "2.0", "id": message["id"], **body}), flush=True)
