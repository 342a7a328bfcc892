#!/bin/sh
# Installs erlmcp in the layout of an Erlang release: tools/install.sh BUILD_DIR DESTDIR PREFIX
#
#   bin/      erlmcp erlmcp-admin epmd erl        etc/               vm.args sys.config
#   scripts/  health check, runbooks              releases/VERSION/  links to the files in etc/
#   share/    manual pages, completion            log/ data/         written by the node
set -eu
cd "$(dirname "$0")/.."
build=$1
root=$2$3
version=$(sed -n "s/^  version: '\(.*\)',$/\1/p" meson.build)

install -d "$root/bin" "$root/scripts/lib" "$root/scripts/runbooks" "$root/releases/$version" "$root/log" "$root/etc"
[ -e "$root/data" ] || install -d -m 700 "$root/data"
for program in erlmcp erlmcp-admin epmd erl; do
	install -m 755 "$build/src/cmd/$program" "$root/bin/$program"
done

# The programs generate manual pages and completion scripts from their command tables.
man="$root/share/man/man1"
install -d "$man" "$root/share/bash-completion/completions" "$root/share/zsh/site-functions"
for program in erlmcp erlmcp-admin; do
	tools/release/target.py run "$build/src/cmd/$program" man >"$man/$program.1"
	tools/release/target.py run "$build/src/cmd/$program" completion bash >"$root/share/bash-completion/completions/$program"
	tools/release/target.py run "$build/src/cmd/$program" completion zsh >"$root/share/zsh/site-functions/_$program"
done
install -D -m 644 -t "$root/share/doc/erlmcp" "$build"/*-license.txt
install -m 755 scripts/check-partition.sh scripts/make-certificates.sh scripts/scheduled-backup.sh \
	scripts/init-deployment.sh scripts/install-files.sh scripts/test-network-partition.sh "$root/scripts/"
install -m 755 scripts/runbooks/*.sh "$root/scripts/runbooks/"
install -m 755 scripts/lib/*.sh "$root/scripts/lib/"
install -m 644 deploy/balancers/haproxy-hosts.cfg.in deploy/balancers/cut-off.lua \
	deploy/systemd/erlmcp-mcp-servers.conf "$root/scripts/lib/"

# Never overwrite or drop settings.
for file in vm.args sys.config; do
	target=$root/etc/$file
	if [ ! -e "$target" ]; then
		install -m 644 "deploy/$file" "$target"
	elif ! cmp -s "$target" "deploy/$file"; then
		install -m 644 "deploy/$file" "$target.new"
	fi
	[ -e "$root/releases/$version/$file" ] || ln -sf "../../etc/$file" "$root/releases/$version/$file"
done
echo "installed erlmcp $version in $root"
