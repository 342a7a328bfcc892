#include "replication/replica/peer_channel.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/cursor.h"
#include "lib/base/queue.h"

/* Consumed bytes after which an acknowledgment is sent without waiting for a frame to carry it. */
enum { ACK_BYTES = PEER_WINDOW_BYTES / 4 };

/* Both directions of the conversation with one process. It exists while the process has a route. */
struct peer {
	struct peer_route route;
	uint64_t epoch;

	struct ipc_request *head; /* send queue, linked through message.next */
	struct ipc_request *tail;
	size_t head_sent;      /* bytes of head already sent */
	uint64_t sent;         /* position of the outgoing stream */
	uint64_t acknowledged; /* part of it that the peer has consumed */
	int64_t probe_us;      /* when to probe, if acknowledged is behind sent */

	struct ipc_reply *partial; /* message being reassembled, or NULL */
	size_t partial_len;        /* bytes of it received */
	uint64_t received;         /* position of the incoming stream */
	uint64_t consumed;         /* part of it that may be acknowledged */
	uint64_t reported;         /* value of consumed in the last frame sent */
};

struct peer_channel {
	struct peer_transport transport;
	struct peer_listener listener; /* zero if there is none */
	uint64_t self;
	int64_t now_us; /* time of the last step */
	/* Highest epoch used with any peer. New epochs exceed it, so that a peer that was forgotten
	 * and added again never accepts an old frame twice. */
	uint64_t max_epoch;
	bool routes_changed; /* the listener has not been notified of the current routes */
	size_t n;
	struct peer peers[MEMBERS_MAX];
};

/* --- Frames ---------------------------------------------------------------------------------- */

void peer_frame_encode(const struct peer_frame *frame, struct buf *b)
{
	buf_u8(b, (uint8_t)frame->type);
	buf_u64(b, frame->from);
	buf_u64(b, frame->to);
	buf_u64(b, frame->epoch);
	buf_u64(b, frame->position);
	buf_u64(b, frame->acknowledged);
	if (frame->type != PEER_FRAME_DATA)
		return;
	buf_u32(b, frame->message_len);
	buf_bytes(b, frame->chunk.at, frame->chunk.len);
}

enum status peer_frame_decode(struct bytes_view bytes, struct peer_frame *ret)
{
	struct cursor c = cursor_of(bytes.at, bytes.len);
	uint8_t type;

	memset(ret, 0, sizeof *ret);
	/* The limit on the epoch keeps it from wrapping around. */
	if (cursor_u8(&c, &type) != ST_OK || type < PEER_FRAME_DATA || type > PEER_FRAME_PROBE ||
	    cursor_u64(&c, &ret->from) != ST_OK || cursor_u64(&c, &ret->to) != ST_OK ||
	    cursor_u64(&c, &ret->epoch) != ST_OK || ret->epoch > INT64_MAX ||
	    cursor_u64(&c, &ret->position) != ST_OK || cursor_u64(&c, &ret->acknowledged) != ST_OK)
		return ST_MALFORMED;
	ret->type = (enum peer_frame_type)type;
	if (type != PEER_FRAME_DATA)
		return c.left == 0 ? ST_OK : ST_MALFORMED;
	if (cursor_u32(&c, &ret->message_len) != ST_OK || ret->message_len > PEER_MESSAGE_MAX)
		return ST_MALFORMED;
	ret->chunk.len = c.left;
	if (ret->chunk.len > PEER_CHUNK_MAX || ret->chunk.len > ret->message_len ||
	    (ret->chunk.len == 0 && ret->message_len > 0))
		return ST_MALFORMED;
	return cursor_bytes(&c, ret->chunk.len, &ret->chunk.at) == ST_OK ? ST_OK : ST_MALFORMED;
}

/* --- Notifications --------------------------------------------------------------------------- */

/* Allocate a notification with room for len bytes, which are left uninitialized. */
static struct ipc_reply *notification_new(enum ipc_outcome outcome, uint64_t process, size_t len)
{
	struct ipc_reply *reply = malloc(sizeof *reply + len + 1);

	if (reply == NULL)
		return NULL;
	*reply = (struct ipc_reply){.outcome = outcome, .process = process, .len = len};
	reply->bytes[len] = '\0';
	return reply;
}

static void notify(const struct peer_channel *ch, struct ipc_reply *reply)
{
	assert(reply != NULL); /* as in ipc.c, a failed small allocation is fatal */
	if (ch->listener.deliver != NULL)
		ch->listener.deliver(ch->listener.arg, reply);
	else
		free(reply);
}

static void notify_routes(const struct peer_channel *ch)
{
	struct peer_route_list list = {.self = ch->self, .n = ch->n};
	struct ipc_reply *reply = notification_new(IPC_PEER_ROUTES, 0, sizeof list);

	for (size_t i = 0; i < ch->n; i++)
		list.routes[i] = ch->peers[i].route;
	if (reply != NULL)
		memcpy(reply->bytes, &list, sizeof list);
	notify(ch, reply);
}

/* --- Sending --------------------------------------------------------------------------------- */

