/* Handles write and read requests on the client channel, which applications use to store sessions
 * in the cluster.
 *
 * Runs on the node's loop thread. Each request allocates one small block, and a command is copied
 * once, into the request that waits for its commit. */
#include <stdlib.h>
#include <string.h>

#include "channel/server.h"
#include "net/socket.h"
#include "node/node_internal.h"
#include "store/command.h"
#include "store/limits.h"
#include "store/store.h"

/* An in-flight client channel request. */
struct channel_request {
	struct node *node;
	uint64_t client;
	uint64_t tag;
	int64_t start_us;
	enum metric_operation operation;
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

/* Return the metrics category of an encoded command that has not been validated yet. */
static enum metric_operation classify_command(const uint8_t *bytes)
{
	static const enum metric_operation operations[COMMAND_TYPES] = {
	    [COMMAND_CREATE] = OPERATION_CREATE, [COMMAND_PUT] = OPERATION_PUT,
	    [COMMAND_DELETE] = OPERATION_DELETE, [COMMAND_UNSET] = OPERATION_SESSION,
	    [COMMAND_CLAIM] = OPERATION_SESSION, [COMMAND_TOUCH] = OPERATION_SESSION,
	    [COMMAND_APPEND] = OPERATION_STREAM, [COMMAND_TRIM] = OPERATION_STREAM,
	    [COMMAND_CLOSE] = OPERATION_STREAM,
	};
	const unsigned type = command_type_of(bytes);

	return type < COMMAND_TYPES ? operations[type] : OPERATION_OTHER;
}

static void record_request_metrics(const struct channel_request *req, enum client_outcome outcome)
{
	static const enum metric_outcome outcomes[] = {
	    [CLIENT_OK] = OUTCOME_OK,
	    [CLIENT_NOT_FOUND] = OUTCOME_NOT_FOUND,
	    [CLIENT_FENCED] = OUTCOME_FENCED,
	    [CLIENT_UNKNOWN] = OUTCOME_UNKNOWN,
	    [CLIENT_UNCONFIRMED] = OUTCOME_UNCONFIRMED,
	    [CLIENT_BUSY] = OUTCOME_BUSY,
	    [CLIENT_INVALID] = OUTCOME_INVALID,
	};

	metrics_record_operation(&req->node->metrics, ENDPOINT_CLIENT, req->operation,
	                         outcomes[outcome], node_now_us(NULL) - req->start_us);
}

static void finish_request(struct channel_request *req, enum client_outcome outcome,
                           const uint8_t *bytes, size_t len)
{
	record_request_metrics(req, outcome);
	channel_server_respond(req->node->clients, req->client, req->tag, outcome, bytes, len);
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
		channel_server_respond(n->clients, client, f->tag, CLIENT_BUSY, NULL, 0);
		return NULL;
	}
	req->node = n;
	req->client = client;
	req->tag = f->tag;
	req->start_us = node_now_us(NULL);
	req->operation = OPERATION_GET;
	req->key_len = (uint16_t)key_len;
	return req;
}

static void handle_write(struct node *n, uint64_t client, const struct client_frame *f)
{
	struct channel_request *req = channel_request_new(n, client, f, 0);

	if (req == NULL)
		return;
	req->operation = f->len > 1 ? classify_command(f->bytes) : OPERATION_OTHER;
	req->write.done = on_write_done;
	state_submit(n->state, &req->write, f->bytes, f->len);
}

static void handle_read(struct node *n, uint64_t client, const struct client_frame *f)
{
	struct channel_request *req;

	if (f->len > SESSION_KEY_MAX) {
		channel_server_respond(n->clients, client, f->tag, CLIENT_INVALID, NULL, 0);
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

bool node_open_clients(struct node *n)
{
	const struct channel_server_ops ops = {n, on_request};
	const struct channel_server_config config = {
	    n->config->node_name, n->config->cookie, n->config->client_interface,
	    (uint16_t)n->config->client_port, n->config->previous_cookie};
	enum status st;

	if (n->config->client_port == 0)
		return true;
	st = channel_server_open(loop_uv(n->loop), &config, &ops, &n->clients);
	if (st == ST_OK)
		return true;
	log_line(n->log, LOG_ERROR,
	         "The client channel cannot listen on %s, port %u: %s. Choose another client_port "
	         "or client_interface, or set client_port to 0 to disable the channel",
	         n->config->client_interface, n->config->client_port, net_socket_listen_error(st));
	return false;
}
