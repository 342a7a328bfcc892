"""Bursts of notifications arrive whole, and the links of a result are edited in its text."""

import itertools
import json

import pytest

import sse
import team
from catalog import upstream
from gateway import Gateway

LOGS = 4000  # of 1 kB, which is four times what waits for a journal
READ = {"name": "read", "inputSchema": {"type": "object"}, "annotations": {"readOnlyHint": True}}


@pytest.fixture(scope="module", name="lab")
def start_cluster():
    servers = {
        name: upstream(name, [READ, "write"], {"state": "user"}, resources=["doc://same"])
        for name in ("a", "b")
    }
    with Gateway(3, **servers) as lab:
        lab.settings.update(team.SETTINGS)
        yield lab.serve("a", "b")


@pytest.mark.parametrize("tool", ["a_read", "a_write"])
@pytest.mark.parametrize("has_session", [True, False])
@pytest.mark.parametrize("count", [3, LOGS])
def test_burst_of_logs(lab, tool, has_session, count):
    """every log message precedes the result, in order, at the owner and at the other nodes"""
    client = team.User(lab.nodes[0], "alice")
    meta = {"io.modelcontextprotocol/logLevel": "error"}
    if has_session:
        client.initialize()
        meta = {}
    for node in lab.nodes:
        response = client.at(node).post(
            "tools/call", name=tool, arguments={"logs": count}, _meta=meta
        )
        *logs, last = sse.messages(response)
        assert "result" in last
        assert [int(log["params"]["data"]) for log in logs] == list(range(count))


def test_links_and_pages_in_any_order(lab):
    """whichever items are removed or qualified, the others and the rest of the result are kept"""
    client = team.User(lab.nodes[0], "alice").initialize()
    text = {"type": "text", "text": '"uri": "doc://same"'}
    embedded = {"type": "resource", "resource": {"text": "", "uri": "doc://same"}}
    qualified = {"type": "resource", "resource": {"text": "", "uri": "erlmcp://b/doc://same"}}
    page = {"type": "resource_link", "uri": "ui://page", "resource": {"uri": "doc://same"}}
    rest = {"structuredContent": {"content": [page]}, "isError": False}
    for items in itertools.product([text, embedded, page], repeat=3):
        result = json.dumps({"content": items, **rest})
        response = client.request("tools/call", name="b_read", arguments={"result": result})
        kept = [qualified if item is embedded else item for item in items if item is not page]
        assert response["result"] == {"content": kept, **rest}
