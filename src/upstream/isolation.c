/* Client isolation: which clients may use an upstream, and which client receives a request or log
 * message from an instance that serves several. See "Client isolation" in
 * doc/concepts/isolation.md. */
#include <stdio.h>
#include <string.h>

#include "upstream/catalog.h"
#include "upstream/internal.h"
#include "upstream/transport.h"

static bool has_session_state(const struct upstream *up)
{
	return !up->shared && !up->per_user;
}

bool upstream_requires_session(const struct upstream *up)
{
	return has_session_state(up) && (up->url == NULL || !up->sessionless);
}

enum upstream_sessions upstream_set_requires_sessions(const struct upstream_set *set,
                                                      const char *name,
                                                      char ret_reason[UPSTREAM_REASON_MAX])
{
	const struct upstream *up =
	    (const struct upstream *)upstream_set_find(set, name, strlen(name));
	const bool unreached = up != NULL && up->url != NULL && up->lists == NULL;

	if (up == NULL || !upstream_requires_session(up))
		return UPSTREAM_SESSIONS_OPTIONAL;
	/* Its handshake, or another node, may yet show that the upstream is sessionless. */
	if (unreached && (!up->lists_synced || upstream_is_starting(up)))
		return UPSTREAM_SESSIONS_UNDECIDED;
	(void)snprintf(
	    ret_reason, UPSTREAM_REASON_MAX,
	    "Unsupported protocol version: upstream \"%.64s\" %s state per session. "
	    "Reconnect with protocol version 2025-11-25 or earlier. To serve sessionless "
	    "clients, set the upstream's \"state\" (or --state) to \"user\" (one "
	    "user's clients share an instance; needs API keys or OAuth on a cluster), "
	    "\"shared\" (all clients of a node share one) or \"cluster\" (all "
	    "clients share one).",
	    up->name, unreached ? "has not responded yet and may keep" : "keeps");
	return UPSTREAM_SESSIONS_REQUIRED;
}

bool instance_would_share_session(const struct instance *inst)
{
	return has_session_state(inst->upstream) && inst->owner.is_principal &&
	       instance_is_running(inst) && transport_has_state(inst->transport);
}

uint64_t instance_identify_client(struct instance *inst, const struct call *c)
{
	if (!inst->upstream->shared && !c->affinity_key.is_principal)
		return CLIENT_OWNER;
	/* Nothing links two sessionless calls, so each counts as a separate client. */
	return c->session != 0 ? c->session : CLIENT_OWNER + ++inst->sessionless_calls;
}

static bool has_abandoned_calls(const struct instance *inst)
{
	return upstream_set_now_ms(inst->upstream->set) < inst->abandoned_until_ms;
}

/* MCP does not acknowledge cancellation, so allow the call one more timeout period to stop. */
void upstream_call_mark_abandoned(const struct upstream_call *uc)
{
	struct instance *inst = uc->instance;
	const bool several = has_abandoned_calls(inst) && inst->abandoned_client != uc->client;

	inst->abandoned_client = several ? CLIENT_UNKNOWN : uc->client;
	inst->abandoned_until_ms =
	    upstream_set_now_ms(inst->upstream->set) + inst->upstream->timeout_ms;
}

static uint64_t find_only_active_client(const struct instance *inst)
{
	uint64_t client = CLIENT_UNKNOWN;
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &inst->calls) {
		const struct upstream_call *uc = CONTAINER_OF(pos, struct upstream_call, link);

		if (client != CLIENT_UNKNOWN && uc->client != client)
			return CLIENT_UNKNOWN;
		client = uc->client;
	}
	return has_abandoned_calls(inst) && inst->abandoned_client != client ? CLIENT_UNKNOWN
	                                                                     : client;
}

uint64_t instance_find_recipient(struct instance *inst, uint64_t origin)
{
	if (!inst->assigned) /* a spare instance, or state "shared" or "cluster" */
		return CLIENT_UNKNOWN;
	if (!inst->owner.is_principal)
		return CLIENT_OWNER;
	if (origin != 0) {
		const struct upstream_call *uc = instance_find_call(inst, origin);

		return uc == NULL ? CLIENT_UNKNOWN : uc->client;
	}
	/* The message could also come from background work of a finished call. That is acceptable
	 * among the clients of one user, but not among unrelated sessionless clients. */
	return inst->upstream->per_user ? find_only_active_client(inst) : CLIENT_UNKNOWN;
}
