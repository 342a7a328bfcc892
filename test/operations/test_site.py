"""The documentation site that `make docs` builds."""

import importlib.util
import os
import pathlib
import shutil
import subprocess
import sys

import pytest

from browser import Browser
from lab import TOP, Lab, wait_until

pytestmark = [
    pytest.mark.needs("third-party program"),
    pytest.mark.skipif(
        not importlib.util.find_spec("mkdocs"), reason="MkDocs is not installed: make docs"
    ),
]

URL = "http://localhost:8000/"
PAGE = "concepts/how-erlmcp-works"
FIRST_RESULTS = {
    "lost+disk": "operations/recovery/",
    "tool+not+working": "operations/daily-tasks/",
    "who+uses+which+servers": "operations/audit-log/",
}


def build(tree, site):
    return subprocess.run(
        [
            sys.executable,
            "-B",
            "-m",
            "mkdocs",
            "build",
            "-f",
            f"{tree}/tools/site/mkdocs.yml",
            "-d",
            site,
        ],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )


def test_defects(tmp_path):
    """the build fails on broken links, a page that is not in the navigation, and an image from another host"""
    tree = tmp_path / "tree"
    for name in ("doc", "tools/site"):
        shutil.copytree(os.path.join(TOP, name), tree / name)
    for entry in pathlib.Path(TOP).iterdir():
        if not (tree / entry.name).exists():
            shutil.copy(entry, tree) if entry.is_file() else (tree / entry.name).symlink_to(entry)
    (tree / "doc/unlisted.md").write_text("# Unlisted\n")
    with (tree / "doc" / f"{PAGE}.md").open("a") as page:
        page.write(
            "\n[a](no-page.md) [b](glossary.md#no-heading) [c](../../src/no-file.c) ![d](https://example.com/d.png)\n"
        )
    done = build(tree, tmp_path / "site")
    assert done.returncode != 0
    for expected in (
        "no-page.md, which does not exist",
        "no-file.c, which does not exist",
        "#no-heading, but that page has no",
        "unlisted.md is missing from the navigation",
        "loads https://example.com/d.png",
    ):
        assert expected in done.stdout, done.stdout


def check_search(browser):
    """A search for a task finds its guide first, and no page about internals."""
    script = "return [...document.querySelectorAll('.md-search-result__link')].map((a) => a.href)"
    for query, guide in FIRST_RESULTS.items():
        browser.open(f"{URL}?q={query}")
        wait_until(lambda: browser.run(script), 60, f"{query} has results")
        links = browser.run(script)
        assert links[0].startswith(URL + guide), links
        assert [link for link in links if "/internals/" in link] == []


def test_browser(tmp_path):
    """the site has diagrams, search and both color schemes, and loads nothing from other hosts"""
    done = build(TOP, tmp_path)
    assert done.returncode == 0, done.stdout
    with Lab(1) as lab:
        node = lab.nodes[0]
        server = subprocess.Popen(
            lab.fabric.command(
                node.host, sys.executable, "-m", "http.server", "-b", "127.0.0.1", "-d", tmp_path
            )
        )
        try:
            wait_until(
                lambda: node.shell("curl", "-sf", URL).returncode == 0, 30, "the site is served"
            )
            browser = Browser(node)
            browser.size(1400)
            for preference, scheme in (("light", "default"), ("dark", "slate")):
                browser.scheme(preference)
                browser.open(f"{URL}{PAGE}/")
                assert (
                    browser.run("localStorage.clear(); return document.body.dataset.mdColorScheme")
                    == scheme
                )
            assert (
                browser.run(
                    "return [...document.querySelectorAll('article img')].filter((i) => i.naturalWidth).length"
                )
                == 4
            )
            check_search(browser)
            browser.open(URL + "?q=outcome+unknown")
            browser.await_text("How erlmcp works", ".md-search-result__list")
            loaded = browser.run(
                "return performance.getEntriesByType('resource').map((entry) => entry.name)"
            )
            assert loaded and all(url.startswith(URL) for url in loaded), loaded
            assert browser.errors() == []
            browser.close()
        finally:
            server.terminate()
            server.wait()
