#include "mcp/bridge/failover.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/prng.h"
#include "lib/base/queue.h"
#include "lib/base/text.h"
#include "mcp/headers.h"
#include "mcp/server_url.h"

enum { DOWN_PROBE_INTERVAL_MS = 100 }; /* for a down node while requests are pending */

/* Probes use the HTTP request IDs below this value, and the transport those above. */
static const uint64_t transport_id_base = UINT64_C(1) << 48;

/* A /readyz request. */
struct probe {
	bool due;
	uint64_t http_id; /* 0 if none is in flight */
	int64_t sent_ms;
	unsigned status_code;
	char body[32]; /* the start of the response, NUL-terminated */
};

/* The URLs and health of one cluster node, as seen by the bridge. */
struct node {
	char url[SERVER_URL_MAX];
	char readyz_url[SERVER_URL_MAX];
	bool down;             /* last seen not ready or unreachable */
	int64_t last_recv_ms;  /* when response data last arrived */
	struct queue attempts; /* the transport's HTTP requests in flight to this node */
	struct probe probe;
};

/* One of the transport's HTTP requests. */
struct attempt {
	struct queue link; /* in node.attempts, or in failover.aborted */
	struct node *node;
	uint64_t http_id;
	size_t body_bytes;
};

struct failover {
	struct mcp_http *http;
	struct node nodes[BRIDGE_NODES_MAX];
	size_t n_nodes;
	size_t current; /* index of the node in use until it fails */
	uint64_t last_probe_id;
	struct queue aborted; /* attempts that the caller has yet to abort */
	struct buf headers;   /* the Authorization header, then those of the last action */
	size_t authorization_len;
	struct buf *warnings;
	bool shut_down;
	size_t deletes_left; /* remaining attempts to delete the session */
	uint64_t delete_id;  /* the DELETE request in flight, or 0 */
};

/* --- Attempts -------------------------------------------------------------------------------- */

static void attempt_new(struct queue *list, struct node *n, uint64_t http_id, size_t body_bytes)
{
	struct attempt *a = xmalloc(sizeof *a);

	*a = (struct attempt){.node = n, .http_id = http_id, .body_bytes = body_bytes};
	queue_push(list, &a->link);
}

static void attempt_free(struct attempt *a)
{
	if (a == NULL)
		return;
	queue_remove(&a->link);
	free(a);
}

static void free_attempts(struct queue *list)
{
	QUEUE_EACH (struct attempt, attempt, list, link)
		attempt_free(attempt);
}

static struct attempt *find_attempt(struct failover *f, uint64_t http_id)
{
	for (size_t i = 0; i < f->n_nodes; i++) {
		QUEUE_EACH (struct attempt, a, &f->nodes[i].attempts, link) {
			if (a->http_id == http_id)
				return a;
		}
	}
	return NULL;
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

bool bridge_url_is_valid(const char *url)
{
	return url_origin_length(url) > 0;
}

static bool add_nodes(struct failover *f, const struct bridge_config *config)
{
	if (config->n_urls == 0 || config->n_urls > BRIDGE_NODES_MAX)
		return false;
	for (size_t i = 0; i < config->n_urls; i++) {
		struct node *n = &f->nodes[f->n_nodes++];

		queue_init(&n->attempts);
		if (!bridge_url_is_valid(config->urls[i]) ||
		    !url_resolve_same_origin(config->urls[i], "/readyz", n->readyz_url))
			return false;
		(void)snprintf(n->url, sizeof n->url, "%s", config->urls[i]);
	}
	return true;
}

bool failover_set_token(struct failover *f, const char *token)
{
	if (!mcp_header_value_is_safe(token))
		return false;
	buf_reset(&f->headers);
	if (token[0] != '\0')
		buf_printf(&f->headers, "Authorization: Bearer %s\n", token);
	f->authorization_len = f->headers.len;
	return true;
}

enum status failover_new(const struct bridge_config *config, int64_t now_ms, struct buf *warnings,
                         struct failover **ret)
{
	struct failover *f = xcalloc(1, sizeof *f);
	struct prng random = {.state = config->seed};
	enum status st = ST_INVALID;

