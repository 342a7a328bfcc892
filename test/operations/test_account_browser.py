"""The account page in Chromium. With LAB_SCREENSHOTS=DIRECTORY, it also saves screenshots there."""

import os
from contextlib import ExitStack, closing

import pytest

from account_cluster import AccountCluster
from browser import PHONE, Browser

TAB, ENTER = "\ue004", "\ue007"


class BridgedCluster(AccountCluster):
    """The browser runs on the node's host, where it is the server at public_url."""

    mode = "bridge"


def press(browser, keys):
    browser.request("POST", browser.session + "/actions", actions=[{"type": "key", "id": "keyboard", "actions": [
        {"type": kind, "value": key} for key in keys for kind in ("keyDown", "keyUp")]}])


def paste(browser, text):
    """Paste into the focused field, and submit its form."""
    browser.devtools("Input.insertText", text=text)
    press(browser, ENTER)


def tab_to(browser, selector):
    for _ in range(20):
        if browser.run("return document.activeElement.matches(arguments[0])", selector):
            return
        press(browser, TAB)
    raise AssertionError(f"the keyboard does not reach {selector}")


def save_screenshot(browser, name, full_page=True):
    if "LAB_SCREENSHOTS" in os.environ:
        browser.screenshot(os.path.join(os.environ["LAB_SCREENSHOTS"], name + ".webp"), full_page)


@pytest.mark.usefixtures("relaxed_timeouts")
def test_keyboard_phone_and_color_schemes():
    with BridgedCluster(1) as lab, ExitStack() as stack:
        lab.settings["ERLMCP_HTTP_INTERFACE"] = "0.0.0.0"
        browser = stack.enter_context(closing(Browser(lab.serve().nodes[0])))
        stack.enter_context(lab.on_bridge())
        lab.client("alice").request("tools/call", name="tracker_env", arguments={})
        browser.open(lab.public_url + "/account")
        tab_to(browser, "[name=key]")
        paste(browser, lab.keys["alice"])
        browser.await_text("Signed in as alice")
        assert "Not connected" in browser.text()
        browser.size(800, 856)
        save_screenshot(browser, "account", full_page=False)  # for doc/pictures
        tab_to(browser, "[name=secret]")
        paste(browser, "my-token")
        browser.await_text("Your token is saved")
        assert lab.client("alice").call("tracker_env") == "alice my-token"
        tab_to(browser, "summary")
        press(browser, ENTER)
        assert "claude mcp add" in browser.text()
        browser.run("for (const details of document.querySelectorAll('details')) details.open = true")
        for scheme, size in (("light", {"width": 1280}), ("dark", PHONE)):
            browser.size(**size)
            browser.scheme(scheme)
            save_screenshot(browser, scheme)
            assert browser.run("return document.documentElement.scrollWidth") <= size["width"]
            assert browser.accessibility_violations() == []
        assert [message for message in browser.errors() if "[DOM]" not in message] == []  # apart from hints
