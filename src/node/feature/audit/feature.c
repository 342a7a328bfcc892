/* The audit log and `erlmcp-admin calls` (doc/operations/audit-log.md). gateway/audit writes the
 * records. */
#include <errno.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "config/log.h"
#include "config/units.h"
#include "gateway/audit/audit.h"
#include "gateway/audit/gaps.h"
#include "lib/base/address_range.h"
#include "lib/base/json_text.h"
#include "node/api/api.h"
#include "node/feature/audit/calls.h"
#include "node/feature/audit/search_queue.h"
#include "node/feature/list.h"
#include "node/feature/problems.h"
#include "telemetry/metrics/exposition.h"

/* What a node does when its audit log cannot be written: reject mutating calls, or drop records. */
enum audit_policy { AUDIT_REJECT, AUDIT_DROP };
static const char *const audit_policies[] = {"reject", "drop", NULL};

struct audit_settings {
	char path[CONFIG_PATH_MAX]; /* a file, "stdout", or "" */
	bool arguments;
	uint32_t on_failure; /* enum audit_policy */
	int64_t file_bytes;  /* 0 disables rotation */
	uint32_t files;
	char trusted_proxies[CONFIG_PATH_MAX]; /* addresses and CIDR ranges, or "" */
};

struct audit_state {
	bool has_file; /* records go to a regular file, from which they can be read back */
	struct search_queue searches;
};

#define FIELD(name) offsetof(struct audit_settings, name)

/* clang-format off */
static const struct config_key keys[] = {
	{ .name = "audit_log", .type = CONFIG_STRING, .offset = FIELD(path), .max = CONFIG_PATH_MAX,
	  .env = "ERLMCP_AUDIT_LOG",
	  .help = "File that receives one JSON line per MCP call or denial, or stdout (doc/operations/audit-log.md). Set it on every member. The node fails to start if it cannot create the file. Default: none." },
	{ .name = "audit_log_arguments", .type = CONFIG_BOOL, .offset = FIELD(arguments),
	  .default_value = "false", .env = "ERLMCP_AUDIT_LOG_ARGUMENTS",
	  .help = "If true, audit records include the arguments of calls, shortened and with recognizable secrets redacted." },
	{ .name = "audit_log_on_failure", .type = CONFIG_ENUM, .offset = FIELD(on_failure),
	  .choices = audit_policies, .default_value = "reject", .env = "ERLMCP_AUDIT_LOG_ON_FAILURE",
	  .help = "What a node does while its audit log is full or too slow. reject: reject mutating calls, so that none runs without a record. drop: keep serving, and drop records once the backlog is full. Both raise an alarm. reject also limits the mutating calls of a user who would rotate away their own records." },
	{ .name = "audit_log_file_bytes", .type = CONFIG_SIZE, .offset = FIELD(file_bytes),
	  .min = 0, .max = (int64_t)KIBI * GIBI, .default_value = "100M", .env = "ERLMCP_AUDIT_LOG_FILE_BYTES",
	  .help = "Size at which the audit log is rotated. 0 leaves rotation to a tool such as logrotate." },
	{ .name = "audit_log_files", .type = CONFIG_INT, .offset = FIELD(files), .min = 1,
	  .max = 1000, .default_value = "10", .env = "ERLMCP_AUDIT_LOG_FILES", .unit = "files",
	  .help = "Number of rotated audit logs to keep. Older ones are deleted." },
	{ .name = "http_trusted_proxies", .type = CONFIG_STRING, .offset = FIELD(trusted_proxies),
	  .max = CONFIG_PATH_MAX, .env = "ERLMCP_HTTP_TRUSTED_PROXIES",
	  .help = "Comma-separated addresses and CIDR ranges of load balancers whose X-Forwarded-For header gives the client address for audit records and the per-address limits of sign-in. It grants no access. A change in erlmcp.env needs no restart. Default: none." },
	{0},
};
/* clang-format on */

