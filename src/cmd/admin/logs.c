#include "cmd/admin/logs.h"

#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/arena.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "node/cli/cli.h"
#include "node/cli/names.h"
#include "node/cli/node_lines.h"
#include "node/cli/survey.h"

enum {
	REQUEST_TIMEOUT_MS = 10000,
	REPLY_BYTES_MAX = 3 << 20, /* at which output_log_find() stops */
	FOLLOW_INTERVAL_MS = 500,
	RETRY_ROUNDS = 20, /* between attempts to reach a node, each of which may take seconds */
};

/* The state of the command. All JSON values are owned. */
struct log_reader {
	struct cli *cli;
	struct survey survey; /* skips the members that --node excludes */
	json_t *filter;       /* see output_log_find(), which ignores "node" and "until" */
	size_t tail;          /* SIZE_MAX for all lines */
	size_t skip;          /* see node_lines_cut() */
	json_t *positions;    /* the latest "seq" received, by node */
	json_t *silent;       /* set of the nodes that did not respond to their latest query */
	size_t printed;
	bool as_json;
	bool follow;
};

/* --- Options --------------------------------------------------------------------------------- */

static json_t *parse_value(struct log_reader *r, const struct cli_given_flag *flag, const char *key)
{
	const char *value = flag->value;

	if (strcmp(key, "since") == 0)
		return node_lines_parse_time(flag->name, value);
	if (strcmp(key, "until") == 0)
		return node_lines_parse_until(value, &r->skip);
	if (strcmp(key, "tail") == 0)
		return node_lines_parse_number(flag->name, value, 0, NODE_LINES_LIMIT_MAX);
	if (strcmp(key, "pid") == 0)
		return node_lines_parse_number(flag->name, value, 1, INT_MAX);
	return json_text(value);
}

static bool usage_error(const char *subject, const char *problem)
{
	(void)fprintf(stderr, "erlmcp-admin: %s: %s\n", subject, problem);
	return false;
}

/* Returns false after printing an error. */
static bool parse_options(struct log_reader *r)
{
	const struct cli *c = r->cli;

	r->as_json = cli_flag_is_set(c, "--json");
	r->follow = cli_flag_is_set(c, "--follow") || cli_flag_is_set(c, "-f");
	(void)json_object_set_new(r->filter, "upstream", json_text(c->args[0]));
	for (size_t i = 0; i < c->n_flags; i++) {
		const char *key = c->flags[i].name + strlen("--");

		if (c->flags[i].value != NULL &&
		    json_object_set_new(r->filter, key, parse_value(r, &c->flags[i], key)) != 0)
			return false;
	}
	r->tail = cli_flag_is_set(c, "--tail") ? (size_t)json_get_int(r->filter, "tail") : SIZE_MAX;
	/* One more line shows whether the list is cut. */
	if (r->tail != SIZE_MAX && !cli_flag_is_set(c, "--until"))
		(void)json_object_set_new(r->filter, "tail", json_integer((json_int_t)r->tail + 1));
	else
		(void)json_object_del(r->filter, "tail");
	return !r->follow || !cli_flag_is_set(c, "--until") ||
	       usage_error("logs", "give either --follow or --until");
}

/* Apply --node, which is a member's name or either half of it. Returns false after printing an
 * error. */
static bool select_nodes(struct log_reader *r)
{
	const char *wanted = json_get_str(r->filter, "node");
	const size_t len = strlen(wanted);
	bool is_found = false;

	SURVEY_EACH (member, &r->survey) {
		const char *name = member->name;
		const char *at = strchrnul(name, '@');
		const bool is_host = *at != '\0' && strcmp(at + 1, wanted) == 0;
		const bool is_prefix =
		    (size_t)(at - name) == len && strncmp(name, wanted, len) == 0;

		member->is_skipped = len > 0 && strcmp(name, wanted) != 0 && !is_host && !is_prefix;
		is_found |= !member->is_skipped;
	}
	return len == 0 || is_found ||
	       usage_error(wanted, "no such member; `erlmcp-admin cluster status` lists them");
}

