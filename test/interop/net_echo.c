/* Minimal Erlang distribution node for multi-process tests. It runs only links, EPMD and the
 * distribution services.
 *
 *     net_echo NAME COOKIE EPMD_PORT LISTEN_MIN LISTEN_MAX [MEMBER ...]
 *
 * It prints one line per event and serves RPCs to the module net_echo: echo(X), fail(Reason),
 * throw(Reason), exit(Reason), never(), ping(Node), names(Host), rpc(Node, M, F, Args),
 * flood(Member, Megabytes), latency(), links() and stop(). It pings each member every 10 ms in the
 * urgent traffic class and records the maximum round-trip time. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "erlang/net/net.h"
#include "erlang/term/term.h"
#include "lib/base/arena.h"
#include "lib/base/buf.h"
#include "lib/base/cursor.h"

enum { PING_MS = 10, ARENA_MAX = 64 * 1024 * 1024, MEGABYTE = 1024 * 1024 };

struct echo {
	uv_loop_t loop;
	uv_timer_t ping;
	uv_signal_t term;
	struct net *net;
	struct net_config config;
	uint64_t max_rtt_us; /* maximum round-trip time since the last latency() call */
	uint64_t pongs;
	uint64_t bulk_bytes; /* bulk traffic received */
};

/* An RPC whose reply is sent when an asynchronous operation completes. */
struct deferred_reply {
	struct echo *echo;
	uint64_t call;
};

static void print_event(const char *fmt, ...) PRINTF(1, 2);

static void print_event(const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	vprintf(fmt, args);
	va_end(args);
	putchar('\n');
	fflush(stdout);
}

static void on_member_up(void *arg, const char *node, uint64_t epoch)
{
	(void)arg;
	print_event("up %s %llu", node, (unsigned long long)epoch);
}

static void on_member_down(void *arg, const char *node, uint64_t epoch, const char *reason)
{
	(void)arg;
	print_event("down %s %llu %s", node, (unsigned long long)epoch, reason);
}

static void on_foreign_link(void *arg, const char *node, bool up, const char *reason)
{
	(void)arg;
	print_event("foreign %s %s %s", node, up ? "up" : "down", reason);
}

static void on_rejected(void *arg, const char *node, const char *address, const char *reason)
{
	(void)arg;
	print_event("refused '%s' %s %s", node, address, reason);
}

static void on_trace(void *arg, const char *text)
{
	(void)arg;
	print_event("trace %s", text);
}

/* Handle a message from a member. The first byte is 'p' for a ping with a timestamp, 'q' for the
 * reply that echoes the timestamp, or 'b' for bulk data. */
static void on_member_message(void *arg, const char *node, uint64_t epoch, const uint8_t *bytes,
                              size_t len)
{
	struct echo *e = arg;
	struct cursor c = cursor_of(bytes, len);
	uint8_t pong[9];
	uint64_t sent;
	uint8_t kind;

	(void)epoch;
	if (cursor_u8(&c, &kind) != ST_OK)
		return;
	if (kind == 'b')
		e->bulk_bytes += len;
	if (kind == 'p' && len == sizeof pong) {
		memcpy(pong, bytes, len);
		pong[0] = 'q';
		if (net_send(e->net, node, NET_URGENT, pong, sizeof pong) != ST_OK)
			print_event("busy");
	}
	if (kind == 'q' && cursor_u64(&c, &sent) == ST_OK) {
		uint64_t us = uv_hrtime() / 1000 - sent;

		e->pongs++;
		e->max_rtt_us = us > e->max_rtt_us ? us : e->max_rtt_us;
	}
}

static void ping_members(uv_timer_t *timer)
{
	struct echo *e = timer->data;
	uint64_t now = uv_hrtime() / 1000;
	uint8_t ping[9] = {'p'};

	for (unsigned i = 0; i < 8; i++)
		ping[1 + i] = (uint8_t)(now >> (56 - 8 * i));
	for (size_t i = 0; i < e->config.n_members; i++) {
		if (net_send(e->net, e->config.members[i], NET_URGENT, ping, sizeof ping) != ST_OK)
			continue; /* the member is not connected */
	}
}

static void send_reply(struct echo *e, uint64_t call, const struct term *value)
{
	enum status st = net_call_reply(e->net, call, value);

	if (st != ST_OK)
		print_event("unanswered %s", status_text(st));
}

static struct deferred_reply *deferred_reply_new(struct echo *e, uint64_t call)
{
	struct deferred_reply *reply = malloc(sizeof *reply);

	if (reply == NULL)
		abort();
	reply->echo = e;
	reply->call = call;
	return reply;
}

