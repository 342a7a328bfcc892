#include "upstream/check.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "upstream/auth/secrets.h"
#include "upstream/config/arguments.h"
#include "upstream/config/config.h"
#include "upstream/config/entry.h"
#include "upstream/config/file.h"
#include "upstream/config/findings.h"
#include "upstream/config/grants.h"
#include "upstream/config/http.h"
#include "upstream/config/layout.h"
#include "upstream/config/needs.h"
#include "upstream/config/secret_mask.h"
#include "upstream/config/tool_sets.h"
#include "upstream/config/user_values.h"
#include "upstream/config/variables.h"
#include "upstream/core/state.h"
#include "upstream/document.h"
#include "upstream/login_check.h"
#include "upstream/package/package.h"
#include "upstream/package/recipe.h"
#include "upstream/process/path_warnings.h"

static void add_logged_warning(void *file, enum upstream_log_level level, const char *text)
{
	(void)level;
	error_add(((struct upstream_file *)file)->warnings, NULL, "%s", text);
}

/* Return a set that only holds the document, for upstream_set_free(). */
static struct upstream_set *open_set(const char *path, json_t *document,
                                     const struct upstream_set_options *options,
                                     struct error_list *warnings)
{
	struct upstream_set *set = xcalloc(1, sizeof *set);

	set->options = *options;
	json_incref(options->sandbox.protected_paths);
	queue_init(&set->upstreams);
	queue_init(&set->trials);
	set->file = upstream_file_new(set, path);
	set->file->warnings = warnings;
	set->ops = (struct upstream_set_ops){.arg = set->file, .log = add_logged_warning};
	upstream_file_assign(set->file, document);
	upstream_config_index_names(set->file);
	return set;
}

/* Warn about what the valid entries do to each other. */
static void check_usable_entries(struct upstream_file *file, const struct http_guard *guard)
{
	struct error_list *warnings = file->warnings;
	json_auto_t *writers = json_object();

	QUEUE_EACH (const struct upstream_config, config, &file->configs, link)
		grants_index_writers(config, writers);
	QUEUE_EACH (const struct upstream_config, config, &file->configs, link) {
		AUTO_ERROR_LIST found = {0};

		file->warnings = &found;
		grants_check_replaceable(config, writers);
		file->warnings = warnings;
		upstream_config_add_for_entry(warnings, file->json, config->name, NULL, &found);
	}
	if (guard != NULL)
		upstream_check_logins(file, guard);
}

static void check_package_version(const struct upstream_set *set,
                                  const struct upstream_config *config)
{
	struct package_command command;
	const bool is_shared = package_recipe_applies(config, set->options.local, &command);
	bool may_have_token;

	if (set->options.local || config->skips_install ||
	    !package_command_parse(config->argv, &command))
		return;
	if (config->sandbox != NULL && config->cwd != NULL && !config->has_own_cwd)
		upstream_config_warn(config, UPSTREAM_LOG_WARNING, "command",
		                     "copy the file to a path such as /etc/erlmcp/servers.json, or "
		                     "set \"install\" to false",
		                     "a project's file implies \"cwd\", so each user installs a "
		                     "copy of the package");
	may_have_token = strstr(command.requirement, "://") != NULL;
	/* To npm, a version with fewer than three parts is a range. */
	if (fnmatch(command.manager == PACKAGE_NPM ? "?*@+([0-9]).+([0-9]).[0-9]*"
	                                           : "*@(@|==)[0-9]*([!*])",
	            command.requirement, FNM_EXTMATCH) != 0)
		upstream_config_warn(
		    config, UPSTREAM_LOG_WARNING, "args",
		    is_shared ? "pin a version, or update it with `erlmcp-admin upstreams update`"
		              : "pin a version",
		    "%.128s has no exact version, %s",
		    may_have_token ? "its package"
		                   : variables_as_written(config, command.requirement),
		    is_shared ? "and each node keeps the one that it installs first"
		              : "so users and nodes may run different ones");
}

static void check_process(const struct upstream_set *set, const struct upstream_config *config,
                          const struct error_list *errors)
{
	static const char *const needed[] = {"command", "args", "cwd", "sandbox"};
	AUTO_ERROR_LIST exposure = {0};

	for (size_t i = 0; i < ARRAY_LEN(needed); i++) {
		if (error_list_concerns(errors, needed[i]))
			return;
	}
	if (arguments_check_exposure(config, 0, &exposure) != SECRET_ABSENT)
		error_add_all(set->file->warnings, config->name, &exposure);
	grants_check_arguments(config);
	grants_check_services(config);
	check_package_version(set, config);
}

