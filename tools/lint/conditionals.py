"""Reject a ?: in src/**/*.c that is nested in another ?:, or part of an if or while condition.

A ?: in the arguments of a call or in a subscript selects a value, so a condition may contain it.
"""

import dataclasses
import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
TOKEN = re.compile(
    r"""/\*.*?\*/ | //[^\n]* | "(?:\\.|[^"\\])*" | '(?:\\.|[^'\\])*'
        | \b\w++[ ]?\( | [ ]=\s | \n\n | [][(){}?,;#]""",
    re.DOTALL | re.VERBOSE,
)
# These end an expression. The last two end the definition of a macro; "" is an empty line.
SEPARATORS = {",", ";", "=", "#", ""}
CONDITIONS = {"if (", "while ("}
NESTED = "?: is nested in another ?:; use if, switch, a table or a named value"
CONDITION = "?: is used as a condition; give each reason its own if or name"
EXAMPLES = {
    "x = a ? b : c; f(a ? b : c, d ? e : g);": [],
    "x = (a ? 1 : 0) + (b ? 1 : 0);": [],
    'x = a ? \'?\' : "\\"?"; /* a ? b ? */': [],
    "if (f(a ? b : c)) return d ? e : g;": [],
    "if (a) { f(b ? c : d); } return e ? g : h;": [],
    "#define A(x) (x ? 1 : 2)\n#define B(x) x ? 1 : 2": [],
    "x = a ? b : c ? d : e;": [NESTED],
    "x = a ? f(1, b ? c : d) : e;": [NESTED],
    "x = (a ? b : c) ? d : e;": [NESTED],
    "if (a ? b : c) f();": [CONDITION],
    "while (a && !(b ? c : d)) f();": [CONDITION],
}


@dataclasses.dataclass
class Group:
    """An open bracket, and what has been read since."""

    opener: str
    is_condition: bool = False
    expression_is_conditional: bool = False
    expression_contains_conditional: bool = False

    def end_expression(self):
        self.expression_is_conditional = False
        self.expression_contains_conditional = False


def find_errors(text):
    """Yield the offset of each offending question mark, and a message."""
    groups = [Group("")]
    for match in TOKEN.finditer(text):
        token, group = match[0].strip(), groups[-1]
        if token.startswith("/"):
            continue
        if token == "?":
            is_in_branch = any(outer.expression_is_conditional for outer in groups)
            if is_in_branch or group.expression_contains_conditional:
                yield match.start(), NESTED
            elif group.is_condition:
                yield match.start(), CONDITION
            group.expression_is_conditional = True
            for outer in groups:
                outer.expression_contains_conditional = True
        elif token in SEPARATORS:
            group.end_expression()
        elif token == "(":
            groups.append(Group(token, is_condition=group.is_condition))
        elif token[-1] in "([{":
            groups.append(Group(token, is_condition=token in CONDITIONS))
        elif token in ")]}" and len(groups) > 1:
            if groups.pop().opener in CONDITIONS | {"for (", "{"}:
                groups[-1].expression_contains_conditional = False


def main():
    for example, expected in EXAMPLES.items():
        assert [message for _, message in find_errors(example)] == expected, example
    status = 0
    for path in sorted((ROOT / "src").rglob("*.[ch]")):
        text = path.read_text()
        for offset, message in find_errors(text):
            line = text.count("\n", 0, offset) + 1
            print(f"{path.relative_to(ROOT)}:{line}: {message}")
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
