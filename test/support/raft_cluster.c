#include "raft_cluster.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "replication/store/command.h"
#include "replication/store/store.h"
#include "support/state.h"

struct packet {
	struct queue link;
	int64_t due_us;
	unsigned from;
	unsigned to;
	enum traffic_class traffic;
	size_t len;
	uint8_t bytes[];
};

static int64_t now_us(void *arg)
{
	struct rc_node *node = arg;

	return node->cluster->now_us;
}

static bool voting_suppressed(void *arg)
{
	struct rc_node *node = arg;

	return node->voting_suppressed;
}

static void enqueue_packet(struct raft_cluster *rc, struct packet *p)
{
	struct queue *pos = rc->in_flight.prev;

	while (pos != &rc->in_flight && CONTAINER_OF(pos, struct packet, link)->due_us > p->due_us)
		pos = pos->prev;
	queue_push(pos->next, &p->link);
}

/* Multiplier for the reported send backlog, so that a few small test messages saturate a slow
 * link. */
enum { BACKLOG_SCALE = 100 };

static size_t backlog(void *arg, const char *name)
{
	const struct rc_node *node = arg;
	const struct raft_cluster *rc = node->cluster;
	int64_t left_us;
	unsigned to;

	for (to = 0; to < rc->n && strcmp(rc->nodes[to].name, name) != 0; to++)
		;
	if (rc->byte_us == 0 || to == rc->n)
		return 0;
	left_us = rc->busy_until_us[node->index][to] - rc->now_us;
	return left_us <= 0 ? 0 : (size_t)(left_us / rc->byte_us) * BACKLOG_SCALE;
}

/* Apply the bandwidth limit to a message and return the time at which its transmission
 * completes. */
static int64_t schedule_transmit(struct raft_cluster *rc, unsigned from, unsigned to,
                                 enum traffic_class traffic, size_t len)
{
	int64_t *busy_until_us = &rc->busy_until_us[from][to];

	if (traffic != TRAFFIC_NORMAL)
		return rc->now_us;
	if (*busy_until_us < rc->now_us)
		*busy_until_us = rc->now_us;
	*busy_until_us += (int64_t)len * rc->byte_us;
	return *busy_until_us;
}

/* Choose a delivery time that preserves the message order within each node pair and traffic
 * class. */
static int64_t delivery_time_us(struct raft_cluster *rc, unsigned from, unsigned to,
                                enum traffic_class traffic, int64_t at_us)
{
	int64_t due_us = at_us + rc->latency_us + prng_range(&rc->prng, 0, rc->latency_us / 2);

	QUEUE_EACH (struct packet, p, &rc->in_flight, link) {
		if (p->from == from && p->to == to && p->due_us > due_us &&
		    (rc->byte_us == 0 || p->traffic == traffic))
			due_us = p->due_us;
	}
	return due_us;
}

/* Return when a message that the node sends now can leave, given the write of a new term. */
static int64_t departure_time_us(struct rc_node *node, int64_t at_us)
{
	if (node->disk.image.term != node->announced_term) {
		node->announced_term = node->disk.image.term;
		node->write_end_us = node->cluster->now_us + node->vote_write_us;
	}
	return at_us > node->write_end_us ? at_us : node->write_end_us;
}

static void send_cb(void *arg, uint64_t raft_id, const char *name, const uint8_t *bytes, size_t len,
                    enum traffic_class traffic)
{
	struct rc_node *node = arg;
	struct raft_cluster *rc = node->cluster;
	struct packet *p;
	unsigned to;

	for (to = 0; to < rc->n && rc->nodes[to].id != raft_id; to++)
		;
	if (to == rc->n || strcmp(rc->nodes[to].name, name) != 0)
		return; /* the test configured a member that does not exist */
	if (rc->on_send != NULL)
		rc->on_send(node->index, to, bytes, len);
	if (rc->blocked[node->index][to] || !rc->nodes[to].up)
		return;
	p = malloc(sizeof *p + len);
	assert(p != NULL);
	p->due_us = delivery_time_us(
	    rc, node->index, to, traffic,
	    departure_time_us(node, schedule_transmit(rc, node->index, to, traffic, len)));
	p->traffic = traffic;
	p->from = node->index;
	p->to = to;
	p->len = len;
	memcpy(p->bytes, bytes, len);
	enqueue_packet(rc, p);
}

