#include "upstream/config/grants.h"

#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "lib/base/text.h"
#include "lib/os/path_io.h"
#include "lib/os/service_paths.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/findings.h"
#include "upstream/config/layout.h"
#include "upstream/config/variables.h"
#include "upstream/core/state.h"
#include "upstream/sandbox/host_network.h"
#include "upstream/sandbox/host_paths.h"
#include "upstream/sandbox/sandbox.h"

enum { QUOTED_PATH_MAX = 150 }; /* bytes */

/* Whether path is at or below the first len bytes of directory. */
static bool is_within(const char *path, const char *directory, size_t len)
{
	while (len > 0 && directory[len - 1] == '/')
		len--;
	return strncmp(path, directory, len) == 0 && (path[len] == '\0' || path[len] == '/');
}

static bool is_covered(const json_t *list, const char *path)
{
	for (size_t i = 0; i < json_array_size(list); i++) {
		const char *entry = json_string_value(json_array_get(list, i));

		if (is_within(path, entry, strlen(entry)))
			return true;
	}
	return false;
}

static bool is_listed(const struct upstream_config *config, const char *key, const char *path)
{
	return is_covered(json_object_get(config->sandbox, key), path);
}

bool grants_overlap(const struct upstream_config *config, const char *path)
{
	static const char *const keys[] = {"read", "write"};
	const json_t *grant;
	size_t i;

	for (size_t k = 0; k < ARRAY_LEN(keys); k++) {
		json_array_foreach (json_object_get(config->sandbox, keys[k]), i, grant) {
			if (is_within(json_string_value(grant), path, strlen(path)))
				return true;
		}
	}
	return is_listed(config, "read", path) || is_listed(config, "write", path);
}

/* Compares only the text, because this also runs on the event loop. */
static bool is_protected(const struct upstream_config *config, const char *path)
{
	return is_covered(config->file->set->options.sandbox.protected_paths, path);
}

static bool is_granted_by_cwd(const struct upstream_config *config, const char *path)
{
	if (config->cwd == NULL || host_path_is_general(config->cwd, getenv("HOME")))
		return false;
	return is_within(path, config->cwd, strlen(config->cwd));
}

static bool is_readable(const struct upstream_config *config, const char *path)
{
	return is_listed(config, "read", path) || is_listed(config, "write", path) ||
	       is_granted_by_cwd(config, path) ||
	       fnmatch("/@(usr|bin|sbin|lib|lib32|lib64|proc|sys|dev/null)?(/*)", path,
	               FNM_EXTMATCH) == 0;
}

/* A file that is an argument of its own is granted, and so is the public part of /etc. */
static bool needs_grant(const char *path, bool is_whole_argument)
{
	struct stat st;

	return path_io_stat(path, &st) == 0 && !S_ISSOCK(st.st_mode) &&
	       !(is_whole_argument && S_ISREG(st.st_mode)) &&
	       !(is_within(path, "/etc", strlen("/etc")) && (st.st_mode & S_IROTH) != 0);
}

/* Return a part of an argument for a message, or the whole as it was written if it had references.
 */
static const char *quote_part(const struct upstream_config *config, const char *argument,
                              const char *part)
{
	const char *written = variables_as_written(config, argument);

	return written != argument ? written : part;
}

static void check_working_directory(const struct upstream_config *config)
{
	char *real;

	if (config->sandbox == NULL || config->cwd == NULL ||
	    is_listed(config, "read", config->cwd) || is_listed(config, "write", config->cwd))
		return;
	real = path_io_realpath(config->cwd);
	if (real != NULL && host_path_is_general(real, getenv("HOME")))
		upstream_config_warn(
		    config, UPSTREAM_LOG_WARNING, "cwd",
		    "use one of the server's own, or add what it needs to sandbox.read",
		    "the sandbox does not grant %.*s, which is the \"cwd\", because it is a "
		    "general directory",
		    QUOTED_PATH_MAX, real);
	free(real);
}

