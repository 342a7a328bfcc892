"""The same conversations, directly and through three nodes. See doc/reference/mcp.md.

DIFFERENTIAL_SEED selects other generated conversations, and DIFFERENTIAL_CALLS makes them longer.
"""

import json
import os
import random
import sys
import tempfile

import pytest

import real_servers
import team
from catalog import upstream
from conversation import CAPABILITIES, Direct, RoundRobin, assert_same, loads
from differential import cluster
from everything import EVERYTHING, everything, normalize_list
from gateway import Gateway
from generated_server import generate, payload, payloads
from lab import server_path, wait_until
from mcp import NODE
from mcp_client import META, SESSIONLESS

SEED = int(os.environ.get("DIFFERENTIAL_SEED", "1"))
CALLS = int(os.environ.get("DIFFERENTIAL_CALLS", "12"))
SERVER = [sys.executable, "-B", server_path("generated_server.py")]
IDS = [
    "%d",
    '"%d"',
    "%d.0",
    "%de0",
    "-%d",
    "%d0000000000000000000000",
    '"\\ud83d%d"',
    '"\\u0000\\"%d"',
]
SPACES = ("", "", " ", "\t", "\n", "\r\n")


def stdio(*args, **settings):
    return {"command": SERVER[0], "args": [*SERVER[1:], *args], **settings}


def exact(line):
    """Parse a message without losing number spellings, duplicate keys or the order of members."""
    return json.loads(
        line,
        parse_int=lambda text: ("number", text),
        parse_float=lambda text: ("number", text),
        object_pairs_hook=list,
    )


def observe(line):
    """Return what must be equal in a message, after removing the documented differences."""
    message = dict(exact(line))
    message.pop("id", None)  # checked separately; the IDs of input requests are the gateway's
    if "result" in message:
        result = [pair for pair in message["result"] if pair != ("resultType", "complete")]
        message["result"] = sorted(
            (
                (
                    key,
                    [p for p in value if p[0] != META + "serverInfo"] if key == "_meta" else value,
                )
                for key, value in result
            ),
            key=lambda pair: pair[0],
        )
    return sorted(message.items()), payloads(line)


def generate_call(rng, client, prefix, number, may_request_input):
    """Return the text of a request, and of its ID."""
    request_id = rng.choice(IDS) % number
    options = {"seed": rng.getrandbits(32), "repeat": rng.choice([0] * 8 + [3000, 150000])}
    if may_request_input and rng.randrange(4) == 0:
        options["input"] = rng.choice(["elicitation/create", "sampling/createMessage"])
    meta = ""
    if client.version == SESSIONLESS:
        meta = (
            json.dumps(
                {
                    META + "protocolVersion": SESSIONLESS,
                    META + "clientCapabilities": CAPABILITIES,
                    META + "logLevel": "debug",
                }
            )[1:-1]
            + ","
        )
    a, b, c, d = (payload(rng, SPACES) for _ in range(4))
    params = (
        f'"_meta":{{{meta}"progressToken":"p{number}","x":{a}}},"name":"{prefix}{rng.choice(["read", "write"])}",'
        f'"arguments":{{{json.dumps(options)[1:-1]},"v":{b},"v":{c}}},"extension":{d}'
    )
    return (
        f'{{"jsonrpc":"2.0","id":{request_id},"params":{{{params}}},"method":"tools/call"}}',
        request_id,
    )


def run_call(client, text, input_response, member):
    """Return the messages of a call. An input_required result is shown as the request that it carries."""
    client.provide_input = lambda _: f'"{member}":{input_response}'
    lines = client.transcript(text)
    result = loads(lines[-1]).get("result", {})
    if result.get("resultType") != "input_required":
        return [observe(line) for line in lines], lines[-1]
    ((name, request),) = dict(dict(exact(lines[-1]))["result"])["inputRequests"]
    asked = sorted([("jsonrpc", "2.0"), *request]), payloads(lines[-1])
    retry = '"params":{"requestState":"%s","inputResponses":{"%s":%s},' % (
        result["requestState"],
        name,
        input_response,
    )
    rest, response = run_call(client, text.replace('"params":{', retry, 1), input_response, member)
    return [asked, *rest], response


