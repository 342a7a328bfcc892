/* Gateway lifecycle, HTTP route handlers and periodic work. */
#include "gateway/gateway.h"

#include <stdlib.h>
#include <string.h>

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "gateway/internal.h"
#include "provider/exec_config.h"
#include "upstream/upstream.h"

enum { FIGURES_US = 1000000 };

enum status mcp_new(const struct mcp_config *config, struct mcp **ret)
{
	static const char purpose[] = "erlmcp: which request is the same";
	static const char forwards[] = "erlmcp: what nodes tell each other about calls";
	struct mcp *m = calloc(1, sizeof *m);

	if (m == NULL)
		return ST_NOMEM;
	m->config = *config;
	if (config->programs != NULL)
		m->instructions = programs_instructions(config->programs);
	(void)HMAC(EVP_sha256(), config->secret, (int)strlen(config->secret),
	           (const uint8_t *)purpose, sizeof purpose - 1, m->key, NULL);
	(void)HMAC(EVP_sha256(), config->secret, (int)strlen(config->secret),
	           (const uint8_t *)forwards, sizeof forwards - 1, m->forwards, NULL);
	queue_init(&m->responses);
	queue_init(&m->held);
	queue_init(&m->hears);
	queue_init(&m->adrift);
	queue_init(&m->unwritten);
	queue_init(&m->outlets);
	queue_init(&m->ended);
	queue_init(&m->talks);
	queue_init(&m->offers);
	for (size_t i = 0; i < MCP_BUCKETS; i++) {
		queue_init(&m->records[i]);
		queue_init(&m->feeds[i]);
		queue_init(&m->placements[i]);
	}
	if (config->operators && operators_open(m, &m->operators) != ST_OK) {
		free(m);
		return ST_NOMEM;
	}
	*ret = m;
	return ST_OK;
}

void mcp_free(struct mcp *m)
{
	if (m == NULL)
		return;
	free(m->operators);
	beams_free(m);
	free(m);
}

json_t *mcp_greet(const struct mcp *m, enum mcp_version v)
{
	const bool skills = catalog_count(m->config.catalog, OFFER_SKILL) > 0;
	struct buf text;
	json_t *hello;

	buf_init(&text, SIZE_MAX);
	if (m->instructions != NULL)
		buf_printf(&text, "%s", m->instructions);
	if (m->config.servers != NULL)
		servers_put_instructions(m->config.servers, &text);
	hello = mcp_hello(v, text.len == 0 ? NULL : buf_text(&text), skills);
	buf_close(&text);
	return hello;
}

/* --- Upstream callbacks ---------------------------------------------------------------------- */

static void on_server_log(void *arg, enum servers_weight weight, const char *text)
{
	const struct mcp *m = arg;

	frontend_log(m->frontend, (char)('0' + weight), text);
}

/* Notify only local clients: each node learns of a list change from its own instance. */
static void on_server_changed(void *arg, const char *list)
{
	json_t *change = json_pack("{s:s}", "list", list);

	mcp_tell_clients(arg, change);
	json_decref(change);
}

/* Broadcast the update, because a subscriber's stream may be on another node. */
static void on_server_updated(void *arg, const char *uri)
{
	mcp_announce(arg, NULL, uri);
}

static void on_server_settle(void *arg, struct provider *p, const char *name, bool here)
{
	offers_settle(arg, p, name, here);
}

static void on_server_told(void *arg, const char *name, json_t *lists)
{
	offers_tell(arg, name, lists);
}

/* Send upstream statistics to the replica, at most once per second. */
static void tell_figures(struct mcp *m)
{
	const int64_t now_us = frontend_now_us(m->frontend);
	struct upstream_figures *all;
	size_t n;

	if (now_us - m->figures_us < FIGURES_US)
		return;
	m->figures_us = now_us;
	all = calloc(UPSTREAMS_MAX, sizeof *all);
	if (all == NULL)
		return;
	n = servers_figures(m->config.servers, all);
	frontend_tell(m->frontend, FRONTEND_PAGE_UPSTREAMS, all, n * sizeof *all);
	free(all);
}

