/* Limits the share of an event loop's time that TLS handshakes take. Any client can request one,
 * and it costs as much as several requests.
 *
 * Connections wait in one of several queues, chosen by their address and served round-robin, so
 * that a flood from a few hosts hardly delays a health probe or a peer. Performs no I/O. */
#ifndef LIB_NET_HANDSHAKE_PACER_H
#define LIB_NET_HANDSHAKE_PACER_H

#include <stdint.h>

#include "lib/base/queue.h"

enum { HANDSHAKE_PACER_QUEUES = 64 };

/* The connections that wait for a handshake step, and the time spent on recent steps. */
struct handshake_pacer {
	struct queue queues[HANDSHAKE_PACER_QUEUES];
	unsigned next;     /* the queue to serve next */
	unsigned divisor;  /* handshakes get 1/divisor of the time; the owner may change it */
	int64_t repaid_us; /* when the steps so far are within that share */
};

/* Initialize an empty pacer that gives handshakes 1/divisor of the time. */
void handshake_pacer_init(struct handshake_pacer *p, unsigned divisor);
/* Queue a connection from `network`, an address_network() value. An urgent one, such as a handshake
 * that has started and holds memory, goes before the others of its network. Cancel with
 * queue_remove(link). */
void handshake_pacer_push(struct handshake_pacer *p, struct queue *link, uint64_t network,
                          bool urgent);
/* Remove and return the next connection, or NULL if there is none or it must wait. */
struct queue *handshake_pacer_pop(struct handshake_pacer *p, int64_t now_us);
/* Record a handshake step that ran between these monotonic times. */
void handshake_pacer_charge(struct handshake_pacer *p, int64_t start_us, int64_t end_us);
/* Return the milliseconds to wait after handshake_pacer_pop() has returned NULL, at least 1, or -1
 * if no connection is queued. */
int64_t handshake_pacer_delay_ms(const struct handshake_pacer *p, int64_t now_us);

#endif
