"""The checker of call outcomes reports each deliberate violation, and nothing else."""

import pathlib

import pytest

import outcomes
from lab import TOP
from outcomes import NO_RESPONSE, Reply


def test_examples():
    """the checker agrees with the examples that it shares with the simulator"""
    lines = pathlib.Path(TOP, "test/support/golden/outcomes.txt").read_text().splitlines()
    examples = [line.split(maxsplit=6) for line in lines if line and not line.startswith("#")]
    assert {example[0] for example in examples} == {"none", *outcomes.VIOLATIONS}
    for expected, runs, attempt, status, match, source, text in examples:
        reply = Reply(text, source == "tool", int(status), match)
        assert (outcomes.violation(reply, int(runs), attempt) or "none") == expected, (
            reply,
            runs,
            attempt,
        )


def test_http_responses():
    """JSON, event streams and error pages are understood"""
    progress = b'id: 1\ndata: \n\ndata: {"method": "notifications/progress"}\n\n'
    result = b'data: {"id": 7, "result": {"content": [{"text": "a"}]}}\n\n'
    assert Reply.from_http(200, progress + result, 7) == Reply("a", ok=True)
    assert Reply.from_http(200, result, 8).id == "other"
    assert Reply.from_http(200, progress, 7) == Reply(status=NO_RESPONSE)
    assert Reply.from_http(403, '{"id": null, "error": {"message": "a"}}', 7) == Reply(
        "a", status=403, id="null"
    )
    assert Reply.from_http(401, '{"error": "invalid_token"}', 7) == Reply(
        '{"error": "invalid_token"}', status=401
    )
    assert Reply.from_http(503, "<html>", 7) == Reply("<html>", status=503)


def test_sdk_errors():
    """an error of the SDK itself claims nothing, unlike one that it received"""
    assert Reply.from_sdk({}).ok
    assert Reply.from_sdk({"error": "a"}).denies()
    assert Reply.from_sdk({"error": "MCP error -32602: Unknown tool", "code": -32602}).denies()
    assert Reply.from_sdk({"error": "a", "code": 404}).status == 404
    for error, code in (
        ("MCP error -32001: Request timed out", -32001),
        ("a", "REQUEST_TIMEOUT"),
        ("fetch failed", 0),
    ):
        assert not Reply.from_sdk({"error": error, "code": code}).denies()


def test_violations_fail():
    """a violation fails the test, even if the call has no reply"""
    outcomes.check_all(
        {"a": Reply.from_client(None), "b": Reply.from_client("Unknown tool")}, ["a", "c"]
    )
    with pytest.raises(AssertionError, match="c ran 2 times"):
        outcomes.check_all({}, ["c", "c"])
    with pytest.raises(AssertionError, match="reported as not run: HTTP 200 Unknown tool"):
        outcomes.check(Reply("Unknown tool"), 1)
