/* The thread that serves HTTP clients, however many come: on the replica's loop thousands of them
 * would cost the node its lease.
 *
 * Paths are routes (routes.c), whose functions run in this thread. They change the replicated state
 * through frontend_state(), follow event streams with frontend_follow(), and ask the node about
 * itself with frontend_page(); all of that crosses to the replica's loop and back as copied
 * messages (replica/ipc.h). What the threads see of each other without a message is when that
 * loop is due to turn, whether the node rejects requests, and this thread's tick count. */
#ifndef FRONTEND_FRONTEND_H
#define FRONTEND_FRONTEND_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/queue.h"
#include "base/status.h"
#include "http/io/server.h"
#include "metrics/metrics.h"
#include "replica/ipc.h"

struct frontend;
struct uv_loop_s;

/* So late may a turn of the replica's loop be; its peers do without it then. */
enum { FRONTEND_STILL_MS = 300 };

/* --- For the node -------------------------------------------------------------------------- */

struct frontend_ops {
	void *arg;
	/* On the node's loop: port_ops.page. bytes: struct frontend_counts. */
	uint64_t (*page)(void *arg, uint32_t page, const uint8_t *bytes, size_t len,
	                 struct buf *ret);
	/* In the frontend's thread: the same page while that loop cannot answer. still_us: it has
	 * not turned for so long; 0: it is loading. */
	uint64_t (*page_alone)(void *arg, uint32_t page, int64_t still_us, struct buf *ret);
	int64_t (*now_us)(void *arg); /* a monotonic clock; from both threads */
	int64_t (*wall_ms)(void *arg);
	uint64_t (*random)(void *arg); /* which nobody can guess; from the thread */
};

struct route;

/* Lifecycle callbacks of a service hosted on the HTTP thread. All run on that thread. */
struct frontend_service_ops {
	/* Start the service before the listener opens. An error fails frontend_open(). */
	enum status (*open)(void *arg, struct frontend *f, struct uv_loop_s *loop);
	/* Do periodic work. */
	void (*tick)(void *arg);
	/* Return false to fail /readyz. Optional. */
	bool (*is_ready)(const void *arg);
	/* Stop the service. No request or reply is delivered afterward. Optional. */
	void (*close)(void *arg);
};

/* A hosted service. arg is borrowed, and only the HTTP thread may use it until that thread ends. */
struct frontend_service {
	const struct frontend_service_ops *ops;
	void *arg;
};

enum { FRONTEND_SERVICES_MAX = 2 };

struct frontend_config {
	struct http_server_config http;
	uint64_t owner;  /* core_origin() */
	uint64_t secret; /* random */
	int64_t hung_us; /* without a turn of the node's loop: it is not alive any more */
	/* Borrowed. The last entry has a NULL path. */
	const struct route *routes;
	/* Opened in order. Unused entries at the end are zero. */
	struct frontend_service services[FRONTEND_SERVICES_MAX];
};

/* Listen and start the thread. ST_EXISTS, ST_INVALID, ST_IO, ST_NOMEM: as http_server_open().
 * Copies; borrows the loop of the node and its state. The node counts as loading until its loop
 * turns. */
CHECKED enum status frontend_open(struct uv_loop_s *loop, const struct frontend_config *config,
                                  const struct frontend_ops *ops, struct state *state,
                                  struct frontend **ret);
/* A counter that advances every THREAD_TICK_MS while the HTTP thread is responsive. Any thread. */
uint64_t frontend_ticks(const struct frontend *f);
/* These work on NULL: there is no such port. */
/* The node's loop turned, and has to do so again by then. */
void frontend_turned(struct frontend *f, int64_t due_us);
/* Report whether the node rejects client requests, as it does when fenced. While it does, HTTP
 * connections are not kept alive, so that a load balancer that picks a node per connection can move
 * the clients. Call it on the node's loop. */
void frontend_set_refusing(struct frontend *f, bool refusing);
/* Close all connections, drop pending replies and wait for the HTTP thread. Returns false if the
 * thread is stalled; the process must then exit without freeing anything that the thread uses. */
bool frontend_close(struct frontend *f);
void frontend_free(struct frontend *f); /* after core_close() */

/* What was counted here; goes to the node with each page, and whenever it changes. */
struct frontend_counts {
	uint64_t codes[METRIC_HTTP_CODES];
	struct http_server_counts http;
	/* Requests of MCP by how long they took, from their last byte to the end of the answer: a
	 * histogram's counts. */
	uint64_t calls[HISTOGRAM_BUCKETS + 1];
};
enum {
	FRONTEND_PAGE_COUNTS = 0,  /* an empty page, for their sake */
	FRONTEND_PAGE_LOG = 0x100, /* another one: its bytes are what frontend_log() was given */
	FRONTEND_PAGE_UPSTREAMS = 0x101, /* ... struct upstream_figures, of each server */
	FRONTEND_LOG_MAX = 1280,         /* bytes of a line */
};

