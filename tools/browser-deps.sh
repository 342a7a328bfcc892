#!/bin/sh
# Installs what the tests of our pages lack: a browser, and what checks the accessibility. Where that fails the tests say
# so and skip themselves.
cd "$(dirname "$0")/.." || exit 1
tools/deps.sh tools/packages-browser.txt || {
	echo "deps: the tests of pages will be skipped" >&2
	exit 0
}
tools/node-deps.sh test/agents # LangChain and Playwright MCP, for the client isolation test
exec tools/node-deps.sh test/browser
