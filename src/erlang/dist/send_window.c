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
 * change takes that long to have a measurable effect. */
static void resize_window(struct link_window *w, const struct link_tcp_stats *stats)
{
	const uint32_t delay_us =
	    stats->rtt_us > stats->min_rtt_us ? stats->rtt_us - stats->min_rtt_us : 0;

	if (delay_us > 2 * LINK_TARGET_DELAY_US)
		w->size = clamp_window(w->size / 2);
	else if (delay_us > LINK_TARGET_DELAY_US)
		w->size = clamp_window(w->size - w->size / 8);
	else if (w->was_full)
		w->size =
		    clamp_window(w->size + w->size / (delay_us > LINK_TARGET_DELAY_US / 4 ? 8 : 1));
	w->was_full = false;
}

void link_window_update(struct link_window *w, const struct link_tcp_stats *stats, int64_t now_us)
{
	w->was_full |= link_window_available(w) == 0;
	w->in_flight = stats->unacked_bytes;
	if (now_us < w->next_resize_us || stats->min_rtt_us == 0)
		return;
	resize_window(w, stats);
	w->next_resize_us = now_us + stats->rtt_us;
}
