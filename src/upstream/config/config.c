#include "upstream/config/config.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "lib/base/quarantine.h"
#include "lib/os/public_log.h"
#include "upstream/auth/credentials.h"
#include "upstream/auth/secrets.h"
#include "upstream/config/file.h"
#include "upstream/config/policy.h"
#include "upstream/core/state.h"

enum { STARTUP_WAIT_DEFAULT_S = 10 };

void upstream_config_free(struct upstream_config *config)
{
	if (config == NULL)
		return;
	queue_remove(&config->link);
	for (size_t i = 0; i < UPSTREAM_ARGS_MAX; i++) {
		free(config->argv[i]);
		free(config->env[i]);
	}
	free(config->name);
	json_decref(config->entry);
	json_decref(config->input_defaults);
	json_decref(config->written);
	json_decref(config->secrets);
	json_decref(config->personal_secrets);
	json_decref(config->files.credentials);
	json_decref(config->files.settings);
	json_decref(config->files.env_files);
	json_decref(config->rotating_secrets);
	json_decref(config->fixed_secrets);
	json_decref(config->rotation.secrets);
	json_decref(config->rotation.times_ms);
	json_decref(config->rotation.rejected);
	json_decref(config->wanted_secrets);
	json_decref(config->user_templates);
	json_decref(config->discovery_values);
	json_decref(config->sandbox);
	json_decref(config->absent_grants);
	json_decref(config->login);
	if (config->policy != NULL) {
		free(config->policy->url);
		free(config->policy->headers);
		free(config->policy);
	}
	free(config->cwd);
	free(config->url);
	credentials_unref(config->credentials);
	free(config->prefix);
	free(config);
}

void upstream_config_update(struct upstream_config *config, struct upstream_config *update)
{
	const struct upstream_config previous = *config;
	const struct upstream_config next = *update;

	*config = next;
	*update = previous;
	queue_init(&config->link);
	queue_init(&update->link);
	config->name = previous.name; /* other modules refer to it */
	update->name = next.name;
	config->log_lines = previous.log_lines;
	config->log_window_ms = previous.log_window_ms;
	/* Processes that are still running may print the previous secrets. */
	if (next.secrets == NULL || json_object_update(previous.secrets, next.secrets) == 0) {
		config->secrets = previous.secrets;
		update->secrets = next.secrets;
	}
	secrets_merge(&update->personal_secrets, next.personal_secrets);
	config->personal_secrets = update->personal_secrets;
	update->personal_secrets = next.personal_secrets;
}

static json_t *get_nonempty_string(const json_t *entry, const char *key)
{
	json_t *value = json_object_get(entry, key);

	return json_string_length(value) > 0 ? value : NULL;
}

void upstream_config_read_plain_settings(struct upstream_config *config)
{
	const json_t *entry = config->entry;
	const json_t *instructions = json_object_get(entry, "instructions");
	const json_t *wait = json_object_get(entry, "startupWait");

	config->title = json_string_value(get_nonempty_string(entry, "title"));
	config->description = json_string_value(get_nonempty_string(entry, "description"));
	config->overrides_instructions = instructions != NULL && !json_is_true(instructions);
	config->instructions = get_nonempty_string(entry, "instructions");
	config->pins = json_object_get(entry, "pins");
	config->enforces_pins = json_get_bool(config->pins, "enforce");
	config->read_only = json_object_get(entry, "readOnly");
	config->ignores_hints = json_is_false(json_object_get(entry, "trustHints"));
	config->startup_wait_s = wait == NULL ? STARTUP_WAIT_DEFAULT_S : json_number_value(wait);
	config->calls_per_minute = (uint32_t)json_get_int(entry, "callsPerMinute");
	config->skips_install = json_is_false(json_object_get(entry, "install"));
	config->has_own_cwd = json_object_get(entry, "cwd") != NULL;
	config->written_env = json_object_get(entry, "env");
	config->has_headers = json_object_size(json_object_get(entry, "headers")) > 0;
	config->forward_headers = json_object_get(entry, "forwardHeaders");
}

void upstream_config_swap_entries(struct upstream_config *one, struct upstream_config *other)
{
	json_t *entry = one->entry;

	one->entry = other->entry;
	other->entry = entry;
	upstream_config_read_plain_settings(one);
	upstream_config_read_plain_settings(other);
}

