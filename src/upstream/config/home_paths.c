#include "upstream/config/home_paths.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "lib/base/alloc.h"
#include "lib/base/buf.h"
#include "lib/base/text.h"
#include "lib/os/path_io.h"
#include "upstream/config/config.h"
#include "upstream/config/findings.h"
#include "upstream/config/grants.h"
#include "upstream/config/variables.h"
#include "upstream/sandbox/sandbox.h"

struct resolver {
	const struct upstream_config *config;
	const char *home;    /* the node's */
	bool runs_from_home; /* the program, its script or its directory is in there */
};

/* An argument that names a file is granted, and so is the project around it. */
static bool is_file_in_home(const char *home, const char *word)
{
	const bool has_placeholder = text_starts_with(word, SANDBOX_OWN_HOME);
	char *path = has_placeholder ? xasprintf("%s%s", home, word + strlen(SANDBOX_OWN_HOME))
	                             : xstrdup(word);
	struct stat info;
	const bool is_file =
	    text_starts_with(path, home) && path_io_stat(path, &info) == 0 && S_ISREG(info.st_mode);

	free(path);
	return is_file;
}

static bool runs_from_home(const struct upstream_config *config, const char *home)
{
	for (char *const *word = config->argv; *word != NULL; word++) {
		if (is_file_in_home(home, *word))
			return true;
	}
	return config->cwd != NULL && text_starts_with(config->cwd, home);
}

static bool is_granting_variable(const char *name)
{
	for (const char *const *known = upstream_granting_variables; *known != NULL; known++) {
		if (strcasecmp(name, *known) == 0)
			return true;
	}
	return false;
}

enum node_path { NODE_PATH_ABSENT, NODE_PATH_DENIED, NODE_PATH_GRANTED };

/* Judge the path that has the len bytes at rest after the node's home. */
static enum node_path judge_path(const struct resolver *resolver, const char *rest, size_t len)
{
	char *path = xasprintf("%s%.*s", resolver->home, (int)len, rest);
	char *real = path_io_realpath(path);
	const bool exists_below_home = real != NULL && strspn(rest, "/") < len;
	enum node_path verdict = exists_below_home ? NODE_PATH_DENIED : NODE_PATH_ABSENT;

	if (grants_overlap(resolver->config, path) ||
	    (real != NULL && grants_overlap(resolver->config, real)) ||
	    (real != NULL && resolver->runs_from_home))
		verdict = NODE_PATH_GRANTED;
	free(real);
	free(path);
	return verdict;
}

/* rest follows the placeholder. The path may be all of it, or one of a list or of a command. */
static bool means_node(const struct resolver *resolver, const char *name, const char *rest)
{
	enum node_path whole;
	enum node_path first;

	if (grants_runs_container(resolver->config) || is_granting_variable(name))
		return true;
	whole = judge_path(resolver, rest, strlen(rest));
	first = judge_path(resolver, rest, strcspn(rest, ":;,? \"'"));
	if (whole == NODE_PATH_GRANTED || first == NODE_PATH_GRANTED)
		return true;
	if (whole == NODE_PATH_DENIED || first == NODE_PATH_DENIED)
		upstream_config_warn(resolver->config, UPSTREAM_LOG_WARNING, "sandbox",
		                     "to use the node's, add it to sandbox.read or sandbox.write",
		                     "a path in %.64s means the instance's own home, although the "
		                     "node's home has it too",
		                     name);
	return false;
}

/* name is the variable that text belongs to, or "args". The caller frees the result. */
static char *resolve_text(const struct resolver *resolver, const char *name, const char *text)
{
	AUTO_BUF result = buf_with_limit(SIZE_MAX);

	for (const char *at; (at = strstr(text, SANDBOX_OWN_HOME)) != NULL;) {
		buf_bytes(&result, text, (size_t)(at - text));
		text = at + strlen(SANDBOX_OWN_HOME);
		buf_printf(&result, "%s",
		           means_node(resolver, name, text) ? resolver->home : SANDBOX_OWN_HOME);
	}
	buf_printf(&result, "%s", text);
	if (buf_text(&result) == NULL)
		abort_for_lack_of_memory();
	return xstrdup(buf_text(&result));
}

static void resolve_string(const struct resolver *resolver, const char *name, json_t *value)
{
	char *text;

	if (!json_is_string(value))
		return;
	text = resolve_text(resolver, name, json_string_value(value));
	(void)json_string_set_nocheck(value, text);
	free(text);
}

static void resolve_words(const struct resolver *resolver, char **words, bool are_variables)
{
	for (; *words != NULL; words++) {
		char *name =
		    are_variables ? xstrndup(*words, strcspn(*words, "=")) : xstrdup("args");
		char *resolved = resolve_text(resolver, name, *words);

		free(*words);
		*words = resolved;
		free(name);
	}
}

void home_paths_resolve(struct upstream_config *config)
{
	struct resolver resolver = {.config = config, .home = getenv("HOME")};
	const char *name;
	json_t *value;

	if (!config->names_own_home || resolver.home == NULL)
		return;
	resolver.runs_from_home = runs_from_home(config, resolver.home);
	resolve_words(&resolver, config->argv, false);
	resolve_words(&resolver, config->env, true);
	json_object_foreach (config->discovery_values, name, value)
		resolve_string(&resolver, name, value);
	json_object_foreach (config->user_templates, name, value) {
		for (size_t i = 0; i < json_array_size(value); i++)
			resolve_string(&resolver, name, json_array_get(value, i));
	}
}