static int64_t on_server_time(void *arg)
{
	const struct mcp *m = arg;

	return frontend_now_us(m->frontend);
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

bool mcp_knows_tools(const void *arg)
{
	const struct mcp *m = arg;

	return m->config.servers == NULL || servers_are_known(m->config.servers);
}

static enum status mcp_open(void *arg, struct frontend *f, struct uv_loop_s *loop)
{
	struct mcp *m = arg;
	const struct servers_ops servers = {.arg = m,
	                                    .log = on_server_log,
	                                    .changed = on_server_changed,
	                                    .updated = on_server_updated,
	                                    .settle = on_server_settle,
	                                    .told = on_server_told,
	                                    .now_us = on_server_time};

	m->frontend = f;
	frontend_hold(f, !mcp_knows_tools(m));
	if (m->config.programs != NULL)
		programs_run_on(m->config.programs, loop);
	if (m->config.servers != NULL)
		servers_run_on(m->config.servers, loop, &servers, m->config.catalog);
	if (later_open(loop, MCP_HOLD_MS, &m->holds) != ST_OK)
		return ST_NOMEM;
	if (later_open(loop, MCP_PATIENCE_MS, &m->patience) != ST_OK)
		goto err_holds;
	if (beams_open(m, loop) == ST_OK)
		return ST_OK;
	later_close(m->patience);
err_holds:
	later_close(m->holds);
	return ST_NOMEM;
}

static void keep_streams(struct mcp *m)
{
	const int64_t now_us = frontend_now_us(m->frontend);
	struct queue *front;
	struct buf comment;

	buf_init(&comment, 16);
	event_comment(&comment);
	while ((front = queue_front(&m->responses)) != NULL) {
		struct response *r = CONTAINER_OF(front, struct response, age);

		if (now_us - r->spoke_us < MCP_SILENCE_US)
			break;
		mcp_event(m, r->client.connection, buf_view(&comment),
		          (struct bytes_view){NULL, 0});
		mcp_use_sessions(m, r);
		r->spoke_us = now_us;
		queue_remove(front);
		queue_push(&m->responses, front);
	}
	buf_close(&comment);
}

static void mcp_tick(void *arg)
{
	struct mcp *m = arg;

	keep_streams(m);
	append_tick(m);
	exchange_tick(m);
	placement_tick(m);
	changes_tick(m);
	beams_tick(m);
	if (m->config.servers != NULL) {
		servers_tick(m->config.servers);
		tell_figures(m);
	}
	/* Hold requests while the replicated catalog is loading, so that a tool that other nodes
	 * know is not reported as unknown. */
	frontend_hold(m->frontend, !mcp_knows_tools(m) && !m->refuses);
}

static void mcp_close(void *arg)
{
	struct mcp *m = arg;

	m->closing = true;
	append_close_all(m);
	exchange_close_all(m);
	offers_close_all(m);
	placement_close_all(m);
	outlet_close_all(m);
	beams_close(m);
	if (m->config.servers != NULL)
		servers_close(m->config.servers);
	later_close(m->holds);
	later_close(m->patience);
}

json_t *mcp_offers(const struct mcp *m)
{
	return catalog_names(m->config.catalog, false);
}

bool mcp_admit(struct frontend *f, uint64_t connection, const struct http_head *head)
{
	struct mcp *m = frontend_service_arg(f, &mcp_service);
	char principal[MCP_PRINCIPAL_MAX];

	if (m == NULL) {
		struct http_answer none = {.code = 404};

		frontend_answer(f, connection, &none);
		return false;
	}
	return mcp_guard(m, connection, head, principal);
}

void mcp_request(struct frontend *f, uint64_t connection, const struct http_request *q)
{
	struct mcp *m = frontend_service_arg(f, &mcp_service);
	char principal[MCP_PRINCIPAL_MAX];

	/* No state is kept between the headers and the body, so derive the principal again. */
	if (!mcp_guard(m, connection, &q->head, principal))
		return;
	if (q->head.verb == VERB_POST)
		mcp_post(m, connection, q, principal);
	else if (q->head.verb == VERB_DELETE)
		mcp_delete(m, connection, &q->head, principal);
	else if (http_text_is(&q->head.path, MCP_OLD_PATH))
		old_get(m, connection, &q->head, principal);
	else
		mcp_get(m, connection, &q->head, principal);
}

const struct frontend_service_ops mcp_service = {
    .open = mcp_open, .tick = mcp_tick, .is_ready = mcp_knows_tools, .close = mcp_close};
