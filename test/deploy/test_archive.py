"""The relocatable archive, in a root file system that has only BusyBox and the oldest supported glibc."""

import contextlib
import hashlib
import json
import os
import pathlib
import re
import shutil
import ssl
import subprocess
import tarfile

import pytest

import archive
import sbom
from balancer import Balancer
from certificates import Authority
from debian_package import relocatable_archive
from http_upstream import HttpUpstream, Proxy
from lab import WAIT_TIMEOUT_S, Lab, build_directory, server_path, wait_until
from mcp import PORT, Client
from stdio_client import StdioClient

GLIBC = pathlib.Path(build_directory()).parent / "glibc/x86_64-conda-linux-gnu/sysroot"
USER_ID = 23456
HOME = "/users/ada"
PREFIX = f"{HOME}/my programs/erlmcp"
ENTER = f"""set -e; mount --rbind /proc "$0/proc"; mount --rbind /dev "$0/dev"; enter=$(command -v unshare)
PATH=/usr/bin exec "$enter" --root "$0" --setuid {USER_ID} --setgid {USER_ID} "$@" """
SHELL = {"command": "/usr/bin/shell_server.sh"}
# For each distribution, the path that programs open and the file that it links to.
CA_LAYOUTS = {
    "debian": ("/etc/ssl/certs/ca-certificates.crt", None),
    "rhel": (
        "/etc/pki/tls/certs/ca-bundle.crt",
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    ),
    "fedora": ("/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", None),
    "suse": ("/etc/ssl/ca-bundle.pem", "/var/lib/ca-certificates/ca-bundle.pem"),
    "alpine": ("/etc/ssl/cert.pem", None),
}
# Only Red Hat's own OpenSSL accepts this.
RED_HAT_OPENSSL = (
    "config_diagnostics=1\nopenssl_conf=a\n[a]\nalg_section=b\n[b]\nrh-allow-sha1-signatures=yes\n"
)

pytestmark = pytest.mark.needs("third-party program")


class MinimalHost(Lab):
    """Nodes of the archive, which an ordinary user runs through symbolic links."""

    def __init__(self, tarball, n_nodes=1):
        if os.geteuid() != 0 or not GLIBC.exists() or not tarball.name.endswith("-amd64.tar.gz"):
            pytest.skip("needs root, tools/deps/glibc.sh, and a build for amd64 on Debian 12")
        super().__init__(
            n_nodes,
            mode="loopback",
            HOME=HOME,
            TMPDIR="/tmp",
            ERLMCP_UPSTREAM_SANDBOX="",
            ERLMCP_MCP_SERVERS_FILE=f"{HOME}/mcp.json",
        )
        self.root = os.path.join(self.directory, "root")
        self.fabric.command = lambda _, *words: [
            "unshare",
            "--mount",
            "sh",
            "-c",
            ENTER,
            self.root,
            *words,
        ]
        self.addresses = [f"{self.fabric.address(node.host)}:{PORT}" for node in self.nodes]
        for node in self.nodes:
            node.data = f"{HOME}/node{node.host}/data"
            self.path(node.data).parent.mkdir(parents=True)
        self.create_system()
        subprocess.run(
            ["tar", "-xf", tarball, "--strip-components=1", "-C", self.path(PREFIX)], check=True
        )
        subprocess.run(["chown", "-R", f"{USER_ID}:{USER_ID}", self.path(HOME)], check=True)
        for program in self.path(PREFIX).glob("bin/*"):
            self.path(self.program(program.name)).symlink_to(f"{PREFIX}/bin/{program.name}")

    def create_system(self):
        for directory in (
            "/proc",
            "/dev",
            "/tmp",
            "/usr/bin",
            "/usr/local/bin",
            "/srv/gate",
            PREFIX,
        ):
            self.path(directory).mkdir(parents=True)
        self.path("/tmp").chmod(0o1777)
        shutil.copytree(GLIBC / "lib64", self.path("/usr/lib64"))
        for name in ("bin", "lib64"):
            self.path(f"/{name}").symlink_to(f"usr/{name}")
        for program in (
            shutil.which("busybox"),
            GLIBC / "usr/bin/getconf",
            server_path("shell_server.sh"),
        ):
            shutil.copy(program, self.path("/usr/bin"))
        subprocess.run(
            ["chroot", self.root, "/usr/bin/busybox", "--install", "-s", "/usr/bin"], check=True
        )
        self.write("/etc/passwd", f"ada:x:{USER_ID}:{USER_ID}::{HOME}:/bin/sh\n")
        self.write("/etc/hosts", "127.0.0.1 localhost\n")
        self.write("/etc/ssl/openssl.cnf", RED_HAT_OPENSSL, "/etc/pki/tls/openssl.cnf")

    def path(self, inside):
        return pathlib.Path(self.root + inside)

    def program(self, name):
        return f"/usr/local/bin/{name}"

    def __exit__(self, kind, value, trace):
        self.aborted = (
            True  # skips the leak check, which would look for the program outside the root
        )
        super().__exit__(kind, value, trace)

    def write(self, inside, text, link_target=None):
        self.path(inside).parent.mkdir(parents=True, exist_ok=True)
        if link_target:
            self.path(inside).symlink_to(link_target)
            self.write(link_target, text)
        else:
            self.path(inside).write_text(text)

    def trust(self, layout, certificate):
        path, link_target = CA_LAYOUTS[layout]
        self.write(path, certificate, link_target)

    def serve(self, **servers):
        self.write(f"{HOME}/mcp.json", json.dumps({"mcpServers": servers}))
        self.start()

    def wait_log(self, pattern):
        wait_until(
            lambda: self.nodes[0].log.grep(pattern), WAIT_TIMEOUT_S, f"the log has {pattern}"
        )

    def call(self, tool, url=None, **arguments):
        """Call a tool through the archive's stdio bridge, by default on the first node."""
        if not url:
            self.wait_log(f"MCP server {tool.split('_')[0]}: [0-9]+ tool")
        command = self.fabric.command(
            1,
            self.program("erlmcp"),
            "stdio",
            "--connect",
            url or f"http://{self.addresses[0]}/mcp",
        )
        with contextlib.closing(StdioClient(*command, env=self.nodes[0].environment())) as client:
            return client.call(tool, **arguments)


