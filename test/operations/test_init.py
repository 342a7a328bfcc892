"""Checks the files that `erlmcp init` writes. test_team_guide.py runs them."""

import json
import os
import pathlib
import shutil
import re
import subprocess

import pytest

from balancers import playbook_configuration
from certificates import Authority
from host import previous_tree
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


def commands(done):
    """Return the commands that init has printed."""
    return re.findall(r"^  (\S.*(?:\n    .*)*)", done.stdout, re.MULTILINE)


def test_adding_hosts(tmp_path):
    """a second run adds hosts that only join, and keeps secrets and edits"""
    (tmp_path / "mcp.json").write_text('{"mcpServers": {"a": {"command": "cat"}}}')
    init(tmp_path, "my team", "--config", "mcp.json", "192.0.2.1", "192.0.2.2")
    team = tmp_path / "my team"
    settings, balancer = team / "192.0.2.1/erlmcp.env", team / "haproxy/haproxy.cfg"
    settings.write_text(settings.read_text() + "ERLMCP_LOG_LEVEL=debug")
    balancer.write_text(balancer.read_text().replace(":443", ":4443"))
    (team / "192.0.2.1/rules.json").write_text('{"rules": []}')
    before = contents(team)
    init(tmp_path, "my team", "--config", "mcp.json", "192.0.2.1", "192.0.2.3")
    after = contents(team)
    del before[team / "steps.txt"]
    for path, text in before.items():
        kept = after[path].replace(",erlmcp@192.0.2.3", "").replace(",192.0.2.3", "")
        assert [line for line in kept.splitlines() if "192.0.2.3" not in line] == text.splitlines()
    assert "SEED_NODES=erlmcp@192.0.2.1,erlmcp@192.0.2.2,erlmcp@192.0.2.3\n" in after[settings]
    assert after[balancer].count("server 192.0.2.3 192.0.2.3:8080") == 4
    own = set(after[team / "192.0.2.3/erlmcp.env"].splitlines()) - set(after[settings].splitlines())
    assert own == {"ERLMCP_NODE_NAME=erlmcp@192.0.2.3", "ERLMCP_JOIN=voter"}
    for name in "secrets.key", "rules.json":
        assert after[team / "192.0.2.3" / name] == before[team / "192.0.2.1" / name]
    assert list(after.values()).count(after[team / "ca/ca.key"]) == 1
    assert not [path for path in after if path.suffix != ".pem" and path.stat().st_mode & 0o77]
    init(tmp_path, "my team", "192.0.2.3")
    assert contents(team) == after


def test_changed_servers_file(tmp_path):
    """a --config that cannot take effect is refused, but the first one may be named again"""
    team = one_node(tmp_path)
    (team / "192.0.2.1/servers.json").write_text('{"mcpServers": {}}')
    deploy(tmp_path, "192.0.2.1")
    before = contents(team)
    (tmp_path / "mcp.json").write_text('{"mcpServers": {"b": {"command": "cat"}}}')
    refused = init(tmp_path, "team", "--config", "mcp.json", "192.0.2.2", status=64)
    assert "start over" in refused.stderr
    assert contents(team) == before


def test_steps_of_a_restart(tmp_path):
    """each node is validated and can be spared before it restarts"""
    three_nodes(tmp_path)
    assert [step.split(" &&\n    ") for step in commands(init(tmp_path, "team", "--restart"))] == [
        [
            f"ssh 192.0.2.{number} sudo -u erlmcp erlmcp validate",
            f"ssh 192.0.2.{number} sudo erlmcp-admin may-stop --wait 300",
            f"ssh 192.0.2.{number} sudo systemctl restart erlmcp",
        ]
        for number in (1, 2, 3)
    ]


def deploy(directory, *arguments):
    (directory / "mcp.json").write_text('{"mcpServers": {"a": {"command": "cat"}}}')
    return init(directory, "team", "--config", "mcp.json", *arguments)


def one_node(directory):
    deploy(directory, "192.0.2.1")
    return directory / "team"


def three_nodes(directory):
    deploy(directory, "--name", "mcp.example.com", "192.0.2.1", "192.0.2.2", "192.0.2.3")
    return directory / "team"


def lasts(certificate, days):
    command = ["openssl", "x509", "-noout", "-in", certificate, "-checkend", str(days * 86400)]
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


def shorten(team, certificate, key, *names, days):
    """Replace a certificate with one of the deployment's CA that has `days` left."""
    for source, target in zip(Authority(team / "ca").issue(*names, days=days), (certificate, key)):
        shutil.copy(source, team / target)


