/* In `url`, `command`, `args` and OAuth endpoints, the user and password of a URL are masked. So is
 * the rest of the string, starting at any of these:
 *
 * - a URL's fragment, or the first value in its query;
 * - the value in NAME=VALUE, or the password in USER:PASSWORD@HOST;
 * - what follows a name that suggests a secret, such as --api-key, --header, -p or Bearer;
 * - a word that looks randomly generated.
 *
 * References such as ${TOKEN} are shown, but their defaults are not.
 *
 * A masked string takes the value in force only if it is unedited and where `show` printed it. When
 * another secret in a URL or an argument is replaced, the old and new values may have only letters,
 * digits and "-._~%+=", and also "/" outside a URL's user and password. A reference can only
 * replace a whole variable, header or argument, because it could expand to further parameters. The
 * same rules hold for every server that uses an input whose default is masked. */
#include "upstream/config/secret_mask.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "lib/base/reference.h"
#include "upstream/auth/secrets.h"
#include "upstream/config/entry_keys.h"
#include "upstream/config/harmless_edit.h"
#include "upstream/config/keys.h"
#include "upstream/config/layout.h"
#include "upstream/config/secret_text.h"
#include "upstream/config/tool_sets.h"

/* The parts of a document around the entries. Only their secrecy and members are used. */
static const struct entry_key secret_key = {.secrecy = SECRECY_SECRET};
static const struct entry_key public_key = {.secrecy = SECRECY_PUBLIC};
static const struct entry_key server_key = {.members = entry_keys};
static const struct entry_key server_names[] = {{0}}; /* stands for a table of every name */

static const struct entry_key input_keys[] = {
    {.name = "id", .secrecy = SECRECY_PUBLIC},
    {.name = "type", .secrecy = SECRECY_PUBLIC},
    {.name = "description", .secrecy = SECRECY_PUBLIC},
    {.name = "default", .secrecy = SECRECY_SECRET},
    {0},
};

static const struct entry_key document_keys[] = {
    {.name = "servers", .members = server_names},
    {.name = "mcpServers", .members = server_names},
    {.name = "context_servers", .members = server_names},
    {.name = "mcp.servers", .members = server_names},
    {.name = "mcp", .members = document_keys},
    {.name = "inputs", .members = input_keys},
    {.name = "$schema", .secrecy = SECRECY_PUBLIC},
    {.name = "allowed", .secrecy = SECRECY_PUBLIC},
    {.name = "excluded", .secrecy = SECRECY_PUBLIC},
    {.name = TOOL_SETS_KEY, .secrecy = SECRECY_PUBLIC},
    {0},
};

static const struct entry_key root_key = {.members = document_keys};

/* --- Masking --------------------------------------------------------------------------------- */

struct masker {
	json_t **secrets; /* receives what is masked, unless it is NULL */
	bool expands;     /* "${NAME}" is a variable in the current entry */
	bool failed;
};

static const struct entry_key *describe_member(const struct entry_key *parent, const char *name)
{
	if (parent->members == server_names)
		return &server_key;
	if (parent->members == document_keys && upstream_config_is_server_list(name, NULL))
		return &public_key;
	return entry_key_find(parent->members, name);
}

static void remember(struct masker *masker, const char *start, size_t len)
{
	char *secret;

	if (masker->secrets == NULL)
		return;
	secret = strndup(start, len);
	if (secret == NULL || !secrets_add(masker->secrets, "secret", secret, false))
		masker->failed = true;
	free(secret);
}

/* An error may quote one secret of several, or a password without its user. */
static void remember_spans(struct masker *masker, const char *text)
{
	struct secret_span span = {.end = text};

	while (masker->secrets != NULL && (span = secret_text_find(span.end)).start != NULL) {
		const char *colon = memchr(span.start, ':', (size_t)(span.end - span.start));

		if (strncasecmp(span.start, "bearer ", 7) == 0 ||
		    strncasecmp(span.start, "basic ", 6) == 0)
			span.end += 1 + strcspn(span.end + 1, " \"'");
		remember(masker, span.start, (size_t)(span.end - span.start));
		if (colon != NULL)
			remember(masker, colon + 1, (size_t)(span.end - colon - 1));
	}
}

