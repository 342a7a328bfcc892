/* Tests for what a changed file or a reload does to the credentials of an entry. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/json_text.h"
#include "upstream/auth/credentials.h"
#include "upstream/auth/write_paths.h"
#include "upstream/config/config.h"
#include "upstream/config/policy.h"
#include "upstream/config/rotation.h"
#include "upstream/config/sandbox.h"
#include "upstream/config/variables.h"
#include "upstream/core/state.h"
#include "upstream/instance/credential.h"
#include "upstream/instance/login.h"
#include "upstream/instance/rotation.h"
#include "upstream/instance/state.h"
#include "upstream/process/confinement.h"
#include "upstream/reload.h"
#include "upstream/sandbox/sandbox.h"
#include "upstream/upstream.h"

#include "testing.h" /* must follow headers with a struct member named "fail" */

static char directory[PATH_MAX];
static struct upstream_set *set;
static struct upstream_config *config;
static unsigned warnings;
static int64_t now_ms;

static void on_log(void *arg, enum upstream_log_level level, const char *text)
{
	(void)arg;
	(void)text;
	warnings += level == UPSTREAM_LOG_WARNING;
}

/* A backquote stands for a double quote. */
static void write_file(const char *name, const char *text)
{
	FILE *file = fopen(name, "we");

	assert_non_null(file);
	for (; *text != '\0'; text++)
		(void)fputc(*text == '`' ? '"' : *text, file);
	assert_int_equal(fclose(file), 0);
}

/* Load an entry while the file "key" has the given contents. */
static void load(const char *entry, const char *contents)
{
	char reason[UPSTREAM_REASON_MAX];
	char text[1024];

	(void)snprintf(directory, sizeof directory, "/tmp/erlmcp-rotation-XXXXXX");
	assert_non_null(mkdtemp(directory));
	assert_int_equal(chdir(directory), 0);
	(void)snprintf(text, sizeof text, "{`mcpServers`: {`a`: {%s}}}", entry);
	write_file("servers.json", text);
	write_file("key", contents);
	assert_int_equal(upstream_set_open("servers.json",
	                                   &(struct upstream_set_options){.has_sign_in = true},
	                                   &(struct upstream_set_ops){.log = on_log}, &set, reason),
	                 ST_OK);
	config = CONTAINER_OF(set->upstreams.next, struct upstream, link)->config;
	warnings = 0;
}

static void unload(void)
{
	upstream_set_free(set);
	assert_int_equal(unlink("servers.json"), 0);
	assert_int_equal(unlink("key"), 0);
	assert_int_equal(chdir("/"), 0);
	assert_int_equal(rmdir(directory), 0);
}

/* NULL deletes the file. */
static void rotate(const char *contents)
{
	(void)unlink("key");
	if (contents != NULL)
		write_file("key", contents);
	rotation_check_files(config, ++now_ms);
}

static bool has_variable(const char *text)
{
	for (size_t i = 0; config->env[i] != NULL; i++) {
		if (strcmp(config->env[i], text) == 0)
			return true;
	}
	return false;
}

static bool is_redacted(const char *secret)
{
	char text[64];

	(void)snprintf(text, sizeof text, "%s", secret);
	upstream_redact(config, text, sizeof text);
	return strcmp(text, "[redacted]") == 0;
}

TEST(headers_change_but_urls_do_not)
{
	const struct credentials_config *auth;

	load("`url`: `http://${file:key}`, `headers`: {`A`: `${file:key}`, `B`: "
	     "`${file:key}${user:jwt}`},"
	     "`discovery`: {`B`: `${file:key}`},"
	     "`policy`: {`url`: `http://${file:key}`, `headers`: {`C`: `${file:key}`}},"
	     "`oauth`: {`tokenUrl`: `https://${file:key}`, `clientId`: `${file:key}`,"
	     "`clientSecret`: `${file:key}`}",
	     "old");
	auth = credentials_config(config->credentials);
	rotate("no host\n");
	assert_string_equal(auth->headers, "A: no host\n");
	assert_string_equal(
	    json_string_value(json_array_get(json_object_get(config->user_templates, "B"), 0)),
	    "no host");
	assert_string_equal(json_get_str(config->discovery_values, "B"), "no host");
	assert_string_equal(config->policy->headers, "C: no host\n");
	assert_string_equal(json_get_str(auth->oauth, "clientId"), "no host");
	assert_string_equal(json_get_str(auth->oauth, "clientSecret"), "no host");
	assert_string_equal(config->url, "http://old");
	assert_string_equal(config->policy->url, "http://old");
	assert_string_equal(json_get_str(auth->oauth, "tokenUrl"), "https://old");
	unload();
}