/* The node creates the file, so it need not exist. It also creates its own directories first. */
static void validate_audit(json_t *list, const struct node_config *config, const void *settings)
{
	const struct audit_settings *audit = settings;
	const struct config_problems file = {
	    list, "audit_log", audit->path,
	    "use a directory that exists and that the node's user can write to"};
	const struct config_problems directory = {list, "audit_log", audit->path,
	                                          "name a file in it"};
	const struct config_problems proxies = {list, "http_trusted_proxies", NULL,
	                                        "write a list such as 10.0.0.5,192.168.0.0/16"};
	char message[CONFIG_MESSAGE_MAX];
	struct address_ranges ranges;
	char path[CONFIG_PATH_MAX];
	struct stat info;
	const char *dir;

	if (!address_ranges_parse(audit->trusted_proxies, &ranges))
		config_problems_add(&proxies, PROBLEM_ERROR, 0,
		                    "http_trusted_proxies has an invalid address, or too many");
	if (audit->path[0] == '\0' || strcmp(audit->path, "stdout") == 0 ||
	    strcmp(audit->path, "-") == 0)
		return;
	if (stat(audit->path, &info) == 0 && S_ISDIR(info.st_mode)) {
		config_problems_add(&directory, PROBLEM_ERROR, 0, "audit_log is a directory");
		return;
	}
	if (access(audit->path, W_OK) == 0)
		return;
	memcpy(path, audit->path, sizeof path);
	dir = dirname(path);
	if (errno == ENOENT && (strcmp(dir, config->data_dir) == 0 ||
	                        strcmp(dir, config->log_dir) == 0 || access(dir, W_OK) == 0))
		return;
	(void)snprintf(message, sizeof message, "audit_log cannot be written: %s", strerror(errno));
	config_problems_add(&file, PROBLEM_UNRESOLVED, 0, message);
}

static bool is_regular_file(const char *path)
{
	struct stat file;

	return strcmp(path, "stdout") != 0 && strcmp(path, "-") != 0 && stat(path, &file) == 0 &&
	       S_ISREG(file.st_mode);
}

static enum status start_audit(struct feature_context *self)
{
	const struct audit_settings *settings = self->settings;
	struct audit_config config = {.path = settings->path,
	                              .file_bytes = (uint64_t)settings->file_bytes,
	                              .files = settings->files,
	                              .arguments = settings->arguments,
	                              .reject = settings->on_failure == AUDIT_REJECT};
	struct audit_state *state = self->state;
	enum status st = ST_INVALID;
	char error[512];

	if (!address_ranges_parse(settings->trusted_proxies, &config.trusted_proxies))
		(void)snprintf(error, sizeof error,
		               "http_trusted_proxies must list at most %d IP addresses or ranges, "
		               "such as 10.0.0.5,192.168.0.0/16",
		               ADDRESS_RANGES_MAX);
	else
		st = gateway_configure_audit(self->host->gateway, &config, error, sizeof error);
	state->has_file = is_regular_file(settings->path);
	if (st == ST_OK && state->has_file)
		gateway_recall_failures(self->host->gateway);
	if (st == ST_OK)
		return ST_OK;
	log_line(self->host->log, LOG_ERROR, "Cannot set up the audit log: %s", error);
	return ST_IO;
}

static void write_records_dropped(struct exposition *x)
{
	const struct gateway *gateway = feature_context(&audit_feature)->host->gateway;

	exposition_write_value(
	    x, NULL, NULL, gateway == NULL ? 0 : (double)gateway_dropped_audit_records(gateway));
}

/* clang-format off */
static const struct metric metrics[] = {
	FEATURE_METRIC(COUNTER, "erlmcp_audit_records_dropped_total", "", "",
		"Records that were not written to the audit log, because it could not keep up or because of a flood of denials.",
		write_records_dropped),
	{0},
};
/* clang-format on */

