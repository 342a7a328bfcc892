/* A rule's "arguments" is a JSON Schema, because tools already describe their arguments that way.
 * JSON Schema ignores whatever does not apply, which is the wrong default for access control, so
 * unknown keywords are errors and keywords imply their type. The arguments are part of struct
 * access_target, so that every check that has the request applies them. They are decoded only if no
 * rule grants the tool without them. */
#include "gateway/access/rules.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/evp.h>

#include "auth/identity/allow_list.h"
#include "auth/identity/caller.h"
#include "gateway/access/joined_names.h"
#include "gateway/access/rule_fit.h"
#include "gateway/access/trimmed_rules.h"
#include "lib/base/alloc.h"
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

static_assert((int)AMBIGUITY_REASON_MAX <= (int)SCHEMA_REASON_MAX, "one buffer holds either");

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

static const char *key_name(size_t key)
{
	return rule_keys[key].name;
}

static bool is_text(const json_t *value)
{
	const size_t len = json_string_length(value);

	return len > 0 && len <= ACCESS_PATTERN_MAX && strlen(json_string_value(value)) == len;
}

/* name is the key that the list has in the file. */
static void check_list(enum rule_key key, const char *name, const json_t *list,
                       struct error_list *errors)
{
	const json_t *item;
	size_t i;

	if (!json_is_array(list))
		error_add(errors, NULL, "\"%.64s\" must be an array of strings", name);
	else if (key == KEY_SCOPES && json_array_size(list) == 0)
		error_add(errors, NULL, "\"scopes\" is empty: list a scope, or remove the key");
	json_array_foreach (list, i, item) {
		const char *text = json_string_value(item);
		ERRORS_IN_ELEMENT(errors, i);

		if (!is_text(item))
			error_add(errors, NULL,
			          "item %zu of \"%.64s\" must be a string of 1 to %d bytes", i + 1,
			          name, ACCESS_PATTERN_MAX);
		else if (rule_keys[key].type == TYPE_NAMES &&
		         (text[0] == '!' || strchr(text, '*') != NULL))
			error_add(
			    errors, NULL,
			    "\"%.64s\" takes exact names, not the pattern \"%.64s\". To match "
			    "every user, write \"users\": [\"*\"]",
			    name, text);
		else if (rule_keys[key].type == TYPE_PATTERNS && !pattern_is_complete(text))
			error_add(
			    errors, NULL,
			    "\"%.64s\" in \"%.64s\" is not a complete pattern: escape a literal "
			    "!, [ or \\ with a backslash",
			    text, name);
	}
}

/* Returns RULE_KEYS if there is no such key. */
static enum rule_key find_key(const char *name)
{
	enum rule_key key = 0;

	while (key < RULE_KEYS && strcmp(key_name(key), name) != 0)
		key++;
	return key;
}

/* A misspelled key counts as the one that was meant, which is then not reported as missing too. */
static void parse_member(struct rule *rule, const char *name, const json_t *value,
                         struct error_list *errors)
{
	enum rule_key key = find_key(name);
	ERRORS_IN_MEMBER(errors, name);

	if (key == RULE_KEYS) {
		const char *nearest = spelling_nearest(name, key_name, RULE_KEYS);

		if (nearest == NULL) {
			error_add(errors, NULL,
			          "unknown key \"%.64s\": expected name, users, groups, scopes, "
			          "anonymous, token, upstreams, tools, arguments, prompts, "
			          "resources or operator",
			          name);
			return;
		}
		error_add(errors, NULL, "unknown key \"%.64s\"", name);
		error_add_fix(errors, "did you mean \"%s\"?", nearest);
		key = find_key(nearest);
	}
	rule->values[key] = json_is_false(value) && rule_keys[key].type == TYPE_FLAG ? NULL : value;
	if (rule_keys[key].type == TYPE_SCHEMA && !json_is_object(value))
		error_add(errors, NULL,
		          "\"%s\" must be a JSON Schema of the form {\"properties\": {...}, "
		          "\"required\": [...]}",
		          name);
	if (rule_keys[key].type == TYPE_FLAG && !json_is_boolean(value))
		error_add(errors, NULL, "\"%s\" must be true or false", name);
	if (rule_keys[key].type == TYPE_TEXT && !is_text(value))
		error_add(errors, NULL, "\"%s\" must be a string of 1 to %d bytes", name,
		          ACCESS_PATTERN_MAX);
	if (rule_keys[key].type == TYPE_NAMES || rule_keys[key].type == TYPE_PATTERNS)
		check_list(key, key_name(key), value, errors);
}

