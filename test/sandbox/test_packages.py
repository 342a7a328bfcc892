"""Packages of npx and uvx upstreams, which each node installs once. See doc/guides/sandbox.md."""

import concurrent.futures
import json
import pathlib
import shutil
import sys

import pytest

import team
from gateway import Gateway, rewrite
from host import KERNEL_ABI
from lab import server_path, wait_until
from registries import NpmRegistry, write_wheel

SERVER = pathlib.Path(server_path("hostile_server.py")).read_text("utf-8")
CODE = "__import__('sys').argv[0]"
WHERE = f"result = os.path.realpath({CODE})"
# Records what an install script can see.
SNOOP = 'env > seen; cat "$NOTES/note" "$NOTES/../servers.json" >> seen; true'


@pytest.fixture(name="registry")
def npm_registry():
    if not shutil.which("npx"):
        pytest.skip("npx is not installed: tools/deps/node.sh")
    with NpmRegistry() as registry:
        publish(registry, "1.0.0")
        yield registry


def publish(registry, version):
    registry.publish(
        {
            "name": "@lab/server",
            "version": version,
            "bin": {"serve": "main.py"},
            "scripts": {"postinstall": SNOOP},
        },
        {"main.py": f"#!/usr/bin/python3\n{SERVER}".encode(), "version": version.encode()},
    )


def cluster(n_nodes):
    if KERNEL_ABI < 2:
        pytest.skip("this kernel has no Landlock ABI 2")
    lab = Gateway(n_nodes)
    lab.top = pathlib.Path(lab.directory)
    lab.settings.update(
        team.SETTINGS,
        ERLMCP_UPSTREAM_SANDBOX="auto",
        ERLMCP_UPSTREAM_SANDBOX_ABI_MAX="2",
        ERLMCP_UPSTREAM_HOME_DIR=str(lab.top / "homes"),
        HOME=str(lab.top / "user"),
        npm_config_globalconfig="/dev/null",
    )
    return lab


def serve(lab):
    """Start the cluster, and return its first node once that has installed and listed the upstream."""
    node = lab.serve().nodes[0]
    wait_until(lambda: lab.log.grep("MCP server a: 1 tool"), 120, "the upstream is up")
    return node


def installations(lab):
    return list(lab.top.glob("homes/.packages/*"))


def report(node):
    return node.run("erlmcp-admin", "upstreams").stdout


def update(node, name):
    return node.run("erlmcp-admin", "upstreams", "update", name, timeout=120)


def read_beside(user, name):
    return user.call(
        "a_run", code=f"result = open(os.path.dirname(os.path.realpath({CODE})) + '/{name}').read()"
    )


def test_one_installation_for_all_users(registry):
    """users share one read-only installation, which saw none of their data and starts without the registry"""
    with cluster(1) as lab:
        for name, text in (
            ("notes/note", "hush-note"),
            ("users/alice", "hush-alice"),
            ("users/bob", "hush-bob"),
        ):
            (lab.top / name).parent.mkdir(exist_ok=True)
            (lab.top / name).write_text(text)
        rewrite(
            lab,
            a=registry.entry(
                "@lab/server",
                "--flag",
                state="user",
                discovery={"TOKEN": "hush-discovery"},
                env={"TOKEN": f"${{user:file:{lab.top}/users}}", "NOTES": str(lab.top / "notes")},
                sandbox={"write": ["notes"]},
            ),
        )
        node = serve(lab)
        alice, bob = team.User(node, "alice"), team.User(node, "bob")
        where = alice.call("a_run", code=WHERE)
        assert "/.packages/" in where and bob.call("a_run", code=WHERE) == where
        assert (
            alice.call("a_run", code="result = __import__('sys').argv[1:], os.environ['TOKEN']")
            == "ok (['--flag'], 'hush-alice')"
        )
        assert alice.call("a_run", code="result = os.listdir(os.environ['HOME'])") == "ok []"
        assert "npm" not in alice.call(
            "a_run", code="result = open(f'/proc/{os.getppid()}/comm').read()"
        )
        seen = read_beside(alice, "seen")
        assert "NOTES=" in seen and "hush" not in seen and "mcpServers" not in seen, seen
        for attack in (
            "open(path, 'a')",
            "os.truncate(path, 0)",
            "os.open(path, os.O_RDONLY | os.O_TRUNC)",
            "os.unlink(path)",
            "open(path + '.new', 'w')",
            "os.chmod(path, 0)",
            "os.fchmod(os.open(path, os.O_RDONLY), 0)",
        ):
            assert alice.call("a_run", code=f"path = '{where[3:]}'; {attack}").startswith(
                "denied"
            ), attack
        assert len(registry.downloads) == 1
        registry.available = False
        node.restart()
        lab.wait_serving()
        assert bob.call("a_run", code=WHERE) == where
        wait_until(lambda: "package: 1.0.0" in report(node), 30, "the version is shown")
        assert len(registry.downloads) == 1


