#include "node/watch/rollout_watch.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "node/node_internal.h"
#include "node/status/service_view.h"
#include "upstream/upstream.h"

enum {
	CHECK_INTERVAL_US = 100000,
	UPSTREAMS_PER_INTERVAL = 25, /* a check of more takes longer, so it runs less often */
	RESPONSE_WAIT_US = 30000000, /* after this, a member that does not respond is ignored */
	SLOW_START_US = 60000000,    /* after this, an upstream that is starting raises the alarm */
	PROBE_INTERVAL_US = 10000000,
	FILES_WAIT_US = 10000000, /* after this, a node that awaits its files raises the alarm */
	CAUSES_MAX = 800, /* bytes of the message, which leaves room for its last sentences */
};

static const char *const descriptions[PREREQUISITES] = {
    [PREREQUISITE_KEY_FILE] = "the secrets key works",
    [PREREQUISITE_ALL_KEYS] = "the secrets key works",
    [PREREQUISITE_REVISION] = "the current revision loads",
    [PREREQUISITE_RULES] = "the access rules work",
    [PREREQUISITE_ALLOW_LIST] = "sign-in works",
    [PREREQUISITE_SIGN_IN] = "sign-in works",
    [PREREQUISITE_SIGNING_KEYS] = "access tokens work",
    [PREREQUISITE_AUDIT_LOG] = "the audit log works",
    [PREREQUISITE_AGREED_TIME] = "credentials that expire work",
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
			const char *name = json_opt_str(view, "name");

			if (name != NULL && strcmp(name, member->name) == 0)
				upstreams = json_object_get(view, "upstreams");
		}
		ret[n++] = (struct rollout_peer){
		    .name = member->name,
		    .reachable = member->reachable,
		    .awaited = may_wait && member->reachable && !json_is_array(upstreams),
		    .upstreams = upstreams,
		    .met = latest == NULL ? 0 : latest->report.working,
		    .held = latest != NULL && latest->report.awaits_upstreams};
	}
	return n;
}

/* Append a sentence to the message, or only count it in *n_omitted if there is no room. */
static void add_cause(struct rollout_watch *watch, const char *subject, const char *cause,
                      size_t *n_omitted)
{
	const size_t len = strlen(watch->message);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	buf_printf(&text, "%s", subject);
	printable_text(&text, cause);
	if (buf_text(&text) == NULL)
		return;
	if (len == 0 || len + text.len < CAUSES_MAX)
		(void)snprintf(watch->message + len, CAUSES_MAX - len, "%s", buf_text(&text));
	else
		++*n_omitted;
}

/* Add the upstreams that fail here, apart from the one that the message already has, and end it. */
static void finish_message(struct node *n, const struct upstream_stats *named, size_t n_omitted,
                           const char *advice)
{
	struct rollout_watch *watch = &n->rollout;
	char subject[128];
	size_t len;

	for (size_t i = 0; watch->has_stats && i < n->n_upstreams; i++) {
		const struct upstream_stats *upstream = &n->upstream_stats[i];

		if (upstream == named || upstream->check != UPSTREAM_CHECK_FAILED ||
		    upstream_is_listed(n->config->upstreams_optional, upstream->name))
			continue;
		(void)snprintf(subject, sizeof subject, ". Upstream %.64s: ", upstream->name);
		add_cause(watch, subject, upstream->check_error, &n_omitted);
	}
	subject[0] = '\0';
	if (n_omitted > 0)
		(void)snprintf(subject, sizeof subject,
		               ". `erlmcp-admin doctor` on this node shows %zu more", n_omitted);
	len = strlen(watch->message);
	(void)snprintf(watch->message + len, sizeof watch->message - len, "%s%s", subject, advice);
}

static void describe_upstreams(struct node *n, const struct rollout_verdict *verdict)
{
	const bool is_held = verdict->state == ROLLOUT_HELD;
	size_t n_omitted = 0;
	char subject[256];

	n->rollout.message[0] = '\0';
	if (verdict->state < ROLLOUT_STARTING)
		return;
	(void)snprintf(subject, sizeof subject,
	               "upstream %.64s works on %.80s, but not on this node: ",
	               verdict->upstream->name, verdict->peer);
	add_cause(&n->rollout, subject,
	          is_held ? verdict->upstream->check_error : "it is still starting", &n_omitted);
	finish_message(n, verdict->upstream, n_omitted,
	               is_held ? ". Correct this node's image or environment, or roll back (RB-011)"
	                       : ". See `erlmcp-admin logs`");
}

static void describe_prerequisites(struct node *n, const struct rollout_verdict *verdict)
{
	struct rollout_watch *watch = &n->rollout;
	size_t n_omitted = 0;
	char subject[256];

	(void)snprintf(subject, sizeof subject, "%.40s on %.80s, but not on this node: ",
	               descriptions[verdict->prerequisite], verdict->peer);
	add_cause(watch, subject, watch->prerequisites.problems[verdict->prerequisite], &n_omitted);
	for (enum prerequisite i = verdict->prerequisite + 1; i < PREREQUISITES; i++) {
		const char *problem = watch->prerequisites.problems[i];

		/* Both prerequisites of the key can have the same problem. */
		if (problem[0] != '\0' &&
		    strcmp(problem, watch->prerequisites.problems[i - 1]) != 0)
			add_cause(watch, ". Also, ", problem, &n_omitted);
	}
	finish_message(n, NULL, n_omitted, "");
}

static bool has_passed(const struct rollout_watch *watch)
{
	return watch->unverified != NULL && watch->state == ROLLOUT_PASSED;
}