static bool has_any(const struct rule *rule, enum rule_key first, enum rule_key last)
{
	for (enum rule_key key = first; key <= last; key++) {
		if (rule->values[key] != NULL)
			return true;
	}
	return false;
}

static void compile_arguments(struct rule *rule, struct error_list *errors)
{
	const json_t *tools = rule->values[KEY_TOOLS];
	char reason[SCHEMA_REASON_MAX];

	for (size_t i = 0; errors->n == 0 && i < json_array_size(tools); i++) {
		if (text_starts_with(json_string_value(json_array_get(tools, i)), "erlmcp_") &&
		    patterns_match(rule->values[KEY_UPSTREAMS], ACCESS_OWN_PROVIDERS))
			error_add(errors, "tools",
			          "\"arguments\" cannot restrict erlmcp_* tools, which the "
			          "operator role grants: remove them from \"tools\"");
	}
	if (tools == NULL)
		error_add(errors, "arguments",
		          "\"arguments\" needs \"tools\": list the tools that take them");
	if (has_any(rule, KEY_PROMPTS, KEY_OPERATOR))
		error_add(errors, "arguments",
		          "\"arguments\" restricts only tools: move \"prompts\", "
		          "\"resources\" and \"operator\" to a rule of their own");
	if (!schema_lint(rule->arguments, NULL, reason)) {
		error_add(errors, "arguments", "\"arguments\": %s", reason);
		/* Compiling the whole schema could report the same mistake again. */
		if (!schema_lint_patterns(rule->arguments, reason))
			error_add(errors, "arguments", "\"arguments\": %s", reason);
	} else if (schema_new_strict(rule->arguments, &rule->schema, reason) != ST_OK) {
		error_add(errors, "arguments", "\"arguments\": %s", reason);
	}
}

/* errors must be empty. */
static void parse_rule(struct rule *rule, json_t *object, struct error_list *errors)
{
	const char *name;
	json_t *value;

	if (!json_is_object(object)) {
		error_add(errors, NULL, "must be an object");
		return;
	}
	json_object_foreach (object, name, value)
		parse_member(rule, name, value, errors);
	if (!has_any(rule, KEY_USERS, KEY_TOKEN))
		error_add(errors, NULL,
		          "applies to nobody: add \"users\", \"groups\", \"scopes\", "
		          "\"anonymous\" or \"token\"");
	if (rule->values[KEY_SCOPES] != NULL && has_any(rule, KEY_ANONYMOUS, KEY_TOKEN))
		error_add(errors, "scopes",
		          "anonymous callers and the shared token have no \"scopes\": "
		          "give them a rule of their own");
	if (rule->values[KEY_UPSTREAMS] == NULL &&
	    (rule->values[KEY_OPERATOR] == NULL || has_any(rule, KEY_TOOLS, KEY_RESOURCES)))
		error_add(errors, NULL,
		          "\"upstreams\" is missing: list upstream names, \"" ACCESS_OWN_PROVIDERS
		          "\" for the node's own tools, or \"*\" for all");
	for (enum rule_key key = KEY_TOOLS; key <= KEY_RESOURCES; key++)
		rule->names_hash = list_hash_json(rule->names_hash, rule->values[key]);
	rule->arguments = json_object_get(object, "arguments");
	if (json_is_object(rule->arguments))
		compile_arguments(rule, errors);
}

