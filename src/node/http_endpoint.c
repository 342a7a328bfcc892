#include "node/http_endpoint.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/auth/auth.h"
#include "gateway/gateway.h"
#include "lib/os/host_limits.h"
#include "lib/os/path_io.h"
#include "lib/os/public_log.h"
#include "node/feature/quarantine/feature.h"
#include "node/memory_budgets.h"
#include "node/node_internal.h"
#include "node/sandbox_cluster.h"
#include "node/sandbox_options.h"
#include "node/start_check.h"
#include "node/status/service_view.h"
#include "node/thread_requests.h"
#include "upstream/upstream.h"

/* For files that hang. No client waits yet, and nothing may be cached. */
enum { STARTUP_WAIT_BUDGET_MS = 10000 };

/* Log a message about an upstream during startup. The gateway logs later ones. */
static void log_upstream_message(void *arg, enum upstream_log_level level, const char *text)
{
	const struct node *n = arg;
	char line[FRONTEND_LOG_MAX];

	(void)snprintf(line, sizeof line, "MCP server %s", text);
	log_forms(n->log, gateway_upstream_log_level(level), LOG_SUBJECT_SERVERS, line,
	          "MCP server " PUBLIC_OMITTED);
}

/* Load the upstream definitions from the servers file. Without one, a revision can add some. */
static enum status open_upstreams(struct node *n, char error[UPSTREAM_REASON_MAX])
{
	const struct upstream_set_ops ops = {.arg = n, .log = log_upstream_message};
	const struct node_config *c = n->config;
	struct upstream_set_options options = {
	    .local = c->local,
	    .temporary = c->local && c->quorum_size == 1,
	    .has_sign_in = config_get_text(c, "account_url")[0] != '\0',
	    .optional = c->upstreams_optional,
	    .quarantine = quarantine_of_node(),
	    .default_state = c->default_state,
	    .idle_timeout_ms = c->upstream_idle_timeout_ms,
	    .log_lines_max = c->upstream_log_lines_max,
	    .limits = {.processes = c->upstream_processes_max,
	               .principal_processes = c->upstream_principal_processes_max,
	               .starts = c->upstream_starts_max,
	               .memory = (uint64_t)c->upstream_memory_max}};
	enum status st = ST_NOMEM;

	if (c->mcp_servers_file[0] == '\0' && c->local)
		return ST_OK;
	if (c->upstream_sandbox == UPSTREAM_SANDBOX_OFF)
		log_line(n->log, LOG_WARNING,
		         "upstream_sandbox is off: stdio upstreams have full access to this node");
	sandbox_options_init(c, &options.sandbox);
	options.sandbox.cluster_fd = sandbox_cluster_open(n);
	if (options.sandbox.cluster_fd > 0)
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
		path_io_set_wait_budget(STARTUP_WAIT_BUDGET_MS); /* upstreams may have used it up */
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
	AUTO_ERROR error = {0};
	const bool tolerated = start_check_tolerates_port(n->config, n->http_required, st, &error);

	log_line(n->log, tolerated ? LOG_WARNING : LOG_ERROR, "%s. %s%s", error.message,
	         tolerated ? "Continuing without MCP, metrics and health checks. " : "", error.fix);
	return tolerated;
}

static int64_t read_idle_us(void *)
{
	return host_idle_us("");
}

static bool open_http(struct node *n)
{
	const struct frontend_ops ops = {.arg = n,
	                                 .on_request = node_on_request,
	                                 .render_fallback_page = node_render_fallback_page,
	                                 .now_us = node_now_us,
	                                 .wall_ms = node_wall_ms,
	                                 .random = node_random,
	                                 .idle_us = read_idle_us};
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
	    .handlers = node_frontend_handlers,
	    .owner = core_origin(n->core),
	    .secret = node_random(NULL),
	    .liveness_timeout_us = n->config->liveness_stall_timeout_ms * 1000,
	};
	enum status st;

	n->features = (struct feature_host){.config = n->config, .log = n->log, .api = &n->api};
	features_open(&n->features);
	if (config.http.port == 0)
		return true;
	if (!start_features(n, &budgets))
		return false;
	features_configure_frontend(&config);
	config.shows_only_health =
	    n->config->n_seeds == 0 && auth_admits_only_local(n->features.gateway);
	st = frontend_open(loop_uv(n->loop), &config, &ops, n->state, &n->frontend);
	n->features.frontend = n->frontend;
	return st == ST_OK || report_listen_failure(n, st);
}

bool node_open_http(struct node *n)
{
	bool opened;

	path_io_set_wait_budget(STARTUP_WAIT_BUDGET_MS);
	opened = open_http(n);
	path_io_set_wait_budget(0);
	return opened;
}
