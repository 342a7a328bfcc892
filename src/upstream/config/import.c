#include "upstream/config/import.h"

#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/printable.h"
#include "lib/base/reference.h"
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
	return path != NULL && path[0] != '\0' && strchr("/~$}", path[0]) == NULL;
}

static bool exists_in(const char *dir, const char *name)
{
	char path[PATH_MAX];

	return snprintf(path, sizeof path, "%s/%s", dir, name) < PATH_MAX &&
	       access(path, F_OK) == 0;
}

/* Return where a path starts if its first references fall back on their defaults. */
static const char *skip_to_default(const char *path)
{
	struct reference reference;

	while (reference_at(path, &reference) && reference.fallback != NULL)
		path = reference.fallback;
	return path;
}

/* If value is a string with a relative path at offset, insert dir there. */
static void anchor_path(json_t *value, size_t offset, const char *dir)
{
	const char *text = json_string_value(value);
	AUTO_BUF result = buf_with_limit(SIZE_MAX);
	const char *path;

	if (text == NULL)
		return;
	path = skip_to_default(text + offset);
	offset = (size_t)(path - text);
	if (!is_relative(path))
		return;
	if (text_starts_with(path, "./"))
		path += 2;
	buf_printf(&result, "%.*s%s/%s", (int)offset, text, dir, path);
	(void)json_string_set_nocheck(value, buf_text(&result));
}

static void anchor_references(json_t *value, const char *workspace)
{
	AUTO_BUF result = buf_with_limit(SIZE_MAX);
	const char *rest = json_string_value(value);
	struct reference reference;

	while (reference_find(rest, &reference)) {
		const bool is_variable =
		    reference.kind == REFERENCE_PLAIN || reference.kind == REFERENCE_ENV;
		const bool is_user_file =
		    reference.kind == REFERENCE_USER && text_starts_with(reference.name, "file:");
		const char *known = variables_workspace_value(workspace, reference.name);
		const char *inside = reference.name_start + (is_user_file ? strlen("file:") : 0);

		if (is_variable && known != NULL) {
			buf_printf(&result, "%.*s%s", (int)(reference.start - rest), rest, known);
			rest = reference.close + 1;
			continue;
		}
		buf_bytes(&result, rest, (size_t)(inside - rest));
		if ((reference.kind == REFERENCE_FILE || is_user_file) && is_relative(inside))
			buf_printf(&result, "%s/", workspace);
		rest = inside;
	}
	buf_printf(&result, "%s", rest);
	(void)json_string_set_nocheck(value, buf_text(&result));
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
	if (text != NULL)
		path = skip_to_default(path);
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
	const bool expands = !json_is_false(json_object_get(entry, "expand"));
	json_auto_t *strings = expands ? reference_find_strings(entry) : NULL;
	const char *key;
	json_t *value;
	size_t i;

	json_array_foreach (strings, i, value)
		anchor_references(value, origin->workspace);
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

/* On a desktop, a server's process serves one person, and outlasts their conversations. */
static void set_default_state(json_t *entry)
{
	const json_t *state = json_object_get(entry, "state");
	const json_t *command = json_object_get(entry, "command");

	if (command != NULL && !json_is_null(command) && (state == NULL || json_is_null(state)))
		(void)json_object_set_new(entry, "state", json_string("user"));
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
		set_default_state(entry);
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
