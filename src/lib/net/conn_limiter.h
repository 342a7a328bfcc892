/* Connection limiter for a listening socket. When a limit is reached, it either selects a
 * connection to evict or rejects the new one. Performs no I/O; the caller (lib/net/listener.h, a
 * test or the simulator) supplies the time.
 *
 * A connection that has proven legitimate, for example by authenticating with the cookie or
 * registering a name, is protected and never evicted. All others are evictable and have a priority.
 * Rules 1 and 2 are tried for each priority, lowest first:
 *
 * 1. If one address holds an excessive share of the slots, evict its oldest connection.
 *
 * 2. Otherwise evict from the address with the most slots, or the oldest connection, but only after
 *    a grace period. New connections therefore do not evict each other, and a flood does not evict
 *    connections from addresses with fewer slots.
 *
 * 3. If neither rule finds a victim, evict the oldest connection anyway. A new connection from an
 *    address with an excessive share evicts that address's oldest one. If the address has reached
 *    the per-address limit, it is rejected instead.
 *
 * Admission takes constant time regardless of the number of slots, so rejecting a flood is
 * cheap. */
#ifndef LIB_NET_CONN_LIMITER_H
#define LIB_NET_CONN_LIMITER_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/queue.h"
#include "lib/base/status.h"

/* Connection admission parameters shared by all listeners. */
enum {
	/* connections accepted or rejected per loop iteration; at most 1 ms of work */
	CONN_ACCEPT_BATCH_MAX = 32,
	/* Eviction grace period, long enough for an unauthenticated peer to complete two round
	 * trips. */
	CONN_EVICTION_GRACE_MS = 1500,
};

/* Priority of a connection. Lower values are evicted first. */
enum conn_priority {
	CONN_PRIORITY_IDLE,      /* no request in progress */
	CONN_PRIORITY_SLOW,      /* in a step that should be immediate, such as sending headers */
	CONN_PRIORITY_WAITING,   /* waiting for the client in mid-request */
	CONN_PRIORITY_BUSY,      /* the client is waiting for this server */
	CONN_PRIORITY_PROTECTED, /* never evicted */
	CONN_PRIORITY_COUNT
};

/* Connection limits for one listening socket. */
struct conn_limits {
	unsigned max_connections; /* at most 65536 */
	unsigned max_evictable;   /* maximum number of unprotected connections */
	unsigned max_per_address; /* maximum number of unprotected connections per address */
	int64_t grace_ms;         /* younger connections are normally spared from eviction */
};

/* A connection's entry in the connection limiter. Embed it in the connection and zero it before
 * use. */
struct conn_slot {
	struct queue by_age;  /* link in the list for its priority, oldest first */
	struct queue by_host; /* link in the list for its address and priority */
	struct conn_host *host;
	uint64_t id;      /* never reused; 0 if not registered */
	uint64_t address; /* IPv4 address, or IPv6 prefix because one host can own all of it */
	enum conn_priority priority;
	int64_t since_ms; /* when the connection entered its current priority */
};

struct conn_limiter;

/* Create a connection limiter with a copy of `limits`. Returns ST_OK or ST_NOMEM. */
CHECKED enum status conn_limiter_new(const struct conn_limits *limits, struct conn_limiter **ret);

/* Free the limiter. All connections must have been removed. Accepts NULL. */
void conn_limiter_free(struct conn_limiter *limiter);

/* Return true if a new connection from `address` may be accepted. If *ret_victim is not NULL, the
 * caller must evict that connection first. Set `exhausted` to treat the limiter as full regardless
 * of its limits. Does not modify the limiter. */
bool conn_limiter_admit(const struct conn_limiter *limiter, uint64_t address, int64_t now_ms,
                        bool exhausted, struct conn_slot **ret_victim);
/* Register a connection that conn_limiter_admit() has allowed, with priority CONN_PRIORITY_IDLE. */
void conn_limiter_add(struct conn_limiter *limiter, struct conn_slot *slot, uint64_t address,
                      int64_t now_ms);
/* Set the eviction priority of a registered connection. Its age is measured from since_ms. */
void conn_limiter_set_priority(struct conn_limiter *limiter, struct conn_slot *slot,
                               enum conn_priority priority, int64_t since_ms);
/* Release a connection's slot. Does nothing if it is not registered. */
void conn_limiter_remove(struct conn_limiter *limiter, struct conn_slot *slot);

/* Return the connection slot with this ID, or NULL if it has been removed. */
struct conn_slot *conn_limiter_find(const struct conn_limiter *limiter, uint64_t id);
/* Iterate over the registered connections. Start with *cursor set to 0; returns NULL at the end.
 * The returned slot may be removed before the next call. */
struct conn_slot *conn_limiter_next(const struct conn_limiter *limiter, size_t *cursor);
/* Return the connection that has had this priority the longest, or NULL if there is none. */
struct conn_slot *conn_limiter_oldest(const struct conn_limiter *limiter,
                                      enum conn_priority priority);

/* Find the address with approximately the most evictable connections, store it in *ret_address and
 * return its connection count. Returns 0 if no connection is evictable. */
size_t conn_limiter_busiest_address(const struct conn_limiter *limiter, uint64_t *ret_address);

/* Return the number of registered connections, including protected ones. */
size_t conn_limiter_count(const struct conn_limiter *limiter);

/* Return the number of connections that are protected from eviction. */
size_t conn_limiter_protected_count(const struct conn_limiter *limiter);

#endif
