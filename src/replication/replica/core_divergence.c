/* Handling of corruption and divergence. A node whose memory is corrupt, or whose state differs
 * from that of a majority, is fenced and resyncs.
 *
 * A single member cannot force a resync. A check result lists the voters that agree. They must form
 * a majority without the receiver, and the receiver must confirm the mismatch locally. */
#include <inttypes.h>
#include <stdio.h>

#include "replication/cluster/remedies.h"
#include "replication/replica/core_internal.h"

enum {
	ALARM_OBJECTS_MAX = 4,   /* corrupt objects listed in the one-line alarm text */
	RESULT_MESSAGE_MAX = 256 /* bytes: the digests plus one Raft ID per member */
};

static void append_corrupt_objects(struct core *c, const struct scrub *s)
{
	char id[SESSION_ID_STR_SIZE];
	size_t i;

	for (i = 0; i < s->n_found && i < ALARM_OBJECTS_MAX; i++) {
		session_id_format(&s->found[i].id, id);
		buf_printf(&c->event_text,
		           "%s %s (digest %016" PRIx64 ", recomputed %016" PRIx64 ")",
		           i == 0 ? "" : ",", id, s->found[i].digest, s->found[i].recomputed);
	}
	if (s->n_found > i)
		buf_printf(&c->event_text, " and more");
}

void core_handle_corruption(struct core *c, const struct scrub *s)
{
	if (c->consistency.stats.corrupt)
		return;
	c->consistency.stats.corrupt = true;
	c->consistency.next_request_us = 0;
	buf_reset(&c->event_text);
	buf_printf(&c->event_text, "%s: %u of %u buckets at index %" PRIu64 ":",
	           alarm_title(ALARM_MEMORY), s->corrupt_buckets, STORE_BUCKETS,
	           store_index(c->store));
	append_corrupt_objects(c, s);
	buf_printf(&c->event_text, "; this node is fenced. " REMEDY_STATE_DAMAGED);
	core_set_alarm(c, ALARM_MEMORY, true, buf_text(&c->event_text));
	c->dirty = true;
}

static void start_resync(struct core *c, const struct consistency_message *m,
                         const struct digest_checkpoint *checkpoint)
{
	char reason[ALARM_TEXT_MAX];

	if (checkpoint != NULL && checkpoint->digest != m->digest)
		(void)snprintf(
		    reason, sizeof reason,
		    "this node's state differs from that of %zu agreeing voters at index %" PRIu64
		    ": digest %016" PRIx64 ", expected %016" PRIx64,
		    m->n, m->index, checkpoint->digest, m->digest);
	else
		(void)snprintf(reason, sizeof reason,
		               "this node's memory is corrupt, and %zu voters agree on the state "
		               "at index %" PRIu64 ": digest %016" PRIx64,
		               m->n, m->index, m->digest);
	c->consistency.resetting = true;
	c->consistency.stats.corrupt = true;
	core_set_alarm(c, ALARM_DIVERGENCE, true, reason);
	c->ops.reset(c->ops.arg, reason);
}

static bool is_other_voter(const struct core *c, uint64_t id)
{
	for (size_t i = 0; i < c->view.n_members; i++) {
		if (c->view.members[i].id == id)
			return c->view.members[i].voter && id != c->view.self_id;
	}
	return false;
}

void core_handle_check_result(struct core *c, const struct consistency_message *m)
{
	const struct digest_checkpoint *checkpoint = store_find_checkpoint(c->store, m->index);
	struct cursor list = m->list;
	size_t others = 0;
	size_t all = 0;

	for (size_t i = 0; i < m->n; i++) {
		const uint64_t id = consistency_next_u64(&list);
		const bool other = is_other_voter(c, id);

		others += other;
		all += other || id == c->view.self_id;
	}
	if (c->consistency.resetting || c->view.n_voters == 0 || c->view.dispute.index != 0 ||
	    cluster_identity(c->cluster)->conflict_index != 0)
		return;
	if (c->consistency.stats.corrupt ||
	    (checkpoint != NULL &&
	     (checkpoint->digest != m->digest || checkpoint->meta_digest != m->meta_digest))) {
		if (others > c->view.n_voters / 2)
			start_resync(c, m, checkpoint);
	} else if (checkpoint != NULL && all > c->view.n_voters / 2) {
		core_checkpoint_to_state(c, m->index, m->digest,
		                         &c->consistency.stats.verified_index,
		                         &c->consistency.stats.verified_digest);
	}
}

static void send_result_to(struct core *c, const struct consistency_check *r,
                           const struct consistency_node *to)
{
	struct consistency_message m = {.round = r->number,
	                                .index = r->index,
	                                .digest = r->nodes[r->reference].digest,
	                                .meta_digest = r->nodes[r->reference].meta_digest};
	uint64_t ids[MEMBERS_MAX];
	struct buf b = buf_with_limit(RESULT_MESSAGE_MAX);

	consistency_encode_result(&b, &m, ids, consistency_check_agreeing_voters(r, ids));
	if (!to->self) {
		core_consistency_send(c, to->name, &b);
		return;
	}
	if (buf_status(&b) == ST_OK && consistency_decode(b.base, b.len, &m) == ST_OK)
		core_handle_check_result(c, &m);
	buf_close(&b);
}

/* At most one member is resynced per check, because the cluster cannot spare a second one while the
 * first is unavailable. */
void core_send_check_result(struct core *c, struct consistency_check *check)
{
	struct consistency_node *to_resync = NULL;

	for (size_t i = 0; i < check->n && check->majority; i++) {
		struct consistency_node *node = &check->nodes[i];

		if (consistency_check_needs_resync(check, node) &&
		    (to_resync == NULL || to_resync->self))
			to_resync = node;
		else if (node->outcome == CONSISTENCY_EQUAL)
			send_result_to(c, check, node);
	}
	if (to_resync == NULL)
		return;
	to_resync->resync_requested = true;
	c->consistency.stats.resyncs++;
	send_result_to(c, check, to_resync);
}
