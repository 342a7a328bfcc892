#include "node/feature/audit/scope.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "lib/base/spelling.h"
#include "lib/base/text.h"
#include "lib/base/user_name.h"
#include "node/cli/cli.h"
#include "node/feature/audit/search.h"
#include "telemetry/audit/call_record.h"

enum { TYPO_DISTANCE_MAX = 2 };

/* Return the new JSON value that a member returns for module:function(), or NULL. The others are
 * asked only if the local node fails, so that a blocked thread elsewhere delays nothing. */
static json_t *ask_any_member(struct survey *survey, const char *module, const char *function)
{
	const struct remote_call call = {
	    .module = module, .function = function, .timeout_ms = SEARCH_REPLY_TIMEOUT_MS};
	json_t *value = NULL;

	SURVEY_EACH (member, survey)
		member->is_skipped = !member->is_local;
	if (survey_ask(survey, &call) == 0) {
		SURVEY_EACH (member, survey)
			member->is_skipped = member->is_local;
		(void)survey_ask(survey, &call);
	}
	SURVEY_EACH (member, survey) {
		if (value == NULL && !member->is_skipped && member->outcome == SURVEY_REPLIED)
			value = json_parse(buf_view(&member->reply));
		member->is_skipped = false;
	}
	return value;
}

/* Return the filter as the operator gave it. */
static json_t *given_filter(const struct audit_scope *scope)
{
	return json_array_get(scope->filters, 0);
}

static bool selects_changes(const json_t *filter)
{
	return json_is_str(json_object_get(filter, "method"), RECORD_METHOD_ADMIN);
}

static bool selects_upstream(const json_t *filter, const char *upstream)
{
	const char *wanted = json_opt_str(filter, "upstream");

	return wanted == NULL || strcmp(wanted, upstream) == 0;
}

/* --- Resolving a tool ------------------------------------------------------------------------ */

static void add_meaning(struct audit_scope *scope, const char *upstream, const char *tool)
{
	json_t *given = given_filter(scope);
	json_auto_t *filter = json_copy(given);

	if (!selects_upstream(given, upstream) || strcmp(tool, json_get_str(given, "tool")) == 0)
		return;
	(void)json_object_set_new(filter, "upstream", json_text(upstream));
	(void)json_object_set_new(filter, "tool", json_text(tool));
	for (size_t i = 0; i < json_array_size(scope->filters); i++) {
		if (json_equal(json_array_get(scope->filters, i), filter))
			return;
	}
	(void)json_array_append(scope->filters, filter);
}

static void resolve_tool(struct audit_scope *scope, const char *tool)
{
	const json_t *item;
	size_t i;

	json_array_foreach (scope->entries, i, item) {
		if (strcmp(json_get_str(item, "client_name"), tool) == 0)
			add_meaning(scope, json_get_str(item, "upstream"),
			            json_get_str(item, "name"));
	}
	/* The catalog lacks tools that were withdrawn, or that only a user's own instance lists. */
	json_array_foreach (scope->upstreams, i, item) {
		const char *prefix = json_get_str(item, "prefix");

		if (text_starts_with(tool, prefix))
			add_meaning(scope, json_get_str(item, "name"), tool + strlen(prefix));
	}
}

void audit_scope_init(struct audit_scope *scope, struct cli *c, const json_t *filter)
{
	const char *tool = selects_changes(filter) ? NULL : json_opt_str(filter, "tool");
	json_auto_t *names = NULL;
	const json_t *status;

	*scope = (struct audit_scope){.survey = survey_of_members(c),
	                              .filters = json_pack("[o]", json_deep_copy(filter))};
	status = scope->survey.status;
	/* The status is available even while the HTTP thread is blocked. */
	if (tool != NULL || status == NULL) {
		survey_probe(&scope->survey);
		names = ask_any_member(&scope->survey, "erlmcp_calls", "names");
	}
	scope->upstreams =
	    json_incref(json_object_get(names != NULL ? names : status, "upstreams"));
	scope->entries = json_incref(json_object_get(names, "entries"));
	scope->complete = tool == NULL || names != NULL;
	if (!scope->complete)
		(void)fprintf(stderr, "erlmcp-admin: no member returned its catalog, so --tool "
		                      "matches only an upstream's own name, without its prefix\n");
	else if (tool != NULL)
		resolve_tool(scope, tool);
}

