/* A variable or header may depend on the caller, whose name and secrets are hostile input. Its text
 * is therefore parsed once, before any user is known, and goes through these steps:
 *
 *   1. user_values_add() splits it into a *template*, a sequence of parts (struct part). Ordinary
 *      variables are expanded now, and become literal text.
 *   2. user_values_finish_config() checks the templates against the rest of the entry, and reads
 *      "discovery", which has their values for an instance that belongs to no user.
 *   3. For a user's call, user_values_compute() concatenates the parts of each template. A missing
 *      file or an unsafe name denies the call. The instance keeps the values, and decides when to
 *      repeat this step. The upstream only keeps the secrets, to redact them.
 *   4. A template with ${user:jwt} is *signed*. Step 3 omits it, because its token expires, and the
 *      transport calls user_values_write_signed() for each request.
 *
 * Invariant: the result of concatenation is never expanded again, so neither a name nor a secret
 * can introduce a reference. Every secret is registered for redaction before it is used.
 *
 * A template is kept as a JSON array, because open transports share it by reference while
 * rotation.c replaces its literal text. That text is a JSON string. The other parts are private to
 * this file, and only new_reference() and part_at() know their encoding.
 *
 * A call is denied in these cases, the last two of which keep a name from traversing a path:
 *
 * - A header's value would not be one line of printable ASCII.
 * - ${user:name} is used in env, and the name contains / or starts with a dot.
 * - ${user:name} is used in a variable or header that has a slash of its own, and the name
 *   starts with a dot or contains a space or any of /\:;,?#%&*". */
#include "upstream/config/user_values.h"

#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "auth/identity/signer.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/reference.h"
#include "lib/base/text.h"
#include "lib/base/user_name.h"
#include "lib/os/path_io.h"
#include "mcp/headers.h"
#include "mcp/server_url.h"
#include "upstream/auth/credentials.h"
#include "upstream/auth/secrets.h"
#include "upstream/config/config.h"
#include "upstream/config/findings.h"
#include "upstream/config/sandbox.h"
#include "upstream/config/unversioned.h"
#include "upstream/config/variables.h"
#include "upstream/core/options.h"

enum { PERSONAL_SECRETS_MAX = 4096 };

enum part_kind {
	PART_LITERAL,
	PART_NAME,   /* ${user:name} */
	PART_JWT,    /* ${user:jwt} */
	PART_SECRET, /* ${user:secret:NAME}, which the user has stored */
	PART_FILE,   /* ${user:file:DIRECTORY} */
};

/* One part of a template. */
struct part {
	enum part_kind kind;
	const char *text; /* the literal text, NAME or DIRECTORY, or else ""; borrowed */
};

/* --- Templates ------------------------------------------------------------------------------- */

static json_t *new_reference(enum part_kind kind, const char *text)
{
	return json_pack("{s:i, s:o}", "kind", (int)kind, "text", json_string_nocheck(text));
}

static struct part part_at(const json_t *parts, size_t index)
{
	const json_t *stored = json_array_get(parts, index);

	if (json_is_string(stored))
		return (struct part){PART_LITERAL, json_string_value(stored)};
	return (struct part){(enum part_kind)json_get_int(stored, "kind"),
	                     json_string_value(json_object_get(stored, "text"))};
}

static size_t count_parts(const json_t *parts, enum part_kind kind)
{
	size_t count = 0;

	for (size_t i = 0; i < json_array_size(parts); i++)
		count += part_at(parts, i).kind == kind;
	return count;
}

/* --- Configuration --------------------------------------------------------------------------- */

/* Find the first ${user:...} in text, which may be NULL, that is not inside another reference. */
static bool find_user_reference(const char *text, struct reference *ret)
{
	REFERENCE_EACH (reference, text) {
		*ret = reference;
		if (reference.kind == REFERENCE_USER)
			return true;
	}
	return false;
}

bool user_values_has_reference(const struct upstream_config *config, const json_t *value)
{
	struct reference reference;

	return !json_is_false(json_object_get(config->entry, "expand")) &&
	       find_user_reference(json_string_value(value), &reference);
}

/* Return a new part for ${user:file:DIRECTORY}. */
static json_t *parse_file_reference(struct upstream_config *config,
                                    const struct reference *reference, struct error_list *errors)
{
	const char *start = reference->name_start + strlen("file:");
	json_auto_t *written = json_stringn_nocheck(start, (size_t)(reference->close - start));
	json_t *part;
	char *dir;

	variables_expand_credential(config, written, "a per-user value", &dir, errors);
	part = new_reference(PART_FILE, dir);
	free(dir);
	return part;
}

