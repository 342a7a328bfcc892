/* The HTTP thread's end of the channel to other nodes (replication/replica/peer_channel.h). */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/frontend/internal.h"
#include "lib/base/alloc.h"
#include "lib/os/loop_thread.h"

/* Limits of the send queue, which all destinations share. */
enum {
	SEND_QUEUE_MAX = 64 << 20,
	/* Small messages have additional room, so that large ones cannot crowd them out. */
	SMALL_MESSAGE_MAX = 64 << 10,
	SMALL_MESSAGE_RESERVE = 8 << 20,
	SEND_QUEUE_RESUME = SEND_QUEUE_MAX / 2, /* rejected senders are notified at this size */
};

/* The report of a blocked HTTP thread is PEER_BLOCKED and the u64 duration in microseconds. */
enum { BLOCKED_CHECK_US = 500000 };

static size_t queued_size(size_t len)
{
	return sizeof(struct ipc_request) + len;
}

/* --- Replica's loop -------------------------------------------------------------------------- */

void frontend_peers_on_dequeued(void *arg, size_t len)
{
	struct frontend *f = arg;
	const size_t before = atomic_fetch_sub(&f->peers.queued_bytes, queued_size(len));
	struct ipc_reply *wakeup;

	if (f->stopped || before <= SEND_QUEUE_RESUME ||
	    before - queued_size(len) > SEND_QUEUE_RESUME)
		return;
	wakeup = xcalloc(1, sizeof *wakeup + 1);
	wakeup->outcome = IPC_PEER_WRITABLE;
	atomic_fetch_add(&f->queued_reply_bytes, sizeof *wakeup);
	loop_thread_send(f->thread, &wakeup->message);
}

void frontend_peers_report_blocked(struct frontend *f)
{
	struct frontend_watchdog *watchdog = &f->watchdog;
	const uint64_t ticks = frontend_ticks(f);
	AUTO_BUF message = buf_with_limit(SIZE_MAX);

	if (frontend_now_us(f) - watchdog->checked_us < BLOCKED_CHECK_US)
		return;
	/* Count checks rather than time, so that a pause of the whole process does not count. */
	watchdog->blocked_us =
	    ticks == watchdog->ticks ? watchdog->blocked_us + BLOCKED_CHECK_US : 0;
	watchdog->checked_us = frontend_now_us(f);
	watchdog->ticks = ticks;
	if (watchdog->blocked_us < FRONTEND_BLOCKED_US || f->stopped)
		return;
	buf_u8(&message, PEER_BLOCKED);
	buf_u64(&message, (uint64_t)watchdog->blocked_us);
	for (size_t i = 0; i < watchdog->peers.n && buf_status(&message) == ST_OK; i++) {
		struct ipc_request *r = ipc_request_new(
		    IPC_PEER_SEND, watchdog->peers.routes[i].process, message.base, message.len);

		if (r == NULL)
			break; /* the next report follows shortly */
		atomic_fetch_add(&f->peers.queued_bytes, queued_size(r->len));
		ipc_handle_request(f->ipc, r);
	}
}

/* --- HTTP thread ----------------------------------------------------------------------------- */

/* Return the index of a process in the route list, or list->n if it has no route. */
static size_t route_index(const struct peer_route_list *list, uint64_t process)
{
	size_t i = 0;

	while (i < list->n && list->routes[i].process != process)
		i++;
	return i;
}

enum status frontend_peer_send(struct frontend *f, uint64_t process, struct bytes_view header,
                               struct bytes_view payload)
{
	const size_t len = header.len + payload.len;
	const size_t limit =
	    SEND_QUEUE_MAX + (len <= SMALL_MESSAGE_MAX ? SMALL_MESSAGE_RESERVE : 0);
	struct ipc_request *r = NULL;

	if (len == 0 || len > PEER_MESSAGE_MAX)
		return ST_INVALID;
	if (atomic_load(&f->peers.queued_bytes) + queued_size(len) <= limit)
		r = malloc(queued_size(len));
	if (r == NULL) {
		/* A process without a route gets its reset when it becomes reachable. */
		f->peers.rejected[route_index(&f->peers.list, process)] = true;
		return ST_LIMIT;
	}
	*r = (struct ipc_request){.type = IPC_PEER_SEND, .ticket = process, .len = len};
	if (header.len > 0)
		memcpy(r->bytes, header.at, header.len);
	if (payload.len > 0)
		memcpy(r->bytes + header.len, payload.at, payload.len);
	atomic_fetch_add(&f->peers.queued_bytes, queued_size(len));
	loop_thread_send_to_parent(f->thread, &r->message);
	return ST_OK;
}

