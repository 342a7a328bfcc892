#include "replication/consensus/internal.h"

#include <stdio.h>
#include <string.h>

enum { ANOMALY_INTERVAL_MS = 10000 }; /* a faulty peer repeats its message at every heartbeat */

void consensus_fatal(struct consensus *c, const char *reason)
{
	if (c->failed)
		return;
	c->failed = true;
	consensus_trace(c, 1, "%s", reason);
	/* During startup, consensus_start() returns the error, so that its caller can clean up
	 * outside libraft. */
	if (!c->started)
		snprintf(c->start_error, sizeof c->start_error, "%s", reason);
	else
		c->ops.on_fatal(c->ops.arg, reason);
}

void consensus_trace(struct consensus *c, int level, const char *fmt, ...)
{
	char text[512];
	va_list args;

	if (c->ops.trace == NULL)
		return;
	va_start(args, fmt);
	vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	c->ops.trace(c->ops.arg, level, text);
}

void consensus_anomaly(struct consensus *c, const char *fmt, ...)
{
	char text[512];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	if (c->ops.on_anomaly == NULL || c->last_ms < c->next_anomaly_ms) {
		consensus_trace(c, 2, "%s", text);
		return;
	}
	c->next_anomaly_ms = c->last_ms + ANOMALY_INTERVAL_MS;
	c->ops.on_anomaly(c->ops.arg, text);
}

int64_t consensus_now_ms(struct consensus *c)
{
	int64_t now_ms = c->ops.now_us(c->ops.arg) / 1000;

	if (now_ms > c->last_ms)
		c->last_ms = now_ms;
	return c->last_ms;
}

enum status status_from_libraft(int rv)
{
	switch (rv) {
	case 0:
		return ST_OK;
	case RAFT_NOMEM:
		return ST_NOMEM;
	case RAFT_NOTLEADER:
	case RAFT_LEADERSHIPLOST:
		return ST_NOT_LEADER;
	case RAFT_CORRUPT:
	case RAFT_MALFORMED:
		return ST_CORRUPT;
	case RAFT_NOSPACE:
		return ST_NO_SPACE;
	case RAFT_CANTCHANGE:
	case RAFT_BUSY:
		return ST_BUSY;
	case RAFT_NOTFOUND:
	case RAFT_BADID:
		return ST_NOT_FOUND;
	case RAFT_DUPLICATEID:
	case RAFT_DUPLICATEADDRESS:
	case RAFT_CANTBOOTSTRAP:
		return ST_EXISTS;
	case RAFT_BADROLE:
	case RAFT_INVALID:
	case RAFT_NAMETOOLONG:
		return ST_INVALID;
	default:
		return ST_IO;
	}
}

/* Formatted by hand: this runs for every message, and printf would take a fifth of the receive
 * path's time. */
void member_address_format(const char *name, uint64_t id, char ret[ADDRESS_MAX])
{
	const size_t len = strnlen(name, NODE_NAME_MAX - 1);
	char *p = ret + len;
	unsigned shift = 60;

	memcpy(ret, name, len);
	*p++ = '#';
	while (shift > 0 && id >> shift == 0)
		shift -= 4;
	for (;; shift -= 4) {
		*p++ = "0123456789abcdef"[id >> shift & 15];
		if (shift == 0)
			break;
	}
	*p = '\0';
}

void member_address_name(const char *address, char ret[NODE_NAME_MAX])
{
	const char *separator = strrchr(address, '#');
	size_t len = separator != NULL ? (size_t)(separator - address) : strlen(address);

	if (len >= NODE_NAME_MAX)
		len = NODE_NAME_MAX - 1;
	memcpy(ret, address, len);
	ret[len] = '\0';
}

/* The trail is a ring buffer with one (last index, term) record per term. Its size is 0 until the
 * first record is added. */
raft_index trail_last_index(const struct raft_trail *t)
{
	if (t->front == t->back)
		return t->snapshot.index;
	return t->records[(t->back + t->size - 1) % t->size].index;
}

raft_term trail_term(const struct raft_trail *t, raft_index index)
{
	unsigned i;

	if (index == 0)
		return 0;
	if (index == t->snapshot.index)
		return t->snapshot.term;
	if (index <= t->offset)
		return 0;
	for (i = t->front; i != t->back; i = (i + 1) % t->size) {
		if (index <= t->records[i].index)
			return t->records[i].term;
	}
	return 0;
}

const struct raft_server *configuration_find(const struct raft_configuration *conf, raft_id id)
{
	unsigned i;

	for (i = 0; i < conf->n; i++) {
		if (conf->servers[i].id == id)
			return &conf->servers[i];
	}
	return NULL;
}

size_t configuration_voter_count(const struct raft_configuration *conf)
{
	size_t voters = 0;
	unsigned i;

	for (i = 0; i < conf->n; i++)
		voters += conf->servers[i].role == RAFT_VOTER;
	return voters;
}

/* A new peer may reuse the slot of a member that has left the configuration. */
struct peer *consensus_get_peer(struct consensus *c, raft_id id)
{
	struct peer *slot = NULL;
	unsigned i;

	for (i = 0; i < MEMBERS_MAX; i++) {
		if (c->peers[i].id == id)
			return &c->peers[i];
		if (slot == NULL &&
		    (c->peers[i].id == 0 ||
		     configuration_find(&c->raft.configuration, c->peers[i].id) == NULL))
			slot = &c->peers[i];
	}
	if (slot == NULL || configuration_find(&c->raft.configuration, id) == NULL)
		return NULL;
	send_window_reset(&slot->window, RAFT_CANCELED);
	memset(slot, 0, sizeof *slot);
	slot->id = id;
	send_window_init(&slot->window);
	return slot;
}

raft_index peer_recent_snapshot(struct consensus *c, const struct peer *peer)
{
	if (peer == NULL || consensus_now_ms(c) - peer->snapshot_ms >= SNAPSHOT_RESEND_MS)
		return 0;
	return peer->snapshot_index;
}

raft_id consensus_leader_id(const struct consensus *c)
{
	const struct raft *r = &c->raft;

	if (r->state == RAFT_LEADER)
		return r->id;
	/* libraft keeps the previous leader's ID after the term advances. */
	if (r->state == RAFT_FOLLOWER && c->leader_term == r->current_term)
		return r->follower_state.current_leader.id;
	return 0;
}