TEST(secret_of_a_login_client_changes)
{
	load("`url`: `https://a`, `oauth`: {`issuer`: `https://b`, `clientId`: `c`,"
	     "`clientSecret`: `${file:key}`}",
	     "old");
	rotate("new");
	assert_string_equal(json_get_str(config->login, "clientSecret"), "new");
	unload();
}

TEST(login_client_does_not_get_the_secret_of_another)
{
	load("`url`: `https://a`, `oauth`: {`issuer`: `https://b`, `clientId`: `${file:key}`,"
	     "`clientSecret`: `${file:key}`}",
	     "old");
	rotate("new");
	assert_string_equal(json_get_str(config->login, "clientId"), "old");
	assert_string_equal(json_get_str(config->login, "clientSecret"), "old");
	unload();
}

TEST(variables_change_but_the_command_does_not)
{
	load("`command`: `${file:key}`, `args`: [`${file:key}`], `cwd`: `${file:key}`,"
	     "`env`: {`A`: `${file:key}`, `PATH`: `${file:key}`, `B`: `${file:absent:-b}`}",
	     "old");
	rotate("old\n");
	assert_int_equal(config->rotation.changes, 0);
	rotate("new");
	assert_true(has_variable("A=new"));
	assert_true(has_variable("B=b"));
	assert_true(has_variable("PATH=old"));
	assert_string_equal(config->argv[0], "old");
	assert_string_equal(config->argv[1], "old");
	assert_string_equal(config->cwd, "old");
	assert_int_equal(warnings, 1); /* about PATH */
	unload();
}

TEST(variables_that_shape_the_sandbox_do_not_change)
{
	load("`command`: `x`, `discovery`: {`PATH`: `/${file:key}`},"
	     "`env`: {`PATH`: `/${file:key}/${user:name}`, `ssl_cert_dir`: `/${file:key}`,"
	     "`PLAYWRIGHT_BROWSERS_PATH`: `/${file:key}`, `ALL_PROXY`: `http://${file:key}`}",
	     "old");
	rotate("new");
	assert_int_equal(config->rotation.changes, ROTATED_FILES);
	rotate("user:password@old");
	assert_true(has_variable("ALL_PROXY=http://user:password@old"));
	unload();
}

TEST(proxy_keeps_its_scheme_host_and_port)
{
	static const char *const others[] = {"https://old:1", "http://new:1", "http://old:2",
	                                     "http://old:10", "http://old:1@new:1"};

	load("`command`: `x`, `env`: {`ALL_PROXY`: `${file:key}`}", "http://old:1");
	for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
		rotate(others[i]);
		if (!has_variable("ALL_PROXY=http://old:1"))
			fail_msg("%s is accepted", others[i]);
	}
	unload();
}

TEST(env_file_changes_its_values_in_place)
{
	load("`command`: `x`, `envFile`: `key`, `env`: {`D`: `entry`}", "A=1\nB=1\nD=1");
	rotate("");
	rotate("A=1\nB=1\nD=2");
	assert_int_equal(config->rotation.changes, ROTATED_FILES); /* restarts nothing */
	rotate("D=2\nB=3\nA=2");
	rotate("A=4\nB=\nD=2");
	assert_true(has_variable("A=2"));
	assert_true(has_variable("B=3"));
	assert_true(has_variable("D=entry"));
	assert_false(config->needs_restart);
	unload();
}

TEST(unusable_file_keeps_the_value_with_one_warning)
{
	static const char *const unusable[] = {NULL, "", " \n", "a\r\nInjected: 1"};

	for (size_t i = 0; i < sizeof unusable / sizeof unusable[0]; i++) {
		load("`url`: `http://a`, `headers`: {`A`: `${file:key:-default}`}", "old");
		rotate(unusable[i]);
		rotate(unusable[i]);
		assert_string_equal(credentials_config(config->credentials)->headers, "A: old\n");
		assert_int_equal(warnings, 1);
		rotate("new");
		assert_string_equal(credentials_config(config->credentials)->headers, "A: new\n");
		unload();
	}
}

static int64_t now_us(void *arg)
{
	(void)arg;
	return now_ms * 1000;
}

