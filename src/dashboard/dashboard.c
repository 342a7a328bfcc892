#include "dashboard/dashboard.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_text.h"
#include "dashboard/web.h"
#include "frontend/probes.h"
#include "gateway/gateway.h"

enum { TEXT_MAX = 4 << 20 }; /* bytes; fits any status page of the node */

/* A browser connected to the dashboard's event stream. */
struct viewer {
	struct frontend_client client;
	struct queue link; /* entry in dashboard.viewers */
	uint64_t from;     /* next flight recorder line to send; 0 before the first update */
	bool slow;         /* earlier output has not drained yet */
};

struct live {
	struct frontend *frontend;
	struct queue viewers;
	unsigned n_viewers;
	struct frontend_ask ask;
	uint64_t from;    /* viewer cursor that the current query was made for */
	int64_t whole_us; /* time of the last periodic full status query */
};

struct live *live_new(void)
{
	struct live *l = calloc(1, sizeof *l);

	if (l == NULL)
		return NULL;
	queue_init(&l->viewers);
	return l;
}

void live_free(struct live *l)
{
	free(l);
}

/* --- Access control -------------------------------------------------------------------------- */

/* Response headers that forbid cross-origin resources, inline scripts and styles, and framing. */
static const struct http_field shut[] = {
    {"Content-Security-Policy",
     "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; "
     "base-uri 'none'; form-action 'none'; frame-ancestors 'none'"},
    {"Cross-Origin-Resource-Policy", "same-origin"},
    {"X-Content-Type-Options", "nosniff"},
    {"Referrer-Policy", "no-referrer"},
    {"X-Accel-Buffering", "no"},
    {NULL, NULL},
};

static void refuse(struct frontend *f, uint64_t connection, unsigned code, const char *text)
{
	static const struct http_field basic[] = {
	    {"WWW-Authenticate", "Basic realm=\"erlmcp: any name, and the token as the password\""},
	    {NULL, NULL}};
	struct http_answer a = {.code = code,
	                        .type = "text/plain; charset=utf-8",
	                        .fields = code == 401 ? basic : shut,
	                        .body = text,
	                        .len = strlen(text)};

	frontend_answer(f, connection, &a);
}

static bool may_look(struct frontend *f, uint64_t connection, const struct http_head *head)
{
	static const struct {
		unsigned code;
		const char *text;
	} refusals[] = {
	    [ENTRY_OPEN] = {200, NULL},
	    [ENTRY_KNOWN] = {200, NULL},
	    [ENTRY_UNKNOWN] = {401, "This page wants the token of mcp_token as a password.\n"},
	    [ENTRY_FOREIGN] =
	        {403,
	         "This page is for people on its host, until mcp_token names a secret that they "
	         "show, or mcp_open is true. From elsewhere:\n\n"
	         "  ssh -L 8080:127.0.0.1:8080 HOST    then http://localhost:8080/\n\n"
	         "That needs HTTP at localhost: http_interface must not name another address.\n"},
	    [ENTRY_MISNAMED] = {403, "This page is at http://localhost here; mcp_hosts names more "
	                             "than that.\n"},
	};
	const struct mcp *m = frontend_service_arg(f, &mcp_service);
	const enum mcp_entry entry =
	    m == NULL ? ENTRY_FOREIGN : mcp_entry(m, connection, head, true);

	if (refusals[entry].text == NULL)
		return true;
	refuse(f, connection, refusals[entry].code, refusals[entry].text);
	return false;
}

/* --- Static files ---------------------------------------------------------------------------- */

/* Respond with the MCP catalog as JSON. It rarely changes, so the page fetches it instead of
 * receiving it on the event stream. */
static void tell_offers(struct frontend *f, uint64_t connection)
{
	struct http_answer a = {.code = 200, .type = "application/json", .fields = shut};
	struct buf text;

	buf_init(&text, TEXT_MAX);
	json_put(&text, mcp_offers(frontend_service_arg(f, &mcp_service)));
	a.body = text.base;
	a.len = text.len;
	if (buf_status(&text) == ST_OK)
		frontend_answer(f, connection, &a);
	else
		refuse(f, connection, 503, "There is too little memory to tell.\n");
	buf_close(&text);
}

void live_file(struct frontend *f, uint64_t connection, const struct http_request *q)
{
	const struct http_text *path = &q->head.path;
	const size_t folder = sizeof LIVE_FOLDER - 1;
	const struct web_file *file;
	struct http_answer a = {.code = 200, .fields = shut};

	if (!may_look(f, connection, &q->head))
		return;
	if (http_text_is(path, LIVE_FOLDER "offers")) {
		tell_offers(f, connection);
		return;
	}
	file = path->len > folder ? web_file(path->at + folder, path->len - folder)
	                          : web_file("live.html", sizeof "live.html" - 1);
	if (file == NULL) {
		refuse(f, connection, 404, "There is no such file.\n");
		return;
	}
	a.type = file->type;
	a.body = file->text;
	a.len = file->len;
	frontend_answer(f, connection, &a);
}

/* --- Event stream ---------------------------------------------------------------------------- */