static void release_message(const struct peer_channel *ch, struct ipc_request *message)
{
	if (message->len > 0 && ch->listener.on_dequeued != NULL)
		ch->listener.on_dequeued(ch->listener.arg, message->len);
	free(message);
}

static void dequeue(const struct peer_channel *ch, struct peer *p)
{
	struct ipc_request *message = p->head;

	p->head = message == p->tail
	              ? NULL
	              : CONTAINER_OF(message->message.next, struct ipc_request, message);
	p->head_sent = 0;
	release_message(ch, message);
}

/* Complete the header of a frame for p and send it. */
static void send_frame(const struct peer_channel *ch, struct peer *p, struct peer_frame frame)
{
	frame.from = ch->self;
	frame.to = p->route.process;
	frame.epoch = p->epoch;
	frame.position = p->sent;
	frame.acknowledged = p->reported = p->consumed;
	ch->transport.send(ch->transport.arg, p->route.next_hop, &frame);
}

static void send_queued(const struct peer_channel *ch, struct peer *p)
{
	while (p->head != NULL && p->sent - p->acknowledged < PEER_WINDOW_BYTES) {
		const size_t left = p->head->len - p->head_sent;
		const size_t len = left < PEER_CHUNK_MAX ? left : PEER_CHUNK_MAX;

		if (p->sent == p->acknowledged)
			p->probe_us = ch->now_us + PEER_PROBE_US;
		send_frame(ch, p,
		           (struct peer_frame){.type = PEER_FRAME_DATA,
		                               .message_len = (uint32_t)p->head->len,
		                               .chunk = {p->head->bytes + p->head_sent, len}});
		p->sent += len + PEER_FRAME_COST;
		p->head_sent += len;
		if (len == left)
			dequeue(ch, p);
	}
}

static void enqueue(const struct peer_channel *ch, struct peer *p, struct ipc_request *message)
{
	assert(message != NULL); /* see notify() */
	if (p->head == NULL)
		p->head = message;
	else
		p->tail->message.next = &message->message;
	p->tail = message;
	send_queued(ch, p);
}

static void discard_messages(const struct peer_channel *ch, struct peer *p)
{
	while (p->head != NULL)
		dequeue(ch, p);
	free(p->partial);
	p->partial = NULL;
}

/* Each end starts an epoch with an empty message. Its arrival proves that both are in the same
 * epoch, so that is when the receiver reports the reset. */
static void start_epoch(struct peer_channel *ch, struct peer *p, uint64_t epoch)
{
	discard_messages(ch, p);
	*p = (struct peer){.route = p->route, .epoch = epoch};
	if (epoch > ch->max_epoch)
		ch->max_epoch = epoch;
	enqueue(ch, p, ipc_request_new(IPC_PEER_SEND, p->route.process, NULL, 0));
}

static struct peer *find_peer(struct peer_channel *ch, uint64_t process)
{
	for (size_t i = 0; i < ch->n; i++) {
		if (ch->peers[i].route.process == process)
			return &ch->peers[i];
	}
	return NULL;
}

void peer_channel_send(struct peer_channel *ch, struct ipc_request *message)
{
	struct peer *p = find_peer(ch, message->ticket);

	assert(message->len <= PEER_MESSAGE_MAX);
	if (p == NULL) {
		release_message(ch, message);
		return;
	}
	if (message->len == 0)
		notify(ch, notification_new(IPC_PEER_RESET, p->route.process, 0));
	enqueue(ch, p, message);
}

void peer_channel_signal_all(struct peer_channel *ch)
{
	for (size_t i = 0; i < ch->n; i++) {
		struct ipc_request *signal =
		    ipc_request_new(IPC_PEER_SEND, ch->peers[i].route.process, NULL, 0);

		assert(signal != NULL); /* see notify() */
		peer_channel_send(ch, signal);
	}
}

/* --- Receiving ------------------------------------------------------------------------------- */

/* Add the next data frame to its message. Returns false if it does not fit the message or memory is
 * exhausted. */
static bool reassemble(const struct peer_channel *ch, struct peer *p,
                       const struct peer_frame *frame)
{
	if (p->partial == NULL) {
		p->partial =
		    notification_new(frame->message_len == 0 ? IPC_PEER_RESET : IPC_PEER_MESSAGE,
		                     p->route.process, frame->message_len);
		p->partial_len = 0;
	}
	if (p->partial == NULL || p->partial->len != frame->message_len ||
	    frame->chunk.len > p->partial->len - p->partial_len)
		return false;
	if (frame->chunk.len > 0)
		memcpy(p->partial->bytes + p->partial_len, frame->chunk.at, frame->chunk.len);
	p->partial_len += frame->chunk.len;
	p->received += frame->chunk.len + PEER_FRAME_COST;
	if (p->partial_len == p->partial->len) {
		notify(ch, p->partial);
		p->partial = NULL;
	}
	return true;
}

/* Apply a frame of the current epoch. Returns false if an earlier frame is missing or the peer
 * violated the protocol. A data frame at an earlier position is a duplicate. */
