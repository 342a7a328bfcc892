"""`docker compose up` at the top of a fresh checkout, as a user with only a container engine runs it.

The cases share one deployment and run in order. The engine is the host's, or else a private Podman.
BASE_IMAGE can name an image in it, to use instead of the one from offline_debian.py.
"""

import contextlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tarfile
import types
import urllib.error
import urllib.request

import pytest

import fabric
import image
import image_archive
import image_nodejs
import offline_debian
from engine import TOP, Engine, NoEngine
from lab import wait_until
from registries import write_wheel

sys.path.insert(0, os.path.join(TOP, "test", "clients"))

from agents import ClaudeCode  # noqa: E402 (needs sys.path)

NODES = ["erlmcp-1", "erlmcp-2", "erlmcp-3"]
BUILD_MAX_S = 3000
WAIT_S = 120
WARNING = "THE SANDBOX IS OFF"
# A server for uvx that reports what it can do.
PROBE = (
    pathlib.Path(TOP, "deploy/docker/example/server.py").read_text()
    + """
def probe(_params):
    import ctypes, sqlite3, ssl, subprocess, zoneinfo
    zoneinfo.ZoneInfo("Europe/Berlin")
    facts = [f"trusts CAs: {bool(ssl.create_default_context().get_ca_certs())}"]
    for command in "git init ~/repository", "cat /var/lib/cookie/cookie", "cat /var/cache/erlmcp/.erlang.cookie":
        facts.append(subprocess.getoutput(command))
    return {"content": [{"type": "text", "text": " ".join(facts)}]}
METHODS["tools/call"] = probe
"""
)


def check_out(directory):
    """Check out the index as Git for Windows does, then drop the modes, as a ZIP archive and a strict umask do."""
    subprocess.run(
        [
            "git",
            "-C",
            TOP,
            "-c",
            "core.autocrlf=true",
            "checkout-index",
            "-a",
            f"--prefix={directory}/",
        ],
        check=True,
    )
    for path in directory.rglob("*"):
        path.chmod(0o700 if path.is_dir() else 0o600)


@pytest.fixture(scope="module")
def laptop(tmp_path_factory):
    if not shutil.which("uv") or os.geteuid() != 0:
        pytest.skip("the base image needs root, and uv in PATH")
    with contextlib.ExitStack() as stack:
        try:
            engine = stack.enter_context(Engine())
        except NoEngine as why:
            pytest.skip(str(why))
        if engine.docker("network", "inspect", "erlmcp-example").returncode == 0:
            pytest.skip("the engine already runs the example")
        checkout = tmp_path_factory.mktemp("laptop") / "erlmcp under test"
        check_out(checkout)
        settings = {
            "BASE_IMAGE": os.environ.get("BASE_IMAGE", "localhost/erlmcp-offline-debian"),
            "NODE_IMAGE": "localhost/erlmcp-offline-node",
            "PACKAGES": offline_debian.EXTRA_PACKAGE,
            "COMPOSE_HTTP_TIMEOUT": "300",
        }

        def run(line, check=True):
            done = engine.run(line, BUILD_MAX_S, checkout, **settings)
            assert (
                done.returncode == 0 or not check
            ), f"{line}: {done.stdout[-3000:]}{done.stderr[-3000:]}"
            return done.stdout + done.stderr

        if "BASE_IMAGE" not in os.environ:
            run(
                f"docker import -c 'ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin' '{offline_debian.root_archive()}' $BASE_IMAGE"
            )
        run(
            f"tar -cC '{image_nodejs.find_nodejs()[0]}' --transform 's,^,usr/local/,S' "
            "bin/node lib/node_modules/npm | docker import - $NODE_IMAGE"
        )
        if engine.is_private():
            home = stack.enter_context(open("/proc/thread-self/ns/net", "rb"))
            stack.callback(fabric.enter_namespace, f"/proc/self/fd/{home.fileno()}")
            fabric.enter_namespace(f"/proc/{engine.process.pid}/ns/net")
        stack.callback(run, "docker rmi --no-prune localhost/erlmcp-default", check=False)
        stack.callback(run, "docker compose down -v")
        site = types.SimpleNamespace(run=run, checkout=checkout, engine=engine, output="")
        run("docker rmi --no-prune localhost/erlmcp-example", check=False)
        start(site, re.search(r"(?m)^docker compose up\b", (checkout / "README.md").read_text())[0])
        yield site