def test_url(tmp_path):
    """the first run prints the only URL, and says if that depends on a host"""
    assert "depends on 192.0.2.1" in deploy(tmp_path, "192.0.2.1").stdout
    shutil.rmtree(tmp_path / "team")
    printed = deploy(tmp_path, "--name", "MCP.example.com", "192.0.2.1").stdout
    assert " https://mcp.example.com/mcp " in printed
    assert "depends on" not in printed
    assert "https://" not in init(tmp_path, "team", "192.0.2.2", "192.0.2.3").stdout
    settings = (tmp_path / "team/192.0.2.3/erlmcp.env").read_text()
    assert "ERLMCP_ACCOUNT_URL=https://mcp.example.com\n" in settings
    assert "TRUSTED_PROXIES=192.0.2.1,192.0.2.2,192.0.2.3\n" in settings
    assert "cannot change" in init(tmp_path, "team", "--name", "other", status=64).stderr


def test_advice_on_growth(tmp_path):
    """growth names what the operator must review, and single files for the existing host"""
    settings = one_node(tmp_path) / "192.0.2.1/erlmcp.env"
    settings.write_text(settings.read_text() + f"ERLMCP_DATA_DIR='{tmp_path}/data'\n")
    done = init(tmp_path, "team", "192.0.2.2")
    assert "absolute paths in ERLMCP_DATA_DIR;" in done.stderr
    assert "shared storage" in done.stdout
    assert " - 192.0.2.1/erlmcp.env haproxy/haproxy.cfg | ssh 192.0.2.1 " in done.stdout


def test_trial_commands(tmp_path, monkeypatch):
    """a trial needs neither root nor sbin in the PATH, and reloads HAProxy through its master"""
    monkeypatch.setenv("PATH", "/usr/bin:/bin")
    haproxy = "haproxy" if shutil.which("haproxy") else "/usr/sbin/haproxy"
    printed = deploy(tmp_path, "127.0.0.1", "127.0.0.2", "127.0.0.3").stdout
    assert f"  {haproxy} -W -D" in printed
    assert "sudo" not in printed
    done = init(tmp_path, "team", "--remove", "127.0.0.1", "127.0.0.4")
    assert "  kill -USR2 " in done.stdout
    assert not [command for command in commands(done) if "restart" in command]
    assert "NODE_NAME=erlmcp4@" in (tmp_path / "team/127.0.0.4/erlmcp.env").read_text()
    assert "HOSTS=127.0.0.1," in (tmp_path / "team/127.0.0.4/erlmcp.env").read_text()


def test_replacing_a_host(tmp_path):
    """a removed host is forgotten, and its replacement restarts no node"""
    team = three_nodes(tmp_path)
    steps = commands(init(tmp_path, "team", "--remove", "192.0.2.1", "192.0.2.4"))
    assert [step.split("ssh ")[1] for step in steps if not step.startswith("tar ")] == [
        "192.0.2.4 sudo systemctl enable --now erlmcp erlmcp-backup.timer haproxy",
        "192.0.2.4 sudo erlmcp-admin cluster leave --when-safe erlmcp@192.0.2.1",
    ]
    assert not (team / "192.0.2.1").exists()
    assert not [step for step in steps if "ssh 192.0.2.1" in step]
    for name in (
        "erlmcp-hosts",
        "haproxy/haproxy.cfg",
        "192.0.2.2/erlmcp.env",
        "192.0.2.4/erlmcp.env",
    ):
        assert "192.0.2.1" not in (team / name).read_text()

    steps = commands(init(tmp_path, "team", "--remove", "192.0.2.2"))
    assert not [step for step in steps if "restart" in step]
    assert "must remain" in init(tmp_path, "team", "--remove", "192.0.2.3", status=1).stderr
    assert "not in the" in init(tmp_path, "team", "--remove", "192.0.2.1", status=64).stderr


def test_files_of_the_hosts(tmp_path):
    """the hosts' paths are left to the hosts, and a new host gets shared files but no private key"""
    entry = {"command": "only-on-the-hosts", "env": {"TOKEN": "${file:/etc/erlmcp/wiki.token}"}}
    (tmp_path / "mcp.json").write_text(json.dumps({"mcpServers": {"wiki": entry}}))
    init(tmp_path, "team", "--config", "mcp.json", "192.0.2.1")
    for name in "wiki.token", "own.key":
        (tmp_path / "team/192.0.2.1" / name).write_text("secret")
    init(tmp_path, "team", "192.0.2.2", "192.0.2.3")
    assert (tmp_path / "team/192.0.2.3/wiki.token").read_text() == "secret"
    assert not (tmp_path / "team/192.0.2.3/own.key").exists()
    init(tmp_path, "trial", "--config", "mcp.json", "127.0.0.1", status=78)
    (tmp_path / "mcp.json").write_text('{"mcpServers": {"wiki": {"args": 1}}}')
    init(tmp_path, "invalid", "--config", "mcp.json", "192.0.2.1", status=78)