/* Convert a ${user:...} to a new part. */
static json_t *parse_reference(struct upstream_config *config, const struct reference *reference,
                               struct error_list *errors)
{
	const char *name = reference->name;
	char secret[33] = "token";
	int end = 0;

	if (strcmp(name, "name") == 0)
		return new_reference(PART_NAME, "");
	if (strcmp(name, "jwt") == 0)
		return new_reference(PART_JWT, "");
	if (text_starts_with(name, "file:") && name[strlen("file:")] != '\0')
		return parse_file_reference(config, reference, errors);
	(void)sscanf(name, "secret%n:%32[A-Za-z0-9_-]%n", &end, secret, &end);
	if (end == 0 || name[end] != '\0') {
		error_add(
		    errors, NULL,
		    "a per-user variable must be ${user:name}, ${user:jwt}, "
		    "${user:secret}, ${user:file:DIRECTORY} or ${user:secret:NAME} with up to 32 "
		    "letters, digits, - or _");
		return json_string(VARIABLE_PLACEHOLDER);
	}
	if (!config->needs_secret)
		config->wanted_secrets = json_pack("{s:{}}", "fields");
	config->needs_secret = true;
	(void)json_object_set_new(json_object_get(config->wanted_secrets, "fields"), secret,
	                          json_object());
	return new_reference(PART_SECRET, secret);
}

/* Return the expansion of len bytes of text as a new part. */
static json_t *expand_part(struct upstream_config *config, const char *text, size_t len,
                           struct error_list *errors)
{
	json_t *part = json_stringn_nocheck(text, len);
	char *expanded;

	variables_expand_for_server(config, part, "a per-user value", &expanded, errors);
	(void)json_string_set_nocheck(part, expanded);
	free(expanded);
	return part;
}

bool user_values_is_signed(const json_t *parts)
{
	return count_parts(parts, PART_JWT) > 0;
}

void user_values_write_signed(const json_t *parts, struct bytes_view token, struct buf *out)
{
	for (size_t i = 0; i < json_array_size(parts); i++) {
		const struct part part = part_at(parts, i);

		if (part.kind == PART_LITERAL)
			buf_printf(out, "%s", part.text);
		else
			buf_bytes(out, token.at, token.len);
	}
}

bool user_values_need_signing(json_t *entry)
{
	return !json_is_false(json_object_get(entry, "expand")) &&
	       reference_occurs(json_object_get(entry, "headers"), REFERENCE_USER, "jwt");
}

bool user_values_hide_tokens(const struct upstream_config *config, json_t **secrets)
{
	const char *name;
	json_t *parts;

	json_object_foreach (config->user_templates, name, parts) {
		if (user_values_is_signed(parts))
			return secrets_add(secrets, "token", IDENTITY_TOKEN_PREFIX, true);
	}
	return true;
}

static void check_signed_header(struct upstream_config *config, const char *name,
                                const json_t *parts, struct error_list *errors)
{
	AUTO_BUF example = buf_with_limit(VARIABLE_BYTES_MAX);
	const size_t n_references = json_array_size(parts) - count_parts(parts, PART_LITERAL);

	user_values_write_signed(parts, text_view(IDENTITY_TOKEN_PREFIX), &example);
	if (config->url == NULL) {
		error_add(errors, NULL,
		          "${user:jwt} expires within minutes, so it works only in the \"headers\" "
		          "of an HTTP upstream");
		error_add_fix(errors, "use ${user:name} in %.200s", name);
	} else if (n_references > 1) {
		error_add(errors, NULL, "${user:jwt} must be the only ${user:...} in its header");
		error_add_fix(errors, "move the others out of %.200s", name);
	} else if (buf_text(&example) == NULL || !mcp_header_value_is_safe(buf_text(&example))) {
		error_add(errors, NULL, "invalid name or value for HTTP header %.200s", name);
	}
	upstream_config_require(errors, user_values_hide_tokens(config, &config->secrets));
}

void user_values_add(struct upstream_config *config, const char *name, const json_t *value,
                     struct error_list *errors)
{
	const char *text = json_string_value(value);
	json_t *parts = json_array();

	if (config->user_templates == NULL)
		config->user_templates = json_object();
	(void)json_object_set_new(config->user_templates, name, parts);
	while (*text != '\0') {
		struct reference reference;
		const char *end =
		    find_user_reference(text, &reference) ? reference.start : strchr(text, '\0');

		if (end == text) {
			(void)json_array_append_new(parts,
			                            parse_reference(config, &reference, errors));
			text = reference.close + 1;
		} else {
			(void)json_array_append_new(
			    parts, expand_part(config, text, (size_t)(end - text), errors));
			text = end;
		}
	}
	if (user_values_is_signed(parts))
		check_signed_header(config, name, parts, errors);
}

