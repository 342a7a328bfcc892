"""Check that every page and heading of the manual that a file names exists.

Two kinds of reference are checked, without building the site or the programs:

- the relative links of Markdown files, with their anchors;
- paths of the manual in any file, such as the ones in messages, alerts, comments and tests. They
  start with doc/, with the directory in which the package installs the manual, or with one of the
  manual's subdirectories.
"""

import functools
import os
import pathlib
import re
import subprocess
import sys
from collections.abc import Iterator

ROOT = pathlib.Path(__file__).resolve().parents[2]
DOC = ROOT / "doc"
NOT_OURS = re.compile(r"test/fuzz/corpus/|.*package-lock\.json$")
# Names that only look like pages, such as those of files that tests create.
NOT_PAGES = {"guides/read_me.md", "page.md", "unlisted.md"}

FENCED_CODE = re.compile(r"^ *```.*?^ *```", re.MULTILINE | re.DOTALL)
# Matches code as well as links, so that brackets in code are left alone.
CODE_OR_LINK = re.compile(r"```.*?```|`[^`]*`|\]\((?P<target>[^):\s]+)\)", re.DOTALL)
SECTIONS = "|".join(path.name for path in DOC.iterdir() if path.is_dir())
PAGE = r"[\w/-]+\.md(?:#[\w-]+)?"
MANUAL_PATHS = (
    # Not followed by the rest of a glob or a format string.
    re.compile(r"(?<![\w/.-])doc/(?P<target>[\w/.-]*\w(?:#[\w-]+)?)(?![\w/.-]*[*{%$])"),
    re.compile(rf"/share/doc/erlmcp/(?P<target>(?:{SECTIONS})/{PAGE})"),
    re.compile(rf"(?<![\w/.-])(?P<target>(?:{SECTIONS})/{PAGE})"),
)


@functools.cache
def anchors_of(page: pathlib.Path) -> set[str]:
    """Return the anchors that GitHub and the site give to the headings of a page."""
    prose = FENCED_CODE.sub("", page.read_text("utf-8"))
    headings = re.findall(r"^#+ (.*)", prose, re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


def fault_of(path: pathlib.Path, anchor: str) -> str | None:
    if not path.exists():
        return "no such file"
    if anchor and path.suffix == ".md" and anchor not in anchors_of(path):
        return "no such heading"
    return None


def references(file: pathlib.Path, text: str) -> Iterator[tuple[re.Match[str], pathlib.Path]]:
    """Yield each reference, and the directory to which it is relative."""
    is_markdown = file.suffix == ".md"
    if is_markdown:
        yield from ((link, file.parent) for link in CODE_OR_LINK.finditer(text) if link["target"])
    if "doc/" in text or ".md" in text:
        # In Markdown, a path that starts with a subdirectory is a link.
        for pattern in MANUAL_PATHS[:2] if is_markdown else MANUAL_PATHS:
            yield from ((path, DOC) for path in pattern.finditer(text))


def errors(name: str) -> Iterator[str]:
    file = ROOT / name
    text = file.read_text("utf-8", errors="replace")
    # A link to the manual from outside it is a reference of both kinds.
    distinct = {match.end("target"): (match, base) for match, base in references(file, text)}
    for match, directory in distinct.values():
        path, _, anchor = match["target"].partition("#")
        target = pathlib.Path(os.path.normpath(directory / path)) if path else file
        fault = fault_of(target, anchor)
        if fault and path not in NOT_PAGES:
            line = text.count("\n", 0, match.start()) + 1
            yield f"{name}:{line}: {match['target']}: {fault}"


def main() -> int:
    names = subprocess.check_output([ROOT / "tools" / "files.sh"], text=True).splitlines()
    checked = [name for name in names if not NOT_OURS.match(name) and (ROOT / name).is_file()]
    found = [error for name in checked for error in errors(name)]
    for error in found:
        print(error)
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
