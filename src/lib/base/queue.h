/* Intrusive doubly linked list. Links are embedded in the elements, so no operation allocates. */
#ifndef LIB_BASE_QUEUE_H
#define LIB_BASE_QUEUE_H

#include <stddef.h>

/* The head of a circular doubly linked list, or the link embedded in one of its elements. */
struct queue {
	struct queue *prev;
	struct queue *next;
};

/* Return the struct of the given type that contains *ptr as its field member. */
#define CONTAINER_OF(ptr, type, member) ((type *)(void *)((char *)(ptr)-offsetof(type, member)))

/* Return the first element of q, a `type` that is linked by its field `member`, or NULL. */
#define QUEUE_FIRST(type, q, member) ((type *)queue_element(q, q, offsetof(type, member)))

/* Declare `type *item` and point it at each element of q, from front to back. The body may remove
 * the current element, but not the next one. Elements that it appends may be skipped. */
#define QUEUE_EACH(type, item, q, member)                                                        \
	for (type *item = QUEUE_FIRST(type, q, member), /* NOLINT(bugprone-macro-parentheses) */ \
	         *item##_next = queue_successor(q, item, offsetof(type, member));                \
	     (item) != NULL;                                                                     \
	     (item) = item##_next, item##_next = queue_successor(q, item, offsetof(type, member)))

/* Return the element of q that follows link, or NULL. Elements have their link at offset. */
static inline void *queue_element(const struct queue *q, const struct queue *link, size_t offset)
{
	/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): see queue_remove() */
	return link->next == q ? NULL : (char *)link->next - offset;
}

/* Return the element of q that follows item, or NULL if item is the last one or NULL. */
static inline void *queue_successor(const struct queue *q, const void *item, size_t offset)
{
	return item == NULL ? NULL
	                    : queue_element(q, (const void *)((const char *)item + offset), offset);
}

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

/* Move all elements of `from` to the back of `to`, in order. */
static inline void queue_move_all(struct queue *from, struct queue *to)
{
	struct queue *front;

	while ((front = queue_front(from)) != NULL) {
		queue_remove(front);
		queue_push(to, front);
	}
}

/* Count the elements, in linear time. */
static inline size_t queue_length(const struct queue *q)
{
	size_t n = 0;

	for (const struct queue *link = q->next; link != q; link = link->next)
		n++;
	return n;
}

#endif
