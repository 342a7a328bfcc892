"""`erlmcp validate` reports settings that do not mean what they seem to."""

import http.server
import json
import pathlib
import re
import threading

import pytest

from gateway import Gateway, rewrite
from host import KERNEL_ABI
from http_upstream import HttpUpstream
from oauth_servers import AuthorizationServer, ProtectedUpstream
from sign_in_cluster import SignInCluster

URL = "https://mcp.example.com/mcp"
CLIENT = {
    "tokenUrl": "https://id.example.com/token",
    "clientId": "app",
    "clientSecret": "hush-hush",
}
ISSUER = {"issuer": "https://id.example.com"}


def oauth(**options):
    return {"url": URL, "oauth": {**CLIENT, **options}}


def per_user(**env):
    return {"command": "x", "state": "user", "env": env}


def sandboxed(**entry):
    return {"command": "x", "sandbox": True, **entry}


# An entry, part of its report, and the keys that fix it. DIR is a directory that test_entries() fills.
ENTRIES = {
    "issuer_in_client_credentials": (oauth(**ISSUER), 'remove "issuer"', oauth()),
    "token_url_in_login": (
        oauth(**ISSUER),
        'add "authorizationUrl"',
        oauth(**ISSUER, authorizationUrl="https://id.example.com/a"),
    ),
    "false_parameter": (
        oauth(params={"cache": False}),
        'write "false"',
        oauth(params={"cache": "false", "other": None}),
    ),
    "reserved_parameter": (
        oauth(params={"response_type": "token"}),
        "parameter response_type",
        oauth(),
    ),
    "fractional_parameter": (
        oauth(params={"version": 1.5}),
        "must be a string",
        oauth(params={"version": "1.5"}),
    ),
    "unknown_transport": ({"url": URL, "type": "ssse"}, 'write "http" or "sse"', {"type": "sse"}),
    "unknown_type": ({"command": "x", "type": "websocket"}, 'write "stdio"', {"type": "local"}),
    "lowercase_bearer": (
        {"url": URL, "headers": {"Authorization": "bearer $UNSET_TOKEN"}},
        "not set on this node: UNSET_TOKEN",
        {"headers": {"Authorization": "bearer $HOME"}},
    ),
    "spaces_in_header": (
        {"url": URL, "headers": {"X Api Key": "hush-hush"}},
        "without spaces",
        {"headers": {"X-Api-Key": "hush-hush"}},
    ),
    "spaces_in_filter": (
        {"url": URL, "tools": ["! del*"]},
        "write the name without them",
        {"tools": ["!del*"]},
    ),
    "list_in_filter": (
        {"url": URL, "disabledTools": ["a, b"]},
        "a string of its own",
        {"disabledTools": ["a", "b"]},
    ),
    "parameter_name": (oauth(params={"a/b": "c"}), "not a valid parameter name", oauth()),
    "ignored_option": (
        oauth(authMethod="post"),
        "client_secret_post",
        oauth(authMethod="client_secret_post"),
    ),
    "client_without_issuer": (
        {"url": URL, "oauth": {"clientId": "app"}},
        'requires "issuer"',
        {"oauth": {"clientId": "app", **ISSUER}},
    ),
    "protocol_header": (
        {"url": URL, "headers": {"MCP-Protocol-Version": "2025-03-26"}},
        "remove it",
        {"headers": {"X-A": "b"}},
    ),
    "two_authorizations": (
        {**oauth(), "headers": {"Authorization": "Bearer hush-hush"}},
        'ignoring "Authorization"',
        {"headers": {}},
    ),
    "secrets_key": (
        {**per_user(A="${user:secret}"), "secrets": ["A"]},
        "must be an object",
        {"secrets": {}},
    ),
    "uppercase_address": (
        per_user(A="${user:file:DIR/old}"),
        "copy it to ann%3Db@example.com",
        per_user(A="${user:file:DIR/new}"),
    ),
    "relative_directory": (
        per_user(A="${user:file:old}"),
        "copy it to ann",
        per_user(A="${user:file:new}"),
    ),
    "per_user_proxy": (
        sandboxed(**per_user(HTTPS_PROXY="http://${user:name}:hush-hush@localhost:3128")),
        '"127.0.0.1:3128" to sandbox.network',
        {"sandbox": {"network": ["default", "127.0.0.1:3128"]}},
    ),
    "per_user_path": (
        sandboxed(**per_user(PATH="DIR/${user:name}/bin")),
        "to sandbox.read",
        {"sandbox": {"read": ["DIR/new"]}},
    ),
    "link_in_cwd": (sandboxed(cwd="DIR/shared/link/."), "link's target", {"cwd": "DIR/link"}),
    "replaceable_program": (
        sandboxed(command="DIR/shared/link/x"),
        "users of writer can replace",
        {"command": "DIR/new/x"},
    ),
}