static void find_recent_calls(void *arg, const json_t *filter, struct buf *b)
{
	struct gateway *gateway = feature_context(&audit_feature)->host->gateway;

	(void)arg;
	if (gateway != NULL)
		gateway_report_recent_calls(gateway, filter, b);
}

/* Takes ownership of filter. */
static void start_search(struct api_call *call, search_fn search, json_t *filter)
{
	const struct feature_context *self = feature_context(&audit_feature);
	const struct audit_settings *settings = self->settings;
	struct audit_state *state = self->state;
	const struct search_request request = {.gateway = self->host->gateway,
	                                       .node = self->host->config->node_name,
	                                       .path = state->has_file ? settings->path : "",
	                                       .old_files = settings->files};

	search_queue_add(&state->searches, call, search, &request, filter);
}

static void api_recent_calls(struct api_host *host, struct api_call *call)
{
	json_t *filter = api_parse_filter(call);

	(void)host;
	if (json_get_bool(filter, "files")) {
		start_search(call, search_calls, filter);
	} else if (filter != NULL) {
		json_decref(filter);
		api_reply_with_matches(call, find_recent_calls);
	}
}

static void api_usage(struct api_host *host, struct api_call *call)
{
	json_t *filter = api_parse_filter(call);

	(void)host;
	if (filter != NULL)
		start_search(call, search_usage, filter);
}

/* A call of erlmcp_calls:names/0 that waits for the HTTP thread. */
struct names_query {
	struct frontend_query query;
	struct api_call *call;
};

static void on_names(struct frontend_query *query, const struct frontend_reply *reply)
{
	struct api_call *call = CONTAINER_OF(query, struct names_query, query)->call;
	struct arena *arena = &call->arena;

	if (reply->st == ST_OK)
		api_reply(call, term_tuple2(arena, term_atom(arena, "ok"),
		                            term_binary(arena, reply->body.at, reply->body.len)));
	else
		api_error(call, term_atom(arena, "unavailable"));
}

static void api_names(struct api_host *host, struct api_call *call)
{
	struct names_query *pending = arena_alloc(&call->arena, sizeof *pending);

	(void)host;
	if (pending == NULL) {
		api_reply(call, NULL);
		return;
	}
	*pending = (struct names_query){
	    .query = {.on_reply = on_names, .timeout_us = (int64_t)SEARCH_TIME_MAX_MS * 1000},
	    .call = call};
	frontend_send_query(feature_context(&audit_feature)->host->frontend, &pending->query,
	                    TO_FRONTEND_LIST_NAMES, NULL, 0);
}

/* clang-format off */
static const struct api_entry functions[] = {
    {"erlmcp_calls", "recent", 1, "Filter", .handler = api_recent_calls,
     .doc = "Returns {ok, Text} with this node's recent audit records in JSON Lines format. Filter is a binary with a JSON object.",
     .details = "Used by `erlmcp-admin calls`.",
     .example = "erlmcp_calls:recent(<<\"{}\">>)."},
    {"erlmcp_calls", "usage", 1, "Filter", .handler = api_usage,
     .doc = "Returns {ok, Text} with this node's call counts as JSON.",
     .details = "Used by `erlmcp-admin usage`.",
     .example = "erlmcp_calls:usage(<<\"{}\">>)."},
    {"erlmcp_calls", "names", 0, "", .handler = api_names,
     .doc = "Returns {ok, Text} with the names by which clients know this node's tools, as JSON.",
     .details = "Used by `erlmcp-admin calls --tool`.",
     .example = "erlmcp_calls:names()."},
    {0},
};
/* clang-format on */

const struct feature audit_feature = {
    .settings = {.keys = keys, .size = sizeof(struct audit_settings)},
    .metrics = metrics,
    .functions = functions,
    .commands = calls_commands,
    .state_size = sizeof(struct audit_state),
    .validate = validate_audit,
    .start = start_audit,
};
