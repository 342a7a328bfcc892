/* Load balancing policy: selects the server for a request, and the next one if it fails. Performs
 * no I/O.
 *
 * Requests go round-robin to the servers that pass the /readyz health check. If none does, any
 * server is used, since it can at least report the cause. A request is retried on the next server
 * after a 503, or if its server fails before the first response byte. Servers recognize a retry by
 * its session or by the Idempotency-Key added here, and Erlmcp-Attempt tells them whether an
 * earlier attempt may have run (doc/guides/load-balancers.md).
 *
 * Each connection carries one request and closes after the response. The balancer therefore need
 * not parse responses, and a client never sends a request on a connection that is being closed.
 *
 * A load balancer may turn a client's "direct" into "first" if the request arrived without
 * X-Forwarded-For. Clients say "direct" because a proxy that knows nothing of marks would copy
 * "first" into its resends.
 *
 * Counting too much is safe: a mutating call that would have been rejected gets "Outcome
 * unknown" with the reason, and the client's next request gets the plain error. With HAProxy,
 * this can happen until the health checks have noticed a failed node. It also happens to the
 * last request on each connection while HAProxy stops or reloads, because the old process marks
 * all new requests as "again". */
#ifndef LIB_HTTP_BALANCE_H
#define LIB_HTTP_BALANCE_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/http/conn.h"

enum {
	BALANCE_SERVERS_MAX = 16,       /* the maximum cluster size */
	BALANCE_STALLED_CHECKS_MAX = 5, /* reports of a stall at which requests fail over */
};

/* Round-robin state of the load balancer. The caller sets n_servers and updates healthy from its
 * health checks. */
struct balance {
	unsigned n_servers;
	unsigned last; /* index of the most recently selected server */
	bool healthy[BALANCE_SERVERS_MAX];
};

/* Return true if a raw, possibly partial /readyz response (including headers) shows that the server
 * should receive requests. "no_leader" and "syncing" count as ready: during an election no node is
 * ready, and all queue requests until there is a leader. */
bool balance_is_ready(const void *response, size_t len);

/* Return true if a raw /readyz response shows that the server can finish the requests that it has:
 * it is ready, draining, or only briefly stalled. Call it once per health check. *stalled_checks
 * counts the server's consecutive reports of a stall, and starts at 0. */
bool balance_keeps_requests(const void *response, size_t len, unsigned *stalled_checks);

/* Select the next server round-robin, skipping those in the bitmask *tried. Returns its index and
 * adds it to *tried. If all eligible servers have been tried, clears *tried and returns
 * b->n_servers; the caller may start over after a delay. */
unsigned balance_next_server(struct balance *b, uint32_t *tried);

/* Return true if a raw HTTP response starts with status 503, so that the request should be retried
 * on another server. */
bool balance_should_retry(const void *response, size_t len);

/* Return true if the headers of a raw HTTP response say that the server did not dispatch the
 * request, so that the attempt does not count. */
bool balance_was_not_dispatched(const void *response, size_t len);

/* Serialize r into b for forwarding to a server, with "Connection: close" and the mark of its
 * initial attempt. If r has no
 * Idempotency-Key, add key as a quoted string; key must be unique to this request. */
void balance_encode_request(struct buf *b, const struct http_request *r, const char *key);

/* Mark a request from balance_encode_request() as a resend, in place. */
void balance_mark_resend(struct buf *request);

#endif
