#include "frontend/probes.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { TEXT_MAX = 4 * 1024 * 1024 }; /* a page for 16 members and 64 devices takes 150 KiB */

/* Body of /readyz while the catalog is loading, when clients would get "unknown tool" errors. */
static const char tools_text[] = "not ready: reading_tools: what MCP servers offer is being read\n";
static const struct bytes_view reading_tools = {(const uint8_t *)tools_text, sizeof tools_text - 1};

static const char plain_type[] = "text/plain; charset=utf-8";

/* A health check or metrics request that is waiting for the replica's reply. */
struct probe {
	struct frontend_client client;
	struct frontend_ask ask;
	enum probe_page page;
};

static const char *type_of(enum probe_page page)
{
	switch (page) {
	case PROBE_METRICS:
		return "text/plain; version=0.0.4; charset=utf-8";
	case PROBE_OPENMETRICS:
		return "application/openmetrics-text; version=1.0.0; charset=utf-8";
	case PROBE_HEALTH:
		return "application/json";
	default:
		return plain_type;
	}
}

static void answer(struct frontend *f, uint64_t connection, enum probe_page page, uint64_t code,
                   const struct bytes_view *text)
{
	static const struct http_field soon[] = {{"Retry-After", "1"}, {NULL, NULL}};
	static const struct http_field vary[] = {{"Vary", "Accept"}, {NULL, NULL}};
	const bool metrics = page == PROBE_METRICS || page == PROBE_OPENMETRICS;
	struct http_answer a = {.code = (unsigned)code,
	                        .type = code == 200 || !metrics ? type_of(page) : plain_type,
	                        .fields = code != 200 ? soon
	                                  : metrics   ? vary
	                                              : NULL,
	                        .body = text->at,
	                        .len = text->len};

	frontend_answer(f, connection, &a);
}

/* Respond to a probe without querying the replica's loop, because it is loading or stalled. */
static void answer_alone(struct frontend *f, uint64_t connection, enum probe_page page)
{
	struct bytes_view view;
	struct buf text;
	uint64_t code;

	buf_init(&text, TEXT_MAX);
	code = frontend_page_alone(f, page, &text);
	if (buf_status(&text) != ST_OK) {
		buf_reset(&text);
		code = 503;
	}
	view = (struct bytes_view){text.base, text.len};
	answer(f, connection, page, code, &view);
	buf_close(&text);
}

static void on_gone(struct frontend_client *c)
{
	struct probe *p = CONTAINER_OF(c, struct probe, client);

	frontend_forget(c->frontend, &p->ask);
	free(p);
}

static void on_told(struct frontend_ask *a, const struct port_reply *reply)
{
	struct probe *p = CONTAINER_OF(a, struct probe, ask);
	const struct bytes_view text = {reply->bytes, reply->len};
	struct frontend *f = p->client.frontend;

	frontend_detach(&p->client);
	if (p->page == PROBE_READYZ && reply->first == 200 && !frontend_services_ready(f))
		answer(f, p->client.connection, p->page, 503, &reading_tools);
	else if (reply->outcome == PORT_DONE)
		answer(f, p->client.connection, p->page, reply->first, &text);
	else
		answer_alone(f, p->client.connection, p->page);
	free(p);
}

static void ask(struct frontend *f, uint64_t connection, enum probe_page page)
{
	struct probe *p = NULL;

	if (!frontend_is_loading(f) && frontend_still_us(f) == 0)
		p = calloc(1, sizeof *p);
	if (p == NULL) {
		answer_alone(f, connection, page);
		return;
	}
	p->page = page;
	p->client.gone = on_gone;
	p->ask.told = on_told;
	frontend_attach(f, &p->client, connection);
	frontend_page(f, &p->ask, page);
}

void probe_readyz(struct frontend *f, uint64_t connection, const struct http_request *q)
{
	(void)q;
	ask(f, connection, PROBE_READYZ);
}

void probe_health(struct frontend *f, uint64_t connection, const struct http_request *q)
{
	(void)q;
	ask(f, connection, PROBE_HEALTH);
}

/* Use OpenMetrics only if the Accept header names it; the default is the Prometheus text format. */
void probe_metrics(struct frontend *f, uint64_t connection, const struct http_request *q)
{
	static const char type[] = "application/openmetrics-text";
	const struct http_text *accept = http_header(&q->head, "accept");
	const bool open =
	    accept != NULL && memmem(accept->at, accept->len, type, sizeof type - 1) != NULL;

	ask(f, connection, open ? PROBE_OPENMETRICS : PROBE_METRICS);
}

/* Supervisors restart the process when this probe fails, so it reports only problems that a restart
 * can fix. */
void probe_livez(struct frontend *f, uint64_t connection, const struct http_request *q)
{
	const int64_t still_us = frontend_still_us(f);
	const bool hung = still_us >= frontend_hung_us(f);
	struct bytes_view view;
	struct buf text;

	(void)q;
	buf_init(&text, 256);
	if (still_us == 0)
		buf_printf(&text, "alive\n");
	else
		buf_printf(
		    &text,
		    "%s: the node's loop has stood still for %.1f s; after %.0f s it counts as "
		    "hung\n",
		    hung ? "hung" : "alive", (double)still_us / 1e6,
		    (double)frontend_hung_us(f) / 1e6);
	view = (struct bytes_view){text.base, text.len};
	answer(f, connection, PROBE_COUNTS, hung ? 503 : 200, &view);
	buf_close(&text);
}
