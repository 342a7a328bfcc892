#include "gateway/access/rules.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/evp.h>

#include "auth/identity/allow_list.h"
#include "auth/identity/caller.h"
#include "gateway/access/rule_fit.h"
#include "lib/base/json_text.h"
#include "lib/base/patterns.h"
#include "lib/base/spelling.h"
#include "lib/base/text.h"
#include "mcp/ambiguity.h"
#include "mcp/list_hash.h"
#include "mcp/schema.h"
#include "mcp/schema_analysis.h"
#include "mcp/schema_lint.h"

/* After ineffective rules have taken this much work, a decision tries no further rules. */
enum { INEFFECTIVE_WORK_MAX = 4 * RULE_FIT_WORK_MAX };

#define INEFFECTIVE_TEXT                                                                         \
	"the rule constrains other arguments or types than this tool has, so it does not grant " \
	"the tool with any arguments until an operator corrects it"

enum { VIOLATIONS_TEXT_MAX = 1024 }; /* a denial that is this long names no further constraints */

_Static_assert((int)AMBIGUITY_REASON_MAX <= (int)SCHEMA_REASON_MAX, "one buffer holds either");

enum rule_key {
	KEY_NAME,
	KEY_USERS,
	KEY_GROUPS,
	KEY_SCOPES,
	KEY_ANONYMOUS,
	KEY_TOKEN,
	KEY_UPSTREAMS,
	KEY_TOOLS,
	KEY_PROMPTS,
	KEY_RESOURCES,
	KEY_OPERATOR,
	KEY_ARGUMENTS,
	RULE_KEYS
};

static const struct {
	const char *name;
	enum { TYPE_TEXT, TYPE_FLAG, TYPE_NAMES, TYPE_PATTERNS, TYPE_SCHEMA } type;
} rule_keys[RULE_KEYS] = {
    [KEY_NAME] = {"name", TYPE_TEXT},
    [KEY_USERS] = {"users", TYPE_PATTERNS},
    [KEY_GROUPS] = {"groups", TYPE_NAMES},
    [KEY_SCOPES] = {"scopes", TYPE_NAMES},
    [KEY_ANONYMOUS] = {"anonymous", TYPE_FLAG},
    [KEY_TOKEN] = {"token", TYPE_FLAG},
    [KEY_UPSTREAMS] = {"upstreams", TYPE_PATTERNS},
    [KEY_TOOLS] = {"tools", TYPE_PATTERNS},
    [KEY_PROMPTS] = {"prompts", TYPE_PATTERNS},
    [KEY_RESOURCES] = {"resources", TYPE_PATTERNS},
    [KEY_OPERATOR] = {"operator", TYPE_FLAG},
    [KEY_ARGUMENTS] = {"arguments", TYPE_SCHEMA},
};

struct rule {
	const json_t *values[RULE_KEYS]; /* borrowed from the file; NULL if absent or false */
	const json_t *local_groups;      /* the file's top-level "groups", or NULL */
	json_t *arguments;               /* the schema in the file, or NULL */
	struct schema *schema;           /* compiled from it; owned */
	uint64_t names_hash;             /* of the patterns for tools, prompts and resources */
};

struct access_rules {
	json_t *file;
	uint8_t digest[ACCESS_DIGEST_BYTES];
	struct rule *parsed; /* owned; NULL in a selection, whose rules are all for its caller */
	size_t n;
	const struct rule *rules[];
};

static size_t size_with_rules(size_t n)
{
	return sizeof(struct access_rules) + n * sizeof(struct rule *);
}

/* --- Parsing --------------------------------------------------------------------------------- */

/* Format an error message. Returns false. */
__attribute__((format(printf, 2, 3))) static bool invalid(char error[ACCESS_ERROR_MAX],
                                                          const char *format, ...)
{
	va_list args;

	va_start(args, format);
	(void)vsnprintf(error, ACCESS_ERROR_MAX, format, args);
	va_end(args);
	return false;
}

