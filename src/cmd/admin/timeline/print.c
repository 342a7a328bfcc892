/* Formats an incident timeline as text or JSON. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/json_text.h"
#include "cli/format.h"
#include "cmd/admin/timeline/incident.h"

enum {
	STAMP_MAX = 32,
	LINE_MAX_BYTES = 4096,
	INDENT = 24, /* column at which an event's description starts */
	NAME_WIDTH = 40,
	DAY = 11,            /* length of the date prefix of a timestamp */
	TROUBLES_MAX = 20,   /* keeps the summary short enough for a ticket */
	SUMMARY_INDENT = 20, /* column after a full timestamp */
};

/* Format Unix milliseconds as a UTC timestamp, such as "2026-11-22 03:10:01". */
static void stamp(int64_t wall_ms, char ret[STAMP_MAX])
{
	const time_t at = (time_t)(wall_ms / 1000);
	struct tm tm;

	ret[0] = '\0';
	if (gmtime_r(&at, &tm) != NULL)
		(void)strftime(ret, STAMP_MAX, "%Y-%m-%d %H:%M:%S", &tm);
}

/* Format an uncertainty in milliseconds, such as "+-0.1", or "+-?" if it is unknown. */
static void uncertainty(int64_t error_us, char ret[16])
{
	if (error_us < 0)
		(void)snprintf(ret, 16, "+-?");
	else if (error_us < 9950)
		(void)snprintf(ret, 16, "+-%.1f", (double)error_us / 1000);
	else
		(void)snprintf(ret, 16, "+-%.0f", (double)error_us / 1000);
}

static const char *colour_of(const struct incident_event *e)
{
	const char *to = incident_text_of(e, "to");

	if (to[0] != '\0')
		return page_state_colour(to);
	if (incident_is(e, "member") || incident_is(e, "alarm"))
		return (incident_int_of(e, "up") != 0) == incident_is(e, "member") ? "32" : "31";
	return incident_is(e, "leader") ? "1" : "0";
}

static void print_nodes(const struct incident *s, struct buf *b)
{
	static const char *const sources[] = {"did not answer", "asked", "from its file"};

	for (size_t i = 0; i < s->n_nodes; i++) {
		const struct incident_node *n = &s->nodes[i];
		char error[16];

		uncertainty(n->worst_us, error);
		buf_printf(b, "  [%zu] %-*.*s %-15s", i + 1, NAME_WIDTH, NAME_WIDTH, n->name,
		           sources[n->source]);
		if (n->n_events == 0)
			buf_printf(b, "nothing known\n");
		else if (i == s->reference)
			buf_printf(b, "the clock\n");
		else
			buf_printf(b, "%s ms\n", error);
	}
}

static void print_event(const struct incident *s, const struct incident_event *e,
                        const struct page *p)
{
	const int64_t wall_ms = incident_wall_ms(s, e->at_us);
	char at[STAMP_MAX];
	char error[16];
	char text[LINE_MAX_BYTES];
	struct buf words;

	stamp(wall_ms, at);
	uncertainty(e->error_us, error);
	buf_init(&words, sizeof text);
	incident_describe(s, e, &words);
	(void)snprintf(text, sizeof text, "%s%s",
	               buf_text(&words) == NULL ? "(too long)" : buf_text(&words),
	               e->late ? " (!: the clocks say that this came before its cause)" : "");
	buf_close(&words);
	buf_printf(p->b, "%s.%03d %-6s", at[0] == '\0' ? at : at + DAY, (int)(wall_ms % 1000),
	           error);
	(void)snprintf(error, sizeof error, "[%zu]", e->node + 1);
	buf_printf(p->b, "%-4s", error);
	if (p->colour)
		buf_printf(p->b, "\x1b[%sm", colour_of(e));
	page_sentence(p, text, INDENT, 1);
	if (p->colour)
		buf_printf(p->b, "\x1b[0m");
}

/* List the leader changes, each with the time between fencing and election, such as "77.3 ms
 * (+-0.2)". */
static void print_takeovers(const struct incident *s, struct buf *b)
{
	struct incident_takeover t;
	size_t at = 0;
	bool any = false;

	while (incident_takeover(s, &at, &t)) {
		const struct incident_event *e = &s->events[t.event];
		char error[16];

		if (incident_wall_ms(s, e->at_us) < s->since_ms)
			continue;
		uncertainty(t.error_us, error);
		buf_printf(b, any ? "" : "\nTake-overs\n");
		any = true;
		buf_printf(b, "  term %" PRId64 ": [%zu] after [%zu], which ", t.term, e->node + 1,
		           t.from + 1);
		if (t.fenced)
			buf_printf(b, "was fenced %.1f ms (%s) %s\n",
			           (double)(t.margin_us < 0 ? -t.margin_us : t.margin_us) / 1000,
			           error, t.margin_us < 0 ? "AFTER it" : "before");
		else
			buf_printf(b, "handed over or had stopped\n");
	}
}

