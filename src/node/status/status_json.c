#include "node/status/status_json.h"

#include <assert.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>

#include "gateway/catalog/upstream_config.h"
#include "gateway/frontend/drain.h"
#include "lib/base/json_text.h"
#include "node/status/upstreams_json.h"
#include "replication/cluster/links.h"
#include "replication/replica/core.h"
#include "replication/replica/core_consistency.h"
#include "telemetry/metrics/metrics_view.h"

enum { TEXT_MAX = 1024 }; /* fits an alarm or reason message */

static json_t *hex_json(uint64_t v)
{
	char s[32];

	(void)snprintf(s, sizeof s, "%016" PRIx64, v);
	return json_string(s);
}

static json_t *uint_json(uint64_t v)
{
	return json_integer((json_int_t)v);
}

/* Convert microseconds to JSON milliseconds. A negative value (never, or unknown) becomes null. */
static json_t *ms_or_null(int64_t us)
{
	return us < 0 ? json_null() : json_real((double)us / 1000.0);
}

static json_t *signed_ms_json(int64_t us)
{
	return json_real((double)us / 1000.0);
}

static const char *raft_member_name(const struct raft_view *raft, uint64_t id)
{
	for (size_t i = 0; id != 0 && i < raft->n_members; i++) {
		if (raft->members[i].id == id)
			return raft->members[i].name;
	}
	return NULL;
}

static const char *member_role_name(const struct member_status *m, const struct raft_view *raft)
{
	if (m->raft_id != 0 && m->raft_id == raft->leader_id)
		return "leader";
	if (m->self && raft->started && raft->role == ROLE_CANDIDATE)
		return "candidate";
	if (m->voter)
		return "follower";
	return m->raft_id != 0 && raft_member_name(raft, m->raft_id) != NULL ? "learner" : "none";
}

/* Build the summary fields. They come first and are not nested, so that scripts can extract them
 * without a JSON parser. */
static json_t *summary_json(const struct status_extra *x, const struct cluster_status *c,
                            const struct raft_view *raft)
{
	static const char *const sides[] = {"unknown", "minority", "majority"};
	const char *leader = raft_member_name(raft, raft->leader_id);

	return json_pack(
	    "{s:i, s:o, s:s, s:s, s:b, s:i, s:i, s:o, s:o, s:o, s:o, s:b, s:b}", "version", 1,
	    "node", json_text(x->node), "state", cluster_state_name(c->state), "side",
	    sides[c->side], "serving", x->health.ready, "reachable", (int)c->reachable, "needed",
	    (int)c->needed, "leader", leader == NULL ? json_null() : json_text(leader), "why",
	    json_text(c->reason), "state_age_ms", ms_or_null(x->now_us - c->state_since_us),
	    "countdown_left_ms", ms_or_null(c->countdown_left_us), "served", c->served,
	    "force_shutdown", x->force_shutdown);
}

static json_t *quorum_json(const struct status_extra *x, const struct cluster_status *c)
{
	return json_pack("{s:i, s:i, s:b, s:b, s:o}", "configured", (int)c->configured, "size",
	                 (int)c->quorum_size, "mismatch", c->quorum_mismatch, "regrowing",
	                 c->recovering, "warning",
	                 x->warning == NULL ? json_null() : json_text(x->warning));
}

static json_t *raft_json(const struct cluster_status *c, const struct raft_view *raft)
{
	static const char *const roles[] = {"follower", "candidate", "leader"};

	return json_pack("{s:b, s:s, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:b}", "started",
	                 raft->started, "role", raft->started ? roles[raft->role] : "none", "term",
	                 uint_json(raft->term), "commit", uint_json(raft->commit), "stored",
	                 uint_json(raft->last_stored), "applied", uint_json(raft->last_applied),
	                 "lease_left_ms",
	                 c->lease_left_us <= 0 ? json_real(0.0) : ms_or_null(c->lease_left_us),
	                 "promise_ms", ms_or_null(raft->promise_us), "election_ms",
	                 ms_or_null(raft->election_us), "transferring", raft->transferring);
}

static json_t *uint_or_null(uint64_t v)
{
	return v == REPORT_UNKNOWN ? json_null() : uint_json(v);
}

static json_t *member_alarms_json(const struct member_report *r, int64_t received_wall_ms)
{
	json_t *list = json_array();

	for (size_t i = 0; i < report_alarm_count(r); i++)
		(void)json_array_append_new(
		    list, json_pack("{s:o, s:s, s:o, s:I}", "word", json_text(r->alarms[i].name),
		                    "runbook", alarm_runbook(r->alarms[i].name), "text",
		                    json_text(r->alarms[i].text), "since_ms",
		                    (json_int_t)(received_wall_ms - (int64_t)r->alarms[i].age_ms)));
	return list;
}

