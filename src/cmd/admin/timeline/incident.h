/* Merges the flight recorders of several nodes into one incident timeline.
 *
 * Each node timestamps events with its own CLOCK_BOOTTIME. The offsets between these clocks are
 * measured by heartbeats, which the recorders store, and when the nodes are queried. They are used
 * to convert every event to one reference clock, with an uncertainty.
 *
 * Events are then sorted by time, subject to causality: each node's events keep their order, a vote
 * precedes the election it decided, an election precedes nodes following or being confirmed by the
 * winner, and a node starts before it becomes reachable. The order of events with no known causal
 * relation may be wrong within their uncertainty.
 *
 * Events from before a host's last boot, or with no offset measurement, fall back to wall-clock
 * time and have an unknown uncertainty. */
#ifndef CMD_ADMIN_TIMELINE_INCIDENT_H
#define CMD_ADMIN_TIMELINE_INCIDENT_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "cluster/limits.h"

enum {
	INCIDENT_NODES_MAX = 32,      /* current and former members */
	INCIDENT_EVENTS_MAX = 400000, /* 32 recorders of two files each */
	INCIDENT_ALARMS_MAX = 20,     /* keeps the summary short enough for a ticket */
	/* events are recorded at the end of a loop iteration, so other nodes may record their
	 * effects this much earlier */
	INCIDENT_RECORD_DELAY_US = 50000,
};

/* Origin of a node's events: none (it did not respond), the running node, or a recorder file. */
enum incident_source { INCIDENT_NO_RESPONSE, INCIDENT_LIVE, INCIDENT_FILE };

/* A node in an incident timeline, with what is known about its clock. */
struct incident_node {
	char name[NODE_NAME_MAX];
	enum incident_source source;
	int64_t boot_us;      /* its CLOCK_BOOTTIME when queried, or 0 if not queried */
	int64_t offset_us;    /* its CLOCK_BOOTTIME minus ours */
	int64_t error_us;     /* uncertainty of offset_us, or -1 if not measured */
	int64_t max_error_us; /* largest uncertainty of its events, or -1 if any is unknown */
	unsigned boot_index;  /* number of host reboots seen in its events */
	size_t n_events;
};

/* One event from a node's flight recorder (its on-disk log of cluster events), with its original
 * timestamps and its time on the clock that the merged timeline uses for all nodes. */
struct incident_event {
	json_t *record; /* owned */
	size_t node;
	size_t seq;          /* position in the input */
	unsigned boot_index; /* number of host reboots seen before this event */
	int64_t boot_us;
	int64_t wall_ms;
	int64_t at_us;       /* time on the reference node's clock */
	int64_t error_us;    /* uncertainty of at_us, or -1 if unknown */
	bool precedes_cause; /* timestamped before its cause by more than the uncertainty */
};

/* A change of Raft leadership from one node to another. */
struct incident_leader_change {
	size_t event;      /* index of the new leader's election event */
	size_t old_leader; /* node index of the previous leader */
	int64_t term;
	int64_t margin_us; /* time from the previous leader's fencing to the election */
	int64_t error_us;  /* uncertainty of margin_us, or -1 if unknown */
	bool fenced;       /* false if the previous leader stopped or transferred leadership */
};

/* A timeline merged from the flight recorders (on-disk logs of cluster events) of several nodes,
 * and the filters for displaying it. */
struct incident {
	struct incident_node nodes[INCIDENT_NODES_MAX];
	size_t n_nodes;
	struct incident_event *events; /* owned; sorted by incident_sort() */
	size_t n_events;
	size_t cap;
	size_t reference;     /* index of the node that provides the reference clock */
	int64_t wall_base_us; /* added to a reference time to get wall-clock time */
	int64_t since_ms;     /* hide events before this Unix time */
	int node_filter;      /* index of the only node to show, or -1 for all */
};

/* Initialize an empty timeline. Release it with incident_close(). */
void incident_init(struct incident *s);

/* Free the timeline's events and zero the struct. */
void incident_close(struct incident *s);

/* Return the index of the named node, adding it to the timeline if needed. Returns -1 if the node
 * table is full. */
int incident_find_or_add_node(struct incident *s, const char *name);

/* Add one node's events to the timeline. text holds JSON lines from node_dump_flight_recorder() or
 * a flight recorder file; malformed lines are skipped. default_name is used if the text does not
 * name the node. Returns the node's index, or -1 if the node table is full. */
int incident_add_events(struct incident *s, const struct buf *text, const char *default_name,
                        enum incident_source source);

/* Convert all events to the clock of one reference node and sort them by time and causality. Also
 * renumbers the nodes by name. Returns ST_OK or ST_NOMEM. */
CHECKED enum status incident_sort(struct incident *s);