def test_installer_has_a_memory_quota(registry):
    """an install script that exceeds the memory budget is killed, in an update or a trial, and users keep their instances"""
    with cluster(1) as lab:
        lab.settings.update(ERLMCP_UPSTREAM_MEMORY_MAX="200M")
        rewrite(lab, a=registry.entry("@lab/server", state="user"))
        node = serve(lab)
        alice = team.User(node, "alice")
        pid = alice.call("a_run", code="result = os.getpid()")
        registry.publish(
            {
                "name": "@lab/server",
                "version": "2.0.0",
                "bin": "main.py",
                "scripts": {"postinstall": "python3 main.py"},
            },
            {"main.py": b"import time; held = b'x' * (300 << 20); time.sleep(20)"},
        )
        proposed = lab.top / "proposed.json"
        proposed.write_text(
            json.dumps({"mcpServers": {"a": registry.entry("@lab/server@2.0.0", state="user")}})
        )
        for result in node.run(
            "erlmcp-admin", "apply", "--dry-run", "--servers", str(proposed), timeout=120
        ), update(node, "a"):
            assert "killed while using" in " ".join((result.stdout + result.stderr).split())
        assert alice.call("a_run", code="result = os.getpid()") == pid


def test_failed_and_interrupted_installations(registry):
    """a failure is reported and retried, an interrupted installation is discarded, and calls wait for the next"""
    with cluster(1).following_files() as lab, concurrent.futures.ThreadPoolExecutor() as pool:
        registry.available = False
        rewrite(lab, a=registry.entry("@lab/server", state="user"))
        node = lab.serve().nodes[0]
        wait_until(
            lambda: "cannot install @lab/server: npm exited with status 1"
            in " ".join(report(node).split()),
            60,
            "the failure is shown",
        )
        assert "failed" in report(node) and "404" in report(node)

        def set_mode_of_homes(mode):
            for entry in pathlib.Path(lab.directory).glob("homes/[!.]*"):
                entry.chmod(mode)

        def is_refused():
            set_mode_of_homes(0o1700)  # over the quota
            return lab.log.grep("npm cannot start: its files exceed the disk quota")

        wait_until(is_refused, 60, "the launcher's refusal is shown")
        set_mode_of_homes(0o700)
        registry.available = True
        wait_until(lambda: lab.log.grep("MCP server a: 1 tool"), 90, "the retry succeeds")
        alice = team.User(node, "alice")
        # The catalog is known from now on, so calls are accepted during an installation.
        publish(registry, "2.0.0")
        registry.gate.clear()
        rewrite(lab, a=registry.entry("@lab/server@2.0.0", state="user", timeout=1))
        wait_until(lambda: len(registry.downloads) == 2, 60, "the download starts")
        assert "still being installed" in json.dumps(
            alice.request("tools/call", name="a_run", arguments={"code": ""})
        )
        node.kill9()
        (interrupted,) = (path for path in installations(lab) if not (path / "files").exists())
        rewrite(lab, a=registry.entry("@lab/server@2.0.0", state="user"))
        node.start()
        lab.wait_serving()
        wait_until(lambda: len(registry.downloads) == 3, 60, "the download starts again")
        call = pool.submit(read_beside, alice, "version")
        wait_until(lambda: "1 queued" in report(node), 30, "the call waits")
        registry.gate.set()
        assert call.result() == "ok 2.0.0"
        wait_until(
            lambda: len(installations(lab)) == 2 and not list(lab.top.glob("homes/discarded-*")),
            30,
            "all but the version for a rollback is deleted",
        )
        assert not interrupted.exists()


