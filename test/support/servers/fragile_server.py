"""A stdio MCP server that a client can break, for test_user_faults.py. Like the official SDKs, it
rejects invalid capabilities; it then exits and prints them. It also exits if $LAB/broken-$NODE exists.

  node    returns $NODE
  quote   fails with its `text` argument, as a tool error or, depending on `how`, an "error" or a "crash".
          With "hang", it creates the file that `text` names, and never responds.
          With "ask", it asks the user, and reads nothing else until the answer.
          With "break", it exits, and cannot start again.
"""

import os
import pathlib
import sys

from stdio_loop import Error, await_response, send, serve, text, tool

NODE = os.environ.get("NODE", "")
if os.path.exists(f"{os.environ['LAB']}/broken-{NODE}"):
    sys.exit("DATABASE_URL is not set")


def initialize(request):
    capabilities = request.params["capabilities"]
    if not all(isinstance(value, dict) for value in capabilities.values()):
        sys.exit(f"invalid capabilities: {capabilities}")
    return {"protocolVersion": "2025-11-25", "capabilities": {"tools": {}}}


def call(request):
    arguments = request.arguments
    if request.params["name"] == "node":
        return text(NODE)
    if arguments.get("how") == "crash":
        sys.exit(arguments["text"])
    if arguments.get("how") == "hang":
        pathlib.Path(arguments["text"]).touch()
        return None
    if arguments.get("how") == "ask":
        form = {"message": "Go on?", "requestedSchema": {"type": "object", "properties": {}}}
        send(id="question", method="elicitation/create", params=form)
        await_response("question")
    if arguments.get("how") == "break":
        pathlib.Path(os.environ["LAB"], f"broken-{NODE}").touch()
        sys.exit("the disk is full")
    if arguments.get("how") == "error":
        return Error(code=-32603, message=arguments["text"])
    return text(arguments["text"], isError=True)


TOOLS = [tool("node"), tool("quote", read_only=True if "READ_ONLY" in os.environ else None)]
serve({"initialize": initialize, "tools/list": {"tools": TOOLS}, "tools/call": call}, default={})
