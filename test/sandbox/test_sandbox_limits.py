"""What a sandboxed upstream can read and use up, and how denials are explained. See doc/guides/sandbox.md."""

import contextlib
import json
import os
import pathlib
import shutil
import subprocess

import pytest

import fabric
import team
from gateway import BridgedGateway, rewrite
from host import KERNEL_ABI
from lab import server_path, wait_until
from sandbox_cluster import DEBIAN_12_ABI, hostile, sandboxed, start, until_killed, with_mounts

FILL = "for i in range(200): open(f'fill{i}', 'wb').write(bytes(1 << 20))"
HOLD = "os.held = []\nfor i in range(200): os.held.append(f := __import__('tempfile').TemporaryFile()); f.write(bytes(1 << 20))"
BURY = "for i in range(100): os.mkdir('d' * 200); os.chdir('d' * 200)\n" + FILL
HIDE = "os.mkdir('locked', 0o300); os.chdir('locked')\n" + FILL
SCATTER = "for i in range(9000): open(f'empty{i}', 'w')"
# Neither a directory nor a descriptor shows a file that waits in a socket.
SMUGGLE = """os.held = socket.socketpair()
for i in range(200):
    with __import__('tempfile').TemporaryFile() as f: socket.send_fds(os.held[0], [b'x'], [f.fileno()]); f.write(bytes(1 << 20))"""
PIN = "for i in range(200): open('f', 'wb').write(bytes(1 << 20)); os.open('f', os.O_PATH); os.remove('f')"
MAP = """import ctypes, tempfile
for i in range(200):
    with tempfile.TemporaryFile() as f:
        ctypes.CDLL(None).mmap(None, ctypes.c_size_t(4096), 1, 1, f.fileno(), ctypes.c_long(0)); f.write(bytes(1 << 20))"""


@pytest.mark.parametrize("system_directory", ["/usr/lib", "/etc", "/etc/opt/db"])
def test_files_of_other_upstreams(system_directory):
    """an upstream reads neither private files below /etc nor the files granted to another"""
    if not os.path.isdir("/etc/opt"):
        pytest.skip("/etc/opt does not exist")
    common = ["/etc/passwd", "/usr/bin/env"]

    def servers(top):
        (top / "project/data").mkdir(parents=True)
        (top / "project/data/key").touch()
        (top / "project/public").touch()
        return {
            "crm": hostile(
                top,
                sandbox={
                    "read": ["/etc/opt/crm/granted", "project/data", system_directory, *common]
                },
            ),
            "a": hostile(top, cwd=str(top / "project")),
        }

    with sandboxed(servers, DEBIAN_12_ABI) as lab:
        node = start(
            lab,
            with_mounts(
                "mount -t tmpfs -o mode=755 none /etc/opt; cd /etc/opt; umask 22; mkdir crm closed db\n"
                "touch crm/granted crm/private crm/public closed/file db/key\n"
                "chmod 640 crm/private db/key; chmod 750 closed; PATH=$PATH:/etc/opt/db"
            ),
            "crm",
            "a",
        )
        alice = team.User(node, "alice").initialize()
        granted = ["/etc/opt/crm/granted", f"{lab.directory}/project/data/key"]
        for path in granted:
            assert alice.call("crm_run", code=f"open('{path}')") == "ok ", path
        for path in granted + ["/etc/opt/crm/private", "/etc/opt/closed/file", "/etc/opt/db/key"]:
            assert "Permission denied" in alice.call("a_run", code=f"open('{path}')"), path
        for path in common + ["/etc/opt/crm/public", "public"]:
            assert alice.call("a_run", code=f"open('{path}')") == "ok ", path


@pytest.mark.parametrize(
    "entry, directory, mode",
    [
        ({"cwd": "/etc"}, "/etc/opt", 755),
        ({"cwd": "/etc/opt"}, "/etc/opt", 755),
        ({"cwd": "/etc/default"}, "/etc/default", 755),
        ({"env": {"PATH": "/usr/bin:/etc/default"}}, "/etc/default", 750),
    ],
)
def test_implicit_grant_in_etc(entry, directory, mode):
    """a working directory or a directory of programs does not open the private files below /etc"""
    if not os.path.isdir(directory):
        pytest.skip(f"{directory} does not exist")
    mounts = with_mounts(
        f"mount -t tmpfs -o mode={mode} none {directory}; cd {directory}\n"
        "touch public private; chmod 644 public; chmod 640 private"
    )
    with sandboxed(lambda top: {"a": hostile(top, **entry)}, DEBIAN_12_ABI) as lab:
        alice = team.User(start(lab, mounts, "a"), "alice").initialize()
        assert alice.call("a_run", code=f"open('{directory}/public')") == "ok "
        assert "Permission denied" in alice.call("a_run", code=f"open('{directory}/private')")


