#include "node/feature/debugging/commands.h"

#include <stdio.h>
#include <string.h>

#include "config/log.h"
#include "erlang/term/term.h"
#include "lib/base/arena.h"
#include "lib/base/json_text.h"
#include "lib/control/server.h"
#include "node/cli/format.h"
#include "node/cli/survey.h"
#include "node/cli/text_table.h"

enum { NODE_TIMEOUT_MS = 2 * LISTING_TIMEOUT_US / 1000 };

/* Make the call on the members. Returns a new object with the text of each response by node name,
 * and adds the other nodes to errors, with the cause. */
static json_t *call_nodes(struct survey *survey, struct remote_call call, json_t *errors)
{
	json_t *responses = json_object();

	call.timeout_ms = NODE_TIMEOUT_MS;
	(void)survey_ask(survey, &call);
	SURVEY_EACH (member, survey) {
		if (member->outcome == SURVEY_REPLIED)
			(void)json_object_set_new(responses, member->name,
			                          json_text(buf_text(&member->reply)));
		else
			(void)json_object_set_new(errors, member->name,
			                          json_string("it did not respond"));
	}
	return responses;
}

/* Print out, and then the members in errors, whose `what` are missing. Returns the exit code. */
static int print_outcome(struct buf *out, const struct survey *survey, const char *what,
                         const json_t *errors)
{
	if (buf_text(out) == NULL) {
		(void)fprintf(stderr, "erlmcp-admin: out of memory\n");
		return CLI_FAILED;
	}
	(void)fputs(buf_text(out), stdout);
	(void)fflush(stdout);
	SURVEY_EACH (member, survey) {
		const char *cause = json_opt_str(errors, member->name);

		if (cause != NULL && !survey_is_missing(member))
			(void)fprintf(stderr, "erlmcp-admin: cannot list the %s of %s: %s\n", what,
			              member->name, cause);
	}
	if (survey_report_silent(survey, what) == survey->n)
		return CLI_DOWN;
	return json_object_size(errors) == 0 ? CLI_OK : CLI_FAILED;
}

/* --- log-level -------------------------------------------------------------------------------- */

/* Returns false after printing an error. */
static bool check_level_options(const struct cli *c)
{
	if (c->n_args > 0 && log_level_parse(c->args[0]) == LOG_LEVELS) {
		(void)fprintf(
		    stderr,
		    "erlmcp-admin: log-level %s: expected one level (debug, info, notice, "
		    "warning or error), and optionally --node NAME or --all\n",
		    c->args[0]);
		return false;
	}
	if (cli_flag_count(c, "--node") + cli_flag_is_set(c, "--all") > 1) {
		(void)fprintf(stderr, "erlmcp-admin: log-level: give either --node or --all\n");
		return false;
	}
	return true;
}

static struct survey select_nodes(struct cli *c)
{
	const char *node = cli_flag_value(c, "--node");
	char name[NODE_NAME_MAX];

	if (cli_flag_is_set(c, "--all"))
		return survey_of_members(c);
	remote_node_name(c, node == NULL ? c->config.values.node_name : node, name, sizeof name);
	return survey_of_node(c, name);
}

static void format_responses(json_t *responses, struct buf *b)
{
	AUTO_TEXT_TABLE table = {0};
	const char *node;
	json_t *text;

	json_object_foreach (responses, node, text)
		text_table_add_row(&table, node, json_string_value(text));
	text_table_format(&table, b);
}

static int show_or_set_levels(struct cli *c)
{
	const bool sets = c->n_args > 0;
	AUTO_ARENA arena = arena_with_limit(SIZE_MAX);
	const struct term *level = sets ? term_atom(&arena, c->args[0]) : NULL;
	const struct remote_call call = {.module = "erlmcp_log",
	                                 .function = sets ? "set_level" : "level",
	                                 .args = &level,
	                                 .n_args = sets ? 1 : 0};
	AUTO_SURVEY survey = select_nodes(c);
	json_auto_t *errors = json_object();
	json_auto_t *levels = call_nodes(&survey, call, errors);
	AUTO_BUF out = buf_with_limit(SIZE_MAX);

	if (cli_flag_is_set(c, "--json"))
		json_write_line(&out, json_pack("{s:O, s:O}", "levels", levels, "errors", errors));
	else
		format_responses(levels, &out);
	return print_outcome(&out, &survey, "results", errors);
}

