"""The cluster of the differential tests."""

import contextlib
import http.server
import json
import os
import threading

from gateway import Gateway
from generated_server import Handler
from lab import wait_until


@contextlib.contextmanager
def cluster(n_nodes, commands=None, **upstreams):
    """Serve the upstreams. A "url" is a path at the HTTP upstream. Yields the nodes' URLs."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        for entry in upstreams.values():
            if "url" in entry:
                entry["url"] = f"http://127.0.0.1:{server.server_port}{entry['url']}"
        try:
            with Gateway(n_nodes, **upstreams) as lab:
                if commands:
                    lab.settings["ERLMCP_MCP_TOOLS_FILE"] = os.path.join(
                        lab.directory, "tools.json"
                    )
                    with open(lab.settings["ERLMCP_MCP_TOOLS_FILE"], "w", encoding="utf-8") as file:
                        json.dump({"tools": commands}, file)
                lab.serve()
                wait_until(
                    lambda: all(
                        node.log.grep(f"MCP server {name}: [0-9]+ tool")
                        for node in lab.nodes
                        for name in upstreams
                    ),
                    90,
                    "all upstreams are listed",
                )
                yield lab.url.split(",")
        finally:
            server.shutdown()
