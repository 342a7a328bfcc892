#include "cmd/admin/timeline/incident.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* --- Parsing --------------------------------------------------------------------------------- */

void incident_init(struct incident *s)
{
	memset(s, 0, sizeof *s);
	s->only = -1;
}

void incident_close(struct incident *s)
{
	for (size_t i = 0; i < s->n_events; i++)
		json_decref(s->events[i].record);
	free(s->events);
	memset(s, 0, sizeof *s);
}

int incident_node(struct incident *s, const char *name)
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

static bool have_room(struct incident *s)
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

const char *incident_text_of(const struct incident_event *e, const char *key)
{
	const char *text = json_string_value(json_object_get(e->record, key));

	return text == NULL ? "" : text;
}

/* Read a JSON integer, clamped so that adding a few such values cannot overflow. No valid time,
 * count or term exceeds the limit. */
static int64_t bounded(const json_t *v)
{
	/* 31 years in microseconds, 31,000 in milliseconds */
	const int64_t max = 1000000000000000;
	const int64_t value = json_integer_value(v);

	if (value > max)
		return max;
	return value < -max ? -max : value;
}

int64_t incident_int_of(const struct incident_event *e, const char *key)
{
	return bounded(json_object_get(e->record, key));
}

bool incident_is(const struct incident_event *e, const char *event)
{
	return strcmp(incident_text_of(e, "event"), event) == 0;
}

/* Parse the header line of a node's response, which holds its name and clock instead of an
 * event. */
static int take_header(struct incident *s, const json_t *j)
{
	const char *name = json_string_value(json_object_get(j, "node"));
	const int at = name == NULL ? -1 : incident_node(s, name);

	if (at >= 0)
		s->nodes[at].boot_us = bounded(json_object_get(j, "boot_us"));
	return at;
}

/* Copy the first node name in a recording to ret, or return NULL if there is none. The name comes
 * from a start record and also applies to the files before it. */
static const char *name_in(const char *text, size_t len, char *ret, size_t cap)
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

static void take_record(struct incident *s, size_t node, json_t *j)
{
	struct incident_event *e;

	if (!json_is_string(json_object_get(j, "event")) ||
	    !json_is_integer(json_object_get(j, "boot_us")) || !have_room(s)) {
		json_decref(j);
		return;
	}
	e = &s->events[s->n_events++];
	*e = (struct incident_event){
	    .record = j, .node = node, .order = s->n_events, .error_us = -1};
	e->boot_us = incident_int_of(e, "boot_us");
	e->wall_ms = incident_int_of(e, "wall_ms");
	/* CLOCK_BOOTTIME going backward means that the host rebooted. */
	if (s->nodes[node].n_events > 0 && e->boot_us < (e - 1)->boot_us && (e - 1)->node == node)
		s->nodes[node].epoch++;
	e->epoch = s->nodes[node].epoch;
	s->nodes[node].n_events++;
}

/* Parse the last record on a line. A record truncated by a crash or a full disk has no newline, so
 * the next one follows it directly. */
static json_t *load_line(const char *line, size_t len)
{
	static const char head[] = "{\"event\":";
	const char *last = line;

	for (const char *at = line; at != NULL && len > 0;) {
		last = at;
		at = memmem(at + 1, len - (size_t)(at + 1 - line), head, sizeof head - 1);
	}
	return json_loadb(last, len - (size_t)(last - line), 0, NULL);
}

int incident_add(struct incident *s, const struct buf *text, const char *fallback,
                 enum incident_source source)
{
	const char *at = (const char *)text->base;
	size_t left = text->len;
	char name[NODE_NAME_MAX];
	const char *told = left == 0 ? NULL : name_in(at, left, name, sizeof name);
	const int node = incident_node(s, told == NULL ? fallback : told);