TEST(unchanged_entry_survives_a_reload_while_its_file_is_empty)
{
	char error[UPSTREAM_REASON_MAX];

	load("`url`: `http://a`, `headers`: {`A`: `Bearer ${file:key}`},"
	     "`transport`: `http`, `env`: null",
	     "old");
	set->ops.now_us = now_us;
	rotate("");
	assert_int_equal(upstream_set_apply(set, upstream_set_document(set), true), ST_OK);
	assert_false(CONTAINER_OF(set->upstreams.next, struct upstream, link)->removed);
	assert_true(upstream_set_find_config_error(set, error));
	rotate("new");
	now_ms += 60000;
	upstream_set_retry_files(set);
	assert_false(upstream_set_find_config_error(set, error));
	assert_string_equal(credentials_config(config->credentials)->headers, "A: Bearer new\n");
	unload();
}

static void check_each_second(unsigned seconds)
{
	for (unsigned tick = 0; tick < 10 * seconds; tick++) {
		now_ms += 100;
		upstream_set_rotate_credentials(set);
	}
}

TEST(env_file_gains_and_loses_variables)
{
	load("`command`: `x`, `envFile`: `key`", "A=1\nB=1");
	set->ops.now_us = now_us;
	rotate("A=1"); /* it is being written */
	rotate("A=1\nB=1");
	check_each_second(10);
	assert_int_equal(config->rotation.changes, 0);
	assert_true(has_variable("B=1"));
	write_file("key", "A=2\nC=1");
	check_each_second(10);
	assert_true(has_variable("A=2"));
	assert_true(has_variable("C=1"));
	assert_false(has_variable("B=1"));
	assert_false(config->needs_restart);
	unload();
}

static int64_t slow_now_us(void *arg)
{
	now_ms += 2;
	return now_us(arg);
}

TEST(slow_files_take_turns)
{
	const struct upstream_config *second;

	load("`command`: `x`, `envFile`: `key`}, `b`: {`command`: `x`, `envFile`: `key`", "A=1");
	second = CONTAINER_OF(set->upstreams.prev, struct upstream, link)->config;
	set->ops.now_us = slow_now_us;
	write_file("key", "A=2");
	upstream_set_rotate_credentials(set);
	assert_true(has_variable("A=2"));
	assert_false(json_equal(config->files.env_files, second->files.env_files));
	upstream_set_rotate_credentials(set);
	assert_true(json_equal(config->files.env_files, second->files.env_files));
	unload();
}

TEST(rejections_cause_checks_at_a_bounded_rate)
{
	load("`url`: `http://a`, `headers`: {`A`: `${file:key}`}", "old");
	rotation_check_after_rejection(config, now_ms);
	write_file("key", "new");
	rotation_check_after_rejection(config, now_ms + 1);
	assert_int_equal(config->rotation.changes, 0);
	rotation_check_after_rejection(config, now_ms + 100);
	assert_int_equal(config->rotation.changes, ROTATED_FILES);
	unload();
}

TEST(only_recent_and_used_values_stay_redacted)
{
	const int64_t started_ms = now_ms;
	char value[32];

	load(
	    "`command`: `x`, `env`: {`A`: `${file:key}`, `TOKEN`: `constant`, `B`: `${user:name}`},"
	    "`discovery`: {`B`: `${file:key}`}",
	    "value-000");
	for (int i = 1; i <= 100; i++) {
		(void)snprintf(value, sizeof value, "value-%03d", i);
		rotate(value);
		rotation_forget_secrets(config, started_ms);
	}
	assert_true(is_redacted("value-000"));
	rotation_forget_secrets(config, INT64_MAX);
	assert_false(is_redacted("value-000"));
	assert_true(is_redacted("value-099"));
	assert_true(is_redacted("value-100"));
	assert_true(is_redacted("constant"));
	assert_int_equal(json_object_size(config->personal_secrets), ROTATIONS_REDACTED + 1);
	unload();
}

/* Rotate until a value that nothing uses would be forgotten. */
static void rotate_often(struct upstream *up)
{
	char value[32];

	for (int i = 0; i <= ROTATIONS_REDACTED; i++) {
		(void)snprintf(value, sizeof value, "value-%03d", i);
		rotate(value);
	}
	config->rotation.changes = ROTATED_FILES; /* so that no instance is restarted */
	upstream_follow_rotation(up);
}

