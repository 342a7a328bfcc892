/* Node selection and health probes for the bridge. Requests go to one node for as long as it is
 * available, and then fail over to the next. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "bridge/bridge_operation.h"
#include "mcp/server_url.h"

enum { DOWN_PROBE_INTERVAL_MS = 100 }; /* for a down node while requests are pending */

static const char readyz_path[] = "/readyz";

bool bridge_url_is_valid(const char *url)
{
	return url_origin_length(url) > 0;
}

/* Return the /readyz URL for the origin of url, or NULL if out of memory. The caller frees it. */
static char *probe_url(const char *url)
{
	const size_t len = url_origin_length(url);
	char *ret = malloc(len + sizeof readyz_path);

	if (ret == NULL)
		return NULL;
	memcpy(ret, url, len);
	memcpy(ret + len, readyz_path, sizeof readyz_path);
	return ret;
}

enum status bridge_nodes_init(struct bridge *b, const struct bridge_config *config)
{
	if (config->n_urls == 0 || config->n_urls > BRIDGE_NODES_MAX)
		return ST_INVALID;
	for (size_t i = 0; i < config->n_urls; i++) {
		struct bridge_node *n = &b->nodes[b->n_nodes++];

		if (!bridge_url_is_valid(config->urls[i]))
			return ST_INVALID;
		n->readyz_url = probe_url(config->urls[i]);
		n->url = strdup(config->urls[i]);
		if (n->readyz_url == NULL || n->url == NULL)
			return ST_NOMEM;
	}
	/* Start at a random node to spread clients across the cluster. */
	b->current_node = (unsigned)(prng_next(&b->random) % b->n_nodes);
	return ST_OK;
}

void bridge_nodes_close(struct bridge *b)
{
	for (size_t i = 0; i < b->n_nodes; i++) {
		free(b->nodes[i].url);
		free(b->nodes[i].readyz_url);
	}
}

unsigned bridge_select_node(struct bridge *b)
{
	const unsigned n = (unsigned)b->n_nodes;

	assert(n > 0);
	for (unsigned i = 0; i < n; i++) {
		const unsigned node = (b->current_node + i) % n;

		if (!b->nodes[node].down) {
			b->current_node = node;
			return node;
		}
	}
	/* All nodes appear down. Try them round-robin anyway, since a proxy may be blocking the
	 * probes. */
	b->current_node = (b->current_node + 1) % n;
	return b->current_node;
}

void bridge_mark_node_down(struct bridge *b, unsigned node, const char *reason)
{
	struct bridge_node *n = &b->nodes[node];

	if (!n->down && reason != NULL)
		bridge_warn(b, "%s: %s", n->url, reason);
	n->down = true;
}

static struct operation *find_probe(const struct bridge *b, unsigned node)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &b->operations) {
		struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (op->kind == OPERATION_PROBE && op->node == node)
			return op;
	}
	return NULL;
}

/* Return an operation other than a probe that is in flight to node, or NULL. */
static struct operation *find_in_flight(const struct bridge *b, unsigned node)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &b->operations) {
		struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (op->kind != OPERATION_PROBE && op->node == node && op->http_id != 0)
			return op;
	}
	return NULL;
}

/* Mark a node as available and cancel the backoff of all operations that are waiting to retry. */
static void mark_node_up(struct bridge *b, struct bridge_node *n)
{
	struct queue *pos;
	struct queue *next;

	n->down = false;
	QUEUE_EACH (pos, next, &b->operations) {
		struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (op->http_id == 0 && op->due_ms > b->now_ms)
			op->due_ms = b->now_ms;
	}
}

static bool has_prefix(const struct buf *text, const char *prefix)
{
	return text->len >= strlen(prefix) && memcmp(text->base, prefix, strlen(prefix)) == 0;
}

void bridge_handle_probe(struct bridge *b, const struct operation *probe)
{
	struct bridge_node *n = &b->nodes[probe->node];
	/* Without a leader no node is ready, but all of them queue requests until one is elected,
	 * so failing over would not help. A server without /readyz also counts as available. */
	const bool available = probe->http_status < 500 ||
	                       has_prefix(&probe->response, "no_leader") ||
	                       has_prefix(&probe->response, "syncing");

	if (!available)
		bridge_mark_node_down(b, probe->node, "node is not ready");
	else if (n->down)
		mark_node_up(b, n);
}

void bridge_fail_over(struct bridge *b, unsigned node, const char *reason)
{
	struct operation *op;

	bridge_mark_node_down(b, node, reason);
	while ((op = find_in_flight(b, node)) != NULL) {
		operation_abort_http(b, op);
		op->maybe_started = true;
		operation_retry(b, op);
	}
}

/* Return how long a node may be idle before it is considered unreachable. The timeout grows with
 * the bytes in flight: a large message takes time to transfer and process, and would otherwise time
 * out on every node in succession. */
static int64_t probe_timeout_ms(const struct bridge *b, unsigned node)
{
	int64_t ms = BRIDGE_PROBE_TIMEOUT_MS;
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &b->operations) {
		const struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (op->node == node && op->http_id != 0)
			ms += (int64_t)(op->text.len / BRIDGE_PROBE_BYTES_PER_MS);
	}
	return ms;
}

/* Return the time when the probe was sent or the node last sent data, whichever is later. */
static int64_t idle_since_ms(const struct bridge_node *n, const struct operation *probe)
{
	return n->last_recv_ms > probe->sent_ms ? n->last_recv_ms : probe->sent_ms;
}

void bridge_probe_nodes(struct bridge *b)
{
	const bool busy = operation_first_awaited(b) != NULL;

	for (unsigned i = 0; i < b->n_nodes; i++) {
		struct bridge_node *n = &b->nodes[i];
		struct operation *probe = find_probe(b, i);
		const int64_t period_ms = !busy     ? BRIDGE_IDLE_PROBE_INTERVAL_MS
		                          : n->down ? DOWN_PROBE_INTERVAL_MS
		                                    : BRIDGE_PROBE_INTERVAL_MS;

		if (probe != NULL && probe->http_id != 0 &&
		    b->now_ms - idle_since_ms(n, probe) >= probe_timeout_ms(b, i)) {
			operation_free(b, probe);
			bridge_fail_over(b, i, "health probe timed out");
		} else if (probe == NULL && (n->down || find_in_flight(b, i) != NULL) &&
		           b->now_ms - n->last_probe_ms >= period_ms) {
			n->last_probe_ms = b->now_ms;
			operation_new(b, OPERATION_PROBE, NULL, 0)->node = i;
		}
	}
}
