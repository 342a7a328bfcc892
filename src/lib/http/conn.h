/* State machine for one HTTP/1.1 server connection. It parses input into requests and serializes
 * responses. Performs no I/O; the caller supplies the time.
 *
 *   HEAD --parsed--> HEAD_DONE --accepted--> BODY --complete--> HANDLING --begin--> STREAM
 *    ^                   |                                         |                  |
 *    +---- responded ----+--------------- responded ---------------+------ ended -----+
 *
 *   any of these --error, timeout or final response--> CLOSING --sent--> DRAIN --> CLOSED
 *
 * Once the headers are parsed, the caller either accepts a body up to some size or responds
 * immediately. The response to a complete request may be sent at any later time, and may be
 * streamed. Requests are handled one at a time. Pipelined input is buffered up to a limit and then
 * no longer read (http_conn_read_capacity()), so memory use is bounded. Empty buffers are freed.
 *
 * A client that half-closes while waiting for a long-running response is treated as disconnected,
 * as in nginx (499) and Go, because TCP cannot distinguish the two cases. Short responses are still
 * sent, so that `printf ... | nc` works.
 *
 * http_conn_tick() disconnects slow clients, using the timeouts in limits.h. An idle response
 * stream has no timeout. After the final response, input is read and discarded while it keeps
 * arriving (lingering close), because closing a socket with unread data resets the connection and
 * can lose the response. */
#ifndef LIB_HTTP_CONN_H
#define LIB_HTTP_CONN_H

#include "lib/base/buf.h"
#include "lib/http/chunked.h"
#include "lib/http/head.h"
#include "lib/http/response.h"

/* Phase of an HTTP/1.1 server connection. */
enum http_conn_state {
	HTTP_CONN_HEAD,      /* reading the request line and headers */
	HTTP_CONN_HEAD_DONE, /* the caller must accept the body or respond */
	HTTP_CONN_BODY,      /* reading the request body */
	HTTP_CONN_HANDLING,  /* the request is complete; the caller must respond */
	HTTP_CONN_STREAM,    /* sending a streamed response */
	HTTP_CONN_CLOSING,   /* sending the remaining output before closing */
	HTTP_CONN_DRAIN,     /* discarding input (lingering close) */
	HTTP_CONN_CLOSED,    /* the caller must close the socket */
	HTTP_CONN_STATE_COUNT
};

/* What an HTTP connection is waiting for the client to do. Determines which timeout applies. */
enum http_wait {
	HTTP_WAIT_NONE,     /* nothing; the client is waiting for the server */
	HTTP_WAIT_REQUEST,  /* start a request */
	HTTP_WAIT_HEAD,     /* send the rest of the headers */
	HTTP_WAIT_BODY,     /* send the rest of the body */
	HTTP_WAIT_WRITABLE, /* read the pending output */
	HTTP_WAIT_CLOSE,    /* close the connection */
	HTTP_WAIT_COUNT
};

/* Client timeout for each kind of wait, in microseconds. */
extern const int64_t http_wait_timeout_us[HTTP_WAIT_COUNT];

/* Ends the text of a 503 that is sent without asking the application, which alone could tell
 * whether it has seen the request before. */
#define HTTP_RESEND_WARNING "If this request was resent, an earlier attempt may have taken effect"

/* Per-request limits, chosen by the handler once it has seen the headers. */
struct http_request_limits {
	size_t body_max;   /* bytes, at most HTTP_BODY_MAX; larger bodies get 413 */
	bool long_running; /* the response may be slow or streamed */
	bool transient;    /* the handler does not use the request after it returns */
};

/* A parsed HTTP request with its decoded body. It points into the connection's buffers. It ends
 * when the response starts, but stays valid until http_conn_release_request() or
 * http_conn_advance(). */
struct http_request {
	struct http_head head;
	const uint8_t *body;
	size_t body_len;
};

/* Protocol state and buffers of one HTTP/1.1 server connection. The caller owns the socket. */
struct http_conn {
	enum http_conn_state state;   /* changed only by conn_transition() */
	struct buf in;                /* unparsed input */
	size_t scanned;               /* input bytes already searched for the end of the headers */
	struct buf raw_head;          /* raw request head, which request->head points into */
	struct buf body;              /* decoded request body */
	size_t body_progress;         /* body length when wait_since_us was last set */
	size_t discarded;             /* input bytes received during the lingering close */
	struct http_request *request; /* set from HEAD_DONE until it is released */
	struct http_chunked chunked;
	struct buf out;        /* serialized output */
	size_t out_sent;       /* output bytes already sent */
	bool eof;              /* the client has closed its sending side */
	bool keep_alive;       /* set by the latest request; false before the first */
	bool long_running;     /* the current response may be slow or streamed */
	bool transient;        /* from struct http_request_limits */
	bool omit_body;        /* the stream responds to a HEAD request */
	bool chunked_output;   /* the stream uses chunked encoding */
	int64_t wait_since_us; /* start of the current wait for client input */
	int64_t sent_us;       /* when output last made progress or was last empty */
};

