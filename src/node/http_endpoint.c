#include "node/http_endpoint.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "api/erlang_registry.h"
#include "base/json_text.h"
#include "dashboard/dashboard.h"
#include "frontend/probes.h"
#include "gateway/gateway.h"
#include "net/socket.h"
#include "node/explain.h"
#include "node/health.h"
#include "node/host_stats.h"
#include "node/live_json.h"
#include "node/loading.h"
#include "node/node_internal.h"
#include "node/node_metrics.h"
#include "node/operator_tools.h"
#include "node/routes.h"
#include "node/status_json.h"
#include "node/upstream_watch.h"
#include "provider/skills.h"
#include "replica/core_consistency.h"
#include "upstream/upstream.h"

static const char *leader_of(const struct raft_view *raft)
{
	for (size_t i = 0; raft->leader_id != 0 && i < raft->n_members; i++) {
		if (raft->members[i].id == raft->leader_id)
			return raft->members[i].name;
	}
	return NULL;
}

static struct health_view node_health(struct node *n)
{
	struct audit_totals audit;

	core_status(n->core, &n->seen.cluster, &n->seen.raft);
	core_audit_totals(n->core, &audit);
	return (struct health_view){
	    .node = n->config->node_name,
	    .starting = !n->running && !n->stopping_now,
	    .stopping = n->stopping_now,
	    .may_serve = core_may_serve(n->core),
	    .agreed = core_agreed(n->core),
	    .damaged = audit.damaged,
	    .data_gone = n->data.gone,
	    .disk_hangs = n->data.hangs,
	    .disk_full = core_disk_space(n->core) == CORE_DISK_FULL,
	    .http_full = n->http_watch.full,
	    .alarms = (unsigned)n->n_alarms,
	    .leader = leader_of(&n->seen.raft),
	    .uptime_ms = (node_now_us(NULL) - n->started_us) / 1000,
	    .cluster = &n->seen.cluster,
	};
}

/* Append the health report (JSON) or readiness line (text) to ret. Returns HTTP status 200 if the
 * node is ready, or 503. */
static uint64_t tell_health(const struct health_view *v, uint32_t page, struct buf *ret)
{
	const struct health h = health_of(v);

	if (page == PROBE_HEALTH)
		health_json(v, &h, ret);
	else
		buf_printf(ret, "%sready: %s: %s\n", h.ready ? "" : "not ", h.reason, h.message);
	return h.ready ? 200 : 503;
}

static enum exposition_format format_of(uint32_t page)
{
	return page == PROBE_OPENMETRICS ? FORMAT_OPENMETRICS : FORMAT_PROMETHEUS;
}

/* Log a message about an upstream. Called directly while the configuration is loaded, and through
 * the frontend afterward. */
static void log_server(void *arg, enum servers_weight weight, const char *text)
{
	static const enum log_level levels[] = {[SERVERS_INFO] = LOG_INFO,
	                                        [SERVERS_NOTICE] = LOG_NOTICE,
	                                        [SERVERS_WARNING] = LOG_WARNING};
	const struct node *n = arg;

	log_line(n->log, levels[weight], "MCP server %s", text);
}

/* Replace the cached upstream statistics with the latest ones from the HTTP thread. */
static void take_figures(struct node *n, const uint8_t *bytes, size_t len)
{
	struct upstream_figures *copy = malloc(len);

	if (copy == NULL && len > 0)
		return;
	if (len > 0)
		memcpy(copy, bytes, len);
	free(n->upstreams);
	n->upstreams = copy;
	n->n_upstreams = len / sizeof *copy;
	upstream_watch(n);
}

/* Append a dashboard update to ret. bytes holds the sequence number (uint64_t) of the first flight
 * recorder event to include. Returns the next sequence number. */
static uint64_t tell_live(struct node *n, uint32_t page, const uint8_t *bytes, size_t len,
                          struct buf *ret)
{
	struct health_view v;
	uint64_t from;