def test_steps_for_servers(tmp_path):
    """the first day stores each shared secret once, and the later chore keeps the other servers"""
    env = {"A": "${secret:wiki}", "B": "${secret:wiki} ${secret:crm.key}"}
    servers = {"mcpServers": {"wiki": {"command": "cat", "env": env}}}
    (tmp_path / "mcp.json").write_text(json.dumps(servers))
    done = init(tmp_path, "team", "--config", "mcp.json", "192.0.2.1")
    assert [step for step in commands(done) if "secret set" in step] == [
        "ssh 192.0.2.1 sudo erlmcp-admin secret set crm.key <crm.key.token",
        "ssh 192.0.2.1 sudo erlmcp-admin secret set wiki <wiki.token",
    ]
    assert re.search(r"^- .*show --servers.*replaces all.* apply ", done.stdout, re.MULTILINE)


def test_steps_of_a_restore(tmp_path):
    """the backup is verified, one host restores, and `key reinstate` comes last"""
    backup = pathlib.Path(__file__).resolve().parents[1] / "stored/0.10.0/erlmcp.backup"
    three_nodes(tmp_path)
    assert "not a backup" in init(tmp_path, "team", "--restore", "mcp.json", status=1).stderr
    init(tmp_path, "team", "--restore", backup, "192.0.2.4", status=64)
    steps = commands(init(tmp_path, "team", "--restore", backup))
    start = "sudo systemctl enable --now erlmcp erlmcp-backup.timer"
    assert steps[3:] == [
        f"ssh 192.0.2.1 sudo erlmcp-admin restore - <{backup}",
        *(f"ssh 192.0.2.{number} {start}" for number in (1, 2, 3)),
        "ssh 192.0.2.1 sudo erlmcp-admin key reinstate",
    ]
    assert [" haproxy |" in step for step in steps] == [True] * 3 + [False] * 5


def test_steps_of_a_restore_with_packs(tmp_path):
    """each host gets the packs beside the backup, and deletes them after its restore"""
    (tmp_path / "old backups").mkdir()
    backup = tmp_path / "old backups/my.backup"
    stored = pathlib.Path(__file__).resolve().parents[1] / "stored/0.10.0/erlmcp.backup"
    backup.write_bytes(stored.read_bytes())
    three_nodes(tmp_path)
    without = init(tmp_path, "team", "--restore", backup).stdout
    (packs,) = re.findall(r"No users' files will be restored, because (\w+\.packs) ", without)
    (backup.parent / packs).mkdir()
    output = init(tmp_path, "team", "--restore", backup).stdout
    staging = "/var/backups/erlmcp-restore"
    for number, option in (1, ""), (2, " --packs-only"), (3, " --packs-only"):
        assert (
            f"tar -C '{backup.parent}/' -cf - -- my.backup {packs} | ssh 192.0.2.{number} "
            in output
        )
        restore = f"sudo erlmcp-admin restore {staging}/my.backup{option}"
        cleanup = f"ssh 192.0.2.{number} sudo rm -r {staging}"
        assert f'ssh 192.0.2.{number} "{restore}" && {cleanup}' in output
    assert output.index("--packs-only") < output.index("systemctl enable")


def test_warnings_about_hosts(tmp_path):
    """a moved host and an incomplete directory are reported, without advice about the quorum size"""
    deploy(tmp_path, "localhost", "127.0.0.2", "127.0.0.3")
    team = tmp_path / "team"
    balancer, settings = team / "haproxy/haproxy.cfg", team / "localhost/erlmcp.env"
    balancer.write_text(
        balancer.read_text().replace("localhost 127.0.0.1:", "localhost 127.0.0.9:")
    )
    settings.write_text(settings.read_text() + "ERLMCP_ACCOUNT_CLIENTS_FILE=log/clients.json\n")
    (team / "localhost/log/clients.json").write_text("[]")
    stderr = init(tmp_path, "team", "127.0.0.4", status=78).stderr
    assert "haproxy.cfg has 127.0.0.9" in stderr
    assert "127.0.0.4/log/clients.json" in stderr
    assert "ERLMCP_QUORUM_SIZE" not in stderr


