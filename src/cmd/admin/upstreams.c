#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/admin/upstreams.h"
#include "erlang/term/term.h"
#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "node/cli/cli.h"
#include "node/cli/format.h"
#include "node/cli/names.h"
#include "node/cli/remote.h"
#include "node/cli/service.h"
#include "node/cli/status.h"
#include "node/cli/survey.h"
#include "node/cli/text_table.h"

enum { REQUEST_TIMEOUT_MS = 10000, DURATION_TEXT_MAX = 32 };
enum { DETAILED_MAX = 10 }; /* more upstreams than this are summarized in a table */
enum { CONFIG_POLL_MS = 250, CONFIG_WAIT_MS = 3000 };
enum { UPDATE_POLL_MS = 250, UPDATE_POLLS = 15 * 60 * 4, UPDATE_SILENT_POLLS = 30 * 4 };

/* --- Formatting ------------------------------------------------------------------------------ */

static bool has_failed(const json_t *u)
{
	return strcmp(json_get_str(u, "state"), "failed") == 0;
}

static bool is_failing(const json_t *u)
{
	return json_get_bool(u, "failing");
}

static const json_t *find_upstream(const json_t *list, const char *name)
{
	return json_find(list, "name", name);
}

static void print_latency(struct buf *b, const json_t *u)
{
	const json_t *p99 = json_object_get(u, "p99_ms");

	if (json_is_number(p99))
		buf_printf(b, ", p99 %.*f ms", json_number_value(p99) < 10 ? 1 : 0,
		           json_number_value(p99));
}

static void print_recent_calls(struct buf *b, const json_t *u)
{
	const long long calls = json_get_int(u, "recent_calls");
	const long long tool_errors = json_get_int(u, "recent_tool_errors");

	if (calls == 0)
		return;
	buf_printf(b, "      last 5 min: %lld call%s, %.0f%% failed", calls, calls == 1 ? "" : "s",
	           100.0 * (double)json_get_int(u, "recent_failures") / (double)calls);
	if (tool_errors > 0)
		buf_printf(b, ", %.0f%% tool errors", 100.0 * (double)tool_errors / (double)calls);
	buf_printf(b, "\n");
}

static void print_call_errors(struct formatter *p, const json_t *u)
{
	const long long failed = json_get_int(u, "calls_failed");
	const long long tool_errors = json_get_int(u, "tool_errors");
	char age[DURATION_TEXT_MAX];

	if (json_get_str(u, "last_denial")[0] != '\0') {
		buf_printf(p->out, "      sandbox denied:");
		format_wrapped(p, json_get_str(u, "last_denial"), 6, 22);
	}
	print_recent_calls(p->out, u);
	if (failed + tool_errors == 0)
		return;
	buf_printf(p->out, "      calls: %lld, %lld failed, %lld tool error%s",
	           json_get_int(u, "calls_done"), failed, tool_errors, tool_errors == 1 ? "" : "s");
	if (json_is_integer(json_object_get(u, "last_call_error_ms")))
		buf_printf(p->out, ", the latest %s ago",
		           format_duration_field(u, "last_call_error_ms", age, sizeof age));
	buf_printf(p->out, "\n      last error:");
	format_wrapped(p, json_get_str(u, "last_call_error"), 6, 18);
}

/* Print a stdio upstream's processes and memory, and the effects of the limits, if any. */
static void print_pool(struct buf *b, const json_t *u)
{
	static const struct {
		const char *key;
		const char *label;
	} counters[] = {{"queued", "queued"},
	                {"evictions", "evicted"},
	                {"memory_kills", "killed for memory"},
	                {"rejections", "rejected"}};
	const json_t *pool = json_object_get(u, "pool");

	if (!json_is_object(pool))
		return;
	buf_printf(b, "      processes: %lld of %lld, %lld MiB", json_get_int(u, "processes"),
	           json_get_int(pool, "processes_max"), json_get_int(pool, "memory_bytes") >> 20);
	for (size_t i = 0; i < ARRAY_LEN(counters); i++) {
		if (json_get_int(pool, counters[i].key) > 0)
			buf_printf(b, ", %lld %s", json_get_int(pool, counters[i].key),
			           counters[i].label);
	}
	buf_printf(b, "\n");
}

