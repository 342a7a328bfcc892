/* A caller's access to a server depends only on the rules that name both, and on the server's
 * catalog. Most pairs are therefore skipped, and callers with the same rules share one comparison.
 */
#include "gateway/revision/access_diff.h"

#include <stdlib.h>
#include <string.h>

#include "auth/identity/caller.h"
#include "gateway/access/rules.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/patterns.h"
#include "lib/base/printable.h"
#include "mcp/catalog_view.h"
#include "upstream/catalog.h"

enum {
	/* Bounds the time by which a change is delayed, and the output. One unit of work is
	 * the match of a pattern, or a byte of output. */
	WORK_MAX = 8000000,
	WORK_PER_ENTRY = 20,
	COMBINATIONS_MAX = 5000, /* of a user with a group or with scopes */
	EXAMPLES_MAX = 10,       /* names that are listed when a whole server is gained or lost */
	LONG_LINE = 500,         /* bytes of gains or losses, after which those names are omitted */
};

static const struct {
	enum catalog_kind kind;
	const char *label;
	const char *rule_key; /* NULL if another kind covers it */
} kinds[] = {
    {CATALOG_TOOL, "", "tools"},
    {CATALOG_PROMPT, "prompt ", "prompts"},
    {CATALOG_RESOURCE, "resource ", "resources"},
    {CATALOG_TEMPLATE, "template ", NULL},
};

enum { N_KINDS = ARRAY_LEN(kinds) };

/* The current or the proposed configuration. */
struct side {
	struct access_diff_input input;
	const json_t *list;             /* of its rules */
	json_t *sources;                /* the index in the view of each server, by name */
	uint16_t ids[ACCESS_RULES_MAX]; /* equal rules have equal IDs, also across sides */
	/* For the caller that is being compared: */
	uint16_t own[ACCESS_RULES_MAX]; /* the indexes of its rules */
	size_t n_own;
	bool is_operator;
	bool has_arguments;            /* one of its rules has "arguments" */
	struct access_rules *selected; /* see access_rules_select(); made on first use */
	struct buf exclusive;          /* what only this side grants it, each item after ", " */
};

struct comparison {
	struct side before;
	struct side after;
	json_t *servers; /* by name: whether its catalog differs */
	json_t *results; /* see compute_result(); by a server's name and the IDs of its rules */
	json_t *changes; /* arrays of callers' labels, by the text of their gains and losses */
	size_t work;
	size_t combinations; /* including those beyond COMBINATIONS_MAX */
};

static const char *text_of(struct buf *text)
{
	const char *contents = buf_text(text);

	return contents != NULL ? contents : "  (out of memory)";
}

static void append_json(const json_t *value, struct buf *ret)
{
	char *text = json_dumps(value, JSON_ENCODE_ANY);

	printable_text(ret, text != NULL ? text : "(out of memory)");
	free(text);
}

/* --- Callers --------------------------------------------------------------------------------- */

/* A pattern stands for a user whom it matches. Either user or group may be NULL. */
static void add_caller(json_t *callers, const char *user, const char *group, json_t *scopes)
{
	AUTO_BUF label = buf_with_limit(SIZE_MAX);

	if (user != NULL) {
		user += user[0] == '!';
		buf_printf(&label, "user %s%s", user, group != NULL ? " in " : "");
	}
	if (group != NULL)
		buf_printf(&label, "group %s", group);
	for (size_t i = 0; i < json_array_size(scopes); i++)
		buf_printf(&label, "%s %s", i == 0 ? " with scope" : "",
		           json_string_value(json_array_get(scopes, i)));
	(void)json_object_set_new(callers, text_of(&label),
	                          json_pack("{s:s, s:[s*], s:O*}", "user",
	                                    user != NULL ? user : "*", "groups", group, "scopes",
	                                    scopes));
}

