"""A stdio upstream whose tool "token" returns $TOKEN. It exits at startup if that is "expired".

With the argument `hold`, the tool creates that file, waits until it is deleted, and then fails with
the token. A subscription writes the token to the file $SUBSCRIBED.
"""

import os
import pathlib
import sys
import time

from stdio_loop import handshake, serve, text, threaded, tool

TOKEN = os.environ["TOKEN"]


def call(request):
    if "hold" not in request.arguments:
        return text(TOKEN)
    marker = pathlib.Path(request.arguments["hold"])
    marker.touch()
    while marker.exists():
        time.sleep(0.02)
    return text(f"finished with {TOKEN}", isError=True)


def subscribe(_):
    pathlib.Path(os.environ["SUBSCRIBED"]).write_text(TOKEN, encoding="ascii")
    return {}


if TOKEN == "expired":
    sys.exit("the token has expired")
serve(
    {
        "initialize": handshake("credential", resources={"subscribe": True}),
        "ping": {},
        "tools/list": {"tools": [tool("token")]},
        "tools/call": threaded(call),
        "resources/list": {"resources": [{"uri": "test://a", "name": "a"}]},
        "resources/subscribe": subscribe,
    }
)
