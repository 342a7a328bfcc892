"""`erlmcp validate`, and invalid or differing upstream files: doc/operations/revisions.md."""

import json
import os
import re
import socket
import urllib.error
import urllib.request
from collections import Counter

import pytest

from diagnostics import alarms
from gateway import Gateway, python
from host import KERNEL_ABI, previous_tree
from lab import wait_until
from mcp import PORT
from mcp_client import HEADERS
from scrape import readiness_agrees
from sign_in_cluster import SignInCluster

SERVERS = """{
  // "tool": "in a comment"
  "mcpServers": {
    "good": {"command": "x", "args": ["}", "tool"]},
    "typos": {
      "kommand": "x",
      "tool": ["get"],
      "timeout": "30s"
    },
    "secrets": {
      "url": "http://127.0.0.1:1/mcp",
      "headers": {"Accept": "hush",
                  "X-Key": "${LAB_NOT_SET}"},
      "tokenFile": "/no/such/token"
    },
    "off": {"disabled": true, "tool": 1},
    "types": {"command": "x",
              "env": {"A": []},
              "state": 3}
  }
}"""
TOOLS = """{"tools": {
  "a": {"command": ["true"], "inputSchema": {"type": "object"},
        "timeuot": 1},
  "b": {"inputSchema": {"type": "object"},
        "command": "true"}
}}"""
RULES = """{"rules": [
  {"users": ["*"], "upstreams": ["*"]},
  {"users": "bob",
   "upstream": ["*"]}
]}"""
SYS_CONFIG = """[{erlmcp, [
  % {log_files, 1},
  {log_files, many}]}].
"""


def write(lab, name, text):
    path = os.path.join(lab.directory, name)
    with open(path + ".new", "w", encoding="utf-8") as file:
        file.write(text)
    os.replace(path + ".new", path)
    return path


def http(lab, node, path, body=None):
    request = urllib.request.Request(
        f"http://{lab.fabric.address(node.host)}:{PORT}{path}",
        body and json.dumps(body).encode(),
        HEADERS,
    )
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
            request, timeout=30
        ) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def test_every_problem_is_located():
    """validate reports each error with its line and a fix, and a new node exits with the same code"""
    with Gateway(good=python("good")) as lab:
        node = lab.nodes[0]
        assert node.run("erlmcp", "validate").returncode == 0
        write(lab, "servers.json", "{")
        node.start()
        assert node.wait_exit() == 78
        write(lab, "servers.json", SERVERS)
        node.settings.update(
            ERLMCP_MCP_TOOLS_FILE=write(lab, "tools.json", TOOLS),
            ERLMCP_MCP_RULES_FILE=write(lab, "rules.json", RULES),
            ERLMCP_SYS_CONFIG=write(lab, "sys.config", SYS_CONFIG),
            ERLMCP_VM_ARGS=write(lab, "vm.args", "# comment\n-erlmcp http_max_connections none\n"),
            ERLMCP_HTTP_TLS_CERT_FILE="/no/such/cert",
            ERLMCP_HTTP_TLS_KEY_FILE="/no/such/key",
        )
        result = node.run("erlmcp", "validate", "--json")
        errors = {
            (os.path.basename(problem["file"]), problem["line"]): problem["suggestion"]
            for problem in json.loads(result.stdout)["problems"]
            if problem["severity"] == "error"
        }
        lines = {
            "servers.json": [6, 7, 8, 13, 14, 18, 19],
            "tools.json": [3, 5],
            "rules.json": [3, 4],
            "sys.config": [3],
            "vm.args": [2],
            "cert": [None],
        }
        assert set(errors) == {
            (name, line) for name in lines for line in lines[name]
        }, result.stdout
        assert result.returncode == 78 and all(errors.values()) and "hush" not in result.stdout
        assert errors["servers.json", 7] == 'did you mean "tools"?'


def test_election_limit():
    """validate rejects an election timeout only where the cluster was bootstrapped with a lower limit"""
    with Gateway() as lab:
        node = lab.nodes[0]
        assert node.run("erlmcp", "validate", "--election-ms", "20000").returncode == 0
        lab.serve()
        assert node.run("erlmcp", "validate").returncode == 0
        result = node.run("erlmcp", "validate", "--election-ms", "20000")
        assert (
            result.returncode == 78 and "bootstrapped with a limit of" in result.stdout
        ), result.stdout


