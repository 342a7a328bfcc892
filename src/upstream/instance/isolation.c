/* An upstream's input request does not identify the call that caused it, so it is relayed on any
 * call of that client that was sent earlier. One that cannot be attributed to a single client is
 * rejected. Serializing calls instead would let one unanswered prompt block all clients.
 *
 * When erlmcp attributes an input request of a user instance, it does not count calls that
 * already wait for input. */
#include "upstream/instance/isolation.h"

#include <string.h>

#include "lib/base/json_text.h"
#include "upstream/catalog/catalog.h"
#include "upstream/config/config.h"
#include "upstream/core/state.h"
#include "upstream/instance/state.h"
#include "upstream/transport/http.h"
#include "upstream/transport/transport.h"

static bool has_session_state(const struct upstream *up)
{
	return up->config->scope == UPSTREAM_SCOPE_SESSION;
}

bool upstream_requires_session(const struct upstream *up)
{
	return has_session_state(up) &&
	       (up->config->url == NULL || (!up->stateless_http && !upstream_is_dual(up)));
}

bool instance_must_skip_initialize(const struct instance *inst)
{
	const struct upstream *up = inst->upstream;

	return has_session_state(up) && inst->role == INSTANCE_ASSIGNED &&
	       inst->owner.is_principal && up->config->url != NULL && !up->stateless_http &&
	       upstream_is_dual(up);
}

/* An instance without a client finds out for the others, which ask only if it can succeed. */
enum mcp_probe instance_choose_probe(const struct instance *inst)
{
	const struct upstream *up = inst->upstream;
	const struct mcp_http *http = transport_http_state(inst->transport);

	if (has_session_state(up) && (inst->role == INSTANCE_ASSIGNED || http == NULL))
		return MCP_PROBE_NEVER;
	if (inst->role == INSTANCE_ASSIGNED && !upstream_is_dual(up) &&
	    upstream_handshake(&up->provider) != NULL)
		return MCP_PROBE_NEVER;
	if (http == NULL)
		return up->discover_is_fatal ? MCP_PROBE_NEVER : MCP_PROBE_STDIO;
	/* HTTP+SSE has no session ID, and no requests outside its session. */
	return mcp_http_get_session(http).id != NULL ? MCP_PROBE_HTTP : MCP_PROBE_NEVER;
}

bool instance_would_share_session(const struct instance *inst, const struct affinity_key *owner)
{
	return has_session_state(inst->upstream) && owner->is_principal &&
	       !instance_is_lister(inst) && instance_is_running(inst) &&
	       transport_has_state(inst->transport);
}

uint64_t instance_identify_client(struct instance *inst, const struct call *call)
{
	if (!upstream_config_is_shared(inst->upstream->config) && !call->affinity_key.is_principal)
		return CLIENT_OWNER;
	/* Nothing links two sessionless calls, so each counts as a separate client. */
	return call->session != 0 ? call->session : CLIENT_OWNER + ++inst->sessionless_calls;
}

static bool has_abandoned_calls(const struct instance *inst)
{
	return upstream_set_now_ms(inst->upstream->set) < inst->abandoned_until_ms;
}

/* MCP does not acknowledge cancellation, so allow the call one more timeout period to stop. */
void upstream_call_mark_still_running(const struct upstream_call *pending)
{
	struct instance *inst = pending->instance;
	const bool several = has_abandoned_calls(inst) && inst->abandoned_client != pending->client;

	inst->abandoned_client = several ? CLIENT_UNKNOWN : pending->client;
	inst->abandoned_until_ms =
	    upstream_set_now_ms(inst->upstream->set) + inst->upstream->config->timeout_ms;
}

enum message_kind { MESSAGE_LOG, MESSAGE_ROOTS, MESSAGE_PROMPT };

/* Servers also list roots in the background, so a call may go on while it carries such a request,
 * which a client answers at once. */
bool upstream_call_stands_at_input(const struct upstream_call *pending)
{
	enum { ROOTS_ANSWER_MS = 2000 };
	const int64_t now_ms = upstream_set_now_ms(pending->instance->upstream->set);

	if (pending->input_id == 0)
		return pending->call->input_withdrawn;
	return !pending->input_is_roots || now_ms - pending->wait.active_ms >= ROOTS_ANSWER_MS;
}

