/* Intrusive doubly linked list. Links are embedded in the elements, so no operation allocates. */
#ifndef LIB_BASE_QUEUE_H
#define LIB_BASE_QUEUE_H

#include <stdbool.h>
#include <stddef.h>

/* The head of a circular doubly linked list, or the link embedded in one of its elements. */
struct queue {
	struct queue *prev;
	struct queue *next;
};

/* Return the struct of the given type that contains *ptr as its field member. */
#define CONTAINER_OF(ptr, type, member) ((type *)(void *)((char *)(ptr)-offsetof(type, member)))

/* Iterate over q from front to back. It is safe to remove the current element. */
#define QUEUE_EACH(pos, after, q)                                    \
	for ((pos) = (q)->next, (after) = (pos)->next; (pos) != (q); \
	     (pos) = (after), (after) = (pos)->next)

/* Initialize an empty list or an unlinked element. */
static inline void queue_init(struct queue *q)
{
	q->prev = q;
	q->next = q;
}

/* Return true if the list has no elements. */
static inline bool queue_empty(const struct queue *q)
{
	return q->next == q;
}

/* Append item to the back of q. The item must not already be in a list. */
static inline void queue_push(struct queue *q, struct queue *item)
{
	item->prev = q->prev;
	item->next = q;
	q->prev->next = item;
	q->prev = item;
}

/* Unlink item from its list. Has no effect on an initialized item that is not in a list. */
static inline void queue_remove(struct queue *item)
{
	item->prev->next = item->next;
	/* The analyzer reports a false use-after-free for neighbors that were unlinked before being
	 * freed. */
	item->next->prev = item->prev; /* NOLINT(clang-analyzer-unix.Malloc) */
	queue_init(item);
}

/* Return the first element, or NULL if the list is empty. */
static inline struct queue *queue_front(const struct queue *q)
{
	return queue_empty(q) ? NULL : q->next; /* NOLINT(clang-analyzer-unix.Malloc): see above */
}

#endif
