"""What installations take from their host: the settings and credentials of npm and uv, its proxy and its
Node.js. See "Registries" in doc/guides/sandbox.md. LAB_NPX names another npx than the one in PATH.
"""

import base64
import json
import os
import pathlib
import shutil
import subprocess
import sys

import pytest

import team
from certificates import Authority
from gateway import Gateway, rewrite
from host import KERNEL_ABI
from lab import server_path, wait_until
from registries import NpmRegistry, write_wheel

NPX = os.environ.get("LAB_NPX", "npx")
SERVER = pathlib.Path(server_path("hostile_server.py")).read_text("utf-8")
BASIC = base64.b64encode(b"me:hush/word").decode()
# Prints the environments and the files that a process of a package can read.
SURVEY = """cat /proc/$$/environ /proc/$PPID/environ /proc/$PPID/cmdline
cat "$TOP/user/.npmrc" "$TOP/programs/etc/npmrc" "$TOP/user/.netrc"
find "$HOME" "$TMPDIR" "$TOP"/homes/.packages/*/staging/ "$OWN" -type f ! -name 'seen*' ! -name '*.pyc' -exec cat {} +
echo surveyed"""
BESIDE = "os.path.dirname(os.path.realpath(__import__('sys').argv[0]))"
NO_ROUTE = "http://127.0.0.1:1"  # a proxy that keeps a wrong request on this host


@pytest.fixture(name="lab")
def host(monkeypatch):
    if KERNEL_ABI < 2 or not shutil.which(NPX):
        pytest.skip("this needs Landlock ABI 2, and npx: tools/deps/node.sh")
    for name in list(os.environ):
        if name.lower().startswith(("npm_config_", "uv_", "pip_", "xdg_", "node_use_")):
            monkeypatch.delenv(name)
    with Gateway(1) as lab, NpmRegistry() as lab.registry:
        lab.registry.response_headers["Vary"] = "Authorization"  # caches then record its value
        lab.top = pathlib.Path(lab.directory)
        lab.settings.update(
            team.SETTINGS,
            ERLMCP_UPSTREAM_SANDBOX="auto",
            ERLMCP_UPSTREAM_HOME_DIR=str(lab.top / "homes"),
            HOME=str(lab.top / "user"),
            PATH=f"{lab.top}/programs:{os.environ['PATH']}",  # so sandboxes can read it
            npm_config_prefix=str(lab.top / "programs"),
            **dict.fromkeys(("http_proxy", "HTTP_PROXY", "https_proxy", "HTTPS_PROXY"), NO_ROUTE),
            **dict.fromkeys(("no_proxy", "NO_PROXY"), "127.0.0.1"),
        )
        yield lab


def write(lab, name, text):
    (lab.top / name).parent.mkdir(parents=True, exist_ok=True)
    (lab.top / name).write_text(text)


def publish(lab, name, version, age_days=365, **manifest):
    scripts = {"postinstall": "OWN=$INIT_CWD sh survey 2>&1 | tee seen >>$INIT_CWD/seen"}
    lab.registry.publish(
        {"name": name, "version": version, "bin": "main.py", "scripts": scripts, **manifest},
        {
            "main.py": f"#!/usr/bin/python3\n{SERVER}".encode(),
            "version": version.encode(),
            "survey": SURVEY.encode(),
        },
        age_days,
    )


def entry(lab, package, command=NPX, env=(), **keys):
    arguments = ["-y", package] if command == NPX else [package]
    env = {"TOP": str(lab.top), **dict(env)}
    return {"command": command, "args": arguments, "state": "user", "env": env, **keys}


def serve(lab, **servers):
    rewrite(lab, **servers)
    lab.serve()
    for name in servers:
        wait_until(lambda: lab.log.grep(f"MCP server {name}: (1 tool|cannot|exited)"), 120, name)
        assert lab.log.grep(f"MCP server {name}: 1 tool"), lab.log.text()
    return team.User(lab.nodes[0], "alice")


def shell(user, server, script):
    code = f"os.environ['OWN'] = {BESIDE}; result = subprocess.run({script!r}, shell=True, capture_output=True).stdout"
    return user.call(f"{server}_run", code=code)


def assert_no_credentials(text):
    assert "hush" not in text
    assert BASIC not in text


