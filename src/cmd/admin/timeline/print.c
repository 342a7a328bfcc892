/* Formats an incident timeline as text or JSON. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/json_text.h"
#include "cli/format.h"
#include "cmd/admin/timeline/incident.h"

enum {
	TIMESTAMP_MAX = 32,
	LINE_MAX_BYTES = 4096,
	INDENT = 24, /* column at which an event's description starts */
	NAME_WIDTH = 40,
	DATE_LEN = 11,        /* length of the date prefix of a timestamp */
	DISRUPTIONS_MAX = 20, /* keeps the summary short enough for a ticket */
	SUMMARY_INDENT = 20,  /* column after a full timestamp */
};

/* Format Unix milliseconds as a UTC timestamp, such as "2026-11-22 03:10:01". */
static void format_timestamp(int64_t wall_ms, char ret[TIMESTAMP_MAX])
{
	const time_t at = (time_t)(wall_ms / 1000);
	struct tm tm;

	ret[0] = '\0';
	if (gmtime_r(&at, &tm) != NULL)
		(void)strftime(ret, TIMESTAMP_MAX, "%Y-%m-%d %H:%M:%S", &tm);
}

/* Format an uncertainty in milliseconds, such as "+-0.1", or "+-?" if it is unknown. */
static void format_uncertainty(int64_t error_us, char ret[16])
{
	if (error_us < 0)
		(void)snprintf(ret, 16, "+-?");
	else if (error_us < 9950)
		(void)snprintf(ret, 16, "+-%.1f", (double)error_us / 1000);
	else
		(void)snprintf(ret, 16, "+-%.0f", (double)error_us / 1000);
}

static const char *event_color(const struct incident_event *e)
{
	const char *to = incident_event_str(e, "to");

	if (to[0] != '\0')
		return format_state_color(to);
	if (incident_event_is(e, "member") || incident_event_is(e, "alarm"))
		return (incident_event_int(e, "up") != 0) == incident_event_is(e, "member") ? "32"
		                                                                            : "31";
	return incident_event_is(e, "leader") ? "1" : "0";
}

static void print_nodes(const struct incident *s, struct buf *b)
{
	static const char *const sources[] = {"no response", "queried", "from file"};

	for (size_t i = 0; i < s->n_nodes; i++) {
		const struct incident_node *n = &s->nodes[i];
		char error[16];

		format_uncertainty(n->max_error_us, error);
		buf_printf(b, "  [%zu] %-*.*s %-15s", i + 1, NAME_WIDTH, NAME_WIDTH, n->name,
		           sources[n->source]);
		if (n->n_events == 0)
			buf_printf(b, "no events\n");
		else if (i == s->reference)
			buf_printf(b, "reference clock\n");
		else
			buf_printf(b, "%s ms\n", error);
	}
}

static void print_event(const struct incident *s, const struct incident_event *e,
                        const struct formatter *p)
{
	const int64_t wall_ms = incident_wall_ms(s, e->at_us);
	char at[TIMESTAMP_MAX];
	char error[16];
	char text[LINE_MAX_BYTES];
	struct buf desc;

	format_timestamp(wall_ms, at);
	format_uncertainty(e->error_us, error);
	buf_init(&desc, sizeof text);
	incident_describe_event(s, e, &desc);
	(void)snprintf(text, sizeof text, "%s%s",
	               buf_text(&desc) == NULL ? "(too long)" : buf_text(&desc),
	               e->precedes_cause ? " (!: timestamp precedes the event's cause)" : "");
	buf_close(&desc);
	buf_printf(p->out, "%s.%03d %-6s", at[0] == '\0' ? at : at + DATE_LEN,
	           (int)(wall_ms % 1000), error);
	(void)snprintf(error, sizeof error, "[%zu]", e->node + 1);
	buf_printf(p->out, "%-4s", error);
	if (p->color)
		buf_printf(p->out, "\x1b[%sm", event_color(e));
	format_wrapped(p, text, INDENT, 1);
	if (p->color)
		buf_printf(p->out, "\x1b[0m");
}

/* List the leader changes, each with the time between fencing and election, such as "77.3 ms
 * (+-0.2)". */
static void print_leader_changes(const struct incident *s, struct buf *b)
{
	struct incident_leader_change t;
	size_t at = 0;
	bool any = false;

	while (incident_next_leader_change(s, &at, &t)) {
		const struct incident_event *e = &s->events[t.event];
		char error[16];

		if (incident_wall_ms(s, e->at_us) < s->since_ms)
			continue;
		format_uncertainty(t.error_us, error);
		buf_printf(b, any ? "" : "\nLeader changes\n");
		any = true;
		buf_printf(b, "  term %" PRId64 ": [%zu] after [%zu], which ", t.term, e->node + 1,
		           t.old_leader + 1);
		if (t.fenced)
			buf_printf(b, "was fenced %.1f ms (%s) %s\n",
			           (double)(t.margin_us < 0 ? -t.margin_us : t.margin_us) / 1000,
			           error, t.margin_us < 0 ? "AFTER it" : "before");
		else
			buf_printf(b, "transferred leadership or had stopped\n");
	}
}

