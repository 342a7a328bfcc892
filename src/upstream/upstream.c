/* Upstream discovery, and assignment of upstream instances to clients. */
#include "upstream/upstream.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "identity/user.h"
#include "mcp/client/client.h"
#include "os/file_watch.h"
#include "os/subprocess_watchdog.h"
#include "provider/result.h"
#include "upstream/catalog.h"
#include "upstream/config_status.h"
#include "upstream/confinement.h"
#include "upstream/credentials.h"
#include "upstream/http_pool.h"
#include "upstream/internal.h"
#include "upstream/output.h"
#include "upstream/output_log.h"
#include "upstream/secrets.h"
#include "upstream/transport.h"
#include "upstream/user_values.h"

void upstream_log(const struct upstream *up, enum upstream_log_level level, const char *fmt, ...)
{
	char text[2 * UPSTREAM_REASON_MAX];
	const size_t len = (size_t)snprintf(text, sizeof text, "%.64s: ", up->name);
	va_list args;

	va_start(args, fmt);
	(void)vsnprintf(text + len, sizeof text - len, fmt, args);
	va_end(args);
	secrets_redact(up, text + len, sizeof text - len);
	up->set->ops.log(up->set->ops.arg, level, text);
}

/* --- Instance assignment --------------------------------------------------------------------- */

static void instance_free(struct instance *inst)
{
	assert(instance_is_idle(inst));
	inst->disposal = INSTANCE_DISCARD; /* leaves a recorded session to its next instance */
	instance_stop(inst);
	queue_remove(&inst->link);
	inst->upstream->n_instances--;
	json_decref(inst->input_requests);
	json_decref(inst->subscriptions);
	json_decref(inst->subscribers);
	json_decref(inst->updated_uris);
	json_decref(inst->lists.overrides);
	json_decref(inst->user_values);
	free(inst->principal);
	free(inst);
}

static struct instance *instance_new(struct upstream *up)
{
	struct instance *inst = calloc(1, sizeof *inst);

	if (inst == NULL)
		return NULL;
	inst->upstream = up;
	inst->input_requests = json_array();
	inst->subscriptions = json_object();
	inst->subscribers = json_object();
	inst->updated_uris = json_object();
	inst->last_used_ms = upstream_set_now_ms(up->set);
	queue_init(&inst->calls);
	queue_push(&up->instances, &inst->link);
	up->n_instances++;
	return inst;
}

struct instance *upstream_find_instance(struct upstream *up, const struct affinity_key *key)
{
	struct instance *spare = NULL;
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &up->instances) {
		struct instance *inst = CONTAINER_OF(pos, struct instance, link);

		if (inst->disposal == INSTANCE_DISCARD)
			continue;
		if (up->shared || (inst->assigned && memcmp(&inst->owner, key, sizeof *key) == 0))
			return inst;
		if (!inst->assigned)
			spare = inst;
	}
	return spare;
}

/* Return the principal_group() that has the most idle instances. */
static uint8_t find_largest_group(const struct upstream *up)
{
	unsigned counts[PRINCIPAL_GROUPS] = {0};
	uint8_t largest = 0;

	for (struct queue *pos = up->instances.next; pos != &up->instances; pos = pos->next) {
		const struct instance *inst = CONTAINER_OF(pos, struct instance, link);
		const uint8_t group = principal_group(inst->principal);

		if (instance_is_idle(inst) && ++counts[group] > counts[largest])
			largest = group;
	}
	return largest;
}

/* At the instance limit, the user who has the most loses the least recently used stopped instance,
 * or else the least recently used idle one. Returns false if all are busy. */
static bool ensure_instance_slot(struct upstream *up)
{
	struct instance *victim = NULL;
	struct queue *pos;
	struct queue *next;
	uint8_t group;

	if (up->n_instances < UPSTREAM_INSTANCES_MAX)
		return true;
	group = find_largest_group(up);
	/* False positive: the analyzer misses that instances are unlinked before they are freed. */
	/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
	QUEUE_EACH (pos, next, &up->instances) {
		struct instance *inst = CONTAINER_OF(pos, struct instance, link);

		if (instance_is_idle(inst) && principal_group(inst->principal) == group &&
		    (victim == NULL || (instance_is_running(victim) && !instance_is_running(inst))))
			victim = inst;
	}
	if (victim != NULL)
		instance_free(victim);
	return victim != NULL;
}

/* Assign a spare instance to a client, and prompt the upstream to request the roots again now that
 * a client can respond. */
