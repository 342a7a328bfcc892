#include "node/watch/tls_watch.h"

#include <math.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "lib/os/path_io.h"
#include "node/node_internal.h"

enum {
	/* A certificate and its key are not replaced at the same instant, so one failure is normal.
	 */
	ALARM_FAILURES = 3,
	DATE_MAX = 32,
};

static const struct {
	const char *name;
	const char *settings;
	enum tls_role role;
} ports[TLS_PORT_COUNT] = {
    [TLS_PORT_HTTP] = {"HTTPS", "http_tls_cert_file and http_tls_key_file", TLS_HTTP_SERVER},
    [TLS_PORT_DIST] = {"distribution", "dist_tls_cert_file, dist_tls_key_file and dist_tls_ca_file",
                       TLS_PEER},
    [TLS_PORT_PUBLIC] = {.name = "public", .settings = "public_cert_file"},
};

static void format_expiry(const struct validity *period, char ret[DATE_MAX])
{
	const time_t at = (time_t)(period->end_ms / 1000);
	struct tm parts;

	if (gmtime_r(&at, &parts) == NULL ||
	    strftime(ret, DATE_MAX, "%Y-%m-%dT%H:%M:%SZ", &parts) == 0)
		ret[0] = '\0';
}

static void note_loaded(struct node *n, enum tls_port port)
{
	struct tls_watch_port *p = &n->tls.ports[port];
	const char *verb = p->chain.len == 0 ? "Loaded" : "Reloaded";
	char date[DATE_MAX];

	p->chain = port == TLS_PORT_PUBLIC ? n->tls.public_chain : tls_context_chain(p->context);
	format_expiry(&p->chain.periods[0], date);
	log_line(n->log, LOG_INFO, "%s the %s certificate, valid until %s", verb, ports[port].name,
	         date);
}

const char *tls_watch_peer_host(const struct node_config *c)
{
	const char *at = strchr(c->node_name, '@');

	return at == NULL ? c->node_name : at + 1;
}

bool tls_watch_open(struct node *n)
{
	const struct node_config *c = n->config;
	const struct tls_files files[TLS_PORT_COUNT] = {
	    [TLS_PORT_HTTP] = {c->http_tls_cert_file, c->http_tls_key_file, NULL, NULL},
	    [TLS_PORT_DIST] = {c->dist_tls_cert_file, c->dist_tls_key_file, c->dist_tls_ca_file,
	                       tls_watch_peer_host(c)}};

	for (enum tls_port i = 0; i < TLS_PORT_COUNT; i++) {
		struct tls_watch_port *p = &n->tls.ports[i];

		if (files[i].cert == NULL || files[i].cert[0] == '\0')
			continue;
		if (c->local) {
			log_line(n->log, LOG_ERROR,
			         "`erlmcp serve` and `erlmcp stdio` do not use TLS on loopback. "
			         "Unset %s, or run `erlmcp foreground`",
			         ports[i].settings);
			return false;
		}
		if (tls_context_open(ports[i].role, &files[i], &p->context, p->error) != ST_OK) {
			log_line(n->log, LOG_ERROR, "Cannot load the %s certificate: %s. Check %s",
			         ports[i].name, p->error, ports[i].settings);
			n->exit_code = EXIT_CONFIG;
			return false;
		}
		note_loaded(n, i);
	}
	return true;
}

/* Raise an alarm about one port, or clear it if detail is empty. */
static void emit_alarm(struct node *n, enum alarm alarm, enum tls_port port, const char *detail)
{
	char text[ALARM_TEXT_MAX];
	const struct core_event ev = {.type = CORE_EV_ALARM,
	                              .alarm = alarm,
	                              .peer = ports[port].name,
	                              .up = detail[0] != '\0',
	                              .text = text};

	(void)snprintf(text, sizeof text, "%.40s: the %.20s certificate of %.100s%s%.600s",
	               alarm_title(alarm), ports[port].name, n->config->node_name, ev.up ? " " : "",
	               detail);
	node_on_core_event(n, &ev);
}

/* Likewise, if detail differs from that of the active alarm. */
static void set_alarm(struct node *n, enum alarm alarm, enum tls_port port,
                      char active[TLS_ALARM_DETAIL_MAX], const char detail[TLS_ALARM_DETAIL_MAX])
{
	if (strcmp(active, detail) == 0)
		return;
	if (active[0] != '\0') /* an active alarm would keep its text */
		emit_alarm(n, alarm, port, "");
	if (detail[0] != '\0')
		emit_alarm(n, alarm, port, detail);
	memcpy(active, detail, TLS_ALARM_DETAIL_MAX);
}

/* Each certificate is judged by its own lifetime, so that a short-lived one does not delay the
 * warning about its CA. Returns NULL if no renewal is overdue. */
static const struct validity *find_overdue(const struct tls_chain *chain, int64_t notice_ms,
                                           int64_t now_ms)
{
	for (size_t i = 0; i < chain->len; i++) {
		if (now_ms >= validity_warning_ms(chain->periods[i], notice_ms))
			return &chain->periods[i];
	}
	return NULL;
}