static bool may_have_caused(const struct upstream_call *pending, enum message_kind kind)
{
	if (kind == MESSAGE_ROOTS && pending->input_id != 0)
		return false;
	return kind == MESSAGE_LOG || !upstream_call_stands_at_input(pending);
}

static uint64_t find_only_active_client(const struct instance *inst, enum message_kind kind)
{
	uint64_t client = CLIENT_UNKNOWN;

	QUEUE_EACH (const struct upstream_call, pending, &inst->calls, link) {
		if (!may_have_caused(pending, kind))
			continue;
		if (client != CLIENT_UNKNOWN && pending->client != client)
			return CLIENT_UNKNOWN;
		client = pending->client;
	}
	return has_abandoned_calls(inst) && inst->abandoned_client != client ? CLIENT_UNKNOWN
	                                                                     : client;
}

uint64_t instance_find_recipient(struct instance *inst, uint64_t origin)
{
	if (inst->role != INSTANCE_ASSIGNED) /* a spare instance, or state "shared" or "cluster" */
		return CLIENT_UNKNOWN;
	if (!inst->owner.is_principal)
		return CLIENT_OWNER;
	if (origin != 0) {
		const struct upstream_call *pending = instance_find_call(inst, origin);

		return pending == NULL ? CLIENT_UNKNOWN : pending->client;
	}
	/* The message could also come from background work of a finished call. That is acceptable
	 * among the clients of one user, but not among unrelated sessionless clients. */
	return inst->upstream->config->scope == UPSTREAM_SCOPE_USER
	           ? find_only_active_client(inst, MESSAGE_LOG)
	           : CLIENT_UNKNOWN;
}

uint64_t instance_find_respondent(struct instance *inst, uint64_t origin, bool is_roots)
{
	const struct upstream_call *pending =
	    upstream_config_is_shared(inst->upstream->config) && origin != 0
	        ? instance_find_call(inst, origin)
	        : NULL;
	const uint64_t client =
	    pending != NULL ? pending->client : instance_find_recipient(inst, origin);

	if (client != CLIENT_UNKNOWN || origin != 0 || inst->role != INSTANCE_ASSIGNED ||
	    inst->upstream->config->scope != UPSTREAM_SCOPE_USER)
		return client;
	return find_only_active_client(inst, is_roots ? MESSAGE_ROOTS : MESSAGE_PROMPT);
}

/* Return id as a borrowed key, or NULL if a C string cannot represent it. */
static const char *elicitation_key(const json_t *id)
{
	const char *text = json_string_value(id);

	return text != NULL && strlen(text) == json_string_length(id) ? text : NULL;
}

void upstream_call_note_elicitation(const struct upstream_call *pending, const json_t *params)
{
	enum { ELICITATIONS_MAX = 64, ID_MAX = 256 };
	json_t *known = pending->instance->elicitations;
	json_auto_t *id = payload_member(params, "elicitationId");
	const char *key = elicitation_key(id);

	if (key != NULL && strlen(key) <= ID_MAX && pending->call->session != 0) {
		(void)json_object_set_new(known, key,
		                          json_integer((json_int_t)pending->call->session));
		if (json_object_size(known) > ELICITATIONS_MAX)
			(void)json_object_del(known, json_object_iter_key(json_object_iter(known)));
	}
}

/* Among several clients, only the end of a URL elicitation has a known recipient. */
bool instance_find_notified_session(struct instance *inst, const json_t *notification,
                                    struct affinity_key *ret)
{
	const char *method = json_opt_str(notification, "method");
	json_int_t session = 0;
	json_auto_t *id = NULL;

	if (inst->role == INSTANCE_ASSIGNED && !inst->owner.is_principal) {
		*ret = inst->owner;
		return true;
	}
	if (method == NULL || strcmp(method, "notifications/elicitation/complete") != 0)
		return false;
	id = payload_expand(
	    json_object_get(json_object_get(notification, "params"), "elicitationId"), 0);
	if (elicitation_key(id) != NULL)
		session = json_get_int(inst->elicitations, elicitation_key(id));
	*ret = (struct affinity_key){.is_principal = false};
	memcpy(ret->id, &session, sizeof session);
	return session != 0;
}
