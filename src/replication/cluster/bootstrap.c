#include "replication/cluster/bootstrap.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "replication/cluster/alarm.h"
#include "replication/cluster/expected.h"
#include "replication/cluster/heartbeats.h"
#include "replication/cluster/internal.h"
#include "replication/cluster/quorum.h"
#include "replication/cluster/view.h"

static uint32_t promise_max_ms(const struct cluster *c)
{
	return (uint32_t)((c->config.promise_max_us + 999) / 1000);
}

/* Return true if this node may take part in a bootstrap. A node that lost its disk must not,
 * because its cluster may still exist. */
static bool may_bootstrap(const struct cluster *c)
{
	return c->identity.state == IDENTITY_EMPTY && c->config.join == JOIN_NONE &&
	       !c->config.lost_disk;
}

static bool is_expected(const struct cluster *c, const char *name)
{
	for (size_t i = 0; i < c->config.n_expected; i++) {
		if (strcmp(c->config.expected[i], name) == 0)
			return true;
	}
	return false;
}

static bool name_in_list(const char *name, const char names[][NODE_NAME_MAX], size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (strcmp(names[i], name) == 0)
			return true;
	}
	return false;
}

/* --- Hello: comparing configurations --------------------------------------------------------- */

static void send_hello(struct cluster *c, struct member *m)
{
	struct wire_hello hello = {.promise_max_ms = promise_max_ms(c),
	                           .n = c->config.n_expected,
	                           .max_state_version = c->config.max_state_version,
	                           .state_version = c->raft->state_version,
	                           .recovering = c->identity.recovering,
	                           .conflict = cluster_self(c)->conflict};

	memcpy(hello.names, c->config.expected, sizeof hello.names);
	cluster_message_begin(c, WIRE_HELLO);
	wire_put_hello(&c->scratch, &hello);
	cluster_message_send(c, m);
	m->next_hello_us = c->now_us + HELLO_INTERVAL_US;
}

/* Return a name that is in only one of the two lists of expected members, or NULL if the lists
 * match. *ours is set to true if the name is in this node's list. */
static const char *find_mismatched_name(const struct cluster *c, const struct wire_hello *hello,
                                        bool *ours)
{
	for (size_t i = 0; i < hello->n; i++) {
		if (!is_expected(c, hello->names[i])) {
			*ours = false;
			return hello->names[i];
		}
	}
	for (size_t i = 0; i < c->config.n_expected; i++) {
		size_t j = 0;

		while (j < hello->n && strcmp(hello->names[j], c->config.expected[i]) != 0)
			j++;
		if (j == hello->n) {
			*ours = true;
			return c->config.expected[i];
		}
	}
	return NULL;
}

/* Raise or clear ALARM_VERSION. A node that does not support the cluster's state version is not
 * admitted, and both sides raise the alarm. */
static void check_state_version(struct cluster *c, struct member *m, uint32_t peer_version)
{
	const uint32_t ours = c->raft->state_version;

	if (c->identity.state == IDENTITY_EMPTY && peer_version > c->config.max_state_version)
		alarm_raise(
		    c, m, ALARM_VERSION,
		    "cannot join: the cluster of %.100s uses state version %u, but this node "
		    "supports only up to %u; upgrade this node or unset ERLMCP_STATE_VERSION_MAX",
		    m->name, peer_version, c->config.max_state_version);
	else if (m->header.identity == IDENTITY_EMPTY && m->max_state_version != 0 &&
	         m->max_state_version < ours)
		alarm_raise(
		    c, m, ALARM_VERSION,
		    "cannot admit %.100s: it supports state versions up to %u, but this cluster "
		    "uses version %u; upgrade that node or unset ERLMCP_STATE_VERSION_MAX on it",
		    m->name, m->max_state_version, ours);
	else if (m->max_state_version != 0 && m->max_state_version < c->config.min_state_version)
		alarm_raise(c, m, ALARM_VERSION,
		            "cannot serve with %.100s: it supports state versions up to %u, but "
		            "this node needs %u; upgrade that node one release at a time, and "
		            "unset ERLMCP_STATE_VERSION_MAX on it",
		            m->name, m->max_state_version, c->config.min_state_version);
	else
		alarm_clear(c, m, ALARM_VERSION);
}

