"""Unit tests of the clients, the configuration and the report of bench/measure_deployment.py."""

import asyncio
import json
import pathlib
import re
import time

import pytest

import certificates
import deployment_cluster
import deployment_company_report
import deployment_report
import measure_deployment
from deployment_clients import OLD_VERSION, Load, Session, Stream
from deployment_upstream import LIST_CHANGED
from lab import TOP
from matrix_clients import Call
from mcp_client import SESSION

pytestmark = pytest.mark.default_timeouts

RESULT = b'data: {"result": {"content": [{"text": "a"}]}}\n\n'
PRIMING = b"id: 1\nretry: 1\ndata: \n\n"


class ScriptedServer:
    """Returns one (status, body) per request. Without a status, the connection breaks after the body."""

    def __init__(self, responses):
        self.responses = responses
        self.methods = []

    async def request(self, method, _path, _headers, _body, content):
        status, body = self.responses[len(self.methods)]
        self.methods.append(method)
        content += body
        if status is None:
            raise EOFError
        return status, {}


@pytest.mark.parametrize(
    "responses, outcome",
    [
        ([(None, b"")], "error"),
        ([(503, b"")], "error"),
        ([(None, PRIMING), (503, b""), (200, PRIMING), (None, b""), (200, RESULT)], "ok"),
        ([(None, PRIMING), (503, b""), (None, b"")], "error"),
    ],
)
def test_client(responses, outcome):
    """a call is never resent, and its stream is resumed until two consecutive attempts fail"""
    server = ScriptedServer(responses)
    assert asyncio.run(Session(server, "key").call("write", "a", {}))[0] == outcome
    assert server.methods == ["POST"] + ["GET"] * (len(responses) - 1)


@pytest.mark.parametrize(
    "responses, kinds",
    [
        ([(503, b"No server is available")], ["denied"]),
        ([(503, b"Outcome unknown: no node is available")], []),
        ([(None, PRIMING), (503, b""), (503, b"")], []),
    ],
)
def test_failure_of_a_call_that_ran(responses, kinds):
    """a response that denies a call that ran is a violation, unlike a failed resumption"""
    call = Call("write", "a", None, 0)
    asyncio.run(Load([], 1).send(Session(ScriptedServer(responses), "key"), call))
    assert [kind for kind, _ in measure_deployment.audit_calls([call], ["a"])] == kinds


@pytest.mark.parametrize("version, last_event", [(SESSION, "1"), (OLD_VERSION, None)])
def test_stream(version, last_event):
    """a session lists when it is told, and only the newer version names an event to resume from"""
    requests = []

    class Server:
        async def request(self, method, _path, headers, _body, content):
            requests.append((method, headers.get("Last-Event-ID")))
            if len(requests) > 2:
                raise NotImplementedError
            events = b"", PRIMING + LIST_CHANGED[:50], LIST_CHANGED[50:]
            for part in events if method == "GET" else [b'{"result":{"tools":[]}}']:
                content.extend(part)
            return 200, {}

    session = Session(Server(), "key", version=version)
    with pytest.raises(NotImplementedError):
        asyncio.run(Stream(session).run())
    assert requests == [("GET", None), ("POST", None), ("GET", last_event)]
    assert session.counts == {"notifications": 1, "lists": 1, "reconnections": 1}


def minute_of_calls(slow=(), outcome="ok"):
    return [
        {"due": due, "ms": 450 if due in slow else 150, "outcome": outcome} for due in range(60)
    ]


@pytest.mark.parametrize(
    "changes, failure",
    [
        ({"calls": minute_of_calls(slow=range(10))}, None),
        ({"calls": minute_of_calls(slow=range(20))}, "the median was 3.0 times the usual one"),
        ({"calls": minute_of_calls(outcome="error")}, "60 calls failed"),
        ({"ran_twice": 2}, "2 calls ran twice"),
        ({"unknown_on": ["a", None]}, None),
        ({"unknown_on": ["a", "b", "c"]}, "2 outcomes were unknown on healthy nodes"),
        ({"unknown_on": ["a", None], "victim": None}, "2 outcomes were unknown on healthy nodes"),
        ({"settled": False}, "some sessions were not told, or did not come to rest"),
    ],
)
def test_requirements_of_an_event(changes, failure):
    """only the first ten seconds may be slow, and only the lost node may leave outcomes unknown"""
    event = {
        "at": 0,
        "calls": minute_of_calls(),
        "ran_twice": 0,
        "unknown_on": [],
        "victim": "a",
        "settled": True,
    }
    found = deployment_company_report.event_failures(event | changes, usual_ms=150)
    assert found == ([failure] if failure else [])


