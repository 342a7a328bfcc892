/* Parses and validates the tools file, and adds its entries to the catalog. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/spelling.h"
#include "provider/exec_internal.h"
#include "provider/jsonc.h"

enum {
	TIME_S = 300,           /* for commands without a "timeout" key */
	TIME_MAX_S = 24 * 3600, /* largest allowed "timeout" */
};

static enum status wrong(char *why, const char *what)
{
	(void)snprintf(why, SCHEMA_WHY_MAX, "%s", what);
	return ST_INVALID;
}

/* Return a newly allocated "NAME=value" string, or NULL if out of memory. A value of the form
 * ${OTHER} is taken from this process's environment. */
static char *variable(const char *name, const char *value)
{
	const size_t len = strlen(value);
	char other[128] = "";
	char *text;

	if (value[0] == '$' && value[1] == '{' && value[len - 1] == '}' && len < sizeof other) {
		memcpy(other, value + 2, len - 3);
		value = getenv(other);
		if (value == NULL)
			value = "";
	}
	return asprintf(&text, "%s=%s", name, value) < 0 ? NULL : text;
}

/* Build a command's environment from its "env" object and an allowlist of inherited variables that
 * hold no secrets. */
static enum status read_env(struct program *p, json_t *env, char *why)
{
	static const char *const ours[] = {"PATH",   "HOME", "USER",  "LANG",
	                                   "LC_ALL", "TZ",   "TMPDIR"};
	const char *name;
	json_t *value;
	size_t n = 0;

	if (env != NULL && (!json_is_object(env) ||
	                    json_object_size(env) > WORDS_MAX - sizeof ours / sizeof ours[0]))
		return wrong(why, "env must be an object with at most 50 variables");
	for (size_t i = 0; i < sizeof ours / sizeof ours[0]; i++) {
		if (getenv(ours[i]) != NULL && json_object_get(env, ours[i]) == NULL)
			p->env[n++] = variable(ours[i], getenv(ours[i]));
	}
	json_object_foreach (env, name, value) {
		if (!json_is_string(value))
			return wrong(why, "variables in env must be strings");
		p->env[n++] = variable(name, json_string_value(value));
	}
	for (size_t i = 0; i < n; i++) {
		if (p->env[i] == NULL)
			return ST_NOMEM;
	}
	return ST_OK;
}

static enum status read_command(struct program *p, const json_t *command, char *why)
{
	if (!json_is_array(command) || json_array_size(command) == 0 ||
	    json_array_size(command) > WORDS_MAX)
		return wrong(why, "it needs a command: an array with a program and its arguments");
	for (size_t i = 0; i < json_array_size(command); i++) {
		const char *word = json_string_value(json_array_get(command, i));

		if (word == NULL)
			return wrong(why, "the words of a command must be strings");
		if (i == 0 && strstr(word, "{{") != NULL)
			return wrong(why, "the program itself must not depend on an argument");
		/* Drop const: posix_spawn() takes char * but never modifies the strings. */
		memcpy(&p->argv[i], &word, sizeof word);
	}
	return ST_OK;
}

static enum status read_limits(struct program *p, json_t *entry, char *why)
{
	const json_t *timeout = json_object_get(entry, "timeout");
	const json_t *memory = json_object_get(entry, "memory");

	p->time_ms = (int64_t)TIME_S * 1000;
	if (timeout != NULL) {
		const double seconds = json_number_value(timeout);

		if (!(seconds > 0 && seconds <= TIME_MAX_S))
			return wrong(why, "timeout must be a number of seconds up to 86400");
		p->time_ms = (int64_t)(seconds * 1000);
	}
	if (memory != NULL) {
		if (!json_is_integer(memory) || json_integer_value(memory) < 1 ||
		    json_integer_value(memory) > INT32_MAX)
			return wrong(why, "memory must be a number of MiB");
		p->memory = (uint64_t)json_integer_value(memory) << 20;
	}
	p->asks = json_is_true(json_object_get(entry, "asks"));
	return ST_OK;
}

static void program_free(struct program *p)
{
	for (size_t i = 0; i < WORDS_MAX; i++)
		free(p->env[i]);
	free(p);
}

static enum status read_program(struct programs *all, json_t *entry, enum offer_kind kind,
                                struct program **ret, char *why)
{
	struct program *p = calloc(1, sizeof *p);
	enum status st;

	if (p == NULL)
		return ST_NOMEM;
	p->next = all->programs;
	all->programs = p;
	*ret = p;
	p->dir = all->dir;
	p->text = json_string_value(json_object_get(entry, "text"));
	if (p->text != NULL && kind != OFFER_TOOL)
		return ST_OK;
	st = read_command(p, json_object_get(entry, "command"), why);
	if (st == ST_OK)
		st = read_env(p, json_object_get(entry, "env"), why);
	return st == ST_OK ? read_limits(p, entry, why) : st;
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
static enum status reject_misspelled_keys(json_t *entry, char *why)
{
	const char *key;
	json_t *value;