static json_t *mask_mixed_text(struct masker *masker, const char *text)
{
	AUTO_BUF masked = buf_with_limit(SIZE_MAX);
	struct secret_span span;

	remember_spans(masker, text);
	while ((span = secret_text_find(text)).start != NULL) {
		buf_printf(&masked, "%.*s" SECRET_MASK, (int)(span.start - text), text);
		remember(masker, span.start, strlen(span.start));
		text = span.is_delimited ? span.end : "";
	}
	buf_printf(&masked, "%s", text);
	return json_string(buf_text(&masked));
}

static json_t *mask_secret(struct masker *masker, json_t *value)
{
	const char *text = json_string_value(value);

	if (text == NULL)
		return json_string(SECRET_MASK);
	if (secret_text_is_common_setting(text) ||
	    (masker->expands && secret_text_has_only_references(text)))
		return json_copy(value);
	remember(masker, text, strlen(text));
	remember_spans(masker, text);
	return json_string(SECRET_MASK);
}

static json_t *mask_value(struct masker *masker, json_t *value, const struct entry_key *key);

/* NOLINTNEXTLINE(misc-no-recursion): the JSON parser limits the depth */
static json_t *mask_array(struct masker *masker, const json_t *array, const struct entry_key *key)
{
	json_t *masked = json_array();
	bool follows_option = false;
	json_t *element;
	size_t i;

	json_array_foreach (array, i, element) {
		const char *text = json_is_string(element) ? json_string_value(element) : "";
		const bool is_value = follows_option && fnmatch("--[a-z]*", text, 0) != 0;

		if (json_array_append_new(
		        masked, mask_value(masker, element, is_value ? &secret_key : key)) != 0)
			masker->failed = true;
		follows_option = secret_text_is_option(text);
	}
	return masked;
}

/* NOLINTNEXTLINE(misc-no-recursion): the JSON parser limits the depth */
static json_t *mask_object(struct masker *masker, json_t *object, const struct entry_key *key)
{
	json_t *masked = json_object();
	const bool expanded = masker->expands;
	const char *name;
	json_t *value;

	if (key == &server_key)
		masker->expands = !json_is_false(json_object_get(object, "expand"));
	json_object_foreach (object, name, value) {
		json_t *member = mask_value(masker, value, describe_member(key, name));
		/* A whole line was pasted as a name, as in {"X-Key: 1234": ""}. */
		const char *pasted = key->members == NULL ? strpbrk(name, "=: ") : NULL;

		if (pasted != NULL) {
			pasted += strspn(pasted, "=: ");
			remember(masker, pasted, strlen(pasted));
		}
		if (json_object_set_new(masked, pasted != NULL ? SECRET_MASK : name, member) != 0)
			masker->failed = true;
	}
	masker->expands = expanded;
	return masked;
}

/* NOLINTNEXTLINE(misc-no-recursion): the JSON parser limits the depth */
static json_t *mask_value(struct masker *masker, json_t *value, const struct entry_key *key)
{
	if (key->secrecy == SECRECY_PUBLIC || json_is_boolean(value) || json_is_null(value))
		return json_deep_copy(value);
	if (json_is_object(value))
		return mask_object(masker, value, key);
	if (json_is_array(value))
		return mask_array(masker, value, key);
	if (key->secrecy != SECRECY_MIXED)
		return mask_secret(masker, value);
	return json_is_string(value) ? mask_mixed_text(masker, json_string_value(value))
	                             : json_copy(value);
}

json_t *secret_mask_document(json_t *document)
{
	struct masker masker = {.expands = true};
	json_auto_t *masked = document == NULL ? NULL : mask_value(&masker, document, &root_key);

	return masker.failed ? NULL : json_incref(masked);
}

