#include "replication/replica/leader_pending.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

void leader_pending_init(struct leader_pending *pending)
{
	memset(pending, 0, sizeof *pending);
	queue_init(&pending->proposals);
	queue_init(&pending->replies);
}

void leader_pending_close(struct leader_pending *pending)
{
	while (!queue_empty(&pending->proposals))
		leader_pending_remove_proposal(
		    pending, CONTAINER_OF(queue_front(&pending->proposals), struct proposal, link));
	while (!queue_empty(&pending->replies))
		leader_pending_remove_reply(pending, CONTAINER_OF(queue_front(&pending->replies),
		                                                  struct pending_reply, link));
	assert(pending->n == 0);
}

struct proposal *leader_pending_add_proposal(struct leader_pending *pending,
                                             const struct requester *from)
{
	struct proposal *p;

	if (pending->n >= LEADER_PENDING_MAX)
		return NULL;
	p = malloc(sizeof *p);
	if (p == NULL)
		return NULL;
	p->from = *from;
	queue_push(&pending->proposals, &p->link);
	pending->n++;
	return p;
}

void leader_pending_remove_proposal(struct leader_pending *pending, struct proposal *p)
{
	queue_remove(&p->link);
	free(p);
	pending->n--;
}

struct pending_reply *leader_pending_add_reply(struct leader_pending *pending,
                                               const struct requester *from, uint64_t term,
                                               uint64_t index, const uint8_t *result, size_t len)
{
	struct pending_reply *reply;

	if (pending->n >= LEADER_PENDING_MAX)
		return NULL;
	reply = calloc(1, sizeof *reply);
	if (reply == NULL)
		return NULL;
	reply->from = *from;
	reply->term = term;
	reply->index = index;
	if (result != NULL) {
		reply->write = true;
		reply->result = malloc(len + 1);
		if (reply->result == NULL) {
			free(reply);
			return NULL;
		}
		memcpy(reply->result, result, len);
		reply->len = len;
	}
	queue_push(&pending->replies, &reply->link);
	pending->n++;
	return reply;
}

void leader_pending_remove_reply(struct leader_pending *pending, struct pending_reply *reply)
{
	queue_remove(&reply->link);
	free(reply->result);
	free(reply);
	pending->n--;
}

bool leader_pending_needs_round(const struct leader_pending *pending)
{
	/* Rounds are assigned in order, so only the newest reply needs checking. */
	return !queue_empty(&pending->replies) &&
	       CONTAINER_OF(pending->replies.prev, struct pending_reply, link)->round == 0;
}

void leader_pending_assign_round(struct leader_pending *pending, uint64_t round)
{
	struct queue *pos;

	assert(round > 0);
	for (pos = pending->replies.prev; pos != &pending->replies; pos = pos->prev) {
		struct pending_reply *reply = CONTAINER_OF(pos, struct pending_reply, link);

		if (reply->round != 0)
			break;
		reply->round = round;
	}
}

struct pending_reply *leader_pending_peek_confirmed(const struct leader_pending *pending,
                                                    uint64_t term, uint64_t round)
{
	struct pending_reply *reply;

	if (queue_empty(&pending->replies))
		return NULL;
	reply = CONTAINER_OF(queue_front(&pending->replies), struct pending_reply, link);
	return reply->term == term && reply->round != 0 && reply->round <= round ? reply : NULL;
}

struct pending_reply *leader_pending_peek_stale(const struct leader_pending *pending, uint64_t term)
{
	struct pending_reply *reply;

	if (queue_empty(&pending->replies))
		return NULL;
	reply = CONTAINER_OF(queue_front(&pending->replies), struct pending_reply, link);
	return reply->term != term ? reply : NULL;
}
