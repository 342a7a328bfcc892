"""`erlmcp-admin usage`, and names in the audit commands. See doc/operations/audit-log.md."""

import csv
import json
import os

import pytest
import team
from audit import Audited
from forwarding import SERVER
from gateway import Gateway

MARCH = ("--since", "2020-03-01", "--until", "2020-03-31")


class Site(Audited, Gateway):
    def __init__(self):
        server = {"command": "python3", "args": [SERVER], "state": "shared"}
        super().__init__(1, work={**server, "prefix": "w_"}, idle=dict(server))
        with open(self.file, encoding="utf-8") as file:
            servers = json.load(file)
        renaming = {"overrides": {"read": {"name": "fetch"}}}
        servers["toolSets"] = {"few": {"upstreams": {"work": renaming}}}
        with open(self.file, "w", encoding="utf-8") as file:
            json.dump(servers, file)
        self.enable_audit(ERLMCP_AUDIT_LOG_FILES="3", **team.SETTINGS)
        self.admin = self.nodes[0].admin

    def write_logs(self, *files):
        """Replace the rotated logs with these lists of lines, the newest list first."""
        for number in range(3):
            path = f"{self.nodes[0].settings['ERLMCP_AUDIT_LOG']}.{number + 1}"
            if number < len(files):
                with open(path, "w", encoding="utf-8") as file:
                    file.writelines(files[number])
            elif os.path.exists(path):
                os.unlink(path)

    def rows(self, *options):
        report = json.loads(self.admin("usage", "--json", *MARCH, *options).stdout)
        return [tuple(row.values()) for row in report["rows"]]


def noon(day):
    return f"2020-{day}T12:00:00.000Z"


def line(day="03-10", user="ann", upstream="work", tool="read", outcome="ok"):
    record = {"time": noon(day), "user": user, "method": "tools/call", "upstream": upstream}
    record.update(tool=tool, duration_ms=1.0, outcome=outcome)
    return json.dumps(record, separators=(",", ":")) + "\n"


@pytest.fixture(name="site", scope="module")
def site_fixture():
    with Site().serve("work", "idle") as site:
        team.User(site.nodes[0], "alice")
        yield site


def test_groupings(site):
    """each server has a row, dates include their day, and a denial is not a use"""
    site.write_logs(
        [
            line("02-29"),
            line("03-01", "Bo@example.com"),
            line("03-02", "bo@example.com", tool="write", outcome="error"),
            line("03-03"),
            line("03-04", "cy", outcome="unauthenticated"),
            line("03-31", upstream="removed"),
            line("04-01"),
        ]
    )
    assert site.rows() == [
        ("work", 2, 4, 1, 1, noon("03-03")),
        ("removed", 1, 1, 0, 0, noon("03-31")),
        ("idle", 0, 0, 0, 0, None),
    ]
    assert site.rows("--by", "user")[0] == ("ann", 2, 0, 0, noon("03-31"))
    assert site.rows("--by", "tool")[0] == ("work", "read", 2, 3, 0, 1, noon("03-03"))
    assert site.rows("--upstream", "removed") == [("ann", "removed", 1, 0, 0, noon("03-31"))]


def test_pages(site):
    """a search of several pages and files counts each record once, and keeps every name"""
    lines = [line(tool=f"t{number:05}", outcome="forbidden") for number in range(12000)]
    site.write_logs(lines[:5000], lines[5000:])
    assert site.rows("--by", "tool") == [
        ("work", f"t{number:05}", 0, 1, 0, 1, None) for number in range(12000)
    ]


def test_rotated_away(site):
    """a period that starts before the records that rotation has kept is incomplete"""
    site.write_logs([line("03-12")], [line("03-11")], [line("03-10")])
    assert site.admin("usage", *MARCH, code=1).stdout.startswith("INCOMPLETE")
    assert "rotation keeps" in site.admin("usage", "--csv", *MARCH, code=1).stderr
    assert site.admin("usage", "--since", "2020-03-11").stdout.startswith("Calls")


def test_csv(site):
    """no name becomes a formula, or another cell or line"""
    cells = {name: "'" + name for name in ("=1+1", "+1", "-1", "@A1", " =1", '",=1')}
    cells.update({"a;=1": "a;'=1", "a\n=1": "a\\n=1", "read": "read"})
    site.write_logs([line(tool=name) for name in cells])
    text = site.admin("usage", "--csv", "--by", "tool", *MARCH).stdout
    assert {row["tool"] for row in csv.DictReader(text.splitlines())} == set(cells.values())


@pytest.mark.parametrize("name", ["read", "w_read", "fetch", "w_withdrawn"])
def test_client_names(site, name):
    """a tool is found by its own name, with its prefix, and by its name in a tool set"""
    site.write_logs([line(), line(tool="withdrawn"), line(upstream="idle", tool="withdrawn")])
    assert site.rows("--tool", name) == [("ann", "work", 1, 0, 0, noon("03-10"))]
    assert len(site.calls("--tool", name)["calls"]) == 1


@pytest.mark.parametrize("command", ["calls", "usage"])
@pytest.mark.parametrize(
    "option, name", [("--user", "alice"), ("--upstream", "idle"), ("--tool", "w_write")]
)
def test_unknown_names(site, command, option, name):
    """a name without calls has an empty result, and an unknown name is an error"""
    site.write_logs()
    site.admin(command, option, name)
    done = site.admin(command, option, name + "x", code=os.EX_USAGE)
    assert f'did you mean "{name}"?' in done.stderr
    assert done.stdout == ""


@pytest.mark.parametrize(
    "options", ["--by user,", "--csv --json", "--since 2020-02-31", "--until 2020-01-01"]
)
def test_invalid_options(site, options):
    """invalid groupings, formats, dates and periods are rejected"""
    site.admin("usage", *options.split(), code=os.EX_USAGE)
