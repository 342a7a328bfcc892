/* One connection of an HTTP/1.1 server, without its socket: bytes in, requests out; answers in,
 * bytes out. Time is data.
 *
 *   HEAD --head whole--> DECIDE --accepted--> BODY --body whole--> ASKED --begin--> STREAM
 *    ^                     |                                         |                |
 *    +------ answered -----+---------------- answered ---------------+---- its end ---+
 *
 *   all of them -- refused, too late, or the last answer --> LAST --taken--> DRAIN --> CLOSED
 *
 * The owner decides when the head is there: it accepts a body of some length, or answers at once.
 * The answer to a whole request may come at any later time, and in pieces. One request at a time:
 * what a peer sends ahead waits, up to a limit, and is then not read (http_conn_reads()), so
 * pipelining costs bounded memory. What is empty holds no memory.
 *
 * Who ends its side while it waits for a long answer has left, as nginx (499) and Go see it: TCP
 * does not tell a client that is gone from one that only has no more to say. Short answers are sent
 * all the same: `printf ... | nc` wants them.
 *
 * Who is slow on purpose is cut off by http_conn_tick(): limits.h has the times. A stream on which
 * nothing is said waits for nobody. After the last answer the peer's bytes are read and dropped for
 * a moment, because closing a socket with unread bytes resets the connection and may take the
 * answer away. */
#ifndef HTTP_CONN_H
#define HTTP_CONN_H

#include "base/buf.h"
#include "http/chunked.h"
#include "http/head.h"
#include "http/response.h"

enum http_conn_state {
	HTTP_CONN_HEAD,
	HTTP_CONN_DECIDE,
	HTTP_CONN_BODY,
	HTTP_CONN_ASKED,
	HTTP_CONN_STREAM,
	HTTP_CONN_LAST,
	HTTP_CONN_DRAIN,
	HTTP_CONN_CLOSED,
	HTTP_CONN_STATES
};

/* What the peer has to do before anything goes on. */
enum http_wait {
	HTTP_WAIT_NONE,    /* nothing: it waits for us */
	HTTP_WAIT_REQUEST, /* ask */
	HTTP_WAIT_HEAD,    /* send the rest of a head */
	HTTP_WAIT_BODY,    /* ... of a body */
	HTTP_WAIT_TAKE,    /* take what it was answered */
	HTTP_WAIT_END,     /* hang up */
	HTTP_WAITS
};

/* It may take so long, in microseconds. */
extern const int64_t http_wait_max_us[HTTP_WAITS];

/* What is to become of a request. */
struct http_terms {
	size_t body_max; /* a longer body is refused, with 413; up to HTTP_BODY_MAX */
	bool is_long;    /* its answer may take long, or be a stream */
};

struct http_request {
	struct http_head head;
	const uint8_t *body;
	size_t body_len;
};

struct http_conn {
	enum http_conn_state state;   /* moved only by conn_move() */
	struct buf in;                /* received, not looked at yet */
	size_t known;                 /* of in, looked at without finding the end of a head */
	struct buf text;              /* bytes of the head that the request's texts point to */
	struct buf body;              /* decoded */
	size_t body_known;            /* of it, when since_us was set */
	struct http_request *request; /* from DECIDE until it is answered, else NULL */
	struct http_chunked chunked;
	struct buf out;   /* to be sent */
	size_t taken;     /* of out, was sent */
	bool ended;       /* the peer sends no more */
	bool keep_alive;  /* of the latest request; false before the first */
	bool is_long;     /* the request's answer */
	bool bare;        /* STREAM: only its head is wanted */
	bool in_chunks;   /* STREAM */
	int64_t since_us; /* since when the peer is waited for, unless it has an answer to take */
	int64_t sent_us;  /* when something of out was taken last, or out was empty */
};

/* close releases the memory; it works on a zeroed connection. */
void http_conn_init(struct http_conn *c, int64_t now_us);
void http_conn_close(struct http_conn *c);

/* So many bytes may be read now. */
size_t http_conn_reads(const struct http_conn *c);
/* These came, not more than that. */
void http_conn_take(struct http_conn *c, int64_t now_us, const uint8_t *bytes, size_t len);
/* The peer will send no more. */
void http_conn_ended(struct http_conn *c);

/* Go on as far as possible. DECIDE: request->head is there, to be accepted or answered. ASKED: all
 * of the request is, to be answered, or answered in pieces. */
enum http_conn_state http_conn_next(struct http_conn *c, int64_t now_us);
/* Whether the peer, if it ended its side now, would have left. */
bool http_conn_is_awaited(const struct http_conn *c);
/* Whether http_conn_next() would go on. */
bool http_conn_is_ready(const struct http_conn *c);

/* Whether the connection is being kept alive between requests, with nothing left to read or send.
 * False for a new connection, whose first request is presumably on its way. */
bool http_conn_is_idle(const struct http_conn *c);

/* Take its body. */
void http_conn_accept(struct http_conn *c, int64_t now_us, const struct http_terms *terms);
/* The request ends with each of these. */
void http_conn_answer(struct http_conn *c, int64_t now_us, const struct http_answer *answer);
void http_conn_begin(struct http_conn *c, int64_t now_us, const struct http_answer *head);
/* ... with what the owner writes as it is, head and all; the connection ends with it. */
void http_conn_pass(struct http_conn *c, int64_t now_us);
/* More of the answer that has begun, and its end. No effect when the connection broke. */
void http_conn_write(struct http_conn *c, int64_t now_us, const void *bytes, size_t len);
void http_conn_end(struct http_conn *c, int64_t now_us);

/* Bytes to be sent, *ret_len of them. */
const uint8_t *http_conn_out(const struct http_conn *c, size_t *ret_len);
/* n of these were taken by the peer, or by the system for it. */
void http_conn_sent(struct http_conn *c, int64_t now_us, size_t n);

/* What the peer has to do, and since when; *ret_since_us is untouched when it is nothing. */
enum http_wait http_conn_waits(const struct http_conn *c, int64_t *ret_since_us);
/* Time passed: a peer that is too slow is answered, or closed. */
void http_conn_tick(struct http_conn *c, int64_t now_us);

/* Bytes of memory that it holds beside itself. */
size_t http_conn_held(const struct http_conn *c);
/* Memory is short: what this one is in the midst of sending or taking ends here. False: nothing. */
bool http_conn_shed(struct http_conn *c, int64_t now_us);

#endif