def converse(client, seed, prefix, may_request_input, may_reject):
    """Run a generated conversation. Return the observations by step."""
    rng = random.Random(seed)
    steps = {}
    for number in range(1, CALLS + 1):
        text, request_id = generate_call(
            rng, client, prefix, rng.randrange(1000, 10**9), may_request_input
        )
        input_response = '{"action":"accept","x":%s,"x":%s}' % (payload(rng, SPACES), payload(rng))
        member = "error" if may_reject and number % 2 else "result"
        if member == "error":
            input_response = '{"code":-1,"message":"rejected","data":%s}' % payload(rng, SPACES)
        steps[f"seed {seed}, call {number}"], response = run_call(
            client, text, input_response, member
        )
        if isinstance(client, RoundRobin):
            assert dict(exact(response))["id"] == exact(request_id), (request_id, response[:200])
    return steps


def tools(client, prefix):
    """Return the definitions of one upstream's tools, without its prefix."""
    meta = (
        {META + "protocolVersion": SESSIONLESS, META + "clientCapabilities": {}}
        if client.version == SESSIONLESS
        else {}
    )
    line = client.transcript(
        json.dumps({"jsonrpc": "2.0", "id": 0, "method": "tools/list", "params": {"_meta": meta}})
    )[-1]
    listed = map(dict, dict(dict(exact(line))["result"])["tools"])
    return {
        tool.pop("name")[len(prefix) :]: tool for tool in listed if tool["name"].startswith(prefix)
    }


def without(messages, method_prefix):
    return [
        message
        for message in messages
        if not dict(message[0]).get("method", "").startswith(method_prefix)
    ]


def compare(urls, version, name, *mode):
    may_request_input = name != "shared"
    may_reject = (
        name != "sessionless" and version != SESSIONLESS
    )  # 2026-07-28 has no error response to an input request
    seed = f"{SEED} {version} {name}"
    with Direct([*SERVER, *mode]) as direct, RoundRobin(urls, version) as proxied:
        if not mode:  # see check_generation()
            assert_same(tools(direct, ""), tools(proxied, name + "_"))
        expected = converse(direct, seed, "", may_request_input, may_reject)
        actual = converse(proxied, seed, name + "_", may_request_input, may_reject)
    for step, messages in expected.items():
        if name == "shared":  # its log messages could concern another client
            expected[step] = without(messages, "notifications/message")
        elif (
            version == SESSIONLESS and without(messages, "notifications/")[:-1]
        ):  # the client has changed nodes
            expected[step], actual[step] = without(messages, "notifications/"), without(
                actual[step], "notifications/"
            )
    assert_same(expected, actual)


def compare_batch(urls):
    rng = random.Random(SEED)
    with Direct(SERVER) as direct, RoundRobin(urls, "2025-03-26") as proxied:
        calls = [
            generate_call(rng, proxied, "stdio_", number, False)[0] for number in range(1000, 1006)
        ]
        expected = sorted(
            value for text in calls for value in payloads(direct.transcript(text)[-1])
        )
        lines = proxied.transcript("[%s]" % ",".join(calls))
        responses = [line for line in lines if line.startswith("[") or "method" not in loads(line)]
        assert_same({"batch": expected}, {"batch": payloads("".join(responses))})