static bool apply_frame(const struct peer_channel *ch, struct peer *p,
                        const struct peer_frame *frame)
{
	if (frame->position > p->received || frame->acknowledged > p->sent)
		return false;
	if (frame->acknowledged > p->acknowledged) {
		p->acknowledged = frame->acknowledged;
		p->probe_us = ch->now_us + PEER_PROBE_US;
	}
	if (frame->type != PEER_FRAME_DATA || frame->position < p->received)
		return true;
	return p->received - p->consumed < PEER_WINDOW_BYTES && reassemble(ch, p, frame);
}

/* Send queued data and, if one is due and no data frame carries it, an acknowledgment. */
static void respond(const struct peer_channel *ch, struct peer *p, bool probed)
{
	const uint64_t sent = p->sent;

	if (p->consumed < p->received &&
	    (ch->listener.has_capacity == NULL || ch->listener.has_capacity(ch->listener.arg)))
		p->consumed = p->received;
	send_queued(ch, p);
	if (p->sent == sent && (probed || p->consumed - p->reported >= ACK_BYTES))
		send_frame(ch, p, (struct peer_frame){.type = PEER_FRAME_ACK});
}

/* A dropped frame needs no report: the ends detect the gap. */
static void relay(struct peer_channel *ch, uint64_t sender, const struct peer_frame *frame)
{
	const struct peer *to = find_peer(ch, frame->to);

	if (frame->from == sender && to != NULL && !to->route.relayed)
		ch->transport.send(ch->transport.arg, to->route.next_hop, frame);
}

void peer_channel_receive(struct peer_channel *ch, uint64_t sender, const struct peer_frame *frame)
{
	struct peer *p = find_peer(ch, frame->from);

	if (frame->to != ch->self) {
		relay(ch, sender, frame);
		return;
	}
	if (p == NULL)
		return; /* the epoch that starts with its route will report the loss */
	if (frame->epoch > p->epoch)
		start_epoch(ch, p, frame->epoch);
	if (frame->epoch < p->epoch)
		respond(ch, p, true); /* tell the peer the current epoch */
	else if (apply_frame(ch, p, frame))
		respond(ch, p, frame->type == PEER_FRAME_PROBE);
	else
		start_epoch(ch, p, ch->max_epoch + 1);
}

/* --- Routes and timers ----------------------------------------------------------------------- */

static bool has_route(const struct peer_routes *routes, uint64_t process)
{
	for (size_t i = 0; i < routes->n; i++) {
		if (routes->routes[i].process == process)
			return true;
	}
	return false;
}

static void remove_unreachable(struct peer_channel *ch, const struct peer_routes *routes)
{
	for (size_t i = ch->n; i-- > 0;) {
		if (has_route(routes, ch->peers[i].route.process))
			continue;
		discard_messages(ch, &ch->peers[i]);
		ch->peers[i] = ch->peers[--ch->n];
		ch->routes_changed = true;
	}
}

static void apply_route(struct peer_channel *ch, const struct peer_route *route)
{
	struct peer *p = find_peer(ch, route->process);

	if (p == NULL) {
		p = &ch->peers[ch->n++];
		*p = (struct peer){.route = *route};
		start_epoch(ch, p, ch->max_epoch + 1);
		ch->routes_changed = true;
	} else if (p->route.next_hop != route->next_hop || p->route.serving != route->serving) {
		if (p->route.next_hop != route->next_hop)
			p->probe_us = ch->now_us; /* frames on the old route are probably lost */
		p->route = *route;
		ch->routes_changed = true;
	}
}

void peer_channel_step(struct peer_channel *ch, uint64_t self, const struct peer_routes *routes,
                       int64_t now_us)
{
	ch->routes_changed |= self != ch->self;
	ch->self = self;
	ch->now_us = now_us;
	remove_unreachable(ch, routes);
	for (size_t i = 0; i < routes->n; i++)
		apply_route(ch, &routes->routes[i]);
	if (ch->routes_changed)
		notify_routes(ch);
	ch->routes_changed = false;
	for (size_t i = 0; i < ch->n; i++) {
		struct peer *p = &ch->peers[i];

		respond(ch, p, false); /* the listener may have capacity again */
		if (p->acknowledged == p->sent || now_us < p->probe_us)
			continue;
		p->probe_us = now_us + PEER_PROBE_US;
		send_frame(ch, p, (struct peer_frame){.type = PEER_FRAME_PROBE});
	}
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

enum status peer_channel_new(const struct peer_transport *transport, struct peer_channel **ret)
{
	struct peer_channel *ch = calloc(1, sizeof *ch);

	if (ch == NULL)
		return ST_NOMEM;
	ch->transport = *transport;
	*ret = ch;
	return ST_OK;
}

void peer_channel_listen(struct peer_channel *ch, const struct peer_listener *listener)
{
	ch->listener = listener == NULL ? (struct peer_listener){0} : *listener;
	ch->routes_changed = true;
}

void peer_channel_free(struct peer_channel *ch)
{
	if (ch == NULL)
		return;
	peer_channel_listen(ch, NULL);
	for (size_t i = 0; i < ch->n; i++)
		discard_messages(ch, &ch->peers[i]);
	free(ch);
}