bool secret_mask_collect(const json_t *entry, json_t **secrets)
{
	struct masker masker = {.secrets = secrets};
	json_auto_t *copy = json_deep_copy(entry);

	json_decref(mask_value(&masker, copy, &server_key));
	return !masker.failed;
}

/* --- Finding --------------------------------------------------------------------------------- */

/* One place in a document. */
struct place {
	json_t *value;
	const json_t *masked;
	const json_t *stored; /* the value that is exempt there, or NULL */
	const struct entry_key *key;
	const char *name;      /* of the nearest member */
	const char *previous;  /* the preceding element of an array, or "" */
	bool is_in_secret_key; /* such as "env", where every masked value counts */
};

static bool is_own_secret_key(const struct entry_key *key)
{
	return key->name != NULL && key->type != KEY_FOREIGN && key->secrecy == SECRECY_SECRET &&
	       key->members == NULL;
}

/* Masks prefer to hide too much, but a comment or the name of a model is no reason to refuse. */
static bool is_secret(const struct place *place)
{
	const char *text = json_is_string(place->value) ? json_string_value(place->value) : "";

	return place->is_in_secret_key ||
	       secret_text_names_credential(place->name, strlen(place->name)) ||
	       secret_text_judge(place->previous, text) != SECRET_ABSENT;
}

static void find_secrets(const struct place *place, struct buf *path, json_t *found);

/* NOLINTNEXTLINE(misc-no-recursion): the JSON parser limits the depth */
static void find_in_object(const struct place *place, struct buf *path, json_t *found)
{
	const size_t len = path->len;
	struct place member = {.previous = ""};

	json_object_foreach (place->value, member.name, member.value) {
		member.masked = json_object_get(place->masked, member.name);
		member.stored = json_object_get(place->stored, member.name);
		member.key = describe_member(place->key, member.name);
		member.is_in_secret_key = place->is_in_secret_key || is_own_secret_key(member.key);
		buf_printf(path, "%s%.128s", len > 0 ? "." : "",
		           member.masked == NULL ? SECRET_MASK : member.name);
		find_secrets(&member, path, found);
		path->len = len;
	}
}

/* NOLINTNEXTLINE(misc-no-recursion): the JSON parser limits the depth */
static void find_in_array(const struct place *place, struct buf *path, json_t *found)
{
	const size_t len = path->len;
	struct place element = *place;
	size_t i;

	json_array_foreach (place->value, i, element.value) {
		const char *text = json_string_value(element.value);
		const bool has_moved = text != NULL && json_has_str(place->stored, text);

		element.masked = json_array_get(place->masked, i);
		element.stored = has_moved ? element.value : json_array_get(place->stored, i);
		buf_printf(path, "[%zu]", i);
		find_secrets(&element, path, found);
		path->len = len;
		element.previous = text == NULL ? "" : text;
	}
}

/* NOLINTNEXTLINE(misc-no-recursion): the JSON parser limits the depth */
static void find_secrets(const struct place *place, struct buf *path, json_t *found)
{
	if (json_equal(place->value, place->masked) == 1 ||
	    json_equal(place->value, place->stored) == 1)
		return;
	if (json_is_object(place->value))
		find_in_object(place, path, found);
	else if (json_is_array(place->value))
		find_in_array(place, path, found);
	else if (is_secret(place))
		(void)json_array_append_new(found, json_text(buf_text(path)));
}

json_t *secret_mask_find_secrets(json_t *document, const json_t *stored)
{
	json_auto_t *masked = secret_mask_document(document);
	const struct place root = {.value = document,
	                           .masked = masked,
	                           .stored = stored,
	                           .key = &root_key,
	                           .name = "",
	                           .previous = ""};
	AUTO_BUF path = buf_with_limit(SIZE_MAX);
	json_t *found = json_array();

	if (json_is_object(document))
		find_secrets(&root, &path, found);
	return found;
}

