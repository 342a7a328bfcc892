/* `erlmcp stdio`: serves an MCP client on stdin and stdout. The bridge implements the protocol
 * logic; this file connects it to the event loop. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

#include "bridge/bridge.h"
#include "cli/cli.h"
#include "cmd/erlmcp/local_cluster.h"
#include "cmd/erlmcp/main.h"
#include "http/io/client.h"
#include "net/listener.h"
#include "os/loop.h"
#include "os/stdio_stream.h"

enum {
	CONNECT_MS = 1500,    /* nodes are assumed to be on a nearby network */
	UNSAID_MAX = 1 << 20, /* pause reading while more bytes than this await stdout */
	LAST_WORDS_MS = 1000, /* time for the client to read pending output at exit */
};

struct desk {
	struct loop *loop;
	struct bridge *bridge;
	struct http_client *http;
	struct stdio *stdio;
	struct own_node node;
	int64_t ticked_ms;
	int64_t over_ms; /* time at which the final output drain began, or 0 */
	int code;
};

static int64_t now_us(void *arg)
{
	struct timespec now;

	(void)arg;
	/* CLOCK_BOOTTIME includes suspend, because the cluster expires call journals while a laptop
	 * sleeps. */
	(void)clock_gettime(CLOCK_BOOTTIME, &now);
	return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static int64_t now_ms(void)
{
	return now_us(NULL) / 1000;
}

/* --- Event callbacks ------------------------------------------------------------------------- */

static void on_head(void *arg, uint64_t exchange, const struct http_client_head *h)
{
	static const char streams[] = "text/event-stream";
	const struct desk *d = arg;
	const struct bridge_head head = {
	    .code = h->code,
	    .streams = strncasecmp(h->type, streams, sizeof streams - 1) == 0,
	    .session = h->session,
	};

	bridge_head(d->bridge, now_ms(), exchange, &head);
}

static void on_body(void *arg, uint64_t exchange, const void *bytes, size_t len)
{
	const struct desk *d = arg;

	bridge_body(d->bridge, now_ms(), exchange, bytes, len);
}

static void on_over(void *arg, uint64_t exchange, const char *failure, bool sent)
{
	const struct desk *d = arg;

	bridge_over(d->bridge, now_ms(), exchange, failure, sent);
}

static void on_input(void *arg, const void *bytes, size_t len)
{
	const struct desk *d = arg;

	bridge_input(d->bridge, now_ms(), bytes, len);
}

static void on_input_ended(void *arg)
{
	const struct desk *d = arg;

	bridge_input_ended(d->bridge, now_ms(), true);
}

static void on_output_broken(void *arg)
{
	const struct desk *d = arg;

	bridge_input_ended(d->bridge, now_ms(), false);
}

static void on_signal(void *arg, int number)
{
	(void)number;
	on_output_broken(arg);
}

/* --- Bridge actions -------------------------------------------------------------------------- */

static void act(struct desk *d, const struct bridge_action *a)
{
	const struct http_client_request request = {
	    .exchange = a->exchange,
	    .arg = d,
	    .method = a->method,
	    .url = a->url,
	    .headers = a->headers,
	    .body = a->text,
	    .once = a->once,
	};

	switch (a->type) {
	case BRIDGE_SAY:
		stdio_say(d->stdio, a->text.at, a->text.len);
		break;
	case BRIDGE_WARN:
		/* A local node logs its own problems. */
		if (d->node.guard != 0)
			break;
		(void)fprintf(stderr, "erlmcp: %.*s", (int)a->text.len, (const char *)a->text.at);
		break;
	case BRIDGE_DROP:
		http_client_drop(d->http, a->exchange);
		break;
	case BRIDGE_ASK:
		/* The bridge cannot continue if this small allocation fails. */
		if (http_client_ask(d->http, &request) != ST_OK)
			abort();
		break;
	case BRIDGE_END:
		d->over_ms = now_ms();
		break;
	}
}

/* Stop the local node and the event loop. Exit immediately if an I/O thread is busy, since it could
 * block forever on stdin or stdout. */
static void finish(struct desk *d)
{
	own_node_stop(&d->node);
	if (stdio_is_busy(d->stdio))
		_exit(d->code);
	http_client_close(d->http);
	d->http = NULL;
	loop_close(d->loop);
}

static void turn(void *arg)
{
	struct desk *d = arg;
	struct bridge_action action;
	bool clogged;

	if (now_ms() - d->ticked_ms >= bridge_tick_ms(d->bridge)) {
		d->ticked_ms = now_ms();
		bridge_tick(d->bridge, d->ticked_ms);
	}
	if (own_node_ended(&d->node, &d->code)) {
		(void)fprintf(stderr, "erlmcp: the client's node ended (exit code %d)\n", d->code);
		d->over_ms = now_ms();
	}
	while (d->over_ms == 0 && bridge_next(d->bridge, &action))
		act(d, &action);
	if (d->over_ms != 0) {
		if (stdio_unsaid(d->stdio) == 0 || now_ms() - d->over_ms >= LAST_WORDS_MS)
			finish(d);
		return;
	}
	clogged = stdio_unsaid(d->stdio) > UNSAID_MAX;
	http_client_pause(d->http, NULL, clogged);
	stdio_listen(d->stdio, !clogged && !bridge_is_full(d->bridge));
}

static int64_t deadline_us(void *arg)
{
	const struct desk *d = arg;

	return (d->ticked_ms + bridge_tick_ms(d->bridge)) * 1000;
}

/* --- Startup --------------------------------------------------------------------------------- */

static int serve(struct desk *d)
{
	const struct loop_ops ops = {.arg = d,
	                             .turn = turn,
	                             .deadline_us = deadline_us,
	                             .now_us = now_us,
	                             .signalled = on_signal};
	const struct http_client_config nodes = {.connect_ms = CONNECT_MS};
	const struct http_client_ops http = {.head = on_head, .body = on_body, .over = on_over};
	const struct stdio_ops stdio = {
	    .arg = d, .input = on_input, .ended = on_input_ended, .broken = on_output_broken};

	(void)signal(SIGPIPE, SIG_IGN);
	(void)listener_descriptors(); /* each request needs its own connection */
	if (loop_new(&ops, &d->loop) != ST_OK ||
	    http_client_open(loop_uv(d->loop), &nodes, &http, &d->http) != ST_OK ||
	    stdio_open(loop_uv(d->loop), &stdio, &d->stdio) != ST_OK ||
	    loop_start(d->loop) != ST_OK) {
		(void)fprintf(stderr, "erlmcp: there are not enough memory or files\n");
		own_node_stop(&d->node);
		return CLI_FAILED;
	}
	loop_run(d->loop);
	stdio_free(d->stdio);
	loop_free(d->loop);
	return d->code;
}

/* Split a comma-separated URL list in place. Returns the number of URLs, or 0 after printing an
 * error. */
static size_t split(char *urls, const char *ret[BRIDGE_NODES_MAX])
{
	size_t n = 0;
	char *rest;

	for (char *url = strtok_r(urls, ", ", &rest); url != NULL;
	     url = strtok_r(NULL, ", ", &rest)) {
		if (!bridge_knows_url(url)) {
			(void)fprintf(stderr,
			              "erlmcp: \"%s\" is no URL such as http://10.0.0.1:8080/mcp\n",
			              url);
			return 0;
		}
		if (n < BRIDGE_NODES_MAX)
			ret[n] = url;
		n++;
	}
	if (n > 0 && n <= BRIDGE_NODES_MAX)
		return n;
	(void)fprintf(stderr, "erlmcp: --connect takes 1 to %d URLs, and has %zu\n",
	              BRIDGE_NODES_MAX, n);
	return 0;
}

static int connect_to(struct desk *d, char *urls, const char *token)
{
	const char *parts[BRIDGE_NODES_MAX];
	struct bridge_config config = {.urls = parts, .n_urls = split(urls, parts), .token = token};
	enum status st;

	if (config.n_urls == 0)
		return CLI_USAGE;
	if (getrandom(&config.seed, sizeof config.seed, 0) != sizeof config.seed)
		return CLI_FAILED;
	st = bridge_new(&config, now_ms(), &d->bridge);
	if (st == ST_OK)
		return CLI_OK;
	(void)fprintf(stderr, "erlmcp: %s: ERLMCP_MCP_TOKEN has printable ASCII only\n",
	              status_text(st));
	return CLI_USAGE;
}

int run_stdio(struct cli *c, int argc, char **argv)
{
	const char *token = getenv("ERLMCP_MCP_TOKEN");
	const bool connects = cli_flag(argc, argv, "--connect");
	const char *state = argc == 2 && strcmp(argv[0], "--state") == 0 ? argv[1] : NULL;
	const struct own_node_config own = {
	    .name = "stdio", .log_level = "warning", .nodes = 1, .state = state};
	struct desk d = {.code = CLI_OK};
	int code = CLI_OK;

	if (argc != (connects || state != NULL ? 2 : 0)) {
		(void)fprintf(stderr,
		              "usage: erlmcp stdio [--connect URL[,URL...] | --state STATE]\n");
		return CLI_USAGE;
	}
	if (connects)
		code = connect_to(&d, strcmp(argv[0], "--connect") == 0 ? argv[1] : argv[0],
		                  token == NULL ? "" : token);
	else
		code = own_node_start(c, &own, &d.node);
	if (code == CLI_OK && !connects)
		code = connect_to(&d, d.node.url, c->config.values.mcp_token);
	if (code == CLI_OK)
		code = serve(&d);
	else
		own_node_stop(&d.node);
	bridge_free(d.bridge);
	config_close(&c->config);
	return code;
}
