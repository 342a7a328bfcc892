/* Requests from local clients: queues them and sends them to the leader, or rejects them if this
 * node cannot serve. The leader's side is in core_serve.c. */

#include "replication/replica/core_internal.h"
#include "replication/store/command.h"
#include "replication/store/watch.h"

enum {
	PENDING_POLL_US = 20000, /* interval between checks of pending requests */
	/* election timeouts to wait for a leader before rejecting requests */
	LEADER_WAIT_TIMEOUTS = 4,
	/* time after a read has timed out within which another must succeed; outlasts an election
	 */
	READS_FAILING_US = 3000000,
};

/* Queue a request, failing it if this node cannot serve. Returns NULL if it cannot be queued. */
static struct request *submit_request(struct core *c, bool read, const uint8_t *bytes, size_t len,
                                      core_done_cb cb, void *arg)
{
	const int64_t now_us = c->ops.now_us(c->ops.arg);
	struct request *q = requests_add(&c->requests, read, bytes, len,
	                                 now_us + c->config.request_timeout_us, cb, arg);
	enum status reason;

	if (q != NULL && core_rejects_requests(c, &reason))
		requests_finish(&c->requests, q, reason, NULL, 0);
	return q;
}

enum status core_write(struct core *c, const uint8_t *bytes, size_t len, core_done_cb cb, void *arg)
{
	struct request *q = submit_request(c, false, bytes, len, cb, arg);
	const struct command_origin origin = {c->origin, ++c->seq};

	if (q == NULL)
		return ST_BUSY;
	if (q->state == REQUEST_DONE)
		return ST_OK;
	command_stamp_origin(q->bytes, &origin);
	return ST_OK;
}

enum status core_read(struct core *c, core_done_cb cb, void *arg)
{
	return submit_request(c, true, NULL, 0, cb, arg) == NULL ? ST_BUSY : ST_OK;
}

/* Client writes stay queued until the members have agreed on a supported state version. */
void core_send_writes(struct core *c, int64_t now_us)
{
	const bool has_version = core_has_state_version(c);
	const char *leader = core_leader_name(c);

	if (leader == NULL)
		return;
	QUEUE_EACH (struct request, q, &c->requests.queued, link) {
		const struct requester self = {.local = true, .request_id = q->id};

		if (!has_version && command_type_of(q->bytes) != COMMAND_UPGRADE)
			continue;

		requests_mark_sent(&c->requests, q, &c->view, now_us);
		if (c->view.role == ROLE_LEADER) {
			core_propose(c, &self, q->bytes, q->len);
			if (q->state == REQUEST_QUEUED)
				/* too many proposals in flight; retry in the next iteration */
				return;
		} else {
			struct forward_message f = {.type = FORWARD_WRITE,
			                            .request_id = q->id,
			                            .bytes = q->bytes,
			                            .len = q->len};

			core_forward(c, leader, &f, TRAFFIC_NORMAL);
		}
	}
}

void core_send_reads(struct core *c, int64_t now_us)
{
	const char *leader = core_leader_name(c);
	struct forward_message f = {.type = FORWARD_READ};
	struct read_batch *b;

	if (leader == NULL || state_version_is_too_old(store_version(c->store)))
		return;
	/* A read request also confirms its recipient's leadership (see handle_read_request()), so
	 * it must not reach another incarnation with the same name. */
	if (c->view.role != ROLE_LEADER && cluster_peer_id(c->cluster, leader) != c->view.leader_id)
		return;
	b = requests_open_batch(&c->requests, &c->view, now_us);
	if (b == NULL)
		b = requests_repeat_batch(&c->requests, &c->view, now_us);
	if (b == NULL)
		return;
	f.request_id = b->id;
	if (c->view.role == ROLE_LEADER) {
		const struct requester self = {.local = true, .request_id = b->id};

		core_queue_read(c, &self);
	} else {
		core_forward(c, leader, &f, TRAFFIC_URGENT);
	}
}

