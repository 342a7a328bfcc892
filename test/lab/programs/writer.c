/* Write workload for crash tests. It runs one to three consensus modules on real directories in a
 * single process.
 *
 *     writer DIRECTORY NODES FIRST COUNT
 *
 * It prints "has N" for each session already stored, "term T" for the leader's term, and "ok N" as
 * each of COUNT new sessions is acknowledged. The exit status is 0 on success, 2 if startup fails
 * and 3 if a disk fails. The reason for a failure is printed before exiting. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "disk_node.h"

enum {
	IN_FLIGHT_MAX = 4,
	NUMBERS_MAX = 4000,
	ITERATIONS_MAX = 30000,
	CANNOT_START = 2,
	DISK_FAILED = 3
};

static unsigned completed;

/* Count a completed proposal, and acknowledge it only if it committed. After a loss of leadership,
 * for example because the machine stalled, the outcome is unknown. */
static void on_proposal_done(struct disk_node *node, uint64_t tag, enum status st)
{
	(void)node;
	if (st == ST_OK)
		printf("ok %u\n", (unsigned)tag);
	completed++;
}

/* Run one event loop iteration. Returns false if a disk has failed. */
static bool run_once(struct disk_group *g)
{
	unsigned i;

	disk_group_run_once(g);
	for (i = 0; i < g->n; i++) {
		if (g->nodes[i].fatal)
			return false;
	}
	return true;
}

static bool wait_for_leader(struct disk_group *g)
{
	unsigned iterations;

	for (iterations = 0; iterations < ITERATIONS_MAX && disk_group_leader(g) < 0;
	     iterations++) {
		if (!run_once(g))
			return false;
	}
	return disk_group_leader(g) >= 0;
}

static void print_recovered_state(struct disk_group *g)
{
	struct disk_node *leader = &g->nodes[disk_group_leader(g)];
	struct raft_view view;
	unsigned i;

	consensus_get_view(leader->consensus, &view);
	for (i = 1; i < NUMBERS_MAX; i++) {
		if (disk_node_has_session(leader, i))
			printf("has %u\n", i);
	}
	/* The term is printed last. If it is missing, the process was killed and the list above may
	 * be incomplete. */
	printf("term %llu\n", (unsigned long long)view.term);
	for (i = 0; i < g->n; i++)
		g->nodes[i].on_proposal_done = on_proposal_done;
}

/* Propose up to count sessions to the current leader, numbered consecutively starting at `from`.
 * Stores the number proposed in *ret_sent. Returns false on an unexpected error. */
static bool propose(struct disk_group *g, unsigned from, unsigned count, unsigned *ret_sent)
{
	const int leader = disk_group_leader(g);
	enum status st = leader < 0 ? ST_NOT_LEADER : ST_OK;
	unsigned sent = 0;

	while (st == ST_OK && sent < count) {
		st = disk_node_create_session(&g->nodes[leader], from + sent, from + sent);
		if (st == ST_OK)
			sent++;
	}
	if (leader >= 0)
		consensus_flush(g->nodes[leader].consensus);
	*ret_sent = sent;
	/* ST_NO_SPACE means that no log space is preallocated. The storage backend reports the
	 * cause when it retries. */
	return st == ST_OK || st == ST_NOT_LEADER || st == ST_NO_SPACE;
}

static int run_workload(struct disk_group *g, unsigned first, unsigned count)
{
	unsigned sent = 0;
	unsigned iterations;
	unsigned more;

	if (!wait_for_leader(g))
		return DISK_FAILED;
	print_recovered_state(g);
	for (iterations = 0; iterations < ITERATIONS_MAX && completed < count; iterations++) {
		more = IN_FLIGHT_MAX - (sent - completed);
		more = more < count - sent ? more : count - sent;
		if (!propose(g, first + sent, more, &more))
			return DISK_FAILED;
		sent += more;
		if (!run_once(g))
			return DISK_FAILED;
	}
	return completed == count ? EXIT_SUCCESS : DISK_FAILED;
}

static unsigned parse_unsigned(const char *text)
{
	return (unsigned)strtoul(text, NULL, 10);
}

int main(int argc, char **argv)
{
	struct disk_group g;
	const char *reason = "";
	unsigned i;

	if (argc != 5)
		return EXIT_FAILURE;
	setvbuf(stdout, NULL, _IOLBF, 0);
	disk_group_init(&g, parse_unsigned(argv[2]), argv[1]);
	g.config.snapshot_threshold = 16;
	g.config.snapshot_trailing = 4;
	for (i = 0; i < g.n; i++) {
		if (disk_node_start(&g, i, &reason) != ST_OK) {
			printf("cannot start: %s\n", reason);
			return CANNOT_START;
		}
	}
	/* Exit without cleanup, as a killed process would. */
	exit(run_workload(&g, parse_unsigned(argv[3]), parse_unsigned(argv[4])));
}