def problems(lab, *options, **settings):
    output = lab.nodes[0].shell("erlmcp", "validate", "--json", *options, **settings).stdout
    assert "hush" not in output
    return [
        "{severity}: {message}; {suggestion}".format(**problem)
        for problem in json.loads(output)["problems"]
    ]


def check_reported(lab, text, *options, **settings):
    """Check that the servers and settings cause exactly one report, which has the text."""
    empty = pathlib.Path(lab.directory, "empty.json")
    empty.write_text('{"mcpServers": {}}')
    unrelated = problems(lab, ERLMCP_MCP_SERVERS_FILE=str(empty))
    added = [problem for problem in problems(lab, *options, **settings) if problem not in unrelated]
    assert len(added) == 1, added
    assert text in added[0]


@pytest.mark.parametrize("name", ENTRIES)
def test_entries(name):
    """a misleading entry is reported until it is fixed"""
    with SignInCluster(provider=False) as lab:
        entry, text, fix = json.loads(json.dumps(ENTRIES[name]).replace("DIR", lab.directory))
        if "sandbox" in entry and KERNEL_ABI < 1:
            pytest.skip("needs Landlock")
        top = pathlib.Path(lab.directory)
        for path in (
            "old/Ann%3Db@Example.com",
            "new/Ann%3Db@Example.com",
            "new/ann%3Db@example.com",
            "new/Bob",
            "shared/file",
        ):
            (top / path).parent.mkdir(exist_ok=True)
            (top / path).write_text("hush-hush")
        for path in "link", "shared/link":
            (top / path).symlink_to(top / "new")
        writer = sandboxed(sandbox="sandbox" in entry and {"write": ["shared"]})
        unrelated = problems(lab)
        rewrite(lab, server=entry, writer=writer)
        check_reported(lab, text)
        rewrite(lab, server={**entry, **fix}, writer=writer)
        assert problems(lab) == unrelated


def test_settings():
    """literal values are reported in a cluster without a secrets key"""
    with Gateway(3) as lab, SignInCluster(
        3, provider=False, server=per_user(TOKEN="hush-hush")
    ) as encrypted:
        rewrite(lab, server=per_user(TOKEN="hush-hush"), other=per_user(TOKEN="${HOME}"))
        check_reported(lab, "use ${VARIABLES} or set secrets_key_file")
        rewrite(lab, server=per_user(TOKEN="${TOKEN}"))
        assert "literal" not in str(problems(lab, TOKEN="hush-hush") + problems(encrypted))


def test_authorization_servers():
    """only --online contacts upstreams, and it gives the line to add for each endpoint on another host"""
    with ProtectedUpstream(
        host="127.0.0.2"
    ) as notes, AuthorizationServer() as server, HttpUpstream() as public, SignInCluster(
        provider=False
    ) as lab:

        def configure(**entry):
            rewrite(lab, notes={"url": notes.url, **entry}, public={"url": public.url})

        unrelated = problems(lab)
        configure()
        assert (
            "add --online" in lab.nodes[0].run("erlmcp", "validate").stdout and not notes.received
        )
        assert problems(lab, "--online") == unrelated
        check_reported(lab, "fetch_allowed_networks", "--online", ERLMCP_FETCH_ALLOWED_NETWORKS="")
        for document, change, named, key, value in (
            (
                notes.metadata,
                {"token_endpoint": server.issuer + "/token"},
                {},
                "issuer",
                notes.issuer,
            ),
            (
                notes.metadata,
                {"authorization_endpoint": server.url},
                {"issuer": notes.issuer},
                "authorizationUrl",
                server.url,
            ),
            (
                notes.resource_metadata,
                {"authorization_servers": [server.issuer]},
                {},
                "issuer",
                server.issuer,
            ),
        ):
            document.update(change)
            configure(**named and {"oauth": named})
            check_reported(lab, f'"{key}": "{value}" in "oauth"', "--online")
            configure(oauth={**named, key: value})
            assert problems(lab, "--online") == unrelated
        configure(headers={"Authorization": "Bearer hush-hush"})
        assert problems(lab, "--online") == unrelated
        configure(url="http://127.0.0.1:1/hush")
        check_reported(lab, "cannot check", "--online")
        assert not notes.counts and not server.counts, "no client is registered"