static const char *key_name(size_t key)
{
	return rule_keys[key].name;
}

static bool is_text(const json_t *value)
{
	const size_t len = json_string_length(value);

	return len > 0 && len <= ACCESS_PATTERN_MAX && strlen(json_string_value(value)) == len;
}

static bool check_list(enum rule_key key, const json_t *list, char error[ACCESS_ERROR_MAX])
{
	const json_t *item;
	size_t i;

	if (!json_is_array(list))
		return invalid(error, "\"%s\" must be an array of strings", key_name(key));
	if (key == KEY_SCOPES && json_array_size(list) == 0)
		return invalid(error, "\"scopes\" is empty: list a scope, or remove the key");
	json_array_foreach (list, i, item) {
		const char *text = json_string_value(item);

		if (!is_text(item))
			return invalid(error,
			               "item %zu of \"%s\" must be a string of 1 to %d bytes",
			               i + 1, key_name(key), ACCESS_PATTERN_MAX);
		if (rule_keys[key].type == TYPE_NAMES &&
		    (text[0] == '!' || strchr(text, '*') != NULL))
			return invalid(
			    error,
			    "\"%s\" takes exact names, not the pattern \"%.64s\". To match "
			    "every user, write \"users\": [\"*\"]",
			    key_name(key), text);
		if (rule_keys[key].type == TYPE_PATTERNS && !pattern_is_complete(text))
			return invalid(
			    error,
			    "\"%.64s\" in \"%s\" is not a complete pattern: escape a literal "
			    "!, [ or \\ with a backslash",
			    text, key_name(key));
	}
	return true;
}

static bool parse_member(struct rule *rule, const char *name, const json_t *value,
                         char error[ACCESS_ERROR_MAX])
{
	enum rule_key key = 0;
	const char *nearest;

	while (key < RULE_KEYS && strcmp(key_name(key), name) != 0)
		key++;
	if (key == RULE_KEYS) {
		nearest = spelling_nearest(name, key_name, RULE_KEYS);
		if (nearest != NULL)
			return invalid(error, "unknown key \"%.64s\": did you mean \"%s\"?", name,
			               nearest);
		return invalid(
		    error,
		    "unknown key \"%.64s\": expected name, users, groups, scopes, "
		    "anonymous, token, upstreams, tools, arguments, prompts, resources or operator",
		    name);
	}
	rule->values[key] = json_is_false(value) ? NULL : value;
	if (rule_keys[key].type == TYPE_SCHEMA)
		return json_is_object(value) ||
		       invalid(error,
		               "\"%s\" must be a JSON Schema of the form {\"properties\": {...}, "
		               "\"required\": [...]}",
		               name);
	if (rule_keys[key].type == TYPE_FLAG)
		return json_is_boolean(value) ||
		       invalid(error, "\"%s\" must be true or false", name);
	if (rule_keys[key].type == TYPE_TEXT)
		return is_text(value) || invalid(error, "\"%s\" must be a string of 1 to %d bytes",
		                                 name, ACCESS_PATTERN_MAX);
	return check_list(key, value, error);
}

static bool has_any(const struct rule *rule, enum rule_key first, enum rule_key last)
{
	for (enum rule_key key = first; key <= last; key++) {
		if (rule->values[key] != NULL)
			return true;
	}
	return false;
}

static bool compile_arguments(struct rule *rule, char error[ACCESS_ERROR_MAX])
{
	const json_t *tools = rule->values[KEY_TOOLS];
	char reason[SCHEMA_REASON_MAX];

	if (tools == NULL)
		return invalid(error,
		               "\"arguments\" needs \"tools\": list the tools that take them");
	if (has_any(rule, KEY_PROMPTS, KEY_OPERATOR))
		return invalid(error, "\"arguments\" restricts only tools: move \"prompts\", "
		                      "\"resources\" and \"operator\" to a rule of their own");
	for (size_t i = 0; i < json_array_size(tools); i++) {
		if (text_starts_with(json_string_value(json_array_get(tools, i)), "erlmcp_") &&
		    patterns_match(rule->values[KEY_UPSTREAMS], ACCESS_OWN_PROVIDERS))
			return invalid(error,
			               "\"arguments\" cannot restrict erlmcp_* tools, which the "
			               "operator role grants: remove them from \"tools\"");
	}
	if (!schema_lint(rule->arguments, NULL, reason) ||
	    schema_new_strict(rule->arguments, &rule->schema, reason) != ST_OK)
		return invalid(error, "\"arguments\": %s", reason);
	return true;
}

