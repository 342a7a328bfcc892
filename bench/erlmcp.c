/* Benchmark driver for erlmcp's client channel (test/support/channel/wire.h). Each
 * client uses its own session. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "bench.h"
#include "channel/wire.h"
#include "replication/store/command.h"
#include "replication/store/store.h"

enum { SETUP_CREATE, SETUP_PUT, SETUP_STEPS, COMMAND_BYTES_MAX = 80 * 1024 };

static const uint8_t key[] = "value";

struct erlmcp {
	uint8_t nonce[CLIENT_NONCE_SIZE]; /* the client's nonce */
	uint8_t server_nonce[CLIENT_NONCE_SIZE];
	struct buf command;      /* scratch buffer for encoding a command */
	struct session_id ids[]; /* session ID of each client */
};

static void erlmcp_open(struct connection *c)
{
	struct erlmcp *e = calloc(1, sizeof *e + c->load->clients_per_conn * sizeof e->ids[0]);

	if (e == NULL || getrandom(e->nonce, sizeof e->nonce, 0) != sizeof e->nonce)
		die("out of memory");
	buf_init(&e->command, COMMAND_BYTES_MAX);
	c->state = e;
}

static void erlmcp_close(struct connection *c)
{
	struct erlmcp *e = c->state;

	buf_close(&e->command);
	free(e);
}

static void random_session_id(struct load *l, struct session_id *ret)
{
	const uint64_t words[2] = {prng_next(&l->prng), prng_next(&l->prng)};

	memcpy(ret->bytes, words, sizeof ret->bytes);
}

static void encode_read(struct connection *c, const struct load_client *s)
{
	const struct erlmcp *e = c->state;
	const struct client_frame f = {.type = CLIENT_READ,
	                               .tag = s->index,
	                               .session_id = e->ids[s->index].bytes,
	                               .bytes = key,
	                               .len = sizeof key - 1};

	client_frame_encode(&c->out, &f);
}

static void erlmcp_encode_request(struct connection *c, struct load_client *s)
{
	const struct command_key put_key = {.bytes = key, .len = sizeof key - 1};
	const struct command_header head = {0};
	struct session_attrs attrs = {.info = load_next_value(c->load)};
	struct erlmcp *e = c->state;
	struct client_frame f = {.type = CLIENT_WRITE, .tag = s->index};
	struct session_id *id = &e->ids[s->index];

	if (s->op == OP_READ) {
		encode_read(c, s);
		return;
	}
	buf_reset(&e->command);
	if (s->op == OP_CREATE || (s->op == OP_SETUP && s->setup_step == SETUP_CREATE)) {
		if (s->retries == 0)
			random_session_id(c->load, id);
		attrs.info_len = s->op == OP_CREATE ? c->load->options.value_bytes : 0;
		command_create(&e->command, &head, id, &attrs);
	} else {
		command_put(&e->command, &head, id, &put_key, load_next_value(c->load),
		            c->load->options.value_bytes);
	}
	if (buf_status(&e->command) != ST_OK)
		die("out of memory");
	f.bytes = e->command.base;
	f.len = e->command.len;
	client_frame_encode(&c->out, &f);
}

static void handle_hello(struct connection *c, const struct client_frame *f)
{
	struct erlmcp *e = c->state;
	uint8_t proof[CLIENT_PROOF_SIZE];
	struct client_frame reply = {.type = CLIENT_PROVE, .nonce = e->nonce, .proof = proof};

	if (f->version != CLIENT_VERSION)
		die("unsupported server protocol version %u", f->version);
	memcpy(e->server_nonce, f->nonce, CLIENT_NONCE_SIZE);
	if (client_proof_compute(c->load->options.cookie, false, f->nonce, e->nonce, proof) !=
	    ST_OK)
		die("cannot compute the handshake HMAC");
	client_frame_encode(&c->out, &reply);
}

static void handle_welcome(struct connection *c, const struct client_frame *f)
{
	const struct erlmcp *e = c->state;
	uint8_t expected[CLIENT_PROOF_SIZE];

	if (client_proof_compute(c->load->options.cookie, true, e->nonce, e->server_nonce,
	                         expected) != ST_OK ||
	    !client_proof_equal(expected, f->proof))
		die("server authentication failed: cookie mismatch");
	connection_ready(c);
}

static void handle_done(struct connection *c, const struct client_frame *f)
{
	struct store_reply reply;
	struct load_client *s;

	if (f->tag >= c->load->clients_per_conn)
		die("received a response with an unknown tag");
	s = &c->clients[f->tag];
	if (f->outcome != CLIENT_OK)
		request_complete(s, client_outcome_text(f->outcome));
	else if (s->op == OP_READ)
		request_complete(s, f->len == c->load->options.value_bytes ? NULL
		                                                           : "wrong value size");
	else if (store_result_decode(f->bytes, f->len, &reply) != ST_OK)
		request_complete(s, "malformed result");
	else if (reply.result == RESULT_EXISTS && s->op == OP_CREATE && s->retries > 0)
		request_complete(s, NULL); /* an earlier attempt created the session */
	else
		request_complete(s, reply.result == RESULT_OK ? NULL
		                                              : store_result_text(reply.result));
}

static size_t erlmcp_on_data(struct connection *c, const uint8_t *bytes, size_t len)
{
	struct client_frame f;
	size_t at = 0;
	size_t n;

	while (client_frame_length(bytes + at, len - at, CLIENT_FRAME_MAX, &n) == ST_OK) {
		if (client_frame_decode(bytes + at, n, &f) != ST_OK)
			die("received a malformed frame");
		at += n;
		if (f.type == CLIENT_HELLO)
			handle_hello(c, &f);
		else if (f.type == CLIENT_WELCOME)
			handle_welcome(c, &f);
		else if (f.type == CLIENT_DONE)
			handle_done(c, &f);
		else
			die("server rejected the connection: %.*s", (int)f.len,
			    (const char *)f.bytes);
	}
	return at;
}

const struct protocol erlmcp_protocol = {
    .name = "erlmcp",
    .setup_steps = SETUP_STEPS,
    .multiplexed = true,
    .open = erlmcp_open,
    .close = erlmcp_close,
    .encode_request = erlmcp_encode_request,
    .on_data = erlmcp_on_data,
};
