#!/bin/sh
# Unpacks Debian's static libraries of libraft and llhttp into BUILD/libraft and BUILD/llhttp, where
# meson.build looks for them.
#
# The packages come from the machine's own APT mirror, and APT checks their signatures. Each must have
# the version of its wrap in subprojects/. If no package does, Meson builds the library from that wrap.
#
# With --raft-source, it also puts Debian's copy of libraft's source where Meson looks before it downloads.
set -eu
cd "$(dirname "$0")/../.."
. tools/deps/private-apt.sh
command -v apt-get >/dev/null || exit 0

# Edits of the machine's sources, for Debian 12. Its backports have libraft. Its own llhttp is 8.1.0,
# which allows request smuggling, but the library of Debian 13 needs nothing from a newer glibc.
codename=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release | tr -d '"')
backports="s/([[:space:]])($codename|(old)*stable)([[:space:]]|\$)/\\1$codename-backports\\4/"
debian13='s/([[:space:]])(bookworm|(old)+stable)\b/\1trixie/g'
scratch=

start_apt() {
	if [ -n "${CROSS_ROOT:-}" ]; then
		prepare_apt "$(tools/release/target.py architecture)"
	else
		prepare_apt "$(dpkg --print-architecture)" # Python may not be installed yet
	fi
}

download() {
	offered=$(private_apt apt-cache madison "$package" 2>>"$scratch/log" |
		awk -v wanted="$version" '{ split($3, part, /[-~+]/) } part[1] == wanted { print $3; exit }')
	[ -n "$offered" ] && (cd "$scratch" && private_apt apt-get -q download "$package=$offered" >>log 2>&1)
}

unpack() {
	root=$scratch/$package
	dpkg-deb -x "$scratch/$package"_*.deb "$root"
	mkdir -p "$target"
	cp -r "$root/usr/include" "$root/usr/share/doc/$package/copyright" "$target/"
	# The library comes last and appears atomically, because its presence marks a complete directory.
	cp "$root"/usr/lib/*/"$library" "$target/$library.new"
	mv "$target/$library.new" "$target/$library"
}

# obtain NAME EDIT tries the machine's sources, and then a copy of them with that edit.
obtain() {
	stem=${1#lib}
	package=lib$stem-dev
	library=lib$stem.a
	target=${BUILD:-build}/$1
	source_directory=$(sed -n 's/^directory = //p' "subprojects/$stem.wrap")
	version=${source_directory##*[!0-9.]}
	if [ -e "$target/$library" ] || [ -d "subprojects/$source_directory" ]; then
		return
	fi
	echo "deps: downloading $1 $version"
	[ -n "$scratch" ] || start_apt
	: >"$scratch/log"
	for edit in "" "$2"; do
		use_sources "$edit"
		if download; then
			unpack
			echo "deps: unpacked $1 $offered in $target"
			return
		fi
	done
	print_apt_errors
	echo "deps: could not get $1 $version from APT, so the build will download and compile its source"
}

# Meson verifies the archive against the hash in the wrap.
obtain_raft_source() {
	name=$(sed -n 's/^directory = //p' subprojects/raft.wrap)
	cached=subprojects/packagecache/$name.tar.gz
	if [ -e "$cached" ] || [ -d "subprojects/$name" ]; then
		return
	fi
	echo "deps: downloading the source of $name"
	[ -n "$scratch" ] || start_apt
	archive=$scratch/raft_${name#raft-}.orig.tar.gz
	for edit in "$backports" ""; do
		use_sources "s/^(Types: *)?deb( |\$)/\\1deb-src\\2/; $edit"
		(cd "$scratch" && private_apt apt-get -q source --download-only --tar-only raft >>log 2>&1) || :
		if [ -e "$archive" ]; then
			mkdir -p subprojects/packagecache
			mv "$archive" "$cached"
			return
		fi
	done
	echo "deps: could not get the source of $name from APT, so the build will download it"
}

obtain libraft "$backports"
obtain llhttp "$debian13"
[ "${1:-}" != --raft-source ] || obtain_raft_source
