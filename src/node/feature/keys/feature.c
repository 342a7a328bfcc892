/* API keys and blocked users (doc/guides/authentication.md). gateway/auth enforces them.
 *
 * A key is not expiring if it has expired, its user is blocked, or it has been replaced: its
 * user has a newer key with more than 14 days left, and has not used the old one since that was
 * created, or for eight days. Each node records a key's use once an hour, so a replaced key
 * that is still in use is expiring again within an hour.
 *
 * A block covers every name of the account. It does not stop an instance that only a
 * subscription has started for a JWT access token, if its user has neither signed in nor called
 * an upstream on that node since the node started. Until the members have agreed on the time, a
 * credential that can expire gets status 503. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/control/server.h"
#include "node/api/api_state.h"
#include "node/api/host.h"
#include "node/api/registry.h"
#include "node/feature/keys/commands.h"
#include "node/feature/keys/directory.h"
#include "node/feature/keys/functions.h"
#include "node/feature/list.h"
#include "telemetry/metrics/exposition.h"
#include "telemetry/metrics/metrics_table.h"

struct key_settings {
	bool enabled;
};

#define FIELD(name) offsetof(struct key_settings, name)

/* clang-format off */
static const struct config_key keys[] = {
	{ .name = "mcp_api_keys", .type = CONFIG_BOOL, .offset = FIELD(enabled),
	  .default_value = "false", .env = "ERLMCP_MCP_API_KEYS",
	  .help = "If true, accept the keys made by `erlmcp-admin key create`, and require a credential from every MCP client, including local ones (doc/guides/authentication.md). Set it on every node." },
	{0},
};
/* clang-format on */

static enum status start_keys(struct feature_context *self)
{
	const struct key_settings *settings = self->settings;

	self->host->gateway_config.api_keys = settings->enabled;
	return ST_OK;
}

/* A control request that is waiting for the result of its function. */
struct auth_request {
	struct control_server *control;
	uint64_t id;
	bool creates_ignored_key;
};

static void on_auth_result(void *arg, bool ok, const struct term *value)
{
	struct auth_request *request = arg;
	AUTO_BUF text = buf_with_limit(API_MEMORY_MAX);
	AUTO_BUF other = buf_with_limit(API_MEMORY_MAX);

	if (api_describe_result(ok, value, &text)) {
		if (request->creates_ignored_key)
			buf_printf(&other,
			           "warning: this node ignores API keys: set mcp_api_keys to "
			           "true on every node\n");
		control_reply(request->control, request->id, CLI_OK, &text, &other);
	} else {
		control_reply(request->control, request->id, CLI_FAILED, &other, &text);
	}
	free(request);
}

/* Handle `auth FUNCTION [ARGUMENT [OPTION VALUE]...]` by calling erlmcp_auth:FUNCTION. */
static void on_auth(struct feature_context *self, uint64_t id, const char *const *args,
                    size_t n_args)
{
	const struct key_settings *settings = self->settings;
	const unsigned arity = n_args > 2 ? 2 : n_args == 2;
	const struct api_entry *entry =
	    n_args == 0 ? NULL : api_find("erlmcp_auth", args[0], arity);
	struct auth_request *request = NULL;
	struct api_caller caller = {.node = ""};
	AUTO_ARENA arena = {0};
	struct api_map_builder options = {.arena = &arena};
	const struct term *terms[2] = {NULL, NULL};

	arena_init(&arena, API_MEMORY_MAX);
	if (n_args > 1)
		terms[0] = term_binary(&arena, args[1], strlen(args[1]));
	for (size_t i = 2; i + 1 < n_args && options.n < API_MAP_FIELDS_MAX; i += 2)
		api_map_add(&options, args[i],
		            term_binary(&arena, args[i + 1], strlen(args[i + 1])));
	terms[1] = api_map_build(&options);
	if (entry != NULL && terms[1] != NULL && !arena.failed)
		request = xmalloc(sizeof *request);
	if (request == NULL) {
		control_reply_text(self->host->control, id, CLI_FAILED, "",
		                   "unknown key or user command\n");
	} else {
		*request = (struct auth_request){self->host->control, id,
		                                 !settings->enabled &&
		                                     strcmp(entry->function, "create_key") == 0};
		control_get_operator(self->host->control, caller.operator_name,
		                     sizeof caller.operator_name);
		api_call(self->host->api, entry, terms, &caller, on_auth_result, request);
	}
}