static void on_ping_result(void *arg, bool pong)
{
	struct deferred_reply *reply = arg;
	struct arena a;

	arena_init(&a, ARENA_MAX);
	send_reply(reply->echo, reply->call, term_atom(&a, pong ? "pong" : "pang"));
	arena_close(&a);
	free(reply);
}

static void on_names_result(void *arg, const struct net_epmd_entry *names, size_t n,
                            const char *reason)
{
	struct deferred_reply *reply = arg;
	struct arena a;
	const struct term *list;

	arena_init(&a, ARENA_MAX);
	list = term_nil(&a);
	for (size_t i = n; i > 0; i--)
		list = term_cons(&a,
		                 term_tuple2(&a, term_string(&a, names[i - 1].name),
		                             term_int(&a, names[i - 1].port)),
		                 list);
	send_reply(reply->echo, reply->call, names == NULL ? term_atom(&a, reason) : list);
	arena_close(&a);
	free(reply);
}

static void on_rpc_result(void *arg, const struct term *result, const char *reason)
{
	struct deferred_reply *reply = arg;
	struct arena a;

	arena_init(&a, ARENA_MAX);
	send_reply(reply->echo, reply->call, result != NULL ? result : term_atom(&a, reason));
	arena_close(&a);
	free(reply);
}

static const char *flood(struct echo *e, const char *node, int64_t megabytes)
{
	uint8_t *bytes = calloc(1, MEGABYTE);
	enum status st = ST_OK;

	if (bytes == NULL)
		abort();
	bytes[0] = 'b';
	for (int64_t i = 0; i < megabytes && st == ST_OK; i++)
		st = net_send(e->net, node, NET_BULK, bytes, MEGABYTE);
	free(bytes);
	return status_text(st);
}

static const struct term *nth_arg(const struct net_call *call, int64_t i)
{
	const struct term *list = call->args;

	while (i-- > 0)
		list = term_tail(list);
	return term_head(list);
}

static void start_async_call(struct echo *e, const struct net_call *call, int64_t arity)
{
	char text[NET_NAME_MAX] = "";
	size_t len;

	if (arity > 0 && term_text(nth_arg(call, 0), text, sizeof text, &len) != ST_OK)
		text[0] = '\0';
	if (strcmp(call->function, "ping") == 0 && arity == 1)
		net_ping(e->net, text, on_ping_result, deferred_reply_new(e, call->id));
	else if (strcmp(call->function, "names") == 0 && arity == 1)
		net_epmd_names(e->net, text, on_names_result, deferred_reply_new(e, call->id));
	else if (strcmp(call->function, "rpc") == 0 && arity == 4)
		net_rpc(e->net, text, term_atom_text(nth_arg(call, 1)),
		        term_atom_text(nth_arg(call, 2)), nth_arg(call, 3), 5000, on_rpc_result,
		        deferred_reply_new(e, call->id));
}

static const struct term *list_links(struct echo *e, struct arena *a)
{
	struct net_link_status status[32];
	size_t n = net_list_links(e->net, status, 32);
	const struct term *list = term_nil(a);

	for (size_t i = 0; i < n; i++)
		list = term_cons(a,
		                 term_tuple3(a, term_atom(a, status[i].node),
		                             term_bool(a, status[i].up),
		                             term_int(a, (int64_t)status[i].reconnects)),
		                 list);
	return list;
}

static const struct term *run_sync_call(struct echo *e, const struct net_call *call, int64_t arity,
                                        struct arena *a)
{
	char text[NET_NAME_MAX];
	size_t len;

	if (strcmp(call->function, "echo") == 0 && arity == 1)
		return nth_arg(call, 0);
	if (strcmp(call->function, "node") == 0)
		return term_atom(a, e->config.name);
	if (strcmp(call->function, "links") == 0)
		return list_links(e, a);
	if (strcmp(call->function, "latency") == 0) {
		const struct term *t = term_tuple3(a, term_int(a, (int64_t)e->max_rtt_us),
		                                   term_int(a, (int64_t)e->pongs),
		                                   term_int(a, (int64_t)e->bulk_bytes));

		e->max_rtt_us = 0;
		return t;
	}
	if (strcmp(call->function, "flood") == 0 && arity == 2 &&
	    term_text(nth_arg(call, 0), text, sizeof text, &len) == ST_OK)
		return term_atom(a, flood(e, text, term_int_value(nth_arg(call, 1))));
	return NULL;
}

static void stop(struct echo *e);