static void print_package(struct formatter *p, const json_t *u)
{
	const json_t *package = json_object_get(u, "package");
	const char *version = json_get_str(package, "version");
	const long long outdated = json_get_int(package, "outdated_processes");

	if (!json_is_object(package))
		return;
	buf_printf(p->out, "      package: ");
	printable_text(p->out, version[0] == '\0' ? "not installed" : version);
	if (json_get_bool(package, "installing"))
		buf_printf(p->out, ", installing");
	if (outdated > 0)
		buf_printf(p->out, ", %lld process%s on an earlier installation", outdated,
		           outdated == 1 ? "" : "es");
	buf_printf(p->out, "\n");
	if (version[0] != '\0' && json_get_str(package, "error")[0] != '\0') {
		buf_printf(p->out, "      update failed:");
		format_wrapped(p, json_get_str(package, "error"), 6, 21);
	}
}

/* Print what all stdio upstreams of a node use, and the node's limits. */
static void print_node_totals(struct buf *b, const char *node, const json_t *list)
{
	const json_t *limits = NULL;
	long long processes = 0;
	long long memory = 0;
	const json_t *u;
	size_t i;

	json_array_foreach (list, i, u) {
		if (!json_is_object(json_object_get(u, "pool")))
			continue;
		limits = json_object_get(u, "pool");
		processes += json_get_int(u, "processes");
		memory += json_get_int(limits, "memory_bytes");
	}
	if (limits != NULL)
		buf_printf(b, "Total on %s: %lld of %lld processes, %lld of %lld MiB\n", node,
		           processes, json_get_int(limits, "node_processes_max"), memory >> 20,
		           json_get_int(limits, "node_memory_max_bytes") >> 20);
}

/* Lines of details separate the nodes' rows, so each is a table of its own. */
static void print_node_summary(struct formatter *p, const char *node, const json_t *u)
{
	const long long clients = json_get_int(u, "clients");
	const long long restarts = json_get_int(u, "restarts");
	const char *state = is_failing(u) && !has_failed(u) ? "failing" : json_get_str(u, "state");
	AUTO_TEXT_TABLE table = {
	    .indent = 2, .is_compact = true, .has_color = p->color, .min_widths = {24, 10, 9}};
	AUTO_BUF load = buf_with_limit(SIZE_MAX);
	char duration[DURATION_TEXT_MAX];

	buf_printf(&load, "%lld client%s", clients, clients == 1 ? "" : "s");
	print_latency(&load, u);
	if (restarts > 0)
		buf_printf(&load, ", exited %lld time%s", restarts, restarts == 1 ? "" : "s");
	text_table_add_row(&table, node);
	text_table_add_colored(&table, has_failed(u) || is_failing(u) ? "31" : "32", state);
	text_table_add_cell(&table,
	                    format_duration_field(u, "state_ms", duration, sizeof duration));
	text_table_add_cell(&table, buf_text(&load));
	text_table_format(&table, p->out);
}

/* Print the status line of one upstream on one node, followed by the reason if it has failed. */
static void print_node_row(struct formatter *p, const char *node, const json_t *u)
{
	struct buf *b = p->out;
	const long long restarts = json_get_int(u, "restarts");
	const char *cause = json_get_str(u, "failing_cause");

	print_node_summary(p, node, u);
	if (has_failed(u)) {
		buf_printf(b, "      ");
		format_wrapped(p, json_get_str(u, "why"), 6, 6);
	} else if (restarts > 0 && json_get_str(u, "why")[0] != '\0') {
		buf_printf(b, "      last exit:");
		format_wrapped(p, json_get_str(u, "why"), 6, 17);
	}
	if (cause[0] != '\0' && !has_failed(u) &&
	    strcmp(cause, json_get_str(u, "list_error")) != 0) {
		buf_printf(b, "      cause:");
		format_wrapped(p, cause, 6, 13);
	}
	if (!has_failed(u) && json_get_str(u, "list_error")[0] != '\0') {
		buf_printf(b, "      ");
		format_wrapped(p, json_get_str(u, "list_error"), 6, 6);
	}
	if (json_get_str(u, "oauth_error")[0] != '\0') /* not wrapped, as it has a line to copy */
		buf_printf(b, "      OAuth: %s\n", json_get_str(u, "oauth_error"));
	print_call_errors(p, u);
	print_pool(b, u);
	if (json_is_false(json_object_get(u, "sandboxed")))
		buf_printf(b, "      sandbox: off, so it has full access to this node\n");
	if (json_get_str(u, "shared_scratch")[0] != '\0')
		buf_printf(
		    b, "      sandbox: all users share %.16s, and can read each other's files\n",
		    json_get_str(u, "shared_scratch"));
	print_package(p, u);
}

