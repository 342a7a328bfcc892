#include "upstream/config/unexpanded.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "upstream/config/config.h"
#include "upstream/config/findings.h"

#define UPPERCASE_NAME "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"
#define ANY_NAME       "abcdefghijklmnopqrstuvwxyz" UPPERCASE_NAME

/* A shell replaces variables in its script, and mcp-remote in its headers. */
static bool program_replaces_variables(const struct upstream_config *config)
{
	json_auto_t *words = reference_find_strings(json_object_get(config->entry, "args"));

	(void)json_array_append(words, json_object_get(config->entry, "command"));
	for (size_t i = 0; i < json_array_size(words); i++) {
		const char *word = json_string_value(json_array_get(words, i));

		if (word != NULL &&
		    fnmatch("@(-*([eilux])c|*mcp-remote*)", word, FNM_EXTMATCH) == 0)
			return true;
	}
	return false;
}

bool unexpanded_is_remote_header(const struct upstream_config *config, const json_t *argument)
{
	const json_t *args = json_object_get(config->entry, "args");
	bool runs_remote = strstr(json_get_str(config->entry, "command"), "mcp-remote") != NULL;
	const char *previous = "";

	for (size_t i = 0; i < json_array_size(args) && json_array_get(args, i) != argument; i++) {
		const char *word = json_string_value(json_array_get(args, i));

		previous = word == NULL ? "" : word;
		runs_remote = runs_remote || strstr(previous, "mcp-remote") != NULL;
	}
	return runs_remote && strcmp(previous, "--header") == 0;
}

/* Return whether the "$" at `at` is more likely to start a variable than to be part of a password.
 */
static bool resembles_variable(const char *text, const char *at)
{
	const size_t len = strspn(at + 1, ANY_NAME);
	const bool starts_word = at == text || strchr(" /:@,=", at[-1]) != NULL;
	const bool is_whole_value = (at == text || at[-1] == ' ') && at[1 + len] == '\0';
	char name[REFERENCE_NAME_SIZE];

	if (at[1] == '{')
		return isalpha((unsigned char)at[2]);
	if (!isalpha((unsigned char)at[1]))
		return false;
	(void)snprintf(name, sizeof name, "%.*s", (int)len, at + 1);
	if (getenv(name) != NULL || is_whole_value)
		return true;
	return starts_word && len > 1 && strspn(name, UPPERCASE_NAME) == len;
}

static bool has_variable(const char *text, bool expands)
{
	for (const char *at = text; (at = strchr(at, '$')) != NULL; at++) {
		struct reference reference;

		if (!(expands && reference_at(at, &reference)) && resembles_variable(text, at))
			return true;
	}
	return false;
}

/* No program can replace these, unlike a reference to its environment. */
static bool has_reference_for_gateway(const char *text)
{
	REFERENCE_EACH_NESTED (reference, text) {
		if (reference.kind != REFERENCE_PLAIN && reference.kind != REFERENCE_ENV)
			return true;
	}
	return false;
}

static void warn(const struct upstream_config *config, const char *key, const char *what,
                 const char *fix)
{
	upstream_config_warn(
	    config, UPSTREAM_LOG_WARNING, key, fix,
	    "a value in %.64s has text that looks like a variable, but is passed on literally",
	    what);
}

void unexpanded_check_value(const struct upstream_config *config, const char *text,
                            const char *what)
{
	if (json_is_false(json_object_get(config->entry, "expand"))) {
		if (has_reference_for_gateway(text))
			warn(config, NULL, what, "remove \"expand\": false");
		return;
	}
	if (strcmp(what, "args") == 0 && program_replaces_variables(config))
		return;
	if (has_variable(text, true))
		warn(config, NULL, what, "if it is one, set it and write ${NAME}");
	if (fnmatch("@(~|*=~?(/*)|*:-~[/}]*)", text, FNM_EXTMATCH) == 0)
		upstream_config_warn(config, UPSTREAM_LOG_WARNING, NULL,
		                     "unless the program replaces it, write ${HOME}",
		                     "a \"~\" in %.64s is passed on literally, because only a "
		                     "leading \"~/\" is expanded",
		                     what);
}

void unexpanded_check_env_file(const struct upstream_config *config, const char *name,
                               const char *value)
{
	if (has_variable(value, false))
		warn(
		    config, "envFile", name,
		    "if it is one, move the value to \"env\", because \"envFile\" is not expanded");
}

void unexpanded_check_argument(const struct upstream_config *config,
                               const struct reference *reference)
{
	if (!program_replaces_variables(config))
		upstream_config_warn(
		    config, UPSTREAM_LOG_WARNING, "args",
		    "unless the program replaces it, write the value itself",
		    "${%.64s} in args is in the entry's own \"env\", so it is passed "
		    "on literally",
		    reference->name);
}

void unexpanded_check_shadowed(const struct upstream_config *config, const char *name)
{
	upstream_config_warn(config, UPSTREAM_LOG_WARNING, "args",
	                     "write ${env:NAME} to confirm that, or let the program read its "
	                     "environment",
	                     "%.64s in args is expanded from the node's environment onto the "
	                     "command line, although the entry's own \"env\" has it too",
	                     name);
}
