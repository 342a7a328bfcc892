/* An instance that belongs to one client may list other tools, prompts or resources than the
 * upstream's catalog. The differences are its *overrides*. Any node may answer that client's list
 * requests, so they are written to the replicated store, one write at a time:
 *
 *   state            a change         a write starts   it succeeds   it fails
 *   SAVED            DUE
 *   DUE              DUE              WRITING
 *   WRITING          WRITING_AND_DUE                   SAVED         DUE
 *   WRITING_AND_DUE  WRITING_AND_DUE                   DUE           DUE
 *
 * A change is a list that differs, a tool that turns out to be mutating, a new owner, or the end of
 * the process or session. A write starts once the tools have arrived (is_ready_to_write()), and
 * after a failure only with a delay. It leaves out lists that have yet to arrive, so each of those
 * counts as a change. An instance that is discarded, or whose node stops, treats its write as
 * successful, and starts no other. Its successor gets the real outcome, in whatever state it is.
 *
 * Invariant: in SAVED, an instance that is in service knows of nothing that the store lacks. The
 * results of calls are held while a write is ready or in progress, so that a client that has a
 * result also sees the lists that its call has changed.
 *
 * A *generation* is a family of protocol versions, with or without sessions. A *dual* upstream
 * supports both, and has separate lists for each. *Hints* say which tools are read-only with the
 * instance's own credentials. A *refresh* is the periodic fetch of lists that have expired.
 *
 * Lists expire after five minutes whatever their ttlMs, because many servers never send
 * list_changed. A stdio process that is never without a call is asked every ten minutes instead.
 *
 * A node refreshes the lists of at most four logins per upstream at a time; other users keep
 * theirs until a later request. If a refresh fails, the previous list stays in use.
 *
 * A node refreshes the lists of about 50 idle session or user instances per second, so that a
 * popular server cannot keep it busy. The catalog does not wait for them, and an instance that
 * gets a call fetches its lists at once.
 *
 * A refresh does not postpone idleTimeout. The catalog of a session or user stdio upstream stays
 * as it is once the process that listed it has stopped or has a client. The list of a stopped
 * user instance outlives the user's sessions, for as long as the user stays active.
 *
 * An upstream of MCP 2026-07-28 announces its changes on a subscriptions/listen stream. The
 * gateway opens one unless it has a session with that server over stdio, which brings the same
 * notifications. If the stream ends or is refused, it tries again after a delay that doubles
 * from five seconds to one minute, or to five minutes if the server does not know the method. */
#include "upstream/instance/lists.h"

#include <sys/param.h>

#include "lib/base/patterns.h"
#include "mcp/catalog.h"
#include "mcp/client/client.h"
#include "mcp/footprint.h"
#include "upstream/catalog/catalog.h"
#include "upstream/catalog/entries.h"
#include "upstream/catalog/overrides.h"
#include "upstream/config/config.h"
#include "upstream/core/state.h"
#include "upstream/instance/pinning.h"
#include "upstream/instance/schedule.h"
#include "upstream/instance/state.h"
#include "upstream/transport/transport.h"

enum {
	TOOLS_WAIT_MS = 10000,
	BUSY_REFRESH_MS = 2 * UPSTREAM_REFRESH_MS,
	CATALOG_CHECK_INTERVAL_MS = 10000,
	STORE_RETRY_MS = 1000,
	STORE_RETRY_BUSY_MS = 50, /* with calls in flight; less than a tick */
};

static bool is_write_due(const struct instance *inst)
{
	return inst->lists.storage == OVERRIDES_DUE ||
	       inst->lists.storage == OVERRIDES_WRITING_AND_DUE;
}

static bool is_writing(const struct instance *inst)
{
	return inst->lists.storage == OVERRIDES_WRITING ||
	       inst->lists.storage == OVERRIDES_WRITING_AND_DUE;
}

