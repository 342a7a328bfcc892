/* With many files on a slow file system, each is checked less often. If an HTTP server responds
 * with 401 first, the files are reread and the request is repeated once. Only a header that
 * combines a file with a user's name or secret starts a new session when it changes.
 *
 * A file in a current or former sandbox.write path does not rotate. A node knows a former path
 * only if it ran that server. While a write path hangs, the node cannot make this check, and
 * postpones all rotations.
 *
 * The variables that decide what a sandbox allows do not rotate: PATH, PLAYWRIGHT_BROWSERS_PATH,
 * those that locate CA certificates, and the address of a proxy or package registry. A password
 * in such a URL does.
 *
 * Users' logins belong to one clientId. If the file with that ID changes, the clientSecret stops
 * rotating too, and both take effect only with a restart. */
#include "upstream/config/rotation.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/url.h"
#include "lib/os/path_io.h"
#include "upstream/auth/credentials.h"
#include "upstream/auth/secrets.h"
#include "upstream/config/config.h"
#include "upstream/config/entry.h"
#include "upstream/config/file.h"
#include "upstream/config/policy.h"
#include "upstream/config/sandbox.h"
#include "upstream/config/variables.h"
#include "upstream/core/options.h"
#include "upstream/core/state.h"
#include "upstream/sandbox/host_network.h"

enum {
	REJECTION_INTERVAL_MS = 100,
	SETTLE_MS = 500,          /* for a job that writes an envFile line by line */
	RESTART_RETRY_MS = 60000, /* if the rest of the entry could not be read */
};

bool rotation_has_files(const struct upstream_config *config)
{
	return json_object_size(config->files.credentials) > 0 ||
	       json_object_size(config->files.env_files) > 0 ||
	       json_object_size(config->rotating_secrets) > 0;
}

/* A client assertion identifies one workload, so it is meant to differ. */
json_t *rotation_common_contents(const struct upstream_config *config)
{
	const json_t *oauth = json_object_get(config->entry, "oauth");
	const char *assertion =
	    json_get_str(json_object_get(oauth, "tokenParams"), "client_assertion");
	json_t *const groups[] = {config->files.credentials, config->files.settings,
	                          config->files.env_files};
	json_auto_t *all = json_array();
	const char *path;
	json_t *contents;

	for (size_t i = 0; i < ARRAY_LEN(groups); i++) {
		json_object_foreach (groups[i], path, contents) {
			const bool is_missing = json_is_array(contents);

			if (strstr(assertion, path) == NULL)
				(void)json_array_append(all, is_missing ? json_null() : contents);
		}
	}
	return json_array_size(all) > 0 ? json_incref(all) : NULL;
}

/* --- Reading --------------------------------------------------------------------------------- */

/* Return a new reference to the text of a file, or to previous if it has none. */
static json_t *reread_credential(const struct upstream_config *config, const char *path,
                                 json_t *previous, char *problem)
{
	char cause[UPSTREAM_REASON_MAX];
	AUTO_BUF text = buf_with_limit(VARIABLE_BYTES_MAX);

	(void)snprintf(cause, sizeof cause, "%.512s is empty", path);
	if (variables_read_file(config, path, &text, cause) == ST_OK && text.len > 0)
		return json_string_nocheck(buf_text(&text));
	if (json_string_length(previous) > 0) /* otherwise, the file is optional */
		(void)snprintf(problem, UPSTREAM_REASON_MAX, "%s", cause);
	return json_incref(previous);
}

static bool has_same_names(json_t *one, const json_t *other)
{
	const char *name;
	json_t *unused;

	json_object_foreach (one, name, unused) {
		if (json_object_get(other, name) == NULL)
			return false;
	}
	return json_object_size(one) == json_object_size(other);
}

/* Return a new object with the file's variables, or with the previous ones if it is unusable. An
 * empty value is what a failed command leaves in TOKEN=$(...), so it replaces no other. */