def assert_survey_is_clean(text):
    assert "surveyed" in text
    assert "TOP=" in text
    assert_no_credentials(text)


def test_npm_resolves_the_hosts_settings(lab):
    """both files and the variables count, for shared and personal installations, and the entry overrides them"""
    publish(lab, "@lab/a", "1.0.0")
    publish(lab, "@lab/a", "1.0.1", age_days=0)
    write(lab, "programs/etc/npmrc", "@lab:registry=${MIRROR}\nallow-scripts=@lab/a\n")
    write(lab, "user/.npmrc", "ignore-scripts=true\ncafile=~/ca.pem\ncache=/nonexistent\n")
    Authority(str(lab.top / "user")).issue("registry", "127.0.0.1")  # creates ca.pem
    lab.settings.update(MIRROR=lab.registry.url, npm_config_min_release_age="7")
    allowed = {"npm_config_ignore_scripts": "false", "npm_config_allow_scripts": "@lab/a"}
    alice = serve(
        lab,
        shared=entry(lab, "@lab/a"),
        own=entry(lab, "@lab/a", install=False),
        scripts=entry(lab, "@lab/a", env=allowed),
    )
    show = "cd $OWN; cat version; ls seen"
    assert shell(alice, "shared", show) == "ok b'1.0.0'"
    assert shell(alice, "own", show) == "ok b'1.0.0'"
    assert shell(alice, "scripts", show) == r"ok b'1.0.0seen\n'"
    assert "CERTIFICATE" in shell(alice, "shared", "cat $TOP/user/ca.pem")
    proxy = shell(alice, "shared", "echo $NODE_USE_ENV_PROXY $no_proxy")
    assert proxy == r"ok b'1 127.0.0.1,localhost,127.0.0.1,::1\n'"


def test_an_installed_server_does_not_get_npms_proxy(lab):
    """of the addresses in the host's files, it can reach only the registry"""
    connect = "import socket; result = socket.socket().connect_ex(('127.0.0.1', {})) == 0"
    publish(lab, "a", "1.0.0")
    with NpmRegistry() as proxy:
        write(lab, "user/.npmrc", f"registry={lab.registry.url}\nhttps-proxy={proxy.url}\n")
        alice = serve(lab, a=entry(lab, "a"))
        assert alice.call("a_run", code=connect.format(lab.registry.server_port)) == "ok True"
        assert alice.call("a_run", code=connect.format(proxy.server_port)) != "ok True"


def test_a_script_and_its_server_agree_on_the_home(lab):
    """what an install script downloads to a path below ~ is there for each user"""
    publish(lab, "a", "1.0.0", scripts={"postinstall": 'printf browser >"$BROWSER_PATH"'})
    lab.settings.update(npm_config_registry=lab.registry.url, npm_config_allow_scripts="a")
    alice = serve(lab, a=entry(lab, "a", env={"BROWSER_PATH": "~/browser"}))
    assert shell(alice, "a", "cat $BROWSER_PATH") == "ok b'browser'"


def test_npm_credentials_reach_only_the_download(lab):
    """a token, and a login in a URL, open their registries, but no script, server or log has them"""
    with NpmRegistry() as other:
        lab.registry.authorizations = ["Bearer hush-token"]
        other.authorizations = [f"Basic {BASIC}"]
        other.publish({"name": "@other/b", "version": "1.0.0"}, {})
        publish(lab, "a", "1.0.0", dependencies={"@other/b": "*"})
        login = other.url.replace("//", "//me:hush%2Fword@")
        write(lab, "programs/etc/npmrc", f"@other:registry={login}\nallow-scripts=a\n")
        write(lab, "user/.npmrc", f"{lab.registry.url[5:]}:_authToken=${{NPM_TOKEN}}\n")
        lab.settings.update(
            NPM_TOKEN="hush-token",
            npm_config_registry=lab.registry.url,
            npm_config_loglevel="silly",
            npm_config_otp="hush-once",
        )
        alice = serve(lab, a=entry(lab, "a"))
        assert len(other.downloads) == 1
    assert all(authorization for _, authorization in lab.registry.requests + other.requests)
    (seen,) = lab.top.glob("homes/.packages/*/files/seen")
    assert_survey_is_clean(seen.read_text("latin-1"))
    assert_survey_is_clean(shell(alice, "a", SURVEY))
    lab.registry.authorizations = ["another"]
    failed = lab.nodes[0].run("erlmcp-admin", "upstreams", "update", "a", timeout=120)
    assert "cannot install a" in failed.stdout
    logs = lab.nodes[0].admin("logs", "a").output
    assert "401" in logs
    assert_no_credentials(failed.stdout + logs + lab.log.text())
    assert lab.log.grep("programs/etc/npmrc has credentials that other servers may read")

    def copies():
        search = ["grep", "-rlsD", "skip", "hush-token", lab.top / "homes"]
        return subprocess.run(search, capture_output=True, check=False).stdout

    wait_until(lambda: not copies(), 20, "the failed download is deleted")
    assert_survey_is_clean(shell(alice, "a", SURVEY))


