#!/bin/sh
# Checks that code outside src/replication allocates with src/lib/base/alloc.h.
cd "$(dirname "$0")/../../src" || exit 1

# A failed allocation is an error, rather than an abort, only in these places:
#   - budgets, buf and arena, whose callers must handle their limits anyway;
#   - allocations that an input can make large, which can fail while there is memory for other work;
#   - src/replication, whose tests make allocations fail;
#   - the sandbox's launcher, which runs under the limits of an upstream;
#   - objects of other libraries, which also fail for other reasons.
allowed='./cmd/admin/timeline/clock.c
./cmd/admin/timeline/incident.c
./erlang/dist/link_in.c
./erlang/dist/link_out.c
./gateway/access/rules.c
./gateway/access/selection_cache.c
./gateway/call/backlog.c
./gateway/call/result_cache.c
./gateway/catalog/subscribe.c
./gateway/frontend/peers.c
./gateway/frontend/requests.c
./gateway/placement/outbox.c
./gateway/revision/edits.c
./lib/base/alloc.h
./lib/base/arena.c
./lib/base/buf.c
./lib/base/patterns.c
./lib/control/wire.c
./lib/net/conn_limiter.c
./lib/os/async_writer.c
./lib/os/epoll_overflow.c
./lib/os/process_monitor.c
./lib/os/subprocess.c
./mcp/catalog.c
./mcp/catalog_view.c
./node/cli/node_lines.c
./node/feature/audit/usage_sums.c
./node/feature/keys/directory.c
./node/feature/pins/command.c
./telemetry/audit/recent_calls.c
./telemetry/audit/redact.c
./upstream/auth/secrets.c
./upstream/catalog/overrides.c
./upstream/config/pin_form.c
./upstream/config/secret_mask.c
./upstream/config/secret_text.c
./upstream/reload.c
./upstream/sandbox/installation.c
./upstream/sandbox/launcher_strings.c
./upstream/sandbox/sockets.c'
if grep -rlE '\b(malloc|calloc|realloc|reallocarray|strn?dup|v?asprintf)\([^)]' . |
	grep -v '^./replication/' | grep -vxF "$allowed"; then
	echo 'allocate with "lib/base/alloc.h", unless an input can make the size large' >&2
	exit 1
fi
