/* A recorded value is an array of parts. A string is literal text, true stands for the user name,
 * false for the secret that the user has stored, and {"dir": DIR} for the user's file. Parts are
 * concatenated and never expanded again, so neither a name nor a secret can introduce a reference.
 */
#include "upstream/config/user_values.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "mcp/headers.h"
#include "upstream/auth/credentials.h"
#include "upstream/auth/secrets.h"
#include "upstream/config/config.h"
#include "upstream/config/variables.h"
#include "upstream/core/options.h"

enum { PERSONAL_SECRETS_MAX = 4096 };

static const char name_reference[] = "${user:name}";
static const char secret_reference[] = "${user:secret}";
static const char file_reference[] = "${user:file:";

/* --- Configuration --------------------------------------------------------------------------- */

bool user_values_has_reference(const struct upstream_config *config, const json_t *value)
{
	return json_is_string(value) && !json_is_false(json_object_get(config->entry, "expand")) &&
	       variables_find_user_reference(json_string_value(value), NULL) != NULL;
}

/* Return the expansion of len bytes of text as a new JSON string in *ret. */
static enum status expand_part(struct upstream_config *config, const char *text, size_t len,
                               json_t **ret, char *reason)
{
	json_t *part = json_stringn_nocheck(text, len);
	char *expanded = NULL;
	enum status st =
	    part == NULL ? ST_NOMEM
	                 : variables_expand(config, part, "a per-user value", &expanded, reason);

	if (st == ST_OK && (*ret = json_string_nocheck(expanded)) == NULL)
		st = ST_NOMEM;
	json_decref(part);
	free(expanded);
	return st;
}

/* Convert the reference in the len bytes at text to a part. */
static enum status parse_reference(struct upstream_config *config, const char *text, size_t len,
                                   json_t **ret, char *reason)
{
	const size_t prefix = sizeof file_reference - 1;
	json_t *dir = NULL;
	enum status st;

	if (len == sizeof name_reference - 1 && memcmp(text, name_reference, len) == 0) {
		*ret = json_true();
		return ST_OK;
	}
	if (len == sizeof secret_reference - 1 && memcmp(text, secret_reference, len) == 0) {
		config->needs_secret = true;
		*ret = json_false();
		return ST_OK;
	}
	if (len <= prefix + 1 || memcmp(text, file_reference, prefix) != 0)
		return upstream_config_error(reason,
		                             "a per-user variable must be ${user:name}, "
		                             "${user:secret} or ${user:file:DIRECTORY}",
		                             "");
	st = expand_part(config, text + prefix, len - prefix - 1, &dir, reason);
	if (st == ST_OK && (*ret = json_pack("{s:o}", "dir", dir)) == NULL)
		st = ST_NOMEM;
	return st;
}

enum status user_values_add(struct upstream_config *config, const char *name, const json_t *value,
                            char *reason)
{
	const char *text = json_string_value(value);
	json_t *parts = json_array();
	enum status st = ST_OK;

	if (config->user_templates == NULL)
		config->user_templates = json_object();
	if (json_object_set_new(config->user_templates, name, parts) != 0)
		return ST_NOMEM;
	while (st == ST_OK && *text != '\0') {
		size_t len = strlen(text);
		const char *reference = variables_find_user_reference(text, &len);
		json_t *part = NULL;

		if (reference == text) {
			st = parse_reference(config, text, len, &part, reason);
		} else {
			len = reference == NULL ? len : (size_t)(reference - text);
			st = expand_part(config, text, len, &part, reason);
		}
		if (st == ST_OK && json_array_append_new(parts, part) != 0)
			st = ST_NOMEM;
		text += len;
	}
	return st;
}

static enum status read_discovery_value(struct upstream_config *config, const char *name,
                                        const json_t *value, char *reason)
{
	char *text = NULL;
	enum status st;

	if (json_object_get(config->user_templates, name) == NULL)
		return upstream_config_error(reason,
		                             "\"discovery\" can set only the variables or headers "
		                             "that use ${user:...}, not ",
		                             name);
	st = variables_expand(config, value, name, &text, reason);
	if (st == ST_OK && config->url != NULL && !mcp_header_value_is_safe(text))
		st = upstream_config_error(reason,
		                           "invalid value in \"discovery\" for HTTP header ", name);
	if (st == ST_OK &&
	    (!secrets_add(&config->secrets, name, text, false) ||
	     json_object_set_new(config->discovery_values, name, json_string_nocheck(text)) != 0))
		st = ST_NOMEM;
	free(text);
	return st;
}

