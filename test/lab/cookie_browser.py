"""A browser without rendering: cookies, redirects and forms, with each step sent to a chosen node.

    browser = CookieBrowser(lab, "alice")      # steps rotate over the running nodes
    page = browser.open("/account")            # follows redirects, also through the fake providers
    page = browser.submit(page, "Revoke")      # by button text; keyword arguments fill in fields
    page = browser.open("/account", node=lab.nodes[1], follow=False)
"""

import html.parser
import http.client
import http.cookies
import itertools
import json
import urllib.parse

from lab import WAIT_TIMEOUT_S
from mcp import PORT

REDIRECTS_MAX = 12


class Page(html.parser.HTMLParser):
    """A response: url, status, headers, body, and from its HTML the text, links and forms."""

    def __init__(self, url, response):
        super().__init__()
        self.url, self.status, self.headers = url, response.status, response.headers
        self.body = response.read().decode(errors="replace")
        self.text = ""
        self.links = []
        self.forms = []  # {"action", "method", "fields", "buttons": [{"text", "name", "value"}]}
        self.button = None
        self.location = self.headers["Location"]
        self.feed(self.body)
        self.close()
        self.location = self.location and urllib.parse.urljoin(url, self.location)

    def __repr__(self):
        return (
            f"<{self.status} from {self.url}: {self.location or ' '.join(self.text.split())[:600]}>"
        )

    def handle_starttag(self, tag, attrs):
        attributes = dict(attrs)
        if tag == "a":
            self.links.append(urllib.parse.urljoin(self.url, attributes.get("href")))
        elif tag == "meta" and attributes.get("http-equiv") == "refresh":
            self.location = attributes["content"].partition("=")[2]
        elif tag == "form":
            self.forms.append(
                {
                    "action": urllib.parse.urljoin(self.url, attributes.get("action")),
                    "fields": {},
                    "buttons": [],
                    "method": attributes.get("method", "get").upper(),
                }
            )
        elif tag == "input" and "name" in attributes:
            self.forms[-1]["fields"][attributes["name"]] = attributes.get("value", "")
        elif tag == "button" and self.forms:
            self.button = {**attributes, "text": ""}
            self.forms[-1]["buttons"].append(self.button)

    def handle_endtag(self, tag):
        if tag == "button":
            self.button = None

    def handle_data(self, data):
        self.text += data
        if self.button:
            self.button["text"] += data

    def json(self):
        return json.loads(self.body)

    def query(self):
        """Return the parameters of the redirect's target."""
        assert self.location, self
        return dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(self.location).query))


class CookieBrowser:
    """Requests for lab.public_url go to a node. `user` is the account at the fake providers.

    Redirects are followed only to the gateway and to URLs in lab.sites, so a redirect to an MCP
    client is returned. `cookies` holds the gateway's, and `history` every page.
    """

    def __init__(self, lab, user="alice"):
        self.lab, self.user = lab, user
        self.cookies = {}
        self.history = []
        self.rotation = itertools.cycle(lab.nodes)
        self.origin = "{0.scheme}://{0.netloc}".format(urllib.parse.urlsplit(lab.public_url))

    def next_node(self):
        return next(
            node
            for node in itertools.islice(self.rotation, len(self.lab.nodes))
            if node.running() and not node.paused
        )

    def request(self, method, url, body=None, headers=None, node=None):
        """Send one request. A path is relative to lab.public_url. A header whose value is None is omitted."""
        url = self.lab.public_url + url if url.startswith("/") else url
        parts = urllib.parse.urlsplit(url)
        to_gateway = url.startswith(self.origin + "/")
        if to_gateway:
            connection = self.lab.connect(
                self.lab.fabric.address((node or self.next_node()).host), PORT
            )
            defaults = {
                "Host": parts.netloc,
                "Cookie": "; ".join(map("=".join, self.cookies.items())) or None,
            }
        else:
            assert parts.hostname.startswith("127."), url
            connection = http.client.HTTPConnection(parts.netloc, timeout=WAIT_TIMEOUT_S)
            defaults = {"X-Test-User": self.user}
        path = parts.path.removeprefix(
            self.lab.public_url[len(self.origin) :] if to_gateway else ""
        )  # as a proxy does
        headers = {"Accept": "text/html", **defaults, **(headers or {})}
        connection.request(
            method,
            path + ("?" + parts.query if parts.query else ""),
            body,
            {name: value for name, value in headers.items() if value is not None},
        )
        page = Page(url, connection.getresponse())
        connection.close()
        for line in page.headers.get_all("Set-Cookie", []) if to_gateway else []:
            for name, cookie in http.cookies.SimpleCookie(line).items():
                self.cookies[name] = cookie.value
                if cookie["max-age"] == "0":
                    del self.cookies[name]
        self.history.append(page)
        return page

    def follow(self, page, node=None):
        for _ in range(REDIRECTS_MAX):
            if not (page.location or "").startswith(
                tuple(site + "/" for site in (self.origin, *self.lab.sites))
            ):
                return page
            page = self.request("GET", page.location, node=node)
        raise AssertionError(f"too many redirects: {self.history[-REDIRECTS_MAX:]}")

    def open(self, url, node=None, follow=True, headers=None):
        page = self.request("GET", url, headers=headers, node=node)
        return self.follow(page, node) if follow else page

    def post(self, url, fields, node=None, follow=True, headers=None):
        page = self.request(
            "POST",
            url,
            urllib.parse.urlencode(fields),
            {
                "Content-Type": "application/x-www-form-urlencoded",
                "Origin": self.origin,
                **(headers or {}),
            },
            node,
        )
        return self.follow(page, node) if follow else page

    def submit(self, page, label, /, node=None, follow=True, headers=None, having=None, **fields):
        """Press the first button whose text contains `label`, in a form that has a field with the value `having`."""
        for form in page.forms:
            for button in form["buttons"]:
                if label in button["text"] and having in (None, *form["fields"].values()):
                    fields = {
                        **form["fields"],
                        **({button["name"]: button.get("value", "")} if "name" in button else {}),
                        **fields,
                    }
                    if form["method"] == "GET":
                        return self.open(
                            form["action"] + "?" + urllib.parse.urlencode(fields),
                            node,
                            follow,
                            headers,
                        )
                    return self.post(form["action"], fields, node, follow, headers)
        raise AssertionError(f"no button {label!r} on {page}")
