/* Access rules (doc/guides/access-control.md). gateway/access loads and enforces them. */
#include "gateway/access/rules.h"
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

static void check_rules(json_t *list, const char *rules_file)
{
	const struct config_problems p = {list, "mcp_rules_file", rules_file,
	                                  "see doc/guides/access-control.md"};
	AUTO_ERROR_LIST errors = {0};
	json_auto_t *file = jsonc_read_file(p.file, &errors);

	(void)json_object_del(file, BASE_REVISION_KEY);
	if (file != NULL)
		access_rules_find_errors(file, &errors);
	config_problems_add_errors(&p, &errors);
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
