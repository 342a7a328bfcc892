#include "upstream/package/recipe.h"

#include <string.h>

#include <openssl/evp.h>

#include "lib/base/buf.h"
#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "upstream/config/config.h"
#include "upstream/config/registry_settings.h"
#include "upstream/core/state.h"
#include "upstream/package/contents.h"
#include "upstream/sandbox/sandbox.h"

enum { DIGEST_DIGITS = (PACKAGE_ID_SIZE - 2) / 2 };

/* With a working directory, npx prefers the packages of the project there. */
static bool suits_all_users(const struct upstream_config *config)
{
	const char *name;
	json_t *value;

	json_object_foreach (config->user_templates, name, value) {
		if (package_variable_is_setting(name) || strcmp(name, "PATH") == 0)
			return false;
	}
	json_object_foreach (config->written_env, name, value) {
		if (package_variable_is_location(name))
			return false;
	}
	return config->cwd == NULL;
}

static void add_word(struct buf *key, const char *word)
{
	buf_printf(key, "%zu:%s", strlen(word), word);
}

/* Write DIGEST_DIGITS digits and a NUL to ret. */
static bool write_digest(const struct buf *key, char *ret)
{
	unsigned char hash[EVP_MAX_MD_SIZE];

	if (buf_status(key) != ST_OK ||
	    EVP_Digest(key->base, key->len, hash, NULL, EVP_sha256(), NULL) != 1)
		return false;
	hex_encode(hash, DIGEST_DIGITS / 2, ret);
	return true;
}

bool package_recipe_applies(const struct upstream_config *config, bool is_local,
                            struct package_command *ret)
{
	return config->sandbox != NULL && !is_local && !config->skips_install &&
	       suits_all_users(config) && package_command_parse(config->argv, ret);
}

bool package_recipe_read(const struct upstream *up, struct package_recipe *ret)
{
	const struct upstream_config *config = up->config;
	const char *node = up->set->options.sandbox.node;
	AUTO_BUF key = buf_with_limit(SIZE_MAX);
	bool ok;

	if (!package_recipe_applies(config, up->set->options.local, &ret->command))
		return false;
	add_word(&key, node == NULL ? "" : node);
	add_word(&key, config->name);
	ok = write_digest(&key, ret->id);
	ret->id[DIGEST_DIGITS] = '-';
	for (char *const *word = config->argv; word != ret->command.args; word++)
		add_word(&key, *word);
	/* An installation outlives a change of the node's own registry. */
	for (size_t i = 0; i < config->n_own_variables; i++) {
		if (package_variable_is_setting(config->env[i]))
			add_word(&key, config->env[i]);
	}
	return ok && write_digest(&key, ret->id + DIGEST_DIGITS + 1);
}

bool package_recipe_can_download(const struct package_recipe *recipe)
{
	const struct package_command *command = &recipe->command;

	for (size_t i = 0; i < command->n_options; i++) {
		if (text_starts_with(command->options[i], "git+"))
			return false;
	}
	return !text_starts_with(command->requirement, "git+");
}

/* npx itself installs, because `npm install` accepts other settings and finds other files. */
static json_t *npm_arguments(const char *npx, enum package_run run, const char *staging)
{
	json_t *list = json_pack("[s, s, s, s, s, s++]", npx, "--yes", "--no-audit", "--no-fund",
	                         "--no-update-notifier", "--cache=", staging, "/" PACKAGE_CACHE);
	/* For a dependency from Git, npm runs its "prepare" script despite --ignore-scripts, and a
	 * second npm that obeys its .npmrc. The invalid option keeps that one from starting. */
	json_auto_t *without_code =
	    json_pack("[s, s, s, s]", "--ignore-scripts", "--script-shell=/bin/true",
	              "--logs-max=0", "--node-options=--no-git-builds-with-registry-credentials");

	if (run == PACKAGE_RUN_DOWNLOAD)
		(void)json_array_extend(list, without_code);
	else /* npx says nothing about a script that fails */
		(void)json_array_append_new(list, json_string("--foreground-scripts"));
	if (run == PACKAGE_RUN_OFFLINE)
		(void)json_array_append_new(list, json_string("--offline"));
	return list;
}

