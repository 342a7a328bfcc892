#!/bin/sh
# notebook_server.py for systems that have only BusyBox. `save` appends a word to a file in its home,
# and `load` returns the words on one line.

while read -r request; do
	id=$(echo "$request" | sed -n 's/.*"id":\([0-9][0-9]*\).*/\1/p')
	text=
	case $request in
	*'"initialize"'*)
		result='{"protocolVersion":"2025-11-25","capabilities":{"tools":{}},"serverInfo":{"name":"notebook","version":"1"}}'
		;;
	*'"tools/list"'*)
		result='{"tools":[{"name":"save","inputSchema":{"type":"object"}},{"name":"load","inputSchema":{"type":"object"},"annotations":{"readOnlyHint":true}}]}'
		;;
	*'"save"'*) text="saved $(echo "$request" | sed 's/.*"line": *"\([^"]*\)".*/\1/' | tee -a "$HOME/notes")" ;;
	*'"load"'*) text="loaded $(tr '\n' ' ' <"$HOME/notes")" ;;
	*) result='{}' ;;
	esac
	[ -z "$text" ] || result='{"content":[{"type":"text","text":"'$text'"}]}'
	[ -z "$id" ] || printf '{"jsonrpc":"2.0","id":%s,"result":%s}\n' "$id" "$result"
done
