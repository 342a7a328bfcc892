#include "cli/status.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/status_internal.h"

enum {
	MATRIX_MAX = 16,      /* maximum cluster size */
	LINE_MAX_BYTES = 600, /* fits a sentence with two long node names */
	TEXT_MAX = 1024 * 1024,
	NEARLY_PERCENT = 80, /* report a limit once its usage exceeds this */
};

/* Render the shutdown countdown of a node in a minority partition. A node that still responds after
 * the countdown has expired is not going to shut down. */
static void countdown(const struct page *p, double left_ms)
{
	char left[32];

	(void)page_span_of(left_ms, left, sizeof left);
	if (left_ms > 0 && page_truth(p->status, "force_shutdown"))
		buf_printf(p->b, "  it stops in %s, unless the network heals before\n", left);
	else
		buf_printf(p->b, "  it stays up, and fenced (FORCE_SHUTDOWN=false)\n");
}

static bool has_stalled_member(const json_t *status, bool only_self)
{
	const json_t *m;
	size_t i;

	json_array_foreach (json_object_get(status, "members"), i, m) {
		if (show_member_is_stalled(m) && (!only_self || page_truth(m, "self")))
			return true;
	}
	return false;
}

static void verdict(const struct page *p)
{
	const json_t *left = json_object_get(p->status, "countdown_left_ms");
	const char *state = page_text(p->status, "state");
	char age[32];

	buf_printf(p->b, "%s: ", page_text(p->status, "node"));
	if (has_stalled_member(p->status, true))
		page_coloured(p, "31;1", "HTTP stalled; otherwise ");
	page_coloured(p, page_state_colour(state), state);
	buf_printf(p->b, " for %s\n", page_span(p->status, "state_age_ms", age, sizeof age));
	page_sentence(p, page_text(p->status, "why"), 2, 0);
	if (json_is_number(left))
		countdown(p, json_number_value(left));
}

static void warnings(const struct page *p)
{
	const char *warning = page_text(json_object_get(p->status, "quorum"), "warning");

	if (warning[0] != '\0') {
		page_coloured(p, "33;1", "WARNING");
		page_sentence(p, warning, 2, 6);
	}
	show_alarms(p);
}

/* Render the last successful consistency check and the progress of any snapshot transfer. */
static void checked(const struct page *p)
{
	const json_t *audit = json_object_get(p->status, "audit");
	const json_t *sync = json_object_get(p->status, "sync");
	const double all = json_number_value(json_object_get(sync, "bytes_all"));

	if (json_is_integer(json_object_get(audit, "verified_index")))
		buf_printf(p->b, "Checked  equal to a majority at index %lld, digest %s\n",
		           page_integer(audit, "verified_index"),
		           page_text(audit, "verified_digest"));
	if (json_is_integer(json_object_get(sync, "fetching")) && all > 0)
		buf_printf(p->b, "Sync     fetching the state at index %lld, %.0f %%\n",
		           page_integer(sync, "fetching"),
		           100.0 * (double)page_integer(sync, "bytes_done") / all);
}

static bool has_lease(const struct page *p)
{
	const json_t *raft = json_object_get(p->status, "raft");

	return json_number_value(json_object_get(raft, "lease_left_ms")) > 0;
}

static void facts(const struct page *p)
{
	const json_t *quorum = json_object_get(p->status, "quorum");
	const json_t *raft = json_object_get(p->status, "raft");
	const json_t *store = json_object_get(p->status, "store");
	const char *leader = page_text(p->status, "leader");
	const long long sessions = page_integer(store, "sessions");
	char lease[32] = "none";

	buf_printf(
	    p->b, "\nQuorum   %lld in sight, %lld needed; %lld voter%s, quorum size %lld; %s\n",
	    page_integer(p->status, "reachable"), page_integer(p->status, "needed"),
	    page_integer(quorum, "configured"), page_integer(quorum, "configured") == 1 ? "" : "s",
	    page_integer(quorum, "size"), page_text(p->status, "side"));
	if (has_lease(p))
		(void)page_span(raft, "lease_left_ms", lease, sizeof lease);
	buf_printf(p->b, "Leader   %s, term %lld; lease left: %s\n",
	           leader[0] == '\0' ? "none known" : leader, page_integer(raft, "term"), lease);
	if (page_text(p->status, "change")[0] != '\0') {
		buf_printf(p->b, "Change  ");
		page_sentence(p, page_text(p->status, "change"), 9, 8);
	}
	buf_printf(p->b, "Log      stored %lld, committed %lld, applied %lld\n",
	           page_integer(raft, "stored"), page_integer(raft, "commit"),
	           page_integer(raft, "applied"));
	buf_printf(p->b, "State    %lld session%s, index %lld, digest %s\n", sessions,
	           sessions == 1 ? "" : "s", page_integer(store, "index"),
	           page_text(store, "digest"));
	checked(p);
	show_versions(p);
}

