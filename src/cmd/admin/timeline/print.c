/* Formats an incident timeline as text or JSON. */
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "cmd/admin/timeline/downtime.h"
#include "cmd/admin/timeline/incident.h"
#include "lib/base/json_text.h"
#include "node/cli/format.h"
#include "node/cli/terminal.h"
#include "node/cli/text_table.h"

enum {
	TIMESTAMP_MAX = 32,
	LINE_MAX_BYTES = 4096,
	INDENT = 24, /* column at which an event's description starts */
	NAME_WIDTH = 40,
	DATE_LEN = 11, /* length of the date prefix of a timestamp */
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
	AUTO_BUF desc = buf_with_limit(LINE_MAX_BYTES);

	format_timestamp(wall_ms, at);
	format_uncertainty(e->error_us, error);
	incident_describe_event(s, e, &desc);
	buf_printf(p->out, "%s.%03d %-6s", at[0] == '\0' ? at : at + DATE_LEN,
	           (int)(wall_ms % 1000), error);
	(void)snprintf(error, sizeof error, "[%zu]", e->node + 1);
	buf_printf(p->out, "%-4s", error);
	if (p->color)
		buf_printf(p->out, "%s%sm", terminal_csi(), event_color(e));
	format_wrapped(p, buf_text(&desc) == NULL ? "(too long)" : buf_text(&desc), INDENT, 1);
	if (p->color)
		buf_printf(p->out, "%s0m", terminal_csi());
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

static void print_downtime(const struct incident *s, struct buf *b)
{
	buf_printf(b, "\nDowntime\n");
	for (size_t i = 0; i < s->n_nodes; i++) {
		const struct downtime downtime = downtime_of_node(s, i);
		char duration[32];

		buf_printf(b, "  [%zu] %-*.*s ", i + 1, NAME_WIDTH, NAME_WIDTH, s->nodes[i].name);
		if (s->nodes[i].n_events == 0)
			buf_printf(b, "unknown\n");
		else if (downtime.total_us == 0 && !downtime.ongoing)
			buf_printf(b, "none recorded\n");
		else
			buf_printf(b, "%s%s\n",
			           format_duration_ms((double)downtime.total_us / 1000, duration,
			                              sizeof duration),
			           downtime.ongoing ? ", ongoing" : "");
	}
}

void incident_format_text(const struct incident *s, bool color, struct buf *b)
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
	print_events(s, &p);
	print_downtime(s, b);
}

/* --- JSON ---------------------------------------------------------------------------- */

/* Encode a duration, or null if it is negative, which means unknown. */
static json_t *duration_json(int64_t us)
{
	return us < 0 ? json_null() : json_integer((json_int_t)us);
}

static json_t *nodes_json(const struct incident *s)
{
	static const char *const sources[] = {"silent", "live", "file"};
	json_t *list = json_array();

	for (size_t i = 0; i < s->n_nodes; i++) {
		const struct incident_node *n = &s->nodes[i];
		const struct downtime downtime = downtime_of_node(s, i);
		const bool known = n->n_events > 0;

		(void)json_array_append_new(
		    list,
		    json_pack("{s:s, s:s, s:I, s:o, s:o, s:b, s:s?}", "name", n->name, "source",
		              sources[n->source], "events", (json_int_t)n->n_events, "error_us",
		              duration_json(known ? n->max_error_us : -1), "downtime_us",
		              duration_json(known ? downtime.total_us : -1), "downtime_ongoing",
		              downtime.ongoing, "missing", incident_node_missing(s, i)));
	}
	return list;
}

static json_t *event_json(const struct incident *s, const struct incident_event *e)
{
	AUTO_BUF desc = buf_with_limit(LINE_MAX_BYTES);

	incident_describe_event(s, e, &desc);
	return json_pack("{s:I, s:I, s:o, s:s, s:s, s:s*, s:O}", "at_us", (json_int_t)e->at_us,
	                 "wall_ms", (json_int_t)incident_wall_ms(s, e->at_us), "error_us",
	                 duration_json(e->error_us), "node", s->nodes[e->node].name, "event",
	                 incident_event_str(e, "event"), "text", buf_text(&desc), "record",
	                 e->record);
}

void incident_format_json(const struct incident *s, struct buf *b)
{
	json_t *events = json_array();
	json_t *root;

	for (size_t i = 0; i < s->n_events; i++) {
		const struct incident_event *e = &s->events[i];

		if (incident_event_is_visible(s, e))
			(void)json_array_append_new(events, event_json(s, e));
	}
	root = json_pack("{s:i, s:s, s:I, s:o, s:o}", "version", 2, "clock_of",
	                 s->n_nodes == 0 ? "" : s->nodes[s->reference].name, "since_ms",
	                 (json_int_t)s->since_ms, "nodes", nodes_json(s), "events", events);
	if (s->is_cut)
		(void)json_object_set_new(
		    root, "cut",
		    list_cut_encode(&(struct list_cut){.shown = incident_count_visible(s)}));
	json_write_line(b, root);
}
