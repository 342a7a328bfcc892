/* Lock-free multi-producer, single-consumer queue for messages between threads. Messages carry
 * copies of their data and ownership moves with them, so no other state is shared.
 *
 * The consumer removes all pending messages at once, in FIFO order. It is woken when the mailbox
 * becomes non-empty. */
#ifndef LIB_BASE_MAILBOX_H
#define LIB_BASE_MAILBOX_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

/* Intrusive list link. Embed it as the first member of each message sent through a mailbox. */
struct mailbox_message {
	struct mailbox_message *next;
	unsigned kind;    /* lets a consumer of several structs tell which one this is */
	uint32_t sent_ms; /* lets a consumer tell how long it has waited; wraps around */
};

/* A lock-free multi-producer, single-consumer message queue. */
struct mailbox {
	_Atomic(struct mailbox_message *) newest;
};

/* Initialize an empty mailbox. */
static inline void mailbox_init(struct mailbox *m)
{
	atomic_init(&m->newest, NULL);
}

/* Enqueue msg and transfer its ownership to the mailbox. Returns true if the mailbox was empty, in
 * which case the caller must wake the consumer. Safe to call from any thread. */
static inline bool mailbox_push(struct mailbox *m, struct mailbox_message *msg)
{
	struct mailbox_message *prev = atomic_load_explicit(&m->newest, memory_order_relaxed);

	do
		msg->next = prev;
	while (!atomic_compare_exchange_weak_explicit(&m->newest, &prev, msg, memory_order_release,
	                                              memory_order_relaxed));
	return prev == NULL;
}

/* Remove all pending messages and return them as a linked list, oldest first, or NULL if the
 * mailbox is empty. The caller takes ownership. Consumer thread only. */
static inline struct mailbox_message *mailbox_drain(struct mailbox *m)
{
	struct mailbox_message *msg =
	    atomic_exchange_explicit(&m->newest, NULL, memory_order_acquire);
	struct mailbox_message *oldest = NULL;

	while (msg != NULL) {
		struct mailbox_message *prev = msg->next;

		msg->next = oldest;
		oldest = msg;
		msg = prev;
	}
	return oldest;
}

#endif
