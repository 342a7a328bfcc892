#include "upstream/config/registries.h"

#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "lib/os/path_io.h"
#include "lib/os/text_file.h"
#include "upstream/config/config.h"
#include "upstream/core/options.h"

#define PACKAGE_MANAGERS "?(*/)@(npx|npm|pnpx|pnpm|yarn|bunx|uvx|uv|pipx)"

enum { FILE_BYTES_MAX = 100 * 1024 }; /* a copy reaches the launcher as one variable */

static bool is_package_manager(const struct upstream_config *config)
{
	return config->argv[0] != NULL &&
	       fnmatch(PACKAGE_MANAGERS, config->argv[0], FNM_EXTMATCH) == 0;
}

/* Return the first value among the n items, or all of a NULL-terminated list, whose name matches.
 */
static const char *find_value(char *const *list, size_t n, const char *pattern)
{
	for (size_t i = 0; i < n && list[i] != NULL; i++) {
		if (registry_name_matches(list[i], pattern))
			return list[i] + strcspn(list[i], "=") + (strchr(list[i], '=') != NULL);
	}
	return NULL;
}

static const char *own_value(const struct upstream_config *config, const char *pattern)
{
	return find_value(config->env, config->n_own_variables, pattern);
}

/* Returns NULL for an empty variable too. npm reads its variables in any case. */
static const char *node_value(const char *pattern)
{
	const char *value = find_value(environ, SIZE_MAX, pattern);

	return value == NULL || value[0] == '\0' ? NULL : value;
}

/* --- Variables ------------------------------------------------------------------------------- */

/* The patterns match variable names and, for `overrides`, also options. */
static const struct language {
	const char *variables;
	const char *registries;
	const char *overrides; /* other ways for an entry to choose a registry */
	const char *project_files[2];
} languages[] = {
    [REGISTRIES_OF_NPM] = {"npm_config_*",
                           "npm_config_?(@*:)registry",
                           "@(--registry|?(npm_config_|--)userconfig)",
                           {".npmrc", ".yarnrc.yml"}},
    [REGISTRIES_OF_UV] = {"@(uv|pip)_*",
                          "@(uv|pip)_@(?(default_)index|?(extra_)index_url)",
                          "@(--?(default-)index?(-url)|uv_config_file)",
                          {"uv.toml", "pyproject.toml"}},
};

/* The node's variable could take precedence, and send a private package's name elsewhere. */
static bool chooses_registry(const struct upstream_config *config, const struct language *language)
{
	char path[PATH_MAX];
	const char *name;
	json_t *value;

	json_object_foreach (json_object_get(config->entry, "env"), name, value) {
		if (registry_name_matches(name, language->registries) || strcmp(name, "HOME") == 0)
			return true;
	}
	for (size_t i = 0; config->cwd != NULL && i < 2; i++) {
		(void)snprintf(path, sizeof path, "%s/%s", config->cwd, language->project_files[i]);
		if (path_io_access(path, F_OK) == 0)
			return true;
	}
	return own_value(config, language->registries) != NULL ||
	       own_value(config, language->overrides) != NULL ||
	       find_value(config->argv, SIZE_MAX, language->overrides) != NULL;
}

static bool is_overridden(const struct upstream_config *config, const char *variable)
{
	const size_t len = strcspn(variable, "=");

	for (size_t i = 0; i < config->n_own_variables; i++) {
		if (strncasecmp(config->env[i], variable, len + 1) == 0)
			return true;
	}
	return json_object_getn(config->user_templates, variable, len) != NULL;
}

static void add_variables(const struct upstream_config *config, const struct language *language,
                          struct registry_settings *settings)
{
	const bool has_registry = chooses_registry(config, language);

	for (char **variable = environ; *variable != NULL; variable++) {
		if (!registry_name_matches(*variable, language->variables) ||
		    is_overridden(config, *variable))
			continue;
		if (!has_registry || !registry_name_matches(*variable, language->registries))
			registry_settings_add_variable(settings, config, *variable);
	}
}