def test_general_directories():
    """no implicit grant opens a general directory, however its path is written"""
    entries = {
        "root": {"cwd": "/"},
        "dots": {"cwd": "/usr/../srv"},
        "path": {"env": {"PATH": "/usr/bin:/srv/.:/srv/link"}},
        "browsers": {"env": {"PLAYWRIGHT_BROWSERS_PATH": "/srv"}},
        "granted": {"cwd": "/srv/app"},
    }
    mounts = with_mounts(
        "mount -t tmpfs none /srv; mkdir /srv/app; touch /srv/app/key; ln -s . /srv/link"
    )

    def servers(top):
        return {name: hostile(top, state="shared", **entry) for name, entry in entries.items()}

    with sandboxed(servers) as lab:
        node = start(lab, mounts, *entries)
        alice = team.User(node, "alice").initialize()
        results = {name: alice.call(f"{name}_run", code="open('/srv/app/key')") for name in entries}
        assert [name for name in entries if results[name] == "ok "] == ["granted"]
        assert node.run("erlmcp", "validate", "--json").stdout.count("a general directory") == 2


class DualStackGateway(BridgedGateway):
    def make_fabric(self, n_nodes, mode, seed):
        return fabric.Bridge(n_nodes, (4, 6))


def test_addresses_of_a_new_member():
    """both addresses of a member that joins are denied, although its link uses only one"""
    if KERNEL_ABI < DEBIAN_12_ABI or fabric.why_no_namespaces():
        pytest.skip("needs Landlock ABI 2 and network namespaces")
    with DualStackGateway(2) as lab, lab.on_bridge():
        node, newcomer = lab.nodes
        script = shutil.copy(server_path("hostile_server.py"), lab.directory)
        rewrite(lab, a={"command": "python3", "args": [script], "state": "shared"})
        lab.settings.update(
            team.SETTINGS,
            ERLMCP_UPSTREAM_SANDBOX="auto",
            ERLMCP_SEED_NODES=node.name,
            ERLMCP_QUORUM_SIZE="1",
            ERLMCP_HTTP_INTERFACE="::",
            ERLMCP_DIST_INTERFACE="::",
        )
        node.start()
        wait_until(lambda: node.serving() and lab.log.grep("MCP server a: 1 tool"), 60, "a is up")
        alice = team.User(node, "alice").initialize()

        def results():
            return {
                alice.call(
                    "a_run", code=f"socket.create_connection(('{address}', 8080), 20)"
                ).split()[0]
                for address, _ in lab.fabric.addresses(newcomer.host)
            }

        newcomer.start()
        wait_until(lambda: "ok" in results(), 60, "a host that is not a member is reachable")
        join = (
            "erlmcp-admin",
            "cluster",
            "join",
            newcomer.name,
            "--standby",
        )  # repeated, since a stall can reject it
        wait_until(
            lambda: node.run(*join) and results() == {"denied"}, 60, "both addresses are denied"
        )


def test_task_quota():
    """a user with too many processes or threads is stopped, and the node keeps a reserve"""
    with sandboxed(lambda top: {"a": hostile(top)}, DEBIAN_12_ABI) as lab:
        # The kernel exempts root from the limit, so other tests' processes do not count.
        node = start(lab, ("prlimit", "--nproc=100"), "a")
        alice = team.User(node, "alice").initialize()
        assert (
            alice.call("a_run", code="result = resource.getrlimit(resource.RLIMIT_NPROC)")
            == "ok (75, 75)"
        )
        mine = alice.call(
            "a_run",
            code="for _ in range(20): subprocess.Popen(['sleep', '60'])\nresult = os.getpid()",
        )
        threads = "import threading, time\nfor _ in range(50): threading.Thread(target=time.sleep, args=[60]).start()"
        assert "task quota of 37" in until_killed(node, "bob", threads)
        half = "for _ in range(25): subprocess.Popen(['sleep', '60'], start_new_session=True)"
        assert team.User(node, "carol").initialize().call("a_run", code=half) == "ok "
        team.User(node, "carol").initialize().request(
            "tools/call", name="a_run", arguments={"code": half}
        )
        wait_until(
            lambda: len(lab.log.grep("a: killed because its user exceeded the task quota")) == 2,
            30,
            "a user's instances are counted together",
        )
        assert alice.call("a_run", code="result = os.getpid()") == mine


