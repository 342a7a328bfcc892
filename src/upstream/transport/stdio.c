/* Output that looks like a damaged response, such as pretty-printed JSON or a response without
 * an ID, fails the call that it belongs to. If that call cannot be determined, it times out.
 *
 * A read-only call whose response cannot be forwarded is retried once. */
#include "upstream/transport/stdio.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/base/alloc.h"
#include "lib/base/budget.h"
#include "lib/base/principal.h"
#include "lib/os/subprocess.h"
#include "mcp/client/client.h"
#include "upstream/config/config.h"
#include "upstream/config/variables.h"
#include "upstream/package/package.h"
#include "upstream/process/cgroup_tree.h"
#include "upstream/process/confinement.h"
#include "upstream/process/pool.h"
#include "upstream/sandbox/refusal.h"

enum {
	UNTRACKED_INPUT_MAX = 64 << 10,            /* smaller queues are not charged to users */
	USER_INPUT_MAX = SUBPROCESS_INPUT_MAX / 8, /* a quarter of what requests may fill */
};

/* An upper bound on what one user has in the input queue of a shared process. */
struct unread_input {
	uint64_t bytes;
	uint64_t end; /* value of stdio_transport.written after the user's last request */
};

struct stdio_transport {
	struct transport transport; /* must be first */
	struct transport_ops ops;
	const struct upstream *upstream;
	struct subprocess *child;
	struct package_version *version; /* that the child runs, or NULL */
	bool is_sandboxed;               /* when it started */
	int64_t started_ms;
	struct rpc_outline oversized; /* of the line that is being discarded */
	uint64_t written;             /* bytes of input so far */
	struct unread_input unread[PRINCIPAL_GROUPS];
};

static void stdio_transport_free(struct stdio_transport *stdio)
{
	package_version_release(stdio->version);
	free(stdio);
}

static void on_stdout(void *arg, const char *line, size_t len)
{
	const struct stdio_transport *stdio = arg;
	const struct mcp_incoming message = {.text = {(const uint8_t *)line, len}};

	stdio->ops.on_message(stdio->ops.arg, &message);
}

/* Discard an oversized line, but find out which call it answers. The process and its other calls
 * are not affected. */
static void on_stdout_overflow(void *arg, struct bytes_view part, bool last)
{
	struct stdio_transport *stdio = arg;
	struct rpc_outline outline;
	INPUT_SCOPE(stdio->ops.source(stdio->ops.arg));

	rpc_outline_feed(&stdio->oversized, part);
	if (!last)
		return;
	outline = stdio->oversized;
	stdio->oversized = (struct rpc_outline){0};
	stdio->ops.on_message(stdio->ops.arg, &(struct mcp_incoming){.oversized = &outline});
}

static void on_stderr(void *arg, const char *line, size_t len)
{
	const struct stdio_transport *stdio = arg;

	stdio->ops.on_stderr(stdio->ops.arg, line, len);
}

static void report_own_exit(const struct stdio_transport *stdio,
                            const struct subprocess_result *end,
                            char ret_reason[UPSTREAM_REASON_MAX])
{
	const int64_t uptime_ms = upstream_set_now_ms(stdio->upstream->set) - stdio->started_ms;
	const bool is_launchers_code = stdio->is_sandboxed && end->reason == SUBPROCESS_EXITED;
	const char *refusal = is_launchers_code ? sandbox_describe_refusal(end->code) : NULL;
	char ending[64];

	if (refusal != NULL) {
		(void)snprintf(ret_reason, UPSTREAM_REASON_MAX, "cannot start: %s", refusal);
		stdio->ops.on_exit(stdio->ops.arg, refusal);
		return;
	}
	(void)snprintf(ending, sizeof ending, "%s %d",
	               end->reason == SUBPROCESS_EXITED ? "exited with status"
	                                                : "terminated by signal",
	               end->code);
	(void)snprintf(ret_reason, UPSTREAM_REASON_MAX, "%s after %" PRId64 " ms", ending,
	               uptime_ms);
	stdio->ops.on_exit(stdio->ops.arg, ending);
}

