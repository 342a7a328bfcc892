/* Merges the flight recorders of several nodes into one incident timeline.
 *
 * Each node timestamps events with its own CLOCK_BOOTTIME. The offsets between these clocks are
 * measured by heartbeats, which the recorders store, and when the nodes are queried. They are used
 * to convert every event to one reference clock, with an uncertainty.
 *
 * Events are then sorted by time. Each node's events keep their order; that of different nodes'
 * events may be wrong within their uncertainty.
 *
 * Events from before a host's last boot, or with no offset measurement, fall back to wall-clock
 * time and have an unknown uncertainty. */
#ifndef CMD_ADMIN_TIMELINE_INCIDENT_H
#define CMD_ADMIN_TIMELINE_INCIDENT_H

#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "replication/cluster/limits.h"
#include "telemetry/audit/gap.h"

enum {
	INCIDENT_NODES_MAX = 32,      /* current and former members */
	INCIDENT_EVENTS_MAX = 400000, /* 32 recorders of two files each */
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
	struct record_gap gap; /* that it has reported */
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
	int64_t at_us;    /* time on the reference node's clock */
	int64_t error_us; /* uncertainty of at_us, or -1 if unknown */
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
	bool is_cut;          /* events or nodes were dropped, because there are too many */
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

/* Convert all events to the clock of one reference node and sort them by time. Also
 * renumbers the nodes by name. Returns ST_OK or ST_NOMEM. */
CHECKED enum status incident_sort(struct incident *s);

/* Return true if an event passes the timeline's node and time filters. Bookkeeping records (types
 * "clock" and "seen") are always hidden. */
bool incident_event_is_visible(const struct incident *s, const struct incident_event *e);

/* Return the number of events that pass those filters. */
size_t incident_count_visible(const struct incident *s);

/* Return why a node reports that events of the timeline's period may be missing, or NULL. */
const char *incident_node_missing(const struct incident *s, size_t node);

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

/* Make the timestamps of different nodes comparable: choose one node's clock as the reference, and
 * set each event's time on that clock (at_us) and its uncertainty (error_us). Returns ST_OK or
 * ST_NOMEM. */
CHECKED enum status incident_align_clocks(struct incident *s);

/* Append the nodes, the visible events and each node's downtime to b. color enables ANSI colors. */
void incident_format_text(const struct incident *s, bool color, struct buf *b);

/* Append the nodes with their downtime, and the visible events, to b as JSON. */
void incident_format_json(const struct incident *s, struct buf *b);

#endif