static void print_events(const struct incident *s, const struct formatter *p)
{
	char day[TIMESTAMP_MAX] = "";

	for (size_t i = 0; i < s->n_events; i++) {
		const struct incident_event *e = &s->events[i];
		char today[TIMESTAMP_MAX];

		if (!incident_event_is_visible(s, e))
			continue;
		format_timestamp(incident_wall_ms(s, e->at_us), today);
		today[DATE_LEN - 1] = '\0';
		if (strcmp(today, day) != 0)
			buf_printf(p->out, "\n%s UTC\n", today);
		memcpy(day, today, sizeof day);
		print_event(s, e, p);
	}
}

static void print_timestamped(const struct formatter *p, int64_t wall_ms, struct buf *desc)
{
	char when[TIMESTAMP_MAX];

	format_timestamp(wall_ms, when);
	buf_printf(p->out, "%s", when);
	format_wrapped(p, buf_text(desc) == NULL ? "(too long)" : buf_text(desc), SUMMARY_INDENT,
	               1);
}

static void describe_alarm(const struct incident *s, const struct incident_alarm *a, struct buf *b)
{
	const char *separator = " (at ";
	char end[TIMESTAMP_MAX] = "";
	char duration[32];

	buf_printf(b, "ALARM %s", a->message);
	for (size_t i = 0; i < s->n_nodes; i++) {
		if ((a->nodes & 1U << i) == 0)
			continue;
		buf_printf(b, "%s%s", separator, s->nodes[i].name);
		separator = ", ";
	}
	if (a->count > 1)
		buf_printf(b, "; %u times", a->count);
	if (a->to_us == INCIDENT_STILL_ACTIVE) {
		buf_printf(b, "; still active)");
		return;
	}
	format_timestamp(incident_wall_ms(s, a->to_us), end);
	if (a->cleared)
		buf_printf(b, "; cleared at %s, after %s)", end + DATE_LEN,
		           format_duration_ms((double)(a->to_us - a->from_us) / 1000, duration,
		                              sizeof duration));
	else
		buf_printf(b, "; still active at %s, when the process's recording ends)",
		           end + DATE_LEN);
}

/* List the alarms, which can affect clients even while all nodes are serving. */
static void print_alarms(const struct incident *s, const struct formatter *p)
{
	struct incident_alarms all;

	incident_collect_alarms(s, &all);
	if (all.n > 0)
		buf_printf(p->out, all.truncated ? "\nEarlier alarms omitted; use --all\n" : "\n");
	for (size_t i = 0; i < all.n; i++) {
		struct buf desc;

		buf_init(&desc, LINE_MAX_BYTES);
		describe_alarm(s, &all.list[i], &desc);
		print_timestamped(p, incident_wall_ms(s, all.list[i].from_us), &desc);
		buf_close(&desc);
	}
}

/* Print one sentence for each of the most recent disruptions, or for every one if all is set. */
static void print_summary(const struct incident *s, const struct formatter *p, bool all)
{
	struct incident_iter iter = {0};
	struct incident_disruption t;
	size_t n = 0;
	size_t i = 0;

	while (incident_next_disruption(s, &iter, &t))
		n += incident_wall_ms(s, t.to_us) >= s->since_ms;
	buf_printf(p->out, n == 0 ? "\nNo disruptions: all running nodes were serving.\n" : "\n");
	if (n > DISRUPTIONS_MAX && !all)
		buf_printf(p->out, "%zu earlier disruptions omitted; use --all\n",
		           n - DISRUPTIONS_MAX);
	for (iter = (struct incident_iter){0}; incident_next_disruption(s, &iter, &t);) {
		struct buf desc;

		if (incident_wall_ms(s, t.to_us) < s->since_ms ||
		    (++i + DISRUPTIONS_MAX <= n && !all))
			continue;
		buf_init(&desc, LINE_MAX_BYTES);
		incident_describe_disruption(s, &t, &desc);
		print_timestamped(p, incident_wall_ms(s, t.from_us), &desc);
		buf_close(&desc);
	}
}

void incident_format_text(const struct incident *s, bool all, bool color, struct buf *b)
{
	const struct formatter p = {NULL, b, color};
	char from[TIMESTAMP_MAX];

	format_timestamp(s->since_ms, from);
	if (s->since_ms > 0)
		buf_printf(b, "Since %s UTC", from);
	else
		buf_printf(b, "Full recording, in UTC");
	buf_printf(b, ", on the clock of [%zu]; +- in milliseconds\n", s->reference + 1);
	print_nodes(s, b);
	print_summary(s, &p, all);
	if (!all) {
		print_alarms(s, &p);
		buf_printf(b, "\nUse --all to list every event.\n");
		return;
	}
	print_events(s, &p);
	print_leader_changes(s, b);
}