/* server-memory starts without a grant, and fails only at its first write. */
static void check_memory_server(const struct upstream_config *config)
{
	static const char variable[] = "MEMORY_FILE_PATH=";

	if (json_object_get(config->user_templates, "MEMORY_FILE_PATH") != NULL)
		return;
	for (size_t i = 0; config->env[i] != NULL; i++) {
		const char *text = config->env[i];

		if (!text_starts_with(text, variable))
			continue;
		if (text_starts_with(text + strlen(variable), SANDBOX_OWN_HOME) ||
		    is_listed(config, "write", text + strlen(variable)))
			return;
	}
	upstream_config_warn(config, UPSTREAM_LOG_WARNING, "env", SANDBOX_MEMORY_ADVICE,
	                     "the sandbox grants no lasting place for its graph");
}

void grants_check_arguments(const struct upstream_config *config)
{
	check_working_directory(config);
	if (grants_find_shared_scratch(config) != NULL)
		upstream_config_warn(
		    config, UPSTREAM_LOG_WARNING, "sandbox", NULL,
		    "the sandbox grants %s, so each user can read the others' files there",
		    grants_find_shared_scratch(config));
	for (size_t i = 1; config->sandbox != NULL && config->argv[i] != NULL; i++) {
		const char *argument = config->argv[i];
		const char *equals = argument[0] == '-' ? strchr(argument, '=') : NULL;
		const char *path = equals == NULL ? argument : equals + 1;

		if (fnmatch("@modelcontextprotocol/server-memory?(@*)", argument, FNM_EXTMATCH) ==
		    0)
			check_memory_server(config);
		if (path[0] == '/' && !is_readable(config, path) &&
		    needs_grant(path, path == argument))
			upstream_config_warn(
			    config, UPSTREAM_LOG_WARNING, "args",
			    is_protected(config, path)
			        ? SANDBOX_PROTECTED_ADVICE
			        : "add it to \"read\" or \"write\" in \"sandbox\"",
			    "the sandbox does not grant %.*s, which is in \"args\"",
			    QUOTED_PATH_MAX, quote_part(config, argument, path));
	}
}

/* Return 0 if the node's user can use a path, or else an errno value. mode is R_OK or W_OK. */
static int check_access(const char *path, int mode)
{
	struct stat info;
	const int error = path_io_stat(path, &info);

	if (error != 0)
		return error;
	return path_io_access(path, S_ISDIR(info.st_mode) ? mode | X_OK : mode);
}

/* Return why a grant cannot take effect, as static text that can follow "is", or NULL. A sandbox
 * only restricts a process, which has no more access than the node itself. */
static const char *find_obstacle(const char *path, int mode)
{
	const char *obstacle = service_paths_find_obstacle(path);

	if (obstacle != NULL)
		return obstacle;
	switch (check_access(path, mode)) {
	case ENOENT:
	case ENOTDIR:
		return "missing";
	case EROFS:
		return "on a file system that is read-only for the node";
	case EACCES:
		return mode == W_OK ? "not writable by the node's user"
		                    : "not readable by the node's user";
	default:
		return NULL;
	}
}

static void list_unusable(const struct upstream_config *config, struct buf *ret)
{
	static const struct {
		const char *key;
		int mode;
	} kinds[] = {{"read", R_OK}, {"write", W_OK}};
	const char *previous = NULL;
	const json_t *grant;
	size_t i;

	for (size_t k = 0; k < ARRAY_LEN(kinds); k++) {
		json_array_foreach (json_object_get(config->sandbox, kinds[k].key), i, grant) {
			const char *path = json_string_value(grant);
			const char *obstacle = find_obstacle(path, kinds[k].mode);

			if (obstacle == NULL)
				continue;
			path = variables_as_written(config, path);
			if (obstacle == previous)
				buf_printf(ret, ", %s", path);
			else
				buf_printf(ret, "%sa path in \"sandbox\" is %s: %s",
				           previous == NULL ? "" : "; ", obstacle, path);
			previous = obstacle;
		}
	}
}