static void add_callers_of_rule(json_t *callers, const json_t *rule)
{
	const json_t *groups = json_object_get(rule, "groups");
	json_t *scopes = json_object_get(rule, "scopes");
	const json_t *name;
	size_t i;

	add_caller(callers, "*", NULL, scopes);
	json_array_foreach (groups, i, name)
		add_caller(callers, NULL, json_string_value(name), scopes);
	json_array_foreach (json_object_get(rule, "users"), i, name)
		add_caller(callers, json_string_value(name), NULL, scopes);
}

/* Count n more combinations, and return how many of them may be compared. */
static size_t reserve_combinations(struct comparison *diff, size_t n)
{
	const size_t room =
	    diff->combinations < COMBINATIONS_MAX ? COMBINATIONS_MAX - diff->combinations : 0;

	diff->combinations += n;
	return n < room ? n : room;
}

/* An excluded user may be in any of the rule's groups, and other rules may cover some of those. */
static void add_excluded_users(struct comparison *diff, json_t *callers, const json_t *rule)
{
	const json_t *groups = json_object_get(rule, "groups");
	const json_t *name;
	size_t i;

	json_array_foreach (json_object_get(rule, "users"), i, name) {
		const char *user = json_string_value(name);
		const size_t n =
		    user[0] == '!' ? reserve_combinations(diff, json_array_size(groups)) : 0;

		for (size_t k = 0; k < n; k++)
			add_caller(callers, user, json_string_value(json_array_get(groups, k)),
			           json_object_get(rule, "scopes"));
	}
}

/* A rule with scopes affects a member of its groups only when the member has those scopes. changed
 * has arrays of members, by the name of their local group. */
static void add_scoped_members(struct comparison *diff, json_t *callers, const json_t *rule,
                               const json_t *changed)
{
	json_t *scopes = json_object_get(rule, "scopes");
	const json_t *group;
	size_t i;

	if (scopes == NULL)
		return;
	json_array_foreach (json_object_get(rule, "groups"), i, group) {
		const json_t *members = json_object_get(changed, json_string_value(group));
		const size_t n = reserve_combinations(diff, json_array_size(members));

		for (size_t k = 0; k < n; k++)
			add_caller(callers, json_string_value(json_array_get(members, k)), NULL,
			           scopes);
	}
}

static void add_all_callers(struct comparison *diff, json_t *callers, const struct side *side)
{
	const char *group;
	json_t *members;
	json_t *value;
	size_t i;

	json_array_foreach (side->list, i, value) {
		add_callers_of_rule(callers, value);
		add_excluded_users(diff, callers, value);
	}
	json_object_foreach (json_object_get(side->input.document, "groups"), group, members) {
		json_array_foreach (members, i, value)
			add_caller(callers, json_string_value(value), NULL, NULL);
	}
}

/* --- Changes of the document ----------------------------------------------------------------- */

/* ids has the ID of each rule that has been seen, by its text. */
static void identify_rules(struct side *side, json_t *ids)
{
	for (size_t i = 0; i < json_array_size(side->list); i++) {
		char *text = json_dumps(json_array_get(side->list, i), JSON_SORT_KEYS);

		if (json_object_get(ids, text) == NULL)
			(void)json_object_set_new(
			    ids, text, json_integer((json_int_t)json_object_size(ids) + 1));
		side->ids[i] = (uint16_t)json_get_int(ids, text);
		free(text);
	}
}

static void describe_rules(struct comparison *diff, const struct side *side,
                           const struct side *other, const char *verb, json_t *callers,
                           struct buf *ret)
{
	bool is_shared[2 * ACCESS_RULES_MAX + 1] = {false};
	const json_t *rule;
	size_t i;

	for (i = 0; i < json_array_size(other->list); i++)
		is_shared[other->ids[i]] = other->ids[i] != 0; /* 0 means that memory ran out */
	json_array_foreach (side->list, i, rule) {
		if (is_shared[side->ids[i]])
			continue;
		buf_printf(ret, "rule %zu %s: ", i + 1, verb);
		append_json(rule, ret);
		buf_printf(ret, "\n");
		add_callers_of_rule(callers, rule);
		add_excluded_users(diff, callers, rule);
	}
}