enum status registries_inherit(struct upstream_config *config, char *reason)
{
	struct registry_settings settings = {0};
	size_t n = 0;
	bool fits;

	while (config->env[n] != NULL)
		n++;
	config->n_own_variables = n;
	if (!is_package_manager(config))
		return ST_OK;
	add_variables(config, &languages[REGISTRIES_OF_NPM], &settings);
	add_variables(config, &languages[REGISTRIES_OF_UV], &settings);
	fits = n + json_array_size(settings.variables) + json_object_size(config->user_templates) <=
	       UPSTREAM_ARGS_MAX;
	for (size_t i = 0; fits && i < json_array_size(settings.variables); i++)
		config->env[n++] =
		    xstrdup(json_string_value(json_array_get(settings.variables, i)));
	registry_settings_close(&settings);
	if (!fits)
		(void)snprintf(reason, UPSTREAM_REASON_MAX,
		               "more than 256 environment variables, including inherited ones");
	return fits ? ST_OK : ST_LIMIT;
}

/* --- Files ----------------------------------------------------------------------------------- */

enum file_syntax { SYNTAX_NPMRC, SYNTAX_TOML, SYNTAX_NETRC, SYNTAX_CREDENTIALS };

struct reader {
	const struct upstream_config *config;
	struct registry_settings *settings;
	char *error; /* empty until a file has failed */
	size_t error_cap;
};

/* Only the sandboxes of package managers hide such a file. */
static void warn_if_public(const struct reader *reader, const char *path)
{
	struct stat st;

	if (path_io_stat(path, &st) == 0 && (st.st_mode & S_IROTH) != 0)
		upstream_log(reader->config, UPSTREAM_LOG_WARNING,
		             "%s has credentials that other servers may read; give it to the "
		             "node's group, with mode 640",
		             path);
}

static bool has_text(const json_t *list, const char *part)
{
	for (size_t i = 0; i < json_array_size(list); i++) {
		const char *text = json_string_value(json_array_get(list, i));

		if (text != NULL && strcasestr(text, part) != NULL)
			return true;
	}
	return false;
}

static bool has_word(char *const *words, const char *part)
{
	while (*words != NULL && strcasestr(*words, part) == NULL)
		words++;
	return *words != NULL;
}

static bool is_mentioned(const struct reader *reader, const char *part)
{
	return has_text(reader->settings->files, part) ||
	       has_text(reader->settings->variables, part) ||
	       has_word(reader->config->argv, part) || has_word(reader->config->env, part);
}

/* Credentials restrict an installation to wheels, so logins for other services must not count. */
static bool netrc_applies(const struct reader *reader, const char *text)
{
	static const char spaces[] = " \t\r\n\"";
	char *words = xstrdup(text);
	char *rest = NULL;
	const char *previous = "";
	/* A list of requirements can name further hosts. */
	bool applies = has_word(reader->config->argv, "--with-requirements");

	for (const char *word = strtok_r(words, spaces, &rest); word != NULL && !applies;
	     word = strtok_r(NULL, spaces, &rest)) {
		applies = strcmp(word, "default") == 0 ||
		          (strcmp(previous, "machine") == 0 && is_mentioned(reader, word));
		previous = word;
	}
	free(words);
	return applies;
}

/* Copy the file directory + name, where directory may be NULL, to a path in the home. Returns
 * whether it exists. One that the node's user cannot read does not, as for the package manager. */
static bool copy_file(struct reader *reader, const char *directory, const char *name,
                      enum file_syntax syntax, const char *to)
{
	struct registry_settings *settings = reader->settings;
	const unsigned n_before = settings->n_credentials;
	AUTO_BUF text = buf_with_limit(FILE_BYTES_MAX);
	AUTO_BUF copy = buf_with_limit(SIZE_MAX);
	const char *cause = NULL;
	char path[PATH_MAX];
	enum status st;

