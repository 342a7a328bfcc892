"""Package sources for npx and uvx that need no network."""

import datetime
import http.server
import io
import json
import tarfile
import threading
import urllib.parse
import zipfile


class NpmRegistry(http.server.ThreadingHTTPServer):
    """A registry, by default on loopback. It responds with 404 while not `available`, and holds downloads until `gate` is set."""

    def __init__(self, address="127.0.0.1"):
        super().__init__((address, 0), RegistryHandler)
        self.url = f"http://{address}:{self.server_port}/"
        self.packages = {}
        self.archives = {}
        self.downloads = []
        self.available = True
        self.authorizations = []  # if there are any, requests need one of them
        self.requests = []
        self.response_headers = {}
        self.gate = threading.Event()
        self.gate.set()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.gate.set()
        self.shutdown()
        self.server_close()

    def handle_error(self, request, client_address):
        pass  # tests kill clients

    def entry(self, *args, **settings):
        """Return an upstream's entry that runs npx with this registry."""
        return {
            "command": "npx",
            "args": ["-y", *args],
            **settings,
            "env": {
                "npm_config_registry": self.url,
                "no_proxy": "127.0.0.1",
                **settings.get("env", {}),
            },
        }

    def publish(self, manifest, files, age_days=365):
        """Add the latest version of a package. files maps paths to bytes."""
        archive = io.BytesIO()
        with tarfile.open(fileobj=archive, mode="w:gz", compresslevel=1) as tar:
            for name, content in {**files, "package.json": json.dumps(manifest).encode()}.items():
                member = tarfile.TarInfo(f"package/{name}")
                member.size, member.mode = len(content), 0o755
                tar.addfile(member, io.BytesIO(content))
        path = f"archives/{len(self.archives)}.tgz"
        self.archives[path] = archive.getvalue()
        package = self.packages.setdefault(
            manifest["name"], {"name": manifest["name"], "versions": {}}
        )
        package["versions"][manifest["version"]] = {
            **manifest,
            "dist": {"tarball": self.url + path},
        }
        package["dist-tags"] = {"latest": manifest["version"]}
        published = datetime.datetime.now(datetime.UTC) - datetime.timedelta(days=age_days)
        package.setdefault("time", {})[manifest["version"]] = published.isoformat()

    def publish_wheel(self, path):
        """Add a wheel to the Python index at simple/."""
        self.archives[f"wheels/{path.name}"] = path.read_bytes()
        page = f"simple/{path.name.partition('-')[0].replace('_', '-')}/"
        link = f'<a href="/wheels/{path.name}">{path.name}</a>'
        self.archives[page] = self.archives.get(page, b"") + link.encode()


class RegistryHandler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):  # noqa: N802 (overrides the base class)
        registry = self.server
        path = urllib.parse.unquote(self.path[1:])
        status, body = 404, b"{}"
        authorization = self.headers["Authorization"]
        registry.requests.append((path, authorization))
        if registry.authorizations and authorization not in registry.authorizations:
            status = 401
        elif registry.available and path in registry.archives:
            registry.downloads.append(path)
            registry.gate.wait(120)
            status, body = 200, registry.archives[path]
        elif registry.available and path in registry.packages:
            status, body = 200, json.dumps(registry.packages[path]).encode()
        self.send_response(status)
        if path.startswith("simple/"):
            self.send_header("Content-Type", "text/html")
        for name, value in registry.response_headers.items():
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body if self.command == "GET" else b"")

    do_HEAD = do_GET  # noqa: N815 (uv asks whether it can download ranges)

    def log_message(self, *_):
        pass  # suppress the access log


def write_wheel(directory, name, version, source, more_files=()):
    """Write a wheel with one module, whose function main() is the executable called `name`, and return its path."""
    module = name.replace("-", "_")
    info = f"{module}-{version}.dist-info"
    files = {
        f"{module}.py": source,
        **dict(more_files),
        f"{info}/METADATA": f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n",
        f"{info}/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
        f"{info}/entry_points.txt": f"[console_scripts]\n{name} = {module}:main\n",
    }
    files[f"{info}/RECORD"] = "".join(f"{path},,\n" for path in [*files, f"{info}/RECORD"])
    archive = directory / f"{module}-{version}-py3-none-any.whl"
    with zipfile.ZipFile(archive, "w") as wheel:
        for path, text in files.items():
            wheel.writestr(path, text)
    return archive
