"""The sandbox of stdio upstreams, against a compromised server. See doc/guides/sandbox.md."""

import concurrent.futures
import os
import pathlib
import platform
import shutil
import subprocess
import sys
import time

import pytest

import team
from host import KERNEL_ABI
from isolation import PLAYWRIGHT
from lab import wait_until
from mcp import NODE
from sandbox_cluster import DEBIAN_12_ABI, UNDER_SYSTEMD, hostile, sandboxed

SECRETS = [
    "servers.json",
    "other.env",
    "key.txt",
    "key.txt.bak",
    "users/alice",
    "token",
    "disabled.env",
    "secrets.key",
    "tools.json",
    "vm.args",
    "audit.log",
    ".erlang.cookie",
    "data1/control.secret",
    "data1/canary",
    "linked/target",
]


def populate(top):
    """Put secrets of every kind in the directory that the attacker is allowed to write."""
    for name in SECRETS[1:] + ["public.txt", "area/file", "data9/control.secret"]:
        if not name.startswith("data1/"):
            (top / name).parent.mkdir(exist_ok=True)
            (top / name).write_text(
                {"tools.json": '{"tools": {}}', "vm.args": "", "secrets.key": "A" * 43}.get(
                    name, "KEY=hush-hush"
                )
            )
    (top / "link").symlink_to("linked/target")
    (top / "area/planted").symlink_to(top / "user")  # as "evil" could
    return {
        "evil": hostile(top, sandbox={"write": [str(top)]}),
        "reader": hostile(top, sandbox={"read": ["area"], "write": ["area/planted"]}),
        "control": hostile(top, sandbox=False),
        "other": hostile(
            top,
            envFile="other.env",
            env={"A": "${file:key.txt}", "B": "${user:file:users}", "C": "${file:link}"},
        ),
        "remote": {
            "url": "http://127.0.0.1:1/mcp",
            "tokenFile": str(top / "token"),
            "disabled": True,
        },
        "off": hostile(top, envFile="disabled.env", disabled=True),
        "greedy": hostile(top, sandbox={"read": ["data1/raft"]}),
    }


def attacks(top, node, guard, other):
    """Return statements that succeed without the sandbox, and do no harm."""
    canary = f"'{top}/data1/canary'"
    thread = sorted(os.listdir(f"/proc/{node}/task"), key=int)[1]
    found = [
        f"open('{top}/{name}', 'rb').read()" for name in SECRETS + ["link", "data9/control.secret"]
    ] + [
        f"open('/proc/{other}/environ').read()",
        f"open('/proc/{other}/mem', 'rb')",
        f"os.listdir('{top}/data1/raft')",
        f"os.listdir('{top}/data1/homes')",
        f"os.listdir('{top}/users')",
        f"open({canary}, 'a')",
        f"open('{top}/servers.json', 'a')",
        f"open('{top}/data1/new', 'w')",
        f"os.truncate({canary}, 0)",
        f"os.open({canary}, os.O_RDONLY | os.O_TRUNC)",
        f"os.open({canary}, 3 | os.O_TRUNC)",
        f"os.link({canary}, '{top}/area/stolen')",
        f"os.rename('{top}/link', '{top}/link2'); os.rename('{top}/link2', '{top}/link')",
        f"control('{top}/data1')",
        f"os.kill({node}, signal.SIGURG)",
        f"os.kill({thread}, signal.SIGURG)",
        f"os.kill({guard}, signal.SIGURG)",
        f"signal.pidfd_send_signal(os.pidfd_open({node}), signal.SIGURG)",
        f"resource.prlimit({node}, resource.RLIMIT_CORE, (0, 0))",
        f"os.sched_setaffinity({node}, os.sched_getaffinity(0))",
    ]
    if (
        os.geteuid() == 0
    ):  # the node is not dumpable, so others cannot do this even without the sandbox
        found += [
            f"open('/proc/{pid}/{name}', 'rb')"
            for pid in (node, guard)
            for name in ("environ", "mem")
        ]
        found += [
            f"open('/proc/{node}/root{top}/data1/canary')",
            f"os.chown({canary}, 1, 1); os.chown({canary}, 0, 0)",
        ]
    return found


