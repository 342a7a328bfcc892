"""Follows the guides on three hosts from `erlmcp init`, as an ordinary user with sudo.

The hosts have the package, its units and the printed commands as they are. Their only addition is
npm's setting for a registry, which serves the real packages of the guides' examples.
"""

import json
import pathlib
import re
import shlex
import shutil

import pytest

import fabric
import guides
import server_guide
from busy_deployment import SERVER, STATES
from debian_package import STEP_MAX_S, package, previous_package
from host import previous_tree
from init_deployment import InitDeployment, steps_in
from lab import wait_until
from playbook import skip_reason
from real_servers import PACKAGES, installed
from registries import NpmRegistry
from systemd_hosts import SystemdHosts

pytestmark = [pytest.mark.default_timeouts, pytest.mark.needs("third-party program")]

BACKUPS = "operations/backups.md"
DAILY_TASKS = "operations/daily-tasks.md"
SANDBOX = "guides/sandbox.md"
UPGRADING = "operations/upgrading.md"
VARIABLE = [
    *server_guide.VARIABLE,
    (r"\b[0-9a-f]{12}\b", "KEY"),
    (r"; by \S+;", "; by OPERATOR;"),
    (r"\brevision \d+", "revision NUMBER"),
    (r"\d+ (sessions|bytes)", r"NUMBER \1"),
    (r"sessions \(\d+\)", "sessions (NUMBER)"),
    (r"\S+ \S+ UTC", "TIME"),
]
# The guides leave out sudo, after saying that hosts need it.
WITH_SUDO = 'erlmcp-admin() { sudo erlmcp-admin "$@"; }\n'
ENTRIES = {"demo": {**SERVER, "state": "user"}, **{s: {**SERVER, "state": s} for s in STATES}}


def with_dependencies(directory, found):
    """Add an installed npm package, and all that it needs, to a set of directories."""
    found.add(directory)
    for name in json.loads((directory / "package.json").read_text()).get("dependencies", {}):
        candidates = (parent / "node_modules" / name for parent in (directory, *directory.parents))
        dependency = next(path for path in candidates if path.exists())
        if dependency not in found:
            with_dependencies(dependency, found)
    return found


def publish(registry, name):
    """Publish a reference server, with its dependencies inside."""
    full_name = f"@modelcontextprotocol/{name}"
    files = {
        f"lib/node_modules/{path.relative_to(PACKAGES)}": path.read_bytes()
        for directory in with_dependencies(pathlib.Path(PACKAGES, full_name), set())
        for path in directory.rglob("*")
        if path.is_file() and path.suffix not in (".map", ".ts", ".cts", ".mts")
    }
    main = f'#!/usr/bin/env node\nimport "./lib/node_modules/{full_name}/dist/index.js";\n'
    registry.publish(
        {"name": full_name, "version": "2026.8.31", "bin": {name: "main.mjs"}},
        {**files, "main.mjs": main.encode()},
    )