def test_unusable_files_are_explained():
    """validate says what is wrong with a file as a whole, and when there is no upstream file to check"""
    with Gateway() as lab:

        def output(*options):
            return lab.nodes[0].run("erlmcp", "validate", *options).stdout

        assert "the file is empty" in output("--config", write(lab, "empty.json", ""))
        os.truncate(huge := write(lab, "huge.json", ""), 17 << 20)
        assert "File too large" in output("--config", huge)
        assert "correct the path" in output("--config", lab.directory)
        assert "remove or rename" in output(
            "--config", write(lab, "twice.json", '{"a": 1, "a": 2}')
        )
        assert 'did you mean "mcpServers"?' in output(
            "--config", write(lab, "typo.json", '{"mcpServer": {}}')
        )
        assert "remove that character" in output(
            "--config", write(lab, "nul.json", r'{"a": "\u0000"}')
        )
        assert "must be a port number from" in output("--http-port", "web")
        both = write(
            lab,
            "both.json",
            json.dumps({"servers": {"a": {"command": "x"}}, "mcpServers": {"b": {"command": "x"}}}),
        )
        result = lab.nodes[0].run("erlmcp", "validate", "--config", both)
        assert (
            result.returncode == 78 and 'both "servers" and "mcpServers"' in result.stdout
        ), result.stdout
        assert "No upstream file" not in output(
            "--config", write(lab, "none.json", '{"mcpServers": {}}')
        )
        lab.nodes[0].settings["ERLMCP_MCP_SERVERS_FILE"] = ""
        assert "No upstream file was checked" in output()


def replace_with_fifo(path):
    os.mkfifo(path + ".new", 0o600)
    os.replace(path + ".new", path)
    return path


def test_special_files_are_rejected():
    """a FIFO or device in place of any file is an error, and blocks neither a command nor a node"""
    with Gateway(good=python("good")).following_files() as lab:
        node = lab.nodes[0]
        fifo = replace_with_fifo(os.path.join(lab.directory, "fifo"))

        def check(*arguments, **settings):
            before = dict(node.settings)
            node.settings.update(settings)
            result = node.run("erlmcp", *arguments)
            node.settings = before
            assert (
                result.returncode in (64, 78)
                and "not a regular file" in result.stdout + result.stderr
            ), (settings, result)

        for path in fifo, "/dev/zero":
            for name in (
                "MCP_SERVERS_FILE",
                "MCP_TOOLS_FILE",
                "MCP_RULES_FILE",
                "SYS_CONFIG",
                "VM_ARGS",
            ):
                check("validate", **{f"ERLMCP_{name}": path})
            check("validate", ERLMCP_HTTP_TLS_CERT_FILE=path, ERLMCP_HTTP_TLS_KEY_FILE=path)
            check(
                "validate",
                ERLMCP_OAUTH_ISSUER="https://id.example",
                ERLMCP_OAUTH_RESOURCE="https://gw.example/mcp",
                ERLMCP_OAUTH_CA_FILE=path,
            )
            for entry in {"tokenFile": path}, {"headers": {"A": f"${{file:{path}}}"}}:
                check(
                    "validate",
                    "--config",
                    write(
                        lab,
                        "one.json",
                        json.dumps({"mcpServers": {"a": {"url": "http://[::1]/", **entry}}}),
                    ),
                )
            for option in "--token-file", "--ca-file":
                check("stdio", "--connect", "https://127.0.0.1:1/mcp", option, path)

        node.settings.update(
            ERLMCP_MCP_RULES_FILE=write(lab, "rules.json", '{"rules": []}'),
            SSL_CERT_FILE=fifo,
            ERLMCP_VM_ARGS="/dev/null",
        )
        lab.serve("good")
        write(
            lab,
            "servers.json",
            json.dumps(
                {
                    "mcpServers": {
                        "web": {"url": f"https://{lab.fabric.address(node.host)}:{PORT}/mcp"}
                    }
                }
            ),
        )
        wait_until(lambda: lab.log.grep("MCP server web: .*not a regular file"), 60)
        for name, alarm in ("servers.json", "upstreams_invalid"), ("rules.json", "rules_invalid"):
            replace_with_fifo(os.path.join(lab.directory, name))
            wait_until(lambda alarm=alarm: "not a regular file" in alarms(node).get(alarm, ""), 60)
        assert http(lab, node, "/livez")[0] == 200


