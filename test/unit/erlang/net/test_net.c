/* Tests for distribution links between nodes and for the handling of unauthenticated
 * connections. */
#include <signal.h>
#include <sys/wait.h>

#include "erlang/net/internal.h"
#include "erlang/term/term.h"
#include "lib/base/arena.h"
#include "net_fixture.h"

TEST_FIXTURE(fixture_open, fixture_close);

TEST(two_members_have_exactly_one_link)
{
	struct fixture *w = *state;
	struct net_link_status links[4];

	node_start(w, 0, 'a', "b", "cookie");
	node_start(w, 1, 'b', "a", "cookie");
	AWAIT(w, w->nodes[0].up == 1 && w->nodes[1].up == 1);
	assert_int_equal(w->nodes[0].down + w->nodes[1].down, 0);
	assert_int_equal(net_list_links(w->nodes[0].net, links, 4), 1);
	assert_true(links[0].up);
	assert_string_equal(links[0].node, "b@127.0.0.1");
}

static void hold_call(void *arg, const struct net_call *call)
{
	(void)arg;
	(void)call;
}

static void count_reply(void *arg, const struct term *result, const char *reason)
{
	(void)reason;
	*(unsigned *)arg += result != NULL;
}

static void count_pong(void *arg, bool pong)
{
	*(unsigned *)arg += pong;
}

TEST(reply_from_another_node_is_ignored)
{
	struct fixture *w = *state;
	const struct term *from;
	struct dist_message forged;
	struct net *caller;
	unsigned replies = 0;
	unsigned pongs = 0;
	struct arena a;

	node_start(w, 0, 'a', "bc", "cookie");
	node_start(w, 1, 'b', "a", "cookie");
	node_start(w, 2, 'c', "a", "cookie");
	AWAIT(w, w->nodes[0].up == 2 && w->nodes[1].up == 1 && w->nodes[2].up == 1);
	caller = w->nodes[0].net;
	w->nodes[1].net->ops.on_call = hold_call;
	arena_init(&a, 1 << 20);
	net_rpc(caller, "b@127.0.0.1", "m", "f", term_nil(&a), 60000, count_reply, &replies);
	/* A ping with the same ID yields the {Pid, Tag} that the reply would be addressed to. */
	forged = services_build_ping(&peer_find(caller, "b@127.0.0.1")->link->services, &a,
	                             caller->last_request_id);
	from = term_element(forged.payload, 1);
	forged.control =
	    term_tuple3(&a, term_int(&a, CONTROL_SEND), term_atom(&a, ""), term_element(from, 0));
	forged.payload = term_tuple2(&a, term_element(from, 1), term_atom(&a, "forged"));
	assert_int_equal(
	    link_send_message(peer_find(w->nodes[2].net, "a@127.0.0.1")->link, &forged), ST_OK);
	net_ping(caller, "c@127.0.0.1", count_pong, &pongs); /* its reply follows the forgery */
	AWAIT(w, pongs == 1);
	assert_int_equal(replies, 0);
	assert_int_equal(
	    link_send_message(peer_find(w->nodes[1].net, "a@127.0.0.1")->link, &forged), ST_OK);
	AWAIT(w, replies == 1);
	arena_close(&a);
}

TEST(unreachable_member_is_reported_with_reason)
{
	struct fixture *w = *state;

	node_start(w, 0, 'a', "b", "cookie");
	AWAIT(w, w->nodes[0].waiting[0] != '\0');
	assert_string_equal(w->nodes[0].waiting, "b@127.0.0.1 node is not registered with EPMD");
	node_start(w, 1, 'b', "a", "cookie");
	AWAIT(w, w->nodes[0].up == 1 && w->nodes[1].up == 1);
	assert_string_equal(w->nodes[1].waiting, "");
}

