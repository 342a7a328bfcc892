/* Parses and validates the tools file, and adds its entries to the catalog. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/reference.h"
#include "lib/base/spelling.h"
#include "mcp/definition.h"
#include "upstream/provider/exec_internal.h"
#include "upstream/provider/jsonc.h"

enum {
	TIMEOUT_MAX_S = 24 * 3600, /* largest allowed "timeout" */
};

/* Return a newly allocated "NAME=value" string. A value of the form ${OTHER} is taken from this
 * process's environment. */
static char *format_env_var(const char *name, const char *value)
{
	struct reference reference;

	if (reference_at(value, &reference) && reference.close[1] == '\0') {
		const bool is_plain =
		    reference.kind == REFERENCE_PLAIN && reference.fallback == NULL;

		value = is_plain ? getenv(reference.name) : NULL;
		if (value == NULL)
			value = "";
	}
	return xasprintf("%s=%s", name, value);
}

/* Build a command's environment from its "env" object and an allowlist of inherited variables that
 * hold no secrets. */
static void parse_env(struct exec_entry *p, json_t *env, struct error_list *errors)
{
	static const char *const inherited[] = {"PATH",   "HOME", "USER",  "LANG",
	                                        "LC_ALL", "TZ",   "TMPDIR"};
	const char *name;
	json_t *value;
	size_t n = 0;
	ERRORS_IN_MEMBER(errors, "env");

	if (env != NULL && (!json_is_object(env) ||
	                    json_object_size(env) > EXEC_ARGS_MAX - ARRAY_LEN(inherited))) {
		error_add(errors, NULL, "env must be an object with at most 57 variables");
		return;
	}
	for (size_t i = 0; i < ARRAY_LEN(inherited); i++) {
		if (getenv(inherited[i]) != NULL && json_object_get(env, inherited[i]) == NULL)
			p->env[n++] = format_env_var(inherited[i], getenv(inherited[i]));
	}
	json_object_foreach (env, name, value) {
		if (json_is_string(value))
			p->env[n++] = format_env_var(name, json_string_value(value));
		else
			error_add(errors, name, "variables in env must be strings");
	}
}

static void parse_command(struct exec_entry *p, const json_t *command, struct error_list *errors)
{
	ERRORS_IN_MEMBER(errors, "command");

	if (json_array_size(command) == 0 || json_array_size(command) > EXEC_ARGS_MAX) {
		error_add(errors, NULL,
		          "command must be an array containing an executable and its arguments");
		return;
	}
	for (size_t i = 0; i < json_array_size(command); i++) {
		const char *arg = json_string_value(json_array_get(command, i));
		ERRORS_IN_ELEMENT(errors, i);

		if (arg == NULL)
			error_add(errors, NULL, "elements of command must be strings");
		else if (i == 0 && strstr(arg, "{{") != NULL)
			error_add(errors, NULL,
			          "the executable name must not contain a {{placeholder}}");
		/* Drop const: execve() takes char * but never modifies the strings. */
		memcpy(&p->argv[i], &arg, sizeof arg);
	}
}

static void parse_limits(struct exec_entry *p, json_t *entry, struct error_list *errors)
{
	const json_t *timeout = json_object_get(entry, "timeout");
	const json_t *memory = json_object_get(entry, "memory");
	const double seconds = json_number_value(timeout);

	p->timeout_ms = PROVIDER_TIMEOUT_DEFAULT_MS;
	if (seconds > 0 && seconds <= TIMEOUT_MAX_S)
		p->timeout_ms = (int64_t)(seconds * 1000);
	else if (timeout != NULL)
		error_add(errors, "timeout", "timeout must be a number of seconds up to 86400");
	if (json_integer_value(memory) >= 1 && json_integer_value(memory) <= INT32_MAX)
		p->memory_limit = (uint64_t)json_integer_value(memory) << 20;
	else if (memory != NULL)
		error_add(errors, "memory", "memory must be a number of MiB");
	p->may_request_input = json_get_bool(entry, "asks");
}

