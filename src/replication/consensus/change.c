/* Membership changes and leadership transfer. At most one of each is in progress.
 *
 * Outcomes are derived from libraft's state after each call, not from its callbacks. Adding a
 * learner takes two steps, because libraft first adds a spare, which receives no log entries. A
 * leader change between the steps leaves the spare in place; adding the member again performs the
 * second step. */
#include <assert.h>

#include "replication/cluster/plan_name.h"
#include "replication/consensus/internal.h"

void change_fail_pending(struct consensus *c, enum status st)
{
	struct pending_change change = c->change;
	struct pending_transfer transfer = c->transfer;

	c->change.kind = CHANGE_NONE;
	c->transfer.active = false;
	if (change.kind != CHANGE_NONE && change.cb != NULL)
		change.cb(change.arg, st);
	if (transfer.active && transfer.cb != NULL)
		transfer.cb(transfer.arg, st);
}

static enum status check_change_allowed(const struct consensus *c)
{
	if (c->failed || c->closing)
		return ST_CLOSED;
	if (!c->started || c->raft.state != RAFT_LEADER || raft_transferee(&c->raft) != 0)
		return ST_NOT_LEADER;
	if (c->change.kind != CHANGE_NONE || c->raft.legacy.change != NULL ||
	    c->raft.configuration_uncommitted_index != 0)
		return ST_BUSY;
	return ST_OK;
}

/* Submit one configuration change to libraft. */
static enum status change_submit(struct consensus *c, enum change_kind kind, raft_id id,
                                 const char *address)
{
	struct raft_change *request = &c->change.request;
	int rv;

	libraft_enter(c);
	switch (kind) {
	case CHANGE_ADD:
		rv = address != NULL ? raft_add(&c->raft, request, id, address, NULL)
		                     : raft_assign(&c->raft, request, id, RAFT_STANDBY, NULL);
		break;
	case CHANGE_PROMOTE:
		rv = raft_assign(&c->raft, request, id, RAFT_VOTER, NULL);
		break;
	case CHANGE_DEMOTE:
		rv = raft_assign(&c->raft, request, id, RAFT_STANDBY, NULL);
		break;
	case CHANGE_REMOVE:
		rv = raft_remove(&c->raft, request, id, NULL);
		break;
	case CHANGE_RECORD_PLAN:
		rv = raft_add(&c->raft, request, id, address, NULL);
		break;
	default:
		rv = RAFT_INVALID;
		break;
	}
	/* libraft does not clear its pointer to the request on some error paths. */
	if (rv != 0 && c->raft.legacy.change == request)
		c->raft.legacy.change = NULL;
	libraft_leave(c);
	return status_from_libraft(rv);
}

static enum status change_begin(struct consensus *c, const struct pending_change *change,
                                const char *address)
{
	enum status st;

	st = change_submit(c, change->kind, change->id, address);
	if (st != ST_OK)
		return st;
	c->change.kind = change->kind;
	c->change.id = change->id;
	c->change.term = c->raft.current_term;
	c->change.cb = change->cb;
	c->change.arg = change->arg;
	return ST_OK;
}

enum status consensus_add_learner(struct consensus *c, uint64_t raft_id, const char *name,
                                  consensus_change_cb done_cb, void *arg)
{
	const struct pending_change change = {
	    .kind = CHANGE_ADD, .id = raft_id, .cb = done_cb, .arg = arg};
	const struct raft_server *server = configuration_find(&c->raft.configuration, raft_id);
	char address[ADDRESS_MAX];
	enum status st = check_change_allowed(c);

	assert(c->depth == 0);
	if (st != ST_OK)
		return st;
	if (server != NULL && server->role != RAFT_SPARE)
		return ST_EXISTS;
	if (server == NULL && c->raft.configuration.n >= MEMBERS_MAX)
		return ST_LIMIT;
	if (raft_id == 0)
		return ST_INVALID;
	member_address_format(name, raft_id, address);
	return change_begin(c, &change, server == NULL ? address : NULL);
}