	f->warnings = warnings;
	queue_init(&f->aborted);
	buf_init(&f->headers, SIZE_MAX);
	if (failover_set_token(f, config->token) && add_nodes(f, config)) {
		const struct mcp_http_config transport = {.url = config->urls[0],
		                                          .kind = MCP_HTTP_STREAMABLE,
		                                          .http_id_base = transport_id_base,
		                                          .cluster = true,
		                                          .renews_token = config->renews_token,
		                                          .seed = config->seed};

		/* Start at a random node to spread clients across the cluster. */
		f->current = (size_t)(prng_next(&random) % config->n_urls);
		st = mcp_http_new(&transport, now_ms, &f->http);
	}
	if (st != ST_OK) {
		failover_free(f);
		return st;
	}
	*ret = f;
	return ST_OK;
}

void failover_free(struct failover *f)
{
	if (f == NULL)
		return;
	for (size_t i = 0; i < f->n_nodes; i++)
		free_attempts(&f->nodes[i].attempts);
	free_attempts(&f->aborted);
	mcp_http_free(f->http);
	buf_close(&f->headers);
	free(f);
}

struct mcp_http *failover_transport(const struct failover *f)
{
	return f->http;
}

const char *failover_current_url(const struct failover *f)
{
	return f->nodes[f->current].url;
}

void failover_shut_down(struct failover *f)
{
	mcp_http_shut_down(f->http);
	f->shut_down = true;
	f->deletes_left = mcp_http_has_session(f->http) ? f->n_nodes : 0;
}

bool failover_is_deleting_session(const struct failover *f)
{
	return f->deletes_left > 0;
}

/* --- Node health ----------------------------------------------------------------------------- */

/* Return the current node if it is up, otherwise the next one that is. */
static struct node *select_node(struct failover *f)
{
	size_t skipped = 0;

	assert(f->n_nodes > 0);
	while (skipped < f->n_nodes && f->nodes[(f->current + skipped) % f->n_nodes].down)
		skipped++;
	/* If all nodes appear down, try them round-robin, since a proxy may block the probes. */
	f->current = (f->current + (skipped < f->n_nodes ? skipped : 1)) % f->n_nodes;
	return &f->nodes[f->current];
}

/* If the node was up and reason is not NULL, reason is logged. */
static void mark_down(struct failover *f, struct node *n, const char *reason)
{
	if (!n->down && reason != NULL)
		buf_printf(f->warnings, "%s: %s\n", n->url, reason);
	n->down = true;
}

/* Abort the requests to an unresponsive node, which might otherwise hang forever. The transport
 * retries them on other nodes where that is safe. */
static void abandon_node(struct failover *f, struct node *n, int64_t now_ms, const char *reason)
{
	mark_down(f, n, reason);
	QUEUE_EACH (struct attempt, attempt, &n->attempts, link) {
		const uint64_t http_id = attempt->http_id;

		queue_remove(&attempt->link);
		queue_push(&f->aborted, &attempt->link);
		(void)mcp_http_on_complete(f->http, now_ms, http_id, reason, true);
	}
}

/* Return the node whose probe has this HTTP request ID, or NULL. */
static struct node *find_probed_node(struct failover *f, uint64_t http_id)
{
	for (size_t i = 0; i < f->n_nodes; i++) {
		if (http_id != 0 && f->nodes[i].probe.http_id == http_id)
			return &f->nodes[i];
	}
	return NULL;
}

static void finish_probe(struct failover *f, struct node *n, int64_t now_ms, const char *failure)
{
	/* Without a leader no node is ready, but all of them queue requests until one is elected,
	 * so failing over would not help. A server without /readyz also counts as available. */
	const bool available = n->probe.status_code < 500 ||
	                       text_starts_with(n->probe.body, "not ready: no_leader") ||
	                       text_starts_with(n->probe.body, "not ready: syncing");

	n->probe.http_id = 0;
	if (failure != NULL) {
		abandon_node(f, n, now_ms, failure);
	} else if (text_starts_with(n->probe.body, "not ready: draining")) {
		mark_down(f, n, "node is draining"); /* it still completes requests in flight */
	} else if (!available) {
		mark_down(f, n, "node is not ready");
	} else if (n->down) {
		n->down = false;
		mcp_http_skip_backoff(f->http);
	}
}

/* The timeout grows with the bytes in flight: a large message takes time to transfer and process,
 * and would otherwise time out on every node in succession. */
static bool probe_timed_out(const struct node *n, int64_t now_ms)
{
	int64_t deadline_ms =
	    n->last_recv_ms > n->probe.sent_ms ? n->last_recv_ms : n->probe.sent_ms;

	deadline_ms += BRIDGE_PROBE_TIMEOUT_MS;
	QUEUE_EACH (struct attempt, attempt, &n->attempts, link)
		deadline_ms += (int64_t)(attempt->body_bytes / BRIDGE_PROBE_BYTES_PER_MS);
	return now_ms >= deadline_ms;
}

void failover_tick(struct failover *f, int64_t now_ms)
{
	bool busy;

	mcp_http_tick(f->http, now_ms);
	busy = mcp_http_get_backlog(f->http).awaited;
	for (size_t i = 0; i < f->n_nodes && !f->shut_down; i++) {
		struct node *n = &f->nodes[i];
		const int64_t busy_period_ms =
		    n->down ? DOWN_PROBE_INTERVAL_MS : BRIDGE_PROBE_INTERVAL_MS;
		const int64_t period_ms = busy ? busy_period_ms : BRIDGE_IDLE_PROBE_INTERVAL_MS;

		if (n->probe.http_id != 0 && probe_timed_out(n, now_ms)) {
			attempt_new(&f->aborted, n, n->probe.http_id, 0);
			finish_probe(f, n, now_ms, "health probe timed out");
		} else if (n->probe.http_id == 0 && (n->down || !queue_empty(&n->attempts)) &&
		           now_ms - n->probe.sent_ms >= period_ms) {
			n->probe = (struct probe){.due = true, .sent_ms = now_ms};
		}
	}
}

/* --- HTTP events ----------------------------------------------------------------------------- */

/* Record that the response to http_id is arriving. Returns its probe, or NULL if it is not one. */
static struct probe *note_response_data(struct failover *f, int64_t now_ms, uint64_t http_id)
{
	const struct attempt *a = find_attempt(f, http_id);
	struct node *n = a != NULL ? a->node : find_probed_node(f, http_id);

