#include "cmd/admin/logs.h"

#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "node/cli/cli.h"
#include "node/cli/names.h"
#include "node/cli/node_lines.h"
#include "node/cli/remote.h"

enum {
	TAIL_MAX = 10000,
	FOLLOW_INTERVAL_MS = 500,
	RETRY_ROUNDS = 20, /* between attempts to reach a node, each of which may take seconds */
};

/* The state of the command. All JSON values are owned. */
struct log_reader {
	struct cli *cli;
	json_t *filter;    /* see output_log_find() */
	json_t *nodes;     /* names of the nodes to query */
	json_t *positions; /* the latest "seq" received, by node */
	json_t *silent;    /* set of the nodes that did not respond to their latest query */
	size_t printed;
	bool as_json;
	bool follow;
};

/* --- Options --------------------------------------------------------------------------------- */

static json_t *parse_value(const char *flag, const char *value)
{
	if (strcmp(flag, "--since") == 0)
		return node_lines_parse_time("--since", value);
	if (strcmp(flag, "--tail") == 0)
		return node_lines_parse_number(flag, value, 0, TAIL_MAX);
	if (strcmp(flag, "--pid") == 0)
		return node_lines_parse_number(flag, value, 1, INT_MAX);
	return json_text(value);
}

static bool usage_error(const char *subject, const char *problem)
{
	(void)fprintf(stderr, "erlmcp-admin: %s: %s\n", subject, problem);
	return false;
}

/* Returns false after printing an error. */
static bool parse_options(struct log_reader *r, int argc, char **argv)
{
	for (int i = 0; i < argc; i++) {
		const char *arg = argv[i];

		if (strcmp(arg, "--json") == 0)
			r->as_json = true;
		else if (strcmp(arg, "--follow") == 0 || strcmp(arg, "-f") == 0)
			r->follow = true;
		else if (strncmp(arg, "--", 2) != 0 &&
		         json_object_get(r->filter, "upstream") != NULL)
			return usage_error(arg, "expected only one upstream");
		else if (strncmp(arg, "--", 2) != 0)
			(void)json_object_set_new(r->filter, "upstream", json_text(arg));
		else if (++i == argc)
			return usage_error(arg, "expected a value");
		else if (json_object_set_new(r->filter, arg + 2, parse_value(arg, argv[i])) != 0)
			return false;
	}
	return json_object_get(r->filter, "upstream") != NULL ||
	       usage_error("logs", "expected an upstream; `erlmcp-admin upstreams` lists them");
}

/* Apply --node, which is a member's name or either half of it. Returns false after printing an
 * error. */
static bool select_nodes(struct log_reader *r)
{
	const char *wanted = json_get_str(r->filter, "node");
	const size_t len = strlen(wanted);

	for (size_t i = json_array_size(r->nodes); len > 0 && i-- > 0;) {
		const char *name = json_string_value(json_array_get(r->nodes, i));
		const char *at = strchrnul(name, '@');

		if (strcmp(name, wanted) != 0 && (*at == '\0' || strcmp(at + 1, wanted) != 0) &&
		    ((size_t)(at - name) != len || strncmp(name, wanted, len) != 0))
			(void)json_array_remove(r->nodes, i);
	}
	return len == 0 || json_array_size(r->nodes) > 0 ||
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
		if (entry != NULL && i >= list->first)
			print_entry(r, list->lines[i], entry);
	}
	(void)fflush(stdout);
}

/* --- Querying nodes -------------------------------------------------------------------------- */

static void query_node(struct log_reader *r, const char *node, struct node_lines *list)
{
	const size_t responded = list->responded;

	(void)json_object_set_new(r->filter, "after",
	                          json_integer(json_get_int(r->positions, node)));
	node_lines_query(list, r->cli, node, r->filter);
	if (list->responded > responded) {
		if (json_object_del(r->silent, node) == 0)
			(void)fprintf(stderr, "erlmcp-admin: %s is responding again\n", node);
	} else if (json_object_get(r->silent, node) == NULL) {
		(void)json_object_set_new(r->silent, node, json_true());
		(void)fprintf(stderr,
		              "erlmcp-admin: %s did not respond, so its output is missing\n", node);
	}
}