static json_t *without_live_settings(json_t *entry)
{
	json_t *copy = json_copy(entry);

	(void)json_object_del(copy, "title");
	(void)json_object_del(copy, "description");
	(void)json_object_del(copy, "instructions");
	(void)json_object_del(copy, "secrets");
	(void)json_object_del(copy, "callsPerMinute");
	/* Instances keep the digests of their lists only if the upstream has pins at all. */
	if (json_object_get(copy, "pins") != NULL)
		(void)json_object_set_new(copy, "pins", json_true());
	return copy;
}

bool upstream_config_runs_alike(const struct upstream_config *one,
                                const struct upstream_config *other)
{
	json_auto_t *first = without_live_settings(one->entry);
	json_auto_t *second = without_live_settings(other->entry);

	return json_equal(first, second) == 1 && strcmp(one->prefix, other->prefix) == 0 &&
	       json_equal(one->input_defaults, other->input_defaults) == 1;
}

bool upstream_config_is_shared(const struct upstream_config *config)
{
	return config->scope == UPSTREAM_SCOPE_NODE || config->scope == UPSTREAM_SCOPE_CLUSTER;
}

bool upstream_config_runs_once(const struct upstream_config *config)
{
	return config->scope == UPSTREAM_SCOPE_CLUSTER || config->processes_max == 1;
}

void upstream_sanitize_prefix(char *text)
{
	for (; *text != '\0'; text++) {
		if (!isalnum((unsigned char)*text) && *text != '-' && *text != '.')
			*text = '_';
	}
}

void upstream_redact(const struct upstream_config *config, char *text, size_t cap)
{
	secrets_redact((struct secret_set){.configured = config->secrets,
	                                   .personal = config->personal_secrets},
	               text, cap);
}

PRINTF(4, 0)
static void log_both_forms(const struct upstream_config *config, enum upstream_log_level level,
                           const char *public_text, const char *fmt, va_list args)
{
	const struct upstream_set_ops *ops = &config->file->set->ops;
	char text[2 * UPSTREAM_REASON_MAX];
	char public_line[PUBLIC_LOG_LINE_MAX] = "";
	const size_t len = (size_t)snprintf(text, sizeof text, "%.64s: ", config->name);

	(void)vsnprintf(text + len, sizeof text - len, fmt, args);
	upstream_redact(config, text + len, sizeof text - len);
	if (public_text != NULL)
		(void)snprintf(public_line, sizeof public_line, "%.64s: %.180s", config->name,
		               public_text);
	if (ops->log_forms != NULL)
		ops->log_forms(ops->arg, level, config->name, text, public_line);
	else
		ops->log(ops->arg, level, text);
}

void upstream_log(const struct upstream_config *config, enum upstream_log_level level,
                  const char *fmt, ...)
{
	AUTO_BUF public_text = buf_with_limit(SIZE_MAX);
	va_list args;

	va_start(args, fmt);
	public_vprintf(&public_text, fmt, args);
	log_both_forms(config, level, buf_text(&public_text), fmt, args);
	va_end(args);
}

void upstream_log_private(const struct upstream_config *config, enum upstream_log_level level,
                          const char *public_text, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	log_both_forms(config, level, public_text, fmt, args);
	va_end(args);
}

bool upstream_config_is_sandboxed(const struct upstream_config *config)
{
	const json_t *setting = json_object_get(config->entry, "sandbox");

	if (config->url != NULL)
		return false;
	return setting == NULL ? config->file->set->options.sandbox.by_default
	                       : !json_is_false(setting);
}

void upstream_discard_log(void *arg, enum upstream_log_level level, const char *text)
{
	(void)arg;
	(void)level;
	(void)text;
}

bool upstream_may_log_output(struct upstream_config *config)
{
	const int64_t now_ms = upstream_set_now_ms(config->file->set);
	const uint32_t limit = config->file->set->options.log_lines_max;

	if (now_ms - config->log_window_ms >= UPSTREAM_LOG_WINDOW_MS) {
		config->log_window_ms = now_ms;
		config->log_lines = 0;
	}
	if (config->log_lines++ == limit && limit > 0)
		upstream_log(config, UPSTREAM_LOG_INFO,
		             "log rate limit reached (upstream_log_lines_max); suppressing further "
		             "upstream output. `erlmcp-admin logs` still shows stderr");
	return config->log_lines <= limit;
}

struct input_source upstream_source(const struct upstream *up)
{
	return (struct input_source){.upstream = up->config->name,
	                             .is_trial = upstream_set_is_trial(up->set)};
}

const char *upstream_refusal(const struct upstream *up)
{
	return quarantine_check_upstream(up->set->options.quarantine, up->config->name, NULL);
}
