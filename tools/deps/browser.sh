#!/bin/sh
# Installs a browser and the packages of its tests. If that fails, those tests are skipped.
cd "$(dirname "$0")/../.." || exit 1
tools/deps/ensure.sh tools/deps/packages-browser.txt || {
	echo "deps: the browser tests will be skipped" >&2
	exit 0
}
tools/deps/node.sh test/support/agents # LangChain and the browser MCP servers
exec tools/deps/node.sh test/support/browser