/* Check that a membership change is allowed now, and look up the member it applies to. */
static enum status find_change_target(const struct consensus *c, uint64_t raft_id,
                                      const struct raft_server **ret)
{
	const struct raft_server *server = configuration_find(&c->raft.configuration, raft_id);
	enum status st = check_change_allowed(c);

	assert(c->depth == 0);
	if (st != ST_OK)
		return st;
	if (server == NULL)
		return ST_NOT_FOUND;
	*ret = server;
	return ST_OK;
}

enum status consensus_promote(struct consensus *c, uint64_t raft_id, consensus_change_cb done_cb,
                              void *arg)
{
	const struct pending_change change = {
	    .kind = CHANGE_PROMOTE, .id = raft_id, .cb = done_cb, .arg = arg};
	const struct raft_server *server;
	enum status st = find_change_target(c, raft_id, &server);

	if (st != ST_OK)
		return st;
	if (server->role == RAFT_VOTER)
		return ST_EXISTS;
	/* A spare receives no log entries, so it could never catch up. */
	if (server->role == RAFT_SPARE)
		return ST_INVALID;
	return change_begin(c, &change, NULL);
}

enum status consensus_demote(struct consensus *c, uint64_t raft_id, consensus_change_cb done_cb,
                             void *arg)
{
	const struct pending_change change = {
	    .kind = CHANGE_DEMOTE, .id = raft_id, .cb = done_cb, .arg = arg};
	const struct raft_server *server;
	enum status st = find_change_target(c, raft_id, &server);

	if (st != ST_OK)
		return st;
	if (server->role != RAFT_VOTER)
		return ST_EXISTS;
	/* A leader must transfer leadership first, and the cluster needs at least one voter. */
	if (raft_id == c->raft.id || configuration_voter_count(&c->raft.configuration) == 1)
		return ST_INVALID;
	return change_begin(c, &change, NULL);
}

enum status consensus_remove(struct consensus *c, uint64_t raft_id, consensus_change_cb done_cb,
                             void *arg)
{
	const struct pending_change change = {
	    .kind = CHANGE_REMOVE, .id = raft_id, .cb = done_cb, .arg = arg};
	const struct raft_server *server;
	enum status st = find_change_target(c, raft_id, &server);

	if (st != ST_OK)
		return st;
	/* A cluster without voters could never make progress. */
	if (server->role == RAFT_VOTER && configuration_voter_count(&c->raft.configuration) == 1)
		return ST_INVALID;
	return change_begin(c, &change, NULL);
}

enum status consensus_record_plan(struct consensus *c, const struct raft_plan *plan,
                                  consensus_change_cb done_cb, void *arg)
{
	const struct pending_change change = {
	    .kind = CHANGE_RECORD_PLAN, .id = plan->id, .cb = done_cb, .arg = arg};
	char name[PLAN_NAME_MAX];
	char address[ADDRESS_MAX];
	struct raft_plan recorded;
	enum status st = check_change_allowed(c);
	unsigned i;

	assert(c->depth == 0 && plan->id != 0);
	if (st != ST_OK)
		return st;
	if (c->raft.configuration.n >= MEMBERS_MAX)
		return ST_LIMIT;
	for (i = 0; i < c->raft.configuration.n; i++) {
		member_address_name(c->raft.configuration.servers[i].address, address);
		if (plan_name_parse(address, &recorded))
			return ST_EXISTS;
	}
	plan_name_format(plan, name);
	member_address_format(name, plan->id, address);
	return change_begin(c, &change, address);
}

/* Determine the outcome of a change that libraft has finished. ST_AGAIN means that a new learner
 * needs its second step. */
static enum status change_outcome(const struct consensus *c)
{
	const struct raft_server *server = configuration_find(&c->raft.configuration, c->change.id);
	bool committed = c->raft.configuration_uncommitted_index == 0;

	if (c->change.kind == CHANGE_REMOVE && server == NULL && committed)
		return ST_OK;
	if (c->raft.state != RAFT_LEADER || c->raft.current_term != c->change.term)
		return ST_UNKNOWN;
	switch (c->change.kind) {
	case CHANGE_ADD:
		if (server == NULL)
			return ST_TIMEOUT;
		return server->role == RAFT_SPARE ? ST_AGAIN : ST_OK;
	case CHANGE_PROMOTE:
		return server != NULL && server->role == RAFT_VOTER ? ST_OK : ST_TIMEOUT;
	case CHANGE_DEMOTE:
		return server != NULL && server->role == RAFT_STANDBY ? ST_OK : ST_TIMEOUT;
	case CHANGE_RECORD_PLAN:
		return server != NULL ? ST_OK : ST_TIMEOUT;
	default:
		return ST_TIMEOUT;
	}
}