class Operator(InitDeployment):
    def deploy(self, other_packages=""):
        self.install_packages(1, 2, 3, others=other_packages)
        self.write("mcp.json", {"mcpServers": ENTRIES})
        printed = self.shell(
            "erlmcp init team --config mcp.json --name mcp.example.com node1 node2 node3"
        )
        *steps, create_key = steps_in(printed)
        self.follow(steps)
        self.wait_healthy()
        self.alice = re.search(r"erlmcp_\S+", self.shell(create_key))[0]
        self.keys = [self.alice, self.create_key("bob", "sre")]
        (self.directory / "secrets").mkdir()
        shutil.copy(self.team / "ca/ca.pem", self.directory)
        shutil.copy(self.team / "ca/ca.pem", self.directory / "secrets")
        wait_until(lambda: "ready: ok" in self.curl("/readyz"), STEP_MAX_S, "the URL works")

    def on(self, number, script, check=True):
        """Run commands as the ordinary user on a host, and return their output."""
        command = shlex.join(["bash", "-e", "-c", WITH_SUDO + script])
        return self.shell(f"ssh -n node{number} {shlex.quote(command)}", check)

    def fails(self, number, command):
        """Return the output of a command that must fail, on one line."""
        return " ".join(self.on(number, f"if {command}; then exit 1; fi").split())

    def read_page(self, page, heading, first, last=None, before="", edits=(), host=1):
        """Run some blocks of a section on a host, and compare their output with the page."""
        transcript = guides.Transcript(VARIABLE)
        script = transcript.excerpt(page, heading, first, last or first)
        for shown, actual in edits:
            script = script.replace(shown, actual)
        transcript.check(self.on(host, before + script))

    def edit_copies(self, edit):
        """Call edit(servers, rules) with what is in force, and save the results for `apply`."""
        documents = {
            part: json.loads(self.on(1, f"erlmcp-admin show --{part} 2>/dev/null"))
            for part in ("servers", "rules")
        }
        edit(*documents.values())
        for part, document in documents.items():
            self.on(1, f"echo {shlex.quote(json.dumps(document))} >new-{part}.json")

    def apply(self, edit):
        self.edit_copies(edit)
        return self.on(1, "erlmcp-admin apply --servers new-servers.json --rules new-rules.json")

    def wait_result(self, key, tool, text, **arguments):
        wait_until(
            lambda: text in self.call(key, tool=tool, **arguments),
            STEP_MAX_S,
            f"{tool} returns {text}",
        )

    def wait_up(self, name):
        def is_up():
            printed = self.on(1, f"erlmcp-admin upstreams {name}", check=False)
            return re.match(rf"{name} \d", printed) and printed.count(" up ") == 3

        wait_until(is_up, STEP_MAX_S, f"{name} has reported its version, and is up on all nodes")

    def upgrade(self, deb):
        """Follow "Upgrading erlmcp" by hand, while no call may fail."""
        name = "erlmcp_VERSION_amd64.deb"
        shutil.copy(deb, self.directory / name)
        self.shell(f"scp {name} node1:")
        self.read_page(UPGRADING, "Checking the configuration", "new=")
        self.read_page(UPGRADING, "Upgrading by hand", "sudo erlmcp-admin may-stop")
        (loop,) = guides.blocks(UPGRADING, "sh", "Upgrading by hand")
        pids = self.pids()
        with self.under_load():
            printed = self.shell(loop.replace("|| break", "|| exit 1"))
        assert set(self.pids()).isdisjoint(pids)
        self.wait_healthy()
        self.read_page(UPGRADING, "Confirming the upgrade", "sudo erlmcp eval")
        return printed


def follow_daily_tasks(site):
    site.on_all("mkdir /srv/notes")
    for number in site.hosts.machines:
        site.on(
            number, f"echo {shlex.quote(server_guide.NOTES_SERVER)} | sudo tee /srv/notes/server.py"
        )
    transcript = guides.Transcript(VARIABLE)
    key = site.on(1, transcript.script(DAILY_TASKS, "Onboarding") + 'echo "$key"').strip()

    def add_notes(servers, rules):
        entry = {"command": "python3", "args": ["/srv/notes/server.py"], "state": "user"}
        servers["mcpServers"]["notes"] = entry
        rules["rules"].append({"groups": ["dev"], "upstreams": ["notes"]})

    heading = "Changing servers and rules"
    site.read_page(DAILY_TASKS, heading, "erlmcp-admin show")
    site.edit_copies(add_notes)
    site.read_page(DAILY_TASKS, heading, "erlmcp-admin apply")
    site.wait_up("notes")
    site.read_page(DAILY_TASKS, heading, "erlmcp-admin upstreams")
    assert "done" in site.call(key, tool="notes_write")
    wait_until(lambda: "carol" in site.on(1, "erlmcp-admin usage --by user"), STEP_MAX_S)
    site.read_page(
        DAILY_TASKS,
        "Finding out who called what",
        "erlmcp-admin calls --user",
        "erlmcp-admin calls --admin",
    )
    site.read_page(
        DAILY_TASKS, "When a tool is not working", "erlmcp-admin status", "erlmcp-admin user"
    )

    heading = "Rotating keys and secrets"
    site.read_page(DAILY_TASKS, heading, "new_key=", before=f"key={key}\n")
    site.shell(guides.blocks(DAILY_TASKS, "sh", heading)[0])
    wait_until(
        lambda: "use the new key" in "".join(site.on_all("journalctl -u erlmcp")),
        STEP_MAX_S,
        "the cluster uses the new secrets key",
    )
    site.read_page(DAILY_TASKS, "Offboarding", "erlmcp-admin user remove")
    site.on(1, "erlmcp-admin rollback 2\nerlmcp-admin user unblock carol")
    site.on_all("rm -r /srv/notes")