def upstreams(node, wanted):
    def matches():
        result = node.run("erlmcp-admin", "upstreams")
        return result if wanted(result) else None

    return wait_until(matches, 60)


def test_member_survives_a_broken_file():
    """a broken or different file is reported, and a member that restarts with one votes but does not serve"""

    def definitions(password, **settings):
        return json.dumps(
            {"mcpServers": {"a": {**python("good", **settings), "env": {"PASSWORD": password}}}}
        )

    with Gateway(2).following_files() as lab:
        first, second = lab.nodes
        write(lab, "servers.json", definitions("one"))
        second.settings["ERLMCP_MCP_SERVERS_FILE"] = write(
            lab, "own.json", definitions("two", tools=["remember"])
        )
        lab.serve("a")
        assert upstreams(first, lambda run: "differs between nodes" in run.stdout).returncode == 1

        write(lab, "own.json", "{")
        wait_until(lambda: "line 1" in alarms(second).get("upstreams_invalid", ""), 60)
        assert "own.json:1: " in second.run("erlmcp-admin", "may-stop").stdout
        second.kill9()
        second.start()
        lab.wait_serving()  # the quorum is both nodes
        wait_until(lambda: readiness_agrees(second, "upstreams_invalid"), 60, "all reports agree")
        status, text = http(
            lab, second, "/mcp/a", {"jsonrpc": "2.0", "id": 1, "method": "tools/list"}
        )
        assert status == 503 and "upstream configuration is invalid" in text, text
        assert upstreams(first, lambda run: "not loaded" in run.stdout).returncode == 1

        write(lab, "own.json", definitions("two"))
        upstreams(
            first,
            lambda run: run.returncode == 0
            and run.stdout.count("Configuration on") == 2
            and "not known" not in run.stdout,
        )
        wait_until(
            lambda: http(lab, second, "/readyz")[0] == 200
            and "upstreams_invalid" not in alarms(second),
            60,
        )

        write(lab, "own.json", definitions("${file:absent}"))
        upstreams(first, lambda run: "differs between nodes" in run.stdout)


def problems_of(lab, **settings):
    """Return the messages and suggestions of validate, with these additional variables."""
    output = lab.nodes[0].shell("erlmcp", "validate", "--json", **settings).stdout
    return [
        f"{problem['message']}; {problem['suggestion']}"
        for problem in json.loads(output)["problems"]
    ]


def test_allowed_hosts_without_authentication():
    with Gateway() as lab:
        assert (
            "even through a proxy"
            in problems_of(lab, ERLMCP_MCP_ALLOWED_HOSTS="mcp.example.com")[-1]
        )
        for access in "ERLMCP_MCP_API_KEYS", "ERLMCP_MCP_ALLOW_ANONYMOUS":
            assert problems_of(
                lab, ERLMCP_MCP_ALLOWED_HOSTS="mcp.example.com", **{access: "true"}
            ) == problems_of(lab)