def test_memory_files():
    """unmapped memfd memory counts against its holder, once per file"""
    fill = "f = os.memfd_create('x'); os.posix_fallocate(f, 0, {} << 20)\n"
    with sandboxed(lambda top: {"a": hostile(top)}, DEBIAN_12_ABI) as lab:
        lab.settings["ERLMCP_UPSTREAM_MEMORY_MAX"] = str(400 << 20)
        node = start(lab, (), "a")
        alice = team.User(node, "alice").initialize()
        code = fill.format(16) + "for _ in range(50): os.dup(f)\n__import__('time').sleep(1.5)"
        assert alice.call("a_run", code=code) == "ok "
        assert "memory" in until_killed(node, "bob", fill.format(420))


def test_descriptors_in_flight():
    """descriptors that one user leaves in a socket do not keep the processes of others from starting"""
    hoard = """resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)
os.held = socket.socketpair()
for _ in range(40): socket.send_fds(os.held[0], [b'x'], [2] * 250)"""
    with sandboxed(lambda top: {"a": hostile(top)}, DEBIAN_12_ABI) as lab:
        node = start(lab, ("prlimit", "--nofile=4096"), "a")
        assert "Too many references" in team.User(node, "bob").initialize().call(
            "a_run", code=hoard
        )
        assert team.User(node, "alice").initialize().call("a_run", code="pass") == "ok "


def test_disk_quota():
    """a user who fills the disk of the homes is stopped, and loses caches but no other files"""
    with sandboxed(lambda top: {"a": hostile(top)}, DEBIAN_12_ABI) as lab:
        homes = pathlib.Path(lab.directory, "homes")
        homes.mkdir()
        lab.settings["ERLMCP_UPSTREAM_HOME_DIR"] = str(homes)
        node = start(
            lab, with_mounts(f"mount -t tmpfs -o size=64m,nr_inodes=4000 none {homes}"), "a"
        )
        alice = team.User(node, "alice").initialize()

        def count_packed_bytes():
            total = 0
            for pack in pathlib.Path(f"/proc/{node.pid()}/root{homes}").glob(".packs/*"):
                with contextlib.suppress(FileNotFoundError):
                    total += pack.stat().st_size
            return total

        def is_freed():
            """Alice's files stay, and so does their pack."""
            usage = os.statvfs(f"/proc/{node.pid()}/root{homes}")
            blocks = usage.f_bavail + count_packed_bytes() // usage.f_frsize
            return blocks > usage.f_blocks * 0.9 and usage.f_ffree > usage.f_files * 0.9

        mine = alice.call(
            "a_run", code="open('mine', 'wb').write(bytes(1 << 20)); result = os.getpid()"
        )
        # Descriptors that another user holds for Alice's deleted file do not count against her.
        gone = alice.call(
            "a_run",
            code="open('gone', 'wb').write(bytes(1 << 20)); result = os.path.abspath('gone')",
        )[3:]
        assert (
            team.User(node, "eve")
            .initialize()
            .call("a_run", code=f"[os.open('{gone}', os.O_PATH) for _ in range(200)]")
            == "ok "
        )
        alice.call("a_run", code="os.remove('gone')")
        allocate = "file = open('big', 'w'); result = ctypes.CDLL(None).fallocate(file.fileno(), 0, *map(ctypes.c_long, (0, 1)))"
        assert alice.call("a_run", code=allocate) == "ok -1"
        for number, code in enumerate([FILL, HOLD, BURY, HIDE, SCATTER, PIN]):
            code = "open('kept', 'w'); os.mkdir('.cache'); os.chdir('.cache')\n" + code
            assert "exceeded the disk quota" in until_killed(node, f"user{number}", code), code
            wait_until(is_freed, 30, "the space is freed")
        seen = pathlib.Path(f"/proc/{node.pid()}/root{homes}")
        assert len(list(seen.glob("*/*/kept"))) == 6
        # Alice now holds more than the reserve, and soon more than is free.
        alice.call("a_run", code="open('more', 'wb').write(bytes(7 << 19))")
        for number, code in enumerate([SMUGGLE, MAP]):
            assert "disk quota cannot measure" in until_killed(node, f"hider{number}", code), code
            wait_until(is_freed, 30, "the space is freed")
        assert (
            alice.call("a_run", code="open('mine'); os.remove('more'); result = os.getpid()")
            == mine
        )
        assert lab.log.grep(
            "a: killed because its user exceeded the disk quota.* inodes in upstream_home_dir"
        )

        wait_until(lambda: count_packed_bytes() < 2 << 20, 240, "no pack is about to free space")

        # What cannot be traced stops everyone, and does so again although the reserve of 4 MiB was not restored.
        for kept in 3 << 20, 1 << 20:
            pid = int(
                team.User(node, f"bystander{kept}")
                .initialize()
                .call("a_run", code="result = os.getppid()")[3:]
            )
            with open(f"/proc/{node.pid()}/root{homes}/foreign{kept}", "wb") as foreign:
                usage = os.fstatvfs(foreign.fileno())
                os.posix_fallocate(foreign.fileno(), 0, usage.f_bavail * usage.f_frsize - kept)
            wait_until(lambda: not os.path.exists(f"/proc/{pid}"), 30, "a bystander is stopped")
        assert lab.log.grep("a: killed because .* almost out of space")