static void print_entry_counts(struct buf *b, const json_t *counts)
{
	static const char *const kinds[] = {"tools", "resources", "prompts"};

	for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
		const long long n = json_get_int(counts, kinds[i]);

		buf_printf(b, "%s %lld %.*s", i == 0 ? "" : ",", n,
		           (int)strlen(kinds[i]) - (n == 1), kinds[i]);
	}
}

static void print_heading(struct formatter *p, const char *name, json_t *by_node)
{
	const char *first = NULL;
	bool versions_differ = false;
	const json_t *u = NULL;
	const char *node;
	json_t *list;

	json_object_foreach (by_node, node, list) {
		const json_t *entry = find_upstream(list, name);
		const char *version = entry == NULL ? "" : json_get_str(entry, "version");

		if (entry != NULL && (u == NULL || json_get_int(entry, "tools") > 0))
			u = entry;
		if (version[0] == '\0')
			continue;
		versions_differ = versions_differ || (first != NULL && strcmp(first, version) != 0);
		first = version;
	}
	buf_printf(p->out, "%s%s", name, first == NULL ? "" : " ");
	printable_text(p->out, first == NULL ? "" : first);
	buf_printf(p->out, ":");
	print_entry_counts(p->out, u);
	buf_printf(p->out, "\n");
	if (json_get_int(u, "conflicts") > 0)
		buf_printf(p->out,
		           "  Names or URIs in conflict on /mcp: %lld. The log has details.\n",
		           json_get_int(u, "conflicts"));
	if (versions_differ)
		format_wrapped(p,
		               "  Versions differ between nodes, so clients may see different "
		               "tools on each. Pin the version in the command.",
		               2, 0);
}

/* Return a new array with one node's entry for each upstream that any node has. */
static json_t *list_upstreams(json_t *by_node)
{
	json_t *upstreams = json_array();
	const char *node;
	json_t *list;
	json_t *u;
	size_t i;

	json_object_foreach (by_node, node, list) {
		json_array_foreach (list, i, u) {
			if (find_upstream(upstreams, json_get_str(u, "name")) == NULL)
				(void)json_array_append(upstreams, u);
		}
	}
	return upstreams;
}

static bool has_warning(const json_t *u)
{
	static const char *const texts[] = {"last_denial", "list_error", "oauth_error",
	                                    "shared_scratch"};

	for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
		if (json_get_str(u, texts[i])[0] != '\0')
			return true;
	}
	return json_get_int(u, "conflicts") > 0 ||
	       json_get_str(json_object_get(u, "package"), "error")[0] != '\0';
}

/* One upstream on all nodes that responded. */
struct upstream_summary {
	const char *state; /* borrowed; a failure takes precedence, and then "up" */
	long long tools;
	long long clients;
	long long recent_calls;
	long long recent_failures;
	bool unsandboxed;
	bool unhealthy;
	bool has_warning;
};

static struct upstream_summary summarize(json_t *by_node, const char *name)
{
	struct upstream_summary sum = {.state = ""};
	json_auto_t *versions = json_object();
	const char *node;
	json_t *list;

