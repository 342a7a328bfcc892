/* A question to several node processes, which ends when none is worth waiting for. Performs no I/O:
 * the asker sends the question with the round's ID, and the replies repeat that ID. */
#ifndef GATEWAY_FRONTEND_PEER_ROUND_H
#define GATEWAY_FRONTEND_PEER_ROUND_H

#include <stdint.h>

#include "lib/base/queue.h"
#include "replication/cluster/limits.h"

/* Some node processes, such as those of frontend_peer_list(). */
struct peer_set {
	size_t n;
	uint64_t processes[MEMBERS_MAX];
};

/* The first member of an asker's struct. The asker fills it in, and queues it until it ends. */
struct peer_round {
	struct queue link;
	uint64_t id;
	int64_t deadline_us;     /* monotonic */
	struct peer_set awaited; /* those that have not replied */
};

/* Return the index of a process in a set, or set->n if it is absent. */
static inline size_t peer_set_index(const struct peer_set *set, uint64_t process)
{
	size_t i = 0;

	while (i < set->n && set->processes[i] != process)
		i++;
	return i;
}

/* Record a reply. Returns the asker's struct, or NULL if it is late, repeated or unsolicited. */
static inline void *peer_round_take_reply(const struct queue *rounds, uint64_t id, uint64_t from)
{
	QUEUE_EACH (struct peer_round, round, rounds, link) {
		const size_t i = peer_set_index(&round->awaited, from);

		if (round->id == id && i < round->awaited.n) {
			round->awaited.processes[i] = round->awaited.processes[--round->awaited.n];
			return round;
		}
	}
	return NULL;
}

/* Return whether the deadline has passed, or none of the awaited processes is still serving. */
static inline bool peer_round_is_over(const struct peer_round *round,
                                      const struct peer_set *serving, int64_t now_us)
{
	for (size_t i = 0; i < round->awaited.n; i++) {
		if (peer_set_index(serving, round->awaited.processes[i]) < serving->n)
			return now_us >= round->deadline_us;
	}
	return true;
}

#endif
