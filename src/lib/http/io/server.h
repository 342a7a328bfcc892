/* HTTP server that drives lib/http/conn.h connections from one listening socket on a libuv loop.
 *
 * The server does no routing. The application accepts or rejects each request when its headers
 * arrive, receives it once the body is complete, and responds immediately or later, in full or as a
 * stream. It is notified as soon as the client disconnects. Callbacks run only from the event loop,
 * never from within a call made by the application.
 *
 * Admission is controlled by lib/net/conn_limiter.h. Long-running requests, such as streams, are
 * protected from eviction until they finish, and are rejected with 503 when there are too many.
 * Some slots are never protected, so that health probes always get through. A new connection
 * evicts, in order of preference, an idle connection, one that is slow to send its headers, one
 * that is slow to send its body or read its response, and finally one that is being served.
 *
 * The loop may also carry heartbeats. Connections are therefore served round-robin, one request at
 * a time, and the server pauses after each time slice regardless of its backlog. It does not pause
 * on a dedicated loop.
 *
 * If the application recognizes probes, other new requests wait in a queue that gets one time slice
 * per loop iteration. Iterations then stay short under any load, and probes pass that queue.
 *
 * With TLS, a handshake has the same time limit as request headers and counts toward the buffer
 * budget. Handshakes take at most half of the loop's time, and a tenth while requests are queuing
 * (lib/net/handshake_pacer.h). */
#ifndef LIB_HTTP_IO_SERVER_H
#define LIB_HTTP_IO_SERVER_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/address.h"
#include "lib/base/budget.h"
#include "lib/base/status.h"
#include "lib/http/conn.h"

struct uv_loop_s;
struct http_server;
struct tls_context;

/* Connection, memory and scheduling limits of the HTTP server. */
enum {
	HTTP_EVICTABLE_SLOTS = 256, /* for probes, scrapers and new connections */
	HTTP_CONNECTIONS_MAX = 60000,
	/* default of http_server_config.buffer_bytes_max */
	HTTP_BUFFERED_MAX = 256 * 1024 * 1024,
	HTTP_TICK_MS = 250,        /* interval between timeout checks */
	HTTP_TIME_SLICE_US = 2000, /* work between pauses; 1/10 of the heartbeat interval */
	HTTP_PAUSE_MS = 2,         /* leaves half of the loop's time for other work */
};

/* Listen address, connection limit and scheduling mode of an HTTP server. */
struct http_server_config {
	const char *interface; /* local IPv4 or IPv6 address; "" for all interfaces */
	uint16_t port;
	/* limit on long-running requests; reduced if file descriptors are scarce */
	unsigned max_connections;
	bool dedicated_loop; /* no latency-sensitive work shares the loop, so never pause */
	/* Budget for the buffers of all connections (lib/base/budget.h); 0 for HTTP_BUFFERED_MAX.
	 * An evicted connection gets 503 if it is sending a request, and is closed otherwise. */
	size_t buffer_bytes_max;
	struct tls_context *tls; /* borrowed; NULL for plain HTTP */
};

/* Application callbacks of an HTTP server, called on its event loop. connection is the ID to pass
 * to the response functions. */
struct http_server_ops {
	void *arg;
	/* Called when the request headers have arrived. Either set the request's limits in *ret, or
	 * respond immediately, in which case the rest of the request is not delivered. */
	void (*on_headers)(void *arg, uint64_t connection, const struct http_head *head,
	                   struct http_request_limits *ret);
	/* Called when the whole request has arrived. Respond exactly once, now or later; request
	 * remains valid until the callback that responds has returned to the event loop. */
	void (*on_request)(void *arg, uint64_t connection, const struct http_request *request);
	/* Called if the connection closes before the application has responded or ended its stream.
	 * May be NULL. */
	void (*on_disconnect)(void *arg, uint64_t connection);
	/* Called when a stream can accept more data after http_server_write() returned false. May
	 * be NULL. */
	void (*on_drain)(void *arg, uint64_t connection);
	int64_t (*now_us)(void *arg); /* returns monotonic time in microseconds */
	/* Called instead of on_request if a request that on_headers accepted is not delivered,
	 * because the client disconnected or the server rejected the body. May be NULL. */
	void (*on_abort)(void *arg, uint64_t connection);
	/* Return whether the unparsed, possibly incomplete input starts with a health probe. May be
	 * NULL, and must be unless the loop is dedicated. */
	bool (*is_probe)(const uint8_t *input, size_t len);
};

/* Create an HTTP server on loop and start listening. config and ops are copied. Returns ST_EXISTS
 * if the port is in use, ST_INVALID if the address is not local, ST_IO or ST_NOMEM. */
