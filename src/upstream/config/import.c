#include "upstream/config/import.h"

#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/printable.h"
#include "lib/base/text.h"
#include "upstream/config/layout.h"
#include "upstream/config/literals.h"
#include "upstream/config/pins.h"
#include "upstream/config/variables.h"
#include "upstream/core/options.h"

/* Where the relative paths of the original file start. */
struct origin {
	char *workspace; /* see variables_find_workspace() */
	bool is_project;
	char current[PATH_MAX]; /* where `erlmcp serve` would run a server that has no "cwd" */
};

static bool is_relative(const char *path)
{
	return path != NULL && path[0] != '\0' && strchr("/~$", path[0]) == NULL;
}

static bool exists_in(const char *dir, const char *name)
{
	char path[PATH_MAX];

	return snprintf(path, sizeof path, "%s/%s", dir, name) < PATH_MAX &&
	       access(path, F_OK) == 0;
}

/* If value is a string with a relative path at offset, insert dir there. */
static void anchor_path(json_t *value, size_t offset, const char *dir)
{
	const char *text = json_string_value(value);
	AUTO_BUF result = buf_with_limit(SIZE_MAX);
	const char *path;

	if (text == NULL || !is_relative(text + offset))
		return;
	path = text + offset;
	if (text_starts_with(path, "./"))
		path += 2;
	buf_printf(&result, "%.*s%s/%s", (int)offset, text, dir, path);
	(void)json_string_set_nocheck(value, buf_text(&result));
}

static void anchor_references(json_t *value, const char *workspace)
{
	AUTO_BUF result = buf_with_limit(SIZE_MAX);
	const char *rest = json_string_value(value);
	const char *start;

	while ((start = strstr(rest, "${")) != NULL && strchr(start, '}') != NULL) {
		const char *end = strchr(start, '}');
		const char *replacement;
		char name[64];

		(void)snprintf(name, sizeof name, "%.*s", (int)(end - start - 2), start + 2);
		replacement = variables_workspace_value(workspace, name);
		if (replacement != NULL) {
			buf_printf(&result, "%.*s%s", (int)(start - rest), rest, replacement);
			rest = end + 1;
			continue;
		}
		if (text_starts_with(name, "file:") || text_starts_with(name, "user:file:"))
			end = strstr(start, "file:") + strlen("file:");
		buf_bytes(&result, rest, (size_t)(end - rest));
		if (*end != '}' && is_relative(end))
			buf_printf(&result, "%s/", workspace);
		rest = end;
	}
	buf_printf(&result, "%s", rest);
	(void)json_string_set_nocheck(value, buf_text(&result));
}

static void anchor_all_references(json_t *entry, const char *workspace)
{
	json_auto_t *values = json_pack("[O]", entry);

	for (size_t i = 0; i < json_array_size(values); i++) {
		json_t *value = json_array_get(values, i);
		const char *key;
		json_t *member;

		if (json_is_string(value))
			anchor_references(value, workspace);
		if (json_is_array(value))
			(void)json_array_extend(values, value);
		json_object_foreach (value, key, member)
			(void)json_array_append(values, member);
	}
}

static const char *find_base(const struct origin *origin, const char *path)
{
	if (!origin->is_project && exists_in(origin->current, path))
		return origin->current;
	return origin->workspace;
}

/* Only the server knows which of its arguments and variables are paths. A plain word such as "run"
 * is not taken for one, even if a file has that name. */
static void anchor_if_path(const struct origin *origin, json_t *value)
{
	const char *text = json_string_value(value);
	AUTO_BUF word = buf_with_limit(SIZE_MAX);
	const char *path = text;
	const char *base;

	if (text != NULL && text[0] == '-' && strchr(text, '=') != NULL)
		path = strchr(text, '=') + 1;
	if (!is_relative(path))
		return;
	base = find_base(origin, path);
	if (!exists_in(base, path) && fnmatch(".?(.)/*", path, FNM_EXTMATCH) != 0)
		return;
	if (strpbrk(path, "./") != NULL) {
		anchor_path(value, (size_t)(path - text), base);
		return;
	}
	printable_text(&word, path);
	(void)fprintf(stderr,
	              "erlmcp: warning: if \"%s\" means the path in %s, make it absolute in each "
	              "node's servers.json\n",
	              buf_text(&word), base);
}

static void anchor_command(const struct origin *origin, json_t *entry)
{
	json_t *command = json_object_get(entry, "command");
	json_t *cwd = json_object_get(entry, "cwd");
	const char *name;
	json_t *value;
	size_t i;

	if (!json_is_string(command))
		return;
	if (json_is_string(cwd)) {
		anchor_path(cwd, 0, find_base(origin, json_string_value(cwd)));
		return;
	}
	if (origin->is_project) {
		(void)json_object_set_new(entry, "cwd", json_string_nocheck(origin->workspace));
		return;
	}
	if (strchr(json_string_value(command), '/') != NULL)
		anchor_if_path(origin, command);
	json_array_foreach (json_object_get(entry, "args"), i, value)
		anchor_if_path(origin, value);
	json_object_foreach (json_object_get(entry, "env"), name, value)
		anchor_if_path(origin, value);
}

static void anchor_entry(const struct origin *origin, json_t *entry)
{
	const json_t *sandbox = json_object_get(entry, "sandbox");
	const char *key;
	json_t *value;
	size_t i;

	if (!json_is_false(json_object_get(entry, "expand")))
		anchor_all_references(entry, origin->workspace);
	json_object_foreach (entry, key, value) {
		if (fnmatch("*File", key, 0) == 0)
			anchor_path(value, 0, origin->workspace);
	}
	json_array_foreach (json_object_get(sandbox, "read"), i, value)
		anchor_path(value, 0, origin->workspace);
	json_array_foreach (json_object_get(sandbox, "write"), i, value)
		anchor_path(value, 0, origin->workspace);
	anchor_command(origin, entry);
}

json_t *servers_import(const char *path)
{
	char reason[UPSTREAM_REASON_MAX];
	AUTO_ERROR_LIST errors = {0};
	json_auto_t *document = pins_load_servers_file(path, reason, sizeof reason);
	struct origin origin = {0};
	bool has_literals = false;
	const char *name;
	json_t *entry;

	if (document != NULL)
		upstream_config_check_top_level(document, &errors);
	if (document == NULL || error_list_format(&errors, path, reason, sizeof reason) != ST_OK) {
		(void)fprintf(stderr, "erlmcp: %s\n", reason);
		return NULL;
	}
	if (getcwd(origin.current, sizeof origin.current) != NULL)
		origin.workspace = variables_find_workspace(path, &origin.is_project);
	if (origin.workspace == NULL) {
		perror("erlmcp: cannot resolve the directory of the servers file");
		return NULL;
	}
	json_object_foreach (upstream_config_entries(document), name, entry) {
		anchor_entry(&origin, entry);
		has_literals = has_literals || literals_occur(entry);
	}
	free(origin.workspace);
	if (has_literals)
		(void)fprintf(
		    stderr,
		    "erlmcp: warning: the sandbox hides only the nodes' copies of %s; if it has "
		    "secrets, keep it away from the servers' code and granted paths\n",
		    path);
	return json_incref(document);
}
