#include "upstream/provider.h"

#include <stdio.h>
#include <stdlib.h>

#include "lib/base/alloc.h"
#include "lib/os/subprocess.h"
#include "mcp/catalog.h"
#include "upstream/catalog/catalog.h"
#include "upstream/catalog/mismatches.h"
#include "upstream/config/config.h"
#include "upstream/core/state.h"
#include "upstream/diagnostics/health.h"
#include "upstream/diagnostics/output.h"
#include "upstream/instance/assignment.h"
#include "upstream/instance/calls.h"
#include "upstream/instance/companion.h"
#include "upstream/instance/credential.h"
#include "upstream/instance/handover.h"
#include "upstream/instance/instance.h"
#include "upstream/instance/login.h"
#include "upstream/instance/state.h"
#include "upstream/instance/state_loss.h"
#include "upstream/instance/throttle.h"
#include "upstream/package/package.h"
#include "upstream/process/pool.h"
#include "upstream/provider/result.h"
#include "upstream/transport/stdio.h"

/* Stop the cluster-wide instance immediately, because two instances must never write the same files
 * concurrently. */
static void detach_cluster_wide(struct upstream *up)
{
	struct instance *front = QUEUE_FIRST(struct instance, &up->instances, link);
	struct instance *inst = front == NULL ? NULL : front;

	up->placed_here = false;
	if (inst == NULL)
		return;
	if (up->config->url == NULL && inst->transport != NULL)
		up->exiting_pid = transport_stdio_pid(inst->transport);
	instance_interrupt(inst, "upstream was stopped because this node paused or lost contact "
	                         "with the cluster");
}

static bool is_exiting(struct provider *provider)
{
	struct upstream *up = (struct upstream *)provider;

	if (up->exiting_pid > 0 && !subprocess_exists(up->exiting_pid))
		up->exiting_pid = 0;
	return up->exiting_pid > 0;
}

/* Called when this node is no longer the owner for key. upstream_set_tick() frees a busy instance
 * once its calls have finished or been canceled by a takeover. */
static void upstream_detach(struct provider *provider, const struct affinity_key *key)
{
	struct upstream *up = (struct upstream *)provider;
	struct instance *inst;

	credential_relocate(up, key);
	inst = upstream_find_instance(up, key);
	if (up->config->scope == UPSTREAM_SCOPE_CLUSTER)
		detach_cluster_wide(up);
	if (inst == NULL || inst->role != INSTANCE_ASSIGNED)
		return;
	instance_detach(inst);
	if (instance_is_idle(inst))
		instance_end(inst);
}

/* Called when this node becomes the owner for key. An instance of an earlier placement has been
 * detached, and may still be finishing its calls next to the new one. */
static void upstream_attach(struct provider *provider, const struct affinity_key *key,
                            bool state_lost)
{
	struct upstream *up = (struct upstream *)provider;
	struct instance *inst =
	    up->config->scope == UPSTREAM_SCOPE_CLUSTER ? NULL : upstream_assign_instance(up, key);

	if (inst != NULL)
		inst->file_loss =
		    state_lost && up->config->sandbox != NULL ? FILES_MAY_BE_ABSENT : FILES_KEPT;
	if (up->config->scope == UPSTREAM_SCOPE_CLUSTER) {
		if (state_lost && up->config->sandbox != NULL)
			state_loss_record_move(up);
		up->home_notes = (struct home_notes){0};
		up->placed_here = true;
		up->placed_at_ms = upstream_set_now_ms(up->set);
	}
	/* Without capacity, the call itself reports the error. A record knows what was lost. */
	if (inst != NULL && inst->remote.record == NULL)
		inst->state_lost = state_lost && (up->config->url == NULL || !up->stateless_http);
}

static void confirm_connection(struct upstream *up, struct call *call)
{
	static const char text[] = "Your account is connected. Use the server's other tools; if "
	                           "they are not listed, reconnect or restart your client.";

	upstream_start_lister(up, &call->affinity_key, call->context.caller.identity.user);
	if (login_lists_only_connect(up))
		login_send_link(up, call, EFFECT_UNSTATED,
		                "your account is connected, and the tools should appear in a "
		                "moment. If they do not, connect it again",
		                NULL);
	else
		provider_result_send(call, text_view(text), NULL);
}

static bool is_for_companion(const struct upstream *up, const struct call *call)
{
	return call->session == 0 && companion_serves_calls(up);
}

/* Return whether it is the upstream's fault that the call's instance cannot be started. */
static bool is_down_for(struct upstream *up, const struct call *call)
{
	const struct instance *own = upstream_find_instance(up, &call->affinity_key);

	if (!is_for_companion(up, call))
		return own != NULL && instance_is_down(own);
	QUEUE_EACH (const struct instance, inst, &up->instances, link) {
		if (inst->role == INSTANCE_COMPANION && instance_is_down(inst))
			return true;
	}
	return false;
}