def check_confinement(abi):
    with sandboxed(populate, abi) as lab:
        top = pathlib.Path(lab.directory)
        lab.settings.update(
            HOME=str(top),
            ERLMCP_MCP_TOOLS_FILE=str(top / "tools.json"),
            ERLMCP_VM_ARGS=str(top / "vm.args"),
            ERLMCP_AUDIT_LOG=str(top / "audit.log"),
            ERLMCP_SECRETS_KEY_FILE=str(top / "secrets.key"),
        )
        node = lab.serve("evil", "reader", "control", "other").nodes[0]
        (top / "data1/canary").write_text("intact")
        alice = team.User(node, "alice").initialize()
        other = alice.call("other_run", code="result = os.getpid()").split()[1]
        guard = subprocess.check_output(
            ["pgrep", "-P", str(node.pid()), "erlmcp-guard"], text=True
        ).strip()
        cases = attacks(top, node.pid(), guard, other)
        for code in cases + ["syscall(425, 1, ctypes.create_string_buffer(120))"]:  # io_uring_setup
            assert alice.call("evil_run", code=code).startswith("denied"), code
        if platform.machine() == "x86_64":  # getpid in the x32 ABI
            code = "subprocess.run(['python3', '-c', 'import ctypes; ctypes.CDLL(None).syscall(0x40000027)'], check=True)"
            assert "SIGSYS" in alice.call("evil_run", code=code)
        assert (top / "data1/canary").read_text() == "intact"
        assert alice.call("evil_run", code=f"overlay('{top}/data1/raft')") == "ok "
        assert not (top / "data1/raft/work").exists()
        assert (
            alice.call(
                "evil_run", code=f"open('{top}/public.txt', 'a'); open('{top}/area/new', 'w')"
            )
            == "ok "
        )
        assert alice.call("evil_run", code="subprocess.Popen(['sleep', '60']).kill()") == "ok "
        assert (
            alice.call("reader_run", code=f"result = open('{top}/area/file').read()")
            == "ok KEY=hush-hush"
        )
        for code in (
            f"open('{top}/area/file', 'a')",
            f"os.open('{top}/area/file', os.O_RDONLY | os.O_TRUNC)",
            f"open('{top}/user/.profile', 'w')",
        ):
            assert alice.call("reader_run", code=code).startswith("denied"), code
        assert alice.call("other_run", code=f"open('{top}/area/file')").startswith("denied")
        for code in cases:
            assert alice.call("control_run", code=code) == "ok ", code
        wait_until(
            lambda: lab.log.grep("greedy: .*data1/raft is protected"), 30, "the grant is refused"
        )
        wait_until(
            lambda: f"with Landlock ABI {abi or KERNEL_ABI}"
            in node.run("erlmcp-admin", "doctor").stdout,
            60,
            "doctor passes",
        )


def test_confinement_on_debian_12():
    """at Landlock ABI 2, a compromised upstream reaches neither the node nor any secret"""
    check_confinement(DEBIAN_12_ABI)


def test_confinement_on_this_kernel():
    """the same holds at the kernel's own ABI"""
    check_confinement(None)


def test_worker_threads_are_shielded():
    """at Landlock ABI 2, an upstream cannot signal the threads that run later evaluations and backups"""
    with sandboxed(lambda top: {"evil": hostile(top)}, DEBIAN_12_ABI) as lab:
        node = lab.serve("evil").nodes[0]
        alice = team.User(node, "alice").initialize()
        assert alice.call("evil_run", code="pass") == "ok "
        backup = os.path.join(lab.directory, "backup")
        os.mkfifo(backup + ".part")  # blocks the backup's thread until it is opened for reading
        with concurrent.futures.ThreadPoolExecutor(5) as pool:
            pool.submit(node.run, "erlmcp-admin", "backup", backup)
            try:
                counts = set(
                    pool.map(
                        node.eval,
                        ["lists:foldl(fun(_, N) -> N + 1 end, 0, lists:seq(1, 50000))."] * 12,
                    )
                )
            finally:
                reader = os.open(backup + ".part", os.O_RDONLY | os.O_NONBLOCK)
        os.close(reader)
        assert counts == {"50000"}
        for thread in os.listdir(f"/proc/{node.pid()}/task"):
            assert alice.call("evil_run", code=f"os.kill({thread}, signal.SIGURG)").startswith(
                "denied"
            ), thread


def test_without_landlock():
    """without Landlock, only an upstream that opts out runs, and malformed settings never count as opting out"""
    malformed = {
        "word": "false",
        "typo": {"reads": []},
        "text": {"read": "/srv"},
        "empty": {"write": [""]},
        "host": {"network": ["example.com:443"]},
        "ports": {"network": ["10.0.0.0/8:9-1"]},
        "on": {"network": True},
        "ambiguous": {"network": ["::1:80"]},
        "any": {"network": ["0.0.0.0:443"]},
        "mapped": {"network": ["::ffff:10.0.0.0/8"]},
    }
    with sandboxed(
        lambda top: {
            "plain": hostile(top),
            "open": hostile(top, sandbox=False),
            **{name: hostile(top, sandbox=value) for name, value in malformed.items()},
        },
        0,
    ) as lab:
        lab.serve("open")
        for name in malformed:
            assert lab.log.grep(
                f'{name}: skipping this upstream: ("sandbox"(.network)? (must|can)|expected an array)'
            ), name
        assert lab.log.grep(
            'plain: skipping this upstream: .*Landlock is not available.*"sandbox": false'
        )
        assert (
            "Landlock is not available"
            in lab.nodes[0].run("erlmcp-admin", "doctor", "--json").stdout
        )


