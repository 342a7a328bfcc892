#include "node/watch/kernel_watch.h"

#include <stdio.h>

#include "lib/os/epoll_overflow.h"
#include "lib/os/host_limits.h"
#include "node/node_internal.h"

enum { CHECK_INTERVAL_US = 2000000, CLEAR_DELAY_US = 60000000 };

static void set_alarm(struct node *n, const char *limit)
{
	const char *title = alarm_title(ALARM_KERNEL_LIMIT);
	struct core_event ev = {
	    .type = CORE_EV_ALARM, .alarm = ALARM_KERNEL_LIMIT, .peer = "", .text = title};
	char text[ALARM_TEXT_MAX];

	if (n->kernel_watch.limit != NULL)
		node_on_core_event(n, &ev);
	n->kernel_watch.limit = limit;
	if (limit == NULL)
		return;
	(void)snprintf(text, sizeof text,
	               "%s: %s is exhausted on the host of %.100s, so connections, processes or "
	               "writes may fail. Stop the program that uses it up, or raise it with sysctl",
	               title, limit, n->config->node_name);
	ev.up = true;
	ev.text = text;
	node_on_core_event(n, &ev);
}

void kernel_watch_check(struct node *n)
{
	struct kernel_watch *watch = &n->kernel_watch;
	const uint64_t epoll_refused = epoll_overflow_total();
	const int64_t now_us = node_now_us(NULL);
	const char *limit;

	if (now_us - watch->checked_us < CHECK_INTERVAL_US)
		return;
	watch->checked_us = now_us;
	limit = epoll_refused != watch->epoll_refused ? "fs.epoll.max_user_watches"
	                                              : host_exhausted_limit("");
	watch->epoll_refused = epoll_refused;
	if (limit != NULL)
		watch->reached_us = now_us;
	if (limit != watch->limit &&
	    (limit != NULL || now_us - watch->reached_us >= CLEAR_DELAY_US))
		set_alarm(n, limit);
}