TEST(value_stays_redacted_while_a_process_or_call_may_quote_it)
{
	struct instance inst = {
	    .state = INSTANCE_READY, .disposal = INSTANCE_RESTART, .started_ms = now_ms};
	struct upstream_call call = {.started_us = now_ms * 1000};
	struct upstream *up;

	load("`command`: `x`, `env`: {`A`: `${file:key}`}", "first-value");
	up = CONTAINER_OF(set->upstreams.next, struct upstream, link);
	queue_init(&inst.calls);
	queue_push(&up->instances, &inst.link);
	inst.process = (void *)&inst; /* only compared with NULL */
	rotate_often(up);
	assert_true(is_redacted("first-value"));

	inst.process = NULL;
	queue_push(&inst.calls, &call.link);
	rotate_often(up);
	assert_true(is_redacted("first-value"));

	queue_remove(&inst.link);
	rotate_often(up);
	assert_false(is_redacted("first-value"));
	unload();
}

/* --- Paths that a sandbox could write -------------------------------------------------------- */

/* Write the launcher's record, with one path in the test's directory. */
static void record_write_path(const char *name)
{
	char here[PATH_MAX];
	char text[2 * PATH_MAX];

	assert_non_null(getcwd(here, sizeof here));
	(void)snprintf(text, sizeof text, "\n/unrelated\n\n%s/%s\n", here, name);
	write_file(SANDBOX_WRITE_PATHS_FILE, text);
}

/* No entry has a "write" path any longer, so only the record protects these files. */
TEST(file_in_a_former_write_path_does_not_rotate)
{
	static const char *const entries[] = {"`command`: `x`, `env`: {`A`: `${file:key}`}",
	                                      "`command`: `x`, `envFile`: `key`"};

	for (size_t i = 0; i < sizeof entries / sizeof entries[0]; i++) {
		load(entries[i], "A=old");
		set->options.sandbox.homes = directory;
		record_write_path("key");
		rotate("A=planted");
		assert_int_equal(config->rotation.changes, 0);
		assert_int_equal(warnings, 1);
		assert_int_equal(unlink(SANDBOX_WRITE_PATHS_FILE), 0);
		rotate("A=new");
		assert_int_not_equal(config->rotation.changes, 0);
		unload();
	}
}

TEST(token_file_in_a_former_write_path_is_not_reloaded)
{
	load("`url`: `http://a`, `tokenFile`: `key`", "old");
	set->options.sandbox.homes = directory;
	assert_null(credentials_check_token_file(config->credentials, 1));
	record_write_path("key");
	write_file("key", "planted");
	credentials_invalidate(config->credentials, 1);
	assert_non_null(credentials_check_token_file(config->credentials, 1));
	assert_int_equal(unlink(SANDBOX_WRITE_PATHS_FILE), 0);
	unload();
}

static bool is_trusted(const char *path)
{
	return write_paths_check(SANDBOX_WRITE_PATHS_FILE, NULL, path) == NULL;
}

TEST(every_step_of_a_path_must_avoid_the_write_paths)
{
	load("`url`: `http://a`", "old");
	assert_int_equal(mkdir("work", S_IRWXU), 0);
	assert_int_equal(symlink("../key", "work/out"), 0);
	assert_int_equal(symlink("work/out", "worker"), 0);
	record_write_path("work");
	assert_true(is_trusted("key"));
	assert_false(is_trusted("work/out"));
	assert_false(is_trusted("worker"));
	record_write_path("ke");
	assert_true(is_trusted("worker"));
	write_file(SANDBOX_WRITE_PATHS_FILE, "\n/\n");
	assert_false(is_trusted("key"));
	assert_non_null(write_paths_check("work", NULL, "key")); /* an unreadable record */
	assert_int_equal(unlink(SANDBOX_WRITE_PATHS_FILE), 0);
	assert_int_equal(unlink("worker"), 0);
	assert_int_equal(unlink("work/out"), 0);
	assert_int_equal(rmdir("work"), 0);
	unload();
}

/* --- Reloads --------------------------------------------------------------------------------- */

/* Replace the entry, or remove it if entry is NULL. */
static void reload(const char *entry)
{
	char text[1024] = "{`mcpServers`: {}}";
	json_auto_t *document = NULL;

	if (entry != NULL)
		(void)snprintf(text, sizeof text, "{`mcpServers`: {`a`: {%s}}}", entry);
	write_file("servers.json", text);
	document = json_load_file("servers.json", 0, NULL);
	set->ops.now_us = now_us;
	assert_int_equal(upstream_set_apply(set, document, true), ST_OK);
}

