"""Unit tests of the partition matrix's accounting and report (bench/matrix_*.py)."""

from xml.etree import ElementTree

import pytest

from matrix_clients import Call, classify, parse_response
from matrix_report import TRIALS_MIN, Report, cells, longest_gap
from matrix_systems import audit_calls
from outcomes import Reply


def trial(number, **changes):
    calls = {
        "calls": 10,
        "retried": 1,
        "errors": 0,
        "unknown": 0,
        "wait": 100 * number,
        "messages": {},
    }
    return {
        "trial": number,
        "detect": 100 * number,
        "fence": 280,
        "failover": 350,
        "recover": 90,
        "margin": 60,
        "outage": 350,
        "node_outage": 1400,
        "fenced": 1,
        "writable": 2,
        "elections": 1,
        "stalls": [],
        "load": 1.0,
        "problems": [],
        "violations": [],
        "mcp": {"read": calls, "write": calls},
        **changes,
    }


def result(trials, **changes):
    return {
        "shape": "leader",
        "system": "erlmcp",
        "nodes": 3,
        "version": "1",
        "date": "2026-01-01",
        "jobs": 1,
        "nice": 0,
        "load_average": 0.2,
        "machine": {"cpus": 2, "cpu": "x", "kernel": "6"},
        "trials": trials,
        "violations": [],
        "audit": {
            "writes": 5,
            "effects": 5,
            "lost": 0,
            "duplicated": 0,
            "stale": 0,
            "histories": 1,
            "linearizable": 1,
        },
        **changes,
    }


def test_table_and_plot():
    """the table has medians and maxima, and the plot has every trial, including stalled ones"""
    report = Report([result([trial(1), trial(2), trial(9, stalls=[700])])])
    text = report.markdown()
    assert (
        "| Leader isolated | 3 | 200 / 900 | 280 / 280 | 350 / 350 | 90 / 90 | 3 of 3 | 0 | 0 |"
        in text
    ), text
    assert "| Leader isolated | 3 | 30 / 30 | 3 / 3 | 0 / 0 | 900 / 900 | 0 |" in text, text
    assert (
        "1 of 3 trials, for up to 700 ms" in " ".join(text.split()) and "**no**" not in text
    ), text
    assert len(ElementTree.fromstring(report.svg()).findall(".//{*}circle")) == 12


def test_totals():
    """the published totals contain the maxima of the targets, also from slow networks, and omit etcd and packet loss"""
    text = Report(
        [
            result([trial(1), trial(2)]),
            result([trial(4, recover=905)], system="zones"),
            result([trial(7)], system="etcd"),
            result([trial(8)], system="zones", shape="loss"),
        ]
    ).markdown(detailed=False)
    assert "400 ms at most" in text and "905 ms at most" in text, text
    assert "| Local, default | 200 | 280 | 350 | 90 | 2 of 2 | 5 | 0 | 0 |" in text, text
    assert (
        "| 60 ms round trip, default | 400 | 280 | 350 | 905 | 1 of 1 | 5 | 0 | 0 |" in text
    ), text
    assert "| **All partitions** | 400 | 280 | 350 | 905 | 3 of 3 | 10 | 0 | 0 |" in text, text


def test_failed_trial():
    """a trial without detection or recovery misses the targets and is listed"""
    report = Report(
        [
            result(
                [trial(1), trial(2, detect=None, recover=None, problems=["no recovery"])],
                audit=None,
            )
        ]
    )
    text = report.markdown()
    assert (
        text.count("**no**") == 3 and "1 of 2 trials (50.0%)" in text and "90 / 90 (n=1)" in text
    ), text
    assert "not checked" in text and "leader.erlmcp.3, trial 2: no recovery" in text, text
    assert len(report.problems()) == 1


def test_violations():
    """violations of a trial and of the final audit are reported, and etcd does not count for the targets"""
    report = Report(
        [
            result([trial(1, violations=["served"])], violations=["lost"]),
            result([trial(1, recover=None, problems=["stuck"])], system="etcd"),
        ]
    )
    assert len(report.violations()) == 2 and not report.problems()
    assert "1 of 1 trials" in report.markdown() and "stuck" in report.markdown()


def test_publication_needs_every_cell():
    """a missing cell or one with fewer than ten trials prevents publication"""
    results = [result([trial(1)] * 10, **cell._asdict()) for cell in cells()]
    assert not Report(results).incomplete()
    results[1]["trials"].pop()
    assert Report(results[1:]).incomplete() == [cell.name for cell in cells()[:2]]


def test_longest_gap():
    """an outage can begin at the start of a trial or last until its end"""
    assert [longest_gap(0, times, 10) for times in ([], [7, 8], [-5, 2, 1], [9, 1, 30])] == [
        10,
        7,
        8,
        8,
    ]


def test_side_effects():
    """repeated and missing side effects are found, and an unknown outcome may have none"""
    calls = [
        Call(
            "write",
            token,
            1,
            0,
            outcome=outcome,
            reply=Reply(f"outcome {outcome}", outcome == "ok"),
        )
        for token, outcome in (("a", "ok"), ("b", "unknown"), ("c", "unknown"))
    ]
    assert audit_calls(calls, ["a", "b"]) == []
    assert [kind for kind, _ in audit_calls(calls, ["b", "b"])] == ["duplicate", "lost"]


def test_responses():
    """an interrupted stream can be resumed, and each response gets the right outcome"""
    assert parse_response(b'id: 1\nretry: 500\ndata: \n\nid: 2\ndata: {"res') == (None, "1", 0.5)
    response = parse_response(b'id: 2\ndata: {"result": {"content": [{"text": "a"}]}}\n\n')[0]
    assert [classify(response, token)[0] for token in "ab"] == ["ok", "wrong"]
    assert (
        classify({"result": {"isError": True, "content": [{"text": "Outcome unknown: x"}]}}, "a")[0]
        == "unknown"
    )
    assert classify(parse_response(b'{"error": {"message": "x"}}')[0], "a") == ("error", "x")


def whole_matrix(stalled_trials, **changes):
    trials = [
        trial(number, stalls=[50] if number <= stalled_trials else [])
        for number in range(1, TRIALS_MIN + 1)
    ]
    return Report([result(trials, **cell._asdict(), **changes) for cell in cells()])


def test_rare_stalls_are_published(tmp_path):
    """a matrix from an idle machine is published although it stalled in a few trials"""
    page = tmp_path / "partition-report.md"
    page.write_text("<!-- results:begin -->\n<!-- results:end -->\n")
    whole_matrix(stalled_trials=1).publish(tmp_path)
    assert "### Conditions" in page.read_text()


@pytest.mark.parametrize(
    "stalled_trials, load, cause",
    [(0, 0.9, "load average of 0.90"), (2, 0.2, "stalled in 56 of 280")],
)
def test_busy_machine_is_not_published(tmp_path, stalled_trials, load, cause):
    """a matrix is refused if the machine was busy at the start, or stalled in many trials"""
    with pytest.raises(SystemExit, match=f"not published: .*{cause}"):
        whole_matrix(stalled_trials, load_average=load).publish(tmp_path)
    assert not list(tmp_path.iterdir())
