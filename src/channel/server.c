#include "channel/server.h"

#include <assert.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "base/queue.h"
#include "net/listener.h"
#include "net/socket.h"

enum { READ_CHUNK = 256 * 1024, COOKIE_MAX = 512 };

struct client {
	uv_tcp_t tcp;      /* must be first; handles are identified by their data pointer */
	uv_write_t write;  /* at most one write is in flight */
	struct queue link; /* in channel_server.dirty while responses are queued */
	struct clients *all;
	struct place place; /* protected from eviction once authenticated */
	bool writing;
	bool paused; /* reading is stopped for backpressure */
	bool closing;
	unsigned under_way;          /* requests awaiting a response */
	uint8_t nonce[CLIENT_NONCE]; /* the server's handshake nonce */
	struct buf in;               /* received bytes not yet processed */
	struct buf out;              /* queued responses */
	struct buf sending;          /* data of the write in flight */
};

struct clients {
	struct uv_loop_s *loop;
	struct listener *listener;
	struct places *places;
	struct clients_ops ops;
	char node_name[CLIENT_NAME_MAX];
	char cookie[COOKIE_MAX];
	struct queue dirty;
	unsigned open_handles;
	bool closing;
	void (*closed_cb)(void *arg);
	void *closed_arg;
	uint8_t chunk[READ_CHUNK]; /* read buffer shared by all connections */
};

static void maybe_closed(struct clients *all)
{
	if (all->closing && all->open_handles == 0)
		all->closed_cb(all->closed_arg);
}

static void client_closed(uv_handle_t *handle)
{
	struct client *k = handle->data;
	struct clients *all = k->all;

	queue_remove(&k->link);
	buf_close(&k->in);
	buf_close(&k->out);
	buf_close(&k->sending);
	free(k);
	all->open_handles--;
	maybe_closed(all);
}

static void client_close(struct client *k)
{
	if (k->closing)
		return;
	k->closing = true;
	places_leave(k->all->places, &k->place);
	uv_close((uv_handle_t *)&k->tcp, client_closed);
}

static bool has_proved(const struct client *k)
{
	return k->place.rank == PLACE_KEPT;
}

static bool overfull(const struct client *k)
{
	return k->under_way >= CLIENT_UNDER_WAY_MAX ||
	       k->out.len + k->sending.len >= CLIENT_OUT_MAX;
}

static void resume(struct client *k);
static void client_send(struct client *k);

static void sent(uv_write_t *write, int status)
{
	struct client *k = write->data;

	k->writing = false;
	buf_reset(&k->sending);
	if (status != 0) {
		client_close(k);
		return;
	}
	client_send(k);
	resume(k);
}

/* Send all queued output in a single write, unless a write is already in flight. */
static void client_send(struct client *k)
{
	struct buf swap = k->sending;
	uv_buf_t bytes;
	int n;

	if (k->closing || k->writing || k->out.len == 0)
		return;
	bytes = uv_buf_init((char *)k->out.base, (unsigned)k->out.len);
	n = uv_try_write((uv_stream_t *)&k->tcp, &bytes, 1);
	if (n == (int)k->out.len) {
		buf_reset(&k->out);
		return;
	}
	if (n < 0 && n != UV_EAGAIN) {
		client_close(k);
		return;
	}
	if (n > 0)
		buf_consume(&k->out, (size_t)n);
	k->sending = k->out;
	k->out = swap;
	bytes = uv_buf_init((char *)k->sending.base, (unsigned)k->sending.len);
	k->write.data = k;
	k->writing = true;
	if (uv_write(&k->write, (uv_stream_t *)&k->tcp, &bytes, 1, sent) != 0) {
		k->writing = false;
		client_close(k);
	}
}

static void push(struct client *k, const struct client_frame *frame)
{
	client_frame_encode(&k->out, frame);
	if (buf_status(&k->out) != ST_OK) {
		client_close(k);
		return;
	}
	queue_remove(&k->link);
	queue_push(&k->all->dirty, &k->link);
}

static void refuse(struct client *k, const char *why)
{
	const struct client_frame frame = {
	    .type = CLIENT_REFUSED, .bytes = (const uint8_t *)why, .len = strlen(why)};

	push(k, &frame);
	client_send(k);
	client_close(k);
}

