#!/bin/sh
# Installs the packages in a package-lock.json, and Node.js if needed: node.sh [DIRECTORY]
# The default is test/support/sdk (official MCP clients and the conformance suite). If the installation
# fails, the dependent tests are skipped. A directory without a lock file gets the newest releases.
cd "$(dirname "$0")/../.." || exit 1
folder=${1:-test/support/sdk}
skip="deps: tests that need the packages of $folder will be skipped"

command -v npm >/dev/null || tools/deps/ensure.sh tools/deps/packages-node.txt || {
	echo "$skip" >&2
	exit 0
}
cd "$folder" || exit 1
if [ ! -e package-lock.json ]; then
	echo "deps: installing the newest npm packages of $folder"
	rm -rf node_modules
	npm install --no-package-lock --no-audit --no-fund --ignore-scripts --loglevel=error >/dev/null ||
		echo "$skip" >&2
	exit 0
fi
# Skip the download if the installed packages match the lock file. The packages run on the Node.js
# among them, so npm's warnings about the version of its own do not apply.
if ! cmp -s package-lock.json node_modules/.erlmcp-lock; then
	echo "deps: installing the npm packages of $folder"
	npm ci --no-audit --no-fund --ignore-scripts --loglevel=error >/dev/null &&
		cp package-lock.json node_modules/.erlmcp-lock || echo "$skip" >&2
fi
