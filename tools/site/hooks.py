"""MkDocs hooks that turn the repository's pages into a site, without changing how they read on GitHub.

Every problem is logged as a warning, which fails the strict build.
"""

import html.parser
import json
import logging
import os
import pathlib
import re
import urllib.parse

from mkdocs.plugins import event_priority
from mkdocs.structure.files import File

HERE = pathlib.Path(__file__).resolve().parent
TOP = HERE.parents[1]
DOC = TOP / "doc"
# Pages that must stay in the top directory, but belong in the site.
TOP_PAGES = ("CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", "THIRD_PARTY.md")
# Matches code as well as links, so that brackets in code are left alone.
CODE_OR_LINK = re.compile(
    r"```.*?```|`[^`]*`|\[(?P<text>(?:[^][]|\[[^][]*\])*)\]\((?P<path>[^):#\s]+)(?P<anchor>#[^)\s]*)?\)",
    re.DOTALL,
)

log = logging.getLogger("mkdocs.hooks")


def site_path(path):
    """Return the name of a repository's file in the site, or None if the site does not have it."""
    if path.parent == TOP and path.name in TOP_PAGES:
        return path.name
    return str(path.relative_to(DOC)) if path.is_relative_to(DOC) else None


def title_of(page):
    return re.search(r"^# (.*)", page.read_text("utf-8"), re.MULTILINE)[1].replace("`", "")


def navigation_entry(title, path):
    """A directory becomes a section with all of its pages."""
    if path.is_dir():
        pages = sorted(path.glob("*.md"), key=lambda page: (page.name != "README.md", page.name))
        return {title: [{title_of(page): site_path(page)} for page in pages]}
    return {title: site_path(path)}


def navigation():
    """Each heading of the index is a section, and each list item that starts with a link is a page."""
    sections = {1: [{"Home": "README.md"}]}
    level = 1
    for line in (DOC / "README.md").read_text("utf-8").splitlines():
        if heading := re.match(r"(##+) (.*)", line):
            level = len(heading[1])
            sections[level] = []
            sections[level - 1].append({heading[2]: sections[level]})
        elif item := re.match(r"- \[(.+?)\]\(([^)#]+)\)", line):
            sections[level].append(navigation_entry(item[1], (DOC / item[2]).resolve()))
    return sections[1]


def github_anchor(heading, separator):
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", separator)


def on_config(config):
    config["nav"] = navigation()
    config["mdx_configs"]["toc"]["slugify"] = github_anchor


def on_files(files, config):
    for directory, name in [(HERE, "site.css"), *((TOP, name) for name in TOP_PAGES)]:
        files.append(File(name, str(directory), config["site_dir"], config["use_directory_urls"]))


def on_nav(nav, config, files):
    for file in files.documentation_pages():
        if file.page not in nav.pages:
            log.warning(
                "%s is missing from the navigation: list it in doc/README.md", file.src_path
            )


def on_page_markdown(markdown, page, config, files):
    """Rewrite the links to directories, and those that enter or leave doc/."""

    def rewrite(match):
        if not match["path"]:
            return match[0]
        text, anchor = match["text"], match["anchor"] or ""
        target = pathlib.Path(
            os.path.normpath(pathlib.Path(page.file.abs_src_path).parent / match["path"])
        )
        if not target.exists():
            log.warning("%s links to %s, which does not exist", page.file.src_path, match["path"])
            return text
        if not site_path(target):
            source_url, path = config["extra"]["source_url"], str(target.relative_to(TOP))
            if source_url:
                return f"[{text}]({source_url}/{path}{anchor})"
            return f"`{path}`" if path.endswith(text.strip("`")) else f"{text} (`{path}`)"
        if target.is_dir():
            target = min(
                target.glob("*.md"), key=lambda page: (page.name != "README.md", page.name)
            )
        return f"[{text}]({os.path.relpath(site_path(target), os.path.dirname(page.file.src_path) or '.')}{anchor})"

    return CODE_OR_LINK.sub(rewrite, markdown)


def on_post_page(output, page, config):
    """Give the theme's search dialog a name, and let the keyboard reach everything that scrolls."""
    output = output.replace("<span></span><code>", '<span></span><code tabindex="0">')
    output = output.replace('class="md-search"', 'class="md-search" aria-label="Search"')
    return re.sub(r'class="md-search__scrollwrap"(?! tabindex)', r'\g<0> tabindex="0"', output)


class Document(html.parser.HTMLParser):
    """The anchors of a built page, its links, and the URLs that a browser loads with it."""

    def __init__(self, path):
        super().__init__()
        self.anchors, self.links, self.loaded = set(), set(), set()
        self.feed(path.read_text("utf-8"))

    def handle_starttag(self, tag, attrs):
        for name, value in attrs:
            if name == "id":
                self.anchors.add(value)
            elif name in ("href", "src"):
                (self.links if tag == "a" else self.loaded).add(value)


def check_pages(site):
    """MkDocs checks neither anchors nor where a page's images and scripts come from."""
    documents = {path: Document(path) for path in site.rglob("index.html")}
    for path, document in documents.items():
        name = path.parent.relative_to(site)
        for url in document.loaded:
            if urllib.parse.urlsplit(url).netloc:
                log.warning("%s loads %s from another host", name, url)
        for link in map(urllib.parse.urlsplit, document.links):
            target = documents.get((path.parent / link.path / "index.html").resolve())
            if link.fragment and not link.netloc and target and link.fragment not in target.anchors:
                log.warning(
                    "%s links to %s, but that page has no such heading", name, link.geturl()
                )


def remove_internals_from_search(site):
    """Their short pages would outrank the guides. Debian 12's MkDocs cannot exclude pages itself."""
    path = site / "search" / "search_index.json"
    index = json.loads(path.read_text("utf-8"))
    index["docs"] = [
        entry for entry in index["docs"] if not entry["location"].startswith("internals/")
    ]
    path.write_text(json.dumps(index), "utf-8")


@event_priority(-100)  # after the search plugin has written its index
def on_post_build(config):
    site = pathlib.Path(config["site_dir"]).resolve()
    check_pages(site)
    remove_internals_from_search(site)
