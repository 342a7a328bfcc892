/* `erlmcp stdio`: serves an MCP client on stdin and stdout. The bridge implements the protocol
 * logic; this file connects it to the event loop. */
#include <ctype.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

#include "cmd/erlmcp/local_cluster.h"
#include "cmd/erlmcp/main.h"
#include "lib/base/alloc.h"
#include "lib/http/io/client.h"
#include "lib/net/listener.h"
#include "lib/net/tls.h"
#include "lib/os/clock.h"
#include "lib/os/loop.h"
#include "lib/os/stdio_stream.h"
#include "lib/os/text_file.h"
#include "mcp/bridge/bridge.h"
#include "node/cli/cli.h"
#include "node/cli/options.h"

enum {
	CONNECT_TIMEOUT_MS = 1500,    /* nodes are assumed to be on a nearby network */
	PENDING_OUTPUT_MAX = 1 << 20, /* pause reading while more bytes than this await stdout */
	SIGNAL_TIMEOUT_MS = 1000,   /* time for the client to read pending output after a signal */
	TOKEN_FILE_MAX = 16 * 1024, /* the limit on a request's headers */
};

struct bridge_driver {
	const char *ca_file;    /* the value of --ca-file, or NULL */
	const char *token_file; /* the value of --token-file, or NULL */
	struct loop *loop;
	struct bridge *bridge;
	struct http_client *http;
	struct stdio_stream *stdio;
	struct local_cluster cluster;
	int64_t last_tick_ms;
	int64_t drain_start_ms; /* time at which the final output drain began, or 0 */
	bool signaled;
	int exit_code;
};

static int64_t now_us(void *arg)
{
	(void)arg;
	/* CLOCK_BOOTTIME includes suspend, because the cluster expires call journals while a laptop
	 * sleeps. */
	return clock_us(CLOCK_BOOTTIME);
}

static int64_t now_ms(void)
{
	return now_us(NULL) / 1000;
}

/* Give the bridge the content of the token file. Returns NULL, or a description of the problem. */
static const char *load_token(const struct bridge_driver *d)
{
	const char *problem;
	AUTO_BUF token = buf_with_limit(TOKEN_FILE_MAX - 1);

	if (text_file_read(d->token_file, &token, &problem) == ST_OK) {
		while (token.len > 0 && isspace(token.base[token.len - 1]))
			token.len--;
		if (buf_text(&token) == NULL || buf_text(&token)[0] == '\0' ||
		    !bridge_set_token(d->bridge, buf_text(&token)))
			problem = "it must contain one line of printable ASCII";
	}
	return problem;
}

/* The previous token stays in use if the file is unusable, as it may be while it is replaced. */
static void reload_token(const struct bridge_driver *d)
{
	if (d->token_file != NULL)
		(void)load_token(d);
}

/* --- Event callbacks ------------------------------------------------------------------------- */

static void on_headers(void *arg, uint64_t request_id, const struct http_client_head *h)
{
	const struct bridge_driver *d = arg;
	const struct mcp_http_headers headers = {.status_code = h->code,
	                                         .content_type = h->type,
	                                         .session_id = h->session,
	                                         .effect = h->effect,
	                                         .location = h->location,
	                                         .retry_after_ms = h->retry_after_ms};

	if (h->code == 401)
		reload_token(d);
	bridge_on_headers(d->bridge, now_ms(), request_id, &headers);
}

static void on_body(void *arg, uint64_t request_id, const void *bytes, size_t len)
{
	const struct bridge_driver *d = arg;

	bridge_on_body(d->bridge, now_ms(), request_id, bytes, len);
}

static void on_request_complete(void *arg, uint64_t request_id, const char *failure, bool sent)
{
	const struct bridge_driver *d = arg;

	bridge_on_complete(d->bridge, now_ms(), request_id, failure, sent);
}

static void on_input(void *arg, const void *bytes, size_t len)
{
	const struct bridge_driver *d = arg;

	reload_token(d);
	bridge_on_input(d->bridge, now_ms(), bytes, len);
}

static void on_input_eof(void *arg)
{
	const struct bridge_driver *d = arg;

	bridge_on_input_eof(d->bridge, now_ms(), true);
}

static void on_output_error(void *arg)
{
	const struct bridge_driver *d = arg;

	bridge_on_input_eof(d->bridge, now_ms(), false);
}

static void on_signal(void *arg, int signum)
{
	struct bridge_driver *d = arg;

	(void)signum;
	d->signaled = true;
	on_output_error(d);
}

/* --- Bridge actions -------------------------------------------------------------------------- */

