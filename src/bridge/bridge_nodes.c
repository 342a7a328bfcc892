/* Node selection and health probes for the bridge. Requests go to one node for as long as it is
 * available, and then fail over to the next. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "bridge/bridge_operation.h"
#include "mcp/server_url.h"

enum { AWAY_WATCH_MS = 100 }; /* for a down node while requests are pending */

static const char path[] = "/readyz";

bool bridge_knows_url(const char *url)
{
	return url_origin_length(url) > 0;
}

/* Return the /readyz URL for the origin of url, or NULL if out of memory. The caller frees it. */
static char *probe_url(const char *url)
{
	const size_t len = url_origin_length(url);
	char *ret = malloc(len + sizeof path);

	if (ret == NULL)
		return NULL;
	memcpy(ret, url, len);
	memcpy(ret + len, path, sizeof path);
	return ret;
}

enum status nodes_open(struct bridge *b, const struct bridge_config *config)
{
	if (config->n_urls == 0 || config->n_urls > BRIDGE_NODES_MAX)
		return ST_INVALID;
	for (size_t i = 0; i < config->n_urls; i++) {
		struct bridge_node *n = &b->nodes[b->n_nodes++];

		if (!bridge_knows_url(config->urls[i]))
			return ST_INVALID;
		n->readyz = probe_url(config->urls[i]);
		n->url = strdup(config->urls[i]);
		if (n->readyz == NULL || n->url == NULL)
			return ST_NOMEM;
	}
	/* Start at a random node to spread clients across the cluster. */
	b->node = (unsigned)(prng_next(&b->random) % b->n_nodes);
	return ST_OK;
}

void nodes_close(struct bridge *b)
{
	for (size_t i = 0; i < b->n_nodes; i++) {
		free(b->nodes[i].url);
		free(b->nodes[i].readyz);
	}
}

unsigned nodes_choose(struct bridge *b)
{
	const unsigned n = (unsigned)b->n_nodes;

	assert(n > 0);
	for (unsigned i = 0; i < n; i++) {
		const unsigned node = (b->node + i) % n;

		if (!b->nodes[node].away) {
			b->node = node;
			return node;
		}
	}
	/* All nodes appear down. Try them round-robin anyway, since a proxy may be blocking the
	 * probes. */
	b->node = (b->node + 1) % n;
	return b->node;
}

void node_failed(struct bridge *b, unsigned node, const char *why)
{
	struct bridge_node *n = &b->nodes[node];

	if (!n->away && why != NULL)
		bridge_warn(b, "%s: %s", n->url, why);
	n->away = true;
}

static struct operation *find_probe(const struct bridge *b, unsigned node)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &b->operations) {
		struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (op->kind == OPERATION_PROBE && op->node == node)
			return op;
	}
	return NULL;
}

/* Return an operation other than a probe that is in flight to node, or NULL. */
static struct operation *find_held(const struct bridge *b, unsigned node)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &b->operations) {
		struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (op->kind != OPERATION_PROBE && op->node == node && op->exchange != 0)
			return op;
	}
	return NULL;
}

/* Mark a node as available and cancel the backoff of all operations that are waiting to retry. */
static void node_came(struct bridge *b, struct bridge_node *n)
{
	struct queue *pos;
	struct queue *after;

	n->away = false;
	QUEUE_EACH (pos, after, &b->operations) {
		struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (op->exchange == 0 && op->due_ms > b->now_ms)
			op->due_ms = b->now_ms;
	}
}

static bool begins_with(const struct buf *text, const char *word)
{
	return text->len >= strlen(word) && memcmp(text->base, word, strlen(word)) == 0;
}

void node_probed(struct bridge *b, const struct operation *probe)
{
	struct bridge_node *n = &b->nodes[probe->node];
	/* Without a leader no node is ready, but all of them queue requests until one is elected,
	 * so failing over would not help. A server without /readyz also counts as available. */
	const bool serves = probe->code < 500 || begins_with(&probe->answer, "no_leader") ||
	                    begins_with(&probe->answer, "syncing");

	if (!serves)
		node_failed(b, probe->node, "it does not serve now");
	else if (n->away)
		node_came(b, n);
}

void node_lost(struct bridge *b, unsigned node, const char *why)
{
	struct operation *op;

	node_failed(b, node, why);
	while ((op = find_held(b, node)) != NULL) {
		operation_drop(b, op);
		op->begun = true;
		operation_broke(b, op);
	}
}

/* Return how long a node may be idle before it is considered unreachable. The timeout grows with
 * the bytes in flight: a large message takes time to transfer and process, and would otherwise time
 * out on every node in succession. */
static int64_t patience_ms(const struct bridge *b, unsigned node)
{
	int64_t ms = BRIDGE_PROBE_MS;
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &b->operations) {
		const struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (op->node == node && op->exchange != 0)
			ms += (int64_t)(op->text.len / BRIDGE_PATIENCE_BYTES);
	}
	return ms;
}

/* Return the time when the probe was sent or the node last sent data, whichever is later. */
static int64_t silent_since_ms(const struct bridge_node *n, const struct operation *probe)
{
	return n->heard_ms > probe->asked_ms ? n->heard_ms : probe->asked_ms;
}

void nodes_watch(struct bridge *b)
{
	const bool busy = operation_awaited(b) != NULL;

	for (unsigned i = 0; i < b->n_nodes; i++) {
		struct bridge_node *n = &b->nodes[i];
		struct operation *probe = find_probe(b, i);
		const int64_t period_ms = !busy     ? BRIDGE_IDLE_MS
		                          : n->away ? AWAY_WATCH_MS
		                                    : BRIDGE_WATCH_MS;

		if (probe != NULL && probe->exchange != 0 &&
		    b->now_ms - silent_since_ms(n, probe) >= patience_ms(b, i)) {
			operation_free(b, probe);
			node_lost(b, i, "no answer");
		} else if (probe == NULL && (n->away || find_held(b, i) != NULL) &&
		           b->now_ms - n->probed_ms >= period_ms) {
			n->probed_ms = b->now_ms;
			operation_new(b, OPERATION_PROBE, NULL, 0)->node = i;
		}
	}
}