def test_renewal(tmp_path):
    """certificates that are due or missing are reissued with their names, and no others"""
    team = three_nodes(tmp_path)
    shorten(team, "haproxy/mcp.pem", "haproxy/mcp.pem.key", "haproxy", "mcp.example.com", days=89)
    shorten(team, "192.0.2.1/node.pem", "192.0.2.1/node.key", "192.0.2.1", "alias", days=89)
    shorten(team, "192.0.2.2/node.pem", "192.0.2.2/node.key", "192.0.2.2", days=91)
    (team / "192.0.2.3/node.pem").unlink()
    key = (team / "ca/ca.key").rename(tmp_path / "ca.key")
    assert "copy ca/ back" in init(tmp_path, "team", status=1).stderr
    key.rename(team / "ca/ca.key")

    done = init(tmp_path, "team")
    for name in (
        "haproxy/mcp.pem",
        "192.0.2.1/node.pem",
        "192.0.2.2/public.pem",
        "192.0.2.3/node.pem",
    ):
        assert lasts(team / name, 360)
        assert name in done.stdout
    assert not lasts(team / "192.0.2.2/node.pem", 92)
    text = subprocess.check_output(["openssl", "x509", "-text", "-in", team / "192.0.2.1/node.pem"])
    assert b"DNS:alias" in text
    assert "restart" not in done.stdout
    assert commands(done)[0] in (team / "steps.txt").read_text()
    assert not commands(init(tmp_path, "team"))


def test_own_certificate(tmp_path):
    """an operator's certificate is checked and distributed, but never replaced"""
    team = three_nodes(tmp_path)
    chain, key = team / "haproxy/mcp.pem", team / "haproxy/mcp.pem.key"
    authority = Authority(tmp_path / "public")
    wrong, right = authority.issue("other.example.com"), authority.issue("mcp.example.com", days=10)
    shutil.copy(wrong[0], chain)
    assert "is not the unencrypted key" in init(tmp_path, "team", status=1).stderr
    shutil.copy(wrong[1], key)
    assert "not a certificate for mcp.example.com" in init(tmp_path, "team", status=1).stderr
    shutil.copy(right[1], key)
    certificate = pathlib.Path(right[0]).read_text()
    chain.write_text(certificate + key.read_text())

    done = init(tmp_path, "team")
    assert "renew it yourself" in done.stderr
    assert chain.read_text().startswith(certificate)
    assert (team / "192.0.2.3/public.pem").read_text() == certificate
    assert "192.0.2.3/public.pem haproxy/mcp.pem haproxy/mcp.pem.key | ssh" in commands(done)[2]


def test_git_stages_nothing(tmp_path):
    """a deployment in a work tree stays out of Git"""
    one_node(tmp_path)
    staged = subprocess.check_output(
        "git init -q && git add -A && git ls-files", shell=True, cwd=tmp_path, text=True
    )
    assert staged == "mcp.json\n"


def init_with_release(tmp_path, version=""):
    tree = previous_tree(installable=True, version=version)
    subprocess.run(
        [tree / "scripts/init-deployment.sh", tree / "build/src/cmd", "team", "192.0.2.1"],
        input=b'{"mcpServers": {"a": {"command": "cat"}}}',
        cwd=tmp_path,
        check=True,
    )


def test_directory_of_previous_release(tmp_path):
    """it gains only the script for a cut-off host, keeps its edits, and can grow"""
    init_with_release(tmp_path)
    team = tmp_path / "team"
    balancer = team / "haproxy/haproxy.cfg"
    balancer.write_text(balancer.read_text().replace(":443", ":4443"))
    before = contents(team)
    (command,) = commands(init(tmp_path, "team"))
    assert " haproxy/cut-off.lua haproxy/haproxy.cfg | ssh 192.0.2.1 " in command
    after = contents(team)
    changed = {path.name for path in after if after[path] != before.get(path)}
    assert changed == {"cut-off.lua", "haproxy.cfg", "steps.txt"}
    remaining = iter(after[balancer].splitlines())
    assert all(line in remaining for line in before[balancer].splitlines())
    assert "check port 4443 " in after[balancer]
    assert not commands(init(tmp_path, "team"))
    assert "systemctl" in init(tmp_path, "team", "192.0.2.2", "192.0.2.3").stdout
    assert balancer.read_text().count("server 192.0.2.3 ") == 4


