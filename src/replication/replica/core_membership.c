/* Operator membership commands. Any node accepts them; the leader validates and executes them.
 *
 * The leader replies once the membership plan is committed. From then on the plan proceeds even if
 * leadership changes. A follower forwards a command only once. If no reply arrives, the operator
 * can safely repeat it, because a command that took effect is recognized as already in progress. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "replication/cluster/plan_name.h"
#include "replication/replica/core_internal.h"

enum {
	FORWARD_TIMEOUT_US = 10000000, /* allows for two commits and an election */
	DEFER_TIMEOUT_US = 5000000,    /* maximum time a command stays deferred */
	DEFER_RETRY_US = 20000,        /* retry interval for deferred commands */
};

/* A membership command that this node is executing or has deferred. */
struct membership_op {
	struct core *core;
	struct requester from;
	core_membership_cb cb; /* set for local commands only */
	void *arg;
	struct membership_command command;
	int64_t deadline_us; /* the command is not deferred beyond this time */
	struct membership_decision decision;
};

static void finish_op(struct membership_op *op, enum status st, const char *text)
{
	struct forward_message f = {.type = FORWARD_MEMBERSHIP_REPLY,
	                            .request_id = op->from.request_id,
	                            .st = st,
	                            .bytes = (const uint8_t *)text,
	                            .len = strlen(text)};

	if (op->from.local)
		op->cb(op->arg, st, text);
	else
		core_forward(op->core, op->from.peer, &f, TRAFFIC_NORMAL);
	free(op);
}

/* Log the command and the node it came from, so that operators can later trace the cause of a
 * change. */
static void log_op(struct membership_op *op)
{
	static const char *const type_names[] = {[MEMBERSHIP_CMD_PLAN] = "",
	                                         [MEMBERSHIP_CMD_CANCEL] = "cancel",
	                                         [MEMBERSHIP_CMD_TRANSFER] = "transfer-leader"};
	const struct membership_command *command = &op->command;
	struct core *c = op->core;
	struct core_event ev = {.type = CORE_EV_MEMBERSHIP, .term = c->view.term};

	buf_reset(&c->event_text);
	buf_printf(&c->event_text, "requested %s%s: %s%s", op->from.local ? "here" : "at ",
	           op->from.local ? "" : op->from.peer, type_names[command->type],
	           command->type == MEMBERSHIP_CMD_PLAN ? plan_kind_name(command->kind) : "");
	if (command->type != MEMBERSHIP_CMD_CANCEL)
		buf_printf(&c->event_text, " %s%s%s", command->subject,
		           command->other[0] == '\0' ? "" : " for ", command->other);
	buf_printf(&c->event_text, " (%s)", op->decision.text);
	ev.peer = command->type == MEMBERSHIP_CMD_CANCEL ? "" : command->subject;
	ev.text = buf_text(&c->event_text);
	core_emit(c, &ev);
}

static void on_change_done(void *arg, enum status st)
{
	struct membership_op *op = arg;

	op->core->changing = false;
	op->core->dirty = true;
	if (st == ST_OK) {
		log_op(op);
		finish_op(op, ST_OK, op->decision.text);
		return;
	}
	finish_op(op, ST_UNKNOWN,
	          "leadership changed, but the operation may have started; check `cluster status` "
	          "or repeat the command");
}

static void on_transfer_done(void *arg, enum status st)
{
	struct membership_op *op = arg;

	log_op(op);
	if (st == ST_OK)
		finish_op(op, ST_OK, op->decision.text);
	else
		finish_op(op, ST_TIMEOUT,
		          "leadership transfer timed out; an election will choose the leader");
}

static enum status execute_op(struct core *c, const struct membership_command *command,
                              struct membership_op *op)
{
	enum status st;

	if (c->changing || !c->view.config_committed)
		return ST_AGAIN;
	if (command->type == MEMBERSHIP_CMD_TRANSFER) {
		cluster_release_lease(c->cluster);
		return consensus_transfer_leadership(c->consensus, op->decision.raft_id,
		                                     on_transfer_done, op);
	}
	if (command->type == MEMBERSHIP_CMD_CANCEL) {
		st = consensus_remove(c->consensus, op->decision.plan.id, on_change_done, op);
	} else {
		op->decision.plan.id = c->ops.random(c->ops.arg) | 1;
		st = consensus_record_plan(c->consensus, &op->decision.plan, on_change_done, op);
	}
	c->changing = st == ST_OK;
	return st;
}