/* Return the connectivity edge between the members from and to, or NULL. */
static const json_t *find_edge(const json_t *edges, const char *from, const char *to)
{
	const json_t *e;
	size_t i;

	json_array_foreach (edges, i, e) {
		if (strcmp(page_text(e, "from"), from) == 0 && strcmp(page_text(e, "to"), to) == 0)
			return e;
	}
	return NULL;
}

static const json_t *find_member(const struct page *p, const char *name)
{
	const json_t *m;
	size_t i;

	json_array_foreach (json_object_get(p->status, "members"), i, m) {
		if (strcmp(page_text(m, "name"), name) == 0)
			return m;
	}
	return NULL;
}

static bool is_refused(const json_t *m)
{
	return page_text(m, "refused")[0] != '\0';
}

/* Return the connectivity matrix label for an edge. A link that is down because of a rejected
 * connection or a dead member is not shown as a partition. */
static const char *cell(const struct page *p, const json_t *e)
{
	const json_t *up = json_object_get(e, "up");
	const json_t *from = find_member(p, page_text(e, "from"));

	if (json_is_true(up))
		return "ok";
	if (!json_is_false(up))
		return "?";
	if (is_refused(from) || is_refused(find_member(p, page_text(e, "to"))))
		return "REF";
	return page_truth(from, "dead") ? "OFF" : "CUT";
}

static void refusals(const struct page *p)
{
	const json_t *m;
	char line[LINE_MAX_BYTES];
	size_t i;

	json_array_foreach (json_object_get(p->status, "members"), i, m) {
		const char *why = page_text(m, "refused");

		if (why[0] == '\0')
			continue;
		(void)snprintf(line, sizeof line, "REF: %s runs, but refuses, or is refused: %s",
		               page_text(m, "name"),
		               strcmp(why, "wrong_cookie") == 0 ? "wrong cookie"
		                                                : "duplicate node name");
		page_sentence(p, line, 3, 0);
	}
}

static void deaths(const struct page *p)
{
	const json_t *m;
	char line[LINE_MAX_BYTES];
	size_t i;

	json_array_foreach (json_object_get(p->status, "members"), i, m) {
		if (!page_truth(m, "dead") || is_refused(m))
			continue;
		(void)snprintf(line, sizeof line, "OFF: %s is dead: its process ended",
		               page_text(m, "name"));
		page_sentence(p, line, 3, 0);
	}
}

static void cuts(const struct page *p)
{
	const json_t *edges = json_object_get(p->status, "edges");
	const json_t *e;
	char line[LINE_MAX_BYTES];
	char age[32];
	size_t i;

	refusals(p);
	deaths(p);
	json_array_foreach (edges, i, e) {
		if (strcmp(cell(p, e), "CUT") != 0)
			continue;
		(void)snprintf(line, sizeof line, "seen from %s: %s has been silent for %s",
		               page_text(e, "to"), page_text(e, "from"),
		               page_span(e, "age_ms", age, sizeof age));
		page_sentence(p, line, 3, 0);
	}
}

/* Return true if the links between all n members are known to be up in both directions. */
static bool all_hear_all(const json_t *edges, size_t n)
{
	const json_t *e;
	size_t up = 0;
	size_t i;

	json_array_foreach (edges, i, e)
		up += json_is_true(json_object_get(e, "up"));
	return up == n * (n - 1);
}

