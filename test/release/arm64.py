"""Cross-compiles for arm64, and tests the result under QEMU: `make test-arm64`.

Emulation keeps the host's memory ordering, so it cannot find a missing barrier.
"""

import concurrent.futures
import json
import os
import pathlib
import re
import shlex
import subprocess
import tarfile

import pytest

import arm64_machine
import hardening
import stalls
import target
from lab import TOP, build_directory, server_path, wait_until
from mcp_client import encode_call

pytestmark = pytest.mark.skipif(
    target.architecture() == "arm64", reason="this machine can run `make test` natively"
)

NATIVE = pathlib.Path(build_directory())
CROSS = NATIVE.parent / "arm64"
BUILD = CROSS / "release"
JOBS = os.environ.get("JOBS", "2")
EMULATOR = ["qemu-aarch64", "-L", CROSS / "root"]
# Unit tests that user-mode emulation cannot run, and what it lacks. They run on the emulated kernel.
NEED_KERNEL = {
    "test/unit/lib/http/io/test_client": "IP_MINTTL",
    "test/unit/lib/http/io/test_fetch": "user namespaces",
    "test/unit/lib/os/test_subprocess": "memory limits",
    "test/unit/node/test_host_stats": "a complete /proc/self/stat",
    **{
        f"test/unit/replication/consensus/test_{name}": "io_setup()"
        for name in ("aio_reaper", "damage", "log_writer", "offline", "segment", "storage")
    },
}
PAGE_BYTES_MAX = 64 << 10
RELAXED = [f"{name}={4 * int(value)}" for name, value in stalls.RELAXED_TIMEOUTS.items()]
SERVERS = {
    "mcpServers": {
        "confined": {
            "command": "sh",
            "args": ["/srv/server/run"],
            "state": "shared",
            "sandbox": {"read": ["/srv/granted"]},
        },
        "control": {
            "command": "sh",
            "args": ["/srv/server/run"],
            "state": "shared",
            "sandbox": False,
        },
    }
}


def artifact(pattern):
    (file,) = (CROSS / "dist").glob(pattern)
    return file


@pytest.fixture(scope="module", autouse=True)
def dist():
    subprocess.run(["make", "dist", "ARCH=arm64", f"BUILD={NATIVE.parent}"], cwd=TOP, check=True)


@pytest.fixture(scope="module")
def unit_tests():
    """Build the unit tests and corpus replays that are written in C, and return Meson's descriptions by program."""
    tests = {
        os.path.relpath(test["cmd"][0], BUILD): test
        for test in json.loads(target.output_of("meson", "introspect", "--tests", BUILD))
        if "erlmcp:unit" in test["suite"] and test["cmd"][0].startswith(f"{BUILD}/")
    }
    subprocess.run(["ninja", "-C", BUILD, "-j", JOBS, "--quiet", *tests], check=True)
    assert tests.keys() > NEED_KERNEL.keys()
    return tests


@pytest.fixture(scope="module")
def unpacked(tmp_path_factory):
    """A directory with the package, the archive and the image's root, and the image's configuration."""
    directory = tmp_path_factory.mktemp("unpacked")
    subprocess.run(["dpkg-deb", "-x", artifact("*_arm64.deb"), directory / "package"], check=True)
    subprocess.run(
        ["tar", "-xf", artifact("*-linux-arm64*.tar.gz"), "--one-top-level=archive"],
        cwd=directory,
        check=True,
    )
    with tarfile.open(artifact("*-image-arm64.tar")) as image:
        (manifest,) = json.load(image.extractfile("manifest.json"))
        (directory / "image.json").write_bytes(image.extractfile(manifest["Config"]).read())
        (directory / "image.tar").write_bytes(image.extractfile(*manifest["Layers"]).read())
    (directory / "image").mkdir()
    subprocess.run(["tar", "-xf", "image.tar", "-C", "image"], cwd=directory, check=True)
    return directory


