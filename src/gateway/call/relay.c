/* The owner's side of a forwarded call. The owner runs it like a call of its own clients, and
 * relays the notifications and the response to the entry nodes that have asked for them. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/call/call.h"
#include "gateway/call/forwarded.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/placement/placement.h"

/* An entry node that waits for a call. */
struct relay {
	struct queue link;
	uint64_t process;
	uint64_t id;
	int64_t seen_us; /* when the entry node was last known to be serving */
};

static struct session_id session_of(const struct forwarded_message *f)
{
	struct session_id session;

	memcpy(session.bytes, f->session, sizeof session.bytes);
	return session;
}

/* Send a message of the given type on the relay that `request` belongs to. A response that cannot
 * be sent becomes FORWARD_GONE, so that the entry node does not wait for it. */
static void reply(struct gateway *gw, uint64_t process, const struct forwarded_message *request,
                  enum forward_type type, struct bytes_view payload, uint8_t group)
{
	struct forwarded_message f = *request;

	f.type = type;
	f.flags = 0;
	f.payload = payload;
	if (backlog_send_for(gw, process, &f, group) || type != FORWARD_RESPONSE)
		return;
	f.type = FORWARD_GONE;
	f.payload = (struct bytes_view){NULL, 0};
	(void)backlog_send(gw, process, &f);
}

static void decline(struct gateway *gw, uint64_t process, const struct forwarded_message *request)
{
	reply(gw, process, request, FORWARD_GONE, (struct bytes_view){NULL, 0}, 0);
}

static void send_on_relay(struct gateway_call *call, struct relay *r, enum forward_type type,
                          uint64_t event, struct bytes_view payload)
{
	struct forwarded_message f = {
	    .relay = r->id, .stream = call->cursor.stream, .event = event};

	memcpy(f.session, call->session.id.bytes, sizeof f.session);
	reply(call->gateway, r->process, &f, type, payload, call->group);
	if (type != FORWARD_STARTED && type != FORWARD_NOTIFY) {
		queue_remove(&r->link);
		free(r);
	}
}

void relay_send(struct gateway_call *call, enum forward_type type, uint64_t event,
                struct bytes_view payload)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &call->relays)
		send_on_relay(call, CONTAINER_OF(pos, struct relay, link), type, event, payload);
}

static struct relay *find_relay(struct gateway_call *call, uint64_t process, uint64_t id)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &call->relays) {
		struct relay *r = CONTAINER_OF(pos, struct relay, link);

		if (r->process == process && r->id == id)
			return r;
	}
	return NULL;
}

static void add_relay(struct gateway_call *call, uint64_t process,
                      const struct forwarded_message *f)
{
	struct relay *r = find_relay(call, process, f->relay);

	if (r == NULL) {
		r = calloc(1, sizeof *r);
		assert(r != NULL); /* out of memory is fatal; see gateway_call_append() */
		r->process = process;
		r->id = f->relay;
		queue_push(&call->relays, &r->link);
	}
	r->seen_us = frontend_now_us(call->gateway->frontend);
	if (call->replication == CALL_JOURNALED)
		send_on_relay(call, r, FORWARD_STARTED, 0, (struct bytes_view){NULL, 0});
}

/* Return whether f carries a request other than the call's. Two concurrent calls of a session can
 * select the same stream, in which case the later one fails when it reads the journal. */
static bool is_other_request(const struct gateway_call *call, const struct forwarded_message *f)
{
	json_t *request;
	struct buf id;
	bool differs;

	if (f->type != FORWARD_REQUEST || call->id == NULL)
		return false;
	request = rpc_parse_trusted(f->payload.at, f->payload.len, NULL);
	buf_init(&id, SIZE_MAX);
	if (json_object_get(request, "id") != NULL)
		rpc_put_value(&id, json_object_get(request, "id"));
	differs = gateway_call_has_other_id(call, buf_view(&id));
	buf_close(&id);
	json_decref(request);
	return differs;
}

/* Return the object that executes the call on this node, or NULL if there is none. */
static struct gateway_call *find_executor(struct gateway *gw, const struct forwarded_message *f)
{
	const struct session_id session = session_of(f);
	struct gateway_call *call = NULL;

	do
		call = gateway_call_next_at(gw, &session, f->stream, call);
	while (call != NULL && (!gateway_call_is_executor(call) || is_other_request(call, f)));
	return call;
}

/* --- Requests -------------------------------------------------------------------------------- */

static void adopt_request(struct gateway_call *call, const struct forwarded_message *f,
                          json_t *root)
{
	gateway_call_set_request(call, root);
	call->principal = f->principal;
	call->retryable = (f->flags & FORWARD_RETRYABLE) != 0;
	call->may_be_task = (f->flags & FORWARD_MAY_BE_TASK) != 0;
	call->is_task = (f->flags & FORWARD_IS_TASK) != 0;
	call->undispatched = true;
}

