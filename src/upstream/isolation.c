/* Client isolation: which clients may use an upstream, and which client receives a request or log
 * message from an instance that serves several. See "Client isolation" in doc/gateway.md. */
#include <stdio.h>

#include "upstream/internal.h"
#include "upstream/transport.h"

static bool has_session_state(const struct server *s)
{
	return !s->shared && !s->per_user;
}

bool server_requires_session(const struct server *s)
{
	return has_session_state(s) && (s->url == NULL || !s->sessionless);
}

bool servers_require_sessions(const struct servers *all, char ret_why[SERVERS_WHY_MAX])
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &all->servers) {
		const struct server *s = CONTAINER_OF(pos, struct server, link);
		const bool unreached = s->url != NULL && s->told == NULL;

		/* Other nodes may know that the upstream is sessionless. Until that lookup ends,
		 * servers_are_known() is false and requests get a 503 instead. */
		if (s->gone || !server_requires_session(s) || (unreached && !s->asked))
			continue;
		(void)snprintf(
		    ret_why, SERVERS_WHY_MAX,
		    "Unsupported protocol version: upstream \"%.64s\" %s state per session. "
		    "Use protocol version 2025-11-25 or earlier. To serve sessionless "
		    "clients, set the upstream's \"state\" (or --state) to \"user\" (one "
		    "user's clients share an instance; erlmcp serve and stdio only), "
		    "\"shared\" (all clients of a node share one) or \"cluster\" (all "
		    "clients share one).",
		    s->name, unreached ? "has not responded yet and may keep" : "keeps");
		return true;
	}
	return false;
}

bool instance_would_share_session(const struct instance *r)
{
	return has_session_state(r->server) && r->owner.is_principal && instance_runs(r) &&
	       transport_remembers(r->transport);
}

uint64_t instance_identify_client(struct instance *r, const struct call *c)
{
	if (!r->server->shared && !c->owner.is_principal)
		return CLIENT_OWNER;
	/* Nothing links two sessionless calls, so each counts as a separate client. */
	return c->session != 0 ? c->session : CLIENT_OWNER + ++r->sessionless_calls;
}

static bool has_abandoned_calls(const struct instance *r)
{
	return servers_now_ms(r->server->all) < r->abandoned_until_ms;
}

/* MCP does not acknowledge cancellation, so allow the call one more timeout period to stop. */
void work_mark_abandoned(const struct work *w)
{
	struct instance *r = w->instance;
	const bool several = has_abandoned_calls(r) && r->abandoned_client != w->client;

	r->abandoned_client = several ? CLIENT_UNKNOWN : w->client;
	r->abandoned_until_ms = servers_now_ms(r->server->all) + r->server->time_ms;
}

static uint64_t find_only_active_client(const struct instance *r)
{
	uint64_t client = CLIENT_UNKNOWN;
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &r->works) {
		const struct work *w = CONTAINER_OF(pos, struct work, link);

		if (client != CLIENT_UNKNOWN && w->client != client)
			return CLIENT_UNKNOWN;
		client = w->client;
	}
	return has_abandoned_calls(r) && r->abandoned_client != client ? CLIENT_UNKNOWN : client;
}

uint64_t instance_find_recipient(struct instance *r, uint64_t origin)
{
	if (!r->taken) /* a spare instance, or state "shared" or "cluster" */
		return CLIENT_UNKNOWN;
	if (!r->owner.is_principal)
		return CLIENT_OWNER;
	if (origin != 0) {
		const struct work *w = instance_find_work(r, origin);

		return w == NULL ? CLIENT_UNKNOWN : w->client;
	}
	/* The message could also come from background work of a finished call. That is acceptable
	 * among the clients of one user, but not among unrelated sessionless clients. */
	return r->server->per_user ? find_only_active_client(r) : CLIENT_UNKNOWN;
}