static bool parse_rule(struct rule *rule, json_t *object, char error[ACCESS_ERROR_MAX])
{
	const char *name;
	json_t *value;

	if (!json_is_object(object))
		return invalid(error, "must be an object");
	json_object_foreach (object, name, value) {
		if (!parse_member(rule, name, value, error))
			return false;
	}
	if (!has_any(rule, KEY_USERS, KEY_TOKEN))
		return invalid(error, "applies to nobody: add \"users\", \"groups\", \"scopes\", "
		                      "\"anonymous\" or \"token\"");
	if (rule->values[KEY_SCOPES] != NULL && has_any(rule, KEY_ANONYMOUS, KEY_TOKEN))
		return invalid(error, "anonymous callers and the shared token have no \"scopes\": "
		                      "give them a rule of their own");
	if (rule->values[KEY_UPSTREAMS] == NULL &&
	    (rule->values[KEY_OPERATOR] == NULL || has_any(rule, KEY_TOOLS, KEY_RESOURCES)))
		return invalid(
		    error, "\"upstreams\" is missing: list upstream names, \"" ACCESS_OWN_PROVIDERS
		           "\" for the node's own tools, or \"*\" for all");
	for (enum rule_key key = KEY_TOOLS; key <= KEY_RESOURCES; key++)
		rule->names_hash = list_hash_json(rule->names_hash, rule->values[key]);
	rule->arguments = json_object_get(object, "arguments");
	return rule->arguments == NULL || compile_arguments(rule, error);
}

static bool check_groups(json_t *groups, char error[ACCESS_ERROR_MAX])
{
	char problem[ACCESS_ERROR_MAX];
	const char *name;
	json_t *members;

	if (groups != NULL && !json_is_object(groups))
		return invalid(
		    error, "\"groups\" must be an object of the form {\"GROUP\": [\"USER\", ...]}");
	json_object_foreach (groups, name, members) {
		if (!check_list(KEY_USERS, members, problem))
			return invalid(error, "group \"%.64s\": %s", name, problem);
	}
	return true;
}

static bool check_top_level(json_t *file, char error[ACCESS_ERROR_MAX])
{
	const json_t *list = json_object_get(file, "rules");
	const char *name;
	json_t *value;

	json_object_foreach (file, name, value) {
		if (strcmp(name, "rules") != 0 && strcmp(name, "groups") != 0 &&
		    strcmp(name, "signIn") != 0)
			return invalid(error,
			               "unknown top-level key \"%.64s\": expected \"rules\", "
			               "\"groups\" or \"signIn\"",
			               name);
		if (strcmp(name, "signIn") == 0 && !allow_list_is_valid(value))
			return invalid(error,
			               "\"signIn\" must be an array of \"domain:NAME\", "
			               "\"group:NAME\" and \"user:NAME\", without wildcards");
	}
	if (!json_is_array(list))
		return invalid(error, "expected an object of the form {\"rules\": [...]}");
	return json_array_size(list) <= ACCESS_RULES_MAX ||
	       invalid(error, "more than %d rules: combine users into groups", ACCESS_RULES_MAX);
}

static bool compute_digest(struct access_rules *rules)
{
	char *text = json_dumps(rules->file, JSON_COMPACT | JSON_SORT_KEYS);
	const bool ok = text != NULL && EVP_Digest(text, strlen(text), rules->digest, NULL,
	                                           EVP_sha256(), NULL) == 1;
	json_free_t release;

	json_get_alloc_funcs(NULL, &release);
	if (text != NULL)
		release(text);
	return ok;
}