/* errors must be empty. An entry that a node could use is added to the file's configs. */
static void check_entry(struct upstream_set *set, const char *name, json_t *entry,
                        struct error_list *errors)
{
	struct upstream_file *file = set->file;
	struct error_list *warnings = file->warnings;
	AUTO_ERROR_LIST found = {0};
	struct upstream_config *config;
	bool is_usable;

	if (upstream_config_is_disabled(entry) && !secret_mask_occurs(entry))
		return;
	file->warnings = &found;
	config = upstream_config_parse(file, name, entry, errors);
	is_usable = errors->n == 0;
	if (config->argv[0] != NULL && errors->status != ST_TIMEOUT)
		check_process(set, config, errors);
	upstream_warn_ambiguous_oauth(config);
	user_values_check_files(config);
	if (config->login_problem != NULL)
		error_add(errors, "oauth", "%s", config->login_problem);
	if (config->credentials != NULL && errors->status != ST_TIMEOUT)
		needs_check_credentials(config->credentials, 1, errors);
	file->warnings = warnings;
	upstream_config_add_for_entry(warnings, file->json, name, NULL, &found);
	if (is_usable)
		queue_push(&file->configs, &config->link);
	else
		upstream_config_free(config);
}

static void check_entries(struct upstream_set *set, struct error_list *errors)
{
	json_t *document = set->file->json;
	AUTO_ERROR_LIST exclusions = {0};
	const char *name;
	json_t *entry;

	json_object_foreach (upstream_config_entries(document), name, entry) {
		AUTO_ERROR_LIST found = {0};

		check_entry(set, name, entry, &found);
		upstream_config_add_for_entry(found.status == ST_REFUSED ? &exclusions : errors,
		                              document, name, name, &found);
	}
	/* As in upstream_file_require_usable(). */
	if (errors->n == 0 && exclusions.n > 0 && queue_empty(&set->file->configs))
		error_add_copy(errors, NULL, &exclusions.items[0]);
}

static void check_tool_sets(const struct upstream_file *file, struct error_list *errors)
{
	char label[UPSTREAM_NAME_MAX];
	json_t *definition;
	const char *name;
	ERRORS_IN_MEMBER(errors, TOOL_SETS_KEY);

	json_object_foreach (json_object_get(file->json, TOOL_SETS_KEY), name, definition) {
		AUTO_ERROR_LIST found = {0};
		ERRORS_IN_MEMBER(errors, name);

		tool_set_check(file, name, definition, &found);
		for (size_t i = 0; i < found.n; i++) {
			if (found.items[i].fix == NULL)
				error_set_fix(&found.items[i], "see doc/guides/tool-sets.md");
		}
		(void)snprintf(label, sizeof label, "tool set %.64s", name);
		error_add_all(errors, label, &found);
	}
}

void upstream_check_document(const char *path, json_t *document,
                             const struct upstream_set_options *options,
                             const struct http_guard *guard, struct error_list *errors,
                             struct error_list *warnings)
{
	struct upstream_set *set = open_set(path, document, options, warnings);

	upstream_config_check_top_level(document, errors);
	if (upstream_config_entries(document) != NULL) {
		check_entries(set, errors);
		check_tool_sets(set->file, errors);
		check_usable_entries(set->file, guard);
		upstream_config_find_ignored(document, warnings);
	}
	upstream_set_free(set);
}

void upstream_check_arguments(const char *path, json_t *document, const json_t *in_force,
                              const struct upstream_set_options *options, pid_t node,
                              struct error_list *errors)
{
	AUTO_ERROR_LIST ignored = {0};
	struct upstream_set *set = open_set(path, document, options, &ignored);
	char label[2 * UPSTREAM_NAME_MAX];
	const char *name;
	json_t *entry;

	json_object_foreach (upstream_config_entries(document), name, entry) {
		AUTO_ERROR_LIST found = {0};
		struct upstream_config *config;

		if (upstream_config_is_disabled(entry) ||
		    upstream_document_same_entry(in_force, document, name))
			continue;
		config = upstream_config_parse(set->file, name, entry, &found);
		(void)snprintf(label, sizeof label, "upstream \"%.128s\"", name);
		if (found.n == 0 &&
		    arguments_check_exposure(config, node, &found) == SECRET_RECOGNIZED)
			upstream_config_add_for_entry(errors, document, name, label, &found);
		upstream_config_free(config);
	}
	upstream_set_free(set);
}

