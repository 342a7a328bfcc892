#!/bin/sh
# Checks shell scripts with shellcheck and shfmt, and Python files with flake8. With --write,
# formats the shell scripts.
set -eu
cd "$(dirname "$0")/../.."
scripts=$(tools/files.sh | while IFS= read -r file; do
	case $file in
	*.sh) echo "$file" ;;
	*.*) ;;
	*) head -n 1 "$file" | grep -qaE '^#!.*\b(sh|bash)$' && echo "$file" ;;
	esac
done || :)

if [ "${1:-}" = --write ]; then
	echo "$scripts" | xargs shfmt -w
	exit 0
fi
bad=0
echo "$scripts" | xargs shellcheck -x -P SCRIPTDIR || bad=1
echo "$scripts" | xargs shfmt -d || bad=1
tools/files.sh '*.py' scripts/run-demo | xargs flake8 || bad=1
if tools/files.sh '*.py' | xargs grep -nE '^\s*(from|import) test_'; then
	echo "do not import from a test file: move the helper to test/lab"
	bad=1
fi
for file in $scripts; do
	[ -x "$file" ] || {
		echo "$file: script is not executable"
		bad=1
	}
done
exit "$bad"
