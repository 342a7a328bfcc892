"""What a colleague does in Chromium, including what goes wrong. See test_account_browser.py for screenshots."""

import contextlib
import json
import os
import pathlib
import shlex
import shutil
import subprocess

import pytest

import fabric
import team
from audit import Audited
from browser import PHONE, Browser
from browser_input import click, other_tab, paste, reload_until, save_screenshot
from lab import TOP, WAIT_TIMEOUT_S, build_directory, server_path, wait_until
from oauth_servers import ProtectedUpstream
from sign_in_cluster import SignInCluster, write_private

FRAGILE = {"command": "python3", "args": [server_path("fragile_server.py")], "state": "shared"}
JIRA = {
    **FRAGILE,
    "title": "Jira",
    "state": "user",
    "env": {"WHO": "${user:secret:email}", "TOKEN": "${user:secret}"},
    "secrets": {"email": {"label": "Email address"}},
}
RULES = [{"users": ["*"], "upstreams": ["*"]}, {"users": ["olga"], "operator": True}]
CLAUDE = min(
    pathlib.Path(TOP).glob("test/clients/node_modules/@anthropic-ai/claude-code-linux-*/claude"),
    default=None,
)
# Stands in for the document that a node would fetch from the internet.
CLAUDE_METADATA = {
    "client_id": "https://claude.ai/oauth/claude-code-client-metadata",
    "redirect_uris": ["http://localhost/callback"],
}

pytestmark = pytest.mark.needs("third-party program")


class Site(Audited, SignInCluster):
    """The browser runs on the first node's host, where that node is the server at public_url."""

    mode = "bridge"


@pytest.fixture(name="site", scope="module")
def site_fixture():
    with Site(3, provider=False, wiki=FRAGILE, jira=JIRA, archive=FRAGILE) as site:
        site.enable_audit(
            ERLMCP_HTTP_INTERFACE="0.0.0.0",
            ERLMCP_MCP_RULES_FILE=write_private(
                os.path.join(site.directory, "rules.json"), json.dumps({"rules": RULES})
            ),
        )
        site.settings["ERLMCP_AUDIT_LOG_ARGUMENTS"] = "false"
        site.serve("wiki", "archive")
        with contextlib.closing(Browser(site.nodes[0])) as site.browser, site.on_bridge():
            yield site


@pytest.fixture(name="browser")
def browser_fixture(site):
    site.browser.devtools("Network.clearBrowserCookies")
    site.browser.size(900, 900)
    return site.browser


def enter(browser, selector, text):
    click(browser, selector)
    paste(browser, text)


def sign_in(site, name):
    """Return the MCP client of a new user, who is signed in and on the account page."""
    user = team.User(site.nodes[0], name)
    site.browser.open(site.public_url + "/account")
    enter(site.browser, "[name=key]", user.key)
    site.browser.await_text(f"Signed in as {name}")
    return user


def save_token(browser, token):
    click(browser, "[name='secret.email']")
    browser.devtools("Input.insertText", text="me@example.com")
    enter(browser, "[name=secret]", token)


def sign_out_elsewhere(site):
    with other_tab(site.browser, site.public_url + "/account"):
        click(site.browser, "[action$=sign-out] button")
        site.browser.await_text("You are signed out")


def test_expired_token(site, browser):
    """a tool error of a server with a personal token leads to that token"""
    user = sign_in(site, "ann")
    assert browser.run("return document.querySelector('[name=\"secret.email\"]').type") == "text"
    assert browser.run("return document.querySelector('[name=secret]').type") == "password"
    save_token(browser, "expired")
    browser.await_text("Your token is saved")
    user.request("tools/call", name="jira_quote", arguments={"text": "401 token expired"})
    reload_until(browser, "If Jira keeps failing, check that your token", "#failures")
    titles = "return [...document.querySelectorAll('#servers summary b')].map((b) => b.innerText)"
    assert browser.run(titles)[:2] == ["archive", "Jira"]
    save_screenshot(browser, "expired-token")
    click(browser, "#failures a")
    assert browser.run("return document.querySelector(':target').id") == "accounts"


def test_deleting_a_token(site, browser):
    """deleting asks first, and going back does not bring up an earlier notice"""
    user = sign_in(site, "ben")
    save_token(browser, "my-token")
    browser.await_text("Your token is saved")
    assert "cannot be recovered" not in browser.text()
    click(browser, "#accounts summary")
    browser.await_text("cannot be recovered")
    assert "result" in user.request("tools/call", name="jira_node", arguments={})
    save_screenshot(browser, "delete-token")
    assert browser.accessibility_violations() == []
    click(browser, "#accounts .danger")
    browser.await_text("Your token is deleted")
    browser.request("POST", browser.session + "/back")
    browser.await_text("Needs your personal token")
    assert browser.text(".notice") == ""