TEST(messages_arrive_in_order_and_urgent_ones_first)
{
	static uint8_t big[3 * 1024 * 1024] = "B";
	struct fixture *w = *state;
	struct net_conn *link;
	bool was_writing;

	node_start(w, 0, 'a', "b", "cookie");
	node_start(w, 1, 'b', "a", "cookie");
	AWAIT(w, w->nodes[0].up == 1 && w->nodes[1].up == 1);
	assert_int_equal(net_send(w->nodes[0].net, "b@127.0.0.1", NET_BULK, big, sizeof big),
	                 ST_OK);
	/* Keep the link busy. Otherwise, a delayed ACK could open the send window, and a digit
	 * would be sent before the urgent message exists. */
	link = peer_find(w->nodes[0].net, "b@127.0.0.1")->link;
	was_writing = link->writing;
	link->writing = true;
	for (char c = '0'; c <= '9'; c++)
		assert_int_equal(
		    net_send(w->nodes[0].net, "b@127.0.0.1", NET_NORMAL, (const uint8_t *)&c, 1),
		    ST_OK);
	assert_int_equal(
	    net_send(w->nodes[0].net, "b@127.0.0.1", NET_URGENT, (const uint8_t *)"!", 1), ST_OK);
	link->writing = was_writing;
	link_flush(link);
	AWAIT(w, w->nodes[1].n_received == 12);
	assert_memory_equal(w->nodes[1].received, "!0123456789B", 12);
	assert_int_equal(w->nodes[1].bytes, sizeof big + 11);
	assert_int_equal(net_send(w->nodes[0].net, "c@127.0.0.1", NET_BULK, big, 1), ST_CLOSED);
}

TEST(members_reconnect_after_node_serving_epmd_restarts)
{
	struct fixture *w = *state;

	node_start(w, 0, 'a', "bc", "cookie");
	node_start(w, 1, 'b', "ac", "cookie");
	node_start(w, 2, 'c', "ab", "cookie");
	AWAIT(w, w->nodes[0].up == 2 && w->nodes[1].up == 2 && w->nodes[2].up == 2);
	AWAIT(w, w->nodes[0].liveness_up == 2 && w->nodes[1].liveness_up == 2 &&
	             w->nodes[2].liveness_up == 2);
	node_stop(w, 0);
	AWAIT(w, w->nodes[1].down == 1 && w->nodes[2].down == 1);
	AWAIT(w, w->nodes[1].dead == 1 && w->nodes[2].dead == 1);
	node_start(w, 0, 'a', "bc", "cookie");
	AWAIT(w, w->nodes[0].up == 4 && w->nodes[1].up == 3 && w->nodes[2].up == 3);
}

TEST(wrong_cookie_is_reported_with_node_name)
{
	struct fixture *w = *state;

	node_start(w, 0, 'a', "", "cookie");
	node_start(w, 1, 'b', "a", "other");
	AWAIT(w, w->nodes[0].refused[0] != '\0');
	assert_string_equal(w->nodes[0].refused, "b@127.0.0.1 wrong cookie");
	AWAIT(w, w->nodes[1].refusal == REFUSAL_WRONG_COOKIE);
	/* An inbound connection can claim any name, so only the node that dialed a member's address
	 * reports the rejection. */
	assert_int_equal(w->nodes[0].refusal, REFUSAL_NONE);
	assert_int_equal(w->nodes[0].up + w->nodes[1].up, 0);
}

/* Each link is dialed from one side only. */
TEST(rotating_node_connects_with_both_cookies)
{
	struct fixture *w = *state;

	node_start(w, 0, 'a', "", "old");
	w->previous_cookie = "old";
	node_start(w, 1, 'b', "a", "new");
	w->previous_cookie = NULL;
	node_start(w, 2, 'c', "b", "old");
	node_start(w, 3, 'd', "b", "new");
	AWAIT(w, w->nodes[1].up == 1 && w->nodes[2].up == 1 && w->nodes[3].up == 1);
	assert_int_equal(w->nodes[1].refusal, REFUSAL_NONE);
	assert_string_equal(w->nodes[1].refused, "");
}

TEST(rotating_node_rejects_other_cookies)
{
	struct fixture *w = *state;

	node_start(w, 0, 'a', "b", "other");
	node_start(w, 2, 'c', "d", "");
	node_start(w, 3, 'd', "", "new");
	w->previous_cookie = "old";
	node_start(w, 1, 'b', "a", "new");
	for (size_t i = 0; i < 3; i++) {
		AWAIT(w, w->nodes[i].refusal == REFUSAL_WRONG_COOKIE);
		assert_int_equal(w->nodes[i].up, 0);
	}
}

