#include "sim/workloads/operator.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "sim/checkers/check.h"
#include "sim/environment/growth.h"
#include "sim/environment/member.h"
#include "sim/environment/process.h"
#include "sim/workloads/retirement.h"

enum {
	JOBS_MAX = 8,                 /* maximum number of queued commands */
	JOB_TIMEOUT_US = 12000000,    /* a command is abandoned after this time */
	RETRY_MIN_US = 200000,        /* minimum delay between attempts */
	RETRY_MAX_US = 1500000,       /* maximum delay between attempts */
	STUCK_US = 5000000,           /* a change without progress is canceled after this time */
	DAMAGE_COOLDOWN_US = 8000000, /* no removal or demotion this soon after disk damage */
	HEAL_GRACE_US = 3000000,      /* retries continue this long after faults are healed */
};

/* A queued operator command and its retry state. */
struct operator_job {
	bool used;
	bool in_flight; /* submitted to a node, which has not replied yet */
	uint64_t id;    /* matches replies to this job */
	struct membership_command command;
	unsigned subject;    /* index of the affected node, or w->n if none */
	int64_t next_us;     /* time of the next attempt */
	int64_t deadline_us; /* when the command is abandoned */
};

struct sim_operator {
	struct prng random;
	struct operator_job jobs[JOBS_MAX];
	uint64_t last_job_id;
	uint64_t plan;        /* ID of the membership plan active at the last tick, or 0 */
	uint64_t config_hash; /* hash of the Raft configuration at the last tick */
	int64_t progress_us;  /* when the plan last made progress */
	struct retirement retirement;
};

/* Callback context of a submitted operator command. */
struct submit_context {
	struct world *w;
	struct node *node;
	uint64_t job_id;
};

static const struct {
	enum membership_command_type type;
	enum plan_kind kind;
} kinds[FAULT_KINDS] = {
    [FAULT_MEMBER_JOIN] = {MEMBERSHIP_CMD_PLAN, PLAN_JOIN},
    [FAULT_MEMBER_STANDBY] = {MEMBERSHIP_CMD_PLAN, PLAN_STANDBY},
    [FAULT_MEMBER_REPLACE] = {MEMBERSHIP_CMD_PLAN, PLAN_REPLACE},
    [FAULT_MEMBER_PROMOTE] = {MEMBERSHIP_CMD_PLAN, PLAN_PROMOTE},
    [FAULT_MEMBER_DEMOTE] = {MEMBERSHIP_CMD_PLAN, PLAN_DEMOTE},
    [FAULT_MEMBER_LEAVE] = {MEMBERSHIP_CMD_PLAN, PLAN_LEAVE},
    [FAULT_MEMBER_CANCEL] = {MEMBERSHIP_CMD_CANCEL, PLAN_NONE},
    [FAULT_MEMBER_LEAD] = {MEMBERSHIP_CMD_TRANSFER, PLAN_NONE},
};

static struct operator_job *add_job(struct world *w, enum membership_command_type type,
                                    enum plan_kind kind, unsigned subject)
{
	struct sim_operator *o = w->operator_state;

	for (unsigned i = 0; i < JOBS_MAX; i++) {
		struct operator_job *job = &o->jobs[i];

		if (job->used)
			continue;
		*job = (struct operator_job){.used = true,
		                             .id = ++o->last_job_id,
		                             .command = {.type = type, .kind = kind},
		                             .subject = subject,
		                             .next_us = w->now_us,
		                             .deadline_us = w->now_us + JOB_TIMEOUT_US};
		if (subject < w->n)
			memcpy(job->command.subject, w->nodes[subject].name, NODE_NAME_MAX);
		return job;
	}
	return NULL;
}

void operator_enqueue(struct world *w, const struct plan_fault *f)
{
	struct operator_job *job = add_job(w, kinds[f->kind].type, kinds[f->kind].kind, f->a - 1);

	if (job != NULL && f->kind == FAULT_MEMBER_REPLACE)
		memcpy(job->command.other, w->nodes[f->b - 1].name, NODE_NAME_MAX);
}

/* --- Manual steps ---------------------------------------------------------------------------- */

static bool adds_member(const struct operator_job *job)
{
	return job->command.type == MEMBERSHIP_CMD_PLAN &&
	       (job->command.kind == PLAN_JOIN || job->command.kind == PLAN_STANDBY ||
	        job->command.kind == PLAN_REPLACE);
}

