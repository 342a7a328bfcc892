/* Server for the client channel, a plain TCP protocol for programs that store sessions in the
 * cluster.
 *
 * After mutual authentication with the cookie (wire.h), a client may pipeline requests. Responses
 * arrive in any order and carry the tag of their request. If a client has too many requests in
 * flight or does not read its responses, the server stops reading from it, which bounds memory
 * without dropping anything. The responses of one loop iteration are sent in a single write.
 *
 * The server does not interpret requests; it passes complete frames to a callback. */
#ifndef CHANNEL_SERVER_H
#define CHANNEL_SERVER_H

#include <stddef.h>
#include <stdint.h>

#include "channel/wire.h"
#include "lib/base/status.h"

struct uv_loop_s;
struct channel_server;

enum {
	CHANNEL_CONNECTIONS_MAX = 4096, /* further connections are rejected */
	/* Limit on unauthenticated connections, sized for all clients of a failed node reconnecting
	 * at once. */
	CHANNEL_UNAUTHENTICATED_MAX = 2048,
	CHANNEL_IN_FLIGHT_MAX = 256, /* requests per connection; up to 16 MiB of responses */
	CHANNEL_OUTPUT_MAX = 4 * 1024 * 1024, /* unsent response bytes per connection */
	CHANNEL_BLOB_MAX = 17 * 1024 * 1024,  /* extra output space for one blob */
	CHANNEL_HANDSHAKE_TIMEOUT_MS = 5000,  /* unauthenticated connections are then closed */
};

/* Callback through which the client channel server delivers requests. */
struct channel_server_ops {
	void *arg;
	/* Called for each WRITE or READ frame. Respond exactly once with channel_server_respond(),
	 * immediately or later. The frame's data is valid only during the call. */
	void (*on_request)(void *arg, uint64_t client_id, const struct client_frame *frame);
};

/* Identity, shared secret and listen address of the client channel server. */
struct channel_server_config {
	const char *node_name;
	const char *cookie;    /* copied */
	const char *interface; /* local IPv4 or IPv6 address, or "" for all interfaces */
	uint16_t port;
	const char *previous_cookie; /* also accepted, unless it is NULL or empty; copied */
};

/* Start the TCP server that gives clients direct access to the session store, on loop. config and
 * ops are copied. Returns ST_EXISTS if the port is in use, ST_INVALID if the address is not local
 * or the node name or cookie is too long, ST_IO or ST_NOMEM. Release *ret with
 * channel_server_close(), then channel_server_free(). */
CHECKED enum status channel_server_open(struct uv_loop_s *loop,
                                        const struct channel_server_config *config,
                                        const struct channel_server_ops *ops,
                                        struct channel_server **ret);

/* Queue the response to the request identified by client_id and tag. The payload is copied. Does
 * nothing if the client has disconnected. */
void channel_server_respond(struct channel_server *server, uint64_t client_id, uint64_t tag,
                            enum client_outcome outcome, const uint8_t *bytes, size_t len);

/* Send all queued responses. Call once at the end of each event loop iteration. */
void channel_server_flush(struct channel_server *server);

/* Return the number of authenticated connections. */
size_t channel_server_client_count(const struct channel_server *server);

/* Close the listener and all connections. closed_cb runs once all handles are closed; after that,
 * call channel_server_free(). */
void channel_server_close(struct channel_server *server, void (*closed_cb)(void *arg), void *arg);

/* Free the server after channel_server_close() has completed. server may be NULL. */
void channel_server_free(struct channel_server *server);

#endif
