"""The account page: doc/guides/sign-in.md."""

import html
import json
import re
import time

import team
from account_cluster import AccountCluster
from cookie_browser import CookieBrowser
from http_upstream import Handler, HttpUpstream
from lab import server_path, wait_until
from mcp import PORT
from oauth_servers import pkce_challenge, with_query
from sign_in_cluster import SignInCluster

TOKEN = "token-of-alice+&=%"


def section(page, name):
    return re.search(f'<section id="{name}">(.*?)</section>', page.body, re.DOTALL)[1]


def links(page, name):
    return [html.unescape(url) for url in re.findall('href="(.*?)"', section(page, name))]


def act(browser, page, action, target, **more):
    """Post a form that the page need not have."""
    return browser.post(
        "/account",
        {"csrf": page.forms[0]["fields"]["csrf"], "action": action, "target": target, **more},
    )


def check_looks_unknown(browser, action, target):
    """Another user's item gets the same answer as one that does not exist."""
    unknown = target[:-1] + ("1" if target.endswith("0") else "0")
    for name in (target, unknown):
        page = act(browser, browser.open("/account"), action, name)
        assert page.status == 200 and "or was never yours" in page.text


def check_page_follows_the_access_rules(lab, alice, bob):
    page = alice.open("/account")
    assert (
        "Groups: dev, on-call" in page.text
        and f"--transport http erlmcp {lab.public_url}/mcp" in page.text
    )
    assert all(
        url.startswith(lab.public_url + "/")
        for url in (*page.links, *(form["action"] for form in page.forms))
    )
    servers = section(page, "servers")
    assert re.findall("<summary><b>(.*?)</b>", servers) == [
        "git",
        "Team notes",
        "tracker",
        "review",
    ]
    assert re.findall("<code>(.*?)</code>", servers.partition("Team notes")[0]) == [
        "git_log",
        "git_search",
    ]
    assert "<code>history</code>" in page.body and f"{lab.public_url}/mcp/review" in page.text
    assert not re.search("force_push|payroll|finance|bob", page.body)
    assert "Show the <b>history</b> of a file." in page.text
    assert (
        "frame-ancestors 'none'" in page.headers["Content-Security-Policy"]
        and page.headers["Cache-Control"] == "no-store"
    )
    page = bob.open("/account")
    assert (
        "payroll_salaries" in page.text
        and "finance" in page.text
        and not re.search("git|tracker|notes|review", page.text)
    )
    assert act(bob, page, "save_secret", "tracker", secret="x").status == 404


def check_own_tools_are_listed(lab, alice):
    lab.client("alice").call("git_log", enable="blame")
    wait_until(
        lambda: "git_blame" in alice.open("/account").text, 30, "the page lists the user's own tool"
    )


def check_failures_come_from_every_node(lab, alice, bob):
    errors = [
        lab.client("alice", node).request("tools/call", name=name, arguments={})["error"]["message"]
        for node, name in enumerate(("payroll_salaries", "payroll_nothing", "git_force_push"))
    ]
    lab.client("alice", 1).request("tools/call", name="tracker_env", arguments={})

    def listed():
        failures = section(alice.open("/account"), "failures")
        return failures.count("request ID") >= 4 and "tracker: env" in failures and failures

    failures = wait_until(listed, 30, "the page has the failures of all nodes")
    assert all(re.search(r"request ID: (.*)\)", error)[1] in failures for error in errors)
    assert re.findall(
        "<b>([^<]*)</b><br>The name does not exist, or you have no access to it.", failures
    ) == ["git_force_push", "payroll_nothing", "payroll_salaries"]
    assert not re.search("payroll[^_]|[^_]force_push", failures)
    for endpoint in ("payroll", "nothing"):
        client = lab.client("bob" if endpoint == "nothing" else "alice")
        assert (
            client.send(
                "POST",
                client.hello(),
                "/mcp/" + endpoint,
            ).status
            == 404
        )
    assert not re.search("payroll[^_]", alice.open("/account").text)
    assert "None of your recent requests failed" in bob.open("/account").text