enum status upstream_check_new_arguments(const struct upstream_set *served, json_t *document,
                                         const json_t *in_force, char reason[UPSTREAM_REASON_MAX])
{
	AUTO_ERROR_LIST errors = {0};

	upstream_check_arguments(served->file->path, document, in_force, &served->options, 0,
	                         &errors);
	return error_list_format(&errors, NULL, reason, UPSTREAM_REASON_MAX);
}

json_t *upstream_check_warnings(const struct upstream_set *served, json_t *document, bool check_all)
{
	AUTO_ERROR_LIST warnings = {0};
	struct upstream_set *set =
	    open_set(served->file->path, document, &served->options, &warnings);
	char cause[UPSTREAM_REASON_MAX];
	char text[2 * UPSTREAM_REASON_MAX];
	json_t *texts = json_array();
	const char *name;
	json_t *entry;

	upstream_config_find_ignored(document, &warnings);
	json_object_foreach (upstream_config_entries(document), name, entry) {
		AUTO_ERROR_LIST errors = {0};

		/* A trial tolerates some missing variables and files. */
		check_entry(set, name, entry, &errors);
		if (errors.n == 0 || errors.status == ST_REFUSED)
			continue;
		error_list_format(&errors, NULL, cause, sizeof cause);
		upstream_file_reject(set->file, name, cause, text);
		error_add(&warnings, NULL, "%s", text);
	}
	check_usable_entries(set->file, NULL);
	path_warnings_check_secrets(served, set->file);
	path_warnings_check_storage(served, set->file, check_all);
	upstream_set_free(set);
	for (size_t i = 0; i < warnings.n; i++) {
		error_format(&warnings.items[i], ERROR_FOR_OPERATOR, text, sizeof text);
		if (!json_has_str(texts, text))
			(void)json_array_append_new(texts, json_text(text));
	}
	return texts;
}

void upstream_needs_add(json_t *needs, const char *upstream, const char *problem, const char *fix,
                        bool blocks)
{
	(void)json_array_append_new(needs,
	                            json_pack("{s:s?, s:o, s:o, s:b}", "upstream", upstream,
	                                      "problem", json_text(problem), "fix",
	                                      json_text(fix == NULL ? "" : fix), "blocks", blocks));
}

static void add_needs_of_entry(const struct upstream_set *set, const char *name, json_t *entry,
                               json_t *needs)
{
	AUTO_ERROR_LIST errors = {0};
	json_auto_t *grants = needs_check_entry(set->file, name, entry, &errors);
	struct secret_set literals = {.configured = NULL};
	char problem[UPSTREAM_REASON_MAX];

	if (errors.n > 0 && !secret_mask_collect(entry, &literals.configured))
		error_list_clear(&errors);
	for (size_t i = 0; i < errors.n; i++) {
		const struct error *error = &errors.items[i];

		/* The entry is excluded, or its shared secret is not known here. */
		if (error->code == ST_REFUSED || error->code == ST_AGAIN)
			continue;
		(void)snprintf(problem, sizeof problem, "%s", error->message);
		secrets_redact(literals, problem, sizeof problem);
		upstream_needs_add(needs, name, problem, error->fix,
		                   !upstream_is_listed(set->options.optional, name));
	}
	json_decref(literals.configured);
	if (grants != NULL)
		upstream_needs_add(needs, name, json_string_value(grants), NEEDS_GRANT_FIX, false);
}

json_t *upstream_check_needs(const char *path, json_t *document,
                             const struct upstream_set_options *options)
{
	AUTO_ERROR_LIST ignored = {0};
	struct upstream_set *set = open_set(path, document, options, &ignored);
	json_t *needs = json_array();
	const char *name;
	json_t *entry;

	json_object_foreach (upstream_config_entries(document), name, entry) {
		if (!upstream_config_is_disabled(entry))
			add_needs_of_entry(set, name, entry, needs);
	}
	upstream_set_free(set);
	return needs;
}

json_t *upstream_check_served_needs(const struct upstream_set *served)
{
	json_t *needs;

	if (served == NULL)
		return json_array();
	needs = upstream_check_needs(served->file->path, served->file->json, &served->options);
	QUEUE_EACH (const struct upstream, up, &served->upstreams, link) {
		if (package_old_nodejs(up->package) != NULL)
			upstream_needs_add(needs, up->config->name, package_old_nodejs(up->package),
			                   PACKAGE_NODEJS_FIX ", and restart the node", false);
	}
	return needs;
}
