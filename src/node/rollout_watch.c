#include "node/rollout_watch.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/printable.h"
#include "node/node_internal.h"
#include "node/service_view.h"

enum {
	CHECK_INTERVAL_US = 100000,
	RESPONSE_WAIT_US = 30000000, /* after this, a member that does not respond is ignored */
	SLOW_START_US = 60000000,    /* after this, an upstream that is starting raises the alarm */
};

/* views is from service_view_poll(). Returns the number of entries written to ret. */
static size_t collect_peers(const struct node *node, const json_t *views, bool may_wait,
                            struct rollout_peer ret[MEMBERS_MAX])
{
	const struct cluster_status *cluster = &node->sample.cluster;
	size_t n = 0;

	for (const struct member_status *member = cluster->members;
	     member < cluster->members + cluster->n_members; member++) {
		const struct core_report *latest = core_member_report(node->core, member->name);
		const json_t *upstreams = NULL;
		const json_t *view;
		size_t i;

		if (member->self)
			continue;
		json_array_foreach (views, i, view) {
			const char *name = json_string_value(json_object_get(view, "name"));

			if (name != NULL && strcmp(name, member->name) == 0)
				upstreams = json_object_get(view, "upstreams");
		}
		ret[n++] = (struct rollout_peer){
		    .name = member->name,
		    .reachable = member->reachable,
		    .awaited = may_wait && member->reachable && !json_is_array(upstreams),
		    .upstreams = upstreams,
		    .held = latest != NULL && latest->report.awaits_upstreams};
	}
	return n;
}

static void describe(struct rollout_watch *watch, const struct rollout_verdict *verdict)
{
	const struct upstream_stats *upstream = verdict->upstream;
	struct buf error;

	watch->message[0] = '\0';
	if (verdict->state < ROLLOUT_STARTING)
		return;
	buf_init(&error, SIZE_MAX);
	printable_text(&error, verdict->state == ROLLOUT_HELD ? upstream->check_error
	                                                      : "it is still starting");
	(void)snprintf(watch->message, sizeof watch->message,
	               "upstream %.64s works on %.80s, but not on this node: %.180s. %s",
	               upstream->name, verdict->peer,
	               buf_text(&error) == NULL ? "" : buf_text(&error),
	               verdict->state == ROLLOUT_HELD
	                   ? "Correct this node's image or environment, or roll back (RB-011)"
	                   : "See `erlmcp-admin logs`");
	buf_close(&error);
}

static void set_alarm(struct node *n, bool raised)
{
	char text[ALARM_TEXT_MAX];
	const struct core_event event = {.type = CORE_EV_ALARM,
	                                 .alarm = ALARM_UPSTREAM_MISSING,
	                                 .up = raised,
	                                 .peer = "",
	                                 .text = text};

	if (raised == n->rollout.alarm)
		return;
	n->rollout.alarm = raised;
	(void)snprintf(text, sizeof text, "%.60s%s%s", alarm_title(event.alarm), raised ? ": " : "",
	               raised ? n->rollout.message : "");
	node_on_core_event(n, &event);
}

static bool has_passed(const struct rollout_watch *watch)
{
	return watch->unverified != NULL && watch->state == ROLLOUT_PASSED;
}

/* Without a quorum, the node may not have met the members that matter. */
static bool can_check(const struct node *n)
{
	return n->rollout.has_stats && n->running && !n->stopping && !n->upstream_config.unloaded &&
	       core_may_serve(n->core);
}

void rollout_watch_tick(struct node *n, int64_t now_us)
{
	struct rollout_watch *watch = &n->rollout;
	struct rollout_peer peers[MEMBERS_MAX];
	struct rollout_verdict verdict;
	json_t *views = NULL;
	size_t n_peers;

	if (has_passed(watch) || now_us - watch->checked_us < CHECK_INTERVAL_US || !can_check(n))
		return;
	watch->checked_us = now_us;
	if (watch->unverified == NULL) {
		watch->unverified = rollout_select(n->upstream_stats, n->n_upstreams,
		                                   n->config->upstreams_optional);
		watch->began_us = now_us;
	}
	core_status(n->core, &n->sample.cluster, &n->sample.raft);
	if (watch->state != ROLLOUT_PASSED) /* usually, the first check needs no query */
		views = service_view_poll(n, &n->sample.cluster);
	n_peers = collect_peers(n, views, now_us - watch->began_us < RESPONSE_WAIT_US, peers);
	verdict =
	    rollout_check(watch->unverified, n->upstream_stats, n->n_upstreams, peers, n_peers);
	json_decref(views);
	watch->state = verdict.state;
	describe(watch, &verdict);
	set_alarm(n, verdict.state == ROLLOUT_HELD ||
	                 (verdict.state == ROLLOUT_STARTING &&
	                  (watch->alarm || now_us - watch->began_us >= SLOW_START_US)));
}

const char *rollout_watch_obstacle(const struct node *n)
{
	const struct rollout_watch *watch = &n->rollout;

	if (n->frontend == NULL || n->upstream_set == NULL ||
	    (watch->unverified != NULL && watch->state <= ROLLOUT_RELEASED))
		return NULL;
	return watch->message[0] != '\0'
	           ? watch->message
	           : "comparing this node's upstreams with the other members'";
}
