"""The checker of tagged calls reports each deliberate violation, and nothing else."""

from tagged import Record, violations

TAG = "alice1.7"
UNKNOWN = "up: exited. Outcome unknown: the call may have taken effect"


def result(text, is_error=False, number=7):
    return {
        "id": number,
        "result": {"content": [{"type": "text", "text": text}], "isError": is_error},
    }


def error(text):
    return {"id": 7, "error": {"code": -32000, "message": text}}


def check(response, runs, mutating=True, posts=1, **seen):
    return "; ".join(violations([Record(TAG, mutating, 7, response, posts, **seen)], [TAG] * runs))


def test_permitted_outcomes():
    """results, unknown outcomes, rejections and repeated read-only calls pass"""
    assert not check(result(f"{TAG} 1"), 1, progress={TAG}, questions={TAG, "alice1.8"})
    assert not check(result(f"{TAG} 1"), 3, mutating=False)
    assert not check(result("up: exited", True), 2, mutating=False)
    assert not check(result(UNKNOWN, True), 0) and not check(result(UNKNOWN, True), 1)
    assert not check(result("The call did not run", True), 0)
    assert not check(error("this attempt was not executed"), 0, posts=2)


def test_wrong_results():
    """a result, a response ID, progress, an elicitation or an answer of another call is reported"""
    assert "not its own" in check(result("alice1.70 1"), 1)
    assert "not its own" in check(result("alice1.8 1"), 1, mutating=False)
    assert "not its own" in check(result(f"{TAG}-was-answered-with-alice1.8 1"), 1)
    assert "response to request 8" in check(result(f"{TAG} 1", number=8), 1)
    assert "progress of" in check(result(f"{TAG} 1"), 1, progress={TAG, "alice1.8"})
    assert "elicitation of" in check(result(f"{TAG} 1"), 1, questions={"alice12.7"})


def test_wrong_effects():
    """duplicate, missing, denied and unrequested effects are reported"""
    assert "ran 2 times" in check(result(f"{TAG} 1"), 2)
    assert "ran 2 times" in check(result(UNKNOWN, True), 2)
    assert "without running" in check(result(f"{TAG} 1"), 0)
    assert "reported as not run" in check(result("The call did not run", True), 1, posts=2)
    assert "reported as not run" in check(result("up: exited", True), 1)
    assert "reported as not run" in check(error("this attempt was not executed"), 1)
    assert "reported as not run" in check(error("this attempt was not executed"), 1, posts=2)
    assert violations([], ["bob2.1"]) == ["bob2.1 ran, but was never sent"]


def test_unfinished_call():
    """a call without a response is reported"""
    assert "did not end" in check(None, 1) and "did not end" in check(None, 0, mutating=False)