	json_object_foreach (by_node, node, list) {
		const json_t *u = find_upstream(list, name);

		if (u == NULL)
			continue;
		if (has_failed(u) || is_failing(u)) {
			sum.unhealthy = true;
			sum.state = has_failed(u) ? "failed" : "failing";
		} else if (!sum.unhealthy && strcmp(sum.state, "up") != 0) {
			sum.state = json_get_str(u, "state");
		}
		if (json_get_int(u, "tools") > sum.tools)
			sum.tools = json_get_int(u, "tools");
		sum.clients += json_get_int(u, "clients");
		/* A call that several nodes have tried counts only on the last one. */
		sum.recent_calls +=
		    json_get_int(u, "recent_calls") - json_get_int(u, "recent_rerouted");
		sum.recent_failures +=
		    json_get_int(u, "recent_failures") - json_get_int(u, "recent_rerouted");
		sum.unsandboxed |= json_is_false(json_object_get(u, "sandboxed"));
		sum.has_warning |= has_warning(u);
		if (json_get_str(u, "version")[0] != '\0')
			(void)json_object_set_new(versions, json_get_str(u, "version"),
			                          json_true());
	}
	sum.has_warning |= json_object_size(versions) > 1;
	return sum;
}

static void print_summaries(struct formatter *p, json_t *by_node, const json_t *upstreams)
{
	AUTO_TEXT_TABLE table = {.is_compact = true,
	                         .has_color = p->color,
	                         .min_widths = {26, 10, 5, 7, 7, 7},
	                         .is_right_aligned = {[2] = true, true, true, true}};
	const json_t *u;
	size_t i;

	text_table_add_row(&table, "UPSTREAM", "STATE", "TOOLS", "CLIENTS", "CALLS", "FAILED");
	json_array_foreach (upstreams, i, u) {
		const struct upstream_summary sum = summarize(by_node, json_get_str(u, "name"));

		text_table_add_row(&table, json_get_str(u, "name"));
		text_table_add_colored(&table, sum.unhealthy ? "31" : "32", sum.state);
		text_table_add_cellf(&table, "%lld", sum.tools);
		text_table_add_cellf(&table, "%lld", sum.clients);
		text_table_add_cellf(&table, "%lld", sum.recent_calls);
		text_table_add_cellf(&table, "%lld", sum.recent_failures);
		if (sum.unsandboxed)
			text_table_add_cell(&table, " no sandbox");
	}
	text_table_format(&table, p->out);
	buf_printf(
	    p->out,
	    "Calls are those of the last 5 min. `erlmcp-admin upstreams NAME` has details.\n\n");
}

static void print_details(struct formatter *p, json_t *by_node, const char *name)
{
	const char *node;
	json_t *list;

	print_heading(p, name, by_node);
	json_object_foreach (by_node, node, list) {
		const json_t *entry = find_upstream(list, name);

		if (entry != NULL)
			print_node_row(p, node, entry);
	}
}

/* Append a human-readable report of all upstreams to b. by_node maps each node name to its array of
 * upstreams (format: node/status/upstreams_json.h), or to null if the node did not respond. Returns
 * false if an upstream has failed on any node, or if a node did not respond. */
static bool upstreams_format_report(json_t *by_node, bool color, struct buf *b)
{
	struct formatter p = {.out = b, .color = color};
	json_auto_t *upstreams = list_upstreams(by_node);
	const bool is_summarized = json_array_size(upstreams) > DETAILED_MAX;
	size_t responded = 0;
	bool healthy = true;
	const char *node;
	json_t *list;
	json_t *u;
	size_t i;

	if (is_summarized)
		print_summaries(&p, by_node, upstreams);
	json_array_foreach (upstreams, i, u) {
		const struct upstream_summary sum = summarize(by_node, json_get_str(u, "name"));

		if (!is_summarized || sum.unhealthy || sum.has_warning)
			print_details(&p, by_node, json_get_str(u, "name"));
		healthy = healthy && !sum.unhealthy;
	}
	json_object_foreach (by_node, node, list)
		responded += !json_is_null(list);
	if (responded > 0 && json_array_size(upstreams) == 0)
		buf_printf(b, "No upstreams are configured (see the mcp_servers_file setting).\n");
	return healthy && responded > 0 && responded == json_object_size(by_node);
}

/* --- Querying nodes -------------------------------------------------------------------------- */