void bootstrap_handle_hello(struct cluster *c, struct member *m, const struct wire_hello *hello)
{
	bool ours = false;
	const char *name = find_mismatched_name(c, hello, &ours);

	m->hello = name == NULL ? HELLO_SAME : HELLO_DIFFERS;
	m->lacks_seeds = hello->n == 1;
	m->promise_ms = hello->promise_max_ms;
	m->max_state_version = hello->max_state_version;
	m->recovering = hello->recovering;
	m->has_us_as_seed = name_in_list(c->config.self, hello->names, hello->n);
	check_state_version(c, m, hello->state_version);
	if (m->header.identity != IDENTITY_EMPTY)
		return; /* an existing member lists the cluster's nodes in its roster */
	if (c->identity.state != IDENTITY_EMPTY)
		expected_check_hello(c, m, hello);
	else if (name == NULL)
		alarm_clear(c, m, ALARM_EXPECTED);
	else
		alarm_raise(
		    c, m, ALARM_EXPECTED,
		    "%.100s is a seed node only on %.100s; set the same ERLMCP_SEED_NODES on "
		    "every node",
		    name, ours ? c->config.self : m->name);
}

/* --- Bootstrap record ------------------------------------------------------------------------ */

static void emit_bootstrap(struct cluster *c)
{
	(void)outbox_add(&c->out, CLUSTER_PERSIST);
	(void)outbox_add(&c->out, CLUSTER_BOOTSTRAP);
	/* The next heartbeat acknowledges the record. */
	heartbeats_schedule_all(c);
}

static bool is_ready(const struct cluster *c, const struct member *m)
{
	return is_self(c, m) || (m->linked && view_mutually_reachable(c, m) &&
	                         m->hello == HELLO_SAME && m->header.identity == IDENTITY_EMPTY);
}

static bool all_expected_ready(const struct cluster *c)
{
	for (size_t i = 0; i < c->n_members; i++) {
		if (c->members[i].expected && !is_ready(c, &c->members[i]))
			return false;
	}
	return true;
}

static bool has_lowest_name(const struct cluster *c)
{
	for (size_t i = 0; i < c->config.n_expected; i++) {
		if (strcmp(c->config.expected[i], c->config.self) < 0)
			return false;
	}
	return true;
}

/* Create the bootstrap record for the named members and bootstrap from it. These are all the
 * expected members, unless an operator chose a subset. */
static void create_record(struct cluster *c, const char names[][NODE_NAME_MAX], size_t n)
{
	struct identity *id = &c->identity;

	assert(id->state == IDENTITY_EMPTY && id->n_members == 0);
	id->state = IDENTITY_BOOTSTRAPPED;
	id->cluster_id = c->random | 1; /* never 0 */
	id->promise_max_ms = promise_max_ms(c);
	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];
		struct identity_member *entry = &id->members[id->n_members];

		if (!m->expected || !name_in_list(m->name, names, n))
			continue;
		memcpy(entry->name, m->name, sizeof entry->name);
		entry->raft_id = is_self(c, m) ? id->raft_id : m->header.raft_id;
		entry->bootstrap_id = entry->raft_id;
		entry->boot = 0;
		id->n_members++;
	}
	emit_bootstrap(c);
}

/* Return true if the bootstrap record lists the current incarnation of m, and m has never been
 * replaced or seen with a cluster identity. If it has, its disk was rolled back and it has
 * forgotten its votes. */
static bool is_listed_in_record(const struct cluster *c, const struct member *m)
{
	for (size_t i = 0; i < c->identity.n_members; i++) {
		const struct identity_member *entry = &c->identity.members[i];

		if (strcmp(entry->name, m->name) == 0)
			return entry->bootstrap_id == m->header.raft_id &&
			       entry->raft_id == entry->bootstrap_id && entry->boot == 0;
	}
	return false;
}

/* Return true if m is a voter in the latest configuration, or Raft has not started yet. */
static bool is_voter(const struct cluster *c, const struct member *m)
{
	const struct raft_member *voter = raft_view_find_id(c->raft, m->header.raft_id);

	return !c->raft->started || (voter != NULL && voter->voter);
}

