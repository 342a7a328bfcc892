/* What is measured of an MCP server of others: plain data, copied between threads. */
#ifndef METRICS_UPSTREAM_STATS_H
#define METRICS_UPSTREAM_STATS_H

#include <stdint.h>

#include "metrics/histogram.h"

#define UPSTREAM_STATE_MAP(X)                                                           \
	X(STARTING, "starting")   /* it has not told yet what it offers */              \
	X(UP, "up")               /* a process or connection is there */                \
	X(RESTING, "resting")     /* none is, as nobody needs it; the next call does */ \
	X(ELSEWHERE, "elsewhere") /* the one of the whole cluster is at another node */ \
	X(FAILED, "failed")       /* it is tried again later: `why` */

enum upstream_state {
#define UPSTREAM_STATE_ENUM(name, word) UPSTREAM_##name,
	UPSTREAM_STATE_MAP(UPSTREAM_STATE_ENUM)
#undef UPSTREAM_STATE_ENUM
	    UPSTREAM_STATES
};

struct upstream_figures {
	char name[132];
	char version[64]; /* as it says; "": it did not yet */
	enum upstream_state state;
	int64_t since_ms; /* that long it is in that state */
	uint32_t tools;
	uint32_t resources; /* and templates */
	uint32_t prompts;
	uint32_t processes; /* or connections */
	uint32_t clients;   /* that have one of their own */
	uint32_t calls;     /* under way */
	uint64_t restarts;  /* after it ended by itself */
	struct histogram times;
	char why[256];  /* it failed last; "": never */
	char said[256]; /* last on standard error */
};

enum { UPSTREAMS_MAX = 256 }; /* that are told of */

/* Static. */
const char *upstream_state_name(enum upstream_state state);

#endif
