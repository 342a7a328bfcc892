#!/bin/sh
# Lists the files tracked by git or, outside a repository, all files except build output.
# Arguments are git ls-files patterns, such as '*.c' 'src/*.h'.
cd "$(dirname "$0")/.." || exit 1
if git ls-files --error-unmatch meson.build >/dev/null 2>&1; then
	# A tracked file that was removed is listed until the commit that removes it.
	git ls-files -- "$@" | while IFS= read -r file; do
		[ -e "$file" ] && echo "$file"
	done
	exit 0
fi
find . -type f ! -path './build*' ! -path './.git/*' ! -path '*/node_modules/*' \
	! -path './subprojects/raft-*' ! -path './subprojects/llhttp-*' ! -path './subprojects/packagecache/*' |
	sed 's|^\./||' | sort |
	while IFS= read -r file; do
		[ $# = 0 ] && echo "$file"
		for pattern in "$@"; do
			# shellcheck disable=SC2254 # glob matching is intended
			case $file in
			$pattern)
				echo "$file"
				break
				;;
			esac
		done
	done