static void check_groups(json_t *groups, struct error_list *errors)
{
	char label[ACCESS_ERROR_MAX];
	const char *name;
	json_t *members;
	ERRORS_IN_MEMBER(errors, "groups");

	if (groups != NULL && !json_is_object(groups))
		error_add(errors, NULL,
		          "\"groups\" must be an object of the form {\"GROUP\": [\"USER\", ...]}");
	json_object_foreach (groups, name, members) {
		AUTO_ERROR_LIST found = {0};
		ERRORS_IN_MEMBER(errors, name);

		check_list(KEY_USERS, name, members, &found);
		(void)snprintf(label, sizeof label, "group \"%.64s\"", name);
		error_add_all(errors, label, &found);
	}
}

static void check_top_level(json_t *file, struct error_list *errors)
{
	const json_t *list = json_object_get(file, "rules");
	const char *name;
	json_t *value;

	json_object_foreach (file, name, value) {
		if (strcmp(name, "rules") != 0 && strcmp(name, "groups") != 0 &&
		    strcmp(name, "signIn") != 0)
			error_add(errors, name,
			          "unknown top-level key \"%.64s\": expected \"rules\", "
			          "\"groups\" or \"signIn\"",
			          name);
		if (strcmp(name, "signIn") == 0 && !allow_list_is_valid(value))
			error_add(errors, name,
			          "\"signIn\" must be an array of \"domain:NAME\", "
			          "\"group:NAME\" and \"user:NAME\", without wildcards");
	}
	if (!json_is_array(list))
		error_add(errors, "rules", "expected an object of the form {\"rules\": [...]}");
	if (json_array_size(list) > ACCESS_RULES_MAX)
		error_add(errors, "rules", "more than %d rules: combine users into groups",
		          ACCESS_RULES_MAX);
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

/* The result must not be used if there are errors. */
static struct access_rules *parse_file(json_t *written, struct error_list *errors)
{
	json_auto_t *file = trimmed_rules(written);
	const json_t *list = json_object_get(file, "rules");
	const size_t n = json_array_size(list) <= ACCESS_RULES_MAX ? json_array_size(list) : 0;
	struct access_rules *rules = xcalloc(1, size_with_rules(n));

	check_top_level(file, errors);
	check_groups(json_object_get(file, "groups"), errors);
	rules->file = json_incref(file);
	rules->parsed = xcalloc(n + 1, sizeof *rules->parsed);
	for (; rules->n < n; rules->n++) {
		struct rule *rule = &rules->parsed[rules->n];
		AUTO_ERROR_LIST found = {0};
		char label[ACCESS_ERROR_MAX];
		ERRORS_IN_MEMBER(errors, "rules");
		ERRORS_IN_ELEMENT(errors, rules->n);

		rules->rules[rules->n] = rule;
		rule->local_groups = json_object_get(file, "groups");
		parse_rule(rule, json_array_get(list, rules->n), &found);
		(void)snprintf(label, sizeof label, "rule %zu", rules->n + 1);
		error_add_all(errors, label, &found);
	}
	return rules;
}

void access_rules_find_errors(json_t *file, struct error_list *errors)
{
	access_rules_free(parse_file(file, errors));
	joined_names_find(file, errors);
}

enum status access_rules_parse(json_t *file, struct access_rules **ret,
                               char error[ACCESS_ERROR_MAX])
{
	AUTO_ERROR_LIST errors = {0};
	struct access_rules *rules = parse_file(file, &errors);

	if (errors.n == 0 && compute_digest(rules)) {
		*ret = rules;
		return ST_OK;
	}
	access_rules_free(rules);
	(void)snprintf(error, ACCESS_ERROR_MAX, "%s", status_text(ST_NOMEM));
	return errors.n == 0 ? ST_NOMEM : error_list_format(&errors, NULL, error, ACCESS_ERROR_MAX);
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

/* Access rules can rely on these names being reserved for operators, whatever else they grant. */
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

bool access_rules_grant_anything(const struct access_rules *rules, const struct caller *caller)
{
	if (rules == NULL)
		return true;
	for (size_t i = 0; i < rules->n; i++) {
		if (access_rules_apply_to(rules, i, caller))
			return true;
	}
	return false;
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