def test_generated_conversations_with_sessions():
    """generated calls, errors, notifications and input requests are identical through three nodes"""
    with cluster(3, stdio=stdio(), http={"url": "/mcp"}, sessionless=stdio("sessionless")) as urls:
        for version, name in [
            ("2025-11-25", "stdio"),
            ("2025-11-25", "http"),
            ("2025-11-25", "sessionless"),
            ("2025-06-18", "http"),
            ("2025-03-26", "stdio"),
            ("2024-11-05", "sessionless"),
        ]:
            compare(urls, version, name)
        compare_batch(urls)
        with RoundRobin(urls) as client:
            response = raw(
                client,
                "sessionless_read",
                '{"jsonrpc":"2.0","id":ID,"result":{"content":[],"structuredContent":[]}}',
            )
            assert json.loads(response)["result"] == {"content": []}, response


def check_task(urls):
    """A command's arguments and result are also unchanged when the result is stored for a task."""
    value = '["<<",[18446744073709551615, 1.50,1e400,"\\ud83d\\u0000\\/"],">>"]'
    meta = {
        META + "protocolVersion": SESSIONLESS,
        META + "clientCapabilities": {"extensions": {META + "tasks": {}}},
    }
    with RoundRobin(urls, SESSIONLESS) as client:

        def send(method, **params):
            text = json.dumps(
                {"jsonrpc": "2.0", "id": 1, "method": method, "params": {**params, "_meta": meta}}
            )
            return client.transcript(text.replace('"VALUE"', value))[-1]

        task = loads(send("tools/call", name="task", arguments={"v": "VALUE"}))["result"]["taskId"]
        wait_until(
            lambda: '"completed"' in send("tasks/get", taskId=task), 30, "the task completes"
        )
        assert payloads(send("tasks/get", taskId=task)) == payloads(value)


def test_generated_conversations_without_sessions():
    """the same holds for 2026-07-28 clients, whose results are adapted"""
    task = {
        "inputSchema": {"type": "object"},
        "execution": {"taskSupport": "required"},
        "command": ["sed", 's/.*/{"content":[],"structuredContent":&}/'],
    }
    with cluster(
        3, {"task": task}, shared=stdio(state="shared"), sessionless={"url": "/sessionless"}
    ) as urls:
        compare(urls, SESSIONLESS, "shared")
        compare(urls, SESSIONLESS, "sessionless")
        compare(urls, "2025-11-25", "sessionless")
        check_task(urls)


def check_generation(urls, version, name):
    """The client sees the lists of its generation, and its calls arrive in that generation."""
    with Direct([*SERVER, "dual"], version) as direct, RoundRobin(urls, version) as proxied:
        expected = tools(direct, "")
        own = "new" if version == SESSIONLESS else "old"
        assert sorted(expected) == sorted([own, "read", "write"])
        for _ in urls:
            wait_until(
                lambda: tools(proxied, name + "_") == expected,
                30,
                f"{name} has the tools of {version}",
            )
        meta = (
            {META + "protocolVersion": version, META + "clientCapabilities": {}}
            if version == SESSIONLESS
            else {}
        )
        for _ in urls:
            response = proxied.request(
                "tools/call", name=f"{name}_{own}", arguments={"echo": 1}, _meta=meta
            )
            received = loads(response["result"]["content"][0]["text"])["params"]["_meta"]
            assert received.get(META + "protocolVersion") == meta.get(META + "protocolVersion"), (
                name,
                received,
            )
        other = f"{name}_{({'new', 'old'} - {own}).pop()}"
        assert "Unknown tool" in str(
            proxied.request("tools/call", name=other, arguments={"echo": 1}, _meta=meta)
        )


def test_dual_version_upstreams():
    """each client of an upstream that serves both generations gets the lists and the calls of its own"""
    servers = {
        "http": {"url": "/dual"},
        "shared": stdio("dual", state="shared"),
        "single": stdio("dual", state="cluster"),
        "remote": {"url": "/dual", "state": "cluster"},
    }
    with cluster(3, **servers) as urls:
        for version in ("2025-11-25", SESSIONLESS):
            for name in servers:
                check_generation(urls, version, name)
            compare(urls, version, "http", "dual")


