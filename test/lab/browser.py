"""Drive a headless Chromium on a lab host through WebDriver."""

import base64
import http.client
import json
import os
import shutil
import socket
import subprocess
from unittest import SkipTest

import fabric
from fabric import enter_namespace
from lab import TOP, wait_until

AXE = os.path.join(TOP, "test", "support", "browser", "node_modules", "axe-core", "axe.min.js")
PORT = 9515
PHONE = {"width": 390, "height": 844, "deviceScaleFactor": 2, "mobile": True}


class Browser:
    """A browser window controlled through WebDriver."""

    def __init__(self, node, **capabilities):
        for program in ("chromium", "chromedriver"):
            if shutil.which(program) is None:
                raise SkipTest(
                    f"no {program}: tools/deps/ensure.sh tools/deps/packages-browser.txt installs it"
                )
        self.network = node.lab.fabric.can_partition and os.path.join(
            "/run/netns", node.lab.fabric.namespace(node.host)
        )
        self.profile = os.path.join(node.lab.directory, "chromium")
        self.driver = subprocess.Popen(
            node.lab.fabric.command(node.host, "chromedriver", f"--port={PORT}"),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            preexec_fn=fabric.die_with_parent,
        )
        self.session = ""
        wait_until(self.is_ready, 30, "chromedriver is ready")
        response = self.request(
            "POST",
            "/session",
            capabilities={
                "alwaysMatch": {
                    **capabilities,
                    "goog:loggingPrefs": {"browser": "ALL"},
                    "goog:chromeOptions": {
                        "args": [
                            "--headless=new",
                            "--no-sandbox",
                            "--disable-gpu",
                            "--disable-dev-shm-usage",
                            "--hide-scrollbars",
                            f"--user-data-dir={self.profile}",
                            "--disable-background-networking",
                            "--disable-component-update",
                        ]
                    },
                }
            },
        )
        self.session = f"/session/{response['sessionId']}"

    def connect(self):
        """Open a socket on the node's host."""
        if not self.network:
            return socket.create_connection(("127.0.0.1", PORT), timeout=60)
        with open("/proc/self/ns/net", "rb") as home:
            enter_namespace(self.network)
            try:
                return socket.create_connection(("127.0.0.1", PORT), timeout=60)
            finally:
                enter_namespace(f"/proc/self/fd/{home.fileno()}")

    def is_ready(self):
        try:
            return self.request("GET", "/status")["ready"]
        except OSError:
            return False

    def request(self, method, path, **body):
        """Send a WebDriver command and return its value."""
        connection = http.client.HTTPConnection("127.0.0.1", PORT)
        connection.sock = self.connect()
        try:
            connection.request(
                method,
                path,
                json.dumps(body) if method == "POST" else None,
                {"Content-Type": "application/json"},
            )
            value = json.loads(connection.getresponse().read())["value"]
        finally:
            connection.close()
        assert not isinstance(value, dict) or "stacktrace" not in value, value["message"]
        return value

    def open(self, url):
        self.request("POST", self.session + "/url", url=url)

    def run(self, script, *arguments):
        """Run JavaScript in the page and return its result."""
        return self.request(
            "POST", self.session + "/execute/sync", script=script, args=list(arguments)
        )

    def text(self, selector="body"):
        """Return an element's visible text, or an empty string if it does not exist."""
        return self.run(
            "const e = document.querySelector(arguments[0]); return e ? e.innerText : ''", selector
        )

    def await_text(self, words, selector="body", timeout=30):
        wait_until(
            lambda: words in self.text(selector), timeout, f"the page shows {words!r} in {selector}"
        )

    def devtools(self, command, **parameters):
        """Send a Chrome DevTools Protocol command."""
        return self.request(
            "POST", self.session + "/goog/cdp/execute", cmd=command, params=parameters
        )

    def size(self, width, height=900, **more):
        self.devtools(
            "Emulation.setDeviceMetricsOverride",
            **{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False, **more},
        )

    def scheme(self, name):
        """Select the light or dark color scheme."""
        self.devtools(
            "Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": name}]
        )

    def screenshot(self, path, full_page=True):
        """Save a screenshot of the whole page or the viewport. The extension sets the format."""
        shot = self.devtools(
            "Page.captureScreenshot",
            format=os.path.splitext(path)[1][1:],
            captureBeyondViewport=full_page,
            **({"quality": 85} if path.endswith(".webp") else {}),
        )
        with open(path, "wb") as file:
            file.write(base64.b64decode(shot["data"]))

    def errors(self):
        """Return the console messages logged since the previous call."""
        return [
            entry["message"]
            for entry in self.request("POST", self.session + "/se/log", type="browser")
        ]

    def accessibility_violations(self):
        """Return the accessibility violations that axe-core finds."""
        if not os.path.exists(AXE):
            raise SkipTest("no axe-core: tools/deps/node.sh test/support/browser installs it")
        with open(AXE, encoding="utf-8") as file:
            self.run(file.read())
        found = self.request(
            "POST", self.session + "/execute/async", args=[], script="axe.run().then(arguments[0])"
        )
        return [
            f"{fault['id']}: {node['target']} {node['failureSummary']}"
            for fault in found["violations"]
            for node in fault["nodes"]
        ]

    def close(self):
        if self.session:
            self.request("DELETE", self.session)
        self.driver.terminate()
        self.driver.wait()