static void print_events(const struct incident *s, const struct page *p)
{
	char day[STAMP_MAX] = "";

	for (size_t i = 0; i < s->n_events; i++) {
		const struct incident_event *e = &s->events[i];
		char today[STAMP_MAX];

		if (!incident_shows(s, e))
			continue;
		stamp(incident_wall_ms(s, e->at_us), today);
		today[DAY - 1] = '\0';
		if (strcmp(today, day) != 0)
			buf_printf(p->b, "\n%s UTC\n", today);
		memcpy(day, today, sizeof day);
		print_event(s, e, p);
	}
}

static void print_dated(const struct page *p, int64_t wall_ms, struct buf *words)
{
	char when[STAMP_MAX];

	stamp(wall_ms, when);
	buf_printf(p->b, "%s", when);
	page_sentence(p, buf_text(words) == NULL ? "(too long)" : buf_text(words), SUMMARY_INDENT,
	              1);
}

static void tell_alarm(const struct incident *s, const struct incident_alarm *a, struct buf *b)
{
	const char *between = " (at ";
	char end[STAMP_MAX] = "";
	char span[32];

	buf_printf(b, "ALARM %s", a->why);
	for (size_t i = 0; i < s->n_nodes; i++) {
		if ((a->nodes & 1U << i) == 0)
			continue;
		buf_printf(b, "%s%s", between, s->nodes[i].name);
		between = ", ";
	}
	if (a->times > 1)
		buf_printf(b, "; %u times", a->times);
	if (a->to_us == INCIDENT_STANDS) {
		buf_printf(b, "; not over yet)");
		return;
	}
	stamp(incident_wall_ms(s, a->to_us), end);
	if (a->over)
		buf_printf(b, "; over at %s, after %s)", end + DAY,
		           page_span_of((double)(a->to_us - a->from_us) / 1000, span, sizeof span));
	else
		buf_printf(b, "; not over at %s, where the record of that process ends)",
		           end + DAY);
}

/* List the alarms, which can affect clients even while all nodes are serving. */
static void print_alarms(const struct incident *s, const struct page *p)
{
	struct incident_alarms all;

	incident_alarms(s, &all);
	if (all.n > 0)
		buf_printf(p->b, all.more ? "\nEarlier alarms are left out: --all\n" : "\n");
	for (size_t i = 0; i < all.n; i++) {
		struct buf words;

		buf_init(&words, LINE_MAX_BYTES);
		tell_alarm(s, &all.list[i], &words);
		print_dated(p, incident_wall_ms(s, all.list[i].from_us), &words);
		buf_close(&words);
	}
}

/* Print one sentence for each of the most recent disruptions, or for every one if all is set. */
static void print_summary(const struct incident *s, const struct page *p, bool all)
{
	struct incident_troubles at = {0};
	struct incident_trouble t;
	size_t n = 0;
	size_t i = 0;

	while (incident_trouble(s, &at, &t))
		n += incident_wall_ms(s, t.to_us) >= s->since_ms;
	buf_printf(p->b, n == 0 ? "\nNo node was missed: all that ran served.\n" : "\n");
	if (n > TROUBLES_MAX && !all)
		buf_printf(p->b, "%zu earlier ones are left out: --all\n", n - TROUBLES_MAX);
	for (at = (struct incident_troubles){0}; incident_trouble(s, &at, &t);) {
		struct buf words;

		if (incident_wall_ms(s, t.to_us) < s->since_ms || (++i + TROUBLES_MAX <= n && !all))
			continue;
		buf_init(&words, LINE_MAX_BYTES);
		incident_tell_trouble(s, &t, &words);
		print_dated(p, incident_wall_ms(s, t.from_us), &words);
		buf_close(&words);
	}
}

void incident_print(const struct incident *s, bool all, bool colour, struct buf *b)
{
	const struct page p = {NULL, b, colour};
	char from[STAMP_MAX];

	stamp(s->since_ms, from);
	if (s->since_ms > 0)
		buf_printf(b, "Since %s UTC", from);
	else
		buf_printf(b, "All that is recorded, in UTC");
	buf_printf(b, ", on the clock of [%zu]; +- in milliseconds\n", s->reference + 1);
	print_nodes(s, b);
	print_summary(s, &p, all);
	if (!all) {
		print_alarms(s, &p);
		buf_printf(b, "\nEvery event: --all\n");
		return;
	}
	print_events(s, &p);
	print_takeovers(s, b);
}