static int run_log_level(struct cli *c)
{
	int code;

	if (!check_level_options(c))
		return CLI_USAGE;
	code = cli_load_config(c, CLI_LOAD_CONNECT);
	if (code == CLI_OK)
		code = show_or_set_levels(c);
	return code;
}

/* --- lift-quarantine -------------------------------------------------------------------------- */

static bool was_lifted(json_t *responses)
{
	const char *node;
	json_t *text;

	json_object_foreach (responses, node, text) {
		if (json_is_str(text, "lifted"))
			return true;
	}
	return false;
}

static int lift_on_all_members(struct cli *c, const struct term *name)
{
	const struct remote_call call = {
	    .module = "erlmcp_quarantine", .function = "lift", .args = &name, .n_args = 1};
	AUTO_SURVEY survey = survey_of_members(c);
	json_auto_t *errors = json_object();
	json_auto_t *responses = call_nodes(&survey, call, errors);
	AUTO_BUF out = buf_with_limit(SIZE_MAX);

	if (json_object_size(errors) == 0 && !was_lifted(responses)) {
		(void)fprintf(stderr,
		              "erlmcp-admin: %s is not in quarantine on any member; `erlmcp-admin "
		              "status` shows who is\n",
		              term_atom_text(name));
		return CLI_FAILED;
	}
	format_responses(responses, &out);
	return print_outcome(&out, &survey, "results", errors);
}

static int run_lift_quarantine(struct cli *c)
{
	AUTO_ARENA arena = arena_with_limit(SIZE_MAX);
	const struct term *name = c->n_args == 1 ? term_atom(&arena, c->args[0]) : NULL;
	int code;

	if (name == NULL) {
		(void)fprintf(
		    stderr,
		    "erlmcp-admin: lift-quarantine: expected the name of a user or upstream\n");
		return CLI_USAGE;
	}
	code = cli_load_config(c, CLI_LOAD_CONNECT);
	if (code == CLI_OK)
		code = lift_on_all_members(c, name);
	return code;
}

/* --- in-flight -------------------------------------------------------------------------------- */

/* Insert the elements of more into calls. Both have the oldest call first. */
static void merge_by_age(json_t *calls, const json_t *more)
{
	size_t position = 0;
	json_t *call;
	size_t i;

	json_array_foreach (more, i, call) {
		while (position < json_array_size(calls) &&
		       json_get_int(json_array_get(calls, position), "age_ms") >=
		           json_get_int(call, "age_ms"))
			position++;
		(void)json_array_insert(calls, position, call);
	}
}

/* Return the calls in the responses (gateway/call/inspect.h) as a new array, and add the nodes
 * whose lists are incomplete to errors. Sets *ret_is_cut if one has too many to list. */
static json_t *collect_calls(json_t *responses, json_t *errors, bool *ret_is_cut)
{
	json_t *calls = json_array();
	const char *node;
	json_t *text;

	json_object_foreach (responses, node, text) {
		json_auto_t *response = json_loads(json_string_value(text), 0, NULL);
		const char *error = response == NULL ? "its response is malformed"
		                                     : json_opt_str(response, "error");
		const long long omitted = json_get_int(response, "omitted");

		*ret_is_cut |= omitted > 0;
		merge_by_age(calls, json_object_get(response, "calls"));
		if (error != NULL)
			(void)json_object_set_new(errors, node, json_string(error));
		else if (omitted > 0)
			(void)json_object_set_new(
			    errors, node,
			    json_sprintf("it has too many, so the newest %lld are omitted",
			                 omitted));
	}
	return calls;
}

/* The tool comes last, because a client can make it misleading or long. */
static void format_calls(const json_t *calls, struct buf *b)
{
	AUTO_TEXT_TABLE table = {0};
	const json_t *call;
	size_t i;

	text_table_add_row(&table, "REQUEST ID", "USER", "NODE", "STATE", "AGE", "UPSTREAM",
	                   "TOOL");
	json_array_foreach (calls, i, call) {
		const char *tool = json_opt_str(call, "tool");
		char age[64];

		text_table_add_row(&table, json_opt_str(call, "request_id"),
		                   json_opt_str(call, "user"), json_opt_str(call, "node"));
		text_table_add_cellf(&table, "%s%s", json_get_str(call, "state"),
		                     json_get_bool(call, "awaits_input") ? " (input)" : "");
		text_table_add_cell(&table, format_duration_field(call, "age_ms", age, sizeof age));
		text_table_add_cell(&table, json_opt_str(call, "upstream"));
		text_table_add_cell(&table, tool != NULL ? tool : json_opt_str(call, "method"));
	}
	text_table_format(&table, b);
}

