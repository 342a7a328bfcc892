/* An HTTP client that several components share. It routes each response to the component that sent
 * the request.
 *
 * Events are delivered in two phases. The response callbacks only record what arrived. Then
 * on_process runs for each user that received an event, and may send requests, cancel them or
 * detach. */
#ifndef LIB_HTTP_IO_POOL_H
#define LIB_HTTP_IO_POOL_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/queue.h"
#include "lib/base/status.h"
#include "lib/http/io/client.h"

struct http_pool;
struct uv_loop_s;

/* Registration with the pool. Embed it in the struct that sends requests,
 * and initialize it with http_pool_attach(). */
struct http_pool_user {
	const struct http_pool_user_ops *ops;
	struct http_pool *pool;
	struct queue ready_link; /* private: link in the pool's list of users with events */
};

/* Callbacks for requests sent through the HTTP pool. The first three only record the response. In
 * on_complete, failure is NULL on success, and sent is true if the request may have reached the
 * server. on_process runs after each batch of events and may call back into the pool. */
struct http_pool_user_ops {
	void (*on_headers)(struct http_pool_user *user, uint64_t request_id,
	                   const struct http_client_head *headers);
	void (*on_body)(struct http_pool_user *user, uint64_t request_id, const void *bytes,
	                size_t len);
	void (*on_complete)(struct http_pool_user *user, uint64_t request_id, const char *failure,
	                    bool sent);
	void (*on_process)(struct http_pool_user *user);
};

/* Create an HTTP connection pool on loop. It trusts the host's CA certificates (client.h).
 * Returns ST_OK or ST_NOMEM. Release *ret with http_pool_close(). */
CHECKED enum status http_pool_open(struct uv_loop_s *loop, struct http_pool **ret);
/* Close and free the pool. Requests that have a timeout are allowed to finish, but no more
 * callbacks run. Accepts NULL. */
void http_pool_close(struct http_pool *pool);

/* Register user with the HTTP pool. Returns the base of a range of 2^32 request IDs reserved for
 * user, which numbers its requests from base + 1. ops must outlive the registration. */
uint64_t http_pool_attach(struct http_pool *pool, struct http_pool_user *user,
                          const struct http_pool_user_ops *ops);
/* Unregister user from its HTTP pool and cancel its requests. No more callbacks run for user. */
void http_pool_detach(struct http_pool_user *user);
/* Send an HTTP request and deliver the response to user's callbacks. req->arg is ignored. If out of
 * memory, on_complete reports the failure before this returns. */
void http_pool_send(struct http_pool_user *user, const struct http_client_request *req);
/* Send a best-effort HTTP request. The response and any error are discarded. */
void http_pool_send_oneway(struct http_pool *pool, const struct http_client_request *req);

/* Cancel an HTTP request without running its callbacks. Does nothing if it has already
 * completed. */
void http_pool_cancel(struct http_pool_user *user, uint64_t request_id);
/* Pause or resume reading the responses to all of user's HTTP requests, to apply backpressure. */
void http_pool_pause(struct http_pool_user *user, bool pause);

#endif
