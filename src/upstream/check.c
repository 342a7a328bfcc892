#include "upstream/check.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "upstream/auth/credentials.h"
#include "upstream/config/arguments.h"
#include "upstream/config/config.h"
#include "upstream/config/entry.h"
#include "upstream/config/file.h"
#include "upstream/config/grants.h"
#include "upstream/config/http.h"
#include "upstream/config/layout.h"
#include "upstream/config/tool_sets.h"
#include "upstream/config/user_values.h"
#include "upstream/core/state.h"
#include "upstream/document.h"
#include "upstream/login_check.h"
#include "upstream/package/recipe.h"
#include "upstream/process/path_warnings.h"

enum { WARNINGS_MAX = 1000 };

static bool assign_or_load(struct upstream_file *file, json_t *document,
                           char reason[UPSTREAM_REASON_MAX])
{
	if (document == NULL)
		return upstream_file_load(file, reason) == ST_OK;
	upstream_file_assign(file, document);
	return true;
}

struct upstream_set *upstream_check_open(const char *path, json_t *document,
                                         const struct upstream_set_options *options,
                                         const struct upstream_set_ops *ops,
                                         char reason[UPSTREAM_REASON_MAX])
{
	struct upstream_set *set = xcalloc(1, sizeof *set);

	set->options = *options;
	json_incref(options->sandbox.protected_paths);
	set->ops = *ops;
	queue_init(&set->upstreams);
	queue_init(&set->trials);
	set->file = upstream_file_new(set, path);
	if (assign_or_load(set->file, document, reason))
		return set;
	upstream_set_free(set);
	return NULL;
}

json_t *upstream_check_entries(const struct upstream_set *set)
{
	return upstream_config_entries(set->file->json);
}

json_t *upstream_check_entries_path(const struct upstream_set *set)
{
	const char *key;
	json_t *value;

	json_object_foreach (set->file->json, key, value) {
		if (value == upstream_config_entries(set->file->json))
			return json_pack("[s]", key);
	}
	return json_pack("[s, s]", "mcp", "servers");
}

enum status upstream_check_file(struct upstream_set *set, bool require_usable,
                                char reason[UPSTREAM_REASON_MAX])
{
	enum status st = require_usable ? upstream_file_parse(set->file, reason)
	                                : upstream_config_check_top_level(set->file->path,
	                                                                  set->file->json, reason);

	if (st == ST_OK && !require_usable)
		upstream_config_log_ignored(set->file->json, &set->ops);
	return st == ST_OK ? upstream_file_require_usable(set->file, reason) : st;
}

void upstream_check_usable(const struct upstream_set *set, const char *name,
                           const struct http_guard *guard)
{
	const struct queue *configs = &set->file->configs;

	for (struct queue *pos = configs->next; pos != configs; pos = pos->next) {
		const struct upstream_config *config =
		    CONTAINER_OF(pos, struct upstream_config, link);

		if (strcmp(config->name, name) != 0)
			continue;
		for (struct queue *other = configs->next; other != configs; other = other->next)
			grants_check_replaceable(config,
			                         CONTAINER_OF(other, struct upstream_config, link));
		if (guard != NULL && config->allows_login)
			upstream_check_login(config, guard);
	}
}

static void check_package_version(const struct upstream_set *set,
                                  const struct upstream_config *config)
{
	struct package_command command;
	const bool is_shared = package_recipe_applies(config, set->options.local, &command);
	bool may_have_token;

	if (config->sandbox == NULL || set->options.local || config->skips_install ||
	    !package_command_parse(config->argv, &command))
		return;
	if (config->cwd != NULL && !config->has_own_cwd)
		upstream_log(
		    config, UPSTREAM_LOG_WARNING,
		    "a project's file implies \"cwd\", so each user installs a copy of the "
		    "package; copy the file to a path such as /etc/erlmcp/servers.json, or set "
		    "\"install\" to false");
	may_have_token = strstr(command.requirement, "://") != NULL;
	/* To npm, a version with fewer than three parts is a range. */
	if (fnmatch(command.manager == PACKAGE_NPM ? "?*@+([0-9]).+([0-9]).[0-9]*"
	                                           : "*@(@|==)[0-9]*([!*])",
	            command.requirement, FNM_EXTMATCH) != 0)
		upstream_log(config, UPSTREAM_LOG_WARNING, "%.128s has no exact version, %s",
		             may_have_token ? "its package" : command.requirement,
		             is_shared
		                 ? "and each node keeps the one that it installs first; pin a "
		                   "version, or update it with `erlmcp-admin upstreams update`"
		                 : "so users and nodes may run different ones; pin a version");
}