/* A worker counts the expiring keys in a copy of the local replica, which needs no quorum. */
struct expiry_count {
	size_t latest;
	int64_t fresh_until_us;
	json_t *waiting; /* IDs of control requests; NULL unless the worker has the fields below */
	struct directory directory;
	int64_t now_ms;
	size_t result;
};

static void count_on_worker(void *arg)
{
	const struct feature_context *self = arg;
	struct expiry_count *count = self->state;
	json_auto_t *expiring = directory_find_expiring_keys(&count->directory, count->now_ms);

	count->result = json_object_size(expiring);
}

static void on_counted(void *arg)
{
	const struct feature_context *self = arg;
	struct expiry_count *count = self->state;
	json_auto_t *waiting = count->waiting;
	char text[32];
	json_t *id;
	size_t i;

	directory_close(&count->directory);
	count->waiting = NULL;
	count->latest = count->result;
	(void)snprintf(text, sizeof text, "%zu", count->latest);
	json_array_foreach (waiting, i, id)
		control_reply_text(self->host->control, (uint64_t)json_integer_value(id), CLI_OK,
		                   text, "");
}

/* Returns whether a count is in progress afterward. */
static bool start_count(struct feature_context *self)
{
	const struct api_host *api = self->host->api;
	struct expiry_count *count = self->state;

	if (count->waiting != NULL)
		return true;
	count->now_ms = api->ops->wall_ms(api->arg);
	if (api->closed ||
	    directory_open_keys(&count->directory, state_store(api->state)) != ST_OK ||
	    loop_queue_work(api->loop, count_on_worker, on_counted, self) != ST_OK) {
		directory_close(&count->directory);
		return false;
	}
	count->waiting = json_array();
	return true;
}

/* Handle `count-expiring-keys`, which `erlmcp-admin doctor` sends. */
static void on_count_expiring_keys(struct feature_context *self, uint64_t id,
                                   const char *const *args, size_t n_args)
{
	struct expiry_count *count = self->state;

	(void)args;
	(void)n_args;
	if (start_count(self))
		(void)json_array_append_new(count->waiting, json_integer((json_int_t)id));
	else
		control_reply_text(self->host->control, id, CLI_FAILED, "",
		                   "cannot count the keys: out of memory\n");
}

static const struct feature_control controls[] = {
    {"auth", on_auth}, {"count-expiring-keys", on_count_expiring_keys}, {0}};

/* A scrape starts the count for the next one. Scrapes need no credential, so the rate is limited.
 */
static void write_expiring_keys(struct exposition *x)
{
	enum { FRESH_US = 3 * 1000 * 1000 };
	struct feature_context *self = feature_context(&keys_feature);
	struct expiry_count *count = self->state;
	const struct api_host *api = self->host->api;
	const int64_t now_us = api->ops->now_us(api->arg);

	if (now_us >= count->fresh_until_us && start_count(self))
		count->fresh_until_us = now_us + FRESH_US;
	exposition_write_value(x, NULL, NULL, (double)count->latest);
}

/* clang-format off */
static const struct metric metrics[] = {
	FEATURE_METRIC(GAUGE, "erlmcp_api_keys_expiring", "", "",
		"API keys in the cluster that are in use and expire soon, as of the previous scrape. `erlmcp-admin key list` shows them as expiring.",
		write_expiring_keys),
	{0},
};
/* clang-format on */

const struct feature keys_feature = {
    .settings = {.keys = keys, .size = sizeof(struct key_settings)},
    .metrics = metrics,
    .functions = key_functions,
    .commands = key_commands,
    .controls = controls,
    .state_size = sizeof(struct expiry_count),
    .start = start_keys,
};
