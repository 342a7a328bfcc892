/* Decides where a call runs. A call to a stateful provider runs on the node that owns the client's
 * instance, which may differ from the entry node that holds the client's connection.
 *
 * The owner writes the call's BEGIN event itself. If the journal has no BEGIN, the call has
 * therefore not been dispatched, and the entry node can send it elsewhere. */
#include <stdio.h>
#include <string.h>

#include "gateway/access/access.h"
#include "gateway/audit/audit.h"
#include "gateway/call/call.h"
#include "gateway/catalog/resolve.h"
#include "gateway/core/digest.h"
#include "gateway/core/retained.h"
#include "gateway/core/state.h"
#include "gateway/placement/placement.h"

static struct placement_key placement_key_of(const struct gateway_call *gc)
{
	return (struct placement_key){.provider = gc->call.entry->provider,
	                              .session = gc->session,
	                              .affinity = gateway_affinity_key(
	                                  gc->call.entry->provider, &gc->session, gc->principal)};
}

bool gateway_call_is_cluster_wide(const struct gateway_call *gc)
{
	const struct catalog_entry *entry = gc->call.entry;

	return gc->journal.cluster_wide || (entry != NULL && entry->provider->affinity != NULL &&
	                                    entry->provider->affinity->cluster_wide);
}

static void execute_here(struct gateway_call *gc)
{
	/* The write-ahead record is submitted together with BEGIN, so both share a log entry. After
	 * a handoff, the journal exists already. */
	if ((gc->replication == CALL_LOCAL && gateway_call_needs_journal(gc)) ||
	    gateway_call_needs_write_ahead(gc)) {
		gateway_call_enter(gc, CALL_BEGINNING);
		if (gateway_call_write_ahead(gc) || gc->replication == CALL_LOCAL)
			gateway_call_start_journal(gc);
		else
			gateway_call_fail(gc, gc->begin.error_code, gc->begin.error);
		return;
	}
	gateway_call_defer_journal(gc);
	gateway_call_dispatch(gc);
}

/* Act on gc->owner. Returns false if it names this node, but the instance is not ready for calls:
 * this node may have detached it, or may not know yet that it is the owner. */
static bool send_to_owner(struct gateway_call *gc)
{
	const struct placement_key key = placement_key_of(gc);

	if (gc->owner.process == gc->gateway->process) {
		gc->admission = placement_admit(gc->gateway, &key, gc->owner.epoch);
		if (gc->admission == NULL)
			return false;
		execute_here(gc);
	} else if (gc->replication == CALL_LOCAL && queue_empty(&gc->subscribers)) {
		gateway_call_enter(gc, CALL_DONE); /* the entry node routes it again */
	} else if (gc->replication == CALL_LOCAL || gc->journal.started) {
		forward_request(gc);
	} /* otherwise gateway_call_on_begin_progress() continues */
	return true;
}

static void find_owner(struct gateway_call *gc);

static void on_owner_found(struct placement_lookup *p, uint64_t process, enum status st)
{
	struct gateway_call *gc = CONTAINER_OF(p, struct gateway_call, lookup);
	const struct abort_error unavailable = {503, RPC_REJECTED, status_text(st)};

	gateway_call_ref(gc);
	gc->owner = (struct placement_owner){process, p->epoch};
	if (process != 0)
		gc->failed_owner = 0;
	if (process == 0 && gc->replication == CALL_LOCAL) {
		gateway_call_enter(gc, CALL_DONE);
		gateway_call_abort_subscribers(gc, &unavailable);
	} else if (process == 0 || !send_to_owner(gc)) {
		find_owner(gc);
	}
	gateway_call_unref(gc);
}

static void find_owner(struct gateway_call *gc)
{
	const struct placement_key key = placement_key_of(gc);

	gc->lookup.on_complete = on_owner_found;
	placement_find(gc->gateway, &key, gc->failed_owner, &gc->lookup);
}

/* End the call with an error, whose message must be static. An earlier attempt to forward a
 * mutating call may still write BEGIN and execute it, unless this attempt does so first. */