static bool has_two_authorizations(struct upstream_config *config)
{
	const struct credentials_config *auth =
	    config->url == NULL ? NULL : credentials_config(config->credentials);
	const char *name;
	json_t *parts;

	if (auth == NULL || (auth->token_file == NULL && auth->oauth == NULL))
		return false;
	json_object_foreach (config->user_templates, name, parts) {
		if (strcasecmp(name, "Authorization") == 0)
			return true;
	}
	return false;
}

enum status user_values_finish_config(struct upstream_config *config, char *reason)
{
	json_t *discovery = json_object_get(config->entry, "discovery");
	json_t *common_secrets = config->secrets;
	enum status st = ST_OK;
	const char *name;
	json_t *value;

	if (config->user_templates == NULL && discovery == NULL)
		return ST_OK;
	if (config->user_templates != NULL && config->shared)
		return upstream_config_error(
		    reason,
		    "${user:...} cannot be used when all clients share the upstream; set \"state\" "
		    "to \"user\" or \"session\"",
		    "");
	if (has_two_authorizations(config))
		return upstream_config_error(
		    reason,
		    "a per-user Authorization header cannot be combined with "
		    "\"tokenFile\" or \"oauth\"",
		    "");
	if (discovery != NULL && !json_is_object(discovery))
		return upstream_config_error(reason, "\"discovery\" must be an object", "");
	config->discovery_values = json_object();
	/* Expansion collects secrets in config->secrets, but no user's instance gets these. */
	config->secrets = NULL;
	json_object_foreach (discovery, name, value) {
		if (st == ST_OK)
			st = read_discovery_value(config, name, value, reason);
	}
	config->personal_secrets = config->secrets;
	config->secrets = common_secrets;
	return st == ST_OK && config->discovery_values == NULL ? ST_NOMEM : st;
}

/* --- Values for one user --------------------------------------------------------------------- */

/* Append the name of a user's file. The encoding is one-to-one, and never yields a slash or a name
 * that starts with a dot, such as ".." or the "..data" link of a Kubernetes volume. */
static void append_file_name(struct buf *b, const char *user)
{
	for (const char *at = user; *at != '\0'; at++) {
		const unsigned char c = (unsigned char)*at;

		if ((isascii(c) && isalnum(c)) || strchr("-_@+", c) != NULL ||
		    (c == '.' && at != user))
			buf_u8(b, c);
		else
			buf_printf(b, "%%%02X", c);
	}
}

/* Error details go only to the log, so that clients do not learn where secrets are stored. */
static bool append_secret(struct upstream_config *config, const char *dir, const char *user,
                          json_t **secrets, struct buf *b)
{
	char cause[UPSTREAM_REASON_MAX] = "out of memory";
	enum status st = ST_NOMEM;
	struct buf secret;
	struct buf path;

	buf_init(&path, SIZE_MAX);
	buf_init(&secret, VARIABLE_BYTES_MAX);
	buf_printf(&path, "%s/", dir);
	append_file_name(&path, user);
	if (buf_text(&path) != NULL)
		st = variables_read_file(config, buf_text(&path), &secret, cause);
	if (st == ST_OK && (secret.len == 0 || memchr(secret.base, '\0', secret.len) != NULL)) {
		(void)snprintf(cause, sizeof cause, "%.512s is empty or contains a NUL byte",
		               buf_text(&path));
		st = ST_INVALID;
	}
	if (st == ST_OK && (!secrets_add(secrets, "secret", buf_text(&secret), true) ||
	                    !secrets_merge(&config->personal_secrets, *secrets)))
		st = ST_NOMEM;
	if (st == ST_OK)
		buf_bytes(b, secret.base, secret.len);
	else if (upstream_may_log_output(config))
		upstream_log(config, UPSTREAM_LOG_WARNING, "no secret for a user: %s", cause);
	buf_close(&secret);
	buf_close(&path);
	return st == ST_OK;
}

