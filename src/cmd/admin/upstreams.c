#include <jansson.h>
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "cli/cli.h"
#include "cli/format.h"
#include "cli/remote.h"
#include "cli/status.h"
#include "cmd/admin/upstreams.h"
#include "control/server.h"
#include "erlang/net/blocking_client.h"

enum { ASK_MS = 3000, ANSWER_MAX = 1 << 20, SPAN_MAX = 32 };

/* --- Formatting ------------------------------------------------------------------------------ */

static bool has_failed(const json_t *u)
{
	return strcmp(page_text(u, "state"), "failed") == 0;
}

static const json_t *find(const json_t *list, const char *name)
{
	const json_t *u;
	size_t i;

	json_array_foreach (list, i, u) {
		if (strcmp(page_text(u, "name"), name) == 0)
			return u;
	}
	return NULL;
}

static void put_times(struct buf *b, const json_t *u)
{
	const json_t *p99 = json_object_get(u, "p99_ms");

	if (json_is_number(p99))
		buf_printf(b, ", p99 %.*f ms", json_number_value(p99) < 10 ? 1 : 0,
		           json_number_value(p99));
}

/* Print the status line of one upstream on one node, followed by the reason if it has failed. */
static void put_at(struct page *p, const char *node, const json_t *u)
{
	struct buf *b = p->b;
	char span[SPAN_MAX];
	const long long clients = page_integer(u, "clients");
	const long long restarts = page_integer(u, "restarts");
	const char *state = page_text(u, "state");

	buf_printf(b, "  %-24.24s ", node);
	page_coloured(p, has_failed(u) ? "31" : "32", state);
	buf_printf(b, "%*s %-9s", (int)(10 - strlen(state)), "",
	           page_span(u, "state_ms", span, sizeof span));
	buf_printf(b, " %lld client%s%s", clients, clients == 1 ? "" : "s", "");
	put_times(b, u);
	if (restarts > 0)
		buf_printf(b, ", ended %lld time%s", restarts, restarts == 1 ? "" : "s");
	buf_printf(b, "\n");
	if (has_failed(u)) {
		buf_printf(b, "      ");
		page_sentence(p, page_text(u, "why"), 6, 6);
	}
}

static void put_title(struct page *p, const char *name, json_t *told)
{
	const char *first = NULL;
	bool differ = false;
	const json_t *u = NULL;
	const char *node;
	json_t *list;

	json_object_foreach (told, node, list) {
		const json_t *here = find(list, name);
		const char *version = here == NULL ? "" : page_text(here, "version");

		if (here != NULL && (u == NULL || page_integer(here, "tools") > 0))
			u = here;
		if (version[0] == '\0')
			continue;
		differ = differ || (first != NULL && strcmp(first, version) != 0);
		first = version;
	}
	buf_printf(p->b, "%s%s%s: %lld tools, %lld resources, %lld prompts\n", name,
	           first == NULL ? "" : " ", first == NULL ? "" : first, page_integer(u, "tools"),
	           page_integer(u, "resources"), page_integer(u, "prompts"));
	if (differ)
		page_sentence(
		    p,
		    "  Its version is not the same at all nodes: clients may find other tools "
		    "at each. Name the version in the command.\n",
		    2, 0);
}

bool upstreams_text(json_t *told, bool colour, struct buf *b)
{
	struct page p = {.b = b, .colour = colour};
	json_t *names = json_object();
	bool good = true;
	bool answers = false;
	const char *node;
	const char *name;
	json_t *list;
	json_t *u;
	size_t i;

	json_object_foreach (told, node, list) {
		json_array_foreach (list, i, u)
			(void)json_object_set_new(names, page_text(u, "name"), json_true());
		if (json_is_null(list))
			buf_printf(b, "%s does not answer.\n", node);
		answers = answers || !json_is_null(list);
	}
	json_object_foreach (names, name, u) {
		put_title(&p, name, told);
		json_object_foreach (told, node, list) {
			const json_t *at = find(list, name);

			if (at != NULL)
				put_at(&p, node, at);
			good = good && !has_failed(at);
		}
	}
	if (answers && json_object_size(names) == 0)
		buf_printf(b, "There are none: the setting mcp_config names them.\n");
	json_decref(names);
	return good && answers;
}

/* --- Querying nodes -------------------------------------------------------------------------- */

static void ask(struct tool *t, const char *node, json_t *told)
{
	const struct remote_call call = {
	    .node = node, .module = "erlmcp_upstreams", .function = "list", .timeout_ms = ASK_MS};
	json_t *list = NULL;
	struct buf b;

	buf_init(&b, ANSWER_MAX);
	if (remote_text(t, &call, &b) == ST_OK)
		list = json_loadb((const char *)b.base, b.len, 0, NULL);
	(void)json_object_set_new(told, node, list == NULL ? json_null() : list);
	buf_close(&b);
}

/* Fetch the cluster status from the local node. The caller owns the result. Returns NULL on
 * failure; a failed request has already been reported to the user. */
static json_t *ask_here(struct cli *c)
{
	const struct control_request request = {c->config.values.data_dir, "cluster-status", NULL,
	                                        0, ASK_MS};
	struct control_answer a;
	json_t *status;

	if (cli_ask(c, &request, &a) != CLI_OK)
		return NULL;
	status = json_loadb((const char *)a.out.base, a.out.len, 0, NULL);
	buf_close(&a.out);
	buf_close(&a.err);
	return status;
}

/* Collect the upstreams of every member known to the local node or, if it is down, of every member
 * in the configuration. The caller owns the result. */
static json_t *ask_all(struct cli *c)
{
	const struct node_config *v = &c->config.values;
	json_t *told = json_object();
	struct tool *t = remote_open(c);
	json_t *status;
	const json_t *m;
	size_t i;

	if (t == NULL) {
		json_decref(told);
		return NULL;
	}
	status = ask_here(c);
	json_array_foreach (json_object_get(status, "members"), i, m) {
		const char *name = page_text(m, "name");

		if (strcmp(name, page_text(status, "node")) == 0)
			(void)json_object_set(told, name, json_object_get(status, "upstreams"));
		else
			ask(t, name, told);
	}
	for (i = 0; status == NULL && i < v->n_expected; i++)
		ask(t, v->expected[i], told);
	json_decref(status);
	tool_close(t);
	return told;
}

int upstreams_show(struct cli *c, int argc, char **argv)
{
	int code = cli_load(c, CLI_ASK);
	json_t *told = code == CLI_OK ? ask_all(c) : NULL;
	struct buf b;

	buf_init(&b, ANSWER_MAX);
	if (code == CLI_OK && told == NULL)
		code = CLI_DOWN;
	if (told != NULL) {
		code = upstreams_text(told, show_colour(stdout), &b) ? CLI_OK : CLI_FAILED;
		if (cli_flag(argc, argv, "--json"))
			(void)json_dumpf(told, stdout, JSON_INDENT(2));
		else
			(void)fwrite(b.base, 1, b.len, stdout);
	}
	buf_close(&b);
	json_decref(told);
	config_close(&c->config);
	return code;
}