/* Return true if m is listed in the bootstrap record but is still empty. It has never voted, so
 * giving it the first entry late is equivalent to it having been offline since bootstrap. A leader
 * would invite it, but its vote may be needed to elect one. */
static bool needs_record(const struct cluster *c, const struct member *m)
{
	return m->linked && m->alive && !m->untrusted && m->header.identity == IDENTITY_EMPTY &&
	       is_listed_in_record(c, m) && is_voter(c, m);
}

static void send_record(struct cluster *c, struct member *m)
{
	const struct identity *id = &c->identity;
	struct wire_bootstrap record = {
	    .cluster_id = id->cluster_id,
	    .promise_max_ms = id->promise_max_ms,
	};

	for (size_t i = 0; i < id->n_members; i++) {
		if (id->members[i].bootstrap_id == 0)
			continue; /* joined after bootstrap */
		memcpy(record.members[record.n].name, id->members[i].name, NODE_NAME_MAX);
		record.members[record.n].raft_id = id->members[i].bootstrap_id;
		record.n++;
	}
	cluster_message_begin(c, WIRE_BOOTSTRAP);
	wire_put_bootstrap(&c->scratch, &record);
	cluster_message_send(c, m);
	m->next_resend_us = c->now_us + RESEND_INTERVAL_US + m->path_rtt.us;
}

/* Return the minimum number of members for a bootstrap. It is more than half of the expected
 * members, so that the rest cannot form a second cluster. */
static size_t bootstrap_quorum(const struct cluster *c)
{
	return quorum_needed(c->config.quorum_size, c->config.n_expected);
}

/* Return true if the record lists a quorum of distinct expected members, including this node's
 * current incarnation. */
static bool record_is_acceptable(const struct cluster *c, const struct wire_bootstrap *record)
{
	bool includes_self = false;

	if (record->n < bootstrap_quorum(c))
		return false;
	for (size_t i = 0; i < record->n; i++) {
		if (!is_expected(c, record->members[i].name))
			return false;
		for (size_t j = 0; j < i; j++) {
			if (strcmp(record->members[i].name, record->members[j].name) == 0 ||
			    record->members[i].raft_id == record->members[j].raft_id)
				return false;
		}
		if (strcmp(record->members[i].name, c->config.self) == 0)
			includes_self = record->members[i].raft_id == c->identity.raft_id;
	}
	return includes_self;
}

void bootstrap_handle_record(struct cluster *c, struct member *m,
                             const struct wire_bootstrap *record)
{
	struct identity *id = &c->identity;

	if (!may_bootstrap(c) || record->cluster_id != m->header.cluster_id ||
	    !record_is_acceptable(c, record))
		return;
	if (promise_max_ms(c) > record->promise_max_ms) {
		alarm_raise(
		    c, m, ALARM_PROMISE,
		    "cannot join: the cluster limits lease promises to %u ms, but this node is "
		    "configured for %u ms; use the same election timeouts on all nodes",
		    record->promise_max_ms, promise_max_ms(c));
		return;
	}
	id->state = IDENTITY_BOOTSTRAPPED;
	id->cluster_id = record->cluster_id;
	id->promise_max_ms = record->promise_max_ms;
	id->n_members = record->n;
	for (size_t i = 0; i < record->n; i++) {
		memcpy(id->members[i].name, record->members[i].name, NODE_NAME_MAX);
		id->members[i].raft_id = record->members[i].raft_id;
		id->members[i].bootstrap_id = record->members[i].raft_id;
		id->members[i].boot = 0;
	}
	emit_bootstrap(c);
}

/* --- Manual bootstrap ------------------------------------------------------------------------ */

static enum status format_result(char text[CHANGE_TEXT_MAX], enum status st, const char *fmt, ...)
    PRINTF(3, 4);

static enum status format_result(char text[CHANGE_TEXT_MAX], enum status st, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	(void)vsnprintf(text, CHANGE_TEXT_MAX, fmt, args);
	va_end(args);
	return st;
}

