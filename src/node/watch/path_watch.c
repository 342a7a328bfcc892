#include "node/watch/path_watch.h"

#include <stdio.h>
#include <string.h>

#include "node/node_internal.h"

enum {
	ALARM_THRESHOLD = 2,        /* connections; a single one may be ordinary packet loss */
	QUIET_PERIOD_US = 60000000, /* no loss for this long: fixed, or no large packets sent */
};

static size_t find_or_add_peer(struct path_watch *w, const char *peer)
{
	size_t i = 0;

	while (i < w->n && strcmp(w->peers[i].peer, peer) != 0)
		i++;
	if (i == w->n && w->n < MEMBERS_MAX) {
		memset(&w->peers[i], 0, sizeof w->peers[i]);
		(void)snprintf(w->peers[i].peer, sizeof w->peers[i].peer, "%s", peer);
		w->n++;
	}
	return i;
}

static void set_mtu_alarm(struct node *n, const char *peer, const char *text, bool active)
{
	const struct core_event ev = {
	    .type = CORE_EV_ALARM, .alarm = ALARM_MTU, .peer = peer, .up = active, .text = text};

	node_on_core_event(n, &ev);
}

void path_watch_on_loss(void *arg, const char *peer, unsigned bytes)
{
	struct node *n = arg;
	struct path_watch *w = &n->path_watch;
	const size_t i = find_or_add_peer(w, peer);
	char text[ALARM_TEXT_MAX];

	if (i == MEMBERS_MAX)
		return;
	w->peers[i].seen_us = node_now_us(NULL);
	if (++w->peers[i].losses != ALARM_THRESHOLD)
		return;
	(void)snprintf(
	    text, sizeof text,
	    "%s: packets of %u bytes from %.100s do not reach %.100s, but small ones do. They "
	    "exceed the path MTU: lower the interface MTU on both hosts (`erlmcp-admin doctor` "
	    "reports the value), or clamp the MSS at the tunnel endpoint",
	    alarm_title(ALARM_MTU), bytes, n->config->node_name, peer);
	set_mtu_alarm(n, peer, text, true);
}

void path_watch_poll(struct node *n, int64_t now_us)
{
	struct path_watch *w = &n->path_watch;
	char text[ALARM_TEXT_MAX];

	for (size_t i = 0; i < w->n; i++) {
		if (w->peers[i].losses == 0 || now_us - w->peers[i].seen_us < QUIET_PERIOD_US)
			continue;
		if (w->peers[i].losses >= ALARM_THRESHOLD) {
			(void)snprintf(text, sizeof text, "%s on the path to %s",
			               alarm_title(ALARM_MTU), w->peers[i].peer);
			set_mtu_alarm(n, w->peers[i].peer, text, false);
		}
		w->peers[i].losses = 0;
	}
}