static int64_t entry_timeout_ms(const struct catalog_entry *entry)
{
	return ((const struct exec_entry *)entry->provider_data)->timeout_ms;
}

static void exec_entry_free(struct exec_entry *p)
{
	for (size_t i = 0; i < EXEC_ARGS_MAX; i++)
		free(p->env[i]);
	free(p);
}

static struct exec_entry *parse_entry(struct exec_provider *provider, json_t *entry,
                                      enum catalog_kind kind, struct error_list *errors)
{
	struct exec_entry *p = xcalloc(1, sizeof *p);

	p->next = provider->entries;
	provider->entries = p;
	p->dir = provider->dir;
	p->text = json_opt_str(entry, "text");
	if (p->text != NULL && kind != CATALOG_TOOL)
		return p;
	parse_command(p, json_object_get(entry, "command"), errors);
	parse_env(p, json_object_get(entry, "env"), errors);
	parse_limits(p, entry, errors);
	return p;
}

/* Keys that configure the command. All other keys are published to clients. */
static const char *const private_keys[] = {"command", "env",         "timeout", "memory", "asks",
                                           "text",    "completions", "needs",   "later"};
enum { PRIVATE_KEYS = ARRAY_LEN(private_keys) };

static const char *private_key_name(size_t i)
{
	return private_keys[i];
}

/* Reject keys that resemble a private key. A misspelled limit would not apply, and a misspelled
 * "env" would publish its secrets. */
static void reject_misspelled_keys(json_t *entry, struct error_list *errors)
{
	const char *key;
	json_t *value;

	json_object_foreach (entry, key, value) {
		const char *nearest = spelling_nearest(key, private_key_name, PRIVATE_KEYS);

		if (nearest == NULL || strcmp(key, nearest) == 0 || strcmp(key, "comment") == 0)
			continue;
		error_add(errors, key, "unknown key \"%.64s\"", key);
		error_add_fix(errors, "did you mean \"%s\"?", nearest);
	}
}

/* Build the definition that clients see: a copy of entry with its name added and the private keys
 * removed. */
static json_t *build_definition(json_t *entry, const char *name_key, const char *name)
{
	json_t *definition = json_copy(entry);

	for (size_t i = 0; i < PRIVATE_KEYS; i++)
		(void)json_object_del(definition, private_keys[i]);
	(void)json_object_set_new(definition, name_key, json_string(name));
	return definition;
}

/* Invalid members are removed, so that catalog_add() goes on to its other checks. */
static void check_definition(json_t *definition, struct error_list *errors)
{
	const char *key;
	json_t *value;
	void *next;

	json_object_foreach_safe(definition, next, key, value)
	{
		json_auto_t *member = json_pack("{s:O}", key, value);
		const char *problem = definition_check(member);

		if (problem == NULL)
			continue;
		error_add(errors, key, "%s", problem);
		(void)json_object_del(definition, key);
	}
}

struct section {
	const char *name; /* top-level key in the tools file */
	enum catalog_kind kind;
	const char *name_key; /* MCP field that is set to each entry's key */
};

static void add_entry(struct exec_provider *p, const struct section *section, const char *name,
                      json_t *entry, struct catalog *catalog, struct error_list *errors)
{
	struct catalog_entry_spec o = {.kind = section->kind, .provider = &p->provider};
	char reason[SCHEMA_REASON_MAX] = "";
	enum status st;

	if (!json_is_object(entry)) {
		error_add(errors, NULL, "entry must be an object");
		return;
	}
	reject_misspelled_keys(entry, errors);
	o.provider_data = parse_entry(p, entry, section->kind, errors);
	o.completions = json_object_get(entry, "completions");
	o.required_capabilities = json_object_get(entry, "needs");
	o.task_deferred = json_get_bool(entry, "later");
	o.definition = build_definition(entry, section->name_key, name);
	if (section->kind != CATALOG_TOOL && section->kind != CATALOG_PROMPT &&
	    json_object_get(o.definition, "name") == NULL)
		(void)json_object_set_new(o.definition, "name", json_string(name));
	check_definition(o.definition, errors);
	st = catalog_add(catalog, &o, reason);
	if (st != ST_OK) {
		/* Of a tool's members, it checks only "inputSchema" and "execution". */
		const bool is_schema = st == ST_INVALID && section->kind == CATALOG_TOOL &&
		                       json_object_get(entry, "execution") == NULL;

		error_add(errors, is_schema ? "inputSchema" : NULL, "%s",
		          reason[0] == '\0' ? status_text(st) : reason);
	}
	json_decref(o.definition);
}