/* --- JSON ---------------------------------------------------------------------------- */

static json_t *uncertainty_json(int64_t us)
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
		    list,
		    json_pack("{s:s, s:s, s:I, s:o}", "name", n->name, "source", sources[n->source],
		              "events", (json_int_t)n->n_events, "error_us",
		              uncertainty_json(n->n_events == 0 ? -1 : n->max_error_us)));
	}
	return list;
}

static json_t *event_json(const struct incident *s, const struct incident_event *e, bool described)
{
	struct buf desc;
	json_t *j;

	buf_init(&desc, LINE_MAX_BYTES);
	if (described)
		incident_describe_event(s, e, &desc);
	j = json_pack("{s:I, s:I, s:o, s:s, s:s, s:s*, s:b, s:O}", "at_us", (json_int_t)e->at_us,
	              "wall_ms", (json_int_t)incident_wall_ms(s, e->at_us), "error_us",
	              uncertainty_json(e->error_us), "node", s->nodes[e->node].name, "event",
	              incident_event_str(e, "event"), "text", described ? buf_text(&desc) : NULL,
	              "contradicts_clocks", e->precedes_cause, "record", e->record);
	buf_close(&desc);
	return j;
}

static json_t *leader_changes_json(const struct incident *s)
{
	json_t *list = json_array();
	struct incident_leader_change t;
	size_t at = 0;

	while (incident_next_leader_change(s, &at, &t)) {
		const struct incident_event *e = &s->events[t.event];

		(void)json_array_append_new(
		    list, json_pack("{s:I, s:s, s:s, s:o, s:o, s:I}", "term", (json_int_t)t.term,
		                    "leader", s->nodes[e->node].name, "before",
		                    s->nodes[t.old_leader].name, "fence_margin_us",
		                    t.fenced ? json_integer((json_int_t)t.margin_us) : json_null(),
		                    "error_us", uncertainty_json(t.error_us), "at_us",
		                    (json_int_t)e->at_us));
	}
	return list;
}

static json_t *period_json(const struct incident *s, int64_t from_us, int64_t to_us, bool ended,
                           struct buf *desc)
{
	return json_pack("{s:I, s:o, s:s*}", "from_ms", (json_int_t)incident_wall_ms(s, from_us),
	                 "to_ms", ended ? json_integer(incident_wall_ms(s, to_us)) : json_null(),
	                 "text", buf_text(desc));
}

static json_t *summary_json(const struct incident *s)
{
	struct incident_iter iter = {0};
	struct incident_disruption t;
	json_t *list = json_array();
	struct buf desc;

	buf_init(&desc, LINE_MAX_BYTES);
	while (incident_next_disruption(s, &iter, &t)) {
		if (incident_wall_ms(s, t.to_us) < s->since_ms)
			continue;
		buf_reset(&desc);
		incident_describe_disruption(s, &t, &desc);
		(void)json_array_append_new(list,
		                            period_json(s, t.from_us, t.to_us, t.resolved, &desc));
	}
	buf_close(&desc);
	return list;
}

static json_t *alarms_json(const struct incident *s)
{
	struct incident_alarms all;
	json_t *list = json_array();
	struct buf desc;

	incident_collect_alarms(s, &all);
	buf_init(&desc, LINE_MAX_BYTES);
	for (const struct incident_alarm *a = all.list; a < all.list + all.n; a++) {
		buf_reset(&desc);
		describe_alarm(s, a, &desc);
		(void)json_array_append_new(
		    list, period_json(s, a->from_us, a->to_us, a->cleared, &desc));
	}
	buf_close(&desc);
	return list;
}

void incident_format_json(const struct incident *s, bool for_html, struct buf *b)
{
	json_t *events = json_array();
	json_t *root;

	for (size_t i = 0; i < s->n_events; i++) {
		const struct incident_event *e = &s->events[i];

		if (for_html ? !incident_event_is(e, "clock") : incident_event_is_visible(s, e))
			(void)json_array_append_new(events, event_json(s, e, !for_html));
	}
	root = json_pack("{s:i, s:s, s:I, s:o, s:o, s:o, s:o, s:o}", "version", 1, "clock_of",
	                 s->n_nodes == 0 ? "" : s->nodes[s->reference].name, "since_ms",
	                 (json_int_t)s->since_ms, "nodes", nodes_json(s), "events", events,
	                 "takeovers", leader_changes_json(s), "summary", summary_json(s), "alarms",
	                 alarms_json(s));
	json_write_line(b, root);
}