static void assign_instance(struct instance *inst, const struct affinity_key *key)
{
	inst->assigned = true;
	inst->owner = *key;
	remote_session_load(inst);
	inst->lists.unsaved = true; /* an earlier instance may have stored overrides */
	instance_store_overrides(inst, upstream_set_now_ms(inst->upstream->set));
	if (inst->client != NULL)
		mcp_client_roots_changed(inst->client);
}

/* A running spare has declared the default capabilities, so it suits only a client that has the
 * same. Otherwise it is stopped, because some servers cannot run twice on one host. It stays in
 * place until it has listed everything. With per-user values or a private home, it suits nobody. */
static bool claim_spare(struct instance *spare, const struct affinity_key *key)
{
	struct upstream *up = spare->upstream;
	json_t *declared;
	json_t *wanted;
	bool suits;

	if (spare->state == INSTANCE_STOPPED)
		return true;
	if (!up->lists_fetched || spare->processing)
		return false;
	declared = instance_capabilities(up, NULL);
	wanted = instance_capabilities(up, key);
	suits = up->user_templates == NULL && up->sandbox == NULL &&
	        json_equal(declared, wanted) == 1 && !remote_session_exists(up, key);
	json_decref(declared);
	json_decref(wanted);
	if (!suits)
		instance_stop(spare);
	return true;
}

/* Find or create the instance for key, without starting it. Returns NULL if there is no
 * capacity. */
static struct instance *get_or_create_instance(struct upstream *up, const struct affinity_key *key)
{
	struct instance *inst = upstream_find_instance(up, key);

	if (inst != NULL && !inst->assigned && !up->shared && !claim_spare(inst, key))
		inst = NULL;
	if (inst == NULL && ensure_instance_slot(up))
		inst = instance_new(up);
	if (inst == NULL)
		return NULL;
	queue_remove(&inst->link);
	queue_push(&up->instances, &inst->link);
	if (!inst->assigned && !up->shared)
		assign_instance(inst, key);
	return inst;
}

/* Charge a client's instance to its principal, unless it has one. */
static void set_principal(struct instance *inst, const char *principal)
{
	if (!inst->assigned || inst->principal != NULL || principal == NULL)
		return;
	inst->principal = strdup(principal);
	instance_output_identify(inst);
	if (!process_pool_transfer(inst) && instance_is_idle(inst))
		instance_stop(inst);
}

/* Return the instance for key, running or queued, or NULL with a message in ret_reason. context
 * identifies the caller, and is zero if there is none. */
static struct instance *get_running_instance(struct upstream *up, const struct affinity_key *key,
                                             const struct call_context *context,
                                             char ret_reason[UPSTREAM_REASON_MAX])
{
	const char *user = context->caller.identity.user;
	struct instance *inst;

	if (up->per_user && !up->set->options.local && context->caller.principal != NULL &&
	    user == NULL) {
		(void)snprintf(
		    ret_reason, UPSTREAM_REASON_MAX,
		    "access denied: this upstream has one instance per user, and anonymous "
		    "clients and holders of mcp_token are not one user. The call did not "
		    "run; connect with a personal API key or an OAuth token");
		return NULL;
	}
	inst = get_or_create_instance(up, key);
	if (inst != NULL && instance_would_share_session(inst))
		up->sessionless = false;
	/* The entry node checked this, but its view of the upstream may be out of date. */
	if (key->is_principal && upstream_requires_session(up)) {
		(void)snprintf(ret_reason, UPSTREAM_REASON_MAX, "%s", UPSTREAM_SESSION_REQUIRED);
		return NULL;
	}
	if (inst == NULL) {
		(void)snprintf(
		    ret_reason, UPSTREAM_REASON_MAX,
		    "all %d instances of the upstream on this node are busy. The call did "
		    "not run; retry later",
		    UPSTREAM_INSTANCES_MAX);
		return NULL;
	}
	set_principal(inst, context->caller.principal);
	if (!user_values_update(inst, user, ret_reason))
		return NULL;
	return instance_start(inst, ret_reason) ? inst : NULL;
}

/* Stop the cluster-wide instance immediately, because two instances must never write the same files
 * concurrently. */
static void detach_cluster_wide(struct upstream *up)
{
	struct queue *front = queue_front(&up->instances);
	struct instance *inst = front == NULL ? NULL : CONTAINER_OF(front, struct instance, link);

	up->placed_here = false;
	if (inst == NULL)
		return;
	if (up->url == NULL && inst->transport != NULL)
		up->exiting_pid = transport_stdio_pid(inst->transport);
	instance_interrupt(inst, "upstream was stopped because this node lost contact with the "
	                         "cluster");
}

