#include "upstream/config/stdio.h"

#include <stdio.h>
#include <stdlib.h>

#include "lib/base/alloc.h"
#include "upstream/auth/secrets.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/secret_text.h"
#include "upstream/config/user_values.h"
#include "upstream/config/variables.h"

static enum status read_command(struct upstream_config *config, char *reason)
{
	const json_t *args = json_object_get(config->entry, "args");
	const json_t *command = json_object_get(config->entry, "command");
	enum status st;

	if (json_string_length(command) == 0)
		return upstream_config_error(reason, "entry must have a \"command\" or a \"url\"",
		                             "");
	if ((args != NULL && !json_is_array(args)) || json_array_size(args) >= UPSTREAM_ARGS_MAX)
		return upstream_config_error(reason, "args must be an array of at most 255 strings",
		                             "");
	st = variables_expand(config, command, "command", &config->argv[0], reason);
	for (size_t i = 0; st == ST_OK && i < json_array_size(args); i++)
		st = variables_expand(config, json_array_get(args, i), "args", &config->argv[i + 1],
		                      reason);
	return st;
}

/* As in VS Code, null removes a variable. A per-user value is added when a process starts. */
static enum status read_env_value(struct upstream_config *config, const char *name,
                                  const json_t *value, json_t *all, char *reason)
{
	char *text = NULL;
	enum status st;

	if (json_is_null(value) || user_values_has_reference(config, value)) {
		(void)json_object_del(all, name);
		return json_is_null(value) ? ST_OK : user_values_add(config, name, value, reason);
	}
	st = variables_expand_credential(config, value, name, &text, reason);
	if (st == ST_OK && (!secret_text_collect_value(&config->secrets, name, text) ||
	                    json_object_set_new(all, name, json_string_nocheck(text)) != 0))
		st = ST_NOMEM;
	free(text);
	return st;
}

/* Add the entry's "env" to the object `all`. */
static enum status read_env_object(struct upstream_config *config, json_t *env, json_t *all,
                                   char *reason)
{
	const char *name;
	json_t *value;

	if (env != NULL && !json_is_object(env))
		return upstream_config_error(reason, "env must be an object", "");
	json_object_foreach (env, name, value) {
		const enum status st = read_env_value(config, name, value, all, reason);

		if (st != ST_OK)
			return st;
	}
	return ST_OK;
}

/* Add the variables of "envFile" to the object `all`. */
static enum status add_env_file(struct upstream_config *config, const char *path, json_t *all,
                                char *reason)
{
	json_auto_t *variables = json_incref(json_object_get(config->files.env_files, path));
	enum status st = ST_OK;
	const char *name;
	json_t *value;

	if (variables == NULL) {
		variables = json_object();
		st = variables_read_env_file(config, path, variables, reason);
		(void)json_object_set_nocheck(config->files.env_files, path, variables);
	}
	json_object_foreach (variables, name, value) {
		if (!secrets_add(&config->secrets, name, json_string_value(value), true) ||
		    json_object_set_nocheck(all, name, value) != 0)
			return ST_NOMEM;
	}
	return st;
}

static enum status store_env(struct upstream_config *config, json_t *all, char *reason)
{
	const char *name;
	json_t *value;
	size_t n = 0;

	if (json_object_size(all) + json_object_size(config->user_templates) > UPSTREAM_ARGS_MAX)
		return upstream_config_error(
		    reason, "more than 256 environment variables, including inherited ones", "");
	json_object_foreach (all, name, value)
		config->env[n++] = xasprintf("%s=%s", name, json_string_value(value));
	return ST_OK;
}

/* Build the process environment from the inherited variables, "envFile" and "env", in increasing
 * order of precedence. */
static enum status read_env(struct upstream_config *config, char *reason)
{
	const json_t *file = json_object_get(config->entry, "envFile");
	json_auto_t *all = json_object();
	enum status st = ST_OK;
	char *path = NULL;

	for (const char *const *name = upstream_inherited_variables; *name != NULL; name++) {
		if (getenv(*name) != NULL &&
		    (!secrets_add(&config->secrets, *name, getenv(*name), false) ||
		     json_object_set_new(all, *name, json_string_nocheck(getenv(*name))) != 0))
			st = ST_NOMEM;
	}
	if (st == ST_OK && json_string_length(file) > 0)
		st = variables_expand(config, file, "envFile", &path, reason);
	if (st == ST_OK && path != NULL)
		st = add_env_file(config, path, all, reason);
	if (st == ST_OK)
		st = read_env_object(config, json_object_get(config->entry, "env"), all, reason);
	if (st == ST_OK)
		st = store_env(config, all, reason);
	free(path);
	return st;
}

/* The servers of an editor's project run in its directory, and a relative "cwd" starts there. */
static enum status read_cwd(struct upstream_config *config, char *reason)
{
	const json_t *cwd = json_object_get(config->entry, "cwd");
	enum status st =
	    cwd == NULL ? ST_OK : variables_expand(config, cwd, "cwd", &config->cwd, reason);
	char *relative = config->cwd;

	if (st != ST_OK || !config->file->is_project || (relative != NULL && relative[0] == '/'))
		return st;
	config->cwd = xasprintf("%s/%s", config->file->workspace, relative == NULL ? "" : relative);
	free(relative);
	return st;
}

enum status upstream_read_stdio_config(struct upstream_config *config, char *reason)
{
	enum status st = read_command(config, reason);

	if (st == ST_OK)
		st = read_env(config, reason);
	if (st == ST_OK)
		st = read_cwd(config, reason);
	return st;
}
