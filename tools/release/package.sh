#!/bin/sh
# Makes a Debian package of a build: tools/release/package.sh BUILD_DIR OUTPUT_DIR [PACKAGE_VERSION]
#
# Programs go in /opt/erlmcp, as the runbooks expect. Data, logs and configuration use the Debian
# locations. epmd and erl stay off the PATH so that they do not shadow Erlang's.
set -eu
cd "$(dirname "$0")/../.."
build=$1
output=$2
umask 022

version=$(sed -n "s/^  version: '\(.*\)',$/\1/p" meson.build)
package_version=${3:-$version}
architecture=$(tools/release/target.py architecture)
root=$output/root
file=$output/erlmcp_${package_version}_$architecture.deb

stage_files() {
	tools/install.sh "$build" "$root" /opt/erlmcp >/dev/null
	rmdir "$root/opt/erlmcp/data" "$root/opt/erlmcp/log"
	ln -s /var/lib/erlmcp "$root/opt/erlmcp/data"
	ln -s /var/log/erlmcp "$root/opt/erlmcp/log"
	"$(tools/release/target.py tool strip)" --strip-unneeded "$root"/opt/erlmcp/bin/*
	mv "$root/opt/erlmcp/share" "$root/usr-share"
	install -d "$root/usr/bin" "$root/usr/share" "$root/usr/lib/systemd/system" "$root/etc/erlmcp" "$root/usr/share/doc/erlmcp"
	cp -r "$root/usr-share/." "$root/usr/share/"
	rm -rf "$root/usr-share"
	mv "$root/usr/share/zsh/site-functions" "$root/usr/share/zsh/vendor-completions"
	gzip -9n "$root"/usr/share/man/man1/*.1
	for program in erlmcp erlmcp-admin; do
		# Relative, so that a package that is only unpacked runs its own `validate`.
		ln -s "../../opt/erlmcp/bin/$program" "$root/usr/bin/$program"
	done
	install -m 644 deploy/systemd/*.service deploy/systemd/*.timer "$root/usr/lib/systemd/system/"
	install -m 640 deploy/debian/erlmcp.env "$root/etc/erlmcp/"
	mv "$root"/opt/erlmcp/etc/* "$root/etc/erlmcp/"
	rmdir "$root/opt/erlmcp/etc"
	ln -s /etc/erlmcp "$root/opt/erlmcp/etc"
	# The package has its settings only in /etc/erlmcp.
	rm "$root/opt/erlmcp/releases/$version"/*
	install -m 644 LICENSE "$root/usr/share/doc/erlmcp/copyright"
	install -m 644 deploy/systemd/erlmcp-*.conf "$root/usr/share/doc/erlmcp/"
	cp -r doc/. CHANGELOG.md SECURITY.md THIRD_PARTY.md "$root/usr/share/doc/erlmcp/"
	chmod -R u=rwX,go=rX "$root/usr/share" # the checkout has its owner's umask
}

# Print the library dependencies. dpkg requires a source package for this, so create an empty one.
depends() {
	install -d "$output/debian" "$root/DEBIAN"
	echo "Source: erlmcp" >"$output/debian/control"
	cross_root=${CROSS_ROOT:+$(realpath "$CROSS_ROOT")}
	cd "$output"
	DEB_HOST_ARCH=$architecture dpkg-shlibdeps ${cross_root:+"-S$cross_root"} -O root/opt/erlmcp/bin/*
}

# Print the size in KiB as Debian Policy 5.6.20 defines it. That of du depends on the file system.
installed_size() {
	find "$root" -printf '%y %s\n' | awk '{ sum += $1 == "d" ? 1 : int(($2 + 1023) / 1024) } END { print sum }'
}

describe() {
	sed -e "s/@VERSION@/$package_version/" -e "s/@ARCHITECTURE@/$architecture/" -e "s/@DEPENDS@/$1, passwd/" \
		-e "s/@SIZE@/$(installed_size)/" deploy/debian/control.in >"$root/DEBIAN/control"
	# The project has no address. Whoever distributes a package sets Debian's usual variables.
	printf 'Maintainer: %s\n' "${DEBFULLNAME:-none (local build)}${DEBEMAIL:+ <$DEBEMAIL>}" >>"$root/DEBIAN/control"
	install -m 755 deploy/debian/preinst deploy/debian/postinst deploy/debian/prerm deploy/debian/postrm "$root/DEBIAN/"
	printf '/etc/erlmcp/%s\n' erlmcp.env vm.args sys.config >"$root/DEBIAN/conffiles"
}

rm -rf "$output"
mkdir -p "$output"
stage_files
libraries=$(depends)
describe "${libraries#shlibs:Depends=}"
SOURCE_DATE_EPOCH=$(tools/release/source_date.py) dpkg-deb --root-owner-group -Zxz --build "$root" "$file" >/dev/null
rm -rf "$root" "$output/debian"
echo "$file"