static bool removes_or_demotes(const struct operator_job *job)
{
	return job->command.type == MEMBERSHIP_CMD_PLAN &&
	       (job->command.kind == PLAN_LEAVE || job->command.kind == PLAN_DEMOTE ||
	        job->command.kind == PLAN_REPLACE);
}

/* Return the member whose homes a command would take out of the cluster, or NULL. */
static struct node *find_retiree(struct world *w, const struct operator_job *job)
{
	const struct membership_command *command = &job->command;

	for (unsigned i = 0; w->plan.homes && i < w->n; i++) {
		if ((command->kind == PLAN_LEAVE && i == job->subject) ||
		    (command->kind == PLAN_REPLACE &&
		     strcmp(command->other, w->nodes[i].name) == 0))
			return &w->nodes[i];
	}
	return NULL;
}

static void reset_data_dir(struct node *node)
{
	process_kill(node, true, false);
	world_trace(node->world, node, "operator", "moves the data directory aside");
	process_seed_with_all_nodes(node);
	node->discard_data_dir = true;
	process_start_in(node, 0);
}

/* Return true if no disk is damaged or was damaged recently. A lost disk, detected or not, uses up
 * the failure tolerance needed to remove a voter. */
static bool is_removal_safe(const struct world *w)
{
	for (unsigned i = 0; i < w->n; i++) {
		if (w->nodes[i].discard_data_dir || disk_is_corrupt(&w->nodes[i].disk))
			return false;
	}
	return w->now_us - check_last_data_loss_us(w) >= DAMAGE_COOLDOWN_US;
}

/* --- Commands -------------------------------------------------------------------------------- */

static void schedule_retry(struct world *w, struct operator_job *job)
{
	job->in_flight = false;
	job->next_us =
	    w->now_us + prng_range(&w->operator_state->random, RETRY_MIN_US, RETRY_MAX_US);
}

static struct operator_job *find_job(struct sim_operator *o, uint64_t id)
{
	for (unsigned i = 0; i < JOBS_MAX; i++) {
		if (o->jobs[i].used && o->jobs[i].id == id)
			return &o->jobs[i];
	}
	return NULL;
}

static void on_command_reply(void *arg, enum status st, const char *text)
{
	struct submit_context *ctx = arg;
	struct world *w = ctx->w;
	struct operator_job *job = find_job(w->operator_state, ctx->job_id);

	world_hash_event(w, 700, ctx->job_id, st);
	world_trace(w, ctx->node, "operator", "command returned %s: %s", status_name(st), text);
	if (ctx->node->dead)
		st = ST_UNKNOWN;
	free(ctx);
	if (job == NULL)
		return;
	if (st == ST_OK || st == ST_EXISTS || st == ST_INVALID || st == ST_LIMIT ||
	    (st == ST_NOT_FOUND && job->command.type == MEMBERSHIP_CMD_CANCEL)) {
		w->stats.membership_commands += st == ST_OK;
		job->used = false;
		return;
	}
	/* Follow the advice in the error: a removed member needs an empty data directory to
	 * rejoin. */
	if (st == ST_REFUSED && adds_member(job) && strstr(text, "was a member before") != NULL)
		reset_data_dir(&w->nodes[job->subject]);
	schedule_retry(w, job);
}

static struct node *choose_serving_node(struct world *w)
{
	unsigned first = (unsigned)(prng_next(&w->operator_state->random) % w->n);

	for (unsigned i = 0; i < w->n; i++) {
		struct node *node = &w->nodes[(first + i) % w->n];

		if (node->state == PROCESS_UP && !node->paused && !process_is_stalled(node) &&
		    core_may_serve(node->core))
			return node;
	}
	return NULL;
}

/* Return the leader of a growing cluster if it has seeds and is the only voter, or NULL. */
static struct node *find_growing_sole_voter(struct world *w)
{
	struct node *leader = w->growth.has_seeds ? member_leader(w) : NULL;

	return leader != NULL && core_raft_view(leader->core)->n_voters == 1 ? leader : NULL;
}