def check_forged_forms_are_rejected(lab, alice, bob):
    page = alice.open("/account")
    for forgery in (
        {"csrf": ""},
        {"csrf": bob.open("/account").forms[0]["fields"]["csrf"]},
        {"headers": {"Sec-Fetch-Site": "same-site"}},
    ):
        assert alice.submit(page, "Save", secret="forged", **forgery).status == 403
    signed_out = CookieBrowser(lab).submit(page, "Save", secret="forged")
    assert signed_out.status == 403
    assert "Your session has ended. Your token was not saved." in signed_out.text
    assert act(alice, page, "create_key", "alice").status == 400
    assert "Needs your personal token" in alice.open("/account").text
    lab.wait_record(method="(PAGE)", user="alice", tool="save_secret", outcome="forbidden")


def check_secret_is_saved_and_deleted(lab, alice):
    page = alice.open("/account")
    assert alice.submit(page, "Save", secret="two\nlines").status == 400
    page = alice.submit(page, "Save", secret=f" {TOKEN}\n")
    assert "Your token is saved" in page.text and "Token saved" in page.text
    for path in "/account", "/account?done=save_secret":
        assert "Your token is saved" not in alice.open(path).text
    too_long = alice.submit(page, "Save", secret="x" * 20000)
    assert too_long.status == 413
    assert "too long, and was not saved" in too_long.text
    assert lab.client("alice", 2).call("tracker_env") == f"alice {TOKEN}"
    assert "Needs your personal token" in alice.submit(page, "Delete").text
    lab.wait_record(user="alice", tool="delete_secret", reason="tracker", outcome="ok")
    assert "token-of-alice" not in str([[seen.body for seen in alice.history], lab.records()])


def check_account_is_connected_and_disconnected(lab, alice):
    link = wait_until(lambda: links(alice.open("/account"), "accounts"), 30, "notes needs a login")[
        0
    ]
    assert link in lab.client("alice").call("notes_connect")
    wait_until(
        lambda: link in links(alice.open("/account"), "failures"), 30, "the failure has the link"
    )
    assert alice.open(link).status == 200
    page = alice.open("/account")
    assert link not in links(page, "accounts") and "Disconnect" in page.text
    wait_until(
        lambda: "notes_whoami" in alice.open("/account").text, 30, "the tools of notes appear"
    )
    assert link in links(alice.submit(page, "Disconnect"), "accounts")


def check_every_page_names_the_company(lab, alice):
    anonymous, operator = CookieBrowser(lab), lab.sign_in("olga")
    pages = [
        alice.open(path)
        for path in (
            "/",
            "/nothing",
            "/sign-out",
            "/connect",
            "/oauth/authorize",
            "/page/live.html",
        )
    ]
    pages += [
        anonymous.open("/"),
        anonymous.open("/", headers={"Host": "127.0.0.1"}),
        operator.open("/"),
        operator.open("/page/runbook.html"),
    ]
    for page in pages:
        assert "R&D <Labs> MCP gateway \u00b7 erlmcp" in page.text, page
    assert (
        lab.public_url + "/" in operator.open("/account").links
        and "Status page" not in pages[0].text
    )
    assert (
        pages[0].url.startswith(lab.public_url + "/account?")
        and pages[2].headers["Allow"] == "POST"
    )
    assert "The status page is only for operators" in pages[0].text
    assert "Ask an operator" in pages[5].text
    assert "Available paths" in anonymous.open("/nothing", headers={"Accept": "*/*"}).body


def log_in_client(lab, user, name):
    """Return an MCP client with an access token."""
    browser, redirect, verifier = CookieBrowser(lab), "http://127.0.0.1:9/callback", "v" * 43
    metadata = {
        "client_name": name,
        "redirect_uris": [redirect],
        "token_endpoint_auth_method": "none",
    }
    client_id = browser.request(
        "POST", "/oauth/register", json.dumps(metadata), {"Content-Type": "application/json"}
    ).json()["client_id"]
    common = {"client_id": client_id, "redirect_uri": redirect, "resource": lab.public_url + "/mcp"}
    consent = browser.open(
        with_query(
            "/oauth/authorize",
            response_type="code",
            code_challenge=pkce_challenge(verifier),
            code_challenge_method="S256",
            **common,
        )
    )
    code = browser.submit(browser.submit(consent, "Allow"), "Sign in", key=lab.keys[user]).query()[
        "code"
    ]
    tokens = browser.post(
        "/oauth/token",
        {"grant_type": "authorization_code", "code": code, "code_verifier": verifier, **common},
    )
    return team.User(lab.nodes[2], user, tokens.json()["access_token"])