static void on_proof(struct client *k, const struct client_frame *frame)
{
	struct clients *all = k->all;
	struct client_frame welcome = {.type = CLIENT_WELCOME};
	uint8_t wanted[CLIENT_PROOF];
	uint8_t ours[CLIENT_PROOF];

	if (client_proof(all->cookie, false, k->nonce, frame->nonce, wanted) != ST_OK ||
	    client_proof(all->cookie, true, frame->nonce, k->nonce, ours) != ST_OK) {
		client_close(k);
		return;
	}
	if (!client_proof_equal(wanted, frame->proof)) {
		refuse(k, "the cookie does not match this node's");
		return;
	}
	places_move(all->places, &k->place, PLACE_KEPT, (int64_t)uv_now(all->loop));
	welcome.proof = ours;
	push(k, &welcome);
	client_send(k);
}

static void on_frame(struct client *k, const struct client_frame *frame)
{
	if (has_proved(k) && (frame->type == CLIENT_WRITE || frame->type == CLIENT_READ)) {
		k->under_way++;
		k->all->ops.request(k->all->ops.arg, k->place.number, frame);
	} else if (!has_proved(k) && frame->type == CLIENT_PROVE) {
		on_proof(k, frame);
	} else {
		refuse(k, has_proved(k) ? "not a request" : "prove the cookie first");
	}
}

/* Dispatch the complete frames at the start of bytes. Returns the number of bytes consumed. */
static size_t take_frames(struct client *k, const uint8_t *bytes, size_t len)
{
	struct client_frame frame;
	size_t done = 0;
	size_t n;

	while (!k->closing && !overfull(k)) {
		enum status st =
		    client_frame_length(bytes + done, len - done,
		                        has_proved(k) ? CLIENT_FRAME_MAX : CLIENT_PROVE_MAX, &n);

		if (st == ST_AGAIN)
			break;
		if (st == ST_OK)
			st = client_frame_decode(bytes + done, n, &frame);
		if (st != ST_OK) {
			refuse(k, "a frame cannot be read");
			break;
		}
		on_frame(k, &frame);
		done += n;
	}
	return done;
}

static void alloc_cb(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
	struct client *k = handle->data;

	(void)suggested;
	*ret = uv_buf_init((char *)k->all->chunk, READ_CHUNK);
}

static void take_kept(struct client *k)
{
	buf_consume(&k->in, take_frames(k, k->in.base, k->in.len));
}

static void read_cb(uv_stream_t *stream, ssize_t n, const uv_buf_t *chunk)
{
	struct client *k = stream->data;
	const uint8_t *bytes = (const uint8_t *)chunk->base;
	size_t done = 0;

	if (n == 0 || k->closing)
		return;
	if (n < 0) {
		client_close(k);
		return;
	}
	/* Parse complete frames directly from the read buffer and copy only the remainder. */
	if (k->in.len == 0)
		done = take_frames(k, bytes, (size_t)n);
	if (k->closing)
		return;
	buf_bytes(&k->in, bytes + done, (size_t)n - done);
	if (buf_status(&k->in) != ST_OK) {
		client_close(k);
		return;
	}
	if (done == 0)
		take_kept(k);
	if (!k->closing && overfull(k)) {
		k->paused = true;
		uv_read_stop(stream);
	}
}

/* Resume reading from a paused client once its in-flight requests and queued output are down to
 * half of their limits. */
static void resume(struct client *k)
{
	if (!k->paused || k->closing || k->under_way > CLIENT_UNDER_WAY_MAX / 2 ||
	    k->out.len + k->sending.len > CLIENT_OUT_MAX / 2)
		return;
	k->paused = false;
	take_kept(k);
	if (k->closing)
		return;
	if (overfull(k))
		k->paused = true;
	else if (uv_read_start((uv_stream_t *)&k->tcp, alloc_cb, read_cb) != 0)
		client_close(k);
}

static struct client *client_of(const struct clients *all, uint64_t number)
{
	struct place *place = places_find(all->places, number);

	return place == NULL ? NULL : CONTAINER_OF(place, struct client, place);
}

void clients_answer(struct clients *all, uint64_t client, uint64_t tag, enum client_outcome outcome,
                    const uint8_t *bytes, size_t len)
{
	struct client_frame frame = {.type = CLIENT_DONE,
	                             .tag = tag,
	                             .outcome = (uint8_t)outcome,
	                             .bytes = bytes,
	                             .len = len};
	struct client *k = client_of(all, client);

	if (k == NULL)
		return;
	assert(k->under_way > 0);
	k->under_way--;
	/* The output buffer has space for only one blob beyond its normal limit. */
	if (len > CLIENT_FRAME_MAX && k->out.len + k->sending.len >= CLIENT_OUT_MAX) {
		frame.outcome = CLIENT_BUSY;
		frame.len = 0;
	}
	push(k, &frame);
}

