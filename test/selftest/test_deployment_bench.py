"""Unit tests of the clients, the configuration and the report of bench/measure_deployment.py, and of
the conditions under which the benchmarks publish.
"""

import asyncio
import json
import pathlib
import re
import sys
import time

import pytest

import certificates
import conditions
import deployment_cluster
import deployment_company_report
import deployment_report
import gateway_report
import measure_deployment
import operation_report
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
        content.extend(body)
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


@pytest.mark.parametrize("version, after_call_s", [(SESSION, 0.001), (OLD_VERSION, 20)])
def test_streams_share_their_delay(version, after_call_s):
    """only the newer version lets a call replace the delay of the idle stream"""
    session = Session(ScriptedServer([(200, PRIMING + RESULT)]), "key", version=version)
    Stream(session).extend(b"id: 0\nretry: 20000\ndata: \n\n")
    assert session.retry_s == 20
    asyncio.run(session.call("write", "a", {}))
    assert session.retry_s == after_call_s


def minute_of_calls(slow=(), outcome="ok"):
    return [
        {"due": due, "ms": 450 if due in slow else 150, "outcome": outcome} for due in range(60)
    ]


@pytest.mark.parametrize(
    "changes, failure",
    [
        ({"calls": minute_of_calls(slow=range(4))}, None),
        ({"calls": minute_of_calls(slow=range(10)), "at": 10}, None),
        (
            {"calls": minute_of_calls(slow=range(5, 11)), "at": 1},
            "the median in the first 10 s was 3.0 times the usual one (at most 2)",
        ),
        (
            {"calls": minute_of_calls(slow=range(10, 20))},
            "the median after the first 10 s was 3.0 times the usual one (at most 2)",
        ),
        ({"calls": minute_of_calls(outcome="error")}, "60 calls failed"),
        ({"reopened_per_s": 201}, "201 streams were reopened in one second (at most 200)"),
        ({"reopened_per_s": 201, "victim": None}, None),
        ({"ran_twice": 2}, "2 calls ran twice"),
        ({"unknown_on": ["a", None]}, None),
        ({"unknown_on": ["a", "b", "c"]}, "2 outcomes were unknown on healthy nodes"),
        ({"unknown_on": ["a", None], "victim": None}, "2 outcomes were unknown on healthy nodes"),
        ({"settled": False}, "some sessions were not told, or did not come to rest"),
    ],
)
def test_requirements_of_an_event(changes, failure):
    """no ten seconds from the event on may be slow, and only the lost node may leave outcomes unknown"""
    event = {
        "at": 0,
        "calls": minute_of_calls(),
        "ran_twice": 0,
        "unknown_on": [],
        "victim": "a",
        "settled": True,
        "reopened_per_s": 200,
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


HOST = {"cpus": 2, "cpu": "x", "file_system": "ext4"}
RUN = {
    "date": "2030-01-02",
    "version": "1.2.3",
    "haproxy": "2",
    "load_average": 0.2,
    "machine": HOST,
}
ALONE = {"nodes": 1.0, "clients": 0.2, "idle": 0.75}
CROWDED = {"nodes": 1.0, "clients": 0.2, "idle": 0.1}
BLOCKS = "".join(
    f"before\n<!-- {name}:begin -->\nold\n<!-- {name}:end -->\n"
    for name in ("deployment", "figures", "summary", "company", "typical", "operations")
)


def calls(*times_ms, outcome="ok", due=0):
    return [
        {"tool": tool, "due": due, "ms": ms, "outcome": outcome, "detail": "HTTP 503"}
        for tool in ("read", "write")
        for ms in times_ms
    ]


def team_result(repeats=deployment_report.CALLS_MIN, trials=deployment_report.TRIALS_MIN):
    phase = {
        "calls": calls(200, 900) + calls(5, outcome="unknown"),
        "completed_per_s": 310,
        "removed": 0,
        "fenced": 1,
        "alarms": 3,
    }
    result = {
        **RUN,
        "name": "team",
        "rounds": [
            {
                "direct": calls(150, 150.2, 151) * repeats,
                "gateway": calls(151, 151.5, 160) * repeats,
                "paused": calls(215),
            }
        ],
        "fenced": 0,
        "trials": [
            {
                "fault": fault,
                "at": 0,
                "processors": ALONE,
                "calls": calls(152, 450, 650)
                + calls(9000, outcome="unknown", due=-1)
                + calls(5, outcome="error", due=10),
            }
            for fault in list(deployment_report.FAULTS) * trials
        ],
        "overload": {
            "millicores": 150,
            "seconds": 20,
            "phases": {"Capacity": phase, "2 times the capacity": phase | {"completed_per_s": 155}},
        },
        "violations": [],
        "executions": 9,
        "failed_but_ran": 0,
        "users": 1,
        "rate": 1,
        "rules": 1,
        "seconds": 1,
        "fault_s": 12,
        "delay_ms": 150,
        "size": 4000,
    }
    return json.loads(json.dumps(result))


def company_result():
    footprint = {kind: {"mib": 600, "descriptors": 9} for kind in ("nodes", "proxies")}
    costs = dict.fromkeys([*deployment_company_report.SIZES, *deployment_company_report.COSTS], 10)
    event = {
        "at": 0,
        "seconds": 60,
        "calls": minute_of_calls(),
        "ran_twice": 0,
        "unknown_on": ["a"],
        "victim": "a",
        "settled": True,
        "told": 0,
        "reopened_per_s": 120,
        "audited": [{"due": 1, "ms": 155}, {"due": 11, "ms": 900}],
        "processors": ALONE,
        "footprint": footprint,
    }
    events = {name: event | {"name": name} for name in deployment_company_report.DEFAULT_EVENTS}
    events["partition"]["calls"] = minute_of_calls(slow=range(10))
    return {
        **RUN,
        "name": "company",
        "users": 5000,
        "rate": 30,
        "tls": True,
        "usual_ms": 150,
        "team": costs | {"footprint": footprint},
        "company": costs | {"footprint": footprint, "list": 21},
        "snapshots": {"periods": [(1, 3)], "calls": calls(180)},
        "events": list(events.values()),
        "violations": [],
    }


def gateways_result():
    cells = [
        {**cell._asdict(), "p50_us": 500, "p99_us": 1000, "errors": 0}
        for suite in gateway_report.SUITES.values()
        for cell in suite
    ]
    return {**RUN, "rounds": 1, "versions": {}, "cells": cells}


@pytest.fixture(name="pages")
def fixture_pages(tmp_path):
    """The page of the benchmarks, and the README."""
    (tmp_path / "internals").mkdir()
    paths = tmp_path / "internals" / "gateway-performance.md", tmp_path / "README.md"
    for path in paths:
        path.write_text(BLOCKS)
    return paths


def block(path, name):
    """Return the text of a generated block, as one line."""
    found = re.search(f"<!-- {name}:begin -->(.*)<!-- {name}:end -->", path.read_text(), re.S)
    return " ".join(found[1].split())


def test_report():
    """the added latency is relative to the control, and each outcome is counted"""
    result = team_result(repeats=1, trials=1) | {"violations": [("duplicate", "")]}
    text = " ".join(deployment_report.markdown(result).split())
    assert "| Read-only | 3 | 150.2 | 151.5 | **1.3** | 151.0 | 160.0 | **9.0** |" in text
    assert "after a pause, it was **64.8** ms" in text
    assert "| Capacity | 310 | 200 | 900 | 2 | 0 | 1 | 3 |" in text
    assert "| Killed | Mutating | 5 | 3 | 1 | 1 | 2 | 400 / 500 | 9,000 |" in text
    assert "| 3 | mutating: HTTP 503 |" in text
    assert "ran twice: 1." in text


def publish_reports(monkeypatch, pages, *results):
    """Run the benchmark with --report and --publish. Return its exit status."""
    page, readme = pages
    paths = [readme.parent / f"{result['name']}.json" for result in results]
    for path, result in zip(paths, results):
        path.write_text(json.dumps(result))
    monkeypatch.setattr(measure_deployment, "PAGE", page)
    monkeypatch.setattr(measure_deployment, "README", readme)
    options = ["--publish", "--out", readme.parent, "--report", *paths]
    monkeypatch.setattr(sys, "argv", ["bench", *map(str, options)])
    return measure_deployment.main()


def test_readme(monkeypatch, pages):
    """publishing both sizes writes three headlines, and their table and the missed targets on the page"""
    page, readme = pages
    company = company_result() | {"tls": False, "load_average": 0.4}
    assert publish_reports(monkeypatch, pages, company, team_result()) == 1
    headlines, text = block(readme, "figures"), block(page, "summary")
    assert "**1 ms to a mutating call** at the median." in headlines
    assert "is killed, the median call to a tool that takes 150 ms takes **450 ms**." in headlines
    assert "| Median call to a tool that takes 150 ms | 152 ms | 150 ms |" in text
    assert "**1 ms to a mutating call** at the median." in text
    assert "first 10 s after the leader is killed | 450 ms | 150 ms |" in text
    assert "first 10 s after the leader is cut off | 450 ms | 450 ms |" in text
    assert "| 9.0 s | 450 ms |" in text
    assert "| 18 / 18 of 90 calls | 0 / 0 of 300 calls |" in text
    assert "\nMeasured with erlmcp 1.2.3 on 2030-01-02, on 2 processors (x)." in readme.read_text()
    assert "load averages of 0.2 and 0.4." in text
    assert "the company only to the upstreams" in text
    assert "ran twice: 0." in text
    assert "missed" not in headlines
    assert "the median of 2 calls was 180 ms, or 1.2 times the usual one" in block(page, "company")
    assert "it kept 50% of its throughput" in block(page, "deployment")
    assert "the median in the first 10 s was 3.0 times" in block(page, "company")
    assert "CPU time of a list: 2.1 times the team's (at most 2)" in block(page, "company")
    assert "### Added latency" in block(page, "deployment")
    assert "| Leader cut off | 60 | 0 | 0 | 1 | 0 | 0 | 120 | 450 | 155 | 150 | 450 |" in block(
        page, "company"
    )


def test_reconnections_are_counted_in_any_second():
    """a burst counts whole although it straddles a full second"""
    assert deployment_company_report.most_in_one_second([5, 0.7, 1.2, 0.9, 1.6, 1.8]) == 4
    assert deployment_company_report.most_in_one_second([]) == 0


@pytest.mark.parametrize("slow, quick, failures", [(1, 4, 0), (1, 3, 1), (2, 3, 2)])
def test_one_in_five_runs_may_start_slowly(slow, quick, failures):
    """the median of the first seconds must meet its target in four of five runs"""
    events = {event["name"]: event for event in company_result()["events"]}
    runs = [events["partition"]] * slow + [events["kill"] | {"name": "partition"}] * quick
    assert len(deployment_company_report.failures({"events": runs, "usual_ms": 150})) == failures


@pytest.mark.parametrize("slow, quick, failures", [(1, 4, 0), (1, 3, 1), (2, 3, 2)])
def test_one_in_five_runs_may_be_slow_later(slow, quick, failures):
    """so must the median of every later ten seconds"""
    run = company_result()["events"][0]
    runs = [run | {"calls": minute_of_calls(slow=range(20, 40))}] * slow + [run] * quick
    assert len(deployment_company_report.failures({"events": runs, "usual_ms": 150})) == failures


@pytest.mark.parametrize("slow_s, failures", [(60, 0), (70, 1)])
def test_beside_a_busy_process(slow_s, failures):
    """beside a busy process, the median must be back after a minute in every run"""
    run = company_result()["events"][0] | {"crowded": True}

    def recover_after(seconds):
        times = [450] * seconds + [150] * (80 - seconds)
        made = [{"due": due, "ms": ms, "outcome": "ok"} for due, ms in enumerate(times)]
        return run | {"calls": made}

    result = {"events": [recover_after(slow_s), *[recover_after(0)] * 4], "usual_ms": 150}
    assert len(deployment_company_report.failures(result)) == failures
    assert f"| 4 of 5 | {slow_s} |" in "\n".join(deployment_company_report.recovery_lines(result))


def test_targets_of_snapshots_and_costs():
    """slow calls during a snapshot, and a costly call or idle node, each miss a target"""
    result = company_result() | {"events": [], "snapshots": {"calls": calls(240)}}
    result["company"] = result["team"] | {"paced_call": 16, "idle": 21}
    assert deployment_company_report.failures(result) == [
        "During a snapshot, the median was 1.6 times the usual one (at most 1.5)",
        "CPU time of a call at 30 per second: 1.6 times the team's (at most 1.5)",
        "Idle node: 2.1 times the team's (at most 2)",
    ]


@pytest.mark.parametrize(
    "make_result, name", [(team_result, "deployment"), (company_result, "company")]
)
def test_one_size_leaves_the_readme(monkeypatch, pages, make_result, name):
    """publishing one size updates only its own tables"""
    page, readme = pages
    publish_reports(monkeypatch, pages, make_result())
    assert "with erlmcp 1.2.3" in block(page, name)
    assert readme.read_text() == BLOCKS


@pytest.mark.parametrize(
    "changes, cause",
    [({"version": "1.2.2"}, "the company with 1.2.2"), ({"load_average": 0.9}, "was busy")],
)
def test_readme_needs_two_good_results(monkeypatch, pages, changes, cause):
    """the README gets no figures if the versions differ, or if one size is refused"""
    with pytest.raises(SystemExit, match=f"not published: .*{cause}"):
        publish_reports(monkeypatch, pages, team_result(), company_result() | changes)
    assert pages[1].read_text() == BLOCKS


def test_block_of_the_real_readme():
    """the README has the generated block, which names the version that was measured"""
    text = block(pathlib.Path(measure_deployment.README), "figures")
    assert re.search(r"Measured with erlmcp \d+\.\d+\.\d+ on ", text)


def test_real_readme_is_short():
    """the README has at most 800 words, and each of its figures is on the page too"""
    readme = pathlib.Path(measure_deployment.README)
    assert len(readme.read_text().split()) <= 800
    figures = re.findall(r"\d[\d,.]* m?s\b", readme.read_text())
    summary = block(pathlib.Path(measure_deployment.PAGE), "summary")
    assert figures
    assert [figure for figure in figures if not re.search(rf"\b{figure}\b", summary)] == []


def test_gateways_are_published(pages):
    """the comparison of gateways publishes a run whose controls were steady"""
    gateway_report.Report(gateways_result()).publish(pages[1].parent)
    assert "initial load average of 0.2" in block(pages[0], "typical")


def test_operations_are_published(pages):
    """each ratio is to the better peer, a missed target is bold, and a partial run is refused"""
    costs = dict.fromkeys(operation_report.ERLMCP_PATHS, 1) | {
        "stdio, other node": 3,
        "supergateway": 8,
        "mcp-proxy": 4,
        "HAProxy": 0.4,
    }
    samples = [
        {"operation": operation.title, "path": path, "value": cost + (2 if operation.beyond else 0)}
        for operation in operation_report.OPERATIONS
        for path, cost in costs.items()
    ]
    publish_gateways({**gateways_result(), "operations": samples}, pages[0])
    table = block(pages[0], "operations")
    assert "| Text, 1 MB | 4.00 | 0.5 | 0.25 | **0.75** | 0.25 | 0.25 | 0.10 |" in table
    assert "| What storing 240 kB adds | 2.00 | 0.8 | **1.00** |" in table
    with pytest.raises(SystemExit, match="the operations suite is incomplete"):
        publish_gateways({**gateways_result(), "operations": samples[1:]}, pages[0])


def publish_gateways(result, page):
    gateway_report.Report(result).publish(page.parent.parent)


def be_busy(result):
    result["load_average"] = 0.9


def delay_direct_calls(result):
    result["rounds"][0]["direct"] += calls(*[170] * 100)


def fail_a_call(result):
    result["rounds"][0]["gateway"] += calls(1, outcome="error")


def lose_a_call(result):
    result["violations"] = [("lost", "a call succeeded without running")]


def delay_cells(path):
    def change(result):
        for cell in result["cells"]:
            if cell["path"] == path:
                cell["p99_us"] = 20000

    return change


TEAM = team_result, deployment_report.publish
COMPANY = company_result, deployment_company_report.publish
GATEWAYS = gateways_result, publish_gateways
REFUSALS = {
    "team, busy": (TEAM, be_busy, "load average of 0.90.*Stop all other work"),
    "team, control": (TEAM, delay_direct_calls, "the direct calls was 19.8 ms above"),
    "team, other work": (
        TEAM,
        lambda result: result["trials"][-1].update(processors=CROWDED),
        "other work took 0.70 processors",
    ),
    "team, failed call": (TEAM, fail_a_call, "calls failed without a fault"),
    "team, lost call": (TEAM, lose_a_call, "calls that violated a guarantee: 1"),
    "team, few calls": (TEAM, lambda result: result.update(team_result(repeats=1)), "2000 calls"),
    "team, few trials": (TEAM, lambda result: result.update(team_result(trials=2)), "3 trials"),
    "company, busy": (COMPANY, be_busy, "load average of 0.90"),
    "company, other work": (
        COMPANY,
        lambda result: result["events"][-1].update(processors=CROWDED),
        'other work took 0.70 processors during "Rolling restart"',
    ),
    "company, lost call": (COMPANY, lose_a_call, "calls that violated a guarantee: 1"),
    "company, few events": (COMPANY, lambda result: result["events"].pop(), "all default events"),
    "company, no costs": (COMPANY, lambda result: result.pop("team"), "needs the costs"),
    "gateways, busy": (GATEWAYS, be_busy, "load average of 0.90"),
    "gateways, typical control": (GATEWAYS, delay_cells("round-robin"), "was 19.5 ms above"),
    "gateways, direct control": (GATEWAYS, delay_cells("direct"), "was 19.5 ms above"),
    "gateways, few cells": (GATEWAYS, lambda result: result["cells"].pop(0), "is incomplete"),
}


@pytest.mark.parametrize("case", REFUSALS)
def test_refusal(pages, case):
    """a short or disturbed run is refused with its cause, and changes no page"""
    (make_result, publish), spoil, cause = REFUSALS[case]
    result = make_result()
    spoil(result)
    with pytest.raises(SystemExit, match=f"not published: .*{cause}"):
        publish(result, pages[0])
    assert [path.read_text() for path in pages] == [BLOCKS, BLOCKS]


def fake_loads(monkeypatch, *loads):
    """Each sleep advances to the next load average, and the last one stays. Return the sleeps."""
    sleeps = []
    monkeypatch.setattr(conditions.time, "sleep", sleeps.append)
    monkeypatch.setattr(
        conditions.os, "getloadavg", lambda: [loads[min(len(sleeps), len(loads) - 1)]]
    )
    return sleeps


@pytest.mark.parametrize("will_publish, load", [(True, 0.4), (False, 6)])
def test_wait_for_idle_machine(monkeypatch, will_publish, load):
    """only a run that will publish waits for the load to fall"""
    fake_loads(monkeypatch, 6, 2, 0.4, 0.1)
    assert conditions.initial_load(will_publish) == load


def test_wait_is_bounded(monkeypatch):
    """a run that will publish gives up on a machine that stays busy"""
    sleeps = fake_loads(monkeypatch, 6)
    with pytest.raises(SystemExit, match="load average of 6.00"):
        conditions.initial_load(True)
    assert sum(sleeps) == conditions.IDLE_WAIT_S


@pytest.mark.parametrize(
    "options, cause",
    [(["--trials", "2"], "3 trials"), (["--rounds", "3"], "2000 calls"), (["--no-costs"], "costs")],
)
def test_short_run_is_refused_at_once(monkeypatch, tmp_path, options, cause):
    """options that cannot give a publishable result are refused before anything is measured"""
    monkeypatch.setattr(sys, "argv", ["bench", "--publish", "--out", str(tmp_path), *options])
    monkeypatch.delattr(measure_deployment, "measure")
    with pytest.raises(SystemExit, match=cause):
        measure_deployment.main()