def test_revoking_the_only_key(site, browser):
    """revoking asks first, can be canceled, and says what has happened"""
    user = sign_in(site, "cy")
    browser.size(**PHONE)
    click(browser, "#keys summary")
    browser.await_text("only an operator can give you a new key")
    save_screenshot(browser, "revoke-key")
    assert browser.text("#keys summary") == "Cancel"
    click(browser, "#keys summary")
    assert "only an operator can give you" not in browser.text()
    assert user.post("tools/list").status == 200
    click(browser, "#keys summary")
    click(browser, "#keys .danger")
    browser.await_text("The key is revoked")
    assert "ask an operator for a new one" in browser.text()
    save_screenshot(browser, "key-revoked")
    assert user.post("tools/list").status == 401


def test_tokens_that_are_not_saved(site, browser):
    """the page says so if a token is too long, or the session has ended"""
    sign_in(site, "dee")
    save_token(browser, "x" * 20000)
    browser.await_text("too long, and was not saved")
    save_screenshot(browser, "too-long")
    click(browser, "main a")
    browser.await_text("Needs your personal token")
    sign_out_elsewhere(site)
    save_token(browser, "my-token")
    browser.await_text("Your session has ended. Your token was not saved.")
    save_screenshot(browser, "session-ended")
    click(browser, "main a")
    browser.await_text("Your API key")


def test_two_sign_in_tabs(site, browser):
    """the first tab works, and someone who is no operator learns why the status page is not shown"""
    browser.open(site.public_url)
    with other_tab(browser, site.public_url + "/account"):
        browser.await_text("Your API key")
    enter(browser, "[name=key]", team.create_key(site.nodes[0], "eve"))
    browser.await_text("Signed in as eve")
    assert "The status page is only for operators" in browser.text()
    save_screenshot(browser, "not-operator")


def test_signing_out_in_another_tab(site, browser):
    """the status page offers to sign in again"""
    sign_in(site, "olga")
    browser.open(site.public_url)
    browser.await_text("Upstreams")
    sign_out_elsewhere(site)
    browser.await_text("You are signed out", "#verdict", WAIT_TIMEOUT_S)
    save_screenshot(browser, "status-signed-out")
    click(browser, "#verdict a")
    browser.await_text("Your API key")


def test_failure_on_a_killed_node(site, browser):
    """both pages warn while the node is down, show the failure after its restart, and warn if its log is gone"""
    user, node = sign_in(site, "olga"), site.nodes[1]
    user.node = node
    response = user.post("tools/call", name="wiki_quote", arguments={"text": "no"})
    response.read()
    request_id = site.wait_record(request_id=response.getheader("X-Request-Id"))["request_id"]
    node.kill9()
    reload_until(browser, "some may be missing", "#failures")
    assert "None of your" not in browser.text()
    save_screenshot(browser, "node-down")
    node.start()
    reload_until(browser, request_id, "#failures")
    browser.open(site.public_url)
    browser.await_text(request_id, "#failures", WAIT_TIMEOUT_S)
    wait_until(lambda: "missing" not in browser.text("#failures"), WAIT_TIMEOUT_S, "no warning")

    node.kill9()
    os.unlink(node.settings["ERLMCP_AUDIT_LOG"])
    node.start()
    browser.await_text("Failures before", "#failures", WAIT_TIMEOUT_S)
    assert "No call has failed" not in browser.text("#failures")
    save_screenshot(browser, "status-log-lost")
    browser.open(site.public_url + "/account")
    reload_until(browser, "Not all records from before", "#failures")


@pytest.fixture(name="isolated")
def isolated_fixture():
    if reason := fabric.why_no_namespaces():
        pytest.skip(f"network namespaces are not available: {reason}")
    with fabric.private_loopback():
        yield


