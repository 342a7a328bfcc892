"""A node for third-party servers, with stand-ins for everything that they expect on the Internet.

All of it runs in a network namespace that has only loopback. The node is unprivileged, as in production,
and has its own /dev/shm, /etc/ssh and /etc/passwd.
"""

import contextlib
import glob
import http.server
import io
import json
import os
import pathlib
import re
import shutil
import subprocess
import tarfile
import threading
import urllib.parse
import zipfile
from unittest import SkipTest

import fabric
import team
from gateway import Gateway, rewrite
from host import KERNEL_ABI
from lab import wait_until

HERE = pathlib.Path(__file__).resolve().parent
VERSIONS = json.loads((HERE / "package.json").read_text("utf-8"))["dependencies"]
NODE = HERE / "node_modules/.bin/node"
USER_ID = 65534
UNPRIVILEGED = (
    "setpriv",
    f"--reuid={USER_ID}",
    f"--regid={USER_ID}",
    "--clear-groups",
    "--pdeathsig=KILL",
)
REGISTRY_PORT, API_PORT, SSH_PORT, POSTGRES_PORT = 4873, 4874, 2222, 5432
API = f"127.0.0.1:{API_PORT}"
DOCUMENTS = {
    "/v2/libs/search": {
        "results": [{"id": "/lab/found", "title": "Found", "description": "A library"}]
    },
    "/api": {"kind": "APIVersions", "versions": ["v1"]},
    "/apis": {"kind": "APIGroupList", "apiVersion": "v1", "groups": []},
    "/api/v1": {
        "kind": "APIResourceList",
        "groupVersion": "v1",
        "resources": [
            {"name": "namespaces", "kind": "Namespace", "namespaced": False, "verbs": ["get"]}
        ],
    },
    "/api/v1/namespaces/lab": {
        "kind": "Namespace",
        "apiVersion": "v1",
        "metadata": {"name": "lab", "uid": "found"},
    },
}


def require(*programs):
    for program in programs:
        if not shutil.which(program):
            raise SkipTest(
                f"no {program}: tools/deps/ensure.sh tools/deps/packages-popular.txt installs it"
            )


def locked_packages():
    """Return the directories of the installed packages, by name and version."""
    found = {}
    for path in json.loads((HERE / "package-lock.json").read_text("utf-8"))["packages"]:
        if path and (HERE / path / "package.json").exists():
            manifest = json.loads((HERE / path / "package.json").read_text("utf-8"))
            found.setdefault(manifest["name"], {})[manifest["version"]] = HERE / path, manifest
    return found


def pack(directory):
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w", dereference=True) as tar:
        tar.add(
            directory,
            "package",
            filter=lambda member: None if member.name == "package/node_modules" else member,
        )
    return archive.getvalue()


def browser_archive(name):
    """Return a download, such as chrome-linux64.zip, whose program starts Debian's Chromium."""
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w") as files:
        member = zipfile.ZipInfo(f"{name.removesuffix('.zip')}/{name.removesuffix('-linux64.zip')}")
        member.external_attr = 0o100755 << 16
        files.writestr(member, '#!/bin/sh\nexec /usr/bin/chromium "$@"\n')
    return archive.getvalue()


class Handler(http.server.BaseHTTPRequestHandler):
    """An npm registry with exactly the packages of the lock file, Puppeteer's downloads, and DOCUMENTS."""

    def find(self, path):
        packages = self.server.packages
        if path in DOCUMENTS:
            return DOCUMENTS[path]
        if path.startswith("/browsers/"):
            return browser_archive(os.path.basename(path))
        if path.startswith("/archives/"):
            name, _, version = path.removeprefix("/archives/").removesuffix(".tgz").rpartition("/")
            return pack(packages[name][version][0])
        name = path[1:]
        if name not in packages:
            return None
        return {
            "name": name,
            "versions": {
                version: {
                    **manifest,
                    "dist": {
                        "tarball": f"http://127.0.0.1:{REGISTRY_PORT}/archives/{name}/{version}.tgz"
                    },
                }
                for version, (_, manifest) in packages[name].items()
            },
        }

    def do_GET(self):  # noqa: N802 (overrides the base class)
        found = self.find(urllib.parse.unquote(self.path.partition("?")[0]))
        body = found if isinstance(found, bytes) else json.dumps(found or {}).encode()
        self.send_response(404 if found is None else 200)
        self.send_header(
            "Content-Type",
            "application/octet-stream" if isinstance(found, bytes) else "application/json",
        )
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass  # suppress the access log


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128


