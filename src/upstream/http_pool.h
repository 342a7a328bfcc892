/* All HTTP of the MCP servers of others: their connections, and who hears of which exchange.
 *
 * What comes is noted first; then each who got something has his turn, in which he may ask, drop,
 * and end. */
#ifndef UPSTREAM_HTTP_POOL_H
#define UPSTREAM_HTTP_POOL_H

#include <stdbool.h>
#include <stdint.h>

#include "base/queue.h"
#include "base/status.h"
#include "http/io/client.h"

struct http_pool;
struct uv_loop_s;

/* Embedded in who asks. */
struct http_user {
	const struct http_user_ops *ops;
	struct http_pool *pool;
	struct queue awake; /* private */
};
struct http_user_ops {
	void (*head)(struct http_user *u, uint64_t exchange, const struct http_client_head *head);
	void (*body)(struct http_user *u, uint64_t exchange, const void *bytes, size_t len);
	void (*over)(struct http_user *u, uint64_t exchange, const char *failure, bool sent);
	void (*turn)(struct http_user *u);
};

CHECKED enum status http_pool_open(struct uv_loop_s *loop, struct http_pool **ret);
/* Last words may still be said; nobody hears of anything. Works on NULL. */
void http_pool_close(struct http_pool *p);

/* Returns what the names of his exchanges begin behind: nobody else has the next 2^32. */
uint64_t http_pool_enter(struct http_pool *p, struct http_user *u, const struct http_user_ops *ops);
/* ... and of all that he asked nothing is heard any more. */
void http_pool_leave(struct http_user *u);
/* q->arg is filled in. Without memory it is over at once. */
void http_pool_ask(struct http_user *u, const struct http_client_request *q);
/* The same for a request whose end nobody waits for. */
void http_pool_tell(struct http_pool *p, const struct http_client_request *q);
void http_pool_drop(struct http_user *u, uint64_t exchange);
/* Read no more of what he gets until it is false. */
void http_pool_pause(struct http_user *u, bool pause);

#endif
