"""Popular servers in the default sandbox, started by npx as their READMEs say.

A server either works, or `erlmcp-admin upstreams` names a setting with which it does. With --write,
the results replace the table in doc/guides/sandbox.md.
"""

import json
import os
import pathlib
import re
import shutil

import pytest

import popular_site
from lab import TOP, server_path, wait_until
from popular_site import API, POSTGRES_PORT, REGISTRY_PORT, SSH_PORT, VERSIONS, require
from result_tables import compare_or_write

REFERENCE = pathlib.Path(TOP, "doc", "guides", "sandbox.md")
OFFICIAL = "@modelcontextprotocol/server-"
PAGE = "data:text/html,<title>found</title>"
BROWSER_DOWNLOAD = {
    "PUPPETEER_CHROME_DOWNLOAD_BASE_URL": f"http://127.0.0.1:{REGISTRY_PORT}/browsers",
    "PUPPETEER_CHROME_HEADLESS_SHELL_SKIP_DOWNLOAD": "true",
}
KEPT_VARIABLES = re.compile("PATH|ERLMCP_.*|LAB_.*|PYTEST_.*|PYTHON.*|.*SAN_OPTIONS")

outcomes = {}  # for each package, the settings that it needed

pytestmark = pytest.mark.needs("third-party program")


@pytest.fixture(name="site")
def running_site(monkeypatch):
    for name in list(os.environ):
        if not KEPT_VARIABLES.fullmatch(name):
            monkeypatch.delenv(name)
    with popular_site.running() as site:
        yield site
        print(site.lab.log.text())  # shown if the test fails


def merged(entry, change):
    """Return the entry with the lists and objects of `change` added to its own."""
    if isinstance(entry, dict):
        return {**entry, **{key: merged(entry.get(key), value) for key, value in change.items()}}
    return entry + change if isinstance(entry, list) else change


def follow_advice(site, entry, call, expected, fixes):
    """Apply fixes until the call's response contains `expected`, and return the descriptions of those that were needed.

    A fix is (description, advice, change). `upstreams` must show the advice before the change, which is a part of an
    entry or a function, is made.
    """
    needed = []
    for fix in *fixes, None:
        site.configure("a", {**entry, "env": {**entry.get("env", {}), "ATTEMPT": str(len(needed))}})
        response = site.call(f"user{len(needed)}", *call)
        if expected in response and '"error"' not in response and '"isError": true' not in response:
            break
        assert fix is not None, f"{response}\n{site.report()}"
        description, advice, change = fix
        wait_until(
            lambda: advice in site.report().partition("sandbox denied:")[2],
            20,
            f"`upstreams` advises {advice} after {response}",
        )
        if callable(change):
            change()
        else:
            entry = merged(entry, change)
        needed.append(description)
    return needed


def check(site, package, call, expected, fixes=(), args=(), **settings):
    entry = {"command": "npx", "args": ["-y", f"{package}@{VERSIONS[package]}", *args], **settings}
    outcomes[package] = follow_advice(site, entry, call, expected, fixes)


def test_everything(site):
    check(site, OFFICIAL + "everything", ("echo", {"message": "found"}), "Echo: found")


def test_sequential_thinking(site):
    thought = {"thought": "a", "nextThoughtNeeded": False, "thoughtNumber": 1, "totalThoughts": 1}
    check(
        site,
        OFFICIAL + "sequential-thinking",
        ("sequentialthinking", thought),
        "thoughtHistoryLength",
    )


def test_context7(site):
    check(
        site,
        "@upstash/context7-mcp",
        ("resolve-library-id", {"query": "a", "libraryName": "a"}),
        "/lab/found",
        env={"CONTEXT7_API_URL": f"http://{API}"},
        sandbox={"network": ["default", API]},
    )


def test_desktop_commander(site):
    check(
        site,
        "@wonderwhy-er/desktop-commander",
        ("start_process", {"command": "echo $((6 * 7))found", "timeout_ms": 30000}),
        "42found",
        env=BROWSER_DOWNLOAD,
    )


def test_filesystem(site):
    notes = site.directory("notes")
    check(
        site,
        OFFICIAL + "filesystem",
        ("write_file", {"path": f"{notes}/new", "content": "a"}),
        "Successfully wrote",
        [
            (
                "Its directories in `read` or `write`",
                f"{notes}; to allow it, add it or its directory to sandbox.read or sandbox.write",
                {"sandbox": {"write": [str(notes)]}},
            )
        ],
        args=[str(notes)],
    )


def test_memory(site):
    recipe = {"env": {"MEMORY_FILE_PATH": "~/memory.jsonl"}}
    entities = [{"name": "found", "entityType": "word", "observations": []}]
    check(
        site,
        OFFICIAL + "memory",
        ("create_entities", {"entities": entities}),
        "found",
        [
            (
                "[A path for its graph](#keeping-the-graph-of-server-memory)",
                "MEMORY_FILE_PATH",
                recipe,
            )
        ],
    )