def start(laptop, command):
    laptop.run(f"{command} -d")
    wait_until(
        lambda: "Remove it all" in laptop.run("docker compose logs proxy"),
        WAIT_S,
        "the instructions appear",
    )
    laptop.output = laptop.run("docker compose logs --no-color proxy")


def override(laptop, **settings):
    (laptop.checkout / "compose.override.yaml").write_text(
        json.dumps({"services": dict.fromkeys(("proxy", *NODES), settings)})
    )


def printed(laptop, label):
    return re.search(rf"{label}  +(.*)", laptop.output)[1]


def wait_for_nodes(laptop):
    for node in NODES:
        wait_until(
            lambda node=node: "healthy: serving"
            in laptop.run(f"docker exec {node} scripts/check-partition.sh", check=False),
            WAIT_S,
            f"{node} serves",
        )


@contextlib.contextmanager
def claude_code(laptop):
    """Start Claude Code, configured only by the printed command."""
    with contextlib.closing(ClaudeCode(laptop.checkout.parent, "", {})) as agent:
        program = agent.command[0]
        subprocess.run(
            [program, *printed(laptop, "Connect a client").split()[1:]],
            env=agent.environment,
            cwd=agent.home,
            check=True,
        )
        agent.command = [program, "-p", "Go.", "--allowedTools", "mcp__erlmcp"]
        agent.start()
        wait_until(lambda: agent.find_tool("example-hello"), WAIT_S, "the client has the tool")
        yield agent


def result(agent):
    wait_until(agent.idle, WAIT_S, "the call returns")
    return agent.results[-1]


def call(agent, tool="example-hello"):
    agent.start_turn([(tool, {})])
    return result(agent)


def greeter(text):
    assert (match := re.search(r"Hello from (erlmcp-\d)", text)), text
    return match[1]


def cookie(laptop):
    return laptop.run("docker exec erlmcp-1 cat /var/lib/cookie/cookie")


@pytest.mark.parametrize(
    "fault, repair", [("Kill a node", "Start it again"), ("Cut a node off", "Reconnect it")]
)
def test_failover(laptop, fault, repair):
    """a call of Claude Code survives the loss of the node that runs it, and the node rejoins"""
    wait_for_nodes(laptop)
    with claude_code(laptop) as agent:
        owner = greeter(call(agent))

        def slow_calls():
            return laptop.run(f"docker logs {owner}").count("responding in 15 seconds")

        before = slow_calls()
        agent.start_turn([("example-hello", {"seconds": 15})])
        wait_until(lambda: slow_calls() > before, WAIT_S, "the call is running")
        laptop.run(printed(laptop, fault).replace(NODES[0], owner))
        assert greeter(result(agent)) != owner
        laptop.run(printed(laptop, repair).replace(NODES[0], owner))
        wait_for_nodes(laptop)
        assert greeter(call(agent))


def test_calls_just_after_a_cut(laptop):
    """Claude Code completes read-only calls that it sends before the proxy has noticed a partition"""
    with claude_code(laptop) as agent:
        for attempt in range(20):
            node = NODES[attempt % len(NODES)]
            wait_for_nodes(laptop)
            wait_until(
                lambda node=node: f"erlmcp@{node}"
                in laptop.run("curl -s http://127.0.0.1:8080/health").partition('"state"')[0],
                WAIT_S,
                f"the proxy uses {node}",
            )
            for _ in range(
                attempt // len(NODES) % len(NODES)
            ):  # varies which node is next in the rotation
                assert greeter(call(agent))
            laptop.run(printed(laptop, "Cut a node off").replace(NODES[0], node))
            try:
                assert greeter(call(agent)) != node
            finally:
                laptop.run(printed(laptop, "Reconnect it").replace(NODES[0], node))
    wait_for_nodes(laptop)