/* A handoff may arrive twice. The second claim is then outdated and loses. */
static void accept_handoff(struct gateway_call *call, uint64_t from,
                           const struct forwarded_message *f, json_t *root)
{
	if (call->state != CALL_FOLLOWING || f->claims < call->journal.claims) {
		decline(call->gateway, from, f);
		return;
	}
	adopt_request(call, f, root);
	gateway_call_claim(call, from, f->claims, false);
	if (call->state == CALL_CLAIMING)
		add_relay(call, from, f);
	else
		decline(call->gateway, from, f);
	/* This node may not have applied the journal, or the session of a sessionless call, yet. */
	if (!call->journal.started)
		gateway_call_expect_journal(call);
	gateway_call_follow_journal(call);
}

static void accept_new_call(struct gateway_call *call, uint64_t from,
                            const struct forwarded_message *f, json_t *root)
{
	adopt_request(call, f, root);
	gateway_call_set_stream(call, f->stream);
	memcpy(call->begin.id, f->begin_id, sizeof call->begin.id);
	call->begin.after = f->begin_after;
	call->owner = (struct placement_owner){call->gateway->process, f->epoch};
	add_relay(call, from, f);
	if (gateway_call_admit(call) && gateway_call_resolve(call))
		gateway_call_route(call);
}

static void on_request(struct gateway *gw, uint64_t from, const struct forwarded_message *f)
{
	const struct mcp_session s = {.id = session_of(f),
	                              .version = (enum mcp_version)f->version,
	                              .capabilities = f->capabilities,
	                              .log_level = f->log_level};
	const bool handoff = (f->flags & FORWARD_HANDOFF) != 0;
	json_t *root = rpc_parse_trusted(f->payload.at, f->payload.len, NULL);
	struct gateway_call *call = NULL;
	struct rpc_message message;
	const char *reason;

	gw->process = frontend_process_id(gw->frontend);
	if (rpc_decode(root, &message, &reason) == ST_OK && message.kind == RPC_REQUEST &&
	    f->stream != 0 && gateway_catalog_ready(gw) && gw->digest_key_known)
		call = handoff ? gateway_call_open(gw, &s, f->stream, f->principal)
		               : gateway_call_new(gw, &s);
	if (call == NULL) {
		decline(gw, from, f);
	} else {
		gateway_call_ref(call);
		if (handoff)
			accept_handoff(call, from, f, root);
		else
			accept_new_call(call, from, f, root);
		gateway_call_unref(call);
	}
	json_decref(root);
}

static void on_attach_without_call(struct gateway *gw, uint64_t from,
                                   const struct forwarded_message *f)
{
	const struct session_id session = session_of(f);
	struct bytes_view cached;
	uint8_t group;

	/* A cached response may have lost to another outcome, so the journal must refer to it. */
	if ((f->flags & FORWARD_FETCH) != 0 &&
	    result_cache_get(gw, &session, f->stream, &cached, &group))
		reply(gw, from, f, FORWARD_RESPONSE, cached, group);
	else
		decline(gw, from, f);
}

static void on_detach(struct gateway_call *call, uint64_t from, const struct forwarded_message *f)
{
	struct relay *r = find_relay(call, from, f->relay);

	if (r == NULL)
		return;
	gateway_call_ref(call);
	queue_remove(&r->link);
	free(r);
	gateway_call_unref(call);
}

static void on_cancel(struct gateway *gw, const struct forwarded_message *f)
{
	const struct session_id session = session_of(f);
	json_t *id = rpc_load(f->payload.at, f->payload.len);

	if (id != NULL)
		(void)gateway_call_cancel_local(gw, &session, id);
	json_decref(id);
}

void relay_on_message(struct gateway *gw, uint64_t from, const struct forwarded_message *f)
{
	struct gateway_call *call = find_executor(gw, f);

	if (f->type == FORWARD_CANCEL && call != NULL)
		gateway_call_cancel_by_client(call);
	else if (f->type == FORWARD_CANCEL)
		on_cancel(gw, f);
	else if (f->type == FORWARD_DETACH && call != NULL)
		on_detach(call, from, f);
	else if (f->type == FORWARD_DETACH)
		return;
	else if (call != NULL && (call->begin.stalled || (gateway_call_commit_is_overdue(call) &&
	                                                  (f->flags & FORWARD_FETCH) == 0)))
		decline(gw, from, f);
	else if (call != NULL)
		add_relay(call, from, f);
	else if (f->type == FORWARD_REQUEST)
		on_request(gw, from, f);
	else
		on_attach_without_call(gw, from, f);
}

/* --- Entry nodes that have gone away --------------------------------------------------------- */

static void close_stale_relays(struct gateway_call *call, void *arg)
{
	const int64_t now_us = *(const int64_t *)arg;
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &call->relays) {
		struct relay *r = CONTAINER_OF(pos, struct relay, link);

		if (frontend_process_is_available(call->gateway->frontend, r->process))
			r->seen_us = now_us;
		if (now_us - r->seen_us > INSTANCE_GRACE_US)
			send_on_relay(call, r, FORWARD_GONE, 0, (struct bytes_view){NULL, 0});
	}
}

void relay_tick(struct gateway *gw)
{
	int64_t now_us = frontend_now_us(gw->frontend);

	gateway_call_for_each(gw, close_stale_relays, &now_us);
}
