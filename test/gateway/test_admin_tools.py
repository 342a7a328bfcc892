"""The MCP admin tools, which expose erlmcp-admin commands to agents."""

import pytest

from mcp import Client, Tools

READ_ONLY_TOOLS = {
    "erlmcp_status",
    "erlmcp_explain",
    "erlmcp_timeline",
    "erlmcp_sync",
    "erlmcp_consistency",
}


def admin_tools(lab):
    """Return the names of the admin tools that a client can list."""
    client = Client("v2", lab.url)
    try:
        return {name for name in client.tools() if name.startswith("erlmcp_")}
    finally:
        client.close()


@pytest.mark.usefixtures("relaxed_timeouts")
def test_admin_tools_match_commands():
    """each admin tool returns its command's output, and invalid arguments are rejected"""
    with Tools(ERLMCP_MCP_ADMIN_TOOLS="true", ERLMCP_MCP_ADMIN_TOOLS_WRITE="true") as lab:
        client = Client("v2", lab.url)
        names = [node.name for node in lab.nodes]

        def call_tool(tool, **arguments):
            result = client.end(client.call(tool, **arguments))["result"]
            assert not result.get("isError"), result
            return result["content"][0]["text"]

        for tool, arguments in (
            ("erlmcp_status", {}),
            ("erlmcp_sync", {}),
            ("erlmcp_timeline", {"since": "1h"}),
        ):
            report = call_tool(tool, **arguments)
            assert all(name in report for name in names), report
        for tool, word in (
            ("erlmcp_explain", "erlmcp1"),
            ("erlmcp_full_sync", "ok"),
            ("erlmcp_consistency", "status => consistent"),
        ):
            report = call_tool(tool)
            assert word in report, report
        for since in ("--json", "5m /etc/passwd"):
            assert "/since" in client.text(client.call("erlmcp_timeline", since=since))
        client.close()
        assert admin_tools(lab) == READ_ONLY_TOOLS | {"erlmcp_full_sync"}


@pytest.mark.usefixtures("relaxed_timeouts")
def test_read_only_admin_tools():
    """read-only admin access lists no mutating tools"""
    with Tools(ERLMCP_MCP_ADMIN_TOOLS="true") as lab:
        assert admin_tools(lab) == READ_ONLY_TOOLS