def test_postgres(site):
    site.start_postgres()
    address = f"127.0.0.1:{POSTGRES_PORT}"
    check(
        site,
        OFFICIAL + "postgres",
        ("query", {"sql": "SELECT 6 * 7 || 'found' AS answer"}),
        "42found",
        [
            (
                "A local database in `network`",
                f'"{address}"',
                {"sandbox": {"network": ["default", address]}},
            )
        ],
        args=[f"postgresql://lab@{address}/postgres"],
    )


def test_kubernetes(site):
    config = site.directory("kube") / "config"
    config.write_text(
        json.dumps(
            {
                "apiVersion": "v1",
                "kind": "Config",
                "current-context": "lab",
                "clusters": [{"name": "lab", "cluster": {"server": f"http://{API}"}}],
                "contexts": [{"name": "lab", "context": {"cluster": "lab"}}],
            }
        )
    )
    check(
        site,
        "kubernetes-mcp-server",
        ("resources_get", {"apiVersion": "v1", "kind": "Namespace", "name": "lab"}),
        "uid: found",
        [
            (
                "`KUBECONFIG`'s file in `read`",
                f"{config}; to allow it, add it or its directory to sandbox.read",
                {"sandbox": {"read": [str(config)]}},
            )
        ],
        env={"KUBECONFIG": str(config)},
        sandbox={"network": ["default", API]},
    )


def test_playwright(site):
    require("chromium")
    check(
        site,
        "@playwright/mcp",
        ("browser_navigate", {"url": PAGE}),
        "Title: found",
        [("`--no-sandbox` in `args`", 'add --no-sandbox to "args"', {"args": ["--no-sandbox"]})],
        args=["--headless", "--isolated", "--executable-path", "/usr/bin/chromium"],
    )


def test_chrome_devtools(site):
    require("chromium")
    option = "--chromeArg=--no-sandbox"
    check(
        site,
        "chrome-devtools-mcp",
        ("list_pages", {}),
        "about:blank",
        [(f"`{option}` in `args`", f'add {option} to "args"', {"args": [option]})],
        args=["--headless", "--isolated", "--executablePath", "/usr/bin/chromium"],
    )


def test_puppeteer(site):
    """Puppeteer finds the browser that its install script downloaded"""
    require("chromium")
    check(
        site,
        OFFICIAL + "puppeteer",
        ("puppeteer_evaluate", {"script": "6 * 7 + 'found'"}),
        "42found",
        [
            (
                "`DOCKER_CONTAINER=true` in `env`",
                'set DOCKER_CONTAINER to "true"',
                {"env": {"DOCKER_CONTAINER": "true"}},
            )
        ],
        env={**BROWSER_DOWNLOAD, "PUPPETEER_LAUNCH_OPTIONS": '{"headless": true}'},
    )


def test_git_over_ssh(site):
    """the reference's recipe clones from a real sshd"""
    url, key, known_host = site.start_git_host()
    work = site.directory("work")
    recipe = json.loads(
        "{"
        + re.search(
            r'```json\n("env": \{"GIT_SSH_COMMAND.*?)```', REFERENCE.read_text("utf-8"), re.S
        )[1]
        .replace("/srv/keys/deploy", str(key))
        .replace("/srv/repositories", str(work))
        + "}"
    )
    check(
        site,
        "@cyanheads/git-mcp-server",
        ("git_clone", {"url": url, "path": f"{work}/clone"}),
        "commitHash",
        [
            (
                "For SSH, a known host",
                "/etc/ssh/ssh_known_hosts",
                lambda: (site.top / "ssh/ssh_known_hosts").write_text(known_host),
            ),
            ("[a key](#git-over-ssh)", "GIT_SSH_COMMAND", recipe),
        ],
        sandbox={"write": [str(work)], "network": ["default", f"127.0.0.1:{SSH_PORT}"]},
    )
    assert (work / "clone/file").read_text() == "found\n"


@pytest.mark.parametrize("options", [None, "-Dkept=yes"])
def test_java(site, options):
    """Java's temporary files and home are the private ones, and the entry's own options still apply"""
    require("java", "javac")
    code = site.directory("code")
    shutil.copy(server_path("hostile_server.py"), code)
    (code / "Main.java").write_text(
        """class Main { public static void main(String[] arguments) throws Exception {
        java.io.File.createTempFile("lab", null);
        java.nio.file.Files.createTempDirectory("lab");
        System.out.print(new java.io.File(System.getProperty("user.home"), "new").createNewFile() + " " + System.getProperty("kept"));
    } }"""
    )
    site.configure(
        "a",
        {
            "command": "python3",
            "args": [f"{code}/hostile_server.py"],
            "env": {"JAVA_TOOL_OPTIONS": options},
        },
    )
    response = site.call(
        "alice",
        "run",
        {"code": f"result = subprocess.check_output(['java', '{code}/Main.java'], text=True)"},
    )
    assert f"ok true {'yes' if options else 'null'}" in response, response


def test_table(pytestconfig):
    """the reference has the table of these results"""
    if set(outcomes) != set(VERSIONS):
        pytest.skip("not all servers have passed")
    rows = [["Server", "Version", "Needs"]]
    for package, needed in outcomes.items():
        name = package.removeprefix("@modelcontextprotocol/")
        rows.append([f"`{name}`", VERSIONS[package], " and ".join(needed) or "Nothing"])
    compare_or_write(pytestconfig, REFERENCE, rows)