static void on_process_exit(void *arg, const struct subprocess_result *end)
{
	struct stdio_transport *stdio = arg;
	const struct transport_ops ops = stdio->ops;
	char reason[UPSTREAM_REASON_MAX];

	if (end->reason == SUBPROCESS_OUTPUT_LIMIT)
		(void)snprintf(reason, sizeof reason, "output line exceeds the limit of %d MiB",
		               MCP_CLIENT_LINE_MAX >> 20);
	else if (end->reason == SUBPROCESS_EVICTED)
		(void)snprintf(reason, sizeof reason, "%s", PROVIDER_EVICTED_MESSAGE);
	else if (end->reason == SUBPROCESS_INPUT_LOST)
		(void)snprintf(reason, sizeof reason,
		               "killed because it stopped reading its input");
	else if (cgroup_tree_describe_kill(subprocess_pid(stdio->child), reason, sizeof reason))
		pool_account_count_memory_kill(stdio->upstream->account);
	else
		report_own_exit(stdio, end, reason);
	stdio_transport_free(stdio);
	ops.on_close(ops.arg, reason, 0);
}

/* Record a request that joins the input queue of a shared process. Returns false instead if its
 * user already has a share of unread input there. */
static bool admit_to_shared_queue(struct stdio_transport *stdio, const struct mcp_outgoing *message)
{
	const size_t queued = subprocess_input_queued(stdio->child);
	const uint64_t consumed = stdio->written - queued;
	struct unread_input *unread;
	uint64_t ahead;
	uint8_t group;

	if (queued + message->text.len <= UNTRACKED_INPUT_MAX)
		return true;
	group = stdio->ops.request_group(stdio->ops.arg, message->request_id);
	unread = &stdio->unread[group];
	ahead = unread->end > consumed ? unread->end - consumed : 0;
	unread->bytes = unread->bytes < ahead ? unread->bytes : ahead;
	if (group != 0 && unread->bytes >= USER_INPUT_MAX)
		return false;
	unread->bytes += message->text.len;
	unread->end = stdio->written + message->text.len;
	return true;
}

static bool is_within_user_share(struct stdio_transport *stdio, const struct mcp_outgoing *message)
{
	const struct budget *buffers = stdio->upstream->set->ops.buffers;
	uint8_t group;

	if (upstream_config_is_shared(stdio->upstream->config))
		return admit_to_shared_queue(stdio, message);
	group = stdio->ops.request_group(stdio->ops.arg, 0);
	subprocess_set_buffer_group(stdio->child, group);
	return group == 0 || buffers == NULL || message->text.len <= BUDGET_EXEMPT_BYTES ||
	       buffers->groups[group].held < buffers->stats.limit / 4;
}

static void write_input(struct stdio_transport *stdio, const struct mcp_outgoing *message)
{
	stdio->written += message->text.len;
	subprocess_write(stdio->child, message->text.at, message->text.len);
}

/* Requests may fill only half of the input queue. A client that outpaces a shared process then
 * fails its own calls, and responses and notifications still fit. */
static void stdio_transport_send(struct transport *transport, const struct mcp_outgoing *message)
{
	struct stdio_transport *stdio = (struct stdio_transport *)transport;

	if (message->request_id != 0 && !is_within_user_share(stdio, message))
		stdio->ops.on_request_failed(stdio->ops.arg, message->request_id,
		                             "this user has too much input that upstream processes "
		                             "have not read; retry in 1 s",
		                             true);
	else if (message->request_id != 0 &&
	         subprocess_input_queued(stdio->child) + message->text.len >
	             SUBPROCESS_INPUT_MAX / 2)
		stdio->ops.on_request_failed(stdio->ops.arg, message->request_id,
		                             "the process has too much unread input; retry later",
		                             true);
	else if (message->request_id != 0 && message->text.len > BUDGET_EXEMPT_BYTES &&
	         !budget_admits(stdio->upstream->set->ops.buffers, message->text.len,
	                        message->text.len))
		stdio->ops.on_request_failed(
		    stdio->ops.arg, message->request_id,
		    "unfinished transfers have reached the node's memory limit "
		    "(upstream_buffer_bytes_max); retry later",
		    true);
	else
		write_input(stdio, message);
}

