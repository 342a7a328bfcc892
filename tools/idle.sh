#!/bin/sh
# Runs a command on CPU time that nothing else wants: tools/idle.sh COMMAND...
#
# With autogroups (sched(7)), priorities only apply within a session, and Meson starts each test in
# a new one. A session leader therefore also lowers the priority of its session.
if [ "$(ps -o sid= -p $$)" -eq $$ ]; then
	{ echo 19 >/proc/self/autogroup; } 2>/dev/null
fi
if chrt --idle 0 true 2>/dev/null; then
	exec chrt --idle 0 "$@"
fi
exec nice -n 19 "$@"