enum status access_rules_parse(json_t *file, struct access_rules **ret,
                               char error[ACCESS_ERROR_MAX])
{
	const json_t *list = json_object_get(file, "rules");
	char problem[ACCESS_ERROR_MAX];
	struct access_rules *rules;

	if (!check_top_level(file, error) || !check_groups(json_object_get(file, "groups"), error))
		return ST_INVALID;
	(void)invalid(error, "out of memory");
	rules = calloc(1, size_with_rules(json_array_size(list)));
	if (rules == NULL)
		return ST_NOMEM;
	rules->file = json_incref(file);
	rules->parsed = calloc(json_array_size(list) + 1, sizeof *rules->parsed);
	for (; rules->parsed != NULL && rules->n < json_array_size(list); rules->n++) {
		struct rule *rule = &rules->parsed[rules->n];

		rules->rules[rules->n] = rule;
		rule->local_groups = json_object_get(file, "groups");
		if (parse_rule(rule, json_array_get(list, rules->n), problem))
			continue;
		(void)invalid(error, "rule %zu: %s", rules->n + 1, problem);
		access_rules_free(rules);
		return ST_INVALID;
	}
	if (rules->parsed == NULL || !compute_digest(rules)) {
		access_rules_free(rules);
		return ST_NOMEM;
	}
	*ret = rules;
	return ST_OK;
}

void access_rules_free(struct access_rules *rules)
{
	if (rules == NULL)
		return;
	for (size_t i = 0; rules->parsed != NULL && i < rules->n; i++)
		schema_free(rules->parsed[i].schema);
	free(rules->parsed);
	json_decref(rules->file);
	free(rules);
}

const uint8_t *access_rules_digest(const struct access_rules *rules)
{
	return rules->digest;
}

const json_t *access_rules_document(const struct access_rules *rules)
{
	return rules->file;
}

/* --- Decisions ------------------------------------------------------------------------------- */

/* The first test that a rule fails, in the order of the tests. */
enum verdict { OTHER_CALLER, MISSING_SCOPE, OTHER_UPSTREAM, OTHER_KIND, OTHER_NAME, GRANTED };

/* Return how many strings of wanted are in held. */
static size_t count_held(const json_t *wanted, const json_t *held)
{
	const size_t n_wanted = json_array_size(wanted);
	const size_t n_held = json_array_size(held);
	size_t count = 0;

	for (size_t i = 0; i < n_wanted; i++) {
		const json_t *item = json_array_get(wanted, i);
		size_t k = 0;

		while (k < n_held && json_equal(item, json_array_get(held, k)) != 1)
			k++;
		count += k < n_held;
	}
	return count;
}

static bool has_inclusion(const json_t *patterns)
{
	for (size_t i = 0; i < json_array_size(patterns); i++) {
		if (json_string_value(json_array_get(patterns, i))[0] != '!')
			return true;
	}
	return false;
}

static bool is_in_groups(const struct rule *rule, const struct user_identity *identity)
{
	const json_t *groups = rule->values[KEY_GROUPS];

	for (size_t i = 0; rule->local_groups != NULL && i < json_array_size(groups); i++) {
		const char *name = json_string_value(json_array_get(groups, i));

		if (patterns_match_user(json_object_get(rule->local_groups, name), identity->user))
			return true;
	}
	return count_held(groups, identity->groups) > 0;
}

json_t *access_rules_list_groups(const struct access_rules *rules,
                                 const struct user_identity *identity)
{
	json_t *groups = identity->groups == NULL ? json_array() : json_copy(identity->groups);
	json_t *local = rules == NULL ? NULL : json_object_get(rules->file, "groups");
	const char *name;
	json_t *members;

	json_object_foreach (local, name, members) {
		json_auto_t *one =
		    patterns_match_user(members, identity->user) ? json_pack("[s]", name) : NULL;

		if (one != NULL && count_held(one, identity->groups) == 0)
			(void)json_array_extend(groups, one);
	}
	return groups;
}

