"""Programs with short-lived credentials: oauth_keep_sign_in, and client assertions for upstreams."""

import json
import os
import re
import time
import urllib.request
import uuid

import pytest

import guides
import team
from audit import Audited
from connection_cluster import Person
from gateway import Gateway
from http_upstream import Handler, HttpUpstream
from identity_provider import Script
from lab import WAIT_TIMEOUT_S, server_path, wait_until
from login_client import Client
from mcp import PORT
from oauth_servers import OpenIdProvider, ProtectedUpstream
from sign_in_cluster import SignInCluster, write_private

GUIDE, SECTION = "guides/authentication.md", "Programs with short-lived tokens"
RULES = {
    "groups": {"contractors": ["carl"]},
    "signIn": ["group:dev", "group:contractors", "domain:example.com"],
    "rules": [{"users": ["alice", "agent", "leaver"], "upstreams": ["*"]}],
}


class Cluster(Audited, SignInCluster):
    def as_program(self, node=0, **claims):
        """Return a client with a JWT of the provider that people sign in with."""
        name = claims.get("preferred_username", "agent")
        defaults = {
            "iss": self.provider.issuer,
            "aud": self.public_url + "/mcp",
            "sub": f"client-{name}",
            "preferred_username": name,
            "scope": "mcp",
            "exp": int(time.time()) + 3600,
        }
        return team.User(self.nodes[node], name, self.provider.sign(defaults | claims))

    def person(self, name):
        self.provider.claims[name] = {"preferred_username": name, "groups": ["dev"]}
        return Client(self, name).redeem()


def settings_for_programs(lab):
    return {
        "ERLMCP_OAUTH_ISSUER": lab.provider.issuer,
        "ERLMCP_OAUTH_RESOURCE": lab.public_url + "/mcp",
        "ERLMCP_OAUTH_USER_CLAIM": "preferred_username",
        "ERLMCP_OAUTH_REQUIRED_SCOPES": "mcp",
        "ERLMCP_OAUTH_KEEP_SIGN_IN": "true",
    }


@pytest.fixture(scope="module", name="lab")
def start_cluster():
    """Both methods use one issuer and one claim, which by default makes equal names one user."""
    server = {"command": "python3", "args": [server_path("env_server.py")], "state": "user"}
    with Cluster(
        3,
        who={**server, "sandbox": False, "env": {"WHO": "${user:name}"}},
        personal={**server, "sandbox": False, "env": {"TOKEN": "${user:secret}"}},
    ) as lab:
        del lab.settings["ERLMCP_OIDC_ALLOW"]
        lab.settings.update(
            ERLMCP_MCP_RULES_FILE=write_private(f"{lab.directory}/rules", json.dumps(RULES)),
            ERLMCP_OIDC_USER_CLAIM="preferred_username",
            **settings_for_programs(lab),
        )
        yield lab.enable_audit().serve()


def refusal(client):
    response = client.post("tools/list")
    assert response.status == 401
    return response.read().decode()


def test_people_and_programs(lab):
    """a login and a JWT work side by side, each with its own rules, audit records and blocks"""
    alice = lab.person("alice").refresh()
    assert alice.user(lab.nodes[1]).call("who_env").startswith("alice")
    assert lab.as_program().call("who_env").startswith("agent")
    lab.wait_record(user="agent", tool="env", outcome="ok")
    assert lab.as_program(preferred_username="other").request("tools/list")["result"]["tools"] == []
    assert lab.as_program(scope="other").post("tools/list").status == 403
    assert "another resource" in refusal(lab.as_program(aud="another-app"))

    lab.nodes[0].admin("user", "block", "agent")
    assert lab.as_program(node=2).post("tools/list").status == 403
    assert alice.statuses() == {200}
    lab.nodes[0].admin("user", "unblock", "agent")


def test_program_is_never_a_person(lab):
    """a JWT gets no name or subject of a person, and thus none of their secrets"""
    alice = lab.person("alice")
    browser = alice.browser
    assert browser.submit(browser.open("/account"), "Save", secret="alices-secret").status == 200
    assert "alices-secret" in alice.user(lab.nodes[0]).call("personal_env")
    team.create_key(lab.nodes[0], "holder")
    for node in range(len(lab.nodes)):
        assert "of a person" in refusal(lab.as_program(node, preferred_username="alice"))
        assert "of a person" in refusal(lab.as_program(node, sub="id-of-alice"))
        assert "of an API key's holder" in refusal(
            lab.as_program(node, preferred_username="holder")
        )
        for name in "carl", "new@example.com":
            assert "reserves for a person" in refusal(lab.as_program(node, preferred_username=name))
    wait_until(
        lambda: "API key's holder: revoke"
        in lab.nodes[0].admin("calls", "--outcome", "unauthenticated").text,
        WAIT_TIMEOUT_S,
        "the audit log has the advice",
    )