/* Leaves ret unchanged if no renewal is overdue. */
static void describe_expiry(const struct node *n, enum tls_port port,
                            char ret[TLS_ALARM_DETAIL_MAX])
{
	const int64_t now_ms = node_wall_ms(NULL);
	const struct validity *overdue =
	    find_overdue(&n->tls.ports[port].chain, n->config->tls_expiry_warning_ms, now_ms);
	char date[DATE_MAX];

	if (overdue == NULL)
		return;
	format_expiry(overdue, date);
	(void)snprintf(
	    ret, TLS_ALARM_DETAIL_MAX,
	    "or one of its issuers %s %s. Renew it%s, or remove an issuer that clients no "
	    "longer need; the node reloads %s without a restart",
	    now_ms < overdue->end_ms ? "is valid only until" : "expired at", date,
	    port == TLS_PORT_PUBLIC
	        ? " at the load balancer, which shows it to clients, and update the node's copy"
	        : "",
	    ports[port].settings);
}

static void update_alarms(struct node *n, enum tls_port port)
{
	struct tls_watch_port *p = &n->tls.ports[port];
	const bool is_unusable = p->failures >= ALARM_FAILURES;
	char reload[TLS_ALARM_DETAIL_MAX] = "";
	char expiry[TLS_ALARM_DETAIL_MAX] = "";

	if (is_unusable && port == TLS_PORT_PUBLIC) {
		/* ALARM_TLS_RELOAD would mean that the node cannot restart. */
		p->chain = (struct tls_chain){0};
		(void)snprintf(expiry, sizeof expiry,
		               "could expire unnoticed, because %s. Copy the load balancer's "
		               "certificate to public_cert_file",
		               p->error);
	} else if (is_unusable) {
		(void)snprintf(reload, sizeof reload, "is unchanged because %s. Correct the files",
		               p->error);
	}
	describe_expiry(n, port, expiry);
	set_alarm(n, ALARM_TLS_RELOAD, port, p->reload_alarm, reload);
	set_alarm(n, ALARM_TLS_EXPIRY, port, p->expiry_alarm, expiry);
}

static bool is_watched(const struct node *n, enum tls_port port)
{
	if (port == TLS_PORT_PUBLIC)
		return n->config->public_cert_file[0] != '\0';
	return n->tls.ports[port].context != NULL;
}

static void read_public_certificate(struct node *n)
{
	struct tls_watch_port *p = &n->tls.ports[TLS_PORT_PUBLIC];
	struct path_io_mark mark;

	path_io_enter(&mark, n->config->public_cert_file);
	if (!tls_chain_read(n->config->public_cert_file, &n->tls.public_chain, p->error))
		p->result = ST_INVALID;
	else if (memcmp(n->tls.public_chain.periods, p->chain.periods, sizeof p->chain.periods) ==
	         0)
		p->result = ST_AGAIN;
	else
		p->result = ST_OK;
	path_io_leave(&mark);
}

static void reload_on_worker(void *arg)
{
	struct node *n = arg;

	for (enum tls_port i = 0; i < TLS_PORT_COUNT; i++) {
		struct tls_watch_port *p = &n->tls.ports[i];
		char name[PATH_IO_NAME_MAX];
		struct path_io_mark mark;

		if (p->context == NULL)
			continue;
		(void)snprintf(name, sizeof name, "%.200s or its key or CA file",
		               i == TLS_PORT_HTTP ? n->config->http_tls_cert_file
		                                  : n->config->dist_tls_cert_file);
		path_io_enter(&mark, name);
		p->result = tls_context_reload(p->context, p->error);
		path_io_leave(&mark);
	}
	if (is_watched(n, TLS_PORT_PUBLIC))
		read_public_certificate(n);
}

static void on_reloaded(void *arg)
{
	struct node *n = arg;

	n->tls.reloading = false;
	for (enum tls_port i = 0; i < TLS_PORT_COUNT && !n->closed; i++) {
		struct tls_watch_port *p = &n->tls.ports[i];

		if (!is_watched(n, i))
			continue;
		p->failures = p->result == ST_OK || p->result == ST_AGAIN ? 0 : p->failures + 1;
		if (p->result == ST_OK)
			note_loaded(n, i);
		update_alarms(n, i);
	}
}

void tls_watch_check(struct node *n)
{
	struct tls_watch *w = &n->tls;

	if (w->reloading || !n->running || n->closed)
		return;
	if (!is_watched(n, TLS_PORT_HTTP) && !is_watched(n, TLS_PORT_DIST) &&
	    !is_watched(n, TLS_PORT_PUBLIC))
		return;
	w->reloading = loop_queue_work(n->loop, reload_on_worker, on_reloaded, n) == ST_OK;
}

double tls_watch_expiry(const struct node *n, enum tls_port port)
{
	const struct tls_chain *chain = &n->tls.ports[port].chain;

	return chain->len == 0 ? (double)NAN : (double)chain->periods[0].end_ms / 1e3;
}

void tls_watch_close(struct node *n)
{
	for (enum tls_port i = 0; i < TLS_PORT_COUNT; i++)
		tls_context_free(n->tls.ports[i].context);
}