/* Return true if an event passes the timeline's node and time filters. Bookkeeping records (types
 * "clock" and "seen") are always hidden. */
bool incident_event_is_visible(const struct incident *s, const struct incident_event *e);

/* Return a string field of the event's record, or "" if it is missing. The string is borrowed from
 * the event. */
const char *incident_event_str(const struct incident_event *e, const char *key);

/* Return an integer field of the event's record, clamped to +/-10^15, or 0 if it is missing. */
int64_t incident_event_int(const struct incident_event *e, const char *key);

/* Return true if the event has the given type, such as "vote" or "alarm". */
bool incident_event_is(const struct incident_event *e, const char *type);

/* Convert a time on the reference clock to Unix time in milliseconds, according to the reference
 * node's wall clock. */
int64_t incident_wall_ms(const struct incident *s, int64_t at_us);

/* Append a human-readable description of the event to b. */
void incident_describe_event(const struct incident *s, const struct incident_event *e,
                             struct buf *b);

/* Find the next leader change at or after event index *cursor, store it in *ret and advance the
 * cursor. Returns false if there are no more. */
bool incident_next_leader_change(const struct incident *s, size_t *cursor,
                                 struct incident_leader_change *ret);

/* The state of a node at one point in the timeline. */
struct incident_node_state {
	bool running;
	bool stopping;       /* shutting down; state changes are ignored until it restarts */
	bool healthy;        /* serving, with all members reachable */
	bool serving;        /* serving, possibly degraded */
	bool writes_stalled; /* has stored entries that are not being committed */
};

/* Iterator for incident_next_disruption(). Zero it to start at the first event. */
struct incident_iter {
	size_t next_event;
	struct incident_node_state nodes[INCIDENT_NODES_MAX];
};

/* A period in which a node was degraded or not serving, or writes were stalled. */
struct incident_disruption {
	size_t first; /* covers the event indexes [first, end) */
	size_t end;
	int64_t from_us;
	int64_t to_us;
	int64_t outage_us;      /* total time in which no node was serving */
	int64_t write_stall_us; /* total time in which writes were stalled on a serving node */
	bool in_outage;         /* no node was serving at the last event */
	bool writes_stalled;    /* writes were stalled at the last event */
	bool startup;           /* initial startup: no node had served before */
	bool resolved;
};

/* Store the next period of degraded or interrupted service in *ret and advance the iterator. The
 * timeline must be sorted. Returns false if there are no more. */
bool incident_next_disruption(const struct incident *s, struct incident_iter *iter,
                              struct incident_disruption *ret);
/* Append a one-sentence summary of the disruption's cause and impact to b. Also sets t->from_us to
 * the time of the first symptom. */
void incident_describe_disruption(const struct incident *s, struct incident_disruption *t,
                                  struct buf *b);

/* End time of an alarm that is still active. */
#define INCIDENT_STILL_ACTIVE INT64_MAX

/* All occurrences of one alarm message in a timeline, merged across nodes. */
struct incident_alarm {
	const char *message; /* borrowed from the timeline */
	unsigned nodes;      /* bitmask of the nodes that raised it */
	unsigned count;      /* times it was raised while not active on any node */
	int64_t from_us;
	int64_t to_us; /* INCIDENT_STILL_ACTIVE if still active on a queried node */
	bool cleared;  /* cleared at to_us; if false, the process's recording ends there */
};

/* The most recent alarms of a timeline, as returned by incident_collect_alarms(). */
struct incident_alarms {
	struct incident_alarm list[INCIDENT_ALARMS_MAX];
	size_t n;
	bool truncated; /* earlier alarms were dropped */
};

/* Fill *ret with the alarms that were active at or after s->since_ms, merging identical ones. The
 * timeline must be sorted and must outlive *ret. */
void incident_collect_alarms(const struct incident *s, struct incident_alarms *ret);

/* Make the timestamps of different nodes comparable: choose one node's clock as the reference, and
 * set each event's time on that clock (at_us) and its uncertainty (error_us). Returns ST_OK or
 * ST_NOMEM. */
CHECKED enum status incident_align_clocks(struct incident *s);

/* Append a text summary of the timeline to b. If all is true, list every event after the summary.
 * color enables ANSI colors. */
void incident_format_text(const struct incident *s, bool all, bool color, struct buf *b);

/* Append the timeline to b as JSON. If for_html is true, omit the event descriptions and include
 * filtered-out events, because the HTML page generates its own descriptions and needs the earlier
 * history. */
void incident_format_json(const struct incident *s, bool for_html, struct buf *b);

/* Append the timeline to b as a self-contained HTML page. Errors are recorded in the buffer's
 * status. */
void incident_format_html(const struct incident *s, struct buf *b);

#endif