/* Return a new array of the strings in list that except lacks. */
static json_t *subtract_list(const json_t *list, const json_t *except)
{
	json_auto_t *known = json_object();
	json_t *rest = json_array();
	json_t *item;
	size_t i;

	json_array_foreach (except, i, item)
		(void)json_object_set(known, json_string_value(item), item);
	json_array_foreach (list, i, item) {
		if (json_object_get(known, json_string_value(item)) == NULL)
			(void)json_array_append(rest, item);
	}
	return rest;
}

static void describe_members(struct comparison *diff, const json_t *document, const json_t *other,
                             const char *verb, json_t *callers, struct buf *ret)
{
	const json_t *rules = json_object_get(document, "rules");
	json_auto_t *changed = json_object();
	const char *group;
	json_t *members;

	json_object_foreach (json_object_get(document, "groups"), group, members) {
		json_auto_t *rest = subtract_list(
		    members, json_object_get(json_object_get(other, "groups"), group));

		if (json_array_size(rest) == 0)
			continue;
		buf_printf(ret, "members of ");
		printable_text(ret, group);
		buf_printf(ret, " %s: ", verb);
		append_json(rest, ret);
		buf_printf(ret, "\n");
		for (size_t i = 0; i < json_array_size(rest); i++)
			add_caller(callers, json_string_value(json_array_get(rest, i)), NULL, NULL);
		(void)json_object_set(changed, group, rest);
	}
	for (size_t i = 0; i < json_array_size(rules); i++)
		add_scoped_members(diff, callers, json_array_get(rules, i), changed);
}

static void describe_sign_in_items(const json_t *list, const json_t *other, const char *verb,
                                   struct buf *ret)
{
	json_auto_t *rest = subtract_list(list, other);

	if (list == NULL && other != NULL)
		buf_printf(ret, "sign-in %s: those in oidc_allow\n", verb);
	if (json_array_size(rest) == 0)
		return;
	buf_printf(ret, "sign-in %s: ", verb);
	append_json(rest, ret);
	buf_printf(ret, "\n");
}

static void describe_sign_in(const json_t *before, const json_t *after, struct buf *ret)
{
	const json_t *old_list = json_object_get(before, "signIn");
	const json_t *new_list = json_object_get(after, "signIn");

	describe_sign_in_items(old_list, new_list, "withdrawn from", ret);
	describe_sign_in_items(new_list, old_list, "granted to", ret);
}

/* --- One caller at one server ---------------------------------------------------------------- */

static const struct catalog_source *find_source(const struct side *side, const char *server)
{
	const json_t *index = json_object_get(side->sources, server);

	return index == NULL ? NULL : &side->input.view->sources[json_integer_value(index)];
}

/* Return the caller's rule i if it names the server, or else NULL. */
static const json_t *own_rule_for(const struct side *side, size_t i, const char *server)
{
	const json_t *rule = json_array_get(side->list, side->own[i]);

	return patterns_match(json_object_get(rule, "upstreams"), server) ? rule : NULL;
}

static bool side_allows(struct side *side, const struct caller *caller,
                        const struct catalog_source *source, enum catalog_kind kind,
                        const char *name)
{
	if (source == NULL || side->input.document == NULL)
		return false;
	if (side->selected == NULL)
		side->selected = access_rules_select(side->input.rules, caller);
	return access_rules_allow(
	    side->selected != NULL ? side->selected : side->input.rules, caller,
	    &(struct access_target){kind, source->name, name, source->prefix, NULL, 0, NULL});
}

/* A server can have resources that it does not list, and other lists for each connected user. */
static bool is_list_complete(const struct catalog_source *source, enum catalog_kind kind)
{
	const struct catalog_entry *tool = catalog_at(source->catalog, CATALOG_TOOL, 0);

	return kind != CATALOG_RESOURCE && (source->unknown_kinds & 1U << kind) == 0 &&
	       tool != NULL && !upstream_is_connect_tool(tool->definition);
}

/* Record a grant by the rule with this index. For each label, grants has true if the arguments are
 * free, or else the numbers of the rules that allow a call, by the text of their schema. */
