/* What balancers, supervisors and monitoring ask: doc/reference/http.md. */
#ifndef FRONTEND_PROBES_H
#define FRONTEND_PROBES_H

#include "frontend/frontend.h"

/* Pages of the node. Its answer's `first` is the status code. */
enum probe_page {
	PROBE_COUNTS = FRONTEND_PAGE_COUNTS,
	PROBE_METRICS,     /* in Prometheus's format */
	PROBE_OPENMETRICS, /* ... in its newer one */
	PROBE_READYZ,
	PROBE_HEALTH,
	PROBE_STATUS,  /* as erlmcp-admin cluster status --json */
	PROBE_EXPLAIN, /* ... explain --json */
	PROBE_BEAMS,   /* what Erlang nodes offer: api/erlang_registry.h */
	PROBE_LIVE,    /* all that the live page shows; its bytes: the number of the recorder's
	                  line from which on it wants them */
	PROBE_NEWS,    /* the same when there is such a line, else nothing */
};

/* 200: the process answers, and its node is not hung. */
void probe_livez(struct frontend *f, uint64_t connection, const struct http_request *q);
/* 200: this node serves. */
void probe_readyz(struct frontend *f, uint64_t connection, const struct http_request *q);
void probe_health(struct frontend *f, uint64_t connection, const struct http_request *q);
void probe_metrics(struct frontend *f, uint64_t connection, const struct http_request *q);

/* The routes to them, for every table. */
#define PROBE_VERBS (1U << VERB_GET | 1U << VERB_HEAD)
#define PROBE_ROUTES                                                                               \
	{"/metrics", "figures for Prometheus", PROBE_VERBS, {0}, probe_metrics, NULL},             \
	    {"/livez", "200: the node is alive", PROBE_VERBS, {0}, probe_livez, NULL},             \
	    {"/readyz", "200: this node serves; 503: it does not", PROBE_VERBS, {0}, probe_readyz, \
	     NULL},                                                                                \
	{                                                                                          \
		"/health", "the verdict as JSON, with reason and remedy", PROBE_VERBS, {0},        \
		    probe_health, NULL                                                             \
	}

#endif
