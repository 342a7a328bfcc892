#include "sim/environment/endpoint.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/rand.h>

#include "auth/vault/keyring.h"
#include "gateway/core/sealing.h"
#include "gateway/frontend/frontend.h"
#include "gateway/frontend/members.h"
#include "gateway/frontend/probes.h"
#include "gateway/gateway.h"
#include "gateway/transport/pipeline.h"
#include "mcp/catalog.h"
#include "sim/environment/budget.h"
#include "sim/environment/homes.h"
#include "sim/environment/loop.h"
#include "sim/environment/system.h"
#include "sim/environment/upstreams.h"
#include "sim/workloads/applier.h"
#include "sim/workloads/key_holder.h"
#include "sim/workloads/tool.h"
#include "upstream/upstream.h"

struct endpoint {
	struct uv_loop_s loop;
	struct catalog *catalog;
	struct upstream_set *upstreams; /* NULL if the plan has none */
	struct gateway *mcp;
	struct frontend *frontend;
};

static void list_members(const struct node *node, struct buf *reply)
{
	struct member_names list = {.cluster_id = core_identity(node->core)->cluster_id};
	struct cluster_status status;
	struct raft_view raft;

	core_status(node->core, &status, &raft);
	for (size_t i = 0; i < status.n_members; i++) {
		const struct member_status *member = &status.members[i];

		if (member->self)
			list.self = list.n;
		if (member->self || member->member)
			memcpy(list.names[list.n++], member->name, sizeof member->name);
	}
	buf_bytes(reply, &list, sizeof list);
}

static void on_node_request(void *arg, struct node_request *request)
{
	struct node *node = arg;

	if (request->type == TO_NODE_MEMBERS && node->world->plan.homes) {
		list_members(node, request->reply);
		return;
	}
	if (request->type == TO_NODE_DRAIN_STATUS) {
		const struct drain_status status = *(const struct drain_status *)request->payload;

		node->drain.finished = status.phase == DRAIN_CLOSED;
		world_trace(
		    node->world, node, "stop", "%llu requests, %llu calls, %llu instances%s",
		    (unsigned long long)status.requests, (unsigned long long)status.calls,
		    (unsigned long long)status.instances, node->drain.finished ? ": drained" : "");
	}
	if (request->type == TO_NODE_LOG)
		world_trace(node->world, node, "note", "%s",
		            ((const struct frontend_log_line *)request->payload)->text);
	buf_printf(request->reply, "%s is %s\n", node->name,
	           cluster_state_name(core_state(node->core)));
	request->code = 200;
}

static uint64_t on_status_query_stalled(void *arg, enum node_request_type page, int64_t stall_us,
                                        struct buf *ret)
{
	const struct node *node = arg;

	(void)page;
	buf_printf(ret, "%s has been stalled for %lld us\n", node->name, (long long)stall_us);
	return 503;
}

/* Replaces OpenSSL's, so that sealed messages, and with them the state, depend only on the seed. */
int RAND_bytes(unsigned char *buf, int num)
{
	memset(buf, 0, (size_t)num);
	return 1;
}

static struct sealing_keys sealing_keys(void)
{
	static const struct keyring keyring = {.keys = {{.id = "sim-key1"}}, .n_keys = 1};

	return (struct sealing_keys){.required = true, .usable = true, .keyring = &keyring};
}

/* The users of workloads/denied_user.h often exceed these. */
static struct quota_config principal_limits(const struct plan *plan)
{
	if (!plan->denials)
		return (struct quota_config){0};
	return (struct quota_config){.rate = 4, .burst = 4, .calls = 2, .connections = 3};
}

static const struct frontend_handler handlers[FRONTEND_REQUEST_TYPES] = {
    [TO_FRONTEND_DRAIN] = {drain_on_request, sizeof(struct drain_request)},
};