/* Send lines, each a JSON document, as one SSE event to all writable viewers at d->query_cursor,
 * and advance their cursors to next. */
static void tell(struct live *l, const char *lines, size_t len, uint64_t next)
{
	struct queue *after;
	struct queue *pos;
	struct buf text;

	buf_init(&text, 2 * (size_t)TEXT_MAX);
	while (len > 0) {
		const char *end = memchr(lines, '\n', len);
		const size_t line = end == NULL ? len : (size_t)(end - lines) + 1;

		buf_printf(&text, "data: ");
		buf_bytes(&text, lines, line);
		lines += line;
		len -= line;
	}
	buf_u8(&text, '\n');
	QUEUE_EACH (pos, after, &l->viewers) {
		struct viewer *v = CONTAINER_OF(pos, struct viewer, link);

		if (v->slow || v->from != l->from || buf_status(&text) != ST_OK)
			continue;
		v->from = next;
		v->slow = !frontend_write(l->frontend, v->client.connection, text.base, text.len);
	}
	buf_close(&text);
}

/* Send viewers only the health status. Used when the node's main loop cannot reply to status
 * queries. */
static void tell_alone(struct live *l)
{
	struct buf text;

	buf_init(&text, TEXT_MAX);
	buf_printf(&text, "{\"health\":");
	(void)frontend_page_alone(l->frontend, PROBE_HEALTH, &text);
	if (buf_status(&text) == ST_OK && text.len > 0)
		text.base[text.len - 1] = '}'; /* overwrite the trailing newline */
	buf_u8(&text, '\n');
	if (buf_status(&text) == ST_OK)
		tell(l, (const char *)text.base, text.len, l->from);
	buf_close(&text);
}

/* Return the writable viewer with the lowest cursor, or NULL. Serving it first makes the cursors
 * converge, so that one query serves all viewers. */
static const struct viewer *next_viewer(struct live *l)
{
	const struct viewer *least = NULL;
	struct queue *after;
	struct queue *pos;

	QUEUE_EACH (pos, after, &l->viewers) {
		const struct viewer *v = CONTAINER_OF(pos, struct viewer, link);

		if (!v->slow && (least == NULL || v->from < least->from))
			least = v;
	}
	return least;
}

static void on_told(struct frontend_ask *a, const struct port_reply *reply)
{
	struct live *l = CONTAINER_OF(a, struct live, ask);

	if (reply->st == ST_CLOSED)
		return; /* the HTTP thread is shutting down */
	if (reply->outcome != PORT_DONE)
		tell_alone(l);
	else if (reply->len > 0)
		tell(l, (const char *)reply->bytes, reply->len, reply->first);
}

static void look(struct live *l)
{
	struct frontend *f = l->frontend;
	const int64_t now_us = frontend_now_us(f);
	const bool due = now_us - l->whole_us >= (int64_t)LIVE_WHOLE_MS * 1000;
	const bool turns = !frontend_is_loading(f) && frontend_still_us(f) == 0;
	const struct viewer *v = l->ask.ticket != 0 ? NULL : next_viewer(l);

	if (v == NULL)
		return;
	l->from = v->from;
	if (due)
		l->whole_us = now_us;
	if (turns)
		frontend_page_from(f, &l->ask, due || v->from == 0 ? PROBE_LIVE : PROBE_NEWS,
		                   v->from);
	else if (due)
		tell_alone(l);
}

static enum status live_open(void *arg, struct frontend *f, struct uv_loop_s *loop)
{
	struct live *l = arg;

	(void)loop;
	l->frontend = f;
	return ST_OK;
}

static void live_tick(void *arg)
{
	struct live *l = arg;

	look(l);
}

const struct frontend_service_ops live_service = {.open = live_open, .tick = live_tick};

static void on_gone(struct frontend_client *c)
{
	struct viewer *v = CONTAINER_OF(c, struct viewer, client);

	struct live *l = frontend_service_arg(c->frontend, &live_service);

	l->n_viewers--;
	queue_remove(&v->link);
	free(v);
}

static void on_drained(struct frontend_client *c)
{
	CONTAINER_OF(c, struct viewer, client)->slow = false;
}

void live_events(struct frontend *f, uint64_t connection, const struct http_request *q)
{
	static const char soon[] = "retry: 1000\n\n";
	struct live *l = frontend_service_arg(f, &live_service);
	struct http_answer head = {
	    .code = 200, .fields = shut, .body = soon, .len = sizeof soon - 1};
	struct viewer *v;

	if (!may_look(f, connection, &q->head))
		return;
	v = l->n_viewers < LIVE_VIEWERS_MAX ? calloc(1, sizeof *v) : NULL;
	if (v == NULL) {
		refuse(f, connection, 503, "Too many look at this node: choose another one.\n");
		return;
	}
	l->n_viewers++;
	l->ask.told = on_told;
	v->client.gone = on_gone;
	v->client.drained = on_drained;
	queue_push(&l->viewers, &v->link);
	frontend_attach(f, &v->client, connection);
	frontend_begin(f, connection, &head);
	look(l);
}