void instance_overrides_changed(struct instance *inst)
{
	inst->lists.storage = is_writing(inst) ? OVERRIDES_WRITING_AND_DUE : OVERRIDES_DUE;
}

void instance_forget_overrides_write(struct instance *inst)
{
	inst->lists.storage = is_write_due(inst) ? OVERRIDES_DUE : OVERRIDES_SAVED;
}

static void measure_lists(struct instance_lists *state)
{
	state->bytes = 0;
	for (enum mcp_generation gen = 0; gen < MCP_GENERATIONS; gen++)
		state->bytes += list_set_footprint(&state->overrides.generations[gen]) +
		                footprint_of(state->hints[gen]) + footprint_of(state->digests[gen]);
}

void instance_mark_mutating(struct instance *inst, const char *name, const json_t *definition,
                            enum mcp_generation generation)
{
	struct list *list = &inst->lists.overrides.generations[generation].kinds[CATALOG_TOOL];
	json_auto_t *tools = list->items == NULL ? json_object() : json_copy(list->items);
	json_auto_t *tool =
	    json_pack("{s:s, s:{s:s}}", "name", name, "inputSchema", "type", "object");

	(void)json_object_update_new(tool, json_deep_copy(definition));
	(void)json_object_del(json_object_get(tool, "annotations"), "readOnlyHint");
	if (!json_is_null(json_object_get(tools, name)))
		(void)json_object_set_new(tools, name, footprint_compact(tool));
	list_replace(list, (struct list){LIST_PRESENT, tools, list->home});
	measure_lists(&inst->lists);
	instance_overrides_changed(inst);
	/* The call has given up waiting for the tools, so the write must not wait for them. */
	for (enum mcp_generation gen = 0; gen < MCP_GENERATIONS; gen++)
		inst->lists.received[gen] |= 1U << CATALOG_TOOL;
}

static void update_overrides(struct instance *inst, enum catalog_kind kind, json_t *items,
                             enum mcp_generation generation)
{
	struct instance_lists *state = &inst->lists;
	struct list_set *overrides = &state->overrides.generations[generation];
	struct list *list = &overrides->kinds[kind];
	json_auto_t *diff = overrides_diff(
	    inst->upstream, kind, upstream_list(inst->upstream, generation, kind)->items, items);

	if (kind == CATALOG_TOOL && inst->upstream->config->needs_login) {
		/* A lister may have stored other hints. A mere refresh does not check that, because
		 * a write first reads the session, which would keep an idle one alive. */
		if (!state->is_refresh ||
		    json_equal(overrides->hints, state->hints[generation]) != 1)
			instance_overrides_changed(inst);
		list_value_replace(&overrides->hints, state->hints[generation]);
	}
	if (json_object_size(list->items) + json_object_size(diff) > 0 &&
	    json_equal(list->items, diff) != 1)
		instance_overrides_changed(inst);
	if (json_object_size(diff) > 0)
		list_replace(list, (struct list){.state = LIST_PRESENT, .items = diff});
	else
		list_replace(list, (struct list){.state = LIST_ABSENT});
	pinning_note_home(inst, list, kind);
}

/* Return a bit for each list that has arrived in all the generations that the instance fetches. */
static unsigned received_lists(const struct instance *inst)
{
	const unsigned *received = inst->lists.received;

	if (inst->client == NULL || !json_is_object(mcp_client_discovery(inst->client)))
		return received[MCP_GENERATION_SESSION];
	if (inst->sessionless_only)
		return received[MCP_GENERATION_SESSIONLESS];
	return received[MCP_GENERATION_SESSION] & received[MCP_GENERATION_SESSIONLESS];
}

/* Return whether a write is due, and has nothing left to wait for but an earlier one.
 *
 * Until the tools have arrived, storing would briefly remove the overrides of an earlier process.
 * A detached instance would overwrite those of its successor. A refresh is in no hurry, and waits
 * for the other lists as well. */
