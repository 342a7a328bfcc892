#!/bin/sh
# Prints facts about a host for `erlmcp init --run`, one per line, and changes nothing. It arrives
# over SSH, and also runs without erlmcp or without root, so that all obstacles appear at once.
#
#     init-survey.sh                          the packages, the node and the installed files
#     init-survey.sh programs PATH PROGRAM... those that the node's user cannot run or read
#     init-survey.sh settings FILE            checksums of the parts of an erlmcp.env
set -uf
PATH=$PATH:/usr/sbin:/sbin
SETTINGS=/etc/erlmcp/erlmcp.env

checksum() { md5sum | cut -d ' ' -f 1; }

survey_settings() {
	settings=$(grep -Ev '^[[:space:]]*(#|$)' "$1")
	member_lists='^[[:space:]]*ERLMCP_(SEED_NODES|MCP_ALLOWED_HOSTS|HTTP_TRUSTED_PROXIES)='
	echo "all-settings $(echo "$settings" | checksum)"
	echo "seeds $(echo "$settings" | grep '^[[:space:]]*ERLMCP_SEED_NODES=' | checksum)"
	echo "other-settings $(echo "$settings" | grep -Ev "$member_lists" | checksum)"
}

survey_programs() {
	search_path=$1
	shift
	as_node=
	if [ "$(id -u)" = 0 ] && id erlmcp >/dev/null 2>&1; then as_node='runuser -u erlmcp --'; fi
	cd / || exit 1
	for program; do
		# shellcheck disable=SC2016
		$as_node sh -c 'PATH=$1; case $2 in /*) [ -r "$2" ] || [ -x "$2" ] ;; *) command -v -- "$2" ;; esac' \
			sh "$search_path" "$program" >/dev/null </dev/null || printf 'lacks-program %s\n' "$program"
	done
}

survey_node() {
	command -v haproxy >/dev/null && echo haproxy
	[ -x /opt/erlmcp/scripts/install-files.sh ] && [ -d /etc/erlmcp ] || return 0
	echo "version $(/opt/erlmcp/bin/erlmcp version)"
	systemctl --quiet is-active erlmcp && echo active
	systemctl --quiet is-enabled erlmcp && echo enabled
	[ -r $SETTINGS ] || return 0
	sed -n 's/^ERLMCP_NODE_NAME=/node /p' $SETTINGS | tr -d "\"'"
	data=$(sed -n 's/^ERLMCP_DATA_DIR=//p' $SETTINGS | tail -n 1 | tr -d "\"'")
	[ ! -e "${data:-/var/lib/erlmcp}/identity" ] || echo data
	survey_settings $SETTINGS
	[ ! -e /etc/erlmcp/.installed ] || sed 's/^/installed /' /etc/erlmcp/.installed
	find /etc/erlmcp /etc/haproxy -type f 2>/dev/null | while IFS= read -r file; do
		echo "actual $file $(checksum <"$file")"
		echo "modified $file $(stat -c %Y "$file")"
	done
}

case ${1:-} in
programs) shift && survey_programs "$@" ;;
settings) survey_settings "$2" ;;
*) survey_node ;;
esac
echo complete