	(void)snprintf(path, sizeof path, "%s%s", directory == NULL ? "" : directory, name);
	st = directory == NULL ? ST_NOT_FOUND : text_file_read(path, &text, &cause);
	if (st != ST_OK && st != ST_NOT_FOUND && st != ST_IO)
		(void)snprintf(reader->error, reader->error_cap, "cannot read %s: %s", path, cause);
	if (st == ST_OK && syntax == SYNTAX_NPMRC) {
		registry_settings_filter_npmrc(settings, reader->config, buf_text(&text), &copy);
	} else if (st == ST_OK && syntax == SYNTAX_TOML) {
		registry_settings_filter_toml(settings, buf_text(&text), &copy);
	} else if (st == ST_OK && text.len > 0 &&
	           (syntax != SYNTAX_NETRC || netrc_applies(reader, buf_text(&text)))) {
		settings->n_credentials++;
		buf_bytes(&copy, text.base, text.len);
	}
	if (settings->n_credentials > n_before)
		registry_settings_append(&settings->hidden, "%s", path);
	if (settings->n_credentials > n_before && settings->keeps_credentials &&
	    text_starts_with(to, REGISTRIES_COPIES))
		warn_if_public(reader, path);
	registry_settings_append(&settings->files, "%s=%s", to, buf_text(&copy));
	return st == ST_OK;
}

/* Copy the file that one of the node's variables leads to with a suffix, or else its default. */
static bool copy_user_file(struct reader *reader, const char *variable, const char *suffix,
                           enum file_syntax syntax, const char *in_home)
{
	const char *named = node_value(variable);

	if (named != NULL && strncmp(named, "~/", 2) == 0 && suffix[0] == '\0')
		return copy_file(reader, getenv("HOME"), named + 1, syntax, in_home + 1);
	if (named != NULL)
		return copy_file(reader, named, suffix, syntax, in_home + 1);
	return copy_file(reader, getenv("HOME"), in_home, syntax, in_home + 1);
}

/* Return the directory above the one with the real file of a program, or NULL. The caller frees it.
 */
static char *find_prefix(const char *program, const char *search_path)
{
	char *real = program[0] == '/' ? path_io_realpath(program) : NULL;
	char path[PATH_MAX];

	for (const char *at = search_path; real == NULL && at != NULL; at = strchr(at, ':')) {
		at += *at == ':';
		(void)snprintf(path, sizeof path, "%.*s/%s", (int)strcspn(at, ":"), at, program);
		if (*at == '/')
			real = path_io_realpath(path);
	}
	for (int i = 0; i < 2 && real != NULL && strrchr(real, '/') != NULL; i++)
		*strrchr(real, '/') = '\0';
	return real;
}

/* Add the locations in npm's built-in file, with which distributions move the global one. */
static void add_builtin_locations(const struct reader *reader, json_t *locations)
{
	const char *command = reader->config->argv[0];
	const bool is_npm = fnmatch("/*/np[mx]", command, 0) == 0;
	char *npm = find_prefix(is_npm ? command : "npm", getenv("PATH"));
	struct registry_settings builtin = {0};
	struct reader other = *reader;

	other.settings = &builtin;
	if (copy_file(&other, npm, "/npmrc", SYNTAX_NPMRC, ""))
		(void)json_object_update_missing(locations, builtin.locations);
	registry_settings_close(&builtin);
	free(npm);
}

/* The global file is where npm-config(7) says. If this misses it, as behind a version manager's
 * shim, npm still finds it, but can read it only if it is public. */