static void on_proposal_done(void *arg, uint64_t tag, enum status st, uint64_t index,
                             const uint8_t *result, size_t len)
{
	struct rc_node *node = arg;
	struct rc_outcome *o = &node->cluster->outcomes[tag % RC_TAGS];
	struct store_reply reply;

	o->done = true;
	o->n_callbacks++;
	o->st = st;
	o->index = index;
	if (st == ST_OK)
		assert(store_result_decode(result, len, &reply) == ST_OK);
}

static void on_anomaly(void *arg, const char *text)
{
	struct rc_node *node = arg;

	(void)text;
	node->anomalies++;
}

static void on_fatal(void *arg, const char *reason)
{
	struct rc_node *node = arg;

	(void)reason;
	node->fatal = true;
}

static void node_init(struct raft_cluster *rc, unsigned idx)
{
	struct rc_node *node = &rc->nodes[idx];

	node->cluster = rc;
	node->index = idx;
	node->id = 1000 + (uint64_t)prng_range(&rc->prng, 0, 89) * 10 + idx;
	snprintf(node->name, sizeof node->name, "n%u@test", idx);
	disk_init(&node->disk);
}

void rc_init(struct raft_cluster *rc, unsigned n, uint64_t seed)
{
	unsigned i;

	memset(rc, 0, sizeof *rc);
	rc->prng.state = seed;
	rc->n = n;
	rc->now_us = 1000000;
	rc->latency_us = 400;
	rc->next_tag = 1;
	queue_init(&rc->in_flight);
	rc->config.election_ms = 250;
	rc->config.election_max_ms = 1000;
	rc->config.heartbeat_ms = 25;
	rc->config.snapshot_threshold = 100000;
	rc->config.snapshot_trailing = 1000;
	for (i = 0; i < n; i++) {
		node_init(rc, i);
		rc->nodes[i].initial_member = true;
	}
}

struct rc_node *rc_add_node(struct raft_cluster *rc)
{
	assert(rc->n < RC_MAX);
	node_init(rc, rc->n);
	return &rc->nodes[rc->n++];
}

static void bootstrap_node(struct raft_cluster *rc, struct rc_node *node)
{
	struct identity *identity = calloc(1, sizeof *identity);
	enum status st;
	unsigned i;

	assert(identity != NULL);
	for (i = 0; i < rc->n; i++) {
		struct identity_member *member;

		if (!rc->nodes[i].initial_member)
			continue;
		member = &identity->members[identity->n_members++];
		snprintf(member->name, sizeof member->name, "%s", rc->nodes[i].name);
		member->raft_id = rc->nodes[i].id;
	}
	st = consensus_bootstrap(node->consensus, identity);
	assert(st == ST_OK || st == ST_EXISTS);
	(void)st;
	free(identity);
}

void rc_start(struct raft_cluster *rc, unsigned idx)
{
	struct rc_node *node = &rc->nodes[idx];
	struct consensus_config config = rc->config;
	const struct consensus_ops ops = {.arg = node,
	                                  .now_us = now_us,
	                                  .voting_suppressed = voting_suppressed,
	                                  .send = send_cb,
	                                  .backlog_bytes = backlog,
	                                  .on_proposal_done = on_proposal_done,
	                                  .on_anomaly = on_anomaly,
	                                  .on_fatal = on_fatal};
	const struct disk_ops no_ops = {.arg = node};
	const struct consensus_disks disks = {&node->disk.log.io, &node->disk.chunks.disk};
	const char *reason;
	enum status st;

	assert(!node->up);
	config.raft_id = node->id;
	config.name = node->name;
	config.seed = prng_next(&rc->prng);
	disk_open(&node->disk, &no_ops, &rc->now_us, &rc->disk_prng);
	st = test_store_new(&node->store);
	assert(st == ST_OK);
	if (node->max_version != 0)
		store_set_max_version(node->store, node->max_version);
	st = consensus_new(&config, &ops, &disks, node->store, &node->consensus);
	assert(st == ST_OK);
	if (node->initial_member)
		bootstrap_node(rc, node);
	node->up = true;
	node->closed = false;
	node->start_status = consensus_start(node->consensus, &reason);
	assert(node->start_status == ST_OK || node->max_version != 0 || node->damaged);
}

