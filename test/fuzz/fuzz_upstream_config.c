/* Fuzz the entries of the upstream configuration file, and the per-user values that they yield. The
 * input is a user name, a newline and one entry, which is also parsed as a tool set. */
#include <assert.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "auth/identity/user.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/sandbox.h"
#include "upstream/instance/assignment.h"
#include "upstream/instance/state.h"
#include "upstream/process/container.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The workspace. A file without an owner must not be usable in any user's header. */
static const struct {
	const char *path;
	const char *content; /* NULL for a directory */
	const char *owner;
} files[] = {
    {"outside", "outside", NULL},
    {"secrets", NULL, NULL},
    {"secrets/alice", "secret-1", "alice"},
    {"secrets/a%2Fb", "secret-2", "a/b"},
    {"secrets/%2E.", "${user:name}", ".."},
    {"secrets/a", NULL, NULL},
    {"secrets/a/b", "nested", NULL},
    {"secrets/..data", "hidden", NULL},
    {"secrets/crlf", "x\r\nInjected: 1", NULL},
    {"secrets/empty", "", NULL},
};

enum { FILES = sizeof files / sizeof files[0] };

static char workspace[] = "/tmp/erlmcp-fuzz-XXXXXX";

static const char *path_of(size_t i)
{
	static char path[PATH_MAX];

	(void)snprintf(path, sizeof path, "%s/%s", workspace, files[i].path);
	return path;
}

static void remove_workspace(void)
{
	for (size_t i = FILES; i > 0; i--)
		(void)remove(path_of(i - 1));
	(void)rmdir(workspace);
}

static bool create_file(size_t i)
{
	FILE *file;

	if (files[i].content == NULL)
		return mkdir(path_of(i), 0700) == 0;
	file = fopen(path_of(i), "we");
	if (file == NULL)
		return false;
	(void)fputs(files[i].content, file);
	return fclose(file) == 0;
}

static void create_workspace(void)
{
	if (mkdtemp(workspace) == NULL || atexit(remove_workspace) != 0)
		abort();
	for (size_t i = 0; i < FILES; i++) {
		if (!create_file(i))
			abort();
	}
}

static void discard_log(void *arg, enum upstream_log_level level, const char *text)
{
	(void)arg;
	(void)level;
	(void)text;
}

static int64_t fixed_time(void *arg)
{
	(void)arg;
	return 0;
}

static struct upstream_set set = {.options.sandbox = {.by_default = true, .abi = 1},
                                  .ops = {.log = discard_log, .now_us = fixed_time}};

/* Parse a file with one entry into set.file, and return its settings, or NULL if it is skipped. */
static struct upstream_config *parse_entry(json_t *entry)
{
	struct upstream_file *file = upstream_file_new(&set, "servers.json");
	json_t *secret_paths = json_object();
	char reason[UPSTREAM_REASON_MAX];

	set.file = file;
	file->workspace = strdup(workspace);
	file->json =
	    json_pack("{s:{s:O}, s:{s:O}}", "mcpServers", "u", entry, "toolSets", "s", entry);
	if (upstream_find_secret_files(file, secret_paths) != ST_OK ||
	    upstream_file_parse(file, reason) != ST_OK)
		abort();
	json_decref(secret_paths);
	assert(json_object_size(file->tool_sets) + json_object_size(file->invalid_tool_sets) == 1);
	if (!queue_empty(&file->configs))
		return CONTAINER_OF(queue_front(&file->configs), struct upstream_config, link);
	assert(skipped_reason(json_object_get(file->skipped, "u"))[0] != '\0');
	return NULL;
}

/* Return a USER_CREDENTIAL_SECRET with each secret that the entry names. The caller frees it. */
static char *paste_secrets(const struct upstream_config *config)
{
	json_t *secrets = json_object();
	const char *name;
	json_t *field;
	char *text;

	json_object_foreach (json_object_get(config->wanted_secrets, "fields"), name, field)
		(void)json_object_set_new(secrets, name, json_string("pasted"));
	text = json_dumps(secrets, 0);
	json_decref(secrets);
	return text;
}

/* Return the user's values as a new reference, or NULL if there are none or the call is denied. */
static json_t *compute_values(struct upstream_config *config, const char *user)
{
	struct instance inst = {.upstream = &(struct upstream){.set = &set, .config = config}};
	char reason[UPSTREAM_REASON_MAX] = "";
	char *secrets = paste_secrets(config);
	const bool allowed = instance_update_user_values(&inst, user, secrets, reason) != NULL;

	free(secrets);
	assert(allowed == (config->user_templates == NULL || inst.user_values != NULL));
	assert(allowed || strncmp(reason, "access denied", 13) == 0);
	json_decref(inst.secrets);
	json_decref(inst.token);
	return inst.user_values;
}

