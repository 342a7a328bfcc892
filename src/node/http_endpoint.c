#include "node/http_endpoint.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/frontend/probes.h"
#include "gateway/revision/agreement.h"
#include "gateway/revision/files.h"
#include "lib/base/json_text.h"
#include "lib/net/socket.h"
#include "lib/os/host_limits.h"
#include "node/api/erlang_registry.h"
#include "node/health/health.h"
#include "node/health/health_inputs.h"
#include "node/loading.h"
#include "node/memory_budgets.h"
#include "node/metrics/host_stats.h"
#include "node/metrics/node_metrics.h"
#include "node/node_internal.h"
#include "node/sandbox_cluster.h"
#include "node/sandbox_options.h"
#include "node/status/explain.h"
#include "node/status/live_json.h"
#include "node/status/service_view.h"
#include "node/status/status_json.h"
#include "node/watch/upstream_watch.h"
#include "upstream/upstream.h"

static struct health_inputs collect_health_inputs(struct node *n)
{
	core_status(n->core, &n->sample.cluster, &n->sample.raft);
	return node_health_inputs(n, &n->sample.cluster, &n->sample.raft);
}

/* Append the health report (JSON) or readiness line (text) to ret. Returns HTTP status 200 if the
 * node is ready, or 503. The readiness of a draining node is 404, which tells HAProxy to send no
 * new requests but to leave the running ones alone (`http-check disable-on-404`). */
static uint64_t render_health(const struct health_inputs *v, uint32_t page, struct buf *ret)
{
	struct health h = health_evaluate(v);

	/* These pages need no credential, and the obstacle can quote an upstream's stderr. */
	if (h.message == v->upstream_obstacle)
		h.message =
		    "this node cannot yet serve what its peers serve; see `erlmcp-admin status`";
	if (page == PROBE_HEALTH)
		health_json(v, &h, ret);
	else
		buf_printf(ret, "%sready: %s: %s\n", h.ready ? "" : "not ", h.reason, h.message);
	if (v->draining && page == PROBE_READYZ)
		return 404;
	return h.ready ? 200 : 503;
}

static enum exposition_format metrics_format_for_page(uint32_t page)
{
	return page == PROBE_OPENMETRICS ? FORMAT_OPENMETRICS : FORMAT_PROMETHEUS;
}

static enum log_level to_log_level(enum upstream_log_level level)
{
	static const enum log_level levels[] = {[UPSTREAM_LOG_INFO] = LOG_INFO,
	                                        [UPSTREAM_LOG_NOTICE] = LOG_NOTICE,
	                                        [UPSTREAM_LOG_WARNING] = LOG_WARNING};

	return levels[level];
}

/* Log a message about an upstream during startup. The gateway logs later ones. */
static void log_upstream_message(void *arg, enum upstream_log_level level, const char *text)
{
	const struct node *n = arg;

	log_line(n->log, to_log_level(level), "MCP server %s", text);
}

/* Replace the cached upstream statistics with the latest ones from the HTTP thread. */
static void update_upstream_stats(struct node *n, const uint8_t *bytes, size_t len)
{
	struct upstream_stats *copy = malloc(len);

	if (copy == NULL && len > 0)
		return;
	if (len > 0)
		memcpy(copy, bytes, len);
	free(n->upstream_stats);
	n->upstream_stats = copy;
	n->n_upstreams = len / sizeof *copy;
	n->rollout.has_stats = !n->upstream_config.unloaded;
	n->rollout.checked_us = 0;
	upstream_watch_update(n);
}

/* Append a dashboard update to ret. bytes holds the sequence number (uint64_t) of the first flight
 * recorder event to include. Returns the next sequence number. */
static uint64_t render_dashboard_update(struct node *n, uint32_t page, const uint8_t *bytes,
                                        size_t len, struct buf *ret)
{
	struct health_inputs v;
	uint64_t from;

	assert(len == sizeof from);
	memcpy(&from, bytes, len);
	if (page == PROBE_DASHBOARD_UPDATE &&
	    recorder_read_recent(n->recorder, UINT64_MAX, ret) <= from)
		return from;
	v = collect_health_inputs(n);
	return node_dashboard_json(n, &v, from, ret);
}