@pytest.mark.skipif(KERNEL_ABI < 1, reason="needs Landlock")
def test_sandbox_warnings():
    """validate names what the sandbox would deny and packages that do not update, unless the entry has the fix"""
    with Gateway() as lab, socket.socket(socket.AF_UNIX) as listener:
        listener.bind(path := os.path.join(lab.directory, "app.sock"))
        database = {"env": {"URL": "postgres://app:hush@localhost:5432/db"}}
        cases = [  # the entry, part of its warning, and a fix
            (
                database,
                '"default" and "127.0.0.1:5432" to sandbox.network',
                {"sandbox": {"network": ["127.0.0.1:5432"]}},
            ),
            (
                {"env": {"PGHOST": "localhost"}},
                '"127.0.0.1:PORT"',
                {"sandbox": {"network": ["127.0.0.1:5432"]}},
            ),
            ({"args": ["--url=http://[::1]:81/"]}, '"[::1]:81"', {"sandbox": False}),
            (
                {"env": {"URL": "http://169.254.169.254/latest"}},
                "169.254.169.254",
                {"env": {"URL": "http://192.0.2.1/"}},
            ),
            (
                {"env": {"A": "http://localhost:3128"}},
                ":3128",
                {"env": {"HTTPS_PROXY": "http://localhost:3128", "NO_PROXY": "127.0.0.2"}},
            ),
            (
                {"env": {"HOST": f"unix://{path}"}},
                f"{path}; add it to sandbox.write",
                {"sandbox": {"write": [path]}},
            ),
            (
                {"args": [path], "sandbox": {"read": [path]}},
                "sandbox.write",
                {"sandbox": {"write": [path]}},
            ),
            (
                {"env": {"FILE": "/etc/shadow"}},
                "/etc/shadow, which is private",
                {"env": {"FILE": "/etc/passwd"}},
            ),
            ({"command": "docker", **database}, "container engine", {"sandbox": {"write": [path]}}),
            (
                {"command": "npx", "args": ["-y", "@scope/name"]},
                "upstreams update",
                {"args": ["-y", "@scope/name@1.2.3"]},
            ),
            ({"command": "npx", "args": ["name@latest"]}, "upstreams update", {"install": False}),
            ({"command": "uvx", "args": ["name"]}, "upstreams update", {"args": ["name==1.2"]}),
        ]
        servers = {
            f"{kind}{number}": {"command": "x", **entry, **change}
            for number, (entry, _, fix) in enumerate(cases)
            for kind, change in (("bad", {}), ("fixed", fix))
        }
        write(
            lab,
            "servers.json",
            json.dumps({"mcpServers": {**servers, "server-card": {"command": "x"}}}),
        )
        problems = problems_of(lab, ERLMCP_UPSTREAM_SANDBOX="on")
        for number, (_, warning, _) in enumerate(cases):
            assert [warning in text for text in problems if text.startswith(f"bad{number}: ")] == [
                True
            ], (number, problems)
        assert not [text for text in problems if text.startswith("fixed") or "hush" in text]
        assert any("server-card: the name is reserved" in text for text in problems), problems


def test_variable_with_a_secret_instead_of_a_path():
    """a token that a variable or a file puts where a path belongs appears in no error"""
    url = "https://127.0.0.1:1/mcp"
    with Gateway() as lab:
        file = write(lab, "token", "hush-Zr8Kq2Lm9Xv4\n")
        servers = {"late": {"url": url, "tokenFile": "${LAB_DIRECTORY}/token"}}
        for number, secret in enumerate(["${LAB_WIKI}", "$LAB_WIKI", f"${{file:{file}}}"]):
            servers[f"token{number}"] = {"url": url, "tokenFile": secret}
            servers[f"certificate{number}"] = {"url": url, "clientCertFile": secret}
            servers[f"variables{number}"] = {"command": "true", "envFile": secret}
        write(lab, "servers.json", json.dumps({"mcpServers": servers}))
        problems = problems_of(lab, LAB_WIKI="hush-Tn6BZr8Kq2Lm", LAB_DIRECTORY="/run/not-yet")
        assert [text for text in problems if "hush" in text] == []
        for name, entry in servers.items():
            written = list(entry.values())[1]
            assert [text for text in problems if text.startswith(name) and written in text], name