/* Print the entries that are new since the previous call. Returns a CLI_* exit code. */
static int print_new_entries(struct log_reader *r, bool retry_silent)
{
	const json_t *tail = json_object_get(r->filter, "tail");
	struct node_lines list;
	const json_t *node;
	bool complete;
	size_t i;

	node_lines_init(&list, "erlmcp_upstreams", "logs");
	json_array_foreach (r->nodes, i, node) {
		if (retry_silent || json_object_get(r->silent, json_string_value(node)) == NULL)
			query_node(r, json_string_value(node), &list);
	}
	complete =
	    node_lines_sort(&list, tail == NULL ? SIZE_MAX : (size_t)json_integer_value(tail));
	consume_lines(r, &list);
	node_lines_close(&list);
	if (list.responded == 0)
		return CLI_DOWN;
	return complete && json_object_size(r->silent) == 0 ? CLI_OK : CLI_FAILED;
}

/* Like print_new_entries(), for the first query. Its result can also be empty because the
 * upstream's name is misspelled or is that of a tool. Returns false after printing an error. */
static bool print_first_entries(struct log_reader *r, const json_t *status, int *ret_code)
{
	const char *given = json_get_str(r->filter, "upstream");
	const char *name;

	*ret_code = print_new_entries(r, true);
	if (*ret_code == CLI_DOWN || status == NULL || json_object_size(r->positions) > 0)
		return true;
	name = names_resolve_upstream(r->cli, json_object_get(status, "upstreams"), given);
	if (name != NULL && strcmp(name, given) != 0) {
		(void)json_object_set_new(r->filter, "upstream", json_string(name));
		*ret_code = print_new_entries(r, false);
	}
	return name != NULL;
}

static void follow(struct log_reader *r)
{
	struct pollfd output = {.fd = STDOUT_FILENO}; /* reports only errors and hangups */

	(void)json_object_del(r->filter, "tail");
	for (unsigned round = 1; poll(&output, 1, FOLLOW_INTERVAL_MS) <= 0 && !ferror(stdout);
	     round = (round + 1) % RETRY_ROUNDS)
		(void)print_new_entries(r, round == 0);
}

static int print_logs(struct log_reader *r, const json_t *status)
{
	const char *user = json_opt_str(r->filter, "user");
	int code;

	if (!select_nodes(r))
		return CLI_USAGE;
	if (!print_first_entries(r, status, &code))
		return CLI_FAILED;
	if (code == CLI_DOWN)
		return code;
	/* With --follow, the operator may be waiting for a user's first call. */
	if (user != NULL && r->printed == 0 && !names_check_user(r->cli, user) && !r->follow)
		return CLI_FAILED;
	if (r->follow)
		follow(r);
	else if (r->printed == 0 && !r->as_json)
		(void)fprintf(stderr, "No recent output matches.\n");
	return code;
}

int logs_show(struct cli *c, int argc, char **argv)
{
	struct log_reader r = {
	    .cli = c, .filter = json_object(), .positions = json_object(), .silent = json_object()};
	json_auto_t *status = NULL;
	int code = CLI_USAGE;

	if (parse_options(&r, argc, argv)) {
		code = cli_load_config(c, CLI_LOAD_CONNECT);
		if (code == CLI_OK) {
			status = remote_local_status(c);
			r.nodes = node_lines_members(c, status);
			code = print_logs(&r, status);
		}
		config_close(&c->config);
	}
	json_decref(r.nodes);
	json_decref(r.filter);
	json_decref(r.positions);
	json_decref(r.silent);
	return code;
}