static void execute_action(struct bridge_driver *d, const struct bridge_action *a)
{
	const struct http_client_request request = {
	    .id = a->http_id,
	    .arg = d,
	    .method = a->method,
	    .url = a->url,
	    .headers = a->headers,
	    .body = a->text,
	    .at_most_once = a->no_retry,
	};

	switch (a->type) {
	case BRIDGE_OUTPUT:
		stdio_write(d->stdio, a->text.at, a->text.len);
		break;
	case BRIDGE_WARN:
		/* A local node logs its own problems. */
		if (d->cluster.supervisor_pid != 0)
			break;
		(void)fprintf(stderr, "erlmcp: %.*s", (int)a->text.len, (const char *)a->text.at);
		break;
	case BRIDGE_HTTP_ABORT:
		http_client_cancel(d->http, a->http_id);
		break;
	case BRIDGE_HTTP_SEND:
		/* The bridge cannot continue if this small allocation fails. */
		if (http_client_send(d->http, &request) != ST_OK)
			abort_for_lack_of_memory();
		break;
	case BRIDGE_EXIT:
		d->drain_start_ms = now_ms();
		break;
	}
}

/* Stop the local node and the event loop. Exit immediately if an I/O thread is busy, since it could
 * block forever on stdin or stdout. */
static void shut_down(struct bridge_driver *d)
{
	local_cluster_stop(&d->cluster);
	if (stdio_is_busy(d->stdio))
		_exit(d->exit_code);
	http_client_close(d->http);
	d->http = NULL;
	loop_close(d->loop);
}

/* Shut down once the client has read all output, or has not done so in time. */
static void shut_down_when_drained(struct bridge_driver *d)
{
	const int timeout_ms = d->signaled ? SIGNAL_TIMEOUT_MS : BRIDGE_DRAIN_TIMEOUT_MS;
	const bool has_output = stdio_pending_bytes(d->stdio) > 0;

	if (has_output && now_ms() - d->drain_start_ms < timeout_ms)
		return;
	if (has_output && !d->signaled && d->exit_code == CLI_OK) {
		(void)fprintf(
		    stderr,
		    "erlmcp: discarding responses that the client did not read within %d s\n",
		    timeout_ms / 1000);
		d->exit_code = CLI_FAILED;
	}
	shut_down(d);
}

static void on_iteration(void *arg)
{
	struct bridge_driver *d = arg;
	struct bridge_action action;
	bool output_full;

	if (now_ms() - d->last_tick_ms >= bridge_tick_ms(d->bridge)) {
		d->last_tick_ms = now_ms();
		bridge_tick(d->bridge, d->last_tick_ms);
	}
	if (local_cluster_poll_exit(&d->cluster, &d->exit_code)) {
		(void)fprintf(stderr, "erlmcp: the local node exited (exit code %d)\n",
		              d->exit_code);
		d->drain_start_ms = now_ms();
	}
	while (d->drain_start_ms == 0 && bridge_next_action(d->bridge, &action))
		execute_action(d, &action);
	if (d->drain_start_ms != 0) {
		shut_down_when_drained(d);
		return;
	}
	output_full = stdio_pending_bytes(d->stdio) > PENDING_OUTPUT_MAX;
	http_client_pause(d->http, NULL, output_full);
	stdio_set_reading(d->stdio, !output_full && !bridge_is_full(d->bridge));
}

static int64_t deadline_us(void *arg)
{
	const struct bridge_driver *d = arg;

	return (d->last_tick_ms + bridge_tick_ms(d->bridge)) * 1000;
}

/* --- Startup --------------------------------------------------------------------------------- */

static int run_event_loop(struct bridge_driver *d)
{
	const struct loop_ops ops = {.arg = d,
	                             .on_iteration = on_iteration,
	                             .deadline_us = deadline_us,
	                             .now_us = now_us,
	                             .on_signal = on_signal};
	const struct http_client_config http_config = {.connect_timeout_ms = CONNECT_TIMEOUT_MS,
	                                               .ca_file = d->ca_file};
	const struct http_client_ops http = {
	    .on_headers = on_headers, .on_body = on_body, .on_complete = on_request_complete};
	const struct stdio_ops stdio = {.arg = d,
	                                .on_data = on_input,
	                                .on_eof = on_input_eof,
	                                .on_write_error = on_output_error};

	(void)signal(SIGPIPE, SIG_IGN);
	(void)listener_raise_fd_limit(); /* each request needs its own connection */
	if (loop_new(&ops, &d->loop) != ST_OK ||
	    http_client_open(loop_uv(d->loop), &http_config, &http, &d->http) != ST_OK ||
	    loop_start(d->loop) != ST_OK) {
		(void)fprintf(
		    stderr,
		    "erlmcp: cannot start the stdio bridge: out of memory or file descriptors\n");
		local_cluster_stop(&d->cluster);
		return CLI_FAILED;
	}
	d->stdio = stdio_open(loop_uv(d->loop), &stdio);
	loop_run(d->loop);
	stdio_free(d->stdio);
	loop_free(d->loop);
	return d->exit_code;
}