static json_t *reread_env_file(const struct upstream_config *config, const char *path,
                               json_t *previous, char *problem)
{
	json_auto_t *found = json_object();
	json_t *variables = json_copy(previous); /* keeps their order */
	const char *name;
	json_t *value;
	AUTO_ERROR_LIST errors = {0};

	if (variables_read_env_file(config, path, found, &errors) != ST_OK) {
		error_list_format(&errors, NULL, problem, UPSTREAM_REASON_MAX);
		return variables;
	}
	json_object_foreach (found, name, value) {
		if (json_string_length(value) == 0 &&
		    json_string_length(json_object_get(previous, name)) > 0) {
			(void)snprintf(problem, UPSTREAM_REASON_MAX, "%.64s in %.512s is now empty",
			               name, variables_as_written(config, path));
			return variables;
		}
	}
	if (!has_same_names(found, previous))
		(void)json_object_clear(variables);
	(void)json_object_update(variables, found);
	return variables;
}

/* Undo the changes in contents, an object by path, that a sandboxed process may have made. */
static void revert_untrusted(const struct upstream_config *config, json_t *contents,
                             json_t *previous, char *problem)
{
	const char *path;
	json_t *kept;

	json_object_foreach (previous, path, kept) {
		json_auto_t *absolute = NULL;
		const char *cause;

		if (json_equal(json_object_get(contents, path), kept) == 1)
			continue;
		absolute = upstream_absolute_path(config->file, path);
		cause = upstream_check_reload(config->file->set, json_string_value(absolute));
		if (cause == NULL)
			continue;
		(void)snprintf(problem, UPSTREAM_REASON_MAX, "%.512s: %s",
		               variables_as_written(config, path), cause);
		(void)json_object_set_nocheck(contents, path, kept);
	}
}

/* Return [CREDENTIALS, ENV_FILES] for struct entry_files, as a new reference. problem
 * (UPSTREAM_REASON_MAX bytes) receives a message if a previous value had to be kept. */
static json_t *reread_files(const struct upstream_config *config, char *problem)
{
	json_t *credentials = json_object();
	json_t *env_files = json_object();
	const char *path;
	json_t *previous;

	json_object_foreach (config->files.credentials, path, previous)
		(void)json_object_set_new_nocheck(
		    credentials, path, reread_credential(config, path, previous, problem));
	json_object_foreach (config->files.env_files, path, previous)
		(void)json_object_set_new_nocheck(env_files, path,
		                                  reread_env_file(config, path, previous, problem));
	revert_untrusted(config, credentials, config->files.credentials, problem);
	revert_untrusted(config, env_files, config->files.env_files, problem);
	return json_pack("[o, o]", credentials, env_files);
}

/* used is config->rotating_secrets or config->fixed_secrets. */
static bool is_outdated(const struct upstream_config *config, const json_t *used, const char *name)
{
	const json_t *current = json_object_get(config->file->set->options.shared_secrets, name);
	const json_t *value = json_object_get(used, name);

	return value != NULL && json_equal(value, current != NULL ? current : json_null()) != 1;
}

static bool has_outdated_secret(const struct upstream_config *config, json_t *used)
{
	const char *name;
	json_t *unused;

	json_object_foreach (used, name, unused) {
		if (is_outdated(config, used, name))
			return true;
	}
	return false;
}

bool rotation_is_secret_outdated(const struct upstream_config *config, const char *name)
{
	return is_outdated(config, config->rotating_secrets, name) ||
	       is_outdated(config, config->fixed_secrets, name);
}

/* --- Redaction ------------------------------------------------------------------------------- */

/* In a set of secrets, give those in replaced the time now_ms as their value. Adding a secret again
 * removes that mark. */
static void mark_replaced(json_t *secrets, json_t *replaced, int64_t now_ms)
{
	const char *secret;
	json_t *unused;

	json_object_foreach (replaced, secret, unused) {
		if (json_object_get(secrets, secret) != NULL)
			(void)json_object_set_new_nocheck(secrets, secret, json_integer(now_ms));
	}
}

