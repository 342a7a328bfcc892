/* A record is {"pid", "files", "settings", "variables"}. "files" identifies the files that were
 * read. The last two map names to {"digest", "source"}, where the source is "option", "shell" or
 * "file", and is absent for a default.
 *
 * `restart` also checks CREDENTIALS_DIRECTORY and the standard variables for tracing, proxies
 * and CA certificates.
 *
 * A command that queries the node warns about settings that differ, except eval, rpc, ping and
 * pid.
 *
 * Settings that the node got from options or its systemd unit are compared only by config and
 * doctor, unless a command needs them to reach other nodes. So are edited lists of hosts. */
#include "node/cli/start_settings.h"

#include <errno.h>
#include <fnmatch.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "config/options.h"
#include "config/settings.h"
#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/os/atomic_file.h"
#include "lib/os/lockfile.h"
#include "lib/os/regular_file.h"
#include "node/cli/cli.h"
#include "node/cli/fork_task.h"
#include "node/cli/options.h"
#include "node/cli/settings_file.h"

#define RECORD_FILE "start-settings"
/* Standard variables that configure a node without being in the table of settings. */
#define NODE_VARIABLES                                                                \
	"@(OTEL_*|CREDENTIALS_DIRECTORY|SSL_CERT_@(FILE|DIR)|@(HTTP|HTTPS|NO)_PROXY|" \
	"@(http|https|no)_proxy)"
/* Settings that list the cluster's hosts. */
#define HOST_LISTS "@(seed_nodes|http_trusted_proxies|mcp_allowed_hosts)"

enum { COMPARE_TIMEOUT_MS = 1000 };

/* --- Records --------------------------------------------------------------------------------- */

/* The digest has only 16 bits, so that it cannot confirm a guess of a secret. */
static json_t *describe_value(const void *value, size_t len, const char *source)
{
	uint8_t hash[EVP_MAX_MD_SIZE] = {0};

	(void)EVP_Digest(value, len, hash, NULL, EVP_sha256(), NULL);
	return json_pack("{s:i, s:s*}", "digest", hash[0] << 8 | hash[1], "source", source);
}

static const char *variable_source(const char *name)
{
	if (settings_file_supplies(name))
		return "file";
	/* The variables of a systemd unit, like options, are given to the node alone. */
	return getenv("NOTIFY_SOCKET") != NULL ? "option" : "shell";
}

static const char *setting_source(const struct config *config, size_t k)
{
	switch (config->origins[k].source) {
	case SOURCE_COMMAND_LINE:
		return "option";
	case SOURCE_ENVIRONMENT:
		return variable_source(config_keys[k].env);
	case SOURCE_SYS_CONFIG:
	case SOURCE_VM_ARGS:
		return "file";
	case SOURCE_DERIVED:
		return strcmp(config_keys[k].name, "cookie") == 0 ? "file" : NULL;
	case SOURCE_DEFAULT:
		break;
	}
	return NULL;
}

static json_t *describe_setting(const struct config *config, size_t k)
{
	const struct config_key *key = &config_keys[k];
	AUTO_BUF value = buf_with_limit(CONFIG_FILE_MAX);
	char cwd[CONFIG_PATH_MAX];

	if (key->type == CONFIG_STRING &&
	    cli_is_relative_path(key, config_get_text(&config->values, key->name)) &&
	    getcwd(cwd, sizeof cwd) != NULL)
		buf_printf(&value, "%s/", cwd);
	config_format(key, &config->values, &value);
	return describe_value(value.base, value.len, setting_source(config, k));
}

static json_t *describe_variables(void)
{
	json_t *variables = json_object();

	for (char **entry = environ; *entry != NULL; entry++) {
		char *name = xstrndup(*entry, strcspn(*entry, "="));
		const char *value = getenv(name);

		if (value != NULL && value[0] != '\0' &&
		    fnmatch(NODE_VARIABLES, name, FNM_EXTMATCH) == 0)
			(void)json_object_set_new(
			    variables, name,
			    describe_value(value, strlen(value), variable_source(name)));
		free(name);
	}
	return variables;
}

static json_t *describe_files(const struct cli *c)
{
	static const char *const names[] = {"ERLMCP_DIR", "ERLMCP_VM_ARGS", "ERLMCP_SYS_CONFIG",
	                                    "HOME"};
	json_t *files = json_pack("[o]", json_text(c->root));

	for (size_t i = 0; i < ARRAY_LEN(names); i++) {
		const char *path = getenv(names[i]);

		(void)json_array_append_new(files, json_text(path == NULL ? "" : path));
	}
	return files;
}

static json_t *make_record(const struct cli *c)
{
	json_t *settings = json_object();

	for (size_t k = 0; k < config_n_keys; k++) {
		/* Whoever finds the record has the same directory, by whatever path. */
		if (strcmp(config_keys[k].name, "data_dir") != 0)
			(void)json_object_set_new(settings, config_keys[k].name,
			                          describe_setting(&c->config, k));
	}
	return json_pack("{s:i, s:o, s:o, s:o}", "pid", (int)getpid(), "files", describe_files(c),
	                 "settings", settings, "variables", describe_variables());
}