def test_upstreams_are_asked_concurrently():
    """--online asks several upstreams at once, and reports each of many in the file's order"""
    together = threading.Barrier(8)
    names = [f"server{number:02}" for number in range(5 * together.parties)]

    class Unavailable(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            together.wait(60)
            self.send_error(503)

    class Server(http.server.ThreadingHTTPServer):
        request_queue_size = len(names)

    with Server(("127.0.0.1", 0), Unavailable) as server, SignInCluster(provider=False) as lab:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}/mcp"
        rewrite(lab, **{name: {"url": url} for name in names})
        report = lab.nodes[0].run("erlmcp", "validate", "--online").stdout
        server.shutdown()
    assert re.findall(r"(server\d+): cannot check.* is unavailable", report) == names


# A comment lists the errors on its line. No variable that starts with UNSET has a value.
MARKED_FILES = {
    "servers": """{"mcpServers": {
  "similar_names": {
    "command": "x",
    "cwd": "${PATH}",
    "env": {"A": "b",
            "UNSET_PATH": "${UNSET_PATH}"}}, // unresolved
  "unset_url": {
    "url": "${UNSET_URL}", // unresolved
    "timeout": "30s", // invalid
    "headers": {"A": "Bearer ${UNSET_A}", // unresolved
                "B": "${UNSET_B} ", // unresolved invalid
                "C": "${UNSET_C}${UNSET_D}"}, // unresolved unresolved
    "forwardHeaders": ["X-A",
                       "Cookie"], // invalid
    "policy": {"url": "htp://${UNSET_HOST}/", // unresolved invalid
               "timeout": 99}}, // invalid
  "only_unset": {
    "url": "https://${UNSET_HOST}:${UNSET_PORT}/mcp", // unresolved unresolved
    "clientCertFile": "${UNSET_CERT}", // unresolved
    "oauth": {"tokenUrl": "${UNSET_URL}", // unresolved
              "authMethod": "${UNSET_METHOD}", // unresolved
              "clientId": "app",
              "clientSecret": "${UNSET_SECRET}"}}, // unresolved
  "options": {
    "url": "https://mcp.example.com/mcp",
    "oauth": {"tokenUrl": "${UNSET_URL}", // unresolved
              "authMethod": "basic", // invalid
              "params": {"a": "${UNSET_A}", // unresolved
                         "state": "b"}}}, // invalid
  "per_user": {
    "command": "${UNSET_PROGRAM}", // unresolved
    "args": ["a",
             "${UNSET_A}${user:name}"], // unresolved invalid
    "state": "shared", // invalid
    "env": {"KEY": "${UNSET_KEY}", // unresolved
            "WHO": "${user:nme}"}, // invalid
    "pins": {"file": "no-such-file"}}, // invalid
  "typos": {
    "kommand": "x", // invalid
    "cwd": [], // invalid
    "memory": "1G"}, // invalid
  "zed": {"command": {
    "path": "x",
    "env": {"A": []}}}, // invalid
  "number": 1 // invalid
 },
 "disabledTools": ["a"], // invalid
 "toolSets": {"set": {
   "instruction": "", // invalid
   "upstreams": {"typos": {"tools": ["a",
                                     "["], // invalid
                           "prefix": 1}, // invalid
                 "absent": {}}}} // invalid
}""",
    "rules": """{"rule": [], // invalid
 "groups": {"a": ["ann",
                  "cy, di", // invalid
                  1], // invalid
            "b": "bob"}, // invalid
 "rules": [
  {"users": ["*"], "upstreams": ["*"]},
  {"user": ["bob"], // invalid
   "upstreams": ["a",
                 "[", // invalid
                 ""], // invalid
   "operator": "yes"}, // invalid
  {"users": ["*",
             "!eve, !mal"], // invalid
   "groups": ["CN=dev,OU=people"],
   "upstreams": ["a,b"], // invalid
   "resources": ["geo:1,2",
                 "!a:b, !a:c"]}, // invalid
  {"users": ["Doe\\\\, Jo", "[a,b]"], "upstreams": ["*"], "tools": ["t"],
   "arguments": {"properties": {"a": {"format": "uri"}, "b": {"pattern": "(["}}}}, // invalid invalid
  {"upstreams": ["*"]} // invalid
]}""",
    "tools": """{"tool": {}, // invalid
 "prompt": {}, // invalid
 "tools": {
  "a": {"inputSchema": {"type": "object"},
        "command": ["true",
                    1], // invalid
        "env": {"A": 1}, // invalid
        "timeout": 0, // invalid
        "memorx": 1}, // invalid
  "schema": {"command": ["true"],
             "description": 1, // invalid
             "inputSchema": {"type": "array"}}, // invalid
  "b": 1 // invalid
}}""",
}