static bool is_exiting(struct provider *provider)
{
	struct upstream *up = (struct upstream *)provider;

	if (up->exiting_pid > 0 && kill(up->exiting_pid, 0) != 0)
		up->exiting_pid = 0;
	return up->exiting_pid > 0;
}

/* Called when this node is no longer the owner for key. upstream_set_tick() frees a busy instance
 * once its calls have finished or been canceled by a takeover. */
static void upstream_detach(struct provider *provider, const struct affinity_key *key)
{
	struct upstream *up = (struct upstream *)provider;
	struct instance *inst = upstream_find_instance(up, key);

	if (up->cluster_wide)
		detach_cluster_wide(up);
	if (inst == NULL || !inst->assigned)
		return;
	instance_detach(inst);
	if (instance_is_idle(inst))
		instance_free(inst);
}

/* Called when this node becomes the owner for key. An instance of an earlier placement has been
 * detached, and may still be finishing its calls next to the new one. */
static void upstream_attach(struct provider *provider, const struct affinity_key *key,
                            bool state_lost)
{
	struct upstream *up = (struct upstream *)provider;
	struct instance *inst = up->cluster_wide ? NULL : get_or_create_instance(up, key);

	if (up->cluster_wide) {
		up->placed_here = true;
		up->placed_at_ms = upstream_set_now_ms(up->set);
	}
	/* Without capacity, the call itself reports the error. A record knows what was lost. */
	if (inst != NULL && inst->remote.record == NULL)
		inst->state_lost = state_lost && (up->url == NULL || !up->sessionless);
}

static void upstream_start_call(struct provider *provider, struct call *c)
{
	struct upstream *up = (struct upstream *)provider;
	char reason[UPSTREAM_REASON_MAX];
	char text[UPSTREAM_REASON_MAX];
	struct instance *inst = get_running_instance(up, &c->affinity_key, &c->context, reason);

	if (inst != NULL) {
		instance_start_call(inst, c);
		return;
	}
	if (call_reroute(c, REROUTE_CANNOT_START))
		return;
	(void)snprintf(text, sizeof text, "%.64s: %.900s", up->name, reason);
	provider_result_send(c, (struct bytes_view){NULL, 0}, text);
}

static void upstream_cancel_call(struct provider *provider, struct call *c)
{
	(void)provider;
	instance_cancel_call(c);
}

static int64_t upstream_timeout_ms(const struct catalog_entry *entry)
{
	return ((const struct upstream *)entry->provider)->timeout_ms;
}

/* Only the owner of a cluster-wide upstream may retry it, so an earlier failure expires with its
 * backoff delay. That includes a new owner, which would otherwise hand the instance on before its
 * own attempt had finished. */
static bool is_failing_to_start(const struct upstream *up)
{
	if (up->backoff.failures == 0)
		return false;
	return !up->cluster_wide || upstream_set_now_ms(up->set) < up->backoff.retry_at_ms ||
	       (up->placed_here && up->backoff.failed_at_ms >= up->placed_at_ms);
}

enum upstream_capacity upstream_get_capacity(const struct provider *p)
{
	const struct upstream *up = (const struct upstream *)p;
	enum upstream_capacity room;

	if (!provider_is_upstream(p))
		return UPSTREAM_HAS_ROOM;
	if (up->removed || is_failing_to_start(up))
		return UPSTREAM_START_FAILING;
	room = up->url != NULL ? UPSTREAM_HAS_ROOM : process_pool_capacity(up);
	return up->backoff.failures > 0 && room != UPSTREAM_NO_ROOM ? UPSTREAM_FAILED_EARLIER
	                                                            : room;
}

/* --- Periodic work --------------------------------------------------------------------------- */

/* Start an instance to fetch the upstream's lists if necessary, and keep it as a spare for the
 * first client. A cluster-wide upstream is always kept running on its owner. The lists of an HTTP
 * upstream are refreshed periodically, because it can be redeployed without notice. An upstream
 * that failed to start is retried, because no client is placed here until a start succeeds. */