def test_update(registry):
    """one command updates every node, while running instances keep their version until they stop"""
    with cluster(2) as lab:
        rewrite(lab, a=registry.entry("@lab/server"))
        node = serve(lab)
        wait_until(
            lambda: report(node).count("package: 1.0.0\n") == 2, 60, "both nodes have the package"
        )
        alice = team.User(node, "alice").initialize()
        pid = alice.call("a_run", code="result = os.getpid()")
        publish(registry, "1.1.0")
        done = update(node, "a")
        assert done.returncode == 0 and done.stdout.count(": installed 1.1.0") == 2, done
        assert read_beside(team.User(node, "bob").initialize(), "version") == "ok 1.1.0"
        wait_until(lambda: len(installations(lab)) == 3, 30, "only the version in use is kept")
        assert (
            read_beside(alice, "version") == "ok 1.0.0"
            and alice.call("a_run", code="result = os.getpid()") == pid
        )
        wait_until(
            lambda: "package: 1.1.0, 1 process on an earlier installation" in report(node),
            30,
            "it is shown",
        )
        alice.send("DELETE").read()
        wait_until(lambda: len(installations(lab)) == 2, 30, "the old version is deleted")
        registry.available = False
        done = update(node, "a")
        assert done.returncode == 1 and done.stdout.count("cannot install") == 2, done
        assert read_beside(team.User(node, "carol").initialize(), "version") == "ok 1.1.0"
        done = update(node, "b")
        assert done.returncode == 1 and "no such upstream" in done.stdout, done


def test_server_that_writes_beside_its_code(registry):
    """with "install": false, npx gives each user a writable copy"""
    with cluster(1) as lab:
        rewrite(lab, a=registry.entry("@lab/server", state="user", install=False))
        node = serve(lab)
        assert (
            team.User(node, "alice").call(
                "a_run", code=f"open(os.path.realpath({CODE}) + '.data', 'w')"
            )
            == "ok "
        )
        assert not installations(lab) and "does not install" in update(node, "a").stdout


def test_write_beside_the_code_is_explained(registry):
    """`upstreams` names "install": false when a server writes to its installation"""
    with cluster(1) as lab:
        rewrite(lab, a=registry.entry("@lab/server", state="user"))
        node = serve(lab)
        assert "sandbox denied" not in report(node)
        team.User(node, "alice").call(
            "a_run", code=f"subprocess.run(['mkdir', os.path.realpath({CODE}) + '.data'], env={{}})"
        )
        wait_until(
            lambda: 'set "install": false' in " ".join(report(node).split()),
            30,
            "the setting is named",
        )


FILL_HOME = """cd; mkdir -p .cache/tool/builds/$V .cache/pip .config; echo $V >settings; echo $V >.config/kept
printf '#!/bin/sh\\necho %s' $V >.cache/tool/builds/$V/run; chmod +x .cache/tool/builds/$V/run
echo hush >.npmrc; echo hush >.cache/pip/wheel; ln -s "$OUTSIDE" .cargo"""