@pytest.fixture(scope="module")
def machine(unpacked, tmp_path_factory):
    directory = tmp_path_factory.mktemp("machine")
    subprocess.run(["ninja", "-C", BUILD, "--quiet", *NEED_KERNEL], check=True)
    (directory / "servers.json").write_text(json.dumps(SERVERS))
    files = {
        "/root/erlmcp.deb": artifact("*.deb"),
        "/root/erlmcp.tar.gz": artifact("*.tar.gz"),
        "/root/image.tar": unpacked / "image.tar",
        "/srv/servers.json": directory / "servers.json",
        "/srv/server/run": server_path("shell_server.sh"),
    }
    files |= {BUILD / name: BUILD / name for name in NEED_KERNEL}
    files |= {
        f"/source/{name}": os.path.join(TOP, name)
        for name in (
            "pytest.ini",
            "test/conftest.py",
            "test/lab",
            "test/support/servers",
            "test/sandbox",
        )
    }
    with arm64_machine.boot(CROSS / "guest", files, directory) as booted:
        booted.run(
            "cd /srv; mkdir granted other; echo public >granted/file; echo private >other/file"
        )
        yield booted


@pytest.fixture(scope="module")
def package(machine):
    machine.run("dpkg -i /root/erlmcp.deb")


def test_binaries(unpacked):
    """every shipped binary is for arm64, can be mapped with 64 KiB pages, and searches no directory of the build"""
    assert json.loads((unpacked / "image.json").read_text())["architecture"] == "arm64"
    for name in ("package", "archive", "image"):
        files = [
            file
            for file in (unpacked / name).rglob("*")
            if not file.is_symlink() and file.is_file() and file.read_bytes().startswith(b"\x7fELF")
        ]
        assert files, name
        for file in files:
            headers = target.output_of(
                "readelf", "--wide", "--file-header", "--program-headers", "--dynamic", file
            )
            assert "AArch64" in headers and str(CROSS) not in headers.replace(str(file), ""), file
            for offset, address in re.findall(r"LOAD +(\w+) (\w+)", headers):
                assert (int(address, 16) - int(offset, 16)) % PAGE_BYTES_MAX == 0, file


@pytest.mark.parametrize("program", hardening.PROGRAMS)
def test_hardening(program):
    """the cross compiler also gets the hardening options"""
    hardening.assert_hardened(BUILD / "src/cmd" / program)


def test_dependencies(tmp_path):
    """the package depends on the same packages as the native one"""

    def depends(file):
        return {
            one.split()[0] for one in target.output_of("dpkg-deb", "-f", file, "Depends").split(",")
        }

    native = target.output_of(
        os.path.join(TOP, "tools", "release", "package.sh"), NATIVE, tmp_path / "package"
    ).strip()
    assert depends(artifact("*.deb")) == depends(native) > {"libc6", "libseccomp2"}


def test_simulator():
    """a seed produces the same events on both architectures"""

    def event_hash(*command):
        return re.search(r"hash (\w+)", target.output_of(*command, "--seed", "1"))[1]

    assert event_hash(*EMULATOR, BUILD / "sim/sim") == event_hash(NATIVE / "sim/sim")


def test_units_in_user_mode(unit_tests):
    """the unit tests pass under user-mode emulation, and none is skipped"""

    def describe_failure(name):
        test = unit_tests[name]
        done = subprocess.run(
            ["timeout", "1800", *EMULATOR, *test["cmd"]],
            cwd=test["workdir"] or BUILD,
            check=False,
            env={**os.environ, **test["env"]},
            capture_output=True,
            text=True,
            errors="replace",
        )
        passed = done.returncode == 0 and "# SKIP" not in done.stdout
        return (
            "" if passed else f"{name} exited with {done.returncode}:\n{done.stdout}{done.stderr}"
        )

    with concurrent.futures.ThreadPoolExecutor(int(JOBS)) as pool:
        failures = "".join(
            pool.map(describe_failure, sorted(unit_tests.keys() - NEED_KERNEL.keys()))
        )
    assert not failures, failures