bool grants_runs_container(const struct upstream_config *config)
{
	return fnmatch("?(*/)@(docker|podman)", config->argv[0], FNM_EXTMATCH) == 0;
}

static void add_if_hidden(const struct upstream_config *config, const char *key, const char *path,
                          struct buf *ret)
{
	const char *obstacle = path == NULL ? NULL : service_paths_find_obstacle(path);

	if (obstacle != NULL)
		buf_printf(ret, "%sa path in \"%s\" is %s: %s", ret->len == 0 ? "" : "; ", key,
		           obstacle, variables_as_written(config, path));
}

/* A server's program and directory are granted implicitly. */
static void list_hidden_programs(const struct upstream_config *config, struct buf *ret)
{
	for (size_t i = 0; config->argv[i] != NULL && !grants_runs_container(config); i++) {
		if (!is_listed(config, "read", config->argv[i]) &&
		    !is_listed(config, "write", config->argv[i]))
			add_if_hidden(config, i == 0 ? "command" : "args", config->argv[i], ret);
	}
	add_if_hidden(config, "cwd", config->cwd, ret);
}

json_t *grants_describe_unusable(const struct upstream_config *config)
{
	AUTO_BUF paths = buf_with_limit(SIZE_MAX);
	AUTO_BUF warning = buf_with_limit(SIZE_MAX);
	char *text;

	list_unusable(config, &paths);
	list_hidden_programs(config, &paths);
	if (paths.len == 0)
		return NULL;
	buf_u8(&paths, 0);
	if (buf_extend(&paths, UPSTREAM_REASON_MAX) == NULL) /* redaction can lengthen the text */
		return NULL;
	text = (char *)paths.base;
	/* A truncated secret would not be recognized, so truncation comes last. */
	upstream_redact(config, text, paths.len);
	text[UPSTREAM_REASON_MAX - 1] = '\0';
	printable_text(&warning, text);
	return buf_text(&warning) == NULL ? NULL : json_text(buf_text(&warning));
}

static bool is_parent_listed(const struct upstream_config *config, const char *key,
                             const char *path)
{
	const json_t *list = json_object_get(config->sandbox, key);

	for (size_t i = 0; i < json_array_size(list); i++) {
		const char *entry = json_string_value(json_array_get(list, i));

		if (is_within(path, entry, strlen(entry)) && !is_within(entry, path, strlen(path)))
			return true;
	}
	return false;
}

static void add_absent(const struct upstream_config *config, const char *key, json_t *absent)
{
	json_t *grant;
	size_t i;

	json_array_foreach (json_object_get(config->sandbox, key), i, grant) {
		const char *path = json_string_value(grant);
		int error;

		if (is_parent_listed(config, key, path) || is_parent_listed(config, "write", path))
			continue;
		error = path_io_access(path, F_OK);
		if (error != 0 && error != ETIMEDOUT)
			(void)json_array_append(absent, grant);
	}
}

json_t *grants_find_absent(const struct upstream_config *config)
{
	json_t *absent = json_array();

	add_absent(config, "read", absent);
	add_absent(config, "write", absent);
	return absent;
}

/* If the port is 0, which means unknown, a rule for any port of the host is enough. */
static bool may_reach(const struct network_policy *policy, const union address *host, uint16_t port)
{
	static const struct network_cluster no_members;
	char text[ADDRESS_TEXT_MAX];
	union address to;

	address_text(host, text);
	for (size_t i = 0; i <= policy->n_rules; i++) {
		const uint16_t tried = port == 0 && i > 0 ? policy->rules[i - 1].first_port : port;

		if (address_parse(text, tried, &to) &&
		    network_allows(policy, &no_members, &to, host_network_may_be_local(&to)))
			return true;
	}
	return false;
}