def check_only_own_clients_are_revoked(lab, alice, bob):
    client = log_in_client(lab, "alice", '"><i>Editor')
    page = alice.open("/account")
    assert (
        '"><i>Editor' in page.text
        and "<i>" not in page.body
        and "Editor" not in bob.open("/account").text
    )
    login = next(
        form["fields"]["target"]
        for form in page.forms
        if form["fields"].get("action") == "revoke_client"
    )
    check_looks_unknown(bob, "revoke_client", login)
    assert client.post("tools/list").status == 200
    assert "No client has signed in" in alice.submit(page, "Revoke", having=login).text
    assert client.post("tools/list").status == 401


def check_only_own_keys_are_revoked(lab, alice, bob):
    spare = team.User(lab.nodes[1], "alice")
    key_id = spare.key.split("_")[1]
    check_looks_unknown(bob, "revoke_key", key_id)
    assert spare.post("tools/list").status == 200
    page = alice.submit(alice.open("/account"), "Revoke", having=key_id)
    assert "The key is revoked" in page.text and key_id not in page.text
    assert spare.post("tools/list").status == 401
    page = alice.submit(page, "Revoke", having=lab.keys["alice"].split("_")[1])
    assert "The key is revoked" in page.text
    assert "ask an operator for a new one" in page.text
    assert "Signed in as" not in alice.open("/account").text


def test_account_page_behind_a_path_prefix():
    with AccountCluster(3, public_url=f"http://localhost:{PORT}/team") as lab:
        lab.settings["ERLMCP_COMPANY_NAME"] = "R&D <Labs>"
        lab.serve()
        alice, bob = (lab.sign_in(user, key) for user, key in lab.keys.items())
        check_page_follows_the_access_rules(lab, alice, bob)
        check_own_tools_are_listed(lab, alice)
        check_failures_come_from_every_node(lab, alice, bob)
        check_forged_forms_are_rejected(lab, alice, bob)
        check_secret_is_saved_and_deleted(lab, alice)
        check_account_is_connected_and_disconnected(lab, alice)
        check_every_page_names_the_company(lab, alice)
        check_only_own_clients_are_revoked(lab, alice, bob)
        check_only_own_keys_are_revoked(lab, alice, bob)


class Failing(Handler):
    def call(self, message):
        body = message["params"]["arguments"]["message"].encode()
        self.send_response(500)
        self.send_header("Content-Type", "text/plain")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def test_only_trusted_urls_become_links():
    description = "See the manual (https://wiki.example/web), not javascript:alert(1)."
    with HttpUpstream() as web, SignInCluster(
        provider=False, web={"url": web.url, "description": description}
    ) as lab:
        web.RequestHandlerClass = Failing
        lab.serve("web")
        client, browser, own = (
            team.User(lab.nodes[0], "alice").initialize(),
            lab.sign_in("alice"),
            lab.public_url,
        )
        for url in (
            "https://evil.example/account",
            own + ".evil.example/account",
            own + "/account/../evil",
            own + "/oauth/authorize?client_id=evil",
            own + "/connect?upstream=web&for=forged",
            own + "/account",
        ):
            client.request(
                "tools/call", name="web_remember", arguments={"message": f"Open {url} now"}
            )
            wait_until(lambda: f"Open {url} now" in browser.open("/account").text, 30, url)
        page = browser.open("/account")
        assert (
            page.links == ["https://wiki.example/web", own + "/account"]
            and description in page.text
        )
        assert f"localhost:{PORT} MCP gateway" in page.text


