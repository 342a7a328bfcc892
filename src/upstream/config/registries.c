#include "upstream/config/registries.h"

#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/url.h"
#include "lib/os/path_io.h"
#include "lib/os/text_file.h"
#include "upstream/config/config.h"
#include "upstream/config/variables.h"
#include "upstream/core/options.h"

#define SPACE            " \t\r\n"
#define PACKAGE_MANAGERS "?(*/)@(npx|npm|pnpx|pnpm|yarn|bunx|uvx|uv|pipx)"
#define NPM_REGISTRIES   "npm_config_?(@*:)registry"
#define PYTHON_INDEXES   "@(uv|pip)_@(?(default_)index|?(extra_)index_url)"

/* The patterns match variable names and, for `overrides`, also options. */
static const struct language {
	const char *registries;
	const char *overrides; /* other ways for an entry to choose a registry */
	const char *project_files[2];
} languages[] = {
    {NPM_REGISTRIES, "@(--registry|?(npm_config_|--)userconfig)", {".npmrc", ".yarnrc.yml"}},
    {PYTHON_INDEXES, "@(--?(default-)index?(-url)|uv_config_file)", {"uv.toml", "pyproject.toml"}},
};

/* Whether the NAME of NAME or NAME=VALUE matches. npm reads its variables in any case. */
static bool has_name(const char *text, const char *pattern)
{
	char name[NAME_MAX];

	(void)snprintf(name, sizeof name, "%.*s", (int)strcspn(text, "="), text);
	return fnmatch(pattern, name, FNM_EXTMATCH | FNM_CASEFOLD) == 0;
}

static const char *find_value(char *const *list, const char *pattern)
{
	for (; *list != NULL; list++) {
		if (has_name(*list, pattern))
			return *list + strcspn(*list, "=") + (strchr(*list, '=') != NULL);
	}
	return NULL;
}

/* The node's setting could take precedence, and send a private package's name elsewhere. */
static bool chooses_registry(const struct upstream_config *config, const struct language *language)
{
	char path[PATH_MAX];
	const char *name;
	json_t *value;

	json_object_foreach (json_object_get(config->entry, "env"), name, value) {
		if (has_name(name, language->registries) || strcmp(name, "HOME") == 0)
			return true;
	}
	for (size_t i = 0; config->cwd != NULL && i < 2; i++) {
		(void)snprintf(path, sizeof path, "%s/%s", config->cwd, language->project_files[i]);
		if (path_io_access(path, F_OK) == 0)
			return true;
	}
	return find_value(config->env, language->registries) != NULL ||
	       find_value(config->env, language->overrides) != NULL ||
	       find_value(config->argv, language->overrides) != NULL;
}

static bool has_invalid_port(const struct url_parts *parts)
{
	const char *end = parts->path.at;
	const char *colon = memrchr(parts->host_and_port.at, ':', parts->host_and_port.len);

	if (colon == NULL || end[-1] == ']')
		return false;
	return colon + 1 == end || colon + 1 + strspn(colon + 1, "0123456789") != end;
}

/* Append the space-separated [NAME=]URL words of text without the parts that hold credentials. A
 * password may contain an unescaped "/", "?" or "#", so an authority that has a colon but no port
 * extends to the last "@". */
static void append_public_urls(struct buf *b, const char *text)
{
	while (*(text += strspn(text, SPACE)) != '\0') {
		const char *end = text + strcspn(text, SPACE);
		const struct url_parts parts = url_split(text, (size_t)(end - text));
		const char *host = parts.host.at;
		const char *authority = parts.userinfo.at != NULL ? parts.userinfo.at : host;
		const char *at =
		    has_invalid_port(&parts) ? memrchr(host, '@', (size_t)(end - host)) : NULL;

		buf_bytes(b, text, (size_t)(authority - text));
		host = at == NULL ? host : at + 1;
		buf_bytes(b, host, strcspn(host, "?#" SPACE));
		if (end[strspn(end, SPACE)] != '\0')
			buf_u8(b, ' ');
		text = end;
	}
}

/* Add the variable NAME=VALUE unless NAME is set, or the environment is full. */
static enum status add_variable(struct upstream_config *config, const char *text, bool is_url)
{
	const size_t name_len = strcspn(text, "=") + 1;
	AUTO_BUF variable = buf_with_limit(SIZE_MAX);
	size_t n = 0;