/* Does nothing unless word is HOST[:PORT]. */
static void check_address(const struct upstream_config *config, const struct network_policy *policy,
                          const char *key, const char *word)
{
	const size_t host_len = strcspn(word, ":");
	char text[QUOTED_PATH_MAX];
	char fix[2 * QUOTED_PATH_MAX];
	struct network_rule named;

	if (fnmatch("localhost?(:*)", word, FNM_EXTMATCH) == 0)
		(void)snprintf(text, sizeof text, "127.0.0.1%.16s", word + host_len);
	else if (fnmatch("metadata.google.internal?(:*)", word, FNM_EXTMATCH) == 0)
		(void)snprintf(text, sizeof text, "169.254.169.254%.16s", word + host_len);
	else
		(void)snprintf(text, sizeof text, "%.64s", word);
	if (!network_rule_parse(text, &named) || may_reach(policy, &named.base, named.first_port))
		return;
	(void)snprintf(
	    fix, sizeof fix, "if the server needs them, add %s\"%s%s\" to sandbox.network",
	    json_object_get(config->sandbox, "network") == NULL ? "\"default\" and " : "", text,
	    named.first_port == 0 ? ":PORT" : "");
	upstream_config_warn(config, UPSTREAM_LOG_WARNING, key, fix,
	                     "the sandbox denies connections to %s", word);
}

static bool is_certificate_variable(const char *text)
{
	for (const char *const *name = upstream_certificate_variables; *name != NULL; name++) {
		if (strncmp(text, *name, strlen(*name)) == 0 && text[strlen(*name)] == '=')
			return true;
	}
	return false;
}

/* text is an argument or NAME=VALUE. */
static void check_path(const struct upstream_config *config, const char *key, const char *text,
                       bool is_variable)
{
	const char *path = strchr(text, '/');
	struct stat st;

	while (path != NULL && path[1] == '/') /* as in unix:///run/app.sock */
		path++;
	if (path == NULL || (path != text && strchr("=:/", path[-1]) == NULL) ||
	    path_io_stat(path, &st) != 0)
		return;
	if (S_ISSOCK(st.st_mode) && !is_listed(config, "write", path))
		upstream_config_warn(config, UPSTREAM_LOG_WARNING, key, "add it to sandbox.write",
		                     "the sandbox denies connections to the socket %.*s",
		                     QUOTED_PATH_MAX, path);
	else if (is_variable && is_within(path, "/etc", strlen("/etc")) &&
	         needs_grant(path, false) && !is_readable(config, path) &&
	         !is_certificate_variable(text))
		upstream_config_warn(config, UPSTREAM_LOG_WARNING, key,
		                     is_protected(config, path) ? SANDBOX_PROTECTED_ADVICE
		                                                : "add it to sandbox.read",
		                     "the sandbox does not grant %.*s, which is private",
		                     QUOTED_PATH_MAX, path);
}

static void check_setting(const struct upstream_config *config, const struct network_policy *policy,
                          const char *key, const char *text, bool is_variable)
{
	char words[PATH_MAX];
	char *rest = words;

	check_path(config, key, text, is_variable);
	if (fnmatch("*no_proxy=*", text, FNM_CASEFOLD) == 0)
		return;
	(void)snprintf(words, sizeof words, "%s", text);
	while (rest != NULL)
		check_address(config, policy, key, strsep(&rest, " ,;=@/?&\"'"));
}

/* Unlike other variables, those with per-user values grant nothing. */
static void check_user_variables(const struct upstream_config *config,
                                 const struct network_policy *policy)
{
	const char *name;
	json_t *parts;

	json_object_foreach (config->user_templates, name, parts) {
		for (size_t i = 0; i < json_array_size(parts); i++) {
			if (json_is_string(json_array_get(parts, i)))
				check_setting(config, policy, "env",
				              json_string_value(json_array_get(parts, i)), false);
		}
	}
}

