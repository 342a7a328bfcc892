#include "erlang/net/blocking_client.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <uv.h>

#include "erlang/term/term.h"
#include "lib/base/alloc.h"
#include "lib/base/arena.h"
#include "lib/base/buf.h"

enum {
	RESULT_MAX = 64 * 1024 * 1024, /* maximum size of an encoded RPC result in bytes */
	TICKTIME_S = 60,
	IDLE_TIMEOUT_MS = 5000,
	RPC_MAX_MS = 3600 * 1000, /* upper bound on timeouts, including "infinity" */
	WATCH_INTERVAL_MS = 100,
	/* An attempt to connect that fails sooner was refused: it has not timed out
	   (dist/backoff.h). */
	REFUSAL_MAX_MS = 250,
};

struct dist_client {
	uv_loop_t loop;
	struct net *net;
	struct tls_context *tls; /* or NULL */
	bool done;               /* the operation that run_until_done() waits for has completed */
	bool is_closing;         /* net_close() has been called */
	bool is_closed;

	/* From dist_client_config. It is NULL once needs_encryption has its answer. */
	bool (*requires_encryption)(const void *arg);
	const void *arg;
	bool needs_encryption;

	/* See dist_client_limit_silence(). */
	uv_timer_t watch;
	unsigned silence_max_ms; /* 0 if there is no limit */
	unsigned silence_ms;
	uint64_t received; /* in bytes, when the watch last looked */
	bool has_response; /* to any handshake so far */
};

/* Callers learn only that the node is unreachable, which says nothing about certificates. */
static void report_tls_failure(void *arg, const char *node, const char *address, const char *reason)
{
	(void)arg;
	(void)fprintf(stderr, "Cannot connect to '%s' at %s: %s\n", node, address, reason);
}

static bool requires_encryption(void *arg, bool)
{
	struct dist_client *client = arg;

	if (client->requires_encryption != NULL)
		client->needs_encryption = client->requires_encryption(client->arg);
	client->requires_encryption = NULL;
	return client->needs_encryption;
}

static void closed_cb(void *arg)
{
	((struct dist_client *)arg)->is_closed = true;
}

/* Fails the operation in progress, and all later ones. */
static void close_net(struct dist_client *client)
{
	if (client->is_closing)
		return;
	client->is_closing = true;
	net_close(client->net, closed_cb, client);
}

static void ignore_pong(void *, bool)
{
}

/* Silence is counted in runs of this timer instead of being read from the clock, so the time in
 * which a busy host did not run this process does not count. Any input is a sign of life, because a
 * pong can be queued behind a large result. */
static void watch_cb(uv_timer_t *timer)
{
	struct dist_client *client = timer->data;
	struct net_link_status link;

	if (client->done)
		return;
	if (net_list_links(client->net, &link, 1) == 1 && link.bytes_in != client->received) {
		client->received = link.bytes_in;
		client->silence_ms = 0;
		net_ping(client->net, link.node, ignore_pong, NULL);
		return;
	}
	/* Connecting takes seven round trips. Only the first response counts, because a handshake
	 * that fails slowly is repeated until the limit. */
	if (!client->has_response && net_has_input(client->net)) {
		client->has_response = true;
		client->silence_ms = 0;
	}
	client->silence_ms += WATCH_INTERVAL_MS;
	if (client->silence_ms >= client->silence_max_ms)
		close_net(client);
}

static void begin_operation(struct dist_client *client)
{
	client->done = false;
	client->silence_ms = 0;
	client->received = UINT64_MAX; /* so a completed handshake counts as input */
	uv_update_time(&client->loop);
	if (client->silence_max_ms > 0 && !client->is_closing)
		(void)uv_timer_start(&client->watch, watch_cb, WATCH_INTERVAL_MS,
		                     WATCH_INTERVAL_MS);
}

/* Run the event loop until the current operation completes. Operations in net.h have their own
 * timeouts, so this always returns. */
static void run_until_done(struct dist_client *client)
{
	while (!client->done)
		(void)uv_run(&client->loop, UV_RUN_ONCE);
	(void)uv_timer_stop(&client->watch);
}

static enum status open_net(struct dist_client *client, const struct dist_client_config *config,
                            char *errbuf, size_t errbuf_size)
{
	/* The client does not serve incoming calls; the remote caller times out. */
	const struct net_ops ops = {.arg = client,
	                            .requires_encryption = requires_encryption,
	                            .on_tls_failure = report_tls_failure};
	struct net_config *net = xcalloc(1, sizeof *net);
	const char *reason;
	enum status st;

	(void)snprintf(net->name, sizeof net->name, "%s", config->name);
	(void)snprintf(net->cookie, sizeof net->cookie, "%s", config->cookie);
	if (config->previous_cookie != NULL)
		(void)snprintf(net->previous_cookie, sizeof net->previous_cookie, "%s",
		               config->previous_cookie);
	net->short_names = config->short_names;
	net->epmd_port = config->epmd_port;
	net->listen_min = config->node_port;
	net->tls = client->tls;
	net->ticktime_s = TICKTIME_S;
	net->peer_idle_timeout_ms = IDLE_TIMEOUT_MS;
	st = net_open(&client->loop, net, &ops, &client->net, &reason);
	if (st != ST_OK)
		(void)snprintf(errbuf, errbuf_size, "%s", reason);
	free(net);
	return st;
}

static enum status open_tls(struct dist_client *client, const struct tls_files *files, char *errbuf,
                            size_t errbuf_size)
{
	char error[TLS_ERROR_MAX];
	enum status st;

	if (files->cert == NULL || files->cert[0] == '\0')
		return ST_OK;
	st = tls_context_open(TLS_CLIENT, files, &client->tls, error);
	if (st != ST_OK)
		(void)snprintf(errbuf, errbuf_size, "cannot load the distribution certificate: %s",
		               error);
	return st;
}