void rc_start_all(struct raft_cluster *rc)
{
	unsigned i;

	for (i = 0; i < rc->n; i++)
		rc_start(rc, i);
}

static void on_closed(void *arg)
{
	struct rc_node *node = arg;

	node->closed = true;
}

void rc_stop(struct raft_cluster *rc, unsigned idx)
{
	struct rc_node *node = &rc->nodes[idx];

	node->up = false;
	consensus_close(node->consensus, on_closed, node);
	assert(node->closed);
	consensus_free(node->consensus);
	store_free(node->store);
	node->consensus = NULL;
	node->store = NULL;
}

void rc_close(struct raft_cluster *rc)
{
	struct queue *front;
	unsigned i;

	for (i = 0; i < rc->n; i++) {
		if (rc->nodes[i].up)
			rc_stop(rc, i);
		disk_close(&rc->nodes[i].disk);
	}
	while ((front = queue_front(&rc->in_flight)) != NULL) {
		queue_remove(front);
		free(CONTAINER_OF(front, struct packet, link));
	}
}

void rc_isolate(struct raft_cluster *rc, unsigned idx, bool blocked)
{
	unsigned i;

	for (i = 0; i < RC_MAX; i++) {
		if (i == idx)
			continue;
		rc->blocked[idx][i] = blocked;
		rc->blocked[i][idx] = blocked;
	}
}

enum status rc_inject(struct raft_cluster *rc, unsigned from, unsigned to, const uint8_t *bytes,
                      size_t len)
{
	return consensus_receive(rc->nodes[to].consensus, rc->nodes[from].id, rc->nodes[from].name,
	                         bytes, len);
}

static void deliver_next_packet(struct raft_cluster *rc)
{
	struct queue *front = queue_front(&rc->in_flight);
	struct packet *p;

	if (front == NULL)
		return;
	p = CONTAINER_OF(front, struct packet, link);
	if (p->due_us > rc->now_us)
		return;
	queue_remove(&p->link);
	if (rc->nodes[p->to].up && !rc->blocked[p->from][p->to]) {
		enum status st = rc_inject(rc, p->from, p->to, p->bytes, p->len);

		/* The receiver may drop a message, but must be able to decode it. */
		assert(st != ST_MALFORMED && st != ST_LIMIT && st != ST_UNSUPPORTED);
		(void)st;
	}
	free(p);
}

static int64_t next_event_us(const struct raft_cluster *rc)
{
	struct queue *front = queue_front(&rc->in_flight);
	int64_t due_us =
	    front == NULL ? INT64_MAX : CONTAINER_OF(front, struct packet, link)->due_us;
	unsigned i;

	for (i = 0; i < rc->n; i++) {
		const struct rc_node *node = &rc->nodes[i];
		int64_t t;

		if (!node->up)
			continue;
		t = disk_due_us(&node->disk);
		due_us = t < due_us ? t : due_us;
		t = consensus_deadline_us(node->consensus);
		due_us = t < due_us ? t : due_us;
	}
	return due_us;
}

static void step(struct raft_cluster *rc, int64_t end_us)
{
	int64_t due_us = next_event_us(rc);
	unsigned i;

	rc->steps++;
	if (due_us > end_us)
		due_us = end_us;
	if (due_us > rc->now_us)
		rc->now_us = due_us;
	for (i = 0; i < rc->n; i++) {
		struct rc_node *node = &rc->nodes[i];

		if (!node->up)
			continue;
		disk_run(&node->disk);
		if (consensus_deadline_us(node->consensus) <= rc->now_us)
			consensus_tick(node->consensus);
	}
	deliver_next_packet(rc);
	for (i = 0; i < rc->n; i++) {
		if (rc->nodes[i].up)
			consensus_announce_commit(rc->nodes[i].consensus);
	}
}

bool rc_run_until(struct raft_cluster *rc, rc_predicate until, unsigned arg, int64_t ms)
{
	int64_t end_us = rc->now_us + ms * 1000;

	while (rc->now_us < end_us) {
		if (until != NULL && until(rc, arg))
			return true;
		step(rc, end_us);
	}
	return until != NULL && until(rc, arg);
}