static void reject(struct gateway_call *gc, int code, const char *message)
{
	if (gc->replication != CALL_LOCAL || gc->retryable) {
		gateway_call_fail(gc, code, message);
		return;
	}
	gc->begin.error_code = code;
	gc->begin.error = message;
	gateway_call_enter(gc, CALL_BEGINNING);
	gateway_call_start_journal(gc);
}

void gateway_call_route(struct gateway_call *gc)
{
	gateway_call_enter(gc, CALL_ROUTING);
	if (gateway_call_routing_is_overdue(gc))
		reject(gc, RPC_REJECTED,
		       "this attempt was not executed: no node could take it within the upstream's "
		       "timeout. Retry later, or ask an operator to check `erlmcp-admin status`");
	else if (gc->call.entry->provider->affinity == NULL)
		execute_here(gc);
	else if (gc->owner.process == 0 || !send_to_owner(gc))
		find_owner(gc);
}

void gateway_call_on_begin_progress(struct gateway_call *gc)
{
	if (gc->state == CALL_ROUTING && !placement_lookup_pending(&gc->lookup)) {
		gateway_call_route(gc);
		return;
	}
	if (gc->state != CALL_BEGINNING || !gc->journal.started || gc->begin.marker_pending ||
	    (gc->begin.error == NULL && write_ahead_is_pending(gc->audit.entry)))
		return;
	if (gc->begin.duplicate)
		gateway_call_finish_tool_error(gc, CALL_DUPLICATE_MESSAGE);
	else if (gc->begin.limit != PRINCIPAL_LIMIT_NONE)
		gateway_call_fail_limited(gc, gc->begin.limit);
	else if (gc->begin.error != NULL)
		gateway_call_fail(gc, gc->begin.error_code, gc->begin.error);
	else if (gc->admission != NULL && placement_is_attached(gc->admission, gc->owner.epoch))
		gateway_call_dispatch(gc);
	else
		gateway_call_route(gc);
}

bool gateway_call_admit(struct gateway_call *gc)
{
	const enum principal_limit limit = retained_exceeded_limit(&gc->retained);

	if (limit == PRINCIPAL_LIMIT_NONE)
		return true;
	retained_assign(&gc->retained, NULL, false); /* it must not cause further rejections */
	if (gc->retryable) {
		gateway_call_fail_limited(gc, limit);
	} else {
		gc->begin.limit = limit;
		reject(gc, RPC_REJECTED, principal_limit_name(limit));
	}
	return false;
}

bool gateway_call_resolve(struct gateway_call *gc)
{
	const struct catalog_entry *entry = NULL;
	const char *reason = "";
	int code = 0;
	bool denied;

	if (!retained_fits(&gc->retained)) {
		reject(gc, RPC_REJECTED, MCP_OVERLOADED);
		return false;
	}
	if (gc->request != NULL)
		entry = catalog_resolve(gc->gateway, gc->request, &code, &reason);
	if (entry != NULL && (entry->read_only || !gc->retryable)) {
		gateway_call_set_entry(gc, entry);
		return true;
	}
	denied = code != 0 && strcmp(reason, ACCESS_OWNER_DENIED_MESSAGE) == 0;
	if (denied)
		gc->audit.denial = CALL_OUTCOME_FORBIDDEN;
	if (denied || (entry == NULL && code != 0 && gc->journal.failovers == 0))
		reject(gc, code, reason);
	else
		reject(gc, RPC_INTERNAL_ERROR,
		       "the node that should execute this call has no matching definition of "
		       "it: check that all nodes have the same configuration");
	return false;
}

void gateway_call_fail_exhausted(struct gateway_call *gc)
{
	char message[192];

	(void)snprintf(message, sizeof message,
	               "Call failed after %d attempts: each node that ran it stopped or became "
	               "unreachable. It will not be retried, because it may be the cause.",
	               JOURNAL_ATTEMPTS_MAX);
	gateway_call_fail(gc, RPC_INTERNAL_ERROR, message);
}