/* Call erlmcp_upstreams:FUNCTION on the members, with name as its argument unless that is NULL. */
static void call_members(struct survey *survey, const char *function, const char *name)
{
	AUTO_ARENA arena = arena_with_limit(SIZE_MAX);
	const struct term *argument = name == NULL ? NULL : term_binary(&arena, name, strlen(name));

	if (arena.failed)
		abort_for_lack_of_memory();
	(void)survey_ask(survey, &(struct remote_call){.module = "erlmcp_upstreams",
	                                               .function = function,
	                                               .args = &argument,
	                                               .n_args = argument != NULL,
	                                               .timeout_ms = REQUEST_TIMEOUT_MS});
}

/* Return a new object that maps each member to its upstreams, or to null if it did not respond. */
static json_t *query_upstreams(struct survey *survey)
{
	json_t *by_node = json_object();

	if (json_get_bool(survey->status, "http_port_busy"))
		(void)fprintf(stderr,
		              "%s: this node serves no MCP: its HTTP port was already in use when "
		              "it started. Choose another with %s\n",
		              survey->cli->program,
		              service_is_addressed(survey->cli)
		                  ? "ERLMCP_HTTP_PORT, and run " SERVICE_RESTART
		                  : "`erlmcp restart --port PORT`");
	SURVEY_EACH (member, survey)
		member->is_skipped = member->is_local && survey->status != NULL;
	call_members(survey, "list", NULL);
	SURVEY_EACH (member, survey) {
		json_t *list = member->is_skipped
		                   ? json_incref(json_object_get(survey->status, "upstreams"))
		                   : json_parse(buf_view(&member->reply));

		(void)json_object_set_new(by_node, member->name, list == NULL ? json_null() : list);
	}
	return by_node;
}

/* --- Configuration --------------------------------------------------------------------------- */

/* Return a new object with the configuration of each member that has responded so far. status is
 * that of the local node, or NULL. */
static json_t *query_configs(struct survey *survey, const json_t *status)
{
	json_t *local = json_object_get(status, "upstream_config");
	json_t *configs = json_object();

	SURVEY_EACH (member, survey)
		member->is_skipped =
		    survey_is_missing(member) || (member->is_local && local != NULL);
	call_members(survey, "configuration", NULL);
	SURVEY_EACH (member, survey) {
		if (member->is_local && local != NULL)
			(void)json_object_set(configs, member->name, local);
		else if (member->outcome == SURVEY_REPLIED)
			(void)json_object_set_new(configs, member->name,
			                          json_parse(buf_view(&member->reply)));
	}
	return configs;
}

/* Return whether the digests in configs, which maps node names to configurations, differ. */
static bool configs_differ(json_t *configs)
{
	const char *first = "";
	const char *node;
	json_t *config;

	json_object_foreach (configs, node, config) {
		const char *digest = json_get_str(config, "digest");

		if (first[0] == '\0')
			first = digest;
		if (digest[0] != '\0' && strcmp(first, digest) != 0)
			return true;
	}
	return false;
}

static bool has_revision(json_t *configs)
{
	const char *node;
	json_t *config;

	json_object_foreach (configs, node, config) {
		if (json_get_int(config, "revision") > 0)
			return true;
	}
	return false;
}

static bool has_timed_out(const struct survey *survey)
{
	SURVEY_EACH (member, survey) {
		if (member->has_timed_out)
			return true;
	}
	return false;
}

/* Like query_configs(). Nodes report the digest of a new revision at different moments, so a
 * difference is given time to disappear, unless a silent member has already used that time. */
static json_t *await_configs(struct survey *survey)
{
	json_t *configs = query_configs(survey, survey->status);

	for (int waited_ms = 0; waited_ms < CONFIG_WAIT_MS; waited_ms += CONFIG_POLL_MS) {
		json_auto_t *status = NULL;

		if (!has_revision(configs) || !configs_differ(configs) || has_timed_out(survey))
			break;
		(void)poll(NULL, 0, CONFIG_POLL_MS);
		if (survey->status != NULL)
			status = remote_local_status(survey->cli);
		json_decref(configs);
		configs = query_configs(survey, status);
	}
	return configs;
}