CHECKED enum status http_server_open(struct uv_loop_s *loop,
                                     const struct http_server_config *config,
                                     const struct http_server_ops *ops, struct http_server **ret);

/* Stop accepting connections; existing ones stay open. */
void http_server_stop_accepting(struct http_server *s);

/* Close the keep-alive connections that are between requests (RFC 9112, 9.5). Call it on the
 * server's loop, but not from one of its callbacks. */
void http_server_close_idle(struct http_server *s);

/* Call visit for each long-running request, from the arrival of its headers at monotonic time
 * arrived_us until the socket has taken its whole response. visit must not modify the server. */
void http_server_each_long_running(struct http_server *s,
                                   void (*visit)(void *arg, uint64_t connection,
                                                 int64_t arrived_us),
                                   void *arg);
/* Close the connections whose long-running request the application has not finished, unless keep
 * returns true for them. Calls on_disconnect as usual. Call it on the server's loop, but not from
 * one of its callbacks. */
void http_server_close_long_running(struct http_server *s,
                                    bool (*keep)(void *arg, uint64_t connection), void *arg);
/* Return whether a connection is waiting for request headers and was opened or last used at or
 * after the monotonic time since_us. */
bool http_server_expects_request(const struct http_server *s, int64_t since_us);
/* Stop accepting, send what can be sent without blocking and close all connections, calling
 * on_disconnect as usual. Call it on the server's loop, but not from one of its callbacks. */
void http_server_disconnect_all(struct http_server *s);

/* Postpone the decision on a request from within on_headers. Its body is not read, and
 * on_disconnect is called if the connection closes. The application must later respond or call
 * http_server_resume_headers(). */
void http_server_defer_headers(struct http_server *s, uint64_t connection);
/* Have on_headers called again for a deferred request, on a later iteration of the event loop. Does
 * nothing if the connection has closed. */
void http_server_resume_headers(struct http_server *s, uint64_t connection);

/* Send a complete response to the pending request on a connection. The response is borrowed only
 * for this call. Does nothing if the connection has closed. */
void http_server_respond(struct http_server *s, uint64_t connection,
                         const struct http_response *response);
/* Start a streaming response by sending the headers and initial body in head. The content type
 * defaults to text/event-stream. Continue with http_server_write() and http_server_end_stream().
 * Does nothing if the connection has closed. */
void http_server_begin_stream(struct http_server *s, uint64_t connection,
                              const struct http_response *head);
/* Start relaying another server's response. The bytes given to http_server_write(), including the
 * status line and headers, are sent unchanged. Does nothing if the connection has closed. */
void http_server_begin_passthrough(struct http_server *s, uint64_t connection);
/* Copy bytes to the output of a streaming response. Returns false if the connection has closed or
 * more than HTTP_OUT_HIGH_WATER bytes are unsent; the caller should then wait for on_drain or
 * on_disconnect. The connection is closed if its backlog exceeds HTTP_OUT_MAX. */
bool http_server_write(struct http_server *s, uint64_t connection, const void *bytes, size_t len);

/* Finish a streaming or passthrough response. Does nothing if the connection has closed. */
void http_server_end_stream(struct http_server *s, uint64_t connection);

/* Store the address of the connection's client in *ret. Returns false if the connection has closed.
 */
bool http_server_peer_address(const struct http_server *s, uint64_t connection, union address *ret);

/* Attribute a connection's buffers to a group of the buffer budget (budget_set_group()). Does
 * nothing if the connection is closed. */
void http_server_set_buffer_group(struct http_server *s, uint64_t connection, uint8_t group);

/* Connection statistics of an HTTP server. The counters are totals since it was opened. */
struct http_server_stats {
	uint64_t connections; /* currently open */
	uint64_t max_connections;
	uint64_t evicted;         /* closed to admit others at the connection limit */
	uint64_t rejected;        /* closed on accept or sent 503, for lack of memory or slots */
	uint64_t shed;            /* rejections caused by the buffer memory limit */
	uint64_t busiest_network; /* address_network() value with the most evictable connections */
	uint64_t busiest_connections;
	struct budget_stats buffers;
};

/* Store the server's current connection statistics in *ret. */
void http_server_get_stats(const struct http_server *s, struct http_server_stats *ret);

/* Return how long new requests or TLS handshakes currently wait for their turn. */
int64_t http_server_queue_delay_us(const struct http_server *s);

/* Start shutting down: send what can be sent without blocking and close all connections, without
 * calling on_disconnect. closed_cb runs once all handles are closed, after which the server may be
 * freed. */
void http_server_close(struct http_server *s, void (*closed_cb)(void *arg), void *arg);

/* Free a server after http_server_close() has completed. Accepts NULL. */
void http_server_free(struct http_server *s);

#endif