void grants_check_services(const struct upstream_config *config)
{
	const json_t *rules = json_object_get(config->sandbox, "network");
	struct network_policy policy = {.has_default = rules == NULL};

	if (config->sandbox == NULL)
		return;
	if (grants_runs_container(config)) {
		if (rules == NULL && json_object_get(config->sandbox, "write") == NULL)
			upstream_config_warn(
			    config, UPSTREAM_LOG_WARNING, "command",
			    "add its socket to sandbox.write",
			    "the sandbox denies connections to the container engine");
		return;
	}
	for (size_t i = 0; i < json_array_size(rules); i++)
		(void)network_policy_add_rule(&policy, json_string_value(json_array_get(rules, i)));
	if (json_object_get(config->user_templates, "PATH") != NULL &&
	    json_object_get(config->sandbox, "read") == NULL)
		upstream_config_warn(
		    config, UPSTREAM_LOG_WARNING, "env", "add them to sandbox.read",
		    "the sandbox does not grant the directories in a per-user \"PATH\"");
	if (policy.offline) /* the operator has decided */
		return;
	host_network_add_resolvers(&policy);
	host_network_add_proxies(&policy, config->env);
	for (char *const *argument = config->argv + 1; *argument != NULL; argument++)
		check_setting(config, &policy, "args", *argument, false);
	for (char *const *variable = config->env; *variable != NULL; variable++)
		check_setting(config, &policy, "env", *variable, true);
	check_user_variables(config, &policy);
}

void grants_index_writers(const struct upstream_config *config, json_t *writers)
{
	const json_t *paths = json_object_get(config->sandbox, "write");

	for (size_t i = 0; i < json_array_size(paths); i++) {
		const char *path = json_string_value(json_array_get(paths, i));
		size_t len = strlen(path);

		while (len > 0 && path[len - 1] == '/')
			len--;
		(void)json_object_setn_new_nocheck(writers, path, len, json_string(config->name));
	}
}

/* Return the name of an upstream that can write to path, or NULL. */
static const char *find_writer(const json_t *writers, const char *path)
{
	for (size_t len = 0; len == 0 || path[len - 1] != '\0'; len++) {
		const bool ends_component = path[len] == '/' || path[len] == '\0';

		if (ends_component && json_object_getn(writers, path, len) != NULL)
			return json_string_value(json_object_getn(writers, path, len));
	}
	return NULL;
}

void grants_check_replaceable(const struct upstream_config *config, const json_t *writers)
{
	const char *writer;
	char path[PATH_MAX];
	struct stat st;

	if (config->sandbox == NULL)
		return;
	writer = find_writer(writers, config->argv[0]);
	if (writer != NULL && !is_listed(config, "write", config->argv[0]))
		upstream_config_warn(
		    config, UPSTREAM_LOG_WARNING, "command", "move it out of that sandbox.write",
		    "the users of %s can replace \"command\", so the sandbox does not follow its "
		    "links or \"#!\" line",
		    writer);
	(void)snprintf(path, sizeof path, "%s", config->cwd == NULL ? "" : config->cwd);
	for (char *slash; (slash = strrchr(path, '/')) != NULL; *slash = '\0') {
		*slash = '\0';
		writer = find_writer(writers, path);
		*slash = '/';
		if (writer != NULL && path_io_lstat(path, &st) == 0 && S_ISLNK(st.st_mode))
			upstream_config_warn(
			    config, UPSTREAM_LOG_WARNING, "cwd", "set it to the link's target",
			    "the server cannot start, because \"cwd\" has a symbolic link "
			    "that the users of %s can change",
			    writer);
	}
}

/* Return the start of the first absolute path in text, or NULL. */
/* The last byte of the opening quotation mark of GNU programs is 0x98. */
static const char *find_path(const char *text)
{
	for (const char *at = text; (at = strchr(at, '/')) != NULL; at++) {
		if (at == text || strchr(" '\"`(=\x98", at[-1]) != NULL)
			return at;
	}
	return NULL;
}