static enum verdict match_caller(const struct rule *rule, const struct caller *caller)
{
	const json_t *users = rule->values[KEY_USERS];
	const json_t *scopes = rule->values[KEY_SCOPES];
	bool named;

	if (caller->identity.user == NULL && caller->principal == NULL)
		named = false;
	else if (caller->identity.user == NULL)
		named =
		    (rule->values[KEY_ANONYMOUS] != NULL &&
		     strcmp(caller->principal, "anonymous") == 0) ||
		    (rule->values[KEY_TOKEN] != NULL && strcmp(caller->principal, "token") == 0);
	else if (!has_any(rule, KEY_USERS, KEY_GROUPS))
		named = scopes != NULL;
	else if (is_in_groups(rule, &caller->identity))
		named = !patterns_exclude_user(users, caller->identity.user);
	else /* with groups, exclusions alone narrow them instead of adding everyone else */
		named = users != NULL && patterns_match_user(users, caller->identity.user) &&
		        (rule->values[KEY_GROUPS] == NULL || has_inclusion(users));
	if (!named)
		return OTHER_CALLER;
	return count_held(scopes, caller->identity.scopes) == json_array_size(scopes)
	           ? GRANTED
	           : MISSING_SCOPE;
}

bool access_rules_apply_to(const struct access_rules *rules, size_t index,
                           const struct caller *caller)
{
	return rules->parsed == NULL || match_caller(rules->rules[index], caller) == GRANTED;
}

struct access_rules *access_rules_select(const struct access_rules *rules,
                                         const struct caller *caller)
{
	struct access_rules *own = rules == NULL ? NULL : calloc(1, size_with_rules(rules->n));
	struct access_rules *smaller;

	if (own == NULL)
		return NULL;
	own->file = json_incref(rules->file);
	for (size_t i = 0; i < rules->n; i++) {
		if (access_rules_apply_to(rules, i, caller))
			own->rules[own->n++] = rules->rules[i];
	}
	smaller = realloc(own, size_with_rules(own->n));
	return smaller == NULL ? own : smaller;
}

size_t access_rules_selection_bytes(const struct access_rules *selection)
{
	return size_with_rules(selection->n);
}

static bool names_upstream(const struct rule *rule, const char *upstream)
{
	return patterns_match(rule->values[KEY_UPSTREAMS],
	                      upstream == NULL ? ACCESS_OWN_PROVIDERS : upstream);
}

static bool matches_everything(const json_t *patterns)
{
	bool found = false;

	for (size_t i = 0; !found && i < json_array_size(patterns); i++)
		found = strcmp(json_string_value(json_array_get(patterns, i)), "*") == 0;
	return found && patterns_find_exclusion(patterns, NULL) == NULL;
}

static enum rule_key key_of_kind(enum catalog_kind kind)
{
	switch (catalog_category_of(kind)) {
	case CATEGORY_TOOLS:
		return KEY_TOOLS;
	case CATEGORY_PROMPTS:
		return KEY_PROMPTS;
	case CATEGORY_RESOURCES:
		return KEY_RESOURCES;
	}
	abort();
}

/* Operators copy names from their client, which shows them with the prefix, so an exclusion applies
 * in either form. */
static const char *find_exclusion(const json_t *patterns, const struct access_target *t)
{
	char prefixed[2 * CATALOG_NAME_MAX];
	const char *exclusion = patterns_find_exclusion(patterns, t->name);

	if (exclusion != NULL || t->prefix == NULL ||
	    patterns_find_exclusion(patterns, NULL) == NULL)
		return exclusion;
	(void)snprintf(prefixed, sizeof prefixed, "%s%s", t->prefix, t->name);
	return patterns_find_exclusion(patterns, prefixed);
}

