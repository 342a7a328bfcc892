#include "upstream/config/home_paths.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/alloc.h"
#include "lib/base/buf.h"
#include "lib/base/text.h"
#include "lib/os/path_io.h"
#include "upstream/config/config.h"
#include "upstream/config/findings.h"
#include "upstream/config/grants.h"
#include "upstream/config/variables.h"
#include "upstream/sandbox/host_paths.h"
#include "upstream/sandbox/sandbox.h"

#define SCRIPTS "*.@(js|mjs|cjs|ts|mts|py|sh|rb|pl|php|jar|dll)"

/* The keys of the objects are canonical paths, which the launcher grants without being asked (see
 * sandbox/installation.c). */
struct resolver {
	const struct upstream_config *config;
	const char *home; /* the node's */
	json_t *programs; /* the command and its scripts */
	json_t *readable; /* their projects, the working directory and other files in "args" */
};

static void add_directory(const struct resolver *resolver, const char *directory)
{
	char *real = path_io_realpath(directory);
	char *home = path_io_realpath(resolver->home);

	if (real != NULL && !host_path_is_general(real, home))
		(void)json_object_set_new_nocheck(resolver->readable, real, json_true());
	free(home);
	free(real);
}

static bool has_file(const char *directory, const char *name)
{
	char *path = xasprintf("%s/%s", directory, name);
	const bool exists = path_io_access(path, F_OK) == 0;

	free(path);
	return exists;
}

/* Remove the last component of a path. Returns false if it has only one. */
static bool ascend(char *path)
{
	char *slash = strrchr(path, '/');

	if (slash == NULL || slash == path)
		return false;
	*slash = '\0';
	return true;
}

static void add_surroundings(const struct resolver *resolver, const char *program)
{
	char *directory = xstrdup(program);
	bool is_granted = true;

	for (int depth = 0; depth <= PROJECT_DEPTH_MAX && ascend(directory); depth++) {
		const bool is_project =
		    has_file(directory, "package.json") || has_file(directory, "pyproject.toml");

		if (is_granted || is_project)
			add_directory(resolver, directory);
		if (is_project)
			break;
		is_granted =
		    depth == 0 && fnmatch("*/@(bin|sbin|shims)", directory, FNM_EXTMATCH) == 0;
	}
	free(directory);
}

static void add_word(const struct resolver *resolver, const char *word)
{
	char *path = text_starts_with(word, SANDBOX_OWN_HOME)
	                 ? xasprintf("%s%s", resolver->home, word + strlen(SANDBOX_OWN_HOME))
	                 : xstrdup(word);
	char *real = text_starts_with(path, resolver->home) ? path_io_realpath(path) : NULL;
	struct stat info;

	if (real != NULL && path_io_stat(real, &info) == 0 && S_ISREG(info.st_mode)) {
		const bool is_program =
		    (info.st_mode & S_IXUSR) != 0 || fnmatch(SCRIPTS, path, FNM_EXTMATCH) == 0;

		(void)json_object_set_new_nocheck(
		    is_program ? resolver->programs : resolver->readable, real, json_true());
		if (is_program) {
			add_surroundings(resolver, path);
			add_surroundings(resolver, real);
		}
	}
	free(real);
	free(path);
}

static bool is_readable(const struct resolver *resolver, const char *real)
{
	char *path = xstrdup(real);
	bool is_found = json_object_get(resolver->readable, path) != NULL;

	while (!is_found && ascend(path))
		is_found = json_object_get(resolver->readable, path) != NULL;
	free(path);
	return is_found;
}

static bool is_granting_variable(const char *name)
{
	for (const char *const *known = upstream_granting_variables; *known != NULL; known++) {
		if (strcasecmp(name, *known) == 0)
			return true;
	}
	return false;
}

enum node_path { NODE_PATH_ABSENT, NODE_PATH_DENIED, NODE_PATH_READABLE, NODE_PATH_GRANTED };

/* Judge the path that has the len bytes at rest after the node's home. */
static enum node_path judge_path(const struct resolver *resolver, const char *rest, size_t len)
{
	char *path = xasprintf("%s%.*s", resolver->home, (int)len, rest);
	char *real = path_io_realpath(path);
	const bool exists_below_home = real != NULL && strspn(rest, "/") < len;
	enum node_path verdict = exists_below_home ? NODE_PATH_DENIED : NODE_PATH_ABSENT;

	if (grants_overlap(resolver->config, path) ||
	    (real != NULL && grants_overlap(resolver->config, real)) ||
	    (real != NULL && json_object_get(resolver->programs, real) != NULL))
		verdict = NODE_PATH_GRANTED;
	else if (real != NULL && is_readable(resolver, real))
		verdict = NODE_PATH_READABLE;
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
	if (whole == NODE_PATH_READABLE || first == NODE_PATH_READABLE) {
		upstream_config_warn(
		    resolver->config, UPSTREAM_LOG_WARNING, "sandbox",
		    "add it to sandbox.read to confirm that, or choose another name "
		    "for a private file",
		    "a path in %.64s means the node's home, read-only, because it "
		    "exists there and is an argument or part of the server's project",
		    name);
		return true;
	}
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
	json_auto_t *programs = json_object();
	json_auto_t *readable = json_object();
	const struct resolver resolver = {config, getenv("HOME"), programs, readable};
	const char *name;
	json_t *value;

	if (!config->names_own_home || resolver.home == NULL)
		return;
	for (char *const *word = config->argv; *word != NULL; word++)
		add_word(&resolver, *word);
	if (config->cwd != NULL && text_starts_with(config->cwd, resolver.home))
		add_directory(&resolver, config->cwd);
	resolve_words(&resolver, config->argv, false);
	resolve_words(&resolver, config->env, true);
	json_object_foreach (config->discovery_values, name, value)
		resolve_string(&resolver, name, value);
	json_object_foreach (config->user_templates, name, value) {
		for (size_t i = 0; i < json_array_size(value); i++)
			resolve_string(&resolver, name, json_array_get(value, i));
	}
}