static bool is_ready_to_write(const struct instance *inst)
{
	if (inst->lists.is_refresh && !instance_has_all_lists(inst))
		return false;
	return is_write_due(inst) && inst->disposal != INSTANCE_DISCARD &&
	       (received_lists(inst) & 1U << CATALOG_TOOL) != 0;
}

/* The results of calls are held until the overrides are stored, so a long delay would make clients
 * wait after the cluster has recovered. */
static bool is_attempt_due(const struct instance *inst, int64_t now_ms)
{
	const int64_t delay_ms = queue_empty(&inst->calls) ? STORE_RETRY_MS : STORE_RETRY_BUSY_MS;

	return inst->lists.failed_ms == 0 || now_ms - inst->lists.failed_ms >= delay_ms;
}

/* Return the overrides, borrowed, with LIST_UNCHANGED for each list that has yet to arrive. That
 * keeps what an earlier process has stored, which the client would otherwise lose and regain. */
static struct overrides overrides_to_store(const struct instance *inst)
{
	struct overrides overrides = inst->lists.overrides;
	const bool is_fetched[MCP_GENERATIONS] = {
	    [MCP_GENERATION_SESSION] = !inst->sessionless_only,
	    [MCP_GENERATION_SESSIONLESS] =
	        inst->client != NULL && json_is_object(mcp_client_discovery(inst->client))};

	for (enum mcp_generation gen = 0; gen < MCP_GENERATIONS; gen++) {
		for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
			if (is_fetched[gen] && (inst->lists.received[gen] & 1U << kind) == 0)
				overrides.generations[gen].kinds[kind] =
				    (struct list){.state = LIST_UNCHANGED};
		}
	}
	return overrides;
}

void instance_store_overrides(struct instance *inst, int64_t now_ms)
{
	const struct upstream_set_ops *ops = &inst->upstream->set->ops;
	struct instance_lists *state = &inst->lists;
	struct overrides overrides;

	if (!is_ready_to_write(inst) || is_writing(inst) || !is_attempt_due(inst, now_ms))
		return;
	overrides = overrides_to_store(inst);
	state->stored_early = !instance_has_all_lists(inst);
	state->storage = OVERRIDES_WRITING;
	if (!ops->store_overrides(ops->arg, &inst->upstream->provider, &inst->owner,
	                          instance_is_lister(inst), &overrides))
		instance_forget_overrides_write(inst); /* the node is stopping */
}

/* This may also report the write of a predecessor, in any state. */
void instance_overrides_stored(struct instance *inst, bool retry, int64_t now_ms)
{
	inst->lists.storage = retry || is_write_due(inst) ? OVERRIDES_DUE : OVERRIDES_SAVED;
	inst->lists.failed_ms = retry ? now_ms : 0;
	instance_store_overrides(inst, now_ms);
}

/* A stateless upstream has the same lists for all clients, so a difference means that the catalog
 * is out of date. It is then made to look expired, so that discovery fetches it again. */
static void check_catalog(struct upstream *up, enum catalog_kind kind, json_t *list,
                          enum mcp_generation generation)
{
	if (json_equal(upstream_list(up, generation, kind)->items, list) != 1)
		up->refreshed_ms = upstream_set_now_ms(up->set) - UPSTREAM_REFRESH_MS;
}

/* A change that many instances are waiting to fetch is probably the same for all. Through the
 * catalog, it reaches their clients at once, and they need not store it as overrides. */
static bool may_be_common_change(const struct instance *inst)
{
	const struct upstream *up = inst->upstream;

	return is_write_due(inst) && !queue_empty(&up->awaiting_turn) &&
	       upstream_set_now_ms(up->set) - up->refreshed_ms >= CATALOG_CHECK_INTERVAL_MS;
}

bool instance_has_all_lists(const struct instance *inst)
{
	return received_lists(inst) == (1U << CATALOG_KINDS) - 1;
}

