"""Official MCP clients against three nodes behind a load balancer. See also test_official_clients.py."""

import json
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from curl import CURL, WRITE, WRITE_HEADERS, curl_status_and_body
from lab import wait_until
from mcp import CONFORMANCE_SETTINGS, FIXTURES, PORT, Client, Tools, run_conformance
from mcp_client import ClientState
from scrape import Metrics
from team import User

INITIALIZE = json.dumps(ClientState().hello())


@pytest.fixture
def lab():
    with Tools() as lab:
        yield lab


def test_large_results_evict_older_ones(lab):
    """results totaling twice the session's capacity all arrive, because older ones are evicted"""
    client = Client("v1", lab.url)
    for number in range(8):
        text = client.text(client.call("write", line=str(number), steps=0, bytes=8 << 20))
        assert len(text) == 8 << 20, f"{number}: {text[:200]}"
    assert lab.written() == [str(number) for number in range(8)]
    client.close()


def test_batch(lab):
    """a 2025-03-26 batch receives a single array of responses"""

    def post(body, *args):
        done = subprocess.run(
            [*CURL, "-D", "-", *args, "-d", json.dumps(body), lab.url],
            check=True,
            stdout=subprocess.PIPE,
            text=True,
        ).stdout
        return done.split("\n\n", 1)

    def initialize(version):
        header_block, _ = post(ClientState(version).hello())
        return "-H", next(
            line for line in header_block.splitlines() if line.startswith("Mcp-Session-Id: ")
        )

    calls = [
        {"jsonrpc": "2.0", "id": 1, "method": "ping"},
        {"jsonrpc": "2.0", "method": "notifications/initialized"},
        {"jsonrpc": "2.0", "id": 2},
        {
            "jsonrpc": "2.0",
            "id": 3,
            "method": "tools/call",
            "params": {"name": "write", "arguments": {"line": "together"}},
        },
    ]
    session = initialize("2025-03-26")
    _, text = post(calls, *session)
    responses = {response["id"]: response for response in json.loads(text)}
    assert responses[1]["result"] == {} and responses[2]["error"]["code"] == -32600, responses
    assert responses[3]["result"]["content"][0]["text"] == "done" and len(responses) == 3, responses
    header_block, _ = post([calls[1]], *session)
    assert " 202 " in header_block.splitlines()[0], header_block
    header_block, text = post(calls, *initialize("2025-06-18"))
    assert (
        " 400 " in header_block.splitlines()[0] and "only in MCP 2025-03-26" in text
    ), header_block


def test_call_journals_are_not_reported_as_sessions(lab):
    node = lab.nodes[0]
    for user in (User(node, "alice").initialize(), User(node, "bob")):
        for _ in range(3):
            assert user.call("write", steps=1) == "done"
    metrics = Metrics(node)
    assert metrics.value("erlmcp_limit_in_use", limit="sessions") > 3
    assert metrics.value("erlmcp_sessions") == 1 and node.wait_status()["store"]["sessions"] == 1
    wait_until(
        lambda: [member["report"]["sessions"] for member in node.wait_status()["members"]]
        == [1, 1, 1],
        30,
        "each member reports one session",
    )


def test_sessions_conform():
    """the official 2025-11-25 conformance suite passes with round-robin balancing"""
    with Tools(tools=FIXTURES, **CONFORMANCE_SETTINGS["2025-11-25"]) as lab:
        run_conformance(lab, "2025-11-25")


def test_session_deletion_is_cluster_wide(lab):
    """after DELETE on one node, every node immediately returns 404"""
    urls = [f"http://{lab.fabric.address(node.host)}:{PORT}/mcp" for node in lab.nodes]
    ping = '{"jsonrpc":"2.0","id":1,"method":"ping"}'
    for _ in range(20):
        header_block = subprocess.run(
            [*CURL, "-D", "-", "-o", "/dev/null", "-d", INITIALIZE, urls[0]],
            check=True,
            stdout=subprocess.PIPE,
            text=True,
        ).stdout
        session = next(
            line for line in header_block.splitlines() if line.startswith("Mcp-Session-Id: ")
        )

        def code(url, *args, named=session):
            return curl_status_and_body("-H", named, *args, url)[0]

        assert [code(url, "-d", ping) for url in urls] == ["200"] * 3
        assert code(urls[1], "-X", "DELETE") == "200"
        assert [code(url, "-d", ping) for url in urls] == ["404"] * 3


def test_sessionless_request_is_deduplicated(lab):
    """a sessionless request sent to several nodes with one Idempotency-Key runs once, and all return its result"""
    urls = [f"http://{lab.fabric.address(node.host)}:{PORT}/mcp" for node in lab.nodes]
    args = [*WRITE_HEADERS, "-d", WRITE]
    with ThreadPoolExecutor() as pool:
        output = list(
            pool.map(
                lambda url: curl_status_and_body("-H", "Idempotency-Key: one", *args, url), urls
            )
        )
    output.append(curl_status_and_body("-H", "Idempotency-Key: one", *args, urls[0]))
    assert all(code == "200" and "done" in body for code, body in output), output
    assert lab.written() == ["kept"], lab.written()
    assert curl_status_and_body("-H", "Idempotency-Key: two", *args, urls[0])[0] == "200"
    assert lab.written() == ["kept", "kept"], "a request with a different key must run"
    assert curl_status_and_body("-H", b"Idempotency-Key: \xff", *args, urls[0])[0] == "400"


def test_session_limit_per_principal():
    """a principal at its session limit is rejected without affecting other requests"""
    with Tools(ERLMCP_PRINCIPAL_SESSIONS_MAX="3") as lab:
        node = lab.nodes[0]
        wait_until(
            lambda: {"principal_sessions": 3}.items()
            <= {limit["name"]: limit["limit"] for limit in node.wait_status()["limits"]}.items(),
            30,
            "the limit applies",
        )
        output = [curl_status_and_body("-d", INITIALIZE, lab.url) for _ in range(5)]
        assert [code for code, _ in output] == ["200"] * 3 + ["429"] * 2, output
        assert "too many sessions of this principal" in output[-1][1], output
        code, body = curl_status_and_body(*WRITE_HEADERS, "-d", WRITE, lab.url)
        assert code == "200" and "done" in body and lab.written() == ["kept"], (code, body)
        # A session created from Erlang has no principal, so MCP clients cannot access it.
        created = node.eval_with_retries(
            'begin {ok, S} = erlmcp_session:create(x, #{protocol_version => <<"2025-11-25">>}), S end.'
        )
        session = f"Mcp-Session-Id: {created.strip('<>').strip(chr(34))}"
        assert curl_status_and_body("-H", session, "-X", "DELETE", lab.url)[0] == "404"
        assert node.eval_with_retries("erlmcp_session:count().") == "5"