static void take_secrets(struct upstream_config *config, const struct upstream_config *next,
                         int64_t now_ms)
{
	struct rotation *rotation = &config->rotation;

	mark_replaced(config->secrets, rotation->secrets, now_ms);
	mark_replaced(config->personal_secrets, rotation->secrets, now_ms);
	secrets_merge(&config->secrets, next->secrets);
	secrets_merge(&config->personal_secrets, next->personal_secrets);
	json_decref(rotation->secrets);
	rotation->secrets = json_incref(next->rotation.secrets);
	if (rotation->times_ms == NULL)
		rotation->times_ms = json_array();
	if (json_array_size(rotation->times_ms) == ROTATIONS_REDACTED)
		(void)json_array_remove(rotation->times_ms, 0);
	(void)json_array_append_new(rotation->times_ms, json_integer(now_ms));
}

static void forget_replaced(json_t *secrets, int64_t before_ms)
{
	const char *secret;
	json_t *replaced_ms;
	void *next;

	json_object_foreach_safe(secrets, next, secret, replaced_ms)
	{
		if (json_is_integer(replaced_ms) && json_integer_value(replaced_ms) < before_ms)
			(void)json_object_del(secrets, secret);
	}
}

void rotation_forget_secrets(struct upstream_config *config, int64_t used_since_ms)
{
	const int64_t oldest_ms = json_integer_value(json_array_get(config->rotation.times_ms, 0));
	const int64_t before_ms = oldest_ms < used_since_ms ? oldest_ms : used_since_ms;

	forget_replaced(config->secrets, before_ms);
	forget_replaced(config->personal_secrets, before_ms);
}

/* --- Taking over the values ------------------------------------------------------------------ */

static void swap_texts(char **one, char **other)
{
	char *first = *one;

	*one = *other;
	*other = first;
}

static bool has_same_destination(const char *one, const char *other)
{
	const struct url_span first = url_split(one, strlen(one)).host_and_port;
	const struct url_span second = url_split(other, strlen(other)).host_and_port;
	const bool has_same_scheme = strncmp(one, other, strcspn(one, ":") + 1) == 0;

	return has_same_scheme && first.len > 0 && first.len == second.len &&
	       memcmp(first.at, second.at, first.len) == 0;
}

static bool refuse_value(struct upstream_config *config, const char *name)
{
	config->rotation.has_kept_value = true;
	if (has_outdated_secret(config, config->rotating_secrets)) /* a restart follows */
		return false;
	upstream_log(
	    config, UPSTREAM_LOG_WARNING,
	    "keeping the previous value of %.64s, which decides what the server may run or "
	    "reach; change the entry to apply it",
	    name);
	return false;
}

/* Return whether a variable or header takes a new value. That must neither select another command
 * nor change what the sandbox allows. Either text may be NULL. */
static bool takes_value(struct upstream_config *config, const char *name, const char *previous,
                        const char *value)
{
	AUTO_BUF variable = buf_with_limit(SIZE_MAX);

	if (previous == NULL || value == NULL || strcmp(previous, value) == 0)
		return false;
	if (config->url != NULL)
		return true;
	for (const char *const *fixed = upstream_granting_variables; *fixed != NULL; fixed++) {
		if (strcasecmp(name, *fixed) == 0)
			return refuse_value(config, name);
	}
	buf_printf(&variable, "%s=%s", name, value);
	if (buf_text(&variable) != NULL && !host_network_is_service_variable(buf_text(&variable)))
		return true;
	return has_same_destination(previous, value) || refuse_value(config, name);
}