uint32_t core_seen_state_version(const struct core *c)
{
	const uint32_t applied = store_version(c->store);

	if (c->consensus != NULL && consensus_loaded_state_version(c->consensus) > applied)
		return consensus_loaded_state_version(c->consensus);
	return applied;
}

bool core_has_state_version(const struct core *c)
{
	return store_version(c->store) >= STATE_VERSION_OLDEST;
}

/* Return whether a fenced node can expect to have a leader soon. Requests then wait for it, and are
 * confirmed as usual.
 *
 * A node that the majority has left behind must not wait. Rejecting requests also stops its
 * cluster-wide instances, which the others take over after INSTANCE_GRACE_US. */
static bool awaits_election(const struct core *c)
{
	const int64_t waited_us =
	    c->ops.now_us(c->ops.arg) - cluster_election_possible_us(c->cluster, &c->view);

	if (cluster_in_minority(c->cluster, &c->view) || cluster_is_cut_from_leader(c->cluster))
		return false;
	return waited_us <= LEADER_WAIT_TIMEOUTS * (int64_t)c->config.election_ms * 1000;
}

bool core_rejects_requests(const struct core *c, enum status *ret_reason)
{
	if (c->closing) {
		*ret_reason = ST_CLOSED;
		return true;
	}
	if (c->consistency.stats.corrupt || cluster_identity(c->cluster)->conflict_index != 0) {
		*ret_reason = ST_FENCED;
		return true;
	}
	switch (cluster_state(c->cluster)) {
	case CLUSTER_FENCED:
		if (awaits_election(c))
			return false;
		/* a stalled disk cannot persist a new term */
		*ret_reason = c->disk_stalled ? ST_DISK_STALLED : ST_FENCED;
		return true;
	case CLUSTER_FORMING:
		*ret_reason = ST_NO_LEADER;
		return true;
	case CLUSTER_STOPPED:
		*ret_reason = ST_CLOSED;
		return true;
	default:
		if (!cluster_log_is_stalled(c->cluster))
			return false;
		*ret_reason = ST_DISK_STALLED;
		return true;
	}
}

bool core_reads_are_failing(const struct core *c)
{
	const int64_t since_us = c->requests.reads_failing_since_us;

	return since_us != 0 && c->ops.now_us(c->ops.arg) - since_us >= READS_FAILING_US;
}

static void on_probe_read_done(void *arg, enum status st, const uint8_t *result, size_t len)
{
	struct core *c = arg;

	(void)st;
	(void)result;
	(void)len;
	c->probing_reads = false;
}

/* A node that is not ready receives no requests, so it must find out itself that reads work. */
static void probe_failing_reads(struct core *c)
{
	if (c->requests.reads_failing_since_us != 0 && !c->probing_reads)
		c->probing_reads = core_read(c, on_probe_read_done, c) == ST_OK;
}

/* Such a node queues its requests instead of rejecting them. */
static bool is_cut_off_while_syncing(const struct core *c)
{
	return cluster_state(c->cluster) == CLUSTER_SYNCING &&
	       cluster_in_minority(c->cluster, &c->view);
}

void core_poll_requests(struct core *c, int64_t now_us)
{
	enum status reason;
	const bool rejecting = core_rejects_requests(c, &reason);

	/* Wake all watchers, which would otherwise wait for updates that only other nodes
	 * receive. */
	if (rejecting && !c->rejecting)
		watch_table_mark_changed(c->watches, NULL);
	c->rejecting = rejecting;
	if (rejecting || is_cut_off_while_syncing(c))
		c->absent_us = now_us;
	if (rejecting) {
		requests_fail_all(&c->requests, reason);
		return;
	}
	if (c->view.leader_id == c->polled_leader && c->view.term == c->polled_term &&
	    now_us < c->next_poll_us)
		return;
	c->polled_leader = c->view.leader_id;
	c->polled_term = c->view.term;
	c->next_poll_us = now_us + PENDING_POLL_US;
	c->requests.rtt_us = cluster_longest_rtt_us(c->cluster);
	requests_retry_or_expire(&c->requests, &c->view, now_us);
	probe_failing_reads(c);
}