/* A process of an earlier entry may still be running. */
TEST(secrets_stay_redacted_after_their_entry_is_gone)
{
	static const char *const successors[] = {"`command`: `y`, `state`: `user`", NULL,
	                                         "`command`: `z`, `state`: `user`, `env`: "
	                                         "{`TOKEN`: `new-common`, `KEY`: `${user:name}`},"
	                                         "`discovery`: {`KEY`: `new-personal`}"};

	load("`command`: `x`, `state`: `user`, `env`: {`TOKEN`: `old-common`, `KEY`: "
	     "`${user:name}`},"
	     "`discovery`: {`KEY`: `old-personal`}",
	     "");
	for (size_t i = 0; i < sizeof successors / sizeof successors[0]; i++) {
		reload(successors[i]);
		assert_true(is_redacted("old-common"));
		assert_true(is_redacted("old-personal"));
	}
	assert_true(is_redacted("new-common"));
	assert_true(is_redacted("new-personal"));
	unload();
}

TEST(secret_file_stays_hidden_from_sandboxes_after_its_entry_is_gone)
{
	json_auto_t *path = NULL;

	load("`command`: `x`, `envFile`: `key`", "A=1");
	path = upstream_absolute_path(config->file, "key");
	reload(NULL);
	assert_non_null(
	    json_object_get(confinement_secret_files(set->confinement), json_string_value(path)));
	unload();
}

static void write_no_link(const char *upstream, const char *user, const char *challenge,
                          struct buf *link)
{
	(void)upstream;
	(void)user;
	(void)challenge;
	(void)link;
}

TEST(logins_stay_in_use_after_oauth_is_removed)
{
	load("`url`: `https://a`, `state`: `user`, `oauth`: {}", "");
	set->write_link = write_no_link;
	login_tick(CONTAINER_OF(set->upstreams.next, struct upstream, link));
	reload("`url`: `https://a`, `state`: `user`");
	assert_null(config->login);
	assert_true(config->needs_login);
	unload();
}

static struct user_credential_request *pending_request;
static const char *delivered_credential;
static unsigned refusals;

void __wrap_provider_result_refuse(struct call *call, const char *cause, const char *advice);

void __wrap_provider_result_refuse(struct call *call, const char *cause, const char *advice)
{
	(void)call;
	(void)cause;
	(void)advice;
	refusals++;
}

static void on_request(struct user_credential_request *request)
{
	pending_request = request;
}

static void on_credential(struct upstream *up, struct call *call, const char *credential)
{
	(void)up;
	(void)call;
	delivered_credential = credential;
}

TEST(credential_that_arrives_after_a_reload_goes_only_where_it_was_meant_to)
{
#define PROCESS(command, argument)                      \
	"`command`: `" command "`, `args`: [`" argument \
	"`], `state`: `user`, `env`: {`A`: `${user:secret}`}"
#define SERVER(url) "`url`: `" url "`, `state`: `user`, `headers`: {`A`: `${user:secret}`}"
#define LOGIN       "`url`: `https://a/1`, `state`: `user`, `oauth`: {`scope`: `s`}"
	static const struct user_credential_source source = {.get = on_request};
	static const struct {
		const char *before;
		const char *after;
		bool is_delivered;
	} cases[] = {
	    {PROCESS("x", "1"), PROCESS("x", "1") ", `timeout`: 9", true},
	    {PROCESS("x", "1"), PROCESS("y", "1"), false},
	    {PROCESS("x", "1"), PROCESS("x", "2"), false},
	    {PROCESS("x", "1"), NULL, false},
	    {SERVER("https://a/1"), SERVER("https://a/1") ", `timeout`: 9", true},
	    {SERVER("https://a/1"), SERVER("https://b/1"), false},
	    {SERVER("https://a/1"), SERVER("https://a/2"), false},
	    {SERVER("https://a/1"), LOGIN, false},
	    {LOGIN, LOGIN ", `timeout`: 9", true},
	    {LOGIN, SERVER("https://a/1"), false},
	};
	struct call call = {.context.caller.identity.user = "alice"};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		load(cases[i].before, "");
		set->ops.user_credentials[USER_CREDENTIAL_SECRET] = &source;
		set->ops.user_credentials[USER_CREDENTIAL_TOKEN] = &source;
		pending_request = NULL;
		delivered_credential = NULL;
		refusals = 0;
		credential_await(CONTAINER_OF(set->upstreams.next, struct upstream, link), &call,
		                 on_credential);
		assert_non_null(pending_request);
		reload(cases[i].after);
		pending_request->done(pending_request, "hush", NULL);
		if ((delivered_credential != NULL) != cases[i].is_delivered)
			fail_msg("case %zu", i);
		assert_int_equal(refusals, !cases[i].is_delivered);
		unload();
	}
}
