#!/bin/sh
# Checks that no code gets around the rules of src/lib/base/json.h, or the typed settings of
# src/upstream/config/config.h.
cd "$(dirname "$0")/../../src" || exit 1
status=0

if grep -rn 'include <jansson' . | grep -v '^./lib/base/json.h:'; then
	echo 'include "lib/base/json.h" instead, whose accessors reject opaque values' >&2
	status=1
fi

# These files handle only fully decoded values, except for the one that implements opaque values.
allowed='./mcp/payload.c
./auth/vault/personal_secret.c
./erlang/term/term_json.c
./gateway/revision/access_diff.c
./gateway/revision/change.c
./mcp/schema.c
./mcp/schema_rules.c
./upstream/config/user_values.c
./upstream/provider/limit_error.c'
if grep -rlE '\bjson_(typeof|v?unpack(_ex)?)\(' . | grep -vxF "$allowed"; then
	echo 'json_typeof() and json_unpack() take an opaque value for a string: use payload_type() or json_opt_str()' >&2
	status=1
fi

# These files only compare, hash or mask an entry as a whole.
allowed='./upstream/catalog/catalog.c
./upstream/instance/remote_session.c
./upstream/reload.c
./upstream/trial.c'
if grep -rlE 'config(->|\.)entry\b' . | grep -v '^./upstream/config/' | grep -vxF "$allowed" ||
	grep -rnE 'config(->|\.)entry, "|\bpins_of\(' . | grep -v '^./upstream/config/'; then
	echo "only upstream/config may look into a server's entry: add a field to struct upstream_config" >&2
	status=1
fi

if grep -L json_abort_when_out_of_memory cmd/*/main.c | grep -v epmd; then
	echo 'a program that uses JSON must call json_abort_when_out_of_memory()' >&2
	status=1
fi
exit "$status"