/* Convert a member's latest status report to JSON, or return JSON null if it has sent none. */
static json_t *member_report_json(const struct status_extra *x, const struct core_report *report)
{
	const struct member_report *r;
	int64_t age_ms;

	if (report == NULL)
		return json_null();
	r = &report->report;
	age_ms = (x->now_us - report->received_us) / 1000;
	return json_pack(
	    "{s:I, s:b, s:b, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:b}", "age_ms",
	    (json_int_t)age_ms, "stopping", r->stopping != 0, "draining", r->draining != 0,
	    "software", json_text(r->software), "uptime_ms", uint_json(r->uptime_ms), "state_ms",
	    uint_json(r->state_ms), "sessions", uint_json(r->sessions), "clients",
	    uint_json(r->clients), "disk_free_bytes", uint_or_null(r->disk_free), "disk_size_bytes",
	    uint_or_null(r->disk_size), "paused_ms", uint_json(r->paused_ms), "paused_ago_ms",
	    r->paused_ms == 0 ? json_null() : uint_json(r->paused_ago_ms + (uint64_t)age_ms),
	    "n_alarms", uint_json(r->n_alarms), "alarms",
	    member_alarms_json(r, x->wall_ms - age_ms), "awaits_upstreams", r->awaits_upstreams);
}

static json_t *member_json(const struct member_status *m, const struct raft_view *raft)
{
	const bool known = m->self || m->since_contact_us >= 0;
	const uint64_t applied = m->self ? raft->last_applied : m->applied;
	const uint64_t lag = raft->commit > applied ? raft->commit - applied : 0;
	const bool clock_known = m->clock.error_us >= 0;
	const bool wall_known = m->wall.error_us >= 0;

	return json_pack(
	    "{s:o, s:o, s:s, s:b, s:b, s:b, s:b, s:b, s:b, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, "
	    "s:b, s:o, s:s?, s:b}",
	    "name", json_text(m->name), "raft_id",
	    m->raft_id == 0 ? json_null() : hex_json(m->raft_id), "role", member_role_name(m, raft),
	    "self", m->self, "voter", m->voter, "member", m->member, "linked", m->linked, "heard",
	    m->reachable, "hears_us", m->sees_local_node, "state",
	    known ? json_text(cluster_state_name(m->state)) : json_null(), "last_contact_ms",
	    m->self ? json_null() : ms_or_null(m->since_contact_us), "rtt_us",
	    m->rtt_us < 0 ? json_null() : json_integer(m->rtt_us), "clock_offset_us",
	    clock_known ? json_integer(m->clock.us) : json_null(), "clock_error_us",
	    clock_known ? json_integer(m->clock.error_us) : json_null(), "applied",
	    known ? uint_json(applied) : json_null(), "lag", known ? uint_json(lag) : json_null(),
	    "stored", known ? uint_json(m->stored) : json_null(), "storing", m->writable,
	    "wall_offset_ms", wall_known ? signed_ms_json(m->wall.us) : json_null(), "refused",
	    refusal_to_string(m->refusal), "dead", m->dead);
}

static json_t *members_json(const struct status_extra *x, const struct cluster_status *c,
                            const struct raft_view *raft)
{
	json_t *list = json_array();

	for (size_t i = 0; i < c->n_members; i++) {
		json_t *entry = member_json(&c->members[i], raft);

		(void)json_object_set_new(entry, "report", member_report_json(x, x->reports[i]));
		(void)json_array_append_new(list, entry);
	}
	return list;
}

static int64_t longest_rtt_us(const struct cluster_status *c)
{
	int64_t rtt_us = 0;

	for (size_t i = 0; i < c->n_members; i++) {
		if (c->members[i].reachable && c->members[i].rtt_us > rtt_us)
			rtt_us = c->members[i].rtt_us;
	}
	return rtt_us;
}

static json_t *edge_json(const struct status_extra *x, const struct cluster_status *c, size_t from,
                         size_t to)
{
	const struct edge_status *e = &c->edges[from][to];
	const struct edge_status *reverse = &c->edges[to][from];
	const bool stalled =
	    x->config != NULL && e->known && !e->up && reverse->known && !reverse->up &&
	    links_failed_first(x->config, reverse->age_us - e->age_us, longest_rtt_us(c));
	/* Cap the age at the uptime, for edges whose state no report has ever changed. */
	const int64_t age_us = e->age_us < x->uptime_ms * 1000 ? e->age_us : x->uptime_ms * 1000;

	return json_pack("{s:o, s:o, s:o, s:o, s:b}", "from", json_text(c->members[from].name),
	                 "to", json_text(c->members[to].name), "up",
	                 e->known ? json_boolean(e->up) : json_null(), "age_ms",
	                 e->known ? ms_or_null(age_us) : json_null(), "stalled", stalled);
}

