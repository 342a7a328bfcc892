#!/bin/sh
# Installs the packages in a package-lock.json, and Node.js if needed: node.sh [DIRECTORY]
# The default is test/support/sdk (official MCP clients and the conformance suite). If the installation
# fails, the dependent tests are skipped. A directory without a lock file gets the newest releases.
#
# DIRECTORY/node_modules/.bin/node then links to the Node.js that runs the packages. That is the one
# in PATH, unless it is too old, as Debian's is. In that case it is the one of test/support/nodejs.
cd "$(dirname "$0")/../.." || exit 1
folder=${1:-test/support/sdk}
required_major=26
fallback=test/support/nodejs

skip() {
	echo "deps: tests that need the packages of $folder will be skipped" >&2
	exit 0
}

# npm runs no package's code here, so its warnings about the version of its own Node.js do not apply.
npm_quietly() {
	npm "$@" --no-audit --no-fund --ignore-scripts --loglevel=error >/dev/null
}

# Install the packages of a directory, unless the installed ones match its lock file.
install_packages() (
	cd "$1" || exit 1
	if [ ! -e package-lock.json ]; then
		echo "deps: installing the newest npm packages of $1"
		rm -rf node_modules
		npm_quietly install --no-package-lock
	elif ! cmp -s package-lock.json node_modules/.erlmcp-lock; then
		echo "deps: installing the npm packages of $1"
		npm_quietly ci && cp package-lock.json node_modules/.erlmcp-lock
	fi
)

# Print the real path of a Node.js program, or fail if it does not run or is too old.
usable_node() {
	"$1" -e "if (parseInt(process.versions.node) < $required_major) process.exit(1);
		console.log(process.execPath)"
}

command -v npm >/dev/null || tools/deps/ensure.sh tools/deps/packages-node.txt || skip
if ! node=$(usable_node node); then
	install_packages "$fallback" || skip
	# Both architectures name their program node, so npm 9 links neither in .bin.
	node=$(usable_node "$fallback"/node_modules/node-linux-*/bin/node) || skip
fi
install_packages "$folder" || skip
link=$folder/node_modules/.bin/node
[ "$(readlink "$link")" = "$node" ] || ln -sf "$node" "$link"
