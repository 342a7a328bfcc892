/* Tests for what a changed file changes in an entry, and what it does not. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/json_text.h"
#include "upstream/auth/credentials.h"
#include "upstream/config/config.h"
#include "upstream/config/policy.h"
#include "upstream/config/rotation.h"
#include "upstream/core/state.h"
#include "upstream/reload.h"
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
	assert_int_equal(upstream_set_open("servers.json", &(struct upstream_set_options){0},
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

TEST(env_file_changes_only_the_values_that_it_had)
{
	assert_int_equal(setenv("TERM", "inherited", 1), 0);
	load("`command`: `x`, `envFile`: `key`, `env`: {`D`: `entry`}", "A=1\nB=1\nC=1\nD=1");
	rotate("");
	rotate("D=2");
	assert_int_equal(config->rotation.changes, ROTATED_FILES); /* restarts nothing */
	rotate("LD_PRELOAD=2\nTERM=2\nC=\nA=2");
	assert_true(has_variable("A=2"));
	assert_true(has_variable("B=1"));
	assert_true(has_variable("C=1"));
	assert_true(has_variable("D=entry"));
	assert_true(has_variable("TERM=inherited"));
	assert_false(has_variable("LD_PRELOAD=2"));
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