/* Defer a command so that it is validated again later, e.g. after the current plan step commits.
 * Returns false if its deadline has passed or no slot is free. */
static bool defer_op(struct core *c, struct membership_op *op)
{
	if (c->ops.now_us(c->ops.arg) >= op->deadline_us)
		return false;
	for (size_t i = 0; i < MEMBERSHIP_OPS_MAX; i++) {
		if (c->deferred_ops[i] == NULL) {
			c->deferred_ops[i] = op;
			c->deferred_us = c->ops.now_us(c->ops.arg);
			return true;
		}
	}
	return false;
}

static void validate_and_execute(struct core *c, struct membership_op *op)
{
	enum status st;

	core_refresh_view(c);
	cluster_validate_command(c->cluster, &c->view, c->ops.now_us(c->ops.arg), &op->command,
	                         &op->decision);
	st = op->decision.st;
	if (st == ST_OK) {
		st = execute_op(c, &op->command, op);
		if (st == ST_OK)
			return;
		(void)snprintf(op->decision.text, sizeof op->decision.text,
		               "cannot start the membership change: %s", status_text(st));
	}
	/* ST_BUSY from libraft is also transient, so retry it too. */
	if ((st == ST_AGAIN || (st == ST_BUSY && op->decision.st == ST_OK)) && defer_op(c, op))
		return;
	finish_op(op, st == ST_AGAIN ? ST_BUSY : st, op->decision.text);
}

/* --- Submission and forwarding --------------------------------------------------------------- */

static void forward_to_leader(struct core *c, const struct membership_command *command,
                              core_membership_cb cb, void *arg)
{
	struct forward_message f = {.type = FORWARD_MEMBERSHIP};
	struct membership_waiter *w = NULL;
	AUTO_BUF b = buf_with_limit((size_t)4 * NODE_NAME_MAX);

	for (size_t i = 0; i < MEMBERSHIP_OPS_MAX && w == NULL; i++)
		w = c->forwarded_ops[i].id == 0 ? &c->forwarded_ops[i] : NULL;
	if (w == NULL) {
		cb(arg, ST_BUSY, "too many pending membership commands: try again");
		return;
	}
	w->id = c->requests.next_id++;
	w->deadline_us = c->ops.now_us(c->ops.arg) + FORWARD_TIMEOUT_US;
	w->cb = cb;
	w->arg = arg;
	forward_encode_membership(&b, command);
	assert(buf_status(&b) != ST_LIMIT);
	f.request_id = w->id;
	f.bytes = b.base;
	f.len = b.len;
	if (buf_status(&b) == ST_OK)
		core_forward(c, core_leader_name(c), &f, TRAFFIC_NORMAL);
}

/* Execute a local command, or forward it to the leader. Defer it while no leader is known. */
static void dispatch_op(struct core *c, struct membership_op *op)
{
	struct membership_op copy = *op;

	if (c->view.role == ROLE_LEADER) {
		validate_and_execute(c, op);
	} else if (core_leader_name(c) != NULL) {
		free(op);
		forward_to_leader(c, &copy.command, copy.cb, copy.arg);
	} else if (!defer_op(c, op)) {
		finish_op(op, ST_NO_LEADER, "no leader is known now: try again");
	}
}

/* Membership commands do not need an up-to-date store, and a sole voter may need one before it can
 * serve. */
static bool rejects_commands(const struct core *c, enum status *ret_reason)
{
	if (!core_rejects_requests(c, ret_reason) || *ret_reason == ST_DISK_STALLED)
		return false;
	if (c->closing || c->consistency.stats.corrupt)
		return true;
	return !cluster_may_change_members(c->cluster, &c->view, c->ops.now_us(c->ops.arg));
}