static void add_grant(json_t *grants, const char *label, const struct side *side, size_t index,
                      size_t *work)
{
	const json_t *schema = json_object_get(json_array_get(side->list, index), "arguments");
	char *text = json_dumps(schema, JSON_SORT_KEYS);

	if (text == NULL) {
		(void)json_object_set_new(grants, label, json_true());
		return;
	}
	if (json_object_get(grants, label) == NULL)
		(void)json_object_set_new(grants, label, json_object());
	(void)json_object_set_new(json_object_get(grants, label), text,
	                          json_integer((json_int_t)index + 1));
	*work += strlen(text);
	free(text);
}

/* Record the grants of a target that the selected caller may use. */
static void add_grants_of(const struct side *side, const struct access_target *target,
                          const char *label, json_t *grants, size_t *work)
{
	for (size_t i = 0; side->has_arguments && i < side->n_own; i++) {
		if (access_rules_cover(side->input.rules, side->own[i], target))
			add_grant(grants, label, side, side->own[i], work);
	}
	if (json_object_get(grants, label) == NULL)
		(void)json_object_set_new(grants, label, json_true());
}

/* Where the names are not all known, the rules' patterns stand for them. */
static void add_patterns(const struct side *side, const char *server, json_t *grants, size_t *work)
{
	const struct catalog_source *source = find_source(side, server);

	for (size_t i = 0; source != NULL && i < side->n_own; i++) {
		const json_t *rule = own_rule_for(side, i, server);

		for (size_t k = 0; k < N_KINDS; k++) {
			const json_t *patterns = json_object_get(rule, kinds[k].rule_key);
			AUTO_BUF text = buf_with_limit(SIZE_MAX);

			if (json_array_size(patterns) == 0 ||
			    is_list_complete(source, kinds[k].kind))
				continue;
			buf_printf(&text, "%s ", kinds[k].rule_key);
			append_json(patterns, &text);
			buf_printf(&text, " of %s", server);
			add_grant(grants, text_of(&text), side, side->own[i], work);
		}
	}
}

/* Return a new object, as for add_grant(), with the entries of a server that the caller may use, or
 * all of them if caller is NULL. */
static json_t *list_entries(struct side *side, const struct caller *caller, const char *server,
                            size_t *work)
{
	const struct catalog_source *source = find_source(side, server);
	json_t *names = json_object();

	for (size_t k = 0; source != NULL && k < N_KINDS; k++) {
		const enum catalog_kind kind = kinds[k].kind;
		const char *prefix =
		    kind == CATALOG_TOOL || kind == CATALOG_PROMPT ? source->prefix : "";
		const struct catalog_entry *entry;

		for (size_t i = 0; (entry = catalog_at(source->catalog, kind, i)) != NULL; i++) {
			const struct access_target target = {
			    kind, source->name, entry->name, source->prefix, NULL, 0, NULL};
			json_auto_t *label = NULL;

			*work += WORK_PER_ENTRY + side->n_own;
			if (caller != NULL && !side_allows(side, caller, source, kind, entry->name))
				continue;
			label = json_sprintf("%s%s%s", kinds[k].label, prefix, entry->name);
			add_grants_of(side, &target, json_string_value(label), names, work);
		}
	}
	return names;
}

/* Return a new string that names the rule once for all the labels whose arguments it limits. */
static json_t *describe_limited(const json_t *labels, const char *rule)
{
	const bool has_several = json_array_size(labels) > 1;
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	const json_t *label;
	size_t i;

	json_array_foreach (labels, i, label)
		buf_printf(&text, "%s%s", i == 0 ? "" : ", ", json_string_value(label));
	return json_sprintf(has_several ? "(%s) as limited by %s" : "%s as limited by %s",
	                    text_of(&text), rule);
}

static void add_limited(json_t *limited, const json_t *rule_number, const char *label)
{
	json_auto_t *rule = json_sprintf("rule %lld", json_integer_value(rule_number));
	const char *key = json_string_value(rule);

	if (json_object_get(limited, key) == NULL)
		(void)json_object_set_new(limited, key, json_array());
	(void)json_array_append_new(json_object_get(limited, key), json_string(label));
}

