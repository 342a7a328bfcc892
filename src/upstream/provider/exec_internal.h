/* Private definitions of the exec provider, shared by exec_config.c, which parses the tools file,
 * and exec.c, which runs commands. */
#ifndef UPSTREAM_PROVIDER_EXEC_INTERNAL_H
#define UPSTREAM_PROVIDER_EXEC_INTERNAL_H

#include "upstream/provider/exec_config.h"
#include "upstream/provider/provider.h"

enum { EXEC_ARGS_MAX = 64 }; /* maximum argv elements, and environment variables, per command */

/* One entry of the tools file: a command to run or a text template. Unless marked as owned, strings
 * are borrowed from the provider. */
struct exec_entry {
	struct exec_entry *next;
	char *argv[EXEC_ARGS_MAX + 1]; /* may contain {{name}} placeholders */
	char *env[EXEC_ARGS_MAX + 1];  /* owned NAME=value strings */
	const char *text;              /* if set, returned instead of running a command */
	const char *dir;               /* working directory, or NULL to inherit the node's */
	int64_t timeout_ms;
	uint64_t memory_limit;
	bool may_request_input;
};

/* Provider that executes calls by running the commands configured in the tools file. */
struct exec_provider {
	struct provider provider; /* must be first: exec_start_call() casts from it */
	struct uv_loop_s *loop;
	struct budget *buffers;     /* borrowed; may be NULL */
	json_t *files;              /* parsed files that hold the entries' strings; owned */
	char *dir;                  /* directory of the tools file; owned */
	const char *instructions;   /* from the tools file; may be NULL */
	struct exec_entry *entries; /* linked list; owned */
};

/* Start a call by spawning its entry's command, or complete it immediately if the entry is a text
 * template. Implements provider.start. */
void exec_start_call(struct provider *provider, struct call *c);

/* Cancel a running call and terminate its subprocess. Implements provider.cancel. */
void exec_cancel_call(struct provider *provider, struct call *c);

#endif