@pytest.mark.parametrize("name", NEED_KERNEL)
def test_units_on_the_kernel(machine, name):
    """the remaining unit tests pass on an arm64 kernel"""
    output = machine.run(shlex.join(["timeout", "600", str(BUILD / name)]))
    assert "PASSED" in output and "SKIPPED" not in output, output


def call_read(machine, server, path):
    headers, body = encode_call(f"{server}_run", {"command": f"uname -m; cat {path}"})
    return machine.run(
        shlex.join(
            [
                "wget",
                "-qO-",
                *(f"--header={header}" for header in headers),
                "--post-data",
                body,
                "http://127.0.0.1:8080/mcp",
            ]
        )
    )


def check_sandboxed_call(machine, root, user, *command):
    """Start a node without privileges, whose upstream must be able to read only what it was granted."""

    def is_ready():
        log = machine.run(f"sleep 1; cat /root/node.log; kill -0 {pid}")
        return all(f"MCP server {name}: 1 tool" in log for name in SERVERS["mcpServers"])

    words = [
        "chroot",
        f"--userspec={user}",
        root,
        "env",
        *RELAXED,
        *command,
        "--config",
        "/srv/servers.json",
    ]
    pid = machine.run(f"{shlex.join(words)} >/root/node.log 2>&1 & echo $!")
    try:
        wait_until(is_ready, 300, "the upstreams have started")
        assert "aarch64 public" in call_read(machine, "confined", "/srv/granted/file")
        assert "Permission denied" in call_read(machine, "confined", "/srv/other/file")
        assert "aarch64 private" in call_read(machine, "control", "/srv/other/file")
    finally:
        machine.run(f"kill {pid}; timeout 120 tail --pid={pid} -f /dev/null", check=False)


def unpack_image(machine, root):
    machine.run(
        f"mkdir {root}; cd {root}; tar -xf /root/image.tar; cp -r /srv .; "
        "for name in proc sys dev; do mount --bind /$name $name; done"
    )


def test_image(machine, unpacked):
    """the image's entry point serves a sandboxed call"""
    config = json.loads((unpacked / "image.json").read_text())["config"]
    unpack_image(machine, "/image")
    check_sandboxed_call(
        machine,
        "/image",
        config["User"],
        "HOME=/opt/erlmcp/data",
        *config["Env"],
        *config["Entrypoint"],
        *config["Cmd"],
    )


def test_archive(machine):
    """the archive does the same in a root whose only libraries are glibc's"""
    unpack_image(machine, "/bare")
    machine.run(
        "cd /bare; rm -r opt/erlmcp usr/lib/aarch64-linux-gnu/*; "
        "cp $(dpkg -L libc6 | grep 'gnu/[^/]*[.]so') usr/lib/aarch64-linux-gnu; "
        "tar -xf /root/erlmcp.tar.gz; mv erlmcp-* moved; chown -R 1000 moved"
    )
    check_sandboxed_call(
        machine, "/bare", "1000:1000", "HOME=/moved/data", "/moved/bin/erlmcp", "foreground"
    )


@pytest.mark.usefixtures("package")
def test_package(machine):
    """dpkg installs the package, which does the same"""
    check_sandboxed_call(
        machine, "/", "erlmcp:erlmcp", "HOME=/var/lib/erlmcp", "erlmcp", "foreground"
    )


@pytest.mark.usefixtures("package")
def test_attacks(machine):
    """the sandbox withstands the attacks of test/sandbox, although arm64 has different system calls"""
    output = machine.run(
        "cd /source; mkdir -p build/release/src; ln -s /opt/erlmcp/bin build/release/src/cmd; "
        f"{' '.join(RELAXED)} python3 -m pytest -q --color=no test/sandbox/test_sandbox.py "
        "-k on_this_kernel"
    )
    assert "1 passed" in output, output