def test_removal_grants_nothing():
    """a removed person's JWT stays rejected if its issuer differs from that of sign-in by a slash"""
    with Cluster(1) as lab:
        issuer = lab.provider.issuer + "/"
        lab.settings.update(
            settings_for_programs(lab),
            ERLMCP_OAUTH_ISSUER=issuer,
            ERLMCP_OAUTH_JWKS_URI=issuer + "jwks",
            ERLMCP_OIDC_USER_CLAIM="preferred_username",
        )
        lab.serve().person("alice")
        assert lab.as_program(iss=issuer).post("tools/list").status == 200
        disguised = lab.as_program(iss=issuer, sub="id-of-alice")
        assert "of a person" in refusal(disguised)
        lab.nodes[0].admin("user", "remove", "alice")
        assert disguised.post("tools/list").status == 403


def test_program_inherits_nothing():
    """a program with the name of a former key holder gets none of their stored credentials"""
    server = {"command": "python3", "args": [server_path("env_server.py")], "state": "user"}
    personal = {**server, "sandbox": False, "env": {"TOKEN": "${user:secret}"}}
    with ProtectedUpstream() as notes, OpenIdProvider() as provider, Cluster(
        1, provider=False, notes={"url": notes.url}, personal=personal
    ) as lab:
        (node,) = lab.serve("notes", "personal").nodes
        alice = Person(lab, "alice")
        alice.connect("notes")
        page = alice.browser.open("/account")
        assert alice.browser.submit(page, "Save", secret="alices-secret").status == 200
        node.admin("key", "revoke", alice.key)
        node.stop()
        lab.provider = provider
        lab.use_provider(provider.issuer)
        lab.settings.update(settings_for_programs(lab))
        lab.serve("notes", "personal")
        program = lab.as_program(preferred_username="alice")
        for tool in "personal_env", "notes_connect", "notes_whoami":
            assert "a program cannot" in str(program.request("tools/call", name=tool))
        requests = len(notes.requests)
        program.request("tools/list")
        assert "a program cannot" in str(program.request("tools/call", name="notes_whoami"))
        assert len(notes.requests) == requests


def test_node_without_the_setting():
    """a node that has yet to be restarted with the setting also treats a JWT as a program's"""
    personal = {
        "command": "${PYTHON:-python3}",
        "args": [server_path("env_server.py")],
        "state": "user",
        "sandbox": False,
        "env": {"TOKEN": "${user:secret}"},
    }
    with OpenIdProvider() as provider, Cluster(3, provider=False, personal=personal) as lab:
        entry = lab.serve("personal").nodes[0]
        alice = Person(lab, "alice")
        page = alice.browser.open("/account")
        assert alice.browser.submit(page, "Save", secret="alices-secret").status == 200
        entry.admin("key", "revoke", alice.key)
        entry.stop()
        lab.provider = provider
        lab.use_provider(provider.issuer)
        # The server cannot start on this node, so calls are placed on the others.
        entry.settings.update(settings_for_programs(lab), PYTHON="/bin/false")
        entry.start()
        lab.wait_serving()
        wait_until(
            lambda: entry.log.grep("MCP server personal: .*exit"),
            WAIT_TIMEOUT_S,
            "the server fails on that node",
        )
        for number in range(3):
            program = lab.as_program(preferred_username="alice", sub=f"client-{number}")
            assert "a program cannot" in str(program.request("tools/call", name="personal_env"))


def test_assertion_needs_a_known_recipient():
    """without an issuer, the upstream's own authorization server does not get the assertion"""
    oauth = {
        "params": {"client_assertion": "workload-token"},
        "tokenParams": {"client_assertion": "workload-token", "audience": "notes"},
    }
    with ProtectedUpstream() as notes, SignInCluster(
        1, provider=False, notes={"url": notes.url, "oauth": oauth}
    ) as lab:
        Person(lab.serve("notes"), "alice").connect("notes")
        assert "audience" in str(notes.requests)
        assert "workload-token" not in str(notes.requests)
        assert lab.nodes[0].log.grep('ignoring "client_assertion"')


def test_person_takes_a_name_back(lab):
    """a program loses a name, and its open stream, when a person signs in with it"""
    program = lab.as_program(node=1, preferred_username="late").initialize()
    stream = program.send("GET")
    assert stream.status == 200
    assert lab.person("late").statuses() == {200}
    stream.read()
    assert "of a person" in refusal(program)


def test_instance_stops_with_its_login(lab):
    """a person's instance stops when their last login ends, and a program's keeps running"""
    leaver = lab.person("leaver")
    assert leaver.user(lab.nodes[0]).call("who_env").startswith("leaver")
    assert lab.as_program().call("who_env").startswith("agent")
    stopped = "who: stopping an instance because its user has lost access"
    assert not any(node.log.grep(stopped) for node in lab.nodes)
    leaver.post("/oauth/revoke", None, token=leaver.tokens["refresh_token"])
    wait_until(
        lambda: sum(len(re.findall(stopped, node.log.text())) for node in lab.nodes) == 1,
        WAIT_TIMEOUT_S,
        "one instance stops",
    )