void endpoint_open(struct node *node)
{
	static const struct route routes[] = {MCP_ROUTES, PROBE_ROUTES, {.path = NULL}};
	const struct core_ops core = system_core_ops(node);
	const struct frontend_ops ops = {.arg = node,
	                                 .on_request = on_node_request,
	                                 .render_fallback_page = on_status_query_stalled,
	                                 .now_us = core.now_us,
	                                 .wall_ms = core.wall_ms,
	                                 .random = core.random};
	struct frontend_config config = {.tables = &node->tables,
	                                 .handlers = handlers,
	                                 .owner = core_origin(node->core),
	                                 .secret = prng_next(&node->random)};
	const bool authenticates = plan_has_credentials(&node->world->plan);
	const bool has_key = node->world->plan.seed % 8 == 6;
	struct endpoint *e = calloc(1, sizeof *e);
	enum status st;

	assert(e != NULL);
	loop_init(&e->loop, node);
	node->http_loop = &e->loop;
	e->upstreams = sim_upstreams_open(node);
	e->catalog = catalog_new();
	tools_register(node, e->catalog);
	st = appliers_register_tool(e->catalog);
	e->mcp = gateway_new(&(struct gateway_config){
	    .catalog = e->catalog,
	    .upstreams = e->upstreams,
	    .servers_file = e->upstreams == NULL ? NULL : "/servers.json",
	    .request_timeout_ms = node->config.request_timeout_us / 1000,
	    .partition_grace_ms = TOOL_PARTITION_GRACE_MS,
	    .replay_bytes_max = (size_t)sim_budget_replay_bytes(&node->world->plan),
	    .quotas = principal_limits(&node->world->plan),
	    .api_keys = authenticates,
	    .token = authenticates ? SIM_SHARED_TOKEN : "",
	    .data_dir = node->world->plan.revisions ? "" : NULL,
	    .copy_period_ms = SIM_COPY_PERIOD_MS,
	    .allowed_hosts = "",
	    .sealing_keys = has_key ? sealing_keys : NULL,
	    .secret = "of all nodes"});
	config.routes = routes;
	config.services[0] = (struct frontend_service){&gateway_service, e->mcp};
	if (st == ST_OK)
		st = frontend_open(&e->loop, &config, &ops, node->clients, &e->frontend);
	assert(st == ST_OK);
	(void)st;
}

static struct endpoint *endpoint_of(const struct node *node)
{
	return node->http_loop == NULL ? NULL
	                               : CONTAINER_OF(node->http_loop, struct endpoint, loop);
}

struct gateway *endpoint_gateway(const struct node *node)
{
	return node->http_loop == NULL ? NULL : endpoint_of(node)->mcp;
}

void endpoint_on_replica_iteration(struct node *node, int64_t due_us)
{
	const struct endpoint *e = endpoint_of(node);
	enum status reason;

	if (e == NULL)
		return;
	frontend_set_rejecting(e->frontend, core_rejects_requests(node->core, &reason));
	frontend_replica_tick(e->frontend, due_us);
}

void endpoint_drain(struct node *node, int64_t timeout_us)
{
	const struct endpoint *e = endpoint_of(node);

	/* A simulated drain is so short that it would hold new calls throughout. Every other node
	 * therefore begins as if its deadline were still distant. */
	if (node->index % 2 == 1)
		timeout_us += DRAIN_SHORT_WAIT_US - 4000000;
	if (e != NULL)
		frontend_drain(e->frontend,
		               (struct drain_request){
		                   .phase = node->drain.phase,
		                   .deadline_us = system_core_ops(node).now_us(node) + timeout_us,
		                   .may_pace = true});
}

void endpoint_close(struct node *node)
{
	struct endpoint *e = endpoint_of(node);

	if (e == NULL)
		return;
	frontend_close(e->frontend);
	frontend_free(e->frontend);
	gateway_free(e->mcp);
	upstream_set_free(e->upstreams);
	tools_check_released(node);
	catalog_free(e->catalog);
	node->http_loop = NULL;
	free(e);
}