class HttpsUpstream(HttpUpstream):
    """`ca` is the text of its authority's certificate."""

    def __init__(self, directory):
        self.authority = Authority(directory)
        self.context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        self.context.load_cert_chain(*self.authority.issue("localhost", "127.0.0.1"))
        self.ca = pathlib.Path(self.authority.ca_file).read_text()
        super().__init__()
        self.url = f"https://localhost:{self.server_port}/mcp"

    def get_request(self):
        connection, address = super().get_request()
        return self.context.wrap_socket(connection, server_side=True), address


@pytest.fixture(scope="module")
def tarball(tmp_path_factory):
    return relocatable_archive(tmp_path_factory.mktemp("archive"))


@pytest.fixture(autouse=True)
def without_certificate_variables(monkeypatch):
    for name in ("SSL_CERT_FILE", "SSL_CERT_DIR"):
        monkeypatch.delenv(name, raising=False)


@pytest.fixture
def web(tmp_path):
    with HttpsUpstream(tmp_path / "tls") as upstream:
        yield upstream


@pytest.mark.default_timeouts
def test_call_survives_a_killed_node(tarball, web):
    """an official client's call to a sandboxed upstream completes although the node that runs it is killed"""
    with MinimalHost(tarball, 3) as host:
        host.trust("rhel", web.ca)
        os.chown(host.path("/srv/gate"), USER_ID, USER_ID)
        for node in host.nodes:
            node.settings["HOST_NUMBER"] = str(node.host)
        host.serve(
            shell={
                **SHELL,
                "env": {"NUMBER": "${HOST_NUMBER}"},
                "sandbox": {"write": ["/srv/gate"]},
            },
            web={"url": web.url},
        )
        balancer = Balancer("127.0.0.1:0", host.addresses, None).start()
        wait_until(
            lambda: all(server.up for server in balancer.servers),
            WAIT_TIMEOUT_S,
            "all nodes are ready",
        )
        with contextlib.closing(Client("v1", f"http://127.0.0.1:{balancer.port}/mcp")) as client:
            call = client.call(
                "shell_run",
                command="cd /srv/gate; touch $NUMBER; "
                "for i in $(seq 900); do [ -e open ] && break; sleep 0.1; done; echo $NUMBER",
            )
            owner = host.node(
                int(
                    wait_until(
                        lambda: os.listdir(host.path("/srv/gate")), WAIT_TIMEOUT_S, "the call runs"
                    )[0]
                )
            )
            owner.kill9()
            host.write("/srv/gate/open", "")
            assert client.text(call) in [str(node.host) for node in host.others(owner)]
            assert client.text(client.call("web_remember", word="a")) == "a"


