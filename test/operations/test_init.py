"""Checks the files that `erlmcp init` writes. test_team_guide.py runs them."""

import json
import os
import pathlib
import shutil
import subprocess

import pytest

from lab import build_directory


def init(directory, *arguments, status=0):
    done = subprocess.run(
        [pathlib.Path(build_directory(), "src/cmd/erlmcp").absolute(), "init", *arguments],
        cwd=directory,
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert done.returncode == status, done.stderr
    return done


def contents(directory):
    return {path: path.read_text() for path in directory.rglob("*") if path.is_file()}


def test_adding_hosts(tmp_path):
    """a second run adds hosts that only join, and keeps secrets and edits"""
    (tmp_path / "mcp.json").write_text('{"mcpServers": {"a": {"command": "cat"}}}')
    init(tmp_path, "my team", "--config", "mcp.json", "192.0.2.1", "192.0.2.2")
    team = tmp_path / "my team"
    settings, balancer = team / "192.0.2.1/erlmcp.env", team / "haproxy/haproxy.cfg"
    settings.write_text(settings.read_text() + "ERLMCP_LOG_LEVEL=debug")
    balancer.write_text(balancer.read_text().replace(":8443", ":443"))
    (team / "192.0.2.1/rules.json").write_text('{"rules": []}')
    before = contents(team)
    init(tmp_path, "my team", "--config", "mcp.json", "192.0.2.1", "192.0.2.3")
    after = contents(team)
    for path, text in before.items():
        kept = after[path].replace(",erlmcp@192.0.2.3", "").replace(",192.0.2.3", "")
        assert [line for line in kept.splitlines() if "192.0.2.3" not in line] == text.splitlines()
    assert "SEED_NODES=erlmcp@192.0.2.1,erlmcp@192.0.2.2,erlmcp@192.0.2.3\n" in after[settings]
    assert after[balancer].count("server 192.0.2.3 192.0.2.3:8080") == 3
    own = set(after[team / "192.0.2.3/erlmcp.env"].splitlines()) - set(after[settings].splitlines())
    assert own == {"ERLMCP_NODE_NAME=erlmcp@192.0.2.3", "ERLMCP_JOIN=voter"}
    for name in "secrets.key", "rules.json":
        assert after[team / "192.0.2.3" / name] == before[team / "192.0.2.1" / name]
    assert list(after.values()).count(after[team / "ca/ca.key"]) == 1
    assert not [path for path in after if path.suffix != ".pem" and path.stat().st_mode & 0o77]
    init(tmp_path, "my team", "192.0.2.3")
    assert contents(team) == after


def one_node(directory):
    (directory / "mcp.json").write_text('{"mcpServers": {"a": {"command": "cat"}}}')
    init(directory, "team", "--config", "mcp.json", "192.0.2.1")
    return directory / "team"


def test_advice_on_growth(tmp_path):
    """growth names the settings that the operator must review"""
    settings = one_node(tmp_path) / "192.0.2.1/erlmcp.env"
    settings.write_text(settings.read_text() + f"ERLMCP_DATA_DIR='{tmp_path}/data'\n")
    done = init(tmp_path, "team", "192.0.2.2")
    assert "absolute paths in ERLMCP_DATA_DIR;" in done.stderr
    assert "ERLMCP_ACCOUNT_URL=https://192.0.2.1:8443" in done.stdout


def test_commands_after_growth(tmp_path, monkeypatch):
    """the printed commands work without sbin in the PATH, and for a client that has the old URL"""
    monkeypatch.setenv("PATH", "/usr/bin:/bin")
    one_node(tmp_path)
    printed = init(tmp_path, "team", "192.0.2.2").stdout
    haproxy = "haproxy" if shutil.which("haproxy") else "/usr/sbin/haproxy"
    assert f"  {haproxy} -D" in printed
    assert "claude mcp remove --scope user erlmcp\n  claude mcp add" in printed


def test_lost_and_leftover_directories(tmp_path):
    """a listed host needs its directory, and an added one cannot reuse that of a first run"""
    team = one_node(tmp_path)
    shutil.copytree(team / "192.0.2.1", team / "192.0.2.2")
    (team / "erlmcp-hosts").write_text("erlmcp@192.0.2.1\nerlmcp@192.0.2.3\n")
    before = contents(team)
    assert "move it away" in init(tmp_path, "team", "192.0.2.2", status=1).stderr
    assert "is missing" in init(tmp_path, "team", "192.0.2.3", status=1).stderr
    assert contents(team) == before


def test_directories_of_other_users(tmp_path):
    """root does not follow links that another user could have planted"""
    if os.geteuid() != 0:
        pytest.skip("needs root")
    team = one_node(tmp_path)
    (team / "192.0.2.1/erlmcp.env.new").symlink_to(tmp_path / "mcp.json")
    before = contents(tmp_path)
    for directory in team, team / "192.0.2.1", team / "ca", team / "haproxy":
        os.chown(directory, 65534, -1)
        assert "run init as that user" in init(tmp_path, "team", "192.0.2.2", status=1).stderr
        os.chown(directory, 0, -1)
        mode = directory.stat().st_mode
        directory.chmod(0o777)
        assert "other users can write" in init(tmp_path, "team", "192.0.2.2", status=1).stderr
        directory.chmod(mode)
    assert contents(tmp_path) == before


def test_desktop_file(tmp_path):
    """relative paths keep their meaning, and missing grants get a warning"""
    (tmp_path / "notes").mkdir()
    for name in "server.py", "run", "token", ".env":
        (tmp_path / name).write_text("A=b")

    def servers(base, workspace):
        return {
            "own": {
                "command": "python3",
                "args": [f"{base}server.py", "run", f"--root={base}notes/", "a/b"],
                "env": {
                    "KEY": "literal",
                    "TOKEN": f"${{file:{base}token}}",
                    "AT": workspace + "/${HOME}",
                },
                "envFile": f"{base}.env",
                "sandbox": {"write": [f"{base}out"]},
            },
            "memory": {
                "command": "npx",
                "args": ["-y", "@modelcontextprotocol/server-memory@1.0.0"],
            },
        }

    (tmp_path / "mcp.json").write_text(json.dumps({"servers": servers("", "${workspaceFolder}")}))
    warnings = init(tmp_path, "team", "--config", "mcp.json", "localhost").stderr
    copy = json.loads((tmp_path / "team/localhost/servers.json").read_text())
    assert copy["servers"] == servers(f"{tmp_path}/", str(tmp_path))
    assert f"does not grant {tmp_path}/notes" in warnings
    assert "set MEMORY_FILE_PATH" in warnings
    assert 'if "run" means the path' in warnings
    assert "hides only the nodes' copies of mcp.json" in warnings
    assert ("as root" in warnings) == (os.geteuid() == 0)


def test_refusals(tmp_path):
    """invalid arguments are refused before anything is written"""
    (tmp_path / "mcp.json").write_text('{"mcpServers": {}}')
    for hosts in [], ["../a"], ["a b"], ["ca"], ["127.0.0.1", "gw2"], ["gw1", "--port", "1"]:
        init(tmp_path, "team", "--config", "mcp.json", *hosts, status=64)
    for address in "0.0.0.0", "192.0.2", "192.0.2.256":
        init(tmp_path, "team", "--config", "mcp.json", address, status=64)
    init(tmp_path, "team", "gw1", status=64)
    init(tmp_path, "team", "--config", "missing.json", "gw1", status=78)
    init(tmp_path, ".", "--config", "mcp.json", "gw1", status=1)
    assert os.listdir(tmp_path) == ["mcp.json"]
