#include "node/status/explain_json.h"

#include <string.h>

#include "lib/base/json_text.h"

static const char *const role_names[] = {"follower", "candidate", "leader"};

static json_t *encode_duration_ms(int64_t us)
{
	return us < 0 ? json_null() : json_real((double)us / 1000.0);
}

static json_t *encode_vote(const struct explain_voter *v)
{
	return json_pack("{s:o, s:b, s:b, s:b, s:o, s:o, s:s?}", "name", json_text(v->name), "self",
	                 v->self, "in_sight", v->reachable, "counts", v->counts_for_quorum,
	                 "silent_ms", encode_duration_ms(v->contact_age_us), "promise_ms",
	                 encode_duration_ms(v->promise_us), "refused",
	                 refusal_to_string(v->rejection));
}

static json_t *encode_votes(const struct cluster_explanation *e)
{
	json_t *list = json_array();

	for (size_t i = 0; i < e->n_voters; i++)
		(void)json_array_append_new(list, encode_vote(&e->voters[i]));
	return list;
}

/* Encode the inputs that determined a cluster state, either now or at a past transition. */
static json_t *encode_inputs(const struct cluster_explanation *e)
{
	return json_pack(
	    "{s:s, s:s, s:o, s:s, s:I, s:o, s:o, s:I, s:o, s:b, s:i, s:i, s:i, s:i, s:o, s:o}",
	    "state", cluster_state_name(e->state), "cause", cause_text(e->cause)->name, "why",
	    json_text(e->reason), "role", role_names[e->role], "term", (json_int_t)e->term,
	    "leader", json_text_or_null(e->leader), "confirmed",
	    json_text_or_null(e->confirmed_leader), "confirmed_term", (json_int_t)e->confirmed_term,
	    "lease_left_ms",
	    e->lease_left_us == INT64_MIN ? json_null()
	                                  : json_real((double)e->lease_left_us / 1000.0),
	    "muted", e->voting_suspended, "reachable", (int)e->reachable, "needed", (int)e->needed,
	    "majority", (int)e->majority, "counted", (int)e->counted, "countdown_left_ms",
	    encode_duration_ms(e->countdown_left_us), "votes", encode_votes(e));
}

static bool is_serving_cause(enum cause cause)
{
	return cause == CAUSE_ALL_REACHABLE || cause == CAUSE_MEMBER_UNREACHABLE ||
	       cause == CAUSE_PARTIAL_PARTITION || cause == CAUSE_DISK_STALLED ||
	       cause == CAUSE_LEASE_RUNNING_OUT;
}

/* Timing advice is not part of the node's health, so it only replaces "No action is needed". */
static const char *choose_remedy(const struct explain_context *ctx)
{
	if (strcmp(ctx->health.reason, "ok") == 0 && ctx->timing.remedy[0] != '\0')
		return "Change the timing settings.";
	return ctx->health.remedy;
}

static json_t *encode_rule(const struct explain_context *ctx, enum cause cause)
{
	struct cause_text t = *cause_text(cause);

	if (ctx->corrupted) {
		t.name = "memory_damaged";
		t.rule = "A node rejects all requests if its state has diverged or its memory is "
		         "corrupted.";
		t.section = alarm_runbook(alarm_label(ALARM_MEMORY));
	} else if (ctx->disk == CORE_DISK_FULL &&
	           (is_serving_cause(cause) || cause == CAUSE_NOT_CONFIRMED)) {
		/* A new leader with a full disk cannot start its term, so it stays unconfirmed like
		 * the other members. */
		t.name = "disk_full";
		t.rule = "Writes are rejected while a majority of the members are out of reserved "
		         "disk space.";
		t.section = alarm_runbook(alarm_label(ALARM_DISK_FULL));
	}
	return json_pack("{s:s, s:s, s:s, s:s}", "word", t.name, "text", t.rule, "runbook",
	                 t.section, "remedy", choose_remedy(ctx));
}

static json_t *encode_alarms(const struct explain_context *ctx)
{
	json_t *list = json_array();

	for (size_t i = 0; i < ctx->n_alarms; i++)
		(void)json_array_append_new(list,
		                            json_pack("{s:s, s:o}", "word", ctx->alarms[i].name,
		                                      "text", json_text(ctx->alarms[i].text)));
	return list;
}

static json_t *encode_http_limits(const struct explain_context *ctx)
{
	return json_pack("{s:i, s:i, s:i}", "files", (int)ctx->http.max_fds, "places",
	                 (int)ctx->http.max_conns, "wanted", (int)ctx->http.configured_conns);
}

static json_t *encode_transition(const struct explain_context *ctx)
{
	const struct explain_transition *d = ctx->last_transition;
	json_t *j;

	if (d == NULL || !d->valid)
		return json_null();
	j = encode_inputs(&d->inputs);
	(void)json_object_set_new(j, "from", json_string(cluster_state_name(d->from)));
	(void)json_object_set_new(j, "boot_us", json_integer((json_int_t)d->boot_us));
	(void)json_object_set_new(j, "wall_ms", json_integer((json_int_t)d->wall_ms));
	(void)json_object_set_new(j, "age_ms", encode_duration_ms(ctx->now_us - d->boot_us));
	return j == NULL ? json_null() : j;
}

