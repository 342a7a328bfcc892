#include "gateway/frontend/probes.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/frontend/internal.h"
#include "lib/base/alloc.h"

enum { PAGE_BYTES_MAX = 4 * 1024 * 1024 }; /* a page for 16 members and 64 devices takes 150 KiB */

static const char plain_type[] = "text/plain; charset=utf-8";

/* A health check or metrics request that is waiting for the replica's reply. */
struct probe {
	struct frontend_client client;
	struct replica_request request;
	enum node_request_type page;
};

static const char *page_content_type(enum node_request_type page)
{
	switch (page) {
	case TO_NODE_METRICS:
		return "text/plain; version=0.0.4; charset=utf-8";
	case TO_NODE_OPENMETRICS:
		return "application/openmetrics-text; version=1.0.0; charset=utf-8";
	case TO_NODE_HEALTH:
		return "application/json";
	default:
		return plain_type;
	}
}

static void send_probe_response(struct frontend *f, uint64_t connection,
                                enum node_request_type page, uint64_t code,
                                const struct bytes_view *text)
{
	static const struct http_field retry_after[] = {{"Retry-After", "1"}, {NULL, NULL}};
	static const struct http_field vary[] = {{"Vary", "Accept"}, {NULL, NULL}};
	const bool metrics = page == TO_NODE_METRICS || page == TO_NODE_OPENMETRICS;
	struct http_response response = {
	    .code = (unsigned)code,
	    .content_type = code == 200 || !metrics ? page_content_type(page) : plain_type,
	    .body = text->at,
	    .len = text->len};

	if (page == TO_NODE_READYZ && code == 503)
		f->failed_us = frontend_now_us(f);
	if (code != 200)
		response.headers = retry_after;
	else if (metrics)
		response.headers = vary;
	frontend_respond(f, connection, &response);
}

/* Respond to a probe without querying the replica's loop, because it is loading or stalled. */
static void send_fallback_response(struct frontend *f, uint64_t connection,
                                   enum node_request_type page)
{
	struct bytes_view view;
	AUTO_BUF text = buf_with_limit(PAGE_BYTES_MAX);
	uint64_t code = frontend_render_fallback_page(f, page, &text);

	if (buf_status(&text) != ST_OK) {
		buf_reset(&text);
		code = 503;
	}
	view = (struct bytes_view){text.base, text.len};
	send_probe_response(f, connection, page, code, &view);
}

static void on_disconnect(struct frontend_client *c)
{
	struct probe *p = CONTAINER_OF(c, struct probe, client);

	frontend_cancel_request(c->frontend, &p->request);
	free(p);
}

static void on_status_reply(struct replica_request *req, const struct ipc_reply *reply)
{
	struct probe *p = CONTAINER_OF(req, struct probe, request);
	const struct bytes_view text = {reply->bytes, reply->len};
	struct frontend *f = p->client.frontend;

	frontend_detach(&p->client);
	if (reply->outcome == IPC_DONE)
		send_probe_response(f, p->client.connection, p->page, reply->query_code, &text);
	else
		send_fallback_response(f, p->client.connection, p->page);
	free(p);
}

static void start_probe(struct frontend *f, uint64_t connection, enum node_request_type page)
{
	struct probe *p;

	if (frontend_is_loading(f) || frontend_replica_stall_us(f) != 0) {
		send_fallback_response(f, connection, page);
		return;
	}
	p = xcalloc(1, sizeof *p);
	p->page = page;
	p->client.on_disconnect = on_disconnect;
	p->request.on_reply = on_status_reply;
	frontend_attach(f, &p->client, connection);
	frontend_query_node(f, &p->request, page, NULL, 0);
}

void probe_readyz(struct frontend *f, uint64_t connection, const struct http_request *q)
{
	(void)q;
	start_probe(f, connection, TO_NODE_READYZ);
}

void probe_health(struct frontend *f, uint64_t connection, const struct http_request *q)
{
	(void)q;
	start_probe(f, connection, TO_NODE_HEALTH);
}

/* Use OpenMetrics only if the Accept header names it; the default is the Prometheus text format. */
void probe_metrics(struct frontend *f, uint64_t connection, const struct http_request *q)
{
	static const char type[] = "application/openmetrics-text";
	const struct http_text *accept = http_header(&q->head, "accept");
	const bool openmetrics =
	    accept != NULL && memmem(accept->at, accept->len, type, sizeof type - 1) != NULL;

	start_probe(f, connection, openmetrics ? TO_NODE_OPENMETRICS : TO_NODE_METRICS);
}

/* Supervisors restart the process when this probe fails, so it reports only problems that a restart
 * can fix. */
void probe_livez(struct frontend *f, uint64_t connection, const struct http_request *q)
{
	const int64_t stall_us = frontend_replica_stall_us(f);
	const bool hung = stall_us >= frontend_liveness_timeout_us(f);
	struct bytes_view view;
	AUTO_BUF text = buf_with_limit(256);

	(void)q;
	if (stall_us == 0)
		buf_printf(&text, "alive\n");
	else
		buf_printf(&text,
		           "%s: the node's event loop has been stalled for %.1f s (liveness "
		           "timeout is %.0f s)\n",
		           hung ? "hung" : "alive", (double)stall_us / 1e6,
		           (double)frontend_liveness_timeout_us(f) / 1e6);
	view = (struct bytes_view){text.base, text.len};
	/* The response has the same headers as that of /readyz. */
	send_probe_response(f, connection, TO_NODE_READYZ, hung ? 503 : 200, &view);
}
