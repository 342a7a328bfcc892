/* Parses and validates the tools file, and adds its entries to the catalog. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/spelling.h"
#include "upstream/provider/exec_internal.h"
#include "upstream/provider/jsonc.h"

enum {
	TIMEOUT_MAX_S = 24 * 3600, /* largest allowed "timeout" */
};

static enum status validation_error(char *error, const char *message)
{
	(void)snprintf(error, SCHEMA_REASON_MAX, "%s", message);
	return ST_INVALID;
}

/* Return a newly allocated "NAME=value" string. A value of the form ${OTHER} is taken from this
 * process's environment. */
static char *format_env_var(const char *name, const char *value)
{
	const size_t len = strlen(value);
	char source_name[128] = "";

	if (value[0] == '$' && value[1] == '{' && value[len - 1] == '}' &&
	    len < sizeof source_name) {
		memcpy(source_name, value + 2, len - 3);
		value = getenv(source_name);
		if (value == NULL)
			value = "";
	}
	return xasprintf("%s=%s", name, value);
}

/* Build a command's environment from its "env" object and an allowlist of inherited variables that
 * hold no secrets. */
static enum status parse_env(struct exec_entry *p, json_t *env, char *error)
{
	static const char *const inherited[] = {"PATH",   "HOME", "USER",  "LANG",
	                                        "LC_ALL", "TZ",   "TMPDIR"};
	const char *name;
	json_t *value;
	size_t n = 0;

	if (env != NULL &&
	    (!json_is_object(env) ||
	     json_object_size(env) > EXEC_ARGS_MAX - sizeof inherited / sizeof inherited[0]))
		return validation_error(error, "env must be an object with at most 57 variables");
	for (size_t i = 0; i < sizeof inherited / sizeof inherited[0]; i++) {
		if (getenv(inherited[i]) != NULL && json_object_get(env, inherited[i]) == NULL)
			p->env[n++] = format_env_var(inherited[i], getenv(inherited[i]));
	}
	json_object_foreach (env, name, value) {
		if (!json_is_string(value))
			return validation_error(error, "variables in env must be strings");
		p->env[n++] = format_env_var(name, json_string_value(value));
	}
	return ST_OK;
}

static enum status parse_command(struct exec_entry *p, const json_t *command, char *error)
{
	if (!json_is_array(command) || json_array_size(command) == 0 ||
	    json_array_size(command) > EXEC_ARGS_MAX)
		return validation_error(
		    error, "command must be an array containing an executable and its arguments");
	for (size_t i = 0; i < json_array_size(command); i++) {
		const char *arg = json_string_value(json_array_get(command, i));

		if (arg == NULL)
			return validation_error(error, "elements of command must be strings");
		if (i == 0 && strstr(arg, "{{") != NULL)
			return validation_error(
			    error, "the executable name must not contain a {{placeholder}}");
		/* Drop const: execve() takes char * but never modifies the strings. */
		memcpy(&p->argv[i], &arg, sizeof arg);
	}
	return ST_OK;
}

static enum status parse_limits(struct exec_entry *p, json_t *entry, char *error)
{
	const json_t *timeout = json_object_get(entry, "timeout");
	const json_t *memory = json_object_get(entry, "memory");

	p->timeout_ms = PROVIDER_TIMEOUT_DEFAULT_MS;
	if (timeout != NULL) {
		const double seconds = json_number_value(timeout);

		if (!(seconds > 0 && seconds <= TIMEOUT_MAX_S))
			return validation_error(error,
			                        "timeout must be a number of seconds up to 86400");
		p->timeout_ms = (int64_t)(seconds * 1000);
	}
	if (memory != NULL) {
		if (!json_is_integer(memory) || json_integer_value(memory) < 1 ||
		    json_integer_value(memory) > INT32_MAX)
			return validation_error(error, "memory must be a number of MiB");
		p->memory_limit = (uint64_t)json_integer_value(memory) << 20;
	}
	p->may_request_input = json_get_bool(entry, "asks");
	return ST_OK;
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

static enum status parse_entry(struct exec_provider *provider, json_t *entry,
                               enum catalog_kind kind, struct exec_entry **ret, char *error)
{
	struct exec_entry *p = xcalloc(1, sizeof *p);
	enum status st;

	p->next = provider->entries;
	provider->entries = p;
	*ret = p;
	p->dir = provider->dir;
	p->text = json_opt_str(entry, "text");
	if (p->text != NULL && kind != CATALOG_TOOL)
		return ST_OK;
	st = parse_command(p, json_object_get(entry, "command"), error);
	if (st == ST_OK)
		st = parse_env(p, json_object_get(entry, "env"), error);
	return st == ST_OK ? parse_limits(p, entry, error) : st;
}

/* Keys that configure the command. All other keys are published to clients. */
static const char *const private_keys[] = {"command", "env",         "timeout", "memory", "asks",
                                           "text",    "completions", "needs",   "later"};
enum { PRIVATE_KEYS = sizeof private_keys / sizeof private_keys[0] };

static const char *private_key_name(size_t i)
{
	return private_keys[i];
}

/* Reject keys that resemble a private key. A misspelled limit would not apply, and a misspelled
 * "env" would publish its secrets. */
static enum status reject_misspelled_keys(json_t *entry, char *error)
{
	const char *key;
	json_t *value;

