#include "replication/cluster/crash_detector.h"

#include "replication/cluster/alarm.h"
#include "replication/cluster/heartbeats.h"
#include "replication/cluster/internal.h"
#include "replication/cluster/view.h"

void crash_detector_on_connect(struct cluster *c, struct member *m, uint64_t epoch,
                               const struct link_endpoints *ends)
{
	const struct wire_endpoints wire = {ends->local, ends->remote};

	if (!m->linked || epoch != m->epoch)
		return;
	m->endpoints = *ends;
	m->was_proxied = crash_detector_is_proxied(m);
	cluster_message_begin(c, WIRE_ENDPOINTS);
	wire_put_endpoints(&c->scratch, &wire);
	cluster_message_send(c, m);
}

/* Return true if both nodes observe the same endpoints, meaning that no proxy is in between. */
static bool is_direct(const struct member *m)
{
	return m->endpoints.local != 0 && m->endpoints.local == m->peer_endpoints.remote &&
	       m->endpoints.remote == m->peer_endpoints.local;
}

static void declare_dead(struct cluster *c, struct member *m)
{
	m->dead_run = m->header.run_id;
	m->dead_us = c->now_us;
}

void crash_detector_on_close(struct cluster *c, struct member *m, uint64_t epoch)
{
	const struct wire_process_exit wire = {m->header.raft_id, m->header.run_id};

	/* Only a heartbeat received on this link identifies the process at its other end. */
	if (epoch != m->epoch || !is_direct(m) || m->sent_us == 0 || c->crash_detection_off ||
	    view_is_dead(c, m))
		return;
	declare_dead(c, m);
	for (size_t i = 0; i < c->n_members; i++) {
		if (&c->members[i] == m || !c->members[i].linked)
			continue;
		cluster_message_begin(c, WIRE_PROCESS_EXIT);
		wire_put_process_exit(&c->scratch, &wire);
		cluster_message_send(c, &c->members[i]);
	}
}

static void handle_exit_report(struct cluster *c, const struct member *from,
                               const struct wire_process_exit *ended)
{
	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];

		if (m != from && !is_self(c, m) && m->identified &&
		    m->header.raft_id == ended->raft_id && m->header.run_id == ended->run_id &&
		    !view_is_dead(c, m))
			declare_dead(c, m);
	}
}

enum status crash_detector_on_message(struct cluster *c, struct member *m, struct cursor *body)
{
	struct wire_process_exit ended;
	struct wire_endpoints ends;
	enum status st;

	if (m->header.type == WIRE_ENDPOINTS) {
		st = wire_get_endpoints(body, &ends);
		if (st == ST_OK)
			m->peer_endpoints = (struct link_endpoints){ends.local, ends.remote};
		m->was_proxied = crash_detector_is_proxied(m);
		return st;
	}
	st = wire_get_process_exit(body, &ended);
	if (st == ST_OK && !m->untrusted)
		handle_exit_report(c, m, &ended);
	return st;
}

void crash_detector_on_heartbeat(struct cluster *c, struct member *m,
                                 const struct wire_heartbeat *heartbeat)
{
	if (!view_is_dead(c, m) || heartbeat->echo_us <= m->dead_us)
		return;
	/* The peer echoed a heartbeat that was sent after it was declared dead. */
	c->crash_detection_off = true;
	alarm_raise(c, m, ALARM_WRONGLY_DECLARED_DEAD,
	            "the liveness connection to %.100s was closed although that node is still "
	            "running, probably by a proxy or firewall; failure detection will use only "
	            "timeouts until this node restarts",
	            m->name);
}

/* Return true if this node follows m and the same process of m reported being leader in the current
 * term. That term can have no other leader. */
static bool is_current_leader(const struct cluster *c, const struct member *m)
{
	const struct raft_view *raft = c->raft;

	return raft->role == ROLE_FOLLOWER && raft->leader_id != 0 &&
	       raft->leader_id == m->header.raft_id && m->reported_run == m->header.run_id &&
	       m->reported.role == ROLE_LEADER && m->reported.term == raft->term;
}

/* After replacing a dead leader, send heartbeats immediately. Until they are exchanged, the new
 * leader has no lease and its followers are unconfirmed. */
static void finish_failover(struct cluster *c)
{
	if (!c->leader_dead || c->raft->leader_id == 0)
		return;
	c->leader_dead = false;
	if (c->raft->role == ROLE_LEADER)
		heartbeats_schedule_all(c);
}

void crash_detector_advance(struct cluster *c)
{
	finish_failover(c);
	for (size_t i = 0; i < c->n_members && c->raft->started; i++) {
		const struct member *m = &c->members[i];
		struct cluster_action *action;

		if (is_self(c, m) || !view_is_dead(c, m) || !is_current_leader(c, m))
			continue;
		action = outbox_add(&c->out, CLUSTER_LEADER_DEAD);
		action->raft_id = m->header.raft_id;
		action->term = c->raft->term;
		action->peer = m->name;
		c->leader_dead = true;
	}
}

bool crash_detector_is_proxied(const struct member *m)
{
	if (m->endpoints.local == 0 || m->peer_endpoints.local == 0)
		return m->was_proxied;
	return !is_direct(m);
}