/* --- Output ---------------------------------------------------------------------------------- */

/* The node's own events are marked differently from stderr, so a process cannot forge them. */
static void format_entry(struct buf *b, const json_t *entry)
{
	const char *user = json_get_str(entry, "user");
	const char *session = json_get_str(entry, "session");

	printable_text(b, json_get_str(entry, "time"));
	buf_u8(b, ' ');
	printable_text(b, json_get_str(entry, "node"));
	if (json_get_int(entry, "pid") != 0)
		buf_printf(b, " pid=%lld", json_get_int(entry, "pid"));
	buf_printf(b, "%s", user[0] == '\0' ? "" : " user=");
	printable_text(b, user);
	buf_printf(b, "%s", session[0] == '\0' ? "" : " session=");
	printable_text(b, session);
	buf_printf(b, strcmp(json_get_str(entry, "event"), "stderr") == 0 ? " | " : " * ");
	printable_text(b, json_get_str(entry, "text"));
}

static void print_entry(struct log_reader *r, struct bytes_view line, const json_t *entry)
{
	AUTO_BUF b = buf_with_limit(SIZE_MAX);

	if (r->as_json)
		buf_bytes(&b, line.at, line.len);
	else
		format_entry(&b, entry);
	if (buf_text(&b) != NULL)
		(void)puts(buf_text(&b));
	r->printed++;
}

static void consume_lines(struct log_reader *r, const struct node_lines *list)
{
	for (size_t i = 0; i < list->n; i++) {
		json_auto_t *entry =
		    json_loadb((const char *)list->lines[i].at, list->lines[i].len, 0, NULL);
		const char *node = json_get_str(entry, "node");

		if (json_get_int(entry, "seq") > json_get_int(r->positions, node))
			(void)json_object_set(r->positions, node, json_object_get(entry, "seq"));
		if (entry != NULL && i >= list->first && i < list->end)
			print_entry(r, list->lines[i], entry);
	}
	(void)fflush(stdout);
}

/* --- Querying nodes -------------------------------------------------------------------------- */

static void ask_members(struct log_reader *r)
{
	AUTO_ARENA arena = arena_with_limit(SIZE_MAX);

	SURVEY_EACH (member, &r->survey) {
		(void)json_object_set_new(r->filter, "after",
		                          json_integer(json_get_int(r->positions, member->name)));
		member->argument = survey_json_argument(&arena, r->filter);
	}
	(void)survey_ask(&r->survey, &(struct remote_call){.module = "erlmcp_upstreams",
	                                                   .function = "logs",
	                                                   .timeout_ms = REQUEST_TIMEOUT_MS});
}

static void report_changes(struct log_reader *r, const struct survey_member *member)
{
	if (!survey_is_missing(member)) {
		if (json_object_del(r->silent, member->name) == 0)
			(void)fprintf(stderr, "erlmcp-admin: %s is responding again\n",
			              member->name);
	} else if (json_object_get(r->silent, member->name) == NULL) {
		(void)json_object_set_new(r->silent, member->name, json_true());
		survey_report_member(&r->survey, member->name, "lines");
	}
}

/* A node returns only its latest lines, but has room for all those of one process. */
static void report_full_reply(const struct survey_member *member)
{
	size_t n = 0;

	for (size_t i = 0; i < member->reply.len; i++)
		n += member->reply.base[i] == '\n';
	if (n >= NODE_LINES_LIMIT_MAX || member->reply.len >= REPLY_BYTES_MAX)
		(void)fprintf(
		    stderr,
		    "erlmcp-admin: %s returns only its latest %zu lines; for earlier ones, "
		    "select a process with --pid\n",
		    member->name, n);
}

