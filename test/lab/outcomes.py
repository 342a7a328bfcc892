"""Compares the response to a mutating call with what the upstream executed.

    check(Reply.from_http(response.status, response.read(), request_id=7), runs=effects[tag])
    check_all({tag: Reply.from_client(error) for tag, error in calls}, effects)

Count executions as late as possible, because a call can start after its client has got an error.
The simulator applies the same rules (sim/checkers/outcome.h). Both checkers are tested with the
examples in test/support/golden/outcomes.txt.
"""

import collections
import contextlib
import dataclasses
import json
import re

import sse

# What the nodes knew about earlier attempts of the request.
MARKED = "marked"  # there was none, or each resend said so in Erlmcp-Attempt
UNMARKED = (
    "unmarked"  # it may have been resent without that header, so a rejection keeps its status
)
DENIED = (
    "denied"  # provably the first attempt, and the test has given the nodes a reason to reject it
)

NO_RESPONSE = 0  # the status after a timeout, or a broken connection or stream that was not resumed
SILENT_STATUSES = (NO_RESPONSE, 502, 504)  # these claim nothing about the call
REPEATED_STATUSES = (401, 404, 429)  # clients send the call again without reading the text

ADMISSIONS = (
    "outcome unknown",
    "may have taken effect",
    "may have been executed",
    "may still run",
    "the call completed",
    "the call ran",
)
DENIALS = ("not executed", "did not run")

VIOLATIONS = {
    "duplicate": "ran {runs} times",
    "lost": "succeeded without running",
    "unmatched": "received a response without the ID of its request",
    "permitted": "ran, but should have been denied",
    "warned": "was denied at its first attempt, but with a warning",
    "denied": "ran, but was reported as not run",
    "repeatable": "ran, but received a status after which clients repeat it",
}


@dataclasses.dataclass(frozen=True)
class Reply:
    """How a call ended for its client."""

    text: str = ""
    ok: bool = False  # the text is the tool's own answer
    status: int = 200
    id: str = "own"  # of a JSON-RPC response: "own", "null" or "other"

    @classmethod
    def from_message(cls, message, request_id=None, status=200):
        """Describe a JSON-RPC response. Its ID is checked if request_id is given."""
        match = "own"
        if request_id is not None and message.get("id") != request_id:
            match = "null" if message.get("id") is None else "other"
        if "error" in message:
            return cls(message["error"]["message"], False, status, match)
        text = " ".join(item.get("text", "") for item in message["result"].get("content", []))
        return cls(text, not message["result"].get("isError"), status, match)

    @classmethod
    def from_http(cls, status, body, request_id=None):
        """Describe the response to a POST. Its body is JSON, an event stream or an error page."""
        text = body if isinstance(body, str) else body.decode(errors="replace")
        for candidate in [text, *sse.texts(text + "\n\n")]:
            with contextlib.suppress(ValueError, LookupError, TypeError, AttributeError):
                return cls.from_message(json.loads(candidate), request_id, status)
        return cls(status=NO_RESPONSE) if status == 200 else cls(text, status=status)

    @classmethod
    def from_client(cls, error, status=200):
        """Describe a call by the error that a client library reported, which is None after a success."""
        return cls(error or "", error is None, status)

    @classmethod
    def from_sdk(cls, call):
        """Describe a call of a TypeScript SDK. A failed one has "error", and "code" if that was thrown."""
        error, code = call.get("error"), call.get("code", 200)
        if not isinstance(code, int) or re.search(
            r"MCP error -\d+: (Request timed out|Connection closed)", error or ""
        ):
            return cls(error, status=NO_RESPONSE)
        if code < 0:  # a JSON-RPC error
            return cls(error)
        return cls.from_client(error, code if code >= 200 else NO_RESPONSE)

    def admits(self):
        """Return whether the text says that the call ran or may have run."""
        return any(words in self.text.lower() for words in ADMISSIONS)

    def denies(self):
        """Return whether a client may conclude that the call did not run."""
        if self.ok:
            return False
        if any(words in self.text.lower() for words in DENIALS):
            return True
        return self.status not in SILENT_STATUSES and not self.admits()


def violation(reply, runs, attempt=MARKED):
    """Return the key in VIOLATIONS of the first rule that a call broke, or None."""
    must_be_cautious = runs > 0 and attempt != UNMARKED
    broken = {
        "duplicate": runs > 1,
        "lost": reply.ok and runs == 0,
        "permitted": attempt == DENIED and runs > 0,
        "warned": attempt == DENIED and reply.admits(),
        "denied": runs > 0 and reply.denies(),
        "repeatable": must_be_cautious and reply.status in REPEATED_STATUSES,
        # A request can be rejected before its body is read.
        "unmatched": reply.id == "other"
        or reply.id == "null"
        and (reply.status == 200 or must_be_cautious),
    }
    return next((kind for kind, is_broken in broken.items() if is_broken), None)


def describe(kind, reply, runs):
    return f"{VIOLATIONS[kind].format(runs=runs)}: HTTP {reply.status} {reply.text[:400]}"


def violations(replies, effects, attempt=MARKED):
    """Return (kind, description) for each call that broke a rule.

    replies maps the tag of each mutating call to its Reply. effects has a tag for each execution, or
    is a Counter. A call without a reply must still run at most once.
    """
    runs = collections.Counter(effects)
    replies = dict.fromkeys(runs, Reply(status=NO_RESPONSE)) | replies
    return [
        (kind, f"{tag} {describe(kind, reply, runs[tag])}")
        for tag, reply in replies.items()
        if (kind := violation(reply, runs[tag], attempt))
    ]


def check(reply, runs, attempt=MARKED):
    """Fail unless the reply is truthful for a mutating call that the upstream ran `runs` times."""
    kind = violation(reply, runs, attempt)
    assert kind is None, f"the call {describe(kind, reply, runs)}"


def check_all(replies, effects, attempt=MARKED):
    """Fail if there are violations()."""
    found = [text for _, text in violations(replies, effects, attempt)]
    assert not found, "\n".join([f"{len(found)} violations:", *found[:10]])