void debugging_print_awaited_calls(const struct cli *c, const char *advice)
{
	const struct control_request request = {c->config.values.data_dir, "in-flight", NULL, 0,
	                                        NODE_TIMEOUT_MS};
	AUTO_CONTROL_RESULT response = {0};
	AUTO_BUF table = buf_with_limit(SIZE_MAX);
	json_auto_t *listing = NULL;
	const json_t *calls;

	if (control_call(&request, &response) != ST_OK || response.exit_code != 0)
		return;
	listing = json_parse(buf_view(&response.out));
	calls = json_object_get(listing, "calls");
	format_calls(calls, &table);
	if (json_get_int(listing, "omitted") > 0)
		buf_printf(&table, "and %lld more\n", json_get_int(listing, "omitted"));
	if (json_array_size(calls) > 0 && buf_text(&table) != NULL)
		(void)fprintf(stderr, "Waiting for these calls:\n%s%s\n", buf_text(&table), advice);
}

static int show_calls_in_flight(struct cli *c, bool as_json)
{
	const struct remote_call call = {.module = "erlmcp_calls", .function = "in_flight"};
	AUTO_SURVEY survey = survey_of_members(c);
	json_auto_t *errors = json_object();
	json_auto_t *responses = call_nodes(&survey, call, errors);
	bool is_cut = false;
	json_auto_t *calls = collect_calls(responses, errors, &is_cut);
	const struct list_cut cut = {.items = "calls", .shown = json_array_size(calls)};
	AUTO_BUF out = buf_with_limit(SIZE_MAX);

	if (as_json)
		json_write_line(&out,
		                json_pack("{s:O, s:O, s:o*}", "calls", calls, "errors", errors,
		                          "cut", is_cut ? list_cut_encode(&cut) : NULL));
	else if (json_array_size(calls) > 0)
		format_calls(calls, &out);
	else if (json_object_size(errors) < survey.n)
		buf_printf(&out, "No calls are in flight%s.\n",
		           json_object_size(errors) > 0 ? " on the nodes that could be checked"
		                                        : "");
	return print_outcome(&out, &survey, "calls", errors);
}

static int run_in_flight(struct cli *c)
{
	int code = cli_load_config(c, CLI_LOAD_CONNECT);

	if (code == CLI_OK)
		code = show_calls_in_flight(c, cli_flag_is_set(c, "--json"));
	return code;
}

static const struct cli_flag log_level_flags[] = {
    {"--node", "NAME", "Select this node instead of the local one."},
    {"--all", NULL, "Select all members."},
    CLI_FLAG_JSON,
    {0},
};

const struct cli_command debugging_commands[] = {
    {.name = "in-flight",
     .group = CLI_GROUP_CALLS,
     .args = "[--json]",
     .summary = "List the unfinished calls of all nodes",
     .details = "Shows each call's user, tool, state and age, oldest first. A forwarded call has a "
                "line for each node that handles it. Exits with 1 if a node's calls are missing.",
     .flags = cli_json_flags,
     .run = run_in_flight},
    {.name = "log-level",
     .group = CLI_GROUP_DIAGNOSE,
     .args = "[LEVEL] [--node NAME | --all] [--json]",
     .summary = "Show or change the log level of running nodes",
     .details = "LEVEL is debug, info, notice, warning or error, and applies until the node "
                "restarts. At debug, each change of a call's state is logged. Exits with 1 if only "
                "some of the nodes respond.",
     .example = "debug --all",
     .max_args = 1,
     .flags = log_level_flags,
     .run = run_log_level},
    {.name = "lift-quarantine",
     .group = CLI_GROUP_DIAGNOSE,
     .args = "NAME",
     .summary = "Stop refusing a suspect of crashes",
     .details = "A node refuses a user or upstream for ten minutes after two crashes on its input. "
                "This ends that on all members, and needs no quorum. Exits with 1 if only some of "
                "them respond, or if none refuses NAME.",
     .example = "alice",
     .max_args = 1,
     .run = run_lift_quarantine},
    {0},
};
