"""Users' files outlast their hosts, under the shipped services and with what `erlmcp init` prints.

See "What survives which loss" in doc/operations/backups.md.
"""

import calendar
import contextlib
import dataclasses
import json
import re
import shlex
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import guides
import sse
from debian_package import STEP_MAX_S, package
from init_deployment import InitDeployment, steps_in
from lab import server_source, wait_until
from mcp_client import encode_call
from playbook import URL, skip_reason
from systemd_hosts import SystemdHosts

pytestmark = [pytest.mark.default_timeouts, pytest.mark.needs("third-party program")]

N_USERS = 100
N_BUSY = 4  # of them keep writing while their host goes
PROGRAMS = "notebook_server.py", "sqlite_notebook_server.py"
SERVERS = {
    name: {"command": "python3", "args": [f"/srv/notes/{program}"], "state": state}
    for name, program, state in (
        ("text", PROGRAMS[0], "user"),
        ("sqlite", PROGRAMS[1], "user"),
        ("team", PROGRAMS[0], "cluster"),
        ("local", PROGRAMS[0], "shared"),
    )
}
HOMES = "/var/cache/erlmcp/homes"
LINE = "(user|node)[0-9]+ [0-9]{19}"
WARNING = re.compile(r"absent|stayed behind|restored from a copy|are lost|set aside")


@dataclasses.dataclass(eq=False)
class Notebook:
    """One home, and a key that reaches it. `saved` has the time at which each line was acknowledged."""

    user: str
    server: str
    key: str
    saved: dict = dataclasses.field(default_factory=dict)


def for_each(notebooks, action):
    with ThreadPoolExecutor(4) as pool:
        return dict(zip(notebooks, pool.map(action, notebooks)))


