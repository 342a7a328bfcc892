#include "erlang/dist/send_window.h"

#include "erlang/dist/limits.h"

void link_window_init(struct link_window *w)
{
	*w = (struct link_window){.size = LINK_WINDOW_MIN};
}

size_t link_window_available(const struct link_window *w)
{
	return w->in_flight < w->size ? w->size - w->in_flight : 0;
}

void link_window_consume(struct link_window *w, size_t bytes)
{
	w->in_flight += bytes;
}

static size_t clamp_window(size_t bytes)
{
	if (bytes < LINK_WINDOW_MIN)
		return LINK_WINDOW_MIN;
	return bytes < LINK_WINDOW_MAX ? bytes : LINK_WINDOW_MAX;
}

/* Resize the window according to the queuing delay. Called at most once per round trip, because a
 * change takes that long to have a measurable effect. Growth also waits until a whole window has
 * been acknowledged: at the start of a burst, the round-trip time is still that of the idle path.
 */
static void resize_window(struct link_window *w, const struct link_tcp_stats *stats)
{
	const uint32_t delay_us =
	    stats->rtt_us > stats->min_rtt_us ? stats->rtt_us - stats->min_rtt_us : 0;

	if (delay_us <= LINK_TARGET_DELAY_US && w->acknowledged < w->size)
		return;
	w->congested |= delay_us > LINK_TARGET_DELAY_US / 4;
	if (delay_us > 2 * LINK_TARGET_DELAY_US)
		w->size = clamp_window(w->size / 2);
	else if (delay_us > LINK_TARGET_DELAY_US)
		w->size = clamp_window(w->size - w->size / 8);
	else if (w->was_full)
		w->size = clamp_window(w->size + w->size / (w->congested ? 8 : 1));
	w->was_full = false;
	w->acknowledged = 0;
}

void link_window_update(struct link_window *w, const struct link_tcp_stats *stats, int64_t now_us)
{
	/* Only a window that limits the sender may grow (RFC 7661). Otherwise a trickle of small
	 * messages would inflate it, and the next large one would flood a slow path. */
	w->was_full |= stats->unacked_bytes >= w->size / 2;
	if (w->in_flight > stats->unacked_bytes)
		w->acknowledged += w->in_flight - stats->unacked_bytes;
	w->in_flight = stats->unacked_bytes;
	if (now_us < w->next_resize_us || stats->min_rtt_us == 0)
		return;
	resize_window(w, stats);
	w->next_resize_us = now_us + stats->rtt_us;
}
