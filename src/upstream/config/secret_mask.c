#include "upstream/config/secret_mask.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "upstream/auth/secrets.h"
#include "upstream/config/keys.h"
#include "upstream/config/layout.h"
#include "upstream/config/secret_text.h"
#include "upstream/config/tool_sets.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

/* What a value is. The elements of an array have the role of the array. */
enum role {
	ROLE_SECRET,
	ROLE_PUBLIC,
	ROLE_MIXED, /* a URL or command line */
	ROLE_DOCUMENT,
	ROLE_ENTRIES,
	ROLE_ENTRY,
	ROLE_OAUTH,
	ROLE_POLICY,
	ROLE_INPUT,
};

/* The roles of an object's members. Any other member is a secret. */
static const struct {
	enum role parent;
	enum role role;
	const char *keys; /* a pattern */
} member_roles[] = {
    {ROLE_DOCUMENT, ROLE_ENTRIES, "@(servers|mcpServers|context_servers|mcp.servers)"},
    {ROLE_DOCUMENT, ROLE_DOCUMENT, "mcp"},
    {ROLE_DOCUMENT, ROLE_INPUT, "inputs"},
    {ROLE_DOCUMENT, ROLE_PUBLIC, "@($schema|allowed|excluded|" TOOL_SETS_KEY ")"},
    {ROLE_INPUT, ROLE_PUBLIC, "@(id|type|description)"},
    {ROLE_ENTRIES, ROLE_ENTRY, "*"},
    {ROLE_ENTRY, ROLE_MIXED, "@(command|args|url|serverUrl|httpUrl|transport|transportType)"},
    {ROLE_ENTRY, ROLE_OAUTH, "oauth"},
    {ROLE_ENTRY, ROLE_PUBLIC,
     "@(title|description|instructions|secrets|cwd|sandbox|type|forwardHeaders|prefix|state|"
     "@(env|token|clientCert|clientKey)File|timeout|idleTimeout|startupWait|memory|maxProcesses|"
     "readOnly|prompts|resources|tools|*Tools|alwaysAllow|autoApprove)"},
    {ROLE_ENTRY, ROLE_PUBLIC, "@(pins|trustHints)"},
    {ROLE_MIXED, ROLE_MIXED, "@(path|args)"}, /* Zed's "command" is an object */
    {ROLE_OAUTH, ROLE_MIXED, "@(issuer|*Url|resource|audience)"},
    {ROLE_OAUTH, ROLE_PUBLIC, "@(clientId|authMethod|scope|scopes)"},
    {ROLE_ENTRY, ROLE_POLICY, "policy"},
    {ROLE_POLICY, ROLE_MIXED, "url"},
    {ROLE_POLICY, ROLE_PUBLIC, "@(timeout|results)"},
};

/* --- Masking --------------------------------------------------------------------------------- */

struct masker {
	json_t **secrets; /* receives what is masked, unless it is NULL */
	bool expands;     /* "${NAME}" is a variable in the current entry */
	bool failed;
};

