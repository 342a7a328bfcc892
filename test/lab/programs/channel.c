/* Adds the client channel (test/support/channel) to a node, so that tests can read and write the
 * store directly. ERLMCP_CLIENT_PORT and ERLMCP_CLIENT_INTERFACE say where it listens.
 *
 * Runs on the node's loop thread. Each request allocates one small block, and a command is copied
 * once, into the request that waits for its commit. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "channel/server.h"
#include "lib/net/socket.h"
#include "node/feature/feature.h"
#include "node/node_internal.h"
#include "replication/store/command.h"
#include "replication/store/limits.h"
#include "replication/store/store.h"

struct channel_settings {
	uint32_t port;                      /* 0 disables the channel */
	char interface[CONFIG_ADDRESS_MAX]; /* listen address */
};

/* clang-format off */
static const struct config_key keys[] = {
	{ .name = "client_port", .type = CONFIG_INT, .offset = offsetof(struct channel_settings, port),
	  .max = UINT16_MAX, .default_value = "0", .env = "ERLMCP_CLIENT_PORT", .unit = "port",
	  .help = "Port of the client channel. 0 disables it." },
	{ .name = "client_interface", .type = CONFIG_ADDRESS, .offset = offsetof(struct channel_settings, interface),
	  .default_value = "127.0.0.1", .env = "ERLMCP_CLIENT_INTERFACE",
	  .help = "Address on which the client channel listens. Its traffic is not encrypted." },
	{0},
};
/* clang-format on */

static const struct feature channel_feature = {
    .settings = {.keys = keys, .size = sizeof(struct channel_settings)}};

static struct channel_server *server; /* NULL if the channel is disabled */

/* An in-flight client channel request. */
struct channel_request {
	struct node *node;
	uint64_t client;
	uint64_t tag;
	struct state_write write;
	struct state_query read;
	struct session_id id; /* session to read from */
	enum client_outcome read_outcome;
	const uint8_t *value; /* borrowed from the store */
	size_t value_len;
	uint16_t key_len;
	uint8_t key[]; /* key to read */
};

static enum client_outcome status_to_outcome(enum status st, bool is_read)
{
	switch (st) {
	case ST_OK:
		return CLIENT_OK;
	case ST_FENCED:
	case ST_DISK_STALLED:
	case ST_CLOSED:
		return CLIENT_FENCED;
	case ST_BUSY:
	case ST_NOMEM:
	case ST_NO_SPACE:
		return CLIENT_BUSY;
	default:
		return is_read ? CLIENT_UNCONFIRMED : CLIENT_UNKNOWN;
	}
}

static void finish_request(struct channel_request *req, enum client_outcome outcome,
                           const uint8_t *bytes, size_t len)
{
	channel_server_respond(server, req->client, req->tag, outcome, bytes, len);
	free(req);
}

static void on_write_done(struct state_write *write, enum status st,
                          const struct store_reply *result)
{
	struct channel_request *req = CONTAINER_OF(write, struct channel_request, write);

	(void)result;
	if (st == ST_INVALID)
		finish_request(req, CLIENT_INVALID, (const uint8_t *)write->error,
		               strlen(write->error));
	else
		finish_request(req, status_to_outcome(st, false), write->result, write->result_len);
}

static void read_value(struct state_query *read, const struct store *store)
{
	struct channel_request *req = CONTAINER_OF(read, struct channel_request, read);
	const enum status st =
	    store_get_value(store, &req->id, req->key, req->key_len, &req->value, &req->value_len);

	req->read_outcome = st == ST_OK ? CLIENT_OK : CLIENT_NOT_FOUND;
}

static void on_read_done(struct state_query *read, enum status st)
{
	struct channel_request *req = CONTAINER_OF(read, struct channel_request, read);

	if (st != ST_OK) {
		finish_request(req, status_to_outcome(st, true), NULL, 0);
		return;
	}
	core_touch(req->node->core, &req->id);
	finish_request(req, req->read_outcome, req->value,
	               req->read_outcome == CLIENT_OK ? req->value_len : 0);
}

