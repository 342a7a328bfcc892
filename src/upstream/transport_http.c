/* HTTP transport for upstreams. It performs the network I/O for the sans-I/O state machine in
 * mcp/client/http.h. */
#include "upstream/transport.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "mcp/client/http.h"
#include "upstream/credentials.h"
#include "upstream/http_pool.h"
#include "upstream/internal.h"

enum { LEAVE_MS = 1000 /* short, because an undeleted session expires anyway */ };

struct remote {
	struct transport transport; /* must be first */
	struct http_user user;
	struct transport_ops ops;
	const struct server *server;
	/* reference to the credentials configured for this URL */
	struct credentials *credentials;
	struct mcp_http *http;
	struct buf headers; /* buffer for request headers */
	bool turning;
	bool left; /* no more callbacks may run */
};

static int64_t now_ms(const struct remote *r)
{
	return servers_now_ms(r->server->all);
}

/* --- HTTP pool callbacks --------------------------------------------------------------------- */

static void on_head(struct http_user *u, uint64_t exchange, const struct http_client_head *h)
{
	const struct remote *r = CONTAINER_OF(u, struct remote, user);
	const struct mcp_http_head head = {
	    .code = h->code, .type = h->type, .session = h->session, .location = h->location};

	mcp_http_head(r->http, now_ms(r), exchange, &head);
}

static void on_body(struct http_user *u, uint64_t exchange, const void *bytes, size_t len)
{
	const struct remote *r = CONTAINER_OF(u, struct remote, user);

	mcp_http_body(r->http, now_ms(r), exchange, bytes, len);
}

static void on_over(struct http_user *u, uint64_t exchange, const char *failure, bool sent)
{
	const struct remote *r = CONTAINER_OF(u, struct remote, user);

	mcp_http_over(r->http, now_ms(r), exchange, failure, sent);
}

/* --- State machine actions ------------------------------------------------------------------- */

/* Send a request. ht->headers already holds the credentials, and the request's own headers are
 * appended temporarily. */
static void ask(struct remote *r, const struct mcp_http_action *a)
{
	const size_t credentials = r->headers.len;
	struct http_client_request q = {
	    .exchange = a->exchange,
	    .method = a->method,
	    .url = a->url,
	    .body = a->text,
	    .once = a->once,
	};

	buf_printf(&r->headers, "%s", a->headers);
	q.headers = buf_text(&r->headers);
	if (q.headers != NULL)
		http_pool_ask(&r->user, &q);
	else
		mcp_http_over(r->http, now_ms(r), a->exchange, status_text(ST_NOMEM), false);
	r->headers.len = credentials;
}

static void over(struct remote *r, const char *why, uint64_t undone)
{
	const struct transport_ops ops = r->ops;
	char text[SERVERS_WHY_MAX];

	r->left = true;
	(void)snprintf(text, sizeof text, "%s", why);
	ops.ended(ops.arg, text, undone);
}

/* Rebuild the credential headers. Requests are held while a token is pending, and the transport
 * fails if none can be obtained. */
static void find_credentials(struct remote *r)
{
	char why[CREDENTIALS_WHY_MAX];
	enum status st;

	buf_reset(&r->headers);
	st = credentials_put(r->credentials, r->user.pool, now_ms(r), &r->headers, why);
	mcp_http_hold(r->http, st != ST_OK);
	if (st != ST_OK && st != ST_AGAIN)
		over(r, st == ST_REFUSED ? why : status_text(st), 0);
}

static void act(struct remote *r, const struct mcp_http_action *a)
{
	switch (a->type) {
	case MCP_HTTP_SAYS:
		r->ops.said(r->ops.arg, (const char *)a->text.at, a->text.len, a->origin);
		break;
	case MCP_HTTP_LOSES:
		r->ops.lost(r->ops.arg, a->request, a->why, a->undone);
		break;
	case MCP_HTTP_ASKS:
		ask(r, a);
		break;
	case MCP_HTTP_DROPS:
		http_pool_drop(&r->user, a->exchange);
		break;
	case MCP_HTTP_DENIED:
		credentials_denied(r->credentials, now_ms(r));
		find_credentials(r);
		break;
	case MCP_HTTP_ENDS:
		over(r, a->why, a->request);
		break;
	}
}

static void remote_free(struct remote *r)
{
	http_pool_leave(&r->user);
	mcp_http_free(r->http);
	credentials_free(r->credentials);
	buf_close(&r->headers);
	free(r);
}

static void turn(struct remote *r)
{
	struct mcp_http_action a;

	if (r->turning)
		return;
	r->turning = true;
	find_credentials(r);
	while (!r->left && mcp_http_next(r->http, &a))
		act(r, &a);
	r->turning = false;
	if (r->left)
		remote_free(r);
}

static void on_turn(struct http_user *u)
{
	turn(CONTAINER_OF(u, struct remote, user));
}

/* --- Transport methods ----------------------------------------------------------------------- */

static void say(struct transport *t, const void *lines, size_t len)
{
	struct remote *r = (struct remote *)t;

	mcp_http_say(r->http, now_ms(r), lines, len);
	turn(r);
}

static void pause_it(struct transport *t, bool pause)
{
	http_pool_pause(&((struct remote *)t)->user, pause);
}

static void tick(struct transport *t)
{
	struct remote *r = (struct remote *)t;

	mcp_http_tick(r->http, now_ms(r));
	turn(r);
}

static bool remembers(const struct transport *t)
{
	return mcp_http_has_session(((const struct remote *)t)->http);
}

static void leave(struct transport *t)
{
	struct remote *r = (struct remote *)t;
	struct mcp_http_action a;

	if (mcp_http_leave(r->http, &a)) {
		buf_printf(&r->headers, "%s", a.headers);
		if (buf_text(&r->headers) != NULL)
			http_pool_tell(r->user.pool, &(struct http_client_request){
			                                 .exchange = a.exchange,
			                                 .method = a.method,
			                                 .url = a.url,
			                                 .headers = buf_text(&r->headers),
			                                 .time_ms = LEAVE_MS,
			                             });
	}
	r->left = true;
	if (!r->turning)
		remote_free(r);
}

enum status transport_open_http(struct server *s, const struct transport_ops *ops,
                                struct transport **ret, char *why)
{
	static const struct transport_type type = {say, pause_it, tick, remembers, leave};
	static const struct http_user_ops user = {on_head, on_body, on_over, on_turn};
	struct remote *r = calloc(1, sizeof *r);
	enum status st = r == NULL ? ST_NOMEM : ST_OK;

	if (st == ST_OK && s->all->pool == NULL)
		st = http_pool_open(s->all->loop, &s->all->pool);
	if (st == ST_OK) {
		const struct mcp_http_config config = {
		    .url = s->url,
		    .kind = s->kind,
		    .is_read_only = ops->is_read_only,
		    .arg = ops->arg,
		    .exchanges = http_pool_enter(s->all->pool, &r->user, &user)};

		*r = (struct remote){.transport = {&type},
		                     .user = r->user,
		                     .ops = *ops,
		                     .server = s,
		                     .credentials = credentials_hold(s->credentials)};
		buf_init(&r->headers, SIZE_MAX);
		queue_init(&r->user.awake);
		st = mcp_http_new(&config, now_ms(r), &r->http);
	}
	if (st == ST_OK) {
		*ret = &r->transport;
		return ST_OK;
	}
	if (r != NULL)
		credentials_free(r->credentials);
	free(r);
	(void)snprintf(why, SERVERS_WHY_MAX, "%s", status_text(st));
	return st;
}