enum status upstream_check_entry(struct upstream_set *set, const char *name, json_t *entry,
                                 char reason[UPSTREAM_REASON_MAX])
{
	char exposure[UPSTREAM_REASON_MAX];
	struct upstream_config *config;
	const char *error;
	enum status st;

	if (upstream_config_is_disabled(entry))
		return ST_OK;
	(void)snprintf(reason, UPSTREAM_REASON_MAX, "%s", status_text(ST_NOMEM));
	st = upstream_config_parse(set->file, name, entry, &config, reason);
	if (st != ST_OK)
		return st == ST_REFUSED ? ST_OK : st;
	if (arguments_check_exposure(config, 0, exposure) != SECRET_ABSENT)
		upstream_log(config, UPSTREAM_LOG_WARNING, "%s", exposure);
	grants_check_arguments(config);
	grants_check_services(config);
	check_package_version(set, config);
	upstream_warn_ambiguous_oauth(config);
	user_values_check_files(config);
	error = config->credentials == NULL ? NULL
	                                    : credentials_check_token_file(config->credentials, 1);
	if (config->login_problem != NULL) {
		st = upstream_config_error(reason, config->login_problem, "");
	} else if (error != NULL) {
		(void)snprintf(reason, UPSTREAM_REASON_MAX, "\"tokenFile\": %.512s", error);
		st = ST_NOT_FOUND;
	} else if (config->credentials != NULL &&
	           (error = credentials_check_certificate(config->credentials, 1)) != NULL) {
		(void)snprintf(reason, UPSTREAM_REASON_MAX, "%s", error);
		st = ST_NOT_FOUND;
	}
	upstream_config_free(config);
	return st;
}

enum status upstream_check_arguments(struct upstream_set *set, const char *name, pid_t node,
                                     char reason[UPSTREAM_REASON_MAX])
{
	json_t *entry = json_object_get(upstream_check_entries(set), name);
	char cause[UPSTREAM_REASON_MAX];
	struct upstream_config *config;
	bool is_exposed;

	if (upstream_config_is_disabled(entry) ||
	    upstream_config_parse(set->file, name, entry, &config, cause) != ST_OK)
		return ST_OK;
	is_exposed = arguments_check_exposure(config, node, cause) == SECRET_RECOGNIZED;
	upstream_config_free(config);
	if (!is_exposed)
		return ST_OK;
	(void)snprintf(reason, UPSTREAM_REASON_MAX, "upstream \"%.128s\": %.512s", name, cause);
	return ST_INVALID;
}

enum status upstream_check_new_arguments(const struct upstream_set *served, json_t *document,
                                         const json_t *in_force, char reason[UPSTREAM_REASON_MAX])
{
	const struct upstream_set_ops ops = {.log = upstream_discard_log};
	struct upstream_set *set =
	    upstream_check_open(served->file->path, document, &served->options, &ops, reason);
	enum status st = ST_OK;
	const char *name;
	json_t *entry;

	json_object_foreach (upstream_config_entries(document), name, entry) {
		if (st == ST_OK && !upstream_document_same_entry(in_force, document, name))
			st = upstream_check_arguments(set, name, 0, reason);
	}
	upstream_set_free(set);
	return st;
}

json_t *upstream_check_tool_sets(const struct upstream_set *set)
{
	return json_object_get(set->file->json, TOOL_SETS_KEY);
}

enum status upstream_check_tool_set(const struct upstream_set *set, const char *name,
                                    json_t *definition, char reason[UPSTREAM_REASON_MAX])
{
	return tool_set_check(set->file, name, definition, reason);
}

/* Each entry is parsed twice. */
static void collect_warning(void *warnings, enum upstream_log_level level, const char *text)
{
	(void)level;
	if (json_array_size(warnings) < WARNINGS_MAX && !json_has_str(warnings, text))
		(void)json_array_append_new(warnings, json_text(text));
}

json_t *upstream_check_warnings(const struct upstream_set *served, json_t *document, bool check_all)
{
	json_t *warnings = json_array();
	const struct upstream_set_ops ops = {.arg = warnings, .log = collect_warning};
	char reason[UPSTREAM_REASON_MAX];
	struct upstream_set *set =
	    upstream_check_open(served->file->path, document, &served->options, &ops, reason);
	const char *name;
	json_t *entry;

	if (set != NULL && upstream_check_file(set, true, reason) == ST_OK) {
		json_object_foreach (upstream_check_entries(set), name, entry) {
			char message[UPSTREAM_REASON_MAX];

			/* A trial tolerates some missing variables and files. */
			if (upstream_check_entry(set, name, entry, reason) != ST_OK) {
				(void)upstream_file_reject(set->file, name, reason, message);
				collect_warning(warnings, UPSTREAM_LOG_WARNING, message);
			}
			upstream_check_usable(set, name, NULL);
		}
		path_warnings_check_secrets(served, set->file);
		path_warnings_check_storage(served, set->file, check_all);
	}
	upstream_set_free(set);
	return warnings;
}

json_t *upstream_check_unusable_grants(const struct upstream_set *served)
{
	json_t *warnings = json_object();

	if (served == NULL)
		return warnings;
	QUEUE_EACH (const struct upstream, up, &served->upstreams, link) {
		json_t *warning = up->removed ? NULL : grants_describe_unusable(up->config);

		if (warning != NULL)
			(void)json_object_set_new(warnings, up->config->name, warning);
	}
	return warnings;
}