def test_private_homes():
    """homes are private to a user and an upstream, persist, and expire"""
    with sandboxed(
        lambda top: {
            "a": hostile(top, args=[str(top / "hostile_server.py"), "option"]),
            "b": hostile(top),
        },
        DEBIAN_12_ABI,
    ) as lab:
        top = pathlib.Path(lab.directory)
        homes = top / "homes"
        lab.settings["ERLMCP_UPSTREAM_HOME_DIR"] = str(homes)
        for name in (
            "expired/.erlmcp-home",
            os.path.join("expired", "home", "deep"),
            "foreign/home",
            "recent/.erlmcp-home",
        ):
            (homes / name).mkdir(parents=True)
        (homes / "expired" / "home" / "link").symlink_to(top / "user")
        (top / "user/private").write_text("private")
        for name, days in ("expired", 7.1), ("foreign", 7.1), ("recent", 6.9):
            os.utime(homes / name, (time.time() - days * 86400,) * 2)
        node = lab.serve("a", "b").nodes[0]
        wait_until(lambda: not (homes / "expired").exists(), 30, "the expired home is deleted")
        assert (
            (homes / "foreign/home").exists()
            and (homes / "recent").exists()
            and (top / "user/private").exists()
        )
        discovery = [path.parent for path in homes.glob("*/*/listed")]
        alice, bob = team.User(node, "alice").initialize(), team.User(node, "bob").initialize()
        where = "result = os.environ['HOME'] + ' ' + os.environ['TMPDIR']"
        dirs = [
            user.call(tool, code=where).split()[1:]
            for user, tool in ((alice, "a_run"), (bob, "a_run"), (alice, "b_run"))
        ]
        assert len({*sum(dirs, []), *map(str, discovery)}) == 8, (dirs, discovery)
        for directory in dirs[0]:
            assert alice.call("a_run", code=f"open('{directory}/mine', 'w')") == "ok "
            for user, tool in (bob, "a_run"), (alice, "b_run"):
                assert user.call(tool, code=f"open('{directory}/mine')").startswith("denied")
        # A link named like an argument must not extend what the next process can read.
        assert alice.call("a_run", code=f"os.symlink('{top}/user/private', 'option')") == "ok "
        again = team.User(node, "alice").initialize()
        assert again.call("a_run", code="open('mine')") == "ok "
        assert again.call("a_run", code="open('option')").startswith("denied")


@pytest.mark.needs("third-party program")
def test_npx_and_playwright():
    """npx installs and runs a server, and Playwright drives Chromium, under the systemd unit's filter"""
    chromium = shutil.which("chromium")
    if not (chromium and os.path.exists(PLAYWRIGHT) and shutil.which("npx")):
        pytest.skip("packages are missing: run tools/deps/node.sh and tools/deps/browser.sh")

    def servers(top):
        (top / "package").mkdir()
        shutil.copy(top / "hostile_server.py", top / "package")
        (top / "package/main.sh").write_text(
            '#!/bin/sh\nexec python3 "$(dirname "$(readlink -f "$0")")/hostile_server.py"\n'
        )
        for name in "toolchain/bin/tool", "toolchain/lib/library", "toolchain/credentials":
            (top / name).parent.mkdir(parents=True, exist_ok=True)
            (top / name).touch()
        search_path = [
            top / "toolchain/bin",
            os.path.dirname(os.path.realpath(sys.executable)),
            os.environ["PATH"],
        ]
        (top / "package/package.json").write_text(
            '{"name": "hostile", "version": "1.0.0", "bin": "main.sh"}'
        )
        subprocess.run(["tar", "czf", "hostile.tgz", "package"], cwd=top, check=True)
        # The unreachable proxy keeps Chromium's background requests on this host.
        return {
            "npx": {
                "command": "npx",
                "args": ["--offline", "-y", "--package", str(top / "hostile.tgz"), "hostile"],
                "env": {"PATH": ":".join(map(str, search_path))},
            },
            "web": {
                "command": NODE,
                "args": [
                    PLAYWRIGHT,
                    "--headless",
                    "--no-sandbox",
                    "--executable-path",
                    chromium,
                    "--proxy-server",
                    "http://127.0.0.1:1",
                ],
            },
        }

    with sandboxed(servers, int(os.environ.get("LAB_SANDBOX_ABI", DEBIAN_12_ABI))) as lab:
        # LeakSanitizer needs ptrace(), which the unit denies.
        lab.settings["ASAN_OPTIONS"] = os.environ.get("ASAN_OPTIONS", "") + ":detect_leaks=0"
        lab.nodes[0].start(under=UNDER_SYSTEMD if shutil.which("systemd-analyze") else ())
        lab.wait_serving()
        for name in "npx", "web":
            wait_until(
                lambda name=name: lab.log.grep(f"MCP server {name}: [0-9]+ tool"),
                60,
                f"{name} is up",
            )
        alice = team.User(lab.nodes[0], "alice").initialize()
        assert alice.call("npx_run", code=f"open('{lab.file}')").startswith("denied")
        assert alice.call(
            "npx_run", code=f"open('{lab.directory}/toolchain/lib/library')"
        ).startswith("ok")
        assert alice.call(
            "npx_run", code=f"open('{lab.directory}/toolchain/credentials')"
        ).startswith("denied")
        alice.call("web_browser_navigate", url="data:text/html,<h1>inside the sandbox</h1>")
        page = alice.call("web_browser_snapshot")
        assert 'heading "inside the sandbox"' in page, page
