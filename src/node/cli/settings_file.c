/* The current directory is never searched for erlmcp.env.
 *
 * In the installation's file, a relative path starts beside that file if its first component
 * exists there and does not begin with a dot. Otherwise it starts at the current directory.
 *
 * A file that you name must be readable. If the installation's file exists but you cannot read
 * it, start, foreground and restart exit with 78, and other commands skip it. */
#include "node/cli/settings_file.h"

#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "config/config.h"
#include "lib/base/alloc.h"
#include "lib/base/env_parser.h"
#include "lib/base/json.h"
#include "lib/os/regular_file.h"
#include "lib/os/text_file.h"
#include "node/cli/options.h"

/* Where a file's relative paths start. */
struct path_base {
	char dir[PATH_MAX];
	bool only_existing; /* other paths start at the working directory, as they did in 0.8.0 */
};

static json_t *supplied;  /* the set of names for settings_file_supplies() */
static json_t *invalid;   /* [LINE, PROBLEM] for each malformed line */
static json_t *lines;     /* by name, the number of the line that applies */
static char *loaded_path; /* NULL if no file was loaded */

bool settings_file_supplies(const char *name)
{
	return json_object_get(supplied, name) != NULL;
}

bool settings_file_is_valid(void)
{
	return json_array_size(invalid) == 0;
}

static void locate_diagnostic(struct config_diagnostic *diagnostic, json_int_t line)
{
	char *text =
	    xasprintf("%s:%" JSON_INTEGER_FORMAT ": %s", loaded_path, line, diagnostic->text);

	free(diagnostic->text);
	diagnostic->text = text;
	diagnostic->file = xstrdup(loaded_path);
	diagnostic->error.line = (unsigned)line;
}

void settings_file_report_errors(struct config *config)
{
	const json_t *item;
	size_t i;

	for (i = 0; i < config->n_diagnostics; i++) {
		struct config_diagnostic *diagnostic = &config->diagnostics[i];
		const char *name = json_string_value(json_array_get(diagnostic->error.path, 0));
		const json_t *line = json_object_get(lines, name);

		if (diagnostic->file == NULL && line != NULL && settings_file_supplies(name))
			locate_diagnostic(diagnostic, json_integer_value(line));
	}
	json_array_foreach (invalid, i, item) {
		const size_t next = config->n_diagnostics;

		config_report(config, DIAGNOSTIC_ERROR, "%s",
		              json_string_value(json_array_get(item, 1)));
		if (config->n_diagnostics > next)
			locate_diagnostic(&config->diagnostics[next],
			                  json_integer_value(json_array_get(item, 0)));
	}
}

static bool is_relative_path(const char *name, const char *value)
{
	if (value[0] == '/' || value[0] == '\0')
		return false;
	for (size_t i = 0; i < config_n_keys; i++) {
		if (config_keys[i].env != NULL && strcmp(config_keys[i].env, name) == 0)
			return cli_is_relative_path(&config_keys[i], value);
	}
	return fnmatch("@(CREDENTIALS_DIRECTORY|ERLMCP_VM_ARGS|ERLMCP_SYS_CONFIG)", name,
	               FNM_EXTMATCH) == 0;
}

/* Return whether the first component of a relative path exists in dir. "." and ".." always do, so
 * they do not count. */
static bool starts_in(const char *dir, const char *relative)
{
	char path[PATH_MAX];

	(void)snprintf(path, sizeof path, "%s/%.*s", dir, (int)strcspn(relative, "/"), relative);
	return relative[0] != '.' && access(path, F_OK) == 0;
}

/* Return a variable's value with an absolute path, if it needs one. The caller frees it. */
static char *resolve_value(const char *name, const char *value, const struct path_base *base)
{
	if (!is_relative_path(name, value))
		return xstrdup(value);
	if (base->only_existing && !starts_in(base->dir, value))
		return xstrdup(value);
	return xasprintf("%s/%s", base->dir, value);
}

static void set_default(const char *name, const char *value, const struct path_base *base)
{
	const char *current = getenv(name);
	char *resolved = resolve_value(name, value, base);
	const bool is_unset = current == NULL || current[0] == '\0';

	if (supplied == NULL)
		supplied = json_object();
	/* systemd or a parent process may have read the same file. */
	if (is_unset || strcmp(current, value) == 0 || strcmp(current, resolved) == 0) {
		if (setenv(name, resolved, 1) != 0)
			abort_for_lack_of_memory();
		(void)json_object_set_new(supplied, name, json_true());
	}
	free(resolved);
}

