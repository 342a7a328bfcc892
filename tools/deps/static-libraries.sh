#!/bin/sh
# Unpacks Debian's static libraries of libraft and llhttp into BUILD/libraft and BUILD/llhttp, where
# meson.build looks for them.
#
# The packages come from the machine's own APT mirror, and APT checks their signatures. Each must have
# the version of its wrap in subprojects/. If no package does, Meson builds the library from that wrap.
# For libraft, this script then puts Debian 13's copy of the source where Meson looks before it
# downloads. With --raft-source, it always does. Debian's source of llhttp lacks the generated C code.
set -eu
cd "$(dirname "$0")/../.."
. tools/deps/private-apt.sh
command -v apt-get >/dev/null || exit 0

# Edits of the machine's sources, for Debian 12. Its backports have libraft for as long as the mirrors
# keep them, and Debian 13's libraft needs a newer glibc. Its own llhttp is 8.1.0, which allows request
# smuggling, but the library of Debian 13 needs nothing from a newer glibc.
codename=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release | tr -d '"')
backports="s/([[:space:]])($codename|(old)*stable)([[:space:]]|\$)/\\1$codename-backports\\4/"
debian13='s/([[:space:]])(bookworm|(old)+stable)\b/\1trixie/g'
source_packages='s/^(Types:[[:space:]]*)?deb([[:space:]]|$)/\1deb-src\2/'
scratch=

start_apt() {
	if [ -n "${CROSS_ROOT:-}" ]; then
		prepare_apt "$(tools/release/target.py architecture)"
	else
		prepare_apt "$(dpkg --print-architecture)" # Python may not be installed yet
	fi
}

# select_library NAME sets the variables that describe a library to the other functions.
select_library() {
	name=$1
	stem=${name#lib}
	package=lib$stem-dev
	library=lib$stem.a
	target=${BUILD:-build}/$name
	source_directory=$(sed -n 's/^directory = //p' "subprojects/$stem.wrap")
	source_archive=subprojects/packagecache/$source_directory.tar.gz
	version=${source_directory##*[!0-9.]}
}

has_source() {
	[ -e "$source_archive" ] || [ -d "subprojects/$source_directory" ]
}

has_library_or_source() {
	[ -e "$target/$library" ] || has_source
}

# download PACKAGE COMMAND... runs that command of apt-get on the wrap's version of the package.
download() {
	wanted=$1
	shift
	offered=$(private_apt apt-cache madison "$wanted" 2>>"$scratch/log" |
		awk -v version="$version" '{ split($3, part, /[-~+]/) } part[1] == version { print $3; exit }')
	[ -n "$offered" ] && (cd "$scratch" && private_apt apt-get -q "$@" "$wanted=$offered" >>log 2>&1)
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

# obtain_package EDIT tries the machine's sources, and then a copy of them with that edit.
obtain_package() {
	echo "deps: downloading $name $version"
	[ -n "$scratch" ] || start_apt
	: >"$scratch/log"
	for edit in "" "$1"; do
		use_sources "$edit"
		if download "$package" download; then
			unpack
			echo "deps: unpacked $name $offered in $target"
			return
		fi
	done
}

report_failure() {
	print_apt_errors
	echo "deps: could not get $name $version from APT, so the build will download and compile its source"
}

# Meson also verifies the archive against the hash in the wrap.
obtain_source() {
	echo "deps: downloading Debian's source of $name $version, which the build will compile"
	[ -n "$scratch" ] || start_apt
	use_sources "$source_packages; $debian13"
	if download "$stem" source --download-only --tar-only; then
		mkdir -p "${source_archive%/*}"
		cp "$scratch/${stem}_$version.orig.tar.gz" "$source_archive.new"
		mv "$source_archive.new" "$source_archive"
	else
		report_failure
	fi
}

select_library libraft
has_library_or_source || obtain_package "$backports"
if [ ! -e "$target/$library" ] || [ "${1:-}" = --raft-source ]; then
	has_source || obtain_source
fi

select_library llhttp
has_library_or_source || obtain_package "$debian13"
has_library_or_source || report_failure