def run_task(client, prefix, outcome):
    """Run a task in the client's form. Return its final status and its outcome, without IDs and times."""
    sessionless = client.version == SESSIONLESS
    meta = {
        META + "protocolVersion": SESSIONLESS,
        META + "clientCapabilities": {"extensions": {META + "tasks": {}}},
    }

    def send(method, **params):
        params.update({"_meta": meta} if sessionless else {})
        return client.transcript(
            json.dumps(
                {"jsonrpc": "2.0", "id": next(client.ids), "method": method, "params": params}
            )
        )[-1]

    # It is held, because a sessionless client may get the result in place of a task that has ended.
    arguments = {"outcome": outcome, "hold": True}
    created = loads(send("tools/call", name=prefix + "job", arguments=arguments, task={}))["result"]
    task = created.get("task", created)["taskId"]

    def release():  # each time, because the upstream may not have had the task before
        send("tools/call", name=prefix + "release", arguments={"name": ""})
        status = loads(send("tasks/get", taskId=task))["result"]["status"]
        return status != "working" and status

    status = wait_until(release, 30, "the task ends")
    line = send("tasks/get" if sessionless else "tasks/result", taskId=task)
    holder = dict(dict(exact(line))["result"] if sessionless else exact(line))
    return (
        status,
        [
            pair
            for pair in holder.get("result", holder.get("error"))
            if pair[0] not in ("_meta", "resultType")
        ],
        payloads(line),
    )


def test_tasks():
    """the outcome of an upstream's task is the same in each form, whichever form the upstream has"""
    rng = random.Random(SEED)
    outcomes = [
        shape % payload(rng)
        for shape in (
            '"result":{"content":[],"structuredContent":{"v":%s}}',
            '"result":{"content":[],"isError":true,"x":%s}',
            '"error":{"code":-1,"message":"no","data":%s}',
        )
    ]
    forms = {"session": "2025-11-25", "extension": SESSIONLESS}
    servers = {form: [sys.executable, "-B", server_path("task_server.py"), form] for form in forms}
    # One process serves all nodes. Unlike a "cluster" server, it survives a pause of its node.
    entries = {
        form: {"command": server[0], "args": server[1:], "state": "user"}
        for form, server in servers.items()
    }
    with Gateway(3, **entries) as lab:
        lab.settings.update(team.SETTINGS)
        key = team.create_key(lab.serve(*forms).nodes[0], "alice")
        for form, version in forms.items():
            with Direct(servers[form], version) as direct:
                expected = {outcome: run_task(direct, "", outcome) for outcome in outcomes}
            for path, prefix in ("/session", ""), ("", "extension_"):
                urls = [url + path for url in lab.url.split(",")]
                actual = {}
                for first, outcome in enumerate(outcomes):  # each enters at another node
                    with RoundRobin(urls[first:] + urls[:first], version, key=key) as proxied:
                        actual[outcome] = run_task(proxied, prefix, outcome)
                assert_same(expected, actual)


def raw(client, tool, *lines, **arguments):
    """Make the upstream answer with the given lines. Return the response as text."""
    return json.dumps(
        client.request("tools/call", name=tool, arguments={"raw": lines, **arguments})
    )


def check_unusable_responses(client, tool):
    for line, reason in [
        ('{"jsonrpc":"2.0","id":ID,"result":{"a":NaN}}', "expected a JSON value"),
        ('{"result":{"a":"\t"},"jsonrpc":"2.0","id":ID}', "control character"),
        ('{"jsonrpc":"2.0","id":ID,"result":{"a":[', "unexpected end"),
        ('{"jsonrpc":"2.0","id":ID,"result":[]}', "result must be an object"),
        ('{"jsonrpc":"2.0","id":ID,"error":"no"}', "error must be an object"),
        ('{"jsonrpc":"2.0","id":ID}', "exactly one of result and error"),
        ('{"jsonrpc":"2.0","id":ID,"result":{},"result":{}}', "duplicate"),
        ('{"jsonrpc":"1.0","id":ID,"result":{}}', "jsonrpc must be"),
    ]:
        response = raw(client, tool, line)
        assert reason in response, (tool, line, response)
    response = raw(client, tool, '{"result":{"a":"PAD"},"jsonrpc":"2.0","id":ID}', pad=13 << 20)
    assert "12 MiB" in response, response


