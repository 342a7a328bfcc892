#include "upstream/config/file.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/reference.h"
#include "lib/os/path_io.h"
#include "upstream/auth/secrets.h"
#include "upstream/config/arguments.h"
#include "upstream/config/config.h"
#include "upstream/config/entry.h"
#include "upstream/config/layout.h"
#include "upstream/config/needs.h"
#include "upstream/config/pins.h"
#include "upstream/config/sandbox.h"
#include "upstream/config/secret_mask.h"
#include "upstream/config/tool_sets.h"
#include "upstream/config/variables.h"
#include "upstream/core/state.h"

struct upstream_file *upstream_file_new(const struct upstream_set *set, const char *path)
{
	struct upstream_file *file = xcalloc(1, sizeof *file);

	file->set = set;
	file->label = file->path = xstrdup(path);
	file->plain_names = json_object();
	file->skipped = json_object();
	file->tool_sets = json_object();
	file->invalid_tool_sets = json_object();
	queue_init(&file->configs);
	return file;
}

void upstream_file_free(struct upstream_file *file)
{
	struct upstream_config *front;

	if (file == NULL)
		return;
	while ((front = QUEUE_FIRST(struct upstream_config, &file->configs, link)) != NULL)
		upstream_config_free(front);
	json_decref(file->json);
	json_decref(file->plain_names);
	json_decref(file->skipped);
	json_decref(file->tool_sets);
	json_decref(file->invalid_tool_sets);
	free(file->workspace);
	free(file->path);
	free(file);
}

void upstream_file_assign(struct upstream_file *file, json_t *document)
{
	const uint64_t timeouts = path_io_history()->timeouts;
	const struct upstream_file *current = file->set->file;

	file->json = json_incref(document);
	file->label = "servers";
	file->workspace = variables_find_workspace(file->path, &file->is_project);
	if (path_io_history()->timeouts != timeouts && current != NULL &&
	    current->workspace != NULL) {
		file->workspace = xstrdup(current->workspace);
		file->is_project = current->is_project;
	}
	/* A missing directory affects only the entries that use it. */
	if (file->workspace == NULL && strchr(file->path, '/') != NULL)
		file->workspace =
		    xstrndup(file->path, (size_t)(strrchr(file->path, '/') - file->path) + 1);
	else if (file->workspace == NULL)
		file->workspace = xstrdup("./");
}

enum status upstream_file_load(struct upstream_file *file, char reason[UPSTREAM_REASON_MAX])
{
	if (file->path[0] == '\0') {
		upstream_file_assign(file, json_null());
		return ST_OK;
	}
	file->json = pins_load_servers_file(file->path, reason, UPSTREAM_REASON_MAX);
	if (file->json == NULL)
		return ST_INVALID;
	file->workspace = variables_find_workspace(file->path, &file->is_project);
	if (file->workspace != NULL)
		return ST_OK;
	(void)snprintf(reason, UPSTREAM_REASON_MAX, "%s: cannot resolve its directory: %s",
	               file->path, path_io_strerror(file->path, errno));
	return ST_INVALID;
}

/* Return a new value for upstream_file.skipped. It has the first mistake of an invalid entry, or
 * else all that the node lacks. */
static json_t *describe_skip(const struct upstream_config *config, struct error_list *errors)
{
	char text[UPSTREAM_REASON_MAX];
	const enum status st = error_list_format(errors, NULL, text, sizeof text);
	AUTO_BUF all = buf_with_limit(SIZE_MAX);
	json_auto_t *ends = json_array();

	if (st != ST_NOT_FOUND)
		return json_pack("[i, o]", (int)st, json_text(text));
	needs_check_host(config, 1, errors);
	for (size_t i = 0; i < errors->n && all.len < UPSTREAM_REASON_MAX; i++) {
		error_format(&errors->items[i], ERROR_FOR_OPERATOR, text, sizeof text);
		if (i > 0) {
			(void)json_array_append_new(ends, json_integer((json_int_t)all.len));
			buf_printf(&all, ". Also, ");
		}
		utf8_append_sanitized(&all, text_view(text));
	}
	return json_pack("[i, s, O]", (int)st, buf_text(&all) == NULL ? "" : buf_text(&all), ends);
}

/* Store the entry's settings in *ret. Returns NULL if they are usable, or else describe_skip(). */
static json_t *read_entry(const struct upstream_file *file, const char *name, json_t *entry,
                          struct upstream_config **ret)
{
	AUTO_ERROR_LIST errors = {0};
	AUTO_ERROR_LIST exposure = {0};

	*ret = upstream_config_parse(file, name, entry, &errors);
	if (errors.n == 0 && file->refuses_exposure &&
	    arguments_check_exposure(*ret, 0, &exposure) == SECRET_RECOGNIZED)
		error_add_all(&errors, NULL, &exposure);
	return errors.n == 0 ? NULL : describe_skip(*ret, &errors);
}

/* Returns false if out of memory. */
static bool add_entry(struct upstream_file *file, const char *name, json_t *entry)
{
	struct upstream_config *config;
	json_auto_t *skip = read_entry(file, name, entry, &config);

	if (skip == NULL) {
		queue_push(&file->configs, &config->link);
		return true;
	}
	upstream_config_free(config);
	(void)json_object_set(file->skipped, name, skip);
	return skipped_status(skip) != ST_NOMEM;
}

enum status upstream_file_parse(struct upstream_file *file, char reason[UPSTREAM_REASON_MAX])
{
	json_t *entries = upstream_config_entries(file->json);
	const char *name;
	json_t *entry;
	AUTO_ERROR_LIST errors = {0};
	AUTO_ERROR_LIST ignored = {0};