void frontend_peers_resume(struct frontend *f)
{
	if (atomic_load(&f->peers.queued_bytes) > SEND_QUEUE_RESUME)
		return;
	for (size_t i = 0; i < f->peers.list.n; i++) {
		struct ipc_request *reset;

		if (!f->peers.rejected[i])
			continue;
		reset = ipc_request_new(IPC_PEER_SEND, f->peers.list.routes[i].process, NULL, 0);
		if (reset == NULL)
			return; /* try again on the next tick */
		f->peers.rejected[i] = false;
		loop_thread_send_to_parent(f->thread, &reset->message);
	}
}

static void update_routes(struct frontend_peers *peers, const struct ipc_reply *reply)
{
	const struct peer_route_list previous = peers->list;
	bool rejected[MEMBERS_MAX + 1];

	assert(reply->len == sizeof peers->list);
	memcpy(rejected, peers->rejected, sizeof rejected);
	memset(peers->rejected, 0, sizeof peers->rejected);
	memcpy(&peers->list, reply->bytes, sizeof peers->list);
	for (size_t i = 0; i < peers->list.n; i++)
		peers->rejected[i] =
		    rejected[route_index(&previous, peers->list.routes[i].process)];
}

static void deliver_message(const struct frontend_service *service, uint64_t from,
                            struct bytes_view message)
{
	const enum peer_handler handler =
	    peer_message_handler((enum peer_message_type)message.at[0]);
	struct cursor c = cursor_of(message.at + 1, message.len - 1);
	uint64_t blocked_us;

	if (handler != PEER_HANDLER_BLOCKED) {
		if (service->ops->on_peer_message[handler] != NULL)
			service->ops->on_peer_message[handler](service->arg, from, message);
	} else if (service->ops->on_peer_blocked != NULL && cursor_u64(&c, &blocked_us) == ST_OK) {
		service->ops->on_peer_blocked(service->arg, from, (int64_t)blocked_us);
	}
}

void frontend_peers_dispatch(struct frontend *f, const struct ipc_reply *reply)
{
	if (reply->outcome == IPC_PEER_ROUTES)
		update_routes(&f->peers, reply);
	if (reply->outcome == IPC_PEER_WRITABLE)
		frontend_peers_resume(f);
	for (size_t i = 0; i < f->n_services; i++) {
		const struct frontend_service *service = &f->config.services[i];

		if (reply->outcome == IPC_PEER_MESSAGE)
			deliver_message(service, reply->process,
			                (struct bytes_view){reply->bytes, reply->len});
		if (reply->outcome == IPC_PEER_RESET && service->ops->on_peer_reset != NULL)
			service->ops->on_peer_reset(service->arg, reply->process);
	}
}

size_t frontend_peer_list(const struct frontend *f, uint64_t *ret, size_t max)
{
	size_t n = 0;

	for (size_t i = 0; i < f->peers.list.n && n < max; i++) {
		if (f->peers.list.routes[i].serving)
			ret[n++] = f->peers.list.routes[i].process;
	}
	return n;
}

void frontend_peer_broadcast(struct frontend *f, uint8_t type, const uint8_t *bytes, size_t len)
{
	uint64_t peers[MEMBERS_MAX];
	const size_t n = frontend_peer_list(f, peers, MEMBERS_MAX);

	for (size_t i = 0; i < n; i++)
		(void)!frontend_peer_send(f, peers[i], (struct bytes_view){&type, 1},
		                          (struct bytes_view){bytes, len});
}

bool frontend_process_is_available(const struct frontend *f, uint64_t process)
{
	const struct peer_route_list *list = &f->peers.list;
	const size_t i = route_index(list, process);

	return process == list->self || (i < list->n && list->routes[i].serving);
}

uint64_t frontend_process_id(const struct frontend *f)
{
	return f->peers.list.self;
}
