"""The client for the conformance suite's authorization scenarios: a gateway and one of its users.

The suite passes the URL of its server as the last argument.
"""

import json
import os
import re
import sys
import urllib.parse
import urllib.request

import team
from lab import wait_until
from sign_in_cluster import SignInCluster

ROUNDS = 3  # links that the user opens before giving up


def entry_for(url):
    context = json.loads(os.environ.get("MCP_CONFORMANCE_CONTEXT", "{}"))
    if "client_id" not in context:
        return {"url": url}
    with urllib.request.urlopen(
        url.replace("/mcp", "/.well-known/oauth-protected-resource/mcp")
    ) as response:
        issuer = json.load(response)["authorization_servers"][0]
    return {
        "url": url,
        "oauth": {
            "issuer": issuer,
            "clientId": context["client_id"],
            "clientSecret": context["client_secret"],
        },
    }


def open_link(browser, link):
    page = browser.open(link, follow=False)
    if page.location:
        assert urllib.parse.urlsplit(page.location).hostname == "localhost", page
        page = browser.open(page.location.replace("//localhost:", "//127.0.0.1:", 1))
    return page


def has_tools(user):
    return "test-tool" in str(user.request("tools/list"))


def main():
    with SignInCluster(provider=False, suite=entry_for(sys.argv[-1])) as lab:
        lab.settings["ERLMCP_FETCH_ALLOWED_NETWORKS"] = "127.0.0.0/8,::1/128"
        user = team.User(lab.serve("suite").nodes[0], "alice")
        browser = lab.sign_in("alice", key=user.key)
        text = user.call("suite_connect")
        for _ in range(ROUNDS):
            link = re.search(r"then retry: (\S+)", text)
            if not link:
                break
            mark = len(lab.log.text())
            page = open_link(browser, link[1])
            if page.status != 200:
                sys.exit(repr(page))
            wait_until(
                lambda: has_tools(user) or lab.log.grep("cannot list the tools", mark),
                30,
                "the tools are listed",
            )
            text = user.call("suite_test-tool" if has_tools(user) else "suite_connect")
    sys.exit(0 if text == "test" else text)


if __name__ == "__main__":
    main()