def check_envelope(client):
    """Keys that a case-insensitive parser would take for the tool's name do not reach the upstream."""

    def received(members):
        line = client.transcript(
            '{"jsonrpc":"2.0","id":1,"method":"tools/call","METHOD":"x","params":'
            '{"name":"stdio_read","arguments":{"echo":1},%s}}' % members
        )[-1]
        return (
            loads(loads(line)["result"]["content"][0]["text"]) if "result" in loads(line) else line
        )

    request = received(
        '"Name":"write","N_AME":"write","argument\u017f":{},"ta\u017f\u212a":{},"other":1,'
        '"_META":{},"_meta":{"ProgressToken":1,"a":2}'
    )
    assert (
        sorted(request) == ["id", "jsonrpc", "method", "params"]
        and request["params"]["name"] == "read"
    ), request
    assert sorted(request["params"]) == ["_meta", "arguments", "name", "other"], request
    assert sorted(request["params"]["_meta"]) == ["a", "progressToken"], request
    assert "duplicate" in received('"na\\u006de":"write"')
    assert "NUL" in received('"name\\u0000":"write"')


def check_validation_matches_python(client):
    """Damage generated values at random. The gateway must accept exactly those that Python does."""
    rng = random.Random(SEED)
    for _ in range(CALLS * 15):
        value = generate(rng, SPACES, 3)
        at = rng.randrange(len(value))
        value = (
            value[:at] + rng.choice(["", *'"\\,:[]{}0-+.eu\x01 ']) + value[at + rng.randrange(2) :]
        )
        text = '{"jsonrpc":"2.0","id":1,"method":"ping","params":{"v":[%s]}}' % value
        try:
            valid = loads(text)["params"].keys() == {"v"}
        except ValueError:
            valid = False
        assert ("result" in loads(next(client.exchange(text)))) == valid, text


def test_unusable_messages():
    """a response that cannot be forwarded fails only its call, and noise and ambiguous keys are dropped"""
    with cluster(1, stdio=stdio(), http={"url": "/mcp"}) as urls, RoundRobin(urls) as client:
        good = '{"jsonrpc":"2.0","id":ID,"result":{"content":[],"ok":1}}'
        assert '"ok"' in raw(client, "stdio_write", good)
        check_unusable_responses(client, "stdio_write")
        check_unusable_responses(client, "http_write")
        assert "invalid JSON" in raw(
            client, "stdio_write", '{"jsonrpc":"2.0","result":{"a":"""},"id":ID}'
        )
        assert "parse error" in raw(
            client, "stdio_write", '{"jsonrpc":"2.0","id":null,"error":{"code":-32700}}'
        )
        response = raw(client, "stdio_write", *["noise"] * 1100, '{"id":ID}', good)
        assert '"ok"' in response and "restarted" not in response, response
        assert '"ok"' in raw(client, "stdio_write", good.replace("ID", '"ID"'))
        assert '"ok"' in raw(client, "stdio_write", f"[{good}]")
        check_envelope(client)
        check_validation_matches_python(client)


