"""Use the keyboard and the mouse in a Browser, and keep pictures of what it shows."""

import contextlib
import os

from lab import WAIT_TIMEOUT_S, wait_until

TAB, ENTER = "\ue004", "\ue007"


def press(browser, keys):
    browser.request(
        "POST",
        browser.session + "/actions",
        actions=[
            {
                "type": "key",
                "id": "keyboard",
                "actions": [
                    {"type": kind, "value": key} for key in keys for kind in ("keyDown", "keyUp")
                ],
            }
        ],
    )


def paste(browser, text):
    """Paste into the focused field, and submit its form."""
    browser.devtools("Input.insertText", text=text)
    press(browser, ENTER)


def save_screenshot(browser, name):
    if "LAB_SCREENSHOTS" in os.environ:
        browser.screenshot(os.path.join(os.environ["LAB_SCREENSHOTS"], name + ".webp"))


def click(browser, selector):
    element = browser.request(
        "POST", browser.session + "/element", using="css selector", value=selector
    )
    browser.request("POST", f"{browser.session}/element/{next(iter(element.values()))}/click")


@contextlib.contextmanager
def other_tab(browser, url):
    """The tab opens in a window of its own, so that the first one stays visible."""
    window = browser.session + "/window"
    first = browser.request("GET", window)
    second = browser.request("POST", window + "/new", type="window")["handle"]
    browser.request("POST", window, handle=second)
    browser.open(url)
    yield
    browser.request("DELETE", window)
    browser.request("POST", window, handle=first)


def reload_until(browser, text, selector):
    def shows():
        browser.request("POST", browser.session + "/refresh")
        return text in browser.text(selector)

    wait_until(shows, WAIT_TIMEOUT_S, f"the reloaded page shows {text!r}")
