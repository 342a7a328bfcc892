#include "node/watch/http_watch.h"

#include <inttypes.h>
#include <stdio.h>

#include "lib/base/address.h"
#include "lib/http/io/server.h"
#include "lib/net/listener.h"
#include "node/node_internal.h"

enum { BUSIEST_MAX = 112, REMEDY_MAX = 200 };

enum {
	STALL_US = 5000000,         /* the HTTP thread is stalled after this long without a tick */
	CHECK_GAP_MAX_US = 2000000, /* a longer gap means that the whole process was paused */
};

/* Interval between log messages about dropped connections. The alarm is also cleared after this
 * long without a drop. */
#define LOG_INTERVAL_US INT64_C(60000000)

static void format_busiest_client(const struct node *n, char ret[BUSIEST_MAX])
{
	const struct http_server_stats *http = &n->http_stats.http;
	char address[ADDRESS_NETWORK_TEXT_MAX];

	ret[0] = '\0';
	if (http->busiest_connections > 1)
		(void)snprintf(ret, BUSIEST_MAX, "; %s holds %" PRIu64 " connections",
		               address_network_text(http->busiest_network, address),
		               http->busiest_connections);
}

/* Describe what determines the HTTP connection limit and how to raise it. */
static void format_limit_remedy(const struct node *n, char ret[REMEDY_MAX])
{
	const unsigned max_fds = listener_raise_fd_limit();

	if (n->http_stats.http.max_connections <
	    n->config->http_max_connections + HTTP_EVICTABLE_SLOTS)
		(void)snprintf(ret, REMEDY_MAX,
		               "Connections are capped by the open file limit of %u "
		               "(http_max_connections is %u): "
		               "raise it to %d (LimitNOFILE, ulimit -Hn) and restart the node",
		               max_fds, n->config->http_max_connections, LISTENER_FDS_MAX);
	else
		(void)snprintf(ret, REMEDY_MAX,
		               "Check which clients are connected (`ss -tn`), spread them across "
		               "nodes, or raise http_max_connections (%u)",
		               n->config->http_max_connections);
}

static void set_conn_limit_alarm(struct node *n, bool active)
{
	char text[ALARM_TEXT_MAX];
	char busiest[BUSIEST_MAX];
	char remedy[REMEDY_MAX];
	const struct core_event ev = {.type = CORE_EV_ALARM,
	                              .alarm = ALARM_HTTP_FULL,
	                              .peer = "",
	                              .up = active,
	                              .text = text};

	format_busiest_client(n, busiest);
	format_limit_remedy(n, remedy);
	if (active)
		(void)snprintf(text, sizeof text,
		               "%s: %.100s is closing client connections because all %" PRIu64
		               " slots are in use%s. %s",
		               alarm_title(ALARM_HTTP_FULL), n->config->node_name,
		               n->http_stats.http.max_connections, busiest, remedy);
	else
		(void)snprintf(text, sizeof text, "%s", alarm_title(ALARM_HTTP_FULL));
	node_on_core_event(n, &ev);
}

static void log_dropped_connections(struct node *n, int64_t now_us)
{
	struct http_watch *w = &n->http_watch;
	char busiest[BUSIEST_MAX];

	format_busiest_client(n, busiest);
	log_line(n->log, LOG_WARNING,
	         "HTTP closed %" PRIu64 " client connections in the last %" PRId64
	         " s: connection limit of %" PRIu64 " reached%s",
	         w->dropped - w->logged_drops, (now_us - w->last_log_us) / 1000000,
	         n->http_stats.http.max_connections, busiest);
	w->logged_drops = w->dropped;
	w->last_log_us = now_us;
}

static void set_stalled(struct node *n, bool stalled)
{
	char text[ALARM_TEXT_MAX];
	const char *subject = alarm_title(ALARM_HTTP_STALLED);
	const struct core_event ev = {.type = CORE_EV_ALARM,
	                              .alarm = ALARM_HTTP_STALLED,
	                              .peer = "",
	                              .up = stalled,
	                              .text = stalled ? text : subject};

	if (stalled == n->http_watch.stalled)
		return;
	n->http_watch.stalled = stalled;
	(void)snprintf(text, sizeof text,
	               "%s: %.100s is not answering MCP requests or health checks. Restart the "
	               "node if its supervisor does not",
	               subject, n->config->node_name);
	notify_set_healthy(n->notifier, !stalled);
	node_on_core_event(n, &ev);
}

static void check_for_stall(struct node *n, int64_t now_us)
{
	struct http_watch *w = &n->http_watch;
	const uint64_t ticks = frontend_ticks(n->frontend);
	const int64_t elapsed_us = now_us - w->checked_us;

	if (ticks != w->ticks)
		w->stalled_us = 0;
	else
		w->stalled_us += elapsed_us < CHECK_GAP_MAX_US ? elapsed_us : CHECK_GAP_MAX_US;
	w->ticks = ticks;
	w->checked_us = now_us;
	set_stalled(n, w->stalled_us >= STALL_US);
}

void http_watch_check(struct node *n)
{
	const uint64_t dropped =
	    n->http_stats.http.evicted + n->http_stats.http.rejected - n->http_stats.http.shed;
	const int64_t now_us = node_now_us(NULL);
	struct http_watch *w = &n->http_watch;
	const bool new_drops = dropped != w->dropped;

	if (n->frontend != NULL && n->running && !n->closed)
		check_for_stall(n, now_us);
	w->dropped = dropped;
	if (new_drops)
		w->last_drop_us = now_us;
	if (new_drops && !w->at_limit) {
		w->at_limit = true;
		w->last_log_us = now_us;
		set_conn_limit_alarm(n, true);
	} else if (w->at_limit && now_us - w->last_log_us >= LOG_INTERVAL_US &&
	           w->dropped != w->logged_drops) {
		log_dropped_connections(n, now_us);
	} else if (w->at_limit && now_us - w->last_drop_us >= LOG_INTERVAL_US) {
		w->at_limit = false;
		w->logged_drops = w->dropped;
		set_conn_limit_alarm(n, false);
	}
}