/* --- For routes, in the thread -------------------------------------------------------------- */

/* A path, or all paths below it when it ends with a slash and is more than that. */
struct route {
	const char *path;
	const char *help; /* for who asks for what is not there; NULL: not named */
	unsigned verbs;   /* 1 << enum http_verb, each; others are answered 405 */
	struct http_terms terms;
	/* Answer now or later: frontend_answer(), frontend_begin(). */
	void (*request)(struct frontend *f, uint64_t connection, const struct http_request *q);
	/* Authenticate a request from its headers, before any of the body is buffered. Returns
	 * false after sending the response. NULL admits every request. */
	bool (*admit)(struct frontend *f, uint64_t connection, const struct http_head *head);
};

/* A client who waits for an answer, or has a stream; embedded in what the route keeps of him. */
struct frontend_client {
	void (*gone)(struct frontend_client *c);    /* he is detached then */
	void (*drained)(struct frontend_client *c); /* as in http_server_ops; may be NULL */
	struct frontend *frontend;
	uint64_t connection;
	struct queue link; /* private */
};
void frontend_attach(struct frontend *f, struct frontend_client *c, uint64_t connection);
/* Before his last answer, or the end of his stream. */
void frontend_detach(struct frontend_client *c);

/* These date the answer and count it; else as http_server_answer() and so on. */
void frontend_answer(struct frontend *f, uint64_t connection, struct http_answer *answer);
void frontend_begin(struct frontend *f, uint64_t connection, struct http_answer *head);
bool frontend_write(struct frontend *f, uint64_t connection, const void *bytes, size_t len);
void frontend_end(struct frontend *f, uint64_t connection);

/* To change the replicated state: all functions of replica/state.h that write. */
struct state *frontend_state(struct frontend *f);

/* A place in an event stream: behind `after`. */
struct frontend_place {
	struct session_id session;
	uint32_t stream;
	uint64_t after;
	bool confirm; /* see port.h, as for what follows */
	bool patient;
	bool awaits;
	uint64_t owner;
};

/* A question to the replica's loop; embedded in who asks. */
struct frontend_ask {
	/* The reply lives until this returns. Comes exactly once, unless it is forgotten. With
	 * PORT_REFUSED and ST_CLOSED the frontend ends: ask no more. */
	void (*told)(struct frontend_ask *a, const struct port_reply *reply);
	bool waits;        /* while frontend_hold() says so */
	struct queue link; /* private ... */
	struct queue age;  /* of pages, oldest first; of who asks again */
	struct frontend_place place;
	uint64_t ticket; /* 0: it waits for nothing */
};
/* The events of a stream behind a number, as soon as there are some: PORT_FOLLOW. */
void frontend_follow(struct frontend *f, struct frontend_ask *a, const struct frontend_place *p);
/* What a session is: PORT_SESSION. Of its keys those that begin with `keys`; of each stream's first
 * event so many bytes, or with 0 nothing of streams. */
void frontend_session(struct frontend *f, struct frontend_ask *a, const struct session_id *id,
                      const char *keys, size_t first);
/* Questions about sessions that `waits` is said of are not asked meanwhile: clients wait. */
void frontend_hold(struct frontend *f, bool holds);
/* What the node tells of itself: PORT_PAGE. ST_TIMEOUT: its loop does not turn. */
void frontend_page(struct frontend *f, struct frontend_ask *a, uint32_t page);
/* ... for what the recorder has from this line on: PROBE_LIVE, PROBE_NEWS. */
void frontend_page_from(struct frontend *f, struct frontend_ask *a, uint32_t page, uint64_t from);
/* A line for the node's log. weight: what it calls how much that matters; it comes before the text.
 */
void frontend_log(struct frontend *f, char weight, const char *text);
/* Copied messages for the node: one of the pages above. */
void frontend_tell(struct frontend *f, uint32_t page, const void *bytes, size_t len);
uint64_t frontend_page_alone(const struct frontend *f, uint32_t page, struct buf *ret);
/* The answer is not wanted any more. No effect on who waits for none. */
void frontend_forget(struct frontend *f, struct frontend_ask *a);

/* On this host. */
bool frontend_is_local(const struct frontend *f, uint64_t connection);
uint64_t frontend_random(const struct frontend *f);
/* Return the arg of the service registered with ops, or NULL if there is none. */
void *frontend_service_arg(const struct frontend *f, const struct frontend_service_ops *ops);
/* Return whether every hosted service is ready for clients. */
bool frontend_services_ready(const struct frontend *f);
/* A request of MCP took so long. */
void frontend_note_call(struct frontend *f, int64_t us);
int64_t frontend_now_us(const struct frontend *f);
int64_t frontend_wall_ms(const struct frontend *f);
bool frontend_is_loading(const struct frontend *f);
/* The node's loop is late by so much; 0: it turns, or is loading. */
int64_t frontend_still_us(const struct frontend *f);
/* It is taken for hung after so long. */
int64_t frontend_hung_us(const struct frontend *f);

#endif