static void start_with_credential(struct upstream *up, struct call *call, const char *credential)
{
	char reason[UPSTREAM_REASON_MAX];
	char text[UPSTREAM_REASON_MAX];
	struct instance *inst;
	INPUT_SCOPE(call_context_source(&call->context, call->method));

	if (login_is_connect_call(up, call)) {
		confirm_connection(up, call);
		return;
	}
	inst = is_for_companion(up, call)
	           ? upstream_start_companion(up, reason)
	           : upstream_start_instance(up, &call->affinity_key, &call->context, credential,
	                                     reason);
	if (inst != NULL) {
		instance_start_call(inst, call);
		return;
	}
	if (call_reroute(call, REROUTE_CANNOT_START))
		return;
	if (is_down_for(up, call))
		upstream_count_failure(up, call, reason);
	(void)snprintf(text, sizeof text, "%.64s: %.900s", up->config->name, reason);
	provider_result_refuse(call, text, NULL);
}

static void upstream_start_call(struct provider *provider, struct call *call)
{
	credential_await((struct upstream *)provider, call, start_with_credential);
}

static void upstream_cancel_call(struct provider *provider, struct call *call)
{
	if (!credential_cancel((struct upstream *)provider, call))
		instance_cancel_call(call);
}

static int64_t upstream_timeout_ms(const struct catalog_entry *entry)
{
	return ((const struct upstream *)entry->provider)->config->timeout_ms;
}

static bool is_warm(struct provider *provider, const struct affinity_key *key)
{
	const struct instance *inst = upstream_find_instance((struct upstream *)provider, key);

	return inst != NULL && inst->role == INSTANCE_ASSIGNED && instance_is_ready(inst);
}

static bool is_pristine(struct provider *provider, const struct affinity_key *key)
{
	const struct instance *inst = upstream_find_instance((struct upstream *)provider, key);

	return inst != NULL && inst->role == INSTANCE_ASSIGNED && !inst->has_state &&
	       !inst->state_lost && queue_empty(&inst->calls);
}

static bool is_active(struct provider *provider, const struct affinity_key *key)
{
	struct upstream *up = (struct upstream *)provider;
	const struct instance *inst = upstream_find_instance(up, key);

	return inst != NULL &&
	       (!queue_empty(&inst->calls) || credential_is_awaited(up, key) ||
	        (up->config->scope == UPSTREAM_SCOPE_CLUSTER && instance_is_running(inst)));
}

static void resume_call(struct provider *provider, struct call *call)
{
	const struct upstream_call *pending = call->provider_data;

	(void)provider;
	if (pending != NULL)
		throttle_review(pending->instance);
}

bool provider_is_upstream(const struct provider *provider)
{
	return provider->start == upstream_start_call;
}

uint32_t provider_calls_per_minute(const struct provider *provider, const char **ret_name)
{
	const struct upstream *up = (const struct upstream *)provider;

	if (!provider_is_upstream(provider))
		return 0;
	*ret_name = up->config->name;
	return up->config->calls_per_minute;
}

enum upstream_handover upstream_get_handover(struct provider *provider,
                                             const struct affinity_key *key)
{
	const struct instance *inst = NULL;

	if (provider_is_upstream(provider))
		inst = upstream_find_instance((struct upstream *)provider, key);
	if (inst == NULL || !handover_is_needed(inst))
		return HANDOVER_OPTIONAL;
	return handover_would_miss_ping(inst) ? HANDOVER_AFTER_PING : HANDOVER_DUE;
}

bool upstream_has_sent_call(const struct call *call)
{
	const struct upstream_call *pending = call->provider_data;

	return pending != NULL && !pending->not_executed && instance_is_ready(pending->instance);
}

struct upstream *upstream_new(struct upstream_set *set, struct upstream_config *config)
{
	struct upstream *up = xcalloc(1, sizeof *up);

	queue_remove(&config->link);
	config->file = set->file;
	queue_init(&up->link);
	queue_init(&up->instances);
	queue_init(&up->credential_waits);
	queue_init(&up->awake);
	queue_init(&up->dozing);
	queue_init(&up->sleeping);
	queue_init(&up->awaiting_turn);
	queue_init(&up->turn_link);
	for (size_t i = 0; i < UPSTREAM_OWNER_BUCKETS; i++)
		queue_init(&up->by_owner[i]);
	queue_init(&up->unassigned);
	up->set = set;
	up->config = config;
	up->affinity =
	    (struct provider_affinity){.name = config->name,
	                               .cluster_wide = config->scope == UPSTREAM_SCOPE_CLUSTER,
	                               .attach = upstream_attach,
	                               .detach = upstream_detach,
	                               .is_warm = is_warm,
	                               .per_user = config->scope == UPSTREAM_SCOPE_USER,
	                               .is_pristine = is_pristine,
	                               .is_exiting = is_exiting,
	                               .is_active = is_active};
	up->provider = (struct provider){
	    .start = upstream_start_call,
	    .cancel = upstream_cancel_call,
	    .timeout_ms = upstream_timeout_ms,
	    .resume = resume_call,
	    .affinity = config->scope == UPSTREAM_SCOPE_NODE ? NULL : &up->affinity};
	up->catalog = upstream_catalog_new(config->name);
	up->account = pool_account_new();
	up->health = health_tracker_new();
	up->output = output_history_new();
	up->package = package_new(up);
	return up;
}

void upstream_free(struct upstream *up)
{
	queue_remove(&up->link);
	upstream_config_free(up->config);
	upstream_catalog_free(up->catalog);
	mismatches_clear(up);
	json_decref(up->move_reminders);
	json_decref(up->logged_hints);
	json_decref(up->refreshed_users);
	free(up->account);
	health_tracker_free(up->health);
	free(up->output);
	package_free(up->package);
	free(up);
}