void clients_flush(struct clients *all)
{
	struct queue *front;

	while ((front = queue_front(&all->dirty)) != NULL) {
		struct client *k = CONTAINER_OF(front, struct client, link);

		queue_remove(&k->link);
		client_send(k);
		resume(k);
	}
}

static void greet(struct client *k)
{
	struct clients *all = k->all;
	const struct client_frame hello = {.type = CLIENT_HELLO,
	                                   .version = CLIENT_VERSION,
	                                   .nonce = k->nonce,
	                                   .bytes = (const uint8_t *)all->node_name,
	                                   .len = strlen(all->node_name)};
	int fd;

	if (uv_fileno((uv_handle_t *)&k->tcp, &fd) == 0)
		net_socket_tune(fd, CLIENT_GREETING_MS);
	net_socket_random(k->nonce, sizeof k->nonce);
	push(k, &hello);
	client_send(k);
	if (!k->closing && uv_read_start((uv_stream_t *)&k->tcp, alloc_cb, read_cb) != 0)
		client_close(k);
}

static enum status on_came(void *arg, int fd, const union address *from)
{
	struct clients *all = arg;
	struct client *k = calloc(1, sizeof *k);

	if (k == NULL)
		return ST_NOMEM;
	listener_adopt(all->loop, fd, &k->tcp);
	k->tcp.data = k;
	k->all = all;
	queue_init(&k->link);
	buf_init(&k->in, 4 + CLIENT_FRAME_MAX + READ_CHUNK);
	buf_init(&k->out, CLIENT_OUT_MAX + CLIENT_LARGE_MAX +
	                      CLIENT_UNDER_WAY_MAX * (size_t)CLIENT_FRAME_MAX);
	buf_init(&k->sending, k->out.max);
	all->open_handles++;
	places_enter(all->places, &k->place, address_network(from), (int64_t)uv_now(all->loop));
	greet(k);
	return ST_OK;
}

static void on_leave(void *arg, struct place *place)
{
	(void)arg;
	client_close(CONTAINER_OF(place, struct client, place));
}

static void on_listener_closed(void *arg)
{
	struct clients *all = arg;

	all->open_handles--;
	maybe_closed(all);
}

static enum status listen_on(struct clients *all, const struct clients_config *config)
{
	const unsigned strangers = listener_places(CLIENTS_UNPROVED_MAX, LISTENER_STRANGERS);
	const struct places_limits limits = {listener_places(CLIENTS_MAX, LISTENER_CLIENTS),
	                                     strangers, strangers, PLACES_GRACE_MS};
	const struct listener_ops ops = {
	    .arg = all, .came = on_came, .leave = on_leave, .patience_ms = CLIENT_GREETING_MS};
	enum status st = places_new(&limits, &all->places);
	int fd;

	if (st != ST_OK)
		return st;
	st = net_socket_listen(config->interface, config->port, &fd);
	if (st != ST_OK)
		return st;
	st = listener_open(all->loop, fd, all->places, &ops, &all->listener);
	if (st != ST_OK)
		close(fd);
	return st;
}

enum status clients_open(struct uv_loop_s *loop, const struct clients_config *config,
                         const struct clients_ops *ops, struct clients **ret)
{
	struct clients *all;
	enum status st;

	if (strlen(config->node_name) >= CLIENT_NAME_MAX || strlen(config->cookie) >= COOKIE_MAX)
		return ST_INVALID;
	all = calloc(1, sizeof *all);
	if (all == NULL)
		return ST_NOMEM;
	all->ops = *ops;
	memcpy(all->node_name, config->node_name, strlen(config->node_name) + 1);
	memcpy(all->cookie, config->cookie, strlen(config->cookie) + 1);
	queue_init(&all->dirty);
	all->loop = loop;
	all->open_handles = 1;
	st = listen_on(all, config);
	if (st != ST_OK)
		clients_free(all);
	else
		*ret = all;
	return st;
}

size_t clients_count(const struct clients *all)
{
	return places_kept(all->places);
}

void clients_close(struct clients *all, void (*closed_cb)(void *arg), void *arg)
{
	struct place *place;
	size_t at = 0;

	all->closing = true;
	all->closed_cb = closed_cb;
	all->closed_arg = arg;
	while ((place = places_next(all->places, &at)) != NULL)
		on_leave(all, place);
	listener_close(all->listener, on_listener_closed, all);
}

void clients_free(struct clients *all)
{
	if (all == NULL)
		return;
	places_free(all->places);
	free(all);
}