/* Check that the named members can bootstrap a cluster. On error, text receives the reason. */
static enum status check_initial_members(const struct cluster *c, const char names[][NODE_NAME_MAX],
                                         size_t n, char text[CHANGE_TEXT_MAX])
{
	if (!name_in_list(c->config.self, names, n))
		return format_result(text, ST_INVALID,
		                     "%.100s is not one of the initial members: run the command on "
		                     "one of the listed nodes",
		                     c->config.self);
	for (size_t i = 0; i < n; i++) {
		const struct member *m = view_find(c, names[i]);

		if (m == NULL || !m->expected)
			return format_result(text, ST_INVALID,
			                     "%.100s is not an expected member (ERLMCP_SEED_NODES)",
			                     names[i]);
		if (name_in_list(names[i], names, i))
			return format_result(text, ST_INVALID, "%.100s is listed twice", names[i]);
		if (!is_self(c, m) && m->identified && m->header.identity != IDENTITY_EMPTY)
			return format_result(
			    text, ST_REFUSED,
			    "%.100s already belongs to a cluster: join that cluster instead",
			    names[i]);
		if (!is_ready(c, m))
			return format_result(
			    text, ST_NOT_FOUND,
			    "%.100s is unreachable or has different ERLMCP_SEED_NODES", names[i]);
	}
	if (n < bootstrap_quorum(c))
		return format_result(
		    text, ST_REFUSED,
		    "cannot bootstrap with %zu of %zu expected members, quorum is %zu "
		    "(ERLMCP_QUORUM_SIZE=%u): the remaining nodes could form a second cluster",
		    n, c->config.n_expected, bootstrap_quorum(c), c->config.quorum_size);
	return ST_OK;
}

enum status bootstrap_with_members(struct cluster *c, const char names[][NODE_NAME_MAX], size_t n,
                                   char text[CHANGE_TEXT_MAX])
{
	enum status st;

	if (c->identity.state != IDENTITY_EMPTY)
		return format_result(text, ST_EXISTS, "%.100s already belongs to a cluster",
		                     c->config.self);
	if (c->config.join != JOIN_NONE)
		return format_result(text, ST_REFUSED,
		                     "cannot bootstrap: %.100s is configured to join an existing "
		                     "cluster (ERLMCP_JOIN)",
		                     c->config.self);
	if (c->config.lost_disk)
		return format_result(text, ST_REFUSED,
		                     "cannot bootstrap: %.100s is waiting to rejoin its cluster "
		                     "after log corruption. See `cluster recover`",
		                     c->config.self);
	st = check_initial_members(c, names, n, text);
	if (st != ST_OK)
		return st;
	create_record(c, names, n);
	return format_result(
	    text, ST_OK,
	    "bootstrapped with %zu of %zu expected members, quorum is %zu; the remaining nodes "
	    "will not bootstrap: add each with `erlmcp-admin cluster join NODE` once it is "
	    "running%s",
	    n, c->config.n_expected, bootstrap_quorum(c),
	    n == 2 ? ". WARNING: a cluster with two voters cannot tolerate any failure" : "");
}

/* --- Periodic work --------------------------------------------------------------------------- */

static void send_hellos(struct cluster *c)
{
	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];

		/* Hello messages are unnecessary once both nodes have a cluster identity, except to
		 * report a log conflict or its end. */
		if (m->linked && m->next_hello_us <= c->now_us &&
		    (c->identity.state == IDENTITY_EMPTY || !m->identified || c->had_conflict ||
		     m->header.identity == IDENTITY_EMPTY))
			send_hello(c, m);
	}
}

void bootstrap_advance(struct cluster *c)
{
	send_hellos(c);
	/* The bootstrap entry has index 1, so any later commit proves that bootstrap succeeded. */
	c->bootstrap_committed |= c->raft->started && c->raft->commit > 1;
	if (may_bootstrap(c) && has_lowest_name(c) && all_expected_ready(c))
		create_record(c, (const char(*)[NODE_NAME_MAX])c->config.expected,
		              c->config.n_expected);
	if (c->identity.state != IDENTITY_BOOTSTRAPPED ||
	    (c->bootstrap_committed && c->raft->leader_id != 0))
		return;
	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];

		if (m->next_resend_us <= c->now_us && needs_record(c, m))
			send_record(c, m);
	}
}