/* Both have the same names in the same order. */
static void take_environment(struct upstream_config *config, struct upstream_config *next)
{
	for (size_t i = 0; i < config->n_own_variables && i < next->n_own_variables; i++) {
		const size_t len = strcspn(config->env[i], "=");
		char *name = xstrndup(config->env[i], len);

		if (takes_value(config, name, config->env[i] + len + 1, next->env[i] + len + 1)) {
			swap_texts(&config->env[i], &next->env[i]);
			config->rotation.changes |= ROTATED_VALUES;
		}
		free(name);
	}
}

/* Open transports refer to these objects, so they change in place. */
static void take_user_values(struct upstream_config *config, const struct upstream_config *next)
{
	const char *name;
	json_t *previous;
	json_t *parts;

	json_object_foreach (config->user_templates, name, parts) {
		for (size_t i = 0; i < json_array_size(parts); i++) {
			json_t *part =
			    json_array_get(json_object_get(next->user_templates, name), i);

			if (!takes_value(config, name, json_string_value(json_array_get(parts, i)),
			                 json_string_value(part)))
				continue;
			(void)json_array_set(parts, i, part);
			config->rotation.changes |= ROTATED_VALUES;
		}
	}
	json_object_foreach (config->discovery_values, name, previous) {
		json_t *value = json_object_get(next->discovery_values, name);

		if (!takes_value(config, name, json_string_value(previous),
		                 json_string_value(value)))
			continue;
		(void)json_object_set(config->discovery_values, name, value);
		config->rotation.changes |= ROTATED_DISCOVERY;
	}
}

static void take_option(json_t *options, const json_t *next, const char *name)
{
	if (json_object_get(next, name) != NULL)
		(void)json_object_set(options, name, json_object_get(next, name));
}

/* Of the parameters, only client_assertion can have changed. */
static void take_proof(json_t *options, const json_t *next)
{
	take_option(options, next, "clientSecret");
	take_option(options, next, "tokenParams");
}

static void take_http_credentials(struct upstream_config *config, struct upstream_config *next)
{
	struct credentials_config *auth = credentials_config(config->credentials);
	struct credentials_config *next_auth = credentials_config(next->credentials);

	swap_texts(&auth->headers, &next_auth->headers);
	take_option(auth->oauth, next_auth->oauth, "clientId");
	take_proof(auth->oauth, next_auth->oauth);
	/* Users' grants belong to one client. */
	if (json_equal(json_object_get(config->login, "clientId"),
	               json_object_get(next->login, "clientId")) == 1)
		take_proof(config->login, next->login);
	else if (json_object_get(config->login, "clientId") != NULL)
		config->rotation.has_kept_value = true;
}

/* Put the result of reread_files() in force. Returns the errors of upstream_config_parse(). */
static enum status rotate(struct upstream_config *config, const json_t *contents, int64_t now_ms,
                          char *reason)
{
	const struct entry_files previous = config->files;
	const struct entry_files files = {.credentials = json_array_get(contents, 0),
	                                  .settings = previous.settings,
	                                  .env_files = json_array_get(contents, 1)};
	struct upstream_config *next;
	const enum status st = upstream_config_reparse(config, &files, &next, reason);

	if (st != ST_OK)
		return st;
	config->rotation.has_kept_value = false;
	take_secrets(config, next, now_ms);
	take_environment(config, next);
	take_user_values(config, next);
	if (config->url != NULL)
		take_http_credentials(config, next);
	if (config->policy != NULL)
		swap_texts(&config->policy->headers, &next->policy->headers);
	config->files = next->files;
	next->files = previous;
	if (!config->rotation.has_kept_value) {
		json_decref(config->rotating_secrets);
		config->rotating_secrets = json_incref(next->rotating_secrets);
	}
	upstream_config_free(next);
	config->rotation.changes |= ROTATED_FILES;
	config->rotation.retry_ms = 0;
	return ST_OK;
}