void instance_expect_tools(struct instance *inst)
{
	for (enum mcp_generation gen = 0; gen < MCP_GENERATIONS; gen++) {
		json_decrefp(&inst->lists.hints[gen]);
		json_decrefp(&inst->lists.digests[gen]);
	}
	if (!instance_is_lister(inst))
		inst->lists.is_refresh = false;
	if (inst->client != NULL && instance_is_ready(inst)) {
		inst->lists.expected_ms = upstream_set_now_ms(inst->upstream->set);
		mcp_client_refresh_lists(inst->client);
	}
}

void instance_release_lists(struct instance *inst)
{
	struct instance_lists *state = &inst->lists;

	instance_expect_tools(inst);
	state->received[MCP_GENERATION_SESSION] = state->received[MCP_GENERATION_SESSIONLESS] = 0;
	if (!overrides_are_empty(&state->overrides))
		instance_overrides_changed(inst);
	overrides_close(&state->overrides);
	state->bytes = 0;
}

bool instance_may_await_lists(const struct instance *inst)
{
	return !instance_is_ready(inst) ||
	       upstream_set_now_ms(inst->upstream->set) - inst->lists.expected_ms < TOOLS_WAIT_MS;
}

bool instance_awaits_tools(const struct instance *inst)
{
	const bool is_dual = json_is_object(mcp_client_discovery(inst->client));
	json_t *const *hints = inst->lists.hints;
	const bool lacks_hints =
	    hints[is_dual ? MCP_GENERATION_SESSIONLESS : MCP_GENERATION_SESSION] == NULL ||
	    (hints[MCP_GENERATION_SESSION] == NULL && !inst->sessionless_only);

	if (!instance_is_ready(inst))
		return true;
	return lacks_hints &&
	       upstream_set_now_ms(inst->upstream->set) - inst->lists.expected_ms < TOOLS_WAIT_MS;
}

bool instance_checks_hints(const struct instance *inst)
{
	return inst->upstream->config->user_templates != NULL || inst->lists.catching_up;
}

bool instance_contradicts_hint(const struct instance *inst, const struct catalog_entry *entry,
                               enum mcp_generation generation)
{
	const struct upstream_config *config = inst->upstream->config;
	const json_t *hint = json_object_get(inst->lists.hints[generation], entry->name);

	if (!instance_checks_hints(inst) || entry->kind != CATALOG_TOOL || !entry->read_only)
		return false;
	if (patterns_match(config->read_only, entry->name))
		return false;
	/* If a mere refresh fails, the previous list stays in use. */
	return config->user_templates != NULL ? !json_is_true(hint) : json_is_false(hint);
}

static void note_lists_fetched(struct instance *inst, const struct list *tools,
                               enum mcp_generation generation)
{
	struct upstream *up = inst->upstream;

	/* A trial ends here, and its report needs more than a dual upstream's second list. */
	if (tools->state == LIST_PRESENT &&
	    !(generation == MCP_GENERATION_SESSIONLESS && upstream_set_is_trial(up->set)))
		up->has_listed = true;
	if (instance_has_all_lists(inst) && inst->role != INSTANCE_COMPANION)
		up->lists_fetched = true;
}

static void update_catalog(struct instance *inst, struct list_set *shared,
                           enum mcp_generation generation)
{
	struct upstream_lists update = {
	    .is_dual = generation == MCP_GENERATION_SESSIONLESS ? FACT_YES : FACT_UNKNOWN};

	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++)
		pinning_note_home(inst, &shared->kinds[kind], kind);
	update.generations[generation] = *shared;
	if (upstream_update_lists(inst->upstream, &update))
		upstream_recompute_overrides(inst->upstream);
}