def test_lost_majority(laptop):
    """with two nodes down, the third explains the outage instead of the proxy"""
    request = r"printf 'GET /readyz HTTP/1.0\r\n\r\n' | nc proxy 8080"
    laptop.run("docker kill erlmcp-1 erlmcp-2")
    try:
        responses = [laptop.run(f'docker exec erlmcp-3 sh -c "{request}"') for _ in range(12)]
        # The first requests can precede the proxy's checks.
        assert (
            sum("no node is available" in text for text in responses) <= 2
            and "1 reachable" in responses[-1]
        ), responses
    finally:
        laptop.run("docker start erlmcp-1 erlmcp-2")
    wait_for_nodes(laptop)


def test_browser(laptop):
    """the status page needs no password, but other sites and other hosts have no access"""
    page = printed(laptop, "Status page")

    def status(path, **headers):
        try:
            with urllib.request.urlopen(
                urllib.request.Request(page + path, headers=headers), timeout=WAIT_S
            ) as response:
                return response.status
        except urllib.error.HTTPError as error:
            return error.code

    assert status("") == status("", Host="localhost:8080") == 200
    for path in "", "mcp":
        assert (
            status(path, Host="rebound.example:8080")
            == status(path, Origin="http://other.example")
            == 403
        )
    assert laptop.run("docker port $(docker compose ps -q proxy)").split() == [
        "8080/tcp",
        "->",
        "127.0.0.1:8080",
    ]
    assert "bind" not in {
        mount["Type"] for box in laptop.engine.inspect(*NODES) for mount in box["Mounts"]
    }


def test_npx_and_uvx(laptop):
    """npx and uvx servers run in the sandbox, and can use a program from PACKAGES"""
    assert WARNING not in laptop.output and "upstream_sandbox is off" not in laptop.run(
        "docker compose logs"
    )
    gateway = re.search(
        r'(?i)"gateway": "([0-9.]+)"', laptop.run("docker network inspect erlmcp-example")
    )[1]
    (laptop.checkout / "wheels").mkdir()
    write_wheel(laptop.checkout / "wheels", "probe", "1.0", PROBE)
    # The example has no secrets key, so its revisions cannot hold literal values.
    (laptop.checkout / "npm.env").write_text(f"npm_config_registry=http://{gateway}:4873/\n")
    (laptop.checkout / "uv.env").write_text("UV_OFFLINE=1\nUV_FIND_LINKS=/tmp/wheels\n")
    servers = json.loads((laptop.checkout / "deploy/docker/example/servers.json").read_text())
    servers["mcpServers"].update(
        npm={
            "command": "npx",
            "args": ["-y", "hello-mcp"],
            "envFile": "/tmp/npm.env",
        },
        wheel={
            "command": "uvx",
            "args": ["probe"],
            "envFile": "/tmp/uv.env",
            "sandbox": {"read": ["/tmp/wheels"]},
        },
    )
    (laptop.checkout / "servers.json").write_text(json.dumps(servers))
    for node in NODES:
        laptop.run(f"tar -c wheels npm.env uv.env | docker exec -i {node} tar -x -C /tmp")
    with subprocess.Popen(
        [sys.executable, f"{TOP}/test/containers/registry.py", "4873"]
    ) as registry:
        try:
            laptop.run(
                re.search(
                    r"docker exec .* apply .*",
                    (laptop.checkout / "doc/operations/docker.md").read_text(),
                )[0]
            )
            with claude_code(laptop) as agent:
                assert "user 10001 at erlmcp-" in call(agent, "npm-hello")
                facts = call(agent, "wheel-hello")
        finally:
            registry.kill()
    laptop.run("docker exec erlmcp-1 python --version")
    assert laptop.run("docker exec erlmcp-1 realpath -- /tmp") == "/tmp\n"
    assert (
        "trusts CAs: True" in facts
        and "Initialized empty Git" in facts
        and facts.count("Permission denied") == 2
    ), facts
    laptop.run("docker exec erlmcp-1 erlmcp-admin rollback")