def follow_sandbox(site):
    heading = "Granting a directory"
    for number in site.hosts.machines:
        site.read_page(SANDBOX, heading, "sudo install", host=number)
    site.read_page(SANDBOX, heading, "erlmcp-admin show")
    entry, grant = (json.loads(f"{{{block}}}") for block in guides.blocks(SANDBOX, "json", heading))
    first_apply, upstreams, second_apply = guides.blocks(SANDBOX, "console", heading)

    def read_block(block):
        transcript = guides.Transcript(VARIABLE)
        [exchange] = guides.exchanges(block)
        transcript.check(site.on(1, transcript.record(*exchange)))

    site.edit_copies(lambda servers, _: servers["mcpServers"].update(entry))
    read_block(first_apply)
    note = {"path": "/srv/notes/todo.md", "content": "hello"}
    site.wait_result(site.alice, "files_write_file", "EACCES: permission denied", **note)
    denial = " ".join(re.search(r"(?s)sandbox denied.*share", upstreams)[0].split())
    wait_until(
        lambda: denial in " ".join(site.on(1, "erlmcp-admin upstreams").split()), STEP_MAX_S, denial
    )
    site.edit_copies(lambda servers, _: servers["mcpServers"]["files"].update(grant))
    read_block(second_apply)
    site.wait_result(site.alice, "files_write_file", "Successfully wrote", **note)
    assert "EACCES" in site.call(
        site.alice, tool="files_write_file", path="/srv/docs/a", content=""
    )
    assert "a test process in the sandbox failed" in site.on(1, "erlmcp-admin doctor --json || :")
    site.on(1, "erlmcp-admin rollback 2")


def follow_add_a_server(site):
    page = server_guide.PAGE
    carol = site.create_key("carol", "dev")
    for heading, name in ("Adding an npx package", "notes"), ("Using personal tokens", "crm"):
        site.read_page(page, heading, "erlmcp-admin show")
        site.edit_copies(lambda *documents, at=heading: server_guide.add_entries(at, *documents))
        site.read_page(page, heading, "erlmcp-admin apply")
        site.wait_up(name)
        site.read_page(page, heading, "erlmcp-admin upstreams")
    site.on_all("echo hello >/srv/notes/note")
    site.wait_result(carol, "notes_read_text_file", "hello", path="/srv/notes/note")
    site.wait_result(carol, "crm_get-env", "paste your token")
    site.save_token(carol, "crm", "token-of-carol")
    site.wait_result(carol, "crm_get-env", "token-of-carol")
    site.read_page(page, heading, "erlmcp-admin user show")

    heading = "Using a shared token"
    site.on(1, "echo token-of-wiki >wiki.token")
    site.read_page(page, heading, "erlmcp-admin secret set")
    wiki = json.loads(f"{{{guides.blocks(page, 'json', heading)[0]}}}")
    site.apply(lambda servers, _: servers["mcpServers"].update(wiki))
    site.wait_result(site.alice, "wiki_get-env", "token-of-wiki")