/* EPMD does not register the duplicate name, but the second node can still make outbound
 * connections. */
TEST(duplicate_member_name_is_rejected)
{
	struct fixture *w = *state;

	node_start(w, 0, 'a', "b", "cookie");
	node_start(w, 1, 'b', "a", "cookie");
	AWAIT(w, w->nodes[0].up == 1 && w->nodes[1].up == 1);
	node_start(w, 2, 'b', "a", "cookie");
	AWAIT(w, strstr(w->nodes[0].refused, "b@127.0.0.1 duplicate node name") != NULL);
	/* A restart can cause one rejection too. */
	assert_null(net_find_duplicate(w->nodes[0].net));
	assert_int_equal(w->nodes[0].down, 0);
	assert_int_equal(w->nodes[2].up, 0);
	AWAIT(w, w->nodes[2].refusal == REFUSAL_DUPLICATE_NAME);
}

struct raw_client {
	uv_tcp_t tcp;
	uv_connect_t connect;
	const char *payload;
	bool closed;
	char chunk[256];
};

static void raw_client_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
	struct raw_client *s = handle->data;

	(void)suggested;
	*ret = uv_buf_init(s->chunk, sizeof s->chunk);
}

static void raw_client_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *chunk)
{
	struct raw_client *s = stream->data;

	(void)chunk;
	if (n >= 0)
		return;
	s->closed = true;
	uv_close((uv_handle_t *)stream, NULL);
}

static void raw_client_connected(uv_connect_t *req, int status)
{
	struct raw_client *s = req->data;
	char text[64];
	uv_buf_t bytes;

	assert_int_equal(status, 0);
	snprintf(text, sizeof text, "%s", s->payload);
	bytes = uv_buf_init(text, (unsigned)strlen(text));
	if (bytes.len > 0)
		assert_int_equal(uv_try_write((uv_stream_t *)&s->tcp, &bytes, 1), bytes.len);
	assert_int_equal(uv_read_start((uv_stream_t *)&s->tcp, raw_client_alloc, raw_client_read),
	                 0);
}

static void raw_client_connect(struct fixture *w, struct raw_client *s, uint16_t port,
                               const char *payload)
{
	struct sockaddr_in address;

	memset(s, 0, sizeof *s);
	s->payload = payload;
	s->tcp.data = s;
	s->connect.data = s;
	assert_int_equal(uv_ip4_addr("127.0.0.1", port, &address), 0);
	assert_int_equal(uv_tcp_init(&w->loop, &s->tcp), 0);
	assert_int_equal(
	    uv_tcp_connect(&s->connect, &s->tcp, (struct sockaddr *)&address, raw_client_connected),
	    0);
}

TEST(malformed_and_idle_handshakes_are_closed)
{
	struct fixture *w = *state;
	static struct raw_client http;
	static struct raw_client silent;
	static struct raw_client epmd;

	node_start(w, 0, 'a', "", "cookie");
	raw_client_connect(w, &silent, net_port(w->nodes[0].net), "");
	raw_client_connect(w, &http, net_port(w->nodes[0].net), "GET / HTTP/1.1\r\n\r\n");
	AWAIT(w, http.closed);
	assert_non_null(strstr(w->nodes[0].refused, "malformed handshake"));
	AWAIT(w, silent.closed);
	assert_non_null(strstr(w->nodes[0].refused, "handshake timed out"));
	node_start(w, 1, 'b', "a", "cookie");
	raw_client_connect(w, &epmd, w->base_port, "GET / HTTP/1.1\r\n\r\n");
	AWAIT(w, epmd.closed);
}

TEST(unauthenticated_connections_are_limited)
{
	static struct raw_client clients[90];
	struct fixture *w = *state;
	unsigned n = 0;

	node_start(w, 0, 'a', "", "cookie");
	for (size_t i = 0; i < 90; i++)
		raw_client_connect(w, &clients[i], net_port(w->nodes[0].net), "");
	AWAIT(w, strstr(w->nodes[0].refused, "too many unauthenticated connections") != NULL);
	AWAIT(w, net_rejection_count(w->nodes[0].net) == 90 - 80);
	node_stop(w, 0);
	for (size_t i = 0; i < 90; i++) {
		AWAIT(w, clients[i].closed);
		n++;
	}
	assert_int_equal(n, 90);
}