/* Return whether name is meant as a setting, but is not spelled as its variable. In uppercase, a
 * name such as LOG_LEVEL is probably meant for a server. */
static bool is_misspelled_setting(const char *name)
{
	if (strpbrk(name, "abcdefghijklmnopqrstuvwxyz") == NULL)
		return false;
	if (strncasecmp(name, "ERLMCP_", strlen("ERLMCP_")) == 0)
		return true;
	for (size_t i = 0; i < config_n_keys; i++) {
		if (config_keys[i].env != NULL && strcasecmp(name, config_keys[i].env) == 0)
			return true;
		if (strcmp(name, config_keys[i].name) == 0)
			return true;
	}
	return false;
}

/* A line is invalid even if systemd has understood it, because the commands would not. */
static void parse_lines(const char *text, json_t *variables, json_t *numbers, json_t *errors)
{
	struct env_parser parser = {.rest = text, .syntax = ENV_SYNTAX_PLAIN};

	while (env_parser_next(&parser)) {
		const char *problem = parser.problem;

		if (problem == NULL && is_misspelled_setting(parser.name))
			problem = "a setting's variable is in uppercase; `erlmcp config --help` "
			          "lists them";
		if (problem != NULL) {
			(void)json_array_append_new(
			    errors, json_pack("[I, s]", (json_int_t)parser.line, problem));
			continue;
		}
		(void)json_object_set_new(variables, parser.name, json_string(parser.value));
		(void)json_object_set_new(numbers, parser.name, json_integer(parser.line));
	}
}

static enum status read_file(const char *path, json_t *variables, json_t *numbers, json_t *errors,
                             const char **ret_cause)
{
	AUTO_BUF text = buf_with_limit(CONFIG_FILE_MAX);
	enum status st = regular_file_read_trusted(path, &text, ret_cause);

	if (st == ST_OK)
		st = text_file_accept(&text, ret_cause);
	if (st == ST_OK)
		parse_lines(buf_text(&text), variables, numbers, errors);
	return st;
}

char *settings_file_read_again(const char *name)
{
	json_auto_t *variables = json_object();
	json_auto_t *numbers = json_object();
	json_auto_t *errors = json_array();
	const char *cause;
	const char *value;

	if (loaded_path == NULL ||
	    read_file(loaded_path, variables, numbers, errors, &cause) != ST_OK ||
	    json_array_size(errors) > 0)
		return NULL;
	value = json_string_value(json_object_get(variables, name));
	return xstrdup(value == NULL ? "" : value);
}

static enum status load_file(const struct path_base *base, const char **ret_cause)
{
	char path[PATH_MAX + sizeof SETTINGS_FILE];
	enum status st;
	json_auto_t *variables = json_object();
	const char *name;
	json_t *value;

	(void)snprintf(path, sizeof path, "%s/" SETTINGS_FILE, base->dir);
	if (invalid == NULL) {
		invalid = json_array();
		lines = json_object();
	}
	st = read_file(path, variables, lines, invalid, ret_cause);
	if (st != ST_OK)
		return st;
	free(loaded_path);
	loaded_path = xstrdup(path);
	/* The file cannot redirect to another one: the sandbox would hide the wrong file. */
	(void)json_object_del(variables, "ERLMCP_DIR");
	json_object_foreach (variables, name, value)
		set_default(name, json_string_value(value), base);
	return ST_OK;
}

enum status settings_file_load_installed(const char *root, const char **ret_cause)
{
	struct path_base base = {.only_existing = true};
	char link[PATH_MAX];

	(void)snprintf(link, sizeof link, "%s/etc", root);
	if (realpath(link, base.dir) == NULL)
		memcpy(base.dir, link, sizeof link); /* reading the file reports the cause */
	return load_file(&base, ret_cause);
}

enum status settings_file_load_directory(const char *dir, const char **ret_cause)
{
	struct path_base base = {.only_existing = false};
	enum status st;

	if (realpath(dir, base.dir) == NULL || setenv("ERLMCP_DIR", base.dir, 1) != 0) {
		*ret_cause = strerror(errno);
		return ST_IO;
	}
	st = load_file(&base, ret_cause);
	if (st != ST_OK)
		return st;
	set_default("ERLMCP_DATA_DIR", "data", &base);
	set_default("ERLMCP_LOG_DIR", "log", &base);
	return ST_OK;
}
