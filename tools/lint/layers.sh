#!/bin/sh
# Checks the layering of src/ and sim/:
#   - a module includes only the modules that tools/lint/layers.txt lists for it;
#   - the diagram in doc/internals/architecture.md has the same modules, in a compatible order;
#   - libuv and libraft headers are included only by the modules that wrap those libraries;
#   - sans-I/O modules include no system header for sockets, files, threads or clocks, so that a
#     simulator run depends only on its seed;
#   - every directory of test/unit is named after the one that it tests.
set -eu
cd "$(dirname "$0")/../.."
for directory in $(tools/files.sh 'test/unit/*' | sed 's|^test/unit/||; s|/[^/]*$||' | sort -u); do
	[ -d "src/$directory" ] || [ -d "$directory" ] || [ -d "test/support/$directory" ] || {
		echo "test/unit/$directory: there is no src/$directory"
		exit 1
	}
done
# shellcheck disable=SC2046 # file names contain no spaces
exec awk '
# Ranks the modules of the diagram from the bottom left. A row is "group | names", in which "." is
# the directory of the group itself, "prefix/{a b}" is expanded, and an empty group continues a row.
function read_diagram(    line, group, row, column, prefix, name, word, n, i) {
	while ((getline line < "doc/internals/architecture.md") > 0) {
		if (line !~ /^[a-z ][a-z ]* [|] /)
			continue
		n = split(line, word, " ")
		if (word[1] != "|") {
			group = word[1]
			row++
		}
		for (i = word[1] == "|" ? 2 : 3; i <= n; i++) {
			name = word[i]
			if (match(name, /[{]/)) {
				prefix = substr(name, 1, RSTART - 1)
				name = substr(name, RSTART + 1)
			}
			name = prefix name
			if (sub(/[}]$/, "", name))
				prefix = ""
			rank[name == "." ? group : group "/" name] = ++column - 1000 * row
		}
	}
}
function report_diagram(text) {
	print "doc/internals/architecture.md: " text
	failed = 1
}
BEGIN {
	read_diagram()
	while ((getline line < "tools/lint/layers.txt") > 0) {
		n = split(line, word, /[: ]+/)
		for (i = 1; i <= n; i++) {
			allowed[word[1], word[i]] = 1
			if (word[1] ~ /^sim/ || word[i] == "")
				continue
			if (!(word[i] in rank))
				report_diagram(word[i] " is missing")
			else if ((word[1] in rank) && rank[word[i]] > rank[word[1]])
				report_diagram(word[1] " uses " word[i] ", which comes after it")
		}
	}
	for (name in rank)
		if (!((name, name) in allowed))
			report_diagram(name " is not a module")
	sans_io = "^(lib/(base|http|web)|erlang/(term|eval|dist)|replication/(cluster|store|replica|table)|" \
		"telemetry/(metrics|audit)|mcp|mcp/(client|bridge)|auth/.*|sim|sim/lin)$"
	uses_libuv = "^(lib/(os|net|http/io|control)|erlang/(epmd|net))$"
	io_header = "^<(sys/(socket|epoll|timerfd|time|un|stat|file|wait)|netinet/.*|arpa/.*|unistd|" \
		"fcntl|pthread|signal|poll|netdb|dirent|syslog|time)[.]h>$"
	# The entry points of the simulator, and the parsing of addresses and dates, which needs their types.
	exempt = "^(sim/(main|run|lin/lin_main)|src/lib/base/(address|calendar))[.][ch]$"
}
function report(text) {
	print FILENAME ":" FNR ": " text
	failed = 1
}
# Returns the innermost module that contains the path.
function module_of(path) {
	sub(/^src\//, "", path)
	while (sub(/\/[^\/]*$/, "", path))
		if ((path, path) in allowed)
			break
	return path == "lin" ? "sim/lin" : path
}
function is_forbidden_library(header) {
	if (header ~ /^<uv[.\/]/)
		return module !~ uses_libuv
	if (header == "<raft/uv.h>")
		return FILENAME !~ /^src\/replication\/consensus\/storage[a-z_]*[.]c$/
	if (header ~ /^<raft[.\/]/)
		return module != "replication/consensus" && module != "sim"
	return 0
}
FNR == 1 { module = module_of(FILENAME) }
/^#[ \t]*include "[a-z_]+\// {
	split($0, part, "\"")
	if (!((module, module_of(part[2])) in allowed))
		report(module " must not include " module_of(part[2]))
}
/^#[ \t]*include "[^\/]*"/ { report("include headers by module: \"module/file.h\"") }
/^#[ \t]*include </ {
	if (is_forbidden_library($2))
		report(module " must not include " $2)
	if (module ~ sans_io && $2 ~ io_header && FILENAME !~ exempt)
		report(module " performs no I/O and must not include " $2)
}
END { exit failed }' $(tools/files.sh 'src/*.c' 'src/*.h' 'sim/*.c' 'sim/*.h')