static void print_tool_set(struct buf *b, const char *name, const json_t *status)
{
	const json_t *warnings = json_object_get(status, "warnings");

	buf_printf(b, "  tool set ");
	printable_text(b, name);
	if (warnings == NULL) {
		buf_printf(b, " is not served: ");
		printable_text(b, json_get_str(status, "error"));
	} else {
		buf_printf(b, ":");
		print_entry_counts(b, status);
	}
	for (size_t i = 0; i < json_array_size(warnings); i++) {
		buf_printf(b, "\n    ");
		printable_text(b, json_string_value(json_array_get(warnings, i)));
	}
	buf_printf(b, "\n");
}

static void print_tool_sets(struct buf *b, json_t *tool_sets)
{
	const char *name;
	json_t *status;

	json_object_foreach (tool_sets, name, status)
		print_tool_set(b, name, status);
}

/* Add a node's findings to {HEADING: {LINE: true}}, so that what several nodes report is printed
 * once. */
static void collect_findings(json_t *findings, const json_t *config)
{
	const char *name;
	json_t *notes;
	json_t *item;
	size_t i;

	json_object_foreach (json_object_get(config, "list_notes"), name, notes) {
		json_array_foreach (notes, i, item) {
			json_auto_t *finding =
			    json_pack("{s++:{s:b}}", "Changes and defects in the lists of ", name,
			              ":", json_string_value(item), true);

			(void)json_object_update_recursive(findings, finding);
		}
	}
	json_array_foreach (json_object_get(config, "client_limits"), i, item) {
		json_auto_t *finding =
		    json_pack("{s:{s++:b}}",
		              "Warning: client limits are exceeded:", json_get_str(item, "problem"),
		              "; ", json_get_str(item, "fix"), true);

		(void)json_object_update_recursive(findings, finding);
	}
}

static void print_findings(struct buf *b, json_t *findings)
{
	const char *heading;
	const char *line;
	json_t *lines;
	json_t *value;

	json_object_foreach (findings, heading, lines) {
		printable_text(b, heading);
		json_object_foreach (lines, line, value) {
			buf_printf(b, "\n  ");
			printable_text(b, line);
		}
		buf_printf(b, "\n");
	}
}

static const char *explain_missing_digest(const json_t *config)
{
	return json_get_bool(config, "loaded") ? "digest not known yet"
	                                       : "not loaded, so it serves no MCP requests";
}

/* Each upstream gets only its own notes, or the output would grow quadratically. */
static void attach_config(json_t *upstream, json_t *config)
{
	const char *name = json_get_str(upstream, "name");
	json_t *notes = json_object_get(json_object_get(config, "list_notes"), name);
	json_t *own = json_copy(config);

	(void)json_object_set_new(own, "list_notes", json_pack("{s:O*}", name, notes));
	(void)json_object_set_new(upstream, "configuration", own);
}

/* Append the digest and any load error of each node's configuration to b, and add them to its
 * upstreams in by_node. Returns false if there is an error or a difference, or if one is missing.
 */
static bool report_configs(struct survey *survey, json_t *by_node, struct buf *b)
{
	json_auto_t *findings = json_object();
	json_auto_t *configs = await_configs(survey);
	const bool differ = configs_differ(configs);
	bool valid = true;
	const char *node;
	json_t *list;

	json_object_foreach (by_node, node, list) {
		json_t *config = json_object_get(configs, node);
		const char *digest = json_get_str(config, "digest");

		if (config == NULL && !json_is_null(list))
			buf_printf(b, "%s did not report its configuration.\n", node);
		if (config == NULL)
			continue;
		for (size_t i = 0; i < json_array_size(list); i++)
			attach_config(json_array_get(list, i), config);
		buf_printf(b, "Configuration on %s: %s\n", node,
		           digest[0] != '\0' ? digest : explain_missing_digest(config));
		if (json_get_str(config, "error")[0] != '\0') {
			buf_printf(b, "  invalid: ");
			printable_text(b, json_get_str(config, "error"));
			buf_printf(b, "\n");
			valid = false;
		}
		print_tool_sets(b, json_object_get(config, "tool_sets"));
		collect_findings(findings, config);
	}
	if (!valid)
		buf_printf(b, "Run `erlmcp validate` on that node for all errors.\n");
	if (differ)
		buf_printf(b, "The configuration differs between nodes. %s\n",
		           has_revision(configs)
		               ? "If this lasts, check the revision and alarms of each with "
		                 "`erlmcp-admin status`."
		               : "Install the same mcp_servers_file on all of them.");
	print_findings(b, findings);
	return valid && !differ && json_object_size(configs) == json_object_size(by_node);
}