/* --- Restoring ------------------------------------------------------------------------------- */

bool secret_mask_occurs(const json_t *value)
{
	return secret_text_may_occur(value, SECRET_MASK);
}

/* Inputs are identified by their "id", and other elements by their position. */
static json_t *find_counterpart(const json_t *array, const json_t *element, size_t index)
{
	const char *id = json_opt_str(element, "id");

	return id != NULL && strcmp(id, SECRET_MASK) != 0 ? json_find(array, "id", id)
	                                                  : json_array_get(array, index);
}

/* NOLINTNEXTLINE(misc-no-recursion): the JSON parser limits the depth */
static json_t *restore_value(json_t *edited, const json_t *current, const json_t *masked)
{
	json_t *restored;
	const char *key;
	json_t *value;
	size_t i;

	if (json_is_string(edited) && current != NULL && json_equal(edited, masked) == 1)
		return json_deep_copy(current);
	restored = json_copy(edited);
	json_object_foreach (edited, key, value)
		(void)json_object_set_new(restored, key,
		                          restore_value(value, json_object_get(current, key),
		                                        json_object_get(masked, key)));
	json_array_foreach (edited, i, value)
		(void)json_array_set_new(restored, i,
		                         restore_value(value, find_counterpart(current, value, i),
		                                       find_counterpart(masked, value, i)));
	return restored;
}

json_t *secret_mask_restore(json_t *edited, json_t *current)
{
	json_auto_t *masked = secret_mask_document(current);

	return restore_value(edited, current, masked);
}

static json_t *get_inputs(const json_t *document)
{
	json_t *inputs = json_object_get(document, "inputs");

	return inputs != NULL ? inputs
	                      : json_object_get(json_object_get(document, "mcp"), "inputs");
}

/* Return whether an entry refers to an input that has a mask, unless `except` also refers to it. */
static bool uses_masked_input(const json_t *inputs, const json_t *entry, const json_t *except)
{
	const json_t *input;
	size_t i;

	json_array_foreach (inputs, i, input) {
		const char *id = json_get_str(input, "id");

		if (secret_mask_occurs(input) && reference_occurs(entry, REFERENCE_INPUT, id) &&
		    !reference_occurs(except, REFERENCE_INPUT, id))
			return true;
	}
	return false;
}

enum status secret_mask_check(json_t *edited, json_t *restored, json_t *current,
                              char reason[UPSTREAM_REASON_MAX])
{
	static const char fix[] =
	    "replace each " SECRET_MASK " with its value or a ${secret:NAME}; "
	    "`erlmcp-admin show --reveal` prints the values";
	const struct edit documents = {current, restored, edited};
	const char *name;
	json_t *entry;

	json_object_foreach (upstream_config_entries(edited), name, entry) {
		const json_t *before = json_object_get(upstream_config_entries(current), name);
		const json_t *after = json_object_get(upstream_config_entries(restored), name);
		const char *changed = harmless_edit_find_violation(documents, name);

		if (!secret_mask_occurs(entry) &&
		    !uses_masked_input(get_inputs(edited), entry, NULL))
			continue;
		if (before != NULL && changed != NULL)
			(void)snprintf(
			    reason, UPSTREAM_REASON_MAX,
			    "upstream \"%.128s\": its \"%.64s\" changes, so it cannot keep "
			    "masked secrets: %s",
			    name, changed, fix);
		else if (secret_mask_occurs(after) ||
		         uses_masked_input(get_inputs(edited), entry, before))
			(void)snprintf(reason, UPSTREAM_REASON_MAX,
			               "upstream \"%.128s\": a mask has no value in force: %s",
			               name, fix);
		else
			continue;
		return ST_INVALID;
	}
	if (!secret_mask_occurs(restored))
		return ST_OK;
	(void)snprintf(reason, UPSTREAM_REASON_MAX, "servers: a mask has no value in force: %s",
	               fix);
	return ST_INVALID;
}
