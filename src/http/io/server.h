/* An HTTP server: connections of http/conn.h on one listening socket, on any loop.
 *
 * Knows no paths. The owner decides about each request when its head is there, gets it when all of
 * it is, and answers now or later, whole or in pieces. It is told at once when the client is gone
 * meanwhile. The owner's functions are called by the loop alone, never from within a call of his.
 *
 * Who gets a place is decided by net/conn_limiter.h. Requests whose answer may take long keep
 * theirs until it ended, and are answered with 503 when too many do: nobody displaces a stream.
 * Some places are never kept, so that a probe gets through whatever the others do: there, newcomers
 * displace who is idle; when nobody is, who takes its time with its head; then who keeps us waiting
 * with its body or by not taking its answer; and when all are being served, one of these.
 *
 * The loop may also carry heartbeats: connections take turns of one request, and after a slice of
 * time all of them rest, however much is waiting. Where it carries nothing else they do not.
 *
 * Not encrypted: TLS is a proxy's. */
#ifndef HTTP_IO_SERVER_H
#define HTTP_IO_SERVER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/status.h"
#include "http/conn.h"

struct uv_loop_s;
struct http_server;

enum {
	HTTP_PLACES_LOANED = 256, /* probes, scrapers, and newcomers who did not ask yet */
	HTTP_CONNECTIONS_MAX = 60000,
	HTTP_HELD_MAX = 256 * 1024 * 1024, /* memory for what all of them send and were sent; beyond
	                                      it, large requests and answers are cut short */
	HTTP_TICK_MS = 250,                /* how late a slow peer may be found */
	HTTP_SLICE_US = 2000, /* on requests at a time: a tenth of a heartbeat's interval */
	HTTP_REST_MS = 2,     /* for the others on the loop: half of its time is theirs */
};

struct http_server_config {
	const char *interface; /* address of this host, IPv4 or IPv6; "": all */
	uint16_t port;
	unsigned connections; /* that may keep their places; fewer where descriptors are few */
	bool alone;           /* nobody else on the loop is in a hurry: it does not rest */
};

struct http_server_ops {
	void *arg;
	/* The head of a request is there. Set its terms, or answer now: then nothing more of it is
	 * taken. */
	void (*head)(void *arg, uint64_t connection, const struct http_head *head,
	             struct http_terms *ret);
	/* All of it is there. Answer it exactly once, now or later; it lives until then. */
	void (*request)(void *arg, uint64_t connection, const struct http_request *request);
	/* The connection ended while its request was not answered, or its stream had not ended.
	 * NULL: nobody wants to know. */
	void (*gone)(void *arg, uint64_t connection);
	/* A stream has room again, after http_server_write() said that it has none. May be NULL. */
	void (*drained)(void *arg, uint64_t connection);
	int64_t (*now_us)(void *arg); /* a monotonic clock */
};

/* Listen. ST_EXISTS: the port is in use; ST_INVALID: the address is not of this machine; ST_IO;
 * ST_NOMEM. Copies. */
CHECKED enum status http_server_open(struct uv_loop_s *loop,
                                     const struct http_server_config *config,
                                     const struct http_server_ops *ops, struct http_server **ret);

/* A second one for the same port, on another loop that turns while the first one's does not. In
 * the loop's thread; `of` is left alone meanwhile. ST_IO, ST_NOMEM. */
CHECKED enum status http_server_share(const struct http_server *of, struct uv_loop_s *loop,
                                      const struct http_server_ops *ops, struct http_server **ret);

/* Take no new connections: they wait for whoever else listens. */
void http_server_leave(struct http_server *s);

/* Close the keep-alive connections that are between requests (RFC 9112, 9.5). Call it on the
 * server's loop, but not from one of its callbacks. */
void http_server_close_idle(struct http_server *s);

/* These borrow, and have no effect when the connection is gone. */

/* Answer a connection's request. */
void http_server_answer(struct http_server *s, uint64_t connection,
                        const struct http_answer *answer);
/* ... in pieces: its head and first piece, more of them, the end. Without a type in its head it is
 * an event stream. */
void http_server_begin(struct http_server *s, uint64_t connection, const struct http_answer *head);
/* ... with somebody else's answer, head and all, which is written as it is. */
void http_server_pass(struct http_server *s, uint64_t connection);
/* False: more than HTTP_AHEAD_MAX bytes wait for the client. Wait for drained() or gone(); beyond
 * HTTP_OUT_MAX the connection is closed. */
bool http_server_write(struct http_server *s, uint64_t connection, const void *bytes, size_t len);
void http_server_end(struct http_server *s, uint64_t connection);

/* Is the client on this host? False also when it is gone. */
bool http_server_is_local(const struct http_server *s, uint64_t connection);

struct http_server_counts {
	uint64_t connections; /* open now */
	uint64_t places;      /* for so many */
	uint64_t displaced;   /* closed for others, because all places were taken */
	uint64_t refused;     /* closed at once, or answered 503: memory or places were short */
	uint64_t shed;        /* of these: memory */
	uint64_t busiest; /* who has most places that are not kept, as address_network() has it */
	uint64_t busiest_places;
};
void http_server_counts(const struct http_server *s, struct http_server_counts *ret);

/* Send what can be sent at once and hang up, without calling gone(); closed_cb when all handles are
 * closed; then http_server_free(). */
void http_server_close(struct http_server *s, void (*closed_cb)(void *arg), void *arg);
void http_server_free(struct http_server *s);

#endif
