#include "node/http_watch.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/address.h"
#include "http/io/server.h"
#include "net/listener.h"
#include "node/node_internal.h"

enum { BUSIEST_MAX = 112, REMEDY_MAX = 200 };

enum {
	STALL_US = 5000000, /* the HTTP thread is stalled after this long without a tick */
	CHECK_GAP_MAX_US = 2000000, /* a longer gap means that the whole process was paused */
};

/* Interval between log messages about dropped connections. The alarm is also cleared after this
 * long without a drop. */
#define TOLD_US INT64_C(60000000)

static void tell_busiest(const struct node *n, char ret[BUSIEST_MAX])
{
	const struct http_server_counts *http = &n->served.http;
	char address[ADDRESS_NETWORK_TEXT_MAX];

	ret[0] = '\0';
	if (http->busiest_places > 1)
		(void)snprintf(ret, BUSIEST_MAX, "; %s alone has %" PRIu64 " of them",
		               address_network_text(http->busiest, address), http->busiest_places);
}

/* Describe what determines the HTTP connection limit and how to raise it. */
static void tell_remedy(const struct node *n, char ret[REMEDY_MAX])
{
	const unsigned files = listener_descriptors();

	if (n->served.http.places < n->config->http_connections + HTTP_PLACES_LOANED)
		(void)snprintf(
		    ret, REMEDY_MAX,
		    "There are so few because this process may open only %u files "
		    "(http_connections is %u): let it open %d (LimitNOFILE, ulimit -Hn), "
		    "and restart it",
		    files, n->config->http_connections, LISTENER_DESCRIPTORS_MAX);
	else
		(void)snprintf(ret, REMEDY_MAX,
		               "Look who connects (`ss -tn`), let clients use other nodes, too, or "
		               "raise http_connections (%u)",
		               n->config->http_connections);
}

static void tell_alarm(struct node *n, bool up)
{
	char text[ALARM_TEXT_MAX];
	char busiest[BUSIEST_MAX];
	char remedy[REMEDY_MAX];
	const struct core_event ev = {
	    .type = CORE_ALARM, .alarm = ALARM_HTTP_FULL, .peer = "", .up = up, .text = text};

	tell_busiest(n, busiest);
	tell_remedy(n, remedy);
	if (up)
		(void)snprintf(text, sizeof text,
		               "%s: %.100s closes connections of clients, because all its %" PRIu64
		               " places are taken%s. %s",
		               alarm_subject(ALARM_HTTP_FULL), n->config->node_name,
		               n->served.http.places, busiest, remedy);
	else
		(void)snprintf(text, sizeof text, "%s", alarm_subject(ALARM_HTTP_FULL));
	node_on_core_event(n, &ev);
}

static void log_closed(struct node *n, int64_t now_us)
{
	struct http_watch *w = &n->http_watch;
	char busiest[BUSIEST_MAX];

	tell_busiest(n, busiest);
	log_line(n->log, LOG_WARNING,
	         "HTTP closed %" PRIu64 " connections of clients in the last %" PRId64
	         " s: all %" PRIu64 " places are taken%s",
	         w->closed - w->told, (now_us - w->told_us) / 1000000, n->served.http.places,
	         busiest);
	w->told = w->closed;
	w->told_us = now_us;
}

static void set_stalled(struct node *n, bool stalled)
{
	char text[ALARM_TEXT_MAX];
	const char *subject = alarm_subject(ALARM_HTTP_STALLED);
	const struct core_event ev = {.type = CORE_ALARM,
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
	notify_set_healthy(n->manager, !stalled);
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

void http_watch_look(struct node *n)
{
	const uint64_t closed =
	    n->served.http.displaced + n->served.http.refused - n->served.http.shed;
	const int64_t now_us = node_now_us(NULL);
	struct http_watch *w = &n->http_watch;
	const bool more = closed != w->closed;

	if (n->frontend != NULL && n->running && !n->closed)
		check_for_stall(n, now_us);
	w->closed = closed;
	if (more)
		w->closed_us = now_us;
	if (more && !w->full) {
		w->full = true;
		w->told_us = now_us;
		tell_alarm(n, true);
	} else if (w->full && now_us - w->told_us >= TOLD_US && w->closed != w->told) {
		log_closed(n, now_us);
	} else if (w->full && now_us - w->closed_us >= TOLD_US) {
		w->full = false;
		w->told = w->closed;
		tell_alarm(n, false);
	}
}