/* Initialize a new connection at monotonic time now_us. Release it with http_conn_close(). */
void http_conn_init(struct http_conn *c, int64_t now_us);

/* Free the connection's buffers and request. Safe to call on a zeroed struct. */
void http_conn_close(struct http_conn *c);

/* Return the maximum number of bytes to pass to http_conn_feed() now. If it is 0, stop reading from
 * the socket. Unparsed input counts against it, so any number of reads may precede the next
 * http_conn_advance(). */
size_t http_conn_read_capacity(const struct http_conn *c);
/* Buffer bytes received from the client, for http_conn_advance() to parse. len must not exceed
 * http_conn_read_capacity(). */
void http_conn_feed(struct http_conn *c, int64_t now_us, const uint8_t *bytes, size_t len);
/* Record that the client has closed its sending side of the connection. */
void http_conn_feed_eof(struct http_conn *c);

/* Process buffered input as far as possible and return the new state. In HTTP_CONN_HEAD_DONE,
 * c->request->head is valid and the caller must accept the body or respond. In HTTP_CONN_HANDLING,
 * the request is complete and the caller must respond or begin a stream. */
enum http_conn_state http_conn_advance(struct http_conn *c, int64_t now_us);
/* Return true if a streamed or long-running response is in progress, so that EOF from the client
 * counts as a disconnect. */
bool http_conn_aborts_on_eof(const struct http_conn *c);
/* Return true if http_conn_advance() can make progress without further input. */
bool http_conn_can_advance(const struct http_conn *c);

/* Return whether the connection is being kept alive between requests, with nothing left to read or
 * send. False for a new connection, whose first request is presumably in flight. */
bool http_conn_is_idle(const struct http_conn *c);

/* Start reading the request body, sending "100 Continue" if the client is waiting for it. Responds
 * with 413 if the body exceeds limits->body_max. The state must be HTTP_CONN_HEAD_DONE. */
void http_conn_accept_body(struct http_conn *c, int64_t now_us,
                           const struct http_request_limits *limits);
/* Free a request that has ended, or the headers and body of a transient one that is waiting for its
 * response. Call it from the event loop, while no handler is running. */
void http_conn_release_request(struct http_conn *c);
/* Queue a complete response and end c->request. The response is copied; if its headers are
 * invalid, 500 is sent instead. The state must be HTTP_CONN_HEAD_DONE or HTTP_CONN_HANDLING. */
void http_conn_respond(struct http_conn *c, int64_t now_us, const struct http_response *response);

/* Begin a streamed response with the status, headers and initial body in head, and end c->request.
 * Continue with http_conn_write() and http_conn_end_stream(). The state must be
 * HTTP_CONN_HANDLING. */
void http_conn_begin_stream(struct http_conn *c, int64_t now_us, const struct http_response *head);
/* Begin a raw response and end c->request. The caller supplies all bytes, including the status
 * line and headers, with http_conn_write(). The connection closes after the response. */
void http_conn_begin_passthrough(struct http_conn *c, int64_t now_us);
/* Queue more data for a streamed or passthrough response. Does nothing if the connection has
 * failed. */
void http_conn_write(struct http_conn *c, int64_t now_us, const void *bytes, size_t len);

/* Finish a streamed or passthrough response. Does nothing if the connection has failed. */
void http_conn_end_stream(struct http_conn *c, int64_t now_us);

/* Return the output waiting to be sent, or NULL if there is none, and store its length in *ret_len.
 * Report progress with http_conn_consume_output(). */
const uint8_t *http_conn_pending_output(const struct http_conn *c, size_t *ret_len);
/* Discard the first n bytes of pending output after they were written to the socket. n must be
 * positive. */
void http_conn_consume_output(struct http_conn *c, int64_t now_us, size_t n);

/* Return what the connection is waiting for the client to do, and store the start of the wait in
 * *ret_since_us. For HTTP_WAIT_NONE, *ret_since_us is unchanged. */
enum http_wait http_conn_wait_reason(const struct http_conn *c, int64_t *ret_since_us);
/* Enforce client timeouts; call periodically. An incomplete request gets a 408 response. Any other
 * timeout closes the connection. */
void http_conn_tick(struct http_conn *c, int64_t now_us);

/* Return the number of bytes that the connection's buffers occupy, without an ended request. */
size_t http_conn_memory_usage(const struct http_conn *c);
/* Free the connection's input and output under memory pressure. A request that is still arriving
 * gets 503; otherwise the connection is closed. Returns false, and does nothing, if it holds only a
 * request that the caller is handling. */
bool http_conn_shed(struct http_conn *c, int64_t now_us);

/* In HTTP_CONN_HEAD, send an error response without reading a request, and close the connection. */
void http_conn_reject(struct http_conn *c, int64_t now_us, const struct http_error *error);

#endif