	if (!json_is_null(file->json))
		upstream_config_check_top_level(file->json, &errors);
	if (errors.n > 0)
		return error_list_format(&errors, file->label, reason, UPSTREAM_REASON_MAX);
	upstream_config_find_ignored(file->json, &ignored);
	for (size_t i = 0; i < ignored.n; i++) {
		error_format(&ignored.items[i], ERROR_FOR_OPERATOR, reason, UPSTREAM_REASON_MAX);
		file->set->ops.log(file->set->ops.arg, UPSTREAM_LOG_NOTICE, reason);
	}
	(void)snprintf(reason, UPSTREAM_REASON_MAX, "%s", status_text(ST_NOMEM));
	upstream_config_index_names(file);
	json_object_foreach (entries, name, entry) {
		if ((!upstream_config_is_disabled(entry) || secret_mask_occurs(entry)) &&
		    !add_entry(file, name, entry))
			return ST_NOMEM;
	}
	tool_sets_parse(file);
	return ST_OK;
}

enum status upstream_file_require_usable(const struct upstream_file *file,
                                         char reason[UPSTREAM_REASON_MAX])
{
	const char *name;
	json_t *skip;

	json_object_foreach (file->skipped, name, skip) {
		if (!queue_empty(&file->configs) || skipped_status(skip) == ST_NOT_FOUND)
			continue;
		(void)snprintf(reason, UPSTREAM_REASON_MAX, "%s: %.64s: %.512s", file->path, name,
		               skipped_reason(skip));
		return ST_INVALID;
	}
	return ST_OK;
}

enum status upstream_file_reject(const struct upstream_file *file, const char *name,
                                 const char *cause, char reason[UPSTREAM_REASON_MAX])
{
	const json_t *entry = json_object_get(upstream_config_entries(file->json), name);
	const size_t len =
	    (size_t)snprintf(reason, UPSTREAM_REASON_MAX,
	                     "%s \"%.128s\": ", entry != NULL ? "upstream" : "tool set", name);
	struct secret_set secrets = {.configured = NULL};

	if (secret_mask_collect(entry, &secrets.configured))
		(void)snprintf(reason + len, UPSTREAM_REASON_MAX - len, "%s", cause);
	secrets_redact(secrets, reason + len, UPSTREAM_REASON_MAX - len);
	json_decref(secrets.configured);
	return ST_INVALID;
}

/* A node reads its file before the replicated state, and such an entry again afterward. */
static bool awaits_secrets(const struct upstream_file *file, const char *name)
{
	const json_t *entry = json_object_get(upstream_config_entries(file->json), name);

	return file->set->options.shared_secrets == NULL &&
	       reference_occurs(entry, REFERENCE_SECRET, NULL);
}

static bool has_untrusted_file(const struct upstream_config *config)
{
	json_t *const groups[] = {config->files.credentials, config->files.settings,
	                          config->files.env_files};
	const char *path;
	json_t *contents;

	for (size_t i = 0; i < ARRAY_LEN(groups); i++) {
		json_object_foreach (groups[i], path, contents) {
			json_auto_t *absolute = upstream_absolute_path(config->file, path);
			const bool was_read =
			    json_is_string(contents) || json_object_size(contents) > 0;

			if (was_read && upstream_check_reload(config->file->set,
			                                      json_string_value(absolute)) != NULL)
				return true;
		}
	}
	return false;
}

static bool is_entry_repaired(const struct upstream_file *file, const char *name,
                              const json_t *skip)
{
	json_t *entry = json_object_get(upstream_config_entries(file->json), name);
	struct upstream_config *config;
	json_auto_t *outcome = read_entry(file, name, entry, &config);
	const bool is_repaired = json_equal(outcome, skip) != 1 && !has_untrusted_file(config);

	upstream_config_free(config);
	return is_repaired;
}

bool upstream_file_is_repaired(struct upstream_file *file)
{
	AUTO_ERROR_LIST logged_before = {0};
	bool is_repaired = false;
	const char *name;
	json_t *skip;

	file->warnings = &logged_before;
	json_object_foreach (file->skipped, name, skip) {
		if (skipped_status(skip) != ST_REFUSED && !skipped_for_hang(skip) &&
		    !awaits_secrets(file, name))
			is_repaired = is_repaired || is_entry_repaired(file, name, skip);
	}
	file->warnings = NULL;
	return is_repaired;
}

void upstream_file_log_skipped(const struct upstream_file *file)
{
	const struct upstream_set_ops *ops = &file->set->ops;
	char text[UPSTREAM_REASON_MAX + 128];
	const char *name;
	json_t *skip;

	json_object_foreach (file->skipped, name, skip) {
		const enum upstream_log_level level =
		    skipped_status(skip) == ST_REFUSED ? UPSTREAM_LOG_NOTICE : UPSTREAM_LOG_WARNING;

		if (awaits_secrets(file, name) && skipped_status(skip) == ST_NOT_FOUND)
			continue;
		(void)snprintf(text, sizeof text, "%.64s: skipping this upstream: %s", name,
		               skipped_reason(skip));
		if (ops->log_forms != NULL)
			ops->log_forms(ops->arg, level, name, text, "is skipped");
		else
			ops->log(ops->arg, level, text);
	}
	json_object_foreach (file->invalid_tool_sets, name, skip) {
		(void)snprintf(text, sizeof text, "tool set %.64s is not served: %s", name,
		               json_string_value(skip));
		ops->log(ops->arg, UPSTREAM_LOG_WARNING, text);
	}
}