static void select_lines(const struct log_reader *r, struct node_lines *list)
{
	int64_t until_ms;
	size_t later = 0;

	if (!timestamp_parse(json_get_str(r->filter, "until"), &until_ms))
		until_ms = INT64_MAX;
	while (later < list->n && node_lines_time(list, list->n - 1 - later) >= until_ms)
		later++;
	node_lines_select(list, later + r->skip, r->tail);
}

/* Print the entries that are new since the previous call. Returns a CLI_* exit code. */
static int print_new_entries(struct log_reader *r)
{
	struct node_lines list;

	ask_members(r);
	node_lines_init(&list);
	node_lines_add(&list, &r->survey);
	node_lines_sort(&list);
	select_lines(r, &list);
	consume_lines(r, &list);
	if (list.first > 0 && list.first < list.end) {
		const struct list_cut cut = node_lines_cut(&list, "lines");

		list_cut_report(&cut);
	}
	SURVEY_EACH (member, &r->survey) {
		if (member->is_skipped)
			continue;
		report_changes(r, member);
		if (r->tail > 0)
			report_full_reply(member);
	}
	node_lines_close(&list);
	if (list.responded == 0)
		return CLI_DOWN;
	return json_object_size(r->silent) == 0 ? CLI_OK : CLI_FAILED;
}

/* Like print_new_entries(), for the first query. Its result can also be empty because the
 * upstream's name is misspelled or is that of a tool. Returns false after printing an error. */
static bool print_first_entries(struct log_reader *r, int *ret_code)
{
	const json_t *status = r->survey.status;
	const char *given = json_get_str(r->filter, "upstream");
	const char *name;

	*ret_code = print_new_entries(r);
	if (*ret_code == CLI_DOWN || status == NULL || json_object_size(r->positions) > 0)
		return true;
	name = names_resolve_upstream(r->cli, json_object_get(status, "upstreams"), given);
	if (name != NULL && strcmp(name, given) != 0) {
		(void)json_object_set_new(r->filter, "upstream", json_string(name));
		*ret_code = print_new_entries(r);
	}
	return name != NULL;
}

static void follow(struct log_reader *r)
{
	struct pollfd output = {.fd = STDOUT_FILENO}; /* reports only errors and hangups */

	(void)json_object_del(r->filter, "tail");
	r->tail = SIZE_MAX;
	for (unsigned round = 1; poll(&output, 1, FOLLOW_INTERVAL_MS) <= 0 && !ferror(stdout);
	     round = (round + 1) % RETRY_ROUNDS) {
		SURVEY_EACH (member, &r->survey) {
			if (round == 0)
				member->outcome = SURVEY_NOT_ASKED;
		}
		(void)print_new_entries(r);
	}
}

/* Returns false after printing an error. */
static bool check_user(const struct log_reader *r, const char *user)
{
	if (r->survey.status != NULL)
		return names_check_user(r->cli, user);
	return usage_error(user, "cannot check that this is a user without the local node");
}

static int print_logs(struct log_reader *r)
{
	const char *user = json_opt_str(r->filter, "user");
	int code;

	if (!select_nodes(r))
		return CLI_USAGE;
	if (!print_first_entries(r, &code))
		return CLI_FAILED;
	if (code == CLI_DOWN)
		return code;
	/* With --follow, the operator may be waiting for a user's first call. */
	if (user != NULL && r->printed == 0 && !check_user(r, user) && !r->follow)
		return CLI_FAILED;
	if (r->follow)
		follow(r);
	else if (r->printed == 0 && !r->as_json)
		(void)fprintf(stderr, "No recent output matches.\n");
	return code;
}

int logs_show(struct cli *c)
{
	struct log_reader r = {
	    .cli = c, .filter = json_object(), .positions = json_object(), .silent = json_object()};
	int code = parse_options(&r) ? cli_load_config(c, CLI_LOAD_CONNECT) : CLI_USAGE;

	if (code == CLI_OK) {
		r.survey = survey_of_members(c);
		code = print_logs(&r);
	}
	survey_close(&r.survey);
	json_decref(r.filter);
	json_decref(r.positions);
	json_decref(r.silent);
	return code;
}