@pytest.mark.parametrize(
    "unset, advice",
    [
        ("ERLMCP_OAUTH_(?!KEEP)", "oauth_issuer is not set"),
        ("ERLMCP_(ACCOUNT|OIDC)_", "sign-in is off"),
    ],
)
def test_setting_needs_both_methods(lab, unset, advice):
    """validate rejects oauth_keep_sign_in without JWTs or without sign-in"""
    removed = [f"-u{name}" for name in lab.settings if re.match(unset, name)]
    done = lab.nodes[0].shell("env", *removed, "erlmcp", "validate")
    assert done.returncode != 0
    assert advice in done.stdout + done.stderr


def test_warning_without_scopes(lab):
    """validate warns if nothing keeps people's own tokens out"""
    node = lab.nodes[0]
    assert "anyone who can get" not in node.shell("erlmcp", "validate").stdout
    done = node.shell("env", "-uERLMCP_OAUTH_REQUIRED_SCOPES", "erlmcp", "validate")
    assert "anyone who can get" in done.stdout


def test_guide(tmp_path):
    """the guide's program gets a token from oidc-provider and is served, beside a person"""
    with SignInCluster(1) as lab, Script("identity_provider.mjs") as provider:
        issuer, node = provider.read()["issuer"], lab.nodes[0]

        def moved(text):
            return (
                text.replace("https://login.example.com", issuer)
                .replace("curl -si https://mcp.example.com", f"curl -si http://{address}:{PORT}")
                .replace("https://mcp.example.com", lab.public_url)
            )

        address = lab.fabric.address(node.host)
        (settings,) = guides.blocks(GUIDE, "sh", SECTION)
        lab.settings.update(line.split("=") for line in moved(settings).splitlines())
        assert Client(lab.serve(), "alice").redeem().statuses() == {200}
        transcript = guides.Transcript()
        script = transcript.excerpt(GUIDE, "Setting up API keys", "cat >", "cat >")
        script += moved(transcript.excerpt(GUIDE, SECTION, "token=", "token="))
        done = node.shell(
            "bash", "-ec", f"cd {tmp_path}\n{script}", CLIENT_SECRET="secret-of-the-program"
        )
        assert done.returncode == 0, done
        transcript.check(done.stdout)
        wait_until(
            lambda: "nightly-report" in node.admin("user", "list").text,
            WAIT_TIMEOUT_S,
            "the program is listed under its name",
        )


class TokenHandler(Handler):
    """Accepts any bearer token that is not in the server's `expired`."""

    def do_POST(self):
        token = self.headers["Authorization"].removeprefix("Bearer ")
        self.server.tokens = {token} - self.server.expired
        super().do_POST()


def register_workload(provider):
    """Return the ID of a new client whose assertions are signed with the provider's own key."""
    metadata = {
        "token_endpoint_auth_method": "private_key_jwt",
        "jwks": json.load(urllib.request.urlopen(provider.issuer + "/jwks")),
        "grant_types": ["client_credentials"],
        "response_types": [],
    }
    request = urllib.request.Request(
        provider.issuer + "/reg",
        json.dumps(metadata).encode(),
        {"Content-Type": "application/json"},
    )
    return json.load(urllib.request.urlopen(request))["client_id"]


def test_client_assertion_rotates():
    """an upstream's token is renewed with the assertion that is in the file then, in one session"""
    with HttpUpstream(secret="required") as web, Gateway() as lab, Script(
        "identity_provider.mjs"
    ) as provider:
        web.RequestHandlerClass, web.expired = TokenHandler, set()
        provider.issuer = provider.read()["issuer"]
        client, path = register_workload(provider), os.path.join(lab.directory, "assertion")

        def rotate():
            claims = {"iss": client, "sub": client, "aud": provider.issuer, "jti": uuid.uuid4().hex}
            signed = provider.send(sign={**claims, "exp": int(time.time()) + 600})["token"]
            write_private(path, signed)
            return signed

        (example,) = guides.blocks(GUIDE, "json", "Authenticating to HTTP upstreams")
        for old, new in {
            "https://reports.example.com/mcp": web.url,
            "https://login.example.com": provider.issuer,
            "/run/workload/token": path,
            '"gateway"': json.dumps(client),
        }.items():
            example = example.replace(old, new)
        write_private(lab.file, example)
        assertions = [rotate()]
        lab.settings.update(team.SETTINGS)
        alice = team.User(lab.serve("reports").nodes[0], "alice").initialize()
        assert alice.call("reports_remember", word="a") == "a"

        assertions.append(rotate())
        wait_until(
            lambda: lab.log.grep("reloaded a changed credential file"),
            WAIT_TIMEOUT_S,
            "the file is reloaded",
        )
        web.expired |= web.tokens
        wait_until(
            lambda: "a b"
            in str(alice.request("tools/call", name="reports_remember", arguments={"word": "b"})),
            WAIT_TIMEOUT_S,
            "a call succeeds with a new token",
        )
        assert provider.send()["grants"] == {"client_credentials": 2}
        assert not any(assertion in lab.log.text() for assertion in assertions)