/* --- Updating -------------------------------------------------------------------------------- */

static const json_t *find_package(const json_t *by_node, const char *node, const char *name)
{
	const json_t *package =
	    json_object_get(find_upstream(json_object_get(by_node, node), name), "package");

	return json_is_object(package) ? package : NULL;
}

/* Returns the ticket of the update, or 0 after printing why the member does not perform it. */
static long long read_ticket(struct survey_member *member, const json_t *by_node, const char *name)
{
	const json_t *list = json_object_get(by_node, member->name);
	const char *problem = "the node did not respond; repeat this command when it is back";
	long long ticket = 0;

	if (json_is_array(list) && find_upstream(list, name) == NULL)
		problem = "no such upstream; `erlmcp-admin upstreams` lists them";
	else if (json_is_array(list) && member->is_skipped)
		problem = "the node does not install this upstream; see doc/guides/sandbox.md";
	else if (!member->is_skipped && buf_text(&member->reply) != NULL)
		ticket = strtoll(buf_text(&member->reply), NULL, 10);
	if (ticket == 0)
		printf("%s: not updated: %s\n", member->name, problem);
	return ticket;
}

/* Wait for one node's update, and print its outcome. Returns whether it succeeded. */
static bool await_update(struct cli *c, const char *node, const char *name, long long ticket)
{
	json_auto_t *by_node = NULL;
	const json_t *package;
	unsigned silent = 0;
	AUTO_BUF b = buf_with_limit(SIZE_MAX);
	bool ok;

	for (unsigned polls = 0;; polls++) {
		AUTO_SURVEY survey = survey_of_node(c, node);

		json_decref(by_node);
		by_node = query_upstreams(&survey);
		package = find_package(by_node, node, name);
		if (json_get_int(package, "updated") >= ticket)
			break;
		/* A node that has restarted knows nothing of the request. */
		silent = json_get_bool(package, "installing") ? 0 : silent + 1;
		if (silent > UPDATE_SILENT_POLLS || polls > UPDATE_POLLS) {
			printf("%s: no result; check `erlmcp-admin upstreams`\n", node);
			return false;
		}
		(void)poll(NULL, 0, UPDATE_POLL_MS);
	}
	ok = json_get_str(package, "error")[0] == '\0';
	printable_text(&b, json_get_str(package, ok ? "version" : "error"));
	printf("%s: %s %s\n", node, ok ? "installed" : "failed, and will retry:",
	       buf_text(&b) == NULL ? "" : buf_text(&b));
	return ok;
}

static int update_members(struct survey *survey, const json_t *by_node, const char *name)
{
	json_auto_t *tickets = json_object();
	int code = survey->n == 0 ? CLI_DOWN : CLI_OK;
	const char *node;
	json_t *ticket;

	SURVEY_EACH (member, survey)
		member->is_skipped = find_package(by_node, member->name, name) == NULL;
	call_members(survey, "update", name);
	SURVEY_EACH (member, survey)
		(void)json_object_set_new(tickets, member->name,
		                          json_integer(read_ticket(member, by_node, name)));
	json_object_foreach (tickets, node, ticket) {
		if (json_integer_value(ticket) == 0 ||
		    !await_update(survey->cli, node, name, json_integer_value(ticket)))
			code = CLI_FAILED;
	}
	return code;
}

/* --- Restarting ------------------------------------------------------------------------------ */