static bool matches_name(const json_t *patterns, const struct access_target *t)
{
	if (matches_everything(patterns))
		return true;
	if (t->name == NULL)
		return false;
	if (key_of_kind(t->kind) != KEY_RESOURCES)
		return patterns_match(patterns, t->name) && find_exclusion(patterns, t) == NULL;
	/* The values that complete a template could name excluded resources. */
	if (t->kind == CATALOG_TEMPLATE && patterns_find_exclusion(patterns, NULL) != NULL)
		return false;
	return patterns_match_uri(patterns, t->name);
}

static enum verdict match_target(const struct rule *rule, const struct access_target *t)
{
	const json_t *patterns = rule->values[key_of_kind(t->kind)];

	if (!names_upstream(rule, t->upstream))
		return OTHER_UPSTREAM;
	if (!has_any(rule, KEY_TOOLS, KEY_RESOURCES))
		return GRANTED;
	if (t->kind == CATALOG_METHOD)
		return matches_everything(rule->values[KEY_TOOLS]) &&
		               matches_everything(rule->values[KEY_PROMPTS]) &&
		               matches_everything(patterns)
		           ? GRANTED
		           : OTHER_KIND;
	if (patterns == NULL)
		return OTHER_KIND;
	/* Access to all tools admits unlisted spellings of a name, which another rule's exclusion
	 * would miss and thus grant with any arguments. */
	if (t->name == NULL && rule->schema != NULL)
		return OTHER_NAME;
	return matches_name(patterns, t) ? GRANTED : OTHER_NAME;
}

bool access_rules_cover(const struct access_rules *rules, size_t index,
                        const struct access_target *target)
{
	return match_target(rules->rules[index], target) == GRANTED;
}

/* Test everything but the arguments. */
static bool rule_matches(const struct access_rules *rules, size_t index,
                         const struct caller *caller, const struct access_target *t)
{
	return access_rules_apply_to(rules, index, caller) && access_rules_cover(rules, index, t);
}

/* Return whether the target's arguments satisfy a rule's schema, or else append the reason to ret,
 * which may be NULL. *decoded starts as NULL and keeps the arguments for the next rule; the caller
 * releases it. It stays NULL if they are ambiguous. *work_left starts as 0 and is shared likewise,
 * so that many rules do not multiply the time for which one call occupies the HTTP thread. */
static bool match_arguments(const struct rule *rule, const struct access_target *t,
                            json_t **decoded, size_t *work_left, struct buf *ret)
{
	char reason[SCHEMA_REASON_MAX];

	if (*decoded == NULL) {
		*decoded = ambiguity_decode(t->arguments, reason);
		*work_left = *decoded != NULL ? schema_work_limit(*decoded) : 0;
	}
	if (*decoded != NULL && schema_validate_within(rule->schema, *decoded, work_left, reason) &&
	    ambiguity_check_names(*decoded, rule->arguments, reason))
		return true;
	if (ret != NULL)
		utf8_append_sanitized(ret,
		                      (struct bytes_view){(const uint8_t *)reason, strlen(reason)});
	return false;
}

/* Return whether a rule is ineffective for the target's tool, and subtract the work from *budget.
 */
static bool is_ineffective(const struct rule *rule, const struct access_target *t, size_t *budget)
{
	struct tool_signature signature = {0};
	size_t work_left = SIZE_MAX; /* a fit that is cut short would count as effective */
	struct rule_fit fit;
	bool result;

	if (t->tool == NULL)
		return false;
	tool_signature_read(&signature, t->tool, &work_left);
	fit = rule_fit_compute(rule->arguments, &signature, &work_left);
	result = rule_fit_is_ineffective(&fit);
	rule_fit_close(&fit);
	tool_signature_close(&signature);
	(void)schema_charge(budget, SIZE_MAX - work_left);
	return result;
}