/* Without a quorum, the node may not have met the members that matter. */
static bool can_check(const struct node *n)
{
	return n->rollout.prerequisites.met != 0 && n->running && !n->stopping &&
	       !n->upstream_config.unloaded && core_may_serve(n->core);
}

static void check_prerequisites(struct node *n, int64_t now_us)
{
	struct rollout_watch *watch = &n->rollout;
	struct rollout_peer peers[MEMBERS_MAX];
	const size_t n_peers = collect_peers(n, NULL, false, peers);
	const struct rollout_verdict verdict =
	    rollout_check_prerequisites(&watch->prerequisites, n->config->upstreams_optional, peers,
	                                n_peers, now_us - watch->began_us < RESPONSE_WAIT_US);

	watch->cleared = verdict.state == ROLLOUT_PASSED;
	watch->held = verdict.state == ROLLOUT_HELD;
	watch->message[0] = '\0';
	if (watch->held)
		describe_prerequisites(n, &verdict);
	node_set_alarm(n, ALARM_HELD_BACK, watch->held ? watch->message : NULL);
}

/* Probes are minutes apart, so the provider may have failed for all since this node's last one. */
static void probe_for_held_peers(struct node *n, int64_t now_us)
{
	const uint32_t sign_in = 1U << PREREQUISITE_SIGN_IN;
	struct rollout_peer peers[MEMBERS_MAX];

	if ((n->rollout.prerequisites.met & sign_in) == 0 ||
	    now_us - n->rollout.probed_us < PROBE_INTERVAL_US)
		return;
	n->rollout.probed_us = now_us;
	core_status(n->core, &n->sample.cluster, &n->sample.raft);
	for (size_t i = collect_peers(n, NULL, false, peers); i-- > 0;) {
		if (peers[i].reachable && peers[i].held && (peers[i].met & sign_in) == 0 &&
		    (peers[i].met & 1U << PREREQUISITE_CHECKED) != 0)
			frontend_send_notification(n->frontend, TO_FRONTEND_PROBE_SIGN_IN, NULL, 0);
	}
}

static void check_upstreams(struct node *n, int64_t now_us)
{
	struct rollout_watch *watch = &n->rollout;
	struct rollout_peer peers[MEMBERS_MAX];
	struct rollout_verdict verdict;
	json_auto_t *views = NULL;
	size_t n_peers;

	if (watch->unverified == NULL) {
		watch->unverified = rollout_select(n->upstream_stats, n->n_upstreams,
		                                   n->config->upstreams_optional);
		watch->began_us = now_us;
	}
	if (watch->state != ROLLOUT_PASSED) /* usually, the first check needs no query */
		views = service_view_poll(n, &n->sample.cluster, false);
	n_peers = collect_peers(n, views, now_us - watch->began_us < RESPONSE_WAIT_US, peers);
	verdict =
	    rollout_check(watch->unverified, n->upstream_stats, n->n_upstreams, peers, n_peers);
	watch->state = verdict.state;
	describe_upstreams(n, &verdict);
	watch->alarm = verdict.state == ROLLOUT_HELD ||
	               (verdict.state == ROLLOUT_STARTING &&
	                (watch->alarm || now_us - watch->began_us >= SLOW_START_US));
	node_set_alarm(n, ALARM_UPSTREAM_MISSING, watch->alarm ? watch->message : NULL);
}

/* A recovered node is IDENTITY_ADMITTED too, but has created its cluster. */
static void announce_admission(struct node *n)
{
	const struct identity *id = core_identity(n->core);

	if (n->rollout.announced_admission || id->state != IDENTITY_ADMITTED || id->parent_id != 0)
		return;
	n->rollout.announced_admission = n->frontend != NULL;
	frontend_send_notification(n->frontend, TO_FRONTEND_ADMITTED, &id->cluster_id,
	                           sizeof id->cluster_id);
}

/* check_prerequisites() clears the alarm, because it cannot run before the wait is over. */
static void report_awaited_files(struct node *n, int64_t now_us)
{
	struct rollout_watch *watch = &n->rollout;

	if (!watch->prerequisites.awaits_files)
		return;
	if (watch->files_due_us == 0)
		watch->files_due_us = now_us + FILES_WAIT_US;
	if (now_us < watch->files_due_us)
		return;
	watch->files_due_us = INT64_MAX;
	node_set_alarm(n, ALARM_HELD_BACK,
	               "this new node serves nothing until it has the other members' servers and "
	               "rules: see the Files line of `erlmcp-admin status`");
}

void rollout_watch_tick(struct node *n, int64_t now_us)
{
	struct rollout_watch *watch = &n->rollout;
	const int64_t intervals = 1 + (int64_t)n->n_upstreams / UPSTREAMS_PER_INTERVAL;

	announce_admission(n);
	report_awaited_files(n, now_us);
	if (!can_check(n))
		return;
	probe_for_held_peers(n, now_us);
	if (has_passed(watch) || now_us - watch->checked_us < intervals * CHECK_INTERVAL_US)
		return;
	watch->checked_us = now_us;
	if (watch->began_us == 0)
		watch->began_us = now_us;
	core_status(n->core, &n->sample.cluster, &n->sample.raft);
	if (!watch->cleared)
		check_prerequisites(n, now_us);
	if (watch->cleared && (watch->has_stats || n->upstream_set == NULL))
		check_upstreams(n, now_us);
	if (has_passed(watch))
		core_schedule_report(n->core);
}

const char *rollout_watch_obstacle(const struct node *n)
{
	const struct rollout_watch *watch = &n->rollout;

	if (n->frontend == NULL || (watch->unverified != NULL && watch->state <= ROLLOUT_RELEASED))
		return NULL;
	return watch->message[0] != '\0'
	           ? watch->message
	           : "comparing what this node and the other members can serve";
}