TEST(busy_port_is_skipped_and_exhausted_range_reported)
{
	struct fixture *w = *state;
	struct net_ops ops = ops_for(&w->nodes[2]);
	struct net_config config;
	struct net *net = NULL;
	const char *reason = "";

	node_start(w, 0, 'a', "", "cookie");
	node_start(w, 1, 'b', "", "cookie");
	assert_int_equal(net_port(w->nodes[0].net), w->base_port + 1);
	assert_int_equal(net_port(w->nodes[1].net), w->base_port + 2);
	config_for(w, 'c', &config);
	config.listen_max = (uint16_t)(w->base_port + 2);
	assert_int_equal(net_open(&w->loop, &config, &ops, &net, &reason), ST_EXISTS);
	assert_non_null(strstr(reason, "inet_dist_listen_min"));
	assert_null(net);
}

TEST(invalid_settings_are_reported)
{
	struct fixture *w = *state;
	struct net_ops ops = ops_for(&w->nodes[0]);
	struct net_config config;
	struct net *net = NULL;
	const char *reason = "";

	config_for(w, 'a', &config);
	snprintf(config.interface, sizeof config.interface, "no address");
	assert_int_equal(net_open(&w->loop, &config, &ops, &net, &reason), ST_INVALID);
	assert_non_null(strstr(reason, "not an address of this host"));
	config_for(w, 'a', &config);
	config.listen_min = (uint16_t)(config.listen_max + 1);
	assert_int_equal(net_open(&w->loop, &config, &ops, &net, &reason), ST_INVALID);
	assert_non_null(strstr(reason, "swap the values"));
	config_for(w, 'a', &config);
	snprintf(config.name, sizeof config.name, "nohost");
	assert_int_equal(net_open(&w->loop, &config, &ops, &net, &reason), ST_INVALID);
	assert_non_null(strstr(reason, "name@host"));
}

struct query_results {
	int pong; /* 1 for pong, 0 for pang, -1 while pending */
	bool names_received;
	size_t names;
};

static void on_pong(void *arg, bool pong)
{
	struct query_results *a = arg;

	a->pong = pong;
}

static void on_names(void *arg, const struct net_epmd_entry *names, size_t n, const char *reason)
{
	struct query_results *a = arg;

	assert_non_null(names);
	assert_null(reason);
	a->names_received = true;
	a->names = n;
}

TEST(ping_and_names_queries_complete)
{
	struct fixture *w = *state;
	struct query_results a = {-1, false, 0};

	node_start(w, 0, 'a', "b", "cookie");
	node_start(w, 1, 'b', "a", "cookie");
	node_start(w, 2, 'c', "", "cookie");
	AWAIT(w, w->nodes[0].up == 1 && w->nodes[1].up == 1);
	net_ping(w->nodes[0].net, "b@127.0.0.1", on_pong, &a);
	AWAIT(w, a.pong == 1);
	a.pong = -1;
	net_ping(w->nodes[0].net, "z@127.0.0.1", on_pong, &a);
	AWAIT(w, a.pong == 0);
	/* EPMD registration is asynchronous. */
	while (a.names < 3) {
		a.names_received = false;
		net_epmd_names(w->nodes[0].net, "127.0.0.1", on_names, &a);
		AWAIT(w, a.names_received);
	}
	a.pong = -1;
	net_ping(w->nodes[2].net, "a@127.0.0.1", on_pong, &a);
	AWAIT(w, a.pong == 1);
}

