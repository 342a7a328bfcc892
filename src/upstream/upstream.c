#include "upstream/upstream.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/principal.h"
#include "lib/http/io/pool.h"
#include "lib/os/subprocess_watchdog.h"
#include "mcp/client/client.h"
#include "upstream/auth/credentials.h"
#include "upstream/catalog.h"
#include "upstream/catalog/catalog.h"
#include "upstream/catalog/conflicts.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/keys.h"
#include "upstream/core/state.h"
#include "upstream/diagnostics/output_log.h"
#include "upstream/instance/assignment.h"
#include "upstream/instance/instance.h"
#include "upstream/instance/isolation.h"
#include "upstream/instance/remote_session.h"
#include "upstream/instance/schedule.h"
#include "upstream/instance/state.h"
#include "upstream/instance/subscriptions.h"
#include "upstream/package/package.h"
#include "upstream/packs.h"
#include "upstream/process/confinement.h"
#include "upstream/process/pool.h"
#include "upstream/provider.h"
#include "upstream/reload.h"
#include "upstream/stats.h"
#include "upstream/trial.h"

/* --- The set ---------------------------------------------------------------------------------- */

static struct upstream_set *upstream_set_new(const char *path,
                                             const struct upstream_set_options *options,
                                             const struct upstream_set_ops *ops)
{
	struct upstream_set *set = xcalloc(1, sizeof *set);

	set->options = *options;
	json_incref(options->sandbox.protected_paths);
	set->ops = *ops;
	queue_init(&set->upstreams);
	queue_init(&set->trials);
	queue_init(&set->awaiting_turn);
	set->file = upstream_file_new(set, path);
	set->reload = upstream_reload_new();
	set->conflicts = catalog_conflicts_new();
	set->processes = process_pool_new(set, &options->limits);
	set->confinement = confinement_new();
	set->output = output_log_new();
	set->packages = package_set_new();
	set->logins = json_object();
	return set;
}

/* Start the guard process and return the set in *ret if st is ST_OK. Frees the set on failure. */
static enum status finish_open(struct upstream_set *set, enum status st, struct upstream_set **ret,
                               char reason[UPSTREAM_REASON_MAX])
{
	if (st == ST_OK) {
		st = subprocess_watchdog_open(&set->guard);
		if (st != ST_OK)
			(void)snprintf(reason, UPSTREAM_REASON_MAX,
			               "cannot start the guard process: %s", strerror(errno));
	}
	if (st == ST_OK)
		*ret = set;
	else
		upstream_set_free(set);
	return st;
}

enum status upstream_set_open(const char *path, const struct upstream_set_options *options,
                              const struct upstream_set_ops *ops, struct upstream_set **ret,
                              char reason[UPSTREAM_REASON_MAX])
{
	struct upstream_set *set = upstream_set_new(path, options, ops);

	return finish_open(set, upstream_set_load(set, reason), ret, reason);
}

enum status upstream_set_open_unloaded(const char *path, const struct upstream_set_options *options,
                                       const struct upstream_set_ops *ops, const char *cause,
                                       struct upstream_set **ret, char reason[UPSTREAM_REASON_MAX])
{
	struct upstream_set *set = upstream_set_new(path, options, ops);

	upstream_set_mark_unloaded(set, cause);
	return finish_open(set, ST_OK, ret, reason);
}

void upstream_set_start(struct upstream_set *set, struct uv_loop_s *loop,
                        const struct upstream_set_ops *ops, struct catalog *catalog)
{
	set->loop = loop;
	set->ops = *ops;
	set->last_tick_ms = set->file->skipped_ms = upstream_set_now_ms(set);
	set->catalog = catalog;
}

void upstream_set_tick(struct upstream_set *set)
{
	const int64_t now_ms = upstream_set_now_ms(set);

	set->last_tick_ms = now_ms;
	if (set->ops.is_serving != NULL && set->ops.is_serving(set->ops.arg))
		set->serving_ms = now_ms;
	schedule_grant_turns(set);
	upstream_set_retry_files(set);
	upstream_set_rotate_credentials(set);
	upstream_set_apply_logins(set);
	QUEUE_EACH (struct upstream, up, &set->upstreams, link) {
		if (up->placed_here)
			subprocess_watchdog_heartbeat(set->guard);
		upstream_tick(up, now_ms);
	}
	upstream_trials_tick(set, now_ms);
	process_pool_tick(set->processes);
	package_set_tick(set, now_ms);
	confinement_tick(set, now_ms);
	QUEUE_EACH (struct upstream, upstream, &set->upstreams, link) {
		if (upstream_report_catalog(upstream, now_ms))
			catalog_conflicts_invalidate(set->conflicts);
	}
	catalog_conflicts_tick(set, now_ms);
}

/* Ending an instance's calls can reorder instances, so the search then starts again. */
static void stop_blocked_instances(struct upstream *up)
{
	struct queue *pos = up->instances.next;

	while (pos != &up->instances) {
		struct instance *inst = CONTAINER_OF(pos, struct instance, link);

		pos = pos->next;
		if (inst->state != INSTANCE_STOPPED && instance_is_blocked(inst)) {
			instance_interrupt(inst, INSTANCE_BLOCKED_REASON);
			pos = up->instances.next;
		}
	}
}