static bool is_printable(const char *text)
{
	while (*text >= ' ' && *text <= '~')
		text++;
	return *text == '\0';
}

static void check_headers(json_t *headers)
{
	const char *name;
	json_t *value;

	json_object_foreach (headers, name, value) {
		assert(name[0] != '\0' && is_printable(name) && strpbrk(name, ": ") == NULL);
		assert(is_printable(json_string_value(value)));
	}
}

/* The policy is a list of C strings, which the launcher resolves in another directory. */
static void check_paths(const json_t *paths)
{
	for (size_t i = 0; i < json_array_size(paths); i++) {
		const json_t *path = json_array_get(paths, i);

		assert(json_string_value(path)[0] == '/');
		assert(strlen(json_string_value(path)) == json_string_length(path));
	}
}

static void check_sandbox(const struct upstream_config *config)
{
	const bool opted_out = json_is_false(json_object_get(config->entry, "sandbox"));
	const json_t *read = json_object_get(config->sandbox, "read");
	const json_t *write = json_object_get(config->sandbox, "write");

	assert((config->sandbox == NULL) == (opted_out || config->url != NULL));
	assert(json_object_size(config->sandbox) ==
	       (size_t)(read != NULL) + (size_t)(write != NULL) +
	           (size_t)(json_object_get(config->sandbox, "network") != NULL));
	check_paths(read);
	check_paths(write);
}

/* A container's command keeps its words in their order, and gains only the labels. */
static void check_container(const struct upstream_config *config)
{
	struct container_run run;
	size_t kept = 0;
	size_t n = 0;

	if (!container_run_prepare(&run, config->argv, NULL, config->sandbox != NULL))
		return;
	for (; run.argv[n] != NULL; n++) {
		if (run.argv[n] == run.label_options[0])
			assert(n > 1 && strcmp(run.argv[n - 1], "run") == 0);
		if (run.argv[n] == config->argv[kept])
			kept++;
	}
	assert(config->argv[kept] == NULL);
	assert(n == kept + sizeof run.label_options / sizeof run.label_options[0]);
}

static void fuzz_entry(json_t *entry, const char *user)
{
	struct upstream_config *config = parse_entry(entry);

	if (config != NULL) {
		json_t *values = compute_values(config, user);

		assert(values == NULL || (user != NULL && !upstream_config_is_shared(config)));
		if (config->url != NULL) {
			check_headers(values);
			check_headers(config->discovery_values);
		} else {
			check_container(config);
		}
		check_sandbox(config);
		json_decref(values);
	}
	upstream_file_free(set.file);
}

/* Check that a header with the given template has the expected value for the user. If expected is
 * NULL, the call must be denied. */
static void check_header(const char *template, const char *user, const char *expected)
{
	json_t *entry =
	    json_pack("{s:s, s:{s:s}}", "url", "http://localhost/", "headers", "X", template);
	struct upstream_config *config = parse_entry(entry);
	const char *value;
	json_t *values;

	assert(config != NULL);
	values = compute_values(config, user);
	value = json_string_value(json_object_get(values, "X"));
	assert(expected == NULL ? value == NULL : value != NULL && strcmp(value, expected) == 0);
	json_decref(values);
	upstream_file_free(set.file);
	json_decref(entry);
}

/* A name selects only its own file, and neither it nor the secret is expanded. */
static void fuzz_user(const char *user)
{
	char quoted[USER_NAME_MAX + 2];
	const char *secret = NULL;

	for (size_t i = 0; i < FILES; i++) {
		if (files[i].owner != NULL && strcmp(files[i].owner, user) == 0)
			secret = files[i].content;
	}
	check_header("${user:file:secrets}", user, secret);
	(void)snprintf(quoted, sizeof quoted, "<%.255s>", user);
	check_header("<${user:name}>", user, is_printable(user) ? quoted : NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static bool initialized;
	const uint8_t *newline = size == 0 ? NULL : memchr(data, '\n', size);
	const size_t len = newline == NULL ? 0 : (size_t)(newline - data);
	json_t *entry = json_loadb((const char *)data + len, size - len, 0, NULL);
	char *name = strndup(len == 0 ? "" : (const char *)data, len);
	const char *user = name != NULL && user_name_is_valid(name) ? name : NULL;

	if (!initialized)
		create_workspace();
	initialized = true;
	if (user != NULL)
		fuzz_user(user);
	if (entry != NULL)
		fuzz_entry(entry, user);
	json_decref(entry);
	free(name);
	return 0;
}
