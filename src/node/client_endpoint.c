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
struct asked {
	struct node *node;
	uint64_t client;
	uint64_t tag;
	int64_t began_us;
	enum metric_operation operation;
	struct state_call write;
	struct state_look read;
	struct session_id id; /* session to read from */
	enum client_outcome found;
	const uint8_t *value; /* borrowed from the store */
	size_t value_len;
	uint16_t key_len;
	uint8_t key[]; /* key to read */
};

static enum client_outcome outcome_of(enum status st, bool read)
{
	switch (st) {
	case ST_OK:
		return CLIENT_OK;
	case ST_FENCED:
	case ST_BEHIND:
	case ST_CLOSED:
		return CLIENT_FENCED;
	case ST_BUSY:
	case ST_NOMEM:
	case ST_NO_SPACE:
		return CLIENT_BUSY;
	default:
		return read ? CLIENT_UNCONFIRMED : CLIENT_UNKNOWN;
	}
}

/* Return the metrics category of an encoded command that has not been validated yet. */
static enum metric_operation operation_of(const uint8_t *bytes)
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

static void measure(const struct asked *a, enum client_outcome outcome)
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

	metrics_operation(&a->node->metrics, ENDPOINT_CLIENT, a->operation, outcomes[outcome],
	                  node_now_us(NULL) - a->began_us);
}

static void answer(struct asked *a, enum client_outcome outcome, const uint8_t *bytes, size_t len)
{
	measure(a, outcome);
	clients_answer(a->node->clients, a->client, a->tag, outcome, bytes, len);
	free(a);
}

static void written(struct state_call *write, enum status st, const struct store_answer *result)
{
	struct asked *a = CONTAINER_OF(write, struct asked, write);

	(void)result;
	if (st == ST_INVALID)
		answer(a, CLIENT_INVALID, (const uint8_t *)write->why, strlen(write->why));
	else
		answer(a, outcome_of(st, false), write->result, write->result_len);
}

static void look(struct state_look *read, const struct store *store)
{
	struct asked *a = CONTAINER_OF(read, struct asked, read);
	const enum status st =
	    store_value(store, &a->id, a->key, a->key_len, &a->value, &a->value_len);

	a->found = st == ST_OK ? CLIENT_OK : CLIENT_NOT_FOUND;
}

static void looked(struct state_look *read, enum status st)
{
	struct asked *a = CONTAINER_OF(read, struct asked, read);

	if (st != ST_OK) {
		answer(a, outcome_of(st, true), NULL, 0);
		return;
	}
	core_used(a->node->core, &a->id);
	answer(a, a->found, a->value, a->found == CLIENT_OK ? a->value_len : 0);
}

static struct asked *asked_new(struct node *n, uint64_t client, const struct client_frame *f,
                               size_t key_len)
{
	struct asked *a = calloc(1, sizeof *a + key_len);

	if (a == NULL) {
		clients_answer(n->clients, client, f->tag, CLIENT_BUSY, NULL, 0);
		return NULL;
	}
	a->node = n;
	a->client = client;
	a->tag = f->tag;
	a->began_us = node_now_us(NULL);
	a->operation = OPERATION_GET;
	a->key_len = (uint16_t)key_len;
	return a;
}

static void on_write(struct node *n, uint64_t client, const struct client_frame *f)
{
	struct asked *a = asked_new(n, client, f, 0);

	if (a == NULL)
		return;
	a->operation = f->len > 1 ? operation_of(f->bytes) : OPERATION_OTHER;
	a->write.done = written;
	state_send(n->state, &a->write, f->bytes, f->len);
}

static void on_read(struct node *n, uint64_t client, const struct client_frame *f)
{
	struct asked *a;

	if (f->len > SESSION_KEY_MAX) {
		clients_answer(n->clients, client, f->tag, CLIENT_INVALID, NULL, 0);
		return;
	}
	a = asked_new(n, client, f, f->len);
	if (a == NULL)
		return;
	memcpy(a->id.bytes, f->id, SESSION_ID_BYTES);
	memcpy(a->key, f->bytes, f->len);
	a->read.look = look;
	a->read.done = looked;
	state_read(n->state, &a->read);
}

static void on_request(void *arg, uint64_t client, const struct client_frame *frame)
{
	if (frame->type == CLIENT_WRITE)
		on_write(arg, client, frame);
	else
		on_read(arg, client, frame);
}

bool node_open_clients(struct node *n)
{
	const struct clients_ops ops = {n, on_request};
	const struct clients_config config = {n->config->node_name, n->config->cookie,
	                                      n->config->client_interface,
	                                      (uint16_t)n->config->client_port};
	enum status st;

	if (n->config->client_port == 0)
		return true;
	st = clients_open(loop_uv(n->loop), &config, &ops, &n->clients);
	if (st == ST_OK)
		return true;
	log_line(n->log, LOG_ERROR,
	         "The client channel cannot listen on %s, port %u: %s. Choose another client_port "
	         "or client_interface, or port 0 for no such channel",
	         n->config->client_interface, n->config->client_port, net_socket_listen_error(st));
	return false;
}
