"""CA variables, token endpoints, client certificates and ignored keys: doc/guides/authentication.md."""

import base64
import contextlib
import json
import os
import pathlib
import shutil
import ssl
import subprocess
import urllib.parse

import pytest

from certificates import Authority
from gateway import ERLMCP, Gateway
from host import KERNEL_ABI
from http_upstream import Handler, HttpUpstream, free_port, running
from lab import wait_until

SECRET = "p@ss:w+rd/%"
READER = """import json, os, sys
def read(path):
    try:
        return open(os.path.expandvars(path)).read()
    except OSError as error:
        return error.strerror
print("per-user file:", read("$REQUESTS_CA_BUNDLE"), file=sys.stderr, flush=True)
for request in map(json.loads, sys.stdin):
    result = {"protocolVersion": "2025-11-25", "capabilities": {"tools": {}},
              "tools": [{"name": "read", "inputSchema": {"type": "object"}}]}
    if request["method"] == "tools/call":
        result = {"content": [{"type": "text", "text": read(request["params"]["arguments"]["path"])}]}
    if "id" in request:
        print(json.dumps({"jsonrpc": "2.0", "id": request["id"], "result": result}), flush=True)
"""
NGINX = """daemon off; master_process off; pid nginx.pid; error_log stderr; events {{}}
http {{
  access_log off; client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t; scgi_temp_path t;
  server {{
    listen 127.0.0.1:{port} ssl http2; ssl_certificate pki/127.0.0.1.pem; ssl_certificate_key pki/127.0.0.1.key;
    ssl_protocols TLSv1.3; ssl_client_certificate pki/ca.pem; ssl_verify_client on;
    location / {{ proxy_pass http://127.0.0.1:{behind}; proxy_set_header X-Client $ssl_client_s_dn; }}
  }}
}}
"""


class TokenHandler(Handler):
    """The client ID selects the one method of authentication that is accepted."""

    def issue_token(self, form):
        pair = base64.b64decode(self.headers.get("Authorization", " ").split(" ")[1]).decode()
        if not (
            pair in (f"raw:{SECRET}", f"basic:{urllib.parse.quote_plus(SECRET)}")
            and "client_secret" not in form
            or form.get("client_id") == "certificate"
            and isinstance(self.connection, ssl.SSLSocket)
        ):
            self.respond(400, {"error": "invalid_client"})
        elif form.get("scope") == "unknown":
            self.respond(400, {"error": "invalid_scope"})
        else:
            self.server.tokens.add("issued")
            self.server.received.append(("token " + pair.split(":")[0], form))
            self.respond(
                200,
                {
                    "access_token": "issued",
                    "expires_in": "2" if pair.startswith("basic") else "3600",
                },
            )


class MutualTlsUpstream(HttpUpstream):
    def __init__(self, authority, files, version):
        self.context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=authority.ca_file)
        self.context.load_cert_chain(*files)
        self.context.verify_mode, self.context.maximum_version = ssl.CERT_REQUIRED, version
        super().__init__()
        self.url = self.url.replace("http:", "https:")
        self.RequestHandlerClass = TokenHandler

    def finish_request(self, request, client_address):
        with self.context.wrap_socket(request, server_side=True) as connection:
            super().finish_request(connection, client_address)


def identity(files):
    return {"clientCertFile": files[0], "clientKeyFile": files[1]}


@pytest.fixture(scope="module", name="lab")
def start_lab():
    """One node with an upstream for every case."""
    with contextlib.ExitStack() as stack:
        lab = stack.enter_context(Gateway())
        top = lab.top = pathlib.Path(lab.directory)
        lab.authority = Authority(str(top / "pki"))
        server, own = lab.authority.issue("127.0.0.1"), lab.authority.issue("first")
        foreign = Authority(str(top / "foreign")).issue("foreign")
        lab.web = stack.enter_context(HttpUpstream(secret=SECRET))
        lab.web.RequestHandlerClass = TokenHandler
        lab.behind, port = stack.enter_context(HttpUpstream()), free_port()
        (top / "nginx.conf").write_text(NGINX.format(port=port, behind=lab.behind.server_port))
        stack.enter_context(
            running(
                [shutil.which("nginx") or "/usr/sbin/nginx", "-p", str(top), "-c", "nginx.conf"],
                port,
            )
        )
        urls = {
            name: stack.enter_context(MutualTlsUpstream(lab.authority, server, version)).url
            for name, version in (("old", ssl.TLSVersion.TLSv1_2), ("new", ssl.TLSVersion.TLSv1_3))
        }
        urls["nginx"] = f"https://127.0.0.1:{port}/mcp"
        servers = {}
        for name, url in urls.items():
            servers.update(
                {
                    name: {"url": url, **identity(own)},
                    f"{name}-none": {"url": url},
                    f"{name}-foreign": {"url": url, **identity(foreign)},
                }
            )
        servers["new"]["oauth"] = {
            "tokenUrl": urls["new"].replace("/mcp", "/token"),
            "clientId": "certificate",
        }
        oauth = {"tokenUrl": lab.web.url.replace("/mcp", "/token"), "clientSecret": SECRET}
        for name, more in {
            "basic": {"audience": "https://api/?a&b", "scopes": ["a", "b"], "params": {"org": 7}},
            "raw": {"tenant": "x"},
            "scope": {"clientId": "raw", "scope": "unknown"},
        }.items():
            servers[name] = {"url": lab.web.url, "oauth": {**oauth, "clientId": name, **more}}
        if KERNEL_ABI >= 2:
            servers["reader"] = reader(top, own[1], lab.authority.ca_file)
            servers["personal"] = {
                **servers["reader"],
                "env": {"REQUESTS_CA_BUNDLE": f"{top}/corp/${{user:name}}"},
                "discovery": {"REQUESTS_CA_BUNDLE": f"{top}/corp/bundle"},
            }
        (top / "servers.json").write_text(
            json.dumps({"mcpServers": servers, "theme": 1, "mcp": {"gallery": 1}})
        )
        lab.settings.update(
            SSL_CERT_FILE=lab.authority.ca_file,
            HOME=str(top / "user"),
            PIP_CERT=str(top / "user/ca.pem"),
        )
        lab.client = stack.enter_context(
            contextlib.closing(lab.serve("old", "new", "nginx", "basic", "raw").stdio_client())
        )
        yield lab


