/* Routes calls to stateful providers. Such a call runs on the node that owns the instance, which
 * may differ from the entry node that holds the client's connection.
 *
 *   entry node: BEGIN, forward; if the owner fails or stalls: CLAIM, execute
 *   owner:      CLAIM, execute, END
 *
 * Only the first CLAIM wins, so the call is executed once. */
#include <string.h>

#include "gateway/call/call.h"

bool gateway_call_is_routing(const struct gateway_call *gc)
{
	return !gc->finished && !gc->journal.ended &&
	       (gc->forward_to != 0 || gc->marking ||
	        (placement_lookup_pending(&gc->lookup) && gc->state != CALL_LOCAL));
}

void gateway_call_cancel_routing(struct gateway_call *gc)
{
	gc->forward_to = 0;
	gc->undispatched = false;
	gc->marking = false;
	placement_lookup_cancel(&gc->lookup);
}

static struct placement_key placement_key_of(const struct gateway_call *gc)
{
	return (struct placement_key){.provider = gc->call.entry->provider,
	                              .session = gc->session,
	                              .affinity = gateway_affinity_key(
	                                  gc->call.entry->provider, &gc->session, gc->principal)};
}

/* Entry node */

static void forward_call(struct gateway_call *gc)
{
	const struct placement_key key = placement_key_of(gc);
	struct forwarded_message f = {.type = FORWARD_REQUEST,
	                              .to = gc->forward_to,
	                              .stream = gc->cursor.stream,
	                              .claims = gc->journal.claims,
	                              .version = (uint8_t)gc->session.version,
	                              .capabilities = (uint8_t)gc->session.capabilities,
	                              .log_level = (uint8_t)gc->session.log_level,
	                              .principal = gc->principal};
	struct buf text;

	memcpy(f.session, gc->session.id.bytes, sizeof f.session);
	buf_init(&text, SIZE_MAX);
	rpc_put_value(&text, gc->request);
	f.payload = buf_view(&text);
	placement_send(gc->gateway, &key, &f);
	buf_close(&text);
	/* Restart the journal read with the new owner, so that it reports that process's
	 * failure. */
	if (gc->follow.id != 0) {
		frontend_cancel_request(gc->gateway->frontend, &gc->follow);
		gateway_call_follow_journal(gc);
	}
}

static void find_owner(struct gateway_call *gc);

static void on_owner_found(struct placement_lookup *p, uint64_t process, enum status st)
{
	struct gateway_call *gc = CONTAINER_OF(p, struct gateway_call, lookup);
	const struct abort_error unavailable = {503, RPC_REJECTED, status_text(st)};

	gateway_call_ref(gc);
	if (process == 0 && gc->state == CALL_LOCAL) {
		gc->finished = true;
		gateway_call_abort_subscribers(gc, &unavailable);
	} else if (process == 0) {
		find_owner(gc);
	} else if (process == gc->gateway->process) {
		gateway_call_dispatch(gc, gc->call.entry);
	} else {
		gc->forward_to = process;
		if (gc->state == CALL_LOCAL)
			gateway_call_start_journal(gc);
		else if (gc->journal.started)
			forward_call(gc);
	}
	gateway_call_unref(gc);
}

static void find_owner(struct gateway_call *gc)
{
	const struct placement_key key = placement_key_of(gc);

	gc->lookup.on_complete = on_owner_found;
	placement_find(gc->gateway, &key, gc->failed_owner, &gc->lookup);
}

/* Return whether both the session and the local state show this node as the owner. The session
 * alone is insufficient: this node may have detached the instance, or may not yet know that its
 * claim succeeded. */
static bool is_confirmed_local(const struct gateway_call *gc)
{
	const struct placement_key key = placement_key_of(gc);

	return gc->stored_owner != 0 && gc->stored_owner == gc->gateway->process &&
	       placement_is_local(gc->gateway, &key);
}

void gateway_call_route(struct gateway_call *gc, const struct catalog_entry *entry)
{
	gateway_call_set_entry(gc, entry);
	if (entry->provider->affinity == NULL || is_confirmed_local(gc)) {
		gateway_call_dispatch(gc, entry);
		return;
	}
	gc->undispatched = true;
	find_owner(gc);
}

/* A sessionless call has a session to itself, so its journal is never evicted. */
static bool needs_marker(const struct gateway_call *gc)
{
	return !gc->journal.retryable && gc->session.version != MCP_2026_07_28 &&
	       json_object_get(gc->request, MCP_IDEMPOTENCY_KEY) != NULL;
}

void gateway_call_on_journal_started(struct gateway_call *gc)
{
	if (gc->forward_to != 0)
		forward_call(gc);
	else if (needs_marker(gc))
		gateway_call_mark_dispatch(gc);
	else if (!placement_lookup_pending(&gc->lookup))
		gateway_call_route(gc, gc->call.entry);
}

/* Owner node */

void gateway_call_accept_forwarded(struct gateway *gw, const struct forwarded_message *f,
                                   json_t *root)
{
	struct mcp_session s = {.version = (enum mcp_version)f->version,
	                        .capabilities = f->capabilities,
	                        .log_level = f->log_level};
	struct gateway_call *gc;

	memcpy(s.id.bytes, f->session, sizeof s.id.bytes);
	gc = gateway_call_open(gw, &s, f->stream, f->principal);
	gateway_call_ref(gc);
	/* Another node may have claimed the call and forwarded it again. That node is now waiting,
	 * so accept the newer request too. */
	if (root != NULL && !gc->executing && (!gc->remote || f->claims > gc->claim_number)) {
		if (gc->request == NULL)
			json_decref(gc->id);
		json_decref(gc->request);
		gc->request = json_incref(root);
		retained_charge(&gc->retained, gw, root);
		gc->id = json_object_get(root, "id");
		gc->undispatched = true;
		gc->remote = true;
		gc->claim_number = f->claims;
		gc->claiming = true;
		gateway_call_append(gc, &(struct journal_event){.type = JOURNAL_CLAIM,
		                                                .owner = gw->process,
		                                                .prev_owner = f->from,
		                                                .number = f->claims});
		gateway_call_follow_journal(gc);
	}
	gateway_call_unref(gc);
	json_decref(root);
}
