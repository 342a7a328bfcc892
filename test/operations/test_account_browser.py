"""The pages for colleagues in Chromium. With LAB_SCREENSHOTS=DIRECTORY, it also saves screenshots there."""

import json
import os
from contextlib import ExitStack, closing

import pytest

import team
from account_cluster import AccountCluster
from browser import PHONE, Browser
from browser_input import ENTER, TAB, click, paste, press, save_screenshot
from cookie_browser import CookieBrowser
from oauth_servers import pkce_challenge, with_query

TRACKER = {
    "title": "Issue tracker",
    "description": "Search and update issues. Your token needs the scope issues:write.",
    "env": {"WHO": "${user:secret:login}", "TOKEN": "${user:secret}"},
    "secrets": {
        "login": {"label": "User name"},
        "token": {"label": "API token", "helpUrl": "https://tracker.example/tokens"},
    },
}

pytestmark = pytest.mark.needs("third-party program")


class BridgedCluster(AccountCluster):
    """The browser runs on the node's host, where it is the server at public_url."""

    mode = "bridge"


def tab_to(browser, selector):
    for _ in range(20):
        if browser.run("return document.activeElement.matches(arguments[0])", selector):
            return
        press(browser, TAB)
    raise AssertionError(f"the keyboard does not reach {selector}")


def check_page(browser, name, text):
    browser.await_text(text)
    assert "Example Corp" in browser.text("header") and "erlmcp" in browser.text("header")
    for scheme, size in (("dark", PHONE), ("light", {"width": 1000, "height": 640})):
        browser.size(**size)
        browser.scheme(scheme)
        save_screenshot(browser, f"{name}-{scheme}")
        assert browser.run("return document.documentElement.scrollWidth") <= size["width"]
        assert browser.accessibility_violations() == []


def check_other_pages(lab, browser):
    background = "return getComputedStyle(document.querySelector(arguments[0])).backgroundColor"
    click(browser, "#failures a[href*=connect]")
    check_page(browser, "connected", "Team notes is connected")
    success, redirect = browser.run(background, ".notice"), "http://127.0.0.1:9/callback"
    client = (
        CookieBrowser(lab)
        .request(
            "POST",
            "/oauth/register",
            json.dumps({"client_name": "Editor", "redirect_uris": [redirect]}),
            {"Content-Type": "application/json"},
        )
        .json()
    )
    browser.open(
        with_query(
            lab.public_url + "/oauth/authorize",
            response_type="code",
            client_id=client["client_id"],
            redirect_uri=redirect,
            code_challenge=pkce_challenge("v" * 43),
            code_challenge_method="S256",
        )
    )
    check_page(browser, "consent", "Allow access?")
    assert browser.run(background, ".warning") != success
    for path, text in (
        ("nothing", "Page not found"),
        ("connect", "Cannot connect the server"),
        ("page/live.html", "Access denied"),
    ):
        browser.open(f"{lab.public_url}/{path}")
        check_page(browser, path.partition("/")[0], text)
    browser.open(lab.public_url)
    click(browser, "[action$=sign-out] button")
    check_page(browser, "signed-out", "You are signed out")
    for name, key, text in (
        ("rejected", "wrong", "Signing in failed"),
        ("status", team.create_key(lab.nodes[0], "olga"), "Upstreams"),
    ):
        browser.open(lab.public_url)
        tab_to(browser, "[name=key]")
        paste(browser, key)
        check_page(browser, name, text)


def test_keyboard_phone_and_color_schemes():
    with BridgedCluster(1, TRACKER) as lab, ExitStack() as stack:
        lab.settings.update(ERLMCP_HTTP_INTERFACE="0.0.0.0", ERLMCP_COMPANY_NAME="Example Corp")
        browser = stack.enter_context(closing(Browser(lab.serve().nodes[0])))
        stack.enter_context(lab.on_bridge())
        lab.client("alice").request("tools/call", name="tracker_env", arguments={})
        lab.client("alice").call("notes_connect")
        browser.open(lab.public_url)
        check_page(browser, "sign-in", "Your API key")
        tab_to(browser, "[name=key]")
        paste(browser, lab.keys["alice"])
        browser.await_text("Signed in as alice")
        assert "Not connected" in browser.text()
        browser.size(800, 970)
        if "PICTURES" in os.environ:  # make pictures
            browser.open(f"{lab.public_url}/account")  # without the notice about the status page
            browser.screenshot(
                os.path.join(os.environ["PICTURES"], "account.webp"), full_page=False
            )
        tab_to(browser, "[name='secret.login']")
        press(browser, "alice")
        tab_to(browser, "[name=secret]")
        paste(browser, "my-token")
        browser.await_text("Your token is saved")
        assert lab.client("alice").call("tracker_env") == "alice my-token"
        tab_to(browser, "summary")
        press(browser, ENTER)
        assert "claude mcp add" in browser.text()
        browser.run(
            "for (const details of document.querySelectorAll('details')) details.open = true"
        )
        check_page(browser, "account", "Issue tracker")
        for value in ("pre", "#failures code"):
            click(browser, value)
            assert browser.run("return getSelection().toString()").strip() == browser.text(value)
        assert [
            message for message in browser.errors() if "[DOM]" not in message
        ] == []  # apart from hints
        check_other_pages(lab, browser)
