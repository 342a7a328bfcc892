#include "node/cli/settings_file.h"

#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "config/config.h"
#include "lib/base/alloc.h"
#include "lib/base/json.h"
#include "lib/os/regular_file.h"
#include "node/cli/options.h"

#define UPPERCASE "ABCDEFGHIJKLMNOPQRSTUVWXYZ"

static json_t *supplied; /* the set of names for settings_file_supplies() */
static json_t *ignored;  /* the numbers of the malformed lines */

bool settings_file_supplies(const char *name)
{
	return json_object_get(supplied, name) != NULL;
}

void settings_file_warn(void)
{
	for (size_t i = 0; i < json_array_size(ignored); i++)
		(void)fprintf(stderr,
		              "erlmcp: warning: ignoring line %u of " SETTINGS_FILE
		              ": write NAME=value, "
		              "with an uppercase name, no `export` and no spaces around `=`\n",
		              (unsigned)json_integer_value(json_array_get(ignored, i)));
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

/* base is the directory of relative paths, or NULL to leave them as they are. */
static void set_default(const char *name, const char *value, const char *base)
{
	const char *current = getenv(name);
	const bool needs_base = base != NULL && is_relative_path(name, value);
	char *resolved = needs_base ? xasprintf("%s/%s", base, value) : xstrdup(value);

	if (supplied == NULL)
		supplied = json_object();
	if (current == NULL || current[0] == '\0' || strcmp(current, resolved) == 0) {
		if (setenv(name, resolved, 1) != 0)
			abort_for_lack_of_memory();
		(void)json_object_set_new(supplied, name, json_true());
	}
	free(resolved);
}

/* systemd accepts more names in the same file, such as https_proxy. */
static bool is_set_anyway(char *assignment)
{
	return getenv(strsep(&assignment, "=")) != NULL;
}

/* Returns false if the line was probably meant to have an effect, but has none. */
static bool parse_line(char *line, json_t *variables)
{
	char *name = line + strspn(line, " \t");
	char *value = name + strspn(name, UPPERCASE "0123456789_");
	size_t len;

	if (name[0] == '\0' || strchr("#;\r", name[0]) != NULL)
		return true;
	if (strspn(name, UPPERCASE) == 0 || *value != '=')
		return is_set_anyway(name);
	*value++ = '\0';
	len = strlen(value);
	while (len > 0 && strchr(" \t\r", value[len - 1]) != NULL)
		len--;
	if (len >= 2 && strchr("\"'", value[0]) != NULL && value[len - 1] == value[0]) {
		value++;
		len -= 2;
	}
	(void)json_object_set_new(variables, name, json_stringn_nocheck(value, len));
	return true;
}

static enum status load_file(const char *path, const char *base, const char **ret_cause)
{
	AUTO_BUF text = buf_with_limit(CONFIG_FILE_MAX);
	const enum status st = regular_file_read_trusted(path, &text, ret_cause);
	json_auto_t *variables = json_object();
	const char *name;
	json_t *value;
	char *lines;
	unsigned number = 1;

	if (st != ST_OK || text.len == 0)
		return st;
	if (memchr(text.base, '\0', text.len) != NULL) {
		*ret_cause = "not a text file";
		return ST_IO;
	}
	if (ignored == NULL)
		ignored = json_array();
	lines = xstrndup((const char *)text.base, text.len);
	for (char *rest = lines; rest != NULL; number++) {
		if (!parse_line(strsep(&rest, "\n"), variables))
			(void)json_array_append_new(ignored, json_integer(number));
	}
	free(lines);
	/* The file cannot redirect to another one: the sandbox would hide the wrong file. */
	(void)json_object_del(variables, "ERLMCP_DIR");
	json_object_foreach (variables, name, value)
		set_default(name, json_string_value(value), base);
	return ST_OK;
}

enum status settings_file_load_installed(const char *root, const char **ret_cause)
{
	char path[PATH_MAX];

	(void)snprintf(path, sizeof path, "%s/etc/" SETTINGS_FILE, root);
	return load_file(path, NULL, ret_cause);
}

enum status settings_file_load_directory(const char *dir, const char **ret_cause)
{
	char path[PATH_MAX + sizeof SETTINGS_FILE];
	char base[PATH_MAX];
	enum status st;

	if (realpath(dir, base) == NULL || setenv("ERLMCP_DIR", base, 1) != 0) {
		*ret_cause = strerror(errno);
		return ST_IO;
	}
	(void)snprintf(path, sizeof path, "%s/" SETTINGS_FILE, base);
	st = load_file(path, base, ret_cause);
	if (st != ST_OK)
		return st;
	set_default("ERLMCP_DATA_DIR", "data", base);
	set_default("ERLMCP_LOG_DIR", "log", base);
	return ST_OK;
}
