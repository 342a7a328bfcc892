#include "upstream/config/sandbox.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/alloc.h"
#include "lib/base/reference.h"
#include "lib/base/text.h"
#include "lib/os/path_io.h"
#include "upstream/auth/write_paths.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/layout.h"
#include "upstream/config/variables.h"
#include "upstream/core/state.h"
#include "upstream/sandbox/network.h"
#include "upstream/sandbox/sandbox.h"

enum { PATHS_MAX = 256 /* in "read", and in "write" */ };

/* --- The setting ------------------------------------------------------------------------------ */

static void read_paths(struct upstream_config *config, const char *key, const json_t *list,
                       struct error_list *errors)
{
	static const char expected[] = "expected an array of at most 256 paths in \"sandbox\".";
	json_t *paths = json_array();

	(void)json_object_set_new(config->sandbox, key, paths);
	if (!json_is_array(list) || json_array_size(list) > PATHS_MAX) {
		error_add(errors, NULL, "%s%s", expected, key);
		return;
	}
	for (size_t i = 0; i < json_array_size(list); i++) {
		const json_t *item = json_array_get(list, i);
		char *path = NULL;
		ERRORS_IN_ELEMENT(errors, i);

		if (json_is_string(item))
			variables_expand(config, item, "sandbox", &path, errors);
		if (path == NULL || path[0] == '\0')
			error_add(errors, NULL, "%s%s", expected, key);
		else
			(void)json_array_append_new(paths,
			                            upstream_absolute_path(config->file, path));
		free(path);
	}
}

static void read_network(struct upstream_config *config, const json_t *list,
                         struct error_list *errors)
{
	static const char expected[] =
	    "\"sandbox\".network must be false or an array of at most 64 rules such as "
	    "\"default\", \"127.0.0.1:5432\", \"0.0.0.0/0:443\", \"[::1]:80\" or "
	    "\"[fd00::/8]:8000-8999\", without host names";
	json_t *rules = json_array();

	(void)json_object_set_new(config->sandbox, "network", rules);
	if (!json_is_false(list) &&
	    (!json_is_array(list) || json_array_size(list) > NETWORK_RULES_MAX)) {
		error_add(errors, NULL, "%s", expected);
		return;
	}
	if (json_array_size(list) == 0)
		(void)json_array_append_new(rules, json_string(NETWORK_NONE));
	for (size_t i = 0; i < json_array_size(list); i++) {
		const json_t *item = json_array_get(list, i);
		struct network_rule rule;
		char *text = NULL;
		ERRORS_IN_ELEMENT(errors, i);

		if (!json_is_string(item) ||
		    variables_expand(config, item, "sandbox", &text, errors)) {
			if (text != NULL &&
			    (strcmp(text, NETWORK_DEFAULT) == 0 || network_rule_parse(text, &rule)))
				(void)json_array_append_new(rules, json_string(text));
			else
				error_add(errors, NULL, "%s", expected);
		}
		free(text);
	}
}

void upstream_read_sandbox_config(struct upstream_config *config, struct error_list *errors)
{
	const struct upstream_sandbox_options *options = &config->file->set->options.sandbox;
	json_t *setting = json_object_get(config->entry, "sandbox");
	const char *key;
	json_t *list;
	ERRORS_IN_MEMBER(errors, "sandbox");

	if (config->url != NULL && setting != NULL && !json_is_false(setting)) {
		error_add(errors, NULL,
		          "\"sandbox\" applies only to an upstream with a \"command\"");
		error_add_fix(errors, "remove it");
	}
	if (!upstream_config_is_sandboxed(config))
		return;
	if (setting != NULL && !json_is_true(setting) && !json_is_object(setting))
		error_add(errors, NULL,
		          "\"sandbox\" must be true, false or an object such as "
		          "{\"read\": [\"/srv/docs\"], \"write\": [\"/srv/notes\"]}");
	config->sandbox = json_object();
	json_object_foreach (setting, key, list) {
		ERRORS_IN_MEMBER(errors, key);

		if (strcmp(key, "network") == 0)
			read_network(config, list, errors);
		else if (strcmp(key, "read") == 0 || strcmp(key, "write") == 0)
			read_paths(config, key, list, errors);
		else
			error_add(errors, NULL,
			          "\"sandbox\" can contain only \"read\", \"write\" and "
			          "\"network\", not %.200s",
			          key);
	}
	if (options->problem != NULL)
		error_add(errors, NULL,
		          "cannot sandbox this upstream: %s. Otherwise, set \"sandbox\": false "
		          "in its entry to run it with full access to this node",
		          options->problem);
}

