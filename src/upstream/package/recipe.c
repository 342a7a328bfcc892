#include "upstream/package/recipe.h"

#include <string.h>

#include <openssl/evp.h>

#include "lib/base/buf.h"
#include "lib/base/text.h"
#include "upstream/config/config.h"
#include "upstream/core/state.h"
#include "upstream/package/contents.h"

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

/* npm is installed beside npx, and uv beside uvx. Neither keeps a cache, so an update always asks
 * the registry. Instances cannot write Python's bytecode, so uv compiles it. */
json_t *package_recipe_arguments(const struct package_recipe *recipe, const struct upstream *up,
                                 const char *staging)
{
	const struct package_command *command = &recipe->command;
	const char *launcher = up->config->argv[0];
	const size_t stem = strlen(launcher) - 1;
	json_t *list =
	    command->manager == PACKAGE_NPM
	        ? json_pack("[s%+, s, s, s, s, s+, s++]", launcher, stem, "m", "install",
	                    "--no-audit", "--no-fund", "--no-update-notifier", "--prefix=", staging,
	                    "--cache=", staging, "/" PACKAGE_NPM_CACHE)
	        : json_pack("[s%, s, s, s, s]", launcher, stem, "tool", "install", "--no-cache",
	                    "--compile-bytecode");

	for (size_t i = 0; i < command->n_options; i++)
		(void)json_array_append_new(list, json_string_nocheck(command->options[i]));
	(void)json_array_append_new(list, json_string_nocheck(command->requirement));
	return list;
}

static bool has_name(const char *variable, const char *name)
{
	return text_starts_with(variable, name) && variable[strlen(name)] == '=';
}

json_t *package_recipe_environment(const struct upstream *up, const char *staging)
{
	json_t *list = json_pack("[s++, s++]", "UV_TOOL_DIR=", staging, "/" PACKAGE_UV_TOOLS,
	                         "UV_TOOL_BIN_DIR=", staging, "/bin");
	bool has_python_dir = false;

	for (char *const *variable = up->config->env; *variable != NULL; variable++) {
		has_python_dir = has_python_dir || has_name(*variable, "UV_PYTHON_INSTALL_DIR");
		/* The installer cannot write where these lead. */
		if (!package_variable_is_location(*variable) && !has_name(*variable, "TMPDIR") &&
		    !has_name(*variable, "UV_TOOL_BIN_DIR") &&
		    !has_name(*variable, "XDG_CACHE_HOME"))
			(void)json_array_append_new(list, json_string_nocheck(*variable));
	}
	/* Instances need the interpreter, if uv has to download one. */
	if (!has_python_dir)
		(void)json_array_append_new(
		    list, json_sprintf("UV_PYTHON_INSTALL_DIR=%s/python", staging));
	return list;
}