static json_t *edges_json(const struct status_extra *x, const struct cluster_status *c)
{
	json_t *list = json_array();

	for (size_t from = 0; from < c->n_members; from++) {
		for (size_t to = 0; to < c->n_members; to++) {
			if (from != to)
				(void)json_array_append_new(list, edge_json(x, c, from, to));
		}
	}
	return list;
}

static void __attribute__((format(printf, 2, 3))) append_message(json_t *list, const char *fmt, ...)
{
	char s[TEXT_MAX];
	va_list args;

	va_start(args, fmt);
	(void)vsnprintf(s, sizeof s, fmt, args);
	va_end(args);
	(void)json_array_append_new(list, json_text(s));
}

static void append_one_way_partition(json_t *list, const struct cluster_status *c, size_t i,
                                     size_t j)
{
	const struct edge_status *forward = &c->edges[i][j];
	const struct edge_status *reverse = &c->edges[j][i];

	/* The last report of a dead member still shows it receiving heartbeats. */
	if (c->members[i].dead || c->members[j].dead)
		return;
	if (forward->known && reverse->known && forward->up != reverse->up)
		append_message(list, "one-way partition: %s receives nothing from %s",
		               c->members[forward->up ? i : j].name,
		               c->members[forward->up ? j : i].name);
}

/* List contradictions between link state, heartbeats and membership, such as one-way partitions. */
static json_t *disagreements_json(const struct cluster_status *c, const struct raft_view *raft)
{
	json_t *list = json_array();

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member_status *m = &c->members[i];

		if (!m->self && m->linked && !m->reachable)
			append_message(list, "%s: the connection is up, but no heartbeats arrive",
			               m->name);
		if (!m->self && m->reachable && !m->sees_local_node)
			append_message(
			    list, "%s sends heartbeats, but receives none from this node", m->name);
		if (m->reachable && !m->member && c->needs_seeds)
			append_message(
			    list,
			    "%s is reachable but not a member: this node admits it once it "
			    "is restarted with ERLMCP_SEED_NODES",
			    m->name);
		else if (m->reachable && raft->started && !m->member && raft->n_voters > 0)
			append_message(
			    list,
			    "%s is reachable but not a member: `erlmcp-admin cluster join %s`",
			    m->name, m->name);
		for (size_t j = 0; j < i; j++)
			append_one_way_partition(list, c, i, j);
	}
	return list;
}

static json_t *alarms_json(const struct status_extra *x)
{
	json_t *list = json_array();

	for (size_t i = 0; i < x->n_alarms; i++)
		(void)json_array_append_new(
		    list, json_pack("{s:s?, s:s, s:o, s:I}", "word", x->alarms[i].name, "runbook",
		                    alarm_runbook(x->alarms[i].name), "text",
		                    json_text(x->alarms[i].text), "since_ms",
		                    (json_int_t)x->alarms[i].since_ms));
	return list;
}

static json_t *limits_json(const struct status_extra *x)
{
	json_t *list = json_array();

	for (size_t i = 0; i < x->n_limits; i++) {
		const struct metrics_limit *l = &x->limits[i];

		(void)json_array_append_new(
		    list,
		    json_pack("{s:s, s:o, s:I, s:I}", "name", l->name, "in_use",
		              isnan(l->in_use) ? json_null() : json_integer((json_int_t)l->in_use),
		              "limit", (json_int_t)l->limit, "refused", (json_int_t)l->refusals));
	}
	return list;
}

static json_t *store_json(const struct status_extra *x)
{
	return json_pack("{s:o, s:o, s:o}", "sessions", uint_json(x->sessions), "index",
	                 uint_json(x->store_index), "digest", hex_json(x->store_digest));
}

static json_t *consistency_json(const struct consistency_stats *t)
{
	if (t == NULL)
		return json_null();
	return json_pack(
	    "{s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:b}", "rounds",
	    uint_json(t->checks), "failed", uint_json(t->failed), "unequal",
	    uint_json(t->mismatches), "replaced", uint_json(t->resyncs), "index",
	    t->index == 0 ? json_null() : uint_json(t->index), "equal",
	    t->index == 0 ? json_null() : json_boolean(t->equal), "digest", hex_json(t->digest),
	    "verified_index", t->verified_index == 0 ? json_null() : uint_json(t->verified_index),
	    "verified_digest", hex_json(t->verified_digest), "sweeps", uint_json(t->scrub_passes),
	    "objects", uint_json(t->objects_scrubbed), "damaged", t->corrupt);
}