/* Return a new array that describes what grants allows and except may not. Schemas are compared as
 * text, so a changed one is both a gain and a loss. */
static json_t *subtract_grants(json_t *grants, const json_t *except)
{
	json_auto_t *limited = json_object(); /* arrays of labels, by rule */
	json_t *rest = json_array();
	const char *label;
	const char *rule;
	json_t *labels;
	json_t *own;

	json_object_foreach (grants, label, own) {
		const json_t *other = json_object_get(except, label);
		const char *schema;
		json_t *number;

		if (json_is_true(other))
			continue;
		if (json_is_true(own))
			(void)json_array_append_new(
			    rest, json_sprintf("%s%s", label,
			                       other != NULL ? " with any arguments" : ""));
		json_object_foreach (own, schema, number) {
			if (json_object_get(other, schema) == NULL)
				add_limited(limited, number, label);
		}
	}
	json_object_foreach (limited, rule, labels)
		(void)json_array_append_new(rest, describe_limited(labels, rule));
	return rest;
}

/* Return a new string for side.exclusive. whole_server is NULL unless access to all of that server
 * is part of the difference. */
static json_t *format_difference(json_t *grants, const json_t *except, const char *whole_server)
{
	json_auto_t *rest = subtract_grants(grants, except);
	const size_t n = json_array_size(rest);
	const size_t shown = whole_server != NULL && n > EXAMPLES_MAX ? EXAMPLES_MAX : n;
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	for (size_t i = 0; i < shown; i++) {
		buf_printf(&text, ", ");
		printable_text(&text, json_string_value(json_array_get(rest, i)));
	}
	if (shown < n)
		buf_printf(&text, " and %zu more", n - shown);
	if (whole_server != NULL)
		buf_printf(&text, ", full access to %s", whole_server);
	return json_text(text_of(&text));
}

/* Return a new value for comparison.results: [LOSSES, GAINS, LOSES_ALL, GAINS_ALL]. */
static json_t *compute_result(struct comparison *diff, const struct caller *caller,
                              const char *server)
{
	json_auto_t *before = list_entries(&diff->before, caller, server, &diff->work);
	json_auto_t *after = list_entries(&diff->after, caller, server, &diff->work);
	const bool had_all = side_allows(&diff->before, caller, find_source(&diff->before, server),
	                                 CATALOG_METHOD, NULL);
	const bool has_all = side_allows(&diff->after, caller, find_source(&diff->after, server),
	                                 CATALOG_METHOD, NULL);

	if (!had_all && !has_all) {
		add_patterns(&diff->before, server, before, &diff->work);
		add_patterns(&diff->after, server, after, &diff->work);
	}
	return json_pack("[o, o, b, b]",
	                 format_difference(before, after, had_all && !has_all ? server : NULL),
	                 format_difference(after, before, has_all && !had_all ? server : NULL),
	                 had_all && !has_all, has_all && !had_all);
}

/* Append everything besides the catalog on which the caller's access to a server depends. */
static void append_fingerprint(const struct side *side, const char *server, struct buf *ret)
{
	buf_u8(ret, json_is_null(side->input.document) ? '*' : '/');
	if (side->is_operator && strcmp(server, ACCESS_OWN_PROVIDERS) == 0)
		buf_u8(ret, '+');
	for (size_t i = 0; i < side->n_own; i++) {
		if (own_rule_for(side, i, server) != NULL)
			buf_printf(ret, " %d", side->ids[side->own[i]]);
	}
}

/* text and whole_server are as for format_difference(). */
static void add_difference(struct side *side, const char *text, const char *whole_server)
{
	if (whole_server != NULL && side->exclusive.len > LONG_LINE)
		buf_printf(&side->exclusive, ", full access to %s", whole_server);
	else
		buf_printf(&side->exclusive, "%s", text);
}