void instance_handle_lists(struct instance *inst, const struct list_set *lists,
                           struct list_set *shared, enum mcp_generation generation)
{
	unsigned *received = &inst->lists.received[generation];
	struct upstream *up = inst->upstream;
	/* With per-user credentials, even a stateless upstream has different lists for each user.
	 */
	const bool stateless = inst->transport != NULL && !transport_has_state(inst->transport) &&
	                       up->config->user_templates == NULL;
	/* Entry nodes must know every definition on which pinning_find_refusal() decides. */
	const bool is_pinned = up->config->pins != NULL;
	const bool needs_overrides =
	    !stateless || is_pinned || !overrides_are_empty(&inst->lists.overrides);
	const int64_t now_ms = upstream_set_now_ms(up->set);
	const struct list *tools = &lists->kinds[CATALOG_TOOL];

	pinning_record_lists(inst, lists, generation);
	if (!instance_is_private(inst))
		update_catalog(inst, shared, generation);
	if (tools->state == LIST_PRESENT ||
	    (tools->state == LIST_UNCHANGED && inst->lists.hints[generation] == NULL)) {
		json_decref(inst->lists.hints[generation]);
		inst->lists.hints[generation] =
		    overrides_hints(up, instance_checks_hints(inst) ? tools->items : NULL);
	}
	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		const struct list *list = &lists->kinds[kind];
		const bool is_refetched =
		    list->state == LIST_PRESENT && (*received & 1U << kind) != 0;

		if ((inst->role == INSTANCE_ASSIGNED || instance_is_lister(inst)) &&
		    list->state == LIST_PRESENT && needs_overrides)
			update_overrides(inst, kind, list->items, generation);
		/* A lister does not know the stored overrides, which a failed refresh must keep. */
		if (list->state == LIST_UNCHANGED && instance_is_lister(inst) &&
		    inst->lists.is_refresh)
			list_replace(&inst->lists.overrides.generations[generation].kinds[kind],
			             *list);
		if (inst->role == INSTANCE_ASSIGNED && is_refetched &&
		    (stateless || may_be_common_change(inst)))
			check_catalog(up, kind, list->items, generation);
		*received |= list->state == LIST_ABSENT ? 0 : 1U << kind;
	}
	if (!instance_is_private(inst))
		note_lists_fetched(inst, tools, generation);
	if (inst->lists.stored_early)
		instance_overrides_changed(inst);
	measure_lists(&inst->lists);
	instance_store_overrides(inst, now_ms);
}

bool instance_lists_are_changing(struct instance *inst)
{
	const int64_t now_ms = upstream_set_now_ms(inst->upstream->set);

	return (inst->client != NULL && mcp_client_expedite_lists(inst->client, now_ms)) ||
	       is_writing(inst) || is_ready_to_write(inst);
}

static bool may_have_overrides(const struct instance *inst)
{
	const struct upstream_config *config = inst->upstream->config;

	if (inst->role != INSTANCE_ASSIGNED)
		return false;
	return config->user_templates != NULL || config->pins != NULL ||
	       transport_has_state(inst->transport);
}

void upstream_recompute_overrides(struct upstream *up)
{
	QUEUE_EACH (struct instance, inst, &up->instances, link) {
		if (!instance_is_ready(inst) || !may_have_overrides(inst))
			continue;
		mcp_client_refresh_lists(inst->client);
		schedule_wake(inst);
	}
}

void instance_refresh_expired_lists(struct instance *inst, int64_t now_ms)
{
	const bool is_http = inst->upstream->config->url != NULL;
	const int64_t age_ms = now_ms - MAX(inst->lists.expected_ms, inst->lists.refreshed_ms);

	if (age_ms < UPSTREAM_REFRESH_MS || !instance_is_ready(inst))
		return;
	if (inst->disposal != INSTANCE_KEEP || !instance_has_all_lists(inst))
		return;
	if (is_http && !may_have_overrides(inst)) /* upstream_tick() refreshes the catalog */
		return;
	/* Many processes handle one request at a time, so a list could time out behind a call. */
	if (!is_http && !queue_empty(&inst->calls) && age_ms < BUSY_REFRESH_MS)
		return;
	inst->lists.refreshed_ms = now_ms;
	inst->lists.is_refresh = true;
	mcp_client_refresh_lists(inst->client);
}