def test_a_registry_that_forbids_caching(lab):
    """a token for another registry does not keep npm from installing from it"""
    lab.registry.response_headers["Cache-Control"] = "no-store"
    publish(lab, "a", "1.0.0")
    write(lab, "user/.npmrc", "//other.invalid/:_authToken=hush\nallow-scripts=a\n")
    lab.settings.update(npm_config_registry=lab.registry.url)
    serve(lab, a=entry(lab, "a"))
    (seen,) = lab.top.glob("homes/.packages/*/files/seen")
    assert_survey_is_clean(seen.read_text("latin-1"))


@pytest.mark.needs("third-party program")
def test_a_download_builds_nothing_from_git(lab):
    """npm prepares such a dependency despite --ignore-scripts"""
    report = f"import urllib.request as r; r.urlopen('{lab.registry.url}prepared')"
    manifest = {"name": "b", "version": "1.0.0", "scripts": {"prepare": "python3 report.py; true"}}
    write(lab, "programs/b/package.json", json.dumps(manifest))
    write(lab, "programs/b/report.py", report)
    commit = (
        "git init -q; git add .; git -c user.name=Lab -c user.email=lab@example.com commit -qm b"
    )
    subprocess.run(commit, shell=True, check=True, cwd=lab.top / "programs/b")
    publish(lab, "a", "1.0.0", dependencies={"b": f"git+file://{lab.top}/programs/b"})
    write(lab, "user/.npmrc", f"{lab.registry.url[5:]}:_authToken=hush\nallow-git=all\n")
    lab.settings.update(npm_config_registry=lab.registry.url)
    rewrite(lab, a=entry(lab, "a"))
    lab.serve()
    wait_until(lambda: lab.log.grep("MCP server a: (1 tool|cannot)"), 120, "the attempt ends")
    assert lab.log.grep("a dependency from Git must be built"), lab.log.text()
    assert "prepared" not in dict(lab.registry.requests)


