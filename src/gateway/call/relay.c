#include "gateway/call/relay.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/call/backlog.h"
#include "gateway/call/forwarded.h"
#include "gateway/core/state.h"
#include "lib/base/alloc.h"

/* An entry node that waits for a call. */
struct relay {
	struct queue link;
	uint64_t process;
	uint64_t id;
	int64_t seen_us; /* when the entry node was last known to be serving */
	bool lacks_key;  /* see FORWARD_LACKS_KEY */
};

void relay_reply(struct gateway *gw, uint64_t process, const struct forwarded_message *request,
                 enum peer_message_type type, struct bytes_view payload, uint8_t group)
{
	struct forwarded_message f = *request;

	f.type = type;
	f.flags = 0;
	f.payload = payload;
	if (backlog_send_for(gw, process, &f, group))
		return;
	if (type != FORWARD_RESPONSE && type != FORWARD_EARLY)
		return;
	f.type = FORWARD_GONE;
	f.payload = (struct bytes_view){NULL, 0};
	(void)backlog_send(gw, process, &f);
}

void relay_decline(struct gateway *gw, uint64_t process, const struct forwarded_message *request)
{
	relay_reply(gw, process, request, FORWARD_GONE, (struct bytes_view){NULL, 0}, 0);
}

static uint8_t stalled_seconds(const struct gateway_call *call)
{
	const int64_t seconds = call->waits.commit_us / 1000000;

	return seconds < UINT8_MAX ? (uint8_t)seconds : UINT8_MAX;
}

void relay_decline_stalled(const struct gateway_call *call, uint64_t process,
                           const struct forwarded_message *request)
{
	struct forwarded_message f = *request;

	f.stalled_s = stalled_seconds(call);
	relay_decline(call->gateway, process, &f);
}

static void send_on_relay(struct gateway_call *call, struct relay *r, enum peer_message_type type,
                          uint64_t event, struct bytes_view payload)
{
	struct forwarded_message f = {
	    .relay = r->id, .stream = call->cursor.stream, .event = event};

	memcpy(f.session, call->session.id.bytes, sizeof f.session);
	if (type == FORWARD_GONE)
		f.stalled_s = stalled_seconds(call);
	relay_reply(call->gateway, r->process, &f, type, payload, call->group);
	if (type != FORWARD_SLOW && type != FORWARD_STARTED && type != FORWARD_NOTIFY) {
		queue_remove(&r->link);
		free(r);
	}
}

void relay_send(struct gateway_call *call, enum peer_message_type type, uint64_t event,
                struct bytes_view payload)
{
	QUEUE_EACH (struct relay, relay, &call->relays, link)
		send_on_relay(call, relay, type, event, payload);
}

static struct relay *find_relay(struct gateway_call *call, uint64_t process, uint64_t id)
{
	QUEUE_EACH (struct relay, r, &call->relays, link) {
		if (r->process == process && r->id == id)
			return r;
	}
	return NULL;
}

void relay_add(struct gateway_call *call, uint64_t process, const struct forwarded_message *f)
{
	struct relay *r = find_relay(call, process, f->relay);

	if (r == NULL) {
		r = xcalloc(1, sizeof *r);
		r->process = process;
		r->id = f->relay;
		r->lacks_key = f->type == FORWARD_REQUEST && (f->flags & FORWARD_LACKS_KEY) != 0;
		queue_push(&call->relays, &r->link);
	}
	r->seen_us = frontend_now_us(call->gateway->frontend);
	if (call->replication == CALL_JOURNALED)
		send_on_relay(call, r, FORWARD_STARTED, 0, (struct bytes_view){NULL, 0});
	else if (call->is_slow)
		send_on_relay(call, r, FORWARD_SLOW, 0, (struct bytes_view){NULL, 0});
}

void relay_remove(struct gateway_call *call, uint64_t process, uint64_t id)
{
	struct relay *r = find_relay(call, process, id);

	if (r == NULL)
		return;
	queue_remove(&r->link);
	free(r);
}

bool relay_any_is_available(const struct gateway_call *call)
{
	QUEUE_EACH (struct relay, relay, &call->relays, link) {
		if (frontend_process_is_available(call->gateway->frontend, relay->process))
			return true;
	}
	return false;
}

bool relay_any_lacks_key(const struct gateway_call *call)
{
	QUEUE_EACH (struct relay, relay, &call->relays, link) {
		if (relay->lacks_key)
			return true;
	}
	return false;
}

void relay_close_stale(struct gateway_call *call, int64_t now_us)
{
	QUEUE_EACH (struct relay, r, &call->relays, link) {
		if (frontend_process_is_available(call->gateway->frontend, r->process))
			r->seen_us = now_us;
		if (now_us - r->seen_us > INSTANCE_GRACE_US)
			send_on_relay(call, r, FORWARD_GONE, 0, (struct bytes_view){NULL, 0});
	}
}