/* Return whether the user's name could make the value refer to another user's path. A process may
 * use any variable as a path. If the value visibly is a path or URL, the name must not end it
 * either, as in a list of paths or before a query. */
static bool name_escapes_path(const struct upstream_config *config, json_t *parts, const char *user)
{
	bool has_name = false;
	bool is_path = false;
	json_t *part;
	size_t i;

	json_array_foreach (parts, i, part) {
		has_name = has_name || json_is_true(part);
		is_path = is_path ||
		          (json_is_string(part) && strchr(json_string_value(part), '/') != NULL);
	}
	return has_name && (is_path || config->url == NULL) &&
	       (user[0] == '.' || strpbrk(user, is_path ? "/\\:;,?#%&*\" " : "/") != NULL);
}

/* Return the value of one variable or header as a new JSON string, or NULL. */
static json_t *compute_value(struct upstream_config *config, const char *name, const char *user,
                             const char *secret, json_t **secrets, char *reason)
{
	json_t *parts = json_object_get(config->user_templates, name);
	json_t *value = NULL;
	bool found = true;
	json_t *part;
	struct buf b;
	size_t i;

	if (name_escapes_path(config, parts, user)) {
		(void)snprintf(
		    reason, UPSTREAM_REASON_MAX,
		    "access denied: the name of user \"%s\" is not safe in a path, so it "
		    "cannot be used in %.128s. The call did not run; ask an operator for a "
		    "name without a leading dot, slashes or other separators",
		    user, name);
		return NULL;
	}
	buf_init(&b, VARIABLE_BYTES_MAX);
	json_array_foreach (parts, i, part) {
		const char *dir = json_string_value(json_object_get(part, "dir"));

		if (dir != NULL)
			found = found && append_secret(config, dir, user, secrets, &b);
		else if (json_is_false(part))
			buf_printf(&b, "%s", secret);
		else
			buf_printf(&b, "%s", json_is_true(part) ? user : json_string_value(part));
	}
	if (!found)
		(void)snprintf(
		    reason, UPSTREAM_REASON_MAX,
		    "access denied: there is no secret for user \"%s\". The call did not "
		    "run; ask an operator to add the file for %.128s",
		    user, name);
	else if (buf_text(&b) == NULL ||
	         (config->url != NULL && !mcp_header_value_is_safe(buf_text(&b))))
		(void)snprintf(reason, UPSTREAM_REASON_MAX,
		               "access denied: the name or secret of user \"%s\" is not a valid "
		               "value for %.128s%s. The call did not run",
		               user, name,
		               config->url != NULL ? ", which must be one line of ASCII text" : "");
	else
		value = json_string_nocheck(buf_text(&b));
	buf_close(&b);
	return value;
}

/* Users can store any number of secrets in turn. An instance's output is redacted with its own
 * secrets as well, so those that do not fit here still stay out of the log. */
static bool remember_secret(struct upstream_config *config, const char *secret, json_t **secrets)
{
	return secret != NULL && secrets_add(secrets, "secret", secret, true) &&
	       (json_object_size(config->personal_secrets) >= PERSONAL_SECRETS_MAX ||
	        secrets_merge(&config->personal_secrets, *secrets));
}

char *user_values_destination(const struct upstream_config *config)
{
	json_t *command;
	char *text;

	if (config->url != NULL)
		return strdup(config->url);
	/* As written, because variables such as ${workspaceFolder} differ between nodes. */
	command = json_pack("[O, O?]", json_object_get(config->entry, "command"),
	                    json_object_get(config->entry, "args"));
	text = json_dumps(command, JSON_COMPACT);
	json_decref(command);
	return text;
}

json_t *user_values_compute(struct upstream_config *config, const char *user, const char *secret,
                            json_t **secrets, char *reason)
{
	json_t *values = json_object();
	const char *name;
	json_t *parts;

	(void)snprintf(reason, UPSTREAM_REASON_MAX, "%s", status_text(ST_NOMEM));
	if (config->needs_secret && !remember_secret(config, secret, secrets)) {
		json_decref(values);
		return NULL;
	}
	json_object_foreach (config->user_templates, name, parts) {
		if (json_object_set_new(
		        values, name, compute_value(config, name, user, secret, secrets, reason)) !=
		    0) {
			json_decref(values);
			return NULL;
		}
	}
	return values;
}