static const struct section sections[] = {
    {"tools", CATALOG_TOOL, "name"},
    {"resources", CATALOG_RESOURCE, "uri"},
    {"resourceTemplates", CATALOG_TEMPLATE, "uriTemplate"},
    {"prompts", CATALOG_PROMPT, "name"},
};

void exec_provider_add(struct exec_provider *p, json_t *file, struct catalog *catalog,
                       struct error_list *errors)
{
	char label[CATALOG_NAME_MAX];
	const char *name;
	json_t *entry;

	(void)json_array_append_new(p->files, file);
	for (size_t i = 0; i < ARRAY_LEN(sections); i++) {
		json_object_foreach (json_object_get(file, sections[i].name), name, entry) {
			AUTO_ERROR_LIST found = {0};
			ERRORS_IN_MEMBER(errors, sections[i].name);
			ERRORS_IN_MEMBER(errors, name);

			add_entry(p, &sections[i], name, entry, catalog, &found);
			(void)snprintf(label, sizeof label, "%s, %.128s", sections[i].name, name);
			error_add_all(errors, label, &found);
		}
	}
}

static bool is_valid_section(const char *key, const json_t *section)
{
	for (size_t i = 0; i < ARRAY_LEN(sections); i++) {
		if (strcmp(key, sections[i].name) == 0)
			return json_is_object(section);
	}
	return strcmp(key, "instructions") == 0 || strcmp(key, "$schema") == 0;
}

/* A misspelled section would otherwise be silently ignored. */
static void check_sections(json_t *file, struct error_list *errors)
{
	const char *key;
	json_t *section;

	if (!json_is_object(file))
		error_add(errors, NULL, "top-level value must be an object");
	json_object_foreach (file, key, section) {
		if (strcmp(key, "mcpServers") == 0 || strcmp(key, "servers") == 0)
			error_add(errors, key,
			          "it lists MCP servers, not tools: pass it as --config "
			          "(mcp_servers_file) instead of mcp_tools_file");
		else if (!is_valid_section(key, section))
			error_add(errors, key,
			          "invalid section \"%.128s\": expected instructions or an object "
			          "named tools, resources, resourceTemplates or prompts",
			          key);
	}
}

void exec_provider_load(struct exec_provider *p, const char *path, struct catalog *catalog,
                        struct error_list *errors)
{
	const char *slash = strrchr(path, '/');
	json_t *file = jsonc_read_file(path, errors);

	if (file == NULL)
		return;
	check_sections(file, errors);
	p->dir = slash == NULL ? xstrdup(".") : xstrndup(path, (size_t)(slash - path) + 1);
	p->instructions = json_opt_str(file, "instructions");
	exec_provider_add(p, file, catalog, errors);
}

struct exec_provider *exec_provider_new(void)
{
	struct exec_provider *p = xcalloc(1, sizeof *p);

	p->provider = (struct provider){
	    .start = exec_start_call, .cancel = exec_cancel_call, .timeout_ms = entry_timeout_ms};
	p->files = json_array();
	return p;
}

void exec_provider_set_loop(struct exec_provider *p, struct uv_loop_s *loop, struct budget *buffers)
{
	p->buffers = buffers;
	p->loop = loop;
}

const char *exec_provider_instructions(const struct exec_provider *p)
{
	return p->instructions;
}

void exec_provider_free(struct exec_provider *p)
{
	if (p == NULL)
		return;
	while (p->entries != NULL) {
		struct exec_entry *next = p->entries->next;

		exec_entry_free(p->entries);
		p->entries = next;
	}
	json_decref(p->files);
	free(p->dir);
	free(p);
}
