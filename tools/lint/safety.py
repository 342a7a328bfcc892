"""Validate test/safety.txt, which maps each guarantee to the code and tests that uphold it.

Every referenced function, test, checker, model invariant, mutant and quotation must exist.
Conversely, every checker and mutant must be listed, and every bold guarantee in the README and
every statement in the sections of STATEMENTS must be quoted. Each guarantee needs a test that CI
runs, unless all of its tests need a facility that CI lacks.
"""

import ast
import functools
import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
SOURCE = ROOT / "test" / "safety.txt"
FIELDS = ("promise", "source", "kept-by", "checker", "test", "mutant")
REQUIRED = ("source", "kept-by", "test")
QUOTE = re.compile(r'^(\S+) "(.+)"$')
RUNNER_CHECKERS = {"crash"}  # reported by the runner, not listed in check.h
# The sections in which each list item and each table row is a promise.
STATEMENTS = [
    ("doc/internals/safety.md", "Guarantees"),
    ("SECURITY.md", "Attackers"),
    ("SECURITY.md", "How long data is kept"),
]


def read(path):
    return (ROOT / path).read_text() if (ROOT / path).is_file() else None


def flat(text):
    """Collapse whitespace and remove Markdown bold markers."""
    return re.sub(r"\s+", " ", text.replace("**", ""))


class Guarantee:
    def __init__(self, name, line):
        self.line = line
        self.fields = {field: [] for field in FIELDS}
        self.fields["promise"].append(name)

    @property
    def name(self):
        return self.fields["promise"][0]

    def __getitem__(self, field):
        return self.fields[field]


def parse(text):
    promises, section, field = [], None, None
    for at, line in enumerate(text.splitlines(), 1):
        if not line.strip() or line.startswith("#"):
            continue
        if line.startswith("- ") and field and promises:
            promises[-1][field].append(line[2:].strip())
            continue
        field, colon, value = (part.strip() for part in line.partition(":"))
        if field == "section":
            section = value
        elif field == "promise" and section:
            promises.append(Guarantee(value, at))
        elif colon and field in FIELDS and promises:
            promises[-1][field].append(value)
        else:
            sys.exit(f"{SOURCE.name}:{at}: invalid line: {line}")
    return promises


# Each validator returns an error message, or None if the reference is valid.


def validate_quote(source):
    quote = QUOTE.match(source)
    if quote is None:
        return None if re.match(r"^RB-\d+ ", source) else "neither a quotation nor a runbook's step"
    name = "README.md" if quote[1] == "README" else quote[1]
    text = read(name)
    if text is None:
        return "no such document"
    return None if flat(quote[2]) in flat(text) else f"quotation not found in {name}"


def validate_function(kept):
    path, _, function = kept.partition(" ")
    text = read(path)
    if text is None:
        return "no such file"
    defined = re.search(rf"^\w[^;\n]*\b{re.escape(function)}\([^;]*?\)\n{{", text, re.MULTILINE)
    return None if function and defined else "no such function"


def known_checkers():
    return set(re.findall(r'^\s*X\(\w+, "([a-z-]+)"', read("sim/checkers/check.h"), re.MULTILINE))


def validate_checker(name, checkers=frozenset(known_checkers()) | RUNNER_CHECKERS):
    kind, _, invariant = name.partition(" ")
    if kind != "model":
        return None if name in checkers else "no such checker"
    models = "".join(
        path.read_text() for path in sorted((ROOT / "doc/internals/model").glob("*.pml"))
    )
    return None if f"/* {invariant} */" in models else "no such invariant"


def validate_test(test):
    path, _, case = test.partition(" ")
    text = read(path)
    if text is None:
        return "no such file"
    if path.endswith(".plan"):
        kept = read("test/sim/meson.build")
        return None if f"'{pathlib.Path(path).stem}'" in kept else "not among the kept schedules"
    if path.endswith(".py"):
        return None if f"\ndef {case}(" in text else "no such case"
    return None if re.search(rf"^TEST(_WITH)?\({case}[,)]", text, re.M) else "no such case"


def validate_mutant(name):
    return None if (ROOT / "test" / "mutants" / f"{name}.patch").is_file() else "no such patch"


