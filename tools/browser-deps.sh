#!/bin/sh
# Installs a browser and the packages of its tests. If that fails, those tests are skipped.
cd "$(dirname "$0")/.." || exit 1
tools/deps.sh tools/packages-browser.txt || {
	echo "deps: the browser tests will be skipped" >&2
	exit 0
}
tools/node-deps.sh test/agents # LangChain and the browser MCP servers
exec tools/node-deps.sh test/browser