def reader(top, key, ca_file):
    for name in (
        "user/id",
        "corp/bundle",
        "certs/plain",
        "elsewhere/linked",
        "elsewhere/other",
        "code/reader.py",
    ):
        (top / name).parent.mkdir(exist_ok=True)
        (top / name).write_text(READER if name.endswith(".py") else "text")
    shutil.copy(ca_file, top / "user")
    for name, target in {"linked": "elsewhere/linked", "key": key, "id": "user/id"}.items():
        (top / "certs" / name).symlink_to(top / target)
    return {
        "command": "python3",
        "args": [str(top / "code/reader.py")],
        "sandbox": True,
        "headers": {"A": "b"},
        "env": {
            "AWS_CA_BUNDLE": str(top / "corp/bundle"),
            "SSL_CERT_DIR": f"/none:{top}/certs",
            "DENO_CERT": key,
            "CURL_CA_BUNDLE": str(top / "user/id"),
            "GIT_SSL_CAPATH": str(top / "user"),
        },
    }


@pytest.mark.skipif(KERNEL_ABI < 2, reason="this kernel has no Landlock ABI 2")
def test_ca_variables(lab):
    """CA variables are inherited and grant their files and directories, but nothing private"""
    wait_until(lambda: lab.log.grep("MCP server reader: 1 tool"), 30, "the server is up")
    assert "BEGIN CERTIFICATE" in lab.client.call("reader_read", path="$PIP_CERT")
    for path in ("$AWS_CA_BUNDLE", f"{lab.top}/certs/plain", f"{lab.top}/certs/linked"):
        assert lab.client.call("reader_read", path=path) == "text", path
    for path in (
        "$DENO_CERT",
        "$CURL_CA_BUNDLE",
        f"{lab.top}/certs/key",
        f"{lab.top}/certs/id",
        f"{lab.top}/elsewhere/other",
    ):
        assert lab.client.call("reader_read", path=path) == "Permission denied", path
    wait_until(
        lambda: lab.log.grep("personal: .*per-user file: Permission denied"),
        30,
        "a per-user value grants nothing",
    )


def test_client_certificates(lab):
    """a client certificate is sent, and the error says so if it is missing or rejected"""
    for name in ("old", "new", "nginx"):
        assert lab.client.call(f"{name}_remember", word="a") == "a"
        for suffix, text in (
            ("none", "TLS client certificate required"),
            ("foreign", "rejected the TLS client certificate"),
        ):
            pattern = f"MCP server {name}-{suffix}: .*{text}"
            wait_until(lambda pattern=pattern: lab.log.grep(pattern), 30, pattern)


def test_certificate_rotation(lab):
    """a replaced certificate is used in the same session, although a connection is open"""

    def presented():
        assert lab.client.call("nginx_remember", word="a").startswith("a")
        return lab.behind.received[-1][1]["X-Client"]

    assert "first" in presented()
    sessions = lab.behind.times("initialize")
    for new, old in zip(lab.authority.issue("second"), ("first.pem", "first.key")):
        os.replace(new, lab.top / "pki" / old)
        presented()
    wait_until(lambda: "second" in presented(), 30, "the new certificate is used")
    assert lab.behind.times("initialize") == sessions


def test_token_endpoints(lab):
    """both encodings of Basic are tried, parameters are sent, and expires_in may be a string"""
    assert (
        lab.client.call("basic_remember", word="a")
        == lab.client.call("raw_remember", word="a")
        == "a"
    )
    assert (
        "token basic",
        {
            "grant_type": "client_credentials",
            "audience": "https://api/?a&b",
            "scope": "a b",
            "org": "7",
        },
    ) in lab.web.received
    wait_until(
        lambda: lab.log.grep("MCP server scope: .*HTTP 400: invalid_scope"),
        30,
        "the specific error is logged",
    )
    wait_until(lambda: lab.web.times("token basic") > 1, 30, "the token is renewed")
    assert lab.web.times("token raw") == 1


def test_ignored_keys_and_invalid_files(lab):
    """the log and validate name each ignored key, and validate checks certificates"""
    config = json.loads((lab.top / "servers.json").read_text())
    config["mcpServers"].update(
        mismatch={"url": "https://a/", **identity(("pki/127.0.0.1.pem", "pki/first.key"))},
        missing={"url": "https://a/", **identity(("pki/first.pem", "none.key"))},
    )
    (lab.top / "broken.json").write_text(json.dumps(config))
    (lab.top / "sys.config").write_text("[{erlmpc, [{quorum_size, 3}]}].")
    output = subprocess.run(
        [ERLMCP, "validate", "--config", lab.top / "broken.json"],
        capture_output=True,
        text=True,
        env={"ERLMCP_SYS_CONFIG": str(lab.top / "sys.config")},
        check=False,
    ).stdout
    for text in ['top-level key "theme"', '"gallery" in "mcp"', '"tenant" in "oauth"'] + [
        'ignoring "headers"'
    ] * (KERNEL_ABI >= 2):
        assert text in output and text in lab.log.text(), text
    for text in (
        "belongs to another certificate",
        "none.key: No such file",
        "settings of erlmpc are not used",
    ):
        assert text in output, output