static json_t *encode_clocks(const struct explain_context *ctx, const struct cluster_status *status)
{
	json_t *list = json_array();

	for (size_t i = 0; i < status->n_members; i++) {
		const struct member_status *m = &status->members[i];

		if (!m->self && m->clock.error_us >= 0)
			(void)json_array_append_new(
			    list, json_pack("{s:o, s:I, s:I}", "node", json_text(m->name),
			                    "offset_us", (json_int_t)m->clock.us, "error_us",
			                    (json_int_t)m->clock.error_us));
	}
	return json_pack("{s:I, s:I, s:o}", "boot_us", (json_int_t)ctx->now_us, "wall_ms",
	                 (json_int_t)ctx->wall_ms, "others", list);
}

static json_t *encode_disk(const struct explain_context *ctx)
{
	return json_pack(
	    "{s:o, s:o, s:o, s:b, s:b, s:I, s:I}", "path", json_text(ctx->data_dir), "free_bytes",
	    ctx->disk_free_bytes < 0 ? json_null() : json_integer((json_int_t)ctx->disk_free_bytes),
	    "all_bytes",
	    ctx->disk_total_bytes < 0 ? json_null()
	                              : json_integer((json_int_t)ctx->disk_total_bytes),
	    "full", ctx->disk == CORE_DISK_FULL, "short", ctx->disk == CORE_DISK_LOW, "stored",
	    (json_int_t)ctx->stored_index, "commit", (json_int_t)ctx->commit_index);
}

static json_t *encode_settings(const struct cluster_config *c, const struct raft_view *raft)
{
	return json_pack(
	    "{s:i, s:o, s:o, s:o, s:o, s:o, s:b, s:o, s:o, s:o}", "quorum_size",
	    (int)c->quorum_size, "heartbeat_ms", encode_duration_ms(c->heartbeat_interval_us),
	    "detection_ms", encode_duration_ms(c->detection_us), "lease_guard_ms",
	    encode_duration_ms(c->lease_guard_us), "promise_max_ms",
	    encode_duration_ms(c->promise_max_us), "shutdown_delay_ms",
	    encode_duration_ms(c->shutdown_delay_us), "force_shutdown", c->force_shutdown,
	    "start_period_ms", encode_duration_ms(c->start_period_us), "standby_after_ms",
	    encode_duration_ms(c->standby_after_us), "election_ms",
	    encode_duration_ms(raft->started ? raft->election_us : -1));
}

/* Encode the current Raft members, or the expected members before bootstrap. */
static json_t *encode_members(const struct cluster_config *c, const struct raft_view *raft)
{
	json_t *list = json_array();

	for (size_t i = 0; i < raft->n_members; i++)
		(void)json_array_append_new(
		    list, json_pack("{s:o, s:b, s:b}", "name", json_text(raft->members[i].name),
		                    "voter", raft->members[i].voter, "leads",
		                    raft->members[i].id == raft->leader_id));
	for (size_t i = 0; raft->n_members == 0 && i < c->n_expected; i++)
		(void)json_array_append_new(list, json_pack("{s:o, s:b, s:b}", "name",
		                                            json_text(c->expected[i]), "voter",
		                                            true, "leads", false));
	return list;
}

void explain_json(const struct explain_context *ctx, const struct cluster_explanation *e,
                  const struct cluster_status *status, const struct raft_view *raft, struct buf *b)
{
	json_t *root = encode_inputs(e);
	json_auto_t *rest =
	    json_pack("{s:i, s:s, s:o, s:o, s:o, s:b, s:o, s:o, s:o, s:o, s:o, s:o, s:o}",
	              "version", 1, "software", ERLMCP_VERSION, "node", json_text(ctx->node),
	              "state_age_ms", encode_duration_ms(ctx->now_us - status->state_since_us),
	              "rule", encode_rule(ctx, e->cause), "served", ctx->has_served, "decision",
	              encode_transition(ctx), "clock", encode_clocks(ctx, status), "disk",
	              encode_disk(ctx), "settings", encode_settings(ctx->settings, raft), "members",
	              encode_members(ctx->settings, raft), "alarms", encode_alarms(ctx), "http",
	              encode_http_limits(ctx));

	if (rest == NULL || json_object_update(root, rest) != 0 ||
	    (ctx->corrupted && json_object_set_new(root, "state", json_string("fenced")) != 0) ||
	    (ctx->corrupted && json_object_set_new(root, "why", json_text(status->reason)) != 0)) {
		json_decref(root);
		root = NULL;
	}
	if (ctx->timing.finding[0] != '\0')
		(void)json_object_set_new(
		    root, "timing",
		    json_pack("{s:I, s:s, s:s, s:b}", "rtt_us", (json_int_t)e->longest_rtt_us,
		              "text", ctx->timing.finding, "remedy", ctx->timing.remedy,
		              "reads_failing", ctx->reads_failing));
	if (ctx->link_errors != NULL)
		(void)json_object_set(root, "link_errors", ctx->link_errors);
	if (ctx->pod.checksum != NULL)
		(void)json_object_set_new(root, "pod",
		                          json_pack("{s:o, s:b, s:b, s:o}", "checksum",
		                                    json_text(ctx->pod.checksum), "ready",
		                                    ctx->health.ready, "empty", ctx->pod.empty,
		                                    "message", json_text(ctx->health.message)));
	json_write_line(b, root);
}
