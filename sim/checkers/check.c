#include "sim/checkers/check.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "replication/replica/forward.h"
#include "sim/checkers/objects.h"
#include "sim/checkers/retention.h"
#include "sim/environment/growth.h"
#include "sim/environment/member.h"
#include "sim/environment/process.h"
#include "sim/workloads/foreign_node.h"

enum {
	DATA_LOSS_REPAIR_US = 5000000
}; /* time allowed to replicate lost data to a majority again */

static const struct {
	const char *word;
	const char *text;
} checkers[CHECKS_N] = {
#define CHECK_TEXT(name, word, text) [CHECK_##name] = {word, text},
    CHECK_MAP(CHECK_TEXT)
#undef CHECK_TEXT
};

const char *check_name(enum check check)
{
	assert(check < CHECKS_N);
	return checkers[check].word;
}

void check_print_list(FILE *out)
{
	for (unsigned i = 0; i < CHECKS_N; i++)
		fprintf(out, "%-14s %s\n", checkers[i].word, checkers[i].text);
	fprintf(out, "%-14s %s\n", "crash", "an assertion failure, sanitizer report or timeout");
}

struct checks *checks_new(struct world *w)
{
	struct checks *k = calloc(1, sizeof *k);
	enum status st;

	assert(k != NULL);
	k->retention = w->plan.mcp ? retention_new(w) : NULL;
	k->leaders = calloc(SIM_TERMS_MAX, sizeof *k->leaders);
	k->transfer_targets = calloc(SIM_TERMS_MAX, sizeof *k->transfer_targets);
	k->leader_processes = calloc(SIM_TERMS_MAX, sizeof *k->leader_processes);
	k->votes = calloc(VOTES_MAX, sizeof *k->votes);
	k->objects = calloc(SIM_OBJECTS_MAX, sizeof *k->objects);
	assert(k->leaders != NULL && k->leader_processes != NULL && k->votes != NULL &&
	       k->objects != NULL);
	k->first_object = 1;
	k->data_loss_us = INT64_MIN / 2;
	st = history_init(&k->history);
	assert(st == ST_OK);
	(void)st;
	return k;
}

void checks_free(struct checks *k)
{
	if (k == NULL)
		return;
	retention_free(k->retention);
	free(k->slots);
	free(k->leaders);
	free(k->transfer_targets);
	free(k->leader_processes);
	free(k->votes);
	free(k->objects);
	history_close(&k->history);
	free(k);
}

struct log_slot *check_get_log_slot(struct world *w, raft_index index)
{
	struct checks *k = w->checks;

	assert(index < SIM_INDEX_MAX);
	if (index >= k->n_slots) {
		raft_index n = k->n_slots == 0 ? 4096 : 2 * k->n_slots;

		n = n > index ? n : index + 1;
		k->slots = realloc(k->slots, n * sizeof *k->slots);
		assert(k->slots != NULL);
		memset(k->slots + k->n_slots, 0, (n - k->n_slots) * sizeof *k->slots);
		k->n_slots = n;
	}
	return &k->slots[index];
}

uint64_t check_max_observed_index(const struct world *w)
{
	return w->checks->max_observed_index;
}

void check_get_committed(const struct node *node, raft_index index, struct log_prefix *ret)
{
	*ret = check_get_log_slot(node->world, index)->committed;
}

bool check_has_recent_data_loss(const struct world *w)
{
	return w->now_us - w->checks->data_loss_us < DATA_LOSS_REPAIR_US;
}

int64_t check_last_data_loss_us(const struct world *w)
{
	return w->checks->data_loss_us;
}

void check_on_start(struct node *node)
{
	struct node_watch *watch = &node->world->checks->watches[node->index];

	watch->led_term = 0;
	watch->conflict_alarms = 0;
	watch->commit = 0;
	watch->serve_term = 0;
	watch->seen_index = 0;
	watch->newer_us = 0;
	watch->copied_members = 0;
	watch->config_us = node->world->now_us;
	shutdown_check_on_start(node);
	snapshot_check_on_start(node);
}

void check_on_disk_wiped(struct node *node, bool data_lost)
{
	struct node_watch *watch = &node->world->checks->watches[node->index];

	if (data_lost)
		node->world->checks->data_loss_us = node->world->now_us;
	watch->raft_id = 0;
	watch->reported_vote_term = 0;
	watch->boot = 0;
	watch->stopped = false;
}

