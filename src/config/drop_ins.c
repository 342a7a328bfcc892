#include "config/drop_ins.h"

#include <glob.h>
#include <stdlib.h>
#include <string.h>

#include "config/config_internal.h"
#include "lib/base/alloc.h"
#include "lib/base/env_parser.h"
#include "lib/os/text_file.h"

#define UNIT_FILES    "/{etc,run}/systemd/system/erlmcp.service{,.d/*.conf}"
#define DATA_DIR      "/var/lib/erlmcp"
#define SETTINGS_FILE "/etc/erlmcp/erlmcp.env"
#define BLANKS        " \t\r"

/* Returns false if there is no text to check. */
static bool read_file(struct config *c, const char *path, struct buf *text)
{
	const char *cause;
	const enum status st = text_file_read(path, text, &cause);

	c->place = (struct config_place){.file = path};
	if (st != ST_OK && st != ST_NOT_FOUND) {
		config_report(c, DIAGNOSTIC_WARNING, "cannot check its variables: %s", cause);
		config_report_fix(c, "make sure that each ERLMCP_ variable in it is a setting");
	}
	return st == ST_OK;
}

static void check_environment_file(struct config *c, const char *path)
{
	AUTO_BUF text = buf_with_limit(CONFIG_FILE_MAX);
	struct env_parser parser = {.syntax = ENV_SYNTAX_DOTENV};

	if (strcmp(path, SETTINGS_FILE) == 0 || !read_file(c, path, &text))
		return;
	parser.rest = (const char *)text.base;
	while (env_parser_next(&parser)) {
		char *entry;

		if (parser.problem != NULL)
			continue;
		entry = xasprintf("%s=%s", parser.name, parser.value);
		config_report_unknown_variable(c, entry);
		free(entry);
	}
}

/* Check the assignments of an Environment= line, which are unquoted in place (systemd.syntax(7)).
 */
static void check_assignments(struct config *c, char *at)
{
	for (at += strspn(at, BLANKS); *at != '\0'; at += strspn(at, BLANKS)) {
		char *entry = at;
		char *end = at;
		char quote = '\0';

		for (; *at != '\0' && (quote != '\0' || strchr(BLANKS, *at) == NULL); at++) {
			if (*at == '\\' && at[1] != '\0')
				*end++ = *++at;
			else if (*at == quote)
				quote = '\0';
			else if (quote == '\0' && (*at == '"' || *at == '\''))
				quote = *at;
			else
				*end++ = *at;
		}
		if (*at != '\0')
			at++;
		*end = '\0';
		config_report_unknown_variable(c, entry);
	}
}

/* Return the value if the line sets this directive, or else NULL. */
static char *find_value(char *line, const char *directive)
{
	line += strspn(line, BLANKS);
	if (strncmp(line, directive, strlen(directive)) != 0)
		return NULL;
	line += strlen(directive);
	line += strspn(line, BLANKS);
	return *line == '=' ? line + 1 + strspn(line + 1, BLANKS) : NULL;
}

static void check_unit_file(struct config *c, const char *path)
{
	AUTO_BUF text = buf_with_limit(CONFIG_FILE_MAX);
	char *rest;

	if (!read_file(c, path, &text))
		return;
	rest = (char *)text.base;
	for (char *at = strstr(rest, "\\\n"); at != NULL; at = strstr(at, "\\\n"))
		at[0] = at[1] = ' ';
	for (char *line = strsep(&rest, "\n"); line != NULL; line = strsep(&rest, "\n")) {
		char *assignments = find_value(line, "Environment");
		const char *file = find_value(line, "EnvironmentFile");

		c->place = (struct config_place){.file = path};
		if (assignments != NULL)
			check_assignments(c, assignments);
		else if (file != NULL && file[0] != '\0')
			check_environment_file(c, file + strspn(file, "-"));
	}
}

static bool is_service_data_dir(const char *data_dir)
{
	char *own = realpath(data_dir, NULL);
	char *service = realpath(DATA_DIR, NULL);
	const bool is_same = own != NULL && service != NULL && strcmp(own, service) == 0;

	free(own);
	free(service);
	return is_same;
}

void config_check_drop_ins(struct config *c, const char *data_dir)
{
	glob_t found = {0};

	if (is_service_data_dir(data_dir) && glob(UNIT_FILES, GLOB_BRACE, NULL, &found) == 0) {
		for (size_t i = 0; i < found.gl_pathc; i++)
			check_unit_file(c, found.gl_pathv[i]);
	}
	globfree(&found);
	c->place = (struct config_place){0};
}
