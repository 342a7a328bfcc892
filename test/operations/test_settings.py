"""erlmcp.env, and commands whose settings differ from those of the node."""

import contextlib
import json
import os
import pathlib
import re
import socket
import subprocess

import pytest
from host import previous_release
from lab import COOKIE, HTTP_PORT, TOP, Lab, wait_until

KEYS = {"ERLMCP_MCP_API_KEYS": "true"}
DIFFERENT = "settings differ from the running node's: "
KILLS_CHILDREN = """#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
static void die(void) { raise(SIGKILL); }
__attribute__((constructor)) static void hook(void) { pthread_atfork(NULL, NULL, die); }
"""


class Host:
    """Runs each command in a new terminal. The directory `node` has the settings of one node."""

    def __init__(self, lab):
        self.lab = lab
        self.top = pathlib.Path(lab.directory).resolve()
        self.file = self.top / "node/erlmcp.env"
        self.file.parent.mkdir()
        self.settings = {
            name: value
            for name, value in lab.nodes[0].environment().items()
            if name.startswith("ERL") and name != "ERLMCP_DATA_DIR"
        }
        self.write()

    def write(self, **more):
        lines = [f"{name}={value}\n" for name, value in {**self.settings, **more}.items()]
        self.file.write_text("".join(lines))

    def run(self, command, code=0, **variables):
        program, *arguments = command.split()
        done = subprocess.run(
            self.lab.fabric.command(self.lab.nodes[0].host, self.lab.program(program), *arguments),
            cwd=self.top,
            env={**os.environ, "HOME": str(self.top), **variables},
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        assert code in (None, done.returncode), done
        return done

    def config(self, options="", **variables):
        values = json.loads(self.run(f"erlmcp config --json {options}", **variables).stdout)
        return {name: entry["value"] for name, entry in values["values"].items()}

    @contextlib.contextmanager
    def started(self, command="erlmcp --dir node start", **variables):
        try:
            self.run(command, **variables)
            yield
        finally:
            self.run("erlmcp --dir node stop", code=None)


@pytest.fixture(name="host")
def host_fixture():
    with Lab(1, mode="loopback") as lab:
        yield Host(lab)


def test_syntax_and_precedence(host):
    """the file is parsed without a shell, and yields to the environment and to options"""
    host.file.write_text(
        "\ufeff#ERLMCP_HTTP_PORT=1\nHTTP_PORT=2\nno_proxy=a\n\n"
        "ERLMCP_LOG_FILES=2\n\t ERLMCP_LOG_FILES='3' \r\nERLMCP_AUDIT_LOG=stdout\n"
        "ERLMCP_MCP_SERVERS_FILE='$HOME #a=b'"
    )
    values = host.config("--dir node")
    assert values["http_port"] == 8080
    assert values["log_files"] == 3
    assert values["audit_log"] == "stdout"
    assert values["mcp_servers_file"] == f"{host.top}/node/$HOME #a=b"
    assert values["data_dir"] == f"{host.top}/node/data"
    assert host.config(ERLMCP_DIR="node", ERLMCP_LOG_FILES="")["log_files"] == 3
    assert host.config("--dir=node", ERLMCP_LOG_FILES="4")["log_files"] == 4
    assert host.config("--dir node --log-files 6", ERLMCP_DIR="other")["log_files"] == 6


MALFORMED = [
    "export ERLMCP_MCP_TOKEN=hidden",
    "export ERLANG_COOKIE=hidden",
    "ERLMCP_MCP_TOKEN = hidden",
    "ERLMCP_MCP_TOKEN= hidden",
    "erlmcp_mcp_token=hidden",
    "mcp_token=hidden",
    "FORCE_SHUTDOWN: hidden",
    'ERLMCP_MCP_TOKEN="hidden',
    "ERLMCP_MCP_TOKEN='hidden' # A comment",
    "ERLMCP_DATA_DIR=/hidden  # A comment",
    "ERLANG_COOKIE=${file:/run/hidden}",
    'ERLANG_COOKIE="${file:/run/hidden}"',
    'ERLMCP_MCP_TOKEN="$(cat hidden)"',
    "ERLMCP_DATA_DIR=hidden ERLMCP_MCP_API_KEYS=true",
    "ERLMCP_DATA_DIR=hidden ; A comment",
    "ERLMCP_DATA_DIR=\u201chidden\u201d",
    "ERLMCP_DATA_DIR=hidden\u00a0",
    "export LOG_LEVEL=hidden",
    "hidden",
]


def test_malformed_setting(host):
    """a malformed line keeps every node from starting, and is not shown"""
    host.file.write_text("\n".join([*MALFORMED, host.file.read_text()]))
    numbers = [str(i + 1) for i in range(len(MALFORMED))]
    from_systemd = {"erlmcp_mcp_token": "hidden"}
    for command in "validate", "start", "foreground", "restart", "serve -- cat", "stdio":
        done = host.run(f"erlmcp --dir node {command}", 78, **from_systemd)
        output = done.stdout + done.stderr
        assert re.findall(r"error: \S+/erlmcp.env:(\d+): ", output) == numbers
        assert "hidden" not in output
    host.run("erlmcp --dir node pid", 2)


def test_errors_have_their_lines(host):
    """a malformed line, a bad value and an unknown name are located, unless they are the shell's"""
    faults = "A B\nERLMCP_LOG_FILES=3\nERLMCP_LOG_FILES=many\nERLMCP_HTTP_PROT=1\n"
    host.file.write_text(faults + host.file.read_text())
    for variables, value in ({}, (str(host.file), 3)), ({"ERLMCP_LOG_FILES": "x"}, (None, None)):
        done = host.run("erlmcp --dir node validate --json", 78, **variables)
        problems = json.loads(done.stdout)["problems"]
        places = [(p["file"], p["line"]) for p in problems if p["severity"] == "error"]
        assert places == [value, (str(host.file), 4), (str(host.file), 1)]
    assert f"{host.file}:3: log_files" in host.run("erlmcp --dir node start", 78).stderr


def test_other_encoding(host):
    """a file that is not UTF-8 is refused as such, whether it is named or the installation's"""
    host.file.write_text(host.file.read_text(), encoding="utf-16")
    (host.top / "etc").symlink_to("node")
    refusal = "erlmcp.env: not UTF-8 text; save it as UTF-8\n"
    assert host.run("erlmcp --dir node validate", 78).stderr.endswith(refusal)
    assert host.run("erlmcp validate", 78, ERLMCP_ROOT=str(host.top)).stderr.endswith(refusal)


def test_misspelled_setting(host):
    """no node starts with a misspelled setting, which might have restricted access"""
    with host.started():
        pid = host.run("erlmcp --dir node pid").stdout
        host.write(ERLMCP_MCP_RULE_FILE="rules.json")
        host.run("erlmcp --dir node restart", 78)
        assert host.run("erlmcp --dir node pid").stdout == pid
        host.run("erlmcp --dir node stop")
        for command in "validate", "start", "foreground":
            done = host.run(f"erlmcp --dir node {command}", 78)
            assert "did you mean ERLMCP_MCP_RULES_FILE?" in done.stdout + done.stderr


def test_our_own_variables_are_known(host):
    """a shell that has any variable of the manual, the scripts or the deployments can start a node"""
    names = set()
    for part in "doc", "scripts", "deploy", "tools", "examples", "README.md", "compose.yaml":
        top = pathlib.Path(TOP, part)
        for path in top, *top.rglob("*"):
            parts = set(path.relative_to(TOP).parts)
            if path.is_file() and not {"internals", "node_modules", "__pycache__"} & parts:
                names.update(re.findall(rb"\bERLMCP_[A-Z0-9_]*[A-Z0-9]\b", path.read_bytes()))
    settings = host.run("erlmcp config --help --markdown").stdout
    others = {name.decode() for name in names} - set(re.findall(r"`(ERLMCP_\w+)`", settings))
    others -= {"ERLMCP_DIR", "ERLMCP_ROOT", "ERLMCP_SYS_CONFIG", "ERLMCP_VM_ARGS"}
    assert "ERLMCP_KEY" in others
    others.add("ERLMCP_MCP_RULE_FILE")  # misspelled, to show that the check reports what it should
    output = host.run("erlmcp --dir node validate", None, **dict.fromkeys(others, "1")).stdout
    assert re.findall(r"unknown environment variable (\w+)", output) == ["ERLMCP_MCP_RULE_FILE"]


def test_restart_needs_a_finished_check(host):
    """restart leaves the node running if the process that checks the configuration dies"""
    rules = host.top / "node/rules.json"
    rules.write_text('{"rules": []}')
    host.write(ERLMCP_MCP_RULES_FILE="rules.json")
    source = host.top / "die.c"
    source.write_text(KILLS_CHILDREN)
    subprocess.run(["cc", "-shared", "-fPIC", "-o", host.top / "die.so", source], check=True)
    preload = {"LD_PRELOAD": f"{host.top}/die.so", "ASAN_OPTIONS": "verify_asan_link_order=0"}
    with host.started():
        pid = host.run("erlmcp --dir node pid").stdout
        rules.write_text('{"rules": [')
        assert "keeps running" in host.run("erlmcp --dir node restart", 78).stderr
        assert "did not finish" in host.run("erlmcp --dir node restart", 1, **preload).stderr
        assert host.run("erlmcp --dir node pid").stdout == pid


def test_hints_keep_the_directory(host):
    """the commands that a message or the node suggests work when they are pasted"""
    assert "`erlmcp --dir node start`" in host.run("erlmcp-admin --dir node status", 2).stderr
    (host.top / "it's").symlink_to("node")
    assert r"`erlmcp --dir 'it'\''s' start`" in host.run("erlmcp --dir it's pid", 2).stderr
    with host.started():
        host.run("erlmcp-admin --dir node drain")
        status = host.run("erlmcp-admin --dir node status", None).stdout
        host.run(re.search(r"`(.* drain --cancel)`", status)[1])
        assert "--dir" not in host.run("erlmcp-admin --dir node metrics --reference").stdout
    assert "--dir" not in host.run("erlmcp-admin --dir node doctor --json", None).stdout


def test_which_file_is_read(host):
    """the installation's file is the default, and only starting a node requires reading it"""
    root = {"ERLMCP_ROOT": str(host.top)}
    installed = host.top / "etc/erlmcp.env"
    installed.parent.mkdir()
    (host.top / "erlmcp.env").write_text("ERLMCP_LOG_FILES=77\n")
    assert host.config()["log_files"] != 77
    (host.top / "erlmcp.env").rename(installed)
    assert host.config(**root)["log_files"] == 77
    assert host.config("--dir node", **root)["log_files"] != 77
    installed.unlink()
    installed.mkdir()  # which even root cannot read
    host.config(**root)
    for command in "start", "foreground", "restart":
        assert f"cannot read {installed}" in host.run(f"erlmcp {command}", 78, **root).stderr
    assert "cannot read typo/erlmcp.env" in host.run("erlmcp-admin --dir typo status", 78).stderr
    host.run("erlmcp status --dir", 64)


@pytest.mark.parametrize("way", ["mode", "link", "owner", "group"])
def test_file_that_another_user_controls(host, way):
    """a file is refused if another user could have put LD_PRELOAD in it"""
    if way == "mode":
        host.file.chmod(0o646)
    elif way == "link":
        host.file.symlink_to(host.file.rename(host.top / "elsewhere"))
        host.config("--dir node")
        host.file.parent.chmod(0o777)
    else:
        host.file.chmod(0o664)
        host.config("--dir node")
        try:
            os.chown(host.file, *((12345, -1) if way == "owner" else (-1, 12345)))
        except OSError:
            pytest.skip("needs root")
    assert "run as its owner (sudo -u)" in host.run("erlmcp --dir node config", 78).stderr


def test_init_ignores_another_node(host):
    """init validates the new node without the settings of an existing one"""
    host.write(ERLMCP_LOG_FILES="many")
    (host.top / "mcp.json").write_text(json.dumps({"mcpServers": {"a": {"command": "cat"}}}))
    host.run("erlmcp init team --config mcp.json 127.0.0.1", ERLMCP_DIR="node")


def test_node_directory_in_the_installation(host):
    """the paths that init writes work in the installation's etc, also if systemd has read them first"""
    (host.top / "mcp.json").write_text(json.dumps({"mcpServers": {"a": {"command": "cat"}}}))
    host.run("erlmcp init team --config mcp.json 127.0.0.1")
    etc = (host.top / "team/127.0.0.1").rename(host.top / "etc")
    with (etc / "erlmcp.env").open("a") as settings:
        settings.write("ERLMCP_DATA_DIR=state\n")
    variables = {"ERLMCP_ROOT": str(host.top), "ERLMCP_MCP_RULES_FILE": "rules.json"}
    host.run("erlmcp validate", **variables)
    values = host.config(**variables)
    assert values["mcp_rules_file"] == f"{etc}/rules.json"
    assert values["audit_log"] == f"{etc}/log/audit.jsonl"
    assert values["data_dir"] == f"{host.top}/state"  # not in etc, so it stays where it was


def test_restart_without_a_node(host):
    """restart does not create a node when --dir is forgotten"""
    variables = {**host.settings, "ERLMCP_DATA_DIR": "data", "ERLMCP_LOG_DIR": "log"}
    try:
        assert "--dir, or use `erlmcp start`" in host.run("erlmcp restart", 78, **variables).stderr
    finally:
        host.run("erlmcp stop", None, **variables)


def test_restart_without_a_variable_of_a_server(host):
    """restart names a variable that a server had from another terminal"""
    server = {"command": "true", "env": {"TOKEN": "${NOTES_TOKEN}"}}
    (host.top / "node/servers.json").write_text(json.dumps({"mcpServers": {"notes": server}}))
    host.write(ERLMCP_MCP_SERVERS_FILE="servers.json")
    with host.started(NOTES_TOKEN="a-token-for-this-test"):
        assert "NOTES_TOKEN" in host.run("erlmcp --dir node restart").stderr


def test_edited_lists_of_hosts(host):
    """after a host is replaced without restarts, only doctor mentions it, and checks everything"""
    name = host.lab.nodes[0].name
    seeds = f"{name},{name.rpartition('.')[0]}."  # the second is in the lab's own subnet

    def write_lists(number):
        host.write(
            ERLMCP_SEED_NODES=f"{seeds}{number}",
            ERLMCP_MCP_ALLOWED_HOSTS=f"node{number}",
            ERLMCP_HTTP_TRUSTED_PROXIES=f"127.0.0.{number}",
        )

    write_lists(2)
    with host.started():
        write_lists(3)

        def diagnose():
            done = host.run("erlmcp-admin --dir node doctor", None)
            assert "http_trusted_proxies" not in done.stderr  # they are reloaded
            return f"{DIFFERENT}seed_nodes" in done.stderr and done.stdout

        assert "differs from the node's" not in wait_until(diagnose, 60, "doctor names the seeds")
        assert DIFFERENT not in host.run("erlmcp-admin --dir node status", None).stderr


def test_settings_of_another_terminal(host):
    """commands name the settings that they lack, and restart refuses to drop them"""
    host.write(ERLMCP_MCP_API_KEYS="false")
    with host.started(**KEYS, OTEL_SERVICE_NAME="gateway"):
        pid = host.run("erlmcp --dir node pid").stdout
        refusal = host.run("erlmcp --dir node restart", 78).stderr
        assert "lose these settings: mcp_api_keys, OTEL_SERVICE_NAME." in refusal
        assert host.run("erlmcp --dir node pid").stdout == pid
        wait_until(
            lambda: f"{DIFFERENT}mcp_api_keys."
            in host.run("erlmcp-admin --dir node status", None).stderr,
            60,
            "status names the setting",
        )
        assert host.run("erlmcp-admin --dir node status", None, **KEYS).stderr == ""
        other_user = {**KEYS, "ERLANG_COOKIE": COOKIE[::-1]}
        assert host.run("erlmcp-admin --dir node status", None, **other_user).stderr == ""
        for command in "ping", "eval node().":
            assert host.run(f"erlmcp --dir node {command}").stderr == ""
        host.run("erlmcp --dir node stop")
        assert host.run("erlmcp --dir node restart", 78).stderr == refusal
        assert COOKIE not in (host.top / "node/data/start-settings").read_text()


def test_restart_after_an_edit(host):
    """restart applies an edit of the node's file, but refuses to run without the file"""
    host.write(**KEYS, ERLMCP_LOG_FILES="77")
    with host.started():
        assert "mcp_api_keys" in host.run("erlmcp restart --data-dir node/data", 78).stderr
        host.write(**KEYS)
        assert "this restart changes log_files\n" in host.run("erlmcp --dir node restart").stderr


def test_restart_validates_first(host):
    """restart leaves the node running if it would not start again, or would serve nothing"""
    bad = host.top / "node/bad"
    bad.write_text("{")
    with host.started():
        pid = host.run("erlmcp --dir node pid").stdout
        for settings in (
            {"ERLMCP_HTTP_TLS_CERT_FILE": "bad", "ERLMCP_HTTP_TLS_KEY_FILE": "bad"},
            {"ERLMCP_MCP_TOOLS_FILE": "bad"},
            {"ERLMCP_MCP_SERVERS_FILE": "bad"},
            {"ERLMCP_MCP_RULES_FILE": "bad"},
            {"ERLMCP_AUDIT_LOG": "absent/audit.log"},
            {"ERLMCP_LOG_DIR": "absent/log"},
        ):
            host.write(**settings)
            assert "keeps running" in host.run("erlmcp --dir node restart", 78).stderr
            assert host.run("erlmcp --dir node pid").stdout == pid


def test_start_is_predicted(host):
    """validate and restart refuse what the node's data or its host would refuse, with the words of its start"""
    node = host.lab.nodes[0]
    address = host.lab.fabric.address(node.host)
    renamed = {"ERLMCP_NODE_NAME": f"other@{address}", "ERLMCP_SEED_NODES": f"other@{address}"}
    identity = host.top / "node/data/identity"

    def check_refused(cause):
        assert cause in host.run("erlmcp --dir node validate", 78).stdout
        assert cause in host.run("erlmcp --dir node restart", 78).stderr
        assert host.run("erlmcp --dir node pid").stdout == pid

    with host.started(), socket.create_server((address, 0)) as taken:
        wait_until(lambda: host.run("erlmcp --dir node status", None).returncode == 0, 60)
        pid = host.run("erlmcp --dir node pid").stdout
        causes = {
            "supports only up to 4": {"ERLMCP_STATE_VERSION_MAX": "4"},
            f"the data belongs to node '{node.name}'": renamed,
            "not an address of this host": {"ERLMCP_HTTP_INTERFACE": "192.0.2.1"},
            "address already in use": {"ERLMCP_HTTP_PORT": taken.getsockname()[1]},
        }
        for cause, settings in causes.items():
            host.write(**settings)
            check_refused(cause)

        host.write(ERLMCP_HTTP_PORT=HTTP_PORT)  # which the node itself occupies
        host.run("erlmcp --dir node validate")
        host.write()
        intact = identity.read_bytes()
        identity.write_bytes(intact[:-1])
        check_refused("except homes aside")
        identity.unlink()
        check_refused("identity is missing")
        identity.write_bytes(intact)

        restart = host.lab.program("erlmcp"), "--dir", host.top / "node", "restart"
        done = subprocess.run(
            ["prlimit", "--nofile=100", *restart], capture_output=True, text=True, check=False
        )
        assert done.returncode == 78
        assert "open file limit is 100" in done.stderr

        host.run("erlmcp --dir node stop")
        for cause, settings in causes.items():
            host.write(**settings)
            assert cause in host.run("erlmcp --dir node start", None).stderr


def test_advice_about_the_quorum_size(host):
    """the seeds decide the advice only until the node has voters, and it is never a size of 1"""
    seeds = ",".join([host.lab.nodes[0].name, *(f"erlmcp@127.0.0.{n}" for n in (251, 252, 253))])
    four_seeds = {"ERLMCP_SEED_NODES": seeds, "ERLMCP_QUORUM_SIZE": "3"}
    host.write(**four_seeds)
    assert "ERLMCP_QUORUM_SIZE to 4" in host.run("erlmcp --dir node validate").stdout
    host.write()
    with host.started():
        wait_until(lambda: host.run("erlmcp --dir node status", None).returncode == 0, 60)
        for settings, advice in (
            (four_seeds, "serves only once it has two"),
            ({"ERLMCP_QUORUM_SIZE": "3"}, "List all members in ERLMCP_SEED_NODES"),
        ):
            host.write(**settings)
            assert "expected" not in host.run("erlmcp --dir node restart").stderr
            assert "expected" not in host.run("erlmcp --dir node validate").stdout
            doctor = "erlmcp-admin --dir node doctor --json"
            wait_until(lambda advice=advice: advice in host.run(doctor, None).stdout, 60)
            assert not re.search(r"(SIZE|it) to \d", host.run(doctor, None).stdout)


def test_restart_of_the_previous_release(host):
    """restart also protects the settings of a node that runs the previous release"""
    paths = {"ERLMCP_DATA_DIR": "node/data", "ERLMCP_LOG_DIR": "node/log"}
    with host.started(f"{previous_release()} start", **{**host.settings, **paths, **KEYS}):
        refusal = host.run("erlmcp --dir node restart", 78).stderr
        assert "lose these settings: mcp_api_keys." in refusal
        host.write(**KEYS)
        host.run("erlmcp --dir node restart")


DROP_IN = r"""[Service]
#Environment=ERLMCP_COMMENT=1
Environment=ERLMCP_HTTP_PORT=0 "ERLMCP_QUOTED=a ERLMCP_INSIDE=b" ERLMCP_EMPTY= \
    ERLMCP_MCP_RULE_FILE=/etc/rules.json
EnvironmentFile=-/etc/systemd/absent.env
EnvironmentFile=/etc/systemd/more.env
"""
AS_SERVICE = """mount -t tmpfs none /etc/systemd && mount -t tmpfs none /var/lib &&
mkdir -p /var/lib/erlmcp /etc/systemd/system/erlmcp.service.d &&
printf %s "$1" >/etc/systemd/system/erlmcp.service.d/override.conf &&
echo ERLMCP_FROM_FILE=1 >/etc/systemd/more.env && exec "$0" validate --online"""


def test_unknown_variables_of_the_service(host, tmp_path):
    """validate --online names the unknown variables that only the systemd service gets"""
    if subprocess.run(["unshare", "--mount", "true"], check=False).returncode != 0:
        pytest.skip("mount namespaces are not available")

    def find_unknown(data_dir):
        done = subprocess.run(
            ["unshare", "--mount", "sh", "-c", AS_SERVICE, host.lab.program("erlmcp"), DROP_IN],
            env={"PATH": os.environ["PATH"], "HOME": str(tmp_path), "ERLMCP_DATA_DIR": data_dir},
            capture_output=True,
            text=True,
            check=False,
        )
        return done.returncode, re.findall(r"unknown environment variable (\w+)", done.stdout)

    names = ["ERLMCP_QUOTED", "ERLMCP_MCP_RULE_FILE", "ERLMCP_FROM_FILE"]
    assert find_unknown("/var/lib/erlmcp") == (78, names)
    assert find_unknown(str(tmp_path)) == (0, [])