def display_app(client):
    """Collect what a host and its app receive."""
    meta = {
        "ui": {"resourceUri": "ui://w/result.html", "x": [1.5]},
        "ui/resourceUri": "ui://w/result.html",
        "y": None,
    }
    steps = {"tools": tools(client, "")}
    uri = dict(dict(steps["tools"]["show"]["_meta"])["ui"])["resourceUri"]
    steps["page"] = client.request("resources/read", uri=uri)["result"]
    steps["app's read"] = client.request("resources/read", uri="ui://w/data.json")["result"]
    for name in "show", "refresh":
        result = client.request(
            "tools/call", name=name, arguments={"meta": meta, "links": ["ui://w/data.json"]}
        )["result"]
        result["content"][0] = json.loads(result["content"][0]["text"])["tool"]
        steps[name] = result
    steps["tools"] = {
        name: dict(dict(tool["_meta"])["ui"]) for name, tool in steps["tools"].items()
    }
    return json.loads(json.dumps(steps, sort_keys=True))


def test_apps():
    """a host and its app see the same through three nodes, on the server's own endpoint"""
    host = {"extensions": {META + "ui": {"mimeTypes": ["text/html;profile=mcp-app"]}}}
    tool = {"inputSchema": {"type": "object"}}
    app = upstream(
        "app",
        [
            {**tool, "name": "show", "_meta": {"ui": {"resourceUri": "ui://w/app.html", "x": 1.5}}},
            {**tool, "name": "refresh", "_meta": {"ui": {"visibility": ["app"]}}},
        ],
        resources=["ui://w/app.html", "ui://w/data.json"],
        read={"_meta": {"ui": {"csp": {"connectDomains": []}}}},
    )
    with cluster(
        3, other=upstream("other", resources=["ui://w/app.html"]), app=app
    ) as urls, RoundRobin([url + "/app" for url in urls], capabilities=host) as proxied, Direct(
        [app["command"], *app["args"]], capabilities=host
    ) as direct:
        assert_same(display_app(direct), display_app(proxied))


def filesystem(client, directory):
    """Collect the responses of server-filesystem, which leave the directory as it was."""
    path = os.path.join(directory, "\u00e4 \U0001f600.txt")
    calls = [
        (
            "write_file",
            {"path": path, "content": "one\n\u2028two \0 \U0001f600 \ud83d\r\n" * 20000},
        ),
        ("read_text_file", {"path": path}),
        ("read_text_file", {"path": path, "head": 2}),
        ("write_file", {"path": path, "content": "one\ntwo\n"}),
        ("edit_file", {"path": path, "edits": [{"oldText": "two", "newText": '"2"\\'}]}),
        ("read_media_file", {"path": path}),
        ("read_multiple_files", {"paths": [path, path + "x"]}),
        ("directory_tree", {"path": directory}),
        ("search_files", {"path": directory, "pattern": "*.txt"}),
        ("read_text_file", {"path": "/etc/hostname"}),
        ("read_text_file", {"path": 2**70}),
        ("list_allowed_directories", {}),
    ]
    steps = {"tools/list": normalize_list(client.request("tools/list"))}
    for number, (name, arguments) in enumerate(calls):
        response = client.request("tools/call", name=name, arguments=arguments)
        steps[f"{number} {name}"] = response.get("result", response.get("error"))
    os.unlink(path)
    return steps


def test_reference_servers():
    """server-everything and server-filesystem respond identically through three nodes"""
    if not real_servers.installed():
        pytest.skip("the servers are not installed: tools/deps/node.sh")
    with tempfile.TemporaryDirectory() as directory:
        files = real_servers.program("@modelcontextprotocol/server-filesystem", directory)
        entry = {"command": NODE, "args": [EVERYTHING], "prefix": "", "forwardRoots": True}
        with cluster(3, files=files) as urls, RoundRobin(urls, capabilities={}) as proxied, Direct(
            [NODE, *files["args"]], capabilities={}
        ) as direct:
            assert_same(filesystem(direct, directory), filesystem(proxied, directory))
        with cluster(3, everything=entry) as urls, RoundRobin(urls) as proxied, Direct(
            [NODE, EVERYTHING]
        ) as direct:
            expected = everything(direct)
            assert_same(expected, everything(proxied))
