/* This node's clients' requests: taken in, sent to the leader, refused where there is none. What
 * becomes of them there is core_serve.c's. */
#include <assert.h>

#include "replica/core_internal.h"
#include "store/command.h"
#include "store/watch.h"

enum {
	PENDING_POLL_US = 20000, /* pending requests are looked at this often */
	ELECTION_PATIENCE = 4,   /* election timeouts: a leader is found sooner, or not at all */
};

/* NULL: busy. */
static struct request *submit(struct core *c, bool read, const uint8_t *bytes, size_t len,
                              core_done_cb cb, void *arg)
{
	const int64_t now_us = c->ops.now_us(c->ops.arg);
	struct request *q = requests_add(&c->requests, read, bytes, len,
	                                 now_us + c->config.request_timeout_us, cb, arg);
	enum status why;

	if (q != NULL && core_refuses(c, &why))
		requests_finish(&c->requests, q, why, NULL, 0);
	return q;
}

enum status core_write(struct core *c, const uint8_t *bytes, size_t len, core_done_cb cb, void *arg)
{
	struct request *q = submit(c, false, bytes, len, cb, arg);
	const struct origin origin = {c->origin, ++c->seq};

	if (q == NULL)
		return ST_BUSY;
	if (q->state != REQUEST_DONE)
		command_stamp_origin(q->bytes, &origin);
	return ST_OK;
}

enum status core_read(struct core *c, bool confirm, core_done_cb cb, void *arg)
{
	struct request *q = submit(c, true, NULL, 0, cb, arg);

	if (q == NULL)
		return ST_BUSY;
	q->confirm = confirm;
	return ST_OK;
}

/* Send this node's queued writes to the leader, itself or another. Before the members of a new
 * cluster have agreed on a state version, clients' writes wait. */
void core_send_writes(struct core *c, int64_t now_us)
{
	const bool agreed = core_agreed(c);
	const char *leader = core_leader_name(c);
	struct queue *pos;
	struct queue *after;

	if (leader == NULL)
		return;
	QUEUE_EACH (pos, after, &c->requests.queued) {
		struct request *q = CONTAINER_OF(pos, struct request, link);
		const struct asker self = {.local = true, .request = q->id};

		if (!agreed && command_type_of(q->bytes) != COMMAND_UPGRADE)
			continue;

		requests_mark_sent(&c->requests, q, &c->view, now_us);
		if (c->view.role == ROLE_LEADER) {
			core_propose(c, &self, q->bytes, q->len);
			if (q->state == REQUEST_QUEUED)
				return; /* too much in flight: the next turn tries again */
		} else {
			struct forward f = {.type = FORWARD_WRITE,
			                    .request = q->id,
			                    .bytes = q->bytes,
			                    .len = q->len};

			core_forward(c, leader, &f, TRAFFIC_NORMAL);
		}
	}
}

/* Gather the reads that came since the last turn into one batch, and ask for its index. */
void core_send_reads(struct core *c, int64_t now_us)
{
	const char *leader = core_leader_name(c);
	struct forward f = {.type = FORWARD_READ};
	struct read_batch *b;

	if (leader == NULL)
		return;
	/* The question is our word that we follow (take_read()): no namesake may get it. */
	if (c->view.role != ROLE_LEADER && cluster_peer_id(c->cluster, leader) != c->view.leader_id)
		return;
	b = requests_open_batch(&c->requests, &c->view, now_us);
	if (b == NULL)
		return;
	f.request = b->id;
	if (c->view.role == ROLE_LEADER && c->config.reads_by_lease && !b->confirm &&
	    core_reads_valid(c)) {
		b->confirmed =
		    true; /* the reader asks core_reads_valid() again after it has read */
		b->index = c->view.commit;
	} else if (c->view.role == ROLE_LEADER) {
		const struct asker self = {.local = true, .request = b->id};

		core_note_read(c, &self);
	} else {
		core_forward(c, leader, &f, TRAFFIC_URGENT);
	}
}

bool core_agreed(const struct core *c)
{
	return store_version(c->store) != STATE_VERSION_NONE;
}

bool core_refuses(const struct core *c, enum status *ret_why)
{
	if (c->closing) {
		*ret_why = ST_CLOSED;
		return true;
	}
	if (c->audit.totals.damaged) {
		*ret_why = ST_FENCED;
		return true;
	}
	switch (cluster_state(c->cluster)) {
	case CLUSTER_FENCED:
		/* With a majority in sight a leader is being elected: requests wait for it, and are
		 * confirmed like all others. If that takes long, the leader is one whom this node
		 * does not reach. */
		*ret_why = c->disk_hangs ? ST_BEHIND : ST_FENCED; /* it cannot note a new term */
		return cluster_in_minority(c->cluster, &c->view) ||
		       c->ops.now_us(c->ops.arg) -
		               cluster_election_possible_us(c->cluster, &c->view) >
		           ELECTION_PATIENCE * failure_detector_election_us(&c->failure_detector);
	case CLUSTER_FORMING:
		*ret_why = ST_NO_LEADER;
		return true;
	case CLUSTER_STOPPED:
		*ret_why = ST_CLOSED;
		return true;
	default:
		if (!cluster_left_behind(c->cluster))
			return false;
		*ret_why = ST_BEHIND;
		return true;
	}
}

void core_review_requests(struct core *c, int64_t now_us)
{
	enum status why;
	const bool refuses = core_refuses(c, &why);

	/* Who watches would wait for news that others have. */
	if (refuses && !c->refusing)
		watches_note(c->watches, NULL);
	c->refusing = refuses;
	if (refuses) {
		requests_refuse(&c->requests, why);
		return;
	}
	if (c->view.leader_id == c->reviewed_leader && c->view.term == c->reviewed_term &&
	    now_us < c->review_us)
		return;
	c->reviewed_leader = c->view.leader_id;
	c->reviewed_term = c->view.term;
	c->review_us = now_us + PENDING_POLL_US;
	requests_review(&c->requests, &c->view, now_us);
}
