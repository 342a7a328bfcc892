#include "node/memory_budgets.h"

#include "replication/store/limits.h"

enum {
	BUDGET_MIN = 32 << 20,
	BUFFERS_DEFAULT_MAX = 1 << 30, /* a larger budget would only be consumed by stalled peers */
};

static uint64_t choose(int64_t configured, uint64_t share, uint64_t default_max)
{
	const uint64_t derived = (share < default_max ? share : default_max) >> 20 << 20;
	const uint64_t bytes = configured > 0 ? (uint64_t)configured : derived;

	return bytes < BUDGET_MIN ? BUDGET_MIN : bytes;
}

/* The shares add up to about a third. The rest is for copies in transit, snapshots, the fixed
 * queues between nodes, and upstream processes. */
struct memory_budgets memory_budgets_derive(const struct node_config *config, uint64_t memory)
{
	return (struct memory_budgets){
	    .http_buffers = choose(config->http_buffer_bytes_max, memory / 16, BUFFERS_DEFAULT_MAX),
	    .requests = choose(config->mcp_request_bytes_max, memory / 16, BUFFERS_DEFAULT_MAX),
	    .upstream_buffers =
	        choose(config->upstream_buffer_bytes_max, memory / 16, BUFFERS_DEFAULT_MAX),
	    .store = choose(config->state_bytes_max, memory / 8, STORE_BYTES_MAX),
	    .raft_log = choose(0, memory / 32, BUFFERS_DEFAULT_MAX),
	};
}