static void dispatch_call(struct echo *e, const struct net_call *call, struct arena *a)
{
	int64_t arity = term_length(call->args);
	const struct term *value = run_sync_call(e, call, arity, a);
	const char *f = call->function;

	if (value != NULL) {
		send_reply(e, call->id, value);
	} else if (arity == 1 && (strcmp(f, "throw") == 0 || strcmp(f, "exit") == 0)) {
		if (net_call_fail(e->net, call->id, f, nth_arg(call, 0)) != ST_OK)
			print_event("unanswered");
	} else if (arity == 1 && strcmp(f, "fail") == 0) {
		if (net_call_fail(e->net, call->id, "error", nth_arg(call, 0)) != ST_OK)
			print_event("unanswered");
	} else if (strcmp(f, "stop") == 0) {
		send_reply(e, call->id, term_atom(a, "ok"));
		stop(e);
	} else if (strcmp(f, "ping") == 0 || strcmp(f, "names") == 0 || strcmp(f, "rpc") == 0) {
		start_async_call(e, call, arity);
	} else if (strcmp(f, "never") != 0) {
		if (net_call_fail(e->net, call->id, "error", term_atom(a, "undef")) != ST_OK)
			print_event("unanswered");
	}
}

static void on_call(void *arg, const struct net_call *call)
{
	struct echo *e = arg;
	struct arena a;

	print_event("call %s %s:%s/%d", call->from, call->module, call->function,
	            (int)term_length(call->args));
	arena_init(&a, ARENA_MAX);
	dispatch_call(e, call, &a);
	arena_close(&a);
}

static void on_closed(void *arg)
{
	(void)arg;
	print_event("closed");
}

static void stop(struct echo *e)
{
	if (uv_is_closing((uv_handle_t *)&e->term))
		return;
	net_close(e->net, on_closed, e);
	uv_close((uv_handle_t *)&e->term, NULL);
	uv_close((uv_handle_t *)&e->ping, NULL);
}

static void on_sigterm(uv_signal_t *handle, int signum)
{
	(void)signum;
	stop(handle->data);
}

static int configure(struct net_config *c, int argc, char **argv)
{
	if (argc < 6 || argc - 6 > NET_MEMBERS_MAX) {
		fprintf(stderr, "usage: net_echo NAME COOKIE EPMD_PORT MIN MAX [MEMBER ...]\n");
		return -1;
	}
	snprintf(c->name, sizeof c->name, "%s", argv[1]);
	snprintf(c->cookie, sizeof c->cookie, "%s", argv[2]);
	c->epmd_port = (uint16_t)atoi(argv[3]);
	c->listen_min = (uint16_t)atoi(argv[4]);
	c->listen_max = (uint16_t)atoi(argv[5]);
	snprintf(c->interface, sizeof c->interface, "%s",
	         strncmp(strchr(argv[1], 64) + 1, "10.", 3) == 0 ? "" : "127.0.0.1");
	for (int i = 6; i < argc; i++)
		snprintf(c->members[c->n_members++], NET_NAME_MAX, "%s", argv[i]);
	c->ticktime_s = 60;
	c->peer_idle_timeout_ms = 400;
	c->listen = true;
	c->epmd = true;
	return 0;
}

int main(int argc, char **argv)
{
	static struct echo e;
	struct net_ops ops = {.arg = &e,
	                      .on_member_up = on_member_up,
	                      .on_member_down = on_member_down,
	                      .on_member_message = on_member_message,
	                      .on_call = on_call,
	                      .on_foreign_node = on_foreign_link,
	                      .on_rejected = on_rejected,
	                      .on_trace = on_trace};
	const char *reason = "";
	enum status st;

	if (configure(&e.config, argc, argv) != 0)
		return 2;
	if (uv_loop_init(&e.loop) != 0)
		return 1;
	st = net_open(&e.loop, &e.config, &ops, &e.net, &reason);
	if (st != ST_OK) {
		fprintf(stderr, "net_echo: %s: %s\n", status_text(st), reason);
		return 1;
	}
	e.ping.data = &e;
	e.term.data = &e;
	if (uv_timer_init(&e.loop, &e.ping) != 0 || uv_signal_init(&e.loop, &e.term) != 0 ||
	    uv_timer_start(&e.ping, ping_members, PING_MS, PING_MS) != 0 ||
	    uv_signal_start(&e.term, on_sigterm, SIGTERM) != 0)
		return 1;
	print_event("listening %u", net_port(e.net));
	uv_run(&e.loop, UV_RUN_DEFAULT);
	net_free(e.net);
	return uv_loop_close(&e.loop) == 0 ? 0 : 1;
}
