"""Client capabilities and the skills of upstreams: doc/concepts/catalog.md."""

import hashlib
import itertools
import json
import pathlib

import pytest

import sse
import team
from gateway import Gateway
from lab import server_path
from mcp_client import sessionless_meta

PREFIX = "io.modelcontextprotocol/"
PLAIN = {"elicitation": {}, "sampling": {}}
RICH = {
    "elicitation": {"form": {}, "url": {}},
    "sampling": {"tools": {}},
    "extensions": {
        PREFIX + "ui": {"mimeTypes": ["text/html;profile=mcp-app"]},
        "com.example/unknown": {"a": 1},
    },
}
FORM = {
    "method": "elicitation/create",
    "params": {"message": "m", "requestedSchema": {"type": "object"}},
}
URL = {
    "method": "elicitation/create",
    "params": {"mode": "url", "message": "m", "url": "https://example.com"},
}
SAMPLING = {"method": "sampling/createMessage", "params": {"messages": [], "maxTokens": 1}}
TOOLS = {**SAMPLING, "params": {**SAMPLING["params"], "tools": []}}
ANSWER = {"action": "accept"}
STATES = "session", "user", "shared", "cluster"
UPSTREAMS = {
    f"{age}-{state}": (version, state)
    for age, version in (("old", "2025-11-25"), ("new", "2026-07-28"))
    for state in STATES
}


@pytest.fixture(scope="module", name="lab")
def shared_cluster():
    servers = {
        name: {
            "command": "python3",
            "args": ["-BS", server_path("capability_server.py"), version, name],
            "state": state,
            "startupWait": 60,
            "sandbox": False,
        }
        for name, (version, state) in UPSTREAMS.items()
    }
    servers["old-shared"]["resources"] = ["*", "!skill://secret/*"]
    with Gateway(3, **servers) as lab:
        rules = pathlib.Path(lab.directory, "rules.json")
        rules.write_text(
            json.dumps(
                {
                    "rules": [
                        {"users": ["alice"], "upstreams": ["*"]},
                        {
                            "users": ["bob"],
                            "upstreams": ["new-shared"],
                            "resources": ["skill://common/*"],
                        },
                    ]
                }
            ),
            encoding="utf-8",
        )
        lab.settings.update(team.SETTINGS, ERLMCP_MCP_RULES_FILE=str(rules))
        lab.serve(*servers).wait_fully_connected()
        lab.keys = {name: team.create_key(lab.nodes[0], name) for name in ("alice", "bob")}
        yield lab


class Client(team.User):
    """Sends each request to the next node."""

    def __init__(self, lab, capabilities, session=True, name="alice", path="/mcp"):
        super().__init__(lab.nodes[0], name, key=lab.keys[name])
        self.path = path
        self.nodes = itertools.cycle(lab.nodes)
        self.meta = sessionless_meta(capabilities)
        if session:
            self.initialize(**capabilities)

    def open_connection(self):
        self.node = next(self.nodes)
        return super().open_connection()

    def ask(self, upstream, request):
        """Have the upstream send an input request. Returns the requests received, and the response's text."""
        call = {"name": f"{upstream}_ask", "arguments": request}
        received = []
        for message in sse.messages(self.post("tools/call", **call)):
            if "method" in message:
                received.append(message)
                self.respond(message, ANSWER).read()
            elif inputs := message.get("result", {}).get("inputRequests"):
                return list(inputs.values()), json.dumps(
                    self.request(
                        "tools/call",
                        **call,
                        requestState=message["result"]["requestState"],
                        inputResponses=dict.fromkeys(inputs, ANSWER),
                    )
                )
            else:
                return received, json.dumps(message)
        raise AssertionError("no response")


def test_first_list(lab):
    """a host's first list has the apps in every state, and other clients get no tools that are only for apps"""
    for name in UPSTREAMS:
        host, plain = (
            {
                tool["name"]: tool
                for tool in Client(lab, declared, path=f"/mcp/{name}").request("tools/list")[
                    "result"
                ]["tools"]
            }
            for declared in (RICH, PLAIN)
        )
        assert host["show"]["_meta"]["ui"]["resourceUri"].startswith("ui://")
        assert "refresh" in host and "refresh" not in plain and "show" in plain
    for name in "old-user", "old-shared", "old-cluster":
        assert json.loads(Client(lab, PLAIN).call(f"{name}_show")) == {"time": 12}
        assert json.loads(Client(lab, RICH).call(f"{name}_show")) == {"time": 12}
        alone = Client(lab, RICH, path=f"/mcp/{name}")
        assert alone.request("tools/call", name="show")["result"]["content"] == []