	assert(len == sizeof from);
	memcpy(&from, bytes, len);
	if (page == PROBE_NEWS && recorder_recent(n->recorder, UINT64_MAX, ret) <= from)
		return from;
	v = node_health(n);
	return node_live_json(n, &v, from, ret);
}

static uint64_t on_page(void *arg, uint32_t page, const uint8_t *bytes, size_t len, struct buf *ret)
{
	struct node *n = arg;
	struct health_view v;

	if (page == FRONTEND_PAGE_LOG) {
		log_server(n, (enum servers_weight)(bytes[0] - '0'), (const char *)bytes + 1);
		return 200;
	}
	if (page == FRONTEND_PAGE_UPSTREAMS) {
		take_figures(n, bytes, len);
		return 200;
	}
	if (page == PROBE_LIVE || page == PROBE_NEWS)
		return tell_live(n, page, bytes, len, ret);
	if (len == sizeof n->served)
		memcpy(&n->served, bytes, len);
	memcpy(n->metrics.http, n->served.codes, sizeof n->metrics.http);
	switch (page) {
	case PROBE_READYZ:
	case PROBE_HEALTH:
		v = node_health(n);
		return tell_health(&v, page, ret);
	case PROBE_METRICS:
	case PROBE_OPENMETRICS:
		node_metrics_text(n, format_of(page), NULL, ret);
		return 200;
	case PROBE_STATUS:
		node_status_json(n, ret);
		return 200;
	case PROBE_EXPLAIN:
		node_explain_json(n, ret);
		return 200;
	case PROBE_BEAMS:
		offers_json(state_store(n->state), ret);
		return 200;
	default:
		return 200; /* the request only delivered counters */
	}
}

/* Append a not-ready response for a stalled node loop and return 503. Runs on the HTTP thread, so
 * it must not access mutable node state. */
static uint64_t tell_still(const struct node *n, uint32_t page, int64_t still_us, struct buf *ret)
{
	static const char remedy[] =
	    "look at the host (`erlmcp-admin doctor`); a supervisor restarts a hung node by /livez";
	char message[128];

	(void)snprintf(message, sizeof message, "this node%s for %" PRId64 " ms: it answers nobody",
	               host_waits_for_disk() ? " has waited for its disk"
	                                     : "'s loop has stood still",
	               still_us / 1000);
	if (page == PROBE_HEALTH)
		json_line(ret, json_pack("{s:b, s:b, s:s, s:s, s:s, s:s}", "live", true, "ready",
		                         false, "reason", "standing_still", "message", message,
		                         "remedy", remedy, "node", n->config->node_name));
	else
		buf_printf(ret, "not ready: standing_still: %s\n", message);
	return 503;
}

static uint64_t on_page_alone(void *arg, uint32_t page, int64_t still_us, struct buf *ret)
{
	const struct node *n = arg;
	struct cluster_status cluster;
	struct health_view v;

	if (still_us > 0)
		return tell_still(n, page, still_us, ret);
	if (page == PROBE_METRICS || page == PROBE_OPENMETRICS) {
		loading_metrics(n, format_of(page), ret);
		return 200;
	}
	v = loading_health(n, &cluster);
	return tell_health(&v, page, ret);
}

/* Load the configured skills and, if the admin tools are enabled, the runbooks. */
static enum status open_skills(struct node *n, char why[SKILLS_WHY_MAX])
{
	const struct node_config *c = n->config;
	enum status st = ST_OK;

	if (c->mcp_skills[0] != '\0')
		st = skills_open(c->mcp_skills, n->catalog, &n->skills, why);
	if (st != ST_OK || !c->mcp_operator || c->runbooks[0] == '\0')
		return st;
	st = skills_open(c->runbooks, n->catalog, &n->runbooks, why);
	if (st != ST_NOT_FOUND)
		return st;
	log_line(n->log, LOG_WARNING, "MCP clients find no runbooks: %s", why);
	return ST_OK;
}

