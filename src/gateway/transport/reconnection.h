/* The delays after which the clients of a session reopen a broken stream (the SSE field "retry").
 *
 * A node that fails cannot send a delay, so its clients must already hold the right ones. A call
 * should resume at once. Thousands of idle streams should not, because their TLS handshakes would
 * hold up the calls. Each idle stream therefore has a place in a schedule that brings back 60 per
 * second, however many are opened later. Above 3,300 streams, the rate grows instead of the delay.
 *
 * The TypeScript SDK keeps only the last delay of any of its streams, which may be at different
 * nodes. So nodes tell each other which sessions have a call with a stream. Such a session is busy,
 * and gets only short delays. Some seconds after the last report, the node that has its idle stream
 * sends the scheduled delay again. Reports are hints, and a lost one is not resent.
 *
 * HTTP thread only. */
#ifndef GATEWAY_TRANSPORT_RECONNECTION_H
#define GATEWAY_TRANSPORT_RECONNECTION_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/queue.h"

struct gateway;
struct mcp_request;

/* The delay of a stream that carries results, and the shortest one of an idle stream. */
enum { SSE_RETRY_MS = 400 };

/* A session's idle stream at this node. The members are private. */
struct idle_stream {
	struct mcp_request *request; /* NULL if it has no place in the schedule */
	size_t step;                 /* its place */
	int64_t sent_us;             /* when its client was last told a long delay */
	struct queue session_link;
	struct queue restore_link; /* linked while its client may hold a short delay */
	int64_t restore_us;
};

/* The stream of a call at this node. The members are private. */
struct call_stream {
	uint64_t session;
	int64_t reported_us;
	struct queue link; /* the owner initializes it, and removes it when the stream ends */
};

/* Set gw->reconnections, which reconnections_free() releases after the loop has stopped. */
void reconnections_new(struct gateway *gw);
void reconnections_free(struct gateway *gw);

/* Report busy sessions, and restore the delays of those that no longer are. Called on every tick.
 */
void reconnections_tick(struct gateway *gw);

/* Handle BUSY_SESSIONS, whose type is followed by a u64 digest for each session. */
void reconnections_on_peer_message(void *gateway, uint64_t from, struct bytes_view message);

/* Give the GET request of a session a place in the schedule, until idle_stream_close(). */
void idle_stream_open(struct idle_stream *stream, struct mcp_request *request);
/* Release the place. Does nothing if the stream is zeroed. */
void idle_stream_close(struct idle_stream *stream);

/* Return the delay in milliseconds that the caller is about to send on the stream. It is never over
 * a minute. */
int idle_stream_take_delay_ms(struct idle_stream *stream);

/* Send a shorter delay if most of the streams that were ahead in the schedule have gone. */
void idle_stream_advance(struct idle_stream *stream);

/* Note that the response to a request has become an SSE stream. If it is that of a call, and the
 * client may have one delay for all streams, the session is busy while stream->link is linked. */
void call_stream_open(struct call_stream *stream, const struct mcp_request *request);

/* Return the delay in milliseconds for an idle stream that this node cannot serve. It is random,
 * and grows with the length of the outage, to between 10 and 25 seconds. It is never over a
 * minute. */
int reconnection_refusal_ms(const struct mcp_request *request);

#endif