/* --- Secret files ----------------------------------------------------------------------------- */

const char *upstream_client_key_setting(const json_t *entry)
{
	return json_is_string(json_object_get(entry, "clientKeyFile")) ? "clientKeyFile"
	                                                               : "clientCertFile";
}

const char *upstream_check_reload(const struct upstream_set *set, const char *path)
{
	const char *homes = set->options.sandbox.homes;
	char *record = homes == NULL ? NULL : xasprintf("%s/" SANDBOX_WRITE_PATHS_FILE, homes);
	json_auto_t *granted = json_array();
	const char *cause;

	QUEUE_EACH (const struct upstream, up, &set->upstreams, link)
		(void)json_array_extend(granted, json_object_get(up->config->sandbox, "write"));
	cause = write_paths_check(record, granted, path);
	free(record);
	return cause;
}

static void add_secret_path(json_t *paths, const struct upstream_file *file, const char *path)
{
	json_auto_t *absolute = upstream_absolute_path(file, path);

	(void)json_object_set_new_nocheck(paths, json_string_value(absolute), json_true());
}

static bool may_exist(const char *path)
{
	const int error = path_io_access(path, F_OK);

	return error == 0 || error == ETIMEDOUT;
}

/* A path whose variables cannot be expanded names no file on this node. */
static bool protect_path(json_t *paths, struct upstream_config *scratch, const json_t *value)
{
	AUTO_ERROR_LIST errors = {0};
	char *path = NULL;
	const bool is_known = json_string_length(value) > 0 &&
	                      variables_expand(scratch, value, "path", &path, &errors);

	if (is_known && path[0] != '\0')
		add_secret_path(paths, scratch->file, path);
	/* A relative "tokenFile" starts at the node's working directory. */
	if (is_known && value == json_object_get(scratch->entry, "tokenFile") && path[0] != '/' &&
	    may_exist(path))
		(void)json_object_set_new_nocheck(paths, path, json_true());
	free(path);
	return errors.status != ST_NOMEM;
}

/* Protect the paths of ${file:PATH} and ${user:file:PATH}, also inside defaults. */
static bool protect_references(json_t *paths, struct upstream_config *scratch, const char *text)
{
	bool ok = true;

	REFERENCE_EACH_NESTED (reference, text) {
		json_auto_t *path = NULL;

		if (reference.kind == REFERENCE_FILE)
			path = json_string_nocheck(reference.name);
		else if (reference.kind == REFERENCE_USER &&
		         text_starts_with(reference.name, "file:"))
			path = json_stringn_nocheck(
			    reference.name_start + strlen("file:"),
			    (size_t)(reference.close - reference.name_start) - strlen("file:"));
		ok = ok && protect_path(paths, scratch, path);
	}
	return ok;
}

static bool protect_entry(json_t *paths, struct upstream_config *scratch)
{
	json_auto_t *strings = reference_find_strings(scratch->entry);
	bool ok = protect_path(paths, scratch, json_object_get(scratch->entry, "envFile")) &&
	          protect_path(paths, scratch,
	                       json_object_get(scratch->entry,
	                                       upstream_client_key_setting(scratch->entry))) &&
	          protect_path(paths, scratch, json_object_get(scratch->entry, "tokenFile"));

	for (size_t i = 0; ok && i < json_array_size(strings); i++)
		ok = protect_references(paths, scratch,
		                        json_string_value(json_array_get(strings, i)));
	return ok;
}

enum status upstream_find_secret_files(const struct upstream_file *file, json_t *paths)
{
	struct upstream_config scratch = {.file = file};
	const char *name;
	bool ok = file->path[0] == '\0' ||
	          json_object_set_new_nocheck(paths, file->path, json_true()) == 0;

	json_object_foreach (upstream_config_entries(file->json), name, scratch.entry)
		ok = ok && protect_entry(paths, &scratch);
	json_decref(scratch.written);
	json_decref(scratch.secrets);
	json_decref(scratch.rotating_secrets);
	json_decref(scratch.fixed_secrets);
	return ok ? ST_OK : ST_NOMEM;
}
