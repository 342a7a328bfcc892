/* The live page: GET / shows the cluster as this node sees it, and follows it by an event stream.
 *
 * The node is asked once for all who look at the same time, so that a hundred open pages cost it no
 * more than one. Who may look is who may use /mcp: mcp_entry(). */
#ifndef DASHBOARD_DASHBOARD_H
#define DASHBOARD_DASHBOARD_H

#include "frontend/frontend.h"

enum {
	LIVE_WHOLE_MS = 1000, /* ages and figures are as new as that; what happened comes sooner */
	LIVE_VIEWERS_MAX = 500,
};

struct live;

/* NULL: no memory. */
struct live *live_new(void);
/* Once the thread has ended; works on NULL. */
void live_free(struct live *l);

/* Hosts the status page on the HTTP thread. The service argument is a struct live. */
extern const struct frontend_service_ops live_service;

/* The routes. */
void live_file(struct frontend *f, uint64_t connection, const struct http_request *q);
void live_events(struct frontend *f, uint64_t connection, const struct http_request *q);

#define LIVE_FOLDER "/page/"
#define LIVE_ROUTES                                                                             \
	{"/", "the cluster at a glance, for a browser", PROBE_VERBS, {0}, live_file, NULL},     \
	    {LIVE_FOLDER "events", NULL, 1U << VERB_GET, {.is_long = true}, live_events, NULL}, \
	{                                                                                       \
		LIVE_FOLDER, NULL, PROBE_VERBS, {0}, live_file, NULL                            \
	}

#endif
