"""Checks that "Errors" in doc/reference/api.md is complete and that its examples are correct.

One node is enough, because store errors do not depend on the cluster size.
"""

import os
import re

import pytest

from lab import TOP
from stalls import premise
from store import State

PRELUDE = "{ok, S} = erlmcp_session:create(x), "


def read(*path):
    with open(os.path.join(TOP, *path), encoding="utf-8") as file:
        return file.read()


def rows(columns):
    """Yield the table rows with this number of columns, with backticks removed."""
    for line in read("doc", "reference", "api.md").splitlines():
        cells = [
            cell.strip().strip("`").replace("\\|", "|")
            for cell in re.split(r"(?<!\\)\|", line)[1:-1]
        ]
        if len(cells) == columns and line.startswith("| `"):
            yield cells


def evaluate(node, expression):
    done = node.run("erlmcp", "eval", PRELUDE + expression + ".")
    return " ".join((done.stdout + done.stderr).split())


def unit_test_exists(example):
    """Return whether "FILE: TEST" or "FILE" refers to an existing unit test of the store."""
    file, _, name = example.partition(": ")
    return f"TEST({name}" in read("test", "unit", "replication", "store", file)


def test_no_error_is_missing():
    """the table lists every store error exactly once"""
    known = re.findall(
        r"^\tX\((\w+), \d+, \w+, ", read("src", "replication", "store", "store.h"), re.MULTILINE
    )
    listed = [row[0] for row in rows(5)]
    assert known[0] == "OK" and sorted(known[1:]) == sorted(listed), set(known) ^ set(listed)


def test_errors_match_documentation():
    """each example returns the documented error or refers to an existing unit test"""
    wrong = []
    checked = 0
    with State(1) as c:
        for result, expected, _when, _remedy, example in rows(5):
            if example.startswith("test_"):
                assert unit_test_exists(example), f"{result}: {example}"
            elif not example.startswith("none: "):
                output = evaluate(c.nodes[0], example)
                want = re.sub(r"\bN\b", r"\\d+", re.escape(expected)).replace(
                    re.escape("..."), ".*"
                )
                if not re.fullmatch(want, output):
                    wrong.append(f"{result}: {example}: {output} and not {expected}")
                checked += 1
        for call, expected in rows(2):
            output = evaluate(c.nodes[0], call)
            if expected not in output:
                wrong.append(f"{call}: {output} and not {expected}")
        assert not wrong, "\n".join(wrong)
        assert checked > 14
        print(f"# {checked} errors seen through the API")


@pytest.mark.retry_on_stall
def test_expired_session():
    """an expired session is not found, even by its owner"""
    with State(1) as c:
        session = c.create_id(1, "erlmcp_session:create(x, #{ttl_ms => 1000, principal => alice})")
        output = c.evaluate(1, f"erlmcp_session:put({session}, k, y, #{{principal => eve}})")
        assert output in ("{error,foreign}", "{error,not_found}"), output
        premise(output == "{error,foreign}", output)  # it has not expired yet
        c.pass_time(6)  # polling would renew the session's TTL
        assert c.evaluate(1, f"erlmcp_session:get({session})") == "{error,not_found}"
        assert (
            c.evaluate(1, f"erlmcp_session:put({session}, k, y, #{{principal => alice}})")
            == "{error,not_found}"
        )