void start_settings_record(const struct cli *c)
{
	const struct node_config *values = &c->config.values;
	AUTO_BUF text = buf_with_limit(CONFIG_FILE_MAX);
	char path[CONFIG_PATH_MAX + 32];
	char error[256];
	int lock_fd;

	if (lockfile_acquire(values->data_dir, values->node_name, &lock_fd, error, sizeof error) !=
	    ST_OK)
		return;
	(void)snprintf(path, sizeof path, "%s/" RECORD_FILE, values->data_dir);
	json_write_line(&text, make_record(c));
	if (atomic_file_replace(path, 0600, text.base, text.len) != ST_OK)
		(void)unlink(path);
	(void)close(lock_fd);
}

/* pid is the running node, or 0. Returns NULL if there is no record, or if it is that of an earlier
 * process, as after a downgrade. */
static json_t *read_record(const struct cli *c, pid_t pid)
{
	AUTO_BUF text = buf_with_limit(CONFIG_FILE_MAX);
	char path[CONFIG_PATH_MAX + 32];
	json_auto_t *record = NULL;
	const char *cause;

	(void)snprintf(path, sizeof path, "%s/" RECORD_FILE, c->config.values.data_dir);
	if (regular_file_read(path, &text, &cause) != ST_OK)
		return NULL;
	record = json_parse(buf_view(&text));
	if (pid != 0 && json_get_int(record, "pid") != pid)
		return NULL;
	return json_incref(record);
}

/* --- Comparing ------------------------------------------------------------------------------- */

static bool has_source(const json_t *setting, const char *source)
{
	return strcmp(json_get_str(setting, "source"), source) == 0;
}

/* Two defaults count as equal, although they may depend on the release or on other settings. */
static bool setting_differs(const json_t *started, const json_t *current)
{
	if (has_source(started, "") && has_source(current, ""))
		return false;
	return !json_equal(json_object_get(started, "digest"), json_object_get(current, "digest"));
}

static void print_names(const struct cli *c, const char *before, const json_t *names,
                        const char *after)
{
	if (json_array_size(names) == 0)
		return;
	(void)fprintf(stderr, "%s: %s", c->program, before);
	for (size_t i = 0; i < json_array_size(names); i++)
		(void)fprintf(stderr, "%s%s", i == 0 ? "" : ", ",
		              json_string_value(json_array_get(names, i)));
	(void)fprintf(stderr, "%s\n", after);
}

struct comparison {
	const struct cli *cli;
	bool thorough; /* see start_settings_diagnose() */
};

static bool concerns_command(const struct comparison *comparison, const char *name,
                             const json_t *started)
{
	/* The Helm chart and the systemd drop-in set these for the node alone. */
	if (strcmp(name, "join") == 0 || strcmp(name, "upstream_home_dir") == 0)
		return false;
	/* By default, each user has a cookie of their own, which only matters for other nodes. */
	if (strcmp(name, "cookie") == 0 && comparison->cli->config.values.n_expected <= 1)
		return comparison->thorough;
	if (comparison->thorough || !has_source(started, "option"))
		return true;
	return fnmatch("@(" CONNECTION_SETTINGS ")", name, FNM_EXTMATCH) == 0;
}

/* Adding or replacing a host edits these lists in every member's file, and restarts no member. */
static bool is_edited_host_list(const char *name, const json_t *started, const json_t *current)
{
	return has_source(started, "file") && has_source(current, "file") &&
	       fnmatch(HOST_LISTS, name, FNM_EXTMATCH) == 0;
}

/* A node reloads its trusted proxies from erlmcp.env; see node/watch/settings_watch.h. */
static bool is_reloaded(const struct config_key *key, const json_t *started)
{
	return strcmp(key->name, "http_trusted_proxies") == 0 && settings_file_supplies(key->env) &&
	       (has_source(started, "file") || has_source(started, ""));
}

/* Write {"shown", "conflicting"}: the names to warn about, and those of them that can mislead the
 * command. Runs in a child process, because the data directory's file system may hang. */
static void write_differences(void *arg, int fd)
{
	const struct comparison *comparison = arg;
	const struct cli *c = comparison->cli;
	json_auto_t *names = json_pack("{s:[], s:[]}", "shown", "conflicting");
	json_t *shown = json_object_get(names, "shown");
	json_t *conflicting = json_object_get(names, "conflicting");
	json_auto_t *record = NULL;
	pid_t pid;

	if (lockfile_holder(c->config.values.data_dir, &pid) != ST_OK)
		return;
	record = read_record(c, pid);
	for (size_t k = 0; k < config_n_keys; k++) {
		const char *name = config_keys[k].name;
		const json_t *started = json_object_get(json_object_get(record, "settings"), name);
		json_auto_t *current = describe_setting(&c->config, k);
		const bool conflicts = !is_edited_host_list(name, started, current);

		if (started == NULL || !setting_differs(started, current) ||
		    !concerns_command(comparison, name, started) ||
		    is_reloaded(&config_keys[k], started))
			continue;
		if (conflicts)
			(void)json_array_append_new(conflicting, json_string(name));
		if (conflicts || comparison->thorough)
			(void)json_array_append_new(shown, json_string(name));
	}
	(void)json_dumpfd(names, fd, 0);
}