	for (; config->env[n] != NULL; n++) {
		if (strncasecmp(config->env[n], text, name_len) == 0)
			return ST_OK;
	}
	if (text[name_len - 1] != '=' || text[name_len] == '\0' ||
	    n + json_object_size(config->user_templates) >= UPSTREAM_ARGS_MAX)
		return ST_OK;
	buf_bytes(&variable, text, is_url ? name_len : strlen(text));
	if (is_url)
		append_public_urls(&variable, text + name_len);
	config->env[n] = buf_text(&variable) == NULL ? NULL : xstrdup(buf_text(&variable));
	return config->env[n] == NULL ? ST_NOMEM : ST_OK;
}

/* Convert a line KEY = VALUE of an npmrc(5) to the equivalent variable. */
static void npmrc_line_to_variable(const char *line, char *ret, size_t cap)
{
	const char *key = line + strspn(line, " \t");
	const char *value = key + strcspn(key, "=");
	const char *home = "";
	bool is_quoted;

	value += strspn(value, "= \t");
	is_quoted = value[0] == '"' || value[0] == '\'';
	value += is_quoted;
	if (strncmp(value, "~/", 2) == 0 && getenv("HOME") != NULL) { /* the sandbox has another */
		home = getenv("HOME");
		value++;
	}
	(void)snprintf(ret, cap, "npm_config_%.*s=%s%.*s", (int)strcspn(key, "= \t"), key, home,
	               (int)strcspn(value, is_quoted ? "\"'" : " \t\r"), value);
}

/* The last assignment of a key counts, so the lines are read backward. */
static enum status inherit_npmrc(struct upstream_config *config, bool with_registries, char *reason)
{
	const char *named = find_value(environ, "npm_config_userconfig");
	char text[PATH_MAX];
	enum status st;
	const char *cause;
	AUTO_BUF file = buf_with_limit(VARIABLE_BYTES_MAX);

	/* Without a sandbox, the package manager reads ~/.npmrc itself, with its credentials. */
	if (named == NULL && (config->sandbox == NULL || getenv("HOME") == NULL))
		return ST_OK;
	(void)snprintf(text, sizeof text, "%s%s", named != NULL ? named : getenv("HOME"),
	               named != NULL ? "" : "/.npmrc");
	st = text_file_read(text, &file, &cause);
	if (st == ST_INVALID) { /* going on would install from the public registry instead */
		(void)snprintf(reason, UPSTREAM_REASON_MAX, "cannot read %.512s: %s", text, cause);
		return ST_NOT_FOUND;
	}
	if (st != ST_OK)
		return ST_OK;
	for (bool is_first = false; st == ST_OK && !is_first;) {
		char *newline = strrchr((char *)file.base, '\n');

		is_first = newline == NULL;
		npmrc_line_to_variable(is_first ? (char *)file.base : newline + 1, text,
		                       sizeof text);
		if (has_name(text, "npm_config_cafile"))
			st = add_variable(config, text, false);
		else if (with_registries && has_name(text, NPM_REGISTRIES))
			st = add_variable(config, text, true);
		if (!is_first)
			*newline = '\0';
	}
	return st;
}

enum status registries_inherit(struct upstream_config *config, char *reason)
{
	enum status st = ST_OK;

	while (config->env[config->n_own_variables] != NULL)
		config->n_own_variables++;
	if (config->argv[0] == NULL ||
	    fnmatch(PACKAGE_MANAGERS, config->argv[0], FNM_EXTMATCH) != 0)
		return ST_OK;
	for (size_t i = 0; st == ST_OK && i < ARRAY_LEN(languages); i++) {
		const bool inherits = !chooses_registry(config, &languages[i]);

		for (char **variable = environ; st == ST_OK && *variable != NULL; variable++) {
			if (inherits && has_name(*variable, languages[i].registries))
				st = add_variable(config, *variable, true);
		}
		if (st == ST_OK && strcmp(languages[i].registries, NPM_REGISTRIES) == 0)
			st = inherit_npmrc(config, inherits, reason);
	}
	return st;
}