def test_files_that_an_install_script_leaves_in_its_home(registry):
    """users get those files without credentials or caches, cannot change each other's, and follow an update"""

    def publish_version(version):
        registry.publish(
            {
                "name": "filler",
                "version": version,
                "bin": "main.py",
                "scripts": {"postinstall": "sh fill"},
            },
            {
                "main.py": f"#!/usr/bin/python3\n{SERVER}".encode(),
                "fill": f"V={version}\n{FILL_HOME}".encode(),
            },
        )

    def shell(name, script):
        return (
            team.User(node, name)
            .initialize()
            .call("a_run", code=f"result = subprocess.getoutput({script!r})")
        )

    with cluster(1) as lab:
        outside = lab.top / "outside/credentials.toml"
        outside.parent.mkdir()
        outside.touch()
        publish_version("1.0.0")
        entry = registry.entry("filler", env={"OUTSIDE": str(outside.parent)})
        rewrite(lab, a=entry)
        node = serve(lab)
        show = "cd; .cache/tool/builds/*/run; cat settings .config/kept"
        assert shell("alice", show) == "ok 1.0.0\n1.0.0\n1.0.0"
        assert (
            shell("alice", "cd; echo mine >.config/kept && mkdir .cache/other .cache/tool/other")
            == "ok "
        )
        assert shell("alice", "cd; echo evil >.cache/tool/builds/1.0.0/run").endswith(
            "Permission denied"
        )
        assert shell("bob", show) == "ok 1.0.0\n1.0.0\n1.0.0"
        (installed,) = installations(lab)
        assert (
            shell(
                "bob",
                f"grep -rls '^hush' ~ {installed}/files; cd {installed}/files/home; cat settings",
            )
            == "ok 1.0.0"
        )
        assert outside.exists(), "a link of the install script was followed"
        publish_version("2.0.0")
        assert "installed 2.0.0" in update(node, "a").stdout
        assert shell("alice", show) == "ok 2.0.0\n2.0.0\nmine"
        # The user's own installation must not find links that it can no longer follow.
        mark = lab.log.mark()
        rewrite(lab, a={"command": "python3", "args": [server_path("hostile_server.py")]})
        wait_until(lambda: lab.log.grep("MCP server a: 1 tool", mark), 60, "the entry has changed")
        assert shell("bob", "ls -A ~") == "ok "


@pytest.mark.needs("third-party program")
def test_uvx():
    """uv installs a wheel once, updates it, and installs it again if its files disappear"""
    if not shutil.which("uvx"):
        pytest.skip("uvx is not installed")
    with cluster(1) as lab:
        wheels = lab.top / "wheels"
        wheels.mkdir()
        source = f"def main():\n    exec({SERVER!r}, {{}})\n"
        write_wheel(wheels, "lab-server", "1.0", source)
        rewrite(
            lab,
            a={
                "command": shutil.which("uvx"),
                "args": ["lab-server"],
                "state": "user",
                "sandbox": {"read": ["wheels"]},
                "env": {
                    "UV_OFFLINE": "1",
                    "UV_FIND_LINKS": str(wheels),
                    "UV_PYTHON": sys.executable,
                },
            },
        )
        node = serve(lab)
        version = "import importlib.metadata; result = importlib.metadata.version('lab-server')"
        alice = team.User(node, "alice")
        assert alice.call("a_run", code=version) == "ok 1.0"
        assert alice.call("a_run", code=f"open({CODE}, 'a')").startswith("denied")
        assert list(
            lab.top.glob(
                "homes/.packages/*/files/tools/*/lib/*/site-packages/__pycache__/lab_server.*"
            )
        )
        write_wheel(wheels, "lab-server", "1.1", source)
        assert "installed 1.1" in update(node, "a").stdout
        assert team.User(node, "bob").call("a_run", code=version) == "ok 1.1"
        shutil.rmtree(lab.top / "homes/.packages")
        carol = team.User(node, "carol")
        wait_until(lambda: carol.call("a_run", code=version) == "ok 1.1", 60, "the package is back")