def test_previous_examples():
    """the upstream, rules and tools files that the previous release showed as examples have no new errors or warnings"""
    tree = previous_tree()
    texts = [
        block
        for page in [*tree.glob("doc/**/*.md"), tree / "README.md"]
        for block in re.findall(r"```json\n(.*?)```", page.read_text(), re.S)
    ]
    texts += [
        file.read_text()
        for folder in ("deploy", "examples")
        for file in tree.glob(f"{folder}/**/*.json")
    ]
    for fragment in [
        text for text in texts if text.startswith('"')
    ]:  # an entry, or some of its keys
        if not re.search('"(url|command)"', fragment):
            target = (
                '"url": "https://a.example"'
                if re.search("oauth|[hH]eaders", fragment)
                else '"command": "x"'
            )
            fragment = '"a": {%s, %s}' % (target, fragment)
        texts.append('{"mcpServers": {%s}}' % fragment)
    files = {
        "--mcp-servers-file": '"mcpServers"',
        "--mcp-rules-file": '"rules"',
        "--mcp-tools-file": '"inputSchema"',
    }
    examples = [
        (option, text)
        for text in texts
        for option, key in files.items()
        if key in text and '"$schema"' not in text
    ]
    assert len(examples) >= 10
    with SignInCluster(provider=False) as lab:  # which the examples with "oauth" presuppose
        del lab.settings["ERLMCP_MCP_SERVERS_FILE"]  # the example rules are for other servers

        def problems(program, option, text):
            variables = dict.fromkeys(re.findall(r"\$\{([A-Z_]+)", text), "value")
            path = write(lab, "example.json", re.sub(r"\$\{file:[^}]*}", "value", text))
            output = (
                lab.nodes[0]
                .shell(
                    program,
                    "validate",
                    "--json",
                    option,
                    path,
                    **variables,
                    ERLMCP_UPSTREAM_SANDBOX="on" if KERNEL_ABI > 0 else "off",
                )
                .stdout
            )
            return Counter(problem["severity"] for problem in json.loads(output)["problems"])

        for option, text in examples:
            assert problems("erlmcp", option, text) <= problems(
                str(tree / "build/src/cmd/erlmcp"), option, text
            ), text


def validate_file(lab, document, *options, name="imported.json"):
    return lab.nodes[0].run(
        "erlmcp", "validate", "--config", write(lab, name, json.dumps(document)), *options
    )


def test_nested_restrictions():
    """a restriction that would be ignored is an error at any depth, inside an entry or outside"""
    block = {"toolFilter": {"mode": "block", "list": ["write"]}}
    entry = {"url": "http://127.0.0.1:1/mcp"}
    with Gateway() as lab:
        for keys in (
            {"options": block},
            {"auth": block},
            {"oauth": block},
            {"_meta": block},
            {"options": {"enabled": False}},
            {"middleware": [[{"action": "deny"}]]},
            {"options": {"authTokens": ["a"]}},
            {"forbidden": ["write"]},
        ):
            result = validate_file(lab, {"mcpServers": {"a": entry | keys}})
            assert result.returncode == 78 and "looks like a restriction" in result.stdout, keys
        for keys in (
            block,
            {"mcpProxy": {"options": block}},
            {"mcp": {"disabled_tools": ["write"]}},
            {"projects": {"/src": {"disabledMcpServers": ["a"]}}},
        ):
            result = validate_file(lab, {"mcpServers": {"a": entry}, **keys})
            assert result.returncode == 78 and "would not be enforced" in result.stdout, keys
        harmless = {
            "tools": ["read"],
            "options": {"logEnabled": False, "disabled": False, "retryPolicy": "always"},
        }
        result = validate_file(
            lab,
            {
                "mcp": {"servers": {"a": entry | harmless}},
                "files.exclude": {"tools": True},
                "projects": {"/src": {"allowedTools": []}},
                "_old": block,
            },
        )
        assert result.returncode == 0, result.stdout


def test_empty_variable_in_header():
    """the error for "Bearer " without a token points to the variable"""
    with Gateway() as lab:
        entry = {
            "url": "http://127.0.0.1:1/mcp",
            "headers": {"Authorization": "Bearer ${LAB_NOT_SET:-}"},
        }
        assert (
            "a variable in it is empty" in validate_file(lab, {"mcpServers": {"a": entry}}).stdout
        )


@pytest.mark.skipif(KERNEL_ABI < 2, reason="needs Landlock")
def test_packages_in_project_file():
    """a project's file gets the warning about versions too, and one about its implied directory"""
    document = {"mcpServers": {"a": {"command": "npx", "args": ["-y", "example"], "sandbox": True}}}
    with Gateway() as lab:
        for name, is_project in ("plain.json", False), (".mcp.json", True):
            output = validate_file(lab, document, name=name).stdout
            assert (
                "no exact version" in output and ('implies "cwd"' in output) == is_project
            ), output