/* --- JSON ---------------------------------------------------------------------------- */

static json_t *error_json(int64_t us)
{
	return us < 0 ? json_null() : json_integer((json_int_t)us);
}

static json_t *nodes_json(const struct incident *s)
{
	static const char *const sources[] = {"silent", "live", "file"};
	json_t *list = json_array();

	for (size_t i = 0; i < s->n_nodes; i++) {
		const struct incident_node *n = &s->nodes[i];

		(void)json_array_append_new(
		    list, json_pack("{s:s, s:s, s:I, s:o}", "name", n->name, "source",
		                    sources[n->source], "events", (json_int_t)n->n_events,
		                    "error_us", error_json(n->n_events == 0 ? -1 : n->worst_us)));
	}
	return list;
}

static json_t *event_json(const struct incident *s, const struct incident_event *e, bool described)
{
	struct buf words;
	json_t *j;

	buf_init(&words, LINE_MAX_BYTES);
	if (described)
		incident_describe(s, e, &words);
	j = json_pack("{s:I, s:I, s:o, s:s, s:s, s:s*, s:b, s:O}", "at_us", (json_int_t)e->at_us,
	              "wall_ms", (json_int_t)incident_wall_ms(s, e->at_us), "error_us",
	              error_json(e->error_us), "node", s->nodes[e->node].name, "event",
	              incident_text_of(e, "event"), "text", described ? buf_text(&words) : NULL,
	              "contradicts_clocks", e->late, "record", e->record);
	buf_close(&words);
	return j;
}

static json_t *takeovers_json(const struct incident *s)
{
	json_t *list = json_array();
	struct incident_takeover t;
	size_t at = 0;

	while (incident_takeover(s, &at, &t)) {
		const struct incident_event *e = &s->events[t.event];

		(void)json_array_append_new(
		    list,
		    json_pack("{s:I, s:s, s:s, s:o, s:o, s:I}", "term", (json_int_t)t.term,
		              "leader", s->nodes[e->node].name, "before", s->nodes[t.from].name,
		              "fence_margin_us",
		              t.fenced ? json_integer((json_int_t)t.margin_us) : json_null(),
		              "error_us", error_json(t.error_us), "at_us", (json_int_t)e->at_us));
	}
	return list;
}

static json_t *dated_json(const struct incident *s, int64_t from_us, int64_t to_us, bool over,
                          struct buf *words)
{
	return json_pack("{s:I, s:o, s:s*}", "from_ms", (json_int_t)incident_wall_ms(s, from_us),
	                 "to_ms", over ? json_integer(incident_wall_ms(s, to_us)) : json_null(),
	                 "text", buf_text(words));
}

static json_t *summary_json(const struct incident *s)
{
	struct incident_troubles at = {0};
	struct incident_trouble t;
	json_t *list = json_array();
	struct buf words;

	buf_init(&words, LINE_MAX_BYTES);
	while (incident_trouble(s, &at, &t)) {
		if (incident_wall_ms(s, t.to_us) < s->since_ms)
			continue;
		buf_reset(&words);
		incident_tell_trouble(s, &t, &words);
		(void)json_array_append_new(list,
		                            dated_json(s, t.from_us, t.to_us, t.over, &words));
	}
	buf_close(&words);
	return list;
}

static json_t *alarms_json(const struct incident *s)
{
	struct incident_alarms all;
	json_t *list = json_array();
	struct buf words;

	incident_alarms(s, &all);
	buf_init(&words, LINE_MAX_BYTES);
	for (const struct incident_alarm *a = all.list; a < all.list + all.n; a++) {
		buf_reset(&words);
		tell_alarm(s, a, &words);
		(void)json_array_append_new(list,
		                            dated_json(s, a->from_us, a->to_us, a->over, &words));
	}
	buf_close(&words);
	return list;
}

void incident_json(const struct incident *s, bool page, struct buf *b)
{
	json_t *events = json_array();
	json_t *root;

	for (size_t i = 0; i < s->n_events; i++) {
		const struct incident_event *e = &s->events[i];

		if (page ? !incident_is(e, "clock") : incident_shows(s, e))
			(void)json_array_append_new(events, event_json(s, e, !page));
	}
	root = json_pack("{s:i, s:s, s:I, s:o, s:o, s:o, s:o, s:o}", "version", 1, "clock_of",
	                 s->n_nodes == 0 ? "" : s->nodes[s->reference].name, "since_ms",
	                 (json_int_t)s->since_ms, "nodes", nodes_json(s), "events", events,
	                 "takeovers", takeovers_json(s), "summary", summary_json(s), "alarms",
	                 alarms_json(s));
	json_line(b, root);
}