static void submit_job(struct world *w, struct operator_job *job)
{
	struct node *sole_voter = find_growing_sole_voter(w);
	struct node *node = sole_voter != NULL ? sole_voter : choose_serving_node(w);
	struct node *retiree = find_retiree(w, job);
	struct submit_context *ctx;

	if (retiree != NULL && !retirement_prepare(&w->operator_state->retirement, retiree))
		return;
	if (adds_member(job) && w->nodes[job->subject].removed &&
	    w->nodes[job->subject].state == PROCESS_DOWN &&
	    !w->nodes[job->subject].discard_data_dir)
		reset_data_dir(&w->nodes[job->subject]);
	if (node == NULL || (removes_or_demotes(job) && !is_removal_safe(w))) {
		schedule_retry(w, job);
		return;
	}
	ctx = malloc(sizeof *ctx);
	assert(ctx != NULL);
	*ctx = (struct submit_context){w, node, job->id};
	job->in_flight = true;
	world_trace(w, node, "operator", "submits command %u (plan kind %u) for %s %s",
	            (unsigned)job->command.type, (unsigned)job->command.kind, job->command.subject,
	            job->command.other);
	core_change_membership(node->core, &job->command, on_command_reply, ctx);
	process_wake(node);
}

/* Cancel a membership change that has made no progress for STUCK_US. A change whose node is
 * permanently down waits forever unless the operator intervenes. */
static void cancel_stuck_change(struct world *w)
{
	struct sim_operator *o = w->operator_state;
	const struct raft_view *view = member_latest_view(w);
	uint64_t plan = view == NULL ? 0 : view->plan.id;
	uint64_t config_hash = view == NULL ? 0 : member_config_hash(view);

	if (plan == 0 || plan != o->plan || config_hash != o->config_hash) {
		o->plan = plan;
		o->config_hash = config_hash;
		o->progress_us = w->now_us;
	} else if (w->now_us - o->progress_us >= STUCK_US) {
		o->progress_us = w->now_us;
		(void)add_job(w, MEMBERSHIP_CMD_CANCEL, PLAN_NONE, w->n);
	}
}

/* Return true if the job should be dropped because the grace period after healing all faults has
 * passed. Cancellations are exempt, and so is a cluster that still needs its second voter. */
static bool is_past_heal_grace(struct world *w, const struct operator_job *job)
{
	if (find_growing_sole_voter(w) != NULL && job->command.kind == PLAN_JOIN)
		return false;
	return w->healed && job->command.type != MEMBERSHIP_CMD_CANCEL &&
	       w->now_us - w->healed_us >= HEAL_GRACE_US;
}

/* Canceled joins and removals can leave a sole voter with no node that asks to become a voter. */
static void add_second_voter(struct world *w)
{
	if (!w->healed || find_growing_sole_voter(w) == NULL)
		return;
	if (!operator_busy(w) && !sim_growth_is_pending(w))
		(void)add_job(w, MEMBERSHIP_CMD_PLAN, PLAN_JOIN, 1);
}

static void advance_retirement(struct world *w)
{
	struct sim_operator *o = w->operator_state;
	const struct raft_view *view = member_latest_view(w);
	bool is_wanted = view == NULL || view->plan.id != 0;

	if (o->retirement.member == NULL)
		return;
	for (unsigned i = 0; i < JOBS_MAX; i++) {
		if (o->jobs[i].used && find_retiree(w, &o->jobs[i]) == o->retirement.member)
			is_wanted = true;
	}
	retirement_tick(&o->retirement, choose_serving_node(w), is_wanted);
}

void operator_tick(struct world *w)
{
	advance_retirement(w);
	cancel_stuck_change(w);
	add_second_voter(w);
	for (unsigned i = 0; i < JOBS_MAX; i++) {
		struct operator_job *job = &w->operator_state->jobs[i];

		if (!job->used || job->in_flight || job->next_us > w->now_us)
			continue;
		if (job->deadline_us <= w->now_us || is_past_heal_grace(w, job))
			job->used = false;
		else
			submit_job(w, job);
	}
}

bool operator_busy(const struct world *w)
{
	const struct raft_view *view = member_latest_view(w);

	for (unsigned i = 0; i < JOBS_MAX; i++) {
		const struct operator_job *job = &w->operator_state->jobs[i];

		if (job->used && (job->in_flight || w->healed))
			return true;
	}
	return w->operator_state->retirement.member != NULL || (view != NULL && view->plan.id != 0);
}

struct sim_operator *operator_new(struct world *w)
{
	struct sim_operator *o = calloc(1, sizeof *o);

	assert(o != NULL);
	o->random = world_derive_prng(w->plan.seed, 6);
	return o;
}

void operator_free(struct sim_operator *o)
{
	free(o);
}
