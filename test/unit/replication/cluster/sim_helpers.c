/* Helpers for simulated cluster tests: partitions, waiting, status queries and invariant checks.
 * The simulation loop is in sim_cluster.c. */
#include "sim_cluster.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "replication/cluster/lease.h"
#include "testing.h"

struct sim_node *sim_node_by_id(struct sim *s, uint64_t raft_id)
{
	for (size_t i = 0; i < s->n; i++) {
		if (s->nodes[i].raft.id == raft_id)
			return &s->nodes[i];
	}
	return NULL;
}

/* --- Partitions ------------------------------------------------------------------------------ */

void sim_block_one_way(struct sim *s, char from, char to)
{
	s->paths[sim_node(s, from)->index][sim_node(s, to)->index].blocked = true;
}

void sim_block_pair(struct sim *s, char a, char b)
{
	sim_block_one_way(s, a, b);
	sim_block_one_way(s, b, a);
}

static int group_of(const char *groups, char node)
{
	int group = 0;

	for (; *groups != '\0' && *groups != node; groups++)
		group += *groups == '|';
	return group;
}

void sim_partition(struct sim *s, const char *groups)
{
	for (size_t i = 0; i < s->n; i++) {
		for (size_t j = 0; j < s->n; j++)
			s->paths[i][j].blocked = group_of(groups, sim_letter(&s->nodes[i])) !=
			                         group_of(groups, sim_letter(&s->nodes[j]));
	}
}

void sim_heal(struct sim *s)
{
	for (size_t i = 0; i < s->n; i++) {
		for (size_t j = 0; j < s->n; j++)
			s->paths[i][j].blocked = false;
	}
}

/* --- Waiting and status queries -------------------------------------------------------------- */

void sim_set_seed_nodes(struct sim *s, char node, const char *names)
{
	struct cluster_config *config = &sim_node(s, node)->config;

	config->n_expected = strlen(names);
	for (size_t i = 0; i < config->n_expected; i++)
		(void)snprintf(config->expected[i], NODE_NAME_MAX, "erlmcp@%c", names[i]);
}

enum cluster_state sim_state(struct sim *s, char node)
{
	return sim_node(s, node)->running ? cluster_state(sim_node(s, node)->cluster)
	                                  : CLUSTER_STOPPED;
}

void sim_await(struct sim *s, const char *nodes, enum cluster_state state, int64_t max_ms)
{
	for (int64_t ms = 0; *nodes != '\0';) {
		if (sim_state(s, *nodes) == state) {
			nodes++;
			continue;
		}
		if (ms++ == max_ms) {
			(void)fputs(sim_trace(s), stderr);
			fail_msg("seed %" PRIu64 ": %c is not %s after %" PRId64 " ms", s->seed,
			         *nodes, cluster_state_name(state), max_ms);
		}
		sim_run_ms(s, 1);
	}
}

struct sim *sim_new_serving(size_t n, const struct sim_options *options)
{
	struct sim *s = sim_new(n, options);
	char all[SIM_NODES_MAX + 1] = "abcdefgh";

	all[n] = '\0';
	sim_start(s, all);
	sim_await(s, all, CLUSTER_SERVING, 2000);
	sim_trace_clear(s);
	return s;
}

char sim_leader(const struct sim *s)
{
	const struct sim_node *leader = NULL;

	for (size_t i = 0; i < s->n; i++) {
		const struct sim_node *node = &s->nodes[i];

		if (node->running && node->raft.role == ROLE_LEADER &&
		    (leader == NULL || node->raft.term > leader->raft.term))
			leader = node;
	}
	return leader == NULL ? '\0' : sim_letter(leader);
}

void sim_status(struct sim *s, char name, struct cluster_status *ret)
{
	struct sim_node *node = sim_node(s, name);
	struct raft_view view;

	sim_raft_view(&node->raft, sim_clock_us(node), &view);
	cluster_status(node->cluster, &view, sim_clock_us(node), ret);
}

int64_t sim_unconfirmed_us(struct sim *s, char name)
{
	struct sim_node *node = sim_node(s, name);
	struct raft_view view;

	sim_raft_view(&node->raft, sim_clock_us(node), &view);
	return cluster_unconfirmed_us(node->cluster, &view, sim_clock_us(node));
}