static void compare_server(struct comparison *diff, const struct caller *caller, const char *server,
                           bool catalog_differs)
{
	AUTO_BUF key = buf_with_limit(SIZE_MAX);
	const char *losses = ", (out of memory)";
	const char *gains = losses;
	int loses_all = 0;
	int gains_all = 0;
	size_t half;

	diff->work += 4 * (1 + diff->before.n_own + diff->after.n_own);
	append_fingerprint(&diff->before, server, &key);
	half = key.len;
	append_fingerprint(&diff->after, server, &key);
	if (!catalog_differs && buf_status(&key) == ST_OK && key.len == 2 * half &&
	    memcmp(key.base, key.base + half, half) == 0)
		return;
	buf_printf(&key, ":%s", server);
	if (json_object_get(diff->results, buf_text(&key)) == NULL)
		(void)json_object_set_new(diff->results, buf_text(&key),
		                          compute_result(diff, caller, server));
	(void)json_unpack(json_object_get(diff->results, buf_text(&key)), "[s, s, b, b]", &losses,
	                  &gains, &loses_all, &gains_all);
	add_difference(&diff->before, losses, loses_all ? server : NULL);
	add_difference(&diff->after, gains, gains_all ? server : NULL);
}

/* --- All callers ----------------------------------------------------------------------------- */

static void select_caller(struct side *side, const struct caller *caller)
{
	const size_t n = json_array_size(side->list);

	access_rules_free(side->selected);
	side->selected = NULL;
	buf_reset(&side->exclusive);
	side->is_operator =
	    side->input.document != NULL && access_rules_is_operator(side->input.rules, caller);
	side->n_own = 0;
	side->has_arguments = false;
	for (size_t i = 0; i < n; i++) {
		if (!access_rules_apply_to(side->input.rules, i, caller))
			continue;
		side->own[side->n_own++] = (uint16_t)i;
		if (json_object_get(json_array_get(side->list, i), "arguments") != NULL)
			side->has_arguments = true;
	}
}

/* Return the work of select_caller(). */
static size_t count_names(const struct side *side)
{
	const json_t *local_groups = json_object_get(side->input.document, "groups");
	const json_t *group;
	const json_t *rule;
	size_t n = 0;
	size_t i;
	size_t k;

	json_array_foreach (side->list, i, rule) {
		n += 1 + json_array_size(json_object_get(rule, "users"));
		json_array_foreach (json_object_get(rule, "groups"), k, group)
			n += 1 + json_array_size(
			             json_object_get(local_groups, json_string_value(group)));
	}
	return n;
}

static void compare_caller(struct comparison *diff, const char *label, json_t *identity)
{
	const struct caller caller = caller_of(label, json_is_null(identity) ? NULL : identity);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	const char *server;
	json_t *differs;

	select_caller(&diff->before, &caller);
	select_caller(&diff->after, &caller);
	if (diff->before.is_operator != diff->after.is_operator)
		buf_printf(diff->after.is_operator ? &diff->after.exclusive
		                                   : &diff->before.exclusive,
		           ", the operator role");
	json_object_foreach (diff->servers, server, differs)
		compare_server(diff, &caller, server, json_is_true(differs));
	if (diff->after.exclusive.len > 0)
		buf_printf(&text, "  gains%s\n", text_of(&diff->after.exclusive) + 1);
	if (diff->before.exclusive.len > 0)
		buf_printf(&text, "  loses%s\n", text_of(&diff->before.exclusive) + 1);
	if (text.len == 0)
		return;
	diff->work += text.len / WORK_PER_ENTRY;
	if (json_object_get(diff->changes, text_of(&text)) == NULL) {
		diff->work += text.len;
		(void)json_object_set_new(diff->changes, text_of(&text), json_array());
	}
	(void)json_array_append_new(json_object_get(diff->changes, text_of(&text)),
	                            json_string(label));
}