void upstream_set_stop_blocked(struct upstream_set *set)
{
	for (struct queue *pos = set->upstreams.next; pos != &set->upstreams; pos = pos->next)
		stop_blocked_instances(CONTAINER_OF(pos, struct upstream, link));
}

void upstream_set_close(struct upstream_set *set)
{
	QUEUE_EACH (struct upstream, up, &set->upstreams, link) {
		upstream_free_instances(up);
		credentials_cancel_request(up->config->credentials);
	}
	upstream_trials_close(set);
	package_set_close(set);
	pack_store_close(set->packs);
	confinement_close(set->confinement);
	process_pool_close(set->processes);
	http_pool_close(set->http);
	set->http = NULL;
}

void upstream_set_free(struct upstream_set *set)
{
	struct upstream *front;

	if (set == NULL)
		return;
	while ((front = QUEUE_FIRST(struct upstream, &set->upstreams, link)) != NULL)
		upstream_free(front);
	upstream_trials_free(set);
	upstream_file_free(set->file);
	upstream_reload_free(set->reload);
	catalog_conflicts_free(set->conflicts);
	process_pool_free(set->processes);
	package_set_free(set->packages);
	pack_store_free(set->packs);
	confinement_free(set->confinement);
	output_log_free(set->output);
	subprocess_watchdog_close(set->guard);
	json_decref(set->logins);
	json_decref(set->user_names);
	json_decref(set->options.sandbox.protected_paths);
	free(set);
}

void upstream_set_redact(const struct upstream_set *set, char *text, size_t cap)
{
	QUEUE_EACH (struct upstream, upstream, &set->upstreams, link)
		upstream_redact(upstream->config, text, cap);
}

void upstream_set_find_output(const struct upstream_set *set, const json_t *filter,
                              const char *node, struct buf *b)
{
	output_log_find(set->output, filter, node, b);
}

void upstream_set_request_update(struct upstream_set *set, const char *name, uint64_t ticket)
{
	package_set_request_update(set, name, ticket);
}

size_t upstream_set_get_stats(struct upstream_set *set, struct upstream_stats ret[UPSTREAMS_MAX])
{
	const char *name;
	json_t *skip;
	size_t n = 0;

	QUEUE_EACH (struct upstream, up, &set->upstreams, link) {
		if (n < UPSTREAMS_MAX && !up->removed)
			upstream_get_stats(up, &ret[n++]);
	}
	json_object_foreach (set->file->skipped, name, skip) {
		if (n < UPSTREAMS_MAX && skipped_status(skip) != ST_REFUSED)
			upstream_get_skipped_stats(set, name, skip, &ret[n++]);
	}
	return n;
}

/* --- One upstream ----------------------------------------------------------------------------- */

enum upstream_sessions upstream_set_requires_sessions(const struct upstream_set *set,
                                                      const char *name,
                                                      char ret_reason[UPSTREAM_REASON_MAX])
{
	const struct upstream *up =
	    (const struct upstream *)upstream_set_find(set, name, strlen(name));
	const bool unreached =
	    up != NULL && up->config->url != NULL && upstream_lists_count(upstream_lists(up)) == 0;

	if (up == NULL || !upstream_requires_session(up))
		return UPSTREAM_SESSIONS_OPTIONAL;
	/* Its handshake, or another node, may yet show that the upstream is sessionless. */
	if (unreached && (!upstream_lists_are_synced(up) || upstream_is_starting(up)))
		return UPSTREAM_SESSIONS_UNDECIDED;
	(void)snprintf(
	    ret_reason, UPSTREAM_REASON_MAX,
	    "Unsupported protocol version: upstream \"%.64s\" %s state per session. "
	    "Reconnect with protocol version 2025-11-25 or earlier. To serve sessionless "
	    "clients, set the upstream's \"state\" (or --state) to \"user\" (one "
	    "user's clients share an instance; needs API keys or OAuth on a cluster), "
	    "\"shared\" (all clients of a node share one) or \"cluster\" (all "
	    "clients share one). Or give them an endpoint without this upstream: a tool set, or "
	    "/mcp/NAME of another upstream.",
	    up->config->name, unreached ? "has not responded yet and may keep" : "keeps");
	return UPSTREAM_SESSIONS_REQUIRED;
}