void rotation_follow_secrets(struct upstream_config *config, int64_t now_ms)
{
	char reason[UPSTREAM_REASON_MAX];
	json_auto_t *in_use = NULL;

	if (has_outdated_secret(config, config->fixed_secrets))
		config->needs_restart = true;
	if (config->needs_restart || !has_outdated_secret(config, config->rotating_secrets))
		return;
	in_use = json_pack("[O, O]", config->files.credentials, config->files.env_files);
	if (rotate(config, in_use, now_ms, reason) != ST_OK)
		upstream_log(config, UPSTREAM_LOG_WARNING,
		             "cannot use a changed secret: %s. Keeping the previous value", reason);
	else if (config->rotation.has_kept_value)
		config->needs_restart = true;
	else
		upstream_log(config, UPSTREAM_LOG_NOTICE, "now uses a changed secret");
}

/* Files that belong together may have been replaced between two reads, as by Kubernetes. */
static bool is_stable(const struct upstream_config *config, const json_t *contents)
{
	char ignored[UPSTREAM_REASON_MAX];
	json_auto_t *again = reread_files(config, ignored);

	return json_equal(contents, again) == 1;
}

static bool changes_names(const struct upstream_config *config, const json_t *contents)
{
	const char *path;
	json_t *variables;

	json_object_foreach (config->files.env_files, path, variables) {
		if (!has_same_names(variables, json_object_get(json_array_get(contents, 1), path)))
			return true;
	}
	return false;
}

/* A new variable can change what is installed or granted, so the entry starts afresh. */
static bool request_restart(struct upstream_config *config, int64_t now_ms)
{
	if (config->rotation.restart_ms == 0)
		config->rotation.restart_ms = now_ms + SETTLE_MS;
	if (now_ms < config->rotation.restart_ms)
		return false;
	config->rotation.restart_ms = now_ms + RESTART_RETRY_MS;
	config->needs_restart = true;
	upstream_log(config, UPSTREAM_LOG_NOTICE, "\"envFile\" has gained or lost a variable");
	return true;
}

bool rotation_check_files(struct upstream_config *config, int64_t now_ms)
{
	struct rotation *rotation = &config->rotation;
	const uint64_t timeouts = path_io_history()->timeouts;
	char problem[UPSTREAM_REASON_MAX] = "";
	json_auto_t *on_disk = NULL;
	json_auto_t *in_use = NULL;

	if (!rotation_has_files(config))
		return false;
	in_use = json_pack("[O, O]", config->files.credentials, config->files.env_files);
	on_disk = reread_files(config, problem);
	rotation->timeouts = (unsigned)(path_io_history()->timeouts - timeouts);
	if (changes_names(config, on_disk))
		return request_restart(config, now_ms);
	rotation->restart_ms = 0;
	if (json_equal(on_disk, rotation->rejected) == 1)
		return false;
	json_decref(rotation->rejected);
	rotation->rejected = NULL;
	if (json_equal(on_disk, in_use) != 1 && is_stable(config, on_disk)) {
		char reason[UPSTREAM_REASON_MAX] = "out of memory";
		const enum status st = rotate(config, on_disk, now_ms, reason);

		if (st == ST_OK)
			upstream_log(config, UPSTREAM_LOG_NOTICE,
			             "reloaded a changed credential file");
		else
			memcpy(problem, reason, sizeof problem);
		if (st == ST_INVALID) {
			rotation->rejected = json_incref(on_disk);
			rotation->has_warned = false;
		}
	}
	if (problem[0] != '\0' && !rotation->has_warned)
		upstream_log(config, UPSTREAM_LOG_WARNING,
		             "cannot reload a credential file: %s. Keeping the previous value "
		             "until the file is corrected",
		             problem);
	rotation->has_warned = problem[0] != '\0';
	return false;
}

void rotation_check_after_rejection(struct upstream_config *config, int64_t now_ms)
{
	if (now_ms < config->rotation.retry_ms)
		return;
	config->rotation.retry_ms = now_ms + REJECTION_INTERVAL_MS;
	(void)rotation_check_files(config, now_ms); /* an HTTP upstream has no envFile */
}
