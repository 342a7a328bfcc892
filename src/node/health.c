#include "node/health.h"

#include "base/json_text.h"

static bool is_stopping(const struct health_view *v)
{
	return v->stopping;
}

static bool is_loading(const struct health_view *v)
{
	return v->loading;
}

static bool is_starting(const struct health_view *v)
{
	return v->starting;
}

static bool is_damaged(const struct health_view *v)
{
	return v->damaged;
}

static bool is_gone(const struct health_view *v)
{
	return v->data_gone;
}

static bool is_hanging(const struct health_view *v)
{
	return v->disk_hangs;
}

static bool is_removed(const struct health_view *v)
{
	return v->cluster->state == CLUSTER_STOPPED;
}

static bool has_wrong_cookie(const struct health_view *v)
{
	return !v->may_serve && v->cluster->refusal == REFUSAL_COOKIE;
}

static bool has_taken_name(const struct health_view *v)
{
	return !v->may_serve && v->cluster->refusal == REFUSAL_NAME;
}

static bool is_forming(const struct health_view *v)
{
	return v->cluster->state == CLUSTER_FORMING;
}

static bool is_unstorable(const struct health_view *v)
{
	return v->cluster->state == CLUSTER_SYNCING && v->cluster->unstored > 0 &&
	       v->cluster->storing <= v->cluster->configured / 2;
}

static bool is_left_behind(const struct health_view *v)
{
	return v->cluster->left_behind;
}

static bool is_syncing(const struct health_view *v)
{
	return v->cluster->state == CLUSTER_SYNCING;
}

static bool is_minority(const struct health_view *v)
{
	return v->cluster->state == CLUSTER_FENCED && v->cluster->reachable < v->cluster->needed;
}

static bool is_unconfirmed(const struct health_view *v)
{
	return !v->may_serve;
}

static bool is_unagreed(const struct health_view *v)
{
	return !v->agreed;
}

static bool is_full(const struct health_view *v)
{
	return v->disk_full;
}

static bool is_http_full(const struct health_view *v)
{
	return v->http_full;
}

static bool is_unstored(const struct health_view *v)
{
	return v->cluster->unstored > 0;
}

static bool is_parted(const struct health_view *v)
{
	return v->cluster->parted;
}

static bool is_degraded(const struct health_view *v)
{
	return v->cluster->state == CLUSTER_DEGRADED;
}

static bool is_refused(const struct health_view *v)
{
	for (size_t i = 0; i < v->cluster->n_members; i++) {
		if (v->cluster->members[i].refusal != REFUSAL_NONE)
			return is_degraded(v);
	}
	return false;
}

static bool has_alarm(const struct health_view *v)
{
	return v->alarms > 0;
}

static bool is_ok(const struct health_view *v)
{
	return v->may_serve;
}