void check_on_disk_corrupted(struct node *node)
{
	node->world->checks->data_loss_us = node->world->now_us;
}

void check_identity(struct node *node, const struct identity *id)
{
	struct world *w = node->world;
	struct node_watch *watch = &w->checks->watches[node->index];

	if (id->raft_id == watch->raft_id && id->boot < watch->boot)
		world_fail(w, CHECK_IDENTITY, "boot counter of %s decreased from %llu to %llu",
		           node->name, (unsigned long long)watch->boot,
		           (unsigned long long)id->boot);
	watch->raft_id = id->raft_id;
	watch->boot = id->boot;
	if (id->cluster_id == 0)
		return;
	if (w->checks->cluster_id == 0)
		w->checks->cluster_id = id->cluster_id;
	if (id->cluster_id != w->checks->cluster_id)
		world_fail(w, CHECK_IDENTITY, "%s is in cluster %llx, others in %llx", node->name,
		           (unsigned long long)id->cluster_id,
		           (unsigned long long)w->checks->cluster_id);
}

/* Verify that the node computes quorums from the latest configuration in its log. */
static void check_config(struct node *node)
{
	struct node_watch *watch = &node->world->checks->watches[node->index];
	const struct raft_view *view = core_raft_view(node->core);
	const struct log_prefix last = disk_last_prefix(&node->disk);
	uint64_t hash = member_config_hash(view);

	/* The log is empty while a snapshot from the leader is being installed, so skip the
	 * comparison. */
	if (last.config != 0 && node->disk.shadow.n > 0 && hash != last.config)
		world_fail(node->world, CHECK_CONFIGURATION,
		           "%s is not using the latest configuration in its log", node->name);
	if (hash == watch->config_hash)
		return;
	watch->config_hash = hash;
	watch->prev_voters = watch->voters;
	watch->voters = check_get_voters(view);
	watch->config_us = node->world->now_us;
}

void check_after_iteration(struct node *node)
{
	foreign_node_check(node);
	if (!core_raft_view(node->core)->started)
		return;
	if (sim_growth_is_old_copy(node)) {
		growth_check_old_copy(node);
		shutdown_check_node(node);
		return;
	}
	check_config(node);
	growth_check_node(node);
	release_check_node(node);
	log_check_node(node);
	conflict_check_node(node);
	retention_follow_log(node->world->checks->retention);
	member_track_config(node);
	snapshot_check_node(node);
	lease_check_node(node);
	shutdown_check_node(node);
	session_check_node(node);
	object_check_node(node);
}

/* Record that a follower acknowledged its leader in a heartbeat or forwarded read. Such
 * acknowledgments count toward read confirmations. */
static void record_leader_ack(struct node *from)
{
	const struct raft_view *view = core_raft_view(from->core);
	struct node_watch *watch = &from->world->checks->watches[from->index];
	struct leader_ack *oldest = &watch->acks[0];

	if (!view->started || view->role != ROLE_FOLLOWER || view->leader_id == 0)
		return;
	for (unsigned i = 0; i < LEADER_ACKS_MAX; i++) {
		struct leader_ack *s = &watch->acks[i];

		if (s->voter == view->self_id && s->term == view->term &&
		    s->leader_id == view->leader_id) {
			s->sent_us = process_now(from);
			return;
		}
		if (s->sent_us < oldest->sent_us)
			oldest = s;
	}
	*oldest =
	    (struct leader_ack){view->self_id, view->term, view->leader_id, process_now(from)};
}

void check_on_send(struct node *from, const struct node *to, const uint8_t *bytes, size_t len)
{
	if (bytes[0] == 'C') {
		record_leader_ack(from);
		promise_check_on_send(from, bytes + 1, len - 1);
	} else if (bytes[0] == 'R') {
		vote_check_on_send(from, to, bytes + 1, len - 1);
	} else if (bytes[0] == 'F' && bytes[2] == FORWARD_READ) {
		record_leader_ack(from);
	}
}

void check_tick(struct world *w)
{
	liveness_check_tick(w);
	object_check_tick(w);
}
