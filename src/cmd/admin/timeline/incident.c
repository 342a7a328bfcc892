#include "cmd/admin/timeline/incident.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/array.h"
#include "lib/base/json_text.h"

/* --- Parsing --------------------------------------------------------------------------------- */

void incident_init(struct incident *s)
{
	memset(s, 0, sizeof *s);
	s->node_filter = -1;
}

void incident_close(struct incident *s)
{
	for (size_t i = 0; i < s->n_events; i++)
		json_decref(s->events[i].record);
	free(s->events);
	memset(s, 0, sizeof *s);
}

int incident_find_or_add_node(struct incident *s, const char *name)
{
	struct incident_node *n;

	for (size_t i = 0; i < s->n_nodes; i++) {
		if (strcmp(s->nodes[i].name, name) == 0)
			return (int)i;
	}
	if (s->n_nodes == INCIDENT_NODES_MAX)
		return -1;
	n = &s->nodes[s->n_nodes];
	(void)snprintf(n->name, sizeof n->name, "%s", name);
	n->error_us = -1;
	return (int)s->n_nodes++;
}

static bool reserve_event(struct incident *s)
{
	const size_t cap = s->cap == 0 ? 1024 : s->cap * 2;
	struct incident_event *bigger;

	if (s->n_events < s->cap)
		return true;
	if (cap > 2 * (size_t)INCIDENT_EVENTS_MAX)
		return false;
	bigger = realloc(s->events, cap * sizeof *bigger);
	if (bigger == NULL)
		return false;
	s->events = bigger;
	s->cap = cap;
	return true;
}

const char *incident_event_str(const struct incident_event *e, const char *key)
{
	return json_get_str(e->record, key);
}

/* Read a JSON integer, clamped so that adding a few such values cannot overflow. No valid time,
 * count or term exceeds the limit. */
static int64_t clamped_int(const json_t *v)
{
	/* 31 years in microseconds, 31,000 in milliseconds */
	const int64_t max = 1000000000000000;
	const int64_t value = json_integer_value(v);

	if (value > max)
		return max;
	return value < -max ? -max : value;
}

int64_t incident_event_int(const struct incident_event *e, const char *key)
{
	return clamped_int(json_object_get(e->record, key));
}

bool incident_event_is(const struct incident_event *e, const char *type)
{
	return strcmp(incident_event_str(e, "event"), type) == 0;
}

/* Parse the header line of a node's response, which holds its name and clock instead of an
 * event. */
static int parse_header(struct incident *s, const json_t *j)
{
	const char *name = json_opt_str(j, "node");
	const int at = name == NULL ? -1 : incident_find_or_add_node(s, name);
	const json_t *gap = json_object_get(j, "gap");

	if (at < 0)
		return at;
	s->nodes[at].boot_us = clamped_int(json_object_get(j, "boot_us"));
	s->nodes[at].gap.before_ms = json_get_int(gap, "before_ms");
	(void)snprintf(s->nodes[at].gap.why, sizeof s->nodes[at].gap.why, "%s",
	               json_get_str(gap, "missing"));
	return at;
}

size_t incident_count_visible(const struct incident *s)
{
	size_t n = 0;

	for (size_t i = 0; i < s->n_events; i++)
		n += incident_event_is_visible(s, &s->events[i]);
	return n;
}

const char *incident_node_missing(const struct incident *s, size_t node)
{
	const struct record_gap *gap = &s->nodes[node].gap;

	return gap->before_ms > s->since_ms ? gap->why : NULL;
}

/* Copy the first node name in a recording to ret, or return NULL if there is none. The name comes
 * from a start record and also applies to the files before it. */
static const char *find_node_name(const char *text, size_t len, char *ret, size_t cap)
{
	static const char key[] = "\"node\":\"";
	const char *at = memmem(text, len, key, sizeof key - 1);
	const char *end;

	if (at == NULL)
		return NULL;
	at += sizeof key - 1;
	end = memchr(at, '"', len - (size_t)(at - text));
	if (end == NULL || (size_t)(end - at) >= cap)
		return NULL;
	memcpy(ret, at, (size_t)(end - at));
	ret[end - at] = '\0';
	return ret;
}

