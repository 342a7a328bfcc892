"""Three nodes with sign-in behind an HTTPS proxy that can kill a node after every request."""

import contextlib
import http.client
import http.server
import itertools
import json
import os
import re
import shutil
import ssl
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest import SkipTest

import certificates
import fabric
from agents import PACKAGES
from browser import Browser
from identity_provider import AuthRouter
from lab import WAIT_TIMEOUT_S, NoResponse, wait_until
from mcp import PORT
from real_providers import Notes, OidcProvider
from sign_in_cluster import SignInCluster, write_private

PUBLIC_URL = "https://localhost:8443"
# Stand-ins for the clients' metadata documents, which are on the internet.
CLIENT_DOCUMENTS = [
    {
        "client_id": "https://claude.ai/oauth/claude-code-client-metadata",
        "redirect_uris": ["http://localhost/callback"],
    },
    {
        "client_id": "https://chatgpt.com/oauth/codex/client.json",
        "redirect_uris": ["http://127.0.0.1/callback"],
    },
]
HOP_BY_HOP = ("connection", "transfer-encoding", "content-length", "keep-alive")


class Relay(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def forward(self, node, body):
        connection = http.client.HTTPConnection(
            node.lab.fabric.address(node.host), PORT, timeout=WAIT_TIMEOUT_S
        )
        connection.request(self.command, self.path, body or None, dict(self.headers))
        return connection.getresponse()

    def send_head(self, response, *headers):
        self.send_response_only(response.status)
        for name, value in [
            header for header in response.getheaders() if header[0].lower() not in HOP_BY_HOP
        ] + [*headers]:
            self.send_header(name, value)
        self.end_headers()

    def do_GET(self):
        site = self.server.site
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if (
            self.command == "GET"
            and self.path == "/mcp"
            and self.headers["Authorization"]
            or self.path.endswith((".ico", ".css"))
        ):
            with site.turn:
                response = self.forward(site.next_node(), body)
            self.send_head(response, ("Connection", "close"))
            while data := response.read1():
                self.wfile.write(data)
            return
        with site.turn:
            node = site.next_node()
            response = self.forward(node, body)
            content = response.read()
            site.end_step(
                node,
                f"{self.command} {self.path.partition('?')[0]} {response.status}",
                body,
                content,
            )
        self.send_head(response, ("Content-Length", str(len(content))))
        self.wfile.write(content)

    do_POST = do_DELETE = do_GET


class Proxy(http.server.ThreadingHTTPServer):
    def __init__(self, site, certificate, key):
        super().__init__(("127.0.0.1", int(PUBLIC_URL.rpartition(":")[2])), Relay)
        self.site = site
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate, key)
        self.socket = context.wrap_socket(
            self.socket, server_side=True, do_handshake_on_connect=False
        )
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, request, client_address):
        """Clients disconnect, and streams end with their node."""

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class Site(SignInCluster):
    """A step is one request, other than for a listening stream. Each goes to the next node.

    While `killing` is set, that node is killed and restarted before the client receives the response,
    unless the step repeats an earlier one.
    """

    def __init__(self, notes, **entry):
        super().__init__(
            3, provider=False, public_url=PUBLIC_URL, notes={"url": notes.url, **entry}
        )
        del self.settings["ERLMCP_MCP_API_KEYS"]
        self.front = certificates.Authority(os.path.join(self.directory, "front"))
        self.settings.update(
            ERLMCP_ACCOUNT_CLIENTS_FILE=write_private(
                os.path.join(self.directory, "clients.json"), json.dumps(CLIENT_DOCUMENTS)
            ),
        )
        self.turn = threading.Lock()
        self.rotation = itertools.cycle(self.nodes)
        self.killing = False
        self.steps, self.elicited_urls = [], []
        self.starter = self.resources.enter_context(
            ThreadPoolExecutor(1)
        )  # a node dies with the thread that started it
        self.notes, self.real_provider = notes, None

    def is_ready(self, node):
        with contextlib.closing(self.connect(self.fabric.address(node.host), PORT)) as connection:
            try:
                connection.request("GET", "/readyz")
                return connection.getresponse().status == 200
            except OSError as error:
                raise NoResponse(str(error)) from error

    def next_node(self):
        node = next(self.rotation)
        wait_until(lambda: self.is_ready(node), WAIT_TIMEOUT_S, f"{node} is ready")
        return node

    def end_step(self, node, step, request, response):
        step = " ".join(
            [step, *re.findall(r'"(?:method|name)": ?"([\w/]+)"', request.decode())[:2]]
        )
        self.elicited_urls += re.findall(r'"mode":"url".*?"url":"([^"]+)"', response.decode())
        is_new = step not in self.steps
        self.steps.append(step)
        print(f"{node.host}: {step} {response[:200] if b'error' in response[:40] else ''}")
        if self.killing and is_new:
            wait_until(
                lambda: all(map(self.is_ready, self.others(node))),
                WAIT_TIMEOUT_S,
                "the other nodes are ready",
            )
            self.starter.submit(node.restart).result()

    @contextlib.contextmanager
    def person(self, name):
        """Yield a function that opens a URL in this person's browser and clicks through to the last page."""
        browser = Browser(self.nodes[0], acceptInsecureCerts=True)

        def advance():
            url = browser.run("return location.href")
            at_provider = url.startswith(self.real_provider.url + "/")
            if at_provider or url.startswith(
                self.notes.issuer + "/"
            ):  # the router's login form is like oidc-provider's
                browser.run((self.real_provider if at_provider else OidcProvider).next_step, name)
                self.pass_time(0.3)  # for the page to react
                return False
            return (
                not url.startswith(PUBLIC_URL + "/")
                or url.startswith(PUBLIC_URL + "/account")
                or not browser.run(
                    "const button = [...document.querySelectorAll('button')].find((b) => /^(Allow|Connect|Continue)/.test(b.innerText));"
                    "if (!window.clicked) button?.click(); window.clicked = true; return !!button"
                )
            )

        def browse(url):
            browser.open(url)
            try:
                wait_until(advance, WAIT_TIMEOUT_S, "the browser reaches the last page")
            finally:
                print(browser.run("return location.href"), browser.text()[:600], browser.errors())
            assert (
                browser.run("return performance.getEntriesByType('navigation')[0].responseStatus")
                < 400
            )

        try:
            yield browse
        finally:
            browser.close()
            shutil.rmtree(browser.profile, ignore_errors=True)


@contextlib.contextmanager
def deploy(provider_type, router=False, **settings):
    """The calling thread, and all that it starts, can reach only a loopback interface of their own.

    The upstream uses the SDK's authorization router, or else the provider, which is on another host and so must be named.
    """
    if not PACKAGES.exists():
        raise SkipTest("the clients are not installed: make test-system AREA=clients")
    if reason := fabric.why_no_namespaces():
        raise SkipTest(f"network namespaces are not available: {reason}")
    with fabric.private_loopback(), tempfile.TemporaryDirectory() as directory, AuthRouter() if router else Notes(
        host="localhost"
    ) as notes, provider_type(
        directory, PUBLIC_URL + "/sign-in/callback", notes.url
    ) as provider, Site(
        notes
    ) if router else Site(
        notes, oauth={"issuer": provider.issuer}
    ) as site, Proxy(
        site, *site.front.issue("localhost")
    ):
        if not router:
            notes.trust(provider.issuer)
        site.real_provider = provider
        site.use_provider(provider.issuer)
        site.settings.update(provider.settings, **settings)
        yield site.serve()