enum status dist_client_open(const struct dist_client_config *config, struct dist_client **ret,
                             char *errbuf, size_t errbuf_size)
{
	struct dist_client *client = xcalloc(1, sizeof *client);
	enum status st;

	if (uv_loop_init(&client->loop) != 0) {
		free(client);
		(void)snprintf(errbuf, errbuf_size, "%s", status_text(ST_NOMEM));
		return ST_NOMEM;
	}
	client->requires_encryption = config->requires_encryption;
	client->arg = config->arg;
	st = open_tls(client, &config->tls, errbuf, errbuf_size);
	if (st == ST_OK)
		st = open_net(client, config, errbuf, errbuf_size);
	if (st != ST_OK)
		goto err_loop;
	(void)uv_timer_init(&client->loop, &client->watch);
	client->watch.data = client;
	*ret = client;
	return ST_OK;
err_loop:
	tls_context_free(client->tls);
	(void)uv_run(&client->loop, UV_RUN_DEFAULT);
	(void)uv_loop_close(&client->loop);
	free(client);
	return st;
}

void dist_client_close(struct dist_client *client)
{
	if (client == NULL)
		return;
	uv_close((uv_handle_t *)&client->watch, NULL);
	close_net(client);
	while (!client->is_closed)
		(void)uv_run(&client->loop, UV_RUN_ONCE);
	net_free(client->net);
	tls_context_free(client->tls);
	(void)uv_run(&client->loop, UV_RUN_DEFAULT);
	(void)uv_loop_close(&client->loop);
	free(client);
}

void dist_client_limit_silence(struct dist_client *client, unsigned limit_ms)
{
	client->silence_max_ms = limit_ms;
}

bool dist_client_has_given_up(const struct dist_client *client)
{
	return client->is_closing;
}

struct ping_context {
	struct dist_client *client;
	const char *node;
	uint64_t sent_ms;
	bool pong;
};

/* One attempt to connect allows DNS, EPMD and TCP less than a second each, which a busy host can
 * miss. So a client that limits silence tries again until that limit. */
static void ping_cb(void *arg, bool pong)
{
	struct ping_context *p = arg;
	struct dist_client *client = p->client;
	const uint64_t now_ms = uv_now(&client->loop);
	const bool has_timed_out = !pong && now_ms - p->sent_ms >= REFUSAL_MAX_MS;

	if (has_timed_out && client->silence_max_ms > 0 && !client->is_closing) {
		p->sent_ms = now_ms;
		net_ping(client->net, p->node, ping_cb, p);
		return;
	}
	p->pong = pong;
	client->done = true;
}

bool dist_client_ping(struct dist_client *client, const char *node)
{
	struct ping_context p = {.client = client, .node = node};

	begin_operation(client);
	p.sent_ms = uv_now(&client->loop);
	net_ping(client->net, node, ping_cb, &p);
	run_until_done(client);
	return p.pong;
}

/* Unlike a call, a ping is safe to repeat. */
static bool connect_patiently(struct dist_client *client, const char *node)
{
	struct net_link_status link;

	return net_list_links(client->net, &link, 1) == 1 || dist_client_ping(client, node);
}

struct rpc_context {
	struct dist_client *client;
	struct buf result; /* encoded copy; the term is valid only during the callback */
	enum status st;
};

static void rpc_cb(void *arg, const struct term *result, const char *reason)
{
	struct rpc_context *r = arg;

	(void)reason;
	r->st = result == NULL ? ST_CLOSED : term_encode(result, &r->result);
	r->client->done = true;
}

enum status dist_client_rpc(struct dist_client *client, const struct dist_client_call *call,
                            struct arena *arena, const struct term **ret)
{
	const unsigned timeout_ms = call->timeout_ms > RPC_MAX_MS ? RPC_MAX_MS : call->timeout_ms;
	struct rpc_context r = {.client = client};
	enum status st;
	size_t used;

	if (client->silence_max_ms > 0 && !connect_patiently(client, call->node))
		return client->is_closing ? ST_TIMEOUT : ST_CLOSED;
	buf_init(&r.result, RESULT_MAX);
	begin_operation(client);
	net_rpc(client->net, call->node, call->module, call->function, call->args, timeout_ms,
	        rpc_cb, &r);
	run_until_done(client);
	st = client->is_closing ? ST_TIMEOUT : r.st;
	if (st == ST_OK)
		st = term_decode(arena, r.result.base, r.result.len, &used, ret);
	buf_close(&r.result);
	return st;
}

struct names_context {
	struct dist_client *client;
	struct net_epmd_entry *ret;
	size_t cap;
	size_t n;
	bool replied;
};

static void names_cb(void *arg, const struct net_epmd_entry *names, size_t n, const char *reason)
{
	struct names_context *q = arg;

	(void)reason;
	q->replied = names != NULL;
	q->n = names == NULL ? 0 : MIN(n, q->cap);
	if (q->n > 0)
		memcpy(q->ret, names, q->n * sizeof *names);
	q->client->done = true;
}

enum status dist_client_epmd_names(struct dist_client *client, const char *host,
                                   struct net_epmd_entry *ret, size_t cap, size_t *ret_n)
{
	struct names_context q = {.client = client, .ret = ret, .cap = cap};

	begin_operation(client);
	net_epmd_names(client->net, host, names_cb, &q);
	run_until_done(client);
	if (!q.replied)
		return ST_NOT_FOUND;
	*ret_n = q.n;
	return ST_OK;
}

size_t dist_client_nodes(const struct dist_client *client, char ret[][NET_NAME_MAX], size_t cap)
{
	return net_list_foreign_nodes(client->net, ret, cap);
}