static void add_record(struct incident *s, size_t node, json_t *j)
{
	struct incident_event *e;

	if (!json_is_string(json_object_get(j, "event")) ||
	    !json_is_integer(json_object_get(j, "boot_us"))) {
		json_decref(j);
		return;
	}
	if (!reserve_event(s)) {
		s->is_cut = true;
		json_decref(j);
		return;
	}
	e = &s->events[s->n_events++];
	*e = (struct incident_event){.record = j, .node = node, .seq = s->n_events, .error_us = -1};
	e->boot_us = incident_event_int(e, "boot_us");
	e->wall_ms = incident_event_int(e, "wall_ms");
	/* CLOCK_BOOTTIME going backward means that the host rebooted. */
	if (s->nodes[node].n_events > 0 && e->boot_us < (e - 1)->boot_us && (e - 1)->node == node)
		s->nodes[node].boot_index++;
	e->boot_index = s->nodes[node].boot_index;
	s->nodes[node].n_events++;
}

/* Parse the last record on a line. A record truncated by a crash or a full disk has no newline, so
 * the next one follows it directly. */
static json_t *parse_line(const char *line, size_t len)
{
	static const char prefix[] = "{\"event\":";
	const char *last = line;

	for (const char *at = line; at != NULL && len > 0;) {
		last = at;
		at = memmem(at + 1, len - (size_t)(at + 1 - line), prefix, sizeof prefix - 1);
	}
	return json_loadb(last, len - (size_t)(last - line), 0, NULL);
}

int incident_add_events(struct incident *s, const struct buf *text, const char *default_name,
                        enum incident_source source)
{
	const char *at = (const char *)text->base;
	size_t left = text->len;
	char name[NODE_NAME_MAX];
	const char *recorded_name = left == 0 ? NULL : find_node_name(at, left, name, sizeof name);
	const int node =
	    incident_find_or_add_node(s, recorded_name == NULL ? default_name : recorded_name);

	s->is_cut |= node < 0;
	if (node < 0)
		return -1;
	s->nodes[node].source = source;
	while (left > 0) {
		const char *end = memchr(at, '\n', left);
		const size_t len = end == NULL ? left : (size_t)(end - at);
		json_t *j = parse_line(at, len);

		if (json_is_object(j) && json_object_get(j, "event") == NULL) {
			(void)parse_header(s, j);
			json_decref(j);
		} else if (json_is_object(j)) {
			add_record(s, (size_t)node, j);
		} else {
			json_decref(j);
		}
		at += end == NULL ? len : len + 1;
		left -= end == NULL ? len : len + 1;
	}
	return node;
}

/* --- Filtering and describing events --------------------------------------------------------- */

int64_t incident_wall_ms(const struct incident *s, int64_t at_us)
{
	return (at_us + s->wall_base_us) / 1000;
}

bool incident_event_is_visible(const struct incident *s, const struct incident_event *e)
{
	return !incident_event_is(e, "clock") && !incident_event_is(e, "seen") &&
	       (s->node_filter < 0 || (size_t)s->node_filter == e->node) &&
	       incident_wall_ms(s, e->at_us) >= s->since_ms;
}

static void describe_leader(const struct incident *s, const struct incident_event *e, struct buf *b)
{
	const char *peer = incident_event_str(e, "peer");

	if (peer[0] == '\0')
		buf_printf(b, "has no leader in term %" PRId64, incident_event_int(e, "term"));
	else if (strcmp(peer, s->nodes[e->node].name) == 0)
		buf_printf(b, "is elected LEADER in term %" PRId64, incident_event_int(e, "term"));
	else
		buf_printf(b, "follows %s in term %" PRId64, peer, incident_event_int(e, "term"));
}

static void describe_state(const struct incident *s, const struct incident_event *e, struct buf *b)
{
	const int64_t lease_us = incident_event_int(e, "lease_us");

	(void)s;
	buf_printf(b, "%s -> %s: %s", incident_event_str(e, "from"), incident_event_str(e, "to"),
	           incident_event_str(e, "why"));
	if (json_object_get(e->record, "counted") == NULL)
		return;
	buf_printf(b, " [%s; %" PRId64 " of %" PRId64 " votes", incident_event_str(e, "cause"),
	           incident_event_int(e, "counted"), incident_event_int(e, "voters"));
	if (json_object_get(e->record, "lease_us") != NULL)
		buf_printf(
		    b, lease_us > 0 ? ", lease left %.0f ms" : ", lease expired %.0f ms earlier",
		    (double)(lease_us < 0 ? -lease_us : lease_us) / 1000);
	buf_u8(b, ']');
}