void upstream_subscribe(struct provider *provider, const struct affinity_key *key,
                        const char *principal, const char *uri, bool subscribe)
{
	struct upstream *up = (struct upstream *)provider;
	char reason[UPSTREAM_REASON_MAX];
	struct instance *inst;

	if (up->removed || !upstream_allows(up->config, CATALOG_RESOURCE, uri))
		return;
	/* Like their calls; see upstream_start_instance(). */
	if (up->config->scope == UPSTREAM_SCOPE_USER && !up->set->options.local &&
	    !principal_is_user(principal, strlen(principal)))
		return;
	inst = upstream_assign_instance(up, key);
	if (inst == NULL)
		return;
	instance_set_principal(inst, principal);
	/* Only a call identifies whose credentials to use. Until then, the subscription is
	 * recorded. */
	if (up->config->user_templates == NULL)
		inst = upstream_start_instance(
		    up, key, &(struct call_context){.caller.principal = NULL}, NULL, reason);
	/* If it cannot start now, as during a backoff, it subscribes when it does. */
	if (inst == NULL && !(key->is_principal && upstream_requires_session(up)))
		inst = upstream_assign_instance(up, key);
	/* Never unsubscribe a shared instance, since other clients may still be subscribed. */
	if (inst == NULL ||
	    (!subscribe && (upstream_config_is_shared(up->config) || key->is_principal)))
		return;
	instance_set_subscription(inst, principal, uri, subscribe);
	if (instance_is_ready(inst))
		instance_process_events(inst);
}

json_t *upstream_subscriptions(struct provider *provider, const struct affinity_key *key,
                               const char *principal)
{
	const struct instance *inst = upstream_find_instance((struct upstream *)provider, key);

	return inst == NULL ? NULL : json_object_get(inst->subscribers, principal);
}

void upstream_roots_changed(struct provider *provider, const struct affinity_key *key)
{
	struct instance *inst = upstream_find_instance((struct upstream *)provider, key);

	if (inst == NULL || inst->role != INSTANCE_ASSIGNED || !instance_is_running(inst))
		return;
	mcp_client_roots_changed(inst->client);
	schedule_wake(inst);
}

bool upstream_is_remote(const struct provider *provider)
{
	return provider_is_upstream(provider) &&
	       ((const struct upstream *)provider)->config->url != NULL;
}

void upstream_end_session(struct provider *provider, const struct affinity_key *key)
{
	struct instance *inst = provider_is_upstream(provider)
	                            ? upstream_find_instance((struct upstream *)provider, key)
	                            : NULL;

	if (inst == NULL)
		return;
	schedule_wake(inst);
	remote_session_end(inst);
}

void upstream_end_recorded_session(struct provider *provider, const json_t *record)
{
	remote_session_end_recorded((struct upstream *)provider, record);
}

void upstream_record_stored(struct provider *provider, const struct affinity_key *key,
                            const json_t *record, enum status st)
{
	struct instance *inst = upstream_find_instance((struct upstream *)provider, key);

	if (inst != NULL && remote_session_on_stored(inst, record, st))
		instance_process_events(inst);
}

/* The process of a shared upstream is left alone: it serves calls, and may be the last that can. */
void upstream_recheck(struct provider *provider)
{
	enum { RECHECK_INTERVAL_MS = 60000 };
	struct upstream *up = (struct upstream *)provider;
	const int64_t now_ms = upstream_set_now_ms(up->set);

	if (!up->has_listed || up->backoff.failures > 0 ||
	    (up->rechecked_ms != 0 && now_ms - up->rechecked_ms < RECHECK_INTERVAL_MS))
		return;
	up->rechecked_ms = now_ms;
	if (!upstream_config_is_shared(up->config))
		up->needs_probe = true;
	else if (up->config->url != NULL)
		up->refreshed_ms = now_ms - UPSTREAM_REFRESH_MS;
}

/* Only the owner of a cluster-wide upstream may retry it, so an earlier failure expires with its
 * backoff delay. That includes a new owner, which would otherwise hand the instance on before its
 * own attempt had finished. */
static bool is_failing_to_start(const struct upstream *up)
{
	if (upstream_refusal(up) != NULL)
		return true;
	if (up->backoff.failures == 0)
		return false;
	return up->config->scope != UPSTREAM_SCOPE_CLUSTER ||
	       upstream_set_now_ms(up->set) < up->backoff.retry_at_ms ||
	       (up->placed_here && up->backoff.failed_at_ms >= up->placed_at_ms);
}

enum upstream_capacity upstream_get_capacity(const struct provider *provider)
{
	const struct upstream *up = (const struct upstream *)provider;
	enum upstream_capacity room;

	if (!provider_is_upstream(provider))
		return UPSTREAM_HAS_ROOM;
	if (up->removed)
		return UPSTREAM_START_FAILING;
	if (is_failing_to_start(up))
		return up->has_started || up->config->scope == UPSTREAM_SCOPE_CLUSTER
		           ? UPSTREAM_START_FAILING
		           : UPSTREAM_NEVER_STARTED;
	if (upstream_first_start_is_overdue(up) && !up->config->needs_login)
		return UPSTREAM_NEVER_STARTED;
	if (provider->affinity == NULL)
		return UPSTREAM_HAS_ROOM;
	room = up->config->url != NULL ? UPSTREAM_HAS_ROOM : process_pool_capacity(up);
	return up->backoff.failures > 0 && room != UPSTREAM_NO_ROOM ? UPSTREAM_FAILED_EARLIER
	                                                            : room;
}
