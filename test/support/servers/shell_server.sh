#!/bin/sh
# A stdio MCP server for systems that have only BusyBox. Its tool `run` returns the output of a shell
# command on one line. The command cannot contain characters that JSON escapes.

while read -r line; do
	id=$(echo "$line" | sed -n 's/.*"id":\([0-9][0-9]*\).*/\1/p')
	case $line in
	*'"initialize"'*)
		result='{"protocolVersion":"2025-11-25","capabilities":{"tools":{}},"serverInfo":{"name":"shell","version":"1"}}'
		;;
	*'"tools/list"'*)
		result='{"tools":[{"name":"run","inputSchema":{"type":"object"},"annotations":{"readOnlyHint":true}}]}'
		;;
	*'"tools/call"'*)
		output=$(echo "$line" | sed 's/.*"command": *"\([^"]*\)".*/\1/' | sh 2>&1 | tr '\\\n\t"' ' ')
		result='{"content":[{"type":"text","text":"'${output% }'"}]}'
		;;
	*) result='{}' ;;
	esac
	[ -z "$id" ] || printf '{"jsonrpc":"2.0","id":%s,"result":%s}\n' "$id" "$result"
done