/* Return the index of the first rule whose "arguments" grant the target, or rules->n. */
static size_t find_constrained_grant(const struct access_rules *rules, const struct caller *caller,
                                     const struct access_target *t, struct buf *violations)
{
	json_auto_t *decoded = NULL;
	size_t fit_work_left = INEFFECTIVE_WORK_MAX;
	size_t work_left = 0;

	for (size_t i = 0; i < rules->n && fit_work_left > 0; i++) {
		const struct rule *rule = rules->rules[i];

		if (rule->schema == NULL || !rule_matches(rules, i, caller, t))
			continue;
		if (violations != NULL && violations->len >= VIOLATIONS_TEXT_MAX)
			violations = NULL;
		if (violations != NULL && violations->len > 0)
			buf_printf(violations, "; or ");
		if (t->arguments != NULL &&
		    !match_arguments(rule, t, &decoded, &work_left, violations)) {
			if (work_left == 0)
				break;
			continue;
		}
		if (!is_ineffective(rule, t, &fit_work_left))
			return i;
		if (violations != NULL)
			buf_printf(violations, INEFFECTIVE_TEXT);
	}
	return rules->n;
}

static bool needs_operator(const struct access_target *t)
{
	const bool is_command_tool = t->kind == CATALOG_TOOL && t->upstream == NULL;

	return is_command_tool && t->name != NULL && text_starts_with(t->name, "erlmcp_");
}

/* Return the index of the first rule that grants the target or, if it is NULL, the operator role.
 * Rules without "arguments" come first. Returns rules->n if there is none. */
static size_t find_grant(const struct access_rules *rules, const struct caller *caller,
                         const struct access_target *t, struct buf *violations)
{
	for (size_t i = 0; i < rules->n; i++) {
		const struct rule *rule = rules->rules[i];

		if (t == NULL && rule->values[KEY_OPERATOR] != NULL &&
		    access_rules_apply_to(rules, i, caller))
			return i;
		if (t != NULL && rule->schema == NULL && rule_matches(rules, i, caller, t))
			return i;
	}
	return t == NULL ? rules->n : find_constrained_grant(rules, caller, t, violations);
}

bool access_rules_is_operator(const struct access_rules *rules, const struct caller *caller)
{
	if (rules == NULL)
		return caller->principal != NULL && !caller_is_user(caller);
	return find_grant(rules, caller, NULL, NULL) < rules->n;
}

bool access_rules_allow(const struct access_rules *rules, const struct caller *caller,
                        const struct access_target *target)
{
	return access_rules_check(rules, caller, target, NULL);
}

bool access_rules_check(const struct access_rules *rules, const struct caller *caller,
                        const struct access_target *target, struct buf *ret)
{
	if (needs_operator(target))
		return access_rules_is_operator(rules, caller);
	if (rules == NULL)
		return true;
	return find_grant(rules, caller, target, ret) < rules->n;
}

bool access_rules_allow_some(const struct access_rules *rules, const struct caller *caller,
                             const char *upstream)
{
	for (size_t i = 0; rules != NULL && i < rules->n; i++) {
		if (access_rules_apply_to(rules, i, caller) &&
		    names_upstream(rules->rules[i], upstream))
			return true;
	}
	return rules == NULL;
}

uint64_t access_rules_hash_grants(const struct access_rules *rules, const struct caller *caller,
                                  const char *upstream)
{
	uint64_t sum = 0;

	for (size_t i = 0; rules != NULL && i < rules->n; i++) {
		if (access_rules_apply_to(rules, i, caller) &&
		    names_upstream(rules->rules[i], upstream))
			sum += rules->rules[i]->names_hash;
	}
	return sum;
}

/* --- Explanations ---------------------------------------------------------------------------- */

static void put_rule_label(struct buf *b, const struct access_rules *rules, size_t i)
{
	const char *name = json_string_value(rules->rules[i]->values[KEY_NAME]);

	buf_printf(b, "  rule %zu", i + 1);
	if (name != NULL)
		buf_printf(b, " (%s)", name);
}

