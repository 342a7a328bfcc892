#!/usr/bin/env python3
"""Checks that only src/mcp/effect.c has a string which says that a call has not run."""

import pathlib
import re
import sys

TOP = pathlib.Path(__file__).resolve().parents[2]
OWNER = TOP / "src/mcp/effect.c"
CLAIM = re.compile(
    r"(not|never) (been )?executed|did not (run|execute)|has not run|never ran|was not run(?! again)",
    re.IGNORECASE,
)
LITERAL = r'"((?:[^"\\\n]|\\.)*)"'
# Comments and character constants are matched only to skip them. Adjacent literals form one string.
TOKEN = re.compile(rf"/\*.*?\*/|'(?:[^'\\]|\\.)+'|(?P<string>(?:{LITERAL}[\s\\]*)+)", re.DOTALL)


def lines_with_claims(path):
    source = path.read_text()
    for token in TOKEN.finditer(source):
        if CLAIM.search("".join(re.findall(LITERAL, token["string"] or ""))):
            yield source.count("\n", 0, token.start()) + 1


def main():
    problems = [
        f"{path.relative_to(TOP)}:{line}: only effect_describe() may say that a call has not run"
        for path in sorted(TOP.glob("src/**/*.[ch]"))
        if path != OWNER
        for line in lines_with_claims(path)
    ]
    if not any(lines_with_claims(OWNER)):
        problems.append("tools/lint/claims.py does not recognize the wording of src/mcp/effect.c")
    return "\n".join(problems) or None


if __name__ == "__main__":
    sys.exit(main())