static struct channel_request *channel_request_new(struct node *n, uint64_t client,
                                                   const struct client_frame *f, size_t key_len)
{
	struct channel_request *req = calloc(1, sizeof *req + key_len);

	if (req == NULL) {
		channel_server_respond(server, client, f->tag, CLIENT_BUSY, NULL, 0);
		return NULL;
	}
	req->node = n;
	req->client = client;
	req->tag = f->tag;
	req->key_len = (uint16_t)key_len;
	return req;
}

static void handle_write(struct node *n, uint64_t client, const struct client_frame *f)
{
	struct channel_request *req = channel_request_new(n, client, f, 0);

	if (req == NULL)
		return;
	req->write.done = on_write_done;
	state_submit(n->state, &req->write, f->bytes, f->len);
}

static void handle_read(struct node *n, uint64_t client, const struct client_frame *f)
{
	struct channel_request *req;

	if (f->len > SESSION_KEY_MAX) {
		channel_server_respond(server, client, f->tag, CLIENT_INVALID, NULL, 0);
		return;
	}
	req = channel_request_new(n, client, f, f->len);
	if (req == NULL)
		return;
	memcpy(req->id.bytes, f->session_id, SESSION_ID_BYTES);
	memcpy(req->key, f->bytes, f->len);
	req->read.on_read = read_value;
	req->read.done = on_read_done;
	state_read(n->state, &req->read);
}

static void on_request(void *arg, uint64_t client, const struct client_frame *frame)
{
	if (frame->type == CLIENT_WRITE)
		handle_write(arg, client, frame);
	else
		handle_read(arg, client, frame);
}

/* --- The node's life cycle, through the linker's --wrap option --- */

void __real_node_init_api(struct node *n);
void __wrap_node_init_api(struct node *n);
void __real_node_metrics_on_iteration(struct node *n, int64_t start_us);
void __wrap_node_metrics_on_iteration(struct node *n, int64_t start_us);
void __real_loop_close(struct loop *loop);
void __wrap_loop_close(struct loop *loop);
void __real_control_server_free(struct control_server *control);
void __wrap_control_server_free(struct control_server *control);

/* Called once, after the replica has started. */
void __wrap_node_init_api(struct node *n)
{
	const struct channel_settings *settings = feature_context(&channel_feature)->settings;
	const struct channel_server_ops ops = {n, on_request};
	const struct channel_server_config config = {n->config->node_name, n->config->cookie,
	                                             settings->interface, (uint16_t)settings->port,
	                                             n->config->previous_cookie};
	enum status st;

	__real_node_init_api(n);
	if (settings->port == 0)
		return;
	st = channel_server_open(loop_uv(n->loop), &config, &ops, &server);
	if (st == ST_OK)
		return;
	(void)fprintf(stderr, "The client channel cannot listen on %s, port %u: %s\n",
	              settings->interface, settings->port, net_socket_listen_error(st));
	_Exit(EXIT_START);
}

/* Called at the end of each iteration of the loop. */
void __wrap_node_metrics_on_iteration(struct node *n, int64_t start_us)
{
	if (server != NULL)
		channel_server_flush(server);
	__real_node_metrics_on_iteration(n, start_us);
}

static void on_closed(void *arg)
{
	(void)arg;
}

/* Called when the node stops. The loop runs until all handles are closed. */
void __wrap_loop_close(struct loop *loop)
{
	__real_loop_close(loop);
	if (server != NULL)
		channel_server_close(server, on_closed, NULL);
}

/* Called after the loop has ended. */
void __wrap_control_server_free(struct control_server *control)
{
	__real_control_server_free(control);
	channel_server_free(server);
	server = NULL;
}

/* The program has erlmcp's main(), so this registers before it. */
__attribute__((constructor)) static void register_channel(void)
{
	feature_register(&channel_feature);
}
