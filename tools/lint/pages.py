"""Check the status page.

The assets in src/node/feature/dashboard must be well-formed, self-contained and within size limits.
"""

import html.parser
import os
import pathlib
import re
import shutil
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
DIRECTORY = ROOT / "src" / "node" / "feature" / "dashboard"
VOID = {"br", "hr", "img", "input", "link", "meta"}
FUNCTION_MAX = 60
FILE_MAX = 600
COLUMNS_MAX = 150


class Page(html.parser.HTMLParser):
    """Collects unclosed tags, element IDs and referenced URLs."""

    def __init__(self, text):
        super().__init__()
        self.open = []
        self.urls = []
        self.ids = []
        self.errors = []
        self.feed(text)

    def handle_starttag(self, tag, attrs):
        attributes = dict(attrs)
        self.urls += [attributes[key] for key in ("src", "href") if attributes.get(key)]
        self.ids += [attributes["id"]] if "id" in attributes else []
        if tag not in VOID:
            self.open.append(tag)
        if any(name == "style" or name.startswith("on") for name in attributes):
            self.errors.append(f"<{tag}> has an inline style or script, which the CSP forbids")

    def handle_endtag(self, tag):
        if not self.open or self.open.pop() != tag:
            self.errors.append(f"</{tag}> has no matching start tag")


def page_errors(text):
    page = Page(text)
    yield from page.errors
    yield from (f"<{tag}> is not closed" for tag in page.open)
    yield from (
        f"duplicate element ID {name}" for name in set(page.ids) if page.ids.count(name) > 1
    )
    for address in page.urls:
        name = address.removeprefix("page/")
        if (
            not address.startswith("data:")
            and name != "../"
            and not os.path.exists(os.path.join(DIRECTORY, name))
        ):
            yield f"{address} does not exist"


def style_errors(text):
    if text.count("{") != text.count("}"):
        yield "a brace is missing"
    undefined = set(re.findall(r"var\((--[\w-]+)", text)) - set(re.findall(r"(--[\w-]+):", text))
    yield from (f"{name} has no value" for name in undefined)


def script_errors(text, path):
    for match in re.finditer(r"^(?:async )?function (\w+).*?^}", text, re.MULTILINE | re.DOTALL):
        lines = match.group(0).count("\n") + 1
        if lines > FUNCTION_MAX:
            yield f"{match.group(1)} has {lines} lines"
    if not text.startswith('"use strict";\n'):
        yield 'it does not begin with "use strict"'
    if shutil.which("node"):
        done = subprocess.run(
            ["node", "--check", path], capture_output=True, text=True, check=False
        )
        yield from done.stderr.splitlines()[:5]


def errors(path):
    with open(path, encoding="utf-8") as file:
        text = file.read()
    lines = text.splitlines()
    if len(lines) > FILE_MAX:
        yield f"{len(lines)} lines"
    yield from (
        f"{number}: longer than {COLUMNS_MAX} columns"
        for number, line in enumerate(lines, 1)
        if len(line.expandtabs(4)) > COLUMNS_MAX
    )
    yield from (
        f"external URL {address}"
        for address in re.findall(r"https?://[^\"'\s]+", text)
        if address != "http://www.w3.org/2000/svg"
    )
    if path.endswith(".html"):
        yield from page_errors(text)
    elif path.endswith(".css"):
        yield from style_errors(text)
    elif path.endswith(".js"):
        yield from script_errors(text, path)


def main():
    found = [
        f"{name}: {error}"
        for name in sorted(os.listdir(DIRECTORY))
        if name.endswith((".html", ".css", ".js"))
        for error in errors(os.path.join(DIRECTORY, name))
    ]
    print("\n".join(found))
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
