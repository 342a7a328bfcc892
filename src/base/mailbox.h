/* Lock-free multi-producer, single-consumer queue for messages between threads. Messages carry
 * copies of their data and ownership moves with them, so no other state is shared.
 *
 * The consumer removes all pending messages at once, in FIFO order. It is woken when the mailbox
 * becomes non-empty. */
#ifndef BASE_MAILBOX_H
#define BASE_MAILBOX_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>

/* Intrusive list link. Embed it as the first member of each message sent through a mailbox. */
struct letter {
	struct letter *next;
};

/* A lock-free multi-producer, single-consumer message queue. */
struct mailbox {
	_Atomic(struct letter *) newest;
};

/* Initialize an empty mailbox. */
static inline void mailbox_init(struct mailbox *m)
{
	atomic_init(&m->newest, NULL);
}

/* Enqueue msg and transfer its ownership to the mailbox. Returns true if the mailbox was empty, in
 * which case the caller must wake the consumer. Safe to call from any thread. */
static inline bool mailbox_put(struct mailbox *m, struct letter *l)
{
	struct letter *before = atomic_load_explicit(&m->newest, memory_order_relaxed);

	do
		l->next = before;
	while (!atomic_compare_exchange_weak_explicit(&m->newest, &before, l, memory_order_release,
	                                              memory_order_relaxed));
	return before == NULL;
}

/* Remove all pending messages and return them as a linked list, oldest first, or NULL if the
 * mailbox is empty. The caller takes ownership. Consumer thread only. */
static inline struct letter *mailbox_take(struct mailbox *m)
{
	struct letter *l = atomic_exchange_explicit(&m->newest, NULL, memory_order_acquire);
	struct letter *oldest = NULL;

	while (l != NULL) {
		struct letter *before = l->next;

		l->next = oldest;
		oldest = l;
		l = before;
	}
	return oldest;
}

#endif