static void describe_callers(struct comparison *diff, json_t *callers, struct buf *ret)
{
	const size_t work_per_caller = count_names(&diff->before) + count_names(&diff->after);
	size_t omitted =
	    diff->combinations > COMBINATIONS_MAX ? diff->combinations - COMBINATIONS_MAX : 0;
	const char *key;
	json_t *value;

	json_object_foreach (callers, key, value) {
		if (diff->work < WORK_MAX)
			compare_caller(diff, key, value);
		else
			omitted++;
		diff->work += work_per_caller;
	}
	json_object_foreach (diff->changes, key, value) {
		for (size_t i = 0; i < json_array_size(value); i++) {
			buf_printf(ret, "%s", i == 0 ? "" : ", ");
			printable_text(ret, json_string_value(json_array_get(value, i)));
		}
		buf_printf(ret, ":\n%s", key);
	}
	if (omitted > 0)
		buf_printf(ret,
		           "%zu more users and groups were not compared; every changed rule is "
		           "listed above\n",
		           omitted);
}

static void open_side(struct side *side, const struct access_diff_input *input, json_t *rule_ids)
{
	side->input = *input;
	side->list = json_object_get(input->document, "rules");
	side->sources = json_object();
	buf_init(&side->exclusive, SIZE_MAX);
	identify_rules(side, rule_ids);
	for (size_t i = 0; i < input->view->n; i++) {
		const char *name = input->view->sources[i].name;

		(void)json_object_set_new(side->sources, name != NULL ? name : ACCESS_OWN_PROVIDERS,
		                          json_integer((json_int_t)i));
	}
}

static void close_side(struct side *side)
{
	json_decref(side->sources);
	access_rules_free(side->selected);
	buf_close(&side->exclusive);
}

static bool catalogs_differ(struct comparison *diff, const char *server)
{
	const struct catalog_source *old_source = find_source(&diff->before, server);
	const struct catalog_source *new_source = find_source(&diff->after, server);
	json_auto_t *before = NULL;
	json_auto_t *after = NULL;

	if (old_source == NULL || new_source == NULL)
		return true;
	if (old_source->catalog == new_source->catalog)
		return false;
	before = list_entries(&diff->before, NULL, server, &diff->work);
	after = list_entries(&diff->after, NULL, server, &diff->work);
	return json_equal(before, after) != 1;
}

static void list_servers(struct comparison *diff, const struct side *side)
{
	const char *server;
	json_t *unused;

	json_object_foreach (side->sources, server, unused) {
		if (json_object_get(diff->servers, server) == NULL)
			(void)json_object_set_new(diff->servers, server,
			                          json_boolean(catalogs_differ(diff, server)));
	}
}

void access_diff_describe(const struct access_diff_input *before,
                          const struct access_diff_input *after, struct buf *ret)
{
	struct comparison diff = {
	    .servers = json_object(), .results = json_object(), .changes = json_object()};
	json_auto_t *callers = json_pack("{s:n, s:n}", "anonymous", "token");
	json_auto_t *rule_ids = json_object();
	size_t end_of_rules;

	open_side(&diff.before, before, rule_ids);
	open_side(&diff.after, after, rule_ids);
	list_servers(&diff, &diff.before);
	list_servers(&diff, &diff.after);
	/* The node's own providers matter least to the reader, so they come last. */
	(void)json_object_del(diff.servers, ACCESS_OWN_PROVIDERS);
	list_servers(&diff, &diff.after);
	add_caller(callers, "*", NULL, NULL);
	describe_rules(&diff, &diff.before, &diff.after, "removed", callers, ret);
	describe_rules(&diff, &diff.after, &diff.before, "added", callers, ret);
	end_of_rules = ret->len;
	describe_members(&diff, before->document, after->document, "removed", callers, ret);
	describe_members(&diff, after->document, before->document, "added", callers, ret);
	describe_sign_in(before->document, after->document, ret);
	add_all_callers(&diff, callers, &diff.before);
	add_all_callers(&diff, callers, &diff.after);
	describe_callers(&diff, callers, ret);
	if (ret->len == end_of_rules)
		buf_printf(ret, "nobody gains or loses anything that the servers list now\n");
	close_side(&diff.before);
	close_side(&diff.after);
	json_decref(diff.servers);
	json_decref(diff.results);
	json_decref(diff.changes);
}