/* Split a comma-separated URL list in place. Returns the number of URLs, or 0 after printing an
 * error. */
static size_t split_urls(char *urls, const char *ret[BRIDGE_NODES_MAX])
{
	size_t n = 0;
	char *rest;

	for (char *url = strtok_r(urls, ", ", &rest); url != NULL;
	     url = strtok_r(NULL, ", ", &rest)) {
		if (!bridge_url_is_valid(url)) {
			(void)fprintf(stderr,
			              "erlmcp: invalid URL \"%s\": expected a URL such as "
			              "http://10.0.0.1:8080/mcp\n",
			              url);
			return 0;
		}
		if (n < BRIDGE_NODES_MAX)
			ret[n] = url;
		n++;
	}
	if (n > 0 && n <= BRIDGE_NODES_MAX)
		return n;
	(void)fprintf(stderr, "erlmcp: --connect takes 1 to %d URLs, got %zu\n", BRIDGE_NODES_MAX,
	              n);
	return 0;
}

static int create_bridge(struct bridge_driver *d, char *urls, const char *token)
{
	const char *parts[BRIDGE_NODES_MAX];
	struct bridge_config config = {.urls = parts,
	                               .n_urls = split_urls(urls, parts),
	                               .token = token,
	                               .renews_token = d->token_file != NULL};
	enum status st;

	if (config.n_urls == 0)
		return CLI_USAGE;
	if (getrandom(&config.seed, sizeof config.seed, 0) != sizeof config.seed)
		return CLI_FAILED;
	st = bridge_new(&config, now_ms(), &d->bridge);
	if (st == ST_OK)
		return CLI_OK;
	(void)fprintf(stderr, "erlmcp: %s: ERLMCP_MCP_TOKEN must contain only printable ASCII\n",
	              status_text(st));
	return CLI_USAGE;
}

static bool has_valid_options(const struct cli *c)
{
	for (size_t i = 0; i < c->n_flags; i++) {
		if (cli_flag_count(c, c->flags[i].name) > 1)
			return false;
	}
	if (cli_flag_is_set(c, "--connect"))
		return !cli_has_option(c, "--state");
	return c->n_flags == 0;
}

static int create_remote_bridge(struct bridge_driver *d, char *urls)
{
	const char *token = getenv("ERLMCP_MCP_TOKEN");
	const char *problem = NULL;
	char error[TLS_ERROR_MAX];
	int code;

	if (d->ca_file != NULL && !tls_check_file(d->ca_file, error)) {
		(void)fprintf(stderr, "erlmcp: --ca-file %s\n", error);
		return CLI_USAGE;
	}
	code = create_bridge(d, urls, token == NULL ? "" : token);
	if (code == CLI_OK && d->token_file != NULL)
		problem = load_token(d);
	if (problem == NULL)
		return code;
	(void)fprintf(stderr, "erlmcp: cannot use --token-file %s: %s\n", d->token_file, problem);
	return CLI_USAGE;
}

static int create_local_bridge(struct cli *c, struct bridge_driver *d)
{
	const struct local_cluster_config config = {
	    .name = "stdio", .log_level = "warning", .n_nodes = 1};
	const int code = local_cluster_start(c, &config, &d->cluster);

	return code == CLI_OK ? create_bridge(d, d->cluster.url,
	                                      config_get_text(&c->config.values, "mcp_token"))
	                      : code;
}

int run_stdio(struct cli *c)
{
	struct bridge_driver d = {.ca_file = cli_flag_value(c, "--ca-file"),
	                          .token_file = cli_flag_value(c, "--token-file"),
	                          .exit_code = CLI_OK};
	char *urls = NULL;
	int code;

	if (!has_valid_options(c)) {
		(void)fprintf(stderr,
		              "usage: erlmcp stdio [--connect URL[,URL...] [--ca-file FILE] "
		              "[--token-file FILE] | --state STATE]\n");
		return CLI_USAGE;
	}
	if (cli_flag_is_set(c, "--connect"))
		urls = xstrdup(cli_flag_value(c, "--connect"));
	code = urls != NULL ? create_remote_bridge(&d, urls) : create_local_bridge(c, &d);
	if (code == CLI_OK)
		code = run_event_loop(&d);
	else
		local_cluster_stop(&d.cluster);
	bridge_free(d.bridge);
	free(urls);
	return code;
}