VALIDATORS = {
    "source": validate_quote,
    "kept-by": validate_function,
    "checker": validate_checker,
    "test": validate_test,
    "mutant": validate_mutant,
}


def statements_of(document, heading):
    """Return the list items and the table rows, other than headers, in a section of a document."""
    section = re.search(rf"^#+ {heading}\n(.*?)(?=^#|\Z)", read(document), re.MULTILINE | re.DOTALL)
    text = section[1] if section else ""
    items = re.findall(r"^- .*(?:\n  .*)*", text, re.MULTILINE)
    rows = re.findall(r"^\| .*\|$(?!\n\|-)", text, re.MULTILINE)
    return [flat(statement) for statement in items + rows]


def unquoted_statements(sources):
    """Yield an error for each statement that no source quotes. A quotation that fits several counts for none."""
    for document, heading in STATEMENTS:
        statements = statements_of(document, heading)
        if not statements:
            yield f'{document} has no list or table under "{heading}"'
        quotations = [flat(m[2]) for m in map(QUOTE.match, sources) if m and m[1] == document]
        matches = [
            [statement for statement in statements if words in statement] for words in quotations
        ]
        for statement in statements:
            if [statement] not in matches:
                yield f'{document} promises "{statement}", but no guarantee quotes it'


def unreferenced(promises):
    """Yield an error for each checker, mutant and documented promise that is not listed."""
    used = {field: {name for p in promises for name in p[field]} for field in FIELDS}
    for checker in sorted(known_checkers() - used["checker"]):
        yield f"the checker {checker} is not listed under any guarantee"
    for patch in sorted((ROOT / "test" / "mutants").glob("*.patch")):
        if patch.stem not in used["mutant"]:
            yield f"the mutant {patch.stem} is not listed under any guarantee"
    quoted = [flat(m[2]) for m in map(QUOTE.match, used["source"]) if m and m[1] == "README"]
    for bold in re.findall(r"^\* \*\*(.+?)\*\*", read("README.md"), re.MULTILINE):
        if not any(flat(bold) in words for words in quoted):
            yield f'README promises "{bold}", but no guarantee quotes it'
    yield from unquoted_statements(used["source"])


@functools.cache
def markers_of_cases(path):
    """Return the names of the pytest markers of each function in a Python file, including those of the file."""

    def names(nodes):
        return {
            name
            for node in nodes
            for name in re.findall(r"^pytest\.mark\.(\w+)", ast.unparse(node))
        }

    statements = ast.parse(read(path) or "").body
    common = [
        node.value
        for node in statements
        if isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) == "pytestmark"
    ]
    common = [marker for value in common for marker in getattr(value, "elts", [value])]
    return {
        node.name: names(common + node.decorator_list)
        for node in statements
        if isinstance(node, ast.FunctionDef)
    }


def tier_of(test):
    """Return "ci", "facility" or "other". CI runs all unit tests and schedules (test/selftest/test_harness.py)."""
    path, _, case = test.partition(" ")
    if not path.endswith(".py"):
        return "ci"
    markers = markers_of_cases(path).get(case, set())
    if "needs" in markers or path.startswith("test/kubernetes/"):
        return "facility"
    if markers & {"timing", "thorough", "old_formats"} or path.startswith("test/release/"):
        return "other"
    return "ci"


def find_errors(promises):
    for p in promises:
        for field in REQUIRED:
            if not p[field]:
                yield f"{SOURCE.name}:{p.line}: {p.name}: no {field}"
        tiers = set(map(tier_of, p["test"]))
        if "ci" not in tiers and "other" in tiers:
            yield f"{SOURCE.name}:{p.line}: {p.name}: CI runs none of its tests"
        for field, validate in VALIDATORS.items():
            for name in p[field]:
                error = validate(name)
                if error is not None:
                    yield f"{SOURCE.name}:{p.line}: {p.name}: {field} {name}: {error}"
    yield from unreferenced(promises)


def main():
    errors = list(find_errors(parse(SOURCE.read_text())))
    for error in errors:
        print(error)
    return 1 if errors else 0


if __name__ == "__main__":
    sys.exit(main())