	json_object_foreach (entry, key, value) {
		const char *nearest = spelling_nearest(key, private_key_name, PRIVATE_KEYS);

		if (nearest == NULL || strcmp(key, nearest) == 0 || strcmp(key, "comment") == 0)
			continue;
		(void)snprintf(why, SCHEMA_WHY_MAX, "unknown key \"%.64s\" (did you mean \"%s\"?)",
		               key, nearest);
		return ST_INVALID;
	}
	return ST_OK;
}

/* Build the definition that clients see: a copy of entry with its name added and the private keys
 * removed. Returns NULL if out of memory. */
static json_t *public_text(json_t *entry, const char *name_key, const char *name)
{
	json_t *text = json_copy(entry);

	for (size_t i = 0; i < PRIVATE_KEYS; i++)
		(void)json_object_del(text, private_keys[i]);
	if (text != NULL && json_object_set_new(text, name_key, json_string(name)) != 0) {
		json_decref(text);
		text = NULL;
	}
	return text;
}

struct section {
	const char *name; /* top-level key in the tools file */
	enum offer_kind kind;
	const char *name_key; /* MCP field that is set to each entry's key */
};

static enum status add_entry(struct programs *p, const struct section *of, const char *name,
                             json_t *entry, struct catalog *into, char *why)
{
	struct offer_of o = {.kind = of->kind, .provider = &p->provider};
	struct program *program = NULL;
	enum status st;

	if (!json_is_object(entry))
		return wrong(why, "it must be an object");
	st = reject_misspelled_keys(entry, why);
	if (st == ST_OK)
		st = read_program(p, entry, of->kind, &program, why);
	if (st != ST_OK)
		return st;
	o.work = program;
	o.completes = json_object_get(entry, "completions");
	o.needs = json_object_get(entry, "needs");
	o.later = json_is_true(json_object_get(entry, "later"));
	o.text = public_text(entry, of->name_key, name);
	if (o.text != NULL && of->kind != OFFER_TOOL && of->kind != OFFER_PROMPT &&
	    json_object_get(o.text, "name") == NULL)
		(void)json_object_set_new(o.text, "name", json_string(name));
	st = o.text == NULL ? ST_NOMEM : catalog_add(into, &o, why);
	json_decref(o.text);
	return st;
}

static const struct section sections[] = {
    {"tools", OFFER_TOOL, "name"},
    {"resources", OFFER_RESOURCE, "uri"},
    {"resourceTemplates", OFFER_TEMPLATE, "uriTemplate"},
    {"prompts", OFFER_PROMPT, "name"},
};

enum status programs_add(struct programs *p, json_t *file, const char *path, struct catalog *into,
                         char why[PROGRAMS_WHY_MAX])
{
	char reason[SCHEMA_WHY_MAX] = "";
	enum status st = ST_OK;

	if (json_array_append_new(p->files, file) != 0)
		st = ST_NOMEM;
	for (size_t i = 0; i < sizeof sections / sizeof sections[0]; i++) {
		json_t *entries = json_object_get(file, sections[i].name);
		const char *name;
		json_t *entry;

		json_object_foreach (entries, name, entry) {
			st = add_entry(p, &sections[i], name, entry, into, reason);
			if (st == ST_OK)
				continue;
			(void)snprintf(why, PROGRAMS_WHY_MAX, "%s: %s, %.128s: %s", path,
			               sections[i].name, name,
			               reason[0] == '\0' ? status_text(st) : reason);
			return st;
		}
	}
	return st;
}

/* Return the first unknown or malformed top-level key, or NULL if all are valid. A misspelled
 * section would otherwise be silently ignored. */
static const char *unknown_section(json_t *file)
{
	const char *key;
	json_t *section;

	json_object_foreach (file, key, section) {
		size_t i = 0;

		while (i < sizeof sections / sizeof sections[0] &&
		       strcmp(key, sections[i].name) != 0)
			i++;
		if (i == sizeof sections / sizeof sections[0]
		        ? strcmp(key, "instructions") != 0 && strcmp(key, "$schema") != 0
		        : !json_is_object(section))
			return key;
	}
	return NULL;
}

static json_t *read_file(const char *path, char why[PROGRAMS_WHY_MAX])
{
	json_t *file = json_file_load(path, why, PROGRAMS_WHY_MAX);

	if (file == NULL || (json_is_object(file) && unknown_section(file) == NULL))
		return file;
	if (json_is_object(file)) {
		(void)snprintf(why, PROGRAMS_WHY_MAX,
		               "%s: \"%.128s\" is none of its sections: tools, resources, "
		               "resourceTemplates and prompts, an object each, and instructions",
		               path, unknown_section(file));
	} else {
		(void)snprintf(why, PROGRAMS_WHY_MAX, "%s: it must be an object", path);
	}
	json_decref(file);
	return NULL;
}

enum status programs_read(struct programs *p, const char *path, struct catalog *into,
                          char why[PROGRAMS_WHY_MAX])
{
	const char *slash = strrchr(path, '/');
	json_t *file = read_file(path, why);

	if (file == NULL)
		return ST_INVALID;
	p->dir = slash == NULL ? strdup(".") : strndup(path, (size_t)(slash - path) + 1);
	p->instructions = json_string_value(json_object_get(file, "instructions"));
	return programs_add(p, file, path, into, why);
}

enum status programs_new(struct programs **ret)
{
	struct programs *p = calloc(1, sizeof *p);

	if (p == NULL)
		return ST_NOMEM;
	p->provider = (struct provider){.begin = program_begin, .cancel = program_cancel};
	p->files = json_array();
	*ret = p;
	return ST_OK;
}

void programs_run_on(struct programs *p, struct uv_loop_s *loop)
{
	p->loop = loop;
}

const char *programs_instructions(const struct programs *p)
{
	return p->instructions;
}

void programs_free(struct programs *p)
{
	if (p == NULL)
		return;
	while (p->programs != NULL) {
		struct program *next = p->programs->next;

		program_free(p->programs);
		p->programs = next;
	}
	json_decref(p->files);
	free(p->dir);
	free(p);
}
