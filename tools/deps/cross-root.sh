#!/bin/sh
# Unpacks the packages of another architecture that the build and the image need:
# tools/deps/cross-root.sh ARCHITECTURE DIRECTORY [ADDITIONAL_PACKAGE...]
#
# No maintainer script runs. The root gets enough of a dpkg database for dpkg-query and dpkg-shlibdeps,
# and the file meson.ini for the cross build. It is kept until the list of packages changes; remove it
# to get Debian's updates.
set -eu
cd "$(dirname "$0")/../.."
. tools/deps/private-apt.sh
umask 022
architecture=$1
root=$(realpath -m "$2")
shift 2
database=$root/var/lib/dpkg
packages=$({ grep '^lib' tools/deps/packages.txt && grep -v '^#' tools/deps/packages-image.txt; } | sed 's/[| ].*//' | xargs)
packages="$packages base-files libcmocka-dev${*:+ $*}"

unpack() {
	name=$(dpkg-deb -f "$1" Package)
	dpkg-deb --fsys-tarfile "$1" | tar -xvm --no-same-owner --no-same-permissions --keep-directory-symlink \
		--quoting-style=literal -C "$root" >"$scratch/files"
	sed -e 's/^\.//' -e 's|/$||' -e '/^$/d' "$scratch/files" >"$database/info/$name.list"
	dpkg-deb -e "$1" "$1.control"
	# dpkg-shlibdeps treats the root as the build tree of one package with all libraries.
	for file in shlibs symbols; do
		[ ! -e "$1.control/$file" ] || cat "$1.control/$file" >>"$root/DEBIAN/$file"
	done
	{ cat "$1.control/control" && printf 'Status: install ok installed\n\n'; } >>"$database/status"
}

# An absolute link would lead to the host's files.
make_links_relative() {
	find "$root" -type l -lname '/*' | while IFS= read -r link; do
		ln -sfn "$(realpath -ms --relative-to="${link%/*}" "$root$(readlink "$link")")" "$link"
	done
}

# The compiler searches the root by itself. pkg-config could prefix its paths, but not with a space.
remove_search_paths() {
	find "$root" -type f -name '*.pc' -exec sed -i 's/ -[IL][^ ]*//g' {} +
}

# With -B, the root's C library takes precedence over the cross compiler's own copy.
print_cross_file() {
	triplet=$(CROSS_ROOT=$root tools/release/target.py triplet)
	cat <<-END
		[constants]
		root = '$root'
		libraries = root / 'usr/lib/$triplet'
		[binaries]
		c = [$(! command -v ccache >/dev/null || echo "'ccache', ")'clang-22', '--target=$triplet', '--gcc-toolchain=/usr', '--sysroot=' + root, '-B' + libraries]
		ar = '$triplet-ar'
		strip = '$triplet-strip'
		pkg-config = 'pkg-config'
		pkgconfig = 'pkg-config'
		exe_wrapper = ['qemu-${triplet%%-*}', '-L', root]
		[properties]
		pkg_config_libdir = [libraries / 'pkgconfig', root / 'usr/share/pkgconfig']
		[host_machine]
		system = 'linux'
		cpu_family = '${triplet%%-*}'
		cpu = '${triplet%%-*}'
		endian = 'little'
	END
}

[ "$(cat "$root/packages" 2>/dev/null)" != "$packages" ] || exit 0
prepare_apt "$architecture"
use_sources ""
# shellcheck disable=SC2086 # a list of words
if ! private_apt apt-get -qy --download-only --no-install-recommends install $packages >>"$scratch/log" 2>&1; then
	print_apt_errors
	echo "deps: could not download the $architecture packages; APT's sources must offer that architecture" >&2
	exit 1
fi
rm -rf "$root"
mkdir -p "$database/info" "$database/updates" "$root/DEBIAN"
echo "$architecture" >"$database/arch"
for directory in bin sbin lib; do
	mkdir -p "$root/usr/$directory"
	ln -s "usr/$directory" "$root/$directory"
done
for package in "$scratch"/cache/*.deb; do
	unpack "$package"
done
make_links_relative
remove_search_paths
rm -df "$root/proc" # QEMU would list it instead of the real one
print_cross_file >"$root/meson.ini"
echo "$packages" >"$root/packages"
echo "deps: unpacked the $architecture packages in $root"