static void stdio_transport_pause(struct transport *transport, bool pause)
{
	subprocess_pause_output(((struct stdio_transport *)transport)->child, pause);
}

static void stdio_transport_tick(struct transport *transport)
{
	(void)transport;
}

static bool stdio_transport_has_state(const struct transport *transport)
{
	(void)transport;
	return true;
}

static void stdio_transport_close(struct transport *transport)
{
	struct stdio_transport *stdio = (struct stdio_transport *)transport;

	subprocess_stop(stdio->child);
	stdio_transport_free(stdio);
}

pid_t transport_stdio_pid(const struct transport *transport)
{
	return subprocess_pid(((const struct stdio_transport *)transport)->child);
}

/* A secret in the command would not be recognized once it has been cut off. */
static void describe_failed_start(const struct upstream_config *config, const char *cause,
                                  char *reason)
{
	char *command = xstrdup(variables_as_written(config, config->argv[0]));

	upstream_redact(config, command, strlen(command) + 1);
	(void)snprintf(reason, UPSTREAM_REASON_MAX, "%.512s: %s", command, cause);
	free(command);
}

static enum status spawn(const struct upstream *up, struct instance_owner owner, char **env,
                         const struct transport_ops *ops, struct transport **ret, char *reason)
{
	static const struct transport_type type = {stdio_transport_send, stdio_transport_pause,
	                                           stdio_transport_tick, stdio_transport_has_state,
	                                           stdio_transport_close};
	char *argv[UPSTREAM_ARGS_MAX + 1];
	struct subprocess_config config = {.argv = up->config->argv,
	                                   .env = env,
	                                   .dir = up->config->cwd,
	                                   .memory_max = up->config->memory_max,
	                                   .output_max = MCP_CLIENT_LINE_MAX,
	                                   .buffers = up->set->ops.buffers,
	                                   .interactive = true,
	                                   .line_mode = true,
	                                   .lossy_stderr = true,
	                                   .watchdog = up->set->guard,
	                                   .kill_on_stall =
	                                       up->config->scope == UPSTREAM_SCOPE_CLUSTER};
	struct stdio_transport *stdio = xcalloc(1, sizeof *stdio);
	const struct subprocess_ops child = {.arg = stdio,
	                                     .on_stderr = on_stderr,
	                                     .on_stdout = on_stdout,
	                                     .on_stdout_overflow = on_stdout_overflow,
	                                     .on_exit = on_process_exit};
	char cause[SUBPROCESS_ERRMSG_MAX] = "out of memory";
	enum status st;

	*stdio = (struct stdio_transport){.transport = {&type},
	                                  .ops = *ops,
	                                  .upstream = up,
	                                  .is_sandboxed = up->config->sandbox != NULL,
	                                  .started_ms = upstream_set_now_ms(up->set)};
	stdio->version = package_acquire(up->package, argv, &owner.package);
	if (stdio->version != NULL)
		config.argv = argv;
	st = confinement_spawn(up, owner, &config, &child, &stdio->child, cause);
	if (st == ST_OK) {
		*ret = &stdio->transport;
		return ST_OK;
	}
	stdio_transport_free(stdio);
	describe_failed_start(up->config, cause, reason);
	return st;
}

enum status transport_open_stdio(const struct upstream *up, struct instance_owner owner,
                                 const struct transport_ops *ops, struct transport **ret,
                                 char *reason)
{
	char *env[UPSTREAM_ARGS_MAX + 1] = {NULL};
	enum status st;
	const char *name;
	json_t *value;
	size_t common = 0;
	size_t n;

	for (; up->config->env[common] != NULL; common++)
		env[common] = up->config->env[common];
	n = common;
	json_object_foreach (owner.user_values, name, value)
		env[n++] = xasprintf("%s=%s", name, json_string_value(value));
	st = spawn(up, owner, env, ops, ret, reason);
	while (n > common)
		free(env[--n]);
	return st;
}