static void on_frontend_alarm(struct node *n, const uint8_t *bytes, size_t len)
{
	struct frontend_alarm message;

	assert(len == sizeof message);
	memcpy(&message, bytes, len);
	node_set_alarm(n, message.alarm, message.detail[0] == '\0' ? NULL : message.detail);
}

static void on_drain_status(struct node *n, const uint8_t *bytes, size_t len)
{
	struct drain_status status;

	assert(len == sizeof status);
	memcpy(&status, bytes, len);
	node_on_drain_status(n, &status);
}

static void list_members(struct node *n, struct buf *ret)
{
	struct member_names list = {.cluster_id = core_identity(n->core)->cluster_id};

	core_status(n->core, &n->sample.cluster, &n->sample.raft);
	for (size_t i = 0; i < n->sample.cluster.n_members; i++) {
		const struct member_status *m = &n->sample.cluster.members[i];

		if (m->self)
			list.self = list.n;
		if (m->self || m->member)
			memcpy(list.names[list.n++], m->name, sizeof m->name);
	}
	buf_bytes(ret, &list, sizeof list);
}

/* Returns false if the page is not about the configuration. */
static bool on_config_page(struct node *n, uint32_t page, struct bytes_view bytes, struct buf *ret)
{
	if (page == FRONTEND_PAGE_TOOL_SETS) {
		json_decref(n->tool_sets);
		n->tool_sets = json_parse(bytes);
	} else if (page == FRONTEND_PAGE_UPSTREAM_CONFIG) {
		memcpy(&n->upstream_config, bytes.at, sizeof n->upstream_config);
	} else if (page == FRONTEND_PAGE_PREREQUISITES) {
		assert(bytes.len == sizeof n->rollout.prerequisites);
		memcpy(&n->rollout.prerequisites, bytes.at, bytes.len);
		n->rollout.has_stats = false; /* they may be those of another revision */
	} else if (page == FRONTEND_PAGE_FILES) {
		memcpy(n->files_status, bytes.at, sizeof n->files_status);
	} else if (page == FRONTEND_PAGE_MEMBERS) {
		list_members(n, ret);
	} else {
		return false;
	}
	return true;
}

static uint64_t on_status_query(void *arg, uint32_t page, const uint8_t *bytes, size_t len,
                                struct buf *ret)
{
	struct node *n = arg;
	struct health_inputs v;

	if (features_notify(page, (struct bytes_view){bytes, len}))
		return 200;
	if (on_config_page(n, page, (struct bytes_view){bytes, len}, ret))
		return 200;
	if (page == FRONTEND_PAGE_LOG) {
		log_line(n->log, to_log_level((enum upstream_log_level)(bytes[0] - '0')), "%s",
		         (const char *)bytes + 1);
		return 200;
	}
	if (page == FRONTEND_PAGE_REQUEST_LOG) {
		log_line(n->log, LOG_DEBUG, "%s", (const char *)bytes);
		return 200;
	}
	if (page == FRONTEND_PAGE_ALARM) {
		on_frontend_alarm(n, bytes, len);
		return 200;
	}
	if (page == FRONTEND_PAGE_UPSTREAMS) {
		update_upstream_stats(n, bytes, len);
		return 200;
	}
	if (page == FRONTEND_PAGE_DRAIN) {
		on_drain_status(n, bytes, len);
		return 200;
	}
	if (page == PROBE_DASHBOARD || page == PROBE_DASHBOARD_UPDATE)
		return render_dashboard_update(n, page, bytes, len, ret);
	if (len == sizeof n->http_stats)
		memcpy(&n->http_stats, bytes, len);
	memcpy(n->metrics.http, n->http_stats.status_codes, sizeof n->metrics.http);
	if (page == PROBE_READYZ)
		n->drain.polled_until_us = node_now_us(NULL) + DRAIN_NOTICE_US;
	switch (page) {
	case PROBE_READYZ:
	case PROBE_HEALTH:
		v = collect_health_inputs(n);
		return render_health(&v, page, ret);
	case PROBE_METRICS:
	case PROBE_OPENMETRICS:
		node_metrics_render(n, metrics_format_for_page(page), NULL, ret);
		return 200;
	case PROBE_STATUS:
		node_status_json(n, ret);
		return 200;
	case PROBE_EXPLAIN:
		node_explain_json(n, ret);
		return 200;
	case PROBE_ERLANG_REGISTRY:
		erlang_registry_to_json(state_store(n->state), ret);
		return 200;
	default:
		return 200; /* the request only delivered counters */
	}
}