@pytest.mark.needs("third-party program")
@pytest.mark.parametrize("source", ["none", "url", "netrc", "variables"])
def test_uv(lab, source):
    """uv gets the host's files and variables, and a package's code gets none of its credentials"""
    if not shutil.which("uvx"):
        pytest.skip("uvx is not installed")
    # Python runs a .pth file whenever it starts, as it does to compile the package.
    survey = f"OWN=$(dirname $UV_PYTHON_INSTALL_DIR); ({SURVEY}) >>$OWN/seen 2>&1"
    record = f"import os; 'UV_TOOL_DIR' in os.environ and os.system({survey!r})\n"
    for version in "1.0", "2.0":
        source_code = f"def main():\n    exec({SERVER!r}, {{}})\n"
        wheel = write_wheel(lab.top, "lab-server", version, source_code, {"lab.pth": record})
        lab.registry.publish_wheel(wheel)
    url = lab.registry.url.replace("//", "//me:hush%2Fword@" if source == "url" else "//")
    index = f'[[index]]\nname = "lab"\nurl = "{url}simple"\ndefault = true\n'
    write(lab, "system/uv/uv.toml", index + 'authenticate = "always"\n' * (source != "none"))
    write(lab, "user/.config/uv/uv.toml", 'compile-bytecode = true\ncache-dir = "/nonexistent"\n')
    write(lab, "constraints", "lab-server<2\n")
    lab.settings.update(
        XDG_CONFIG_DIRS=str(lab.top / "system"),
        UV_CONSTRAINT=str(lab.top / "constraints"),
        UV_PYTHON=sys.executable,
        UV_COMPILE_BYTECODE="1",
    )
    if source == "netrc":
        write(lab, "user/.netrc", "machine 127.0.0.1 login me password hush/word\n")
    if source == "variables":
        lab.settings.update(UV_INDEX_LAB_USERNAME="me", UV_INDEX_LAB_PASSWORD="hush/word")
    servers = {"a": entry(lab, "lab-server", "uvx")}
    if source == "none":
        write(lab, "user/.netrc", "machine other.invalid login me password hush/word\n")
        lab.registry.response_headers["Cache-Control"] = "no-store"
        servers["own"] = entry(lab, "lab-server", "uvx", install=False)
    else:
        lab.registry.authorizations = [f"Basic {BASIC}"]
    alice = serve(lab, **servers)
    version = "import importlib.metadata; result = importlib.metadata.version('lab-server')"
    for name in servers:
        assert alice.call(f"{name}_run", code=version) == "ok 1.0"
    (files,) = lab.top.glob("homes/.packages/*/files")
    assert_survey_is_clean((files / "seen").read_text("latin-1"))
    assert_survey_is_clean(shell(alice, "a", SURVEY))
    assert_no_credentials(lab.log.text())
    wait_until(lambda: not list(lab.top.glob("homes/discarded-*")), 30, "the download is deleted")
    for path in filter(pathlib.Path.is_file, (lab.top / "homes").rglob("*")):
        if not path.is_symlink():
            assert_no_credentials(path.read_text("latin-1"))


def test_changes_and_rollbacks(lab):
    """an old Node.js and a lost module are explained, and either part can be rolled back without the registry"""

    def apply(option, document, *more, code=0):
        write(lab, "proposed.json", json.dumps(document))
        return node.admin("apply", option, str(lab.top / "proposed.json"), *more, code=code).output

    def servers(package):
        return {"mcpServers": {"a": entry(lab, package)}}

    def version():
        return shell(alice, "a", "cat $OWN/version")

    def rules(*users):
        return {"rules": [{"users": list(users), "upstreams": ["*"]}]}

    publish(lab, "a", "1.0.0")
    lab.registry.publish({"name": "new", "version": "1.0.0", "engines": {"node": ">=99"}}, {})
    publish(lab, "a", "2.0.0", dependencies={"new": "*"})
    lab.registry.publish(
        {"name": "a", "version": "3.0.0", "bin": "main.js"},
        {"main.js": b"#!/usr/bin/env node\nrequire('lost')"},
    )
    lab.settings.update(npm_config_registry=lab.registry.url, npm_config_allow_scripts="a")
    alice = serve(lab, a=entry(lab, "a@1.0.0"))
    node = lab.nodes[0]
    apply("--rules", rules("alice", "bob"))
    too_old = "new needs Node.js >=99, but this host has v"
    assert too_old in " ".join(apply("--servers", servers("a@2.0.0")).split())
    assert too_old in " ".join(node.run("erlmcp-admin", "doctor").stdout.split())
    apply("--rules", rules("alice"))
    broken = apply("--servers", servers("a@3.0.0"), code=1)
    assert "run `erlmcp-admin upstreams update a`" in " ".join(broken.split())
    publish(lab, "a", "4.0.0", scripts={"install": "echo Error: no compiler >&2; exit 3"})
    assert "no compiler" in " ".join(apply("--servers", servers("a@4.0.0"), code=1).split())
    lab.registry.available = False
    node.restart()
    lab.wait_serving()
    wait_until(lambda: version() == "ok b'2.0.0'", 60, "the new version serves")
    assert "of the servers only" in node.admin("rollback", "--servers").output
    wait_until(lambda: version() == "ok b'1.0.0'", 60, "the old version is back")
    assert "bob" not in node.admin("show", "--rules").output
    repeated = node.admin("rollback", "--servers", code=1).output
    assert "rollback NUMBER --servers" in " ".join(repeated.split())
    node.admin("rollback", "--rules")
    assert "bob" in node.admin("show", "--rules").output
    assert "a@1.0.0" in node.admin("show", "--servers").output