def test_stall_shows_in_p99():
    """calls that are due while the clients cannot run are sent afterwards, and timed from when they were due"""

    class InstantSession:
        async def call(self, *_):
            return "ok", "", None

    async def stall():
        await asyncio.sleep(0.1)
        time.sleep(0.5)
        await asyncio.sleep(0.1)

    calls = deployment_report.records(asyncio.run(Load([InstantSession()], 1000).run(stall())))
    assert (
        len(calls) > 500
        and deployment_report.percentile([call["ms"] for call in calls], 0.99) > 400
    )


def test_open_calls_are_limited():
    """calls that are due while too many are open are left out"""

    async def count_calls():
        release = asyncio.Event()

        class SlowSession:
            async def call(self, *_):
                await release.wait()
                return "ok", "", None

        async def scenario():
            while len(load.calls) < 3:
                await asyncio.sleep(0.01)
            await asyncio.sleep(0.05)
            release.set()
            return len(load.calls)

        load = Load([SlowSession()], 1000, open_max=3)
        counted = asyncio.ensure_future(scenario())
        await load.run(counted)
        return counted.result()

    assert asyncio.run(count_calls()) == 3


def test_settings_of_the_playbook(tmp_path):
    """the nodes have the playbook's settings, and HAProxy uses TLS on both sides"""
    playbook = pathlib.Path(TOP, "deploy/ansible/roles/erlmcp/vars/main.yml").read_text()
    base = re.search(r"erlmcp_base_settings:\n((?:  .*\n)+)", playbook)[1]
    assert set(re.findall(r"ERLMCP_\w+", base)) == {
        *deployment_cluster.common_settings(tmp_path, deployment_cluster.TEAM),
        *certificates.Authority(tmp_path).settings("", ""),
        "ERLMCP_AUDIT_LOG",
        "ERLMCP_NODE_NAME",
    }
    text = deployment_cluster.haproxy_configuration(["192.0.2.1"], 443, "CA", "CERTIFICATE")
    assert (
        "ssl crt CERTIFICATE" in text
        and "ssl verify required ca-file CA" in text
        and "/etc/" not in text
    ), text


def test_report():
    """the added latency is relative to the control, each outcome is counted, and a short run is not published"""

    def calls(*times_ms, outcome="ok"):
        return [
            {"tool": tool, "ms": ms, "outcome": outcome, "detail": "HTTP 503"}
            for tool in ("read", "write")
            for ms in times_ms
        ]

    result = {
        "rounds": [
            {
                "direct": calls(150, 150.2, 151),
                "gateway": calls(151, 151.5, 160),
                "paused": calls(215),
            }
        ],
        "fenced": 0,
        "trials": [
            {
                "fault": fault,
                "calls": calls(152, 450, 650)
                + calls(9000, outcome="unknown")
                + calls(5, outcome="error"),
            }
            for fault in deployment_report.FAULTS
        ],
        "overload": {
            "millicores": 150,
            "seconds": 20,
            "phases": {
                "Capacity": {
                    "calls": calls(200, 900) + calls(5, outcome="unknown"),
                    "completed_per_s": 310,
                    "removed": 0,
                    "fenced": 1,
                    "alarms": 3,
                }
            },
        },
        "violations": [("duplicate", "")],
        "executions": 9,
        "failed_but_ran": 0,
        "date": "",
        "version": "1",
        "haproxy": "2",
        "load_average": 0,
        "machine": {"cpus": 2, "cpu": "x", "file_system": "ext4"},
        "users": 1,
        "rate": 1,
        "rules": 1,
        "seconds": 1,
        "fault_s": 12,
        "delay_ms": 150,
        "size": 4000,
    }
    text = deployment_report.markdown(json.loads(json.dumps(result)))
    assert "| Read-only | 3 | 150.2 | 151.5 | **1.3** | 151.0 | 160.0 | **9.0** |" in text, text
    assert "after a pause, it was **64.8** ms" in " ".join(text.split()), text
    assert "| Capacity | 310 | 200 | 900 | 2 | 0 | 1 | 3 |" in text, text
    assert "| Killed | Mutating | 5 | 3 | 1 | 1 | 2 | 400 / 500 | 9,000 |" in text, text
    assert "| 3 | mutating: HTTP 503 |" in text and "ran twice: 1." in " ".join(text.split()), text
    with pytest.raises(SystemExit, match="not published"):
        deployment_report.publish(result, "unused")
    result["trials"] *= deployment_report.TRIALS_MIN
    result["rounds"][0]["gateway"] += calls(*[1] * deployment_report.CALLS_MIN, outcome="error")
    with pytest.raises(SystemExit, match="calls failed without a fault"):
        deployment_report.publish(result, "unused")
