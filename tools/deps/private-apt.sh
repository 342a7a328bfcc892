#!/bin/sh
# Sourced by scripts that download packages. APT runs with private state in the temporary directory
# $scratch and considers nothing installed, so it needs no root and changes nothing on the host.

# prepare_apt ARCHITECTURE creates $scratch, which is removed when the script exits.
prepare_apt() {
	scratch=$(mktemp -d)
	trap 'rm -rf "$scratch"' EXIT
	trap 'exit 130' INT TERM HUP
	mkdir -p "$scratch/lists/partial" "$scratch/cache"
	cat >"$scratch/apt.conf" <<-END
		Dir::Etc::sourcelist "/dev/null";
		Dir::Etc::sourceparts "$scratch/sources";
		Dir::State::Lists "$scratch/lists";
		Dir::State::status "/dev/null";
		Dir::State::extended_states "$scratch/extended_states";
		Dir::Cache "$scratch/cache";
		Dir::Cache::archives "$scratch/cache";
		Debug::NoLocking "true";
		APT::Architecture "$1";
		APT::Architectures "$1";
		APT::Sandbox::User "$(id -un)";
		Acquire::Languages "none";
		Acquire::AllowInsecureRepositories "false";
		APT::Get::AllowUnauthenticated "false";
		APT::Get::List-Cleanup "false";
		#clear APT::Default-Release;
		#clear APT::Update;
	END
}

private_apt() {
	program=$1
	shift
	"$program" -c "$scratch/apt.conf" "$@"
}

# Removes the options, in either format, with which a source is exempt from the check of signatures.
require_signatures='/^(trusted|allow-[a-z-]+):/Id; s/\b(trusted|allow-[a-z-]+)=[^][:space:]]+//Ig'

# use_sources SED_SCRIPT makes an edited copy of the machine's sources the only ones.
use_sources() {
	rm -rf "$scratch/sources"
	mkdir "$scratch/sources"
	for file in /etc/apt/sources.list /etc/apt/sources.list.d/*.list /etc/apt/sources.list.d/*.sources; do
		[ ! -r "$file" ] || sed -E -e "$1" -e "$require_signatures" "$file" >"$scratch/sources/$(echo "$file" | tr / _)"
	done
	# Sources that are unreachable, or that lack the suite or the architecture, do not matter.
	private_apt apt-get -q update >>"$scratch/log" 2>&1 || :
}

print_apt_errors() {
	grep -E '^(E|Err):' "$scratch/log" >&2 || :
}