/* uv is installed beside uvx. Instances cannot write Python's bytecode, so uv compiles it. That
 * runs the .pth files of packages, just as a build runs their backends. */
static json_t *uv_arguments(const char *uvx, enum package_run run, const char *staging)
{
	json_t *list =
	    json_pack("[s%, s, s, s]", uvx, strlen(uvx) - 1, "tool", "install",
	              run == PACKAGE_RUN_DOWNLOAD ? "--no-compile-bytecode" : "--compile-bytecode");
	json_auto_t *only_wheels =
	    json_pack("[s, s++]", "--no-build", "--cache-dir=", staging, "/" PACKAGE_UV_CACHE);

	if (run == PACKAGE_RUN_INSTALL)
		(void)json_array_append_new(list, json_string("--no-cache"));
	else
		(void)json_array_extend(list, only_wheels);
	if (run == PACKAGE_RUN_OFFLINE)
		(void)json_array_append_new(list, json_string("--offline"));
	return list;
}

/* No cache outlives an installation, so an update always asks the registry. */
json_t *package_recipe_arguments(const struct package_recipe *recipe, const struct upstream *up,
                                 enum package_run run, const char *staging)
{
	const struct package_command *command = &recipe->command;
	const bool is_npm = command->manager == PACKAGE_NPM;
	json_t *list = is_npm ? npm_arguments(up->config->argv[0], run, staging)
	                      : uv_arguments(up->config->argv[0], run, staging);

	for (size_t i = 0; i < command->n_options; i++)
		(void)json_array_append_new(list, json_string_nocheck(command->options[i]));
	(void)json_array_append_new(list, json_string("--"));
	(void)json_array_append_new(list,
	                            json_string_nocheck(is_npm ? "true" : command->requirement));
	return list;
}

/* npm would export --package to install scripts, where it breaks their own uses of npx. The
 * manifest keeps it from looking for a project further up. */
void package_recipe_add_files(const struct package_recipe *recipe, json_t **files)
{
	AUTO_BUF quoted = buf_with_limit(SIZE_MAX);

	if (recipe->command.manager != PACKAGE_NPM)
		return;
	json_write(&quoted, json_pack("[o]", json_text(recipe->command.requirement)));
	registry_settings_append(files, "../package.json={}\n");
	registry_settings_append(files, "../.npmrc=package[]=%.*s\n", (int)quoted.len - 2,
	                         buf_text(&quoted) + 1);
}

/* The installer cannot write where some of these lead, and uv rejects others beside our options. */
static bool is_replaced(const char *variable)
{
	return package_variable_is_location(variable) ||
	       registry_name_matches(variable, "@(TMPDIR|XDG_CACHE_HOME|UV_TOOL_BIN_DIR|"
	                                       "UV_NO_CACHE|UV_COMPILE_BYTECODE)");
}

json_t *package_recipe_environment(const struct upstream *up, enum package_run run,
                                   const json_t *inherited, const char *staging)
{
	/* The home of a download is discarded. */
	const char *place = run == PACKAGE_RUN_DOWNLOAD ? "/" SANDBOX_PACKAGE_HOME : "";
	json_t *list = json_pack("[s+++, s+++]", "UV_TOOL_DIR=", staging, place,
	                         "/" PACKAGE_UV_TOOLS, "UV_TOOL_BIN_DIR=", staging, place, "/bin");
	const size_t n_own = up->config->n_own_variables;
	bool has_python_dir = false;

	for (size_t i = 0; i < n_own + json_array_size(inherited); i++) {
		const char *variable =
		    i < n_own ? up->config->env[i]
		              : json_string_value(json_array_get(inherited, i - n_own));

		has_python_dir =
		    has_python_dir || text_starts_with(variable, "UV_PYTHON_INSTALL_DIR=");
		if (!is_replaced(variable))
			(void)json_array_append_new(list, json_string_nocheck(variable));
	}
	/* Instances need the interpreter, if uv has to download one. */
	if (!has_python_dir)
		(void)json_array_append_new(
		    list, json_sprintf("UV_PYTHON_INSTALL_DIR=%s/python", staging));
	return list;
}
