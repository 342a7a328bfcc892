#!/bin/bash
# Tests help output, renders the manual pages and runs the completion scripts.
#
# usage: pages.sh DIRECTORY-OF-THE-PROGRAMS; prints TAP. Needs neither root nor a node.
set -u
bin=$1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
n=0
failed=0
cd "$work" || exit 1

ok() { # description, condition's result (0 or not)
	n=$((n + 1))
	if [ "$2" -eq 0 ]; then
		echo "ok $n - $1"
	else
		failed=1
		echo "not ok $n - $1"
		head -20 out 2>/dev/null | sed 's/^/# /'
	fi
}

# Write bash's completions for the last argument to the file out.
complete_bash() { # program, words...
	local name=_${1//-/_}
	COMP_WORDS=("$@")
	COMP_CWORD=$(($# - 1))
	COMPREPLY=()
	"$name"
	printf '%s\n' "${COMPREPLY[@]}" >out
}

has_completion() { # word
	grep -qxF -- "$1" out
}

# The same for zsh, with compadd replaced by a stub that prints its arguments.
complete_zsh() { # program, words...
	zsh -f -c 'autoload -Uz compinit && compinit -u -D -d '"$work"'/dump
		source $1
		compadd() { shift; print -rl -- "$@" }
		_files() { }
		words=("${@[2,-1]}") CURRENT=$(($# - 1))
		[[ $_comps[$2] == _${2//-/_} ]] || print "not registered"
		_${2//-/_}' zsh "$work/_$1" "$@" >out 2>&1
}

# Check a command's own help, which is left in the file out.
has_complete_help() { # program, words...
	local option
	"$bin/$1" help "${@:2}" >out || return 1
	grep -q "^usage: $*" out && ! grep -q '.\{81\}' out || return 1
	grep -A1 -x Example: out | grep -q "^  $*" || return 1
	# A command with a required argument needs one in its example.
	if grep -q "^usage: $* [^[]" out; then
		tail -1 out | grep -q "^  $* ." || return 1
	fi
	while read -r option; do
		[ "$option" = --state ] || grep -q -- "^  $option " out || return 1
	done < <(head -1 out | grep -o -- '--[a-z][a-z-]*')
	[ "$2" = config ] || "$bin/$1" "${@:2}" --help | cmp -s - out
}

for program in erlmcp erlmcp-admin; do
	"$bin/$program" help >out
	ok "$program: help fits 80 columns" "$(awk 'length > 80 { bad = 1 } END { print bad + 0 }' out)"
	"$bin/$program" --help >out2
	cmp -s out out2
	ok "$program: --help is help" $?
	bad=0
	for verb in $("$bin/$program" completion bash | sed -n "/^	' ')/,/;;/s/.*subs='\(.*\)'/\1/p"); do
		"$bin/$program" "$verb" --help >out 2>&1 && grep -q "$verb\|KEY\|_" out || bad=1
	done
	ok "$program: every command supports --help" $bad
	bad=1
	while read -ra words; do
		has_complete_help "$program" "${words[@]}"
		bad=$?
		[ $bad -eq 0 ] || break
	done < <(grep '^  ' out2 | cut -c1-27)
	ok "$program: each line of help is a command with its options and an example" $bad
	"$bin/$program" man >"$program.1"
	groff -man -Tutf8 -ww -z "$program.1" >out 2>&1 && [ ! -s out ]
	ok "$program: the manual page formats without a warning" $?
	groff -man -Tascii -P-cbou "$program.1" >out
	bad=0
	for section in NAME SYNOPSIS DESCRIPTION COMMANDS OPTIONS ENVIRONMENT "EXIT STATUS"; do
		grep -qx "$section" out || bad=1
	done
	ok "$program: the manual page has its sections" $bad
	"$bin/$program" completion bash >"$program.bash"
	bash -n "$program.bash" >out 2>&1
	ok "$program: bash reads its completion" $?
	# shellcheck source=/dev/null
	. "./$program.bash"
	complete -p "$program" | grep -q "_${program//-/_} $program\$"
	ok "$program: bash registers it" $?
	"$bin/$program" completion zsh >"_$program"
done

complete_bash erlmcp-admin cl
has_completion cluster
ok "bash completes a command" $?
complete_bash erlmcp-admin cluster ""
has_completion join && has_completion status && ! has_completion doctor
ok "bash completes a subcommand" $?
complete_bash erlmcp-admin timeline --j
has_completion --json && ! has_completion --since
ok "bash completes the flags of a command" $?
complete_bash erlmcp-admin cluster leave --
has_completion --when-safe && ! has_completion --standby
ok "bash completes only the flags of a subcommand" $?
complete_bash erlmcp-admin --data-dir=/x timeline --s
has_completion --since
ok "bash skips options" $?
complete_bash erlmcp e
has_completion eval && ! has_completion stop
ok "bash completes erlmcp, too" $?

if command -v zsh >/dev/null; then
	complete_zsh erlmcp-admin ""
	has_completion cluster && has_completion doctor && ! has_completion "not registered"
	ok "zsh completes a command" $?
	complete_zsh erlmcp-admin cluster ""
	has_completion join && ! has_completion doctor
	ok "zsh completes a subcommand" $?
	complete_zsh erlmcp-admin timeline --
	has_completion --since && has_completion --node
	ok "zsh completes the flags of a command" $?
	complete_zsh erlmcp-admin cluster leave --
	has_completion --when-safe && ! has_completion --standby
	ok "zsh completes only the flags of a subcommand" $?
else
	n=$((n + 1))
	echo "ok $n - zsh completes # SKIP there is no zsh"
fi

"$bin/erlmcp-admin" completion fish >out 2>&1
[ $? -eq 64 ] && grep -q "bash or zsh" out
ok "another shell is refused" $?

# Color is used only on terminals, and NO_COLOR disables it.
esc=$(printf '\033')
uses_color() { # settings...
	env "$@" SHELL=/bin/bash HOME="$work" ERLMCP_DATA_DIR="$work/none" ERLMCP_NODE_NAME=erlmcp@127.0.0.1 ERLANG_COOKIE=secret \
		script -qec "$(printf %q "$bin/erlmcp-admin") doctor" /dev/null </dev/null >out
	grep -q "$esc\[" out
}
uses_color TERM=xterm
ok "a terminal gets color" $?
! uses_color TERM=xterm NO_COLOR=1
ok "NO_COLOR is respected" $?

echo "1..$n"
exit $failed