def test_upstreams_get_no_libraries(tarball):
    """the node uses the archive's libraries even if the host has its own, and upstreams use the host's"""
    with MinimalHost(tarball) as host:
        for library in host.path(f"{PREFIX}/{archive.LIBRARIES}").iterdir():
            host.write(f"/usr/lib64/{library.name}", "the host's copy")
        shutil.copy(shutil.which("openssl"), host.path("/usr/bin"))
        host.write("/etc/sysconfig/service", "secret")
        host.serve(shell=SHELL, unconfined={**SHELL, "sandbox": False})
        for tool in ("shell_run", "unconfined_run"):
            assert (
                host.call(tool, command="getconf GNU_LIBC_VERSION; id -u")
                == f"glibc {archive.GLIBC_BASELINE} {USER_ID}"
            )
            assert "/lib64/libssl.so.3: file too short" in host.call(
                tool, command="openssl version"
            )
            assert not re.search(r"\bLD_|OPENSSL", host.call(tool, command="env"))
            denied = host.call(tool, command=f"cat {HOME}/mcp.json /etc/sysconfig/service").count(
                "Permission denied"
            )
            assert denied == (2 if tool == "shell_run" else 0)


def test_programs_and_scripts(tarball):
    """`start` uses the archive's directories, and the guard, the sandbox probe, scripts, epmd and erl work"""
    with MinimalHost(tarball) as host:
        node = host.nodes[0]
        node.data = ""
        host.write(f"{HOME}/mcp.json", json.dumps({"mcpServers": {"shell": SHELL}}))
        try:
            started = node.run("erlmcp", "start")
            assert started.returncode == 0, started
            wait_until(node.serving, WAIT_TIMEOUT_S, "the node serves")
            assert os.listdir(host.path(f"{PREFIX}/data")) and os.listdir(
                host.path(f"{PREFIX}/log")
            )
            subprocess.run(["pgrep", "-u", str(USER_ID), "-x", "erlmcp-guard"], check=True)
            wait_until(
                lambda: "in the sandbox failed to read"
                in node.run("erlmcp-admin", "doctor", "--json").stdout,
                WAIT_TIMEOUT_S,
                "the sandbox probe succeeds",
            )
            checked = node.shell(f"{PREFIX}/scripts/check-partition.sh")
            assert checked.returncode == 0, checked
            assert "erlmcp1" in node.run("epmd", "-names").stdout
            assert (
                node.run("erl", "-noshell", "-eval", 'io:format("hello"), halt().').stdout
                == "hello"
            )
        finally:
            node.run("erlmcp", "stop")


@pytest.mark.parametrize("layout", CA_LAYOUTS)
def test_host_certificates(tarball, web, layout):
    """the node, the stdio bridge and sandboxed upstreams find the CA certificates of each distribution"""
    with MinimalHost(tarball) as host:
        path = CA_LAYOUTS[layout][0]
        host.trust(layout, web.ca)
        host.serve(
            web={"url": web.url}, shell=SHELL, granted={**SHELL, "sandbox": {"read": [path]}}
        )
        assert host.call("shell_run", command=f"cat {path}").split() == web.ca.split()
        assert host.call("remember", web.url, word="a") == "a"
        assert host.call("web_remember", word="b") == "b"


@pytest.mark.parametrize(
    "variable, value", [("SSL_CERT_FILE", "/srv/ca/ca.pem"), ("SSL_CERT_DIR", "/none:/srv/ca")]
)
def test_certificate_variables(tarball, web, variable, value):
    """OpenSSL's variables work on a host that has no trust store, and empty ones are ignored"""
    with MinimalHost(tarball) as host:
        host.write("/srv/ca/ca.pem", web.ca)
        subprocess.run(["openssl", "rehash", host.path("/srv/ca")], check=True)
        host.settings.update({"SSL_CERT_FILE": "", "SSL_CERT_DIR": "", variable: value})
        host.serve(web={"url": web.url})
        assert host.call("remember", web.url, word="a") == "a"
        assert host.call("web_remember", word="b") == "b"


