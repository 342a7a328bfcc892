#include "sim/workloads/tool_state.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "sim/checkers/check.h"

struct tool_state {
	struct queue link;
	struct affinity_key key;
	const struct node *node;
	uint64_t generation;
	bool attached; /* the node considers this the client's current state */
	bool used;
};

struct tool_states {
	struct queue all;
	uint64_t last_generation;
};

struct tool_states *tool_states_new(void)
{
	struct tool_states *m = calloc(1, sizeof *m);

	assert(m != NULL);
	queue_init(&m->all);
	return m;
}

void tool_states_free(struct tool_states *m)
{
	struct queue *front;

	while ((front = queue_front(&m->all)) != NULL) {
		queue_remove(front);
		free(CONTAINER_OF(front, struct tool_state, link));
	}
	free(m);
}

/* Return the client's newest tool state on this node, or NULL if there is none. */
static struct tool_state *find_state(const struct node *node, const struct affinity_key *key)
{
	struct tool_states *all = node->world->tool_states;
	struct tool_state *found = NULL;
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &all->all) {
		struct tool_state *m = CONTAINER_OF(pos, struct tool_state, link);

		if (m->node == node && memcmp(&m->key, key, sizeof *key) == 0)
			found = m;
	}
	return found;
}

static bool was_used(const struct tool_states *all, const struct affinity_key *key)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &all->all) {
		const struct tool_state *m = CONTAINER_OF(pos, struct tool_state, link);

		if (m->used && memcmp(&m->key, key, sizeof *key) == 0)
			return true;
	}
	return false;
}

void tool_state_reset_node(struct node *node)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &node->world->tool_states->all) {
		struct tool_state *m = CONTAINER_OF(pos, struct tool_state, link);

		if (m->node == node)
			m->attached = false;
	}
}

void tool_state_attach(struct node *node, const struct affinity_key *key, bool state_lost)
{
	struct tool_states *all = node->world->tool_states;
	struct tool_state *m = calloc(1, sizeof *m);

	assert(m != NULL);
	if (!state_lost && was_used(all, key))
		world_fail(node->world, CHECK_CALL_MEMORY,
		           "%s recreated a client's tool state without reporting the state loss",
		           node->name);
	m->key = *key;
	m->node = node;
	m->generation = ++all->last_generation;
	m->attached = true;
	queue_push(&all->all, &m->link);
	world_trace(node->world, node, "memory", "tool state %lu created",
	            (unsigned long)m->generation);
}

void tool_state_detach(struct node *node, const struct affinity_key *key)
{
	struct tool_state *m = find_state(node, key);

	if (m != NULL)
		m->attached = false;
}

uint64_t tool_state_use(struct node *node, const struct affinity_key *key)
{
	struct tool_state *m = find_state(node, key);

	if (m == NULL || !m->attached) {
		world_fail(node->world, CHECK_CALL_MEMORY,
		           "%s executed a call without holding the client's tool state",
		           node->name);
		return 0;
	}
	m->used = true;
	return m->generation;
}
