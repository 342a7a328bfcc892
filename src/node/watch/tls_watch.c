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
};

static void format_expiry(const struct node *n, enum tls_port port, char ret[DATE_MAX])
{
	const time_t at = (time_t)tls_context_expiry(n->tls.ports[port].context);
	struct tm parts;

	if (gmtime_r(&at, &parts) == NULL ||
	    strftime(ret, DATE_MAX, "%Y-%m-%dT%H:%M:%SZ", &parts) == 0)
		ret[0] = '\0';
}

static void log_loaded(const struct node *n, enum tls_port port, const char *verb)
{
	char date[DATE_MAX];

	format_expiry(n, port, date);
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

		if (files[i].cert[0] == '\0')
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
		log_loaded(n, i, "Loaded");
	}
	return true;
}

/* Raise or clear an alarm about one port. *active is its current state. */
static void set_alarm(struct node *n, enum alarm alarm, enum tls_port port, bool *active,
                      const char *detail)
{
	char text[ALARM_TEXT_MAX];
	const struct core_event ev = {.type = CORE_EV_ALARM,
	                              .alarm = alarm,
	                              .peer = ports[port].name,
	                              .up = detail != NULL,
	                              .text = text};

	if (*active == ev.up)
		return;
	*active = ev.up;
	(void)snprintf(text, sizeof text, "%.40s: the %.20s certificate of %.100s%s%.360s",
	               alarm_title(alarm), ports[port].name, n->config->node_name, ev.up ? " " : "",
	               ev.up ? detail : "");
	node_on_core_event(n, &ev);
}

static void update_alarms(struct node *n, enum tls_port port)
{
	struct tls_watch_port *p = &n->tls.ports[port];
	const bool expiring = tls_context_expiry(p->context) * 1000 - node_wall_ms(NULL) <=
	                      n->config->tls_expiry_warning_ms;
	char detail[ALARM_TEXT_MAX];
	char date[DATE_MAX];

	(void)snprintf(detail, sizeof detail, "is unchanged because %s. Correct the files",
	               p->error);
	if (strcmp(p->alarm_error, p->error) != 0) /* an active alarm would keep its text */
		set_alarm(n, ALARM_TLS_RELOAD, port, &p->reload_alarm, NULL);
	memcpy(p->alarm_error, p->error, sizeof p->error);
	set_alarm(n, ALARM_TLS_RELOAD, port, &p->reload_alarm,
	          p->failures >= ALARM_FAILURES ? detail : NULL);
	/* An active alarm would keep the date of the previous certificate. */
	if (p->result == ST_OK)
		set_alarm(n, ALARM_TLS_EXPIRY, port, &p->expiry_alarm, NULL);
	format_expiry(n, port, date);
	(void)snprintf(
	    detail, sizeof detail,
	    "or one of its issuers is valid only until %s. Renew it; the node reloads %s "
	    "without a restart",
	    date, ports[port].settings);
	set_alarm(n, ALARM_TLS_EXPIRY, port, &p->expiry_alarm, expiring ? detail : NULL);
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
}

static void on_reloaded(void *arg)
{
	struct node *n = arg;

	n->tls.reloading = false;
	for (enum tls_port i = 0; i < TLS_PORT_COUNT && !n->closed; i++) {
		struct tls_watch_port *p = &n->tls.ports[i];

		if (p->context == NULL)
			continue;
		p->failures = p->result == ST_OK || p->result == ST_AGAIN ? 0 : p->failures + 1;
		if (p->result == ST_OK)
			log_loaded(n, i, "Reloaded");
		update_alarms(n, i);
	}
}

void tls_watch_check(struct node *n)
{
	struct tls_watch *w = &n->tls;

	if (w->reloading || !n->running || n->closed ||
	    (w->ports[TLS_PORT_HTTP].context == NULL && w->ports[TLS_PORT_DIST].context == NULL))
		return;
	w->reloading = loop_queue_work(n->loop, reload_on_worker, on_reloaded, n) == ST_OK;
}

double tls_watch_expiry(const struct node *n, enum tls_port port)
{
	struct tls_context *context = n->tls.ports[port].context;

	return context == NULL ? (double)NAN : (double)tls_context_expiry(context);
}

void tls_watch_close(struct node *n)
{
	for (enum tls_port i = 0; i < TLS_PORT_COUNT; i++)
		tls_context_free(n->tls.ports[i].context);
}