/* Health rules in priority order. The first match determines the result. */
static const struct {
	bool (*fits)(const struct health_view *v);
	bool ready;
	const char *reason;
	const char *message; /* if NULL, the reason text of the cluster status is used */
	const char *remedy;
} verdicts[] = {
    {is_stopping, false, "stopping", "this node was told to stop and answers what is under way",
     "none needed; it leaves in good order"},
    {is_loading, false, "loading", NULL,
     "wait; a node with much state or a slow disk takes a while"},
    {is_starting, false, "starting", "this node is starting", "wait"},
    {is_damaged, false, "state_damaged", NULL,
     "none needed: it starts over with the others' state; look at the host's memory"},
    {is_gone, false, "data_directory_gone",
     "this node's data directory was deleted or moved: it keeps nothing when it stops",
     "restart it when the others can do without it (`erlmcp-admin may-stop`); it joins again"},
    {is_hanging, false, "disk_hangs",
     "what this node writes to its data directory does not come back: it neither leads nor votes",
     "look at the mount, at its server or device, and into the system's log; it heals by itself"},
    {is_removed, false, "removed", NULL,
     "it is no member any more: `erlmcp-admin cluster join`, from a member, takes it back"},
    {has_wrong_cookie, false, "wrong_cookie", NULL,
     "it does not heal by itself: give this node the cookie of the other members (ERLANG_COOKIE or "
     "~/.erlang.cookie), and restart it (RB-001)"},
    {has_taken_name, false, "duplicate_name", NULL,
     "give this node a name of its own (ERLMCP_NODE_NAME), or stop the other one of that name"},
    {is_forming, false, "forming", NULL,
     "start the other expected members, or admit this node: `erlmcp-admin cluster join`"},
    {is_unstorable, false, "too_few_store", NULL,
     "free space on the disks that are named, or start a member that is away (RB-009); service "
     "returns by itself"},
    {is_syncing, false, "syncing", NULL, "wait; progress: `erlmcp-admin cluster sync --watch`"},
    {is_minority, false, "no_majority", NULL,
     "restore the network to the other members (RB-008, RB-010); it heals by itself"},
    {is_unconfirmed, false, "no_leader", NULL,
     "wait for the election; if it lasts for seconds, look at the links: `erlmcp-admin cluster "
     "status`"},
    {is_unagreed, false, "founding",
     "the members of this new cluster are agreeing on a version of the state",
     "wait; it takes a moment, or two seconds when a member is away"},
    {is_left_behind, false, "left_behind",
     "this node's disk takes nothing, and entries are missing here: reads would wait in vain",
     "free space in its data directory, or look why the disk does not answer; ask other nodes"},
    {is_full, true, "disk_full",
     "it serves, but a majority of the members has no disk space in reserve: writes are refused",
     "free space in the data directories; service returns by itself"},
    {is_unstored, true, "member_not_storing", NULL,
     "free space on that member's disk, or look why it does not answer; stop no other member"},
    {is_http_full, true, "http_full",
     "it serves, but closes connections of clients: all its places for them are taken",
     "`erlmcp-admin cluster status` names who has most of them, and why there are no more "
     "(RB-001)"},
    {is_refused, true, "member_lost", NULL,
     "that member runs and is refused, `erlmcp-admin cluster status` names the remedy (RB-001)"},
    {is_parted, true, "link_cut", NULL,
     "mend the network between the members that do not hear each other, and restart nobody "
     "(RB-010)"},
    {is_degraded, true, "member_lost", NULL,
     "restore the lost member (RB-010); `erlmcp-admin may-stop NODE` says whether another may go"},
    {has_alarm, true, "alarm", "it serves, and an alarm stands",
     "`erlmcp-admin cluster status` names it"},
    {is_ok, true, "ok", NULL, "none needed"},
};

struct health health_of(const struct health_view *v)
{
	struct health h = {false, "no_leader", "", ""};

	for (size_t i = 0; i < sizeof verdicts / sizeof verdicts[0]; i++) {
		if (!verdicts[i].fits(v))
			continue;
		h.ready = verdicts[i].ready;
		h.reason = verdicts[i].reason;
		h.message = verdicts[i].message != NULL ? verdicts[i].message : v->cluster->why;
		h.remedy = verdicts[i].remedy;
		break;
	}
	return h;
}

void health_json(const struct health_view *v, const struct health *h, struct buf *b)
{
	static const char *const sides[] = {"unknown", "minority", "majority"};
	const struct cluster_status *c = v->cluster;
	json_t *j = json_pack("{s:b, s:b, s:s, s:s, s:s, s:s, s:s, s:s, s:i, s:i, s:s?, s:i, s:I}",
	                      "live", true, "ready", h->ready, "reason", h->reason, "message",
	                      h->message, "remedy", h->remedy, "node", v->node, "state",
	                      cluster_state_name(c->state), "side", sides[c->side], "reachable",
	                      (int)c->reachable, "needed", (int)c->needed, "leader", v->leader,
	                      "alarms", (int)v->alarms, "uptime_ms", (json_int_t)v->uptime_ms);

	json_line(b, j);
}