static void read_discovery_value(struct upstream_config *config, const char *name,
                                 const json_t *value, struct error_list *errors)
{
	char *text;
	ERRORS_IN_MEMBER(errors, "discovery");
	ERRORS_IN_MEMBER(errors, name);

	if (json_object_get(config->user_templates, name) == NULL) {
		error_add(errors, NULL,
		          "\"discovery\" can set only the variables or headers that use "
		          "${user:...}, not %.200s",
		          name);
		return;
	}
	variables_expand_for_server(config, value, name, &text, errors);
	if (config->url != NULL && !mcp_header_value_is_safe(text))
		error_add(errors, NULL, "invalid value in \"discovery\" for HTTP header %.200s",
		          name);
	upstream_config_require(errors, secrets_add(&config->secrets, name, text, false));
	(void)json_object_set_new(config->discovery_values, name, json_string_nocheck(text));
	free(text);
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

static void read_secret_labels(struct upstream_config *config, struct error_list *errors)
{
	json_t *fields = json_object_get(config->wanted_secrets, "fields");
	json_t *labels = json_object_get(config->entry, "secrets");
	const char *name;
	json_t *field;
	ERRORS_IN_MEMBER(errors, "secrets");

	if (labels != NULL && !json_is_object(labels))
		error_add(errors, NULL, "\"secrets\" must be an object");
	json_object_foreach (labels, name, field) {
		const char *label = NULL;
		const char *url = NULL;
		const char *key;
		json_t *value;

		if (json_object_get(fields, name) == NULL)
			error_add(
			    errors, name,
			    "\"secrets\" can describe only the NAME of a ${user:secret:NAME}, or "
			    "\"token\" for ${user:secret}, not %.200s",
			    name);
		if (json_unpack(field, "{s?s, s?s}", "label", &label, "helpUrl", &url) != 0 ||
		    (url != NULL && url_origin_length(url) == 0))
			error_add(
			    errors, name,
			    "a member of \"secrets\" can have only a \"label\" and an http or "
			    "https \"helpUrl\": correct %.200s",
			    name);
		json_object_foreach (field, key, value) {
			if (strcmp(key, "label") != 0 && strcmp(key, "helpUrl") != 0)
				upstream_config_warn(
				    config, UPSTREAM_LOG_NOTICE, "secrets",
				    "did you mean \"label\" or \"helpUrl\"?",
				    "ignoring unknown key \"%.64s\" in \"secrets\"", key);
		}
	}
	(void)json_object_update(fields, labels);
}

/* Returns false if out of memory. */
static bool finish_wanted_secrets(struct upstream_config *config)
{
	json_t *args = json_object_get(config->entry, "args");
	json_auto_t *words = args == NULL ? json_array() : json_deep_copy(args);
	char *destination = user_values_destination(config);
	char *unversioned = NULL;
	bool ok;

	if (json_array_insert(words, 0, json_object_get(config->entry, "command")) == 0) {
		command_remove_versions(words);
		unversioned = json_dumps(words, JSON_COMPACT);
	}
	ok = json_object_update_new(config->wanted_secrets,
	                            json_pack("{s:s, s:s*}", "destination", destination,
	                                      "unversioned", unversioned)) == 0;
	free(destination);
	free(unversioned);
	return ok;
}

void user_values_finish_config(struct upstream_config *config, struct error_list *errors)
{
	json_t *discovery = json_object_get(config->entry, "discovery");
	json_t *common_secrets = config->secrets;
	const char *name;
	json_t *value;

	if (config->user_templates == NULL && discovery == NULL)
		return;
	if (config->user_templates != NULL && upstream_config_is_shared(config)) {
		error_add(errors, "state",
		          "${user:...} cannot be used when all clients share the upstream");
		error_add_fix(errors, "set \"state\" to \"user\" or \"session\"");
	}
	if (has_two_authorizations(config))
		error_add(errors, "headers",
		          "a per-user Authorization header cannot be combined with \"tokenFile\" "
		          "or \"oauth\"");
	if (discovery != NULL && !json_is_object(discovery))
		error_add(errors, "discovery", "\"discovery\" must be an object");
	if (config->needs_secret && errors->n == 0)
		upstream_config_require(errors, finish_wanted_secrets(config));
	if (config->needs_secret)
		read_secret_labels(config, errors);
	config->discovery_values = json_object();
	/* Expansion collects secrets in config->secrets, but no user's instance gets these. */
	config->secrets = NULL;
	json_object_foreach (discovery, name, value)
		read_discovery_value(config, name, value, errors);
	config->personal_secrets = config->secrets;
	config->secrets = common_secrets;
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

static bool is_listed(const struct buf *names, const char *name)
{
	const char *all = (const char *)names->base;

	for (size_t at = 0; at < names->len; at += strlen(all + at) + 1) {
		if (strcmp(all + at, name) == 0)
			return true;
	}
	return false;
}

static void check_file_names(const struct upstream_config *config, const char *path)
{
	AUTO_BUF names = buf_with_limit(SIZE_MAX);
	char lowercase[NAME_MAX + 1];
	char fix[2 * NAME_MAX];

	if (path == NULL || path_io_list(path, &names) != 0)
		return;
	for (size_t offset = 0; offset < names.len;) {
		const char *name = (const char *)names.base + offset;

		offset += strlen(name) + 1;
		if (user_name_fold(name, lowercase, sizeof lowercase) == name)
			continue;
		/* Keep the %XX escapes in uppercase, as append_file_name() writes them. */
		for (const char *at = name; (at = strchr(at, '%')) != NULL; at++)
			memcpy(lowercase + (at - name), at, strnlen(at, strlen("%XX")));
		if (strcmp(name, lowercase) == 0 || is_listed(&names, lowercase))
			continue;
		(void)snprintf(fix, sizeof fix, "copy it to %s", lowercase);
		upstream_config_warn(
		    config, UPSTREAM_LOG_WARNING, config->url == NULL ? "env" : "headers", fix,
		    "addresses are normally lowercase, so %.150s/%s may not be found", path, name);
	}
}

void user_values_check_files(const struct upstream_config *config)
{
	const char *name;
	json_t *parts;

	json_object_foreach (config->user_templates, name, parts) {
		for (size_t i = 0; i < json_array_size(parts); i++) {
			const struct part part = part_at(parts, i);
			json_auto_t *path = NULL;

			if (part.kind != PART_FILE)
				continue;
			path = upstream_absolute_path(config->file, part.text);
			check_file_names(config, json_string_value(path));
		}
	}
}

/* Error details go only to the log, so that clients do not learn where secrets are stored. */
static bool append_user_file(struct upstream_config *config, const char *dir, const char *user,
                             json_t **secrets, struct buf *b)
{
	char cause[UPSTREAM_REASON_MAX] = "out of memory";
	enum status st = ST_NOMEM;
	AUTO_BUF secret = buf_with_limit(VARIABLE_BYTES_MAX);
	AUTO_BUF path = buf_with_limit(SIZE_MAX);

	buf_printf(&path, "%s/", dir);
	append_file_name(&path, user);
	if (buf_text(&path) != NULL)
		st = variables_read_file(config, buf_text(&path), &secret, cause);
	if (st == ST_OK && secret.len == 0) {
		(void)snprintf(cause, sizeof cause, "%.512s is empty", buf_text(&path));
		st = ST_INVALID;
	}
	if (st == ST_OK && !secrets_add(secrets, "secret", buf_text(&secret), true))
		st = ST_NOMEM;
	if (st == ST_OK)
		secrets_merge(&config->personal_secrets, *secrets);
	if (st == ST_OK)
		buf_bytes(b, secret.base, secret.len);
	else if (upstream_may_log_output(config))
		upstream_log(config, UPSTREAM_LOG_WARNING, "no secret for a user: %s", cause);
	return st == ST_OK;
}

/* Return whether the user's name could make the value refer to another user's path. A process may
 * use any variable as a path. If the value visibly is a path or URL, the name must not contain
 * any other separator either, such as the : of a list of paths or the ? of a query. */
static bool name_escapes_path(const struct upstream_config *config, json_t *parts, const char *user)
{
	bool is_path = false;

	for (size_t i = 0; i < json_array_size(parts); i++) {
		const struct part part = part_at(parts, i);

		if (part.kind == PART_LITERAL && strchr(part.text, '/') != NULL)
			is_path = true;
	}
	if (count_parts(parts, PART_NAME) == 0 || (!is_path && config->url != NULL))
		return false;
	return user[0] == '.' || strpbrk(user, is_path ? "/\\:;,?#%&*\" " : "/") != NULL;
}

/* Return a new string for a header that has only the name. MCP encodes only whole values. */
static json_t *encode_name(const char *user)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	mcp_header_append_value(&text, user);
	return json_string(buf_text(&text));
}

/* Return the value of any part but a file or a token. stored is {NAME: VALUE}, and has every secret
 * that the upstream wants. */
static const char *value_of_part(struct part part, const char *user, const json_t *stored)
{
	if (part.kind == PART_SECRET)
		return json_string_value(json_object_get(stored, part.text));
	return part.kind == PART_NAME ? user : part.text;
}

/* Return the value of one variable or header as a new JSON string, or NULL. */
static json_t *compute_value(struct upstream_config *config, const char *name, const char *user,
                             const json_t *stored, json_t **secrets, char *reason)
{
	json_t *parts = json_object_get(config->user_templates, name);
	const uint64_t timeouts = path_io_history()->timeouts;
	json_t *value = NULL;
	bool found = true;
	AUTO_BUF b = buf_with_limit(VARIABLE_BYTES_MAX);

	if (config->url != NULL && json_array_size(parts) == 1 &&
	    part_at(parts, 0).kind == PART_NAME)
		return encode_name(user);
	if (name_escapes_path(config, parts, user)) {
		(void)snprintf(
		    reason, UPSTREAM_REASON_MAX,
		    "access denied: the name of user \"%s\" is not safe in a path, so it "
		    "cannot be used in %.128s; ask an operator for a "
		    "name without a leading dot, slashes or other separators",
		    user, name);
		return NULL;
	}
	for (size_t i = 0; found && i < json_array_size(parts); i++) {
		const struct part part = part_at(parts, i);

		if (part.kind == PART_FILE)
			found = append_user_file(config, part.text, user, secrets, &b);
		else
			buf_printf(&b, "%s", value_of_part(part, user, stored));
	}
	if (path_io_history()->timeouts != timeouts)
		(void)snprintf(reason, UPSTREAM_REASON_MAX,
		               "cannot read the secret of user \"%s\": %s; retry later", user,
		               PATH_IO_NOT_RESPONDING);
	else if (!found)
		(void)snprintf(reason, UPSTREAM_REASON_MAX,
		               "access denied: there is no secret for user \"%s\"; ask an operator "
		               "to add the file for %.128s",
		               user, name);
	else if (buf_text(&b) == NULL ||
	         (config->url != NULL && !mcp_header_value_is_safe(buf_text(&b))))
		(void)snprintf(reason, UPSTREAM_REASON_MAX,
		               "access denied: the name or secret of user \"%s\" is not a valid "
		               "value for %.128s%s",
		               user, name,
		               config->url != NULL ? ", which must be one line of ASCII text" : "");
	else
		value = json_string_nocheck(buf_text(&b));
	return value;
}

/* Users can store any number of secrets in turn. An instance's output is redacted with its own
 * secrets as well, so those that do not fit here still stay out of the log. */
static bool remember_secret(struct upstream_config *config, const char *secret, json_t **secrets)
{
	if (secret == NULL || !secrets_add(secrets, "secret", secret, true))
		return false;
	if (json_object_size(config->personal_secrets) < PERSONAL_SECRETS_MAX)
		secrets_merge(&config->personal_secrets, *secrets);
	return true;
}

char *user_values_destination(const struct upstream_config *config)
{
	json_auto_t *command = NULL;

	if (config->url != NULL)
		return xstrdup(config->url);
	/* As written, because variables such as ${workspaceFolder} differ between nodes. */
	command = json_pack("[O, O?]", json_object_get(config->entry, "command"),
	                    json_object_get(config->entry, "args"));
	return json_dumps(command, JSON_COMPACT);
}

json_t *user_values_compute(struct upstream_config *config, const char *user,
                            const char *stored_json, json_t **secrets, char *reason)
{
	json_auto_t *stored = config->needs_secret ? json_loads(stored_json, 0, NULL) : NULL;
	json_t *values = json_object();
	bool ok = true;
	const char *name;
	json_t *unused;
	json_t *parts;

	(void)snprintf(reason, UPSTREAM_REASON_MAX, "%s", status_text(ST_NOMEM));
	json_object_foreach (json_object_get(config->wanted_secrets, "fields"), name, unused)
		ok = ok && remember_secret(config, json_opt_str(stored, name), secrets);
	json_object_foreach (config->user_templates, name, parts) {
		if (user_values_is_signed(parts))
			ok = ok && user_values_hide_tokens(config, secrets);
		else
			ok = ok && json_object_set_new(values, name,
			                               compute_value(config, name, user, stored,
			                                             secrets, reason)) == 0;
	}
	if (!ok)
		json_decref(values);
	return ok ? values : NULL;
}
