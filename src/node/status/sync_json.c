#include "node/status/sync_json.h"

#include <inttypes.h>
#include <stdio.h>

#include "lib/base/json_text.h"
#include "replication/replica/core_consistency.h"

static json_t *uint_json(uint64_t v)
{
	return json_integer((json_int_t)v);
}

static json_t *node_json(const struct sync_report *r, const struct sync_node *node)
{
	struct sync_summary x;
	char digest[24];

	sync_summarize(r, node, &x);
	(void)snprintf(digest, sizeof digest, "%016" PRIx64, node->progress.digest);
	return json_pack(
	    "{s:s, s:b, s:s, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:f, s:o, s:o, s:s, s:o, s:s}",
	    "node", node->name, "self", node->self, "state", x.state, "index",
	    uint_json(node->progress.applied), "lag_entries",
	    x.known ? uint_json(x.lag) : json_null(), "lag_bytes",
	    x.known ? uint_json(x.lag_bytes) : json_null(), "lag_s",
	    x.known ? json_real(x.lag_s) : json_null(), "bytes_all",
	    uint_json(node->progress.bytes_total), "bytes_done",
	    uint_json(node->progress.bytes_done), "percent",
	    x.known ? json_real(x.percent) : json_null(), "rate", x.rate, "left_s",
	    x.eta_s < 0 ? json_null() : json_real(x.eta_s), "transfers",
	    uint_json(node->progress.snapshots_fetched), "last_result", x.result, "verified_index",
	    uint_json(node->progress.verified_index), "verified_digest", digest);
}

void sync_json(const struct sync_report *r, struct buf *b)
{
	json_t *nodes = json_array();
	json_t *root = json_pack("{s:o, s:b, s:f, s:o}", "committed", uint_json(r->commit),
	                         "confirmed", r->unconfirmed_us == 0, "unconfirmed_ms",
	                         (double)r->unconfirmed_us / 1000.0, "nodes", nodes);

	for (size_t i = 0; i < r->n; i++)
		(void)json_array_append_new(nodes, node_json(r, &r->nodes[i]));
	json_write_line(b, root);
}