	if (n != NULL)
		n->last_recv_ms = now_ms;
	return a == NULL && n != NULL ? &n->probe : NULL;
}

void failover_on_headers(struct failover *f, int64_t now_ms, uint64_t http_id,
                         const struct mcp_http_headers *headers)
{
	struct probe *probe = note_response_data(f, now_ms, http_id);

	if (probe != NULL)
		probe->status_code = headers->status_code;
	else
		mcp_http_on_headers(f->http, now_ms, http_id, headers);
}

void failover_on_body(struct failover *f, int64_t now_ms, uint64_t http_id, const void *bytes,
                      size_t len)
{
	struct probe *probe = note_response_data(f, now_ms, http_id);
	size_t used;
	size_t room;

	if (probe == NULL) {
		mcp_http_on_body(f->http, now_ms, http_id, bytes, len);
		return;
	}
	used = strlen(probe->body);
	room = sizeof probe->body - 1 - used;
	memcpy(probe->body + used, bytes, len < room ? len : room);
}

void failover_on_complete(struct failover *f, int64_t now_ms, uint64_t http_id, const char *failure,
                          bool sent)
{
	struct node *probed = find_probed_node(f, http_id);
	struct attempt *a = find_attempt(f, http_id);

	if (probed != NULL)
		finish_probe(f, probed, now_ms, failure);
	if (a == NULL)
		return;
	if (http_id == f->delete_id) {
		f->delete_id = 0;
		f->deletes_left = failure == NULL ? 0 : f->deletes_left - 1;
		mark_down(f, a->node, failure);
	} else if (mcp_http_on_complete(f->http, now_ms, http_id, failure, sent)) {
		mark_down(f, a->node, failure);
	}
	attempt_free(a);
}

/* --- Actions --------------------------------------------------------------------------------- */

static const char *authorize(struct failover *f, const char *headers)
{
	const char *text;

	f->headers.len = f->authorization_len;
	buf_printf(&f->headers, "%s", headers);
	text = buf_text(&f->headers);
	assert(text != NULL);
	return text;
}

static bool next_probe(struct failover *f, struct mcp_http_action *ret)
{
	for (size_t i = 0; i < f->n_nodes; i++) {
		struct node *n = &f->nodes[i];

		if (!n->probe.due)
			continue;
		n->probe.due = false;
		n->probe.http_id = ++f->last_probe_id;
		*ret = (struct mcp_http_action){.type = MCP_HTTP_START_REQUEST,
		                                .http_id = n->probe.http_id,
		                                .method = "GET",
		                                .url = n->readyz_url,
		                                .headers = authorize(f, "")};
		return true;
	}
	return false;
}

static bool next_session_delete(struct failover *f, struct mcp_http_action *ret)
{
	if (f->deletes_left == 0 || f->delete_id != 0 || !mcp_http_delete_session(f->http, ret))
		return false;
	f->delete_id = ret->http_id;
	return true;
}

bool failover_next_action(struct failover *f, struct mcp_http_action *ret)
{
	if (!queue_empty(&f->aborted)) {
		struct attempt *a = CONTAINER_OF(queue_front(&f->aborted), struct attempt, link);

		*ret =
		    (struct mcp_http_action){.type = MCP_HTTP_ABORT_REQUEST, .http_id = a->http_id};
		attempt_free(a);
		return true;
	}
	if (!mcp_http_next_action(f->http, ret) && !next_session_delete(f, ret))
		return next_probe(f, ret);
	if (ret->type == MCP_HTTP_START_REQUEST) {
		struct node *n = select_node(f);

		attempt_new(&n->attempts, n, ret->http_id, ret->text.len);
		ret->url = n->url;
		ret->headers = authorize(f, ret->headers);
	} else if (ret->type == MCP_HTTP_ABORT_REQUEST) {
		attempt_free(find_attempt(f, ret->http_id));
	}
	return true;
}