static enum role member_role(enum role parent, const char *key)
{
	for (size_t i = 0; i < COUNT(member_roles); i++) {
		if (member_roles[i].parent == parent &&
		    fnmatch(member_roles[i].keys, key, FNM_EXTMATCH) == 0)
			return member_roles[i].role;
	}
	return parent == ROLE_DOCUMENT && upstream_config_is_server_list(key, NULL) ? ROLE_PUBLIC
	                                                                            : ROLE_SECRET;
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

static bool is_common_setting(const char *text)
{
	return strlen(text) <= strlen("development") &&
	       fnmatch("@(|[01]|true|false|yes|no|on|off|trace|debug|info|warn|warning|error|"
	               "production|development|stdio)",
	               text, FNM_EXTMATCH | FNM_CASEFOLD) == 0;
}

static json_t *mask_secret(struct masker *masker, json_t *value)
{
	const char *text = json_string_value(value);

	if (text == NULL)
		return json_string(SECRET_MASK);
	if (is_common_setting(text) || (masker->expands && secret_text_has_only_references(text)))
		return json_copy(value);
	remember(masker, text, strlen(text));
	remember_spans(masker, text);
	return json_string(SECRET_MASK);
}

static json_t *mask_value(struct masker *masker, json_t *value, enum role role);

/* NOLINTNEXTLINE(misc-no-recursion): the JSON parser limits the depth */
static json_t *mask_array(struct masker *masker, const json_t *array, enum role role)
{
	json_t *masked = json_array();
	bool follows_option = false;
	json_t *element;
	size_t i;

	json_array_foreach (array, i, element) {
		const char *text = json_is_string(element) ? json_string_value(element) : "";
		const bool is_secret = follows_option && fnmatch("--[a-z]*", text, 0) != 0;

		if (json_array_append_new(
		        masked, mask_value(masker, element, is_secret ? ROLE_SECRET : role)) != 0)
			masker->failed = true;
		follows_option = secret_text_is_option(text);
	}
	return masked;
}

/* NOLINTNEXTLINE(misc-no-recursion): the JSON parser limits the depth */
static json_t *mask_object(struct masker *masker, json_t *object, enum role role)
{
	json_t *masked = json_object();
	const bool expanded = masker->expands;
	const char *key;
	json_t *value;

	if (role == ROLE_ENTRY)
		masker->expands = !json_is_false(json_object_get(object, "expand"));
	json_object_foreach (object, key, value) {
		json_t *member = mask_value(masker, value, member_role(role, key));
		/* A whole line was pasted as a name, as in {"X-Key: 1234": ""}. */
		const char *pasted = role == ROLE_SECRET ? strpbrk(key, "=: ") : NULL;

		if (pasted != NULL) {
			pasted += strspn(pasted, "=: ");
			remember(masker, pasted, strlen(pasted));
		}
		if (json_object_set_new(masked, pasted != NULL ? SECRET_MASK : key, member) != 0)
			masker->failed = true;
	}
	masker->expands = expanded;
	return masked;
}

/* NOLINTNEXTLINE(misc-no-recursion): the JSON parser limits the depth */
static json_t *mask_value(struct masker *masker, json_t *value, enum role role)
{
	if (role == ROLE_PUBLIC || json_is_boolean(value) || json_is_null(value))
		return json_deep_copy(value);
	if (json_is_object(value))
		return mask_object(masker, value, role);
	if (json_is_array(value))
		return mask_array(masker, value, role);
	if (role != ROLE_MIXED)
		return mask_secret(masker, value);
	return json_is_string(value) ? mask_mixed_text(masker, json_string_value(value))
	                             : json_copy(value);
}

json_t *secret_mask_document(json_t *document)
{
	struct masker masker = {.expands = true};
	json_auto_t *masked =
	    document == NULL ? NULL : mask_value(&masker, document, ROLE_DOCUMENT);

	return masker.failed ? NULL : json_incref(masked);
}

bool secret_mask_collect(const json_t *entry, json_t **secrets)
{
	struct masker masker = {.secrets = secrets};
	json_auto_t *copy = json_deep_copy(entry);

	json_decref(mask_value(&masker, copy, ROLE_ENTRY));
	return !masker.failed && (copy != NULL || entry == NULL);
}

/* --- Restoring ------------------------------------------------------------------------------- */

static bool may_contain(const json_t *value, const char *wanted)
{
	char *text = json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY);
	const bool found = text == NULL ? value != NULL : strstr(text, wanted) != NULL;

	free(text);
	return found;
}