def test_files_over_the_disk_quota():
    """files over the quota are kept and leave room for the log, and their server waits for the operator"""
    with sandboxed(lambda top: {"a": hostile(top)}) as lab:
        disk = pathlib.Path(lab.directory, "disk")
        disk.mkdir()
        node = lab.nodes[0]
        node.data = str(disk / "data")
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=400m", "none", disk], check=True)
        try:
            lab.serve("a")
            alice = team.User(node, "alice")
            fill = FILL.replace("200", "400") + "; __import__('time').sleep(0.01)"
            assert "exceeded the disk quota" in until_killed(node, "alice", fill)
            assert shutil.disk_usage(disk).free > 80 << 20
            (home,) = json.loads(node.admin("home", "list", "alice", "--json").text)
            assert home["status"] == "over quota"
            assert home["bytes"] > 100 << 20
            refusal = alice.initialize().call("a_run", code="pass")
            assert "files exceed the disk quota" in refusal
            assert "The call did not run" in refusal
            assert home["id"] not in refusal
            assert team.User(node, "bob").initialize().call("a_run", code="pass") == "ok "
            wait_until(
                lambda: node.admin("home", "clear", home["id"], code=None).returncode == 0,
                30,
                "the home is deleted",
            )
            again = team.User(node, "alice", alice.key).initialize()
            assert again.call("a_run", code="result = 'fill0' in os.listdir()") == "ok False"
        finally:
            node.kill9()
            subprocess.run(["umount", "--lazy", disk], check=True)


def test_missing_grants_are_explained():
    """validate warns about arguments that are not granted, and the log and status name denied paths"""

    def servers(top):
        (top / "docs").mkdir()
        (top / "docs/file").touch()
        args = [
            str(top / "hostile_server.py"),
            f"{top}/docs",
            f"--config={top}/docs/file",
            "/usr/share",
            "/no/such/path",
        ]
        return {
            "a": hostile(top, args=args),
            "granted": hostile(top, args=args, sandbox={"read": ["docs"]}),
            "open": hostile(top, args=args, sandbox=False),
        }

    with sandboxed(servers, DEBIAN_12_ABI) as lab:
        docs = f"{lab.directory}/docs"
        done = lab.nodes[0].run("erlmcp", "validate", "--json")
        assert done.returncode == 0, done
        warnings = [
            problem["message"]
            for problem in json.loads(done.stdout)["problems"]
            if "sandbox" in problem["message"]
        ]
        assert warnings == [
            f'a: the sandbox does not grant {path}, which is in "args"'
            for path in (docs, f"{docs}/file")
        ]
        node = lab.serve("a", "granted").nodes[0]
        assert lab.log.grep(f"a: .*sandbox: denied access to the argument {docs};.*sandbox.read")
        assert not lab.log.grep("granted: .*denied")
        alice = team.User(node, "alice").initialize()
        alice.call("granted_run", code=f"subprocess.run(['touch', '{docs}/new'])")
        wait_until(
            lambda: lab.log.grep(f"granted: .*denied access to {docs}/new; .* sandbox.write"),
            30,
            "the log names it",
        )
        wait_until(
            lambda: f'"last_denial": "access to {docs}/new'
            in node.admin("upstreams", "--json").text,
            30,
            "the status names it",
        )
        alice.call("granted_run", code=f"subprocess.run(['cat', '{node.data}/control.secret'])")
        wait_until(
            lambda: lab.log.grep("granted: .*control.secret; the path is protected"),
            30,
            "no grant is advised",
        )
        error = {
            "isError": True,
            "content": [{"type": "text", "text": f"EACCES: permission denied, open '{docs}/file'"}],
        }
        alice.request(
            "tools/call",
            name="a_run",
            arguments={
                "code": (
                    f"import json, __main__\nprint(json.dumps(dict(jsonrpc='2.0', id=__main__.message['id'], result={error})), flush=True)"
                )
            },
        )
        wait_until(
            lambda: lab.log.grep(f"a: .*denied access to {docs}/file; .* sandbox.read"),
            30,
            "a tool's error is explained",
        )