static json_t *report_differences(const struct cli *c, bool thorough)
{
	static bool reported;
	struct comparison comparison = {c, thorough};
	struct fork_task task;
	json_auto_t *names = NULL;

	if (c->config.values.local)
		return NULL;
	if (fork_task_run(&task, write_differences, &comparison, COMPARE_TIMEOUT_MS) &&
	    task.out.len > 0)
		names = json_parse(buf_view(&task.out));
	fork_task_close(&task);
	if (!reported)
		print_names(c, "warning: this command's settings differ from the running node's: ",
		            json_object_get(names, "shown"),
		            ". Use the node's --dir, environment and options, or restart it to "
		            "apply a change");
	reported = true;
	return json_incref(json_object_get(names, "conflicting"));
}

void start_settings_warn(const struct cli *c)
{
	json_decref(report_differences(c, false));
}

json_t *start_settings_diagnose(const struct cli *c)
{
	return report_differences(c, true);
}

/* --- Restarting ------------------------------------------------------------------------------ */

bool start_settings_is_changed(const struct cli *c, const char *name)
{
	json_auto_t *own = make_record(c);
	json_auto_t *record = NULL;
	const json_t *started;
	pid_t pid;

	if (lockfile_holder(c->config.values.data_dir, &pid) == ST_OK)
		record = read_record(c, pid);
	started = json_object_get(json_object_get(record, "settings"), name);
	return started != NULL &&
	       setting_differs(started, json_object_get(json_object_get(own, "settings"), name));
}

/* Return true if a setting differs because its source is missing, rather than by intent. */
static bool is_dropped(const json_t *started, const json_t *current, bool same_files)
{
	if (has_source(current, "file"))
		return has_source(started, "shell") || has_source(started, "option");
	if (!has_source(current, ""))
		return false;
	return !has_source(started, "file") || !same_files;
}

static bool check_restart(const struct cli *c, const json_t *record)
{
	static const char *const parts[] = {"settings", "variables"};
	json_auto_t *own = make_record(c);
	json_auto_t *dropped = json_array();
	json_auto_t *changed = json_array();
	const bool same_files =
	    json_equal(json_object_get(record, "files"), json_object_get(own, "files"));
	const json_t *started;
	const char *name;

	for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
		json_object_foreach (json_object_get(record, parts[i]), name, started) {
			const json_t *current =
			    json_object_get(json_object_get(own, parts[i]), name);
			json_t *list = is_dropped(started, current, same_files) ? dropped : changed;

			if (setting_differs(started, current))
				(void)json_array_append_new(list, json_string(name));
		}
	}
	if (json_array_size(dropped) == 0) {
		print_names(c, "this restart changes ", changed, "");
		return true;
	}
	print_names(c, "cannot restart: the node would lose these settings: ", dropped,
	            ". Use the node's --dir or environment. To drop them, use `erlmcp stop` and "
	            "`erlmcp start`");
	return false;
}

/* Without --dir or data, the caller probably means a node in another directory. */
static bool is_unknown_node(const struct cli *c)
{
	const char *dir = getenv("ERLMCP_DIR");
	char path[CONFIG_PATH_MAX + 32];

	if (dir != NULL && dir[0] != '\0')
		return false;
	(void)snprintf(path, sizeof path, "%s/raft", c->config.values.data_dir);
	return access(path, F_OK) != 0 && errno == ENOENT;
}

bool start_settings_allow_restart(const struct cli *c)
{
	pid_t pid = 0;
	const bool running = lockfile_holder(c->config.values.data_dir, &pid) == ST_OK;
	json_auto_t *record = read_record(c, running ? pid : 0);

	if (record != NULL)
		return check_restart(c, record);
	if (!running && is_unknown_node(c)) {
		(void)fprintf(stderr,
		              "erlmcp: cannot restart: no node has run in %s. Name the node's "
		              "directory with --dir, or use `erlmcp start` for a new node\n",
		              c->config.values.data_dir);
		return false;
	}
	if (!running) {
		(void)fprintf(stderr,
		              "erlmcp: warning: no earlier settings are recorded in %s, so "
		              "only this command's apply\n",
		              c->config.values.data_dir);
		return true;
	}
	(void)fprintf(stderr,
	              "erlmcp: cannot restart: there is no readable record of the node's settings. "
	              "Run this command as its user, or use `erlmcp stop` and `erlmcp start`\n");
	return false;
}
