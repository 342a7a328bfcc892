"""An npm registry that serves only test/support/sdk/hello, so that `npx -y hello-mcp` works offline.

    registry.py PORT
"""

import hashlib
import http.server
import json
import os
import subprocess
import sys

PACKAGE = os.path.join(
    os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "support/sdk/hello"
)
ARCHIVE = "/hello-mcp/-/hello-mcp.tgz"


class Registry(http.server.BaseHTTPRequestHandler):
    with open(os.path.join(PACKAGE, "package.json"), encoding="utf-8") as file:
        manifest = json.load(file)
    archive = subprocess.run(
        ["tar", "-cz", "-C", PACKAGE, "--transform=s/^[.]/package/", "."],
        check=True,
        capture_output=True,
    ).stdout

    def do_GET(self):  # noqa: N802 (overrides the base class)
        if self.path == ARCHIVE:
            self.respond(200, self.archive)
        elif self.path == "/hello-mcp":
            self.respond(200, json.dumps(self.description()).encode())
        else:
            self.respond(404, b"{}")

    def description(self):
        dist = {
            "shasum": hashlib.sha1(self.archive).hexdigest(),
            "tarball": f"http://{self.headers['Host']}{ARCHIVE}",
        }
        version = self.manifest["version"]
        return {
            "name": "hello-mcp",
            "dist-tags": {"latest": version},
            "versions": {version: {**self.manifest, "dist": dist}},
        }

    def respond(self, status, body):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass  # suppress the access log


if __name__ == "__main__":
    http.server.ThreadingHTTPServer(("", int(sys.argv[1])), Registry).serve_forever()
