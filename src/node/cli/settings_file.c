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
#include "lib/base/json.h"
#include "lib/base/text.h"
#include "lib/os/regular_file.h"
#include "node/cli/options.h"

#define UPPERCASE       "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define NAME_CHARACTERS UPPERCASE "abcdefghijklmnopqrstuvwxyz0123456789_"
#define BYTE_ORDER_MARK "\xEF\xBB\xBF"
#define SYNTAX_FIX                                                                             \
	"write NAME=value on one line, with an uppercase name, no `export`, no spaces around " \
	"`=`, "                                                                                \
	"and nothing after a closing quote"

/* Where a file's relative paths start. */
struct path_base {
	char dir[PATH_MAX];
	bool only_existing; /* other paths start at the working directory, as they did in 0.8.0 */
};

static json_t *supplied; /* the set of names for settings_file_supplies() */
static json_t *ignored;  /* the numbers of the malformed lines that name no setting */
static json_t *invalid;  /* the numbers of those that do */

bool settings_file_supplies(const char *name)
{
	return json_object_get(supplied, name) != NULL;
}

void settings_file_warn(void)
{
	for (size_t i = 0; i < json_array_size(ignored); i++)
		(void)fprintf(stderr,
		              "erlmcp: warning: ignoring line %u of " SETTINGS_FILE ": " SYNTAX_FIX
		              "\n",
		              (unsigned)json_integer_value(json_array_get(ignored, i)));
}

bool settings_file_is_valid(void)
{
	return json_array_size(invalid) == 0;
}

void settings_file_report_errors(struct config *config)
{
	for (size_t i = 0; i < json_array_size(invalid); i++)
		config_report(config, DIAGNOSTIC_ERROR,
		              "line %u of " SETTINGS_FILE
		              " names a setting, but cannot be parsed; " SYNTAX_FIX,
		              (unsigned)json_integer_value(json_array_get(invalid, i)));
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

static bool equals_ignoring_case(const char *word, size_t len, const char *name)
{
	return name != NULL && strlen(name) == len && strncasecmp(word, name, len) == 0;
}

static bool is_setting(const char *word, size_t len)
{
	if (strncasecmp(word, "ERLMCP_", strlen("ERLMCP_")) == 0)
		return true;
	for (size_t i = 0; i < config_n_keys; i++) {
		if (equals_ignoring_case(word, len, config_keys[i].env))
			return true;
		/* In uppercase, a name such as LOG_LEVEL is probably meant for a server. */
		if (strlen(config_keys[i].name) == len &&
		    strncmp(word, config_keys[i].name, len) == 0)
			return true;
	}
	return false;
}

/* Return true if any word before the first "=" is a setting. */
static bool names_setting(const char *line)
{
	while (*line != '\0' && *line != '=') {
		const size_t len = strspn(line, NAME_CHARACTERS);

		if (is_setting(line, len))
			return true;
		line += len == 0 ? 1 : len;
	}
	return false;
}

/* systemd accepts more names in the same file, such as https_proxy. */
static bool is_set_anyway(char *assignment)
{
	return getenv(strsep(&assignment, "=")) != NULL;
}

/* Add the line's variable to variables. Returns NULL, or the list that a malformed line belongs in.
 * A setting is invalid even if systemd has understood its line, because the commands would not. */
static json_t *parse_line(char *line, json_t *variables)
{
	char *name = line + strspn(line, " \t");
	char *value = name + strspn(name, UPPERCASE "0123456789_");
	size_t len;

	if (name[0] == '\0' || strchr("#;\r", name[0]) != NULL)
		return NULL;
	if (strspn(name, UPPERCASE) == 0 || *value != '=') {
		if (names_setting(name))
			return invalid;
		return is_set_anyway(name) ? NULL : ignored;
	}
	*value++ = '\0';
	len = strlen(value);
	while (len > 0 && strchr(" \t\r", value[len - 1]) != NULL)
		len--;
	if (len >= 2 && strchr("\"'", value[0]) != NULL && value[len - 1] == value[0]) {
		value++;
		len -= 2;
	} else if (len > 0 && strchr("\"' \t", value[0]) != NULL && names_setting(name)) {
		return invalid;
	}
	(void)json_object_set_new(variables, name, json_stringn_nocheck(value, len));
	return NULL;
}

static void parse_lines(char *lines, json_t *variables)
{
	if (ignored == NULL) {
		ignored = json_array();
		invalid = json_array();
	}
	if (text_starts_with(lines, BYTE_ORDER_MARK))
		lines += strlen(BYTE_ORDER_MARK);
	for (unsigned number = 1; lines != NULL; number++) {
		json_t *malformed = parse_line(strsep(&lines, "\n"), variables);

		if (malformed != NULL)
			(void)json_array_append_new(malformed, json_integer(number));
	}
}

static enum status load_file(const struct path_base *base, const char **ret_cause)
{
	char path[PATH_MAX + sizeof SETTINGS_FILE];
	AUTO_BUF text = buf_with_limit(CONFIG_FILE_MAX);
	enum status st;
	json_auto_t *variables = json_object();
	const char *name;
	json_t *value;
	char *lines;

	(void)snprintf(path, sizeof path, "%s/" SETTINGS_FILE, base->dir);
	st = regular_file_read_trusted(path, &text, ret_cause);
	if (st != ST_OK || text.len == 0)
		return st;
	if (memchr(text.base, '\0', text.len) != NULL) {
		*ret_cause = "not a text file";
		return ST_IO;
	}
	lines = xstrndup((const char *)text.base, text.len);
	parse_lines(lines, variables);
	free(lines);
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
