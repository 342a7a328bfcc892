#!/bin/sh
# Compares the JSON Schema validator with Ajv. Usage: schemas.sh PROGRAM [COUNT [SEED]]
program=$(realpath "$1")
cd "$(dirname "$0")/../../support/sdk" || exit 1
node=node_modules/.bin/node
if [ -x "$node" ]; then
	"$node" schemas.mjs "${2:-400}" "${3:-1}" | "$program"
	exit
fi
echo "1..0 # SKIP ajv is not installed: tools/deps/node.sh"