void rc_run_ms(struct raft_cluster *rc, int64_t ms)
{
	(void)rc_run_until(rc, NULL, 0, ms);
}

struct raft_view rc_view(struct raft_cluster *rc, unsigned idx)
{
	struct raft_view view;

	memset(&view, 0, sizeof view);
	if (rc->nodes[idx].up)
		consensus_get_view(rc->nodes[idx].consensus, &view);
	return view;
}

int rc_leader(struct raft_cluster *rc)
{
	uint64_t term = 0;
	int leader = -1;
	unsigned i;

	for (i = 0; i < rc->n; i++) {
		struct raft_view view = rc_view(rc, i);

		if (view.role == ROLE_LEADER && view.term > term) {
			term = view.term;
			leader = (int)i;
		}
	}
	return leader;
}

bool rc_has_leader(struct raft_cluster *rc, unsigned arg)
{
	int leader = rc_leader(rc);

	(void)arg;
	return leader >= 0 && rc_view(rc, (unsigned)leader).term_committed;
}

bool rc_has_other_leader(struct raft_cluster *rc, unsigned arg)
{
	int leader = rc_leader(rc);

	return leader >= 0 && leader != (int)arg && rc_view(rc, (unsigned)leader).term_committed;
}

struct session_id rc_session_id(unsigned number)
{
	const uint32_t spread = number * 2654435761U;
	const struct session_id id = {.bytes = {(uint8_t)(spread >> 24), (uint8_t)(spread >> 16),
	                                        (uint8_t)(spread >> 8), (uint8_t)spread}};

	return id;
}

unsigned rc_follower(struct raft_cluster *rc)
{
	return rc_leader(rc) == 2 ? 1 : 2;
}

bool rc_in_sync(struct raft_cluster *rc, unsigned idx)
{
	int leader = rc_leader(rc);

	return leader >= 0 && rc->nodes[idx].up &&
	       store_digest(rc->nodes[idx].store) == store_digest(rc->nodes[leader].store);
}

static struct command_header next_command_header(struct rc_node *node)
{
	const struct command_header head = {.origin = {node->id, ++node->commands},
	                                    .now_ms = node->cluster->now_us / 1000};

	return head;
}

/* Propose the command in b and close b. Returns the proposal's tag, or 0 if it is rejected. */
static uint64_t propose(struct raft_cluster *rc, unsigned idx, struct buf *b, enum status *st)
{
	uint64_t tag = rc->next_tag;
	uint8_t *proposed;

	*st = consensus_propose(rc->nodes[idx].consensus, tag, b->base, b->len, &proposed);
	buf_close(b);
	if (*st != ST_OK)
		return 0;
	memset(&rc->outcomes[tag % RC_TAGS], 0, sizeof rc->outcomes[0]);
	return rc->next_tag++;
}

uint64_t rc_create_session(struct raft_cluster *rc, unsigned idx, unsigned number, enum status *st)
{
	const struct command_header head = next_command_header(&rc->nodes[idx]);
	const struct session_attrs attrs = {.info = (const uint8_t *)"test", .info_len = 4};
	const struct session_id id = rc_session_id(number);
	struct buf b;

	buf_init(&b, 1024);
	command_create(&b, &head, &id, &attrs);
	return propose(rc, idx, &b, st);
}

uint64_t rc_upgrade(struct raft_cluster *rc, unsigned idx, uint32_t version, enum status *st)
{
	const struct command_header head = next_command_header(&rc->nodes[idx]);
	struct buf b;

	buf_init(&b, 1024);
	command_upgrade(&b, &head, version);
	return propose(rc, idx, &b, st);
}

static bool is_proposal_done(struct raft_cluster *rc, unsigned tag)
{
	return rc->outcomes[tag % RC_TAGS].done;
}

bool rc_wait(struct raft_cluster *rc, uint64_t tag, int64_t ms)
{
	return rc_run_until(rc, is_proposal_done, (unsigned)tag, ms);
}

void rc_change_cb(void *arg, enum status st)
{
	struct raft_cluster *rc = arg;

	rc->change_status = st;
	rc->change_done = true;
}