@pytest.mark.usefixtures("isolated")
def test_provider_and_connected_account():
    """a colleague signs in through the provider, connects an account, and disconnects it"""
    with ProtectedUpstream() as notes, SignInCluster(notes={"url": notes.url}) as lab:
        lab.sites.append(notes.issuer)
        lab.settings["ERLMCP_HTTP_INTERFACE"] = "0.0.0.0"
        node = lab.serve("notes").nodes[0]
        lab.wait_logins_known(1)
        with contextlib.closing(Browser(node)) as browser:
            browser.open(lab.public_url + "/account")
            browser.await_text("Signed in as alice@example.com")
            assert "Not connected" in browser.text("#accounts")
            click(browser, "#accounts a.primary")
            browser.await_text("notes is connected")
            client = team.User(node, "alice@example.com")
            assert "alice" in client.call("notes_whoami")
            browser.open(lab.public_url + "/account")
            click(browser, "#accounts summary")
            save_screenshot(browser, "disconnect")
            click(browser, "#accounts .danger")
            browser.await_text("The account is disconnected")
            assert "Not connected" in browser.text("#accounts")


@contextlib.contextmanager
def initialized_deployment(directory):
    """Run what `erlmcp init` writes for one host, and yield an API key."""
    programs = os.path.abspath(os.path.join(build_directory(), "src", "cmd"))
    options = {"cwd": directory, "env": {"PATH": f"{programs}:/usr/sbin:/usr/bin:/bin"}}
    (directory / "mcp.json").write_text(json.dumps({"mcpServers": {}}))
    subprocess.run("erlmcp init team --config mcp.json 127.0.0.1".split(), check=True, **options)
    options["env"]["ERLMCP_ACCOUNT_CLIENTS_FILE"] = write_private(
        str(directory / "clients.json"), json.dumps([CLAUDE_METADATA])
    )
    services = (
        "erlmcp --dir team/127.0.0.1 foreground & haproxy -db -f team/haproxy/haproxy.cfg & wait"
    )
    unshare = ["unshare", "--pid", "--mount-proc", "--kill-child", "sh", "-c", services]
    with subprocess.Popen(unshare, preexec_fn=fabric.die_with_parent, **options) as process:

        def output(command):
            done = subprocess.run(command.split(), capture_output=True, check=False, **options)
            return done.returncode == 0 and done.stdout.decode().strip()

        try:
            ready = "curl -fs --cacert team/ca/ca.pem https://127.0.0.1:8443/readyz"
            wait_until(lambda: output(ready), WAIT_TIMEOUT_S, "the deployment serves")
            yield output("erlmcp-admin --dir team/127.0.0.1 key create --user alice --groups dev")
        finally:
            process.kill()


@pytest.mark.usefixtures("isolated")
def test_client_with_the_ca_of_init(tmp_path):
    """Claude Code connects with the commands on the account page, and needs the one for ca.pem"""
    if not CLAUDE or not shutil.which("/usr/sbin/haproxy"):
        pytest.skip("needs haproxy and the clients: make test-system AREA=clients")
    home = tmp_path / "home"
    (home / "bin").mkdir(parents=True)
    (home / "bin/claude").symlink_to(CLAUDE)
    (home / "bin/xdg-open").write_text('#!/bin/sh\necho "$1" > ~/url && mv ~/url ~/opened\n')
    (home / "bin/xdg-open").chmod(0o755)
    variables = {"HOME": str(home), "PATH": f"{home}/bin:/usr/bin:/bin", "BROWSER": "xdg-open"}
    variables.update(CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC="1", DISPLAY="none:0")
    options = {"cwd": home, "env": variables, "text": True}

    def shell(script):
        return subprocess.getoutput(
            shlex.join(
                ["env", "-iC", str(home), *map("=".join, variables.items()), "sh", "-c", script]
            )
        )

    with initialized_deployment(tmp_path) as key, SignInCluster(provider=False) as lab:
        with contextlib.closing(Browser(lab.nodes[0], acceptInsecureCerts=True)) as browser:
            browser.open("https://127.0.0.1:8443/account")
            enter(browser, "[name=key]", key)
            browser.await_text("save it in your home directory")
            shutil.copy(tmp_path / "team/ca/ca.pem", home)
            click(browser, "#setup summary")
            save_screenshot(browser, "setup")
            trust, add = browser.run(
                "return [...document.querySelectorAll('[open] pre')].map((e) => e.innerText)"
            )
            assert "Added" in shell(f"{trust}\n{add}")
            login = ["script", "-qec", f"{trust}\nclaude mcp login erlmcp", "/dev/null"]
            with subprocess.Popen(login, stdin=subprocess.PIPE, **options) as process:
                try:
                    wait_until((home / "opened").exists, WAIT_TIMEOUT_S, "it opens a browser")
                    browser.open((home / "opened").read_text().strip())
                    click(browser, "button.primary")
                    assert process.wait(WAIT_TIMEOUT_S) == 0
                finally:
                    process.kill()
            assert "Connected" in shell(f"{trust}\nclaude mcp list")
            assert "Connected" not in shell("claude mcp list")
