/* What the functions of the registry work on: a node, as far as they know it. */
#ifndef API_HOST_H
#define API_HOST_H

#include <stdbool.h>
#include <stdint.h>

#include <jansson.h>

#include "base/buf.h"
#include "config/config.h"
#include "config/log.h"
#include "erlang/net/net.h"
#include "metrics/metrics.h"
#include "os/loop.h"
#include "replica/core.h"
#include "replica/state.h"

/* The node's own part; arg is the host's. */
struct api_host_ops {
	int64_t (*now_us)(void *arg); /* CLOCK_BOOTTIME */
	int64_t (*wall_ms)(void *arg);
	uint64_t (*random)(void *arg);
	void (*stop)(void *arg, const char *why); /* in good order */
	/* Stop, set the data aside, and wait to be admitted to another cluster. */
	void (*give_up)(void *arg, const char *why);
	void (*status)(void *arg, struct buf *b);  /* append status_json() */
	void (*explain)(void *arg, struct buf *b); /* ... explain_json() */
	/* ... what the flight recorder has since then. False: it cannot be read. */
	bool (*flight)(void *arg, int64_t since_ms, struct buf *b);
	void (*upstreams)(void *arg, struct buf *b); /* append upstreams_json() */
};

/* Set before the first call; borrows everything. */
struct api_host {
	struct core *core;
	struct state *state;
	struct net *net;
	struct loop *loop;
	struct log *log;
	struct metrics *metrics;
	const struct node_config *config;
	const struct api_host_ops *ops;
	void *arg;
	const json_t *own_offers; /* catalog_names() of what this node itself has for MCP clients */
	bool closed;              /* everything was told to close */
	bool backing_up;          /* a backup is under way */
};

#endif
