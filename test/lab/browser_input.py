"""Use the keyboard and the mouse in a Browser, and keep pictures of what it shows."""

import os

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
