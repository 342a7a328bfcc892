/* One story out of the flight recorders of several nodes.
 *
 * Every node records on its own CLOCK_BOOTTIME. Heartbeats measured how those clocks differ and
 * the recorders hold the results, as does whoever asks the nodes now; so all events are put on
 * one clock, each with its uncertainty. Then they are ordered by time, but never against cause
 * and effect: what a node did stays in its order; a vote comes before the election that it
 * decided, an election before whoever follows or is confirmed by its winner; a start before
 * others hear of it. What is not known to cause each other is ordered by time alone, and may be
 * wrong within the uncertainty.
 *
 * Older than the last boot of a machine, or without any measurement, only wall clocks are left:
 * such events have no known uncertainty. */
#ifndef CMD_ADMIN_TIMELINE_INCIDENT_H
#define CMD_ADMIN_TIMELINE_INCIDENT_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "cluster/limits.h"

enum {
	INCIDENT_NODES_MAX = 32,      /* members, and those that were */
	INCIDENT_EVENTS_MAX = 400000, /* 32 recorders of two files each */
	INCIDENT_ALARMS_MAX = 20,     /* a ticket holds no more */
	INCIDENT_TURN_US = 50000,     /* what happens is recorded at the end of a turn of the node's
	                              loop:     its effects elsewhere may be recorded so much sooner */
};

enum incident_source { INCIDENT_SILENT, INCIDENT_LIVE, INCIDENT_FILE };

struct incident_node {
	char name[NODE_NAME_MAX];
	enum incident_source source;
	int64_t boot_us;   /* its clock when it was asked; 0: not asked */
	int64_t offset_us; /* that minus the asker's */
	int64_t error_us;  /* of the offset; -1: not measured */
	int64_t worst_us;  /* largest uncertainty of its events; -1: some have none */
	unsigned epoch;    /* boots of its machine, less one */
	size_t n_events;
};

struct incident_event {
	json_t *record; /* owned */
	size_t node;
	size_t order;   /* as it was read */
	unsigned epoch; /* of its node */
	int64_t boot_us;
	int64_t wall_ms;
	int64_t at_us;    /* on the reference node's clock */
	int64_t error_us; /* -1: unknown */
	bool late;        /* its cause is later by the clocks, beyond their uncertainty */
};

/* One leader took over from another. */
struct incident_takeover {
	size_t event; /* the winner's */
	size_t from;  /* node that led before */
	int64_t term;
	int64_t margin_us; /* from its fence to the winner's election */
	int64_t error_us;  /* -1: unknown */
	bool fenced;       /* there was a fence; else it had stopped, or handed over */
};

struct incident {
	struct incident_node nodes[INCIDENT_NODES_MAX];
	size_t n_nodes;
	struct incident_event *events; /* owned; after incident_order() in the order of the story */
	size_t n_events;
	size_t cap;
	size_t reference;     /* node whose clock it is */
	int64_t wall_base_us; /* wall clock of the reference minus that clock */
	int64_t since_ms;     /* what is shown begins here */
	int only;             /* node that is shown; -1: all */
};

void incident_init(struct incident *s);
void incident_close(struct incident *s);

/* The node of this name, added when it is new. -1: too many. */
int incident_node(struct incident *s, const char *name);

/* Take in what a node said (node_flight_text()) or a recorder's file holds. fallback: its name
 * when the text does not say it. Returns the node; -1: too many. Lines that make no sense are
 * left out. */
int incident_add(struct incident *s, const struct buf *text, const char *fallback,
                 enum incident_source source);

/* Put all on one clock and in order. ST_NOMEM. */
CHECKED enum status incident_order(struct incident *s);

/* What is to be shown of it. */
bool incident_shows(const struct incident *s, const struct incident_event *e);

/* Fields of a record; "" or 0 when it has none. */
const char *incident_text_of(const struct incident_event *e, const char *key);
int64_t incident_int_of(const struct incident_event *e, const char *key);
bool incident_is(const struct incident_event *e, const char *event);

/* Milliseconds since the epoch, by the reference's wall clock. */
int64_t incident_wall_ms(const struct incident *s, int64_t at_us);

/* What happened, in words. */
void incident_describe(const struct incident *s, const struct incident_event *e, struct buf *b);

/* Find the next take-over from event *at on; false: there is none. */
bool incident_takeover(const struct incident *s, size_t *at, struct incident_takeover *ret);

/* A node at one moment of the story. */
struct incident_standing {
	bool runs;
	bool ending; /* it was told to stop: what it says until its next start is of no account */
	bool well;   /* serving, with everybody in sight */
	bool serves; /* perhaps without some */
	bool waits;  /* what it has stored is not committed */
};

/* How far incident_trouble() is; zeroed: at the beginning. */
struct incident_troubles {
	size_t at;
	struct incident_standing nodes[INCIDENT_NODES_MAX];
};

/* A time in which not all was well. */
struct incident_trouble {
	size_t first; /* events [first, end) */
	size_t end;
	int64_t from_us;
	int64_t to_us;
	int64_t unserved_us; /* of these nobody served */
	int64_t waited_us;   /* of these writes waited at a node that served */
	bool unserved;       /* at its last event nobody serves */
	bool waiting;        /* ... writes wait */
	bool founding;       /* nobody had served before */
	bool over;
};

/* summary.c: the next one; false: that was all. */
bool incident_trouble(const struct incident *s, struct incident_troubles *t,
                      struct incident_trouble *ret);
/* In a sentence. from_us becomes that of its first sign. */
void incident_tell_trouble(const struct incident *s, struct incident_trouble *t, struct buf *b);

#define INCIDENT_STANDS INT64_MAX

struct incident_alarm {
	const char *why; /* borrowed from the story */
	unsigned nodes;  /* that raised it, a bit each */
	unsigned times;  /* it came, when no node had it */
	int64_t from_us;
	int64_t to_us; /* INCIDENT_STANDS: a node that was asked has it still */
	bool over;     /* at to_us; else the record of a process that had it ends there */
};

struct incident_alarms {
	struct incident_alarm list[INCIDENT_ALARMS_MAX];
	size_t n;
	bool more; /* earlier ones are left out */
};

/* alarms.c: those that stood in the time that is shown. */
void incident_alarms(const struct incident *s, struct incident_alarms *ret);

/* clock.c: at_us and error_us of all events. */
CHECKED enum status incident_map(struct incident *s);

/* The story as text, JSON or a page. Append. all: every event, behind the summary. page: for
 * incident_html(), which has words of its own for events, and wants to know what came before. */
void incident_print(const struct incident *s, bool all, bool colour, struct buf *b);
void incident_json(const struct incident *s, bool page, struct buf *b);
void incident_html(const struct incident *s, struct buf *b);

#endif
