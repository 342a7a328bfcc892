#!/usr/bin/env bash
# A stdio server that leaves everything to a program on this host: relay_server.sh PORT STDERR_PORT
#
# It starts much faster than an interpreter, and fails when its input or either connection ends.
exec 3<>"/dev/tcp/127.0.0.1/$1" 4<"/dev/tcp/127.0.0.1/$2" || exit 1
cat <&0 >&3 &
cat <&3 &
cat <&4 >&2 &
wait -n
exit 1