void audit_scope_close(struct audit_scope *scope)
{
	survey_close(&scope->survey);
	json_decref(scope->filters);
	json_decref(scope->upstreams);
	json_decref(scope->entries);
}

/* --- Unknown names --------------------------------------------------------------------------- */

/* Append the member `key` of each object to the array names. */
static void add_names(json_t *names, const json_t *objects, const char *key)
{
	for (size_t i = 0; i < json_array_size(objects); i++)
		(void)json_array_append_new(
		    names, json_text(json_get_str(json_array_get(objects, i), key)));
}

static const char *find_similar(const json_t *names, const char *name)
{
	unsigned best = TYPO_DISTANCE_MAX + 1;
	const char *similar = NULL;

	for (size_t i = 0; i < json_array_size(names); i++) {
		const char *candidate = json_string_value(json_array_get(names, i));
		const unsigned distance = spelling_distance(name, candidate);

		if (distance < best) {
			best = distance;
			similar = candidate;
		}
	}
	return similar;
}

/* Print an error unless name is in known. Returns the exit code. */
static int require_known(const char *kind, const char *name, const json_t *known,
                         const char *advice)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	const char *similar;

	if (json_has_str(known, name))
		return CLI_OK;
	similar = find_similar(known, name);
	buf_printf(&text, "erlmcp-admin: unknown %s \"", kind);
	printable_text(&text, name);
	buf_printf(&text, "\", and no record matches; ");
	if (similar != NULL) {
		buf_printf(&text, "did you mean \"");
		printable_text(&text, similar);
		buf_printf(&text, "\"?\n");
	} else {
		buf_printf(&text, "%s\n", advice);
	}
	if (buf_text(&text) != NULL)
		(void)fputs(buf_text(&text), stderr);
	return CLI_USAGE;
}

static int report_unchecked(const char *kind)
{
	(void)fprintf(
	    stderr,
	    "erlmcp-admin: no record matches, and no member could confirm that the %s exists\n",
	    kind);
	return CLI_FAILED;
}

static int check_user(struct audit_scope *scope, const char *user)
{
	json_auto_t *users = ask_any_member(&scope->survey, "erlmcp_auth", "list_users");
	json_auto_t *known = json_array();

	if (users == NULL)
		return report_unchecked("user");
	add_names(known, users, "user");
	for (size_t i = 0; i < json_array_size(known); i++) {
		if (user_names_equal(user, json_string_value(json_array_get(known, i))))
			return CLI_OK;
	}
	return require_known("user", user, known, "`erlmcp-admin user list` shows the full names");
}

static int check_upstream(const struct audit_scope *scope, const char *upstream)
{
	json_auto_t *known = json_array();

	if (scope->upstreams == NULL)
		return report_unchecked("upstream");
	add_names(known, scope->upstreams, "name");
	return require_known("upstream", upstream, known, "`erlmcp-admin upstreams` lists them");
}

static int check_tool(const struct audit_scope *scope, const char *tool)
{
	json_auto_t *entries = json_array();
	json_auto_t *known = json_array();
	json_t *entry;
	size_t i;

	if (scope->entries == NULL)
		return report_unchecked("tool");
	json_array_foreach (scope->entries, i, entry) {
		if (selects_upstream(given_filter(scope), json_get_str(entry, "upstream")))
			(void)json_array_append(entries, entry);
	}
	add_names(known, entries, "client_name");
	add_names(known, entries, "name");
	return require_known("tool", tool, known,
	                     "`erlmcp-admin usage --by tool` lists the recorded names");
}

int audit_scope_check_names(struct audit_scope *scope)
{
	const json_t *filter = given_filter(scope);
	const char *user = json_opt_str(filter, "user");
	const char *upstream = json_opt_str(filter, "upstream");
	const char *tool = json_opt_str(filter, "tool");
	int code = CLI_OK;

	if (selects_changes(filter) && (user != NULL || tool != NULL)) {
		(void)fprintf(
		    stderr,
		    "erlmcp-admin: with --admin, --tool needs an action exactly as `erlmcp-admin "
		    "calls --admin` shows it, and --user does not select an operator\n");
		return user != NULL ? CLI_USAGE : CLI_OK;
	}
	if (user != NULL)
		code = check_user(scope, user);
	if (code == CLI_OK && upstream != NULL)
		code = check_upstream(scope, upstream);
	if (code == CLI_OK && tool != NULL)
		code = check_tool(scope, tool);
	return code;
}