static void describe_member(const struct incident *s, const struct incident_event *e, struct buf *b)
{
	(void)s;
	buf_printf(b, "%s %s: %s", incident_event_int(e, "up") ? "can reach" : "CANNOT REACH",
	           incident_event_str(e, "peer"), incident_event_str(e, "why"));
}

static void describe_vote(const struct incident *s, const struct incident_event *e, struct buf *b)
{
	const bool self = strcmp(incident_event_str(e, "peer"), s->nodes[e->node].name) == 0;

	buf_printf(b, "votes for %s in term %" PRId64,
	           self ? "itself" : incident_event_str(e, "peer"), incident_event_int(e, "term"));
}

static void describe_start(const struct incident *s, const struct incident_event *e, struct buf *b)
{
	(void)s;
	buf_printf(b, "starts: version %s, start number %" PRId64, incident_event_str(e, "version"),
	           incident_event_int(e, "boot"));
	if (incident_event_int(e, "empty") != 0)
		buf_printf(b, ", without data");
}

static void describe_stop(const struct incident *s, const struct incident_event *e, struct buf *b)
{
	(void)s;
	buf_printf(b, "stops with exit code %" PRId64 ": %s", incident_event_int(e, "exit_code"),
	           incident_event_str(e, "why"));
}

static void describe_alarm_or_countdown(const struct incident *s, const struct incident_event *e,
                                        struct buf *b)
{
	const bool alarm = incident_event_is(e, "alarm");
	const bool up = incident_event_int(e, "up") != 0;

	(void)s;
	if (alarm)
		buf_printf(b, "%s: %s", up ? "ALARM" : "alarm cleared",
		           incident_event_str(e, "why"));
	else
		buf_printf(b, "minority shutdown countdown %s: %s", up ? "begins" : "ends",
		           incident_event_str(e, "why"));
}

/* Older recordings lack the "force" field, which indicates whether the node really shut down. */
static void describe_shutdown(const struct incident *s, const struct incident_event *e,
                              struct buf *b)
{
	const bool dry_run = json_is_integer(json_object_get(e->record, "force")) &&
	                     incident_event_int(e, "force") == 0;

	(void)s;
	buf_printf(b, "%s: %s",
	           dry_run ? "would shut down, if FORCE_SHUTDOWN were true" : "shuts down",
	           incident_event_str(e, "why"));
}

static void describe_leader_dead(const struct incident *s, const struct incident_event *e,
                                 struct buf *b)
{
	(void)s;
	buf_printf(b, "detects that leader %s has exited", incident_event_str(e, "peer"));
}

static void describe_paused(const struct incident *s, const struct incident_event *e, struct buf *b)
{
	(void)s;
	buf_printf(b, "was paused for %" PRId64 " ms: %s", incident_event_int(e, "span_us") / 1000,
	           incident_event_str(e, "why"));
}

static void describe_other(const struct incident *s, const struct incident_event *e, struct buf *b)
{
	(void)s;
	buf_printf(b, "%s: %s", incident_event_str(e, "event"), incident_event_str(e, "why"));
}

void incident_describe_event(const struct incident *s, const struct incident_event *e,
                             struct buf *b)
{
	static const struct {
		const char *event;
		void (*describe)(const struct incident *s, const struct incident_event *e,
		                 struct buf *b);
	} formatters[] = {
	    {"leader", describe_leader},
	    {"state", describe_state},
	    {"member", describe_member},
	    {"vote", describe_vote},
	    {"start", describe_start},
	    {"stop", describe_stop},
	    {"alarm", describe_alarm_or_countdown},
	    {"countdown", describe_alarm_or_countdown},
	    {"shutdown", describe_shutdown},
	    {"leader_dead", describe_leader_dead},
	    {"paused", describe_paused},
	};

	for (size_t i = 0; i < ARRAY_LEN(formatters); i++) {
		if (incident_event_is(e, formatters[i].event)) {
			formatters[i].describe(s, e, b);
			return;
		}
	}
	describe_other(s, e, b);
}
