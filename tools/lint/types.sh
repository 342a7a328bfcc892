#!/bin/sh
# Checks the type annotations of new Python files, apart from tests, with mypy.
set -eu
cd "$(dirname "$0")/../.."
mypy --version
# Older modules and third-party ones have no annotations, so what is imported from them is not checked.
tools/lint/new-files.sh '*.py' | sed '\|^test/|d' | xargs --no-run-if-empty -n 1 mypy --strict \
	--allow-untyped-calls --allow-subclassing-any --no-warn-return-any --ignore-missing-imports \
	--follow-imports=silent --cache-dir "${BUILD:-build}/lint/mypy"