static json_t *sync_progress_json(const struct replica_progress *s)
{
	if (s == NULL)
		return json_null();
	return json_pack("{s:o, s:o, s:o, s:o, s:o}", "fetching",
	                 s->fetch_index == 0 ? json_null() : uint_json(s->fetch_index), "bytes_all",
	                 uint_json(s->bytes_total), "bytes_done", uint_json(s->bytes_done),
	                 "elapsed_ms", uint_json(s->elapsed_ms), "transfers",
	                 uint_json(s->snapshots_fetched));
}

static json_t *drain_json(const struct status_extra *x)
{
	const struct drain_status *d = x->drain;
	int64_t left_us = x->drain_deadline_us - x->now_us;

	if (d == NULL)
		return json_null();
	if (d->calls > 0 && d->calls == d->overdue_calls && !d->has_deferred_moves)
		left_us = 0;
	return json_pack("{s:b, s:b, s:I, s:o, s:o, s:o}", "stopping", x->stopping, "drained",
	                 d->phase != DRAIN_OFF && d->requests + d->calls + d->instances == 0,
	                 "left_ms", (json_int_t)(left_us > 0 ? left_us / 1000 : 0), "requests",
	                 uint_json(d->requests), "calls", uint_json(d->calls), "instances",
	                 uint_json(d->instances));
}

static json_t *upstream_config_json(const struct status_extra *x)
{
	const struct upstream_config_report *r = x->upstream_config;
	json_t *config =
	    json_pack("{s:b, s:o, s:s?, s:o, s:{}}", "loaded", !r->unloaded, "revision",
	              uint_json(x->revision), "digest", r->digest[0] == '\0' ? NULL : r->digest,
	              "error", json_text_or_null(r->error), "tool_sets");

	(void)json_object_update(config, x->catalog_status);
	return config;
}

void status_json(const struct status_extra *x, const struct cluster_status *c,
                 const struct raft_view *raft, struct buf *b)
{
	json_t *root = summary_json(x, c, raft);
	json_t *rest;

	assert(c->n_members <= MEMBERS_MAX);
	rest = json_pack(
	    "{s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:s, s:I, s:I, s:I, s:o, s:o, s:o, s:o, s:o}",
	    "quorum", quorum_json(x, c), "change", json_text_or_null(c->change), "raft",
	    raft_json(c, raft), "members", members_json(x, c, raft), "edges", edges_json(x, c),
	    "disagreements", disagreements_json(c, raft), "alarms", alarms_json(x), "store",
	    store_json(x), "software", ERLMCP_VERSION, "pid", (json_int_t)x->pid, "uptime_ms",
	    (json_int_t)x->uptime_ms, "wall_ms", (json_int_t)x->wall_ms, "cluster_id",
	    x->cluster_id == 0 ? json_null() : hex_json(x->cluster_id), "view",
	    hex_json(c->view_hash), "audit", consistency_json(x->consistency), "sync",
	    sync_progress_json(x->sync), "limits", limits_json(x));
	if (rest == NULL || json_object_update(root, rest) != 0) {
		json_decref(root);
		root = NULL;
	}
	json_decref(rest);
	if (x->dist_address != NULL)
		(void)json_object_set_new(
		    root, "listener",
		    json_pack("{s:s, s:i}", "address", x->dist_address, "port", (int)x->dist_port));
	if (x->link_errors != NULL)
		(void)json_object_set(root, "link_errors", x->link_errors);
	if (x->copy_counts.homes > 0)
		(void)json_object_set_new(root, "homes",
		                          json_pack("{s:o, s:o, s:o}", "count",
		                                    uint_json(x->copy_counts.homes), "uncopied",
		                                    uint_json(x->copy_counts.uncopied), "too_large",
		                                    uint_json(x->copy_counts.too_large)));
	if (c->quorum_stalled)
		(void)json_object_set_new(root, "quorum_stalled", json_true());
	if (x->http_port_busy)
		(void)json_object_set_new(root, "http_port_busy", json_true());
	(void)json_object_set_new(
	    root, "health",
	    json_pack("{s:s?, s:o, s:s?}", "reason", x->health.reason, "message",
	              x->health.message == NULL ? json_null() : json_text(x->health.message),
	              "remedy", x->health.remedy));
	(void)json_object_set_new(root, "revision", uint_json(x->revision));
	(void)json_object_set_new(root, "drain", drain_json(x));
	(void)json_object_set_new(root, "upstreams", upstreams_json(x->upstreams, x->n_upstreams));
	if (x->key_rotation != NULL && x->key_rotation[0] != '\0')
		(void)json_object_set_new(root, "key_rotation", json_text(x->key_rotation));
	if (x->files != NULL && x->files[0] != '\0')
		(void)json_object_set_new(root, "files", json_text(x->files));
	if (json_array_size(x->removals) > 0)
		(void)json_object_set(root, "removals", x->removals);
	if (x->upstream_config != NULL)
		(void)json_object_set_new(root, "upstream_config", upstream_config_json(x));
	json_write_line(b, root);
}
