#!/bin/sh
# Writes the debug symbols of a build: tools/release/symbols.sh BUILD_DIR DIRECTORY VERSION
#
# The package, the archive and the images have stripped copies of the same programs, so one file per
# architecture serves them all. Its layout is that of gdb's debug-file-directory.
set -eu
cd "$(dirname "$0")/../.."
build=$1
name=erlmcp-$3-symbols-$(tools/release/target.py architecture)
staging=$(mktemp -d)
trap 'rm -rf "$staging"' EXIT

install -D -m 755 scripts/symbolize "$staging/$name/symbolize"
for program in erlmcp erlmcp-admin epmd erl; do
	file=$build/src/cmd/$program
	id=$(LC_ALL=C readelf --notes "$file" | sed -n 's|.*Build ID: \(..\)|\1/|p')
	if [ -z "$id" ] || ! readelf --sections --wide "$file" | grep -qF .debug_line; then
		echo "symbols: $file has no build ID or no debug information; build it with \`make build\`" >&2
		exit 1
	fi
	mkdir -p "$staging/$name/.build-id/${id%/*}"
	"$(tools/release/target.py tool objcopy)" --only-keep-debug "$file" "$staging/$name/.build-id/$id.debug"
	ln -s ".build-id/$id.debug" "$staging/$name/$program.debug"
done
tar -cf "$2/$name.tar.xz" -I 'xz -1' -C "$staging" --sort=name --owner=0 --group=0 --numeric-owner \
	--mode=u=rwX,go=rX --mtime="@$(tools/release/source_date.py)" "$name"
echo "$2/$name.tar.xz"
