"""The containers of `docker run` upstreams end with their instance: doc/reference/servers.md."""

import os
import shutil
import signal
import subprocess

import pytest

from engine import Engine, NoEngine
from gateway import Gateway, rewrite
from lab import wait_until

IMAGE = "localhost/erlmcp-test-stubborn"
# Ignores SIGTERM and the end of its input. One result serves for every method.
SERVER = r"""trap '' TERM
while read -r line; do
  id=$(echo "$line" | /busybox sed -n 's/.*"id": *\([0-9][0-9]*\).*/\1/p')
  [ -z "$id" ] || echo '{"jsonrpc":"2.0","id":'$id',"result":{"protocolVersion":"2025-11-25","capabilities":{"tools":{}},'\
'"tools":[{"name":"name","inputSchema":{"type":"object"}}],"content":[{"type":"text","text":"'$(/busybox hostname)'"}]}}'
done
/busybox sleep 300
"""
RUN = ["run", "-i", "--network=none", IMAGE, "/busybox", "sh", "-c", SERVER]

pytestmark = pytest.mark.needs("container engine")


@pytest.fixture(name="engine")
def start_engine():
    try:
        with Engine() as engine:
            if not engine.is_private():
                pytest.skip("this test does not use the host's engine")
            busybox = os.path.dirname(shutil.which("busybox"))
            done = engine.run(
                f"tar -C {busybox} -ch busybox | podman --url {engine.url} import - {IMAGE}"
            )
            assert done.returncode == 0, done.stderr
            yield engine
    except NoEngine as error:
        pytest.skip(str(error))


def test_containers_do_not_leak(engine):
    """a container stops with its session or node, even after kill -9, and only --rm removes it"""
    podman = ["podman", "--url", engine.url]

    def containers(option="-aq"):
        return set(subprocess.check_output([*podman, "ps", option], text=True).split())

    def entry(*options):
        return {
            "command": "podman",
            "args": [*podman[1:], RUN[0], *options, *RUN[1:]],
            "expand": False,
            "sandbox": {"write": [engine.url.removeprefix("unix://")]},
        }

    other = subprocess.check_output(
        [*podman, RUN[0], "-d", "--stop-timeout=0", "--label=erlmcp.node=other", *RUN[1:]],
        text=True,
    )[:12]
    with Gateway() as lab:
        node = lab.nodes[0]
        rewrite(lab, box=entry("--rm"), kept=entry())
        one, two = lab.serve("box", "kept").stdio_client(), lab.stdio_client()
        first, second = one.call("box_name"), two.call("box_name")
        assert {first, second} <= containers()
        kept = one.call("kept_name")
        one.close()
        wait_until(lambda: first not in containers(), 60, "the session's container is removed")
        wait_until(lambda: kept not in containers("-q"), 60, "the container without --rm stops")
        assert two.call("box_name") == second
        node.kill9()
        wait_until(
            lambda: containers("-q") == {other} and second not in containers(),
            60,
            "the killed node's containers end",
        )
        assert kept in containers()
        two.close()
        if not os.environ.get("LAB_THOROUGH"):
            return

        # systemd kills all processes of a node.
        node.start()
        lab.wait_serving()
        client = lab.stdio_client()
        orphan = client.call("box_name")
        for pid in subprocess.check_output(
            ["pgrep", "-P", str(node.pid()), "-f", "container-reaper"]
        ).split():
            os.kill(int(pid), signal.SIGKILL)
        node.kill9()
        client.close()
        assert orphan in containers()
        node.start()
        lab.wait_serving()
        client = lab.stdio_client()
        last = client.call("box_name")
        wait_until(
            lambda: orphan not in containers(), 60, "the restarted node removes what it left"
        )
        assert last in containers()
        node.stop()
        wait_until(
            lambda: containers("-q") == {other} and last not in containers(),
            60,
            "the stopped node's containers end",
        )
        client.close()
