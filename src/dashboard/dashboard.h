/* Web dashboard. GET / shows this node's view of the cluster, updated through server-sent events.
 *
 * One status query serves all connected viewers, so a hundred open pages put no more load on the
 * node than one. Access control is the same as for /mcp; see mcp_entry(). */
#ifndef DASHBOARD_DASHBOARD_H
#define DASHBOARD_DASHBOARD_H

#include "frontend/frontend.h"

enum {
	LIVE_WHOLE_MS = 1000, /* full status refresh interval; events are sent sooner */
	LIVE_VIEWERS_MAX = 500,
};

struct live;

/* Allocate the dashboard state. Returns NULL if out of memory. */
struct live *live_new(void);
/* Free the dashboard after the HTTP thread has exited. Accepts NULL. */
void live_free(struct live *l);

/* Service that hosts the dashboard on the HTTP thread. The service argument is a struct
 * dashboard. */
extern const struct frontend_service_ops live_service;

/* HTTP handler for / and /page/. Checks access, then serves an embedded dashboard file or the MCP
 * catalog as JSON. */
void live_file(struct frontend *f, uint64_t connection, const struct http_request *q);

/* HTTP handler for /page/events. Checks access, then opens an SSE stream of cluster status updates.
 * Responds with 503 if DASHBOARD_VIEWERS_MAX streams are already open. */
void live_events(struct frontend *f, uint64_t connection, const struct http_request *q);

#define LIVE_FOLDER "/page/"
#define LIVE_ROUTES                                                                             \
	{"/", "the cluster at a glance, for a browser", PROBE_VERBS, {0}, live_file, NULL},     \
	    {LIVE_FOLDER "events", NULL, 1U << VERB_GET, {.is_long = true}, live_events, NULL}, \
	{                                                                                       \
		LIVE_FOLDER, NULL, PROBE_VERBS, {0}, live_file, NULL                            \
	}

#endif
