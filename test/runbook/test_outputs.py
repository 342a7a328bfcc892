"""Tests the comparison of a runbook's output with real output, by changing the output that the pages show."""

import pytest

import literate
import outputs

BLOCKS = {block.name: block for blocks in literate.runbooks().values() for block in blocks}


def mismatch_after(name, *replacements):
    """Compare a block with its own output after some replacements, each of which must apply."""
    block = BLOCKS[name]
    printed = block.shown
    for old, new in replacements:
        assert old in printed, f"{block.where} no longer shows {old!r}"
        printed = printed.replace(old, new)
    return block.mismatch(block.exit_code, printed + "\n")


@pytest.mark.parametrize(
    "name, replacements",
    [
        (
            "RB-001.status",
            [
                ("leader erlmcp@erlmcp_node3", "leader\nerlmcp@erlmcp_node1"),
                ("term 5", "term 12"),
                ("Leader   erlmcp@erlmcp_node3", "Leader   erlmcp@erlmcp_node1"),
                ("node1 follower", "node1 leader  "),
                ("node3 leader ", "node3 follower"),
            ],
        ),
        (
            "RB-001.status",
            [
                ("35.1 s", "2 min"),
                ("13 GB", "-"),
                ("+0 ms", "-12 ms"),
                ("f49140ab033ee3f2", "0123456789abcdef"),
            ],
        ),
        (
            "RB-008.minority-status",
            [
                (
                    "lease of leader erlmcp@erlmcp in term 2 expired 5.7 s ago",
                    "this node is no longer the leader of term 7",
                )
            ],
        ),
        ("RB-008.others", [("Up 44 seconds", "Up About a minute (healthy)")]),
        (
            "RB-010.consistent",
            [("erlmcp_node2,", "erlmcp_node2,\n    "), ("index => 18", "index => 1800")],
        ),
    ],
)
def test_variable_values(name, replacements):
    """another leader, other figures and other line breaks match"""
    assert mismatch_after(name, *replacements) is None


@pytest.mark.parametrize(
    "name, old, new",
    [
        ("RB-001.status", "3 reachable", "2 reachable"),
        ("RB-001.status", "node2 follower  serving", "node2 follower  fenced "),
        ("RB-001.status", "\n\nQuorum", "\nALARM  disk hangs\n\nQuorum"),
        ("RB-001.status", "each other.", "each other.\nLimits"),
        ("RB-008.equal", "node3      in_sync", "node3      catching_up"),
        ("RB-008.minority-status", "1 reachable, 2\n", "2 reachable, 2\n"),
        ("RB-008.stuck", "Exited (0)", "Exited (76)"),
        ("RB-009.leader", "node2", "node1"),
        ("RB-010.majority", "\n0", "\n2"),
        ("RB-010.counts", "2\n2\n2", "2\n2"),
        ("RB-010.counts", "2\n2\n2", "2\n2\n22"),
        ("RB-010.health", ",erlmcp@erlmcp_node3", ""),
        ("RB-010.consistent", "not_compared => []", "not_compared => [erlmcp@erlmcp_node3]"),
        ("RB-010.consistent", "=> consistent", "=> inconsistent"),
    ],
)
def test_differences(name, old, new):
    """another state, count or exit code, and a missing or additional line, do not match"""
    assert mismatch_after(name, (old, new))


def test_omitted_lines():
    """three dots stand for whole lines, and only where they are"""
    shown = "one\n...\ntwo\nthree\n..."
    for printed in "one\ntwo\nthree", "one\ntwo\nother\ntwo\nthree\nother\n":
        assert outputs.difference(shown, printed) is None
    for printed in (
        "",
        "zero\none\ntwo\nthree",
        "one more\ntwo\nthree",
        "one\ntwo\nother\nthree",
        "one\nnot two\nthree",
    ):
        assert outputs.difference(shown, printed), printed


def test_exit_code_and_word():
    """the exit code and the word of a prints directive are checked"""
    assert BLOCKS["RB-010.counts"].mismatch(1, "2\n2\n2\n")
    assert BLOCKS["RB-001.kubectl-disk"].mismatch(0, "") and not BLOCKS[
        "RB-001.kubectl-disk"
    ].mismatch(0, "Use%")


def test_pages():
    """no page shows a pattern, and every step that validates a recovery shows its output"""
    for block in BLOCKS.values():
        assert "…" not in (block.shown or ""), block.where
        assert block.shown or not block.validates, block.where