def test_proxy_certificate(tarball, web):
    """an https:// proxy is verified with the host's certificates too"""

    class TlsProxy(Proxy):
        def serve(self, client):
            super().serve(web.context.wrap_socket(client, server_side=True))

    with MinimalHost(tarball) as host, TlsProxy() as proxy:
        host.trust("rhel", web.ca)
        host.settings["https_proxy"] = proxy.url.replace("http:", "https:")
        host.serve(web={"url": web.url.replace("localhost", "mcp.example")})
        wait_until(lambda: proxy.names, WAIT_TIMEOUT_S, "the node sends CONNECT")


@pytest.mark.parametrize("has_store", [True, False])
def test_unknown_authority(tarball, web, tmp_path, has_store):
    """an upstream is rejected if the host trusts another authority, or none"""
    with MinimalHost(tarball) as host, HttpsUpstream(tmp_path / "other") as other:
        if has_store:
            host.trust("rhel", other.ca)
        host.serve(web={"url": web.url})
        host.wait_log("MCP server web: .*SSL certificate problem")
        assert not web.received


@pytest.mark.parametrize(
    "code, flags",
    [
        ("int f(void) { return arc4random(); }", []),
        ("int f(void) { return rand(); }", ["-Wl,-z,pack-relative-relocs"]),
    ],
)
def test_newer_glibc_is_named(tmp_path, capsys, code, flags):
    """one library that needs a newer symbol or loader changes the archive's name"""
    old, new = tmp_path / "old.so", tmp_path / "new.so"
    for file, source, options in ((old, "int f(void) { return rand(); }", []), (new, code, flags)):
        subprocess.run(
            ["cc", "-shared", "-include", "stdlib.h", "-xc", "-", "-o", file, *options],
            input=source,
            text=True,
            check=True,
        )
    assert archive.name_suffix([old]) == ""
    assert archive.numbers(archive.name_suffix([old, new]).removeprefix("-glibc")) >= (2, 36)
    assert "new.so needs glibc" in capsys.readouterr().err


def test_licenses_and_bill_of_materials(tarball):
    """each library has its license with the texts that it cites, a pointer to its source, and an SBOM entry"""
    with tarfile.open(tarball) as opened:
        files = {
            entry.name.partition("/")[2]
            .removeprefix(f"{archive.DOCUMENTS}/"): opened.extractfile(entry)
            .read()
            for entry in opened
            if not entry.isdir()
        }
    document = sbom.describe(tarball, "1.2.3")
    assert (
        document["metadata"]["component"]["hashes"][0]["content"]
        == hashlib.sha256(tarball.read_bytes()).hexdigest()
    )
    purls = {one["name"]: one["purl"] for one in document["components"]}
    patterns = [
        f"*/{os.path.basename(name)}" for name in files if name.startswith(archive.LIBRARIES)
    ]
    packages = set(
        re.findall(
            r"(?m)^(\S+?):\w+: ", subprocess.check_output(["dpkg", "-S", *patterns], text=True)
        )
    )
    assert "libseccomp2" in packages
    assert {"raft", "llhttp"} <= purls.keys()
    for package in packages:
        source = re.search(r"upstream=(.*)%40", purls[package]).group(1)
        assert f"apt-get source {source}=" in files["sources.txt"].decode()
    for notice in (
        "libraft-license.txt",
        "llhttp-license.txt",
        *(f"licenses/{package}.txt" for package in packages),
    ):
        for cited in re.findall(r"/usr/share/(common-licenses/[\w.-]*\w)", files[notice].decode()):
            assert f"licenses/{cited}" in files, notice


def test_reproducible(tarball, tmp_path):
    """the archive does not depend on the umask or the output directory"""
    assert (
        relocatable_archive(tmp_path / "with space", umask=0o077).read_bytes()
        == tarball.read_bytes()
    )
