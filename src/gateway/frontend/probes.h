/* Health check and metrics endpoints for load balancers, supervisors and monitoring. See
 * doc/reference/http.md.
 *
 * A probe must not wait behind calls, or a load balancer would remove an overloaded node and
 * overload the next. Longer checks would only move that point. So each queue lets probes pass:
 *
 *   the accept backlog   is emptied in each loop iteration while slots are free
 *   TLS handshakes       take turns by address, and a balancer marks its checks with an ALPN name
 *   new requests         get one time slice per iteration, for which a probe does not wait
 *   thread messages      have a separate lane for /readyz queries and replies to probes
 *
 * A probe still passes through both loops, so it fails if either is blocked. A separate thread or
 * port would have to infer that. Anyone can send probes, so they never suspend other work, and the
 * ALPN name only reorders the handshakes of its sender's address. */
#ifndef GATEWAY_FRONTEND_PROBES_H
#define GATEWAY_FRONTEND_PROBES_H

#include "gateway/frontend/frontend.h"

/* Handle /livez. Responds with 200, or with 503 if the replica's event loop has been stalled for
 * liveness_stall_timeout. */
void probe_livez(struct frontend *f, uint64_t connection, const struct http_request *q);
/* Handle /readyz. Responds with 200 if the node is ready to serve clients, with 404 if
 * it is draining, and otherwise with 503. */
void probe_readyz(struct frontend *f, uint64_t connection, const struct http_request *q);

/* Handle /health. Responds with the node's health as JSON, including the cause of any problem and a
 * suggested fix. */
void probe_health(struct frontend *f, uint64_t connection, const struct http_request *q);

/* Handle /metrics. Responds in the Prometheus or OpenMetrics format, depending on the Accept
 * header. */
void probe_metrics(struct frontend *f, uint64_t connection, const struct http_request *q);

/* Allowed methods and route entries of the probe endpoints, for inclusion in every route table. */
#define PROBE_METHODS (1U << HTTP_METHOD_GET | 1U << HTTP_METHOD_HEAD)
#define PROBE_ROUTES                                                                        \
	{"/metrics", "Prometheus metrics", PROBE_METHODS, {0}, probe_metrics, NULL},        \
	    {"/livez", "200: the node is alive", PROBE_METHODS, {0}, probe_livez, NULL},    \
	    {"/readyz",     "200: ready; 404: draining; 503: not ready",                    \
	     PROBE_METHODS, {0},                                                            \
	     probe_readyz,  NULL},                                                          \
	{                                                                                   \
		"/health", "health status as JSON, with cause and fix", PROBE_METHODS, {0}, \
		    probe_health, NULL                                                      \
	}

#endif