def create_expired_home(homes, name="expired"):
    entry = homes / name
    (entry / ".erlmcp-home").mkdir(parents=True)
    (entry / "home").mkdir()
    (entry / "home/file").touch()
    os.utime(entry, (0, 0))
    return entry


@pytest.mark.parametrize("mount_point", ["home/file", "home"])
def test_failed_deletion_of_home(mount_point):
    """a home that cannot be deleted is reported, and the next sweep deletes it"""
    with sandboxed(lambda top: {"a": hostile(top)}, DEBIAN_12_ABI) as lab:
        entry = create_expired_home(pathlib.Path(lab.directory, "homes"))
        lab.settings["ERLMCP_UPSTREAM_HOME_DIR"] = str(entry.parent)
        busy = entry / mount_point
        node = start(lab, with_mounts(f"mount --bind {busy} {busy}"), "a")
        wait_until(
            lambda: node.log.grep("cannot delete the unused home .*/expired: "), 60, "a warning"
        )
        assert node.stop() == 0
        node.start()
        wait_until(lambda: not entry.exists(), 60, "the home is deleted")


def test_deletion_of_home_on_overlay():
    """a home is deleted although its files have another device number than its directories"""
    with sandboxed(lambda top: {"a": hostile(top)}, DEBIAN_12_ABI) as lab:
        top = pathlib.Path(lab.directory)
        create_expired_home(top / "original")
        for name in "lower", "upper", "homes":
            (top / name).mkdir()
        mounts = with_mounts(
            f"cd {top}; mount -t tmpfs none lower; mount -t tmpfs none upper\n"
            "cp -a original upper/files; mkdir upper/work\n"
            "mount -t overlay -o lowerdir=lower,upperdir=upper/files,workdir=upper/work,xino=off none homes"
        )
        if subprocess.run([*mounts, "true"], check=False).returncode != 0:
            pytest.skip("this host cannot mount an overlay")
        lab.settings["ERLMCP_UPSTREAM_HOME_DIR"] = str(top / "homes")
        node = start(lab, mounts, "a")
        homes = f"/proc/{node.pid()}/root{top}/homes"
        assert os.listdir(homes), "the overlay is not visible"
        wait_until(lambda: "expired" not in os.listdir(homes), 60, "the home is deleted")


WITHOUT_OVERRIDE = "setpriv", "--bounding-set=-dac_override,-dac_read_search"


def create_hostile_tree(top, target):
    """Nest directories without permissions far beyond PATH_MAX, each with a link to target."""
    name = "d" * 250
    parent = os.open(top, os.O_RDONLY)
    for _ in range(300):
        os.symlink(target, "link", dir_fd=parent)
        os.mkdir(name, dir_fd=parent)
        child = os.open(name, os.O_RDONLY, dir_fd=parent)
        os.fchmod(parent, 0)
        os.close(parent)
        parent = child
    os.close(parent)


def test_deletion_of_hostile_homes():
    """one sweep deletes hundreds of homes, whatever their depth and modes, and follows no link"""
    with sandboxed(lambda top: {"a": hostile(top)}, DEBIAN_12_ABI) as lab:
        homes = pathlib.Path(lab.directory, "homes")
        recent = create_expired_home(homes, "recent")
        os.utime(recent)
        entries = [create_expired_home(homes, f"expired{i}") for i in range(260)]
        create_hostile_tree(entries[0] / "home", recent / "home")
        lab.settings["ERLMCP_UPSTREAM_HOME_DIR"] = str(homes)
        start(lab, WITHOUT_OVERRIDE, "a")
        wait_until(lambda: not any(one.exists() for one in entries), 120, "the homes are deleted")
        assert (recent / "home/file").exists()