static void poll_upstream(struct upstream *up, int64_t now_ms)
{
	static const struct affinity_key no_client;
	const bool lists_stale =
	    up->url != NULL && now_ms - up->refreshed_ms >= UPSTREAM_REFRESH_MS;
	const bool failing = up->backoff.failures > 0;
	char reason[UPSTREAM_REASON_MAX];
	struct queue *pos;
	struct queue *next;
	struct instance *inst;

	if (up->removed)
		return;
	up->set->ops.poll_cluster(up->set->ops.arg, &up->provider, up->placed_here);
	if ((up->cluster_wide && !up->placed_here) ||
	    (up->lists_fetched && !up->cluster_wide && !lists_stale && !failing) ||
	    now_ms < up->backoff.retry_at_ms)
		return;
	QUEUE_EACH (pos, next, &up->instances) {
		inst = CONTAINER_OF(pos, struct instance, link);
		if (inst->assigned || inst->state == INSTANCE_STOPPED)
			continue;
		if (instance_is_ready(inst) && lists_stale) {
			up->refreshed_ms = now_ms;
			mcp_client_refresh_lists(inst->client);
		}
		return;
	}
	inst = upstream_find_instance(up, &no_client);
	if (inst == NULL && ensure_instance_slot(up))
		inst = instance_new(up);
	if (inst == NULL)
		return;
	inst->last_used_ms = up->refreshed_ms = now_ms;
	(void)instance_start(inst, reason);
}

/* An instance with a pending restart notice is not warm: the notice is sent only once, so that
 * response must not be lost. Nor is one whose tools may not be read-only as the catalog says. Nor
 * is one that is still starting: if that fails, a speculative call could not follow it elsewhere.
 */
static bool is_warm(struct provider *provider, const struct affinity_key *key)
{
	const struct instance *inst = upstream_find_instance((struct upstream *)provider, key);

	return inst != NULL && inst->assigned && instance_is_ready(inst) && !inst->state_lost &&
	       !instance_redefines_tools(inst);
}

static bool is_pristine(struct provider *provider, const struct affinity_key *key)
{
	const struct instance *inst = upstream_find_instance((struct upstream *)provider, key);

	return inst != NULL && inst->assigned && !inst->has_state && !inst->state_lost &&
	       queue_empty(&inst->calls);
}

static bool is_active(struct provider *provider, const struct affinity_key *key)
{
	struct upstream *up = (struct upstream *)provider;
	const struct instance *inst = upstream_find_instance(up, key);

	return inst != NULL &&
	       (!queue_empty(&inst->calls) || (up->cluster_wide && instance_is_running(inst)));
}

void upstream_init_provider(struct upstream *up)
{
	up->affinity = (struct provider_affinity){.name = up->name,
	                                          .cluster_wide = up->cluster_wide,
	                                          .attach = upstream_attach,
	                                          .detach = upstream_detach,
	                                          .is_warm = is_warm,
	                                          .per_user = up->per_user,
	                                          .is_pristine = is_pristine,
	                                          .is_exiting = is_exiting,
	                                          .is_active = is_active};
	up->provider =
	    (struct provider){.start = upstream_start_call,
	                      .cancel = upstream_cancel_call,
	                      .timeout_ms = upstream_timeout_ms,
	                      .affinity = up->shared && !up->cluster_wide ? NULL : &up->affinity};
	upstream_catalog_open(up);
}

bool provider_is_upstream(const struct provider *p)
{
	return p->start == upstream_start_call;
}

void upstream_set_tick(struct upstream_set *set)
{
	const int64_t now_ms = upstream_set_now_ms(set);
	struct queue *pos;
	struct queue *next;
	struct queue *item;
	struct queue *next_item;

	set->last_tick_ms = now_ms;
	/* The first call starts the file watch's thread. The sandbox only protects threads that are
	 * older than the upstream process. */
	upstream_set_reload_tick(set, now_ms);
	QUEUE_EACH (pos, next, &set->upstreams) {
		struct upstream *up = CONTAINER_OF(pos, struct upstream, link);

		if (up->placed_here)
			subprocess_watchdog_heartbeat(set->guard);
		poll_upstream(up, now_ms);
		/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): instances are unlinked first */
		QUEUE_EACH (item, next_item, &up->instances) {
			struct instance *inst = CONTAINER_OF(item, struct instance, link);

			instance_tick(inst, now_ms);
			if (inst->disposal == INSTANCE_DISCARD && instance_is_idle(inst))
				instance_free(inst);
		}
	}
	process_pool_tick(set->processes);
	confinement_tick(set, now_ms);
	upstream_set_report_catalogs(set, now_ms);
}