def check_unusable_paths(site):
    """Every path that the service cannot use is named, with the reason."""
    reasons = {
        "/root": "in a home directory",
        "/var/tmp/notes": "in /tmp or /var/tmp",
        "/var/backups": "on a file system that is read-only",
        "/srv/docs": "not writable by the node's user",
        "/srv/nope": "missing",
    }
    site.on_all("install -d -o erlmcp /var/tmp/notes; chown erlmcp /var/backups")
    entry = {**SERVER, "state": "user", "sandbox": {"read": ["/srv/lab"], "write": list(reasons)}}
    site.apply(lambda servers, _: servers["mcpServers"].update(stray=entry))
    checks = "erlmcp-admin apply --check-all --servers new-servers.json", "erlmcp-admin doctor"
    site.edit_copies(lambda *_: None)
    for host, command in (1, checks[0]), (1, checks[1]), (2, checks[1]):  # Debian 12 and 13
        printed = " ".join(site.on(host, command, check=False).split())
        for path, reason in reasons.items():
            assert re.search(rf"is {reason}[^:]*: {path}", printed), (command, path)
    site.apply(lambda servers, _: servers["mcpServers"].pop("stray"))

    site.on(1, "echo token | sudo tee /root/token\nsudo cp /srv/lab/server.py /root")
    for entry in (
        {"url": "https://192.0.2.254/mcp", "tokenFile": "/root/token"},
        {"command": "python3", "args": ["/root/server.py"]},
    ):
        site.edit_copies(lambda servers, _, entry=entry: servers["mcpServers"].update(own=entry))
        printed = site.fails(1, "erlmcp-admin apply --servers new-servers.json")
        assert "in a home directory" in printed

    for host in 1, 2:
        for path in "/tmp/a", "/var/tmp/a", "/srv/../tmp/a", "a", "/dev/shm/a", "/var/backups/a":
            assert "such as /var/lib/erlmcp" in site.fails(host, f"erlmcp-admin backup {path}")


def check_stopped_node(site):
    """The advice for a stopped node is safe, and root leaves nothing that the service cannot use."""
    assert "systemctl restart erlmcp" in site.fails(3, "sudo erlmcp restart")
    site.on(3, "sudo systemctl stop erlmcp")
    for command in "erlmcp-admin status", "erlmcp-admin doctor":
        printed = site.fails(3, command)
        assert "sudo systemctl start erlmcp" in printed
        assert "sudo journalctl -u erlmcp" in printed
    for command in "erlmcp start", "sudo erlmcp start", "sudo timeout 60 erlmcp foreground":
        assert "systemctl start erlmcp" in site.fails(3, command)
    for command in "erlmcp validate", "erlmcp-admin cluster recover", "erlmcp-admin timeline":
        site.on(3, f"sudo {command}", check=False)
    assert (
        site.on(3, "sudo find /var/lib/erlmcp /var/log/erlmcp /var/cache/erlmcp -user root") == ""
    )
    site.on(3, "erlmcp-admin secrets-key create /etc/erlmcp/new.key")
    site.on(3, "sudo -u erlmcp test -r /etc/erlmcp/new.key")

    files = "/etc/erlmcp/erlmcp.env", "/etc/erlmcp/node.key", "/etc/erlmcp/log/audit.jsonl"
    for path in files:
        owner = site.on(3, f"sudo stat -c %U:%G {path}").strip()
        site.on(3, f"sudo chown root:root {path}")
        printed = site.fails(3, "erlmcp-admin doctor")
        assert re.search(f"the node's user cannot [a-z ]+{path}", printed)
        site.on(3, f"sudo chown {owner} {path}")
    assert "the node's user cannot" not in site.fails(3, "erlmcp-admin doctor")

    site.on(3, "sudo chown root /var/lib/erlmcp/raft/state")
    site.on(3, "sudo systemctl start --no-block erlmcp")
    wait_until(
        lambda: "chunk directory: Permission denied" in site.hosts.ssh(3, "journalctl -u erlmcp"),
        STEP_MAX_S,
        "the log has the reason",
    )
    (repair,) = re.findall(r"`(sudo chown .*?)`", site.fails(3, "erlmcp-admin doctor"))
    site.on(3, repair)
    site.wait_healthy()