	json_object_foreach (entry, key, value) {
		const char *nearest = spelling_nearest(key, private_key_name, PRIVATE_KEYS);

		if (nearest == NULL || strcmp(key, nearest) == 0 || strcmp(key, "comment") == 0)
			continue;
		(void)snprintf(error, SCHEMA_REASON_MAX,
		               "unknown key \"%.64s\" (did you mean \"%s\"?)", key, nearest);
		return ST_INVALID;
	}
	return ST_OK;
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

struct section {
	const char *name; /* top-level key in the tools file */
	enum catalog_kind kind;
	const char *name_key; /* MCP field that is set to each entry's key */
};

static enum status add_entry(struct exec_provider *p, const struct section *section,
                             const char *name, json_t *entry, struct catalog *catalog, char *error)
{
	struct catalog_entry_spec o = {.kind = section->kind, .provider = &p->provider};
	struct exec_entry *program = NULL;
	enum status st;

	if (!json_is_object(entry))
		return validation_error(error, "entry must be an object");
	st = reject_misspelled_keys(entry, error);
	if (st == ST_OK)
		st = parse_entry(p, entry, section->kind, &program, error);
	if (st != ST_OK)
		return st;
	o.provider_data = program;
	o.completions = json_object_get(entry, "completions");
	o.required_capabilities = json_object_get(entry, "needs");
	o.task_deferred = json_get_bool(entry, "later");
	o.definition = build_definition(entry, section->name_key, name);
	if (section->kind != CATALOG_TOOL && section->kind != CATALOG_PROMPT &&
	    json_object_get(o.definition, "name") == NULL)
		(void)json_object_set_new(o.definition, "name", json_string(name));
	st = catalog_add(catalog, &o, error);
	json_decref(o.definition);
	return st;
}

static const struct section sections[] = {
    {"tools", CATALOG_TOOL, "name"},
    {"resources", CATALOG_RESOURCE, "uri"},
    {"resourceTemplates", CATALOG_TEMPLATE, "uriTemplate"},
    {"prompts", CATALOG_PROMPT, "name"},
};

enum status exec_provider_add(struct exec_provider *p, json_t *file, const char *path,
                              struct catalog *catalog, char error[EXEC_ERROR_MAX])
{
	char reason[SCHEMA_REASON_MAX] = "";
	enum status st = ST_OK;

	if (json_array_append_new(p->files, file) != 0)
		st = ST_NOMEM;
	for (size_t i = 0; i < sizeof sections / sizeof sections[0]; i++) {
		json_t *entries = json_object_get(file, sections[i].name);
		const char *name;
		json_t *entry;

		json_object_foreach (entries, name, entry) {
			st = add_entry(p, &sections[i], name, entry, catalog, reason);
			if (st == ST_OK)
				continue;
			(void)snprintf(error, EXEC_ERROR_MAX, "%s: %s, %.128s: %s", path,
			               sections[i].name, name,
			               reason[0] == '\0' ? status_text(st) : reason);
			return st;
		}
	}
	return st;
}

static bool is_valid_section(const char *key, const json_t *section)
{
	for (size_t i = 0; i < sizeof sections / sizeof sections[0]; i++) {
		if (strcmp(key, sections[i].name) == 0)
			return json_is_object(section);
	}
	return strcmp(key, "instructions") == 0 || strcmp(key, "$schema") == 0;
}

/* Return the first unknown or malformed top-level key, or NULL if all are valid. A misspelled
 * section would otherwise be silently ignored. */
static const char *find_invalid_section(json_t *file)
{
	const char *key;
	json_t *section;

	json_object_foreach (file, key, section) {
		if (!is_valid_section(key, section))
			return key;
	}
	return NULL;
}

static json_t *load_tools_file(const char *path, char error[EXEC_ERROR_MAX])
{
	json_t *file = jsonc_load_file(path, error, EXEC_ERROR_MAX);

	if (file == NULL || (json_is_object(file) && find_invalid_section(file) == NULL))
		return file;
	if (json_object_get(file, "mcpServers") != NULL ||
	    json_object_get(file, "servers") != NULL) {
		(void)snprintf(error, EXEC_ERROR_MAX,
		               "%s lists MCP servers, not tools: pass it as --config "
		               "(mcp_servers_file) instead of mcp_tools_file",
		               path);
	} else if (json_is_object(file)) {
		(void)snprintf(error, EXEC_ERROR_MAX,
		               "%s: invalid section \"%.128s\": expected instructions or an object "
		               "named tools, resources, resourceTemplates or prompts",
		               path, find_invalid_section(file));
	} else {
		(void)snprintf(error, EXEC_ERROR_MAX, "%s: top-level value must be an object",
		               path);
	}
	json_decref(file);
	return NULL;
}

enum status exec_provider_load(struct exec_provider *p, const char *path, struct catalog *catalog,
                               char error[EXEC_ERROR_MAX])
{
	const char *slash = strrchr(path, '/');
	json_t *file = load_tools_file(path, error);

	if (file == NULL)
		return ST_INVALID;
	p->dir = slash == NULL ? xstrdup(".") : xstrndup(path, (size_t)(slash - path) + 1);
	p->instructions = json_opt_str(file, "instructions");
	return exec_provider_add(p, file, path, catalog, error);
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