def test_default_image(laptop):
    """the default target has the configuration, owners and file capabilities of `make dist`"""
    laptop.run(
        "docker build --build-arg BASE_IMAGE --build-arg NODE_IMAGE --build-arg PACKAGES"
        " -t localhost/erlmcp-default ."
    )
    config = laptop.engine.inspect("localhost/erlmcp-default")[0]["Config"]
    expected = image_archive.stage_config("base")
    for key in "Env", "User", "Entrypoint", "Cmd", "WorkingDir":
        assert config[key] == expected[key]
    text = laptop.run(
        "docker run --rm --cap-add NET_ADMIN --entrypoint sh localhost/erlmcp-default -ec "
        "'tc qdisc add dev lo root pfifo; stat -c %u:%a data bin/erlmcp /tmp; test ! -e /setcap'"
    )
    assert text.split() == ["10001:750", "0:755", "0:1777"]
    laptop.run("docker save -o image.tar localhost/erlmcp-default")
    with tarfile.open(laptop.checkout / "image.tar") as saved:
        layers = json.load(saved.extractfile("manifest.json"))[0]["Layers"]
        files = {
            f"/{info.name}": info
            for layer in layers
            for info in tarfile.open(fileobj=saved.extractfile(layer))
        }
    assert {
        path
        for path, info in files.items()
        if "SCHILY.xattr.security.capability" in info.pax_headers
    } == set(image.CAPABILITIES)


def test_restart(laptop):
    """down and up keep the cluster, also on another port and with a company's HTTP proxy"""
    before = cookie(laptop), laptop.run("docker exec erlmcp-1 erlmcp-admin history")
    laptop.run("docker compose down")
    override(laptop, environment={"http_proxy": "http://127.0.0.1:9"})
    start(laptop, "ERLMCP_PORT=8099 docker compose up")
    assert (cookie(laptop), laptop.run("docker exec erlmcp-1 erlmcp-admin history")) == before
    assert ":8099/" in printed(laptop, "Connect a client")
    with claude_code(laptop) as agent:
        assert greeter(call(agent))


@pytest.mark.parametrize(
    "denied",
    [
        {"names": ["landlock_create_ruleset"], "errnoRet": 38},
        # WSL 2 with mirrored networking rejects SECCOMP_FILTER_FLAG_NEW_LISTENER with EBUSY.
        {
            "names": ["seccomp"],
            "errnoRet": 16,
            "args": [{"index": 1, "value": 8, "valueTwo": 8, "op": "SCMP_CMP_MASKED_EQ"}],
        },
    ],
    ids=["landlock", "notification"],
)
def test_without_sandbox(laptop, denied):
    """on a kernel without the sandbox, a new example works and warns, but erlmcp alone fails closed"""
    before = cookie(laptop)
    laptop.run(printed(laptop, "Remove it all"))
    profile = laptop.checkout / "seccomp.json"
    profile.write_text(
        json.dumps(
            {
                "defaultAction": "SCMP_ACT_ALLOW",
                "syscalls": [{"action": "SCMP_ACT_ERRNO", **denied}],
            }
        )
    )
    if laptop.engine.is_private():  # replace Podman's default profile, in its own mount namespace
        laptop.run(
            f"nsenter --mount --target {laptop.engine.process.pid} mount --bind '{profile}' /usr/share/containers/seccomp.json"
        )
    else:
        override(laptop, security_opt=[f"seccomp={profile}"])
    start(laptop, "docker compose up")
    assert WARNING in laptop.output and cookie(laptop) != before
    assert laptop.run("docker compose logs").count("upstream_sandbox is off") == len(NODES)
    with claude_code(laptop) as agent:
        assert greeter(call(agent))
    assert "cannot sandbox this upstream" in laptop.run("! docker exec erlmcp-1 erlmcp validate")