const char *grants_find_denial(const char *text)
{
	const char *denial = strcasestr(text, "permission denied");

	return denial != NULL ? denial : strstr(text, "EACCES");
}

/* Return the directory for everyone's temporary files that path is, or is directly in, or NULL. */
static const char *find_scratch_directory(const char *path)
{
	static const char *const directories[] = {"/dev/shm", "/run/shm", "/tmp", "/var/tmp"};

	for (size_t i = 0; i < ARRAY_LEN(directories); i++) {
		const size_t len = strlen(directories[i]);

		if (is_within(path, directories[i], len) &&
		    (path[len] == '\0' || strchr(path + len + 1, '/') == NULL))
			return directories[i];
	}
	return NULL;
}

const char *grants_find_shared_scratch(const struct upstream_config *config)
{
	if (is_listed(config, "write", "/dev/shm") || is_listed(config, "read", "/dev/shm") ||
	    is_listed(config, "write", "/run/shm"))
		return "/dev/shm";
	if (is_listed(config, "write", "/dev/pts/0") || is_listed(config, "read", "/dev/pts/0"))
		return "/dev/pts";
	if (is_listed(config, "write", "/tmp") || is_listed(config, "read", "/tmp"))
		return "/tmp";
	return is_listed(config, "write", "/var/tmp") ? "/var/tmp" : NULL;
}

/* The text may be JSON, in which line breaks are escaped. */
static const char *start_of_line(const char *text, const char *at)
{
	while (at > text && at[-1] != '\n' && !(at - text >= 2 && strncmp(at - 2, "\\n", 2) == 0))
		at--;
	return at;
}

/* A home has links into the installation, and is otherwise writable. */
static bool is_in_installation(const struct upstream_config *config, const char *path)
{
	const char *homes = config->file->set->options.sandbox.homes;

	return strstr(path, "/" SANDBOX_PACKAGES "/") != NULL ||
	       (homes != NULL && is_within(path, homes, strlen(homes)));
}

bool grants_explain_error(const struct upstream_config *config, const json_t *secret_files,
                          bool is_installed, const char *text, char *ret, size_t cap)
{
	const char *denial = grants_find_denial(text);
	const char *start = denial == NULL ? NULL : find_path(denial);
	char path[PATH_MAX];

	/* Node.js and Python put the path last, and most other programs put it first. */
	if (denial != NULL && start == NULL)
		start = find_path(start_of_line(text, denial));
	if (start == NULL)
		return false;
	(void)snprintf(
	    path, sizeof path, "%.*s",
	    (int)strcspn(start, start > text && start[-1] == '\'' ? "'\n" : " '\"`):,\\\n\xe2"),
	    start);
	if (is_installed && is_in_installation(config, path))
		(void)snprintf(ret, cap, "writing %.80s; " SANDBOX_PACKAGE_ADVICE, basename(path));
	else if (is_protected(config, path) || json_object_get(secret_files, path) != NULL)
		(void)snprintf(ret, cap, "access to %.*s; " SANDBOX_PROTECTED_ADVICE,
		               QUOTED_PATH_MAX, path);
	else if (is_listed(config, "write", path))
		return false;
	else if (find_scratch_directory(path) != NULL)
		(void)snprintf(
		    ret, cap,
		    "access to %.64s; unless the server can use TMPDIR, add %s to sandbox.write, "
		    "where all users could read and change each other's files",
		    path, find_scratch_directory(path));
	else
		(void)snprintf(ret, cap,
		               "access to %.*s; to allow it, add it or its directory to %s, which "
		               "all users share",
		               QUOTED_PATH_MAX, path,
		               is_readable(config, path) ? "sandbox.write"
		                                         : "sandbox.read or sandbox.write");
	return true;
}