@pytest.mark.parametrize("upstream", ["old-user", "new-user", "new-shared", "new-cluster"])
def test_each_call_has_its_own_capabilities(lab, upstream):
    """one process learns the capabilities of each call, and a client receives only requests that it supports"""
    pids = set()
    for session, declared in itertools.product(
        (True, False), (PLAIN, RICH, {}, {"elicitation": {"url": {}}})
    ):
        client = Client(lab, declared, session)
        seen = json.loads(client.call(f"{upstream}_whoami"))
        pids.add(seen["pid"])
        assert seen["call"] == declared
        assert upstream != "old-user" or "url" in seen["initialize"]["elicitation"]
        for request, capability, supported in (
            (FORM, "elicitation", declared in (PLAIN, RICH)),
            (URL, "elicitation.url", "url" in declared.get("elicitation", {})),
            (SAMPLING, "sampling", declared in (PLAIN, RICH)),
            (TOOLS, "sampling", declared == RICH),
        ):
            received, response = client.ask(upstream, request)
            assert len(received) == supported, (session, declared, request)
            assert (
                "accept" in response
                if supported
                else "did not declare" in response and capability in response
            )
            if received and request is URL:
                assert ("elicitationId" in received[0]["params"]) == session
    assert len(pids) == 1 or upstream == "new-shared"


def test_url_error(lab):
    """a client that cannot act on error -32042 can read its link"""
    assert Client(lab, RICH).request("tools/call", name="old-user_login")["error"]["code"] == -32042
    for client in Client(lab, PLAIN), Client(lab, RICH, session=False):
        error = client.request("tools/call", name="old-user_login")["error"]
        assert error["code"] != -32042 and "https://example.com/login" in error["message"]


def test_completed_elicitation(lab):
    """only the client that received a link learns that its elicitation is complete"""
    first, second = Client(lab, RICH), Client(lab, RICH)
    streams = [sse.messages(client.send("GET")) for client in (first, second)]
    first.request("tools/call", name="old-user_login")
    second.ask("old-user", {**URL, "params": {**URL["params"], "elicitationId": "asked"}})
    for identifier in "unknown", "login", "asked":
        first.call("old-user_complete", elicitationId=identifier)
    for stream, identifier in zip(streams, ("login", "asked")):
        completed = next(
            message
            for message in stream
            if message["method"] == "notifications/elicitation/complete"
        )
        assert completed["params"] == {"elicitationId": identifier}


@pytest.mark.parametrize("session", [True, False])
def test_skills(lab, session):
    """skills are listed, fetched and read from their own upstream, subject to filters and access rules"""
    alice = Client(lab, {}, session)
    handshake = (
        alice.request("initialize", protocolVersion="2025-11-25", capabilities={})
        if not session
        else None
    )
    assert session or PREFIX + "skills" in handshake["result"]["capabilities"]["extensions"]
    skills = {skill["uri"]: skill for skill in alice.request("skills/list")["result"]["skills"]}
    owners = {
        f"{'' if name == 'old-session' or skill == name else f'erlmcp://{name}/'}skill://{skill}/SKILL.md": name
        for name in UPSTREAMS
        for skill in ("common", "secret", name)
        if (name, skill) != ("old-shared", "secret")
    }
    assert skills.keys() == owners.keys()
    for uri, skill in skills.items():
        if "secret" in uri or (not session and "session" in owners[uri]):
            continue
        assert alice.request("skills/get", uri=uri)["result"]["skill"] == skill
        for file in skill["resources"]:
            (contents,) = alice.request("resources/read", uri=file["uri"])["result"]["contents"]
            assert contents["uri"] == file["uri"] and contents["text"].endswith(owners[uri])
            assert (
                file["digest"] == "sha256:" + hashlib.sha256(contents["text"].encode()).hexdigest()
            )
    assert "error" in alice.request("skills/get", uri="erlmcp://old-shared/skill://secret/SKILL.md")

    bob = Client(lab, {}, session, "bob")
    for bob.path, prefix in [("/mcp", "erlmcp://new-shared/")] + [("/mcp/new-shared", "")] * (
        not session
    ):
        allowed = f"{prefix}skill://common/SKILL.md"
        assert [skill["uri"] for skill in bob.request("skills/list")["result"]["skills"]] == [
            allowed
        ]
        assert bob.request("skills/get", uri=allowed)["result"]["skill"]["uri"] == allowed
        for method in "skills/get", "resources/read":
            assert "error" in bob.request(method, uri=f"{prefix}skill://secret/SKILL.md")