/* Load the upstream definitions from the servers file, if one is configured. */
static enum status open_servers(struct node *n, char why[SERVERS_WHY_MAX])
{
	const struct servers_ops ops = {.arg = n, .log = log_server};
	const struct servers_options options = {.local = n->config->local,
	                                        .default_state = n->config->default_state};

	return n->config->mcp_config[0] == '\0'
	           ? ST_OK
	           : servers_open(n->config->mcp_config, &options, &ops, &n->servers, why);
}

/* Build the catalog and create the MCP gateway. Logs the error and returns false on failure. */
static bool open_mcp(struct node *n)
{
	char why[PROGRAMS_WHY_MAX] = "out of memory";
	enum status st = catalog_new(&n->catalog);

	if (st == ST_OK)
		st = programs_new(&n->programs);
	if (st == ST_OK && n->config->mcp_file[0] != '\0')
		st = programs_read(n->programs, n->config->mcp_file, n->catalog, why);
	if (st == ST_OK)
		st = operator_tools_add(n, why);
	if (st == ST_OK)
		st = open_skills(n, why);
	if (st == ST_OK)
		st = open_servers(n, why);
	if (st == ST_OK)
		st = mcp_new(
		    &(struct mcp_config){
		        .catalog = n->catalog,
		        .programs = n->programs,
		        .servers = n->servers,
		        .operators = n->config->mcp_operator,
		        .open = n->config->mcp_open,
		        .token = n->config->mcp_token,
		        .hosts = n->config->mcp_hosts,
		        .secret = n->config->cookie,
		        .node = n->config->node_name,
		        .epmd_port = (uint16_t)n->config->epmd_port,
		        .session_ttl_ms = (uint64_t)n->config->mcp_session_ms,
		    },
		    &n->mcp);
	if (st == ST_OK)
		n->own_offers = catalog_names(n->catalog, true);
	if (st != ST_OK)
		log_line(n->log, LOG_ERROR, "What MCP clients shall find cannot be read: %s", why);
	return st == ST_OK;
}

void node_close_mcp(struct node *n)
{
	live_free(n->dashboard);
	mcp_free(n->mcp);
	catalog_free(n->catalog);
	programs_free(n->programs);
	servers_free(n->servers);
	free(n->upstreams);
	skills_free(n->skills);
	skills_free(n->runbooks);
	json_decref(n->own_offers);
}

bool node_open_http(struct node *n)
{
	const struct frontend_ops ops = {.arg = n,
	                                 .page = on_page,
	                                 .page_alone = on_page_alone,
	                                 .now_us = node_now_us,
	                                 .wall_ms = node_wall_ms,
	                                 .random = node_random};
	struct frontend_config config = {
	    .http = {.interface = n->config->http_interface,
	             .port = (uint16_t)n->config->http_port,
	             .connections = n->config->http_connections,
	             .alone = true},
	    .owner = core_origin(n->core),
	    .secret = node_random(NULL),
	    .hung_us = n->config->hung_after_ms * 1000,
	};
	enum status st;

	if (config.http.port == 0)
		return true;
	if (!open_mcp(n))
		return false;
	n->dashboard = live_new();
	if (n->dashboard == NULL) {
		log_line(n->log, LOG_ERROR, "Cannot create the status page: out of memory");
		return false;
	}
	config.routes = node_routes;
	config.services[0] = (struct frontend_service){&live_service, n->dashboard};
	config.services[1] = (struct frontend_service){&mcp_service, n->mcp};
	st = frontend_open(loop_uv(n->loop), &config, &ops, n->state, &n->frontend);
	if (st != ST_OK)
		log_line(
		    n->log, LOG_WARNING,
		    "HTTP (metrics, health) cannot listen on %s, port %u: %s. The node goes on "
		    "without it; choose another http_port or http_interface, or port 0 for none",
		    n->config->http_interface[0] == '\0' ? "all addresses"
		                                         : n->config->http_interface,
		    n->config->http_port, net_socket_listen_error(st));
	return true;
}
