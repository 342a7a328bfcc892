#include "cluster/crash_detector.h"

#include "cluster/alarm.h"
#include "cluster/heartbeats.h"
#include "cluster/internal.h"

bool death_known(const struct cluster *c, const struct member *m)
{
	return !c->deaths_doubted && m->dead_run != 0 && m->dead_run == m->head.run;
}

void death_line(struct cluster *c, struct member *m, uint64_t epoch, const struct link_ends *ends)
{
	const struct wire_ends wire = {ends->own, ends->other};

	if (!m->linked || epoch != m->epoch)
		return;
	m->ends = *ends;
	message_begin(c, WIRE_ENDS);
	wire_put_ends(&c->scratch, &wire);
	message_send(c, m);
}

/* Return true if both nodes observe the same endpoints, meaning that no proxy is in between. */
static bool is_direct(const struct member *m)
{
	return m->ends.own != 0 && m->ends.own == m->told.other && m->ends.other == m->told.own;
}

static void believe(struct cluster *c, struct member *m)
{
	m->dead_run = m->head.run;
	m->dead_us = c->now_us;
}

void death_told(struct cluster *c, struct member *m, uint64_t epoch)
{
	const struct wire_ended wire = {m->head.raft_id, m->head.run};

	/* Only a heartbeat received on this link identifies the process at its other end. */
	if (epoch != m->epoch || !is_direct(m) || m->sent_us == 0 || c->deaths_doubted ||
	    death_known(c, m))
		return;
	believe(c, m);
	for (size_t i = 0; i < c->n_members; i++) {
		if (&c->members[i] == m || !c->members[i].linked)
			continue;
		message_begin(c, WIRE_ENDED);
		wire_put_ended(&c->scratch, &wire);
		message_send(c, &c->members[i]);
	}
}

static void take_ended(struct cluster *c, const struct member *from, const struct wire_ended *ended)
{
	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];

		if (m != from && !is_self(c, m) && m->known && m->head.raft_id == ended->raft_id &&
		    m->head.run == ended->run && !death_known(c, m))
			believe(c, m);
	}
}

enum status death_take(struct cluster *c, struct member *m, struct cursor *body)
{
	struct wire_ended ended;
	struct wire_ends ends;
	enum status st;

	if (m->head.type == WIRE_ENDS) {
		st = wire_get_ends(body, &ends);
		if (st == ST_OK)
			m->told = (struct link_ends){ends.own, ends.other};
		return st;
	}
	st = wire_get_ended(body, &ended);
	if (st == ST_OK && !m->untrusted)
		take_ended(c, m, &ended);
	return st;
}

void death_take_heartbeat(struct cluster *c, struct member *m,
                          const struct wire_heartbeat *heartbeat)
{
	if (!death_known(c, m) || heartbeat->echo_us <= m->dead_us)
		return;
	/* The peer echoed a heartbeat that was sent after it was declared dead. */
	c->deaths_doubted = true;
	alarm_raise(c, m, ALARM_LIVES,
	            "a connection to %.60s was ended in its name, and it lives: something between "
	            "the nodes does that; until this node restarts, only silence counts",
	            m->name);
}

/* Return true if this node follows m and the same process of m reported being leader in the current
 * term. That term can have no other leader. */
static bool led_us(const struct cluster *c, const struct member *m)
{
	const struct raft_view *raft = c->raft;

	return raft->role == ROLE_FOLLOWER && raft->leader_id != 0 &&
	       raft->leader_id == m->head.raft_id && m->said_run == m->head.run &&
	       m->said.role == ROLE_LEADER && m->said.term == raft->term;
}

/* After replacing a dead leader, send heartbeats immediately. Until they are exchanged, the new
 * leader has no lease and its followers are unconfirmed. */
static void succeed(struct cluster *c)
{
	if (!c->orphaned || c->raft->leader_id == 0)
		return;
	c->orphaned = false;
	if (c->raft->role == ROLE_LEADER)
		heartbeats_hurry(c);
}

void death_advance(struct cluster *c)
{
	succeed(c);
	for (size_t i = 0; i < c->n_members && c->raft->started; i++) {
		const struct member *m = &c->members[i];
		struct cluster_action *action;

		if (is_self(c, m) || !death_known(c, m) || !led_us(c, m))
			continue;
		action = outbox_add(&c->out, CLUSTER_ORPHANED);
		action->raft_id = m->head.raft_id;
		action->term = c->raft->term;
		action->peer = m->name;
		c->orphaned = true;
	}
}