class Site:
    """The running node, which serves one upstream at a time."""

    def __init__(self, stack):
        self.stack = stack
        self.reloads = 0
        packages = locked_packages()
        for port in REGISTRY_PORT, API_PORT:
            server = stack.enter_context(Server(("127.0.0.1", port), Handler))
            server.packages = packages
            threading.Thread(target=server.serve_forever, daemon=True).start()
            stack.callback(server.shutdown)
        self.lab = stack.enter_context(Gateway())
        self.node = self.lab.nodes[0]
        self.top = pathlib.Path(self.lab.directory)
        self.top.chmod(0o755)
        for name in "ssh", "nodejs", "programs":
            (self.top / name).mkdir()
        (self.top / "nodejs/node").touch()
        (self.top / "ssh/ssh_config").write_text("Host *\n    BatchMode yes\n")
        (self.top / "passwd").write_text(
            f"root:x:0:0::/root:/bin/sh\nlab:x:{USER_ID}:{USER_ID}::{self.directory('user')}:/bin/sh\n"
        )
        for name in "erlmcp", "erlmcp-admin":  # the build directory may be private
            shutil.copy(self.lab.program(name), self.top / "programs")
        self.lab.programs = str(self.top / "programs")
        self.directory("data1")
        (self.top / "user/.npmrc").write_text(f"registry=http://127.0.0.1:{REGISTRY_PORT}/\n")
        self.lab.settings.update(
            team.SETTINGS,
            ERLMCP_UPSTREAM_SANDBOX="auto",
            HOME=str(self.top / "user"),
            PATH=f"{self.lab.programs}:{self.top}/nodejs:/usr/local/bin:/usr/bin:/bin",
        )
        self.node.start(under=self.unprivileged())
        self.lab.wait_serving()

    def unprivileged(self):
        script = (
            f"mount -t tmpfs none /dev/shm; mount --bind {self.top}/ssh /etc/ssh; mount --bind {self.top}/passwd /etc/passwd\n"
            f'mount --bind "$0" {self.top}/nodejs/node; cd /; exec "$@"'
        )
        return "unshare", "--mount", "sh", "-ec", script, str(NODE), *UNPRIVILEGED

    def directory(self, name):
        """Create a directory that belongs to the node's user."""
        (self.top / name).mkdir(mode=0o700)
        os.chown(self.top / name, USER_ID, USER_ID)
        return self.top / name

    def run(self, script):
        subprocess.run(
            [*self.unprivileged(), "sh", "-ec", script],
            check=True,
            stdout=subprocess.DEVNULL,
            timeout=120,
            env={"PATH": os.environ["PATH"], "HOME": str(self.top / "user")},
        )

    def start_service(self, port, *command):
        process = subprocess.Popen(
            [*self.unprivileged(), *command], env={"PATH": os.environ["PATH"]}
        )
        self.stack.callback(process.wait)
        self.stack.callback(process.terminate)
        wait_until(
            lambda: fabric.run("ss", "-Hltn", f"sport = {port}"), 60, f"{command[0]} listens"
        )

    def start_postgres(self):
        programs = max(glob.glob("/usr/lib/postgresql/*/bin"), default="")
        require(f"{programs}/postgres")
        data = self.directory("postgres")
        self.run(f"{programs}/initdb --no-sync --auth=trust --username=lab {data}")
        self.start_service(
            POSTGRES_PORT,
            f"{programs}/postgres",
            "-D",
            data,
            "-k",
            "",
            "-h",
            "127.0.0.1",
            "-p",
            str(POSTGRES_PORT),
        )
        wait_until(
            lambda: "accepting"
            in fabric.run(f"{programs}/pg_isready", "-h", "127.0.0.1", check=False),
            60,
            "it is ready",
        )

    def start_git_host(self):
        """Serve a repository over SSH. Returns its URL, the client's key, and the line for known_hosts."""
        require("git", "ssh", "sshd")
        host, keys = self.directory("git-host"), self.directory("keys")
        self.run(
            f"""cd {host}; for key in host {keys}/deploy; do ssh-keygen -q -t ed25519 -N '' -f $key; done
                     git init -q -b main project; cd project; echo found >file; git add file
                     git -c user.name=Lab -c user.email=lab@example.com commit -q -m first"""
        )
        options = (
            f"ListenAddress=127.0.0.1:{SSH_PORT}",
            f"HostKey={host}/host",
            f"AuthorizedKeysFile={keys}/deploy.pub",
            "StrictModes=no",
            "PidFile=none",
            "PasswordAuthentication=no",
            "KbdInteractiveAuthentication=no",
        )
        self.start_service(
            SSH_PORT,
            shutil.which("sshd"),
            "-De",
            "-f",
            "/dev/null",
            *(f"-o{option}" for option in options),
        )
        return (
            f"ssh://lab@127.0.0.1:{SSH_PORT}{host}/project",
            keys / "deploy",
            f"[127.0.0.1]:{SSH_PORT} {(host / 'host.pub').read_text()}",
        )

    def report(self):
        return " ".join(self.node.run("erlmcp-admin", "upstreams").stdout.split())

    def configure(self, name, entry):
        """Make this the only upstream, and wait until it has listed its tools or failed to start."""
        rewrite(self.lab, **{name: {"state": "user", "timeout": 180, "prefix": "", **entry}})
        # Until the reload, the previous entry may fail again.
        pattern = re.compile(f"MCP server {name}: (?:ready after|exited|cannot install).*")

        def outcomes():
            parts = self.lab.log.text().split("configuration changed")
            return len(parts) > self.reloads and pattern.findall(parts[-1])

        outcome = wait_until(outcomes, 400, f"{name} has started")[0]
        self.reloads += 1
        assert "cannot install" not in outcome, outcome
        if "ready after" in outcome:
            wait_until(lambda: ": 0 tools" not in self.report(), 60, f"{name} has listed its tools")

    def call(self, user, tool, arguments):
        """Call a tool as a new user, who therefore gets a new process, and return the response as text."""
        client = team.User(self.node, user)
        client.timeout_s = 200
        return json.dumps(client.initialize().request("tools/call", name=tool, arguments=arguments))


@contextlib.contextmanager
def running():
    if os.geteuid() != 0 or KERNEL_ABI < 2:
        raise SkipTest("needs root and Landlock ABI 2")
    if not NODE.exists():
        raise SkipTest("the servers are not installed: tools/deps/node.sh test/popular")
    require("npx")
    with fabric.private_loopback(), contextlib.ExitStack() as stack:
        yield Site(stack)