/* Append a not-ready response for a stalled node loop and return 503. Runs on the HTTP thread, so
 * it must not access mutable node state. */
static uint64_t render_stalled_health(const struct node *n, uint32_t page, int64_t stall_us,
                                      struct buf *ret)
{
	static const char remedy[] = "check the host (`erlmcp-admin doctor`); a supervisor can use "
	                             "/livez to restart a hung node";
	char message[128];

	(void)snprintf(message, sizeof message,
	               "this node%s for %" PRId64 " ms and is not serving requests",
	               host_stats_in_disk_wait() ? " has been blocked on disk I/O"
	                                         : "'s event loop has been stalled",
	               stall_us / 1000);
	if (page == PROBE_HEALTH)
		json_write_line(ret,
		                json_pack("{s:b, s:b, s:s, s:s, s:s, s:s}", "live", true, "ready",
		                          false, "reason", "standing_still", "message", message,
		                          "remedy", remedy, "node", n->config->node_name));
	else
		buf_printf(ret, "not ready: standing_still: %s\n", message);
	return 503;
}

static uint64_t on_status_fallback(void *arg, uint32_t page, int64_t stall_us, struct buf *ret)
{
	const struct node *n = arg;
	struct cluster_status cluster;
	struct health_inputs v;

	if (stall_us > 0)
		return render_stalled_health(n, page, stall_us, ret);
	if (page == PROBE_METRICS || page == PROBE_OPENMETRICS) {
		loading_metrics(n, metrics_format_for_page(page), ret);
		return 200;
	}
	v = loading_health(n, &cluster);
	return render_health(&v, page, ret);
}

/* Load the upstream definitions from the servers file. Without one, a revision can add some. */
static enum status open_upstreams(struct node *n, char error[UPSTREAM_REASON_MAX])
{
	const struct upstream_set_ops ops = {.arg = n, .log = log_upstream_message};
	const struct node_config *c = n->config;
	struct upstream_set_options options = {
	    .local = c->local,
	    .temporary = c->local && c->quorum_size == 1,
	    .optional = c->upstreams_optional,
	    .default_state = c->default_state,
	    .idle_timeout_ms = c->upstream_idle_timeout_ms,
	    .log_lines_max = c->upstream_log_lines_max,
	    .limits = {.processes = c->upstream_processes_max,
	               .principal_processes = c->upstream_principal_processes_max,
	               .starts = c->upstream_starts_max,
	               .memory = (uint64_t)c->upstream_memory_max}};
	enum status st = ST_NOMEM;
	bool ready;

	if (c->mcp_servers_file[0] == '\0' && c->local)
		return ST_OK;
	if (c->upstream_sandbox == UPSTREAM_SANDBOX_OFF)
		log_line(n->log, LOG_WARNING,
		         "upstream_sandbox is off: stdio upstreams have full access to this node");
	ready = sandbox_options_init(c, &options.sandbox);
	options.sandbox.cluster_fd = sandbox_cluster_open(n);
	if (ready && options.sandbox.cluster_fd > 0)
		st =
		    upstream_set_open(c->mcp_servers_file, &options, &ops, &n->upstream_set, error);
	/* The cluster needs a member's vote. No earlier copy of the file is used instead, because
	 * it may grant what the operator was about to withdraw. */
	if (st == ST_INVALID && !c->local && (n->progress.cluster_id != 0 || n->lost_disk))
		st = upstream_set_open_unloaded(c->mcp_servers_file, &options, &ops, error,
		                                &n->upstream_set, error);
	json_decref(options.sandbox.protected_paths);
	return st;
}

