/* Access rules (doc/guides/access-control.md). gateway/access loads and enforces them. */
#include <stdio.h>
#include <string.h>

#include "gateway/access/rules.h"
#include "lib/base/text.h"
#include "lib/control/server.h"
#include "node/feature/access/can_i.h"
#include "node/feature/list.h"
#include "node/feature/problems.h"
#include "upstream/provider/jsonc.h"

struct access_settings {
	char rules_file[CONFIG_PATH_MAX]; /* access rules, or "" */
	bool files_seed_only;
};

#define FIELD(name) offsetof(struct access_settings, name)

/* clang-format off */
static const struct config_key keys[] = {
	{ .name = "mcp_rules_file", .type = CONFIG_STRING, .offset = FIELD(rules_file),
	  .max = CONFIG_PATH_MAX, .env = "ERLMCP_MCP_RULES_FILE",
	  .help = "File of access rules that grant users, groups and scopes the use of upstreams, tools, prompts and resources, and the operator role (doc/guides/access-control.md). Everything else is denied. Once the cluster has a revision, edits need `erlmcp-admin apply` (doc/operations/revisions.md). If it is missing or invalid at startup, a node without a revision denies everything and raises an alarm. Default: none, which lets every accepted client use all upstreams." },
	{ .name = "mcp_files_seed_only", .type = CONFIG_BOOL, .offset = FIELD(files_seed_only),
	  .default_value = "false", .env = "ERLMCP_MCP_FILES_SEED_ONLY",
	  .help = "Whether to expect mcp_servers_file and mcp_rules_file to differ from the revision in force during a rollout. Set this if a deployment tool installs the files, restarts the nodes and then runs `erlmcp-admin apply`, as the Helm chart does. An edit then raises the edit_not_applied alarm after five minutes instead of at once, and an upstream that the file changes or removes does not hold back the rollout. Despite its name, this setting does not affect when edits take effect." },
	{0},
};
/* clang-format on */

_Static_assert((int)ACCESS_ERROR_MAX <= (int)CONFIG_MESSAGE_MAX, "a message fits the parser's");

static enum status load_rules(json_t *file, char *message)
{
	struct access_rules *rules = NULL;
	const enum status st = access_rules_parse(file, &rules, message);

	access_rules_free(rules);
	return st;
}

static enum status load_rule(void *arg, json_t *value, char *message)
{
	json_auto_t *file = json_pack("{s:[O]}", "rules", value);
	const enum status st = load_rules(file, message);

	(void)arg;
	if (st != ST_OK)
		config_problems_strip_prefix(message, "rule 1: ");
	return st;
}

static void check_rules(json_t *list, const char *rules_file)
{
	const struct config_problems p = {list, "mcp_rules_file", rules_file,
	                                  "see doc/guides/access-control.md"};
	char message[CONFIG_MESSAGE_MAX];
	json_auto_t *file = jsonc_load_without_base(p.file, message, sizeof message);
	char label[CONFIG_LABEL_MAX];
	struct config_entry entry = {.label = label, .load = load_rule};
	size_t i;

	if (file == NULL ||
	    (load_rules(file, message) != ST_OK && !text_starts_with(message, "rule ")))
		config_problems_add_for_file(&p, message);
	json_array_foreach (json_object_get(file, "rules"), i, entry.value) {
		json_auto_t *path = json_pack("[s, I]", "rules", (json_int_t)i);

		(void)snprintf(label, sizeof label, "rule %zu", i + 1);
		entry.path = path;
		config_problems_check_entry(&p, &entry);
	}
}

static void validate_access(json_t *list, const struct node_config *config, const void *settings)
{
	const struct access_settings *access = settings;

	(void)config;
	if (access->rules_file[0] != '\0')
		check_rules(list, access->rules_file);
}

static enum status start_access(struct feature_context *self)
{
	const struct access_settings *settings = self->settings;

	self->host->gateway_config.rules_file = settings->rules_file;
	self->host->gateway_config.files_seed_only = settings->files_seed_only;
	return ST_OK;
}

static void respond_to_can_i(struct control_server *control, uint64_t id,
                             const struct frontend_reply *reply)
{
	AUTO_BUF out = buf_with_limit(SIZE_MAX);
	const char *error = NULL;

	if (reply->st == ST_CLOSED)
		error = "this node does not serve MCP: its HTTP port is not open\n";
	else if (reply->st == ST_FENCED)
		error = "this node has no quorum to confirm its rules: use another one\n";
	else if (reply->st == ST_NOMEM)
		error = "the node is out of memory\n";
	buf_bytes(&out, reply->body.at, reply->body.len);
	control_reply_text(control, id, reply->st == ST_OK ? CLI_OK : CLI_FAILED, buf_text(&out),
	                   error);
}

/* Handle `can-i QUERY`. */
static void on_can_i(struct feature_context *self, uint64_t id, const char *const *args,
                     size_t n_args)
{
	if (n_args == 1)
		feature_forward_control(self, id, TO_FRONTEND_ACCESS_QUERY, args[0],
		                        respond_to_can_i);
	else
		control_reply_text(self->host->control, id, CLI_FAILED, "",
		                   "the query is malformed\n");
}

static const struct feature_control controls[] = {{"can-i", on_can_i}, {0}};

const struct feature access_feature = {
    .settings = {.keys = keys, .size = sizeof(struct access_settings)},
    .commands = can_i_commands,
    .controls = controls,
    .validate = validate_access,
    .start = start_access,
};