def errors_of_file(lab, kind, text):
    """Return the sorted lines and kinds of the errors in a servers, rules or tools file."""
    path = pathlib.Path(lab.directory, f"checked-{kind}.json")
    path.write_text(text, encoding="utf-8")
    done = lab.nodes[0].run("erlmcp", "validate", "--json", f"--mcp-{kind}-file", str(path))
    assert done.returncode == 78, done.stdout + done.stderr
    return sorted(
        (problem["line"] or 0, "unresolved" if problem["unresolved"] else "invalid")
        for problem in json.loads(done.stdout)["problems"]
        if problem["severity"] == "error"
    )


def test_mistakes_in_other_files():
    """each malformed line of an envFile and another encoding are invalid; a missing file is not"""
    with SignInCluster(provider=False) as lab:
        pathlib.Path(lab.directory, "lines").write_text("a: 1\nB=1\nc\n[d]\nE='1\n")
        pathlib.Path(lab.directory, "latin1").write_bytes(b"A=caf\xe9")
        text = """{"mcpServers": {
          "a": {"command": "x", "envFile": "lines"},
          "b": {"command": "x", "envFile": "latin1"},
          "c": {"command": "x", "env": {"A": "${file:latin1}"}},
          "d": {"url": "https://a.example.com", "tokenFile": "${workspaceFolder}/latin1"},
          "e": {"command": "x", "envFile": "absent"}}}"""
        expected = [(line, "invalid") for line in (2, 2, 2, 2, 3, 4, 5)] + [(6, "unresolved")]
        assert errors_of_file(lab, "servers", text) == expected


def test_messages_name_the_cause():
    """a backslash is not taken for a comma, nor a group for a key of a rule"""
    with SignInCluster(provider=False) as lab:
        path = pathlib.Path(lab.directory, "mistake.json")
        for text, cause in (
            ('{"rules": [{"name": "C:\\Users"}]}', "double each backslash"),
            ('{"rules": [], "groups": {"dev": "carl"}}', '"dev" must be an array'),
        ):
            path.write_text(text)
            assert cause in "".join(problems(lab, "--mcp-rules-file", str(path)))


@pytest.mark.parametrize("kind", MARKED_FILES)
def test_all_errors_at_their_lines(kind):
    """one run reports every error of a file at its own line, and an unset variable hides none"""
    expected = sorted(
        (number, word)
        for number, line in enumerate(MARKED_FILES[kind].splitlines(), 1)
        for word in re.findall(r"\b(?:unresolved|invalid)\b", line)
    )
    with Gateway() as lab:
        assert errors_of_file(lab, kind, MARKED_FILES[kind]) == expected


def test_many_servers():
    """the mistake after 10,000 servers is found, although each lacks a variable and has a warning"""
    entries = [f'"s.{number}": {{"command": "${{UNSET}}", "note": 1}},' for number in range(10000)]
    text = "\n".join(['{"mcpServers": {', *entries, '"last": {"command": 1}}}'])
    with Gateway() as lab:
        errors = errors_of_file(lab, "servers", text)
    assert errors[-1] == (10002, "invalid")
    assert errors[0] == (0, "invalid"), "it says that the list is cut short"
