/* Routes calls to stateful providers. Such a call runs on the node that owns the instance, which
 * may differ from the entry node that holds the client's connection.
 *
 *   entry node: BEGIN, forward; if the owner fails or stalls: CLAIM, execute
 *   owner:      CLAIM, execute, END
 *
 * Only the first CLAIM wins, so the call is executed once. */
#include <string.h>

#include "gateway/call/call.h"

bool exchange_is_on_way(const struct exchange *x)
{
	return !x->over && !x->record.ended &&
	       (x->there != 0 || x->marking ||
	        (placement_is_sought(&x->placing) && x->state != EXCHANGE_HELD));
}

void exchange_stay(struct exchange *x)
{
	x->there = 0;
	x->fresh = false;
	x->marking = false;
	placement_forget(&x->placing);
}

static struct placement_of of(const struct exchange *x)
{
	return (struct placement_of){.provider = x->call.offer->provider,
	                             .session = x->session,
	                             .owner =
	                                 mcp_owner(x->call.offer->provider, &x->session, x->owner)};
}

/* Entry node */

static void forward(struct exchange *x)
{
	const struct placement_of where = of(x);
	struct forward f = {.type = FORWARD_REQUEST,
	                    .to = x->there,
	                    .stream = x->place.stream,
	                    .claims = x->record.claims,
	                    .version = (uint8_t)x->session.version,
	                    .abilities = (uint8_t)x->session.abilities,
	                    .level = (uint8_t)x->session.level,
	                    .owner = x->owner};
	struct buf text;

	memcpy(f.session, x->session.id.bytes, sizeof f.session);
	buf_init(&text, SIZE_MAX);
	rpc_put_value(&text, x->request);
	f.text = buf_view(&text);
	placement_tell(x->mcp, &where, &f);
	buf_close(&text);
	/* Restart the journal read with the new owner, so that it reports that process's
	 * failure. */
	if (x->follow.ticket != 0) {
		frontend_forget(x->mcp->frontend, &x->follow);
		exchange_follow(x);
	}
}

static void find(struct exchange *x);

static void on_placed(struct placing *p, uint64_t process, enum status why)
{
	struct exchange *x = CONTAINER_OF(p, struct exchange, placing);
	const struct refusal away = {503, RPC_REFUSED, status_text(why)};

	exchange_enter(x);
	if (process == 0 && x->state == EXCHANGE_HELD) {
		x->over = true;
		exchange_tell_none(x, &away);
	} else if (process == 0) {
		find(x);
	} else if (process == x->mcp->process) {
		exchange_work(x, x->call.offer);
	} else {
		x->there = process;
		if (x->state == EXCHANGE_HELD)
			exchange_record(x);
		else if (x->record.begun)
			forward(x);
	}
	exchange_exit(x);
}

static void find(struct exchange *x)
{
	const struct placement_of where = of(x);

	x->placing.told = on_placed;
	placement_find(x->mcp, &where, x->lost, &x->placing);
}

/* Return whether both the session and the local state show this node as the owner. The session
 * alone is insufficient: this node may have detached the instance, or may not yet know that its
 * claim succeeded. */
static bool is_surely_here(const struct exchange *x)
{
	const struct placement_of where = of(x);

	return x->known != 0 && x->known == x->mcp->process && placement_is_here(x->mcp, &where);
}

void exchange_give(struct exchange *x, const struct offer *offer)
{
	exchange_keep_offer(x, offer);
	if (offer->provider->memory == NULL || is_surely_here(x)) {
		exchange_work(x, offer);
		return;
	}
	x->fresh = true;
	find(x);
}

/* A sessionless call has a session to itself, so its record is never evicted. */
static bool needs_marker(const struct exchange *x)
{
	return !x->record.again && x->session.version != MCP_2026_07_28 &&
	       json_object_get(x->request, MCP_IDEMPOTENCY_KEY) != NULL;
}

void exchange_begun(struct exchange *x)
{
	if (x->there != 0)
		forward(x);
	else if (needs_marker(x))
		exchange_mark_dispatch(x);
	else if (!placement_is_sought(&x->placing))
		exchange_give(x, x->call.offer);
}

/* Owner node */

void exchange_take_up(struct mcp *m, const struct forward *f, json_t *root)
{
	struct mcp_session s = {
	    .version = (enum mcp_version)f->version, .abilities = f->abilities, .level = f->level};
	struct exchange *x;

	memcpy(s.id.bytes, f->session, sizeof s.id.bytes);
	x = exchange_open(m, &s, f->stream, f->owner);
	exchange_enter(x);
	/* Another node may have claimed the call and forwarded it again. That node is now waiting,
	 * so accept the newer request too. */
	if (root != NULL && !x->working && (!x->remote || f->claims > x->wanted)) {
		if (x->request == NULL)
			json_decref(x->id);
		json_decref(x->request);
		x->request = json_incref(root);
		retained_charge(&x->retained, m, root);
		x->id = json_object_get(root, "id");
		x->fresh = true;
		x->remote = true;
		x->wanted = f->claims;
		x->claiming = true;
		exchange_append(x, &(struct record_event){.type = RECORD_CLAIM,
		                                          .owner = m->process,
		                                          .before = f->from,
		                                          .number = f->claims});
		exchange_follow(x);
	}
	exchange_exit(x);
	json_decref(root);
}