TEST(a_removed_member_is_disconnected_and_a_new_one_connected)
{
	struct fixture *w = *state;

	node_start(w, 0, 'a', "b", "cookie");
	node_start(w, 1, 'b', "a", "cookie");
	AWAIT(w, w->nodes[0].up == 1 && w->nodes[1].up == 1);
	net_member_remove(w->nodes[1].net, "a@127.0.0.1");
	net_member_remove(w->nodes[0].net, "b@127.0.0.1");
	AWAIT(w, w->nodes[0].down == 1 && w->nodes[1].down == 1);
	assert_int_equal(net_member_add(w->nodes[0].net, "b@127.0.0.1"), ST_OK);
	assert_int_equal(net_member_add(w->nodes[1].net, "a@127.0.0.1"), ST_OK);
	AWAIT(w, w->nodes[0].up >= 2 && w->nodes[1].up >= 2);
	assert_int_equal(net_member_add(w->nodes[0].net, "a@127.0.0.1"), ST_INVALID);
}

/* Closing a link also closes its liveness connection, which must not be mistaken for the peer's
 * exit. */
TEST(reconnecting_member_is_not_reported_dead)
{
	struct fixture *w = *state;

	node_start(w, 0, 'a', "b", "cookie");
	node_start(w, 1, 'b', "a", "cookie");
	AWAIT(w, w->nodes[0].liveness_up == 1 && w->nodes[1].liveness_up == 1);
	assert_true(w->nodes[0].endpoints[0] == w->nodes[1].endpoints[1] &&
	            w->nodes[0].endpoints[0] != 0);
	assert_true(w->nodes[0].endpoints[1] == w->nodes[1].endpoints[0] &&
	            w->nodes[0].endpoints[1] != 0);
	for (unsigned i = 1; i < 4; i++) {
		net_member_remove(w->nodes[i % 2].net, i % 2 ? "a@127.0.0.1" : "b@127.0.0.1");
		assert_int_equal(
		    net_member_add(w->nodes[i % 2].net, i % 2 ? "a@127.0.0.1" : "b@127.0.0.1"),
		    ST_OK);
		AWAIT(w, w->nodes[0].liveness_up > i && w->nodes[1].liveness_up > i);
	}
	assert_int_equal(w->nodes[0].dead + w->nodes[1].dead, 0);
}

/* Fork a process that runs node b, a peer of a, until it is killed. Returns its pid. The pipe
 * *ret_ready reaches EOF once b has its liveness connection. */
static pid_t fork_member(struct fixture *w, int *ret_ready)
{
	struct fixture own = {
	    .host = w->host, .interface = w->interface, .base_port = w->base_port};
	int ready[2];
	pid_t pid;

	assert_int_equal(pipe(ready), 0);
	pid = fork();
	assert_true(pid >= 0);
	if (pid != 0) {
		close(ready[1]);
		*ret_ready = ready[0];
		return pid;
	}
	if (uv_loop_init(&own.loop) == 0)
		node_start(&own, 1, 'b', "a", "cookie");
	while (own.nodes[1].liveness_up == 0)
		(void)uv_run(&own.loop, UV_RUN_ONCE);
	close(ready[1]);
	for (;;)
		(void)uv_run(&own.loop, UV_RUN_DEFAULT);
}

/* When a process with unread data is killed, its link is reset, but its liveness connection closes
 * cleanly. */
TEST(exit_of_peer_with_unread_data_is_detected)
{
	struct fixture *w = *state;
	int ready;
	const pid_t pid = fork_member(w, &ready);
	int status = 0;
	char none;

	node_start(w, 0, 'a', "b", "cookie");
	AWAIT(w, w->nodes[0].up == 1 && w->nodes[0].liveness_up == 1);
	/* Wait until the child has drained the liveness connection; unread data would reset that
	 * one too. */
	assert_int_equal(read(ready, &none, 1), 0);
	close(ready);
	assert_int_equal(kill(pid, SIGSTOP), 0);
	assert_int_equal(waitpid(pid, &status, WUNTRACED), pid);
	assert_int_equal(
	    net_send(w->nodes[0].net, "b@127.0.0.1", NET_URGENT, (const uint8_t *)"?", 1), ST_OK);
	net_flush(w->nodes[0].net);
	assert_int_equal(w->nodes[0].dead, 0);
	assert_int_equal(kill(pid, SIGKILL), 0);
	AWAIT(w, w->nodes[0].down == 1 && w->nodes[0].dead == 1);
	assert_string_equal(w->nodes[0].down_reason, "connection reset by peer");
	assert_int_equal(waitpid(pid, &status, 0), pid);
}
