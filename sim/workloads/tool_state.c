#include "sim/workloads/tool_state.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "sim/checkers/check.h"

struct memory {
	struct queue link;
	struct call_owner owner;
	const struct node *node;
	uint64_t number;
	bool here; /* the node considers this the client's current state */
	bool used;
};

struct memories {
	struct queue all;
	uint64_t last;
};

struct memories *memories_new(void)
{
	struct memories *m = calloc(1, sizeof *m);

	assert(m != NULL);
	queue_init(&m->all);
	return m;
}

void memories_free(struct memories *m)
{
	struct queue *front;

	while ((front = queue_front(&m->all)) != NULL) {
		queue_remove(front);
		free(CONTAINER_OF(front, struct memory, link));
	}
	free(m);
}

/* Return the client's newest tool state on this node, or NULL if there is none. */
static struct memory *find(const struct node *node, const struct call_owner *c)
{
	struct memories *all = node->world->memories;
	struct memory *found = NULL;
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &all->all) {
		struct memory *m = CONTAINER_OF(pos, struct memory, link);

		if (m->node == node && memcmp(&m->owner, c, sizeof *c) == 0)
			found = m;
	}
	return found;
}

static bool was_used(const struct memories *all, const struct call_owner *c)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &all->all) {
		const struct memory *m = CONTAINER_OF(pos, struct memory, link);

		if (m->used && memcmp(&m->owner, c, sizeof *c) == 0)
			return true;
	}
	return false;
}

void memory_begin(struct node *node)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &node->world->memories->all) {
		struct memory *m = CONTAINER_OF(pos, struct memory, link);

		if (m->node == node)
			m->here = false;
	}
}

void memory_arrive(struct node *node, const struct call_owner *c, bool forgot)
{
	struct memories *all = node->world->memories;
	struct memory *m = calloc(1, sizeof *m);

	assert(m != NULL);
	if (!forgot && was_used(all, c))
		world_fail(node->world, CHECK_CALL_MEMORY,
		           "%s begins anew for a client, who is not told that memory is gone",
		           node->name);
	m->owner = *c;
	m->node = node;
	m->number = ++all->last;
	m->here = true;
	queue_push(&all->all, &m->link);
	world_tell(node->world, node, "memory", "%lu begins", (unsigned long)m->number);
}

void memory_leave(struct node *node, const struct call_owner *c)
{
	struct memory *m = find(node, c);

	if (m != NULL)
		m->here = false;
}

uint64_t memory_use(struct node *node, const struct call_owner *c)
{
	struct memory *m = find(node, c);

	if (m == NULL || !m->here) {
		world_fail(node->world, CHECK_CALL_MEMORY,
		           "%s works for a client whose memory is elsewhere", node->name);
		return 0;
	}
	m->used = true;
	return m->number;
}