static void copy_global_npmrc(struct reader *reader)
{
	static const char copy[] = REGISTRIES_COPIES "/npmrc";
	json_auto_t *locations = json_object();
	const char *file = node_value("npm_config_globalconfig");
	const char *prefix = node_value("npm_config_prefix");
	char *of_node = find_prefix("node", own_value(reader->config, "PATH"));
	bool exists;

	(void)json_object_update(locations, reader->settings->locations);
	add_builtin_locations(reader, locations);
	if (file == NULL)
		file = json_opt_str(locations, "globalconfig");
	if (prefix == NULL)
		prefix = json_opt_str(locations, "prefix");
	if (prefix == NULL)
		prefix = getenv("PREFIX");
	if (file != NULL)
		exists = copy_file(reader, file, "", SYNTAX_NPMRC, copy);
	else
		exists = copy_file(reader, prefix != NULL ? prefix : of_node, "/etc/npmrc",
		                   SYNTAX_NPMRC, copy);
	if (exists || file != NULL || prefix != NULL)
		registry_settings_append(&reader->settings->home_variables,
		                         "npm_config_globalconfig=%s", copy);
	free(of_node);
}

static void copy_npm_files(struct reader *reader)
{
	(void)copy_user_file(reader, "npm_config_userconfig", "", SYNTAX_NPMRC, "/.npmrc");
	if (own_value(reader->config, "npm_config_@(globalconfig|prefix)") == NULL)
		copy_global_npmrc(reader);
}

/* uv reads the first system file that exists. */
static void copy_system_toml(struct reader *reader)
{
	static const char copy[] = REGISTRIES_COPIES "/uv/uv.toml";
	const char *listed = node_value("XDG_CONFIG_DIRS");
	char *directories = xasprintf("%s:/etc", listed != NULL ? listed : "/etc/xdg");
	bool exists = false;

	for (char *rest = directories; !exists && rest != NULL;)
		exists = copy_file(reader, strsep(&rest, ":"), "/uv/uv.toml", SYNTAX_TOML, copy);
	if (exists)
		registry_settings_append(&reader->settings->home_variables,
		                         "XDG_CONFIG_DIRS=" REGISTRIES_COPIES);
	free(directories);
}

static void copy_uv_files(struct reader *reader)
{
	static const char only[] = REGISTRIES_COPIES "/uv.toml";

	if (node_value("UV_CONFIG_FILE") != NULL) { /* it replaces the others, and must exist */
		(void)copy_file(reader, node_value("UV_CONFIG_FILE"), "", SYNTAX_TOML, only);
		registry_settings_append(&reader->settings->home_variables, "UV_CONFIG_FILE=%s",
		                         only);
	} else {
		(void)copy_user_file(reader, "XDG_CONFIG_HOME", "/uv/uv.toml", SYNTAX_TOML,
		                     "/.config/uv/uv.toml");
		copy_system_toml(reader);
	}
	if (!reader->settings->keeps_credentials)
		return;
	(void)copy_user_file(reader, "NETRC", "", SYNTAX_NETRC, "/.netrc");
	(void)copy_user_file(reader, "XDG_DATA_HOME", "/uv/credentials/credentials.toml",
	                     SYNTAX_CREDENTIALS, "/.local/share/uv/credentials/credentials.toml");
}

bool registries_read(const struct upstream_config *config, enum registry_scope scope,
                     struct registry_settings *ret, char *error, size_t cap)
{
	struct reader reader = {config, ret, error, cap};

	*ret = (struct registry_settings){.keeps_credentials = scope != REGISTRIES_PUBLIC};
	error[0] = '\0';
	if (!is_package_manager(config))
		return true;
	/* For the paths and URLs in them. Those without credentials are in config->env already. */
	if (scope != REGISTRIES_OF_UV)
		add_variables(config, &languages[REGISTRIES_OF_NPM], ret);
	if (scope != REGISTRIES_OF_NPM)
		add_variables(config, &languages[REGISTRIES_OF_UV], ret);
	if (scope != REGISTRIES_OF_UV)
		copy_npm_files(&reader);
	if (scope != REGISTRIES_OF_NPM)
		copy_uv_files(&reader);
	return error[0] == '\0';
}