void upstream_subscribe(struct provider *p, const struct affinity_key *key, const char *principal,
                        const char *uri, bool subscribe)
{
	struct upstream *up = (struct upstream *)p;
	char reason[UPSTREAM_REASON_MAX];
	struct instance *inst;

	if (up->removed || !upstream_allows(up, CATALOG_RESOURCE, uri))
		return;
	/* Like their calls; see get_running_instance(). */
	if (up->per_user && !up->set->options.local &&
	    !principal_is_user(principal, strlen(principal)))
		return;
	inst = get_or_create_instance(up, key);
	if (inst == NULL)
		return;
	set_principal(inst, principal);
	/* Only a call identifies whose credentials to use. Until then, the subscription is
	 * recorded. */
	if (up->user_templates == NULL)
		inst = get_running_instance(
		    up, key, &(struct call_context){.caller.principal = NULL}, reason);
	/* Never unsubscribe a shared instance, since other clients may still be subscribed. */
	if (inst != NULL && (subscribe || (!inst->upstream->shared && !key->is_principal)))
		instance_set_subscription(inst, principal, uri, subscribe);
}

void upstream_roots_changed(struct provider *p, const struct affinity_key *key)
{
	const struct instance *inst = upstream_find_instance((struct upstream *)p, key);

	if (inst != NULL && inst->assigned && instance_is_running(inst))
		mcp_client_roots_changed(inst->client);
}

/* --- Startup and shutdown -------------------------------------------------------------------- */

static struct upstream_set *upstream_set_new(const struct upstream_set_options *options,
                                             const struct upstream_set_ops *ops)
{
	struct upstream_set *set = calloc(1, sizeof *set);

	if (set == NULL)
		return NULL;
	set->options = *options;
	json_incref(options->sandbox.protected_paths);
	set->ops = *ops;
	queue_init(&set->upstreams);
	set->output = output_log_new();
	set->processes = process_pool_new(set, &options->limits);
	if (set->output != NULL && set->processes != NULL)
		return set;
	upstream_set_free(set);
	return NULL;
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
	struct upstream_set *set = upstream_set_new(options, ops);
	enum status st = set == NULL ? ST_NOMEM : upstream_config_load(set, path, reason);

	if (st == ST_OK)
		st = confinement_protect_secrets(set, set);
	if (st == ST_OK)
		st = upstream_config_parse(set, reason);
	if (st == ST_OK)
		st = upstream_config_require_usable(set, reason);
	if (st == ST_OK) {
		upstream_config_log_skipped(set);
		upstream_config_record(set, set);
	}
	return finish_open(set, st, ret, reason);
}

enum status upstream_set_open_unloaded(const char *path, const struct upstream_set_options *options,
                                       const struct upstream_set_ops *ops, const char *cause,
                                       struct upstream_set **ret, char reason[UPSTREAM_REASON_MAX])
{
	struct upstream_set *set = upstream_set_new(options, ops);

	if (set == NULL)
		return ST_NOMEM;
	set->unloaded = true;
	set->path = strdup(path);
	(void)snprintf(set->file_error, sizeof set->file_error, "%s", cause);
	return finish_open(set, set->path == NULL ? ST_NOMEM : ST_OK, ret, reason);
}

void upstream_set_start(struct upstream_set *set, struct uv_loop_s *loop,
                        const struct upstream_set_ops *ops, struct catalog *catalog)
{
	struct queue *pos;
	struct queue *next;

	set->loop = loop;
	set->ops = *ops;
	set->last_tick_ms = set->skipped_ms = upstream_set_now_ms(set);
	set->catalog = catalog;
	QUEUE_EACH (pos, next, &set->upstreams)
		upstream_init_provider(CONTAINER_OF(pos, struct upstream, link));
}

void upstream_set_close(struct upstream_set *set)
{
	struct queue *pos;
	struct queue *next;
	struct queue *item;

	file_watch_close(set->watch);
	set->watch = NULL;
	QUEUE_EACH (pos, next, &set->upstreams) {
		struct upstream *up = CONTAINER_OF(pos, struct upstream, link);

		while ((item = queue_front(&up->instances)) != NULL) {
			if (set->options.temporary)
				remote_session_end(CONTAINER_OF(item, struct instance, link));
			instance_free(CONTAINER_OF(item, struct instance, link));
		}
		credentials_cancel_request(up->credentials);
	}
	confinement_close(set);
	process_pool_close(set->processes);
	http_pool_close(set->pool);
	set->pool = NULL;
}

void upstream_set_free(struct upstream_set *set)
{
	if (set == NULL)
		return;
	upstream_config_unload(set);
	json_decref(set->options.sandbox.protected_paths);
	process_pool_free(set->processes);
	output_log_free(set->output);
	subprocess_watchdog_close(set->guard);
	free(set);
}
