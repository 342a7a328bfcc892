"""The popular servers answer from the Node.js that the image erlmcp:VERSION-nodejs contains."""

import json
import subprocess

import pytest

from deployment import VERSION, make_image
from engine import Engine, NoEngine
from popular_site import HERE, VERSIONS

MODULES = (HERE / "node_modules").resolve()
ARGUMENTS = {
    "@modelcontextprotocol/server-filesystem": ["/tmp"],
    "@modelcontextprotocol/server-postgres": ["postgresql://localhost/unused"],
    "kubernetes-mcp-server": ["--kubeconfig=/srv/kubeconfig"],
}
KUBECONFIG = {
    "clusters": [{"name": "a", "cluster": {"server": "http://127.0.0.1:1"}}],
    "contexts": [{"name": "a", "context": {"cluster": "a"}}],
    "current-context": "a",
}
HELLO = {
    "protocolVersion": "2025-11-25",
    "capabilities": {},
    "clientInfo": {"name": "test", "version": "1"},
}

pytestmark = pytest.mark.needs("container engine")


@pytest.fixture(name="container", scope="module")
def running_container(tmp_path_factory):
    """Starts a program, with pipes, in a container of the image that has no network."""
    if not MODULES.exists():
        pytest.skip("the servers are not installed: tools/deps/node.sh test/popular")
    kubeconfig = tmp_path_factory.mktemp("image") / "kubeconfig"
    kubeconfig.write_text(json.dumps({"apiVersion": "v1", "kind": "Config", **KUBECONFIG}))
    kubeconfig.chmod(0o644)
    try:
        with Engine() as engine:
            make_image(engine, "nodejs")
            started = engine.docker(
                *("run", "-d", "--network=none", "--no-healthcheck", "--entrypoint=sleep"),
                *("-v", f"{kubeconfig}:/srv/kubeconfig:ro"),
                *("-v", f"{MODULES}:/srv/node_modules:ro", f"erlmcp:{VERSION}-nodejs", "3600"),
            )
            assert started.returncode == 0, started.stderr
            name = started.stdout.strip()
            yield lambda *command: subprocess.Popen(
                ["docker", "exec", "-i", name, "timeout", "-s", "KILL", "120", *command],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                text=True,
                env=engine.environment,
            )
            engine.docker("rm", "-f", name)
    except NoEngine as why:
        pytest.skip(str(why))


def send(process, **message):
    print(json.dumps({"jsonrpc": "2.0", **message}), file=process.stdin, flush=True)


def request(process, method, params):
    send(process, id=method, method=method, params=params)
    for line in process.stdout:
        if line.startswith("{") and json.loads(line).get("id") == method:
            return json.loads(line)["result"]
    pytest.fail(f"the server exited before it answered {method}")


def test_programs(container):
    assert int(container("node", "-p", "parseInt(process.versions.node)").communicate()[0]) >= 26
    assert container("npm", "config", "get", "globalconfig").communicate()[0] == "/etc/npmrc\n"
    assert container("npx", "-c", "echo runs").communicate()[0] == "runs\n"


@pytest.mark.parametrize("package", VERSIONS)
def test_server_lists_its_tools(container, package):
    programs = json.loads((MODULES / package / "package.json").read_text("utf-8"))["bin"]
    program = programs.get(package.rpartition("/")[2], next(iter(programs.values())))
    server = container(
        "node", f"/srv/node_modules/{package}/{program}", *ARGUMENTS.get(package, ())
    )
    try:
        request(server, "initialize", HELLO)
        send(server, method="notifications/initialized")
        assert request(server, "tools/list", {})["tools"]
    finally:
        server.kill()
        server.communicate()
