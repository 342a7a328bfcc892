#include "node/feature/mcp/operator_tools.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "config/config.h"

#define SINCE_PROPERTY                                                                          \
	"{\"since\":{\"type\":\"string\",\"pattern\":\"^([0-9]+[smhd]|[0-9]{1,2}:[0-9]{2})$\"," \
	"\"description\":\"How far back: 5m, 2h, or a time of today such as 03:10.\"}}"

enum { TOOL_ARGS_MAX = 4 };

static const struct operator_tool {
	const char *name;
	const char *description;
	const char *properties; /* JSON Schema properties, all required */
	const char *program;    /* in the same directory as the node's executable */
	const char *args[TOOL_ARGS_MAX];
	bool mutating;
} tools[] = {
    {"erlmcp_timeline",
     "Show the events recorded by all nodes, merged into one timeline, and each node's downtime.",
     SINCE_PROPERTY,
     "erlmcp-admin",
     {"timeline", "--since", "{{since}}"},
     false},
    {"erlmcp_sync",
     "Show the replication progress of each member. Returns an error while any member is lagging.",
     "{}",
     "erlmcp-admin",
     {"cluster", "sync"},
     false},
    {"erlmcp_consistency",
     "Check now whether all members have the same state. Returns status => consistent, or the "
     "differences.",
     "{}",
     "erlmcp",
     {"eval", "erlmcp_session_ha:validate_consistency()."},
     false},
    {"erlmcp_full_sync",
     "Compare the state of all members and resync any that has diverged. Safe to run when all are "
     "consistent.",
     "{}",
     "erlmcp-admin",
     {"cluster", "sync", "--full"},
     true},
};

/* Return the path of program in the running executable's directory, as a new JSON reference. */
static json_t *sibling_path(const char *program)
{
	char path[PATH_MAX] = "";
	const ssize_t n = readlink("/proc/self/exe", path, sizeof path - 1);
	const char *slash = n < 0 ? NULL : strrchr(path, '/');

	return json_sprintf("%.*s%s", slash == NULL ? 0 : (int)(slash - path) + 1, path, program);
}

/* Build the environment that a command needs to connect to this node and, with the cookie, to its
 * peers. */
static json_t *build_environment(const struct node_config *c)
{
	return json_pack("{s:s, s:s, s:s, s:s, s:o}", "ERLMCP_DATA_DIR", c->data_dir,
	                 "ERLMCP_NODE_NAME", c->node_name, "ERLANG_COOKIE", c->cookie,
	                 "ERLMCP_PREVIOUS_COOKIE", c->previous_cookie, "ERL_EPMD_PORT",
	                 json_sprintf("%lld", (long long)c->epmd_port));
}

static json_t *build_input_schema(const struct operator_tool *t)
{
	json_t *properties = json_loads(t->properties, 0, NULL);
	json_t *required = json_array();
	const char *name;
	json_t *property;

	json_object_foreach (properties, name, property)
		(void)json_array_append_new(required, json_string(name));
	return json_pack("{s:s, s:o, s:o, s:b}", "type", "object", "properties", properties,
	                 "required", required, "additionalProperties", false);
}

/* Build a tool definition in the format of `mcp_tools_file`. */
static json_t *build_definition(const struct operator_tool *t, const struct node_config *c)
{
	json_t *command = json_pack("[o]", sibling_path(t->program));

	for (size_t i = 0; i < TOOL_ARGS_MAX && t->args[i] != NULL; i++)
		(void)json_array_append_new(command, json_string(t->args[i]));
	return json_pack("{s:s, s:o, s:{s:b, s:b, s:b}, s:o, s:o}", "description", t->description,
	                 "inputSchema", build_input_schema(t), "annotations", "readOnlyHint",
	                 !t->mutating, "destructiveHint", false, "idempotentHint", true, "command",
	                 command, "env", build_environment(c));
}

json_t *operator_tools_define(const struct node_config *config, bool read_only, bool mutating)
{
	json_t *enabled = json_object();

	for (size_t i = 0; i < sizeof tools / sizeof tools[0]; i++) {
		if (tools[i].mutating ? mutating : read_only)
			(void)json_object_set_new(enabled, tools[i].name,
			                          build_definition(&tools[i], config));
	}
	return json_pack("{s:o}", "tools", enabled);
}