static void explain_name(const json_t *patterns, const struct access_target *t, struct buf *b)
{
	const enum rule_key key = key_of_kind(t->kind);
	const char *exclusion = find_exclusion(patterns, t);

	if (exclusion != NULL)
		buf_printf(b, " excludes it with \"%s\"\n", exclusion);
	else if (patterns_match(patterns, t->name))
		buf_printf(b, " rejects the URI: it has a dot segment, or another spelling of it "
		              "is not granted\n");
	else
		buf_printf(b, " has no pattern in \"%s\" that matches \"%s\"%s\n", key_name(key),
		           t->name,
		           key != KEY_RESOURCES && t->prefix != NULL && t->prefix[0] != '\0'
		               ? " (the name without the upstream's prefix)"
		               : "");
}

static void explain_arguments(const struct rule *rule, const struct access_target *t, struct buf *b)
{
	json_auto_t *decoded = NULL;
	size_t fit_work_left = INEFFECTIVE_WORK_MAX;
	size_t work_left = 0;

	if (is_ineffective(rule, t, &fit_work_left)) {
		buf_printf(b, " is ineffective: " INEFFECTIVE_TEXT "\n");
		return;
	}
	buf_printf(b, " rejects the arguments: ");
	if (t->arguments == NULL || match_arguments(rule, t, &decoded, &work_left, b))
		buf_printf(b, "earlier rules have used up the work limit");
	buf_printf(b, "\n");
}

static void explain_denial(const struct access_rules *rules, const struct caller *caller,
                           const struct access_target *t, struct buf *b)
{
	size_t others = 0;

	for (size_t i = 0; i < rules->n; i++) {
		enum verdict verdict = match_caller(rules->rules[i], caller);

		if (verdict == GRANTED)
			verdict = match_target(rules->rules[i], t);
		others += verdict == OTHER_CALLER;
		if (verdict == OTHER_CALLER)
			continue;
		put_rule_label(b, rules, i);
		if (verdict == MISSING_SCOPE)
			buf_printf(b, " requires a scope that the caller lacks\n");
		else if (verdict == OTHER_UPSTREAM)
			buf_printf(b, " does not cover \"%s\"\n",
			           t->upstream == NULL ? ACCESS_OWN_PROVIDERS : t->upstream);
		else if (verdict == GRANTED)
			explain_arguments(rules->rules[i], t, b);
		else if (verdict == OTHER_KIND)
			buf_printf(b, " grants no %s\n", key_name(key_of_kind(t->kind)));
		else
			explain_name(rules->rules[i]->values[key_of_kind(t->kind)], t, b);
	}
	if (others == rules->n)
		buf_printf(b, "  no rule applies to this caller\n");
	else if (others > 0)
		buf_printf(b, "  %zu other rule%s not apply to this caller\n", others,
		           others == 1 ? " does" : "s do");
}

bool access_rules_explain(const struct access_rules *rules, const struct caller *caller,
                          const struct access_target *target, struct buf *ret)
{
	const bool admin = needs_operator(target);
	const struct access_target *wanted = admin ? NULL : target;
	const size_t grant = rules == NULL ? 0 : find_grant(rules, caller, wanted, NULL);
	const bool allowed =
	    rules == NULL ? access_rules_allow(rules, caller, target) : grant < rules->n;

	if (rules == NULL) {
		buf_printf(ret, "  no rules are configured (mcp_rules_file), so %s\n",
		           admin ? "only anonymous callers and the shared token are operators"
		                 : "every accepted client may use it");
	} else if (allowed) {
		put_rule_label(ret, rules, grant);
		buf_printf(ret, " grants %s%s\n", admin ? "the operator role" : "it",
		           rules->rules[grant]->schema != NULL && target->arguments == NULL
		               ? ", but only with some arguments: check them with --arguments"
		               : "");
	} else if (admin) {
		buf_printf(ret, "  it needs the operator role, and no rule for this caller has "
		                "\"operator\": true\n");
	} else {
		explain_denial(rules, caller, target, ret);
	}
	return allowed;
}