bool sim_may_serve(struct sim *s, char name)
{
	struct sim_node *node = sim_node(s, name);
	struct raft_view view;

	sim_raft_view(&node->raft, sim_clock_us(node), &view);
	return cluster_may_serve(node->cluster, &view, sim_clock_us(node));
}

/* --- Operator commands ----------------------------------------------------------------------- */

static enum status submit_command(struct sim *s, const struct membership_command *command,
                                  const char **ret_text)
{
	static struct membership_decision result;
	struct sim_node *leader = sim_node(s, sim_leader(s));
	struct sim_config config;
	struct raft_view view;

	sim_raft_view(&leader->raft, sim_clock_us(leader), &view);
	cluster_validate_command(leader->cluster, &view, sim_clock_us(leader), command, &result);
	*ret_text = result.text;
	if (result.st != ST_OK)
		return result.st;
	config = *sim_raft_config(&leader->raft);
	if (command->type == MEMBERSHIP_CMD_CANCEL)
		memset(&result.plan, 0, sizeof result.plan);
	else
		result.plan.id = prng_next(&s->random) | 1;
	config.plan = result.plan;
	(void)sim_raft_append(&leader->raft, sim_configs_add(&s->configs, &config));
	return ST_OK;
}

enum status sim_request_change(struct sim *s, enum plan_kind kind, char subject, char other,
                               const char **ret_text)
{
	struct membership_command command = {.type = MEMBERSHIP_CMD_PLAN, .kind = kind};

	(void)snprintf(command.subject, sizeof command.subject, "erlmcp@%c", subject);
	if (other != 0)
		(void)snprintf(command.other, sizeof command.other, "erlmcp@%c", other);
	return submit_command(s, &command, ret_text);
}

enum status sim_cancel_change(struct sim *s, const char **ret_text)
{
	const struct membership_command command = {.type = MEMBERSHIP_CMD_CANCEL};

	return submit_command(s, &command, ret_text);
}

/* --- Trace ----------------------------------------------------------------------------------- */

const char *sim_trace(struct sim *s)
{
	const char *text = buf_text(&s->trace);

	assert(text != NULL);
	return text;
}

void sim_assert_trace(struct sim *s, const char *expected, const char *file, int line)
{
	if (strcmp(sim_trace(s), expected) != 0) {
		fprintf(stderr, "@@%s:%d\n%s@@\n", file, line, sim_trace(s));
		fail_msg("%s:%d: the trace above is not the expected one", file, line);
	}
	sim_trace_clear(s);
}

void sim_trace_clear(struct sim *s)
{
	buf_reset(&s->trace);
}

/* --- Invariants --- */

static void check_lease(struct sim *s, size_t holder)
{
	const struct sim_node *l = &s->nodes[holder];

	for (size_t i = 0; i < s->n; i++) {
		const struct sim_node *node = &s->nodes[i];
		struct raft_view view;
		const struct sim_node *leader;

		if (!node->running || i == holder || node->disk.cluster_id != l->disk.cluster_id)
			continue;
		sim_raft_view(&node->raft, sim_clock_us(node), &view);
		if (lease_confirmed_until_us(node->cluster, &view) <= sim_clock_us(node))
			continue;
		leader = sim_node_by_id(s, view.leader_id);
		/* After a leader releases its lease for a transfer, its followers may briefly
		 * remain confirmed. */
		if (leader == l || (leader != node && leader->released_term == view.term))
			continue;
		(void)fputs(sim_trace(s), stderr);
		fail_msg("seed %" PRIu64 ": at %" PRId64 " ms %c holds the lease of term %" PRIu64
		         ", and %c is still confirmed in term %" PRIu64,
		         s->seed, s->now_us / 1000, sim_letter(l), l->raft.term, sim_letter(node),
		         node->raft.term);
	}
}

void sim_check_invariants(struct sim *s)
{
	if (s->broken_clocks)
		return;
	for (size_t i = 0; i < s->n; i++) {
		struct sim_node *node = &s->nodes[i];
		struct raft_view view;

		if (!node->running)
			continue;
		sim_raft_view(&node->raft, sim_clock_us(node), &view);
		if (lease_end_us(node->cluster, &view) > sim_clock_us(node))
			check_lease(s, i);
	}
}