def test_help_with_personal_tokens():
    """two sign-in tabs both work, only secret fields are masked, and a failing tool has a next step"""
    fragile = {"command": "python3", "args": [server_path("fragile_server.py")], "state": "user"}
    values = {"WHO": "${user:secret:jira_email}", "TOKEN": "${user:secret}"}
    with SignInCluster(
        provider=False, jira={**fragile, "env": values}, wiki=fragile, public_url="https://gw.test"
    ) as lab:
        client, browser = team.User(lab.serve("wiki").nodes[0], "alice"), CookieBrowser(lab)
        first, second = browser.open("/account"), browser.open("/account")
        forged = browser.submit(first, "Sign in", key=client.key, csrf="0" * 64)
        assert forged.status == 403
        for form in first, second, second:
            page = browser.submit(form, "Sign in", key=client.key)
            assert "Signed in as alice" in page.text

        assert 'export NODE_EXTRA_CA_CERTS="$HOME/ca.pem"' in page.text
        assert 'type="text" name="secret.jira_email"' in page.body
        assert 'type="password" name="secret"' in page.body
        browser.submit(page, "Save", secret="expired", **{"secret.jira_email": "a@example.com"})
        for server, how, step in (
            ("wiki", "result", "Your client has the tool's message"),
            ("wiki", "error", "If this keeps happening, send the request ID to an operator"),
            ("jira", "result", "If jira keeps failing, check that your token has not expired"),
        ):
            assert step not in browser.open("/account").text
            arguments = {"text": "401", "how": how}
            client.request("tools/call", name=f"{server}_quote", arguments=arguments)
            wait_until(lambda: step in browser.open("/account").text, 30, step)


def test_search_for_failures_commits_no_revision():
    """no node takes the page's query for a report about files"""
    with SignInCluster(3, provider=False) as lab:
        del lab.settings["ERLMCP_MCP_SERVERS_FILE"]
        lab.serve()
        key = team.create_key(lab.nodes[2], "alice")
        browser = lab.sign_in("alice", key)
        error = team.User(lab.nodes[2], "alice", key).request(
            "tools/call", name="nothing", arguments={}
        )["error"]["message"]
        request_id = re.search(r"request ID: (.*)\)", error)[1]
        for node in lab.nodes:
            wait_until(
                lambda: request_id in browser.request("GET", "/account", node=node).text,
                30,
                f"{node} finds the failure",
            )
        time.sleep(4)  # files would be reported every second, and adopted after two rounds
        assert not any(node.wait_status().get("revision") for node in lab.nodes)


def test_limit_is_explained():
    """the page says which limit a request exceeded, in words"""
    with SignInCluster(1, provider=False) as lab:
        lab.settings["ERLMCP_PRINCIPAL_RATE_MAX"] = "5"
        alice = team.User(lab.serve().nodes[0], "alice")
        browser = lab.sign_in("alice", alice.key)
        alice.initialize()
        wait_until(
            lambda: "principal_rate" in str([alice.post("ping").read() for _ in range(20)]),
            30,
            "a request is limited",
        )
        shown = "You reached your limit on requests per second"
        wait_until(lambda: shown in browser.open("/account").text, 30, shown)


def test_failures_name_no_setting():
    """the page omits the advice that a failure's record has for operators"""
    server = {"command": "python3", "args": [server_path("fragile_server.py")], "state": "shared"}
    with SignInCluster(1, provider=False, notes=server) as lab:
        alice = team.User(lab.serve("notes").nodes[0], "alice")
        browser = lab.sign_in("alice", alice.key)
        for how, shown in ("result", "reported an error"), ("error", "returned error -32603"):
            arguments = {"how": how, "text": "a confidential argument"}
            alice.request("tools/call", name="notes_quote", arguments=arguments)
            wait_until(lambda: shown in browser.open("/account").text, 30, shown)
        assert "audit_log_arguments" not in browser.open("/account").text

        alice.request("tools/call", name="nothing", arguments={})
        calls = json.loads(lab.nodes[0].admin("calls", "--json").text)["calls"]
        records = {record.get("reason"): record for record in calls}
        assert records["Unknown tool"]["unknown_name"]
        assert "unknown_name" not in records["the tool reported an error"]
        assert "error; audit_log_arguments logs its text" in lab.nodes[0].admin("calls").text