def check_package_restarts(site):
    reinstall = f"sudo apt-get install --yes --reinstall ./{site.deb.name}"
    site.shell(f"scp {site.deb} node3:")
    site.on(3, f"{reinstall}\nsudo systemctl is-active erlmcp")
    assert "the node is stopped" in site.on(3, f"sudo systemctl stop erlmcp\n{reinstall}")
    assert site.fails(3, "sudo systemctl is-active erlmcp") == "inactive"
    site.on(3, "sudo systemctl start erlmcp")
    site.wait_healthy()


def follow_backups(site):
    pids = site.pids()
    site.shell(guides.blocks("operations/draining.md", "sh", "Rolling restart")[0])
    assert not set(pids) & set(site.pids())
    site.wait_healthy()

    site.read_page(BACKUPS, "Scheduled backups", "sudo systemctl enable", "sudo systemctl start")
    site.read_page(BACKUPS, "Writing a backup to a file", "sudo erlmcp-admin backup")
    site.on(
        1,
        "erlmcp-admin backup verify $(sudo find /var/backups/erlmcp -name '*.backup' | head -n 1)",
    )
    cluster_id = site.check_one_cluster()

    (empty,) = guides.blocks("operations/recovery.md", "sh", "Emptying a data directory")
    restore = guides.Transcript(VARIABLE)
    script = restore.excerpt(BACKUPS, "Restoring a backup", "ssh node1 sudo", "ssh node1 sudo")
    script = script.replace(
        "backups/20261231T070124Z-bc61f4fea181df9d.backup", "/var/backups/monday.backup"
    )
    for number in site.hosts.machines:
        site.on(number, f"sudo systemctl stop haproxy erlmcp\n{empty}")
        if number == 1:
            refusal = site.fails(1, "sudo erlmcp-admin restore /var/backups/monday.backup")
            assert "erlmcp@node2 runs as a member" in refusal
    restore.check(site.shell(script))
    site.on(1, "sudo erlmcp-admin key reinstate")
    site.wait_healthy()
    assert site.check_one_cluster() != cluster_id
    site.wait_result(site.alice, "wiki_get-env", "token-of-wiki")


@pytest.fixture(name="hosts")
def fixture_hosts():
    if reason := skip_reason():
        pytest.skip(reason)
    with SystemdHosts(3) as hosts:
        yield hosts


def test_chores(hosts, tmp_path):
    """the guides' commands print what their pages show, and mistakes get advice that works"""
    if not installed():
        pytest.skip("the example servers are not installed: tools/deps/node.sh")
    with fabric.in_namespace(f"/proc/{hosts.operator.pid}/ns/net"):
        registry = NpmRegistry("192.0.2.254")
    with registry:
        for name in "server-filesystem", "server-everything":
            publish(registry, name)
        site = Operator(hosts, pathlib.Path(package(tmp_path)))
        site.deploy("nodejs npm")
        site.on_all(f"echo registry={registry.url} >>/etc/npmrc")
        site.apply(lambda _, rules: rules.update(rules=server_guide.RULES))  # revision 2
        for step in (
            follow_daily_tasks,
            follow_sandbox,
            follow_add_a_server,
            check_unusable_paths,
            check_stopped_node,
            check_package_restarts,
            follow_backups,
        ):
            step(site)


def test_upgrade_by_hand(hosts, tmp_path):
    """the guide's loop upgrades from the previous release without failing a call, and keeps the homes"""
    site = Operator(hosts, previous_package(tmp_path / "old"))
    current_programs = site.programs
    site.programs = previous_tree(installable=True) / "build/src/cmd"
    site.deploy()
    site.programs = current_programs
    assert "the node is stopped" not in site.upgrade(package(tmp_path / "new"))
    site.on_all("test -d /var/cache/erlmcp/homes -a ! -e /var/lib/erlmcp/homes")