void core_change_membership(struct core *c, const struct membership_command *command,
                            core_membership_cb cb, void *arg)
{
	struct cluster_status *status;
	struct raft_view raft;
	struct membership_op *op;
	enum status reason;

	core_refresh_view(c);
	if (rejects_commands(c, &reason)) {
		status = malloc(sizeof *status);
		if (status != NULL)
			core_status(c, status, &raft);
		cb(arg, reason, status == NULL ? status_text(reason) : status->reason);
		free(status);
		return;
	}
	op = calloc(1, sizeof *op);
	if (op == NULL) {
		cb(arg, ST_NOMEM, status_text(ST_NOMEM));
		return;
	}
	*op = (struct membership_op){.core = c, .from = {.local = true}, .cb = cb, .arg = arg};
	op->command = *command;
	op->deadline_us = c->ops.now_us(c->ops.arg) + DEFER_TIMEOUT_US;
	dispatch_op(c, op);
}

void core_handle_membership_request(struct core *c, const struct requester *from,
                                    const uint8_t *bytes, size_t len)
{
	struct membership_op *op;
	struct membership_command command;

	if (forward_decode_membership(bytes, len, &command) != ST_OK)
		return;
	op = calloc(1, sizeof *op);
	if (op == NULL)
		return;
	op->core = c;
	op->from = *from;
	op->command = command;
	op->deadline_us = c->ops.now_us(c->ops.arg) + DEFER_TIMEOUT_US;
	validate_and_execute(c, op);
}

static void complete_waiter(struct membership_waiter *w, enum status st, const char *text)
{
	struct membership_waiter done = *w;

	w->id = 0;
	done.cb(done.arg, st, text);
}

void core_handle_membership_reply(struct core *c, const struct forward_message *f)
{
	char text[CHANGE_TEXT_MAX];
	size_t len = f->len < sizeof text ? f->len : sizeof text - 1;

	memcpy(text, f->bytes, len);
	text[len] = '\0';
	for (size_t i = 0; i < MEMBERSHIP_OPS_MAX; i++) {
		if (c->forwarded_ops[i].id != 0 && c->forwarded_ops[i].id == f->request_id) {
			complete_waiter(&c->forwarded_ops[i], f->st, text);
			return;
		}
	}
}

void core_poll_membership(struct core *c, bool closing)
{
	const int64_t now_us = c->ops.now_us(c->ops.arg);

	for (size_t i = 0; i < MEMBERSHIP_OPS_MAX; i++) {
		struct membership_waiter *w = &c->forwarded_ops[i];
		struct membership_op *op = c->deferred_ops[i];

		c->deferred_ops[i] = NULL;
		if (op != NULL && closing)
			finish_op(op, ST_CLOSED, "this node is shutting down");
		else if (op != NULL && op->from.local)
			dispatch_op(c, op);
		else if (op != NULL)
			validate_and_execute(c, op);
		if (w->id != 0 && closing)
			complete_waiter(w, ST_CLOSED, "this node is shutting down");
		else if (w->id != 0 && w->deadline_us <= now_us)
			complete_waiter(w, ST_TIMEOUT,
			                "timed out waiting for the leader: check `cluster status` "
			                "or repeat the command");
	}
}

int64_t core_membership_deadline_us(const struct core *c)
{
	int64_t at = INT64_MAX;

	for (size_t i = 0; i < MEMBERSHIP_OPS_MAX; i++) {
		if (c->forwarded_ops[i].id != 0 && c->forwarded_ops[i].deadline_us < at)
			at = c->forwarded_ops[i].deadline_us;
		if (c->deferred_ops[i] != NULL && c->deferred_us + DEFER_RETRY_US < at)
			at = c->deferred_us + DEFER_RETRY_US;
	}
	return at;
}

/* --- Node-local commands --------------------------------------------------------------------- */

enum status core_bootstrap(struct core *c, const char names[][NODE_NAME_MAX], size_t n,
                           char text[CHANGE_TEXT_MAX])
{
	struct cluster_event ev;
	struct cluster_actions actions;
	enum status st;

	core_refresh_view(c);
	ev = core_cluster_event(c, CLUSTER_TICK);
	st = cluster_bootstrap(c->cluster, &ev, names, n, text, &actions);
	core_run_actions(c, &actions);
	c->dirty = true;
	return st;
}

void core_reset_view(struct core *c)
{
	struct cluster_event ev;
	struct cluster_actions actions;

	core_refresh_view(c);
	ev = core_cluster_event(c, CLUSTER_TICK);
	cluster_reset_view(c->cluster, &ev, &actions);
	core_run_actions(c, &actions);
	c->dirty = true;
}