static void matrix(const struct page *p)
{
	const json_t *members = json_object_get(p->status, "members");
	const json_t *edges = json_object_get(p->status, "edges");
	const size_t n = json_array_size(members);

	if (n < 2 || n > MATRIX_MAX)
		return;
	if (all_hear_all(edges, n)) {
		buf_printf(p->b, "\nAll members hear each other.\n");
		return;
	}
	buf_printf(p->b, "\nWho hears whom: in line 1 stands whom member 1 hears\n  ");
	for (size_t from = 0; from < n; from++)
		buf_printf(p->b, "%4zu", from + 1);
	for (size_t to = 0; to < n; to++) {
		buf_printf(p->b, "\n%2zu", to + 1);
		for (size_t from = 0; from < n; from++)
			buf_printf(
			    p->b, "%4s",
			    from == to
			        ? "."
			        : cell(p,
			               find_edge(edges,
			                         page_text(json_array_get(members, from), "name"),
			                         page_text(json_array_get(members, to), "name"))));
	}
	buf_u8(p->b, '\n');
	cuts(p);
}

/* Render the inconsistencies that the node found between its sources of cluster information. */
static void disagreements(const struct page *p)
{
	const json_t *list = json_object_get(p->status, "disagreements");
	const json_t *item;
	size_t i;

	if (json_array_size(list) > 0)
		buf_printf(p->b, "\nThis does not fit together\n");
	json_array_foreach (list, i, item)
		page_sentence(p, json_string_value(item), 3, 0);
}

/* Render the limits that are nearly exhausted or have caused rejections. */
static void limits(const struct page *p)
{
	const json_t *list = json_object_get(p->status, "limits");
	const json_t *limit;
	bool any = false;
	size_t i;

	json_array_foreach (list, i, limit) {
		const long long all = page_integer(limit, "limit");
		const long long used = page_integer(limit, "in_use");
		const long long refused = page_integer(limit, "refused");

		if (refused == 0 && used * 100 <= all * NEARLY_PERCENT)
			continue;
		buf_printf(p->b, "%s   %-20s", any ? "" : "\nLimits\n", page_text(limit, "name"));
		any = true;
		if (json_is_integer(json_object_get(limit, "in_use")))
			buf_printf(p->b, "%lld of %lld in use", used, all);
		else
			buf_printf(p->b, "at most %lld", all);
		if (refused > 0)
			buf_printf(p->b, "; refused or closed since the start: %lld", refused);
		buf_u8(p->b, '\n');
	}
}

static json_t *parse(const struct buf *json)
{
	json_t *status = json_loadb((const char *)json->base, json->len, 0, NULL);

	if (json_is_object(status) && page_text(status, "state")[0] != '\0')
		return status;
	json_decref(status);
	return NULL;
}

enum status show_text(const struct buf *json, bool colour, bool everything, struct buf *b)
{
	json_t *status = parse(json);
	const struct page p = {status, b, colour};

	if (status == NULL)
		return ST_MALFORMED;
	verdict(&p);
	warnings(&p);
	if (everything)
		facts(&p);
	show_members(&p, has_lease(&p));
	if (everything) {
		matrix(&p);
		disagreements(&p);
		limits(&p);
	}
	json_decref(status);
	return buf_status(b);
}

bool show_colour(FILE *to)
{
	return isatty(fileno(to)) && getenv("NO_COLOR") == NULL;
}

bool show_serving(const struct buf *json)
{
	json_t *status = parse(json);
	const bool serving =
	    status != NULL && page_truth(status, "serving") && !has_stalled_member(status, true);

	json_decref(status);
	return serving;
}

bool show_any_stalled(const struct buf *json)
{
	json_t *status = parse(json);
	const bool stalled = has_stalled_member(status, false);

	json_decref(status);
	return stalled;
}

static bool show(const struct buf *json, bool colour, bool everything)
{
	struct buf b;

	buf_init(&b, TEXT_MAX);
	if (show_text(json, colour, everything, &b) == ST_OK)
		(void)fwrite(b.base, 1, b.len, stdout);
	else
		(void)fprintf(stderr, "the node's answer is not a status: %.200s\n",
		              json->len == 0 ? "" : (const char *)json->base);
	(void)fflush(stdout);
	buf_close(&b);
	return show_serving(json);
}

bool show_summary(const struct buf *json, bool colour)
{
	return show(json, colour, false);
}

bool show_cluster(const struct buf *json, bool colour)
{
	return show(json, colour, true);
}