def test_script_for_a_cut_off_host(tmp_path):
    """it is kept up to date, and left out of a trial and of a file that has no place for it"""
    printed = deploy(tmp_path, "--name", "mcp.example.com", "192.0.2.1", "192.0.2.2").stdout
    assert re.search("^DNS cannot .* silent.* floating address", printed, re.MULTILINE)
    script, balancer = (tmp_path / "team/haproxy" / name for name in ("cut-off.lua", "haproxy.cfg"))
    supplied = script.read_text()
    script.write_text("-- from an earlier release\n")
    assert " - haproxy/cut-off.lua | " in commands(init(tmp_path, "team"))[0]
    assert script.read_text() == supplied

    edited = balancer.read_text().replace("cut-off.lua", "").replace("anybody", "any")
    balancer.write_text(edited)
    assert "cannot add cut-off.lua" in init(tmp_path, "team").stderr
    assert balancer.read_text() == edited

    init(tmp_path, "trial", "--config", "mcp.json", "127.0.0.1", "127.0.0.2", "127.0.0.3")
    assert "lua" not in (tmp_path / "trial/haproxy/haproxy.cfg").read_text()


def test_playbook_treats_a_cut_off_host_alike(tmp_path):
    """the playbook writes init's HAProxy configuration, but without the script for separate proxies"""
    addresses = ["192.0.2.1", "192.0.2.2", "192.0.2.3"]
    nodes = [f"erlmcp@{address}" for address in addresses]

    def directives(text):
        text = text.replace("/etc/haproxy/", "").replace("erlmcp-ca", "ca")
        return re.findall(r"(?m)^\s*([^#\s].*)", text)

    written = (three_nodes(tmp_path) / "haproxy/haproxy.cfg").read_text()
    assert directives(playbook_configuration(addresses, 8080, 443, nodes)) == directives(written)
    assert "lua" not in playbook_configuration(addresses, 8080, 443)
    assert "lua" not in playbook_configuration(addresses, 8080, 443, nodes[:1])


@pytest.mark.old_formats
def test_directory_from_before_systemd(tmp_path):
    """its URL, secrets and CA stay, and its nodes learn to watch the balancer's certificate"""
    init_with_release(tmp_path, "0.8.0")
    before = contents(tmp_path / "team")
    done = init(tmp_path, "team")
    settings = tmp_path / "team/192.0.2.1/erlmcp.env"
    before[settings] += "ERLMCP_PUBLIC_CERT_FILE=public.pem\n"
    assert before.items() <= contents(tmp_path / "team").items()
    assert not commands(done)
    done = init(tmp_path, "team", "192.0.2.2", "192.0.2.3")
    assert "systemctl" not in done.stdout
    assert "ERLMCP_ACCOUNT_URL=https://192.0.2.1:8080\n" in settings.read_text()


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

    def servers(base, workspace, **default):
        return {
            "own": {
                **default,
                "command": "python3",
                "args": [f"{base}server.py", "run", f"--root={base}notes/", "a/b"],
                "env": {
                    "KEY": "literal",
                    "TOKEN": f"${{file:{base}token}}",
                    "AT": workspace + "/${HOME}",
                    "NESTED": "${DATA_DIR:-" + workspace + "/data}",
                },
                "envFile": f"${{VALUES:-{base}.env}}",
                "sandbox": {"write": [f"{base}out"]},
            },
            "memory": {
                "command": "npx",
                "args": ["-y", "@modelcontextprotocol/server-memory@1.0.0"],
                "state": "cluster",
            },
            "latest": {"command": "npx", "args": ["-y", "example"], "sandbox": False, **default},
            "remote": {"url": "https://mcp.example.com/mcp"},
        }

    (tmp_path / "mcp.json").write_text(json.dumps({"servers": servers("", "${workspaceFolder}")}))
    warnings = init(tmp_path, "team", "--config", "mcp.json", "localhost").stderr
    copy = json.loads((tmp_path / "team/localhost/servers.json").read_text())
    assert copy["servers"] == servers(f"{tmp_path}/", str(tmp_path), state="user")
    assert "example has no exact version" in warnings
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
    init(tmp_path, "team", "--config", "mcp.json", "--name", "https://mcp", "gw1", status=64)
    init(tmp_path, "team", "--config", "missing.json", "gw1", status=78)
    init(tmp_path, ".", "--config", "mcp.json", "gw1", status=1)
    assert os.listdir(tmp_path) == ["mcp.json"]
