/* Delay-based send window, which limits the queuing delay on a distribution link.
 *
 * TCP increases its rate until packets are lost. On a slow path with a large buffer, this fills the
 * buffer and delays all traffic, including heartbeats (bufferbloat). Non-urgent data is therefore
 * written to the socket only while the bytes in flight are below the window. The rest stays in the
 * send queues, where urgent messages can overtake it.
 *
 * The window grows while the round-trip time stays near its minimum, and shrinks when a higher
 * round-trip time indicates queuing. */
#ifndef ERLANG_DIST_SEND_WINDOW_H
#define ERLANG_DIST_SEND_WINDOW_H

#include <stddef.h>
#include <stdint.h>

/* Statistics of a TCP connection, as reported by the kernel. */
struct link_tcp_stats {
	uint32_t rtt_us;      /* smoothed round-trip time */
	uint32_t min_rtt_us;  /* recent minimum round-trip time, or 0 if unknown */
	size_t unacked_bytes; /* bytes written to the socket but not yet acknowledged */
	/* Size on the wire of a full packet that is repeatedly lost while later, smaller packets
	 * arrive (a path MTU black hole), or 0 if there is no such packet. */
	unsigned blackhole_size;
	/* No acknowledgment is overdue. A kernel sends them even while its process is stalled. */
	bool acknowledging;
	bool has_seen_gap; /* some segment of the peer has arrived before an earlier one */
};

/* Send window of one distribution link. Limits the unacknowledged bytes so that bulk data in
 * network buffers does not delay heartbeats. */
struct link_window {
	size_t size;            /* maximum bytes in flight */
	size_t in_flight;       /* upper bound on the bytes currently in flight */
	size_t acknowledged;    /* bytes acknowledged since the last resize */
	bool congested;         /* queuing was observed, so the window no longer doubles */
	bool was_full;          /* at least half was in flight since the last resize */
	int64_t next_resize_us; /* earliest time of the next resize */
};

/* Initialize the send window to its minimum size, with no bytes in flight. */
void link_window_init(struct link_window *w);

/* Return the number of bytes that the send window allows to be written now. */
size_t link_window_available(const struct link_window *w);
/* Count bytes that were written to the socket against the send window. */
void link_window_consume(struct link_window *w, size_t bytes);
/* Refresh the in-flight byte count from the kernel's TCP statistics, and resize the window at most
 * once per round trip. Call this when data is waiting but the window is full, then check
 * link_window_available() again. */
void link_window_update(struct link_window *w, const struct link_tcp_stats *stats, int64_t now_us);

#endif