bool secret_mask_occurs(const json_t *value)
{
	return may_contain(value, SECRET_MASK);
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
	json_auto_t *restored = NULL;
	const char *key;
	json_t *value;
	size_t i;

	if (json_is_string(edited) && current != NULL && json_equal(edited, masked) == 1)
		return json_deep_copy(current);
	restored = json_copy(edited);
	json_object_foreach (edited, key, value) {
		if (json_object_set_new(restored, key,
		                        restore_value(value, json_object_get(current, key),
		                                      json_object_get(masked, key))) != 0)
			return NULL;
	}
	json_array_foreach (edited, i, value) {
		if (json_array_set_new(restored, i,
		                       restore_value(value, find_counterpart(current, value, i),
		                                     find_counterpart(masked, value, i))) != 0)
			return NULL;
	}
	return json_incref(restored);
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

static bool is_same(const json_t *one, const json_t *other)
{
	return one == other || json_equal(one, other) == 1;
}

/* Return whether a masked header of "policy", or an input, would go to another policy engine. */
static bool redirects_policy_secret(const json_t *before, const json_t *after, bool inputs_changed)
{
	const json_t *old_policy = json_object_get(before, "policy");
	const json_t *old_url = json_object_get(old_policy, "url");
	const json_t *policy = json_object_get(after, "policy");
	const json_t *headers = json_object_get(policy, "headers");

	/* An earlier edit may have named the engine, while it received no secrets. */
	if (may_contain(headers, "${input:") &&
	    !is_same(json_object_get(old_policy, "headers"), headers))
		return true;
	return policy != NULL && (headers != NULL || may_contain(policy, "${input:")) &&
	       (!is_same(old_url, json_object_get(policy, "url")) ||
	        (inputs_changed && may_contain(old_url, "${input:")));
}

/* Return a key that decides who receives the secrets of an entry and has changed, or NULL. */
static const char *find_changed_recipient(const json_t *before, const json_t *after,
                                          bool inputs_changed)
{
	static const struct {
		const char *key;
		bool is_in_oauth;
	} recipients[] = {
	    {"url", false},
	    {"serverUrl", false},
	    {"httpUrl", false},
	    {"command", false},
	    {"args", false},
	    {"expand", false},
	    {"issuer", true},
	    {"tokenUrl", true},
	    {"authorizationUrl", true},
	    {"registrationUrl", true},
	    {"revocationUrl", true},
	};

	for (size_t i = 0; i < COUNT(recipients); i++) {
		const bool is_in_oauth = recipients[i].is_in_oauth;
		const char *key = recipients[i].key;
		const json_t *old =
		    json_object_get(is_in_oauth ? json_object_get(before, "oauth") : before, key);
		const json_t *proposed =
		    json_object_get(is_in_oauth ? json_object_get(after, "oauth") : after, key);

		if (!is_same(old, proposed) || (inputs_changed && may_contain(old, "${input:")))
			return key;
	}
	return redirects_policy_secret(before, after, inputs_changed) ? "policy" : NULL;
}

/* Return whether an entry refers to an input that has a mask, unless `except` also refers to it. */
static bool uses_masked_input(const json_t *inputs, const json_t *entry, const json_t *except)
{
	const json_t *input;
	size_t i;

	json_array_foreach (inputs, i, input) {
		char reference[128];

		(void)snprintf(reference, sizeof reference, "${input:%s",
		               json_get_str(input, "id"));
		if (secret_mask_occurs(input) && may_contain(entry, reference) &&
		    !may_contain(except, reference))
			return true;
	}
	return false;
}

enum status secret_mask_check(json_t *edited, json_t *restored, json_t *current,
                              char reason[UPSTREAM_REASON_MAX])
{
	static const char fix[] = "replace each " SECRET_MASK " with its value or a ${VARIABLE}";
	const bool inputs_changed = !is_same(get_inputs(current), get_inputs(restored));
	const char *name;
	json_t *entry;

	json_object_foreach (upstream_config_entries(edited), name, entry) {
		const json_t *before = json_object_get(upstream_config_entries(current), name);
		const json_t *after = json_object_get(upstream_config_entries(restored), name);
		const char *changed = find_changed_recipient(before, after, inputs_changed);

		if (!secret_mask_occurs(entry) &&
		    !uses_masked_input(get_inputs(edited), entry, NULL))
			continue;
		if (before != NULL && changed != NULL)
			(void)snprintf(reason, UPSTREAM_REASON_MAX,
			               "upstream \"%.128s\": its \"%s\" changes, so it cannot keep "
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