class Office(InitDeployment):
    def __init__(self, hosts, deb):
        super().__init__(hosts, deb)
        self.notebooks = []
        self.in_dns = [1, 2, 3]
        self.first_steps, self.copy_backups = [], None  # commands that init has printed
        self.set_aside = set()  # notes that were saved while their users' files were absent

    def prepare(self, *numbers):
        script = "mkdir /srv/notes\n" + "".join(
            f"printf %s {shlex.quote(server_source(name))} >/srv/notes/{name}\n"
            for name in PROGRAMS
        )
        for number in numbers:
            self.hosts.ssh(number, script)

    def send(self, number, key, tool, **arguments):
        """Return the response to a call through a host's HAProxy, or else curl's error."""
        headers, body = encode_call(tool, arguments, key)
        result = self.hosts.run(
            *("curl", "-sS", "-m", "120", "--cacert", "team/ca/ca.pem", f"{URL}/mcp", "-d", body),
            *("--resolve", f"mcp.example.com:443:192.0.2.{number}"),
            *(f"-H{header}" for header in headers),
            check=False,
        )
        return result.stdout + result.stderr

    def use(self, notebook, tool, **arguments):
        """Return the text of a call's result, and the node's note to the model."""
        number = self.in_dns[self.notebooks.index(notebook) % len(self.in_dns)]
        response = self.send(number, notebook.key, f"{notebook.server}_{tool}", **arguments)
        assert '"result"' in response, (notebook.user, response)
        result = sse.last_message(response)["result"]
        assert not result.get("isError"), (notebook.user, result)
        text, *notes = (item["text"] for item in result["content"])
        return text, " ".join(notes)

    def save(self, notebook):
        line = f"{notebook.user} {time.time_ns()}"
        assert self.use(notebook, "save", line=line)[0] == f"saved {line}"
        notebook.saved[line] = time.time()

    def load(self, notebook):
        text, note = self.use(notebook, "load")
        return text.splitlines(), note

    def load_restored(self, notebook):
        """An instance that has started without its files takes a moment to move to them."""

        def load_unless_absent():
            lines, note = self.load(notebook)
            return "absent until" not in note and (lines, note)

        return wait_until(load_unless_absent, STEP_MAX_S, f"{notebook.user} has files", poll_s=1)

    @contextlib.contextmanager
    def writing(self, notebooks):
        """Keep saving notes, so that these homes are never idle. No call may fail."""
        is_done = threading.Event()

        def write():
            while not is_done.wait(0.2):
                for notebook in notebooks:
                    self.save(notebook)

        with ThreadPoolExecutor() as pool:
            writer = pool.submit(write)
            try:
                yield
            finally:
                is_done.set()
            writer.result()

    def find_originals(self):
        """Return what `home list` says about the original of each notebook that has one."""
        listed = json.loads(self.hosts.ssh(self.in_dns[-1], "erlmcp-admin home list --json"))
        originals = {
            (home["server"], "" if home["server"] == "team" else home["user"]): home
            for home in listed
            if home["status"] in ("original", "packed")
        }
        return {
            notebook: originals[name]
            for notebook in self.notebooks
            if (name := (notebook.server, "" if notebook.server == "team" else notebook.user))
            in originals
        }

    def read_packs(self, number):
        """Return the notes that occur in a host's packs."""
        script = f"cat {HOMES}/.packs/*.pack | grep -aoE '{LINE}'"
        return set(self.hosts.ssh(number, script, check=False).splitlines())

    def wait_for_copies(self):
        """Wait until every note is on the member that `home list` names for its copy."""

        def are_copied():
            packed = {f"erlmcp@node{n}": self.read_packs(n) for n in self.hosts.machines}
            originals = self.find_originals()
            return len(originals) == len(self.notebooks) and all(
                notebook.saved.keys() <= packed.get(home.get("copy_node"), set())
                for notebook, home in originals.items()
            )

        wait_until(are_copied, STEP_MAX_S, "every home has a current copy", poll_s=2)

    def residents(self, number):
        """Return the notebooks whose originals are on a host, which must be of both kinds."""
        found = [
            notebook
            for notebook, home in self.find_originals().items()
            if home["node"] == f"erlmcp@node{number}"
        ]
        assert {"text", "sqlite"} <= {notebook.server for notebook in found}
        return found

    def first_day(self):
        self.install_packages(1, 2, 3)
        self.write("mcp.json", {"mcpServers": SERVERS})
        printed = self.shell(
            "erlmcp init team --config mcp.json --name mcp.example.com node1 node2 node3"
        )
        self.copy_backups = re.search(
            r"^- copy the hourly backups .*?: (.*)", printed, re.MULTILINE
        )[1]
        *steps, create_key = steps_in(printed)
        self.follow(steps)
        self.first_steps = steps
        self.wait_healthy()
        users = [f"user{number}" for number in range(N_USERS)]
        command = create_key.removeprefix("ssh node1 sudo ")
        printed = self.hosts.ssh(1, "\n".join(command.replace("alice", user) for user in users))
        keys = re.findall(r"erlmcp_\S+", printed)
        self.notebooks = [
            Notebook(user, "sqlite" if number % 2 else "text", key)
            for number, (user, key) in enumerate(zip(users, keys, strict=True))
        ]
        self.notebooks.append(Notebook(users[0], "team", keys[0]))
        self.wait_served()
        for_each(self.notebooks, self.save)
        self.wait_for_copies()

    def wait_served(self):
        for number in self.in_dns:
            wait_until(
                lambda n=number: '"result"' in self.send(n, self.notebooks[0].key, "local_load"),
                STEP_MAX_S,
                f"node{number} serves clients",
            )

    def admit(self, number):
        self.wait_healthy()
        self.in_dns.append(number)
        self.wait_served()

    def check_nothing_lost(self):
        for notebook, (lines, note) in for_each(self.notebooks, self.load).items():
            assert lines == list(notebook.saved), notebook.user
            assert not WARNING.search(note), notebook.user

    def print_replacement(self, old, new):
        self.hosts.boot(new)
        self.install_packages(new)
        return self.shell(f"erlmcp init team --remove node{old} node{new}")

    def replace_working_host(self, old, new):
        residents = self.residents(old)
        printed = self.print_replacement(old, new)
        *steps, leave = steps_in(printed)
        self.in_dns.remove(old)
        self.follow(steps)
        for_each(self.notebooks, self.save)
        with self.writing(residents[:N_BUSY]):
            self.follow([leave])
            self.hosts.ssh(old, re.search(r"run there: (.*)", printed)[1])
            self.hosts.destroy(old)
        self.admit(new)
        self.check_nothing_lost()

    def reinstall_working_host(self, number):
        """Follows "Replacing a host", which does not remove the member."""
        [retire] = guides.blocks("guides/deploy-on-hosts.md", "sh", "Adding and removing hosts")
        residents = self.residents(number)
        self.in_dns.remove(number)
        for_each(residents, self.save)
        with self.writing(residents[:N_BUSY]):
            self.hosts.ssh(number, retire.replace("NODE", f"erlmcp@node{number}"))
            self.hosts.wipe(number)
        self.install_packages(number)
        self.follow(step for step in self.first_steps if f"ssh node{number} " in step)
        self.admit(number)
        self.check_nothing_lost()

    def replace_destroyed_host(self, old, new):
        self.wait_for_copies()
        residents = self.residents(old)
        copied = {notebook: list(notebook.saved) for notebook in residents}
        for_each(residents[:N_BUSY], self.save)
        self.hosts.destroy(old)
        self.in_dns.remove(old)
        self.wait_served()
        for lines, note in for_each(residents[: 2 * N_BUSY], self.load).values():
            assert lines == []
            assert "absent" in note
        for notebook in residents[:N_BUSY]:
            line = f"{notebook.user} {time.time_ns()}"
            assert "absent" in self.use(notebook, "save", line=line)[1]
            self.set_aside.add(line)

        *_, report = self.follow(steps_in(self.print_replacement(old, new)))
        self.admit(new)
        n_lost = 0
        for notebook, (lines, note) in for_each(self.notebooks, self.load_restored).items():
            if notebook not in residents:
                assert lines == list(notebook.saved), notebook.user
                assert not WARNING.search(note), notebook.user
                continue
            told = re.search(r"restored from a copy made at (.*?) UTC", note)
            assert told, (notebook.user, note)
            assert lines in (copied[notebook], list(notebook.saved)), notebook.user
            for line in list(notebook.saved)[len(lines) :]:
                assert notebook.saved.pop(line) > calendar.timegm(
                    time.strptime(told[1], "%Y-%m-%d %H:%M:%S")
                )
                n_lost += 1
        print(f"# {len(residents)} homes were restored from their copies, without {n_lost} notes")
        assert "go back to" in report

    def find_in_homes(self, lines):
        """Return the hosts that have each of these notes in a home."""
        script = f"grep -rahoE '{LINE}' {HOMES}/*/home || :"
        found = {number: self.hosts.ssh(number, script).splitlines() for number in self.in_dns}
        return {line: {number for number in found if line in found[number]} for line in lines}

    def collect_backups(self):
        """Take a backup on each host, merge them on the operator's machine, and return the newest."""
        for number in self.hosts.machines:
            self.hosts.ssh(number, "systemctl is-active erlmcp-backup.timer")
            self.hosts.ssh(number, "systemctl start erlmcp-backup")
            self.follow([self.copy_backups.replace("HOST", f"node{number}")])
        return max((self.directory / "backups").glob("*.backup")).relative_to(self.directory)

    def lose_all_hosts(self):
        shared = {f"node{number} {time.time_ns()}": number for number in self.in_dns}
        for line, number in shared.items():
            assert "saved" in self.send(number, self.notebooks[0].key, "local_save", line=line)
        places = self.find_in_homes(shared)
        assert all(places.values()), places
        for_each(self.notebooks[::3], self.save)
        self.wait_for_copies()
        wait_until(
            lambda: {*shared, *self.set_aside} <= set().union(*map(self.read_packs, self.in_dns)),
            STEP_MAX_S,
            "the other homes are packed",
        )
        backup = self.collect_backups()

        self.hosts.wipe(*self.in_dns)
        self.install_packages(*self.in_dns)
        printed = self.follow(steps_in(self.shell(f"erlmcp init team --restore {backup}")))
        assert "missing:" not in "".join(printed)
        self.wait_healthy()
        self.wait_served()
        for notebook, (lines, note) in for_each(self.notebooks, self.load_restored).items():
            assert lines == list(notebook.saved), notebook.user
            assert "restored from a copy" in note, notebook.user
        assert self.find_in_homes(shared) == places
        wait_until(
            lambda: all(self.find_in_homes(self.set_aside).values()),
            STEP_MAX_S,
            "the homes that were set aside are back",
        )
        self.wait_for_copies()

    def print_diagnostics(self):
        for number in self.hosts.machines:
            script = (
                "journalctl -u erlmcp -u erlmcp-backup -n 3000 | grep -v ' info ' | tail -n 100"
            )
            print(self.hosts.ssh(number, f"{script}\nerlmcp-admin status", check=False))
        print(self.hosts.ssh(self.in_dns[-1], "erlmcp-admin home list", check=False))


def test_notes_outlast_the_hosts(tmp_path):
    """100 users' notes survive the replacement of a host, the loss of one, and the loss of all"""
    if reason := skip_reason():
        pytest.skip(reason)
    with SystemdHosts(3) as hosts:
        office = Office(hosts, package(tmp_path))
        try:
            office.first_day()
            office.replace_working_host(1, 4)
            office.reinstall_working_host(3)
            office.replace_destroyed_host(2, 5)
            office.lose_all_hosts()
        finally:
            office.print_diagnostics()
