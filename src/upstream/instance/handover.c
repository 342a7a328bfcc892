/* Some servers send pings on the session's GET stream, and end the session if one goes
 * unanswered. In a drain or planned restart, a node therefore waits up to about five seconds for
 * the next ping, and moves an idle session right after it. The new owner opens the stream again
 * without waiting for a call, for up to 50 such sessions per second. It opens the streams of
 * other sessions when it has time to spare, at most 10 per second.
 *
 * After a crash or partition, nobody listens until the session's next call. That also holds
 * after a planned restart if the upstream uses per-user values or logins, if it fails just then,
 * or if the identity provider gives the user more than 100 groups and scopes. */
#include "upstream/instance/handover.h"

#include <string.h>

#include "lib/base/json_text.h"
#include "lib/base/principal.h"
#include "lib/base/text.h"
#include "upstream/config/config.h"
#include "upstream/instance/state.h"
#include "upstream/transport/http.h"

/* Playwright pings every three seconds. A rarer ping is unlikely to fall into a move. */
enum {
	QUIET_AFTER_PING_MS = 500,
	PING_WAIT_MS = 5000,
};

enum { RECORDED_NAMES_MAX = 100 }; /* groups and scopes, of which each session has a copy */

void handover_on_message(struct instance *inst, const json_t *message)
{
	const char *method = json_opt_str(message, "method");

	if (inst->remote.session == NULL || method == NULL || strcmp(method, "ping") != 0)
		return;
	inst->remote.is_pinged = true;
	inst->remote.ping_due_ms = upstream_set_now_ms(inst->upstream->set) + QUIET_AFTER_PING_MS;
}

bool handover_is_needed(const struct instance *inst)
{
	const struct upstream *up = inst->upstream;

	if (inst->remote.session == NULL || up->config->user_templates != NULL ||
	    up->config->needs_login)
		return false;
	return inst->remote.is_pinged || up->offers_streams;
}

/* The access of other clients follows from the principal alone. */
static bool needs_identity(const char *principal)
{
	return principal != NULL && principal_is_user(principal, strlen(principal)) &&
	       !text_starts_with(principal, "user:");
}

json_t *handover_get_identity(const struct instance *inst)
{
	const size_t n_names = json_array_size(json_object_get(inst->identity, "groups")) +
	                       json_array_size(json_object_get(inst->identity, "scopes"));

	if (!handover_is_needed(inst) || !needs_identity(inst->principal))
		return NULL;
	return n_names <= RECORDED_NAMES_MAX ? inst->identity : NULL;
}

bool handover_would_miss_ping(const struct instance *inst)
{
	const struct mcp_http *http = transport_http_state(inst->transport);
	const int64_t waited_ms =
	    upstream_set_now_ms(inst->upstream->set) - inst->remote.ping_due_ms;

	if (http == NULL || !inst->remote.is_pinged || waited_ms >= PING_WAIT_MS)
		return false;
	return waited_ms >= 0 || mcp_http_get_backlog(http).awaited;
}

static bool take_turn_to_resume(struct instance *inst)
{
	if (inst->remote.is_pinged)
		return schedule_take_turn(inst, CHORE_RESUME);
	return schedule_take_spare_turn(inst->upstream->set, CHORE_RESUME);
}

const char *handover_tick(struct instance *inst)
{
	const struct mcp_http *http = transport_http_state(inst->transport);
	struct upstream *up = inst->upstream;
	const char *principal;

	if (http != NULL && !up->offers_streams)
		up->offers_streams = mcp_http_get_backlog(http).had_stream;
	if (!inst->remote.is_unattended || up->removed || up->set->held)
		return NULL;
	if (!handover_is_needed(inst) || !take_turn_to_resume(inst))
		return NULL;
	inst->remote.is_unattended = false;
	principal = json_opt_str(inst->remote.record, "client");
	if (needs_identity(principal) && inst->identity == NULL)
		return NULL; /* nothing would stop it after a loss of access */
	return remote_session_is_current(inst) ? principal : NULL;
}