static void change_step(struct consensus *c)
{
	const struct pending_change change = c->change;
	enum status st;

	if (change.kind == CHANGE_NONE || c->raft.legacy.change != NULL)
		return;
	st = change_outcome(c);
	if (st == ST_AGAIN) {
		st = change_submit(c, CHANGE_ADD, change.id, NULL);
		if (st == ST_OK)
			return;
	}
	c->change.kind = CHANGE_NONE;
	if (change.cb != NULL)
		change.cb(change.arg, st);
}

/* Force libraft to step down by injecting an AppendEntries result with a higher term. The next
 * leader, even if it is this node, has a new term and therefore a new lease. */
static void step_down(struct consensus *c)
{
	struct raft_message m = {.type = RAFT_APPEND_ENTRIES_RESULT};
	unsigned i;

	for (i = 0; i < c->raft.configuration.n; i++) {
		const struct raft_server *server = &c->raft.configuration.servers[i];

		if (server->id == c->raft.id)
			continue;
		m.server_id = server->id;
		m.server_address = server->address;
		m.append_entries_result.version = 0;
		m.append_entries_result.term = c->raft.current_term + 1;
		libraft_enter(c);
		c->recv_cb(&c->io, &m);
		libraft_leave(c);
		return;
	}
}

static void transfer_step(struct consensus *c)
{
	struct pending_transfer transfer = c->transfer;
	bool still_leader;

	if (!transfer.active || c->raft.transfer != NULL)
		return;
	still_leader = c->raft.state == RAFT_LEADER && c->raft.current_term == transfer.term;
	if (still_leader && c->disk_stalled)
		return; /* a new term needs a disk write; the lease is already released */
	c->transfer.active = false;
	if (still_leader) {
		consensus_trace(c, 2, "leadership transfer failed: stepping down");
		step_down(c);
	}
	if (transfer.cb != NULL)
		transfer.cb(transfer.arg,
		            still_leader || c->raft.state == RAFT_LEADER ? ST_TIMEOUT : ST_OK);
}

void change_poll(struct consensus *c)
{
	change_step(c);
	transfer_step(c);
}

/* Return the other voter with the highest match index, which can take over soonest, or 0. */
static raft_id most_up_to_date_voter(const struct consensus *c)
{
	raft_index best_match = 0;
	raft_id best = 0;
	unsigned i;

	for (i = 0; i < c->raft.configuration.n; i++) {
		const struct raft_server *server = &c->raft.configuration.servers[i];
		raft_index match;

		if (server->id == c->raft.id || server->role != RAFT_VOTER ||
		    raft_match_index(&c->raft, server->id, &match) != 0)
			continue;
		if (best == 0 || match > best_match) {
			best = server->id;
			best_match = match;
		}
	}
	return best;
}

enum status consensus_transfer_leadership(struct consensus *c, uint64_t raft_id,
                                          consensus_change_cb done_cb, void *arg)
{
	const struct raft_server *server;
	enum status st = check_change_allowed(c);
	int rv;

	assert(c->depth == 0);
	if (st != ST_OK)
		return st;
	if (c->transfer.active || c->raft.transfer != NULL)
		return ST_BUSY;
	if (raft_id == 0)
		raft_id = most_up_to_date_voter(c);
	server = configuration_find(&c->raft.configuration, raft_id);
	if (server == NULL)
		return ST_NOT_FOUND;
	if (server->role != RAFT_VOTER || raft_id == c->raft.id)
		return ST_INVALID;
	consensus_flush(c);
	libraft_enter(c);
	rv = raft_transfer(&c->raft, &c->transfer.request, raft_id, NULL);
	if (rv == 0) {
		c->transfer.active = true;
		c->transfer.term = c->raft.current_term;
		c->transfer.cb = done_cb;
		c->transfer.arg = arg;
	}
	libraft_leave(c);
	return status_from_libraft(rv);
}