	if (node < 0)
		return -1;
	s->nodes[node].source = source;
	while (left > 0) {
		const char *end = memchr(at, '\n', left);
		const size_t len = end == NULL ? left : (size_t)(end - at);
		json_t *j = load_line(at, len);

		if (json_is_object(j) && json_object_get(j, "event") == NULL) {
			(void)take_header(s, j);
			json_decref(j);
		} else if (json_is_object(j)) {
			take_record(s, (size_t)node, j);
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

bool incident_shows(const struct incident *s, const struct incident_event *e)
{
	return !incident_is(e, "clock") && !incident_is(e, "seen") &&
	       (s->only < 0 || (size_t)s->only == e->node) &&
	       incident_wall_ms(s, e->at_us) >= s->since_ms;
}

static void describe_leader(const struct incident *s, const struct incident_event *e, struct buf *b)
{
	const char *peer = incident_text_of(e, "peer");

	if (peer[0] == '\0')
		buf_printf(b, "has no leader in term %" PRId64, incident_int_of(e, "term"));
	else if (strcmp(peer, s->nodes[e->node].name) == 0)
		buf_printf(b, "LEADS term %" PRId64, incident_int_of(e, "term"));
	else
		buf_printf(b, "follows %s in term %" PRId64, peer, incident_int_of(e, "term"));
}

static void describe_state(const struct incident *s, const struct incident_event *e, struct buf *b)
{
	const int64_t lease_us = incident_int_of(e, "lease_us");

	(void)s;
	buf_printf(b, "%s -> %s: %s", incident_text_of(e, "from"), incident_text_of(e, "to"),
	           incident_text_of(e, "why"));
	if (json_object_get(e->record, "counted") == NULL)
		return;
	buf_printf(b, " [%s; %" PRId64 " of %" PRId64 " votes", incident_text_of(e, "cause"),
	           incident_int_of(e, "counted"), incident_int_of(e, "voters"));
	if (json_object_get(e->record, "lease_us") != NULL)
		buf_printf(b,
		           lease_us > 0 ? ", lease left %.0f ms" : ", lease ended %.0f ms before",
		           (double)(lease_us < 0 ? -lease_us : lease_us) / 1000);
	buf_u8(b, ']');
}

static void describe_member(const struct incident *s, const struct incident_event *e, struct buf *b)
{
	(void)s;
	buf_printf(b, "%s %s: %s", incident_int_of(e, "up") ? "hears" : "has LOST",
	           incident_text_of(e, "peer"), incident_text_of(e, "why"));
}

static void describe_vote(const struct incident *s, const struct incident_event *e, struct buf *b)
{
	const bool self = strcmp(incident_text_of(e, "peer"), s->nodes[e->node].name) == 0;

	buf_printf(b, "votes for %s in term %" PRId64,
	           self ? "itself" : incident_text_of(e, "peer"), incident_int_of(e, "term"));
}

static void describe_start(const struct incident *s, const struct incident_event *e, struct buf *b)
{
	(void)s;
	buf_printf(b, "starts: version %s, start number %" PRId64, incident_text_of(e, "version"),
	           incident_int_of(e, "boot"));
}

static void describe_stop(const struct incident *s, const struct incident_event *e, struct buf *b)
{
	(void)s;
	buf_printf(b, "stops with exit code %" PRId64 ": %s", incident_int_of(e, "exit_code"),
	           incident_text_of(e, "why"));
}

static void describe_turned(const struct incident *s, const struct incident_event *e, struct buf *b)
{
	const bool alarm = incident_is(e, "alarm");
	const bool up = incident_int_of(e, "up") != 0;

	(void)s;
	if (alarm)
		buf_printf(b, "%s: %s", up ? "ALARM" : "alarm over", incident_text_of(e, "why"));
	else
		buf_printf(b, "countdown of a minority %s: %s", up ? "begins" : "ends",
		           incident_text_of(e, "why"));
}

/* Older recordings lack the "force" field, which indicates whether the node really shut down. */
static void describe_shutdown(const struct incident *s, const struct incident_event *e,
                              struct buf *b)
{
	const bool dry = json_is_integer(json_object_get(e->record, "force")) &&
	                 incident_int_of(e, "force") == 0;

	(void)s;
	buf_printf(b, "%s: %s", dry ? "would shut down, if FORCE_SHUTDOWN were true" : "shuts down",
	           incident_text_of(e, "why"));
}

static void describe_leader_dead(const struct incident *s, const struct incident_event *e,
                                 struct buf *b)
{
	(void)s;
	buf_printf(b, "knows that the process of %s, its leader, is dead",
	           incident_text_of(e, "peer"));
}

static void describe_paused(const struct incident *s, const struct incident_event *e, struct buf *b)
{
	(void)s;
	buf_printf(b, "was paused for %" PRId64 " ms: %s", incident_int_of(e, "span_us") / 1000,
	           incident_text_of(e, "why"));
}

static void describe_other(const struct incident *s, const struct incident_event *e, struct buf *b)
{
	(void)s;
	buf_printf(b, "%s: %s", incident_text_of(e, "event"), incident_text_of(e, "why"));
}

void incident_describe(const struct incident *s, const struct incident_event *e, struct buf *b)
{
	static const struct {
		const char *event;
		void (*describe)(const struct incident *s, const struct incident_event *e,
		                 struct buf *b);
	} words[] = {
	    {"leader", describe_leader},     {"state", describe_state},
	    {"member", describe_member},     {"vote", describe_vote},
	    {"start", describe_start},       {"stop", describe_stop},
	    {"alarm", describe_turned},      {"countdown", describe_turned},
	    {"shutdown", describe_shutdown}, {"leader_dead", describe_leader_dead},
	    {"paused", describe_paused},
	};

	for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
		if (incident_is(e, words[i].event)) {
			words[i].describe(s, e, b);
			return;
		}
	}
	describe_other(s, e, b);
}

/* --- Leader changes -------------------------------------------------------------------------- */

static bool leads(const struct incident *s, const struct incident_event *e)
{
	return incident_is(e, "leader") &&
	       strcmp(incident_text_of(e, "peer"), s->nodes[e->node].name) == 0;
}

/* Return the index of the election preceding the given one, or n_events if none was recorded. */
static size_t leader_before(const struct incident *s, size_t at)
{
	const int64_t term = incident_int_of(&s->events[at], "term");
	size_t found = s->n_events;

	for (size_t i = 0; i < s->n_events; i++) {
		const int64_t other = incident_int_of(&s->events[i], "term");

		if (leads(s, &s->events[i]) && other < term &&
		    (found == s->n_events || other > incident_int_of(&s->events[found], "term")))
			found = i;
	}
	return found;
}

bool incident_takeover(const struct incident *s, size_t *at, struct incident_takeover *ret)
{
	for (; *at < s->n_events; (*at)++) {
		const struct incident_event *e = &s->events[*at];
		const size_t before = leads(s, e) ? leader_before(s, *at) : s->n_events;

		if (before == s->n_events || s->events[before].node == e->node)
			continue;
		*ret = (struct incident_takeover){
		    .event = *at,
		    .from = s->events[before].node,
		    .term = incident_int_of(e, "term"),
		    .error_us = -1,
		};
		/* Find the last time the previous leader was fenced between its election and
		 * serving again. */
		for (size_t i = before; i < s->n_events; i++) {
			const struct incident_event *f = &s->events[i];

			if (f->node != ret->from || !incident_is(f, "state"))
				continue;
			if (ret->fenced && i > *at)
				break;
			if (strcmp(incident_text_of(f, "to"), "fenced") != 0)
				continue;
			ret->fenced = true;
			ret->margin_us = e->at_us - f->at_us;
			ret->error_us =
			    e->error_us < 0 || f->error_us < 0 ? -1 : e->error_us + f->error_us;
		}
		(*at)++;
		return true;
	}
	return false;
}
