#include "upstream/config/stdio.h"

#include <stdio.h>
#include <stdlib.h>

#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "upstream/auth/secrets.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/findings.h"
#include "upstream/config/nodejs_proxy.h"
#include "upstream/config/secret_text.h"
#include "upstream/config/unexpanded.h"
#include "upstream/config/user_values.h"
#include "upstream/config/variables.h"

static void read_program(struct upstream_config *config, struct error_list *errors)
{
	const json_t *command = json_object_get(config->entry, "command");
	ERRORS_IN_MEMBER(errors, "command");

	if (json_string_length(command) > 0) {
		variables_expand(config, command, "command", &config->argv[0], errors);
		return;
	}
	config->argv[0] = xstrdup("");
	if (command == NULL || json_is_string(command)) /* other types are already reported */
		error_add(errors, NULL, "entry must have a \"command\" or a \"url\"");
}

static void read_arguments(struct upstream_config *config, struct error_list *errors)
{
	const json_t *args = json_object_get(config->entry, "args");
	ERRORS_IN_MEMBER(errors, "args");

	if ((args != NULL && !json_is_array(args)) || json_array_size(args) >= UPSTREAM_ARGS_MAX) {
		error_add(errors, NULL, "args must be an array of at most 255 strings");
		return;
	}
	for (size_t i = 0; i < json_array_size(args); i++) {
		ERRORS_IN_ELEMENT(errors, i);

		variables_expand_argument(config, json_array_get(args, i), &config->argv[i + 1],
		                          errors);
	}
}

/* As in VS Code, null removes a variable. A per-user value is added when a process starts. */
static void read_env_value(struct upstream_config *config, const char *name, const json_t *value,
                           json_t *all, struct error_list *errors)
{
	char *text;
	ERRORS_IN_MEMBER(errors, name);

	if (json_is_null(value) || user_values_has_reference(config, value)) {
		(void)json_object_del(all, name);
		if (!json_is_null(value))
			user_values_add(config, name, value, errors);
		return;
	}
	variables_expand_for_server(config, value, name, &text, errors);
	upstream_config_require(errors, secret_text_collect_value(&config->secrets, name, text));
	(void)json_object_set_new(all, name, json_string_nocheck(text));
	free(text);
}

/* Add the entry's "env" to the object `all`. */
static void read_env_object(struct upstream_config *config, json_t *all, struct error_list *errors)
{
	json_t *env = json_object_get(config->entry, "env");
	const char *name;
	json_t *value;
	ERRORS_IN_MEMBER(errors, "env");

	if (env != NULL && !json_is_object(env))
		error_add(errors, NULL, "env must be an object");
	json_object_foreach (env, name, value)
		read_env_value(config, name, value, all, errors);
}

/* Add the variables of "envFile" to the object `all`. */
static void add_env_file(struct upstream_config *config, const char *path, json_t *all,
                         struct error_list *errors)
{
	json_auto_t *variables = json_incref(json_object_get(config->files.env_files, path));
	const char *name;
	json_t *value;

	if (variables == NULL) {
		variables = json_object();
		variables_read_env_file(config, path, variables, errors);
		(void)json_object_set_nocheck(config->files.env_files, path, variables);
	}
	json_object_foreach (variables, name, value) {
		const char *text = json_string_value(value);
		const bool may_be_secret = !secret_text_is_plain_name(name, text);

		upstream_config_require(errors,
		                        secrets_add(&config->secrets, name, text, may_be_secret));
		unexpanded_check_env_file(config, name, text);
		(void)json_object_set_nocheck(all, name, value);
	}
}

static void store_env(struct upstream_config *config, json_t *all, struct error_list *errors)
{
	const char *name;
	json_t *value;
	size_t n = 0;

	if (json_object_size(all) + json_object_size(config->user_templates) > UPSTREAM_ARGS_MAX) {
		error_add(errors, "env",
		          "more than 256 environment variables, including inherited ones");
		return;
	}
	json_object_foreach (all, name, value)
		config->env[n++] = xasprintf("%s=%s", name, json_string_value(value));
}

/* Build the process environment from the inherited variables, "envFile" and "env", in increasing
 * order of precedence. */
static void read_env(struct upstream_config *config, struct error_list *errors)
{
	json_auto_t *all = json_object();
	char *path = NULL;

	for (const char *const *name = upstream_inherited_variables; *name != NULL; name++) {
		if (getenv(*name) == NULL)
			continue;
		upstream_config_require(errors,
		                        secrets_add(&config->secrets, *name, getenv(*name), false));
		(void)json_object_set_new(all, *name, json_string_nocheck(getenv(*name)));
	}
	if (json_get_str(config->entry, "envFile")[0] != '\0' &&
	    variables_expand_member(config, "envFile", &path, errors))
		add_env_file(config, path, all, errors);
	read_env_object(config, all, errors);
	nodejs_proxy_enable(all);
	store_env(config, all, errors);
	free(path);
}

/* The servers of an editor's project run in its directory, and a relative "cwd" starts there. */
static void read_cwd(struct upstream_config *config, struct error_list *errors)
{
	char *relative;

	variables_expand_member(config, "cwd", &config->cwd, errors);
	relative = config->cwd;
	if (!config->file->is_project || (relative != NULL && relative[0] == '/'))
		return;
	config->cwd = xasprintf("%s/%s", config->file->workspace, relative == NULL ? "" : relative);
	free(relative);
}

void upstream_read_stdio_config(struct upstream_config *config, struct error_list *errors)
{
	read_program(config, errors);
	read_arguments(config, errors);
	read_env(config, errors);
	read_cwd(config, errors);
}