/* Start the features, which create the gateway. Logs the error and returns false on failure. */
static bool start_features(struct node *n, const struct memory_budgets *budgets)
{
	char error[UPSTREAM_REASON_MAX] = "out of memory";
	struct gateway_config *gateway = &n->features.gateway_config;
	enum status st = open_upstreams(n, error);

	if (st == ST_OK) {
		gateway->upstreams = n->upstream_set;
		gateway->servers_file = n->config->mcp_servers_file;
		gateway->request_bytes_max = budgets->requests;
		gateway->upstream_buffer_bytes_max = budgets->upstream_buffers;
		st = features_start();
	} else {
		log_line(n->log, LOG_ERROR, "Cannot load the MCP catalog: %s", error);
	}
	if (st != ST_OK && st != ST_NOMEM && st != ST_IO)
		n->exit_code = EXIT_CONFIG;
	return st == ST_OK;
}

void node_close_mcp(struct node *n)
{
	service_view_free(n->service_view);
	json_decref(n->rollout.unverified);
	features_close();
	n->features.gateway = NULL; /* an API call that ends later must not be recorded there */
	upstream_set_free(n->upstream_set);
	sandbox_cluster_close(n);
	free(n->upstream_stats);
}

/* Log why the HTTP port could not be opened. Returns true if the node can run without it. */
static bool report_listen_failure(struct node *n, enum status st)
{
	const struct node_config *c = n->config;
	const bool tolerated = st == ST_EXISTS && !n->http_required;

	log_line(n->log, tolerated ? LOG_WARNING : LOG_ERROR,
	         "Cannot listen for MCP and HTTP on %s, port %u: %s. %s%s",
	         c->http_interface[0] == '\0' ? "all addresses" : c->http_interface, c->http_port,
	         net_socket_listen_error(st),
	         tolerated ? "Continuing without MCP, metrics and health checks. " : "",
	         st == ST_EXISTS ? "Stop the process that uses the port (`ss -ltnp`), or choose "
	                           "another with --port or ERLMCP_HTTP_PORT"
	                         : "Correct http_interface or http_port");
	return tolerated;
}

bool node_open_http(struct node *n)
{
	const struct frontend_ops ops = {.arg = n,
	                                 .render_page = on_status_query,
	                                 .render_fallback_page = on_status_fallback,
	                                 .now_us = node_now_us,
	                                 .wall_ms = node_wall_ms,
	                                 .random = node_random};
	const struct memory_budgets budgets = memory_budgets_derive(n->config, host_memory_limit());
	struct frontend_config config = {
	    .http = {.interface = n->config->http_interface,
	             .port = (uint16_t)n->config->http_port,
	             .max_connections = n->config->http_max_connections,
	             .dedicated_loop = true,
	             .tls = n->tls.ports[TLS_PORT_HTTP].context,
	             .buffer_bytes_max = budgets.http_buffers},
	    .pending_write_bytes_max = budgets.requests,
	    .tables = &n->tables,
	    .owner = core_origin(n->core),
	    .secret = node_random(NULL),
	    .liveness_timeout_us = n->config->liveness_stall_timeout_ms * 1000,
	};
	enum status st;

	n->features = (struct feature_host){.config = n->config, .log = n->log, .api = &n->api};
	if (features_open(&n->features) != ST_OK) {
		log_line(n->log, LOG_ERROR, "Cannot start the node: out of memory");
		return false;
	}
	if (config.http.port == 0)
		return true;
	if (!start_features(n, &budgets))
		return false;
	features_configure_frontend(&config);
	st = frontend_open(loop_uv(n->loop), &config, &ops, n->state, &n->frontend);
	n->features.frontend = n->frontend;
	return st == ST_OK || report_listen_failure(n, st);
}