/* Return why the member has not restarted the upstream, or "" if it has. list has its upstreams. */
static const char *find_restart_problem(struct survey_member *member, const json_t *list)
{
	if (!json_is_array(list))
		return "the node did not respond";
	if (member->is_skipped)
		return "no such upstream; `erlmcp-admin upstreams` lists them";
	if (survey_is_missing(member) || buf_text(&member->reply) == NULL)
		return "the node did not respond";
	return buf_text(&member->reply);
}

static int restart_members(struct survey *survey, const json_t *by_node, const char *name)
{
	int code = survey->n == 0 ? CLI_DOWN : CLI_OK;

	SURVEY_EACH (member, survey)
		member->is_skipped =
		    find_upstream(json_object_get(by_node, member->name), name) == NULL;
	call_members(survey, "restart", name);
	SURVEY_EACH (member, survey) {
		const char *problem =
		    find_restart_problem(member, json_object_get(by_node, member->name));

		if (problem[0] == '\0') {
			printf("%s: restarting; calls in progress finish first\n", member->name);
		} else {
			printf("%s: not restarted: %s\n", member->name, problem);
			code = CLI_FAILED;
		}
	}
	return code;
}

/* --- The command ----------------------------------------------------------------------------- */

/* Reduce by_node to the upstream that name refers to. Returns false after printing an error. */
static bool select_upstream(const struct cli *c, json_t *by_node, const char *name)
{
	json_auto_t *upstreams = list_upstreams(by_node);
	bool any_responded = false;
	const char *node;
	json_t *list;

	json_object_foreach (by_node, node, list)
		any_responded |= json_is_array(list);
	if (any_responded)
		name = names_resolve_upstream(c, upstreams, name);
	if (name == NULL)
		return false;
	json_object_foreach (by_node, node, list) {
		for (size_t i = json_array_size(list); i-- > 0;) {
			if (strcmp(json_get_str(json_array_get(list, i), "name"), name) != 0)
				(void)json_array_remove(list, i);
		}
	}
	return true;
}

/* name is NULL for all upstreams, along with the nodes' totals and configurations. */
static int print_report(struct survey *survey, json_t *by_node, const char *name)
{
	AUTO_BUF b = buf_with_limit(SIZE_MAX);
	const char *node;
	json_t *list;
	bool healthy;

	if (name != NULL && !select_upstream(survey->cli, by_node, name))
		return CLI_FAILED;
	healthy = upstreams_format_report(by_node, cli_use_color(stdout), &b);
	if (name == NULL) {
		json_object_foreach (by_node, node, list)
			print_node_totals(&b, node, list);
		healthy &= report_configs(survey, by_node, &b);
	}
	if (cli_flag_is_set(survey->cli, "--json"))
		(void)json_dumpf(by_node, stdout, JSON_INDENT(2) | JSON_ENSURE_ASCII);
	else
		(void)fwrite(b.base, 1, b.len, stdout);
	json_object_foreach (by_node, node, list) {
		if (json_is_null(list))
			survey_report_member(survey, node, "upstreams");
	}
	return healthy ? CLI_OK : CLI_FAILED;
}

static int run_on_members(struct cli *c, bool updates, bool restarts)
{
	AUTO_SURVEY survey = survey_of_members(c);
	json_auto_t *by_node = query_upstreams(&survey);

	if (updates)
		return update_members(&survey, by_node, c->args[1]);
	if (restarts)
		return restart_members(&survey, by_node, c->args[1]);
	return print_report(&survey, by_node, c->args[0]);
}

int upstreams_show(struct cli *c)
{
	const bool as_json = cli_flag_is_set(c, "--json");
	const bool updates = c->n_args > 0 && strcmp(c->args[0], "update") == 0;
	const bool restarts = c->n_args > 0 && strcmp(c->args[0], "restart") == 0 && !as_json;
	int code;

	if ((c->n_args == 2) != (updates || restarts) || (updates && as_json)) {
		(void)fprintf(stderr,
		              "usage: %s upstreams [UPSTREAM] [--json] | update|restart UPSTREAM\n",
		              c->program);
		return CLI_USAGE;
	}
	code = cli_load_config(c, CLI_LOAD_CONNECT);
	if (code == CLI_OK)
		code = run_on_members(c, updates, restarts);
	return code;
}
