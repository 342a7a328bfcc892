#!/bin/sh
# Checks that the code of the HTTP thread reaches files only through src/lib/os/path_io.h.
cd "$(dirname "$0")/../../src" || exit 1

calls='f?open|openat|opendir|scandir|glob|l?stat|fstatat|statv?fs|access|faccessat|realpath|readlink'
calls="$calls|mkdir|unlink|rename|posix_spawnp?|uv_spawn|getpwnam|getpwuid|getgrnam|getgrgid|getaddrinfo"
calls="$calls|[A-Za-z0-9_]*(json|STORE)_load_file|BIO_new_file|uv_queue_work|uv_getaddrinfo|uv_fs_[a-z]+"

other_processes='upstream/sandbox/|upstream/package/(contents|download_cache|engines|pruning|store)\.c|node/feature/pins/command\.c'
other_processes="$other_processes|upstream/config/import\.c|node/feature/homes/commands\.c"
at_startup='gateway/(audit/log|auth/resource_server)\.c|node/feature/(audit|quarantine|secrets)/feature\.c'
system_paths='upstream/process/(cgroup_tree|confinement)\.c|lib/http/io/client\.c'
on_helpers='upstream/(auth/write_paths|process/(homes|hung_paths|path_warnings))\.c'
on_workers='upstream/(home_disk|packs)\.c|node/feature/homes/entries\.c'

if grep -rnE --include='*.c' "(^|[^A-Za-z0-9_>.])($calls)\([^)]" \
	auth gateway lib/http lib/web mcp node/feature telemetry upstream |
	grep -vE "^($other_processes|$at_startup|$system_paths|$on_helpers|$on_workers)"; then
	echo 'this can block the HTTP thread or libuv workers: use lib/os/path_io.h or regular_file.h' >&2
	exit 1
fi
